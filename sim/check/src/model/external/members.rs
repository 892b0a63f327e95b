//! The members of consumer groups and their assignments.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::protocol::consumer_protocol::{Assignment, Subscription};
use broker_core::protocol::{Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{Event, PartitionsAssigned, PartitionsRevoked};
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId, PartitionIndex, TopicId, TopicName, TopicPartition};
use sim_events::history::At;

use super::{Derived, Output};
use crate::model::Context;

#[derive(Default)]
pub(crate) struct Members {
    members: SortedMap<GroupId, SortedMap<MemberId, Member>>,
    /// The members that a coordinator has removed, each with the time of removal, its node and its partitions.
    removed: SortedMap<(GroupId, MemberId), (At, NodeId, Vec<TopicPartition>)>,
    /// The groups that each node has joined and not left, with the incarnation of the process that last joined.
    pub joined: SortedMap<(NodeId, GroupId), usize>,
    /// When each node asked to leave a group.
    pub departures: BTreeSet<(NodeId, At)>,
    /// The classic groups whose members are not consumers, and whose assignments cannot be read.
    pub non_consumer_groups: SortedSet<GroupId>,
    /// The groups whose members use the consumer protocol, in which the brokers set the session timeout.
    pub with_consumer_protocol: SortedSet<GroupId>,
    /// The longest session timeout of a classic member.
    pub longest_session: Duration,
}

pub(crate) struct Member {
    pub node: NodeId,
    /// The assigned partitions, each with the time when the member learned of the assignment.
    pub assigned: SortedMap<TopicPartition, At>,
    /// When the member last received an assignment. `None` while it is rejoining.
    pub synced: Option<At>,
}

impl Members {
    pub fn of(&self, group: &GroupId) -> impl Iterator<Item = (&MemberId, &Member)> {
        self.members.get(group).into_iter().flatten()
    }

    /// The node of a member that its coordinator has removed, if its process still runs.
    pub fn expelled(&self, group: &GroupId, member: &MemberId) -> Option<NodeId> {
        Some(self.removed.get(&(group.clone(), member.clone()))?.1)
    }

    fn get_mut(&mut self, group: &GroupId, member: &MemberId) -> Option<&mut Member> {
        self.members.get_mut(group)?.get_mut(member)
    }

    pub(super) fn on_request(&mut self, ctx: &Context<'_>, request: &Request, out: &mut Output) {
        match request {
            Request::JoinGroup(join) if join.protocol_type != "consumer" => {
                _ = self.non_consumer_groups.insert(join.group.clone())
            }
            Request::JoinGroup(join) => {
                self.longest_session = self.longest_session.max(join.session_timeout);
                self.join(ctx, &join.group);
                let Some((id, member)) = join
                    .member
                    .as_ref()
                    .and_then(|id| Some((id, self.get_mut(&join.group, id)?)))
                else {
                    return;
                };
                // Only a cooperative member keeps its partitions while it joins.
                let mut subscriptions = join.protocols.iter().map(|(_, bytes)| Subscription::decode(bytes));
                if !subscriptions.any(|subscription| subscription.is_ok_and(|of| !of.owned.is_empty())) {
                    member.assign(ctx.at, (&join.group, id), &[], out);
                }
                member.synced = None;
            }
            Request::LeaveGroup(leave) => self.leave(ctx, &leave.group, leave.member.as_ref(), out),
            Request::ConsumerGroupHeartbeat(heartbeat) if heartbeat.member_epoch < GroupEpoch::ZERO => {
                self.leave(ctx, &heartbeat.group, Some(&heartbeat.member), out);
            }
            Request::ConsumerGroupHeartbeat(heartbeat) => {
                self.with_consumer_protocol.insert(heartbeat.group.clone());
                self.join(ctx, &heartbeat.group);
            }
            _ => {}
        }
    }

    /// Records a join. A restarted process is expected to rejoin its groups, unless it joins a new group, which
    /// suggests that it generates a group id at each start.
    fn join(&mut self, ctx: &Context<'_>, group: &GroupId) {
        let incarnation = ctx.nodes.incarnation(ctx.node);
        if self.joined.insert((ctx.node, group.clone()), incarnation).is_none() {
            self.joined
                .retain(|(node, _), joined_in| *node != ctx.node || *joined_in == incarnation);
        }
    }

    fn leave(&mut self, ctx: &Context<'_>, group: &GroupId, member: Option<&MemberId>, out: &mut Output) {
        self.joined.remove(&(ctx.node, group.clone()));
        self.departures.insert((ctx.node, ctx.at));
        if let Some(member) = member {
            self.remove(ctx.at, group, member, out);
        }
    }

