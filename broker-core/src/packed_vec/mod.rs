//! A compact list of numeric rows, which needs only a few bytes per row.
//!
//! A long trial has millions of rows, and neighbouring ones differ little. Older rows are therefore packed in chunks, in
//! which each column holds only its differences from its lowest value. Any row can still be read in constant time.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use crate::sorted::partition_point_near_end;

mod row;
mod table;

pub use row::Row;
use table::Table;
pub use table::Values;

/// A `Vec`-like list that returns its rows by value. Short lists, and the newest rows of long ones, are as fast as a
/// `Vec`.
#[derive(Clone, Debug)]
pub struct PackedVec<T> {
    chunks: Vec<Chunk<T>>,
    /// The indexes of the chunks that were unpacked to be changed, oldest first.
    unpacked: VecDeque<usize>,
    /// The rows after the chunks.
    tail: Vec<T>,
}

#[derive(Clone, Debug)]
enum Chunk<T> {
    Packed(Table),
    Plain(Vec<T>),
}

impl<T: Row> PackedVec<T> {
    /// The number of rows that are packed together.
    const CHUNK_ROWS: usize = if T::PLAIN_ROWS < 256 { T::PLAIN_ROWS } else { 256 };

    pub const fn new() -> PackedVec<T> {
        PackedVec {
            chunks: Vec::new(),
            unpacked: VecDeque::new(),
            tail: Vec::new(),
        }
    }

    #[inline]
    fn tail_start(&self) -> usize {
        self.chunks.len() * Self::CHUNK_ROWS
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.tail_start() + self.tail.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The approximate memory used by the rows, in bytes.
    pub fn bytes(&self) -> usize {
        let chunks = self.chunks.iter().map(|chunk| match chunk {
            Chunk::Packed(table) => table.bytes(),
            Chunk::Plain(rows) => size_of_val(&rows[..]),
        });
        chunks.sum::<usize>() + size_of_val(&self.tail[..])
    }

    #[inline]
    pub fn push(&mut self, row: T) {
        self.tail_mut().push(row);
    }

    /// The unpacked tail, for appending rows. Packs its older rows first if it has grown too long.
    #[inline]
    pub fn tail_mut(&mut self) -> &mut Vec<T> {
        if self.tail.len() >= 2 * T::PLAIN_ROWS {
            self.pack_tail();
        }
        &mut self.tail
    }

    #[cold]
    fn pack_tail(&mut self) {
        let count = (self.tail.len() - T::PLAIN_ROWS) / Self::CHUNK_ROWS * Self::CHUNK_ROWS;
        for rows in self.tail[..count].chunks(Self::CHUNK_ROWS) {
            self.chunks.push(Chunk::Packed(pack(rows)));
        }
        self.tail.drain(..count);
        self.tail.shrink_to(4 * T::PLAIN_ROWS);
    }

    #[inline]
    pub fn get(&self, index: usize) -> Option<T> {
        match index.checked_sub(self.tail_start()) {
            Some(position) => self.tail.get(position).copied(),
            None => Some(self.in_chunk(index)),
        }
    }

    /// The row at `index`.
    ///
    /// # Panics
    /// If `index` is out of bounds.
    #[inline]
    #[track_caller]
    pub fn at(&self, index: usize) -> T {
        self.get(index).expect("the index is within the list")
    }

    #[inline(never)]
    fn in_chunk(&self, index: usize) -> T {
        match &self.chunks[index / Self::CHUNK_ROWS] {
            Chunk::Packed(table) => T::read(&mut table.row(index % Self::CHUNK_ROWS)),
            Chunk::Plain(rows) => rows[index % Self::CHUNK_ROWS],
        }
    }

    /// Mutable access to the row at `index`. Its chunk stays unpacked for a while, since neighbouring rows usually
    /// change too.
    #[inline]
    pub fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        match index.checked_sub(self.tail_start()) {
            Some(position) => self.tail.get_mut(position),
            None => self.unpack(index / Self::CHUNK_ROWS).get_mut(index % Self::CHUNK_ROWS),
        }
    }

    #[inline(never)]
    fn unpack(&mut self, chunk: usize) -> &mut [T] {
        if matches!(self.chunks[chunk], Chunk::Packed(_)) {
            if self.unpacked.len() > T::PLAIN_ROWS / Self::CHUNK_ROWS + self.chunks.len() / 32
                && let Some(oldest) = self.unpacked.pop_front()
                && let Chunk::Plain(rows) = &self.chunks[oldest]
            {
                self.chunks[oldest] = Chunk::Packed(pack(rows));
            }
            self.chunks[chunk] = Chunk::Plain(
                self.range(chunk * Self::CHUNK_ROWS..(chunk + 1) * Self::CHUNK_ROWS)
                    .collect(),
            );
            self.unpacked.push_back(chunk);
        }
        match &mut self.chunks[chunk] {
            Chunk::Plain(rows) => rows,
            Chunk::Packed(_) => unreachable!("it was just unpacked"),
        }
    }

