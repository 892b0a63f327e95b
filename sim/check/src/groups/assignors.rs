//! G7: an assignment has the properties that its assignor guarantees (KIP-54, KIP-429, KIP-848). G2: an assignment
//! omits no topic that the same members were assigned before. No code is shared with the core's assignors.

use broker_core::protocol::consumer_protocol::{Assignment, Subscription};
use broker_core::protocol::{JoinGroupRequest, JoinGroupResponse, Request, Response, SyncGroupRequest};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{Event, GroupState};
use broker_core::types::{GroupEpoch, MemberId, NodeId, PartitionIndex, TopicId, TopicName, TopicPartition};
use sim_events::history::{At, Effect};

use crate::deadline::slack;
use crate::model::groups::Group;
use crate::model::groups::coordinators::Term;
use crate::model::wire::Exchange;
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

const UNSUBSCRIBED: &str = "a member was assigned a topic that it does not subscribe to";

#[derive(Default)]
pub(crate) struct Assignors {
    groups: SortedMap<usize, GroupHistory>,
    /// The topics that were unknown in the last Metadata response to each client.
    unknown_topics: SortedMap<NodeId, Vec<TopicName>>,
}

#[derive(Default)]
struct GroupHistory {
    /// For each group leader that has not sent its assignment yet: its JoinGroup response, and a snapshot of `received`
    /// from that time. A leader may be so late that another coordinator has reused the same generations in the
    /// meantime.
    leaders: SortedMap<NodeId, (JoinGroupResponse, Received)>,
    /// The topics with which each classic member last joined.
    topics: SortedMap<NodeId, Vec<TopicName>>,
    last: (GroupEpoch, SortedMap<MemberId, Partitions>),
    /// The assignment that each classic member last received. A leader may compute two assignments in one generation,
    /// of which only one counts.
    received: Received,
    /// The generations in which a partition that a member claimed was left unassigned.
    withholding: SortedSet<GroupEpoch>,
    /// The members and their assigned topics when the group was last stable.
    shared: (SortedSet<MemberId>, SortedSet<TopicId>),
    /// The epoch in which the group was last stable.
    shared_in: GroupEpoch,
    /// The topics that the leader did not know when it computed the last assignment.
    unknown_topics: Vec<TopicName>,
}

type Partitions = SortedSet<(TopicName, PartitionIndex)>;
type Received = SortedMap<MemberId, (GroupEpoch, Partitions)>;

/// One member's part of an assignment.
struct MemberAssignment {
    member: MemberId,
    topics: SortedSet<TopicName>,
    /// The member's partitions in the previous epoch, as far as the assignor knows.
    had: Partitions,
    assigned: Partitions,
}

impl Rule for Assignors {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn group_request_sent(&mut self, ctx: &mut Context<'_>, model: &Model, request: &Request) {
        if let Request::SyncGroup(sync) = request
            && let Some(group) = model.groups.named(&sync.group.0)
        {
            let unknown_topics = self.unknown_topics.get(&ctx.node).cloned().unwrap_or_default();
            let of = self.of(group);
            if of.leaders.contains_key(&ctx.node) {
                of.unknown_topics = unknown_topics;
            }
            of.leader_assigned(ctx, group, sync);
        }
    }

    #[inline]
    fn control_response_received(&mut self, _: &mut Context<'_>, _: &Model, exchange: &Exchange, response: &Response) {
        if let Response::Metadata(body) = response {
            let unknown = body.topics.iter().filter(|topic| topic.partitions.is_empty());
            let names = unknown.map(|topic| topic.name.clone()).collect();
            self.unknown_topics.insert(exchange.link.client, names);
        }
    }

    fn group_response_received(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        request: &Request,
        response: &Response,
    ) {
        match (request, response) {
            (Request::JoinGroup(join), Response::JoinGroup(body)) => {
                let Some(group) = model.groups.named(&join.group.0) else {
                    return;
                };
                if !body.members.is_empty() && body.member != body.leader {
                    let category = "a member other than the leader received the list of members";
                    violation!(ctx, ctx.name(), Check::WrongResponse => category,
                        "received the subscriptions of group {}, which it does not lead", group.id);
                }
                self.of(group).joined(ctx, group, join, body);
            }
            (Request::SyncGroup(sync), Response::SyncGroup(body)) => {
                let (Some(group), Ok(given)) =
                    (model.groups.named(&sync.group.0), Assignment::decode(&body.assignment))
                else {
                    return;
                };
                if let Some(topics) = self.of(group).topics.get(&ctx.node)
                    && let Some((topic, _)) = given.partitions.iter().find(|(topic, _)| !topics.contains(topic))
                {
                    let member = ctx.name();
                    ctx.violation(Check::G7, UNSUBSCRIBED, &group.notes, || {
                        format!(
                            "{member} of group {} was assigned {topic} without subscribing to it",
                            group.id
                        )
                    });
                }
                if body.error.is_ok() {
                    let received = (sync.generation, flatten(given.partitions));
                    self.of(group).received.insert(sync.member.clone(), received);
                }
            }
            _ => {}
        }
    }

