//! The join phase of a rebalance: the coordinator waits for all members to join, then starts a new generation.

use alloc::format;

use super::*;
use crate::config::millis;
use crate::group::hashing::elect;
use crate::protocol::JoinGroupMember;
use crate::sorted::SortedSet;

/// The longest time for which a new member's JoinGroup is parked. The member does not know its id yet and cannot send
/// heartbeats, so its failure would otherwise go unnoticed (Kafka's `group.classic.new.member.join.timeout.ms`).
const NEW_MEMBER_JOIN_TIMEOUT: Duration = Duration::from_secs(300);

impl ClassicGroup {
    pub(super) fn join(&mut self, step: &mut Step<'_, '_>, to: ReplyTo, request: JoinGroupRequest) {
        let session_timeouts =
            millis(step.config.group_min_session_timeout_ms)..=millis(step.config.group_max_session_timeout_ms);
        let refusal = if !session_timeouts.contains(&request.session_timeout) {
            Some(ErrorCode::InvalidSessionTimeout)
        } else if !self.has_capacity(step, request.member.as_ref()) {
            Some(ErrorCode::GroupMaxSizeReached)
        } else if !self.can_agree(&request) {
            Some(ErrorCode::InconsistentGroupProtocol)
        } else {
            None
        };
        if let Some(error) = refusal {
            return step.reply(to, JoinGroupResponse::error(error, request.member));
        }
        match (request.member.clone(), &request.instance) {
            (Some(member), _) => self.join_by_id(step, to, member, request),
            (None, Some(instance)) => {
                let new = new_id(step, Some(instance));
                match self.static_member(instance) {
                    Some(old) => self.replace_static(step, to, &old, new, request),
                    None => self.add(step, to, new, request),
                }
            }
            (None, None) => {
                let id = new_id(step, None);
                self.pending.insert(id.clone());
                step.start(Timer::Pending(id.clone()), request.session_timeout);
                step.reply(to, JoinGroupResponse::error(ErrorCode::MemberIdRequired, Some(id)));
            }
        }
    }

    /// Whether `group.max.size` admits this member. Existing members are admitted, except that during the join phase
    /// only those that have rejoined count as existing.
    fn has_capacity(&self, step: &Step<'_, '_>, member: Option<&MemberId>) -> bool {
        let known = member.and_then(|id| self.members.get(id));
        let max = step.config.group_max_size as usize;
        match self.state {
            GroupState::PreparingRebalance => {
                let joined = self.members.values().filter(|member| member.joining.is_some()).count();
                known.is_some_and(|member| member.joining.is_some()) || joined < max
            }
            GroupState::CompletingRebalance | GroupState::Stable => known.is_some() || self.members.len() < max,
            _ => true,
        }
    }

    /// Whether some assignor is supported by both the joining member and all current members.
    fn can_agree(&self, request: &JoinGroupRequest) -> bool {
        if request.protocol_type.is_empty() || request.protocols.is_empty() {
            return false;
        }
        if self.members.is_empty() {
            return true;
        }
        let by_all = self.supported_by_all();
        self.protocol_type.as_ref() == Some(&request.protocol_type)
            && request.protocols.iter().any(|(name, _)| by_all.contains(name))
    }

    fn supported_by_all(&self) -> SortedSet<AssignorName> {
        let supports = |member: &Member, name: &AssignorName| member.protocols.iter().any(|(other, _)| other == name);
        let all = self
            .members
            .values()
            .flat_map(|member| &member.protocols)
            .map(|(name, _)| name);
        all.filter(|name| self.members.values().all(|member| supports(member, name)))
            .cloned()
            .collect()
    }

    /// Every member votes for the first of its assignors that all support; the most votes win.
    fn vote(&self) -> Option<AssignorName> {
        let candidates = self.supported_by_all();
        let supported = |(name, _): &&(AssignorName, Bytes)| candidates.contains(name);
        let votes = self
            .members
            .values()
            .filter_map(|member| member.protocols.iter().find(supported));
        elect(votes.map(|(name, _)| name))
    }

