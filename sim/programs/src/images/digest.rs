//! The SHA-256 digests by which an image names its parts.

use std::io::{self, Read};

use ring::digest::{Context, SHA256};

pub(crate) const PREFIX: &str = "sha256:";

/// The SHA-256 of `bytes`, in hexadecimal.
pub(crate) fn of(bytes: &[u8]) -> String {
    hex::encode(ring::digest::digest(&SHA256, bytes))
}

/// The hex digits of a digest, or `None` if it is malformed. The result is safe to use in a path.
pub(crate) fn digits(text: &str) -> Option<&str> {
    let digits = text.strip_prefix(PREFIX).unwrap_or(text);
    (digits.len() == 64 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())).then_some(digits)
}

/// A reader that hashes the bytes that pass through it.
pub(crate) struct Hashing<R> {
    reader: R,
    context: Context,
}

impl<R> Hashing<R> {
    pub fn new(reader: R) -> Hashing<R> {
        let context = Context::new(&SHA256);
        Hashing { reader, context }
    }

    pub fn finish(self) -> String {
        hex::encode(self.context.finish())
    }
}

impl<R: Read> Read for Hashing<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        self.context.update(&buffer[..count]);
        Ok(count)
    }
}
