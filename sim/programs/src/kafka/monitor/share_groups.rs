//! Tracks the members of share groups from the coordinators' responses, and their state from `__share_group_state`.

use std::collections::BTreeMap;

use broker_core::protocol::{
    RecordState, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, ShareState, StateBatch,
};
use broker_core::trace::{
    Appended, Event, RemovalCause, ShareMemberChanged, ShareMemberRemoved, ShareRecordKind, ShareStateWritten,
};
use broker_core::types::{GroupEpoch, GroupId, LeaderEpoch, MemberId, NodeId, Offset, StateEpoch, TopicPartition};
use codecs::CODECS;

use super::Derived;
use super::fields::Fields;

/// The types of keys in `__share_group_state`.
const SNAPSHOT: i16 = 0;
const UPDATE: i16 = 1;
/// The type of a member's key in `__consumer_offsets`.
const SHARE_GROUP_MEMBER: i16 = 10;

#[derive(Default)]
pub(super) struct ShareGroups {
    members: BTreeMap<(GroupId, MemberId), Member>,
    /// The state epoch in the latest snapshot of each share partition.
    epochs: BTreeMap<(GroupId, TopicPartition), StateEpoch>,
}

struct Member {
    latest: ShareMemberChanged,
    is_leaving: bool,
}

impl ShareGroups {
    pub fn request(&mut self, request: &ShareGroupHeartbeatRequest) {
        if let Some(member) = self.members.get_mut(&(request.group.clone(), request.member.clone())) {
            member.is_leaving = request.member_epoch < GroupEpoch::ZERO;
        }
    }

    pub fn response(
        &mut self,
        node: NodeId,
        request: &ShareGroupHeartbeatRequest,
        response: &ShareGroupHeartbeatResponse,
        out: &mut Derived,
    ) {
        let is_unchanged = response.member_epoch == request.member_epoch && response.assignment.is_none();
        if response.member_epoch <= GroupEpoch::ZERO || is_unchanged {
            return;
        }
        let key = (request.group.clone(), request.member.clone());
        let known = self
            .members
            .remove(&key)
            .map(|member| (member.latest.topics, member.latest.assigned));
        let (topics, assigned) = known.unwrap_or_default();
        let latest = ShareMemberChanged {
            group: request.group.clone(),
            member: request.member.clone(),
            epoch: response.member_epoch,
            topics: request.subscribed_topics.clone().unwrap_or(topics),
            assigned: response.assignment.clone().unwrap_or(assigned),
        };
        out.push((node, Event::ShareMemberChanged(latest.clone())));
        self.members.insert(
            key,
            Member {
                latest,
                is_leaving: false,
            },
        );
    }

    /// Processes an append to `__consumer_offsets`, where a tombstone removes a member.
    pub fn offsets_appended(&mut self, node: NodeId, append: &Appended, out: &mut Derived) {
        let batch = append.batch.decompressed(CODECS);
        let records = batch.iter().flat_map(|batch| batch.views().map_while(Result::ok));
        let tombstones = records.filter(|record| record.value.is_none());
        for key in tombstones.filter_map(|record| member_key(Fields(record.key?))) {
            let Some(removed) = self.members.remove(&key) else {
                continue;
            };
            let cause = if removed.is_leaving {
                RemovalCause::Left
            } else {
                RemovalCause::SessionTimeout
            };
            let (group, member) = key;
            out.push((
                node,
                Event::ShareMemberRemoved(ShareMemberRemoved { group, member, cause }),
            ));
        }
    }

    /// Processes an append to `__share_group_state`. `None` if a record has an unknown format.
    pub fn state_appended(&mut self, node: NodeId, append: &Appended, out: &mut Derived) -> Option<()> {
        for record in append.batch.decompressed(CODECS).ok()?.views() {
            let record = record.ok()?;
            let mut fields = Fields(record.key?);
            let key_type = fields.i16()?;
            let group = GroupId::from(fields.string()?);
            let partition = TopicPartition::new(fields.topic_id()?, fields.i32()?);
            let key = (group.clone(), partition);
            let (kind, state) = match (key_type, record.value.map(Fields)) {
                (SNAPSHOT, Some(value)) => {
                    let state = read_state(value, None)?;
                    // A new state epoch means that the group coordinator has initialized the share partition. The
                    // record does not say so, but nothing else changes that epoch.
                    if self.epochs.insert(key, state.state_epoch) == Some(state.state_epoch) {
                        (ShareRecordKind::Snapshot, state)
                    } else {
                        (ShareRecordKind::Initialized, state)
                    }
                }
                (UPDATE, Some(value)) => {
                    let epoch = self.epochs.get(&key).copied().unwrap_or_default();
                    (ShareRecordKind::Update, read_state(value, Some(epoch))?)
                }
                (SNAPSHOT | UPDATE, None) => {
                    self.epochs.remove(&key);
                    (ShareRecordKind::Deleted, ShareState::default())
                }
                _ => return None,
            };
            let event = ShareStateWritten {
                group,
                partition,
                at: (append.partition, record.offset),
                coordinator_epoch: append.batch.leader_epoch(),
                kind,
                state,
            };
            out.push((node, Event::ShareStateWritten(event.into())));
        }
        Some(())
    }
}

fn member_key(mut key: Fields<'_>) -> Option<(GroupId, MemberId)> {
    key.i16().filter(|key_type| *key_type == SHARE_GROUP_MEMBER)?;
    Some((key.string()?.into(), key.string()?.into()))
}

/// Reads a snapshot record, or an update record if `updated` gives the state epoch of its snapshot.
fn read_state(mut value: Fields<'_>, updated: Option<StateEpoch>) -> Option<ShareState> {
    value.i16().filter(|version| *version == 0)?;
    let _snapshot_epoch = value.i32()?;
    let state_epoch = updated.or_else(|| value.i32().map(StateEpoch))?;
    let leader_epoch = LeaderEpoch(value.i32()?);
    let start_offset = Offset(value.i64()?);
    if updated.is_none() {
        let _timestamps = value.take(16)?;
    }
    let batches = (1..value.varint()?)
        .map(|_| read_batch(&mut value))
        .collect::<Option<_>>()?;
    let complete = value.tagged()?.remove(&0);
    Some(ShareState {
        state_epoch,
        leader_epoch,
        start_offset: (start_offset >= Offset::ZERO).then_some(start_offset),
        delivery_complete_count: complete.and_then(|mut count| count.i32()?.try_into().ok()),
        batches,
    })
}

fn read_batch(value: &mut Fields<'_>) -> Option<StateBatch> {
    let batch = StateBatch {
        first_offset: Offset(value.i64()?),
        last_offset: Offset(value.i64()?),
        state: *RecordState::ALL.get(usize::try_from(value.i8()?).ok()?)?,
        delivery_count: value.i16()?.try_into().ok()?,
    };
    value.tagged()?;
    Some(batch)
}
