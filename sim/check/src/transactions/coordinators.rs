//! A transaction coordinator acts on the state in its log: X2, and X7 for what it tells a new producer.

use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, TransactionEntry, TransactionPhase, TransactionsLoaded};
use broker_core::types::{LeaderEpoch, NodeId, TopicPartition};
use sim_events::history::{Entry, TransactionStep, What};
use sim_events::words;

use super::report_producer;
use crate::model::transactions::ids::Write;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Ruling};

/// X2: a coordinator leads its partition, has loaded it in that epoch, and has loaded all of it.
#[derive(Default)]
pub(crate) struct TransactionCoordinators {
    /// The epoch in which each node last loaded each partition, and the run of its process.
    loaded: SortedMap<(NodeId, TopicPartition), (LeaderEpoch, usize)>,
}

impl Rule for TransactionCoordinators {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        let (name, epoch, (log, _)) = match event {
            Event::TransactionsLoaded(fact) => {
                let term = (fact.coordinator_epoch, scene.nodes.life(scene.node));
                self.loaded.insert((scene.node, fact.partition), term);
                return check_loaded(scene, model, fact);
            }
            Event::TransactionChanged(fact) => (&fact.entry.transactional_id, fact.coordinator_epoch, fact.at),
            Event::TransactionalIdExpired(fact) => (&fact.transactional_id, fact.coordinator_epoch, fact.at),
            _ => return,
        };
        let id = &model.transactions.ids[name];
        let partition = &model.partitions[id.log];
        let replica = partition.replica_on(scene.node);
        let is_written = replica.zip(id.writes.last()).is_some_and(|(replica, write)| {
            // Several tombstones may be appended at once.
            let is_last = write.change.is_none() || write.offset.next() == replica.mirror.end();
            replica.leading_in(epoch).is_some() && write.is_in(&replica.mirror) && is_last
        });
        let term = (epoch, scene.nodes.life(scene.node));
        if partition.id != log || !is_written || self.loaded.get(&(scene.node, log)) != Some(&term) {
            violation!(scene, scene.name(), Check::X2 => "a broker that is not the coordinator changed a transaction",
                "changed {} in epoch {epoch} of {}, which is not the log that it has loaded for it",
                words::transactional_id(name), model.label(log));
        }
    }
}

fn check_loaded(scene: &mut Scene<'_>, model: &Model, fact: &TransactionsLoaded) {
    let shape = "a transaction coordinator loaded a state that differs from its log";
    let log = model.find(fact.partition);
    let Some(replica) = log.and_then(|log| log.replica_on(scene.node)) else {
        return violation!(scene, scene.name(), Check::X2 => shape,
            "loaded {}, of which it has no replica", model.label(fact.partition));
    };
    // A broker applies a batch of metadata before its coordinator learns of any election in it, and then resigns at once.
    if replica.epoch > fact.coordinator_epoch
        && replica.partition.leaders.get(&fact.coordinator_epoch) == Some(&replica.slot)
    {
        return;
    }
    if replica.leading_in(fact.coordinator_epoch).is_none() || fact.end != replica.mirror.end() {
        return violation!(scene, replica, Check::X2 => shape,
            "loaded it up to offset {} in epoch {}, but it ends at {} in epoch {}",
            fact.end, fact.coordinator_epoch, replica.mirror.end(), replica.epoch);
    }
    // Partitions are stored by name, and this node may not know a topic that is new or deleted. A name may
    // also resolve to a partition that the recreated topic lacks.
    let has_all_topics = !model.wire.applied.is_behind(scene, scene.node);
    let outline = |entry: &TransactionEntry, written| {
        let is_lasting = |id: &TopicPartition| {
            let known = model.find(*id).map_or(TopicPartition::new(id.topic, 0), |_| *id);
            !model.may_be_confused(known, written)
        };
        let mut entry = model.resolved(entry);
        entry.partitions.retain(|id| has_all_topics && is_lasting(id));
        entry.partitions.sort();
        entry
    };
    let ids = model.transactions.ids.values();
    for id in ids.filter(|id| id.log == replica.partition.index) {
        let stored = id.writes.iter().rfind(|write| write.is_in(&replica.mirror));
        let written = stored.map_or(scene.at, |write| write.at).time;
        let outline = |entry| outline(entry, written);
        let stored = stored.and_then(Write::entry);
        let loaded = fact.entries.iter().find(|entry| entry.transactional_id == id.name);
        if loaded.map(outline) != stored.map(outline) && !replica.may_have_compacted(None, written) {
            violation!(scene, replica, Check::X2 => shape,
                "loaded {} for {}, but its log has {}", show(loaded), words::transactional_id(&id.name), show(stored));
        }
    }
}

fn show(entry: Option<&TransactionEntry>) -> String {
    entry.map_or_else(
        || "nothing".to_owned(),
        |entry| {
            let producer = words::producer(entry.producer_id, entry.producer_epoch);
            let partitions = reports::numbers::counted(entry.partitions.len() as u64, "partition");
            format!("{} ({producer}, {partitions})", words::transaction_phase(entry.phase))
        },
    )
}

/// X7: an initialisation succeeds only once its epoch is replicated. By X1, the previous transaction is complete then.
#[derive(Default)]
pub(crate) struct Initializations;

impl Rule for Initializations {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn entry(&mut self, scene: &mut Scene<'_>, model: &Model, entry: &Entry) {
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
            let node = scene.name();
            let shape = "a producer was initialised before its epoch was replicated";
            report_producer(scene, model, producer, (Check::X7, Ruling::Violation, shape), || {
                let id = words::transactional_id(&call.transactional_id);
                let producer = words::producer(producer, epoch);
                format!("{node} got {producer} for {id}, which has no such Empty state in the committed log")
            });
        }
    }
}
