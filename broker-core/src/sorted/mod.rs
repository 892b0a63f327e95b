//! Maps and sets backed by a sorted vector, for the small collections that are common here: nodes, topics, open
//! requests.
//!
//! These types have the API and iteration order of `BTreeMap` and `BTreeSet`. A lookup is a binary search, and inserting in
//! the middle shifts the later entries, so use a `BTreeMap` for many thousands of large entries. The purpose is compile
//! time: each B-tree instantiation generates ten times as much machine code.

use alloc::vec::{self, Vec};
use core::borrow::Borrow;
use core::fmt;
use core::ops::{Bound, Index, RangeBounds};
use core::slice;

mod indexed;
mod sort;

pub use indexed::IndexedMap;
pub use sort::{sort, sort_by, sort_by_key};

/// A map backed by a sorted vector.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SortedMap<K, V> {
    /// Invariant: keys are strictly increasing.
    entries: Vec<(K, V)>,
}

/// A set backed by a sorted vector.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SortedSet<T> {
    /// Invariant: items are strictly increasing.
    items: Vec<T>,
}

/// An occupied or vacant entry of a map.
pub struct Entry<'a, K, V> {
    map: &'a mut SortedMap<K, V>,
    key: K,
    index: Result<usize, usize>,
}

/// Like [`slice::partition_point`], for a point that is nearly always among the last few items. Checking those first
/// avoids a long binary search with many cache misses.
pub fn partition_point_near_end<T>(items: &[T], is_before: impl Fn(&T) -> bool) -> usize {
    let (older, newest) = items.split_at(items.len().saturating_sub(8));
    match newest.iter().rposition(&is_before) {
        Some(last) => older.len() + last + 1,
        None => older.partition_point(is_before),
    }
}

impl<K, V> SortedMap<K, V> {
    #[inline]
    pub const fn new() -> SortedMap<K, V> {
        SortedMap { entries: Vec::new() }
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.entries.first().map(|(key, value)| (key, value))
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.entries.last().map(|(key, value)| (key, value))
    }

    #[inline]
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(self.entries.iter())
    }

    #[inline]
    pub fn iter_mut(&mut self) -> impl DoubleEndedIterator<Item = (&K, &mut V)> + ExactSizeIterator {
        self.entries.iter_mut().map(|(key, value)| (&*key, value))
    }

    #[inline]
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator + Clone {
        self.entries.iter().map(|(key, _)| key)
    }

    #[inline]
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator + Clone {
        self.entries.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> + ExactSizeIterator {
        self.entries.iter_mut().map(|(_, value)| value)
    }

    pub fn into_keys(self) -> impl DoubleEndedIterator<Item = K> + ExactSizeIterator {
        self.entries.into_iter().map(|(key, _)| key)
    }

    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> + ExactSizeIterator {
        self.entries.into_iter().map(|(_, value)| value)
    }

    pub fn clear(&mut self) {
        self.entries.clear();
    }

    #[inline]
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.entries.retain_mut(|(key, value)| keep(key, value));
    }

    /// Removes and yields the entries for which `predicate` returns true.
    pub fn extract_if(&mut self, mut predicate: impl FnMut(&K, &mut V) -> bool) -> impl Iterator<Item = (K, V)> {
        self.entries.extract_if(.., move |(key, value)| predicate(key, value))
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        self.entries.binary_search_by(|(other, _)| other.borrow().cmp(key))
    }

    /// The index of `key`. A linear scan is faster for few entries, because its comparisons do not depend on each
    /// other.
    #[inline]
    fn position<Q: Ord + ?Sized>(&self, key: &Q) -> Option<usize>
    where
        K: Borrow<Q>,
    {
        match self.entries.len() {
            ..=12 => self.entries.iter().position(|(other, _)| other.borrow() == key),
            _ => self.find(key).ok(),
        }
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let index = self.position(key)?;
        Some(&self.entries[index].1)
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let index = self.position(key)?;
        Some(&mut self.entries[index].1)
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.position(key).is_some()
    }

    /// Returns the key's previous value, if any.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(index) => Some(core::mem::replace(&mut self.entries[index].1, value)),
            Err(index) => {
                self.entries.insert(index, (key, value));
                None
            }
        }
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let index = self.position(key)?;
        Some(self.entries.remove(index).1)
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        let index = self.find(&key);
        Entry { map: self, key, index }
    }

    pub fn range(&self, range: impl RangeBounds<K>) -> Iter<'_, K, V> {
        let (from, to) = bounds(&self.entries, &range, |(key, _)| key);
        Iter(self.entries[from..to].iter())
    }
}

