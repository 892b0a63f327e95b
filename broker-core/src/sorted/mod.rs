//! Maps and sets in one sorted list, for the few entries that most of them have here: nodes, topics, open requests.
//!
//! They read like `BTreeMap` and `BTreeSet` and iterate in the same order. A look-up is a binary search; an entry in the
//! middle moves those behind it, so that what may have many thousands of large entries belongs into a `BTreeMap`. Each type
//! of B-tree is ten times the machine code, which everybody who builds this crate would wait for.

use alloc::vec::{self, Vec};
use core::borrow::Borrow;
use core::fmt;
use core::ops::{Bound, Index, RangeBounds};
use core::slice;

mod indexed;
mod sort;

pub use indexed::IndexedMap;
pub use sort::{sort, sort_by, sort_by_key};

/// A map in a sorted list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SortedMap<K, V> {
    /// Invariant: keys rise strictly.
    entries: Vec<(K, V)>,
}

/// A set in a sorted list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SortedSet<T> {
    /// Invariant: they rise strictly.
    items: Vec<T>,
}

/// The place of a key in a map, whether it is there or not.
pub struct Entry<'a, K, V> {
    map: &'a mut SortedMap<K, V>,
    key: K,
    place: Result<usize, usize>,
}

/// As [`slice::partition_point`], for a point that is nearly always among the last items: the way to them through all the others is
/// long, and cold in the processor's caches.
pub fn partition_point_near_end<T>(items: &[T], is_before: impl Fn(&T) -> bool) -> usize {
    let (older, newest) = items.split_at(items.len().saturating_sub(8));
    match newest.iter().rposition(&is_before) {
        Some(last) => older.len() + last + 1,
        None => older.partition_point(is_before),
    }
}

impl<K, V> SortedMap<K, V> {
    /// An empty map.
    #[inline]
    pub const fn new() -> SortedMap<K, V> {
        SortedMap { entries: Vec::new() }
    }

    /// How many entries it has.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether it has none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The entry of the smallest key.
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.entries.first().map(|(key, value)| (key, value))
    }

    /// The entry of the largest key.
    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.entries.last().map(|(key, value)| (key, value))
    }

    /// The entries in the order of their keys.
    #[inline]
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(self.entries.iter())
    }

    /// The same, to change the values.
    #[inline]
    pub fn iter_mut(&mut self) -> impl DoubleEndedIterator<Item = (&K, &mut V)> + ExactSizeIterator {
        self.entries.iter_mut().map(|(key, value)| (&*key, value))
    }

    /// The keys in order.
    #[inline]
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator + Clone {
        self.entries.iter().map(|(key, _)| key)
    }

    /// The values in the order of their keys.
    #[inline]
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator + Clone {
        self.entries.iter().map(|(_, value)| value)
    }

    /// The same, to change them.
    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> + ExactSizeIterator {
        self.entries.iter_mut().map(|(_, value)| value)
    }

    /// The keys alone.
    pub fn into_keys(self) -> impl DoubleEndedIterator<Item = K> + ExactSizeIterator {
        self.entries.into_iter().map(|(key, _)| key)
    }

    /// The values alone.
    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> + ExactSizeIterator {
        self.entries.into_iter().map(|(_, value)| value)
    }

    /// Removes everything.
    pub fn clear(&mut self) {
        self.entries.clear();
    }

    /// Keeps the entries for which `keep` says yes.
    #[inline]
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.entries.retain_mut(|(key, value)| keep(key, value));
    }

    /// Takes those entries out for which `is_wanted` says yes.
    pub fn extract_if(&mut self, mut is_wanted: impl FnMut(&K, &mut V) -> bool) -> impl Iterator<Item = (K, V)> {
        self.entries.extract_if(.., move |(key, value)| is_wanted(key, value))
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        self.entries.binary_search_by(|(other, _)| other.borrow().cmp(key))
    }

    /// Among few entries it is quicker to try each: no step has to wait for the one before.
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

    /// The value of `key`.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let place = self.position(key)?;
        Some(&self.entries[place].1)
    }

    /// The value of `key`, to change it.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let place = self.position(key)?;
        Some(&mut self.entries[place].1)
    }

    /// Whether it has `key`.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.position(key).is_some()
    }

    /// Gives `key` this value; returns the one that it had.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(place) => Some(core::mem::replace(&mut self.entries[place].1, value)),
            Err(place) => {
                self.entries.insert(place, (key, value));
                None
            }
        }
    }

    /// Takes `key` out; returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let place = self.position(key)?;
        Some(self.entries.remove(place).1)
    }

    /// The place of `key`.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        let place = self.find(&key);
        Entry { map: self, key, place }
    }

    /// The entries whose keys are in `range`, in order.
    pub fn range(&self, range: impl RangeBounds<K>) -> Iter<'_, K, V> {
        let (from, to) = bounds(&self.entries, &range, |(key, _)| key);
        Iter(self.entries[from..to].iter())
    }
}

