//! The key of every send.

use sim_events::sparse::SparseVec;

/// The concatenated keys, indexed by send. A send without a key has no bytes. Equal keys are not deduplicated, because
/// a lookup table would fall out of the CPU cache between sends.
#[derive(Default)]
pub(crate) struct SentKeys {
    bytes: Vec<u8>,
    /// The position and the length of each key.
    ranges: SparseVec<(usize, usize)>,
}

impl SentKeys {
    /// Adds the key of the next send.
    pub fn push(&mut self, key: &[u8]) {
        self.ranges.push((self.bytes.len(), key.len()));
        self.bytes.extend_from_slice(key);
    }

    /// The key of the send with this index.
    #[inline]
    pub fn get(&self, send: usize) -> &[u8] {
        let (start, len) = self.ranges.at(send);
        &self.bytes[start..start + len]
    }

    pub fn bytes(&self) -> usize {
        self.bytes.len() + self.ranges.bytes()
    }

    /// Drops the keys of the sends below `end` for which `keep` returns false.
    pub fn retain_below(&mut self, end: usize, mut keep: impl FnMut(usize) -> bool) {
        self.ranges.retain_below(end, |send, _| keep(send));
        let mut used = 0;
        self.ranges.update_all(|(start, len)| {
            self.bytes.copy_within(start..start + len, used);
            used += len;
            (used - len, len)
        });
        self.bytes.truncate(used);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_keys_frees_their_bytes_and_leaves_the_others() {
        let mut keys = SentKeys::default();
        for key in ["ab", "", "c", "de", "f"] {
            keys.push(key.as_bytes());
        }
        keys.retain_below(4, |send| send % 2 == 1);
        assert_eq!([1, 3, 4].map(|send| keys.get(send)), ["", "de", "f"].map(str::as_bytes));
        assert_eq!(keys.bytes, b"def");
    }
}