impl<'a, K, V> Entry<'a, K, V> {
    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    pub fn or_insert_with(self, make: impl FnOnce() -> V) -> &'a mut V {
        let entries = &mut self.map.entries;
        let index = self.index.unwrap_or_else(|index| {
            entries.insert(index, (self.key, make()));
            index
        });
        &mut entries[index].1
    }

    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    pub fn and_modify(self, change: impl FnOnce(&mut V)) -> Entry<'a, K, V> {
        if let Ok(index) = self.index {
            change(&mut self.map.entries[index].1);
        }
        self
    }
}

impl<T> SortedSet<T> {
    #[inline]
    pub const fn new() -> SortedSet<T> {
        SortedSet { items: Vec::new() }
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.items.len()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    #[inline]
    pub fn first(&self) -> Option<&T> {
        self.items.first()
    }

    pub fn last(&self) -> Option<&T> {
        self.items.last()
    }

    pub fn pop_first(&mut self) -> Option<T> {
        (!self.items.is_empty()).then(|| self.items.remove(0))
    }

    pub fn pop_last(&mut self) -> Option<T> {
        self.items.pop()
    }

    #[inline]
    pub fn iter(&self) -> slice::Iter<'_, T> {
        self.items.iter()
    }

    #[inline]
    pub fn clear(&mut self) {
        self.items.clear();
    }

    #[inline]
    pub fn retain(&mut self, keep: impl FnMut(&T) -> bool) {
        self.items.retain(keep);
    }
}

impl<T: Ord> SortedSet<T> {
    /// Like `retain`, but `keep` may modify the items, which it visits in order. The set is sorted and deduplicated
    /// again if necessary.
    #[inline]
    pub fn retain_mut(&mut self, keep: impl FnMut(&mut T) -> bool) {
        self.items.retain_mut(keep);
        if !self.items.is_sorted_by(|one, next| one < next) {
            self.items.sort_unstable();
            self.items.dedup();
        }
    }

    #[inline]
    pub fn contains<Q: Ord + ?Sized>(&self, item: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.items.binary_search_by(|other| other.borrow().cmp(item)).is_ok()
    }

    /// Returns false if the item was already present.
    pub fn insert(&mut self, item: T) -> bool {
        let index = self.items.binary_search(&item);
        if let Err(index) = index {
            self.items.insert(index, item);
        }
        index.is_err()
    }

    /// Returns false if the item was not present.
    pub fn remove<Q: Ord + ?Sized>(&mut self, item: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        let index = self.items.binary_search_by(|other| other.borrow().cmp(item));
        if let Ok(index) = index {
            self.items.remove(index);
        }
        index.is_ok()
    }

    pub fn range(&self, range: impl RangeBounds<T>) -> slice::Iter<'_, T> {
        let (from, to) = bounds(&self.items, &range, |item| item);
        self.items[from..to].iter()
    }

    /// The items that are not in `other`, in order.
    pub fn difference<'a>(&'a self, other: &'a SortedSet<T>) -> impl Iterator<Item = &'a T> {
        self.items.iter().filter(|item| !other.contains(*item))
    }

    /// The items that are in both sets, in order.
    pub fn intersection<'a>(&'a self, other: &'a SortedSet<T>) -> impl Iterator<Item = &'a T> {
        self.items.iter().filter(|item| other.contains(*item))
    }

    pub fn is_subset(&self, other: &SortedSet<T>) -> bool {
        self.items.iter().all(|item| other.contains(item))
    }

    pub fn is_disjoint(&self, other: &SortedSet<T>) -> bool {
        !self.items.iter().any(|item| other.contains(item))
    }
}

/// The start and end index of `range` in a sorted slice.
fn bounds<T, K: Ord>(list: &[T], range: &impl RangeBounds<K>, key: impl Fn(&T) -> &K) -> (usize, usize) {
    let from = match range.start_bound() {
        Bound::Included(start) => list.partition_point(|item| key(item) < start),
        Bound::Excluded(start) => list.partition_point(|item| key(item) <= start),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(end) => list.partition_point(|item| key(item) <= end),
        Bound::Excluded(end) => list.partition_point(|item| key(item) < end),
        Bound::Unbounded => list.len(),
    };
    (from, to.max(from))
}

#[derive(Debug)]
pub struct Iter<'a, K, V>(slice::Iter<'a, (K, V)>);

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Iter(self.0.clone())
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().map(|(key, value)| (key, value))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.0.next_back().map(|(key, value)| (key, value))
    }
}

impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        SortedMap::new()
    }
}

