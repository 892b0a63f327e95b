//! Assigns consecutive indexes to keys, in a few nanoseconds and identically on every machine.

use core::hash::Hash;

use broker_core::digest::digest_of;

/// An insert-only hash table with linear probing. Keys get the indexes 0, 1, 2, … in insertion order.
///
/// Only 64-bit digests are stored, so a lookup reads one cell and compares no keys. With a million long keys, two
/// digests collide in one of thirty million trials.
#[derive(Default)]
pub(crate) struct Indexer {
    /// The length is a power of two, and at most half of the cells are in use.
    cells: Vec<Cell>,
    len: usize,
}

#[derive(Clone, Copy, Default)]
struct Cell {
    digest: u64,
    /// The index plus one, or 0 in an empty cell.
    number: u32,
}

impl Indexer {
    pub fn len(&self) -> usize {
        self.len
    }

    /// The index of `name`. A new key gets the next free index.
    #[inline]
    pub fn index(&mut self, name: &impl Hash) -> usize {
        if (self.len + 1) * 2 > self.cells.len() {
            self.grow();
        }
        let digest = digest_of(name);
        let cell = self.cell(digest);
        if self.cells[cell].number == 0 {
            self.len += 1;
            let number = u32::try_from(self.len).expect("a trial has fewer than 2^32 names");
            self.cells[cell] = Cell { digest, number };
        }
        self.cells[cell].number as usize - 1
    }

    #[cold]
    fn grow(&mut self) {
        let size = (self.cells.len() * 2).max(1024);
        let before = core::mem::replace(&mut self.cells, vec![Cell::default(); size]);
        for used in before.into_iter().filter(|cell| cell.number > 0) {
            let cell = self.cell(used.digest);
            self.cells[cell] = used;
        }
    }

    /// The cell that holds this digest, or the empty cell where it belongs.
    #[inline]
    fn cell(&self, digest: u64) -> usize {
        let mask = self.cells.len() - 1;
        let mut cell = digest as usize & mask;
        while self.cells[cell].number != 0 && self.cells[cell].digest != digest {
            cell = (cell + 1) & mask;
        }
        cell
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_keeps_its_first_place() {
        let mut indexer = Indexer::default();
        let mut count = 0;
        for scale in [1, 1 << 32, 0x1000_0000_0000_0001] {
            for number in 1..=5_000_u64 {
                let name = number.wrapping_mul(scale);
                let index = indexer.index(&name);
                assert!(index <= count, "{name}");
                count = count.max(index + 1);
                assert_eq!(indexer.index(&name), index);
            }
        }
        assert!(count >= 10_000 && indexer.len() == count, "{count}");
    }
}
