//! A transaction coordinator acts on the state in its log (X2), including when it initializes a producer (X7).

use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, TransactionEntry, TransactionPhase, TransactionsLoaded};
use broker_core::types::{LeaderEpoch, NodeId, TopicPartition};
use sim_events::describe;
use sim_events::history::{Entry, TransactionStep, What};

use super::report_producer;
use crate::model::transactions::ids::Write;
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification};

/// X2: a coordinator leads its partition, has loaded it in that epoch, and has loaded all of it.
#[derive(Default)]
pub(crate) struct TransactionCoordinators {
    /// For each node and partition, the leader epoch and the process incarnation in which the node last loaded it.
    loaded: SortedMap<(NodeId, TopicPartition), (LeaderEpoch, usize)>,
}

impl Rule for TransactionCoordinators {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        let (name, epoch, (log, _)) = match event {
            Event::TransactionsLoaded(event) => {
                let term = (event.coordinator_epoch, ctx.nodes.incarnation(ctx.node));
                self.loaded.insert((ctx.node, event.partition), term);
                return check_loaded(ctx, model, event);
            }
            Event::TransactionChanged(event) => (&event.entry.transactional_id, event.coordinator_epoch, event.at),
            Event::TransactionalIdExpired(event) => (&event.transactional_id, event.coordinator_epoch, event.at),
            _ => return,
        };
        let id = &model.transactions.ids[name];
        let partition = &model.partitions[id.log];
        let replica = partition.replica_on(ctx.node);
        let is_written = replica.zip(id.writes.last()).is_some_and(|(replica, write)| {
            // A write must be the last record in the log, except a tombstone, since several may be appended at once.
            let is_last = write.change.is_none() || write.offset.next() == replica.replica_log.end();
            replica.leading_in(epoch).is_some() && write.is_in(&replica.replica_log) && is_last
        });
        let term = (epoch, ctx.nodes.incarnation(ctx.node));
        if partition.id != log || !is_written || self.loaded.get(&(ctx.node, log)) != Some(&term) {
            violation!(ctx, ctx.name(), Check::X2 => "a broker that is not the coordinator changed a transaction",
                "changed {} in epoch {epoch} of {}, which is not the log that it has loaded for it",
                describe::transactional_id(name), model.label(log));
        }
    }
}

fn check_loaded(ctx: &mut Context<'_>, model: &Model, event: &TransactionsLoaded) {
    let category = "a transaction coordinator loaded a state that differs from its log";
    let log = model.find(event.partition);
    let Some(replica) = log.and_then(|log| log.replica_on(ctx.node)) else {
        return violation!(ctx, ctx.name(), Check::X2 => category,
            "loaded {}, of which it has no replica", model.label(event.partition));
    };
    // A broker applies a whole metadata batch before its coordinator learns of an election in that batch. The
    // coordinator then resigns immediately.
    if replica.epoch > event.coordinator_epoch
        && replica.partition.leaders.get(&event.coordinator_epoch) == Some(&replica.slot)
    {
        return;
    }
    if replica.leading_in(event.coordinator_epoch).is_none() || event.end != replica.replica_log.end() {
        return violation!(ctx, replica, Check::X2 => category,
            "loaded it up to offset {} in epoch {}, but it ends at {} in epoch {}",
            event.end, event.coordinator_epoch, replica.replica_log.end(), replica.epoch);
    }
    // Partitions are stored by name, and this node may not know a topic that is new or deleted. A name may
    // also resolve to a partition that the recreated topic lacks.
    let has_all_topics = !model.wire.applied.is_behind(ctx, ctx.node);
    let outline = |entry: &TransactionEntry, written| {
        let is_unambiguous = |id: &TopicPartition| {
            let known = model.find(*id).map_or(TopicPartition::new(id.topic, 0), |_| *id);
            !model.may_be_confused(known, written)
        };
        let mut entry = model.resolved(entry);
        entry.partitions.retain(|id| has_all_topics && is_unambiguous(id));
        entry.partitions.sort();
        entry
    };
    let ids = model.transactions.ids.values();
    for id in ids.filter(|id| id.log == replica.partition.index) {
        let stored = id.writes.iter().rfind(|write| write.is_in(&replica.replica_log));
        let written = stored.map_or(ctx.at, |write| write.at).time;
        let outline = |entry| outline(entry, written);
        let stored = stored.and_then(Write::entry);
        let loaded = event.entries.iter().find(|entry| entry.transactional_id == id.name);
        if loaded.map(outline) != stored.map(outline) && !replica.may_have_compacted(None, written) {
            violation!(ctx, replica, Check::X2 => category,
                "loaded {} for {}, but its log has {}", show(loaded), describe::transactional_id(&id.name), show(stored));
        }
    }
}

fn show(entry: Option<&TransactionEntry>) -> String {
    entry.map_or_else(
        || "nothing".to_owned(),
        |entry| {
            let producer = describe::producer(entry.producer_id, entry.producer_epoch);
            let partitions = reports::numbers::counted(entry.partitions.len() as u64, "partition");
            format!(
                "{} ({producer}, {partitions})",
                describe::transaction_phase(entry.phase)
            )
        },
    )
}

/// X7: InitProducerId succeeds only once the new epoch is replicated. X1 ensures that the previous transaction is
/// complete by then.
#[derive(Default)]
pub(crate) struct Initializations;

impl Rule for Initializations {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        let What::Transaction(call) = &entry.what else { return };
        let TransactionStep::Initialized(producer, epoch) = call.step else {
            return;
        };
        let is_stored = model.transactions.ids.get(&call.transactional_id).is_some_and(|id| {
            id.writes.iter().rev().any(|write| {
                let state = write.entry().map(|of| (of.phase, of.producer_id, of.producer_epoch));
                state == Some((TransactionPhase::Empty, producer, epoch))
                    && write.was_committed(&model.partitions[id.log])
            })
        });
        if !is_stored {
            let node = ctx.name();
            let category = "a producer was initialised before its epoch was replicated";
            report_producer(
                ctx,
                model,
                producer,
                (Check::X7, Classification::Violation, category),
                || {
                    let id = describe::transactional_id(&call.transactional_id);
                    let producer = describe::producer(producer, epoch);
                    format!("{node} got {producer} for {id}, which has no such Empty state in the committed log")
                },
            );
        }
    }
}
