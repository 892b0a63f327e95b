//! The groups of one partition of the offsets topic.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::classic::ClassicGroup;
use super::consumer::{self, ConsumerGroup};
use super::step::{Decision, Step, Timers};
use super::{GroupRecord, Topics};
use crate::config::{BrokerConfig, Quirks};
use crate::machine::{Context, Instant, ReplyTo};
use crate::protocol::{
    ConsumerGroupHeartbeatRequest, ErrorCode, GroupDescription, OffsetCommitRequest, OffsetFetchRequest, Request,
    Response,
};
use crate::trace::{self, Branch, Event, GroupState};
use crate::types::{ClientId, GroupEpoch, GroupId, MemberId, Timestamp, TopicName, TopicPartition};

/// All classic and consumer groups of one partition of the offsets topic. Durable state changes only through
/// [`Groups::replay`]. Sessions, timers and parked requests exist only in memory.
///
/// Load the log with [`Groups::replay`], then call [`Groups::loaded`]. After that, append and replay the records of
/// each [`Decision`] before the next call, or call [`Groups::append_failed`].
///
/// An empty group switches protocol on the first request of the other protocol. A non-empty group may switch too
/// (`group.consumer.migration.policy`), and has members of both protocols during the migration.
pub struct Groups {
    config: BrokerConfig,
    quirks: Quirks,
    groups: BTreeMap<GroupId, Group>,
    timers: Timers,
    loaded: bool,
}

enum Group {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
}

impl Groups {
    pub fn new(config: &BrokerConfig, quirks: Quirks) -> Groups {
        Groups {
            config: config.clone(),
            quirks,
            groups: BTreeMap::new(),
            timers: Timers::default(),
            loaded: false,
        }
    }

    /// Applies a record of the log. Records of offsets and share groups are ignored.
    pub fn replay(&mut self, record: &GroupRecord) {
        match record {
            GroupRecord::OffsetCommit { .. } | GroupRecord::Share { .. } => {}
            GroupRecord::ClassicGroup {
                group,
                value: Some(value),
            } => match self.groups.get_mut(group) {
                Some(Group::Classic(classic)) if self.loaded => classic.replay(value),
                _ => {
                    self.groups
                        .insert(group.clone(), Group::Classic(ClassicGroup::load(value)));
                }
            },
            GroupRecord::ClassicGroup { group, value: None } => {
                if let Some(Group::Classic(_)) = self.groups.get(group) {
                    self.groups.remove(group);
                }
            }
            GroupRecord::ConsumerGroup { group, value: None } => {
                if let Some(Group::Consumer(_)) = self.groups.get(group) {
                    self.groups.remove(group);
                }
            }
            record => match self.groups.get_mut(record.group()) {
                Some(Group::Consumer(consumer)) => consumer.replay(record),
                // A tombstone for a group that is already gone or has switched protocol.
                _ if *record == record.tombstone() => {}
                _ => {
                    let mut consumer = ConsumerGroup::initial(self.config.version);
                    consumer.replay(record);
                    self.groups.insert(record.group().clone(), Group::Consumer(consumer));
                }
            },
        }
    }

    /// The records that would recreate these groups.
    pub(super) fn to_records(&self) -> impl Iterator<Item = GroupRecord> {
        self.groups.iter().flat_map(|(id, group)| match group {
            Group::Classic(group) => [group.to_record(id)].into(),
            Group::Consumer(group) => group.to_records(id),
        })
    }

    /// Ends loading, and gives every member a fresh session.
    pub fn loaded(&mut self, now: Instant) {
        self.loaded_with(&NoTopics, now);
    }

    /// Like [`Groups::loaded`], but takes the groups' session timeouts from their configs in `topics`.
    pub(super) fn loaded_with(&mut self, topics: &dyn Topics, now: Instant) {
        self.loaded = true;
        for (id, group) in &self.groups {
            match group {
                Group::Classic(group) => group.start_sessions(id, &mut self.timers, now),
                Group::Consumer(group) => {
                    let timeout = topics.group_config(id).session_timeout(&self.config);
                    group.start_sessions(id, timeout, &mut self.timers, now);
                }
            }
        }
    }

