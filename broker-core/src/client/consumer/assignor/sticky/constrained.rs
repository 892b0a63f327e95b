//! The sticky assignment when all members subscribe to the same topics.
//!
//! With p partitions and m members, every member gets floor(p / m) partitions, and p mod m members get one more.
//! Members keep what they own up to their quota, and the rest is assigned round-robin.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::{Assignments, Claims, NamedPartition, Outcome, partitions};
use crate::sorted::{SortedMap, SortedSet, sort_by};
use crate::types::{MemberId, TopicName};

pub(super) fn assign(topics: &SortedMap<&TopicName, u32>, claims: &Claims) -> Outcome {
    let all: Vec<NamedPartition> = topics
        .iter()
        .flat_map(|(topic, &count)| partitions(topic, count))
        .collect();
    if claims.owned.is_empty() {
        return Outcome {
            assignments: Assignments::new(),
            transferred: SortedSet::new(),
        };
    }
    let min_quota = all.len() / claims.owned.len();
    let max_quota = all.len().div_ceil(claims.owned.len());
    // How many more members may have more than the lower quota.
    let mut larger = all.len() % claims.owned.len();

    let mut assignments = Assignments::new();
    let mut revoked = claims.disputed.clone();
    let mut below_min: Vec<&MemberId> = Vec::new();
    let mut at_min: VecDeque<&MemberId> = VecDeque::new();
    for (member, owned) in &claims.owned {
        let mut assigned = owned.clone();
        // This order keeps partitions with the same number together, which helps applications that join topics.
        sort_by(&mut assigned, |(topic, index), (other_topic, other)| {
            (index, topic).cmp(&(other, other_topic))
        });
        if assigned.len() < min_quota {
            below_min.push(member);
        } else if assigned.len() >= max_quota && larger > 0 {
            larger -= 1;
            revoked.extend(assigned.split_off(max_quota));
        } else {
            revoked.extend(assigned.split_off(min_quota));
            at_min.push_back(member);
        }
        assignments.insert(member.clone(), assigned);
    }

    let kept: SortedSet<NamedPartition> = assignments.values().flatten().cloned().collect();
    let mut transferred = SortedSet::new();
    let mut cursor = 0;
    for partition in all.into_iter().filter(|partition| !kept.contains(partition)) {
        if cursor >= below_min.len() {
            cursor = 0;
        }
        let taker = match below_min.get(cursor) {
            Some(member) => *member,
            None => at_min.pop_front().expect("the quotas add up to all partitions"),
        };
        if revoked.contains(&partition) {
            transferred.insert(partition.clone());
        }
        let assigned = assignments.get_mut(taker).expect("every member has an entry");
        assigned.push(partition);
        if assigned.len() < min_quota {
            cursor += 1;
        } else if assigned.len() == min_quota {
            below_min.remove(cursor);
            at_min.push_back(taker);
        }
    }
    Outcome {
        assignments,
        transferred,
    }
}
