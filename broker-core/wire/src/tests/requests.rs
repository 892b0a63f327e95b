//! A valid request of every API at every version, and a cluster in which each succeeds.

use std::fmt::Debug;

use broker_core::protocol::consumer_protocol::Subscription;
use broker_core::protocol::{BatchBuilder, RecordBatch};
use broker_core::types::{GroupEpoch, Timestamp};
use kafka_protocol::messages::*;
use uuid::Uuid;

use super::{Bytes, Host, Request, decode, frame, name};

/// The topics, groups and producers that the sample requests refer to.
#[derive(Clone)]
pub struct Names {
    pub topic: String,
    pub topic_id: Uuid,
    pub new_topic: String,
    /// A stable classic group, and its static member.
    pub classic: String,
    pub member: String,
    pub generation: i32,
    /// A stable group of the consumer protocol.
    pub modern: String,
    /// A group that only has offsets.
    pub idle: String,
    /// A share group without members. A share session holds offset 0 of partition 0.
    pub share: String,
    /// The transactional id of producer 0, epoch 0. Its open transaction has a record in partition 1, and may commit
    /// offsets.
    pub transactional_id: String,
}

/// A request frame, and the function that decodes its response.
pub struct Sample {
    pub frame: Bytes,
    pub decode: fn(i16, Bytes) -> Box<dyn Debug>,
}

pub fn sample<Q: Request<Response: Debug + 'static>>(version: i16, request: Q) -> Sample {
    Sample {
        frame: frame(version, &request),
        decode: |version, frame| Box::new(decode::<Q::Response>(version, frame)),
    }
}

/// A batch with a record for each value.
pub fn batch(values: &[&[u8]]) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    for value in values {
        builder.push(Timestamp(1_000), Some(b"key"), Some(value), &[]);
    }
    builder.build()
}

impl Host {
    /// A broker on which everything in the returned `Names` exists, with two records in partition 0 of the topic.
    pub fn populated() -> (Host, Names) {
        let mut host = Host::new();
        let mut names = Names {
            topic: "orders".into(),
            topic_id: Uuid::nil(),
            new_topic: "orders".into(),
            classic: "classic".into(),
            member: String::new(),
            generation: -1,
            modern: "modern".into(),
            idle: "idle".into(),
            share: "queue".into(),
            transactional_id: "payer".into(),
        };
        names.topic_id = host.call(7, &names.create_topics()).topics[0].topic_id;
        names.new_topic = "payments".into();
        host.call(9, &names.produce(9, -1, batch(&[b"a", b"b"]).bytes().clone()));
        // The first FindCoordinator triggers the creation of the offsets topic.
        host.call(0, &message!(FindCoordinatorRequest { key: name("any") }));
        host.call(9, &names.commit(9, &names.idle));
        let joined = host.call(9, &names.join(9));
        (names.member, names.generation) = (joined.member_id.to_string(), joined.generation_id);
        host.call(5, &names.sync(5));
        host.call(9, &names.commit(9, &names.classic));
        host.call(1, &names.consumer_heartbeat(1));
        host.call(1, &message!(FindCoordinatorRequest { key_type: 1 }));
        // The first attempt may fail while the broker fetches a block of producer ids.
        let initialized = (0..2).any(|_| host.call(5, &names.init_transactions()).error_code == 0);
        assert!(initialized);
        host.call(12, &names.produce_in_transaction(12, 1));
        host.call(4, &names.add_offsets());
        host.populate_share_group(&names);
        (host, names)
    }
}

impl Names {
    /// Names that do not exist or are invalid.
    pub fn unknown() -> Names {
        Names {
            topic: "unknown".into(),
            topic_id: Uuid::from_u128(12_345),
            new_topic: "not legal".into(),
            classic: "nobody".into(),
            member: "stranger".into(),
            generation: 5,
            modern: String::new(),
            idle: "nobody".into(),
            share: "nobody".into(),
            transactional_id: "nobody".into(),
        }
    }

