//! `range`: each subscriber gets a contiguous range of each topic's partitions. Topics with the same partition count
//! and subscribers are split alike, so partition n of each goes to the same member.

use alloc::vec::Vec;

use super::{Assignments, AssignorMember, by_instance, empty_assignments, partitions, subscribed};
use crate::sorted::SortedMap;
use crate::types::TopicName;

pub(super) fn assign(members: &[AssignorMember], topics: &SortedMap<TopicName, u32>) -> Assignments {
    let mut assignments = empty_assignments(members);
    let sorted = by_instance(members);
    for (topic, count) in subscribed(members, topics) {
        let subscribers: Vec<_> = sorted.iter().filter(|member| member.topics.contains(topic)).collect();
        let each = count as usize / subscribers.len();
        let one_more = count as usize % subscribers.len();
        let mut rest = partitions(topic, count);
        for (rank, member) in subscribers.iter().enumerate() {
            let owned = assignments.get_mut(&member.id).expect("every member has an entry");
            owned.extend(rest.by_ref().take(each + usize::from(rank < one_more)));
        }
    }
    assignments
}
