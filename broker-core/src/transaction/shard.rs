//! The coordinator of one partition of `__transaction_state` (Kafka's `TransactionStateManager`).
//!
//! Unlike a group coordinator, this one appends each record immediately with `acks=all`, and changes its state only
//! when the record is committed. A record whose append timed out stays in the log, where the next coordinator finds it.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::markers::{self, Delivery, MarkerChannel, Owner};
use super::metadata::{Decision, Metadata, NewId, Producer, Rules};
use super::record::{self, Format, NamedPartition, Stored};
use crate::config::millis;
use crate::coordinator::{self, Election, PartialResponses, ResponseId, StateLog, Topics, client_error};
use crate::machine::{Context, Instant, ReplyTo};
use crate::protocol::{
    AddOffsetsToTxnResponse, AddPartitionsToTxnResponse, BatchBuilder, EndTxnResponse, ErrorCode,
    InitProducerIdResponse, Response, WritableTxnMarker,
};
use crate::sorted::SortedMap;
use crate::trace::{self, Event, TransactionCause, TransactionPhase};
use crate::types::{
    Offset, ProducerEpoch, ProducerId, TopicName, TopicPartition, TransactionState, TransactionVersion, TransactionalId,
};

pub(super) type Host<'a> = coordinator::Host<'a, Shared>;

/// The state shared by all shards of a broker.
pub(super) struct Shared {
    pub markers: MarkerChannel,
    /// Responses under construction. They are shared because one request may cover ids of several shards.
    pub responses: PartialResponses<AddPartitionsToTxnResponse>,
}

pub(super) struct Shard {
    pub log: StateLog<Transition>,
    pub ids: SortedMap<TransactionalId, Metadata>,
    /// Transactions whose markers are all written but whose completion record failed, each with its retry time.
    retries: Vec<(Instant, TransactionalId)>,
}

/// A record that waits to be committed.
pub(super) struct Transition {
    id: TransactionalId,
    /// `None` for a tombstone.
    next: Option<Metadata>,
    requester: Option<Requester>,
}

/// The request that waits for the outcome of a decision.
#[derive(Clone, Copy)]
pub(super) enum Requester {
    InitProducerId(ReplyTo),
    /// The pending response, and the index of the transaction in the request.
    AddPartitions(ResponseId, usize),
    AddOffsets(ReplyTo),
    EndTxn(ReplyTo, TransactionVersion, ProducerEpoch),
}

impl Requester {
    /// Responds with an error, or with the id and epoch that the producer is to use next.
    pub fn reply(self, ctx: &mut Context<'_>, shared: &mut Shared, outcome: Result<Producer, ErrorCode>) {
        let error = outcome.err().unwrap_or(ErrorCode::None);
        let is_v1_end = matches!(self, Requester::EndTxn(_, TransactionVersion::V1, _));
        let reported = outcome.ok().filter(|_| !is_v1_end);
        let (producer_id, producer_epoch) = reported.unwrap_or((ProducerId::NONE, ProducerEpoch::NONE));
        let (reply_to, response): (_, Response) = match self {
            Requester::InitProducerId(reply_to) => {
                let response = InitProducerIdResponse {
                    error,
                    producer_id,
                    producer_epoch,
                };
                (reply_to, response.into())
            }
            Requester::EndTxn(reply_to, ..) => {
                let response = EndTxnResponse {
                    error,
                    producer_id,
                    producer_epoch,
                };
                (reply_to, response.into())
            }
            Requester::AddOffsets(reply_to) => (reply_to, AddOffsetsToTxnResponse { error }.into()),
            Requester::AddPartitions(id, index) => {
                return shared.responses.fill(ctx, id, |response| {
                    let results = &mut response.transactions[index].1;
                    results.iter_mut().for_each(|(_, result)| *result = error);
                });
            }
        };
        ctx.out.respond(reply_to, response);
    }

    fn cause(self) -> TransactionCause {
        match self {
            Requester::InitProducerId(_) => TransactionCause::InitProducerId,
            Requester::AddPartitions(..) | Requester::AddOffsets(_) => TransactionCause::AddPartitions,
            Requester::EndTxn(.., epoch) => TransactionCause::EndTxn(epoch),
        }
    }
}

impl Shard {
    pub fn owner(&self) -> Owner {
        (self.log.partition, self.log.leader_epoch)
    }

    /// Writes the state that was decided for a request, or responds immediately if there is nothing to write.
    pub fn apply_decision(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        id: &TransactionalId,
        decision: Decision,
        requester: Requester,
    ) {
        match decision {
            Ok(Some(next)) => self.write(ctx, host, id, Some((next, requester.cause())), Some(requester)),
            Ok(None) => requester.reply(ctx, host.shared, Ok(self.ids[id].producer())),
            Err(error) => requester.reply(ctx, host.shared, Err(error)),
        }
    }

