//! Tracks the members of consumer groups and their commit requests, from the coordinators' responses and
//! `__consumer_offsets`.

use std::collections::BTreeMap;

use broker_core::protocol::{ErrorCode, OffsetAndMetadata, Request, Response};
use broker_core::trace::{self, Appended, Event, GroupState, RemovalCause};
use broker_core::types::{GroupEpoch, GroupId, MemberId, NodeId, Offset, ProducerId, TopicPartition};
use codecs::CODECS;

use super::Derived;
use super::commits::Commits;
use super::fields::Fields;
use super::metadata::Metadata;

/// The types of keys in `__consumer_offsets`.
const OFFSET_COMMIT: i16 = 1;
const CLASSIC_GROUP: i16 = 2;
const CONSUMER_GROUP_MEMBER: i16 = 5;

#[derive(Default)]
pub(super) struct Groups {
    groups: BTreeMap<GroupId, Group>,
    pub commits: Commits,
}

#[derive(Default)]
struct Group {
    /// The members, each mapped to whether it has asked to leave.
    members: BTreeMap<MemberId, bool>,
    state: Option<GroupState>,
    epoch: GroupEpoch,
    /// The position in `__consumer_offsets` of the group's latest offset record.
    last_write: Option<(TopicPartition, Offset)>,
    /// The offsets in each producer's open transaction.
    pending: BTreeMap<ProducerId, Vec<(TopicPartition, Offset)>>,
}

/// A group, together with the node that coordinates it and the output for its events.
struct Coordinated<'a> {
    id: &'a GroupId,
    group: &'a mut Group,
    node: NodeId,
    out: &'a mut Derived,
}

impl Groups {
    fn at<'a>(&'a mut self, node: NodeId, id: &'a GroupId, out: &'a mut Derived) -> Coordinated<'a> {
        let group = self.groups.entry(id.clone()).or_default();
        Coordinated { id, group, node, out }
    }

    pub fn request(&mut self, node: NodeId, request: &Request, out: &mut Derived) {
        match request {
            Request::JoinGroup(join) if join.member.is_some() || join.instance.is_some() => {
                self.at(node, &join.group, out)
                    .set_state(GroupState::PreparingRebalance, GroupEpoch::ZERO);
            }
            Request::OffsetCommit(commit) => self.commits.requested(commit),
            Request::LeaveGroup(leave) => self.at(node, &leave.group, out).mark_leaving(leave.member.as_ref()),
            Request::ConsumerGroupHeartbeat(heartbeat) if heartbeat.member_epoch < GroupEpoch::ZERO => {
                self.at(node, &heartbeat.group, out)
                    .mark_leaving(Some(&heartbeat.member));
            }
            _ => {}
        }
    }

    pub fn response(&mut self, node: NodeId, request: &Request, response: &Response, out: &mut Derived) {
        match (request, response) {
            (Request::JoinGroup(join), Response::JoinGroup(joined)) if joined.error.is_ok() => {
                let mut group = self.at(node, &join.group, out);
                // Only the group leader's response lists the members.
                let is_gone = |id: &&MemberId| {
                    !joined.members.is_empty() && joined.members.iter().all(|listed| listed.member != **id)
                };
                for member in Vec::from_iter(group.group.members.keys().filter(is_gone).cloned()) {
                    group.remove(&member);
                }
                joined
                    .member
                    .iter()
                    .for_each(|member| group.add(member, joined.generation));
            }
            (Request::SyncGroup(sync), Response::SyncGroup(synced)) if synced.error.is_ok() => {
                self.at(node, &sync.group, out)
                    .set_state(GroupState::Stable, sync.generation);
            }
            (Request::Heartbeat(heartbeat), Response::Heartbeat(body)) if body.error == ErrorCode::UnknownMemberId => {
                self.at(node, &heartbeat.group, out).remove(&heartbeat.member);
            }
            (Request::ConsumerGroupHeartbeat(heartbeat), Response::ConsumerGroupHeartbeat(body))
                if body.member_epoch > GroupEpoch::ZERO =>
            {
                let mut group = self.at(node, &heartbeat.group, out);
                group.add(&heartbeat.member, body.member_epoch);
                if body.member_epoch > group.group.epoch {
                    group.set_state(GroupState::Reconciling, body.member_epoch);
                    group.set_state(GroupState::Stable, body.member_epoch);
                }
            }
            (Request::OffsetCommit(commit), Response::OffsetCommit(body)) => {
                let Some(at) = self.groups.get(&commit.group).and_then(|group| group.last_write) else {
                    return;
                };
                for (partition, position) in &commit.partitions {
                    let event = trace::OffsetCommitted {
                        group: commit.group.clone(),
                        member: commit.member.clone(),
                        epoch: commit.generation_id_or_member_epoch,
                        partition: *partition,
                        offset: position.offset,
                        at,
                    };
                    if body.partitions.contains(&(*partition, ErrorCode::None)) {
                        self.commits.acknowledged(node, event, out);
                    } else {
                        self.commits.failed(node, &event);
                    }
                }
            }
            (Request::TxnOffsetCommit(commit), Response::TxnOffsetCommit(body)) => {
                let group = self.groups.entry(commit.group.clone()).or_default();
                let pending = group.pending.entry(commit.producer_id).or_default();
                pending.extend(accepted(&commit.partitions, &body.partitions));
            }
            _ => {}
        }
    }

    /// Processes a batch that a coordinator has appended to `__consumer_offsets`.
    pub fn appended(&mut self, node: NodeId, append: &Appended, metadata: &Metadata, out: &mut Derived) {
        if let Some(marker) = append.batch.end_txn_marker() {
            return self.end_transaction(node, append, marker.committed, out);
        }
        let Ok(batch) = append.batch.decompressed(CODECS) else {
            return;
        };
        let mut removed: Vec<(GroupId, MemberId)> = Vec::new();
        for record in batch.views().map_while(Result::ok) {
            let mut key = Fields(record.key.unwrap_or_default());
            let Some((key_type, id)) = key.i16().zip(key.string().map(GroupId::from)) else {
                continue;
            };
            match (key_type, record.value) {
                (OFFSET_COMMIT, value) => {
                    let at = (append.partition, record.offset);
                    self.groups.entry(id.clone()).or_default().last_write = Some(at);
                    if !batch.is_transactional()
                        && let Some((partition, offset)) = value.and_then(|value| committed(key, value, metadata))
                    {
                        self.commits
                            .appended((node, &append.batch), (id, partition, offset), at);
                    }
                }
                (CONSUMER_GROUP_MEMBER, None) => removed.extend(key.string().map(|member| (id, member.into()))),
                // A downgrade to the classic protocol deletes every member's record, and stores the remaining members
                // in the classic format.
                (CLASSIC_GROUP, Some(value)) => {
                    let stays = |member: &[u8]| value.windows(member.len().max(1)).any(|window| window == member);
                    removed.retain(|(group, member)| *group != id || !stays(member.0.as_bytes()));
                }
                _ => {}
            }
        }
        for (id, member) in removed {
            self.at(node, &id, out).remove(&member);
        }
    }

    fn end_transaction(&mut self, node: NodeId, marker: &Appended, is_commit: bool, out: &mut Derived) {
        let producer_id = marker.batch.producer_id();
        for (id, group) in &mut self.groups {
            let Some(at) = group.last_write.filter(|(partition, _)| *partition == marker.partition) else {
                continue;
            };
            for (partition, offset) in group
                .pending
                .remove(&producer_id)
                .filter(|_| is_commit)
                .unwrap_or_default()
            {
                let event = trace::TxnOffsetApplied {
                    group: id.clone(),
                    partition,
                    offset,
                    producer_id,
                    at,
                };
                out.push((node, Event::TxnOffsetApplied(event)));
            }
        }
    }
}

