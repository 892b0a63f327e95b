//! Assigns uids to the records of external producers, which carry none, and tracks the outcome of each send.
//!
//! Each batch in a Produce request counts as new records, unless it is a retry of an idempotent batch (same producer,
//! epoch, sequence and content). A leader's append is matched to the request that it is serving, and the model's
//! committed log stores the uids by offset.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use broker_core::digest::digest_of;
use broker_core::machine::RequestId;
use broker_core::protocol::{Acks, ErrorCode, ProduceRequest, ProduceResponse, Record, RecordBatch};
use broker_core::trace::Appended;
use broker_core::types::{NodeId, Offset, ProducerEpoch, ProducerId, TopicName, TopicPartition};
use codecs::CODECS;
use sim_events::describe;
use sim_events::history::{
    At, Entry, Link, SendFailed, SendUnknown, SendsOk, SentRecord, TransactionNumber, Uid, What, fingerprint,
};

use super::{Derived, Output};
use crate::model::sends::{Ack, Send};
use crate::model::witness::Line;
use crate::model::{Context, Model, Nodes};

#[derive(Default)]
pub(crate) struct Sends {
    /// All batches, in uid order.
    pub batches: Vec<SentBatch>,
    /// Maps a resent record to the uid of its first send. A record counts as resent if it equals one whose request
    /// failed, including the timestamp.
    pub repeats: BTreeMap<Uid, Uid>,
    pub tombstones: BTreeSet<Uid>,
    sequenced: BTreeMap<(TopicPartition, ProducerId, ProducerEpoch, i32, u64), usize>,
    /// The records of failed requests, by partition and digest.
    in_doubt: BTreeMap<(TopicPartition, u64), Uid>,
    /// The requests whose responses a client still awaits, by connection number.
    awaited: BTreeMap<usize, VecDeque<Attempt>>,
    /// The broker of each connection, and the requests that it may still append.
    unserved: BTreeMap<usize, (NodeId, VecDeque<Attempt>)>,
}

/// Records that were sent together. Their uids are consecutive.
pub(crate) struct SentBatch {
    pub first: Uid,
    pub count: u32,
    /// The partition that the batch was sent to or, if a leader appended it to a recreated topic, the new partition.
    pub partition: TopicPartition,
    /// The connection of the first attempt.
    pub link: Link,
    pub producer: Option<ProducerId>,
    /// The producer epoch and base sequence.
    sequence: (ProducerEpoch, i32),
    /// The number of attempts that no broker has definitely rejected.
    unrefused: u32,
    /// A hash of the records, excluding timestamps because the leader may overwrite them.
    content: u64,
    /// The last error while the batch is unresolved. `None` once it has an outcome.
    open: Option<ErrorCode>,
}

#[derive(Clone)]
struct Attempt {
    id: RequestId,
    acks: Acks,
    is_received: bool,
    batches: Vec<AttemptedBatch>,
}

#[derive(Clone)]
struct AttemptedBatch {
    /// An index into [`Sends::batches`].
    index: usize,
    /// The partition as named in the request and its response.
    partition: TopicPartition,
    records: RecordBatch,
}

impl SentBatch {
    pub fn uids(&self) -> impl Iterator<Item = Uid> + use<> {
        (self.first.0..self.first.0 + u64::from(self.count)).map(Uid)
    }

    fn give_up(&mut self, mut write: impl FnMut(What)) {
        let (Some(error), partition) = (self.open.take(), Some(self.partition)) else {
            return;
        };
        for uid in self.uids() {
            write(match self.unrefused {
                0 => What::SendFailed(SendFailed { uid, partition, error }),
                _ => What::SendUnknown(SendUnknown { uid, partition, error }),
            });
        }
    }
}

/// Whether this error guarantees that the broker did not store the batch. The listed errors can be returned after an
/// append.
fn is_refusal(error: ErrorCode) -> bool {
    use ErrorCode as E;
    !matches!(
        error,
        E::RequestTimedOut
            | E::NetworkException
            | E::NotLeaderOrFollower
            | E::NotEnoughReplicasAfterAppend
            | E::KafkaStorageError
            | E::UnknownServerError
    )
}

/// The records of a batch, each with its fingerprint.
fn records(batch: &RecordBatch) -> Vec<(Record, u32)> {
    let plain = batch.decompressed(CODECS);
    let records = plain.iter().flat_map(RecordBatch::records).map_while(Result::ok);
    let with_fingerprint = |record: Record| {
        let fingerprint = fingerprint(record.key.as_deref(), record.value.as_deref(), &record.headers);
        (record, fingerprint)
    };
    records.map(with_fingerprint).collect()
}

