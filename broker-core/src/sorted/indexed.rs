//! A sorted map with constant-time lookups, for maps that grow with the cluster and are read on every event.

use alloc::boxed::Box;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::{Deref, DerefMut, Index};
use core::sync::atomic::{AtomicU16, Ordering::Relaxed};

use super::{Entry, SortedMap};

/// The number of hint slots per entry, large enough that few keys share a slot.
const SLOTS_PER_ENTRY: usize = 4;

/// One hash slot: the entry indexes of the last two keys that were searched for in it, newer first. They are atomic so
/// that a lookup can update them while the map stays `Sync`.
///
/// Hints are 16 bits wide because reading one is usually a cache miss. Entries beyond the first 65,536 get a wrong
/// hint.
type Hints = [AtomicU16; 2];

/// A [`SortedMap`] with a hash table of hints, which give the index where each key was last found or would have been
/// inserted.
///
/// A hint is verified before use, and a wrong one only costs the usual binary search. So any method of the inner map
/// may move entries, and hash collisions are harmless.
pub struct IndexedMap<K, V> {
    map: SortedMap<K, V>,
    /// The length is 0 or a power of two.
    hints: Box<[Hints]>,
}

impl<K, V> IndexedMap<K, V> {
    pub fn new() -> IndexedMap<K, V> {
        SortedMap::new().into()
    }
}

// `K: Hash` is required per method. If it were on the whole block, a key without `Hash` would silently use the inner
// map's methods through `Deref`.
impl<K: Ord, V> IndexedMap<K, V> {
    #[inline]
    pub fn get<Q: Ord + Hash + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let index = self.find(key).ok()?;
        Some(&self.map.entries[index].1)
    }

    #[inline]
    pub fn get_mut<Q: Ord + Hash + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let index = self.find(key).ok()?;
        Some(&mut self.map.entries[index].1)
    }

    #[inline]
    pub fn contains_key(&self, key: &K) -> bool
    where
        K: Hash,
    {
        self.find(key).is_ok()
    }

    /// Returns the key's previous value, if any.
    pub fn insert(&mut self, key: K, value: V) -> Option<V>
    where
        K: Hash,
    {
        if let Some(known) = self.get_mut(&key) {
            return Some(core::mem::replace(known, value));
        }
        self.entry(key).or_insert(value);
        None
    }

    #[inline]
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V>
    where
        K: Hash,
    {
        let index = self.find(&key);
        if index.is_err() && self.hints.len() <= self.map.len() * SLOTS_PER_ENTRY {
            self.hints = hints_for(self.map.len() + 1);
        }
        let map = &mut self.map;
        Entry { map, key, index }
    }

    fn find<Q: Ord + Hash + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        let mut hasher = NeighbourHasher::default();
        key.hash(&mut hasher);
        let slot = hasher.finish() as usize & self.hints.len().wrapping_sub(1);
        if let Some([newer, _]) = self.hints.get(slot) {
            let index = newer.load(Relaxed) as usize;
            if let Some((found, _)) = self.map.entries.get(index)
                && found.borrow() == key
            {
                return Ok(index);
            }
        }
        self.search(key, slot)
    }

    #[inline(never)]
    fn search<Q: Ord + ?Sized>(&self, key: &Q, slot: usize) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        let Some([newer, older]) = self.hints.get(slot) else {
            return self.map.find(key);
        };
        let hinted = [older, newer].map(|hint| hint.load(Relaxed) as usize);
        for index in hinted {
            let Some((before, after)) = self.map.entries.split_at_checked(index) else {
                continue;
            };
            match after.first().map(|(other, _)| key.cmp(other.borrow())) {
                Some(Ordering::Equal) => return Ok(index),
                Some(Ordering::Less) | None if before.last().is_none_or(|(other, _)| other.borrow() < key) => {
                    return Err(index);
                }
                _ => {}
            }
        }
        let found = self.map.find(key);
        let (Ok(index) | Err(index)) = found;
        older.store(newer.load(Relaxed), Relaxed);
        newer.store(index as u16, Relaxed);
        found
    }
}