/// Parses the partition and the offset from an offset commit record. `key` is the part of the key after the group id.
fn committed(mut key: Fields<'_>, value: &[u8], metadata: &Metadata) -> Option<(TopicPartition, Offset)> {
    let topic = metadata.topic(key.string()?)?;
    let partition = TopicPartition::new(topic, key.i32()?);
    let mut value = Fields(value);
    let _version = value.i16()?;
    Some((partition, Offset(value.i64()?)))
}

fn accepted(
    offsets: &[(TopicPartition, OffsetAndMetadata)],
    results: &[(TopicPartition, ErrorCode)],
) -> impl Iterator<Item = (TopicPartition, Offset)> {
    let accepted = offsets
        .iter()
        .filter(|(partition, _)| results.contains(&(*partition, ErrorCode::None)));
    accepted.map(|(partition, position)| (*partition, position.offset))
}

impl Coordinated<'_> {
    fn set_state(&mut self, state: GroupState, epoch: GroupEpoch) {
        self.group.epoch = self.group.epoch.max(epoch);
        if self.group.state.replace(state) != Some(state) {
            let members = self.group.members.len() as u32;
            let event = trace::GroupChanged {
                group: self.id.clone(),
                state,
                epoch: self.group.epoch,
                members,
            };
            self.out.push((self.node, Event::GroupChanged(event)));
        }
    }

    fn add(&mut self, member: &MemberId, epoch: GroupEpoch) {
        if self.group.members.contains_key(member) {
            return;
        }
        self.group.members.insert(member.clone(), false);
        let event = trace::MemberChanged {
            group: self.id.clone(),
            member: member.clone(),
            instance: None,
            epoch,
            assigned: Vec::new(),
            revoking: Vec::new(),
        };
        self.out.push((self.node, Event::MemberChanged(event)));
    }

    fn mark_leaving(&mut self, member: Option<&MemberId>) {
        if let Some(is_leaving) = member.and_then(|member| self.group.members.get_mut(member)) {
            *is_leaving = true;
        }
    }

    fn remove(&mut self, member: &MemberId) {
        let Some(has_left) = self.group.members.remove(member) else {
            return;
        };
        // Kafka does not record which timeout expired, so assume the session timeout.
        let cause = if has_left {
            RemovalCause::Left
        } else {
            RemovalCause::SessionTimeout
        };
        let event = trace::MemberRemoved {
            group: self.id.clone(),
            member: member.clone(),
            cause,
        };
        self.out.push((self.node, Event::MemberRemoved(event)));
    }
}
