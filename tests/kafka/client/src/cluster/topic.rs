//! The topic `t`: its leaders and its logs.

use broker_core::protocol::{
    BatchBuilder, ErrorCode, FetchPartition, FetchPartitionResponse, FetchResponse, ListOffsetsPartitionResponse,
    ListOffsetsResponse, MetadataPartition, MetadataResponse, MetadataTopic, OffsetForLeaderEpochResponse, OffsetSpec,
    ProducePartitionResponse, ProduceResponse, RecordBatch, Request, Response,
};
use broker_core::types::{
    EpochEndOffset, LeaderEpoch, LeaderIdAndEpoch, NodeId, Offset, PartitionIndex, ProducerId, Sequence, Timestamp,
    TopicId, TopicPartition,
};

use super::{BROKERS, Line, endpoint};
use crate::situation::number;

pub const TOPIC: &str = "t";

pub struct Topic {
    pub id: TopicId,
    /// The log of each partition. Empty while the topic is deleted.
    logs: Vec<Log>,
    /// Metadata responses report that the topic does not exist.
    is_hidden: bool,
}

#[derive(Clone)]
struct Log {
    leader: NodeId,
    epoch: LeaderEpoch,
    start: Offset,
    batches: Vec<RecordBatch>,
}

const EMPTY: Log = Log {
    leader: BROKERS[0],
    epoch: LeaderEpoch(0),
    start: Offset(0),
    batches: Vec::new(),
};

impl Default for Topic {
    fn default() -> Topic {
        Topic {
            id: TopicId(100),
            logs: vec![EMPTY; 2],
            is_hidden: false,
        }
    }
}

