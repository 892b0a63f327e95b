//! Removes secrets from what programs print.

use core::cmp::Reverse;
use core::fmt;
use std::sync::Arc;

const MASK: &[u8] = b"[redacted]";
/// A line is released before its end once this much of it waits.
const MAX_PENDING: usize = 64 << 10;
/// What is held back of such a line, since a secret may begin in it.
const LONGEST_SECRET: usize = 16 << 10;

/// Replaces known secrets and all JSON Web Tokens in a stream, however it is cut into writes.
#[derive(Clone)]
pub struct Redactor {
    /// The longest first, since one may begin with another. None has a line break.
    secrets: Arc<[String]>,
    /// Whether a secret can begin with each byte.
    starts: [bool; 256],
    pending: Vec<u8>,
}

impl Redactor {
    pub(crate) fn new<'a>(secrets: impl IntoIterator<Item = &'a str>) -> Redactor {
        // As it is, and as it stands between the quotes of JSON, TOML and JAAS.
        let forms = |secret: &str| [secret.to_owned(), secret.replace('\\', "\\\\").replace('"', "\\\"")];
        let mut secrets: Vec<String> = secrets.into_iter().flat_map(forms).collect();
        secrets.dedup();
        secrets.sort_by_key(|secret| Reverse(secret.len()));
        let mut starts = [false; 256];
        for byte in secrets.iter().filter_map(|secret| secret.bytes().next()).chain([b'e']) {
            starts[usize::from(byte)] = true;
        }
        Redactor {
            secrets: secrets.into(),
            starts,
            pending: Vec::new(),
        }
    }

    pub(crate) fn has_password(&self, text: &str) -> bool {
        self.secrets.iter().any(|secret| text.contains(secret))
    }

    /// Takes more of the stream, and returns the lines that are complete now.
    pub fn push(&mut self, output: &[u8]) -> Vec<u8> {
        let before = self.pending.len();
        self.pending.extend_from_slice(output);
        match output.iter().rposition(|byte| matches!(byte, b'\n' | b'\r')) {
            Some(last) => self.release(before + last + 1),
            None if self.pending.len() > MAX_PENDING => self.release(self.pending.len() - LONGEST_SECRET),
            None => Vec::new(),
        }
    }

    /// Returns the rest at the end of the stream.
    pub fn finish(&mut self) -> Vec<u8> {
        self.release(self.pending.len())
    }

    fn release(&mut self, count: usize) -> Vec<u8> {
        let (mut released, mut at) = (Vec::with_capacity(count), 0);
        while at < count {
            let rest = &self.pending[at..];
            if self.starts[usize::from(rest[0])]
                && let Some(length) = self.secret_length(rest)
            {
                released.extend_from_slice(MASK);
                at += length;
            } else {
                released.push(rest[0]);
                at += 1;
            }
        }
        self.pending.drain(..at);
        released
    }

    fn secret_length(&self, text: &[u8]) -> Option<usize> {
        let known = self.secrets.iter().find(|secret| text.starts_with(secret.as_bytes()));
        known.map(String::len).or_else(|| token_length(text))
    }
}

pub(crate) fn has_token(text: &str) -> bool {
    (0..text.len()).any(|at| token_length(&text.as_bytes()[at..]).is_some())
}

/// A token's header and claims are JSON objects in Base64, so both begin with `ey`.
fn token_length(text: &[u8]) -> Option<usize> {
    let part = |text: &[u8]| {
        let is_base64 = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-_=".contains(byte);
        text.iter().take(LONGEST_SECRET).take_while(is_base64).count()
    };
    let header = text.strip_prefix(b"eyJ")?;
    let claims = header[part(header)..].strip_prefix(b".ey")?;
    let signature = claims[part(claims)..].strip_prefix(b".")?;
    Some(text.len() - signature.len() + part(signature))
}

/// It shows no secret.
impl fmt::Debug for Redactor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Redactor").finish_non_exhaustive()
    }
}