    /// Handles a JoinGroup, SyncGroup, Heartbeat, LeaveGroup or ConsumerGroupHeartbeat. A request may be parked, and
    /// then gets its response from a later decision.
    pub fn on_request(
        &mut self,
        ctx: &mut Context<'_>,
        topics: &dyn Topics,
        reply_to: ReplyTo,
        client: Option<&ClientId>,
        request: Request,
    ) -> Decision {
        let (group, new_member) = match &request {
            Request::JoinGroup(request) => (request.group.clone(), request.member.is_none()),
            Request::SyncGroup(request) => (request.group.clone(), false),
            Request::Heartbeat(request) => (request.group.clone(), false),
            Request::LeaveGroup(request) => (request.group.clone(), false),
            Request::ConsumerGroupHeartbeat(request) => {
                return self.on_consumer_heartbeat(ctx, topics, reply_to, request);
            }
            _ => return Decision::default(),
        };
        let refuse = |error| Decision {
            replies: [(reply_to, request.error_response(error))].into(),
            ..Decision::default()
        };
        if group.0.is_empty() {
            return refuse(ErrorCode::InvalidGroupId);
        }
        let mut former = Decision::default();
        match self.groups.get(&group) {
            Some(Group::Classic(_)) => {}
            Some(Group::Consumer(consumer)) if consumer.is_empty() && new_member => {
                self.delete(&group, &mut former);
                let classic = ClassicGroup::new(GroupEpoch::ZERO);
                self.groups.insert(group.clone(), Group::Classic(classic));
            }
            Some(Group::Consumer(consumer)) if !consumer.is_empty() => {
                return self.step(ctx, topics, group, client, |group, step| {
                    if let Group::Consumer(consumer) = group {
                        consumer.on_classic_request(step, reply_to, &request);
                    }
                });
            }
            None if new_member => {
                self.groups
                    .insert(group.clone(), Group::Classic(ClassicGroup::new(GroupEpoch::ZERO)));
            }
            _ => return refuse(ErrorCode::UnknownMemberId),
        }
        let mut decision = self.step(ctx, topics, group, client, |group, step| {
            if let Group::Classic(classic) = group {
                classic.on_request(step, reply_to, request);
            }
        });
        decision.records.splice(0..0, former.records);
        decision.events.splice(0..0, former.events);
        decision
    }

