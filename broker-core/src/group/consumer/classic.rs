//! Members that speak the classic protocol in a group of the consumer protocol, while the group moves from one to the
//! other (KIP-848, "online migration").
//!
//! Nobody leads and nobody waits for the others: a JoinGroup is a full heartbeat, with the owned partitions of its
//! subscription, and takes the member a step towards its target; SyncGroup says what it may own; a Heartbeat calls it to
//! join again whenever there is a step to take. Its generation is its member epoch. (Kafka
//! `GroupMetadataManager.classicGroupJoinToConsumerGroup` and its siblings.)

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
    /// Takes a JoinGroup, SyncGroup, Heartbeat or LeaveGroup.
    pub(in crate::group) fn on_classic_request(&self, turn: &mut Turn<'_, '_>, to: ReplyTo, request: &Request) {
        let response = match request {
            Request::JoinGroup(request) => match self.join(turn, request) {
                Ok(response) => Response::JoinGroup(response),
                Err(error) => JoinGroupResponse::error(error, None).into(),
            },
            Request::SyncGroup(request) => match self.sync(turn, request) {
                Ok(assignment) => SyncGroupResponse::assigned(assignment).into(),
                Err(error) => SyncGroupResponse::error(error).into(),
            },
            Request::Heartbeat(request) => {
                let error = self.classic_heartbeat(turn, request).err().unwrap_or(ErrorCode::None);
                Response::Heartbeat(HeartbeatResponse { error })
            }
            Request::LeaveGroup(request) => {
                let error = self.leave_group(turn, request).err().unwrap_or(ErrorCode::None);
                Response::LeaveGroup(LeaveGroupResponse { error })
            }
            _ => return,
        };
        turn.reply(to, response);
    }

    fn join(&self, turn: &mut Turn<'_, '_>, request: &JoinGroupRequest) -> Result<JoinGroupResponse, ErrorCode> {
        let session_timeouts =
            millis(turn.config.group_min_session_timeout_ms)..=millis(turn.config.group_max_session_timeout_ms);
        if !session_timeouts.contains(&request.session_timeout) {
            return Err(ErrorCode::InvalidSessionTimeout);
        }
        if turn.config.group_consumer_migration_policy == MigrationPolicy::Disabled
            && turn.config.version.has(Difference::ClassicJoinNeedsMigration)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        let is_known = request.member.as_ref().is_some_and(|id| self.members.contains_key(id));
        if !is_known && self.is_full(turn.config, request.instance.as_ref()) {
            return Err(ErrorCode::GroupMaxSizeReached);
        }
        if !self.supports(request) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        let id = match (&request.member, &request.instance) {
            (Some(id), _) => id.clone(),
            (None, Some(instance)) => new_id(turn, Some(instance)),
            (None, None) => {
                let id = new_id(turn, None);
                return Ok(JoinGroupResponse::error(ErrorCode::MemberIdRequired, Some(id)));
            }
        };
        let (protocol, subscription) = &request.protocols[0];
        let subscription = Subscription::decode(subscription).map_err(|_| ErrorCode::UnknownServerError)?;
        let replaced = self.replaced_by(request, &id)?;

        let owned = owned_by(&subscription, turn.topics);
        let mut draft = Draft::new(self, turn);
        if let Some(former) = replaced {
            draft.replace(former, &id);
        }
        let before = draft.group.members.get(&id).map(|member| member.wishes.clone());
        let before = before.unwrap_or(NO_WISHES);
        let stored = |(name, subscription): &(_, Bytes)| (AssignorName::clone(name), subscription.to_vec());
        draft.take_wishes(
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
        draft.update_target();
        draft.reconcile(&id, Some(&owned));
        draft.state_member(&id);
        let generation = draft.group.members[&id].current.epoch;
        if replaced.is_some_and(|former| self.may_downgrade_without(former, draft.turn.config)) {
            draft.downgrade();
        }
        draft.finish();
        turn.stop(Timer::MemberJoin(id.clone()));
        turn.start(Timer::Session(id.clone()), request.session_timeout);
        turn.start(Timer::MemberSync(id.clone()), request.rebalance_timeout);
        // A member that has joined leads nobody.
        Ok(JoinGroupResponse {
            generation,
            protocol: Some(protocol.clone()),
            ..JoinGroupResponse::error(ErrorCode::None, Some(id))
        })
    }

    /// Whether all classic members and this one support some assignor. None of them runs, but a group that moves back
    /// must be able to choose one.
    fn supports(&self, request: &JoinGroupRequest) -> bool {
        let supported_by = |member: &Member, name: &AssignorName| {
            let classic = member.wishes.classic.as_ref();
            classic.is_none_or(|classic| classic.protocols.iter().any(|(other, _)| other == name))
        };
        let mut names = request.protocols.iter().map(|(name, _)| name);
        request.protocol_type == "consumer"
            && names.any(|name| self.members.values().all(|member| supported_by(member, name)))
    }

    /// The former self of a static member that joins without an id. It need not have left: members of the classic
    /// protocol do not say that they will come back.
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

    fn sync(&self, turn: &mut Turn<'_, '_>, request: &SyncGroupRequest) -> Result<Bytes, ErrorCode> {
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
        // Who has to release partitions has joined already, and will again once it has.
        if member.current.epoch < self.rejoin_epoch(turn.config)
            && member.current.state != MemberState::UnrevokedPartitions
        {
            turn.ensure(Timer::MemberJoin(id.clone()), member.wishes.rebalance_timeout);
            return Err(ErrorCode::RebalanceInProgress);
        }
        turn.stop(Timer::MemberSync(id.clone()));
        turn.start(Timer::Session(id.clone()), classic.session_timeout);
        Ok(assignment_of(&member.current.assigned, subscription, turn.topics))
    }

    fn classic_heartbeat(&self, turn: &mut Turn<'_, '_>, request: &HeartbeatRequest) -> Result<(), ErrorCode> {
        let (id, instance) = (&request.member, request.instance.as_ref());
        let (member, classic) = self.classic_member(id, instance, request.generation)?;
        turn.start(Timer::Session(id.clone()), classic.session_timeout);
        let current = &member.current;
        let can_go_on = current.epoch < self.rejoin_epoch(turn.config)
            || current.state == MemberState::UnrevokedPartitions
            || (current.state == MemberState::UnreleasedPartitions && !self.waits_for_others(id, current));
        if can_go_on {
            turn.ensure(Timer::MemberJoin(id.clone()), member.wishes.rebalance_timeout);
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// A classic member in an earlier epoch than this one is told to join again.
    fn rejoin_epoch(&self, config: &BrokerConfig) -> GroupEpoch {
        if config.version.has(Difference::AssignmentInterval) {
            self.target_epoch
        } else {
            self.epoch
        }
    }

    /// Whether something that the member is to own belongs to others still.
    fn waits_for_others(&self, id: &MemberId, current: &StoredCurrentAssignment) -> bool {
        let target = self.targets.get(id).map_or(&[][..], Vec::as_slice);
        let mut missing = target.iter().filter(|partition| !current.assigned.contains(partition));
        missing.any(|partition| self.owners.contains_key(partition))
    }

    fn leave_group(&self, turn: &mut Turn<'_, '_>, request: &LeaveGroupRequest) -> Result<(), ErrorCode> {
        let by_instance = match &request.instance {
            Some(instance) => Some(self.static_member(instance).ok_or(ErrorCode::UnknownMemberId)?),
            None => None,
        };
        let id = match (&request.member, by_instance) {
            (Some(id), Some(known)) if id != known => return Err(ErrorCode::FencedInstanceId),
            (Some(id), _) => id,
            (None, known) => known.ok_or(ErrorCode::UnknownMemberId)?,
        };
        // Administrators remove members of either protocol in this way.
        if !self.members.contains_key(id) {
            return Err(ErrorCode::UnknownMemberId);
        }
        let mut draft = Draft::new(self, turn);
        draft.fence(id, RemovalCause::Left);
        draft.finish();
        Ok(())
    }

    /// The member, if it is one that speaks the classic protocol, goes by its instance id, and is in this generation.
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
        let classic = member.wishes.classic.as_ref().ok_or(ErrorCode::UnknownMemberId)?;
        if member.current.epoch != generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        Ok((member, classic))
    }
}

/// The partitions that a subscription says its member owns, of topics that exist.
fn owned_by(subscription: &Subscription, topics: &dyn Topics) -> Vec<TopicPartition> {
    let mut owned = Vec::new();
    for (name, indexes) in &subscription.owned {
        if let Some((topic, _)) = topics.topic(name) {
            owned.extend(indexes.iter().map(|&partition| TopicPartition { topic, partition }));
        }
    }
    owned
}

/// An assignment as members of the classic protocol read it, in the version of the member's subscription.
pub(super) fn assignment_of(assigned: &[TopicPartition], subscription: &[u8], topics: &dyn Topics) -> Bytes {
    let mut by_topic: SortedMap<TopicName, Vec<PartitionIndex>> = SortedMap::new();
    for partition in assigned {
        if let Some(name) = topics.name(partition.topic) {
            by_topic.entry(name).or_default().push(partition.partition);
        }
    }
    let partitions = by_topic.into_iter().collect();
    let encoded = Assignment { partitions }.encode();
    // All versions have the same fields.
    let (version, fields) = encoded.split_at(2);
    [subscription.get(..2).unwrap_or(version), fields].concat().into()
}
