//! Chooses partitions for records without a key (KIP-480, KIP-794).

use alloc::vec::Vec;
use core::time::Duration;

use crate::machine::Instant;
use crate::random::Random;

/// A partition's load, as the sticky partitioner sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum QueueState {
    /// The partition has no leader.
    Leaderless,
    /// Batches are waiting, and the leader has taken none for `partitioner.availability.timeout.ms`.
    Unavailable,
    /// The number of waiting batches.
    Waiting(u64),
}

/// The sticky partition of one topic: records without a key go to it until `batch.size` bytes have gone there.
///
/// As in Kafka's `BuiltInPartitioner`, the next partition is drawn from those that have a leader and are available,
/// favouring short queues. The draw is uniform without `partitioner.adaptive.partitioning.enable`, until every
/// partition has had a batch, and when none is available.
#[derive(Default, Debug)]
pub(super) struct StickyPartitioner {
    /// The sticky partition, and the bytes sent to it so far.
    current: Option<(usize, u64)>,
}

impl StickyPartitioner {
    /// The partition for the next record. A new one is drawn if a recreated topic no longer has the sticky one.
    pub fn partition(
        &mut self,
        queues: impl ExactSizeIterator<Item = QueueState>,
        adaptive: bool,
        rng: &mut Random,
    ) -> usize {
        if let Some((partition, _)) = self.current.filter(|(partition, _)| *partition < queues.len()) {
            return partition;
        }
        let queues: Vec<QueueState> = queues.collect();
        let weights = weights(&queues, adaptive);
        let total: u64 = weights.iter().sum();
        let partition = match total {
            0 => rng.below(queues.len() as u64) as usize,
            total => pick_weighted(&weights, rng.below(total)),
        };
        self.current = Some((partition, 0));
        partition
    }

    /// Call before adding a record. Leaves the sticky partition if it has received `batch_size` bytes and has no open
    /// batch. Returns true if a new partition must be drawn.
    pub fn leave_if_exhausted(&mut self, batch_size: u64, all_batches_full: bool) -> bool {
        self.produced(0, batch_size, all_batches_full);
        self.current.is_none()
    }

    /// Counts `bytes` towards the sticky partition. The switch waits for a batch boundary, so that no small batch is
    /// left behind, but happens at twice `batch_size` at the latest.
    pub fn produced(&mut self, bytes: u64, batch_size: u64, all_batches_full: bool) {
        if let Some((_, produced)) = &mut self.current {
            *produced += bytes;
            if (*produced >= batch_size.max(1) && all_batches_full) || *produced >= 2 * batch_size.max(1) {
                self.current = None;
            }
        }
    }
}

/// Assigns a topic's records to its partitions in turn.
#[derive(Default, Debug)]
pub(super) struct RoundRobin {
    /// The partition of the last record, and when its turn ends.
    current: Option<(usize, Instant)>,
}

impl RoundRobin {
    /// The partition for the next record, among `count`. Each is used for `period`. Unavailable partitions are skipped,
    /// unless all are unavailable.
    pub fn partition(
        &mut self,
        now: Instant,
        period: Duration,
        count: usize,
        is_available: impl Fn(usize) -> bool,
    ) -> usize {
        let first = match self.current {
            Some((partition, until)) if now < until && partition < count => return partition,
            Some((partition, _)) => partition + 1,
            None => 0,
        };
        let mut candidates = (first..first + count).map(|partition| partition % count);
        let partition = candidates
            .find(|partition| is_available(*partition))
            .unwrap_or(first % count);
        self.current = Some((partition, now + period));
        partition
    }
}

/// Each partition's weight in the draw (`BuiltInPartitioner.updatePartitionLoadStats`).
fn weights(queues: &[QueueState], adaptive: bool) -> Vec<u64> {
    let lengths = queues.iter().filter_map(|queue| match queue {
        QueueState::Waiting(length) => Some(*length),
        QueueState::Leaderless | QueueState::Unavailable => None,
    });
    let longest = lengths.max().filter(|_| adaptive);
    let weight = |queue: &QueueState| match (queue, longest) {
        (QueueState::Leaderless, _) | (QueueState::Unavailable, Some(_)) => 0,
        (QueueState::Waiting(length), Some(longest)) => longest + 1 - length,
        (QueueState::Waiting(_) | QueueState::Unavailable, None) => 1,
    };
    queues.iter().map(weight).collect()
}

/// The index that a random number below the sum of the weights selects, by cumulative weight.
fn pick_weighted(weights: &[u64], point: u64) -> usize {
    let mut end = 0;
    let ends = weights.iter().map(|weight| {
        end += weight;
        end
    });
    ends.take_while(|end| *end <= point).count()
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn a_partition_that_is_gone_is_left() {
        let mut rng = Random::new(1, "partitioner");
        let mut sticky = StickyPartitioner::default();
        let mut partition = |count| sticky.partition(vec![QueueState::Waiting(0); count].into_iter(), true, &mut rng);
        let among_many = partition(1_000);
        assert!(among_many > 0, "by this seed");
        assert_eq!(partition(1_000), among_many);
        assert_eq!(partition(1), 0);
    }

    #[test]
    fn the_longer_the_queue_the_smaller_the_share() {
        use QueueState::{Leaderless, Unavailable, Waiting};
        // The first row is the example in Kafka's source, and the second is from its test.
        let rows = [
            (vec![Waiting(0), Waiting(3), Waiting(1)], vec![4, 1, 3]),
            (
                vec![Waiting(5), Waiting(0), Waiting(3), Waiting(0), Waiting(1)],
                vec![1, 6, 3, 6, 5],
            ),
            (vec![Waiting(2), Waiting(2), Waiting(2)], vec![1, 1, 1]),
            (vec![Leaderless, Waiting(0), Waiting(4)], vec![0, 5, 1]),
            (vec![Leaderless, Leaderless], vec![0, 0]),
            (vec![Unavailable, Waiting(0), Waiting(1)], vec![0, 2, 1]),
            (vec![Unavailable, Leaderless, Unavailable], vec![1, 0, 1]),
        ];
        for (queues, expected) in rows {
            assert_eq!(weights(&queues, true), expected, "{queues:?}");
            let even: Vec<u64> = queues.iter().map(|queue| u64::from(*queue != Leaderless)).collect();
            assert_eq!(weights(&queues, false), even, "{queues:?}");
        }
        let picks: Vec<usize> = (0..8).map(|point| pick_weighted(&[4, 1, 3], point)).collect();
        assert_eq!(picks, [0, 0, 0, 0, 1, 2, 2, 2]);
        assert_eq!(
            pick_weighted(&[0, 5, 1], 0),
            1,
            "a partition without a leader is never drawn"
        );
    }
}