    fn group_event(&mut self, _: &mut Context<'_>, _: &Model, group: &Group, term: Option<Term>, event: &Event) {
        // A member that returns under the same id counts as a new member.
        if let Event::MemberRemoved(payload) = event {
            self.of(group).shared.0.remove(&payload.member);
        }
        // The group is repeating an epoch, so the assignment seen for that epoch was never committed. Forget it.
        if let (Event::GroupChanged(payload), Some(Term { is_newest: true, .. })) = (event, term)
            && matches!(payload.state, GroupState::Assigning | GroupState::Reconciling)
            && payload.epoch <= self.of(group).last.0
        {
            self.of(group).last.1.clear();
            self.of(group).received.clear();
        }
    }

    fn group_settled(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, at: At, epoch: GroupEpoch) {
        let ctx = &mut ctx.earlier(at);
        self.of(group).check_topics(ctx, model, group, epoch);
        self.of(group).coordinator_assigned(ctx, model, group, epoch);
    }
}

impl Assignors {
    fn of(&mut self, group: &Group) -> &mut GroupHistory {
        self.groups.entry(group.index).or_default()
    }
}

impl GroupHistory {
    fn joined(&mut self, ctx: &mut Context<'_>, group: &Group, join: &JoinGroupRequest, response: &JoinGroupResponse) {
        self.leaders.remove(&ctx.node);
        let Some(chosen) = response.protocol.as_ref().filter(|_| response.error.is_ok()) else {
            return;
        };
        if join.protocols.iter().all(|(name, _)| name != chosen) {
            let (member, category) = (ctx.name(), "a group chose an assignor that a member does not support");
            violation!(ctx, group, Check::G7 => category,
                "chose {chosen}, which {member} did not list");
        }
        let subscription = join
            .protocols
            .first()
            .and_then(|(_, bytes)| Subscription::decode(bytes).ok());
        // A static member that returns without a rebalance keeps its old assignment, so its new topics do not apply
        // yet.
        match join.member.is_none() && response.generation <= self.last.0 {
            true => self.topics.remove(&ctx.node),
            false => self
                .topics
                .insert(ctx.node, subscription.map(|of| of.topics).unwrap_or_default()),
        };
        if !response.members.is_empty() && !response.skip_assignment {
            self.leaders.insert(ctx.node, (response.clone(), self.received.clone()));
        }
    }

    /// Classic protocol: checks the assignment in a SyncGroup request, if it comes from the group leader.
    fn leader_assigned(&mut self, ctx: &mut Context<'_>, group: &Group, sync: &SyncGroupRequest) {
        let Some((joined, received)) = self.leaders.remove(&ctx.node) else {
            return;
        };
        let (mut assignments, mut claimed) = (Vec::new(), Partitions::new());
        for member in &joined.members {
            let given = sync.assignments.iter().find(|(id, _)| *id == member.member);
            let given = Assignment::decode(given.map_or(&[][..], |(_, bytes)| bytes));
            let (Ok(subscription), Ok(given)) = (Subscription::decode(&member.metadata), given) else {
                return;
            };
            claimed.extend(flatten(subscription.owned));
            let had = received.get(&member.member).filter(|(generation, _)| {
                [subscription.generation, self.last.0] == [*generation; 2] && generation.0 + 1 == sync.generation.0
            });
            assignments.push(MemberAssignment {
                member: member.member.clone(),
                topics: subscription.topics.into_iter().collect(),
                had: had.map(|(_, had)| had.clone()).unwrap_or_default(),
                assigned: flatten(given.partitions),
            });
        }
        // A partition that moves in a cooperative rebalance is assigned to nobody until the next one.
        let is_complete = claimed
            .iter()
            .all(|claim| assignments.iter().any(|assignment| assignment.assigned.contains(claim)));
        if !is_complete {
            self.withholding.insert(sync.generation);
        }
        let assignor = joined
            .protocol
            .as_ref()
            .filter(|_| is_complete)
            .map_or("", |name| &name.0);
        if assignor == "cooperative-sticky" {
            for assignment in &mut assignments {
                assignment.had.retain(|partition| claimed.contains(partition));
            }
        }
        self.check(ctx, group, assignor, sync.generation, assignments);
    }