    pub fn produce(&self, v: i16, acks: i16, records: Bytes) -> ProduceRequest {
        use produce_request::*;
        message!(ProduceRequest {
            acks: acks,
            timeout_ms: 30_000,
            topic_data: vec![message!(TopicProduceData {
                name[v 0..=12]: name(&self.topic),
                topic_id[v 13..]: self.topic_id,
                partition_data: vec![message!(PartitionProduceData { records: Some(records.clone()) })],
            })],
        })
    }

    pub fn fetch(&self, v: i16) -> FetchRequest {
        use fetch_request::*;
        message!(FetchRequest {
            max_wait_ms: 100,
            min_bytes: 1,
            isolation_level: 1,
            session_epoch[v 7..]: 0,
            topics: vec![message!(FetchTopic {
                topic[v 0..=12]: name(&self.topic),
                topic_id[v 13..]: self.topic_id,
                partitions: vec![message!(FetchPartition { partition_max_bytes: 1 << 20 })],
            })],
        })
    }

    pub fn create_topics(&self) -> CreateTopicsRequest {
        use create_topics_request::*;
        let config = message!(CreatableTopicConfig {
            name: name("retention.ms"),
            value: Some(name("-1")),
        });
        message!(CreateTopicsRequest {
            topics: vec![message!(CreatableTopic {
                name: name(&self.new_topic),
                num_partitions: 2,
                replication_factor: -1,
                configs: vec![config.clone()],
            })],
        })
    }

    pub fn create_partitions(&self, count: i32) -> CreatePartitionsRequest {
        message!(CreatePartitionsRequest {
            topics: vec![message!(create_partitions_request::CreatePartitionsTopic {
                name: name(&self.topic),
                count: count,
                assignments: None,
            })],
        })
    }

    pub fn describe_configs(&self, v: i16) -> DescribeConfigsRequest {
        let resource = |resource_type, resource: &str| {
            message!(describe_configs_request::DescribeConfigsResource {
                resource_type: resource_type,
                resource_name: name(resource),
                configuration_keys: None,
            })
        };
        message!(DescribeConfigsRequest {
            resources: vec![resource(2, &self.topic), resource(4, "1")],
            include_synonyms: true,
            include_documentation[v 3..]: true,
        })
    }

    pub fn alter_config(&self, key: &str, value: &str) -> IncrementalAlterConfigsRequest {
        use incremental_alter_configs_request::*;
        message!(IncrementalAlterConfigsRequest {
            resources: vec![message!(AlterConfigsResource {
                resource_type: 2,
                resource_name: name(&self.topic),
                configs: vec![message!(AlterableConfig {
                    name: name(key),
                    value: Some(name(value))
                })],
            })],
        })
    }

    pub fn commit(&self, v: i16, group: &str) -> OffsetCommitRequest {
        use offset_commit_request::*;
        message!(OffsetCommitRequest {
            group_id: name(group),
            generation_id_or_member_epoch: self.generation,
            member_id: name(&self.member),
            topics: vec![message!(OffsetCommitRequestTopic {
                name: name(&self.topic),
                partitions: vec![message!(OffsetCommitRequestPartition {
                    committed_offset: 1,
                    committed_leader_epoch[v 6..]: 0,
                    committed_metadata: Some(name("note")),
                })],
            })],
        })
    }

    pub fn fetch_offsets(&self, v: i16) -> OffsetFetchRequest {
        use offset_fetch_request::*;
        message!(OffsetFetchRequest {
            group_id[v 0..=7]: name(&self.idle),
            topics[v 0..=7]: Some(vec![message!(OffsetFetchRequestTopic {
                name: name(&self.topic),
                partition_indexes: vec![0, 1],
            })]),
            groups[v 8..]: vec![
                message!(OffsetFetchRequestGroup {
                    group_id: name(&self.idle),
                    topics: Some(vec![message!(OffsetFetchRequestTopics {
                        name: name(&self.topic),
                        partition_indexes: vec![0, 1],
                    })]),
                }),
                message!(OffsetFetchRequestGroup { group_id: name("classic"), topics: None }),
            ],
        })
    }

