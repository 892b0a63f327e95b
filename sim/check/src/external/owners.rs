//! overlapping-owners and G4, from requests and responses alone.
//!
//! A member holds a partition from the response that assigns it until the request in which it gives it up. No response
//! reveals when a coordinator removes a silent member and legitimately reassigns its partitions. So an overlap is a
//! violation only once the same coordinator has accepted a later heartbeat from the holder. That heartbeat fails if the
//! group was upgraded to the consumer protocol just after a downgrade, so in that case it is enough that the holder's
//! session cannot have expired.

use core::time::Duration;

use broker_core::digest::digest_of;
use broker_core::protocol::consumer_protocol::{Assignment, Subscription};
use broker_core::protocol::{ErrorCode, Request, Response, SyncGroupRequest};
use broker_core::sorted::SortedMap;
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId, PartitionIndex, TopicName, TopicPartition};
use sim_events::history::{At, SimTime};

use super::migration::Migration;
use crate::groups::after_state_loss;
use crate::model::{Context, Evidence, Model, Notes};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Count, Weakness};

/// No partition is assigned to two members at once.
#[derive(Default)]
pub(crate) struct Owners {
    groups: SortedMap<GroupId, Group>,
}

#[derive(Default)]
struct Group {
    members: SortedMap<MemberId, Member>,
    migration: Migration,
}

#[derive(Default)]
struct Member {
    node: NodeId,
    /// The incarnation of the member's process.
    incarnation: usize,
    /// The session timeout. `None` in the consumer protocol, where the brokers set it.
    classic_session: Option<Duration>,
    /// The broker that last accepted a request from the member. `accepted` is when that request was sent.
    coordinator: NodeId,
    accepted: SimTime,
    /// The member's last assignment, received at `assigned_at`.
    assigned: Vec<TopicPartition>,
    assigned_at: At,
    /// The partitions that the member holds, each with the time at which it took ownership.
    held: SortedMap<TopicPartition, At>,
    /// The overlaps that become violations if the member turns out to be still in the group.
    suspected: Vec<Overlap>,
}

/// A member received a partition that another held.
struct Overlap {
    partition: TopicPartition,
    holder: NodeId,
    held_since: At,
    receiver: NodeId,
    at: At,
}

impl Rule for Owners {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Requests;

    fn client_requested(&mut self, _: &mut Context<'_>, model: &Model, request: &Request) {
        match request {
            Request::JoinGroup(join) => {
                // Only a cooperative member lists partitions that it keeps.
                let subscriptions = join
                    .protocols
                    .iter()
                    .filter_map(|(_, bytes)| Subscription::decode(bytes).ok());
                let owned = resolve(model, subscriptions.flat_map(|subscription| subscription.owned));
                let members = &mut self.group(&join.group).members;
                if let Some(member) = join.member.as_ref().and_then(|id| members.get_mut(id)) {
                    member.held.retain(|partition, _| owned.contains(partition));
                    member.suspected.clear();
                }
            }
            Request::LeaveGroup(leave) => {
                let members = &mut self.group(&leave.group).members;
                members.retain(|id, _| leave.member.as_ref() != Some(id));
            }
            Request::ConsumerGroupHeartbeat(heartbeat) => {
                let members = &mut self.group(&heartbeat.group).members;
                if heartbeat.member_epoch <= GroupEpoch::ZERO {
                    members.remove(&heartbeat.member);
                } else if let Some(member) = members.get_mut(&heartbeat.member)
                    && let Some(owned) = &heartbeat.owned
                {
                    member.held.retain(|partition, _| owned.contains(partition));
                }
            }
            _ => {}
        }
    }

    fn broker_responded(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        sent_request: Option<(At, &Request)>,
        response: &Response,
    ) {
        match (sent_request.map(|(_, request)| request), response) {
            (Some(Request::SyncGroup(sync)), Response::SyncGroup(body))
                if body.error.is_ok()
                    && !sync.assignments.is_empty()
                    && !model.external.members.non_consumer_groups.contains(&sync.group) =>
            {
                self.group(&sync.group).migration.rebalanced();
                check_assignments(ctx, sync);
            }
            (Some(Request::ConsumerGroupHeartbeat(heartbeat)), Response::ConsumerGroupHeartbeat(body)) => {
                self.group(&heartbeat.group)
                    .migration
                    .on_heartbeat_response(ctx.at, heartbeat, body);
            }
            _ => {}
        }
    }

