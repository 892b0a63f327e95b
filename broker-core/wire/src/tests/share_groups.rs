//! Sample requests for the share APIs, and tests of the fields that only their newer versions have.

use kafka_protocol::messages::alter_share_group_offsets_request::*;
use kafka_protocol::messages::delete_share_group_offsets_request::*;

use super::requests::{Sample, sample};
use super::*;
use crate::messages::{self, Topic, share_state};

const ACCEPT: i8 = 1;
const RENEW: i8 = 4;
const RECORD_LIMIT: i8 = 1;

impl Names {
    /// A sample request for `api`, or `None` if it is not a share API.
    pub fn share_sample(&self, api: ApiKey, version: i16) -> Option<Sample> {
        let group_id: StrBytes = name(&self.share);
        let requested = self.in_topic(share_state::RequestedState::default());
        Some(match api {
            ApiKey::ShareGroupHeartbeat => sample(
                version,
                message!(kafka::ShareGroupHeartbeatRequest {
                    group_id: group_id.into(),
                    member_id: name("worker"),
                    subscribed_topic_names: Some(vec![name(&self.topic)]),
                }),
            ),
            ApiKey::ShareGroupDescribe => sample(
                version,
                kafka::ShareGroupDescribeRequest::default().with_group_ids(vec![group_id.into()]),
            ),
            ApiKey::ShareFetch => sample(version, self.share_fetch("second")),
            ApiKey::ShareAcknowledge => sample(version, self.acknowledge(1, ACCEPT)),
            ApiKey::DescribeShareGroupOffsets => sample(version, self.describe_share_offsets()),
            ApiKey::AlterShareGroupOffsets => sample(version, self.rewind_share_group()),
            ApiKey::DeleteShareGroupOffsets => sample(
                version,
                message!(DeleteShareGroupOffsetsRequest {
                    group_id: group_id.into(),
                    topics: vec![DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(name(&self.topic))],
                }),
            ),
            ApiKey::InitializeShareGroupState => {
                let topics = self.in_topic(share_state::InitialState {
                    state_epoch: 9,
                    ..Default::default()
                });
                sample(version, share_state::InitializeRequest { group_id, topics })
            }
            ApiKey::WriteShareGroupState => {
                let topics = self.in_topic(share_state::ChangedState {
                    state_epoch: 9,
                    state_batches: vec![share_state::StateBatch::default()],
                    ..Default::default()
                });
                sample(version, share_state::WriteRequest { group_id, topics })
            }
            ApiKey::DeleteShareGroupState => {
                let topics = self.in_topic(share_state::DeletedState::default());
                sample(version, share_state::DeleteRequest { group_id, topics })
            }
            ApiKey::ReadShareGroupState => sample(
                version,
                share_state::ReadRequest {
                    group_id,
                    topics: requested,
                },
            ),
            ApiKey::ReadShareGroupStateSummary => sample(
                version,
                share_state::SummaryRequest {
                    group_id,
                    topics: requested,
                },
            ),
            _ => return None,
        })
    }

    fn in_topic<P>(&self, partition: P) -> Vec<Topic<P>> {
        vec![Topic {
            topic_id: self.topic_id,
            partitions: vec![partition],
        }]
    }

    fn rewind_share_group(&self) -> AlterShareGroupOffsetsRequest {
        message!(AlterShareGroupOffsetsRequest {
            group_id: name(&self.share),
            topics: vec![message!(AlterShareGroupOffsetsRequestTopic {
                topic_name: name(&self.topic),
                partitions: vec![AlterShareGroupOffsetsRequestPartition::default()],
            })],
        })
    }

    /// A request that opens a share session and fetches one record from partition 0.
    fn share_fetch(&self, member: &str) -> messages::ShareFetchRequest {
        messages::ShareFetchRequest {
            group_id: Some(name(&self.share)),
            member_id: Some(name(member)),
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: 1 << 20,
            max_records: 1,
            batch_size: 1,
            share_acquire_mode: RECORD_LIMIT,
            topics: self.in_topic(messages::SharePartition::default()),
            ..Default::default()
        }
    }

