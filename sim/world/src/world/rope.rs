//! The content of a file as shared pieces of bytes: a write copies nothing.

use bytes::{Bytes, BytesMut};

use super::piece::{self, Piece};

/// Bytes in pieces, without gaps.
#[derive(Clone, Default)]
pub(super) struct Rope {
    /// Where each piece begins, and its bytes; none is empty.
    pieces: Vec<(u64, Piece)>,
    len: u64,
}

impl Rope {
    #[inline]
    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// Puts `piece` at `at`, over what is there; a gap before it is filled with zeros.
    #[inline]
    pub(super) fn write(&mut self, at: u64, piece: Piece) {
        if piece.len() == 0 {
            return;
        }
        if at == self.len {
            return self.append(piece);
        }
        if at > self.len {
            let gap = (at - self.len) as usize;
            self.append(BytesMut::zeroed(gap).freeze().into());
        }
        let end = at + piece.len() as u64;
        let behind = self.slice(end, u64::MAX);
        self.truncate(at);
        self.append(piece);
        for (_, later) in behind.pieces {
            self.append(later);
        }
    }

    /// Cuts everything from `len` on.
    #[inline]
    pub(super) fn truncate(&mut self, len: u64) {
        if len >= self.len {
            return;
        }
        let keep = self.pieces.partition_point(|(start, _)| *start < len);
        self.pieces.truncate(keep);
        if let Some((start, last)) = self.pieces.last_mut() {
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
        let first = self.pieces.partition_point(|(start, _)| *start <= at) - 1;
        for (start, piece) in self.pieces[first..].iter().take_while(|(start, _)| *start < end) {
            let range = at.saturating_sub(*start) as usize..piece.len().min((end - start) as usize);
            if range.len() == piece.len() {
                slice.append(piece.clone());
            } else {
                slice.append(piece.bytes().slice(range).into());
            }
        }
        slice
    }

    /// All of its bytes; shared if they lie in one piece.
    pub(super) fn join(&self) -> Bytes {
        if let [(_, only)] = &self.pieces[..] {
            return only.bytes();
        }
        let mut joined = Vec::with_capacity(self.len as usize);
        for (_, piece) in &self.pieces {
            piece.append_to(&mut joined);
        }
        joined.into()
    }

    /// The same bytes in less memory, or `None` if they do not compress well.
    pub(super) fn compressed(&self) -> Option<Rope> {
        let mut rope = Rope::default();
        for piece in piece::compress(0, self.pieces.iter().map(|(_, piece)| piece))? {
            rope.append(piece);
        }
        Some(rope)
    }

    #[inline]
    fn append(&mut self, piece: Piece) {
        let start = self.len;
        self.len += piece.len() as u64;
        self.pieces.push((start, piece));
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