    /// Aborts the transactions that have been open for longer than their timeouts.
    pub fn abort_timed_out(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, new_id: NewId<'_>) {
        let rules = Rules {
            now: ctx.wall,
            config: host.config,
            quirks: host.quirks,
        };
        let late = self.ids.iter_mut();
        let late = late.filter(|(_, metadata)| metadata.has_timed_out(rules.now));
        let aborts = late.filter_map(|(id, metadata)| Some((id.clone(), metadata.fence(&rules, new_id).ok()?)));
        for (id, next) in aborts.collect::<Vec<_>>() {
            self.write(ctx, host, &id, Some((next, TransactionCause::Timeout)), None);
        }
    }

    /// Removes the ids that have not been used for `transactional.id.expiration.ms`.
    pub fn remove_expired(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        let expiration = millis(host.config.transactional_id_expiration_ms);
        let expired = self.ids.iter();
        let expired = expired.filter(|(_, metadata)| metadata.has_expired(ctx.wall, expiration));
        for id in expired.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.write(ctx, host, &id, None, None);
        }
    }

    /// Records that some partitions have their marker, and completes the transaction after the last one.
    pub fn markers_written(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, delivery: &Delivery) {
        let Some(metadata) = self.ids.get_mut(&delivery.id) else {
            return;
        };
        for partition in &delivery.partitions {
            metadata.stored.partitions.remove(partition);
        }
        if metadata.stored.partitions.is_empty() && host.shared.markers.end(&delivery.id, delivery.owner) {
            self.write_completion(ctx, host, &delivery.id);
        }
    }

    fn write_completion(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, id: &TransactionalId) {
        let next = self.ids[id].completed(ctx.wall);
        self.write(ctx, host, id, Some((next, TransactionCause::MarkersWritten)), None);
    }

    /// Appends the next state of an id, or its tombstone. The id accepts no other change until the append has committed
    /// or failed.
    fn write(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        id: &TransactionalId,
        change: Option<(Metadata, TransactionCause)>,
        requester: Option<Requester>,
    ) {
        self.ids.get_mut(id).expect("only known ids change").is_pending = true;
        let stored = change.as_ref().map(|(next, _)| &next.stored);
        let timeout = stored.map_or(millis(host.config.request_timeout_ms), |stored| stored.timeout);
        let appended = self.append(ctx, host, id, stored);
        if let Ok(offset) = appended {
            ctx.out.trace(self.event(host.topics, id, change.as_ref(), offset));
        }
        let transition = Transition {
            id: id.clone(),
            next: change.map(|(next, _)| next),
            requester,
        };
        let settled = match appended {
            Ok(_) => self.log.wait(ctx.now + timeout, transition),
            Err(_) => Some(transition),
        };
        if let Some(transition) = settled {
            coordinator::Shard::complete(self, ctx, host, transition, appended.map(drop));
        }
    }

    fn append(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        id: &TransactionalId,
        stored: Option<&Stored>,
    ) -> Result<Offset, ErrorCode> {
        if !host.replicas.has_min_isr(self.log.partition) {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        let format = match host.config.transaction_version {
            0 => Format::Plain,
            _ => Format::Flexible,
        };
        let value = stored.map(|stored| stored.encode(format, host.config.version));
        let mut batch = BatchBuilder::new();
        batch.push(ctx.wall, Some(&record::encode_key(id)), value.as_deref(), &[]);
        self.log.writer.append(ctx, host.replicas, &batch.build(), None)
    }

    fn event(
        &self,
        topics: &dyn Topics,
        id: &TransactionalId,
        change: Option<&(Metadata, TransactionCause)>,
        offset: Offset,
    ) -> Event {
        let (coordinator_epoch, at) = (self.log.leader_epoch, (self.log.partition, offset));
        match change {
            Some((next, cause)) => Event::TransactionChanged(Box::new(trace::TransactionChanged {
                entry: entry(topics, id, &next.stored),
                cause: *cause,
                coordinator_epoch,
                at,
            })),
            None => Event::TransactionalIdExpired(trace::TransactionalIdExpired {
                transactional_id: id.clone(),
                coordinator_epoch,
                at,
            }),
        }
    }
}

impl coordinator::Shard for Shard {
    type Waiter = Transition;
    type Shared = Shared;

    fn elected(_: &mut Context<'_>, _: &Host<'_>, election: Election) -> Shard {
        Shard {
            log: StateLog::new(election, Duration::ZERO),
            ids: SortedMap::new(),
            retries: Vec::new(),
        }
    }

    fn log(&self) -> &StateLog<Transition> {
        &self.log
    }

    fn log_mut(&mut self) -> &mut StateLog<Transition> {
        &mut self.log
    }

    fn load_record(
        &mut self,
        _: Offset,
        _: Option<ProducerId>,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), String> {
        let id = record::decode_key(key).ok_or("malformed key of a transaction record")?;
        match value {
            Some(value) => {
                let stored = Stored::decode(value).ok_or("malformed transaction record")?;
                self.ids.insert(id, stored.into())
            }
            None => self.ids.remove(&id),
        };
        Ok(())
    }

