//! G7: an assignment is what its assignor promises (KIP-54, KIP-429, KIP-848). It is judged by its properties, with no code of
//! the core's assignors.

use broker_core::protocol::consumer_protocol::{Assignment, Subscription};
use broker_core::protocol::{JoinGroupRequest, JoinGroupResponse, SyncGroupRequest, SyncGroupResponse};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupEpoch, MemberId, NodeId, PartitionIndex, TopicName};

use crate::model::Scene;
use crate::model::witness::Notes;
use crate::verdict::Check;

/// What the leaders of a classic group were answered when they joined, until they have assigned.
#[derive(Default)]
pub(super) struct Assignments {
    leaders: SortedMap<NodeId, JoinGroupResponse>,
    /// The generation that each static member has joined last.
    static_joins: SortedMap<NodeId, GroupEpoch>,
    /// The topics with which each member has joined last.
    topics: SortedMap<NodeId, Vec<TopicName>>,
    /// The last assignment.
    last: (GroupEpoch, SortedMap<MemberId, Partitions>),
    /// The generations in which a partition that a member claimed was given to nobody.
    pub withholding: SortedSet<GroupEpoch>,
}

/// Partitions by the names of their topics.
pub(super) type Partitions = SortedSet<(TopicName, PartitionIndex)>;

/// A member's part in an assignment.
pub(super) struct Share {
    pub member: MemberId,
    pub topics: SortedSet<TopicName>,
    /// What it had in the epoch before, as far as its assignor knows.
    pub had: Partitions,
    pub gets: Partitions,
}

impl Assignments {
    /// Whether a node is a static member that has not joined this generation.
    pub fn has_missed(&self, node: NodeId, generation: GroupEpoch) -> bool {
        self.static_joins.get(&node).is_some_and(|joined| *joined < generation)
    }

    /// A classic member gets the answer to its join.
    pub fn joined(
        &mut self,
        scene: &mut Scene<'_>,
        notes: &Notes,
        join: &JoinGroupRequest,
        answer: &JoinGroupResponse,
    ) {
        self.leaders.remove(&scene.node);
        let Some(chosen) = answer.protocol.as_ref().filter(|_| answer.error.is_ok()) else {
            return;
        };
        if join.protocols.iter().all(|(name, _)| name != chosen) {
            let (member, shape) = (scene.name(), "a group chose an assignor that a member does not know");
            scene.violation(Check::G7, shape, notes, || {
                format!("{member} joined group {} without {chosen}", join.group)
            });
        }
        let wish = join
            .protocols
            .first()
            .and_then(|(_, wish)| Subscription::decode(wish).ok());
        self.topics
            .insert(scene.node, wish.map(|wish| wish.topics).unwrap_or_default());
        if join.instance.is_some() {
            self.static_joins.insert(scene.node, answer.generation);
        }
        if !answer.members.is_empty() && !answer.skip_assignment {
            self.leaders.insert(scene.node, answer.clone());
        }
    }

    /// A classic member syncs; the leader with what it has assigned.
    pub fn assigned(&mut self, scene: &mut Scene<'_>, notes: &Notes, sync: &SyncGroupRequest) {
        let Some(joined) = self.leaders.remove(&scene.node) else {
            return;
        };
        let (mut shares, mut claimed) = (Vec::new(), Partitions::new());
        for member in &joined.members {
            let given = sync.assignments.iter().find(|(id, _)| *id == member.member);
            let given = Assignment::decode(given.map_or(&[][..], |(_, bytes)| bytes));
            let (Ok(wish), Ok(given)) = (Subscription::decode(&member.metadata), given) else {
                return;
            };
            let had = if wish.generation == self.last.0 {
                self.had(&member.member, sync.generation)
            } else {
                Partitions::new()
            };
            claimed.extend(singly(wish.owned));
            shares.push(Share {
                member: member.member.clone(),
                topics: wish.topics.into_iter().collect(),
                had,
                gets: singly(given.partitions),
            });
        }
        // What moves in a cooperative rebalance is given to nobody until the next one.
        let is_whole = claimed
            .iter()
            .all(|partition| shares.iter().any(|share| share.gets.contains(partition)));
        if !is_whole {
            self.withholding.insert(sync.generation);
        }
        let assignor = joined.protocol.as_ref().filter(|_| is_whole).map_or("", |name| &name.0);
        if assignor == "cooperative-sticky" {
            for share in &mut shares {
                share.had.retain(|partition| claimed.contains(partition));
            }
        }
        self.check(scene, notes, assignor, sync.generation, shares);
    }

    /// A classic member gets its assignment.
    pub fn synced(&self, scene: &mut Scene<'_>, notes: &Notes, answer: &SyncGroupResponse) {
        let (Some(topics), Ok(given)) = (self.topics.get(&scene.node), Assignment::decode(&answer.assignment)) else {
            return;
        };
        if let Some((topic, _)) = given.partitions.iter().find(|(topic, _)| !topics.contains(topic)) {
            let member = scene.name();
            scene.violation(
                Check::G7,
                "a member was given a topic that it does not subscribe to",
                notes,
                || format!("{member} has joined {} without {topic}", notes.about),
            );
        }
    }

    /// A coordinator works towards the assignment of this epoch. If one was made for it before, that was not committed.
    pub fn pending(&mut self, epoch: GroupEpoch) {
        if epoch <= self.last.0 {
            self.last.1.clear();
        }
    }

    /// What a member had in the epoch before this one.
    pub fn had(&self, member: &MemberId, epoch: GroupEpoch) -> Partitions {
        let (last, shares) = &self.last;
        shares
            .get(member)
            .filter(|_| last.0 + 1 == epoch.0)
            .cloned()
            .unwrap_or_default()
    }

