//! Derives from a sample id a pattern for generating similar ids.

use sim_scenario::scenario::Template;

pub(super) const UUID: &str = "${uuid}";
const UUID_LENGTH: usize = 36;
/// The minimum length of an id that is unlikely to appear in a record by chance.
const DISTINCTIVE_LENGTH: usize = 8;

/// An id with a placeholder for the part that varies.
pub(super) struct IdPattern {
    prefix: String,
    placeholder: String,
    suffix: String,
    /// The length of the sample id, in bytes.
    length: usize,
}

impl IdPattern {
    /// Puts a placeholder in place of the id's UUID, or else of its last word with a digit. Generated ids keep the
    /// sample's length.
    pub fn of(id: &str) -> IdPattern {
        let around = |start: usize, placeholder: &str, end: usize| IdPattern {
            prefix: id[..start].to_owned(),
            placeholder: placeholder.to_owned(),
            suffix: id[end..].to_owned(),
            length: id.len(),
        };
        let bytes = id.as_bytes();
        if let Some(start) = bytes.windows(UUID_LENGTH).position(is_uuid) {
            return around(start, UUID, start + UUID_LENGTH);
        }
        let Some(digit) = bytes.iter().rposition(u8::is_ascii_digit) else {
            let end = id.find('@').unwrap_or(id.len());
            return around(end, "${id}", end);
        };
        let is_in_word = |byte: &&u8| byte.is_ascii_alphanumeric();
        let word = digit - bytes[..digit].iter().rev().take_while(is_in_word).count();
        let start = word
            + bytes[word..]
                .iter()
                .take_while(|byte| byte.is_ascii_alphabetic())
                .count();
        let end = digit + bytes[digit..].iter().take_while(is_in_word).count();
        // Do not zero-pad a plain number: a service that parses it would drop the zeros, and its outputs would match no
        // input.
        let is_number = !id.starts_with('0') && id.parse::<u64>().is_ok();
        match u8::try_from(end - start) {
            Ok(width @ 2..) if !is_number => around(start, &format!("${{id:{width}}}"), end),
            _ => around(start, "${id}", end),
        }
    }

    /// Prefixes the varying part with `digit`, so that the ids differ from an application's counters and from patterns
    /// with another `digit`.
    pub fn distinctive(mut self, digit: usize) -> IdPattern {
        let width = self.length - self.prefix.len() - self.suffix.len();
        if self.placeholder == UUID {
            self.placeholder = format!("{digit:08}-0000-4000-8000-${{id:12}}");
        } else if self.placeholder == "${id}" || self.length < DISTINCTIVE_LENGTH {
            // Eight digits still fit into a 32-bit integer.
            self.placeholder = format!("{digit}${{id:7}}");
        } else if width >= DISTINCTIVE_LENGTH {
            self.placeholder = format!("{digit}${{id:{}}}", width - 1);
        }
        self
    }

    pub fn template(&self) -> String {
        self.encoded(str::to_owned)
    }

    /// The id of the input with this number.
    pub fn render(&self, number: u64) -> Vec<u8> {
        let template: Template = self.template().parse().expect("a shape is a template");
        template.render(number, b"", 0, 0)
    }

    /// The template, with its literal parts passed through `encode`.
    pub fn encoded(&self, encode: impl Fn(&str) -> String) -> String {
        let [prefix, suffix] = [&self.prefix, &self.suffix].map(|text| encode(text).replace('$', "$$"));
        format!("{prefix}{}{suffix}", self.placeholder)
    }
}

fn is_uuid(bytes: &[u8]) -> bool {
    bytes.iter().enumerate().all(|(index, byte)| match index {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_keeps_its_prefix_and_its_length() {
        for (id, expected) in [
            ("urn:3f2b8c1e-7a4d-4e6b-9c0f-5d1a2b3c4d01", "urn:${uuid}"),
            ("ORD-2024-000123", "ORD-2024-${id:6}"),
            ("INV0042/é$", "INV${id:4}/é$$"),
            ("507f1f77bcf86cd79943901a", "${id:24}"),
            ("01ARZ3NDEKTSV4RRFFQ69G5FAV", "${id:26}"),
            ("ada@example.org", "ada${id}@example.org"),
            ("1234", "${id}"),
            ("", "${id}"),
        ] {
            assert_eq!(IdPattern::of(id).template(), expected);
        }
    }
}