    /// Consumer protocol: checks the coordinator's assignment once the group is stable.
    fn coordinator_assigned(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, epoch: GroupEpoch) {
        let by_name = |partition: &TopicPartition| {
            let name = &model.topics[model.find(*partition)?.topic?].name;
            let was_never_deleted = model.partitions_of(name).take(1).all(|first| first.deleted.is_none());
            was_never_deleted.then(|| (name.as_str().into(), partition.partition))
        };
        let mut assignors = SortedSet::new();
        let assignments = group.members.certain().map(|(id, member)| {
            let session = group.sessions.get(id)?;
            assignors.insert(session.assignor.as_ref().map_or("uniform", |name| &name.0));
            Some(MemberAssignment {
                member: id.clone(),
                topics: session.topics.as_ref()?.iter().cloned().collect(),
                had: self.had(id, epoch),
                assigned: member.assigned.iter().map(by_name).collect::<Option<_>>()?,
            })
        });
        if let Some(assignments) = assignments.collect() {
            let assignor = assignors.first().filter(|_| assignors.len() == 1);
            self.check(ctx, group, assignor.unwrap_or(&""), epoch, assignments);
        }
    }

    /// A member's partitions in the epoch before `epoch`.
    fn had(&self, member: &MemberId, epoch: GroupEpoch) -> Partitions {
        let (last, assignments) = &self.last;
        assignments
            .get(member)
            .filter(|_| last.0 + 1 == epoch.0)
            .cloned()
            .unwrap_or_default()
    }

    /// Checks an assignment. If `assignor` is empty, checks only what all assignors guarantee.
    fn check(
        &mut self,
        ctx: &mut Context<'_>,
        group: &Group,
        assignor: &str,
        epoch: GroupEpoch,
        assignments: Vec<MemberAssignment>,
    ) {
        if let Some(category) = flaw(assignor, &assignments) {
            ctx.violation(Check::G7, category, &group.notes, || {
                let label = |(topic, index): &(TopicName, PartitionIndex)| format!("{topic}/{index}");
                let list =
                    |assignment: &MemberAssignment| assignment.assigned.iter().map(label).collect::<Vec<_>>().join(" ");
                let lists = assignments.iter().take(8).map(list).collect::<Vec<_>>().join("], [");
                let assignor = format!("{assignor} assignor");
                format!(
                    "in epoch {epoch} the {} of group {} assigned [{lists}]",
                    assignor.trim(),
                    group.id
                )
            });
        }
        self.last = (
            epoch,
            assignments
                .into_iter()
                .map(|assignment| (assignment.member, assignment.assigned))
                .collect(),
        );
    }

    /// Checks that, if no member was added, every previously assigned topic that all members subscribe to is still
    /// assigned.
    fn check_topics(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, epoch: GroupEpoch) {
        let members: SortedSet<MemberId> = group.members.certain().map(|(id, _)| id.clone()).collect();
        let assigned = group.members.certain().flat_map(|(_, member)| &member.assigned);
        // All partitions of a topic may be unassigned while they move between members, so count the topic as assigned.
        let moving = self.shared.1.iter().filter(|_| self.withholding.contains(&epoch));
        let topics = assigned
            .map(|partition| partition.topic)
            .chain(moving.copied())
            .collect();
        let (had_members, had_topics) = core::mem::replace(&mut self.shared, (members, topics));
        // A classic group leader can only assign the topics in its own metadata.
        let since = ctx.ago(group.longest_session() + slack::RECOVERY);
        let mut faults = ctx.nodes.disturbances.faults(since, ctx.at.time);
        let may_not_know = group.members.is_classic && faults.any(|(.., effect)| *effect == Effect::WrongMetadata);
        // If the group's log was lost, all members have joined a new group, whose epochs start over.
        let has_started_over = core::mem::replace(&mut self.shared_in, epoch) >= epoch;
        if may_not_know || has_started_over || !self.shared.0.is_subset(&had_members) {
            return;
        }
        for topic in had_topics.difference(&self.shared.1) {
            // A topic's only partition may also be moving, so check only topics with at least two.
            let second = model
                .find(TopicPartition::new(*topic, 1))
                .filter(|of| !model.may_be_confused(of.id, since));
            let Some(name) = second.and_then(|second| Some(&model.topics[second.topic?].name)) else {
                continue;
            };
            if group.members.is_classic && self.unknown_topics.iter().any(|unknown| *unknown.0 == **name) {
                continue;
            }
            let mut workers = model.groups.workers.of_group(&group.id).peekable();
            if workers.peek().is_some() && workers.all(|of| of.subscription().any(|topic| topic == name)) {
                violation!(ctx, group, Check::G2 => "a topic is assigned to nobody",
                    "became stable in epoch {epoch} without {name}, which its members had before");
            }
        }
    }
}