    pub fn join(&self, v: i16) -> JoinGroupRequest {
        let subscription = Subscription {
            topics: vec![self.topic.as_str().into()],
            user_data: None,
            owned: Vec::new(),
            generation: GroupEpoch::NONE,
        };
        message!(JoinGroupRequest {
            group_id: name(&self.classic),
            session_timeout_ms: 45_000,
            rebalance_timeout_ms[v 1..]: 60_000,
            member_id: name(&self.member),
            group_instance_id[v 5..]: Some(name("instance")),
            protocol_type: name("consumer"),
            protocols: vec![message!(join_group_request::JoinGroupRequestProtocol {
                name: name("range"),
                metadata: subscription.encode(),
            })],
        })
    }

    pub fn sync(&self, v: i16) -> SyncGroupRequest {
        message!(SyncGroupRequest {
            group_id: name(&self.classic),
            generation_id: self.generation,
            member_id: name(&self.member),
            protocol_type[v 5..]: Some(name("consumer")),
            protocol_name[v 5..]: Some(name("range")),
            assignments: vec![message!(sync_group_request::SyncGroupRequestAssignment {
                member_id: name(&self.member),
                assignment: Bytes::from_static(&[0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff]),
            })],
        })
    }

    pub fn consumer_heartbeat(&self, v: i16) -> ConsumerGroupHeartbeatRequest {
        message!(ConsumerGroupHeartbeatRequest {
            group_id: name(&self.modern),
            member_id[v 1..]: name("member"),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(vec![name(&self.topic)]),
            subscribed_topic_regex[v 1..]: Some(name("pay.*")),
            topic_partitions: Some(Vec::new()),
        })
    }

