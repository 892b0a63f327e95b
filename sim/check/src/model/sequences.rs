//! Whether Kafka's producer could be stuck on OUT_OF_ORDER_SEQUENCE_NUMBER.
//!
//! It normally bumps its epoch and goes on. Only a refusal with one of the causes here is recorded as damage.

use broker_core::protocol::{ErrorCode, ProduceRequest, ProduceResponse};
use broker_core::trace::BatchCompleted;
use broker_core::types::{NodeId, ProducerEpoch, ProducerId, Sequence};

use super::mirror::{Kind, Numbered};
use super::{Harm, Model, Partition, Scene};
use crate::history::SimTime;
use crate::kafka::is_retriable;
use crate::verdict::Clause;

/// An overtaken batch is among a producer's five in flight, so this many of its last batches show the gap.
const RECENT_BATCHES: usize = 10;

/// The epoch in which a producer numbers its batches for one partition.
#[derive(Clone, Copy)]
pub(super) struct Numbering {
    identity: (ProducerId, ProducerEpoch),
    since: SimTime,
    /// A batch of this epoch has failed, and the producer does not know that it may have left a gap.
    has_unnoticed_gap: bool,
}

/// In all of these, the scene's node is the producer.
impl Model {
    pub fn note_numbering(&mut self, scene: &Scene<'_>, request: &ProduceRequest) {
        for (partition, batch) in &request.partitions {
            let new = Numbering {
                identity: (batch.producer_id(), batch.producer_epoch()),
                since: scene.at.time,
                has_unnoticed_gap: false,
            };
            let numbering = self.numberings.entry((scene.node, *partition)).or_insert(new);
            if numbering.identity != new.identity {
                *numbering = new;
            }
        }
    }

    /// The producer suspects a gap only after a batch that expired while it was being retried.
    pub fn note_failed_batch(&mut self, scene: &Scene<'_>, batch: &BatchCompleted) {
        if is_retriable(batch.error)
            && let Some(numbering) = self.numberings.get_mut(&(scene.node, batch.partition))
        {
            let config = self.wire.clients.producer(scene.node);
            numbering.has_unnoticed_gap |=
                batch.attempts == 1 || config.is_some_and(|config| batch.attempts > config.retries);
        }
    }

    pub(super) fn note_refused_sequences(&mut self, scene: &Scene<'_>, leader: NodeId, response: &ProduceResponse) {
        for result in &response.partitions {
            if result.error == ErrorCode::OutOfOrderSequenceNumber
                && let Some(numbering) = self.numberings.get(&(scene.node, result.partition)).copied()
            {
                let partition = self.partition(result.partition);
                let loss = Harm::LostBatches.since(numbering.since).producer(numbering.identity.0);
                if numbering.has_unnoticed_gap
                    || partition.is_damaged(loss)
                    || numbering.was_overtaken(partition, leader)
                {
                    let extent = Harm::RefusedSequence
                        .during(scene.at.time, scene.at.time)
                        .node(scene.node);
                    partition.record_damage(Clause::SequenceRefused, extent);
                }
            }
        }
    }
}

impl Numbering {
    /// Whether the leader's log has a recent batch without its predecessor. A leader accepts any sequence number of a
    /// producer that it does not know (KAFKA-19880).
    fn was_overtaken(&self, partition: &Partition, leader: NodeId) -> bool {
        let Some(slot) = partition.slot_of(leader) else {
            return false;
        };
        let recent: Vec<Numbered> = partition.replicas[slot]
            .mirror
            .batches()
            .iter()
            .rev()
            .filter_map(|batch| batch.numbered)
            .filter(|batch| (batch.producer, batch.epoch) == self.identity && !matches!(batch.kind, Kind::Marker(_)))
            .take(RECENT_BATCHES)
            .collect();
        let starts_late =
            recent.len() < RECENT_BATCHES && recent.last().is_some_and(|oldest| oldest.first != Sequence(0));
        starts_late
            || recent
                .windows(2)
                .any(|pair| pair[1].first.plus(pair[1].records) != pair[0].first)
    }
}
