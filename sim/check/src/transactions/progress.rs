//! Every transaction ends (L6), and a transactional producer fails only for a cause (failed-sends).

use broker_core::config::millis;
use broker_core::protocol::{ErrorCode, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::TransactionPhase;
use broker_core::types::{NodeId, ProducerEpoch, ProducerId, TransactionalId};

use super::{report_producer, report_transaction};
use crate::Finish;
use crate::deadline::{Deadline, Excuses, Obligations, Who, slack};
use crate::history::{At, Entry, SimTime, TransactionStep, Transactional, What};
use crate::model::groups::sessions::GroupExchange;
use crate::model::names::error_text;
use crate::model::transactions::ids::{Id, is_unfinished};
use crate::model::{Evidence, Model, Notes, Scene};
use crate::rule::{Rule, Tier};
use crate::units::show_seconds;
use crate::verdict::{Check, Clause, Ruling, way_out_of, with_way_out};
use crate::words;

/// L6: a coordinator aborts a transaction after its timeout, and completes one that is decided.
#[derive(Default)]
pub(crate) struct OpenTransactions(Obligations<(TransactionalId, At)>);

impl Rule for OpenTransactions {
    const EVIDENCE: Tier = Tier::Brokers;

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        let ids = model.transactions.ids.values();
        self.0.renew(ids.filter_map(|id| owed(scene, model, id)).collect());
        for ((name, since), _) in self.0.overdue(scene) {
            let id = &model.transactions.ids[&name];
            let Some(entry) = id.until(since).last().and_then(|write| write.entry()) else {
                continue;
            };
            let shape = match entry.phase {
                TransactionPhase::Ongoing => "a transaction is not aborted after its timeout",
                _ => "a decided transaction is not completed",
            };
            // A partition refuses the markers of a coordinator that has lost its newest epochs.
            let ruling = model.after_transaction_loss(entry.producer_id, None);
            let waited = show_seconds(scene.at.time.since(since.time));
            report_producer(scene, model, entry.producer_id, (Check::L6, ruling, shape), || {
                let (id, phase) = (words::transactional_id(&name), words::transaction_phase(entry.phase));
                format!("{id} has been in state {phase} for {waited}, and no fault or timer explains it")
            });
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        for partition in model.partitions.iter().filter(|partition| partition.deleted.is_none()) {
            for span in partition.ledger.transactions.open() {
                let id = model.transactions.owner(span.producer);
                let ruling = if id.is_some_and(|id| model.is_exhausted(scene.nodes, id)) {
                    Clause::LastEpoch.into()
                } else if model.is_hanging(scene.nodes, partition, span) && !model.was_ever_deleted(partition) {
                    model.ruling_of_hanging(partition, span)
                } else {
                    continue;
                };
                let shape = "a transaction that nothing will end holds back the last stable offset";
                report_producer(scene, model, span.producer, (Check::L6, ruling, shape), || {
                    let (producer, label) = (words::producer(span.producer, span.epoch), &partition.label);
                    let (first, end) = (span.first, partition.ledger.end());
                    Evidence::from(format!(
                        "read_committed consumers of {label} cannot get past offset {first} of {end}, where {producer} has an open transaction"
                    ))
                    .because(partition.appended_at(first), format!("offset {first} was appended to {label}"))
                });
            }
        }
        for id in model.transactions.ids.values() {
            let entry = id.current(&model.partitions[id.log]).and_then(|write| write.entry());
            if let Some(entry) = entry.filter(|_| model.is_exhausted(scene.nodes, id)) {
                let found = (
                    Check::L6,
                    Clause::LastEpoch.into(),
                    "a transactional id has run out of epochs",
                );
                report_producer(scene, model, entry.producer_id, found, || {
                    format!("no producer can use {} any more", words::transactional_id(&id.name))
                });
            }
        }
    }
}

/// By when the coordinator must have moved an id on from its present state, if all of its partitions work.
fn owed(scene: &Scene<'_>, model: &Model, id: &Id) -> Option<((TransactionalId, At), Deadline)> {
    let (log, config, now) = (&model.partitions[id.log], &model.config, scene.at.time);
    let write = id.current(log)?;
    let entry = write.entry().filter(|entry| is_unfinished(entry.phase))?;
    if model.is_exhausted(scene.nodes, id)
        || write.coordinator_epoch == log.newest_epoch() && write.may_have_failed(log, scene.nodes)
    {
        return None;
    }
    // The coordinator has done its part, and replication has rules of its own.
    if id
        .writes
        .last()
        .is_some_and(|last| last.at > write.at && last.coordinator_epoch == log.newest_epoch())
    {
        return None;
    }
    let partitions = entry.partitions.iter().filter_map(|id| model.find(*id));
    let needed = partitions.filter(|partition| partition.deleted.is_none()).chain([log]);
    let works_for = needed.map(|partition| partition.is_led_for(scene)).min()??;
    let budget = match entry.phase {
        TransactionPhase::Ongoing => {
            let coordinators = log.replicas.iter().map(|replica| replica.node);
            let error = scene.nodes.clocks.error(coordinators, SimTime(0), now).spread();
            let interval = config.transaction_abort_timed_out_transaction_cleanup_interval_ms;
            millis(entry.timeout_ms) + millis(interval) + millis(error.unsigned_abs())
        }
        // A request with earlier markers may have to time out first.
        _ => millis(config.request_timeout_ms) + slack::RECOVERY,
    };
    let since = write.at.time.max(scene.ago(works_for));
    let deadline = Deadline::new(Who::Servers, Excuses::AnyFault, since, budget);
    Some(((id.name.clone(), write.at), deadline))
}

/// failed-sends: a producer has a fatal error only after its coordinator has fenced it.
#[derive(Default)]
pub(crate) struct FatalErrors {
    producers: SortedMap<NodeId, Producer>,
    /// When a deposed transaction coordinator last refused a request.
    stale_refusal: Option<SimTime>,
}

struct Producer {
    opened: At,
    /// The last id and epoch that its application knew of.
    identity: Option<(ProducerId, ProducerEpoch)>,
}

impl Rule for FatalErrors {
    const EVIDENCE: Tier = Tier::Clients;

    fn group_response_sent(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        exchange: GroupExchange<'_>,
        response: &Response,
    ) {
        let is_deposed = |id: &Id| {
            let log = &model.partitions[id.log];
            let replica = log.slot_of(exchange.server).map(|slot| &log.replicas[slot]);
            replica.is_some_and(|replica| replica.leading.is_some() && replica.epoch < log.newest_epoch())
        };
        if model.transactions.ids.values().any(is_deposed) && response.errors().into_iter().any(is_fencing) {
            self.stale_refusal = Some(scene.at.time);
        }
    }

    #[inline]
    fn entry(&mut self, scene: &mut Scene<'_>, model: &Model, entry: &Entry) {
        match &entry.what {
            What::ProducerOpened(_) => {
                let (opened, identity) = (scene.at, None);
                self.producers.insert(scene.node, Producer { opened, identity });
            }
            What::Transaction(call) => match (&call.step, self.producers.get_mut(&scene.node)) {
                (&(TransactionStep::Initialized(id, epoch) | TransactionStep::Begun(_, id, epoch)), Some(producer)) => {
                    producer.identity = Some((id, epoch));
                }
                (TransactionStep::Failed(error), Some(producer)) => {
                    producer.failed(scene, model, (call, *error), self.stale_refusal)
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        for transaction in model.refused_transactions() {
            let shape = "a transactional producer repeats a sequence number that its leader refuses";
            let error = error_text(ErrorCode::OutOfOrderSequenceNumber);
            let text = format!("{} failed with {error}", transaction.name(scene.nodes));
            let found = (Check::FailedSends, Clause::ReusedSequence.into(), shape);
            report_transaction(scene, model, transaction, found, Evidence::from(text));
        }
    }
}

impl Producer {
    fn failed(
        &self,
        scene: &mut Scene<'_>,
        model: &Model,
        (call, error): (&Transactional, ErrorCode),
        stale_refusal: Option<SimTime>,
    ) {
        use ErrorCode as E;
        let (id, at) = (model.transactions.ids.get(&call.transactional_id), scene.at);
        let is_fenced = |id| {
            let identity = self.identity;
            identity.is_none_or(|identity| model.may_be_fenced(id, identity, self.opened))
                || model.may_have_failed_to_fence(scene.nodes, id)
        };
        let has_cause = match error {
            _ if is_fencing(error) => id.is_some_and(is_fenced),
            E::UnknownServerError => model.has_reached_last_epoch(),
            // Its group has said so.
            E::FencedInstanceId => true,
            _ => false,
        };
        if has_cause {
            return;
        }
        let has_dropped_state = |id: &Id| {
            id.since(self.opened)
                .iter()
                .any(|write| write.was_dropped(&model.partitions[id.log]))
        };
        let mut transactions = model.transactions.begun.values().rev();
        let last = transactions.find(|transaction| transaction.node == scene.node);
        let ruling = match (last.and_then(|last| model.delayed_end(last)), self.identity) {
            (Some(_), _) => Clause::DelayedEndTxn.into(),
            _ if is_fencing(error) && stale_refusal > Some(scene.ago(slack::RECOVERY)) => {
                Clause::DeposedCoordinator.into()
            }
            _ if is_fencing(error) && id.is_some_and(has_dropped_state) => Clause::UnreplicatedState.into(),
            _ if error == E::InvalidTxnState && model.partitions.iter().any(|of| of.ledger.has_missed_marker) => {
                Clause::MissedMarker.into()
            }
            (None, Some((producer, _))) => model.after_transaction_loss(producer, None),
            (None, None) => Ruling::Violation,
        };
        let shape = format!(
            "a transactional producer failed without being fenced ({})",
            words::error_name(error)
        );
        let (node, nodes) = (scene.name(), scene.nodes);
        scene.rule(Check::FailedSends, ruling, &shape, &Notes::default(), || {
            let name = words::transactional_id(&call.transactional_id);
            let text = format!("{node} can no longer use {name}: {}", error_text(error));
            let lines = id.into_iter().flat_map(|id| id.lines(nodes, at));
            Evidence::from(with_way_out(text, way_out_of(error))).and(lines)
        });
    }
}

fn is_fencing(error: ErrorCode) -> bool {
    use ErrorCode::{InvalidProducerEpoch, InvalidProducerIdMapping, InvalidTxnState, ProducerFenced};
    matches!(
        error,
        ProducerFenced | InvalidProducerEpoch | InvalidProducerIdMapping | InvalidTxnState
    )
}
