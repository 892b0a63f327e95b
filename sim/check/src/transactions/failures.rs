//! failed-sends: a transactional producer fails only for a cause.

use broker_core::protocol::ErrorCode;
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, ProducerEpoch, ProducerId, TransactionalId};
use sim_events::history::{At, Decision, Entry, TransactionStep, Transactional, What};
use sim_events::words;

use super::report_transaction;
use crate::Finish;
use crate::deadline::slack;
use crate::model::names::error_text;
use crate::model::transactions::ids::{Id, is_fencing};
use crate::model::{Evidence, Harm, Model, NO_END, Notes, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Ruling, way_out_of, with_way_out};

/// A producer has a fatal error only after its coordinator has fenced it.
#[derive(Default)]
pub(crate) struct FatalErrors {
    producers: SortedMap<NodeId, Producer>,
    /// They are reported at the end, when the markers that may explain them are committed.
    failures: Vec<Failure>,
}

/// A fatal error without a fence.
struct Failure {
    at: At,
    node: NodeId,
    id: TransactionalId,
    error: ErrorCode,
    ruling: Ruling,
    /// The producer id and the beginning of its last transaction.
    last: Option<(ProducerId, At)>,
}

struct Producer {
    opened: At,
    /// The last id and epoch that its application knew of.
    identity: Option<(ProducerId, ProducerEpoch)>,
}

impl Rule for FatalErrors {
    const EVIDENCE: Tier = Tier::Clients;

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
                    let failure = producer.failed(scene, model, (call, *error));
                    self.failures.extend(failure);
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        for failure in self.failures.drain(..) {
            failure.report(scene, model);
        }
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
    fn failed(&self, scene: &Scene<'_>, model: &Model, (call, error): (&Transactional, ErrorCode)) -> Option<Failure> {
        use ErrorCode as E;
        let (id, at) = (model.transactions.ids.get(&call.transactional_id), scene.at);
        let is_fenced = |id| {
            let identity = self.identity;
            identity.is_none_or(|identity| model.may_be_fenced(id, identity, self.opened))
                || model.may_have_failed_to_fence(scene.nodes, id)
        };
        let own = || {
            model
                .transactions
                .begun
                .values()
                .rev()
                .filter(|transaction| transaction.node == scene.node)
        };
        // Until its last commit, its coordinator agreed with it.
        let committed = own().find(|transaction| matches!(transaction.ended, Some((_, Decision::Commit))));
        let since = committed.map_or(self.opened, |transaction| transaction.begun.max(self.opened));
        let has_cause = match error {
            _ if is_fencing(error) => id.is_some_and(is_fenced),
            E::UnknownServerError => id.is_some_and(|id| model.has_reached_last_epoch(id, since.time)),
            // The authorizer's decisions have a rule of their own.
            _ if error.is_denial() => model.contract.authorizer.is_some(),
            // Its group has said so.
            E::FencedInstanceId => true,
            _ => false,
        };
        if has_cause {
            return None;
        }
        let has_dropped_state = |id: &Id| {
            id.since(since)
                .iter()
                .any(|write| write.was_dropped(&model.partitions[id.log]))
        };
        // A leader refuses a new transaction while it takes an old one for open.
        let left_open = |log: &Partition, producer| {
            let end = log.ledger.end_at(since.time);
            let spans = log
                .ledger
                .transactions
                .unstable(end)
                .filter(|span| span.producer == producer);
            log.excuse(
                Harm::MissedMarker
                    .since(since.time)
                    .over(end..NO_END)
                    .producer(producer),
            )
            .or_else(|| {
                Ruling::any(spans.map(|span| model.after_producer_loss(producer, log, log.appended_at(span.first))))
            })
        };
        let last = own().next();
        let ruling = match (last.and_then(|last| model.delayed_end(last)), self.identity) {
            (Some(_), _) => Clause::DelayedEndTxn.into(),
            _ if is_fencing(error) && id.is_some_and(has_dropped_state) => Clause::UnreplicatedState.into(),
            (None, Some((producer, _))) if is_fencing(error) => {
                let logs = model.partitions.iter().filter(|_| error == E::InvalidTxnState);
                model
                    .excuse_at_coordinator(producer, Harm::StaleRefusal.since(scene.ago(slack::RECOVERY)))
                    .or_else(|| model.excuse_at_coordinator(producer, Harm::LostTransactionState.since(since.time)))
                    .or_else(|| Ruling::any(logs.map(|log| left_open(log, producer))))
            }
            (None, _) => Ruling::Violation,
        };
        Some(Failure {
            at,
            node: scene.node,
            id: call.transactional_id.clone(),
            error,
            ruling,
            last: last.map(|last| (last.producer.0, last.begun)),
        })
    }
}

impl Failure {
    fn report(self, scene: &mut Scene<'_>, model: &Model) {
        let Failure { at, error, .. } = self;
        let has_late_marker = |(producer, begun)| model.has_late_marker(producer, begun..=at);
        let ruling = match self.ruling {
            Ruling::Violation if error == ErrorCode::InvalidTxnState && self.last.is_some_and(has_late_marker) => {
                Clause::LateMarker.into()
            }
            ruling => ruling,
        };
        let shape = format!(
            "a transactional producer failed without being fenced ({})",
            words::error_name(error)
        );
        let nodes = scene.nodes;
        scene
            .earlier(at)
            .rule(Check::FailedSends, ruling, &shape, &Notes::default(), || {
                let (node, name) = (nodes.named(self.node), words::transactional_id(&self.id));
                let text = format!("{node} can no longer use {name}: {}", error_text(error));
                let id = model.transactions.ids.get(&self.id);
                let lines = id.into_iter().flat_map(|id| id.lines(nodes, at));
                Evidence::from(with_way_out(text, way_out_of(error))).and(lines)
            });
    }
}