    /// Judges the assignment of an epoch; of an assignor without a name, what all of them promise.
    pub fn check(
        &mut self,
        scene: &mut Scene<'_>,
        notes: &Notes,
        assignor: &str,
        epoch: GroupEpoch,
        shares: Vec<Share>,
    ) {
        if let Some(shape) = flaw(assignor, &shares) {
            scene.violation(Check::G7, shape, notes, || {
                let of = |share: &Share| {
                    share
                        .gets
                        .iter()
                        .map(|(topic, index)| format!("{topic}/{index}"))
                        .collect::<Vec<_>>()
                        .join(" ")
                };
                let shares: Vec<String> = shares.iter().take(8).map(of).collect();
                format!(
                    "in epoch {epoch} the {assignor} assignor of {} gave its members [{}]",
                    notes.about,
                    shares.join("], [")
                )
            });
        }
        self.last = (
            epoch,
            shares.into_iter().map(|share| (share.member, share.gets)).collect(),
        );
    }
}

fn singly(topics: Vec<(TopicName, Vec<PartitionIndex>)>) -> Partitions {
    let of_topic = |(topic, indexes): (TopicName, Vec<PartitionIndex>)| {
        indexes.into_iter().map(move |index| (topic.clone(), index))
    };
    topics.into_iter().flat_map(of_topic).collect()
}

fn flaw(assignor: &str, shares: &[Share]) -> Option<&'static str> {
    if shares
        .iter()
        .any(|share| share.gets.iter().any(|(topic, _)| !share.topics.contains(topic)))
    {
        return Some("a member was given a topic that it does not subscribe to");
    }
    let all: Partitions = shares.iter().flat_map(|share| share.gets.iter().cloned()).collect();
    let follows_gap = |(topic, index): &(TopicName, PartitionIndex)| {
        index.0 > 0 && !all.contains(&(topic.clone(), PartitionIndex(index.0 - 1)))
    };
    if !assignor.is_empty() && all.iter().any(follows_gap) {
        return Some("an assignor left a partition out");
    }
    let are_alike = shares.iter().all(|share| share.topics == shares[0].topics);
    let is_sticky = matches!(assignor, "sticky" | "cooperative-sticky" | "uniform");
    let is_even = |topic: &TopicName| {
        let of_topic = |share: &Share| share.gets.iter().filter(|(of, _)| of == topic).count();
        let load = |share: &Share| match assignor {
            "range" => of_topic(share),
            "roundrobin" if !are_alike => of_topic(share),
            _ => share.gets.len(),
        };
        let least = shares
            .iter()
            .filter(|share| share.topics.contains(topic))
            .map(load)
            .min();
        let most = shares.iter().filter(|share| of_topic(share) > 0).map(load).max();
        most <= least.map(|least| least + 1)
    };
    let topics: SortedSet<&TopicName> = all.iter().map(|(topic, _)| topic).collect();
    if !assignor.is_empty() && !topics.into_iter().all(is_even) {
        return Some("a member has two partitions more than another that could take one");
    }
    let swaps = |share: &Share| {
        !share.gets.is_subset(&share.had)
            && share
                .had
                .iter()
                .any(|had| all.contains(had) && !share.gets.contains(had))
    };
    // With other subscriptions a member may trade one topic for another, but two members never a partition of the same.
    let passes = |from: &Share, to: &Share, topic: &TopicName| {
        from.had.iter().any(|had| had.0 == *topic && to.gets.contains(had))
    };
    let exchanges = |one: &Share| {
        shares.iter().any(|other| {
            other.member != one.member
                && one
                    .topics
                    .iter()
                    .any(|topic| passes(one, other, topic) && passes(other, one, topic))
        })
    };
    (is_sticky
        && shares
            .iter()
            .any(|share| swaps(share) && (are_alike || exchanges(share))))
    .then_some("a sticky assignor took a partition from a member and gave it another")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `topics:had:gets` for each member, where `a0` is partition 0 of topic `a`.
    fn shares(text: &str) -> Vec<Share> {
        let partitions = |text: &str| {
            text.split_terminator(',')
                .map(|of| (of[..1].into(), PartitionIndex(of[1..].parse().unwrap())))
                .collect()
        };
        let share = |text: &str| {
            let parts: Vec<&str> = text.split(':').collect();
            Share {
                member: text.into(),
                topics: parts[0].split(',').map(Into::into).collect(),
                had: partitions(parts[1]),
                gets: partitions(parts[2]),
            }
        };
        text.split(' ').map(share).collect()
    }

    #[test]
    fn each_assignor_is_held_to_its_own_promise() {
        for (assignor, text, found) in [
            ("range", "a,b::a0,b0 a,b::", None),
            ("roundrobin", "a,b::a0,b0 a,b::", Some("two partitions more")),
            ("range", "a::a0,a1 a::", Some("two partitions more")),
            ("uniform", "a::a0,a1,a2 b::b0", None),
            ("uniform", "a::a0,a1,a2 a,b::b0", Some("two partitions more")),
            ("", "a::b0", Some("does not subscribe")),
            ("", "a::a1,a2 a::", None),
            ("sticky", "a::a0 a::a2", Some("left a partition out")),
            ("sticky", "a:a0,a1:a0 a::a1", None),
            ("sticky", "a:a0:a1 a:a1:a0", Some("gave it another")),
            ("range", "a:a0:a1 a:a1:a0", None),
        ] {
            let flaw = flaw(assignor, &shares(text));
            assert_eq!(flaw.is_some(), found.is_some(), "{assignor} {text}: {flaw:?}");
            assert!(
                flaw.unwrap_or_default().contains(found.unwrap_or_default()),
                "{assignor} {text}: {flaw:?}"
            );
        }
    }
}
