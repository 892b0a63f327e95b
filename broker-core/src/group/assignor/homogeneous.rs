//! The `uniform` assignor for members that all subscribe to the same topics.
//!
//! With p partitions and m members, each member gets floor(p / m) partitions, and p mod m members get one extra. The
//! extras go first to members that already have more, then to the last members. Members keep their current partitions
//! up to their quota.

use alloc::vec::Vec;

use super::{Members, Target, exists, partitions};
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{MemberId, TopicId, TopicPartition};

pub(super) fn assign(members: &Members, topics: &SortedMap<TopicId, u32>) -> Target {
    let mut target = Target::new();
    let Some(subscription) = members.values().next().map(|member| &member.topics) else {
        return target;
    };
    let subscribed = topics.iter().filter(|(topic, _)| subscription.contains(topic));
    let all: Vec<TopicPartition> = subscribed
        .flat_map(|(&topic, &count)| partitions(topic, count))
        .collect();
    let quota = all.len() / members.len();
    let mut larger = all.len() % members.len();

    let mut at_quota_or_below: Vec<&MemberId> = Vec::new();
    let mut kept = SortedSet::new();
    for (id, member) in members {
        let mut owned = member.target.clone();
        owned.retain(|partition| {
            let valid = subscription.contains(&partition.topic) && exists(topics, *partition);
            valid && !kept.contains(partition)
        });
        owned.sort();
        if owned.len() > quota && larger > 0 {
            larger -= 1;
            owned.truncate(quota + 1);
        } else {
            owned.truncate(quota);
            at_quota_or_below.push(id);
        }
        kept.extend(owned.iter().copied());
        target.insert(id.clone(), owned);
    }

    let mut rest = all.into_iter().filter(|partition| !kept.contains(partition));
    let smaller = at_quota_or_below.len() - larger;
    for (rank, id) in at_quota_or_below.into_iter().enumerate() {
        let owned = target.get_mut(id).expect("every member has an entry");
        let missing = quota + usize::from(rank >= smaller) - owned.len();
        owned.extend(rest.by_ref().take(missing));
    }
    target
}
