//! The state that logs derive from their batches, and producer ids.

use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, LogState, ProducerState};
use broker_core::types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, Sequence};
use sim_events::history::{At, SimTime};

use crate::deadline::slack;
use crate::model::mirror::{Batch, Kind};
use crate::model::{CLOCKS, Harm, Model, Nodes, Notes, Partition, ReplicaRef, RoleChange, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// How many batches of a producer a log remembers (KIP-98).
const REMEMBERED: u32 = 5;

/// S3: a log's leader epoch cache and producer state follow from its batches.
#[derive(Default)]
pub(crate) struct LogStates;

impl Rule for LogStates {
    const EVIDENCE: Tier = Tier::Brokers;

    fn role_changed(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, change: &RoleChange<'_>) {
        self.state_rebuilt(scene, replica, change.log);
    }

    fn state_rebuilt(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, state: &LogState) {
        let (partition, log, kept) = (replica.partition, &replica.mirror, replica.mirror.kept());
        let leads = replica.leading.is_some().then_some(replica.epoch);
        let LogState { mut epochs, producers } = replay(log.batches(), leads);
        // A follower may still have the epoch in which it led and wrote nothing.
        if let (None, Some(&(epoch, start))) = (leads, state.epochs.last())
            && start == log.end()
            && epochs.last().is_none_or(|written| written.0 < epoch)
        {
            epochs.push((epoch, start));
        }
        begin_at(log.start, &mut epochs);
        // A log that restarted without a record has no earlier epoch.
        if state.epochs != epochs && !(kept.is_empty() && epochs.get(1..) == Some(&state.epochs)) {
            return violation!(scene, replica, Check::S3 => "a leader epoch cache does not match its log",
                "has the leader epoch cache {:?}, but its batches give {epochs:?}", state.epochs);
        }
        if state.producers == producers {
            return;
        }
        // The producers of deleted segments stay known, in a log that had those segments.
        let had_all = partition.begun_anew.iter().all(|(_, slot, _)| *slot != replica.slot)
            && !scene.nodes.has_new_folder_since(replica.node, 0)
            && !partition.is_cleaned;
        let remembered = if had_all { log.batches() } else { kept };
        let may_forget = |id| is_expired(scene.nodes, scene.at.time, partition, remembered, id);
        // Compaction removes the markers and the empty batches of transactions, and a marker outlives an expired state.
        let is_outlined = |id| {
            let has_markers = !partition.ledger.markers_of(id).is_empty();
            let recent = log
                .batches()
                .iter()
                .rev()
                .filter(|batch| batch.is_sent_by(id))
                .take(REMEMBERED as usize);
            has_markers && (partition.is_cleaned || partition.producers_expire_ms < scene.at.time.0 / 1_000_000)
                || log.is_cleaned
                    && recent
                        .last()
                        .is_some_and(|oldest| replica.may_have_compacted(Some(id), partition.append_time(oldest)))
        };
        let mut stated = state.producers.clone();
        stated.retain(|state| !is_outlined(state.producer_id));
        let may_forget = |id| is_outlined(id) || may_forget(id);
        // A producer that expired and came back is known only by its later batches.
        let expired = expired_until(scene.nodes, scene.at.time, partition);
        let mut recent = remembered.to_vec();
        recent.retain(|batch| batch.timestamp.0 > expired);
        let known = replay(&recent, None).producers;
        if !are_producers_of(&stated, &producers, &known, may_forget, log.batches()) {
            violation!(scene, replica, Check::S3 => "a producer state does not match its log",
                "has the producer state {:?}, but its batches give {producers:?}", state.producers);
        }
    }
}

/// Whether a producer has written nothing to `log` for `producer.id.expiration.ms`, so that a replica may forget it. A marker
/// does not bring back what is forgotten.
pub(super) fn is_expired(nodes: &Nodes, now: SimTime, partition: &Partition, log: &[Batch], id: ProducerId) -> bool {
    let newest = log
        .iter()
        .rfind(|batch| batch.is_sent_by(id))
        .map_or(0, |batch| batch.timestamp.0);
    newest <= expired_until(nodes, now, partition)
}

/// The newest timestamp with which a producer may have expired. Kafka goes by the timestamp of its last batch, not by
/// the time of the append (`ProducerStateManager.isProducerExpired`).
fn expired_until(nodes: &Nodes, now: SimTime, partition: &Partition) -> i64 {
    // A replica whose clock was ahead for a moment has forgotten it for good.
    let replicas = partition.replicas.iter().map(|replica| replica.node);
    let latest = nodes.wall(now).0 + CLOCKS / 10 + nodes.clocks.error(replicas, SimTime(0), now).ahead;
    latest.saturating_sub_unsigned(partition.producers_expire_ms)
}

/// Whether the producer of the committed batch with this offset had been idle for `producer.id.expiration.ms` when that
/// batch was appended.
pub(crate) fn had_expired(nodes: &Nodes, partition: &Partition, offset: Offset, appended: At) -> bool {
    let batches = &partition.ledger.batches;
    let (before, from) = batches.split_at(batches.partition_point(|batch| batch.next <= offset));
    let Some(id) = from.first().and_then(Batch::producer) else {
        return false;
    };
    before.iter().any(|batch| batch.is_sent_by(id)) && is_expired(nodes, appended.time, partition, before, id)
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
fn are_producers_of(
    stated: &[ProducerState],
    all: &[ProducerState],
    kept: &[ProducerState],
    are_idle: impl Fn(ProducerId) -> bool,
    log: &[Batch],
) -> bool {
    let find = |states: &[ProducerState], id: ProducerId| states.iter().find(|state| state.producer_id == id).copied();
    let is_known = |state: &ProducerState| {
        let (kept, most) = (find(kept, state.producer_id), find(all, state.producer_id));
        most.is_some_and(|most| {
            // A log that began after a producer's records knows it from its marker alone.
            let mut numbered = log.iter().filter_map(|batch| batch.numbered);
            let last = numbered.rfind(|batch| batch.producer() == state.producer_id);
            let ends_in_records = last.is_some_and(|batch| !batch.is_marker());
            let least = kept.map_or(u32::from(ends_in_records), |kept| kept.batches);
            let (batches, transaction_start) = (state.batches, state.transaction_start);
            let last_sequence = if batches == 0 {
                Sequence::NONE
            } else {
                most.last_sequence
            };
            let is_start_right = match (transaction_start, most.transaction_start) {
                (Some(start), Some(first)) => {
                    first <= start && kept.is_none_or(|kept| Some(start) <= kept.transaction_start)
                }
                (start, first) => start == first,
            };
            (least..=most.batches).contains(&batches)
                && is_start_right
                && ProducerState {
                    last_sequence,
                    batches,
                    transaction_start,
                    ..most
                } == *state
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
    for (base, batch) in log.iter().filter_map(|batch| Some((batch.base, batch.numbered?))) {
        let before = producers.get(&batch.producer());
        let known = before.filter(|known| known.producer_epoch == batch.epoch);
        let (last_sequence, batches) = known.map_or((Sequence::NONE, 0), |known| (known.last_sequence, known.batches));
        let open = before.and_then(|before| before.transaction_start);
        let (last_sequence, batches) = match batch.is_marker() {
            true => (last_sequence, batches),
            false => (batch.first.plus(batch.records - 1), REMEMBERED.min(batches + 1)),
        };
        let state = ProducerState {
            producer_id: batch.producer,
            producer_epoch: batch.epoch,
            last_sequence,
            batches,
            transaction_start: (batch.kind == Kind::Transactional).then(|| open.unwrap_or(base)),
        };
        producers.insert(batch.producer, state);
    }
    LogState {
        epochs,
        producers: producers.into_values().collect(),
    }
}

/// S4: a producer id and epoch are given to one producer.
#[derive(Default)]
pub(crate) struct ProducerIds {
    /// The node, the run of its process and the newest epoch of each idempotent producer.
    idempotent: SortedMap<ProducerId, (NodeId, usize, ProducerEpoch)>,
    /// The producers of a transactional id share its producer id, and may learn their epochs in any order.
    transactional: SortedMap<(ProducerId, ProducerEpoch), (NodeId, usize)>,
}

impl Rule for ProducerIds {
    const EVIDENCE: Tier = Tier::Clients;

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        let Event::ProducerIdAssigned(fact) = event else { return };
        let (id, epoch) = (fact.producer_id, fact.producer_epoch);
        let this = (scene.node, scene.nodes.life(scene.node));
        let other = match model.wire.clients.is_transactional(scene.node) {
            true => {
                let other = self
                    .transactional
                    .insert((id, epoch), this)
                    .filter(|other| *other != this);
                let idempotent = self.idempotent.get(&id).map(|(holder, _, epoch)| (*holder, *epoch));
                other.map(|(holder, _)| (holder, epoch)).or(idempotent)
            }
            false => {
                let other = self.idempotent.insert(id, (this.0, this.1, epoch));
                let other = other.filter(|&(holder, life, before)| epoch <= before || (holder, life) != this);
                other.map(|(holder, _, before)| (holder, before))
            }
        };
        if let Some((holder, before)) = other {
            let (first, second) = (scene.nodes.named(holder), scene.name());
            let ruling = model.excuse_at_coordinator(id, Harm::LostTransactionState.since(scene.ago(slack::RECOVERY)));
            let shape = "a producer id and epoch were given twice";
            scene.rule(Check::S4, ruling, shape, &Notes::default(), || {
                format!("{second} got producer id {id} with epoch {epoch}, which {first} had with epoch {before}")
            });
        }
    }
}
