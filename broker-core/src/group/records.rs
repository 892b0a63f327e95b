//! The records of the offsets topic, and their encoding.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use core::time::Duration;

use super::share_records::ShareGroupRecord;
use crate::coordinator::Encoded;
use crate::protocol::OffsetAndMetadata;
use crate::types::{
    AssignorName, GroupEpoch, GroupId, GroupInstanceId, MemberId, Timestamp, TopicId, TopicName, TopicPartition,
};

/// A record of the offsets topic. A record without a value is a tombstone, which deletes its key.
///
/// Every variant has its key fields first and `value: Option<_>` last. The serialized bytes are split there into the
/// key and the value of a log record.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum GroupRecord {
    /// A group's committed offset in a partition.
    OffsetCommit {
        group: GroupId,
        partition: TopicPartition,
        /// The offset, and when it was committed.
        value: Option<(OffsetAndMetadata, Timestamp)>,
    },
    /// A group of the classic protocol, as of the end of its last rebalance.
    ClassicGroup {
        group: GroupId,
        value: Option<StoredClassicGroup>,
    },
    /// A group of the consumer protocol (KIP-848).
    ConsumerGroup {
        group: GroupId,
        value: Option<StoredConsumerGroup>,
    },
    /// The subscription and settings of a consumer group member.
    ConsumerMember {
        group: GroupId,
        member: MemberId,
        value: Option<StoredConsumerMember>,
    },
    /// The epoch of a consumer group's target assignment.
    TargetAssignmentEpoch {
        group: GroupId,
        /// The group epoch that the target assignment was computed for.
        value: Option<GroupEpoch>,
    },
    /// The partitions that a consumer group member should eventually own.
    TargetAssignment {
        group: GroupId,
        member: MemberId,
        /// The partitions, in order.
        value: Option<Vec<TopicPartition>>,
    },
    /// The partitions that a consumer group member may own now.
    CurrentAssignment {
        group: GroupId,
        member: MemberId,
        value: Option<StoredCurrentAssignment>,
    },
    /// The topics that match a subscription pattern of a consumer group.
    ResolvedPattern {
        group: GroupId,
        pattern: String,
        value: Option<StoredResolvedPattern>,
    },
    /// A record about a share group.
    Share {
        group: GroupId,
        /// The rest of the key, and the value.
        record: ShareGroupRecord,
    },
}

/// A group of the classic protocol between two rebalances (Kafka `GroupMetadataValue`).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct StoredClassicGroup {
    /// The embedded protocol that the members use, such as `consumer`.
    pub protocol_type: String,
    pub generation: GroupEpoch,
    /// The chosen assignor. `None` while the group is empty.
    pub protocol: Option<AssignorName>,
    /// The member that computed the assignment.
    pub leader: Option<MemberId>,
    /// When this record was written. For an empty group, that is when it became empty.
    pub since: Timestamp,
    pub members: Vec<StoredClassicMember>,
}

/// A member of a [`StoredClassicGroup`].
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct StoredClassicMember {
    pub member: MemberId,
    /// Set for a static member.
    pub instance: Option<GroupInstanceId>,
    pub session_timeout: Duration,
    /// How long a rebalance waits for the member.
    pub rebalance_timeout: Duration,
    /// The member's subscription for the chosen assignor, as raw bytes.
    pub subscription: Vec<u8>,
    /// The member's assignment, as the leader sent it.
    pub assignment: Vec<u8>,
}

/// The epoch of a consumer group (Kafka `ConsumerGroupMetadataValue`).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct StoredConsumerGroup {
    /// Bumped by every change that requires a new target assignment.
    pub epoch: GroupEpoch,
    /// The name, id and partition count of each subscribed topic, as of `epoch`.
    pub topics: Vec<(TopicName, TopicId, u32)>,
}

/// The subscription and settings of a consumer group member (Kafka's `ConsumerGroupMemberMetadataValue`).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct StoredConsumerMember {
    /// Set for a static member.
    pub instance: Option<GroupInstanceId>,
    /// How long the member may take to revoke partitions.
    pub rebalance_timeout: Duration,
    /// Sorted by name.
    pub subscribed_topics: Vec<TopicName>,
    /// A pattern of topics that the member subscribes to in addition.
    pub subscribed_topic_regex: Option<String>,
    /// The assignor that the member prefers.
    pub server_assignor: Option<AssignorName>,
    /// Set if the member uses the classic protocol.
    pub classic: Option<StoredClassicProtocol>,
}