fn content(records: &[(Record, u32)]) -> u64 {
    digest_of(
        &records
            .iter()
            .map(|(_, fingerprint)| *fingerprint)
            .collect::<Vec<u32>>(),
    )
}

fn digest(partition: TopicPartition, (record, fingerprint): &(Record, u32)) -> (TopicPartition, u64) {
    (partition, digest_of(&(record.timestamp, fingerprint)))
}

impl Model {
    pub(super) fn produce_sent(&mut self, ctx: &Context<'_>, link: Link, id: RequestId, request: &ProduceRequest) {
        let mut attempt = Attempt {
            id,
            acks: request.acks,
            is_received: false,
            batches: Vec::new(),
        };
        let (sends, out) = (&mut self.external.sends, &mut self.external.derived);
        let transactions = &mut self.external.transactions;
        for (partition, batch) in &request.partitions {
            let topic = self
                .ids
                .get(&partition.topic)
                .map(|index| self.topics[*index].name.as_str());
            let transaction = |out: &mut Output| {
                let id = &request
                    .transaction
                    .as_ref()
                    .filter(|_| batch.is_transactional())?
                    .transactional_id;
                Some(transactions.current(ctx, id, (batch.producer_id(), batch.producer_epoch()), out))
            };
            let to = (topic.unwrap_or_default().into(), *partition);
            let next = sends.batches.len();
            let index = sends.invoke(ctx, link, to, batch, transaction, out);
            sends.batches[index].unrefused += 1;
            let pipelines = self.external.pipelines.iter_mut();
            for pipeline in pipelines.filter(|pipeline| index == next && pipeline.writes(topic.unwrap_or_default())) {
                for ((record, _), uid) in records(batch).iter().zip(sends.batches[index].uids()) {
                    pipeline.output_sent(&self.external.matcher, topic.unwrap_or_default(), uid, record);
                }
            }
            attempt.batches.push(AttemptedBatch {
                index,
                partition: *partition,
                records: batch.clone(),
            });
            if request.acks == Acks::None {
                sends.acknowledge(ctx, index, None, Acks::None, out);
            }
        }
        let (_, unserved) = sends
            .unserved
            .entry(link.number)
            .or_insert((link.server, VecDeque::new()));
        unserved.push_back(attempt.clone());
        if request.acks != Acks::None {
            sends.awaited.entry(link.number).or_default().push_back(attempt);
        }
    }

    /// A witness line for a send that was acknowledged as a duplicate of a different batch with the same sequence
    /// number, if that happened.
    pub fn reused_sequence(&self, nodes: &Nodes, send: Send, ack: Ack) -> Option<Line> {
        let sends = Some(&self.external.sends).filter(|sends| !sends.batches.is_empty())?;
        let stored = self.partitions[ack.partition].committed_log.at(ack.offset?)?.uid?;
        let (batch, other) = (sends.batch_of(send.uid), sends.batch_of(stored));
        let (producer, (epoch, sequence)) = (batch.producer?, batch.sequence);
        (batch.first != other.first && (batch.producer, batch.sequence) == (other.producer, other.sequence)).then(|| {
            let (name, producer) = (nodes.named(batch.link.client), describe::producer(producer, epoch));
            let text = format!(
                "{name} used sequence {sequence} ({producer}) for both uid {} and uid {}, so the leader discarded the second as a retry",
                stored.0, send.uid.0
            );
            Line { at: send.invoked, text }
        })
    }

    /// Matches a leader's append to the send behind it, and passes the uids to the committed log and the pipelines.
    pub(super) fn identify(&mut self, ctx: &Context<'_>, event: &Appended) {
        let batch = &event.batch;
        if let Some(marker) = batch.end_txn_marker() {
            let span = (self.partition_index(event.partition), batch.producer_id());
            let pipelines = self.external.pipelines.iter_mut();
            return pipelines.for_each(|pipeline| pipeline.ended(span, marker.committed));
        }
        let is_real = self.contract.has_real_brokers;
        // Before version 13, Produce has no topic ids. Kafka then appends a deleted topic's batch to the recreated one.
        let targets = if is_real {
            self.namesakes(event.partition).collect()
        } else {
            vec![event.partition]
        };
        let Some(first) = self.external.sends.appended(ctx.node, event, &targets, is_real) else {
            return;
        };
        let index = self.partition_index(event.partition);
        let partition = &mut self.partitions[index];
        let uids = partition.committed_log.uids.get_or_insert_default();
        uids.insert((batch.leader_epoch(), batch.base_offset()), first);
        let Some(topic) = partition.topic.map(|topic| &self.topics[topic].name) else {
            return;
        };
        if !self.contract.pipelines.is_empty()
            || self.contract.invariants.iter().any(|invariant| invariant.reads(topic))
        {
            self.external.appended.push((index, batch.clone()));
        }
        let producer = batch.is_transactional().then(|| batch.producer_id());
        for pipeline in self
            .external
            .pipelines
            .iter_mut()
            .filter(|pipeline| pipeline.has(topic))
        {
            for ((record, _), uid) in records(batch).iter().zip((first.0..).map(Uid)) {
                pipeline.appended(
                    &mut self.external.matcher,
                    ctx.at,
                    topic,
                    (index, producer),
                    uid,
                    record,
                );
            }
        }
    }
}