impl Topic {
    pub fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        (0..self.logs.len() as i32).map(|index| TopicPartition::new(self.id, index))
    }

    /// Runs a command. Returns `false` if the command is not about the topic. Commands that change a log apply to
    /// partition 0.
    pub(super) fn command(&mut self, command: &[&str]) -> bool {
        match *command {
            ["append", count] => {
                let mut builder = BatchBuilder::new();
                (0..number::<u32>(count)).for_each(|_| builder.push(Timestamp(0), None, Some(b"x"), &[]));
                self.logs[0].append(&builder.build());
            }
            ["elect", broker] => {
                let log = &mut self.logs[0];
                (log.leader, log.epoch) = (NodeId(number(broker)), LeaderEpoch(log.epoch.0 + 1));
            }
            ["truncate", end] => self.logs[0]
                .batches
                .retain(|batch| batch.next_offset().0 <= number(end)),
            ["delete-records", start] => self.logs[0].start = Offset(number(start)),
            ["partitions", count] => self.logs.resize(number(count), EMPTY),
            ["delete-topic"] => self.logs.clear(),
            ["recreate-topic"] => {
                *self = Topic {
                    id: TopicId(self.id.0 + 1),
                    ..Topic::default()
                }
            }
            [subcommand @ ("hide-topic" | "show-topic")] => self.is_hidden = subcommand == "hide-topic",
            _ => return false,
        }
        true
    }

    /// The response, if the request is about the topic.
    pub(super) fn process(&mut self, broker: NodeId, request: &Request) -> Option<Response> {
        Some(match request {
            Request::Metadata(request) => {
                let is_requested = request.topics.as_ref().is_none_or(|topics| !topics.is_empty());
                let topics = is_requested.then(|| self.metadata()).into_iter().collect();
                MetadataResponse {
                    brokers: BROKERS.map(endpoint).into(),
                    topics,
                }
                .into()
            }
            Request::Produce(request) => {
                let partitions = request
                    .partitions
                    .iter()
                    .map(|(id, batch)| self.produce(broker, *id, batch));
                ProduceResponse {
                    partitions: partitions.collect(),
                    throttle_time_ms: 0,
                }
                .into()
            }
            Request::Fetch(request) => {
                let partitions = request.partitions.iter().map(|requested| self.fetch(broker, requested));
                FetchResponse::sessionless(partitions.collect()).into()
            }
            Request::ListOffsets(request) => {
                let partitions = request.partitions.iter().map(|&(partition, epoch, spec)| {
                    let log = self.leader_log(broker, partition, epoch);
                    ListOffsetsPartitionResponse {
                        partition,
                        error: log.err().unwrap_or(ErrorCode::None),
                        offset: log.ok().and_then(|log| match spec {
                            OffsetSpec::Earliest => Some(log.start),
                            OffsetSpec::Latest => Some(log.end()),
                            // All records have the timestamp 0, so a lookup by time finds none.
                            OffsetSpec::AtTimestamp(_) | OffsetSpec::MaxTimestamp => None,
                        }),
                        timestamp: Timestamp::NONE,
                        leader_epoch: log.ok().map(|log| log.epoch),
                    }
                });
                ListOffsetsResponse {
                    partitions: partitions.collect(),
                }
                .into()
            }
            Request::OffsetForLeaderEpoch(request) => {
                let partitions = request.partitions.iter().map(|&(partition, current, epoch)| {
                    let log = self.leader_log(broker, partition, current);
                    (
                        partition,
                        log.err().unwrap_or(ErrorCode::None),
                        log.ok().and_then(|log| log.end_of(epoch)),
                    )
                });
                OffsetForLeaderEpochResponse {
                    partitions: partitions.collect(),
                }
                .into()
            }
            _ => return None,
        })
    }

    fn metadata(&self) -> MetadataTopic {
        let exists = !self.logs.is_empty() && !self.is_hidden;
        let partitions = (0..).zip(&self.logs).map(|(index, log)| MetadataPartition {
            index: PartitionIndex(index),
            error: ErrorCode::None,
            leader: Some(log.leader),
            leader_epoch: log.epoch,
            replicas: BROKERS.into(),
            isr: BROKERS.into(),
            elr: Vec::new(),
            last_known_leader: None,
        });
        MetadataTopic {
            name: TOPIC.into(),
            id: exists.then_some(self.id),
            error: if exists {
                ErrorCode::None
            } else {
                ErrorCode::UnknownTopicOrPartition
            },
            partitions: partitions.filter(|_| exists).collect(),
        }
    }

    /// The partition's log, if `broker` is its leader and the client's leader epoch is current.
    fn leader_log(&self, broker: NodeId, id: TopicPartition, epoch: Option<LeaderEpoch>) -> Result<&Log, ErrorCode> {
        let log = self.logs.get(id.partition.0 as usize).filter(|_| id.topic == self.id);
        let log = log.ok_or(ErrorCode::UnknownTopicId)?;
        match epoch {
            Some(epoch) if epoch < log.epoch => Err(ErrorCode::FencedLeaderEpoch),
            Some(epoch) if epoch > log.epoch => Err(ErrorCode::UnknownLeaderEpoch),
            _ if log.leader != broker => Err(ErrorCode::NotLeaderOrFollower),
            _ => Ok(log),
        }
    }

    fn produce(&mut self, broker: NodeId, partition: TopicPartition, batch: &RecordBatch) -> ProducePartitionResponse {
        let index = partition.partition.0 as usize;
        let checked = self
            .leader_log(broker, partition, None)
            .and_then(|log| log.check_sequence(batch));
        let offset = checked.map(|duplicate| duplicate.unwrap_or_else(|| self.logs[index].append(batch)));
        let has_moved = offset == Err(ErrorCode::NotLeaderOrFollower);
        ProducePartitionResponse {
            partition,
            error: offset.err().unwrap_or(ErrorCode::None),
            base_offset: offset.ok(),
            log_append_time: None,
            log_start_offset: Offset(0),
            current_leader: self.logs.get(index).filter(|_| has_moved).map(|log| LeaderIdAndEpoch {
                leader: Some(log.leader),
                leader_epoch: log.epoch,
            }),
        }
    }

    fn fetch(&self, broker: NodeId, requested: &FetchPartition) -> FetchPartitionResponse {
        let refused = |error| FetchPartitionResponse::error(requested.partition, error);
        match self.leader_log(broker, requested.partition, requested.current_leader_epoch) {
            Err(error) => refused(error),
            Ok(log) if !(log.start..=log.end()).contains(&requested.fetch_offset) => {
                refused(ErrorCode::OffsetOutOfRange)
            }
            Ok(log) => {
                let batches = log
                    .batches
                    .iter()
                    .filter(|batch| batch.next_offset() > requested.fetch_offset);
                FetchPartitionResponse {
                    high_watermark: log.end(),
                    last_stable_offset: log.end(),
                    log_start_offset: log.start,
                    records: batches.cloned().collect(),
                    ..refused(ErrorCode::None)
                }
            }
        }
    }
}

impl Log {
    fn end(&self) -> Offset {
        self.batches.last().map_or(self.start, RecordBatch::next_offset)
    }