    pub(super) fn returned(
        &mut self,
        ctx: &Context<'_>,
        (sent, request): (At, &Request),
        response: &Response,
        topic: impl Fn(&str) -> Option<TopicId>,
        out: &mut Output,
    ) {
        let (group, id, partitions) = match (request, response) {
            (Request::SyncGroup(sync), Response::SyncGroup(body))
                if body.error.is_ok() && !self.non_consumer_groups.contains(&sync.group) =>
            {
                let resolve = |(name, indexes): (TopicName, Vec<PartitionIndex>)| {
                    let id = topic(&name.0);
                    indexes
                        .into_iter()
                        .filter_map(move |partition| Some(TopicPartition { topic: id?, partition }))
                };
                let topics = Assignment::decode(&body.assignment).unwrap_or_default().partitions;
                (
                    &sync.group,
                    &sync.member,
                    Some(topics.into_iter().flat_map(resolve).collect()),
                )
            }
            (Request::ConsumerGroupHeartbeat(heartbeat), Response::ConsumerGroupHeartbeat(body))
                if body.member_epoch > GroupEpoch::ZERO =>
            {
                let kept = || {
                    self.removed_before(sent, &heartbeat.group, &heartbeat.member)
                        .filter(|_| body.error.is_ok())
                };
                (
                    &heartbeat.group,
                    &heartbeat.member,
                    body.assignment.clone().or_else(kept),
                )
            }
            // A successful heartbeat shows that the member's traced removal was never committed, or came from a deposed
            // coordinator.
            (Request::Heartbeat(heartbeat), Response::Heartbeat(body)) if body.error.is_ok() => {
                let kept = self.removed_before(sent, &heartbeat.group, &heartbeat.member);
                (&heartbeat.group, &heartbeat.member, kept)
            }
            _ => return,
        };
        let Some(partitions) = partitions else { return };
        self.removed.remove(&(group.clone(), id.clone()));
        let member = self
            .members
            .entry(group.clone())
            .or_default()
            .entry(id.clone())
            .or_insert(Member {
                node: ctx.node,
                assigned: SortedMap::new(),
                synced: None,
            });
        member.synced = Some(ctx.at);
        member.assign(ctx.at, (group, id), &partitions, out);
    }

    /// The partitions that a member owned, if it was removed before `at`.
    fn removed_before(&self, at: At, group: &GroupId, id: &MemberId) -> Option<Vec<TopicPartition>> {
        let (removed, _, partitions) = self.removed.get(&(group.clone(), id.clone()))?;
        (*removed < at).then(|| partitions.clone())
    }

    /// Records that a coordinator removed a member.
    pub(super) fn expel(&mut self, at: At, group: &GroupId, id: &MemberId, out: &mut Output) {
        if let Some(member) = self.get_mut(group, id) {
            let had = (at, member.node, member.assigned.keys().copied().collect());
            self.removed.insert((group.clone(), id.clone()), had);
        }
        self.remove(at, group, id, out);
    }

    fn remove(&mut self, at: At, group: &GroupId, id: &MemberId, out: &mut Output) {
        if let Some(mut member) = self.members.get_mut(group).and_then(|members| members.remove(id)) {
            member.assign(at, (group, id), &[], out);
        }
    }

    pub(super) fn process_ended(&mut self, ctx: &Context<'_>, out: &mut Output) {
        self.removed.retain(|_, (_, node, _)| *node != ctx.node);
        for (group, members) in self.members.iter_mut() {
            for (id, mut member) in members.extract_if(|_, member| member.node == ctx.node) {
                member.assign(ctx.at, (group, &id), &[], out);
            }
        }
    }
}

impl Member {
    fn assign(&mut self, at: At, (group, id): (&GroupId, &MemberId), partitions: &[TopicPartition], out: &mut Output) {
        let target: SortedSet<TopicPartition> = partitions.iter().copied().collect();
        let revoked = self.assigned.extract_if(|partition, _| !target.contains(partition));
        let revoked: Vec<TopicPartition> = revoked.map(|(partition, _)| partition).collect();
        let added: Vec<TopicPartition> = target
            .into_iter()
            .filter(|of| !self.assigned.contains_key(of))
            .collect();
        self.assigned.extend(added.iter().map(|partition| (*partition, at)));
        let epoch = GroupEpoch::NONE;
        if !revoked.is_empty() {
            let event = PartitionsRevoked {
                group: group.clone(),
                member: id.clone(),
                epoch,
                partitions: revoked,
            };
            out.0
                .push(Derived::Event(at, self.node, Event::PartitionsRevoked(event)));
        }
        if !added.is_empty() {
            let event = PartitionsAssigned {
                group: group.clone(),
                member: id.clone(),
                epoch,
                partitions: added,
            };
            out.0
                .push(Derived::Event(at, self.node, Event::PartitionsAssigned(event)));
        }
    }
}
