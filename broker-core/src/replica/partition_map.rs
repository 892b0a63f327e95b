//! A map keyed by partition. A request looks up each of its partitions about ten times, so lookups index a vector
//! instead of searching.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Index;

use crate::sorted::IndexedMap;
use crate::types::{TopicId, TopicPartition};

/// Stores one vector per topic, indexed by partition number up to the highest one inserted. Iterates in
/// [`TopicPartition`] order. Any partition may be looked up, but insert only partitions that the controller has
/// created.
pub(super) struct PartitionMap<V>(IndexedMap<TopicId, Vec<Option<Box<V>>>>);

impl<V> Default for PartitionMap<V> {
    fn default() -> Self {
        PartitionMap(IndexedMap::new())
    }
}

impl<V> PartitionMap<V> {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub fn get(&self, id: &TopicPartition) -> Option<&V> {
        self.0.get(&id.topic)?.get(number(id)?)?.as_deref()
    }

    #[inline]
    pub fn get_mut(&mut self, id: &TopicPartition) -> Option<&mut V> {
        self.0.get_mut(&id.topic)?.get_mut(number(id)?)?.as_deref_mut()
    }

    /// Returns the partition's value, first inserting the result of `make` if there is none.
    ///
    /// # Panics
    /// If the partition number is negative.
    pub fn get_or_insert_with(&mut self, id: TopicPartition, make: impl FnOnce() -> V) -> &mut V {
        let number = number(&id).expect("the controller numbers partitions from 0");
        let slots = self.0.entry(id.topic).or_default();
        if slots.len() <= number {
            slots.resize_with(number + 1, || None);
        }
        slots[number].get_or_insert_with(|| Box::new(make()))
    }

    pub fn remove(&mut self, id: &TopicPartition) -> Option<V> {
        let slots = self.0.get_mut(&id.topic)?;
        let value = slots.get_mut(number(id)?)?.take()?;
        while slots.pop_if(|last| last.is_none()).is_some() {}
        if slots.is_empty() {
            self.0.remove(&id.topic);
        }
        Some(*value)
    }

    pub fn iter(&self) -> impl Iterator<Item = (TopicPartition, &V)> {
        self.0.iter().flat_map(|(topic, slots)| {
            let numbered = (0..).zip(slots);
            numbered.filter_map(|(number, slot)| Some((TopicPartition::new(*topic, number), slot.as_deref()?)))
        })
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (TopicPartition, &mut V)> {
        self.0.iter_mut().flat_map(|(topic, slots)| {
            let numbered = (0..).zip(slots);
            numbered.filter_map(|(number, slot)| Some((TopicPartition::new(*topic, number), slot.as_deref_mut()?)))
        })
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }
}

impl<V> Index<&TopicPartition> for PartitionMap<V> {
    type Output = V;

    fn index(&self, id: &TopicPartition) -> &V {
        self.get(id).expect("the map has this partition")
    }
}

#[inline]
fn number(id: &TopicPartition) -> Option<usize> {
    usize::try_from(id.partition.0).ok()
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_like_a_b_tree(steps in prop::collection::vec((0..3_u128, -1..6_i32, any::<bool>()), 0..60)) {
            let (mut map, mut model) = (PartitionMap::default(), BTreeMap::new());
            for (step, (topic, number, inserts)) in steps.into_iter().enumerate() {
                let id = TopicPartition::new(TopicId(topic), number);
                prop_assert_eq!(map.get(&id), model.get(&id));
                if inserts && number >= 0 {
                    prop_assert_eq!(map.get_or_insert_with(id, || step), model.entry(id).or_insert(step));
                } else {
                    prop_assert_eq!(map.remove(&id), model.remove(&id));
                }
                prop_assert!(map.iter().eq(model.iter().map(|(id, value)| (*id, value))));
                prop_assert_eq!(map.is_empty(), model.is_empty());
            }
        }
    }
}
