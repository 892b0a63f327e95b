//! Replica placement and reassignment planning. Unlike Kafka's `--generate`, the planner avoids moving replicas where
//! it can.

use std::collections::BTreeMap;

use crate::toml_file::keys::Type;

/// The value type of a broker id. The maximum is slightly below Kafka's, to leave room for the ids of spare brokers.
pub(crate) const BROKER_ID: Type = Type::Whole(0, 2_147_483_000);

/// A broker that belongs to the cluster, whether or not it runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// The broker's `node.id`.
    pub id: u32,
    /// The broker's `broker.rack`.
    pub rack: Option<String>,
    /// Whether the broker is registered with the controller, and so can be given replicas.
    pub is_registered: bool,
}

/// The replicas of a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Assignment {
    pub topic: String,
    pub partition: u32,
    /// The ids of the brokers, the preferred leader first.
    pub replicas: Vec<u32>,
}

/// How an operator carries out a reassignment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Procedure {
    /// The replication throttle for each broker, in bytes per second in each direction.
    pub throttle: Option<u64>,
    /// Whether to run a preferred leader election after the reassignment.
    pub elect_leaders: bool,
}

/// Rewrites assignments so that they use only the given brokers.
pub(crate) struct Planner<'a> {
    brokers: &'a [Member],
    /// The number of replicas on each broker, keyed by broker id.
    load: BTreeMap<u32, usize>,
}

