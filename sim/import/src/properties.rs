//! Parses a properties file as `java.util.Properties` does, but accepts all encodings that editors commonly save.

use std::collections::BTreeSet;

use sim_scenario::scenario::described::Provenance;

use super::message::Message;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Property {
    pub name: String,
    /// The value, trimmed as Kafka trims it.
    pub value: String,
    /// The file's path, or a description of what implies the setting.
    pub path: String,
    /// The line on which the property starts, from 1. `None` if it is implied.
    pub line: Option<usize>,
    /// Whether the property spans several lines.
    pub is_continued: bool,
    /// The name as written in the file, such as that of an environment variable.
    pub written: String,
    pub how: Provenance,
}

impl Property {
    /// A setting that no file states, such as a default of an image.
    pub fn implied(origin: String, name: &str, value: &str) -> Property {
        Property {
            name: name.to_owned(),
            value: value.to_owned(),
            path: origin,
            line: None,
            is_continued: false,
            written: name.to_owned(),
            how: Provenance::Inherited,
        }
    }

    pub fn stated(path: &str, line: usize, name: &str, value: &str) -> Property {
        Property {
            line: Some(line),
            how: Provenance::Stated,
            ..Property::implied(path.to_owned(), name, value)
        }
    }

    pub fn location(&self) -> String {
        self.line
            .map_or_else(|| self.path.clone(), |line| format!("{}:{line}", self.path))
    }
}

/// Adds `newer` to `properties`, replacing properties with the same names.
pub fn overlay<'a>(properties: &mut Vec<Property>, newer: impl IntoIterator<Item = &'a Property>) {
    let newer = Vec::from_iter(newer);
    let names = BTreeSet::from_iter(newer.iter().map(|property| &property.name));
    properties.retain(|property| !names.contains(&property.name));
    properties.extend(newer.into_iter().cloned());
}

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];
const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

/// Decodes a file of any format, and converts its line endings to `\n`.
pub fn text(path: &str, bytes: &[u8]) -> Result<String, Message> {
    let hint = "give a file in UTF-8, with lines such as `acks=all`";
    let text =
        reports::encoding::decode_lossy(bytes).map_err(|_| Message::new(path, "this is not a text file", hint))?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

pub fn parse(path: &str, bytes: &[u8]) -> Result<Vec<Property>, Message> {
    let text = text(path, bytes)?;
    let mut lines = (1..).zip(text.lines().map(|line| line.trim_start_matches(BLANKS)));
    let mut properties = Vec::new();
    while let Some((line, first)) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let (mut logical_line, mut part, mut is_continued) = (first.to_owned(), first, false);
        while (part.len() - part.trim_end_matches('\\').len()) % 2 == 1 {
            logical_line.pop();
            part = lines.next().map_or("", |(_, next)| next);
            logical_line.push_str(part);
            is_continued = true;
        }
        let (name, value) = split(&logical_line);
        let (Some(name), Some(value)) = (unescape(name), unescape(value)) else {
            let text = "`\\u` is not followed by four hexadecimal digits";
            return Err(Message::new(
                format!("{path}:{line}"),
                text,
                "write a backslash as `\\\\`",
            ));
        };
        properties.push(Property {
            is_continued,
            ..Property::stated(path, line, &name, value.trim())
        });
    }
    Ok(properties)
}

/// Warns if Kafka's `Utils.loadProps`, which reads Latin-1, would miss settings that Trial finds in this file.
pub fn encoding_warning(path: &str, bytes: &[u8], properties: &[Property]) -> Option<Message> {
    let hint = "save it as UTF-8 without a byte order mark, or remove from the scenario what your cluster lacks";
    if bytes.contains(&0) {
        let text = "the file is in UTF-16, so Kafka finds none of its settings; Trial has read them";
        return Some(Message::new(path, text, hint));
    }
    let is_first_lost = bytes.starts_with(UTF8_BOM) && properties.first()?.line == Some(1);
    let text = "Kafka ignores this setting, because a byte order mark precedes its name; Trial has read it";
    is_first_lost.then(|| Message::new(format!("{path}:1"), text, hint))
}

/// Splits a line into name and value. The name ends at the first unescaped `=`, `:` or blank.
fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|c: char| {
        let ends = !is_escaped && (matches!(c, '=' | ':') || BLANKS.contains(&c));
        is_escaped = !is_escaped && c == '\\';
        ends
    });
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (name, rest.strip_prefix(['=', ':']).unwrap_or(rest))
}

fn unescape(text: &str) -> Option<String> {
    // Collect UTF-16 units, since two `\u` escapes may form a surrogate pair.
    let mut units = Vec::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let c = match (c, if c == '\\' { chars.next() } else { None }) {
            (_, Some('u')) => {
                let digit = |unit: u32, _| Some(unit * 16 + chars.next()?.to_digit(16)?);
                units.push((0..4).try_fold(0, digit)? as u16);
                continue;
            }
            (_, Some('t')) => '\t',
            (_, Some('n')) => '\n',
            (_, Some('r')) => '\r',
            (_, Some('f')) => '\x0c',
            (_, Some(c)) | (c, None) => c,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> String {
        let show = |it: Property| format!("{}:[{}]=[{}]", it.line.unwrap(), it.name, it.value);
        match parse("f", bytes) {
            Ok(properties) => properties.into_iter().map(show).collect::<Vec<_>>().join(" "),
            Err(error) => format!("{}: {}", error.location, error.text),
        }
    }

    #[test]
    fn syntax_is_that_of_java() {
        for (text, expected) in [
            (
                "a=1\nb:2\nc 3\n d \t= 4 \ne",
                "1:[a]=[1] 2:[b]=[2] 3:[c]=[3] 4:[d]=[4] 5:[e]=[]",
            ),
            ("a==1\nb = :2\nc=x # y", "1:[a]=[=1] 2:[b]=[:2] 3:[c]=[x # y]"),
            ("# a=1\n  ! b=2 \\\nc=3", "3:[c]=[3]"),
            ("a=1\r\n\r\nb=2\rc=3", "1:[a]=[1] 3:[b]=[2] 4:[c]=[3]"),
            ("a=x,\\\r\n   y,\\\n# z\nb=2", "1:[a]=[x,y,# z] 4:[b]=[2]"),
            ("a=x\\\\\nb=y\\\n\nc=z\\", "1:[a]=[x\\] 2:[b]=[y] 4:[c]=[z]"),
            (r"a\=b\ c=h\:1\tx\q", "1:[a=b c]=[h:1\txq]"),
            (r"a=\u00e9\uD83D\uDE00", "1:[a]=[é😀]"),
            ("\na=C:\\users", "f:2: `\\u` is not followed by four hexadecimal digits"),
        ] {
            assert_eq!(read(text.as_bytes()), expected, "{text:?}");
        }
    }

    #[test]
    fn encodings_give_the_same_text() {
        let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for bytes in [
            "a=é".into(),
            "\u{feff}a=é".into(),
            b"a=\xc3\xa9\n# caf\xe9".to_vec(),
            utf16("\u{feff}a=é", u16::to_le_bytes),
            utf16("\u{feff}a=é", u16::to_be_bytes),
        ] {
            assert_eq!(read(&bytes), "1:[a]=[é]", "{bytes:?}");
        }
        assert_eq!(read(b"\xfe\xed\xfe\xed\0\0\0\x02"), "f: this is not a text file");
    }
}
