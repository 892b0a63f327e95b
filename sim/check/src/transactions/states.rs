//! X1: each state that a coordinator writes follows from the one that it had, by Kafka's state machine.

use broker_core::trace::{Event, TransactionCause as Cause, TransactionEntry, TransactionPhase as Phase};
use broker_core::types::TopicPartition;

use crate::kafka::Change;
use crate::model::transactions::ids::{Id, Write, is_unfinished};
use crate::model::{CLOCKS, Evidence, Mirror, Model, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;

/// From this epoch on, a transactional id may get a new producer id.
const EXHAUSTED: i16 = i16::MAX - 1;

#[derive(Default)]
pub(crate) struct TransactionStates;

impl Rule for TransactionStates {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        let name = match event {
            Event::TransactionChanged(fact) => &fact.entry.transactional_id,
            Event::TransactionalIdExpired(fact) => &fact.transactional_id,
            _ => return,
        };
        check(scene, model, &model.transactions.ids[name]);
    }
}

fn check(scene: &mut Scene<'_>, model: &Model, id: &Id) {
    let (log, nodes) = (&model.partitions[id.log], scene.nodes);
    let (Some((write, earlier)), Some(replica)) = (id.writes.split_last(), log.replica_on(scene.node)) else {
        return;
    };
    // The states that the coordinator may have, newest first.
    let mut states = Vec::new();
    for before in earlier.iter().rev().filter(|before| before.is_in(&replica.mirror)) {
        states.push(Some(before));
        if before.coordinator_epoch != write.coordinator_epoch || !before.may_be_unconfirmed(log, nodes) {
            break;
        }
    }
    let is_own = |before: &Write| before.coordinator_epoch == write.coordinator_epoch;
    if (states.last().copied().flatten()).is_none_or(|oldest| is_own(oldest) && oldest.may_be_unconfirmed(log, nodes)) {
        states.push(None);
    }
    let flaws = states.iter().map(|before| {
        let step = Step {
            scene,
            model,
            id,
            log,
            mirror: &replica.mirror,
        };
        step.flaw(*before, write)
    });
    let written = states.iter().flatten().last().map_or(write.at, |oldest| oldest.at).time;
    let Some(flaws) = flaws
        .collect::<Option<Vec<_>>>()
        .filter(|_| !replica.may_have_compacted(None, written))
    else {
        return;
    };
    let ((check, shape), at) = (flaws[0], scene.at);
    scene.finds(check, shape, || {
        let text = format!("{}: {shape}", write.line(nodes, &id.name).text);
        Evidence::from(text).and(id.lines(nodes, at))
    });
}

struct Step<'a> {
    scene: &'a Scene<'a>,
    model: &'a Model,
    id: &'a Id,
    log: &'a Partition,
    /// The coordinator's replica. A deposed one lacks what its successor has written.
    mirror: &'a Mirror,
}

