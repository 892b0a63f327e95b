//! The records of `__consumer_offsets` in Kafka's schemas, for clients that consume the topic.
//!
//! The log holds the core's encoding, which names topics by id. A fetch translates it record by record, so offsets,
//! timestamps and transactions stay as they are. A key begins with its record type, and a value with its version.

mod writer;

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::Difference;
use broker_core::group::{
    GroupRecord, MemberState, ShareGroupRecord, StoredClassicGroup, StoredConsumerMember, StoredCurrentAssignment,
    StoredSharePartitions,
};
use broker_core::protocol::{FetchPartitionResponse, OffsetAndMetadata, Record, RecordBatch};
use broker_core::types::{GroupId, Timestamp, TopicId, TopicName, TopicPartition};

use self::writer::Writer;
use super::convert::by_topic;
use crate::plan::Context;

/// Kafka's record types.
const OFFSET_COMMIT: i16 = 1;
const GROUP_METADATA: i16 = 2;
const CONSUMER_GROUP_METADATA: i16 = 3;
const MEMBER_METADATA: i16 = 5;
const TARGET_ASSIGNMENT_METADATA: i16 = 6;
const TARGET_ASSIGNMENT_MEMBER: i16 = 7;
const CURRENT_MEMBER_ASSIGNMENT: i16 = 8;
const SHARE_MEMBER_METADATA: i16 = 10;
const SHARE_GROUP_METADATA: i16 = 11;
const SHARE_TARGET_ASSIGNMENT_METADATA: i16 = 12;
const SHARE_TARGET_ASSIGNMENT_MEMBER: i16 = 13;
const SHARE_CURRENT_MEMBER_ASSIGNMENT: i16 = 14;
const SHARE_STATE_PARTITION_METADATA: i16 = 15;
const REGULAR_EXPRESSION: i16 = 16;

/// Translates batches fetched from the offsets topic to Kafka's format. Control batches and corrupt batches are left
/// unchanged.
pub(super) fn translate(cx: Context<'_>, partitions: &mut [FetchPartitionResponse]) {
    let topic = cx.catalog.id(TopicName::CONSUMER_OFFSETS);
    let reads = partitions.iter_mut().filter(|read| Some(read.partition.topic) == topic);
    for batch in reads.flat_map(|read| &mut read.records) {
        if !batch.is_control()
            && batch.is_intact()
            && let Some(records) = records(cx, batch)
        {
            *batch = batch.rewritten(&records);
        }
    }
}

fn records(cx: Context<'_>, batch: &RecordBatch) -> Option<Vec<Record>> {
    let (mut records, mut stored_keys) = (Vec::new(), BTreeMap::new());
    for record in batch.records() {
        let record = record.ok()?;
        let stored_key = record.key.clone()?;
        let (key, value) = encode(cx, GroupRecord::decode(&stored_key, record.value.as_deref()).ok()?);
        let (key, value) = (Some(key.finish()), value.map(Writer::finish));
        // An offset that a recreated topic inherits is written under the new id and deleted under the old one. Both have
        // the same key in Kafka's format, so that tombstone is left out.
        if value.is_some() {
            stored_keys.insert(key.clone(), stored_key);
        } else if stored_keys.get(&key).is_some_and(|written| *written != stored_key) {
            continue;
        }
        records.push(Record { key, value, ..record });
    }
    Some(records)
}

/// Encodes a record's key and value. The value is `None` for a tombstone.
fn encode(cx: Context<'_>, record: GroupRecord) -> (Writer, Option<Writer>) {
    let key = |record_type, group: GroupId| Writer::fixed().int16(record_type).string(group);
    match record {
        GroupRecord::OffsetCommit {
            group,
            partition,
            value,
        } => (
            key(OFFSET_COMMIT, group)
                .string(cx.topic_name(partition.topic).as_str())
                .int32(partition.partition.0),
            value.map(|(committed, at)| offset_commit(cx, committed, at)),
        ),
        GroupRecord::ClassicGroup { group, value } => (key(GROUP_METADATA, group), value.map(classic_group)),
        GroupRecord::ConsumerGroup { group, value } => (
            key(CONSUMER_GROUP_METADATA, group),
            value.map(|group| flexible(0).int32(group.epoch.0).untagged()),
        ),
        GroupRecord::ConsumerMember { group, member, value } => {
            (key(MEMBER_METADATA, group).string(member), value.map(consumer_member))
        }
        GroupRecord::TargetAssignmentEpoch { group, value } => (
            key(TARGET_ASSIGNMENT_METADATA, group),
            value.map(|epoch| flexible(0).int32(epoch.0).untagged()),
        ),
        GroupRecord::TargetAssignment { group, member, value } => (
            key(TARGET_ASSIGNMENT_MEMBER, group).string(member),
            value.map(|target| partitions(flexible(0), &target).untagged()),
        ),
        GroupRecord::CurrentAssignment { group, member, value } => (
            key(CURRENT_MEMBER_ASSIGNMENT, group).string(member),
            value.as_ref().map(current_assignment),
        ),
        GroupRecord::Share { group, record } => encode_share(cx, &group, record),
        GroupRecord::ResolvedPattern { group, pattern, value } => (
            key(REGULAR_EXPRESSION, group).string(pattern),
            value.map(|resolved| {
                let value = flexible(0).array(resolved.topics, Writer::string);
                value.int64(resolved.created as i64).int64(resolved.at.0).untagged()
            }),
        ),
    }
}