fn flatten(topics: Vec<(TopicName, Vec<PartitionIndex>)>) -> Partitions {
    let of_topic = |(topic, indexes): (TopicName, Vec<PartitionIndex>)| {
        indexes.into_iter().map(move |index| (topic.clone(), index))
    };
    topics.into_iter().flat_map(of_topic).collect()
}

fn flaw(assignor: &str, assignments: &[MemberAssignment]) -> Option<&'static str> {
    if assignments.iter().any(|assignment| {
        assignment
            .assigned
            .iter()
            .any(|(topic, _)| !assignment.topics.contains(topic))
    }) {
        return Some(UNSUBSCRIBED);
    }
    let all: Partitions = assignments
        .iter()
        .flat_map(|assignment| assignment.assigned.iter().cloned())
        .collect();
    let follows_gap = |(topic, index): &(TopicName, PartitionIndex)| {
        index.0 > 0 && !all.contains(&(topic.clone(), PartitionIndex(index.0 - 1)))
    };
    if !assignor.is_empty() && all.iter().any(follows_gap) {
        return Some("an assignor left a partition out");
    }
    let are_alike = assignments
        .iter()
        .all(|assignment| assignment.topics == assignments[0].topics);
    let is_sticky = matches!(assignor, "sticky" | "cooperative-sticky" | "uniform");
    let is_even = |topic: &TopicName| {
        let of_topic = |assignment: &MemberAssignment| assignment.assigned.iter().filter(|(of, _)| of == topic).count();
        let load = |assignment: &MemberAssignment| match assignor {
            "range" => of_topic(assignment),
            "roundrobin" if !are_alike => of_topic(assignment),
            _ => assignment.assigned.len(),
        };
        let min = assignments
            .iter()
            .filter(|assignment| assignment.topics.contains(topic))
            .map(load)
            .min();
        let max = assignments
            .iter()
            .filter(|assignment| of_topic(assignment) > 0)
            .map(load)
            .max();
        max <= min.map(|min| min + 1)
    };
    let topics: SortedSet<&TopicName> = all.iter().map(|(topic, _)| topic).collect();
    if !assignor.is_empty() && !topics.into_iter().all(is_even) {
        return Some("a member has two partitions more than another that could take one");
    }
    let swaps = |assignment: &MemberAssignment| {
        !assignment.assigned.is_subset(&assignment.had)
            && assignment
                .had
                .iter()
                .any(|had| all.contains(had) && !assignment.assigned.contains(had))
    };
    // With differing subscriptions, a member may trade one topic for another. But two members never swap partitions of
    // the same topic.
    let passes = |from: &MemberAssignment, to: &MemberAssignment, topic: &TopicName| {
        from.had.iter().any(|had| had.0 == *topic && to.assigned.contains(had))
    };
    let exchanges = |one: &MemberAssignment| {
        assignments.iter().any(|other| {
            other.member != one.member
                && one
                    .topics
                    .iter()
                    .any(|topic| passes(one, other, topic) && passes(other, one, topic))
        })
    };
    (is_sticky
        && assignments
            .iter()
            .any(|assignment| swaps(assignment) && (are_alike || exchanges(assignment))))
    .then_some("a sticky assignor took a partition from a member and gave it another")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `topics:previous:assigned` for each member, where `a0` is partition 0 of topic `a`.
    fn assignments(text: &str) -> Vec<MemberAssignment> {
        let partitions = |text: &str| {
            text.split_terminator(',')
                .map(|of| (of[..1].into(), PartitionIndex(of[1..].parse().unwrap())))
                .collect()
        };
        let assignment = |text: &str| {
            let parts: Vec<&str> = text.split(':').collect();
            MemberAssignment {
                member: text.into(),
                topics: parts[0].split(',').map(Into::into).collect(),
                had: partitions(parts[1]),
                assigned: partitions(parts[2]),
            }
        };
        text.split(' ').map(assignment).collect()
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
            let flaw = flaw(assignor, &assignments(text));
            assert_eq!(flaw.is_some(), found.is_some(), "{assignor} {text}: {flaw:?}");
            assert!(
                flaw.unwrap_or_default().contains(found.unwrap_or_default()),
                "{assignor} {text}: {flaw:?}"
            );
        }
    }
}
