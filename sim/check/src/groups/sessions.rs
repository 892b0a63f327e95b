//! What members and coordinators say to each other: whose session lasts until when (G6), and who wants which topics.

use core::time::Duration;

use broker_core::protocol::{ErrorCode, LeaveGroupRequest, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{GroupState, MemberRemoved, RemovalCause};
use broker_core::types::{AssignorName, GroupEpoch, GroupId, MemberId, NodeId, TopicName};

use super::{Group, Groups};
use crate::history::SimTime;
use crate::model::Scene;
use crate::verdict::Check;

/// The members of a group that have said anything.
#[derive(Default)]
pub(super) struct Sessions(pub SortedMap<MemberId, Member>);

impl Sessions {
    /// The newest generation that anybody has joined.
    fn generation(&self) -> Option<GroupEpoch> {
        self.0.values().filter_map(|member| member.joined).max()
    }
}

/// One of them.
#[derive(Default)]
pub(super) struct Member {
    timeout: Duration,
    /// When it last sent anything that may renew its session.
    spoke: SimTime,
    /// Which coordinator last renewed it for certain, and when the request was sent.
    renewed: Option<(NodeId, SimTime)>,
    /// The generation that it was last answered to have joined.
    joined: Option<GroupEpoch>,
    /// It speaks the classic protocol, has its assignment, and has not been asked for more.
    is_synced: bool,
    /// It speaks the consumer protocol, and subscribes to these by their names.
    pub topics: Option<Vec<TopicName>>,
    has_resubscribed: bool,
    /// It speaks the consumer protocol, and has never said that it leaves.
    holds_on: Option<bool>,
    /// How long it may take to give partitions up.
    rebalance_timeout: Duration,
    pub assignor: Option<AssignorName>,
}

/// Of which group a request is, and of which member.
fn sender(request: &Request) -> Option<(&GroupId, Option<&MemberId>)> {
    Some(match request {
        Request::JoinGroup(body) => (&body.group, body.member.as_ref()),
        Request::SyncGroup(body) => (&body.group, Some(&body.member)),
        Request::Heartbeat(body) => (&body.group, Some(&body.member)),
        Request::ConsumerGroupHeartbeat(body) => (&body.group, Some(&body.member)),
        Request::OffsetCommit(body) => (&body.group, body.member.as_ref()),
        _ => return None,
    })
}

impl Groups {
    /// A client sends a request.
    pub fn asked(&mut self, scene: &mut Scene<'_>, request: &Request) {
        let Some((id, member)) = sender(request) else { return };
        let (place, timeout) = (self.place(id), self.coordinators.consumer_session);
        let group = &mut self.list[place];
        match request {
            Request::JoinGroup(join) if join.member.is_none() => {
                group.of_members.gave_up(scene.node);
                *self.open_joins.entry(scene.node).or_default() += 1;
            }
            Request::SyncGroup(sync) => group.assignments.assigned(scene, &group.notes, sync),
            _ => {}
        }
        let Some(member) = member else { return };
        let member = group.sessions.0.entry(member.clone()).or_default();
        member.spoke = scene.at.time;
        match request {
            Request::JoinGroup(join) => (member.timeout, member.is_synced) = (join.session_timeout, false),
            Request::ConsumerGroupHeartbeat(heartbeat) => {
                member.timeout = timeout;
                member.holds_on = Some(member.holds_on != Some(false) && heartbeat.member_epoch >= GroupEpoch::ZERO);
                member.rebalance_timeout = heartbeat.rebalance_timeout.unwrap_or(member.rebalance_timeout);
                if let Some(topics) = &heartbeat.subscribed_topics {
                    // Which assignment rests on which subscription is known only of a member that keeps its own.
                    member.has_resubscribed |= member.topics.as_ref().is_some_and(|before| before != topics);
                    member.topics = (!topics.is_empty() && !member.has_resubscribed).then(|| topics.clone());
                }
                member.assignor = heartbeat.server_assignor.clone().or(member.assignor.take());
            }
            _ => {}
        }
    }

    /// A node answers a request that was sent at the first time, and with which it can have begun at the second.
    pub fn answered(
        &mut self,
        scene: &mut Scene<'_>,
        coordinator: NodeId,
        (sent, begun): (SimTime, SimTime),
        request: &Request,
        response: &Response,
    ) {
        match (request, response) {
            // It has found other topics or partitions than it had assigned.
            (Request::JoinGroup(join), Response::JoinGroup(answer))
                if answer.error.is_ok()
                    && join.member.is_some()
                    && answer.leader == join.member
                    && answer.members.is_empty() =>
            {
                let name = scene.name();
                scene.finds(
                    Check::G2,
                    "the leader of a group joined again, and had nothing to assign",
                    || {
                        format!(
                            "{name} stays in generation {} of group {}",
                            answer.generation, join.group
                        )
                    },
                );
            }
            (
                Request::LeaveGroup(LeaveGroupRequest {
                    group,
                    member: Some(member),
                    ..
                }),
                Response::LeaveGroup(answer),
            ) if answer.error.is_ok() => self.check_left(scene, group, member, sent),
            (Request::JoinGroup(join), Response::JoinGroup(answer)) if answer.error.is_ok() => {
                self.check_generation(scene, &join.group, (coordinator, begun), answer.generation)
            }
            (Request::SyncGroup(sync), Response::SyncGroup(answer)) if answer.error.is_ok() => {
                self.check_generation(scene, &sync.group, (coordinator, begun), sync.generation)
            }
            (Request::ConsumerGroupHeartbeat(asked), Response::ConsumerGroupHeartbeat(answer))
                if asked.member_epoch == GroupEpoch::NONE && answer.error.is_ok() =>
            {
                self.check_left(scene, &asked.group, &asked.member, sent)
            }
            _ => {}
        }
        let Some((id, member)) = sender(request) else { return };
        let (member, error) = match response {
            Response::JoinGroup(answer) => (answer.member.as_ref(), answer.error),
            Response::SyncGroup(answer) => (member, answer.error),
            Response::Heartbeat(answer) => (member, answer.error),
            Response::OffsetCommit(answer)
                if answer.partitions.iter().all(|(_, error)| error.is_ok())
                    && self.named(&id.0).is_some_and(|place| {
                        self.list[place].members.generation_since(coordinator, sent).is_some()
                    }) =>
            {
                (member, ErrorCode::None)
            }
            Response::ConsumerGroupHeartbeat(answer) if answer.member_epoch >= GroupEpoch::ZERO => {
                (member, answer.error)
            }
            _ => return,
        };
        let (Some(member), place) = (member, self.place(id)) else {
            return;
        };
        let had_begun = self.list[place].members.generation_since(coordinator, sent).is_some();
        let member = self.list[place].sessions.0.entry(member.clone()).or_default();
        match request {
            Request::JoinGroup(join) => (member.timeout, member.is_synced) = (join.session_timeout, false),
            Request::SyncGroup(_) => member.is_synced = error.is_ok() && member.spoke == sent,
            _ => member.is_synced &= error.is_ok(),
        }
        // An answer that is only repeated renews nothing.
        if let Response::JoinGroup(answer) = response
            && error.is_ok()
            && (member.joined.replace(answer.generation) == Some(answer.generation) || had_begun)
        {
            return;
        }
        if error.is_ok() || error == ErrorCode::RebalanceInProgress && matches!(request, Request::Heartbeat(_)) {
            member.renewed = Some((coordinator, sent));
        }
    }

    /// A coordinator has accepted a join or a sync, which it had at that time, in this generation. G3.
    fn check_generation(
        &mut self,
        scene: &mut Scene<'_>,
        id: &GroupId,
        (coordinator, begun): (NodeId, SimTime),
        generation: GroupEpoch,
    ) {
        let (place, name) = (self.place(id), scene.name());
        let group = &self.list[place];
        if let Some(current) = group
            .members
            .generation_since(coordinator, begun)
            .filter(|current| *current != generation)
        {
            scene.violation(
                Check::G3,
                "a join or a sync was accepted in another generation",
                &group.notes,
                || format!("group {id} accepted {name} in generation {generation}, and is in {current}"),
            );
        }
    }

    /// A member that asked to leave at that time is answered that it has.
    fn check_left(&mut self, scene: &mut Scene<'_>, id: &GroupId, member: &MemberId, sent: SimTime) {
        let (place, name) = (self.place(id), scene.name());
        let group = &self.list[place];
        if group.members.is_unchanged(member, sent) {
            scene.violation(
                Check::G6,
                "a member that has left stays in its group",
                &group.notes,
                || format!("{name} was answered that it has left group {id}, and was not removed"),
            );
        }
    }

    /// Whether a node has sent a join that may still arrive, and would replace it as a static member (KIP-345).
    pub fn has_stray_join(&self, node: NodeId) -> bool {
        self.open_joins.get(&node).is_some_and(|open| *open > 0)
    }

    /// A client gets an answer.
    pub fn returned(&mut self, scene: &mut Scene<'_>, request: &Request, response: &Response) {
        if let (Request::SyncGroup(sync), Response::SyncGroup(answer)) = (request, response) {
            let place = self.place(&sync.group);
            let group = &self.list[place];
            group.assignments.synced(scene, &group.notes, answer);
        }
        if let (Request::JoinGroup(join), Response::JoinGroup(answer)) = (request, response) {
            let place = self.place(&join.group);
            let group = &mut self.list[place];
            group.assignments.joined(scene, &group.notes, join, answer);
            if let Some(open) = self.open_joins.get_mut(&scene.node).filter(|_| join.member.is_none()) {
                *open = open.saturating_sub(1);
            }
        }
    }
}

impl Group {
    /// A coordinator removes a member: has that had its time?
    pub(super) fn check_session(&self, scene: &mut Scene<'_>, fact: &MemberRemoved) {
        let Some(member) = self.sessions.0.get(&fact.member) else {
            return;
        };
        let Some((_, renewed)) = member.renewed.filter(|(coordinator, _)| *coordinator == scene.node) else {
            return;
        };
        let is_done = member.is_synced
            && member.joined == self.sessions.generation()
            && member.spoke == renewed
            && !self.waits_for_joins()
            || member.topics.is_some() && self.members.has_released(&fact.member);
        let shape = match fact.cause {
            RemovalCause::SessionTimeout if scene.is_early(scene.node, renewed, member.timeout) => {
                "a member was removed before its session had ended"
            }
            RemovalCause::RebalanceTimeout
                if self
                    .members
                    .revokes_since(&fact.member)
                    .is_some_and(|since| scene.is_early(scene.node, since, member.rebalance_timeout)) =>
            {
                "a member was removed as late although it had time left"
            }
            RemovalCause::Replaced if member.holds_on == Some(true) => {
                "a static member was replaced although it had not left"
            }
            RemovalCause::RebalanceTimeout if is_done && self.members.count().is_some() => {
                "a member was removed as late although it had done all it was asked to"
            }
            _ => return,
        };
        let (coordinator, name) = (scene.name(), self.of_members.name(scene.nodes, &fact.member));
        scene.violation(Check::G6, shape, &self.notes, || {
            format!(
                "{coordinator} removed {name} from group {}, though it had accepted its request sent at {renewed}",
                self.id
            )
        });
    }

    /// Whether classic members may be silent because they wait for their coordinator.
    fn waits_for_joins(&self) -> bool {
        matches!(
            self.members.state(),
            Some(GroupState::PreparingRebalance | GroupState::CompletingRebalance)
        )
    }

    /// The members that have said nothing for a second: since when, and for how long they may.
    pub fn silent(&self, now: SimTime) -> impl Iterator<Item = (&MemberId, SimTime, Duration)> {
        let known = self.members.ids().filter_map(|id| Some((id, self.sessions.0.get(id)?)));
        let silent = known.filter(move |(_, member)| now.since(member.spoke).as_secs() > 0 && !self.waits_for_joins());
        silent.map(|(id, member)| (id, member.spoke, member.timeout))
    }

    /// How many members it has, if that is known.
    pub fn member_count(&self) -> Option<usize> {
        self.members.count()
    }

    /// How long the group may wait for a member that is gone.
    pub fn longest_session(&self) -> Duration {
        self.sessions
            .0
            .values()
            .map(|member| member.timeout)
            .max()
            .unwrap_or_default()
    }
}
