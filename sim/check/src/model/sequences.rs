//! Determines whether Kafka's producer could get stuck on OUT_OF_ORDER_SEQUENCE_NUMBER.
//!
//! The producer normally bumps its epoch and continues. A rejection is recorded as an excuse (`Harm::RefusedSequence`)
//! only if it has one of the causes in this module.

use broker_core::protocol::{ErrorCode, ProduceRequest, ProduceResponse};
use broker_core::trace::BatchCompleted;
use broker_core::types::{NodeId, ProducerEpoch, ProducerId, Sequence};
use sim_events::history::SimTime;

use super::replica_log::{Kind, ProducerInfo};
use super::sends::Send;
use super::{Context, Harm, Model, Nodes, Partition};
use crate::client_libraries::Behaviour;
use crate::kafka::is_retriable;
use crate::verdict::Clause;

/// The number of recent batches per producer whose retries a leader recognises.
const REMEMBERED: usize = 5;
/// The number of recent batches per producer that are searched for a gap.
const RECENT_BATCHES: usize = 2 * REMEMBERED;

/// A producer's sequence numbering for one partition in its current epoch.
#[derive(Clone, Copy)]
pub(super) struct Numbering {
    identity: (ProducerId, ProducerEpoch),
    since: SimTime,
    /// The base sequence of the newest batch. `resent` is that of the last batch that was sent after a newer one.
    newest: Sequence,
    resent: Option<Sequence>,
    /// Whether a batch of this epoch has failed without the producer knowing that it may have left a gap.
    has_unnoticed_gap: bool,
}

/// In all of these methods, the context's node is the producer.
impl Model {
    pub fn note_numbering(&mut self, ctx: &Context<'_>, request: &ProduceRequest) {
        for (partition, batch) in &request.partitions {
            let new = Numbering {
                identity: (batch.producer_id(), batch.producer_epoch()),
                since: ctx.at.time,
                newest: batch.base_sequence(),
                resent: None,
                has_unnoticed_gap: false,
            };
            let numbering = self.numberings.entry((ctx.node, *partition)).or_insert(new);
            if numbering.identity != new.identity {
                *numbering = new;
            } else if new.newest.0 < numbering.newest.0 {
                numbering.resent = Some(new.newest);
            } else {
                numbering.newest = new.newest;
            }
        }
    }

    /// Records a completed batch. A producer notices a possible gap only if the batch expired while it was being
    /// retried, so any other retriable failure sets `has_unnoticed_gap`.
    pub fn note_completed_batch(&mut self, ctx: &Context<'_>, batch: &BatchCompleted) {
        if batch.attempts > 1
            && let Some(numbering) = self.numberings.get_mut(&(ctx.node, batch.partition))
        {
            numbering.resent = None;
        }
        if is_retriable(batch.error)
            && let Some(numbering) = self.numberings.get_mut(&(ctx.node, batch.partition))
        {
            let config = self.wire.clients.producer(ctx.node);
            numbering.has_unnoticed_gap |=
                batch.attempts == 1 || config.is_some_and(|config| batch.attempts > config.retries);
        }
    }

    pub(super) fn note_refused_sequences(&mut self, ctx: &Context<'_>, leader: NodeId, response: &ProduceResponse) {
        for result in &response.partitions {
            if result.error == ErrorCode::OutOfOrderSequenceNumber
                && let Some(numbering) = self.numberings.get(&(ctx.node, result.partition)).copied()
            {
                let partition = self.partition(result.partition);
                let loss = Harm::LostBatches.since(numbering.since).producer(numbering.identity.0);
                if numbering.has_unnoticed_gap
                    || partition.is_damaged(loss)
                    || numbering.was_overtaken(partition, leader)
                {
                    let extent = Harm::RefusedSequence.during(ctx.at.time, ctx.at.time).node(ctx.node);
                    partition.record_damage(Clause::SequenceRefused, extent);
                }
            }
        }
    }
}

