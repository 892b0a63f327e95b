//! The key of every send.

use crate::model::places::Places;

/// Keys side by side, by the numbers of their sends; a send without one has no bytes. Equal keys are recognised only at the
/// end: a table of them would have left the processor's cache between one send and the next.
#[derive(Default)]
pub(crate) struct SentKeys {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl SentKeys {
    /// Adds the key of the next send.
    pub fn push(&mut self, key: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.ends.push(self.bytes.len());
    }

    /// The key of the send with this number.
    pub fn get(&self, send: usize) -> &[u8] {
        let from = send.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.bytes[from..self.ends[send]]
    }

    /// For each send the place of its key among all different ones, and how many these are.
    pub fn places(&self) -> (Vec<u32>, usize) {
        let mut places = Places::default();
        let of_sends = (0..self.ends.len()).map(|send| places.place(&self.get(send)) as u32);
        (of_sends.collect(), places.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_keys_have_one_place() {
        let mut keys = SentKeys::default();
        for key in ["ab", "", "a", "ab", "b"] {
            keys.push(key.as_bytes());
        }
        assert_eq!(
            (keys.get(0), keys.get(1), keys.get(4)),
            (&b"ab"[..], &b""[..], &b"b"[..])
        );
        assert_eq!(keys.places(), (vec![0, 1, 2, 0, 3], 4));
    }
}