/// The topics that a pattern matched when it was last resolved (Kafka's `ConsumerGroupRegularExpressionValue`).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct StoredResolvedPattern {
    /// The topics, in order.
    pub topics: Vec<TopicName>,
    /// The value of [`Topics::created`](super::Topics::created) when the pattern was resolved.
    pub created: u64,
    /// When the pattern was resolved.
    pub at: Timestamp,
}

/// A member of a consumer group that speaks the classic protocol (Kafka `ClassicMemberMetadata`).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct StoredClassicProtocol {
    pub session_timeout: Duration,
    /// The member's assignors in order of preference, each with its raw subscription.
    pub protocols: Vec<(AssignorName, Vec<u8>)>,
}

/// A consumer group member's progress towards its target assignment.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum MemberState {
    /// The member owns its full assignment for its epoch.
    Stable,
    /// The member must revoke partitions before it can move to the next epoch.
    UnrevokedPartitions,
    /// The member is waiting for partitions that other members have not released yet.
    UnreleasedPartitions,
}

/// The current assignment of a consumer group member (Kafka's `ConsumerGroupCurrentMemberAssignmentValue`).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct StoredCurrentAssignment {
    /// The epoch that the member has reached; [`GroupEpoch::LEAVE_STATIC`] while a static member is away.
    pub epoch: GroupEpoch,
    /// The previous epoch, which the member still has if the response with the new one was lost.
    pub previous_epoch: GroupEpoch,
    pub state: MemberState,
    /// The partitions that the member may own, sorted.
    pub assigned: Vec<TopicPartition>,
    /// The partitions that the member must revoke, sorted. It owns them until it acknowledges the revocation.
    pub revoking: Vec<TopicPartition>,
}

/// Postcard's byte for `None`.
const NONE: u8 = 0;
/// Postcard's byte for `Some`.
const SOME: u8 = 1;

/// Postcard's byte for [`GroupRecord::OffsetCommit`].
const OFFSET_COMMIT: u8 = 0;

/// Records in one buffer. Each has its key, one byte that says whether a value follows, and the value.
pub(super) struct Serialized {
    bytes: Vec<u8>,
    /// For each record, the positions in `bytes` at which its key and the whole record end.
    ends: Vec<(usize, usize)>,
}

impl Serialized {
    /// Serializes `records`, stopping after the one that exceeds `max_bytes`. Each record repeats the group id, so a
    /// small request could otherwise use a lot of memory.
    pub fn of(records: &[GroupRecord], max_bytes: u64) -> Serialized {
        const FITS: &str = "a record is always serialisable into memory";
        let mut bytes = Vec::with_capacity(64 * records.len());
        let mut ends = Vec::with_capacity(records.len());
        // A commit has a record for each partition, and the keys of one topic begin with the same bytes.
        let mut key_prefix = None;
        for record in records {
            let start = bytes.len();
            let key_end;
            if let GroupRecord::OffsetCommit {
                group,
                partition,
                value,
            } = record
            {
                let named = (OFFSET_COMMIT, group, partition.topic);
                match key_prefix {
                    Some((previous, from, to)) if previous == named => bytes.extend_from_within(from..to),
                    _ => {
                        postcard::to_extend(&named, &mut bytes).expect(FITS);
                        key_prefix = Some((named, start, bytes.len()));
                    }
                }
                postcard::to_extend(&partition.partition, &mut bytes).expect(FITS);
                key_end = bytes.len();
                postcard::to_extend(value, &mut bytes).expect(FITS);
            } else {
                postcard::to_extend(record, &mut bytes).expect(FITS);
                key_end = start + postcard::serialized_size(&record.tombstone()).expect(FITS) - 1;
            }
            ends.push((key_end, bytes.len()));
            if bytes.len() as u64 > max_bytes {
                break;
            }
        }
        Serialized { bytes, ends }
    }

    /// The key and the value of each record.
    pub fn records(&self) -> Vec<Encoded<'_>> {
        let mut start = 0;
        let mut records = Vec::with_capacity(self.ends.len());
        for &(key_end, end) in &self.ends {
            records.push((
                &self.bytes[start..key_end],
                self.bytes[key_end..end].strip_prefix(&[SOME]),
            ));
            start = end;
        }
        records
    }
}

impl GroupRecord {
    pub(super) fn offset_commit(
        group: &GroupId,
        partition: TopicPartition,
        value: Option<(OffsetAndMetadata, Timestamp)>,
    ) -> GroupRecord {
        let group = group.clone();
        GroupRecord::OffsetCommit {
            group,
            partition,
            value,
        }
    }

