//! Classic-protocol members of a consumer group, during an online migration (KIP-848).
//!
//! There is no group leader and no barrier. A JoinGroup acts as a full heartbeat, with the owned partitions taken from
//! its subscription, and moves the member one step towards its target. SyncGroup returns the member's current
//! assignment. Heartbeat tells the member to rejoin whenever it can make another step. The member's generation is its
//! member epoch. (Kafka's `GroupMetadataManager.classicGroupJoinToConsumerGroup` and related methods.)

use bytes::Bytes;

use super::*;
use crate::config::{MigrationPolicy, millis};
use crate::group::classic::new_id;
use crate::group::records::StoredClassicProtocol;
use crate::machine::ReplyTo;
use crate::protocol::consumer_protocol::{Assignment, Subscription};
use crate::protocol::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse,
    Request, Response, SyncGroupRequest, SyncGroupResponse,
};

impl ConsumerGroup {
    /// Handles a JoinGroup, SyncGroup, Heartbeat or LeaveGroup.
    pub(in crate::group) fn on_classic_request(&self, step: &mut Step<'_, '_>, to: ReplyTo, request: &Request) {
        let response = match request {
            Request::JoinGroup(request) => match self.join(step, request) {
                Ok(response) => Response::JoinGroup(response),
                Err(error) => JoinGroupResponse::error(error, None).into(),
            },
            Request::SyncGroup(request) => match self.sync(step, request) {
                Ok(assignment) => SyncGroupResponse::assigned(assignment).into(),
                Err(error) => SyncGroupResponse::error(error).into(),
            },
            Request::Heartbeat(request) => {
                let error = self.classic_heartbeat(step, request).err().unwrap_or(ErrorCode::None);
                Response::Heartbeat(HeartbeatResponse { error })
            }
            Request::LeaveGroup(request) => {
                let error = self.leave_group(step, request).err().unwrap_or(ErrorCode::None);
                Response::LeaveGroup(LeaveGroupResponse { error })
            }
            _ => return,
        };
        step.reply(to, response);
    }

    fn join(&self, step: &mut Step<'_, '_>, request: &JoinGroupRequest) -> Result<JoinGroupResponse, ErrorCode> {
        let session_timeouts =
            millis(step.config.group_min_session_timeout_ms)..=millis(step.config.group_max_session_timeout_ms);
        if !session_timeouts.contains(&request.session_timeout) {
            return Err(ErrorCode::InvalidSessionTimeout);
        }
        if step.config.group_consumer_migration_policy == MigrationPolicy::Disabled
            && step.config.version.has(Difference::ClassicJoinNeedsMigration)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        let is_known = request.member.as_ref().is_some_and(|id| self.members.contains_key(id));
        if !is_known && self.is_full(step.config, request.instance.as_ref()) {
            return Err(ErrorCode::GroupMaxSizeReached);
        }
        if !self.supports(request) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        let id = match (&request.member, &request.instance) {
            (Some(id), _) => id.clone(),
            (None, Some(instance)) => new_id(step, Some(instance)),
            (None, None) => {
                let id = new_id(step, None);
                return Ok(JoinGroupResponse::error(ErrorCode::MemberIdRequired, Some(id)));
            }
        };
        let (protocol, subscription) = &request.protocols[0];
        let subscription = Subscription::decode(subscription).map_err(|_| ErrorCode::UnknownServerError)?;
        let replaced = self.replaced_by(request, &id)?;

        let owned = owned_by(&subscription, step.topics);
        let mut change = PendingChange::new(self, step);
        if let Some(former) = replaced {
            change.replace(former, &id);
        }
        let before = change.group.members.get(&id).map(|member| member.metadata.clone());
        let before = before.unwrap_or(NO_METADATA);
        let stored = |(name, subscription): &(_, Bytes)| (AssignorName::clone(name), subscription.to_vec());
        change.apply_metadata(
            &id,
            StoredConsumerMember {
                instance: request.instance.clone().or(before.instance),
                rebalance_timeout: request.rebalance_timeout,
                subscribed_topics: subscription.into_sorted_topics(),
                subscribed_topic_regex: None,
                server_assignor: before.server_assignor,
                classic: Some(StoredClassicProtocol {
                    session_timeout: request.session_timeout,
                    protocols: request.protocols.iter().map(stored).collect(),
                }),
            },
        );
        change.update_target();
        change.reconcile(&id, Some(&owned));
        change.trace_member(&id);
        let generation = change.group.members[&id].current.epoch;
        if replaced.is_some_and(|former| self.may_downgrade_without(former, change.step.config)) {
            change.downgrade();
        }
        change.finish();
        step.stop(Timer::MemberJoin(id.clone()));
        step.start(Timer::Session(id.clone()), request.session_timeout);
        step.start(Timer::MemberSync(id.clone()), request.rebalance_timeout);
        // The response names no leader, since the coordinator assigns.
        Ok(JoinGroupResponse {
            generation,
            protocol: Some(protocol.clone()),
            ..JoinGroupResponse::error(ErrorCode::None, Some(id))
        })
    }

