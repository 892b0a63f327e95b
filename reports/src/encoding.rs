//! Decodes text files. They are UTF-8, unless a byte order mark says UTF-16.

use std::fs;
use std::io;
use std::path::Path;

/// Why the bytes of a file are not text.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NotText {
    /// The file contains zero bytes, so it is binary, or UTF-16 without a byte order mark.
    #[error("it is not a text file")]
    Binary,
    /// Invalid UTF-8 on the given line, counted from 1.
    #[error("line {0} is not valid UTF-8")]
    Malformed(usize),
}

impl NotText {
    /// The hint that tells the user how to fix the file.
    pub const HINT: &str = "save the file as UTF-8";
}

/// The text of a file, without its byte order mark.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let (text, is_malformed) = decode_with_replacement(bytes)?;
    match text.split_once(char::REPLACEMENT_CHARACTER) {
        Some((before, _)) if is_malformed => Err(NotText::Malformed(before.matches('\n').count() + 1)),
        _ => Ok(text),
    }
}

/// Like [`decode`], but replaces malformed bytes with U+FFFD, which is harmless in a title or a comment.
pub fn decode_lossy(bytes: &[u8]) -> Result<String, NotText> {
    Ok(decode_with_replacement(bytes)?.0)
}

/// Reads and decodes a file.
pub fn read(path: &Path) -> io::Result<String> {
    decode(&fs::read(path)?).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

fn decode_with_replacement(bytes: &[u8]) -> Result<(String, bool), NotText> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if text.contains('\0') {
        return Err(NotText::Binary);
    }
    Ok((text.into_owned(), is_malformed))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let marked = "\u{feff}café \u{fffd}";
        for bytes in [
            marked[3..].into(),
            marked.into(),
            utf16(marked, u16::to_le_bytes),
            utf16(marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(&marked[3..]));
        }
        assert_eq!(decode(&utf16("cafe", u16::to_le_bytes)), Err(NotText::Binary));
    }

    #[test]
    fn a_malformed_byte_changes_no_other_character() {
        let bytes = b"caf\xc3\xa9\r\n5 \x80\n";
        assert_eq!(decode(bytes), Err(NotText::Malformed(2)));
        assert_eq!(decode_lossy(bytes).as_deref(), Ok("café\r\n5 \u{fffd}\n"));
    }
}
