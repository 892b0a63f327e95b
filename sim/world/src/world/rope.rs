//! A file's contents as shared chunks of bytes, so that a write copies nothing.

use bytes::{Bytes, BytesMut};

use super::chunk::{self, Chunk};

/// A contiguous sequence of bytes, stored in chunks.
#[derive(Clone, Default)]
pub(super) struct Rope {
    /// Each chunk with its start position. No chunk is empty.
    chunks: Vec<(u64, Chunk)>,
    len: u64,
}

impl Rope {
    #[inline]
    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// Writes `chunk` at `at`, overwriting what is there. A gap before it is filled with zeros.
    #[inline]
    pub(super) fn write(&mut self, at: u64, chunk: Chunk) {
        if chunk.len() == 0 {
            return;
        }
        if at == self.len {
            return self.append(chunk);
        }
        if at > self.len {
            let gap = (at - self.len) as usize;
            self.append(BytesMut::zeroed(gap).freeze().into());
        }
        let end = at + chunk.len() as u64;
        let tail = self.slice(end, u64::MAX);
        self.truncate(at);
        self.append(chunk);
        for (_, later) in tail.chunks {
            self.append(later);
        }
    }

    /// Shortens the rope to `len` bytes.
    #[inline]
    pub(super) fn truncate(&mut self, len: u64) {
        if len >= self.len {
            return;
        }
        let keep = self.chunks.partition_point(|(start, _)| *start < len);
        self.chunks.truncate(keep);
        if let Some((start, last)) = self.chunks.last_mut() {
            *last = last.bytes().slice(..(len - *start) as usize).into();
        }
        self.len = len;
    }

    /// At most `len` bytes from `at`.
    pub(super) fn slice(&self, at: u64, len: u64) -> Rope {
        let mut slice = Rope::default();
        let end = at.saturating_add(len).min(self.len);
        if at >= end {
            return slice;
        }
        let first = self.chunks.partition_point(|(start, _)| *start <= at) - 1;
        for (start, chunk) in self.chunks[first..].iter().take_while(|(start, _)| *start < end) {
            let range = at.saturating_sub(*start) as usize..chunk.len().min((end - start) as usize);
            if range.len() == chunk.len() {
                slice.append(chunk.clone());
            } else {
                slice.append(chunk.bytes().slice(range).into());
            }
        }
        slice
    }

    /// All the bytes in one buffer. They are not copied if they are in a single uncompressed chunk.
    pub(super) fn join(&self) -> Bytes {
        if let [(_, only)] = &self.chunks[..] {
            return only.bytes();
        }
        let mut joined = Vec::with_capacity(self.len as usize);
        for (_, chunk) in &self.chunks {
            chunk.append_to(&mut joined);
        }
        joined.into()
    }

    /// A copy that takes less memory, or `None` if the bytes do not compress well.
    pub(super) fn compressed(&self) -> Option<Rope> {
        let mut rope = Rope::default();
        for chunk in chunk::compress(0, self.chunks.iter().map(|(_, chunk)| chunk))? {
            rope.append(chunk);
        }
        Some(rope)
    }

    #[inline]
    fn append(&mut self, chunk: Chunk) {
        let start = self.len;
        self.len += chunk.len() as u64;
        self.chunks.push((start, chunk));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_rope_is_a_vector_of_bytes(script in prop::collection::vec((any::<bool>(), 0u64..40, 0usize..20), 1..40)) {
            let mut rope = Rope::default();
            let mut model: Vec<u8> = Vec::new();
            for (step, (write, at, len)) in script.into_iter().enumerate() {
                if write {
                    let end = at as usize + len;
                    if len > 0 && model.len() < end {
                        model.resize(end, 0);
                    }
                    if len > 0 {
                        model[at as usize..end].fill(step as u8 + 1);
                    }
                    rope.write(at, Bytes::from(vec![step as u8 + 1; len]).into());
                } else {
                    model.truncate(at as usize);
                    rope.truncate(at);
                }
                prop_assert_eq!(rope.len(), model.len() as u64);
                prop_assert_eq!(&rope.join()[..], &model[..]);
                let from = (at as usize).min(model.len());
                let to = (from + len).min(model.len());
                prop_assert_eq!(&rope.slice(at, len as u64).join()[..], &model[from..to]);
            }
        }
    }

    #[test]
    fn one_piece_is_read_without_a_copy() {
        let bytes = Bytes::from(vec![7; 100]);
        let mut rope = Rope::default();
        rope.write(0, bytes.clone().into());
        assert_eq!(rope.slice(10, 20).join().as_ptr(), bytes[10..].as_ptr());
    }
}