    fn client_received(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        server: NodeId,
        sent: At,
        request: &Request,
        response: &Response,
    ) {
        match (request, response) {
            (Request::JoinGroup(join), Response::JoinGroup(body)) if body.error.is_ok() => {
                if let Some(id) = &body.member {
                    let member = self.group(&join.group).accepted(ctx, id, server, sent);
                    member.classic_session = Some(join.session_timeout);
                }
            }
            (Request::SyncGroup(sync), Response::SyncGroup(body))
                if body.error.is_ok() && !model.external.members.non_consumer_groups.contains(&sync.group) =>
            {
                let partitions = resolve(
                    model,
                    Assignment::decode(&body.assignment).unwrap_or_default().partitions,
                );
                let group = self.group(&sync.group);
                let member = group.accepted(ctx, &sync.member, server, sent);
                member.held.retain(|partition, _| partitions.contains(partition));
                member.hold(ctx.at, &partitions);
                group.assign(ctx, model, &sync.group, &sync.member, &partitions);
            }
            (Request::Heartbeat(heartbeat), Response::Heartbeat(body)) => {
                let group = self.group(&heartbeat.group);
                match body.error {
                    ErrorCode::None | ErrorCode::RebalanceInProgress => {
                        let member = group.accepted(ctx, &heartbeat.member, server, sent);
                        member.confirm_overlaps(ctx, model, &heartbeat.group, sent);
                    }
                    ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId => {
                        _ = group.members.remove(&heartbeat.member)
                    }
                    _ => {}
                }
            }
            (Request::ConsumerGroupHeartbeat(heartbeat), Response::ConsumerGroupHeartbeat(body))
                if body.error.is_ok() && body.member_epoch > GroupEpoch::ZERO =>
            {
                let group = self.group(&heartbeat.group);
                let member = group.accepted(ctx, &heartbeat.member, server, sent);
                member.confirm_overlaps(ctx, model, &heartbeat.group, sent);
                // The coordinator treats a partition that the member does not report as revoked, so only reported ones
                // are held.
                let assigned = body.assignment.as_ref().unwrap_or(&member.assigned);
                let mut owned = heartbeat.owned.clone().unwrap_or_default();
                owned.retain(|partition| assigned.contains(partition));
                member.hold(ctx.at, &owned);
                if let Some(partitions) = &body.assignment {
                    group.assign(ctx, model, &heartbeat.group, &heartbeat.member, partitions);
                }
            }
            _ => {}
        }
    }
}

impl Owners {
    fn group(&mut self, id: &GroupId) -> &mut Group {
        self.groups.entry(id.clone()).or_default()
    }
}

impl Group {
    /// Records that `server` accepted a request that the context's node `sent` as this member.
    fn accepted(&mut self, ctx: &Context<'_>, id: &MemberId, server: NodeId, sent: At) -> &mut Member {
        let member = self.members.entry(id.clone()).or_default();
        if member.coordinator != server {
            member.suspected.clear();
        }
        member.node = ctx.node;
        member.incarnation = ctx.nodes.incarnation(ctx.node);
        member.coordinator = server;
        member.accepted = sent.time;
        member
    }