    pub(super) fn consumer_group(group: &GroupId, value: Option<StoredConsumerGroup>) -> GroupRecord {
        let group = group.clone();
        GroupRecord::ConsumerGroup { group, value }
    }

    pub(super) fn target_epoch(group: &GroupId, value: Option<GroupEpoch>) -> GroupRecord {
        let group = group.clone();
        GroupRecord::TargetAssignmentEpoch { group, value }
    }

    pub(super) fn member_metadata(
        group: &GroupId,
        member: &MemberId,
        value: Option<StoredConsumerMember>,
    ) -> GroupRecord {
        let (group, member) = (group.clone(), member.clone());
        GroupRecord::ConsumerMember { group, member, value }
    }

    pub(super) fn target(group: &GroupId, member: &MemberId, value: Option<Vec<TopicPartition>>) -> GroupRecord {
        let (group, member) = (group.clone(), member.clone());
        GroupRecord::TargetAssignment { group, member, value }
    }

    pub(super) fn current(group: &GroupId, member: &MemberId, value: Option<StoredCurrentAssignment>) -> GroupRecord {
        let (group, member) = (group.clone(), member.clone());
        GroupRecord::CurrentAssignment { group, member, value }
    }

    pub(super) fn classic_tombstone(group: &GroupId) -> GroupRecord {
        let (group, value) = (group.clone(), None);
        GroupRecord::ClassicGroup { group, value }
    }

    /// The records that remove a member of a group of the consumer protocol.
    pub(super) fn member_tombstones(group: &GroupId, member: &MemberId) -> [GroupRecord; 3] {
        [
            GroupRecord::current(group, member, None),
            GroupRecord::target(group, member, None),
            GroupRecord::member_metadata(group, member, None),
        ]
    }

    pub(super) fn of_share_group(group: &GroupId, records: Vec<ShareGroupRecord>) -> impl Iterator<Item = GroupRecord> {
        records.into_iter().map(|record| GroupRecord::Share {
            group: group.clone(),
            record,
        })
    }

    pub fn group(&self) -> &GroupId {
        match self {
            GroupRecord::OffsetCommit { group, .. }
            | GroupRecord::ClassicGroup { group, .. }
            | GroupRecord::ConsumerGroup { group, .. }
            | GroupRecord::ConsumerMember { group, .. }
            | GroupRecord::TargetAssignmentEpoch { group, .. }
            | GroupRecord::TargetAssignment { group, .. }
            | GroupRecord::ResolvedPattern { group, .. }
            | GroupRecord::Share { group, .. }
            | GroupRecord::CurrentAssignment { group, .. } => group,
        }
    }

    /// The tombstone for this record's key.
    pub fn tombstone(&self) -> GroupRecord {
        let mut tombstone = self.clone();
        match &mut tombstone {
            GroupRecord::OffsetCommit { value, .. } => *value = None,
            GroupRecord::ClassicGroup { value, .. } => *value = None,
            GroupRecord::ConsumerGroup { value, .. } => *value = None,
            GroupRecord::ConsumerMember { value, .. } => *value = None,
            GroupRecord::TargetAssignmentEpoch { value, .. } => *value = None,
            GroupRecord::TargetAssignment { value, .. } => *value = None,
            GroupRecord::CurrentAssignment { value, .. } => *value = None,
            GroupRecord::ResolvedPattern { value, .. } => *value = None,
            GroupRecord::Share { record, .. } => record.clear_value(),
        }
        tombstone
    }

    /// Key and value of the log record; no value for a tombstone.
    pub fn encode(&self) -> (Bytes, Option<Bytes>) {
        let Serialized { bytes, ends } = Serialized::of(core::slice::from_ref(self), u64::MAX);
        let mut buffer = Bytes::from(bytes);
        let key = buffer.split_to(ends[0].0);
        let value = (buffer[0] == SOME).then(|| buffer.slice(1..));
        (key, value)
    }

