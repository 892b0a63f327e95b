//! X1: each state that a coordinator writes is a valid successor of its previous state in Kafka's state machine.

use broker_core::trace::{Event, TransactionCause as Cause, TransactionEntry, TransactionPhase as Phase};
use broker_core::types::TopicPartition;

use crate::kafka::Change;
use crate::model::transactions::ids::{Id, Write, is_unfinished};
use crate::model::{CLOCK_SKEW_MS, Context, Evidence, Model, Partition, ReplicaLog};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

/// From this epoch on, a transactional id may get a new producer id.
const EXHAUSTED: i16 = i16::MAX - 1;

#[derive(Default)]
pub(crate) struct TransactionStates;

impl Rule for TransactionStates {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        let name = match event {
            Event::TransactionChanged(event) => &event.entry.transactional_id,
            Event::TransactionalIdExpired(event) => &event.transactional_id,
            _ => return,
        };
        check(ctx, model, &model.transactions.ids[name]);
    }
}

fn check(ctx: &mut Context<'_>, model: &Model, id: &Id) {
    let (log, nodes) = (&model.partitions[id.log], ctx.nodes);
    let (Some((write, earlier)), Some(replica)) = (id.writes.split_last(), log.replica_on(ctx.node)) else {
        return;
    };
    // The states that the coordinator may have, newest first.
    let mut states = Vec::new();
    for before in earlier.iter().rev().filter(|before| before.is_in(&replica.replica_log)) {
        states.push(Some(before));
        if before.coordinator_epoch != write.coordinator_epoch || !before.may_be_unconfirmed(log, nodes) {
            break;
        }
    }
    let is_same_epoch = |before: &Write| before.coordinator_epoch == write.coordinator_epoch;
    if (states.last().copied().flatten())
        .is_none_or(|oldest| is_same_epoch(oldest) && oldest.may_be_unconfirmed(log, nodes))
    {
        states.push(None);
    }
    let flaws = states.iter().map(|before| {
        let step = Step {
            ctx,
            model,
            id,
            log,
            replica_log: &replica.replica_log,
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
    let ((check, category), at) = (flaws[0], ctx.at);
    ctx.bare_violation(check, category, || {
        let text = format!("{}: {category}", write.line(nodes, &id.name).text);
        Evidence::from(text).and(id.lines(nodes, at))
    });
}

struct Step<'a> {
    ctx: &'a Context<'a>,
    model: &'a Model,
    id: &'a Id,
    log: &'a Partition,
    /// The coordinator's own replica. A deposed coordinator lacks what its successor has written.
    replica_log: &'a ReplicaLog,
}

impl Step<'_> {
    /// The reason why `write` cannot follow `before`, if there is one.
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
        let category = if !self.is_epoch_right(old, new, *cause) {
            "a transaction has the wrong producer id or epoch"
        } else if !self.are_partitions_right(old, new, before?) {
            "a transaction's partitions changed without a request"
        } else if *cause == Cause::Timeout && self.start().is_some_and(|start| self.is_within(start, old.timeout_ms)) {
            "a transaction was aborted before its timeout"
        } else {
            return None;
        };
        Some((Check::X1, category))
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

    /// Whether this partition existed only in a deleted topic, and the recreated topic may have been unknown at the
    /// write `before`. Events omit the partitions of unknown topics.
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
        // The log identifies partitions by topic name, not by topic id.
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
        self.id
            .writes
            .iter()
            .rev()
            .filter(|write| write.is_in(self.replica_log))
    }

    /// The earliest write that can have started the current transaction.
    fn start(&self) -> Option<&Write> {
        let is_part = |write: &&Write| {
            write.entry().is_some_and(|entry| is_unfinished(entry.phase))
                || write.may_be_unconfirmed(self.log, self.ctx.nodes)
        };
        self.known().take_while(is_part).last()
    }

    /// Whether less than `ms` milliseconds have passed since `write`, on the clock of every possible coordinator.
    fn is_within(&self, write: &Write, ms: u64) -> bool {
        let (now, nodes) = (self.ctx.at.time, self.log.replicas.iter().map(|replica| replica.node));
        // A state gets its timestamp when it is prepared. For a complete state, that is before the markers are sent.
        let stamped = match write.cause() {
            Some(Cause::MarkersWritten) => self.known().find(|of| of.at <= write.at && of.decision().is_some()),
            _ => None,
        };
        let since = stamped.unwrap_or(write).at.time;
        let error = self.ctx.nodes.clocks.error(nodes, since, now).spread() + CLOCK_SKEW_MS / 10;
        now.since(since).as_millis() + u128::from(error.unsigned_abs()) < u128::from(ms)
    }
}

/// Kafka's table of valid previous states, without the states that are never written.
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
