//! What logs remember of idempotent producers: S3; and who those are: S4.

use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, LogState, ProducerState};
use broker_core::types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId};

use crate::model::mirror::Batch;
use crate::model::witness::Notes;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;

/// How many batches of a producer a log remembers (KIP-98).
const REMEMBERED: u32 = 5;

/// Whether a log that starts at `start` may say this of its epochs, where `replayed` are those of all that it ever had:
/// the one that holds the start begins there.
pub(crate) fn are_epochs_from(
    start: Offset,
    mut replayed: Vec<(LeaderEpoch, Offset)>,
    stated: &[(LeaderEpoch, Offset)],
    is_empty: bool,
) -> bool {
    begin_at(start, &mut replayed);
    // A log that has started again without a record knows of no epoch before.
    stated == replayed || is_empty && !replayed.is_empty() && stated == &replayed[1..]
}

/// Leaves the epochs of what lies from `start` on.
pub(crate) fn begin_at(start: Offset, epochs: &mut Vec<(LeaderEpoch, Offset)>) {
    if let Some(holder) = epochs.partition_point(|(_, begins)| *begins <= start).checked_sub(1) {
        epochs.drain(..holder);
        epochs[0].1 = start;
    }
}

/// Whether a log may say this of its producers. `all` follows from everything that it ever had, and `kept` from what
/// retention has left: of the rest it may have forgotten some since it started again, and those that `are_idle`.
pub(crate) fn are_producers_of(
    stated: &[ProducerState],
    all: &[ProducerState],
    kept: &[ProducerState],
    are_idle: impl Fn(ProducerId) -> bool,
) -> bool {
    if stated == all {
        return true;
    }
    let find = |states: &[ProducerState], id: ProducerId| states.iter().find(|state| state.producer_id == id).copied();
    let is_known = |state: &ProducerState| {
        let least = find(kept, state.producer_id).map_or(1, |kept| kept.batches);
        let most = find(all, state.producer_id);
        most.is_some_and(|most| {
            let batches = state.batches;
            (least..=most.batches).contains(&batches) && ProducerState { batches, ..most } == *state
        })
    };
    let is_there = |kept: &ProducerState| find(stated, kept.producer_id).is_some() || are_idle(kept.producer_id);
    stated.iter().all(is_known) && kept.iter().all(is_there)
}

/// What a log must know of its epochs and producers (S3): a replay of its batches. A leader's own epoch begins at the end.
pub(crate) fn replay(log: &[Batch], leads: Option<LeaderEpoch>) -> LogState {
    let mut epochs: Vec<(LeaderEpoch, Offset)> = Vec::new();
    let mut producers: SortedMap<ProducerId, ProducerState> = SortedMap::new();
    let end = log.last().map_or(Offset::ZERO, |last| last.next);
    let begun = log.iter().map(|batch| (batch.epoch, batch.base));
    for (epoch, start) in begun.chain(leads.map(|epoch| (epoch, end))) {
        if epochs.last().is_none_or(|(last, _)| *last != epoch) {
            epochs.push((epoch, start));
        }
    }
    for batch in log.iter().filter_map(|batch| batch.numbered) {
        let known = producers
            .get(&batch.producer)
            .filter(|known| known.producer_epoch == batch.epoch);
        let state = ProducerState {
            producer_id: batch.producer,
            producer_epoch: batch.epoch,
            last_sequence: batch.first.plus(batch.records - 1),
            batches: known.map_or(1, |known| REMEMBERED.min(known.batches + 1)),
        };
        producers.insert(batch.producer, state);
    }
    LogState {
        epochs,
        producers: producers.into_values().collect(),
    }
}

/// Who has which producer id.
#[derive(Default)]
pub(crate) struct ProducerIds(SortedMap<ProducerId, Holder>);

struct Holder {
    node: NodeId,
    life: usize,
    epoch: ProducerEpoch,
}

impl Rule for ProducerIds {
    const EVIDENCE: Tier = Tier::Clients;

    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        let Event::ProducerIdAssigned(fact) = event else { return };
        let holder = Holder {
            node: scene.node,
            life: scene.nodes.life(scene.node),
            epoch: fact.producer_epoch,
        };
        let (node, life, epoch) = (holder.node, holder.life, holder.epoch);
        let Some(before) = self.0.insert(fact.producer_id, holder) else {
            return;
        };
        let is_next = before.epoch < epoch && (before.node, before.life) == (node, life);
        if is_next {
            return;
        }
        scene.violation(
            Check::S4,
            "a producer id and epoch were given twice",
            &Notes::default(),
            || {
                let (first, second) = (scene.nodes.named(before.node), scene.nodes.named(node));
                format!(
                    "{second} got producer id {} in epoch {epoch}, which {first} had got in epoch {}",
                    fact.producer_id, before.epoch
                )
            },
        );
    }
}