impl<'a, K, V> Entry<'a, K, V> {
    /// Its value; if it has none, this one.
    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    /// Its value; if it has none, that which `make` makes.
    pub fn or_insert_with(self, make: impl FnOnce() -> V) -> &'a mut V {
        let entries = &mut self.map.entries;
        let place = self.place.unwrap_or_else(|place| {
            entries.insert(place, (self.key, make()));
            place
        });
        &mut entries[place].1
    }

    /// Its value; if it has none, the default.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    /// Changes its value, if it has one.
    pub fn and_modify(self, change: impl FnOnce(&mut V)) -> Entry<'a, K, V> {
        if let Ok(place) = self.place {
            change(&mut self.map.entries[place].1);
        }
        self
    }
}

impl<T> SortedSet<T> {
    /// An empty set.
    #[inline]
    pub const fn new() -> SortedSet<T> {
        SortedSet { items: Vec::new() }
    }

    /// How many items it has.
    #[inline]
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// Whether it has none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The smallest.
    #[inline]
    pub fn first(&self) -> Option<&T> {
        self.items.first()
    }

    /// The largest.
    pub fn last(&self) -> Option<&T> {
        self.items.last()
    }

    /// Takes the smallest out.
    pub fn pop_first(&mut self) -> Option<T> {
        (!self.items.is_empty()).then(|| self.items.remove(0))
    }

    /// Takes the largest out.
    pub fn pop_last(&mut self) -> Option<T> {
        self.items.pop()
    }

    /// All of them in order.
    #[inline]
    pub fn iter(&self) -> slice::Iter<'_, T> {
        self.items.iter()
    }

    /// Removes everything.
    #[inline]
    pub fn clear(&mut self) {
        self.items.clear();
    }

    /// Keeps the items for which `keep` says yes.
    #[inline]
    pub fn retain(&mut self, keep: impl FnMut(&T) -> bool) {
        self.items.retain(keep);
    }
}

impl<T: Ord> SortedSet<T> {
    /// Keeps the items for which `keep` holds, which sees them in order and may change them.
    #[inline]
    pub fn retain_mut(&mut self, keep: impl FnMut(&mut T) -> bool) {
        self.items.retain_mut(keep);
        if !self.items.is_sorted_by(|one, next| one < next) {
            self.items.sort_unstable();
            self.items.dedup();
        }
    }

    /// Whether it has `item`.
    #[inline]
    pub fn contains<Q: Ord + ?Sized>(&self, item: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.items.binary_search_by(|other| other.borrow().cmp(item)).is_ok()
    }

    /// Adds `item`; false if it was there.
    pub fn insert(&mut self, item: T) -> bool {
        let place = self.items.binary_search(&item);
        if let Err(place) = place {
            self.items.insert(place, item);
        }
        place.is_err()
    }

    /// Takes `item` out; false if it was not there.
    pub fn remove<Q: Ord + ?Sized>(&mut self, item: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        let place = self.items.binary_search_by(|other| other.borrow().cmp(item));
        if let Ok(place) = place {
            self.items.remove(place);
        }
        place.is_ok()
    }

    /// The items in `range`, in order.
    pub fn range(&self, range: impl RangeBounds<T>) -> slice::Iter<'_, T> {
        let (from, to) = bounds(&self.items, &range, |item| item);
        self.items[from..to].iter()
    }

    /// What is in this set and not in the other, in order.
    pub fn difference<'a>(&'a self, other: &'a SortedSet<T>) -> impl Iterator<Item = &'a T> {
        self.items.iter().filter(|item| !other.contains(*item))
    }

    /// What is in both sets, in order.
    pub fn intersection<'a>(&'a self, other: &'a SortedSet<T>) -> impl Iterator<Item = &'a T> {
        self.items.iter().filter(|item| other.contains(*item))
    }

    /// Whether the other set has all of it.
    pub fn is_subset(&self, other: &SortedSet<T>) -> bool {
        self.items.iter().all(|item| other.contains(item))
    }

    /// Whether the other set has none of it.
    pub fn is_disjoint(&self, other: &SortedSet<T>) -> bool {
        !self.items.iter().any(|item| other.contains(item))
    }
}

/// The places of a sorted list at which a range begins and ends.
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

/// The entries of a map in order.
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
    /// When the map does not have the key.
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