impl<'a> Planner<'a> {
    /// Creates a planner that balances the replicas of the `counted` partitions.
    pub fn new(brokers: &'a [Member], counted: &[Assignment]) -> Planner<'a> {
        let mut load: BTreeMap<u32, usize> = brokers.iter().map(|broker| (broker.id, 0)).collect();
        for broker in counted.iter().flat_map(|assignment| &assignment.replicas) {
            load.entry(*broker).and_modify(|count| *count += 1);
        }
        Planner { brokers, load }
    }

    /// Gives a partition `count` replicas on the planner's brokers. Returns false, and changes nothing, if there are
    /// too few brokers.
    pub fn fit(&mut self, replicas: &mut Vec<u32>, count: usize) -> bool {
        if count > self.brokers.len() {
            return false;
        }
        let before = std::mem::take(replicas);
        replicas.extend(before.iter().filter(|broker| self.load.contains_key(broker)));
        while replicas.len() > count {
            let shares_rack = |slot: &usize| self.in_rack_of(replicas[*slot], replicas) > 1;
            let last = replicas.len() - 1;
            let dropped = replicas.remove((1..=last).rfind(shares_rack).unwrap_or(last));
            self.load.entry(dropped).and_modify(|count| *count -= 1);
        }
        // A new replica takes the position of the one that it replaces, so that it inherits any preferred leadership.
        let vacant = (0..before.len()).filter(|slot| !self.load.contains_key(&before[*slot]));
        let mut vacant = Vec::from_iter(vacant).into_iter();
        while replicas.len() < count {
            let free = self.load.iter().filter(|(broker, _)| !replicas.contains(broker));
            let best = free.min_by_key(|(broker, load)| (self.in_rack_of(**broker, replicas), **load));
            let best = *best.expect("there are enough brokers").0;
            replicas.insert(vacant.next().unwrap_or(count).min(replicas.len()), best);
            self.load.entry(best).and_modify(|count| *count += 1);
        }
        true
    }

    /// Evens out the preferred leaders, and then the followers. The partitions must [fit](Planner::fit).
    pub fn balance(&mut self, partitions: &mut [Assignment]) {
        let mut leaders: BTreeMap<u32, usize> = self.load.keys().map(|broker| (*broker, 0)).collect();
        for partition in &*partitions {
            *leaders.entry(partition.replicas[0]).or_default() += 1;
        }
        for Assignment { replicas, .. } in &mut *partitions {
            let fewest = leaders
                .iter()
                .min_by_key(|(broker, count)| (**count, !replicas.contains(broker)));
            let (&leader, &count) = fewest.expect("the partition has a broker");
            if count + 1 < leaders[&replicas[0]] {
                leaders.entry(replicas[0]).and_modify(|count| *count -= 1);
                leaders.insert(leader, count + 1);
                let slot = replicas.iter().position(|replica| *replica == leader);
                let neighbour = replicas
                    .iter()
                    .position(|replica| self.in_rack_of(leader, &[*replica]) > 0);
                let slot = slot.or(neighbour).unwrap_or(0);
                self.replace(replicas, slot, leader);
                replicas.swap(0, slot);
            }
        }
        // Every move narrows the load gap between two brokers, so the loop terminates.
        while partitions
            .iter_mut()
            .map(|partition| self.move_followers(&mut partition.replicas))
            .sum::<usize>()
            > 0
        {}
    }

    /// Moves followers to brokers with fewer replicas, unless that puts more of the partition's replicas in one rack.
    /// Returns the number of moves.
    fn move_followers(&mut self, replicas: &mut [u32]) -> usize {
        let mut moved = 0;
        for slot in 1..replicas.len() {
            let others = [&replicas[..slot], &replicas[slot + 1..]].concat();
            let cost = |broker: u32, load: usize| (self.in_rack_of(broker, &others), load);
            let free = self.load.iter().filter(|(broker, _)| !replicas.contains(broker));
            let best = free.map(|(broker, load)| (cost(*broker, load + 1), *broker)).min();
            let current = cost(replicas[slot], self.load[&replicas[slot]]);
            if let Some((_, broker)) = best.filter(|(best, _)| *best < current) {
                self.replace(replicas, slot, broker);
                moved += 1;
            }
        }
        moved
    }

    fn replace(&mut self, replicas: &mut [u32], slot: usize, broker: u32) {
        self.load.entry(replicas[slot]).and_modify(|count| *count -= 1);
        self.load.entry(broker).and_modify(|count| *count += 1);
        replicas[slot] = broker;
    }

    /// How many of `replicas` are in the rack of `broker`.
    fn in_rack_of(&self, broker: u32, replicas: &[u32]) -> usize {
        let rack = |id: u32| self.brokers.iter().find(|broker| broker.id == id)?.rack.as_ref();
        rack(broker).map_or(0, |broker_rack| {
            replicas
                .iter()
                .filter(|replica| rack(**replica) == Some(broker_rack))
                .count()
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Brokers spread over `racks` racks, or without racks if that is 0.
    fn members(ids: impl IntoIterator<Item = u32>, racks: u32) -> Vec<Member> {
        let member = |id| Member {
            id,
            rack: (racks > 0).then(|| ((id - 1) % racks).to_string()),
            is_registered: true,
        };
        ids.into_iter().map(member).collect()
    }

    /// Partitions with three replicas each, striped over `brokers`.
    fn striped(partitions: u32, brokers: u32) -> Vec<Assignment> {
        let assignment = |partition| Assignment {
            topic: "orders".to_owned(),
            partition,
            replicas: (0..3).map(|slot| 1 + (partition + slot) % brokers).collect(),
        };
        (0..partitions).map(assignment).collect()
    }

    fn spread(before: &[Assignment], brokers: &[Member], count: usize) -> Vec<Assignment> {
        let (mut planner, mut after) = (Planner::new(brokers, before), before.to_vec());
        for partition in &mut after {
            assert!(planner.fit(&mut partition.replicas, count));
        }
        planner.balance(&mut after);
        after
    }

    #[test]
    fn spreading_evens_out_leaders_and_replicas_and_keeps_racks_apart() {
        for (partitions, brokers, racks, count) in
            [(6, 6, 0, 3), (12, 6, 3, 3), (50, 7, 0, 3), (9, 3, 0, 2), (12, 6, 3, 2)]
        {
            let after = spread(&striped(partitions, 3), &members(1..=brokers, racks), count);
            for slots in [1, count] {
                let has = |broker| {
                    after
                        .iter()
                        .filter(|one| one.replicas[..slots].contains(&broker))
                        .count()
                };
                let (min, max) = ((1..=brokers).map(has).min(), (1..=brokers).map(has).max());
                assert!(max.unwrap() - min.unwrap() <= 1, "{after:?}");
            }
            for partition in &after {
                let apart = if racks > 0 { racks } else { u32::MAX };
                let distinct: BTreeSet<u32> = partition.replicas.iter().map(|id| (id - 1) % apart).collect();
                assert_eq!(distinct.len(), count, "{after:?}");
            }
        }
    }

    #[test]
    fn only_what_has_to_move_moves() {
        let before = striped(12, 3);
        assert_eq!(spread(&before, &members(1..=3, 0), 3), before);
        let after = spread(&before, &members(1..=6, 0), 3);
        let added = before
            .iter()
            .zip(&after)
            .flat_map(|(before, after)| after.replicas.iter().filter(|broker| !before.replicas.contains(broker)));
        assert_eq!(added.count(), 18);
    }

    #[test]
    fn a_substitute_takes_the_position_and_the_rack_of_a_drained_broker() {
        let brokers = members([1, 3, 4, 5, 6], 3);
        let mut planner = Planner::new(&brokers, &[]);
        let mut replicas = vec![2, 3, 1];
        assert!(planner.fit(&mut replicas, 3));
        assert_eq!(replicas, [5, 3, 1]);
        assert!(!planner.fit(&mut replicas, 6));
        assert_eq!(replicas, [5, 3, 1]);
    }
}
