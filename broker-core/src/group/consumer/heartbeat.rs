//! ConsumerGroupHeartbeat, the only request of the consumer protocol: members use it to join, report their state and
//! leave.

use super::*;
use crate::config::millis;
use crate::group::assignor;
use crate::machine::ReplyTo;
use crate::protocol::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

impl ConsumerGroup {
    /// Handles a heartbeat for an existing group, or for a new one that this heartbeat may create.
    pub(in crate::group) fn heartbeat(
        &self,
        step: &mut Step<'_, '_>,
        to: ReplyTo,
        request: &ConsumerGroupHeartbeatRequest,
    ) {
        let response = self.handle(step, request).unwrap_or_else(|error| {
            if request.member_epoch > GroupEpoch::ZERO {
                step.trace(Event::HeartbeatRefused(trace::HeartbeatRefused {
                    group: request.group.clone(),
                    member: request.member.clone(),
                    epoch: request.member_epoch,
                    owned: request.owned.clone(),
                    error,
                }));
            }
            refused(step.config, request, error)
        });
        step.reply(to, response);
    }

    fn handle(
        &self,
        step: &mut Step<'_, '_>,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, ErrorCode> {
        check(request)?;
        if request.member_epoch < GroupEpoch::ZERO {
            return self.leave(step, request);
        }
        let joins = request.member_epoch == GroupEpoch::ZERO;
        let known = self.members.get(&request.member);
        if joins && known.is_none() && self.is_full(step.config, request.instance.as_ref()) {
            return Err(ErrorCode::GroupMaxSizeReached);
        }
        let replaced = match &request.instance {
            Some(instance) if joins => self.released_instance(instance)?,
            Some(instance) => {
                self.check_instance(instance, &request.member)?;
                None
            }
            None => None,
        };
        // Before Kafka 4.4, a known dynamic member that rejoins with epoch 0 can be fenced until its session expires.
        let may_start_over = request.instance.is_some() || step.config.version.has(Difference::RejoinWithEpochZero);
        if !joins || known.is_some() && !may_start_over {
            check_epoch(&known.ok_or(ErrorCode::UnknownMemberId)?.current, request)?;
        }
        let regex = request.subscribed_topic_regex.as_ref();
        if regex.is_some_and(|regex| TopicPattern::new(regex).is_err()) {
            return Err(ErrorCode::InvalidRegularExpression);
        }
        if !joins {
            step.trace(Event::HeartbeatTaken(trace::HeartbeatTaken {
                group: request.group.clone(),
                member: request.member.clone(),
                epoch: request.member_epoch,
            }));
        }

        let mut change = PendingChange::new(self, step);
        if let Some(old) = replaced {
            change.replace(old, &request.member);
        }
        change.update_metadata(request);
        change.schedule_patterns();
        let before = change.group.members[&request.member].current.assigned.clone();
        change.update_target();
        change.reconcile(&request.member, request.owned.as_deref());
        change.trace_member(&request.member);

        let current = change.group.members[&request.member].current.clone();
        let full = request.rebalance_timeout.is_some() && names_topics(request);
        let is_known = !joins && current.assigned == before && !(full && request.owned.is_some());
        change.finish();
        let group_config = step.topics.group_config(&step.group);
        step.start(
            Timer::Session(request.member.clone()),
            group_config.session_timeout(step.config),
        );
        Ok(ConsumerGroupHeartbeatResponse {
            error: ErrorCode::None,
            member_epoch: current.epoch,
            heartbeat_interval: group_config.heartbeat_interval(step.config),
            assignment: (!is_known).then_some(current.assigned),
        })
    }

    /// Handles a leave. A static member that leaves temporarily keeps its partitions until its session expires.
    fn leave(
        &self,
        step: &mut Step<'_, '_>,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, ErrorCode> {
        let id = &request.member;
        if let Some(instance) = &request.instance {
            self.check_instance(instance, id)?;
        }
        let member = self.members.get(id).ok_or(ErrorCode::UnknownMemberId)?;
        let response = refused(step.config, request, ErrorCode::None);
        let mut change = PendingChange::new(self, step);
        if request.member_epoch == GroupEpoch::LEAVE_STATIC {
            let (epoch, revoking) = (GroupEpoch::LEAVE_STATIC, Vec::new());
            change.step.stop(Timer::Revocation(id.clone()));
            change.set_current(
                id,
                StoredCurrentAssignment {
                    epoch,
                    revoking,
                    ..member.current.clone()
                },
            );
            change.trace_member(id);
        } else {
            change.fence(id, RemovalCause::Left);
        }
        change.finish();
        Ok(response)
    }

    /// The old member id of a joining static member. The old member must have left, even if the id is the same, because
    /// two processes must not share an instance id. Classic members are exempt, since their protocol has no temporary
    /// leave.
    fn released_instance(&self, instance: &GroupInstanceId) -> Result<Option<&MemberId>, ErrorCode> {
        let former = self.static_member(instance);
        let is_released =
            |known: &Member| known.current.epoch == GroupEpoch::LEAVE_STATIC || known.metadata.classic.is_some();
        match former.is_none_or(|former| is_released(&self.members[former])) {
            true => Ok(former),
            false => Err(ErrorCode::UnreleasedInstanceId),
        }
    }

    pub(super) fn check_instance(&self, instance: &GroupInstanceId, member: &MemberId) -> Result<(), ErrorCode> {
        match self.static_member(instance) {
            None => Err(ErrorCode::UnknownMemberId),
            Some(current) if current != member => Err(ErrorCode::FencedInstanceId),
            Some(_) => Ok(()),
        }
    }
}

impl PendingChange<'_, '_, '_, '_> {
    /// Merges the fields that the request sets into the member's metadata.
    fn update_metadata(&mut self, request: &ConsumerGroupHeartbeatRequest) {
        let before = self
            .group
            .members
            .get(&request.member)
            .map(|member| member.metadata.clone());
        let mut metadata = before.unwrap_or(NO_METADATA);
        if let Some(instance) = &request.instance {
            metadata.instance = Some(instance.clone());
        }
        if let Some(timeout) = request.rebalance_timeout {
            metadata.rebalance_timeout = timeout;
        }
        if let Some(topics) = &request.subscribed_topics {
            metadata.subscribed_topics = SortedSet::from_iter(topics.iter().cloned()).into_iter().collect();
        }
        if let Some(regex) = &request.subscribed_topic_regex {
            metadata.subscribed_topic_regex = Some(regex.clone()).filter(|regex| !regex.is_empty());
        }
        if let Some(assignor) = &request.server_assignor {
            metadata.server_assignor = Some(assignor.clone());
        }
        metadata.classic = None;
        self.apply_metadata(&request.member, metadata);
    }

    /// Stores a member's metadata. Bumps the group epoch if the subscription or the subscribed topics have changed.
    pub(super) fn apply_metadata(&mut self, id: &MemberId, metadata: StoredConsumerMember) {
        let before = self.group.members.get(id).map(|member| &member.metadata);
        let has_other_topics = before.map_or(&[][..], |before| &before.subscribed_topics) != metadata.subscribed_topics;
        let has_other_pattern =
            before.is_some_and(|before| before.subscribed_topic_regex != metadata.subscribed_topic_regex);
        self.has_new_subscription = has_other_topics || has_other_pattern;
        let mut has_other_assignor = false;
        if before != Some(&metadata) {
            let rebalances = self.step.config.version.has(Difference::RebalanceOnAssignorChange);
            let assignor = rebalances.then(|| self.group.assignor());
            self.set_metadata(id, metadata);
            has_other_assignor = assignor.is_some_and(|assignor| assignor != self.group.assignor());
            self.drop_unused_patterns();
        }
        // A member with a new pattern keeps its assignment until the pattern is resolved.
        if has_other_topics
            || has_other_assignor
            || self.group.epoch == GroupEpoch::ZERO
            || !self.group.has_unresolved_pattern()
                && (has_other_pattern || self.group.subscribed_topics(self.step.topics) != self.group.topics)
        {
            self.bump_epoch();
        }
    }
}

/// Whether the request contains a subscription.
fn names_topics(request: &ConsumerGroupHeartbeatRequest) -> bool {
    request.subscribed_topics.is_some() || request.subscribed_topic_regex.is_some()
}

/// Validates a request, without looking at the group.
pub(in crate::group) fn check(request: &ConsumerGroupHeartbeatRequest) -> Result<(), ErrorCode> {
    let epoch = request.member_epoch;
    let incomplete_join = epoch == GroupEpoch::ZERO
        && (request.rebalance_timeout.is_none()
            || !names_topics(request)
            || request.owned.as_ref().is_some_and(|owned| !owned.is_empty()));
    let nameless_return = epoch == GroupEpoch::LEAVE_STATIC && request.instance.is_none();
    if request.group.0.is_empty()
        || request.member.0.is_empty()
        || epoch < GroupEpoch::LEAVE_STATIC
        || incomplete_join
        || nameless_return
    {
        return Err(ErrorCode::InvalidRequest);
    }
    if request
        .server_assignor
        .as_ref()
        .is_some_and(|name| !assignor::supported(name))
    {
        return Err(ErrorCode::UnsupportedAssignor);
    }
    Ok(())
}

/// Checks that the request has the member's current epoch. The previous epoch is accepted too if the member owns only
/// assigned partitions, since the response with the new epoch must then have been lost.
fn check_epoch(current: &StoredCurrentAssignment, request: &ConsumerGroupHeartbeatRequest) -> Result<(), ErrorCode> {
    if request.member_epoch == current.epoch {
        return Ok(());
    }
    let owned = request.owned.as_ref();
    let within = owned.is_some_and(|owned| owned.iter().all(|partition| current.assigned.contains(partition)));
    if request.member_epoch < current.epoch && request.member_epoch == current.previous_epoch && within {
        return Ok(());
    }
    Err(ErrorCode::FencedMemberEpoch)
}

pub(in crate::group) fn refused(
    config: &BrokerConfig,
    request: &ConsumerGroupHeartbeatRequest,
    error: ErrorCode,
) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse {
        error,
        member_epoch: request.member_epoch,
        heartbeat_interval: millis(config.group_consumer_heartbeat_interval_ms),
        assignment: None,
    }
}