    fn append(&mut self, batch: &RecordBatch) -> Offset {
        let base = self.end();
        self.batches.push(batch.stamped(base, self.epoch));
        base
    }

    fn end_of(&self, epoch: LeaderEpoch) -> Option<EpochEndOffset> {
        let later = self.batches.iter().find(|batch| batch.leader_epoch() > epoch);
        let end_offset = later.map_or(self.end(), RecordBatch::base_offset);
        (epoch <= self.epoch).then_some(EpochEndOffset {
            leader_epoch: epoch,
            end_offset,
        })
    }

    /// The offset of the batch if it is a duplicate. As in Kafka, the first batch of a producer may have any sequence number.
    fn check_sequence(&self, batch: &RecordBatch) -> Result<Option<Offset>, ErrorCode> {
        let numbers = |of: &RecordBatch| (of.producer_epoch(), of.base_sequence(), of.count());
        let mut earlier = self.batches.iter().filter(|of| of.producer_id() == batch.producer_id());
        let Some(last) = earlier
            .clone()
            .next_back()
            .filter(|_| batch.producer_id() != ProducerId::NONE)
        else {
            return Ok(None);
        };
        let is_same_epoch = batch.producer_epoch() == last.producer_epoch();
        let expected = if is_same_epoch {
            last.last_sequence().plus(1)
        } else {
            Sequence(0)
        };
        match earlier.find(|of| numbers(of) == numbers(batch)) {
            _ if batch.producer_epoch() < last.producer_epoch() => Err(ErrorCode::InvalidProducerEpoch),
            Some(duplicate) => Ok(Some(duplicate.base_offset())),
            None if batch.base_sequence() == expected => Ok(None),
            None => Err(ErrorCode::OutOfOrderSequenceNumber),
        }
    }
}

/// The transcript lines for a request about the topic.
pub(super) fn describe(broker: NodeId, request: &Request) -> Vec<Line> {
    let line = |id: TopicPartition, text: String| {
        Line::new(
            &format!("{TOPIC}-{}", id.partition),
            format!("{text} at broker {broker}"),
        )
    };
    match request {
        // Java's clients request an empty topic list until they know of a topic. Ignore such requests.
        Request::Metadata(request) => match &request.topics {
            Some(topics) if topics.is_empty() => Vec::new(),
            Some(_) => vec![Line::new(
                "metadata",
                format!("Metadata, creating: {}", request.allow_auto_topic_creation),
            )],
            None => vec![Line::new("metadata", "Metadata of all topics".to_owned())],
        },
        Request::Produce(request) => {
            let of =
                |(id, batch): &(TopicPartition, RecordBatch)| line(*id, format!("Produce {}", describe_batch(batch)));
            request.partitions.iter().map(of).collect()
        }
        Request::Fetch(request) => {
            let of = |requested: &FetchPartition| Line {
                is_routine: true,
                ..line(
                    requested.partition,
                    format!(
                        "Fetch {} in epoch {}",
                        requested.fetch_offset,
                        show(requested.current_leader_epoch)
                    ),
                )
            };
            request.partitions.iter().map(of).collect()
        }
        Request::ListOffsets(request) => {
            let of = |&(id, _, spec): &(_, _, _)| match spec {
                OffsetSpec::AtTimestamp(_) => line(id, "ListOffsets by time".to_owned()),
                spec => line(id, format!("ListOffsets {spec:?}")),
            };
            request.partitions.iter().map(of).collect()
        }
        Request::OffsetForLeaderEpoch(request) => {
            let of = |&(id, current, epoch): &(_, _, _)| {
                line(id, format!("OffsetForLeaderEpoch {epoch} in epoch {}", show(current)))
            };
            request.partitions.iter().map(of).collect()
        }
        _ => Vec::new(),
    }
}

pub(super) fn show(epoch: Option<LeaderEpoch>) -> i32 {
    epoch.map_or(-1, |epoch| epoch.0)
}

/// Describes a batch by the first letter of each value, and by its producer id, epoch and base sequence.
fn describe_batch(batch: &RecordBatch) -> String {
    let values = batch.records().filter_map(|record| record.ok()?.value);
    let letters: String = values.map(|value| char::from(value[0])).collect();
    match batch.producer_id() {
        ProducerId::NONE => letters,
        id => format!(
            "{letters} (id {id}, epoch {}, sequence {})",
            batch.producer_epoch(),
            batch.base_sequence()
        ),
    }
}
