//! Text files in the encodings that editors, spreadsheets and PowerShell save.

/// The text of a file, without a byte order mark, or `None` if the file is binary. It is read as UTF-16 if it has that
/// mark or zero bytes, as UTF-8 if it is valid, and otherwise as Latin-1, which is Java's default for properties.
#[must_use]
pub fn decode(bytes: &[u8]) -> Option<String> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().map(|pair| unit(*pair)).collect();
        String::from_utf16(&units).ok()
    };
    let text = match bytes {
        [0xff, 0xfe, ..] | [1..=255, 0, ..] => utf16(u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, 1..=255, ..] => utf16(u16::from_be_bytes)?,
        _ => {
            let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
            String::from_utf8(bytes.to_vec()).unwrap_or_else(|_| bytes.iter().copied().map(char::from).collect())
        }
    };
    (!text.contains('\0')).then(|| text.trim_start_matches('\u{feff}').to_owned())
}