    /// Decodes the key and the value of a log record.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<GroupRecord, String> {
        let mut buffer: Vec<u8> = key.into();
        match value {
            None => buffer.push(NONE),
            Some(value) => {
                buffer.push(SOME);
                buffer.extend_from_slice(value);
            }
        }
        match postcard::take_from_bytes(&buffer) {
            Ok((record, [])) => Ok(record),
            Ok((_, rest)) => Err(format!("{} bytes follow a group record", rest.len())),
            Err(error) => Err(format!("malformed group record: {error}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Offset;

    #[test]
    fn records_read_back() {
        let position = OffsetAndMetadata {
            metadata: "a word".into(),
            ..OffsetAndMetadata::at(Offset(i64::MAX))
        };
        let group = GroupId::from("workers");
        let member = MemberId::from("one");
        let partition = TopicPartition::new(TopicId(100), 2);
        let (instance, assignor) = (Some(GroupInstanceId::from("i")), Some(AssignorName::from("range")));
        let classic = StoredClassicGroup {
            protocol_type: "consumer".into(),
            generation: GroupEpoch(3),
            protocol: assignor.clone(),
            leader: Some(member.clone()),
            since: Timestamp(7),
            members: [StoredClassicMember {
                member: member.clone(),
                instance: instance.clone(),
                session_timeout: Duration::from_secs(45),
                rebalance_timeout: Duration::MAX,
                subscription: [1, 2].into(),
                assignment: Vec::new(),
            }]
            .into(),
        };
        let member_metadata = StoredConsumerMember {
            instance,
            rebalance_timeout: Duration::from_millis(300_001),
            subscribed_topics: [TopicName::from("t")].into(),
            subscribed_topic_regex: Some("u.*".into()),
            classic: Some(StoredClassicProtocol {
                session_timeout: Duration::from_secs(45),
                protocols: [(AssignorName::from("sticky"), [3, 4].into())].into(),
            }),
            server_assignor: assignor,
        };
        let current = StoredCurrentAssignment {
            epoch: GroupEpoch(2),
            previous_epoch: GroupEpoch::LEAVE_STATIC,
            state: MemberState::UnreleasedPartitions,
            assigned: [partition].into(),
            revoking: Vec::new(),
        };
        let topics = [(TopicName::from("t"), TopicId(100), 3)].into();
        for record in [
            GroupRecord::OffsetCommit {
                group: group.clone(),
                partition,
                value: Some((position, Timestamp(1))),
            },
            GroupRecord::ClassicGroup {
                group: group.clone(),
                value: Some(classic),
            },
            GroupRecord::ConsumerGroup {
                group: group.clone(),
                value: Some(StoredConsumerGroup {
                    epoch: GroupEpoch(9),
                    topics,
                }),
            },
            GroupRecord::ConsumerMember {
                group: group.clone(),
                member: member.clone(),
                value: Some(member_metadata),
            },
            GroupRecord::TargetAssignmentEpoch {
                group: group.clone(),
                value: Some(GroupEpoch(9)),
            },
            GroupRecord::TargetAssignment {
                group: group.clone(),
                member: member.clone(),
                value: Some([partition].into()),
            },
            GroupRecord::CurrentAssignment {
                group,
                member,
                value: Some(current),
            },
        ] {
            let (key, value) = record.encode();
            let value = value.expect("it has one");
            assert_eq!(GroupRecord::decode(&key, Some(&value)), Ok(record.clone()));
            assert_eq!(GroupRecord::decode(&key, None), Ok(record.tombstone()));
            assert_eq!(record.tombstone().encode(), (key.clone(), None));
            for broken in [&value[..value.len() - 1], &[&value[..], &[0]].concat()] {
                assert!(GroupRecord::decode(&key, Some(broken)).is_err());
            }
            assert!(GroupRecord::decode(&key[..key.len() - 1], None).is_err());
            assert!(GroupRecord::decode(b"garbage", Some(&value)).is_err());
        }
    }

    #[test]
    fn commits_that_share_the_start_of_their_keys_read_back() {
        let commit = |group: &str, topic, partition, offset: Option<i64>| {
            let value = offset.map(|offset| (OffsetAndMetadata::at(Offset(offset)), Timestamp(1)));
            GroupRecord::offset_commit(&group.into(), TopicPartition::new(TopicId(topic), partition), value)
        };
        let records = [
            commit("a", u128::MAX, 0, Some(5)),
            commit("a", u128::MAX, 300, None),
            commit("a", 7, 0, Some(6)),
            GroupRecord::classic_tombstone(&"a".into()),
            commit("a", 7, 1, Some(7)),
            commit("b", 7, 1, Some(8)),
        ];
        let serialized = Serialized::of(&records, u64::MAX);
        let decoded = Vec::from_iter(
            serialized
                .records()
                .into_iter()
                .map(|(key, value)| GroupRecord::decode(key, value).unwrap()),
        );
        assert_eq!(decoded, records);

        let first_len = Serialized::of(&records[..1], u64::MAX).bytes.len() as u64;
        assert_eq!(
            Serialized::of(&records, first_len).records().len(),
            2,
            "the second exceeds the limit"
        );
    }
}