    fn loaded(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, end: Offset) {
        let entries = self.ids.iter();
        let entries = entries.map(|(id, metadata)| entry(host.topics, id, &metadata.stored));
        ctx.out.trace(Event::TransactionsLoaded(trace::TransactionsLoaded {
            partition: self.log.partition,
            coordinator_epoch: self.log.leader_epoch,
            end,
            entries: entries.collect(),
        }));
        let owner = self.owner();
        for (id, metadata) in self.ids.iter_mut() {
            send_markers(ctx.now, host.shared, owner, id, metadata);
        }
    }

    fn complete(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        Transition { id, next, requester }: Transition,
        outcome: Result<(), ErrorCode>,
    ) {
        let owner = self.owner();
        let metadata = self.ids.get_mut(&id).expect("an id stays while it is pending");
        let outcome = match outcome {
            Ok(()) if !host.replicas.has_min_isr(owner.0) => Err(ErrorCode::NotEnoughReplicasAfterAppend),
            outcome => outcome,
        };
        let reply = match (outcome, next) {
            (Ok(()), None) => return drop(self.ids.remove(&id)),
            (Ok(()), Some(next)) => {
                *metadata = next;
                send_markers(ctx.now, host.shared, owner, &id, metadata);
                match (metadata.prepared(), requester) {
                    // The new producer has fenced its predecessor. It must retry, and gets its epoch once the old
                    // transaction is aborted.
                    (Some(_), Some(Requester::InitProducerId(_))) => Err(ErrorCode::ConcurrentTransactions),
                    (Some(_), _) => Ok(metadata.completed(ctx.wall).producer()),
                    (None, _) => Ok(metadata.producer()),
                }
            }
            (Err(error), _) => {
                match metadata.prepared() {
                    Some(_) => self.retries.push((ctx.now + markers::RETRY, id)),
                    None => metadata.is_pending = false,
                }
                Err(client_error(error))
            }
        };
        if let Some(requester) = requester {
            requester.reply(ctx, host.shared, reply);
        }
    }

    fn on_wake(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        let due: Vec<_> = self.retries.extract_if(.., |(at, _)| *at <= ctx.now).collect();
        for (_, id) in due {
            self.write_completion(ctx, host, &id);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.retries.first().map(|(at, _)| *at)
    }

    fn unload(self, _: &mut Context<'_>, host: &mut Host<'_>) {
        host.shared.markers.resign(self.owner());
    }
}

/// Starts sending the markers of a transaction, if it is in a prepare state.
fn send_markers(now: Instant, shared: &mut Shared, owner: Owner, id: &TransactionalId, metadata: &mut Metadata) {
    let Some(result) = metadata.prepared() else { return };
    metadata.is_pending = true;
    let delivery = Delivery {
        id: id.clone(),
        owner,
        transaction_version: metadata.stored.client_version,
        marker: WritableTxnMarker {
            producer_id: metadata.stored.producer_id,
            producer_epoch: metadata.stored.producer_epoch,
            result,
            coordinator_epoch: owner.1,
            partitions: Vec::new(),
        },
        partitions: metadata.stored.partitions.iter().cloned().collect(),
    };
    shared.markers.begin(now, delivery);
}

/// Resolves a transaction's partitions to topic ids, skipping topics that do not exist.
fn resolve(topics: &dyn Topics, stored: &Stored) -> Vec<TopicPartition> {
    let by_id = |(topic, index): &NamedPartition| Some(TopicPartition::new(topics.topic(topic)?.0, index.0));
    stored.partitions.iter().filter_map(by_id).collect()
}

fn entry(topics: &dyn Topics, id: &TransactionalId, stored: &Stored) -> trace::TransactionEntry {
    let is_unknown = |topic: &TopicName| &*topic.0 == TopicName::CONSUMER_OFFSETS && topics.topic(topic).is_none();
    let unknown = stored.partitions.iter().filter(|(topic, _)| is_unknown(topic));
    trace::TransactionEntry {
        transactional_id: id.clone(),
        producer_id: stored.producer_id,
        producer_epoch: stored.producer_epoch,
        phase: match stored.state {
            TransactionState::Empty | TransactionState::Dead => TransactionPhase::Empty,
            TransactionState::Ongoing | TransactionState::PrepareEpochFence => TransactionPhase::Ongoing,
            TransactionState::PrepareCommit => TransactionPhase::PrepareCommit,
            TransactionState::PrepareAbort => TransactionPhase::PrepareAbort,
            TransactionState::CompleteCommit => TransactionPhase::CompleteCommit,
            TransactionState::CompleteAbort => TransactionPhase::CompleteAbort,
        },
        partitions: resolve(topics, stored),
        offsets_partitions: unknown.map(|(_, index)| *index).collect(),
        timeout_ms: stored.timeout.as_millis() as u64,
    }
}