    pub fn first(&self) -> Option<T> {
        self.get(0)
    }

    #[inline]
    pub fn last(&self) -> Option<T> {
        self.get(self.len().checked_sub(1)?)
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = T> + ExactSizeIterator + Clone {
        self.range(0..self.len())
    }

    /// The rows with these indexes, in order.
    pub fn range(&self, indexes: Range<usize>) -> impl DoubleEndedIterator<Item = T> + ExactSizeIterator + Clone {
        indexes.map(|index| self.at(index))
    }

    /// As [`slice::partition_point`].
    #[inline]
    pub fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> usize {
        if self.chunks.is_empty() || self.tail.first().is_some_and(&is_before) {
            return self.tail_start() + partition_point_near_end(&self.tail, is_before);
        }
        self.search_chunks(&is_before)
    }

    #[inline(never)]
    fn search_chunks(&self, is_before: &dyn Fn(&T) -> bool) -> usize {
        let (mut low, mut high) = (0, self.tail_start());
        while low < high {
            let middle = low + (high - low) / 2;
            if is_before(&self.in_chunk(middle)) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Drops the rows from `len` on.
    pub fn truncate(&mut self, len: usize) {
        if len < self.tail_start() {
            let full_chunks = len / Self::CHUNK_ROWS;
            self.tail = self.range(full_chunks * Self::CHUNK_ROWS..len).collect();
            self.chunks.truncate(full_chunks);
            self.unpacked.retain(|chunk| *chunk < full_chunks);
        }
        self.tail.truncate(len - self.tail_start());
    }

    /// Removes and returns the rows from `start` on.
    pub fn split_off(&mut self, start: usize) -> PackedVec<T> {
        let rest = self.range(start..self.len()).collect();
        self.truncate(start);
        rest
    }
}

fn pack<T: Row>(rows: &[T]) -> Table {
    let mut values = Vec::with_capacity(rows.len() * 16);
    for row in rows {
        row.write(&mut values);
    }
    Table::new(&values, values.len() / rows.len())
}

impl<T: Row> Default for PackedVec<T> {
    fn default() -> PackedVec<T> {
        PackedVec::new()
    }
}

impl<T: Row> FromIterator<T> for PackedVec<T> {
    fn from_iter<I: IntoIterator<Item = T>>(rows: I) -> PackedVec<T> {
        let mut list = PackedVec::new();
        for row in rows {
            list.push(row);
        }
        list
    }
}

impl<T: Row + PartialEq> PartialEq for PackedVec<T> {
    fn eq(&self, other: &PackedVec<T>) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<T: Row + Eq> Eq for PackedVec<T> {}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::random::Random;

    type Pair = (u64, Option<i32>);

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn it_behaves_like_a_vec(script in prop::collection::vec((0..4, any::<u64>(), 0..64u32), 1..12)) {
            let mut packed: PackedVec<Pair> = PackedVec::new();
            let mut plain: Vec<Pair> = Vec::new();
            for (operation, seed, shift) in script {
                let mut random = Random::new(seed, "rows");
                let row = |random: &mut Random| {
                    (random.below(u64::MAX) >> shift, random.chance(0.5).then(|| random.below(1 << 32) as i32))
                };
                let len = plain.len() as u64;
                match operation {
                    0 if len > 0 => {
                        let start = random.below(len) as usize;
                        prop_assert!(packed.split_off(start).iter().eq(plain.split_off(start)));
                    }
                    1 if len > 0 => {
                        for _ in 0..40 {
                            let index = random.below(len) as usize;
                            plain[index] = row(&mut random);
                            *packed.get_mut(index).unwrap() = plain[index];
                        }
                    }
                    _ => {
                        for _ in 0..3_000 {
                            plain.push(row(&mut random));
                            packed.push(*plain.last().unwrap());
                        }
                    }
                }
                prop_assert!(packed.iter().eq(plain.iter().copied()));
                prop_assert_eq!((packed.last(), packed.get(plain.len())), (plain.last().copied(), None));
            }
        }
    }

    #[test]
    fn a_sorted_list_is_searched_in_its_chunks_and_its_tail() {
        let mut list = PackedVec::from_iter((0..5_000u64).map(|index| 2 * index));
        for len in [5_000, 1_024] {
            list.truncate(len);
            for index in 0..=len {
                assert_eq!(list.partition_point(|row| *row < 2 * index as u64), index);
            }
        }
    }

    #[test]
    fn rising_rows_take_a_few_bytes_even_after_each_was_changed() {
        let mut list = PackedVec::from_iter((0..100_000u64).map(|index| (index << 3, 7u64)));
        for index in 0..list.len() {
            list.get_mut(index).unwrap().1 += 1;
        }
        assert!(list.bytes() < 3 * list.len(), "{} bytes", list.bytes());
    }
}
