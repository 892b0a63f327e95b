//! L6: every transaction ends.

use broker_core::config::millis;
use broker_core::trace::TransactionPhase;
use broker_core::types::{NodeId, TransactionalId};
use reports::units::show_seconds;
use sim_events::describe;
use sim_events::history::{At, SimTime};

use super::report_producer;
use crate::deadline::{Deadline, Excuses, Obligations, Scope, slack};
use crate::model::transactions::ids::{Id, is_unfinished};
use crate::model::{Context, Evidence, Harm, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Clause};
use crate::{Finish, kafka};

/// A coordinator aborts a transaction after its timeout, and completes one that is decided.
#[derive(Default)]
pub(crate) struct OpenTransactions(Obligations<(TransactionalId, At)>);

impl Rule for OpenTransactions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        let ids = model.transactions.ids.values();
        self.0.renew(ids.filter_map(|id| obligation(ctx, model, id)).collect());
        for ((name, since), _) in self.0.overdue(ctx) {
            let id = &model.transactions.ids[&name];
            let Some(entry) = id.until(since).last().and_then(|write| write.entry()) else {
                continue;
            };
            let category = match entry.phase {
                TransactionPhase::Ongoing => "a transaction is not aborted after its timeout",
                _ => "a decided transaction is not completed",
            };
            // A partition refuses the markers of a coordinator that has lost its newest epochs.
            let class = model.excuse_at_coordinator(entry.producer_id, Harm::LostTransactionState.ongoing());
            let waited = show_seconds(ctx.at.time.since(since.time));
            report_producer(ctx, model, entry.producer_id, (Check::L6, class, category), || {
                let (id, phase) = (
                    describe::transactional_id(&name),
                    describe::transaction_phase(entry.phase),
                );
                format!("{id} has been in state {phase} for {waited}, and no fault or timer explains it")
            });
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        for partition in model.partitions.iter().filter(|partition| partition.deleted.is_none()) {
            for span in partition.committed_log.transactions.open() {
                let id = model.transactions.owner(span.producer);
                let class = if id.is_some_and(|id| model.is_exhausted(ctx.nodes, id)) {
                    Clause::LastEpoch.into()
                } else if model.is_hanging(ctx.nodes, partition, span)
                    && !model.may_be_confused(partition.id, partition.appended_at(span.first).time)
                {
                    model.classify_hanging(partition, span)
                } else {
                    continue;
                };
                let category = "a transaction that nothing will end holds back the last stable offset";
                report_producer(ctx, model, span.producer, (Check::L6, class, category), || {
                    let (producer, label) = (describe::producer(span.producer, span.epoch), &partition.label);
                    let (first, end) = (span.first, partition.committed_log.end());
                    Evidence::from(format!(
                        "read_committed consumers of {label} cannot get past offset {first} of {end}, where {producer} has an open transaction"
                    ))
                    .because(partition.appended_at(first), format!("offset {first} was appended to {label}"))
                });
            }
        }
        for id in model.transactions.ids.values() {
            let entry = id.current(&model.partitions[id.log]).and_then(|write| write.entry());
            if let Some(entry) = entry.filter(|_| model.is_exhausted(ctx.nodes, id)) {
                let found = (
                    Check::L6,
                    Clause::LastEpoch.into(),
                    "a transactional id has run out of epochs",
                );
                report_producer(ctx, model, entry.producer_id, found, || {
                    format!("no producer can use {} any more", describe::transactional_id(&id.name))
                });
            }
        }
    }
}

/// The deadline by which the coordinator must move a transactional id out of its current state, provided that all of
/// its partitions are available.
fn obligation(ctx: &Context<'_>, model: &Model, id: &Id) -> Option<((TransactionalId, At), Deadline)> {
    let (log, config, now) = (&model.partitions[id.log], &model.config, ctx.at.time);
    let write = id.current(log)?;
    let entry = write.entry().filter(|entry| is_unfinished(entry.phase))?;
    if model.is_exhausted(ctx.nodes, id)
        || write.coordinator_epoch == log.newest_epoch() && write.may_have_failed(log, ctx.nodes)
    {
        return None;
    }
    // The coordinator has already written the next state. Other rules check that it is replicated.
    if id
        .writes
        .last()
        .is_some_and(|last| last.at > write.at && last.coordinator_epoch == log.newest_epoch())
    {
        return None;
    }
    let partitions = entry.partitions.iter().filter_map(|id| model.find(*id));
    let needed = partitions.filter(|partition| partition.deleted.is_none()).chain([log]);
    let works_for = needed.map(|partition| partition.led_for(ctx)).min()??;
    let budget = match entry.phase {
        TransactionPhase::Ongoing => {
            let coordinators = log.replicas.iter().map(|replica| replica.node);
            let error = ctx.nodes.clocks.error(coordinators, SimTime(0), now).spread();
            let interval = config.transaction_abort_timed_out_transaction_cleanup_interval_ms;
            let budget = millis(entry.timeout_ms) + millis(interval) + millis(error.unsigned_abs());
            if kafka::abort_may_need_producer_id(entry.producer_epoch, config) {
                // A broker that has run out of producer ids requests more from the controller, and defers the abort to
                // a later scan.
                budget + millis(interval) + slack::RECOVERY
            } else {
                budget
            }
        }
        // Sending the markers may have to wait until an earlier WriteTxnMarkers request has timed out.
        _ => millis(config.request_timeout_ms) + slack::RECOVERY,
    };
    let since = write.at.time.max(ctx.ago(works_for));
    let deadline = Deadline::new(Scope::Servers, Excuses::AnyFault, since, budget);
    Some(((id.name.clone(), write.at), deadline))
}