    /// A request that acknowledges offset 0, from the member that acquired it.
    fn acknowledge(&self, share_session_epoch: i32, kind: i8) -> messages::ShareAcknowledgeRequest {
        messages::ShareAcknowledgeRequest {
            group_id: Some(name(&self.share)),
            member_id: Some(name("holder")),
            share_session_epoch,
            is_renew_ack: kind == RENEW,
            topics: self.in_topic(messages::SharePartition {
                partition_index: 0,
                acknowledgement_batches: vec![messages::AcknowledgementBatch {
                    acknowledge_types: vec![kind],
                    ..Default::default()
                }],
            }),
        }
    }

    fn describe_share_offsets(&self) -> messages::DescribeShareGroupOffsetsRequest {
        let topic = messages::RequestedTopic {
            topic_name: name(&self.topic),
            partitions: vec![0],
        };
        let group = messages::RequestedGroup {
            group_id: name(&self.share),
            topics: Some(vec![topic]),
        };
        messages::DescribeShareGroupOffsetsRequest { groups: vec![group] }
    }
}

impl Host {
    /// Creates the share group of `names`, and acquires offset 0 for it.
    pub fn populate_share_group(&mut self, names: &Names) {
        let key = format!(
            "{}:{}:0",
            names.share,
            broker_core::types::TopicId(names.topic_id.as_u128())
        );
        // This request triggers the creation of the share state topic.
        self.call(
            6,
            &message!(kafka::FindCoordinatorRequest {
                key_type: 2,
                coordinator_keys: vec![name(&key)]
            }),
        );
        self.call(0, &names.rewind_share_group());
        let fetched = self.call(2, &names.share_fetch("holder"));
        assert_eq!(fetched.responses[0].partitions[0].acquired_records[0].last_offset, 0);
    }
}

#[test]
fn only_version_2_renews_a_lock() {
    let (mut host, names) = Host::populated();
    let invalid = ErrorCode::InvalidRequest as i16;
    for (epoch, version, kind, error) in [(1, 1, RENEW, invalid), (2, 2, RENEW + 1, invalid), (3, 2, RENEW, 0)] {
        let response = host.call(version, &names.acknowledge(epoch, kind));
        assert_eq!(response.responses[0].partitions[0].error_code, error, "{epoch}");
        assert_eq!(
            response.acquisition_lock_timeout_ms,
            if version == 2 { 30_000 } else { 0 }
        );
    }
}

#[test]
fn an_accept_lowers_the_lag() {
    let (mut host, names) = Host::populated();
    let lag = |host: &mut Host| host.call(1, &names.describe_share_offsets()).groups[0].topics[0].partitions[0].lag;
    assert_eq!(lag(&mut host), 2);
    host.call(2, &names.acknowledge(1, ACCEPT));
    assert_eq!(lag(&mut host), 1);
}

#[test]
fn a_share_group_is_listed_under_its_own_type() {
    let (mut host, names) = Host::populated();
    for (kind, group) in [("share", &names.share), ("consumer", &names.modern)] {
        let listed = host.call(
            5,
            &kafka::ListGroupsRequest::default().with_types_filter(vec![name(kind)]),
        );
        assert_eq!(
            Vec::from_iter(listed.groups.iter().map(|group| group.group_id.as_str())),
            [group]
        );
    }
}

/// The generated types of `kafka-protocol` cover the older versions, so they are an independent check of the messages
/// declared in this crate.
#[test]
fn the_generated_messages_read_the_older_versions() {
    fn check<Q: Request>(host: &mut Host, names: &Names) {
        let version = Q::VERSIONS.max;
        let sample = names.sample(Q::KEY.try_into().unwrap(), version);
        let mut rest = sample.frame.clone();
        RequestHeader::decode(&mut rest, Q::header_version(version)).unwrap();
        let request = Q::decode(&mut rest, version).unwrap();
        assert_eq!(frame(version, &request), sample.frame);
        host.call(version, &request);
    }
    let (mut host, names) = Host::populated();
    check::<kafka::ShareFetchRequest>(&mut host, &names);
    check::<kafka::ShareAcknowledgeRequest>(&mut host, &names);
    check::<kafka::DescribeShareGroupOffsetsRequest>(&mut host, &names);
    check::<kafka::InitializeShareGroupStateRequest>(&mut host, &names);
    check::<kafka::WriteShareGroupStateRequest>(&mut host, &names);
    check::<kafka::ReadShareGroupStateRequest>(&mut host, &names);
    check::<kafka::ReadShareGroupStateSummaryRequest>(&mut host, &names);
    check::<kafka::DeleteShareGroupStateRequest>(&mut host, &names);
}