fn hints_for(entries: usize) -> Box<[Hints]> {
    let slots = match entries {
        0 => 0,
        _ => (entries * SLOTS_PER_ENTRY).next_power_of_two(),
    };
    (0..slots).map(|_| Hints::default()).collect()
}

/// A hasher that mixes every value except the last, which it just adds. Consecutive partitions of a topic therefore
/// have their hints in the same cache line.
#[derive(Default)]
struct NeighbourHasher {
    mixed: u64,
    last: u64,
}

impl Hasher for NeighbourHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.write_u64(
            bytes
                .iter()
                .fold(0, |word: u64, byte| word.rotate_left(7) ^ u64::from(*byte)),
        );
    }

    #[inline]
    fn write_u8(&mut self, value: u8) {
        self.write_u64(value.into());
    }

    #[inline]
    fn write_u32(&mut self, value: u32) {
        self.write_u64(value.into());
    }

    #[inline]
    fn write_u64(&mut self, value: u64) {
        self.mixed = self.mixed.wrapping_add(self.last).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.last = value;
    }

    /// Topic ids are random, so the low 64 bits are enough.
    #[inline]
    fn write_u128(&mut self, value: u128) {
        self.write_u64(value as u64);
    }

    #[inline]
    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }

    #[inline]
    fn finish(&self) -> u64 {
        (self.mixed >> 32).wrapping_add(self.last)
    }
}

impl<K, V> From<SortedMap<K, V>> for IndexedMap<K, V> {
    fn from(map: SortedMap<K, V>) -> Self {
        let hints = hints_for(map.len());
        IndexedMap { map, hints }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for IndexedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        SortedMap::from_iter(entries).into()
    }
}

impl<K, V> IntoIterator for IndexedMap<K, V> {
    type Item = (K, V);
    type IntoIter = alloc::vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.map.into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a IndexedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = super::Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.map.iter()
    }
}

impl<K, V> Default for IndexedMap<K, V> {
    fn default() -> Self {
        IndexedMap::new()
    }
}

impl<K: Clone, V: Clone> Clone for IndexedMap<K, V> {
    fn clone(&self) -> Self {
        self.map.clone().into()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for IndexedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.map == other.map
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for IndexedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.map.fmt(f)
    }
}

impl<K, V> Deref for IndexedMap<K, V> {
    type Target = SortedMap<K, V>;

    #[inline]
    fn deref(&self) -> &SortedMap<K, V> {
        &self.map
    }
}

impl<K, V> DerefMut for IndexedMap<K, V> {
    #[inline]
    fn deref_mut(&mut self) -> &mut SortedMap<K, V> {
        &mut self.map
    }
}

impl<K: Ord + Hash, V> Index<&K> for IndexedMap<K, V> {
    type Output = V;

    #[inline]
    fn index(&self, key: &K) -> &V {
        self.get(key).expect("the map has this key")
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn entries_that_no_hint_can_name_are_found() {
        let map = IndexedMap::from_iter((0..70_000_u32).map(|index| (index * 2, index)));
        for index in (0..70_000).chain(0..70_000) {
            assert_eq!(map.get(&(index * 2)), Some(&index));
            assert_eq!(map.get(&(index * 2 + 1)), None);
        }
    }

    proptest! {
        /// Keys that differ only in their high 64 bits share a hint slot.
        #[test]
        fn stale_and_shared_hints_change_no_result(script in prop::collection::vec((0..4, 0..3_u128, 0..12_u128), 0..200)) {
            let mut map = IndexedMap::new();
            let mut model = BTreeMap::new();
            for (step, (operation, high, low)) in script.into_iter().enumerate() {
                let key = high << 64 | low;
                match operation {
                    0 => prop_assert_eq!(map.insert(key, step), model.insert(key, step)),
                    1 => prop_assert_eq!(map.entry(key).or_insert(step), model.entry(key).or_insert(step)),
                    2 => prop_assert_eq!(map.remove(&key), model.remove(&key)),
                    _ => prop_assert_eq!(map.get(&key), model.get(&key)),
                }
            }
            prop_assert!(map.iter().eq(&model));
        }
    }
}