    /// Records that a member received an assignment in response to its last accepted request.
    fn assign(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        group: &GroupId,
        id: &MemberId,
        partitions: &[TopicPartition],
    ) {
        self.members
            .retain(|_, member| ctx.nodes.is_incarnation_up(member.node, member.incarnation));
        let Some(receiver) = self.members.get_mut(id) else {
            return;
        };
        receiver.assigned = partitions.to_vec();
        receiver.assigned_at = ctx.at;
        let coordinator = receiver.coordinator;
        let requested = receiver.accepted;
        for (_, holder) in self.members.iter_mut().filter(|(other, _)| *other != id) {
            for &partition in partitions {
                // Skip partitions that the holder took after this request was sent: a delayed response may be outdated.
                let Some(&held_since) = holder.held.get(&partition).filter(|since| since.time < requested) else {
                    continue;
                };
                if model.may_be_confused(partition, held_since.time) {
                    continue;
                }
                let overlap = Overlap {
                    partition,
                    holder: holder.node,
                    held_since,
                    receiver: ctx.node,
                    at: ctx.at,
                };
                let is_in_session = holder
                    .classic_session
                    .is_some_and(|session| ctx.at.time < holder.accepted + session);
                if is_in_session && self.migration.upgraded_early_at > Some(holder.assigned_at) {
                    for check in [Check::G4, Check::OverlappingOwners] {
                        overlap.report(ctx, model, group, check, Weakness::UpgradeAfterDowngrade.into());
                    }
                } else if holder.coordinator == coordinator {
                    holder.suspected.push(overlap);
                }
            }
        }
    }
}

impl Member {
    fn hold(&mut self, at: At, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.held.entry(*partition).or_insert(at);
        }
    }

    /// Reports the suspected overlaps from before `sent`, the send time of a heartbeat that was accepted.
    fn confirm_overlaps(&mut self, ctx: &mut Context<'_>, model: &Model, id: &GroupId, sent: At) {
        for overlap in self.suspected.extract_if(.., |overlap| overlap.at < sent) {
            let group = model.groups.named(&id.0);
            let class =
                Classification::any(group.map(|group| after_state_loss(model, group, overlap.held_since, ctx.at)));
            overlap.report(ctx, model, id, Check::OverlappingOwners, class);
        }
    }
}

impl Overlap {
    fn report(&self, ctx: &mut Context<'_>, model: &Model, group: &GroupId, check: Check, class: Classification) {
        let holder = ctx.nodes.named(self.holder);
        let receiver = ctx.nodes.named(self.receiver);
        let other = if self.holder == self.receiver {
            "another member in "
        } else {
            ""
        };
        let label = model.label(self.partition);
        let category = "a partition was assigned before its owner had released it";
        let count = Count::id(digest_of(&label));
        ctx.earlier(self.at)
            .counted_finding(check, class, category, &Notes::default(), count, || {
                Evidence::from(format!(
                    "group {group} assigned {label} to {receiver} while {other}{holder} owned it"
                ))
                .because(self.held_since, format!("{holder} took ownership of {label}"))
                .because(self.at, format!("{receiver} was assigned {label}"))
            });
    }
}

/// Resolves the topic names that the classic protocol uses to partitions.
fn resolve(model: &Model, topics: impl IntoIterator<Item = (TopicName, Vec<PartitionIndex>)>) -> Vec<TopicPartition> {
    let mut partitions = Vec::new();
    for (name, indexes) in topics {
        if let Some(known) = model
            .partitions_of(&name.0)
            .find(|partition| partition.deleted.is_none())
        {
            partitions.extend(indexes.iter().map(|index| TopicPartition::new(known.id.topic, index.0)));
        }
    }
    partitions
}

/// Checks that a group's leader assigns each partition to at most one member.
fn check_assignments(ctx: &mut Context<'_>, sync: &SyncGroupRequest) {
    let (mut owners, name) = (SortedMap::new(), ctx.name());
    for (member, bytes) in &sync.assignments {
        for (topic, indexes) in Assignment::decode(bytes).unwrap_or_default().partitions {
            for label in indexes.iter().map(|index| format!("{topic}/{index}")) {
                let Some(other) = owners.insert(label.clone(), member).filter(|other| *other != member) else {
                    continue;
                };
                let category = "the group's leader assigned a partition twice";
                let count = Count::id(digest_of(&label));
                ctx.counted_finding(Check::OverlappingOwners, Classification::Violation, category, &Notes::default(), count, || {
                    let (group, generation) = (&sync.group, sync.generation);
                    format!(
                        "{name} assigned {label} to {other} and to {member} in generation {generation} of group {group}"
                    )
                });
            }
        }
    }
}
