//! Rules about the state that logs derive from their batches, and about producer ids.

use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, LogState, ProducerState};
use broker_core::types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, Sequence};
use sim_events::history::{At, SimTime};

use crate::deadline::slack;
use crate::model::replica_log::{Batch, Kind};
use crate::model::{CLOCK_SKEW_MS, Context, Harm, Model, Nodes, Notes, Partition, ReplicaRef, RoleChange};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// The number of recent batches per producer that a log remembers (KIP-98).
const REMEMBERED: u32 = 5;

/// S3: a log's leader epoch cache and producer state follow from its batches.
#[derive(Default)]
pub(crate) struct LogStates;

impl Rule for LogStates {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn role_changed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, change: &RoleChange<'_>) {
        self.state_rebuilt(ctx, replica, change.log);
    }

    fn state_rebuilt(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, state: &LogState) {
        let (partition, log, kept) = (replica.partition, &replica.replica_log, replica.replica_log.kept());
        let leads = replica.leading.is_some().then_some(replica.epoch);
        let LogState { mut epochs, producers } = replay(log.batches(), leads);
        // A follower may still have a cache entry for an epoch in which it led but wrote nothing.
        if let (None, Some(&(epoch, start))) = (leads, state.epochs.last())
            && start == log.end()
            && epochs.last().is_none_or(|written| written.0 < epoch)
        {
            epochs.push((epoch, start));
        }
        begin_at(log.start, &mut epochs);
        // An empty log that was reset to a new start offset has no cache entry for the epoch before the reset.
        if state.epochs != epochs && !(kept.is_empty() && epochs.get(1..) == Some(&state.epochs)) {
            return violation!(ctx, replica, Check::S3 => "a leader epoch cache does not match its log",
                "has the leader epoch cache {:?}, but its batches give {epochs:?}", state.epochs);
        }
        if state.producers == producers {
            return;
        }
        // A log still knows the producers of deleted segments, provided that it once had those segments.
        let had_all = partition.log_resets.iter().all(|(_, slot, _)| *slot != replica.slot)
            && !ctx.nodes.has_new_log_dir_since(replica.node, 0)
            && !partition.is_cleaned;
        let remembered = if had_all { log.batches() } else { kept };
        let may_forget = |id| is_expired(ctx.nodes, ctx.at.time, partition, remembered, id);
        // Whether the producer's state cannot be derived exactly: compaction removes the markers and empty batches of
        // transactions, and a marker may be appended after the producer's state has expired.
        let is_uncertain = |id| {
            let has_markers = !partition.committed_log.markers_of(id).is_empty();
            let recent = log
                .batches()
                .iter()
                .rev()
                .filter(|batch| batch.is_sent_by(id))
                .take(REMEMBERED as usize);
            has_markers && (partition.is_cleaned || partition.producers_expire_ms < ctx.at.time.0 / 1_000_000)
                || log.is_cleaned
                    && recent
                        .last()
                        .is_some_and(|oldest| replica.may_have_compacted(Some(id), partition.append_time(oldest)))
        };
        let mut stated = state.producers.clone();
        stated.retain(|state| !is_uncertain(state.producer_id));
        let may_forget = |id| is_uncertain(id) || may_forget(id);
        // A producer that expired and came back is known only by its later batches.
        let expired = expired_until(ctx.nodes, ctx.at.time, partition);
        let mut recent = remembered.to_vec();
        recent.retain(|batch| batch.timestamp.0 > expired);
        let known = replay(&recent, None).producers;
        if !is_valid_producer_state(&stated, &producers, &known, may_forget, log.batches()) {
            violation!(ctx, replica, Check::S3 => "a producer state does not match its log",
                "has the producer state {:?}, but its batches give {producers:?}", state.producers);
        }
    }
}

/// Whether a producer has written nothing to `log` for `producer.id.expiration.ms`, so that a replica may forget it. A
/// marker does not restore forgotten state.
pub(super) fn is_expired(nodes: &Nodes, now: SimTime, partition: &Partition, log: &[Batch], id: ProducerId) -> bool {
    let newest = log
        .iter()
        .rfind(|batch| batch.is_sent_by(id))
        .map_or(0, |batch| batch.timestamp.0);
    newest <= expired_until(nodes, now, partition)
}

/// The cut-off for expiry: a producer whose last batch has at most this timestamp may have expired by now. Kafka uses
/// the batch's timestamp, not the time of the append (`ProducerStateManager.isProducerExpired`).
fn expired_until(nodes: &Nodes, now: SimTime, partition: &Partition) -> i64 {
    // A replica whose clock was ahead, even briefly, has forgotten the producer permanently.
    let replicas = partition.replicas.iter().map(|replica| replica.node);
    let latest = nodes.wall(now).0 + CLOCK_SKEW_MS / 10 + nodes.clocks.error(replicas, SimTime(0), now).ahead;
    latest.saturating_sub_unsigned(partition.producers_expire_ms)
}

