//! From a name to its place in a list, in a few nanoseconds and the same on every machine.

use core::hash::Hash;

use broker_core::digest::digest_of;

/// A hash table with linear probing that only grows. Names get the places 0, 1, 2, … in the order in which they come.
///
/// It knows them by 64-bit digests, so that a search looks at one cell and at no name. Among a million long names two have
/// the same digest in one of thirty million trials.
#[derive(Default)]
pub(crate) struct Places {
    /// A power of two of them, at most half in use.
    cells: Vec<Cell>,
    len: usize,
}

#[derive(Clone, Copy, Default)]
struct Cell {
    digest: u64,
    /// One more than the place, or 0 in an empty cell.
    number: u32,
}

impl Places {
    /// How many names there are.
    pub fn len(&self) -> usize {
        self.len
    }

    /// The place of `name`, which gets the next one if it has none.
    #[inline]
    pub fn place(&mut self, name: &impl Hash) -> usize {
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

    /// The cell that holds the name of this digest, or the empty one where it belongs.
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
        let mut places = Places::default();
        let mut count = 0;
        for scale in [1, 1 << 32, 0x1000_0000_0000_0001] {
            for number in 1..=5_000_u64 {
                let name = number.wrapping_mul(scale);
                let place = places.place(&name);
                assert!(place <= count, "{name}");
                count = count.max(place + 1);
                assert_eq!(places.place(&name), place);
            }
        }
        assert!(count >= 10_000 && places.len() == count, "{count}");
    }
}