impl Step<'_> {
    /// Why `write` cannot follow `before`.
    fn flaw(&self, before: Option<&Write>, write: &Write) -> Option<(Check, &'static str)> {
        let old = before.and_then(Write::entry);
        let Some((new, cause)) = &write.change else {
            let expiration = self.model.config.transactional_id_expiration_ms;
            let is_early = old.is_some_and(|old| is_unfinished(old.phase))
                || before.is_some_and(|before| old.is_some() && self.is_within(before, expiration));
            return is_early.then_some((Check::X1, "a transactional id expired while it was in use"));
        };
        if !is_transition(old.map(|old| old.phase), new.phase, *cause) {
            return Some((Check::X1, "a transaction made an illegal state transition"));
        }
        if new.producer_epoch.0 < 0 {
            return Some((Check::X1, "a producer epoch overflowed"));
        }
        let old = old?;
        if let Cause::EndTxn(epoch) = *cause
            && epoch != old.producer_epoch
        {
            return Some(match self.model.transactions.successor((old.producer_id, epoch)) {
                Some(_) => (
                    Check::ZombieEffect,
                    "a fenced producer ended its successor's transaction",
                ),
                None => (Check::X1, "an EndTxn request was accepted with another epoch"),
            });
        }
        let shape = if !self.is_epoch_right(old, new, *cause) {
            "a transaction has the wrong producer id or epoch"
        } else if !self.are_partitions_right(old, new, before?) {
            "a transaction's partitions changed without a request"
        } else if *cause == Cause::Timeout && self.start().is_some_and(|start| self.is_within(start, old.timeout_ms)) {
            "a transaction was aborted before its timeout"
        } else {
            return None;
        };
        Some((Check::X1, shape))
    }

    fn is_epoch_right(&self, old: &TransactionEntry, new: &TransactionEntry, cause: Cause) -> bool {
        if new.producer_id != old.producer_id {
            return !is_unfinished(new.phase) && old.producer_epoch.0 >= EXHAUSTED && new.producer_epoch.0 == 0;
        }
        let raised = i32::from(new.producer_epoch.0) - i32::from(old.producer_epoch.0);
        let is_last_abort = old.producer_epoch.0 == i16::MAX && new.phase == Phase::PrepareAbort;
        match cause {
            _ if is_last_abort && Change::LastEpochFenced.applies(&self.model.config) => raised == 0,
            // A retry of the request gets the same epoch.
            Cause::InitProducerId if new.phase == Phase::Empty => matches!(raised, 0 | 1),
            Cause::InitProducerId | Cause::Timeout => raised == 1,
            Cause::EndTxn(_) => {
                raised == 1
                    || raised == 0
                        && old.phase == Phase::Ongoing
                        && self.model.has_old_protocol((old.producer_id, old.producer_epoch))
            }
            Cause::AddPartitions | Cause::MarkersWritten => raised == 0,
        }
    }

    /// Whether only a deleted topic had this partition, and its successor may have been unknown at the write `before`. A
    /// fact lists no partition of an unknown topic.
    fn is_left_of_deleted_topic(&self, id: TopicPartition, before: &Write) -> bool {
        self.model.find(TopicPartition::new(id.topic, 0)).is_some_and(|first| {
            self.model.may_be_confused(first.id, before.at.time)
                && self
                    .model
                    .predecessors(first)
                    .any(|old| old.id.partition == id.partition)
        })
    }

    fn are_partitions_right(&self, old: &TransactionEntry, new: &TransactionEntry, before: &Write) -> bool {
        // The log names partitions by their topics' names.
        let topic_of = |id: &TopicPartition| self.model.find(TopicPartition::new(id.topic, 0))?.topic;
        let is_within = |some: &TransactionEntry, all: &TransactionEntry| {
            let mut missing = some.partitions.iter().filter(|of| !all.partitions.contains(of));
            missing.all(|id| {
                // A recreated topic may lack the partition.
                let has_same_name = |other: &TopicPartition| {
                    other.partition == id.partition && topic_of(id).is_some() && topic_of(other) == topic_of(id)
                };
                self.model.may_be_confused(*id, before.at.time)
                    || all.partitions.iter().any(has_same_name)
                    || self.is_left_of_deleted_topic(*id, before)
            })
        };
        match new.phase {
            Phase::Ongoing => is_within(old, new),
            Phase::PrepareCommit | Phase::PrepareAbort => is_within(old, new) && is_within(new, old),
            Phase::Empty | Phase::CompleteCommit | Phase::CompleteAbort => new.partitions.is_empty(),
        }
    }

    /// The writes in the coordinator's log, newest first.
    fn known(&self) -> impl Iterator<Item = &Write> {
        self.id.writes.iter().rev().filter(|write| write.is_in(self.mirror))
    }

    /// The earliest write that can have started the current transaction.
    fn start(&self) -> Option<&Write> {
        let is_part = |write: &&Write| {
            write.entry().is_some_and(|entry| is_unfinished(entry.phase))
                || write.may_be_unconfirmed(self.log, self.scene.nodes)
        };
        self.known().take_while(is_part).last()
    }

    /// Whether no coordinator's clock can say that this many milliseconds have passed since a write.
    fn is_within(&self, write: &Write, ms: u64) -> bool {
        let (now, nodes) = (self.scene.at.time, self.log.replicas.iter().map(|replica| replica.node));
        // A state is stamped when it is prepared, which for a complete one is before its markers are sent.
        let stamped = match write.cause() {
            Some(Cause::MarkersWritten) => self.known().find(|of| of.at <= write.at && of.decision().is_some()),
            _ => None,
        };
        let since = stamped.unwrap_or(write).at.time;
        let error = self.scene.nodes.clocks.error(nodes, since, now).spread() + CLOCKS / 10;
        now.since(since).as_millis() + u128::from(error.unsigned_abs()) < u128::from(ms)
    }
}

/// Kafka's table of valid previous states, without those that are never written.
fn is_transition(from: Option<Phase>, to: Phase, cause: Cause) -> bool {
    let is_idle = matches!(from, Some(Phase::Empty | Phase::CompleteCommit | Phase::CompleteAbort));
    let is_ongoing = from == Some(Phase::Ongoing);
    match (to, cause) {
        (Phase::Empty, Cause::InitProducerId) => is_idle || from.is_none(),
        (Phase::Ongoing, Cause::AddPartitions) | (Phase::PrepareAbort, Cause::EndTxn(_)) => is_idle || is_ongoing,
        (Phase::PrepareCommit, Cause::EndTxn(_)) | (Phase::PrepareAbort, Cause::InitProducerId | Cause::Timeout) => {
            is_ongoing
        }
        (Phase::CompleteCommit, Cause::MarkersWritten) => from == Some(Phase::PrepareCommit),
        (Phase::CompleteAbort, Cause::MarkersWritten) => from == Some(Phase::PrepareAbort),
        _ => false,
    }
}