    /// Whether some assignor is supported by the joining member and all classic members. Client-side assignors do not
    /// run here, but a downgrade must be able to choose one.
    fn supports(&self, request: &JoinGroupRequest) -> bool {
        let supported_by = |member: &Member, name: &AssignorName| {
            let classic = member.metadata.classic.as_ref();
            classic.is_none_or(|classic| classic.protocols.iter().any(|(other, _)| other == name))
        };
        let mut names = request.protocols.iter().map(|(name, _)| name);
        request.protocol_type == "consumer"
            && names.any(|name| self.members.values().all(|member| supported_by(member, name)))
    }

    /// The old member id of a static member that joins without an id. The old member need not have left, since the
    /// classic protocol has no temporary leave.
    fn replaced_by(&self, request: &JoinGroupRequest, id: &MemberId) -> Result<Option<&MemberId>, ErrorCode> {
        let Some(instance) = &request.instance else {
            return Ok(None);
        };
        match self.static_member(instance) {
            Some(former) if former == id => Ok(None),
            Some(former) if request.member.is_none() => Ok(Some(former)),
            Some(_) => Err(ErrorCode::FencedInstanceId),
            None if request.member.is_some() => Err(ErrorCode::UnknownMemberId),
            None => Ok(None),
        }
    }

    fn sync(&self, step: &mut Step<'_, '_>, request: &SyncGroupRequest) -> Result<Bytes, ErrorCode> {
        let (id, instance) = (&request.member, request.instance.as_ref());
        let (member, classic) = self.classic_member(id, instance, request.generation)?;
        let (protocol, subscription) = &classic.protocols[0];
        if request
            .protocol
            .as_deref()
            .is_some_and(|(kind, name)| kind != "consumer" || name != protocol)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        // Exempt a member that must revoke partitions: it has already joined, and rejoins by itself after revoking
        // them.
        if member.current.epoch < self.rejoin_epoch(step.config)
            && member.current.state != MemberState::UnrevokedPartitions
        {
            step.ensure(Timer::MemberJoin(id.clone()), member.metadata.rebalance_timeout);
            return Err(ErrorCode::RebalanceInProgress);
        }
        step.stop(Timer::MemberSync(id.clone()));
        step.start(Timer::Session(id.clone()), classic.session_timeout);
        Ok(assignment_of(&member.current.assigned, subscription, step.topics))
    }

