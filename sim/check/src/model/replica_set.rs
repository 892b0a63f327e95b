//! Sets of the replicas of one partition.

use broker_core::row;

/// A bit set of one partition's replicas, by their index (slot) in
/// [`Partition::replicas`](crate::model::Partition::replicas).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct ReplicaSet(u64);

row!(newtype ReplicaSet);

impl FromIterator<usize> for ReplicaSet {
    fn from_iter<I: IntoIterator<Item = usize>>(slots: I) -> ReplicaSet {
        ReplicaSet(slots.into_iter().fold(0, |set, slot| {
            assert!(
                slot < 64,
                "a partition has at most 64 replicas over its life, not {slot}"
            );
            set | 1 << slot
        }))
    }
}

impl ReplicaSet {
    #[inline]
    pub fn contains(self, slot: usize) -> bool {
        slot < 64 && self.0 & 1 << slot != 0
    }

    #[inline]
    pub fn len(self) -> u32 {
        self.0.count_ones()
    }

    /// The union of the two sets.
    pub fn with(self, others: ReplicaSet) -> ReplicaSet {
        ReplicaSet(self.0 | others.0)
    }

    pub fn without(self, others: ReplicaSet) -> ReplicaSet {
        ReplicaSet(self.0 & !others.0)
    }

    /// The intersection of the two sets.
    pub fn within(self, others: ReplicaSet) -> ReplicaSet {
        ReplicaSet(self.0 & others.0)
    }

    /// The slots in ascending order.
    #[inline]
    pub fn iter(self) -> impl Iterator<Item = usize> {
        let mut rest = self.0;
        core::iter::from_fn(move || {
            let slot = (rest != 0).then(|| rest.trailing_zeros() as usize)?;
            rest &= rest - 1;
            Some(slot)
        })
    }
}