fn encode_share(cx: Context<'_>, group: &GroupId, record: ShareGroupRecord) -> (Writer, Option<Writer>) {
    let key = |record_type| Writer::fixed().int16(record_type).string(group);
    match record {
        // Write 0 for Kafka's hash of the topic metadata. The core stores the topics themselves instead.
        ShareGroupRecord::Epoch(value) => (
            key(SHARE_GROUP_METADATA),
            value.map(|(epoch, _)| flexible(0).int32(epoch.0).int64(0).untagged()),
        ),
        ShareGroupRecord::Member(id, value) => (
            key(SHARE_MEMBER_METADATA).string(id),
            value.map(|member| {
                let client = member.client.unwrap_or("".into());
                let value = flexible(0).nullable(member.rack).string(client).string("");
                value.array(Vec::from_iter(member.topics), Writer::string).untagged()
            }),
        ),
        ShareGroupRecord::TargetEpoch(value) => (
            key(SHARE_TARGET_ASSIGNMENT_METADATA),
            value.map(|(epoch, at)| match at {
                Some(at) => flexible(0).int32(epoch.0).tagged(0, &Writer::flexible().int64(at.0)),
                None => flexible(0).int32(epoch.0).untagged(),
            }),
        ),
        ShareGroupRecord::Target(id, value) => (
            key(SHARE_TARGET_ASSIGNMENT_MEMBER).string(id),
            value.map(|target| partitions(flexible(0), &target).untagged()),
        ),
        ShareGroupRecord::Assignment(id, value) => (
            key(SHARE_CURRENT_MEMBER_ASSIGNMENT).string(id),
            value.map(|current| {
                let value = flexible(0).int32(current.epoch.0).int32(current.previous_epoch.0);
                partitions(value.int8(MemberState::Stable as i8), &current.partitions).untagged()
            }),
        ),
        ShareGroupRecord::Partitions(value) => (
            key(SHARE_STATE_PARTITION_METADATA),
            value.map(|stored| share_partitions(cx, stored)),
        ),
    }
}

fn share_partitions(cx: Context<'_>, stored: StoredSharePartitions) -> Writer {
    let topic = |value: Writer, id: TopicId| value.uuid(id.0).string(cx.topic_name(id).as_str());
    let list = |value: Writer, partitions: BTreeSet<TopicPartition>| {
        let topics = by_topic(partitions.into_iter().map(|id| (id, id.partition.0)));
        value.array(topics, |value, (id, indexes)| {
            topic(value, id).array(indexes, Writer::int32).untagged()
        })
    };
    let value = list(list(flexible(0), stored.initializing), stored.initialized);
    value
        .array(Vec::from_iter(stored.deleting), |value, id| topic(value, id).untagged())
        .untagged()
}

fn flexible(version: i16) -> Writer {
    Writer::flexible().int16(version)
}

/// Encodes the value of an offset commit. Like Kafka 4.1, omits the schema's tagged field for the topic id.
fn offset_commit(cx: Context<'_>, committed: OffsetAndMetadata, at: Timestamp) -> Writer {
    let fields = |value: Writer| {
        value
            .int64(committed.offset.0)
            .int32(committed.leader_epoch.map_or(-1, |epoch| epoch.0))
            .string(committed.metadata)
            .int64(at.0)
    };
    if cx.config.version.has(Difference::NewGroupCoordinator) {
        fields(flexible(4)).untagged()
    } else {
        fields(Writer::fixed().int16(3))
    }
}

fn classic_group(group: StoredClassicGroup) -> Writer {
    Writer::fixed()
        .int16(3)
        .string(group.protocol_type)
        .int32(group.generation.0)
        .nullable(group.protocol)
        .nullable(group.leader)
        .int64(group.since.0)
        .array(group.members, |value, member| {
            client(value.string(member.member).nullable(member.instance))
                .millis(member.rebalance_timeout)
                .millis(member.session_timeout)
                .bytes(&member.subscription)
                .bytes(&member.assignment)
        })
}

fn consumer_member(member: StoredConsumerMember) -> Writer {
    // A nullable struct starts with a byte that says whether it is present.
    let mut classic = Writer::flexible().int8(member.classic.is_some().into());
    if let Some(stored) = member.classic {
        classic = classic
            .millis(stored.session_timeout)
            .array(stored.protocols, |value, (name, metadata)| {
                value.string(name).bytes(&metadata).untagged()
            })
            .untagged();
    }
    let rack: Option<&str> = None;
    client(flexible(0).nullable(member.instance).nullable(rack))
        .array(member.subscribed_topics, Writer::string)
        .string(member.subscribed_topic_regex.unwrap_or_default())
        .millis(member.rebalance_timeout)
        .nullable(member.server_assignor)
        .tagged(0, &classic)
}

/// Writes empty strings for a member's client id and host, which the core does not store.
fn client(value: Writer) -> Writer {
    value.string("").string("")
}

fn current_assignment(current: &StoredCurrentAssignment) -> Writer {
    let state = match current.state {
        MemberState::Stable => 0,
        MemberState::UnrevokedPartitions => 1,
        MemberState::UnreleasedPartitions => 2,
    };
    let value = flexible(0).int32(current.epoch.0).int32(current.previous_epoch.0);
    let value = partitions(value.int8(state), &current.assigned);
    partitions(value, &current.revoking).untagged()
}

fn partitions(value: Writer, partitions: &[TopicPartition]) -> Writer {
    let topics = by_topic(partitions.iter().map(|id| (*id, id.partition.0)));
    value.array(topics, |value, (id, indexes)| {
        value.uuid(id.0).array(indexes, Writer::int32).untagged()
    })
}