    fn classic_heartbeat(&self, step: &mut Step<'_, '_>, request: &HeartbeatRequest) -> Result<(), ErrorCode> {
        let (id, instance) = (&request.member, request.instance.as_ref());
        let (member, classic) = self.classic_member(id, instance, request.generation)?;
        step.start(Timer::Session(id.clone()), classic.session_timeout);
        let current = &member.current;
        let can_go_on = current.epoch < self.rejoin_epoch(step.config)
            || current.state == MemberState::UnrevokedPartitions
            || (current.state == MemberState::UnreleasedPartitions && !self.waits_for_others(id, current));
        if can_go_on {
            step.ensure(Timer::MemberJoin(id.clone()), member.metadata.rebalance_timeout);
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// Classic members with an epoch below the returned one are told to rejoin.
    fn rejoin_epoch(&self, config: &BrokerConfig) -> GroupEpoch {
        if config.version.has(Difference::AssignmentInterval) {
            self.target_epoch
        } else {
            self.epoch
        }
    }

    /// Whether another member still owns a partition of this member's target.
    fn waits_for_others(&self, id: &MemberId, current: &StoredCurrentAssignment) -> bool {
        let target = self.targets.get(id).map_or(&[][..], Vec::as_slice);
        let mut missing = target.iter().filter(|partition| !current.assigned.contains(partition));
        missing.any(|partition| self.owners.contains_key(partition))
    }

    fn leave_group(&self, step: &mut Step<'_, '_>, request: &LeaveGroupRequest) -> Result<(), ErrorCode> {
        let by_instance = match &request.instance {
            Some(instance) => Some(self.static_member(instance).ok_or(ErrorCode::UnknownMemberId)?),
            None => None,
        };
        let id = match (&request.member, by_instance) {
            (Some(id), Some(known)) if id != known => return Err(ErrorCode::FencedInstanceId),
            (Some(id), _) => id,
            (None, known) => known.ok_or(ErrorCode::UnknownMemberId)?,
        };
        // Administrators use LeaveGroup to remove members of either protocol.
        if !self.members.contains_key(id) {
            return Err(ErrorCode::UnknownMemberId);
        }
        let mut change = PendingChange::new(self, step);
        change.fence(id, RemovalCause::Left);
        change.finish();
        Ok(())
    }

    /// Looks up a member, and checks that it uses the classic protocol, holds `instance`, and is in `generation`.
    fn classic_member(
        &self,
        id: &MemberId,
        instance: Option<&GroupInstanceId>,
        generation: GroupEpoch,
    ) -> Result<(&Member, &StoredClassicProtocol), ErrorCode> {
        if let Some(instance) = instance {
            self.check_instance(instance, id)?;
        }
        let member = self.members.get(id).ok_or(ErrorCode::UnknownMemberId)?;
        let classic = member.metadata.classic.as_ref().ok_or(ErrorCode::UnknownMemberId)?;
        if member.current.epoch != generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        Ok((member, classic))
    }
}

/// The owned partitions that a subscription reports, skipping topics that do not exist.
fn owned_by(subscription: &Subscription, topics: &dyn Topics) -> Vec<TopicPartition> {
    let mut owned = Vec::new();
    for (name, indexes) in &subscription.owned {
        if let Some((topic, _)) = topics.topic(name) {
            owned.extend(indexes.iter().map(|&partition| TopicPartition { topic, partition }));
        }
    }
    owned
}

/// Encodes an assignment for a classic member, in the version of the member's subscription.
pub(super) fn assignment_of(assigned: &[TopicPartition], subscription: &[u8], topics: &dyn Topics) -> Bytes {
    let mut by_topic: SortedMap<TopicName, Vec<PartitionIndex>> = SortedMap::new();
    for partition in assigned {
        if let Some(name) = topics.name(partition.topic) {
            by_topic.entry(name).or_default().push(partition.partition);
        }
    }
    let partitions = by_topic.into_iter().collect();
    let encoded = Assignment { partitions }.encode();
    // Only the version prefix needs replacing, since all versions have the same fields.
    let (version, fields) = encoded.split_at(2);
    [subscription.get(..2).unwrap_or(version), fields].concat().into()
}
