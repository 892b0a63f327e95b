//! The assigned partitions by index, and which need attention: those that changed or are waiting. The others are being
//! fetched or idle, and cost nothing.

use alloc::vec::Vec;
use core::ops::{Index, IndexMut};
use core::slice;

use crate::sorted::SortedSet;

use super::Assigned;

/// The assigned partitions, with the indexes of those that need attention.
#[derive(Default)]
pub(super) struct PartitionList {
    all: Vec<Assigned>,
    unsettled: SortedSet<usize>,
}

impl PartitionList {
    pub fn iter(&self) -> slice::Iter<'_, Assigned> {
        self.all.iter()
    }

    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn push(&mut self, partition: Assigned) {
        self.unsettled.insert(self.all.len());
        self.all.push(partition);
    }

    /// The indexes of the partitions that changed since they were [settled](PartitionList::settle), ascending.
    #[inline]
    pub fn unsettled(&self) -> impl Iterator<Item = usize> {
        self.unsettled.iter().copied()
    }

    /// Marks a partition as needing no work until it changes.
    pub fn settle(&mut self, index: usize) {
        self.unsettled.remove(&index);
    }
}

impl From<Vec<Assigned>> for PartitionList {
    fn from(all: Vec<Assigned>) -> PartitionList {
        let unsettled = (0..all.len()).collect();
        PartitionList { all, unsettled }
    }
}

impl IntoIterator for PartitionList {
    type Item = Assigned;
    type IntoIter = alloc::vec::IntoIter<Assigned>;

    fn into_iter(self) -> Self::IntoIter {
        self.all.into_iter()
    }
}

impl Index<usize> for PartitionList {
    type Output = Assigned;

    #[inline]
    fn index(&self, index: usize) -> &Assigned {
        &self.all[index]
    }
}

impl IndexMut<usize> for PartitionList {
    /// Any mutable access marks the partition as unsettled.
    #[inline]
    fn index_mut(&mut self, index: usize) -> &mut Assigned {
        self.unsettled.insert(index);
        &mut self.all[index]
    }
}
