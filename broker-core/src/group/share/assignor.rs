//! Kafka's `SimpleAssignor`: shares partitions only as much as needed to give every member one, and moves as few as
//! possible.
//!
//! Where Kafka iterates over hash tables of random ids, this implementation iterates in id order.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::sorted::{SortedMap, SortedSet};
use crate::types::{TopicId, TopicPartition};

pub(super) const NAME: &str = "simple";

pub(super) struct Subscriber<'a> {
    pub topics: SortedSet<TopicId>,
    /// The member's part of the previous target assignment.
    pub previous: &'a [TopicPartition],
}

/// Returns each member's share of `partitions`, which must be sorted and each have a subscriber. If subscriptions
/// differ, each topic is balanced separately.
pub(super) fn assign(members: &[Subscriber<'_>], partitions: &[TopicPartition]) -> Vec<Vec<TopicPartition>> {
    let is_homogeneous = members.iter().all(|member| member.topics == members[0].topics);
    let mut targets = alloc::vec![Vec::new(); members.len()];
    for pool in partitions.chunk_by(|left, right| is_homogeneous || left.topic == right.topic) {
        let subscribers = members.iter().zip(&mut targets);
        let subscribers = subscribers.filter(|(member, _)| member.topics.contains(&pool[0].topic));
        let (previous, targets): (Vec<_>, Vec<_>) =
            subscribers.map(|(member, target)| (member.previous, target)).unzip();
        for (target, share) in targets.into_iter().zip(balance(&previous, pool)) {
            target.extend(share);
        }
    }
    targets
}

fn balance(previous: &[&[TopicPartition]], pool: &[TopicPartition]) -> Vec<SortedSet<TopicPartition>> {
    let members = previous.len();
    let sharing = members.div_ceil(pool.len());
    let total = sharing * pool.len();
    let quota = |member: usize| (total * (member + 1)).div_ceil(members) - (total * member).div_ceil(members);
    let mut vacancies: SortedMap<TopicPartition, usize> = pool.iter().map(|partition| (*partition, sharing)).collect();
    let mut shares = alloc::vec![SortedSet::new(); members];
    for (member, share) in shares.iter_mut().enumerate() {
        for partition in previous[member] {
            if share.len() < quota(member)
                && let Some(vacant @ 1..) = vacancies.get_mut(partition)
            {
                *vacant -= 1;
                share.insert(*partition);
            }
        }
    }
    let mut unfilled: VecDeque<usize> = (0..members)
        .filter(|member| shares[*member].len() < quota(*member))
        .collect();
    for (partition, vacant) in vacancies {
        for _ in 0..vacant {
            let index = unfilled.iter().position(|member| !shares[*member].contains(&partition));
            let Some(member) = index.and_then(|index| unfilled.remove(index)) else {
                break;
            };
            shares[member].insert(partition);
            if shares[member].len() < quota(member) {
                unfilled.push_back(member);
            }
        }
    }
    shares
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partitions(topic: u128, count: usize) -> Vec<TopicPartition> {
        (0..count)
            .map(|index| TopicPartition::new(TopicId(topic), index as i32))
            .collect()
    }

    fn reassign(previous: &[Vec<TopicPartition>], count: usize) -> Vec<Vec<TopicPartition>> {
        let members = previous.iter().map(|previous| Subscriber {
            topics: [TopicId(7)].into(),
            previous,
        });
        assign(&members.collect::<Vec<_>>(), &partitions(7, count))
    }

    #[test]
    fn partitions_are_shared_only_by_more_members_than_there_are_partitions() {
        for (count, sizes) in [(5, &[3, 2][..]), (3, &[1, 1, 1]), (3, &[2, 1, 2, 1]), (1, &[1, 1, 1])] {
            let targets = reassign(&alloc::vec![Vec::new(); sizes.len()], count);
            assert_eq!(targets.iter().map(Vec::len).collect::<Vec<_>>(), sizes);
        }
    }

    #[test]
    fn no_member_or_partition_is_left_out_as_the_group_grows_and_shrinks() {
        for count in 1..8 {
            let mut targets = Vec::new();
            for members in (1..12).chain((1..12).rev()).chain([9, 2, 7]) {
                targets.resize(members, Vec::new());
                targets.rotate_right(1);
                targets = reassign(&targets, count);
                assert!(targets.iter().all(|target| !target.is_empty()), "{targets:?}");
                assert_eq!(SortedSet::from_iter(targets.concat()).len(), count, "{targets:?}");
                assert_eq!(reassign(&targets, count), targets, "nothing moves without a reason");
            }
        }
    }

    #[test]
    fn with_different_subscriptions_each_topic_goes_to_its_subscribers() {
        let all = [partitions(7, 1), partitions(8, 2)].concat();
        let members = [&[7][..], &[7, 8]].map(|topics| Subscriber {
            topics: topics.iter().copied().map(TopicId).collect(),
            previous: &[],
        });
        assert_eq!(assign(&members, &all), [&all[..1], &all]);
    }
}