impl Sends {
    /// The batch that contains `uid`.
    pub fn batch_of(&self, uid: Uid) -> &SentBatch {
        &self.batches[self.batches.partition_point(|batch| batch.first <= uid) - 1]
    }

    /// Registers a batch and returns its index. Writes its sends to the history, unless it is a retry that the broker
    /// can deduplicate.
    fn invoke(
        &mut self,
        ctx: &Context<'_>,
        link: Link,
        (topic, partition): (TopicName, TopicPartition),
        batch: &RecordBatch,
        transaction: impl FnOnce(&mut Output) -> Option<TransactionNumber>,
        out: &mut Output,
    ) -> usize {
        let (records, index) = (records(batch), self.batches.len());
        let (content, producer) = (content(&records), Some(batch.producer_id()).filter(|id| id.0 >= 0));
        if let Some(producer) = producer {
            let key = (
                partition,
                producer,
                batch.producer_epoch(),
                batch.base_sequence().0,
                content,
            );
            let known = *self.sequenced.entry(key).or_insert(index);
            if known != index {
                return known;
            }
        }
        let transaction = transaction(out);
        let first = self
            .batches
            .last()
            .map_or(1, |last| last.first.0 + u64::from(last.count));
        self.batches.push(SentBatch {
            first: Uid(first),
            count: records.len() as u32,
            partition,
            link,
            producer,
            sequence: (batch.producer_epoch(), batch.base_sequence().0),
            unrefused: 0,
            content,
            open: Some(ErrorCode::RequestTimedOut),
        });
        for (record, uid) in records.into_iter().zip((first..).map(Uid)) {
            if !self.in_doubt.is_empty()
                && let Some(earlier) = self.in_doubt.remove(&digest(partition, &record))
            {
                self.repeats
                    .insert(uid, self.repeats.get(&earlier).copied().unwrap_or(earlier));
            }
            out.0.push(Derived::Stamp(partition, record.0.timestamp));
            let (Record { key, value, .. }, fingerprint) = record;
            self.tombstones.extend(value.is_none().then_some(uid));
            let sent = SentRecord {
                uid,
                topic: topic.clone(),
                key,
                value,
                fingerprint,
                payload: fingerprint,
                hop: None,
                is_probe: false,
                transaction,
            };
            out.write(ctx, What::SendInvoked(sent));
        }
        index
    }

    fn acknowledge(
        &mut self,
        ctx: &Context<'_>,
        index: usize,
        base_offset: Option<Offset>,
        acks: Acks,
        out: &mut Output,
    ) {
        let batch = &mut self.batches[index];
        if batch.open.take().is_some() {
            let (uids, partition) = (batch.uids().collect(), batch.partition);
            out.write(
                ctx,
                What::SendsOk(SendsOk {
                    uids,
                    partition,
                    base_offset,
                    acks,
                }),
            );
        }
    }

    /// Handles an attempt that ended without an acknowledgement. An idempotent batch stays open, since a retry may
    /// still succeed.
    fn fail(&mut self, ctx: &Context<'_>, sent: &AttemptedBatch, error: ErrorCode, out: &mut Output) {
        let batch = &mut self.batches[sent.index];
        let Some(last_error) = &mut batch.open else { return };
        *last_error = error;
        batch.unrefused -= u32::from(is_refusal(error));
        for (record, uid) in records(&sent.records).iter().zip(batch.uids()) {
            self.in_doubt.insert(digest(batch.partition, record), uid);
        }
        if batch.producer.is_none() {
            batch.give_up(|what| out.write(ctx, what));
        }
    }

    pub(super) fn received(&mut self, link: Link, id: RequestId) {
        let attempts = self
            .unserved
            .get_mut(&link.number)
            .into_iter()
            .flat_map(|(_, attempts)| attempts);
        if let Some(attempt) = attempts.into_iter().find(|attempt| attempt.id == id) {
            attempt.is_received = true;
        }
    }

    pub(super) fn responded(&mut self, link: Link, id: RequestId) {
        if let Some((_, attempts)) = self.unserved.get_mut(&link.number) {
            attempts.retain(|attempt| attempt.id > id);
        }
    }

