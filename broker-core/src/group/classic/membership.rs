//! The sync phase of a rebalance, heartbeats, and member removal.

use super::*;
use crate::protocol::{HeartbeatRequest, LeaveGroupRequest, SyncGroupRequest};

impl ClassicGroup {
    pub(super) fn sync(&mut self, step: &mut Step<'_, '_>, to: ReplyTo, request: SyncGroupRequest) {
        let checked = self.check_member(&request.member, request.instance.as_ref());
        if let Err(error) = checked.and_then(|()| self.check_generation(request.generation)) {
            return step.reply(to, SyncGroupResponse::error(error));
        }
        if let Some((kind, name)) = request.protocol.as_deref()
            && (self.protocol_type.as_ref() != Some(kind)
                || self.protocol.as_ref().is_some_and(|chosen| chosen != name))
        {
            return step.reply(to, SyncGroupResponse::error(ErrorCode::InconsistentGroupProtocol));
        }
        if self.state == GroupState::PreparingRebalance {
            return step.reply(to, SyncGroupResponse::error(ErrorCode::RebalanceInProgress));
        }
        let member = self.members.get_mut(&request.member).expect("the member was checked");
        member.to_sync = false;
        if self.state == GroupState::Stable {
            let assignment = member.assignment.clone();
            step.start(Timer::Session(request.member), member.session_timeout);
            step.reply(to, SyncGroupResponse::assigned(assignment));
        } else {
            member.syncing = Some(to);
            if self.leader.as_ref() == Some(&request.member) {
                self.complete_sync(step, request.assignments);
            }
        }
        if self.members.values().all(|member| !member.to_sync) {
            step.stop(Timer::Sync);
        }
    }

    /// Stores the leader's assignment, and responds to the parked SyncGroup requests. Members that the leader omitted
    /// get an empty assignment.
    fn complete_sync(&mut self, step: &mut Step<'_, '_>, assignments: Vec<(MemberId, Bytes)>) {
        let assignments: SortedMap<MemberId, Bytes> = assignments.into_iter().collect();
        let mut stored = self.to_stored(step.ctx.wall);
        step.trace_when_written(self.state_event(step, GroupState::Stable));
        for entry in &mut stored.members {
            let assignment = assignments.get(&entry.member).cloned().unwrap_or_default();
            let member = &self.members[&entry.member];
            step.trace_when_written(self.assignment_event(step, &entry.member, member, &assignment));
            let member = self.members.get_mut(&entry.member).expect("the record lists members");
            if let Some(to) = member.syncing.take() {
                step.start(Timer::Session(entry.member.clone()), member.session_timeout);
                step.reply(to, SyncGroupResponse::assigned(assignment.clone()));
            }
            entry.assignment = assignment.to_vec();
        }
        self.record(step, stored);
    }

    /// Removes the members that joined but never synced, since they block all others.
    pub(super) fn sync_time_is_up(&mut self, step: &mut Step<'_, '_>) {
        if !matches!(self.state, GroupState::CompletingRebalance | GroupState::Stable) {
            return;
        }
        let late = self
            .members
            .iter()
            .filter(|(_, member)| member.to_sync)
            .map(|(id, _)| id.clone());
        let late: Vec<MemberId> = late.collect();
        for id in &late {
            self.remove(step, id, RemovalCause::RebalanceTimeout);
        }
        if !late.is_empty() {
            self.prepare_rebalance(step);
        }
    }

    pub(super) fn heartbeat(&mut self, step: &mut Step<'_, '_>, request: &HeartbeatRequest) -> ErrorCode {
        let checked = self.check_member(&request.member, request.instance.as_ref());
        if let Err(error) = checked.and_then(|()| self.check_generation(request.generation)) {
            step.trace(Event::HeartbeatRefused(trace::HeartbeatRefused {
                group: request.group.clone(),
                member: request.member.clone(),
                epoch: request.generation,
                owned: None,
                error,
            }));
            return error;
        }
        step.trace(Event::HeartbeatTaken(trace::HeartbeatTaken {
            group: request.group.clone(),
            member: request.member.clone(),
            epoch: request.generation,
        }));
        let member = &self.members[&request.member];
        if !(step.quirks.rebalance_waits_for_ever && member.to_sync) {
            step.start(Timer::Session(request.member.clone()), member.session_timeout);
        }
        match self.state {
            GroupState::PreparingRebalance => ErrorCode::RebalanceInProgress,
            _ => ErrorCode::None,
        }
    }

    pub(super) fn leave(&mut self, step: &mut Step<'_, '_>, request: &LeaveGroupRequest) -> ErrorCode {
        let id = match (&request.member, &request.instance) {
            (Some(id), _) => Some(id.clone()),
            (None, instance) => instance.as_ref().and_then(|instance| self.static_member(instance)),
        };
        let Some(id) = id else {
            return ErrorCode::UnknownMemberId;
        };
        if self.pending.remove(&id) {
            step.stop(Timer::Pending(id));
            self.complete_join_if_all_are_here(step);
            return ErrorCode::None;
        }
        if let Err(error) = self.check_member(&id, request.instance.as_ref()) {
            return error;
        }
        self.remove(step, &id, RemovalCause::Left);
        self.member_is_gone(step);
        ErrorCode::None
    }

    pub(super) fn session_expired(&mut self, step: &mut Step<'_, '_>, id: &MemberId) {
        let Some(member) = self.members.get(id) else { return };
        let waits = member.joining.is_some() || member.syncing.is_some();
        // A member with a parked request cannot send heartbeats, so it expires only if it is new and its join timed
        // out.
        if member.new || !waits {
            self.remove(step, id, RemovalCause::SessionTimeout);
            self.member_is_gone(step);
        }
    }

    fn member_is_gone(&mut self, step: &mut Step<'_, '_>) {
        match self.state {
            GroupState::CompletingRebalance | GroupState::Stable => self.prepare_rebalance(step),
            _ => self.complete_join_if_all_are_here(step),
        }
    }

    pub(super) fn remove(&mut self, step: &mut Step<'_, '_>, id: &MemberId, cause: RemovalCause) {
        let member = self.members.remove(id).expect("who is removed is a member");
        step.stop(Timer::Session(id.clone()));
        if let Some(to) = member.joining {
            step.reply(to, JoinGroupResponse::error(ErrorCode::UnknownMemberId, None));
        }
        if let Some(to) = member.syncing {
            step.reply(to, SyncGroupResponse::error(ErrorCode::UnknownMemberId));
        }
        if self.leader.as_ref() == Some(id) {
            self.leader = self.members.keys().next().cloned();
        }
        step.trace(Event::MemberRemoved(trace::MemberRemoved {
            group: step.group.clone(),
            member: id.clone(),
            cause,
        }));
    }

    fn check_generation(&self, generation: GroupEpoch) -> Result<(), ErrorCode> {
        if generation != self.generation {
            Err(ErrorCode::IllegalGeneration)
        } else {
            Ok(())
        }
    }
}