impl<T> Default for SortedSet<T> {
    fn default() -> Self {
        SortedSet::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<T: fmt::Debug> fmt::Debug for SortedSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self).finish()
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<T: Ord> Extend<T> for SortedSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        for item in items {
            self.insert(item);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = SortedMap::new();
        map.extend(entries);
        map
    }
}

impl<T: Ord> FromIterator<T> for SortedSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut set = SortedSet::new();
        set.extend(items);
        set
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        entries.into_iter().collect()
    }
}

impl<T: Ord, const N: usize> From<[T; N]> for SortedSet<T> {
    fn from(items: [T; N]) -> Self {
        items.into_iter().collect()
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.entries.into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<T> IntoIterator for SortedSet<T> {
    type Item = T;
    type IntoIter = vec::IntoIter<T>;

    fn into_iter(self) -> Self::IntoIter {
        self.items.into_iter()
    }
}

impl<'a, T> IntoIterator for &'a SortedSet<T> {
    type Item = &'a T;
    type IntoIter = slice::Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    /// # Panics
    /// If the key is not in the map.
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has this key")
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Copy, Debug)]
    enum Change {
        Insert(u8, u8),
        Remove(u8),
        Add(u8, u8),
        PopFirst,
        Retain(u8),
    }

    fn changes() -> impl Strategy<Value = Vec<Change>> {
        let change = prop_oneof![
            (0..20_u8, any::<u8>()).prop_map(|(key, value)| Change::Insert(key, value)),
            (0..20_u8).prop_map(Change::Remove),
            (0..20_u8, any::<u8>()).prop_map(|(key, value)| Change::Add(key, value)),
            Just(Change::PopFirst),
            (2..5_u8).prop_map(Change::Retain),
        ];
        prop::collection::vec(change, 0..60)
    }

    proptest! {
        #[test]
        fn a_map_is_a_b_tree(changes in changes(), from in 0..25_u8, to in 0..25_u8) {
            let (mut ours, mut theirs) = (SortedMap::new(), BTreeMap::new());
            for change in changes {
                match change {
                    Change::Insert(key, value) => prop_assert_eq!(ours.insert(key, value), theirs.insert(key, value)),
                    Change::Remove(key) => prop_assert_eq!(ours.remove(&key), theirs.remove(&key)),
                    Change::Add(key, value) => {
                        let (one, other) = (ours.entry(key).or_default(), theirs.entry(key).or_default());
                        *one = value.wrapping_add(*one);
                        *other = value.wrapping_add(*other);
                    }
                    Change::PopFirst => {
                        let first = ours.first_key_value().map(|(key, _)| *key);
                        prop_assert_eq!(first.and_then(|key| ours.remove(&key)), theirs.pop_first().map(|(_, value)| value));
                    }
                    Change::Retain(divisor) => {
                        ours.retain(|key, _| key % divisor != 0);
                        theirs.retain(|key, _| key % divisor != 0);
                    }
                }
                prop_assert!(ours.iter().eq(theirs.iter()) && ours.len() == theirs.len());
                prop_assert_eq!(ours.get(&from), theirs.get(&from));
                prop_assert!(ours.range(from..).eq(theirs.range(from..)));
                if from <= to {
                    prop_assert!(ours.range(from..=to).eq(theirs.range(from..=to)));
                }
            }
        }

        #[test]
        fn a_set_is_a_b_tree(changes in changes(), other in prop::collection::btree_set(0..20_u8, 0..9)) {
            let (mut ours, mut theirs) = (SortedSet::new(), BTreeSet::new());
            for change in changes {
                match change {
                    Change::Insert(item, _) | Change::Add(item, _) => prop_assert_eq!(ours.insert(item), theirs.insert(item)),
                    Change::Remove(item) => prop_assert_eq!(ours.remove(&item), theirs.remove(&item)),
                    Change::PopFirst => prop_assert_eq!(ours.pop_first(), theirs.pop_first()),
                    Change::Retain(divisor) => {
                        ours.retain(|item| item % divisor != 0);
                        theirs.retain(|item| item % divisor != 0);
                    }
                }
                prop_assert!(ours.iter().eq(theirs.iter()));
            }
            let same: SortedSet<u8> = other.iter().copied().collect();
            prop_assert!(ours.difference(&same).eq(theirs.difference(&other)));
            prop_assert!(ours.intersection(&same).eq(theirs.intersection(&other)));
            prop_assert_eq!(ours.is_subset(&same), theirs.is_subset(&other));
            prop_assert_eq!(ours.is_disjoint(&same), theirs.is_disjoint(&other));
        }
    }
}