impl Model {
    /// The clause that allows a producer to fail all its sends to a topic with this error, if there is one.
    pub fn excuse_stopped_producer(
        &self,
        nodes: &Nodes,
        node: NodeId,
        topic: &str,
        error: ErrorCode,
    ) -> Option<Clause> {
        // librdkafka stops sending to its other topics too.
        let refused = || Harm::RefusedSequence.since(nodes.started_at(node).time).node(node);
        match error {
            ErrorCode::OutOfOrderSequenceNumber => (Behaviour::StopsAtGap.applies_to(self.sends.library_of(node))
                && self.partitions.iter().any(|partition| partition.is_damaged(refused())))
            .then_some(Clause::PermanentGap),
            ErrorCode::UnknownTopicId => self.keeps_deleted_id(nodes, node, topic).then_some(Clause::KeptTopicId),
            _ => None,
        }
    }

    /// Whether a send was acknowledged with the offset of another record of its producer, whose library reuses sequence
    /// numbers.
    pub fn took_reused_sequence(&self, send: Send) -> bool {
        let Some(ack) = self.sends.ack(send).filter(|_| self.sends.reuses_sequences(send)) else {
            return false;
        };
        let committed_log = &self.partitions[ack.partition].committed_log;
        let offset = ack.offset.filter(|offset| committed_log.producer_at(*offset).is_some());
        let stored = offset.and_then(|offset| self.sends.find(committed_log.at(offset)?.uid?));
        stored.is_some_and(|stored| stored.uid != send.uid && stored.program == send.program)
    }
}

impl Numbering {
    fn was_overtaken(&self, partition: &Partition, leader: NodeId) -> bool {
        let Some(slot) = partition.slot_of(leader) else {
            return false;
        };
        let recent: Vec<ProducerInfo> = partition.replicas[slot]
            .replica_log
            .batches()
            .iter()
            .rev()
            .filter_map(|batch| batch.producer_info)
            .filter(|batch| (batch.producer, batch.epoch) == self.identity && !matches!(batch.kind, Kind::Marker(_)))
            .take(RECENT_BATCHES)
            .collect();
        has_gap(&recent) || self.resent.is_some_and(|resent| is_forgotten(&recent, resent))
    }
}

/// Whether one of a producer's `recent` batches, newest first, lacks its predecessor. A leader accepts any sequence
/// number from a producer that it does not know (KAFKA-19880).
fn has_gap(recent: &[ProducerInfo]) -> bool {
    let starts_late = recent.len() < RECENT_BATCHES && recent.last().is_some_and(|oldest| oldest.first != Sequence(0));
    starts_late
        || recent
            .windows(2)
            .any(|pair| pair[1].first.plus(pair[1].records) != pair[0].first)
}

/// Whether a retry is older than all batches that its leader remembers. The in-flight limit is per connection, so a new
/// leader can accept many batches while an old one has yet to respond.
fn is_forgotten(recent: &[ProducerInfo], resent: Sequence) -> bool {
    recent
        .get(REMEMBERED - 1)
        .is_some_and(|oldest| resent.0 < oldest.first.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batches(sequences: &[i32]) -> Vec<ProducerInfo> {
        let batch = |first: &i32| ProducerInfo {
            producer: ProducerId(1),
            epoch: ProducerEpoch(0),
            first: Sequence(*first),
            records: 1,
            kind: Kind::Idempotent,
        };
        sequences.iter().map(batch).collect()
    }

    #[test]
    fn only_a_missing_batch_is_a_gap() {
        assert!(has_gap(&batches(&[2, 1])));
        assert!(has_gap(&batches(&[3, 1, 0])));
        assert!(!has_gap(&batches(&[2, 1, 0])));
    }

    #[test]
    fn a_leader_must_recognise_the_last_five_batches() {
        let recent = batches(&[5, 4, 3, 2, 1, 0]);
        assert!(is_forgotten(&recent, Sequence(0)));
        assert!(!is_forgotten(&recent, Sequence(1)));
        assert!(!is_forgotten(&recent, Sequence(6)));
    }
}
