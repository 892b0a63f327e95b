//! Finds known ids in bytes of an unknown format.

use std::collections::BTreeSet;

use super::ids::Id;

/// An id at least this long, such as a UUID, does not occur inside another word by chance, so it needs no word
/// boundaries.
const UNAMBIGUOUS_LEN: usize = 32;

/// The ids that `contains` searches for.
///
/// A search makes at most one lookup for each byte and each distinct length of ids, however many ids there are. Unlike
/// an automaton, the set can grow between searches at no cost.
#[derive(Default)]
pub struct IdSet {
    ids: BTreeSet<Id>,
    lengths: BTreeSet<usize>,
}

impl IdSet {
    /// Adds an id, unless it is empty.
    pub fn insert(&mut self, id: &[u8]) {
        if !id.is_empty() {
            self.lengths.insert(id.len());
            self.ids.insert(id.into());
        }
    }

    /// The distinct ids that occur in `bytes`, either as a whole word or after a length prefix as in Protobuf and Avro.
    pub fn find(&self, bytes: &[u8]) -> Vec<&[u8]> {
        let is_binary = bytes
            .iter()
            .any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace());
        let mut found = BTreeSet::new();
        let mut start = 0;
        while start < bytes.len() {
            let prefixed = if is_binary {
                self.after_length(bytes, start)
            } else {
                None
            };
            let id = prefixed.or_else(|| self.word_at(bytes, start));
            found.extend(id);
            start += id.map_or(1, <[u8]>::len);
        }
        found.into_iter().collect()
    }

    /// The id at `start`, if the previous byte is its length. A word boundary would not work here, because the next
    /// field's tag may look like a letter or digit.
    fn after_length(&self, bytes: &[u8], start: usize) -> Option<&[u8]> {
        let prefix = usize::from(*bytes[..start].last()?);
        // Avro's zigzag encoding doubles the length. Require a boundary, so that the first half of a longer word is not
        // mistaken for an id.
        let avro = Some(prefix / 2).filter(|length| prefix.is_multiple_of(2) && is_boundary(bytes, start + length));
        let mut lengths = [prefix]
            .into_iter()
            .chain(avro)
            .filter(|length| self.lengths.contains(length));
        lengths.find_map(|length| self.get(bytes, start, length))
    }

    fn word_at(&self, bytes: &[u8], start: usize) -> Option<&[u8]> {
        let follows_escape = matches!(bytes[..start], [.., b'\\', b'n' | b'r' | b't'] | [.., b'%', _, _]);
        let starts_word = follows_escape || is_boundary(bytes, start);
        let splits_number = |end: usize| {
            bytes
                .get(end - 1..=end)
                .is_some_and(|pair| pair.iter().all(u8::is_ascii_digit))
        };
        let fits = |length: &usize| {
            starts_word && is_boundary(bytes, start + length)
                || *length >= UNAMBIGUOUS_LEN && !splits_number(start + length)
        };
        let mut lengths = self.lengths.iter().rev().copied().filter(fits);
        lengths.find_map(|length| self.get(bytes, start, length))
    }

    fn get(&self, bytes: &[u8], start: usize, length: usize) -> Option<&[u8]> {
        self.ids.get(bytes.get(start..start + length)?).map(|id| &**id)
    }
}

fn is_boundary(bytes: &[u8], index: usize) -> bool {
    let is_in_word = |index: usize| bytes.get(index).is_some_and(u8::is_ascii_alphanumeric);
    index == 0 || !is_in_word(index - 1) || !is_in_word(index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_found_whole() {
        const UUID: &str = "00000000-0000-4000-8000-000000000007";
        let mut ids = IdSet::default();
        for id in ["", "order-1", "order-12", UUID] {
            ids.insert(id.as_bytes());
        }
        for (text, expected) in [
            ("order-1", &["order-1"][..]),
            ("Your order-12 has shipped (order-12).", &["order-12"]),
            ("cache:order-1:order-12", &["order-1", "order-12"]),
            ("order-13 reorder-1 order-1a", &[]),
            (r"Hello\norder-1 a%20order-12", &["order-1", "order-12"]),
            // The tag of Protobuf's field 6 is the digit 2.
            ("\n\x07order-12\x01a", &["order-1"]),
            ("\n\x08order-122\x01a", &["order-12"]),
            ("\n\x08order-13", &[]),
            ("\n\x0eorder-13 is ok", &[]),
            (&format!("\n${UUID}2\x01a"), &[UUID]),
            (&format!("H{UUID}Hello"), &[UUID]),
            (&format!("{UUID}1"), &[]),
        ] {
            let expected = Vec::from_iter(expected.iter().map(|id| id.as_bytes()));
            assert_eq!(ids.find(text.as_bytes()), expected, "{text:?}");
        }
    }
}