    fn on_consumer_heartbeat(
        &mut self,
        ctx: &mut Context<'_>,
        topics: &dyn Topics,
        to: ReplyTo,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Decision {
        let Groups {
            config,
            quirks,
            groups,
            timers,
            ..
        } = self;
        let (new, mut change_over) = (ConsumerGroup::initial(config.version), Vec::new());
        let (mut events, mut upgrades) = (Vec::new(), false);
        let converted;
        let group = match groups.get(&request.group) {
            Some(Group::Consumer(group)) => group,
            Some(Group::Classic(classic)) if classic.is_empty() && request.member_epoch == GroupEpoch::ZERO => {
                change_over.push(GroupRecord::classic_tombstone(&request.group));
                events.push(ended(&request.group, classic.generation()));
                &new
            }
            Some(Group::Classic(classic)) => {
                let may = request.member_epoch == GroupEpoch::ZERO && classic.may_upgrade(config);
                let upgraded = may.then(|| ConsumerGroup::upgraded(&request.group, classic, topics).ok());
                let Some((group, records, stated)) = upgraded.flatten() else {
                    return refused_heartbeat(config, to, request, ErrorCode::GroupIdNotFound);
                };
                change_over.push(GroupRecord::classic_tombstone(&request.group));
                change_over.extend(records);
                (events, upgrades, converted) = (stated, true, group);
                &converted
            }
            None if request.member_epoch == GroupEpoch::ZERO => &new,
            None => return refused_heartbeat(config, to, request, ErrorCode::GroupIdNotFound),
        };
        let mut step = Step {
            ctx,
            topics,
            config,
            quirks: *quirks,
            timers,
            group: request.group.clone(),
            // In the consumer protocol, members generate their own ids, so the client id is not needed.
            client: None,
            decision: Decision::default(),
        };
        group.heartbeat(&mut step, to, request);
        let mut decision = step.decision;
        // A heartbeat that was refused changes nothing.
        if decision.records.is_empty() {
            return decision;
        }
        decision.records.splice(0..0, change_over);
        decision.events.splice(0..0, events);
        if upgrades {
            ctx.out.reached(Branch::GroupUpgraded);
            let timeout = topics.group_config(&request.group).session_timeout(config);
            group.restart_sessions(&request.group, timeout, timers, ctx.now);
            if let Some(Group::Classic(classic)) = groups.get_mut(&request.group) {
                decision.replies.extend(classic.abandon(ErrorCode::RebalanceInProgress));
            }
        }
        decision
    }

    /// Fires the next timer that is due. Call repeatedly until [`Groups::deadline`] is in the future.
    pub fn on_wake(&mut self, ctx: &mut Context<'_>, topics: &dyn Topics) -> Decision {
        let Some((group, timer)) = self.timers.expire(ctx.now) else {
            return Decision::default();
        };
        self.step(ctx, topics, group, None, |group, step| match group {
            Group::Classic(group) => group.on_timer(step, timer),
            Group::Consumer(group) => group.on_timer(step, timer),
        })
    }

    /// When the next timer is due.
    pub fn deadline(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// Called when topics are created, deleted or expanded. Nothing needs doing: the leader of a classic group watches
    /// its topics itself, and a consumer group checks its topics on every heartbeat.
    pub fn topics_changed(&mut self, _ctx: &mut Context<'_>, _topics: &dyn Topics) -> Decision {
        Decision::default()
    }

    /// Called when the records of a decision about `group` could not be appended. They were not replayed, and the
    /// responses were sent as errors. Undoes or repairs the decision's in-memory changes.
    pub fn append_failed(&mut self, ctx: &mut Context<'_>, group: &GroupId) -> Decision {
        ctx.out.reached(Branch::GroupAppendFailed);
        self.step(ctx, &NoTopics, group.clone(), None, |group, step| match group {
            Group::Classic(group) => group.append_failed(step),
            Group::Consumer(group) => group.append_failed(step),
        })
    }

    /// Checks that the sender of an OffsetCommit may commit for the group.
    pub fn validate_commit(&self, request: &OffsetCommitRequest) -> Result<(), ErrorCode> {
        match self.groups.get(&request.group) {
            None if request.generation_id_or_member_epoch < GroupEpoch::ZERO => Ok(()),
            None => Err(ErrorCode::GroupIdNotFound),
            Some(Group::Classic(group)) => group.validate_commit(request, self.quirks.relaxed_commit_check),
            Some(Group::Consumer(group)) => {
                group.validate_commit(request, self.config.version, self.quirks.relaxed_commit_check)
            }
        }
    }

    /// Checks that a transaction may commit offsets for this member. A producer that names no member, as all did before
    /// KIP-447, is not checked.
    pub(super) fn validate_transactional_commit(&self, request: &OffsetCommitRequest) -> Result<(), ErrorCode> {
        let is_anonymous = request.member.is_none() && request.instance.is_none();
        if is_anonymous && request.generation_id_or_member_epoch < GroupEpoch::ZERO {
            return Ok(());
        }
        match self.validate_commit(request) {
            // A classic member that waits for its assignment already has the new generation, so accept its commit.
            Err(ErrorCode::RebalanceInProgress) => Ok(()),
            outcome => outcome,
        }
    }

    /// Renews the member's session: in the classic protocol, a commit counts as a heartbeat.
    pub fn committed(&mut self, now: Instant, request: &OffsetCommitRequest) {
        if let (Some(Group::Classic(group)), Some(member)) = (self.groups.get(&request.group), &request.member) {
            group.committed(&request.group, &mut self.timers, now, member);
        }
    }

    /// Checks that the sender of an OffsetFetch may read the group's offsets.
    pub fn validate_fetch(&self, request: &OffsetFetchRequest) -> Result<(), ErrorCode> {
        match self.groups.get(&request.group) {
            Some(Group::Consumer(group)) => group.validate_fetch(request),
            _ => Ok(()),
        }
    }

    /// The time from which retention counts for the offset of `group` in `partition`, or `None` while the group uses
    /// it. `committed` is the commit timestamp.
    pub fn unused_since(
        &self,
        topics: &dyn Topics,
        group: &GroupId,
        partition: TopicPartition,
        committed: Timestamp,
    ) -> Option<Timestamp> {
        // Look up deleted topics too: their offsets do not expire while a member still subscribes to the name.
        let topic = topics
            .name(partition.topic)
            .or_else(|| topics.deleted_name(partition.topic));
        match self.groups.get(group) {
            None => Some(committed),
            Some(Group::Classic(group)) => group.unused_since(topic.as_ref(), committed),
            Some(Group::Consumer(group)) => group.unused_since(topic.as_ref(), committed),
        }
    }

    /// Deletes the groups that have no members and, according to `has_positions`, no offsets (Kafka's
    /// `GroupMetadataManager.maybeDeleteGroup`).
    pub fn delete_unused(&self, has_positions: impl Fn(&GroupId) -> bool) -> Decision {
        let mut decision = Decision::default();
        for (id, group) in self.groups.iter().filter(|(id, _)| !has_positions(id)) {
            let is_unused = match group {
                Group::Classic(group) => group.is_empty() && !group.has_pending_members(),
                Group::Consumer(group) => group.is_empty(),
            };
            if is_unused {
                self.delete(id, &mut decision);
            }
        }
        decision
    }

    /// Adds the tombstones of an empty group to `decision`.
    pub(super) fn delete(&self, id: &GroupId, decision: &mut Decision) {
        let epoch = match self.groups.get(id) {
            None => return,
            Some(Group::Classic(group)) => {
                decision.records.push(GroupRecord::classic_tombstone(id));
                group.generation()
            }
            Some(Group::Consumer(group)) => {
                decision.records.extend(group.tombstones(id));
                group.epoch()
            }
        };
        decision.events.push(ended(id, epoch));
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &GroupId> {
        self.groups.keys()
    }

    pub(super) fn describe(&self, id: &GroupId) -> Option<GroupDescription> {
        Some(match self.groups.get(id)? {
            Group::Classic(group) => group.describe(id),
            Group::Consumer(group) => group.describe(id, self.config.version),
        })
    }

    pub(super) fn has_member(&self, id: &GroupId, member: &MemberId) -> bool {
        self.groups.get(id).is_some_and(|group| match group {
            Group::Classic(group) => group.contains(member),
            Group::Consumer(group) => group.contains(member),
        })
    }

    /// Whether a member of the group subscribes to `topic`.
    pub(super) fn subscribes_to(&self, id: &GroupId, topic: &TopicName) -> bool {
        self.groups.get(id).is_some_and(|group| match group {
            Group::Classic(group) => group.subscribes_to(topic),
            Group::Consumer(group) => group.subscribes_to(topic),
        })
    }

    /// Gives up the groups when leadership is lost. Returns a NOT_COORDINATOR response for each parked request.
    pub fn abandon(self) -> Vec<(ReplyTo, Response)> {
        let parked = |group| match group {
            Group::Classic(mut group) => group.abandon(ErrorCode::NotCoordinator),
            Group::Consumer(_) => Vec::new(),
        };
        self.groups.into_values().flat_map(parked).collect()
    }

    fn step(
        &mut self,
        ctx: &mut Context<'_>,
        topics: &dyn Topics,
        id: GroupId,
        client: Option<&ClientId>,
        act: impl FnOnce(&mut Group, &mut Step<'_, '_>),
    ) -> Decision {
        let Some(group) = self.groups.get_mut(&id) else {
            return Decision::default();
        };
        let mut step = Step {
            ctx,
            topics,
            config: &self.config,
            quirks: self.quirks,
            timers: &mut self.timers,
            group: id.clone(),
            client,
            decision: Decision::default(),
        };
        act(group, &mut step);
        let decision = step.decision;
        if matches!(group, Group::Classic(group) if group.is_blank()) {
            self.groups.remove(&id);
        }
        decision
    }
}

/// Empty topic metadata, for decisions that compute no assignment.
struct NoTopics;

impl Topics for NoTopics {
    fn topic(&self, _name: &crate::types::TopicName) -> Option<(crate::types::TopicId, u32)> {
        None
    }

    fn name(&self, _id: crate::types::TopicId) -> Option<crate::types::TopicName> {
        None
    }

    fn matching(&self, _pattern: &crate::topic_pattern::TopicPattern) -> Vec<crate::types::TopicName> {
        Vec::new()
    }
}

fn ended(group: &GroupId, epoch: GroupEpoch) -> Event {
    Event::GroupChanged(trace::GroupChanged {
        group: group.clone(),
        state: GroupState::Dead,
        epoch,
        members: 0,
    })
}

fn refused_heartbeat(
    config: &BrokerConfig,
    to: ReplyTo,
    request: &ConsumerGroupHeartbeatRequest,
    error: ErrorCode,
) -> Decision {
    let response = Response::ConsumerGroupHeartbeat(consumer::refused(config, request, error));
    Decision {
        replies: [(to, response)].into(),
        ..Decision::default()
    }
}
