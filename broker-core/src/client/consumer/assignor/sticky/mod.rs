//! `sticky` and `cooperative-sticky`: balance comes first, and moving as few partitions as possible second.
//!
//! If all members subscribe to the same topics, each gets an equal share, rounded up or down ([`constrained`]).
//! Otherwise partitions are moved one at a time to approach a balance ([`general`]).

use alloc::vec::Vec;

use super::{Assignments, AssignorMember, NamedPartition, partitions, subscribed};
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{GroupEpoch, MemberId, TopicName};

mod constrained;
mod general;

pub(super) struct Outcome {
    pub(super) assignments: Assignments,
    /// The partitions that move from one member to another.
    transferred: SortedSet<NamedPartition>,
}

/// The eager variant: assigns all partitions in one round, since members revoke everything before they get their
/// assignment.
pub(super) fn assign(members: &[AssignorMember], topics: &SortedMap<TopicName, u32>) -> Outcome {
    let topics = subscribed(members, topics);
    let claims = Claims::of(members, &topics);
    if same_subscriptions(members) {
        return constrained::assign(&topics, &claims);
    }
    let assignments = general::assign(members, &topics, &claims);
    let transferred = transferred(members, &assignments);
    Outcome {
        assignments,
        transferred,
    }
}

/// The cooperative variant: leaves moving partitions unassigned. Their owners revoke them and rejoin, and the next
/// round assigns them to their new owners (KIP-429).
pub(super) fn assign_cooperatively(members: &[AssignorMember], topics: &SortedMap<TopicName, u32>) -> Assignments {
    let Outcome {
        mut assignments,
        transferred,
    } = assign(members, topics);
    for assigned in assignments.values_mut() {
        assigned.retain(|partition| !transferred.contains(partition));
    }
    assignments
}

/// The members' owned partitions, after resolving conflicting claims.
struct Claims {
    owned: SortedMap<MemberId, Vec<NamedPartition>>,
    /// The partitions claimed by two members of the same generation. Both claims are ignored.
    disputed: SortedSet<NamedPartition>,
    /// For each partition, a claim from a generation before the newest: that generation and the claimant.
    earlier: SortedMap<NamedPartition, (GroupEpoch, MemberId)>,
}

impl Claims {
    /// Resolves the members' claims. A later generation beats an earlier one, and claims on nonexistent partitions are
    /// ignored.
    fn of(members: &[AssignorMember], topics: &SortedMap<&TopicName, u32>) -> Claims {
        let newest = members.iter().map(|member| member.generation).max();
        let mut best: SortedMap<&NamedPartition, &AssignorMember> = SortedMap::new();
        let mut disputed = SortedSet::new();
        let mut earlier: SortedMap<NamedPartition, (GroupEpoch, MemberId)> = SortedMap::new();
        for member in members {
            for partition in &member.owned {
                let exists = topics
                    .get(&partition.0)
                    .is_some_and(|&count| (partition.1.0 as u32) < count);
                if !exists {
                    continue;
                }
                if Some(member.generation) < newest {
                    let claim = (member.generation, member.id.clone());
                    let known = earlier.entry(partition.clone()).or_insert_with(|| claim.clone());
                    *known = claim.max(known.clone());
                }
                match best.get(partition) {
                    Some(other) if other.id == member.id || other.generation > member.generation => {}
                    Some(other) if other.generation == member.generation => {
                        disputed.insert(partition.clone());
                    }
                    Some(_) => {
                        disputed.remove(partition);
                        best.insert(partition, member);
                    }
                    None => {
                        best.insert(partition, member);
                    }
                }
            }
        }
        let mut owned: SortedMap<_, Vec<_>> = members.iter().map(|member| (member.id.clone(), Vec::new())).collect();
        for (partition, member) in best {
            if !disputed.contains(partition) {
                owned.entry(member.id.clone()).or_default().push(partition.clone());
            }
        }
        Claims {
            owned,
            disputed,
            earlier,
        }
    }
}

/// Whether all members subscribe to the same topics.
fn same_subscriptions(members: &[AssignorMember]) -> bool {
    let mut sets = members
        .iter()
        .map(|member| member.topics.iter().collect::<SortedSet<_>>());
    let Some(first) = sets.next() else { return true };
    sets.all(|set| set == first)
}

/// The partitions that one member claims but does not keep, and that another member receives.
fn transferred(members: &[AssignorMember], assignments: &Assignments) -> SortedSet<NamedPartition> {
    let mut added = SortedSet::new();
    let mut revoked = SortedSet::new();
    for member in members {
        let owned: SortedSet<_> = member.owned.iter().cloned().collect();
        let assigned: SortedSet<_> = assignments[&member.id].iter().cloned().collect();
        added.extend(assigned.difference(&owned).cloned());
        revoked.extend(owned.difference(&assigned).cloned());
    }
    added.intersection(&revoked).cloned().collect()
}
