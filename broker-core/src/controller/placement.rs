//! Which brokers get the replicas of new partitions (Kafka's `StripedReplicaPlacer`).

use alloc::vec::Vec;

use crate::random::Random;
use crate::types::NodeId;

/// The brokers of one rack. Those without a `broker.rack` form a rack too.
#[derive(Clone, Default)]
pub(super) struct Rack {
    pub active: Vec<NodeId>,
    pub inactive: Vec<NodeId>,
}

impl Rack {
    /// The broker at position `rank` once the rack's lists are rotated by `rotation`. Inactive brokers come last.
    fn broker(&self, rotation: usize, rank: usize) -> Option<NodeId> {
        let rotated =
            |brokers: &[NodeId], rank| (rank < brokers.len()).then(|| brokers[(rotation + rank) % brokers.len()]);
        rotated(&self.active, rank).or_else(|| rotated(&self.inactive, rank - self.active.len()))
    }
}

/// Assigns each partition's replicas to the racks round-robin, so that no rack gets a second replica before all have
/// one. Spreading over racks takes priority: a small rack, or one whose brokers are all fenced, still gets its share.
///
/// Each partition begins one rack and one broker further on, which spreads the leaders. The order is shuffled after as
/// many partitions as there are active brokers, so that the same brokers do not always share partitions. At least one
/// broker must be active.
pub(super) fn place(
    rng: &mut Random,
    mut racks: Vec<Rack>,
    partitions: u32,
    replication_factor: usize,
) -> Vec<Vec<NodeId>> {
    let stripe: usize = racks.iter().map(|rack| rack.active.len()).sum();
    let place_one = |index: usize| {
        let rotation = index % stripe;
        if rotation == 0 {
            shuffle(rng, &mut racks);
            for rack in &mut racks {
                shuffle(rng, &mut rack.active);
                shuffle(rng, &mut rack.inactive);
            }
        }
        let mut order: Vec<&Rack> = racks
            .iter()
            .cycle()
            .skip(index % racks.len())
            .take(racks.len())
            .collect();
        let leading = order.iter().position(|rack| !rack.active.is_empty());
        order[..=leading.expect("a broker is active")].rotate_right(1);
        let round = |rank| order.iter().filter_map(move |rack| rack.broker(rotation, rank));
        (0..replication_factor)
            .flat_map(round)
            .take(replication_factor)
            .collect()
    };
    (0..partitions as usize).map(place_one).collect()
}

/// Fisher-Yates shuffle.
fn shuffle<T>(rng: &mut Random, items: &mut [T]) {
    for last in (1..items.len()).rev() {
        items.swap(last, rng.below(last as u64 + 1) as usize);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds racks from their numbers of (active, inactive) brokers. Broker `10 * r + n` is in rack `r`, and active if
    /// `n < 5`.
    fn racks(sizes: &[(u32, u32)]) -> Vec<Rack> {
        let brokers = |first: u32, count: u32| (first..first + count).map(NodeId).collect();
        let rack = |(number, (active, inactive)): (u32, &(u32, u32))| Rack {
            active: brokers(10 * number, *active),
            inactive: brokers(10 * number + 5, *inactive),
        };
        (0..).zip(sizes).map(rack).collect()
    }

    #[test]
    fn replicas_are_spread_over_racks_and_an_active_broker_leads() {
        // The rack sizes, and the expected numbers of replicas per rack in descending order.
        for (sizes, shares) in [
            (&[(2, 0), (2, 0), (2, 0)][..], &[1, 1, 1][..]),
            (&[(2, 0), (2, 0), (2, 0)], &[1, 1, 0]),
            (&[(3, 0), (3, 0)], &[2, 1]),
            (&[(4, 0), (1, 0)], &[3, 1]),
            (&[(2, 0), (2, 0), (0, 2)], &[1, 1, 1]),
            (&[(1, 1), (0, 1)], &[2, 1]),
        ] {
            for seed in 0..20 {
                let replication_factor = shares.iter().sum();
                for replicas in place(
                    &mut Random::new(seed, "placement"),
                    racks(sizes),
                    13,
                    replication_factor,
                ) {
                    let share = |rack| replicas.iter().filter(|broker| broker.0 / 10 == rack).count();
                    let mut found: Vec<usize> = (0..sizes.len() as u32).map(share).collect();
                    found.sort_by(|one, other| other.cmp(one));
                    assert_eq!(found, shares, "{sizes:?}: {replicas:?}");
                    assert!(replicas[0].0 % 10 < 5, "{sizes:?}: {replicas:?}");
                    assert!((1..replicas.len()).all(|index| !replicas[..index].contains(&replicas[index])));
                }
            }
        }
    }

    #[test]
    fn equal_racks_get_equal_shares_of_leaders_and_their_brokers_of_replicas() {
        let placed = place(&mut Random::new(1, "placement"), racks(&[(2, 0); 3]), 12, 3);
        for broker in [0, 1, 10, 11, 20, 21].map(NodeId) {
            assert_eq!(placed.iter().filter(|replicas| replicas[0] == broker).count(), 2);
            assert_eq!(placed.iter().filter(|replicas| replicas.contains(&broker)).count(), 6);
        }
    }

    #[test]
    fn any_broker_may_get_the_first_partition_of_a_topic() {
        let mut rng = Random::new(1, "placement");
        let placed: Vec<_> = (0..100).flat_map(|_| place(&mut rng, racks(&[(2, 2)]), 1, 3)).collect();
        for replicas in [[0, 1, 5], [0, 1, 6], [1, 0, 5], [1, 0, 6]] {
            assert!(placed.contains(&replicas.map(NodeId).into()), "{replicas:?}");
        }
    }
}