    fn join_by_id(&mut self, step: &mut Step<'_, '_>, to: ReplyTo, id: MemberId, request: JoinGroupRequest) {
        if self.pending.remove(&id) {
            step.stop(Timer::Pending(id.clone()));
            return self.add(step, to, id, request);
        }
        if let Err(error) = self.check_member(&id, request.instance.as_ref()) {
            return step.reply(to, JoinGroupResponse::error(error, Some(id)));
        }
        let leads = self.leader.as_ref() == Some(&id);
        let unchanged = self.members[&id].protocols == request.protocols;
        match self.state {
            // The member retries because its JoinGroup response was lost.
            GroupState::CompletingRebalance if unchanged => self.reply_joined(step, to, &id),
            // Nothing changed, so no rebalance is needed. Only the leader can trigger one with an unchanged join.
            GroupState::Stable if unchanged && !leads => self.reply_joined(step, to, &id),
            _ => {
                self.update(&id, to, request);
                self.rebalance_or_complete(step);
            }
        }
    }

    fn add(&mut self, step: &mut Step<'_, '_>, to: ReplyTo, id: MemberId, request: JoinGroupRequest) {
        if let Some(first) = &mut self.first_rebalance {
            first.grew = true;
        }
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type);
            self.leader = Some(id.clone());
        }
        let member = Member {
            instance: request.instance,
            session_timeout: request.session_timeout,
            rebalance_timeout: request.rebalance_timeout,
            protocols: request.protocols,
            assignment: Bytes::new(),
            joining: Some(to),
            syncing: None,
            new: true,
            to_sync: false,
        };
        self.members.insert(id.clone(), member);
        step.start(Timer::Session(id), NEW_MEMBER_JOIN_TIMEOUT);
        self.rebalance_or_complete(step);
    }

    /// Updates a member that rejoins, and parks its request.
    fn update(&mut self, id: &MemberId, to: ReplyTo, request: JoinGroupRequest) {
        let member = self.members.get_mut(id).expect("who joins again is a member");
        member.session_timeout = request.session_timeout;
        member.rebalance_timeout = request.rebalance_timeout;
        member.protocols = request.protocols;
        member.joining = Some(to);
    }

    /// Handles a static member that restarted (KIP-345): it replaces its old registration under a new member id. A
    /// stable group does not rebalance, unless it would now choose another assignor. Kafka does not compare
    /// subscriptions.
    fn replace_static(
        &mut self,
        step: &mut Step<'_, '_>,
        to: ReplyTo,
        old: &MemberId,
        new: MemberId,
        request: JoinGroupRequest,
    ) {
        let member = self.members.get_mut(old).expect("a static member is a member");
        let (joining, syncing) = (member.joining.take(), member.syncing.take());
        if let Some(former) = joining {
            step.reply(
                former,
                JoinGroupResponse::error(ErrorCode::FencedInstanceId, Some(old.clone())),
            );
        }
        if let Some(former) = syncing {
            step.reply(former, SyncGroupResponse::error(ErrorCode::FencedInstanceId));
        }
        member.session_timeout = request.session_timeout;
        member.rebalance_timeout = request.rebalance_timeout;
        member.protocols = request.protocols;
        step.stop(Timer::Session(old.clone()));
        step.start(Timer::Session(new.clone()), request.session_timeout);
        let replaced = Event::MemberRemoved(trace::MemberRemoved {
            group: step.group.clone(),
            member: old.clone(),
            cause: RemovalCause::Replaced,
        });
        if self.state == GroupState::Stable && self.vote() == self.protocol {
            step.trace_when_written(replaced);
            return self.replace_without_rebalance(step, to, old, new);
        }
        step.trace(replaced);
        self.rename(old, &new);
        self.members.get_mut(&new).expect("it was renamed to this").joining = Some(to);
        self.rebalance_or_complete(step);
    }

    fn replace_without_rebalance(&mut self, step: &mut Step<'_, '_>, to: ReplyTo, old: &MemberId, new: MemberId) {
        // A static leader stays the leader, so that it keeps watching the group's topics, but skips the assignment
        // (KIP-814).
        let leads = self.leader.as_ref() == Some(old);
        let renamed = |id: &MemberId| if id == old { new.clone() } else { id.clone() };
        let response = JoinGroupResponse {
            error: ErrorCode::None,
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.as_ref().map(renamed),
            member: Some(new.clone()),
            members: self
                .described()
                .filter(|_| leads)
                .map(|described| JoinGroupMember {
                    member: renamed(&described.member),
                    ..described
                })
                .collect(),
            skip_assignment: leads,
        };
        step.reply(to, response);
        let member = &self.members[old];
        step.trace_when_written(self.assignment_event(step, &new, member, &member.assignment));
        if step.quirks.static_member_id_in_memory {
            return self.rename(old, &new);
        }
        let mut stored = self.to_stored(step.ctx.wall);
        for member in stored.members.iter_mut().filter(|member| member.member == *old) {
            member.member = new.clone();
        }
        stored.leader = stored
            .leader
            .map(|leader| if leader == *old { new.clone() } else { leader });
        self.record(step, stored);
    }

    pub(super) fn rebalance_or_complete(&mut self, step: &mut Step<'_, '_>) {
        match self.state {
            GroupState::PreparingRebalance => self.complete_join_if_all_are_here(step),
            _ => self.prepare_rebalance(step),
        }
    }

    /// Starts a rebalance. Members learn that they must rejoin from the responses to their next heartbeat, sync or
    /// commit.
    pub(super) fn prepare_rebalance(&mut self, step: &mut Step<'_, '_>) {
        for (id, member) in self.members.iter_mut() {
            if self.state == GroupState::CompletingRebalance {
                member.assignment = Bytes::new();
            }
            if let Some(to) = member.syncing.take() {
                step.reply(to, SyncGroupResponse::error(ErrorCode::RebalanceInProgress));
                // Restart the session, whose expiry is ignored while the member is parked.
                step.start(Timer::Session(id.clone()), member.session_timeout);
            }
        }
        step.stop(Timer::Sync);
        let first = self.state == GroupState::Empty;
        self.become_state(step, GroupState::PreparingRebalance);
        if first {
            // More members probably follow the first. Wait for them, or each would cause its own rebalance.
            let delay = millis(step.config.group_initial_rebalance_delay_ms);
            let left = self.rebalance_timeout().saturating_sub(delay);
            self.first_rebalance = Some(FirstRebalance { left, grew: false });
            step.start(Timer::Join, delay);
        } else if self.all_joined() {
            self.complete_join(step);
        } else {
            step.start(Timer::Join, self.rebalance_timeout());
        }
    }

    pub(super) fn join_time_is_up(&mut self, step: &mut Step<'_, '_>) {
        if self.state != GroupState::PreparingRebalance {
            return;
        }
        if let Some(first) = self
            .first_rebalance
            .as_mut()
            .filter(|first| first.grew && !first.left.is_zero())
        {
            let delay = millis(step.config.group_initial_rebalance_delay_ms).min(first.left);
            first.left -= delay;
            first.grew = false;
            return step.start(Timer::Join, delay);
        }
        self.complete_join(step);
    }

    pub(super) fn complete_join_if_all_are_here(&mut self, step: &mut Step<'_, '_>) {
        let gathering = self.state == GroupState::PreparingRebalance && self.first_rebalance.is_none();
        if gathering && self.all_joined() {
            self.complete_join(step);
        }
    }

    fn all_joined(&self) -> bool {
        self.pending.is_empty() && self.members.values().all(|member| member.joining.is_some())
    }

    /// How long a rebalance waits: the largest rebalance timeout of any member.
    pub(super) fn rebalance_timeout(&self) -> Duration {
        self.members
            .values()
            .map(|member| member.rebalance_timeout)
            .max()
            .unwrap_or_default()
    }

    /// Starts a new generation with the members that have joined. Static members that have not joined stay until their
    /// sessions expire.
    fn complete_join(&mut self, step: &mut Step<'_, '_>) {
        step.stop(Timer::Join);
        let late = |(_, member): &(&MemberId, &Member)| member.joining.is_none() && member.instance.is_none();
        let late: Vec<MemberId> = self.members.iter().filter(late).map(|(id, _)| id.clone()).collect();
        for id in late {
            self.remove(step, &id, RemovalCause::RebalanceTimeout);
        }
        let mut joined = self
            .members
            .iter()
            .filter(|(_, member)| member.joining.is_some())
            .map(|(id, _)| id);
        match joined
            .clone()
            .find(|id| self.leader.as_ref() == Some(id))
            .or(joined.next())
        {
            Some(leader) => self.leader = Some(leader.clone()),
            None if !self.members.is_empty() => return step.start(Timer::Join, self.rebalance_timeout()),
            None => self.leader = None,
        }
        self.first_rebalance = None;
        self.generation = self.generation.next();
        if self.members.is_empty() {
            self.protocol = None;
            self.become_state(step, GroupState::Empty);
            self.since = step.ctx.wall;
            let stored = self.to_stored(step.ctx.wall);
            return self.record(step, stored);
        }
        self.protocol = self.vote();
        self.become_state(step, GroupState::CompletingRebalance);
        let ids: Vec<MemberId> = self.members.keys().cloned().collect();
        for id in &ids {
            let joining = self.members.get_mut(id).and_then(|member| member.joining.take());
            if let Some(to) = joining {
                self.reply_joined(step, to, id);
            }
            let member = self.members.get_mut(id).expect("its id was listed");
            member.new = false;
            member.to_sync = true;
            if step.quirks.rebalance_waits_for_ever {
                step.stop(Timer::Session(id.clone()));
            } else {
                step.start(Timer::Session(id.clone()), member.session_timeout);
            }
        }
        if !step.quirks.rebalance_waits_for_ever {
            step.start(Timer::Sync, self.rebalance_timeout());
        }
    }

    /// Sends a successful JoinGroup response. The leader also gets the member list if it has to compute an assignment.
    fn reply_joined(&self, step: &mut Step<'_, '_>, to: ReplyTo, id: &MemberId) {
        let assigns = self.leader.as_ref() == Some(id) && self.state == GroupState::CompletingRebalance;
        let response = JoinGroupResponse {
            error: ErrorCode::None,
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            member: Some(id.clone()),
            members: self.described().filter(|_| assigns).collect(),
            skip_assignment: false,
        };
        step.reply(to, response);
    }

    /// The member list for the leader's JoinGroup response.
    fn described(&self) -> impl Iterator<Item = JoinGroupMember> + '_ {
        self.members.iter().map(|(id, member)| JoinGroupMember {
            member: id.clone(),
            instance: member.instance.clone(),
            metadata: subscription(self.protocol.as_ref(), member),
        })
    }
}

/// Generates a member id: the instance id or client id, plus a random suffix where Kafka appends a UUID
/// (`GroupMetadataManager.classicGroupJoinNewDynamicMember`).
pub(in crate::group) fn new_id(step: &mut Step<'_, '_>, instance: Option<&GroupInstanceId>) -> MemberId {
    let unique = step.ctx.rng.next_u64();
    let id = match (instance, step.client) {
        (Some(instance), _) => format!("{instance}-{unique:016x}"),
        (None, Some(client)) => format!("{client}-{unique:016x}"),
        (None, None) => format!("-{unique:016x}"),
    };
    MemberId::from(&*id)
}