/// Whether the producer of the committed batch with this offset had been idle for `producer.id.expiration.ms` when that
/// batch was appended.
pub(crate) fn had_expired(nodes: &Nodes, partition: &Partition, offset: Offset, appended: At) -> bool {
    let batches = &partition.committed_log.batches;
    let (before, from) = batches.split_at(batches.partition_point(|batch| batch.next <= offset));
    let Some(id) = from.first().and_then(Batch::producer) else {
        return false;
    };
    before.iter().any(|batch| batch.is_sent_by(id)) && is_expired(nodes, appended.time, partition, before, id)
}

/// Trims a leader epoch cache so that it begins at offset `start`.
pub(crate) fn begin_at(start: Offset, epochs: &mut Vec<(LeaderEpoch, Offset)>) {
    if let Some(holder) = epochs.partition_point(|(_, begins)| *begins <= start).checked_sub(1) {
        epochs.drain(..holder);
        epochs[0].1 = start;
    }
}

/// Whether `stated` is a valid producer state for a log. `all` is derived from every batch that the log ever had, and
/// `kept` from the batches that retention has left. The log may have forgotten the deleted batches in a restart, and
/// the producers that `are_idle`.
fn is_valid_producer_state(
    stated: &[ProducerState],
    all: &[ProducerState],
    kept: &[ProducerState],
    are_idle: impl Fn(ProducerId) -> bool,
    log: &[Batch],
) -> bool {
    let find = |states: &[ProducerState], id: ProducerId| states.iter().find(|state| state.producer_id == id).copied();
    let is_known = |state: &ProducerState| {
        let (kept, complete) = (find(kept, state.producer_id), find(all, state.producer_id));
        complete.is_some_and(|complete| {
            // A log that starts after a producer's records knows the producer only from its marker.
            let mut producer_info = log.iter().filter_map(|batch| batch.producer_info);
            let last = producer_info.rfind(|batch| batch.producer() == state.producer_id);
            let ends_in_records = last.is_some_and(|batch| !batch.is_marker());
            let min = kept.map_or(u32::from(ends_in_records), |kept| kept.batches);
            let (batches, transaction_start) = (state.batches, state.transaction_start);
            let last_sequence = if batches == 0 {
                Sequence::NONE
            } else {
                complete.last_sequence
            };
            let is_start_right = match (transaction_start, complete.transaction_start) {
                (Some(start), Some(first)) => {
                    first <= start && kept.is_none_or(|kept| Some(start) <= kept.transaction_start)
                }
                (start, first) => start == first,
            };
            (min..=complete.batches).contains(&batches)
                && is_start_right
                && ProducerState {
                    last_sequence,
                    batches,
                    transaction_start,
                    ..complete
                } == *state
        })
    };
    let is_there = |kept: &ProducerState| find(stated, kept.producer_id).is_some() || are_idle(kept.producer_id);
    stated.iter().all(is_known) && kept.iter().all(is_there)
}

/// Replays a log's batches to derive its expected leader epochs and producer state (S3). If the replica `leads`, its
/// own epoch begins at the log end.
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
    for (base, batch) in log.iter().filter_map(|batch| Some((batch.base, batch.producer_info?))) {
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

/// S4: each producer id and epoch is given to only one producer.
#[derive(Default)]
pub(crate) struct ProducerIds {
    /// The node, process incarnation and newest epoch of each idempotent producer.
    idempotent: SortedMap<ProducerId, (NodeId, usize, ProducerEpoch)>,
    /// The node and process incarnation for each transactional producer id and epoch. Producers with the same
    /// transactional id share a producer id, and may learn their epochs in any order.
    transactional: SortedMap<(ProducerId, ProducerEpoch), (NodeId, usize)>,
}

impl Rule for ProducerIds {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        let Event::ProducerIdAssigned(payload) = event else {
            return;
        };
        let (id, epoch) = (payload.producer_id, payload.producer_epoch);
        let this = (ctx.node, ctx.nodes.incarnation(ctx.node));
        let other = match model.wire.clients.is_transactional(ctx.node) {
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
                let other =
                    other.filter(|&(holder, incarnation, before)| epoch <= before || (holder, incarnation) != this);
                other.map(|(holder, _, before)| (holder, before))
            }
        };
        if let Some((holder, before)) = other {
            let (first, second) = (ctx.nodes.named(holder), ctx.name());
            let class = model.excuse_at_coordinator(id, Harm::LostTransactionState.since(ctx.ago(slack::RECOVERY)));
            let category = "a producer id and epoch were given twice";
            ctx.finding(Check::S4, class, category, &Notes::default(), || {
                format!("{second} got producer id {id} with epoch {epoch}, which {first} had with epoch {before}")
            });
        }
    }
}