    /// Finds the batch that `leader` has appended among those sent to one of `targets`, and returns its first uid. A
    /// broker serves one request per connection at a time, but a real broker's append may be observed before its
    /// response to the previous request.
    fn appended(&mut self, leader: NodeId, event: &Appended, targets: &[TopicPartition], is_real: bool) -> Option<Uid> {
        let batch = &event.batch;
        let header = |batch: &RecordBatch| (batch.producer_id(), batch.base_sequence(), batch.count());
        let mut rewritten = None;
        for (_, attempts) in self.unserved.values_mut().filter(|(server, _)| *server == leader) {
            for attempt in attempts.iter_mut().take_while(|attempt| attempt.is_received) {
                let found = attempt.batches.iter().position(|attempted| {
                    let known = &self.batches[attempted.index];
                    let sent = &attempted.records;
                    targets.contains(&attempted.partition)
                        && header(sent) == header(batch)
                        && (sent.crc() == batch.crc()
                            || known.content == *rewritten.get_or_insert_with(|| content(&records(batch))))
                });
                if let Some(found) = found {
                    let index = attempt.batches.swap_remove(found).index;
                    attempts.retain(|attempt| attempt.acks != Acks::None || !attempt.batches.is_empty());
                    self.redirect(index, event.partition);
                    return Some(self.batches[index].first);
                }
                if attempt.acks != Acks::None && !is_real {
                    break;
                }
            }
        }
        None
    }

    /// Records the partition that a batch was appended to, so that a retry to that partition counts as the same batch.
    fn redirect(&mut self, index: usize, partition: TopicPartition) {
        let batch = &mut self.batches[index];
        batch.partition = partition;
        if let Some(producer) = batch.producer {
            let (epoch, sequence) = batch.sequence;
            self.sequenced
                .insert((partition, producer, epoch, sequence, batch.content), index);
        }
    }

    pub(super) fn returned(
        &mut self,
        ctx: &Context<'_>,
        link: Link,
        id: RequestId,
        body: &ProduceResponse,
        out: &mut Output,
    ) {
        let awaited = self.awaited.get_mut(&link.number);
        let attempt = awaited.and_then(|all| all.remove(all.iter().position(|attempt| attempt.id == id)?));
        let Some(attempt) = attempt else { return };
        for batch in &attempt.batches {
            match body
                .partitions
                .iter()
                .find(|result| result.partition == batch.partition)
            {
                Some(result) if result.error.is_ok() => {
                    self.acknowledge(ctx, batch.index, result.base_offset, attempt.acks, out)
                }
                result => self.fail(
                    ctx,
                    batch,
                    result.map_or(ErrorCode::UnknownServerError, |of| of.error),
                    out,
                ),
            }
        }
    }

    pub(super) fn closed(&mut self, ctx: &Context<'_>, link: Link, out: &mut Output) {
        for attempt in self.awaited.remove(&link.number).into_iter().flatten() {
            for batch in &attempt.batches {
                self.fail(ctx, batch, ErrorCode::NetworkException, out);
            }
        }
        self.unserved
            .retain(|number, (_, attempts)| *number != link.number || !attempts.is_empty());
    }

    /// Drops the unserved requests of a connection that the broker no longer reads, except one that may be awaiting
    /// transaction verification and can still be appended.
    pub(super) fn abandoned(&mut self, link: Link) {
        let Some((server, mut attempts)) = self.unserved.remove(&link.number) else {
            return;
        };
        attempts.truncate(1);
        let is_transactional = |attempt: &Attempt| attempt.batches.iter().any(|batch| batch.records.is_transactional());
        if attempts
            .iter()
            .any(|attempt| attempt.is_received && is_transactional(attempt))
        {
            self.unserved.insert(link.number, (server, attempts));
        }
    }

    pub(super) fn process_ended(&mut self, ctx: &Context<'_>, out: &mut Output) {
        self.unserved.retain(|_, (server, _)| *server != ctx.node);
        for batch in self.batches.iter_mut().filter(|batch| batch.link.client == ctx.node) {
            // The history uses UNKNOWN_SERVER_ERROR for sends that are in flight when their process ends.
            if batch.unrefused > 0 {
                batch.open = batch.open.map(|_| ErrorCode::UnknownServerError);
            }
            batch.give_up(|what| out.write(ctx, what));
        }
    }

    pub(super) fn finish(&mut self, at: At, out: &mut Output) {
        for batch in &mut self.batches {
            let (process, incarnation) = (batch.link.client, 0);
            batch.give_up(|what| {
                out.0.push(Derived::Entry(Entry {
                    at,
                    process,
                    incarnation,
                    what,
                }))
            });
        }
    }
}
