//! The `range` assignor: each subscriber gets a contiguous range of each topic's partitions, static members first.

use alloc::vec::Vec;

use super::{Members, Target, empty_target, partitions};
use crate::sorted::{SortedMap, sort_by_key};
use crate::types::TopicId;

pub(super) fn assign(members: &Members, topics: &SortedMap<TopicId, u32>) -> Target {
    let mut target = empty_target(members);
    let mut sorted: Vec<_> = members.iter().collect();
    sort_by_key(&mut sorted, |(id, member)| {
        (member.instance.is_none(), &member.instance, *id)
    });
    for (&topic, &count) in topics {
        let subscribers: Vec<_> = sorted
            .iter()
            .filter(|(_, member)| member.topics.contains(&topic))
            .collect();
        if subscribers.is_empty() {
            continue;
        }
        let each = count as usize / subscribers.len();
        let one_more = count as usize % subscribers.len();
        let mut rest = partitions(topic, count);
        for (rank, (id, _)) in subscribers.iter().enumerate() {
            let owned = target.get_mut(*id).expect("every member has an entry");
            owned.extend(rest.by_ref().take(each + usize::from(rank < one_more)));
        }
    }
    target
}