    /// A sample request for `api` at version `v`.
    pub fn sample(&self, api: ApiKey, v: i16) -> Sample {
        let topic = || name::<TopicName>(&self.topic);
        macro_rules! of {
            ($($message:tt)+) => { sample(v, message!($($message)+)) };
        }
        match api {
            ApiKey::Produce => sample(v, self.produce(v, -1, batch(&[b"c", b"d"]).bytes().clone())),
            ApiKey::Fetch => sample(v, self.fetch(v)),
            ApiKey::ListOffsets => of!(ListOffsetsRequest {
                topics: vec![message!(list_offsets_request::ListOffsetsTopic {
                    name: topic(),
                    partitions: vec![message!(list_offsets_request::ListOffsetsPartition { timestamp: -1 })],
                })],
            }),
            ApiKey::Metadata => of!(MetadataRequest {
                topics: Some(vec![message!(metadata_request::MetadataRequestTopic {
                    name: (v < 12).then(topic),
                    topic_id[v 12..]: self.topic_id,
                })]),
                include_cluster_authorized_operations[v 8..=10]: true,
                include_topic_authorized_operations[v 8..]: true,
            }),
            ApiKey::OffsetCommit => sample(v, self.commit(v, &self.classic)),
            ApiKey::OffsetFetch => sample(v, self.fetch_offsets(v)),
            ApiKey::FindCoordinator => of!(FindCoordinatorRequest {
                key[v 0..=3]: name(&self.modern),
                coordinator_keys[v 4..]: vec![name(&self.classic), name(&self.modern)],
            }),
            ApiKey::JoinGroup => sample(v, self.join(v)),
            ApiKey::Heartbeat => of!(HeartbeatRequest {
                group_id: name(&self.classic),
                generation_id: self.generation,
                member_id: name(&self.member),
            }),
            ApiKey::LeaveGroup => of!(LeaveGroupRequest {
                group_id: name(&self.classic),
                member_id[v 0..=2]: name(&self.member),
                members[v 3..]: vec![message!(leave_group_request::MemberIdentity {
                    group_instance_id: Some(name("instance")),
                })],
            }),
            ApiKey::SyncGroup => sample(v, self.sync(v)),
            ApiKey::DescribeGroups => of!(DescribeGroupsRequest {
                groups: vec![name(&self.classic), name(&self.idle)],
                include_authorized_operations[v 3..]: true,
            }),
            ApiKey::ListGroups => of!(ListGroupsRequest {
                states_filter[v 4..]: vec![name("stable")],
                types_filter[v 5..]: vec![name("Classic")],
            }),
            ApiKey::ApiVersions => of!(ApiVersionsRequest {
                client_software_name[v 3..]: name(&self.new_topic),
                client_software_version[v 3..]: name("1.0"),
            }),
            ApiKey::SaslHandshake => of!(SaslHandshakeRequest {
                mechanism: name("PLAIN")
            }),
            ApiKey::SaslAuthenticate => sample(v, SaslAuthenticateRequest::default()),
            ApiKey::CreateTopics => sample(v, self.create_topics()),
            ApiKey::DeleteTopics => of!(DeleteTopicsRequest {
                topic_names[v 0..=5]: vec![topic()],
                topics[v 6..]: vec![message!(delete_topics_request::DeleteTopicState { topic_id: self.topic_id })],
            }),
            ApiKey::DeleteRecords => of!(DeleteRecordsRequest {
                topics: vec![message!(delete_records_request::DeleteRecordsTopic {
                    name: topic(),
                    partitions: vec![message!(delete_records_request::DeleteRecordsPartition { offset: 1 })],
                })],
                timeout_ms: 500,
            }),
            ApiKey::InitProducerId => of!(InitProducerIdRequest { transactional_id: None }),
            ApiKey::OffsetForLeaderEpoch => of!(OffsetForLeaderEpochRequest {
                topics: vec![message!(offset_for_leader_epoch_request::OffsetForLeaderTopic {
                    topic: topic(),
                    partitions: vec![Default::default()],
                })],
            }),
            ApiKey::DescribeConfigs => sample(v, self.describe_configs(v)),
            ApiKey::AlterConfigs => of!(AlterConfigsRequest {
                resources: vec![message!(alter_configs_request::AlterConfigsResource {
                    resource_type: 2,
                    resource_name: name(&self.topic),
                    configs: vec![message!(alter_configs_request::AlterableConfig {
                        name: name("segment.ms"),
                        value: Some(name("1")),
                    })],
                })],
            }),
            ApiKey::CreatePartitions => sample(v, self.create_partitions(3)),
            ApiKey::DeleteGroups => of!(DeleteGroupsRequest {
                groups_names: vec![name(&self.idle)]
            }),
            ApiKey::AlterPartitionReassignments => of!(AlterPartitionReassignmentsRequest {
                topics: vec![message!(alter_partition_reassignments_request::ReassignableTopic {
                    name: topic(),
                    partitions: vec![message!(alter_partition_reassignments_request::ReassignablePartition {
                        replicas: Some(vec![BrokerId(1)]),
                    })],
                })],
            }),
            ApiKey::ListPartitionReassignments => of!(ListPartitionReassignmentsRequest {
                topics: Some(vec![message!(
                    list_partition_reassignments_request::ListPartitionReassignmentsTopics {
                        name: topic(),
                        partition_indexes: vec![0],
                    }
                )]),
            }),
            ApiKey::UnregisterBroker => of!(UnregisterBrokerRequest { broker_id: BrokerId(9) }),
            ApiKey::ElectLeaders => of!(ElectLeadersRequest {
                topic_partitions: Some(vec![message!(elect_leaders_request::TopicPartitions {
                    topic: topic(),
                    partitions: vec![0],
                })]),
            }),
            ApiKey::IncrementalAlterConfigs => sample(v, self.alter_config("cleanup.policy", "compact")),
            ApiKey::OffsetDelete => of!(OffsetDeleteRequest {
                group_id: name(&self.idle),
                topics: vec![message!(offset_delete_request::OffsetDeleteRequestTopic {
                    name: topic(),
                    partitions: vec![Default::default()],
                })],
            }),
            ApiKey::DescribeCluster => of!(DescribeClusterRequest {
                include_cluster_authorized_operations: true,
                include_fenced_brokers[v 2..]: true,
            }),
            ApiKey::ConsumerGroupHeartbeat => sample(v, self.consumer_heartbeat(v)),
            ApiKey::ConsumerGroupDescribe => of!(ConsumerGroupDescribeRequest {
                group_ids: vec![name(&self.modern)],
                include_authorized_operations: true,
            }),
            ApiKey::DescribeTopicPartitions => of!(DescribeTopicPartitionsRequest {
                topics: vec![message!(describe_topic_partitions_request::TopicRequest {
                    name: topic()
                })],
                response_partition_limit: 1,
            }),
            ApiKey::DescribeLogDirs => of!(DescribeLogDirsRequest {
                topics: Some(vec![message!(describe_log_dirs_request::DescribableLogDirTopic {
                    topic: topic(),
                    partitions: vec![0]
                })])
            }),
            ApiKey::AlterReplicaLogDirs => of!(AlterReplicaLogDirsRequest {
                dirs: vec![message!(alter_replica_log_dirs_request::AlterReplicaLogDir {
                    path: name("/tmp/kafka-logs"),
                    topics: vec![message!(alter_replica_log_dirs_request::AlterReplicaLogDirTopic {
                        name: topic(),
                        partitions: vec![0]
                    })]
                })]
            }),
            ApiKey::DescribeClientQuotas => of!(DescribeClientQuotasRequest {
                components: vec![message!(describe_client_quotas_request::ComponentData {
                    entity_type: name("client-id"),
                    _match: Some(name("noisy"))
                })]
            }),
            ApiKey::AlterClientQuotas => of!(AlterClientQuotasRequest {
                entries: vec![message!(alter_client_quotas_request::EntryData {
                    entity: vec![message!(alter_client_quotas_request::EntityData {
                        entity_type: name("client-id"),
                        entity_name: Some(name("noisy"))
                    })],
                    ops: vec![message!(alter_client_quotas_request::OpData {
                        key: name("producer_byte_rate"),
                        value: 1024.0
                    })]
                })]
            }),
            ApiKey::DescribeUserScramCredentials => sample(v, DescribeUserScramCredentialsRequest::default()),
            ApiKey::DescribeQuorum => of!(DescribeQuorumRequest {
                topics: vec![message!(describe_quorum_request::TopicData {
                    topic_name: name("__cluster_metadata"),
                    partitions: vec![describe_quorum_request::PartitionData::default()]
                })]
            }),
            ApiKey::ListConfigResources => of!(ListConfigResourcesRequest { resource_types[v 1..]: vec![2, 4] }),
            ApiKey::DescribeAcls => of!(DescribeAclsRequest {
                resource_type_filter: 1,
                pattern_type_filter: 1,
                operation: 1,
                permission_type: 1
            }),
            ApiKey::CreateAcls => of!(CreateAclsRequest {
                creations: vec![message!(create_acls_request::AclCreation {
                    resource_type: 2,
                    resource_name: name(&self.topic),
                    operation: 3,
                    permission_type: 3
                })]
            }),
            ApiKey::DeleteAcls => of!(DeleteAclsRequest {
                filters: vec![message!(delete_acls_request::DeleteAclsFilter {
                    resource_type_filter: 1,
                    pattern_type_filter: 1,
                    operation: 1,
                    permission_type: 1
                })]
            }),
            ApiKey::CreateDelegationToken => of!(CreateDelegationTokenRequest {
                owner_principal_name[v 3..]: Some(name("app")),
                renewers: vec![create_delegation_token_request::CreatableRenewers::default()],
            }),
            ApiKey::RenewDelegationToken => sample(v, RenewDelegationTokenRequest::default()),
            ApiKey::ExpireDelegationToken => sample(v, ExpireDelegationTokenRequest::default()),
            ApiKey::DescribeDelegationToken => sample(v, DescribeDelegationTokenRequest::default()),
            ApiKey::AddPartitionsToTxn => sample(v, self.add_partitions(v, &[0])),
            ApiKey::AddOffsetsToTxn => sample(v, self.add_offsets()),
            ApiKey::EndTxn => sample(v, self.end(true)),
            ApiKey::WriteTxnMarkers => sample(v, self.write_markers()),
            ApiKey::TxnOffsetCommit => sample(v, self.commit_in_transaction()),
            ApiKey::DescribeProducers => of!(DescribeProducersRequest {
                topics: vec![message!(describe_producers_request::TopicRequest {
                    name: topic(),
                    partition_indexes: vec![1],
                })],
            }),
            ApiKey::DescribeTransactions => of!(DescribeTransactionsRequest {
                transactional_ids: vec![name(&self.transactional_id)],
            }),
            ApiKey::ListTransactions => sample(v, ListTransactionsRequest::default()),
            other => self
                .share_sample(other, v)
                .unwrap_or_else(|| panic!("{other:?} is served, and needs a sample")),
        }
    }
}
