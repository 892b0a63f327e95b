//! Decompresses archives and layers. The format is detected from the first bytes, since the manifest of `docker save`
//! has no media types.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use flate2::bufread::MultiGzDecoder;

use crate::images::blobs::BUFFER;

enum Format {
    Gzip,
    Zstd,
    /// A rare format, which is decompressed by the installed program of this name.
    External(&'static str),
}

fn format_of(start: &[u8]) -> Option<Format> {
    match start {
        [0x1f, 0x8b, ..] => Some(Format::Gzip),
        // `pzstd` begins with a skippable frame.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Format::Zstd),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Format::External("xz")),
        [b'B', b'Z', b'h', _, block @ ..] if block.starts_with(b"1AY&SY") => Some(Format::External("bzip2")),
        _ => None,
    }
}

pub(crate) fn is_compressed(path: &Path) -> io::Result<bool> {
    Ok(format_of(BufReader::new(File::open(path)?).fill_buf()?).is_some())
}

pub(crate) fn decompress<'a>(reader: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut reader = BufReader::with_capacity(BUFFER, reader);
    Ok(match format_of(reader.fill_buf()?) {
        Some(Format::Gzip) => Box::new(MultiGzDecoder::new(reader)),
        Some(Format::Zstd) => Box::new(zstd::Decoder::with_buffer(reader)?),
        Some(Format::External(program)) => Box::new(Decompressor::start(program, &mut reader)?),
        None => Box::new(reader),
    })
}

struct Decompressor(Child);

impl Decompressor {
    fn start(program: &str, compressed: &mut dyn Read) -> io::Result<Decompressor> {
        let mut input = tempfile::tempfile()?;
        io::copy(compressed, &mut input)?;
        input.rewind()?;
        let child = Command::new(program)
            .arg("-dc")
            .stdin(input)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn();
        child.map(Decompressor).map_err(|cause| {
            io::Error::other(format!(
                "failed to run `{program}`: {cause}\n  hint: install it, or compress the image with gzip"
            ))
        })
    }
}

impl Read for Decompressor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.stdout.as_mut().expect("it is piped").read(buffer)?;
        if count == 0 && !buffer.is_empty() && !self.0.wait()?.success() {
            return Err(io::Error::other("its compressed data is corrupt"));
        }
        Ok(count)
    }
}

impl Drop for Decompressor {
    fn drop(&mut self) {
        // Ignore errors, since the process has usually exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
