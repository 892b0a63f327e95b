//! The `uniform` assignor for members that subscribe to different topics.
//!
//! Members keep the partitions that they have and still subscribe to. The rest are assigned topic by topic, each to the
//! subscriber with the fewest partitions. Topics with many partitions per subscriber come first, because they leave the
//! least choice. Then, again topic by topic, partitions move from the most loaded subscriber to the least loaded while
//! that improves the balance. Ties go by the loads before the topic was processed: the member that had fewer partitions
//! receives first and gives last (Kafka's `UniformHeterogeneousAssignmentBuilder.MemberAssignmentBalancer`).

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::{Members, Target, empty_target, exists, partitions};
use crate::sorted::{SortedMap, sort_by, sort_by_key};
use crate::types::{MemberId, TopicId, TopicPartition};

/// The maximum number of balancing rounds over all topics. Overlapping subscriptions need several rounds, each of which
/// roughly halves the imbalance (a constant of Kafka's `UniformHeterogeneousAssignmentBuilder`).
const MAX_ROUNDS: usize = 16;

pub(super) fn assign(members: &Members, topics: &SortedMap<TopicId, u32>) -> Target {
    let mut balance = Balance::new(members, topics);
    balance.assign_rest();
    balance.even_out();
    let mut target = empty_target(members);
    for (partition, owner) in balance.owners {
        target
            .get_mut(&balance.ids[owner])
            .expect("every member has an entry")
            .push(partition);
    }
    target
}

struct Balance {
    /// The member ids, sorted. The other fields refer to members by their index in this list.
    ids: Vec<MemberId>,
    /// The subscribed topics with their partition counts and subscribers, in processing order.
    topics: Vec<(TopicId, u32, Vec<usize>)>,
    owners: SortedMap<TopicPartition, usize>,
    /// How many partitions each member has.
    counts: Vec<usize>,
}

impl Balance {
    fn new(members: &Members, topics: &SortedMap<TopicId, u32>) -> Balance {
        let subscribers = |topic: TopicId| -> Vec<usize> {
            let all = members.values().enumerate();
            all.filter(|(_, member)| member.topics.contains(&topic))
                .map(|(at, _)| at)
                .collect()
        };
        let all = topics.iter().map(|(&topic, &count)| (topic, count, subscribers(topic)));
        let mut subscribed: Vec<_> = all.filter(|(_, _, subscribers)| !subscribers.is_empty()).collect();
        sort_by(
            &mut subscribed,
            |(topic, count, subscribers), (other, other_count, other_subscribers)| {
                // Partitions per subscriber, compared as fractions.
                let here = u64::from(*count) * other_subscribers.len() as u64;
                let there = u64::from(*other_count) * subscribers.len() as u64;
                Reverse(here)
                    .cmp(&Reverse(there))
                    .then((subscribers.len(), topic).cmp(&(other_subscribers.len(), other)))
            },
        );
        let mut owners = SortedMap::new();
        let mut counts = Vec::new();
        for (at, member) in members.values().enumerate() {
            for &partition in &member.target {
                if member.topics.contains(&partition.topic) && exists(topics, partition) {
                    owners.entry(partition).or_insert(at);
                }
            }
            counts.push(0);
        }
        for &owner in owners.values() {
            counts[owner] += 1;
        }
        Balance {
            ids: members.keys().cloned().collect(),
            topics: subscribed,
            owners,
            counts,
        }
    }

    fn assign_rest(&mut self) {
        for (topic, count, subscribers) in &self.topics {
            let order = by_count(subscribers, &self.counts);
            for partition in partitions(*topic, *count) {
                if !self.owners.contains_key(&partition) {
                    let least_loaded = taker(&order, &self.counts);
                    self.owners.insert(partition, least_loaded);
                    self.counts[least_loaded] += 1;
                }
            }
        }
    }

    fn even_out(&mut self) {
        for _ in 0..MAX_ROUNDS {
            let mut moved = false;
            for at in 0..self.topics.len() {
                moved |= self.even_out_topic(at);
            }
            if !moved {
                return;
            }
        }
    }

    /// Balances one topic: moves its partitions from the most loaded subscriber to the least loaded, while their loads
    /// differ by at least two. Returns whether any moved.
    fn even_out_topic(&mut self, at: usize) -> bool {
        let (topic, count, subscribers) = &self.topics[at];
        let mut order = by_count(subscribers, &self.counts);
        let most_loaded = order.last().expect("the topic has subscribers");
        if self.counts[*most_loaded] < self.counts[order[0]] + 2 {
            return false;
        }
        // Each subscriber's partitions of this topic before any move, in ascending order.
        let mut owned: SortedMap<usize, Vec<TopicPartition>> = SortedMap::new();
        for partition in partitions(*topic, *count) {
            owned.entry(self.owners[&partition]).or_default().push(partition);
        }
        let mut moved = false;
        // The members in `order[end..]` have no partitions of this topic left to give.
        let mut end = order.len();
        while let Some(index) = (0..end).max_by_key(|&index| (self.counts[order[index]], index)) {
            let giver = order[index];
            let Some(partition) = owned.get_mut(&giver).and_then(Vec::pop) else {
                end -= 1;
                order.swap(index, end);
                continue;
            };
            let taker = taker(&order, &self.counts);
            if self.counts[giver] < self.counts[taker] + 2 {
                break;
            }
            self.owners.insert(partition, taker);
            self.counts[giver] -= 1;
            self.counts[taker] += 1;
            moved = true;
        }
        moved
    }
}

/// Sorts a topic's subscribers by their number of partitions, then by id.
fn by_count(subscribers: &[usize], counts: &[usize]) -> Vec<usize> {
    let mut order = subscribers.to_vec();
    sort_by_key(&mut order, |&member| (counts[member], member));
    order
}

/// The member that gets the next partition: the first in `order` among those with the fewest.
fn taker(order: &[usize], counts: &[usize]) -> usize {
    let first_with_fewest = order.iter().min_by_key(|&&member| counts[member]);
    *first_with_fewest.expect("the topic has subscribers")
}
