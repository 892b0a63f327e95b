//! Random responses.

use super::*;

impl Arbitrary<'_> {
    /// A random response of the right type for `request`. The content may or may not match what was requested.
    pub fn response(&mut self, request: &Request) -> Response {
        if self.0.chance(0.1) {
            return request.error_response(self.error());
        }
        match request {
            Request::Produce(body) => {
                let requested: Vec<TopicPartition> = body.partitions.iter().map(|(partition, _)| *partition).collect();
                let partitions = self.per_partition(&requested, |draw, partition| ProducePartitionResponse {
                    partition,
                    error: draw.error(),
                    base_offset: draw.some(Self::offset),
                    log_append_time: draw.some(|draw| Timestamp(draw.number())),
                    log_start_offset: draw.offset(),
                    current_leader: draw.some(Self::leader),
                });
                ProduceResponse {
                    throttle_time_ms: 0,
                    partitions,
                }
                .into()
            }
            Request::Fetch(body) => {
                let requested: Vec<TopicPartition> = body.partitions.iter().map(|fetch| fetch.partition).collect();
                let partitions = self.per_partition(&requested, |draw, partition| FetchPartitionResponse {
                    partition,
                    error: draw.error(),
                    high_watermark: draw.offset(),
                    last_stable_offset: draw.offset(),
                    log_start_offset: draw.offset(),
                    diverging_epoch: draw.some(Self::epoch_end).filter(|_| draw.bool()),
                    current_leader: draw.some(Self::leader),
                    records: draw.list(Self::batch),
                    aborted_transactions: draw.list(Self::aborted_transaction).into(),
                    partial_batch: bytes::Bytes::new(),
                    preferred_read_replica: draw.some(Self::leader).and_then(|drawn| drawn.leader),
                });
                FetchResponse {
                    throttle_time_ms: 0,
                    error: self.error(),
                    session_id: self.one_of(&[0, 1, body.metadata.session_id, i32::MAX]),
                    partitions,
                }
                .into()
            }
            Request::ListOffsets(body) => {
                let requested: Vec<TopicPartition> = body.partitions.iter().map(|(partition, ..)| *partition).collect();
                let partitions = self.per_partition(&requested, |draw, partition| ListOffsetsPartitionResponse {
                    partition,
                    error: draw.error(),
                    offset: draw.some(Self::offset),
                    timestamp: Timestamp(draw.number()),
                    leader_epoch: draw.some(Self::epoch),
                });
                ListOffsetsResponse { partitions }.into()
            }
            Request::OffsetForLeaderEpoch(body) => {
                let requested: Vec<TopicPartition> = body.partitions.iter().map(|(partition, ..)| *partition).collect();
                let partitions = self.per_partition(&requested, |draw, partition| {
                    (partition, draw.error(), draw.some(Self::epoch_end))
                });
                OffsetForLeaderEpochResponse { partitions }.into()
            }
            Request::Metadata(_) => MetadataResponse {
                brokers: self.list(|draw| (draw.node(), draw.endpoint())),
                topics: self.list(|draw| MetadataTopic {
                    name: draw.topic(),
                    id: draw.some(|draw| draw.partition().topic),
                    error: draw.error(),
                    partitions: draw.list(|draw| MetadataPartition {
                        index: PartitionIndex(draw.one_of(&[0, 0, 1, -1, i32::MAX])),
                        error: draw.error(),
                        leader: draw.some(Self::node),
                        leader_epoch: draw.epoch(),
                        replicas: draw.list(Self::node),
                        isr: draw.list(Self::node),
                        elr: Vec::new(),
                        last_known_leader: None,
                    }),
                }),
            }
            .into(),
            Request::InitProducerId(_) => InitProducerIdResponse {
                error: self.error(),
                producer_id: ProducerId(self.number()),
                producer_epoch: ProducerEpoch(self.one_of(&[-1, 0, 1, i16::MAX])),
            }
            .into(),
            Request::FindCoordinator(_) => FindCoordinatorResponse {
                error: self.error(),
                coordinator: self.some(|draw| (draw.node(), draw.endpoint())),
            }
            .into(),
            Request::JoinGroup(_) => JoinGroupResponse {
                error: self.error(),
                generation: self.group_epoch(),
                protocol: self.some(Self::assignor),
                leader: self.some(Self::member),
                member: self.some(Self::member),
                members: self.list(|draw| JoinGroupMember {
                    member: draw.member(),
                    instance: draw.instance(),
                    metadata: draw.group_bytes(),
                }),
                skip_assignment: self.bool(),
            }
            .into(),
            Request::SyncGroup(_) => SyncGroupResponse {
                error: self.error(),
                assignment: self.group_bytes(),
            }
            .into(),
            Request::ConsumerGroupHeartbeat(_) => ConsumerGroupHeartbeatResponse {
                error: self.error(),
                member_epoch: self.group_epoch(),
                heartbeat_interval: self.duration(),
                assignment: self.some(|draw| draw.list(Self::partition)),
            }
            .into(),
            Request::OffsetCommit(body) => {
                let requested: Vec<TopicPartition> = body.partitions.iter().map(|(partition, _)| *partition).collect();
                let partitions = self.per_partition(&requested, |draw, partition| (partition, draw.error()));
                OffsetCommitResponse { partitions }.into()
            }
            Request::ApiVersions(_) => ApiVersionsResponse {
                error: self.error(),
                api_keys: self.list(|draw| ApiVersion {
                    api_key: draw.one_of(&[0, 1, -1, i16::MAX]),
                    min_version: draw.one_of(&[0, 3, i16::MAX]),
                    max_version: draw.one_of(&[-1, 0, 18]),
                }),
                transaction_version: self.transaction_version(),
            }
            .into(),
            Request::OffsetFetch(body) => {
                let requested = body.partitions.clone().unwrap_or_default();
                OffsetFetchResponse {
                    error: self.error(),
                    partitions: self
                        .per_partition(&requested, |draw, partition| (partition, draw.some(Self::position))),
                    unstable: requested.into_iter().filter(|_| self.0.chance(0.1)).collect(),
                    denied: Vec::new(),
                }
                .into()
            }
            Request::Vote(_) => VoteResponse {
                error: self.error(),
                epoch: self.epoch(),
                leader: self.some(Self::node),
                granted: self.bool(),
                pre_vote: self.bool(),
            }
            .into(),
            Request::BeginQuorumEpoch(_) => BeginQuorumEpochResponse {
                error: self.error(),
                epoch: self.epoch(),
                leader: self.some(Self::node),
            }
            .into(),
            Request::BrokerRegistration(_) => BrokerRegistrationResponse {
                error: self.error(),
                broker_epoch: BrokerEpoch(self.number()),
            }
            .into(),
            Request::BrokerHeartbeat(_) => BrokerHeartbeatResponse {
                error: self.error(),
                is_caught_up: self.bool(),
                is_fenced: self.bool(),
                should_shut_down: self.bool(),
            }
            .into(),
            Request::AllocateProducerIds(_) => AllocateProducerIdsResponse {
                error: self.error(),
                start: ProducerId(self.number()),
                len: self.one_of(&[0, 1, 1_000, u32::MAX]),
            }
            .into(),
            Request::AlterPartition(body) => {
                let requested: Vec<TopicPartition> =
                    body.partitions.iter().map(|proposal| proposal.partition).collect();
                let partitions = self.per_partition(&requested, |draw, partition| AlterPartitionResult {
                    partition,
                    error: draw.error(),
                    leader: draw.some(Self::node),
                    leader_epoch: draw.epoch(),
                    isr: draw.list(Self::node),
                    partition_epoch: PartitionEpoch(draw.small()),
                });
                AlterPartitionResponse {
                    error: self.error(),
                    partitions,
                }
                .into()
            }
            Request::ShareGroupHeartbeat(_) => ShareGroupHeartbeatResponse {
                error: self.error(),
                member_epoch: self.group_epoch(),
                heartbeat_interval: self.duration(),
                assignment: self.some(|draw| draw.list(Self::partition)),
            }
            .into(),
            Request::ShareFetch(body) => {
                let mut requested: Vec<TopicPartition> =
                    body.partitions.iter().map(|(partition, _)| *partition).collect();
                requested.push(self.partition());
                let partitions = self.per_partition(&requested, |draw, partition| {
                    let records = draw.list(Self::batch);
                    let mut ranges: Vec<_> = records
                        .iter()
                        .map(|batch| (batch.base_offset(), batch.last_offset()))
                        .collect();
                    ranges.extend(draw.list(|draw| (draw.offset(), draw.offset())));
                    let acquired = ranges.into_iter().map(|(first_offset, last_offset)| AcquiredRecords {
                        first_offset,
                        last_offset,
                        delivery_count: 1,
                    });
                    ShareFetchPartitionResponse {
                        partition,
                        error: draw.error(),
                        acknowledge_error: draw.error(),
                        current_leader: draw.some(Self::leader),
                        records,
                        acquired: acquired.collect(),
                    }
                });
                ShareFetchResponse {
                    throttle_time_ms: 0,
                    error: self.error(),
                    acquisition_lock_timeout_ms: 0,
                    partitions,
                }
                .into()
            }
            Request::ShareAcknowledge(body) => {
                let requested: Vec<TopicPartition> = body.partitions.iter().map(|(partition, _)| *partition).collect();
                let partitions = self.per_partition(&requested, |draw, partition| ShareAcknowledgePartitionResponse {
                    partition,
                    error: draw.error(),
                    current_leader: draw.some(Self::leader),
                });
                ShareAcknowledgeResponse {
                    error: self.error(),
                    acquisition_lock_timeout_ms: 0,
                    partitions,
                }
                .into()
            }
            Request::EndTxn(_) => EndTxnResponse {
                error: self.error(),
                producer_id: self.producer_id(),
                producer_epoch: self.producer_epoch(),
            }
            .into(),
            other => other.error_response(self.error()),
        }
    }

    /// Generates one entry per requested partition, or sometimes entries for random partitions instead.
    fn per_partition<T>(
        &mut self,
        requested: &[TopicPartition],
        mut draw: impl FnMut(&mut Self, TopicPartition) -> T,
    ) -> Vec<T> {
        let mut per_partition: Vec<TopicPartition> = requested.to_vec();
        if self.0.chance(0.2) {
            per_partition = self.list(Self::partition);
        }
        per_partition
            .into_iter()
            .map(|partition| draw(self, partition))
            .collect()
    }
}
