//! A list whose older items can be dropped without changing the index of any other.

use broker_core::packed_vec::{PackedVec, Row};

/// A [`PackedVec`] with gaps. Items above the highest `end` given to [`SparseVec::retain_below`] are accessed in
/// constant time.
#[derive(Clone, Debug)]
pub struct SparseVec<T> {
    /// The items below `tail_start`, sorted by index.
    head: Vec<(usize, T)>,
    tail_start: usize,
    tail: PackedVec<T>,
}

impl<T: Row> Default for SparseVec<T> {
    fn default() -> SparseVec<T> {
        SparseVec::starting_at(0)
    }
}

impl<T: Row> SparseVec<T> {
    /// An empty list whose first item gets the index `start`.
    pub fn starting_at(start: usize) -> SparseVec<T> {
        SparseVec {
            head: Vec::new(),
            tail_start: start,
            tail: PackedVec::new(),
        }
    }

    /// The index that the next item will get.
    #[inline]
    pub fn end(&self) -> usize {
        self.tail_start + self.tail.len()
    }

    /// The number of items, not counting gaps.
    pub fn count(&self) -> usize {
        self.head.len() + self.tail.len()
    }

    /// The memory used by the items, in bytes.
    pub fn bytes(&self) -> usize {
        size_of_val(&self.head[..]) + self.tail.bytes()
    }

    /// The newest items, for appending in bulk.
    #[inline]
    pub fn tail_mut(&mut self) -> &mut Vec<T> {
        self.tail.tail_mut()
    }

    #[inline]
    pub fn push(&mut self, item: T) {
        self.tail.push(item);
    }

    #[inline]
    pub fn get(&self, index: usize) -> Option<T> {
        match index.checked_sub(self.tail_start) {
            Some(position) => self.tail.get(position),
            None => Some(self.head[self.search(index).ok()?].1),
        }
    }

    #[inline]
    pub fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        match index.checked_sub(self.tail_start) {
            Some(position) => self.tail.get_mut(position),
            None => self.search(index).ok().map(|position| &mut self.head[position].1),
        }
    }

    /// The item at `index`. Panics if there is none.
    #[inline]
    pub fn at(&self, index: usize) -> T {
        self.get(index).expect("an item that is referred to is not dropped")
    }

    /// The item at `index`. Panics if there is none.
    #[inline]
    pub fn at_mut(&mut self, index: usize) -> &mut T {
        self.get_mut(index).expect("an item that is referred to is not dropped")
    }

    /// The item at `index`, inserting `filler` if there is none. If `index` is past the end, the list is extended with
    /// copies of `filler`.
    #[inline]
    pub fn get_or_fill(&mut self, index: usize, filler: T) -> &mut T {
        while index >= self.end() {
            self.tail.push(filler);
        }
        if index < self.tail_start
            && let Err(position) = self.search(index)
        {
            self.head.insert(position, (index, filler));
        }
        self.at_mut(index)
    }

    /// Whether `index` is below the end and has no item.
    #[inline]
    pub fn is_gap(&self, index: usize) -> bool {
        index < self.tail_start && self.search(index).is_err()
    }

    /// The items with their indexes, in order.
    pub fn iter(&self) -> impl Iterator<Item = (usize, T)> {
        let tail = (self.tail_start..).zip(self.tail.iter());
        self.head.iter().copied().chain(tail)
    }

    /// The items, in order.
    pub fn values(&self) -> impl Iterator<Item = T> {
        self.head.iter().map(|(_, item)| *item).chain(self.tail.iter())
    }

    /// Changes each item, in order.
    pub fn update_all(&mut self, mut update: impl FnMut(T) -> T) {
        for (_, item) in &mut self.head {
            *item = update(*item);
        }
        self.tail = self.tail.iter().map(update).collect();
    }

    /// Drops the items below the index `end` for which `keep` returns false.
    pub fn retain_below(&mut self, end: usize, mut keep: impl FnMut(usize, &T) -> bool) {
        self.head.retain(|(index, item)| *index >= end || keep(*index, item));
        let count = end.saturating_sub(self.tail_start).min(self.tail.len());
        if count == 0 {
            return;
        }
        let visited = (self.tail_start..).zip(self.tail.range(0..count));
        self.head.extend(visited.filter(|(index, item)| keep(*index, item)));
        self.tail = self.tail.split_off(count);
        self.tail_start += count;
    }

    /// Removes and returns the items from `start` on, which keep their indexes.
    pub fn split_off(&mut self, start: usize) -> SparseVec<T> {
        let rest = SparseVec {
            head: self
                .head
                .split_off(self.head.partition_point(|(index, _)| *index < start)),
            tail_start: self.tail_start.max(start),
            tail: self.tail.split_off(start.saturating_sub(self.tail_start)),
        };
        self.tail_start = self.tail_start.min(start);
        rest
    }

    #[inline(never)]
    fn search(&self, index: usize) -> Result<usize, usize> {
        self.head.binary_search_by_key(&index, |(index, _)| *index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A list with items at indexes 0, 3 and 6 to 9, each equal to its index.
    fn thinned() -> SparseVec<usize> {
        let mut list = SparseVec::default();
        list.tail_mut().extend(0..10);
        list.retain_below(6, |index, _| index % 3 == 0);
        list
    }

    fn indexes(list: &SparseVec<usize>) -> Vec<usize> {
        assert!(
            list.iter()
                .all(|(index, item)| index == item && list.at(index) == index)
        );
        list.values().collect()
    }

    #[test]
    fn items_keep_their_indexes() {
        let mut list = thinned();
        assert_eq!(indexes(&list), [0, 3, 6, 7, 8, 9]);
        assert_eq!(
            [2, 3, 6, 10].map(|index| list.is_gap(index)),
            [true, false, false, false]
        );
        list.retain_below(3, |_, _| false);
        list.get_or_fill(1, 1);
        list.get_or_fill(3, 0);
        list.get_or_fill(10, 10);
        assert_eq!(indexes(&list), [1, 3, 6, 7, 8, 9, 10]);
    }

    #[test]
    fn a_list_splits_at_any_index() {
        for start in 0..=10 {
            let mut list = thinned();
            let rest = list.split_off(start);
            assert_eq!((list.end(), rest.end()), (start, 10));
            let expected: (Vec<_>, Vec<_>) = indexes(&thinned()).into_iter().partition(|index| *index < start);
            assert_eq!((indexes(&list), indexes(&rest)), expected);
        }
    }
}
