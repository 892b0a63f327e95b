//! failed-sends: a transactional producer never fails without a cause.

use broker_core::protocol::ErrorCode;
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, ProducerEpoch, ProducerId, TransactionalId};
use sim_events::describe;
use sim_events::history::{At, Decision, Entry, TransactionStep, Transactional, What};

use super::report_transaction;
use crate::Finish;
use crate::deadline::slack;
use crate::model::names::error_text;
use crate::model::transactions::ids::{Id, is_fencing};
use crate::model::{Context, Evidence, Harm, Model, NO_END, Notes, Partition};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, advice_for_error, with_advice};

/// A producer has a fatal error only after its coordinator has fenced it.
#[derive(Default)]
pub(crate) struct FatalErrors {
    producers: SortedMap<NodeId, Producer>,
    /// The failures are reported at the end of the trial, once any markers that may explain them are committed.
    failures: Vec<Failure>,
}

/// A fatal error of a producer that was not fenced.
struct Failure {
    at: At,
    node: NodeId,
    id: TransactionalId,
    error: ErrorCode,
    class: Classification,
    /// The producer id and start time of the producer's last transaction.
    last: Option<(ProducerId, At)>,
}

struct Producer {
    opened: At,
    /// The last producer id and epoch that the application knew of.
    identity: Option<(ProducerId, ProducerEpoch)>,
}

impl Rule for FatalErrors {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        match &entry.what {
            What::ProducerOpened(_) => {
                let (opened, identity) = (ctx.at, None);
                self.producers.insert(ctx.node, Producer { opened, identity });
            }
            What::Transaction(call) => match (&call.step, self.producers.get_mut(&ctx.node)) {
                (&(TransactionStep::Initialized(id, epoch) | TransactionStep::Begun(_, id, epoch)), Some(producer)) => {
                    producer.identity = Some((id, epoch));
                }
                (TransactionStep::Failed(error), Some(producer)) => {
                    let failure = producer.failed(ctx, model, (call, *error));
                    self.failures.extend(failure);
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        for failure in self.failures.drain(..) {
            failure.report(ctx, model);
        }
        for transaction in model.refused_transactions() {
            let category = "a transactional producer repeats a sequence number that its leader refuses";
            let error = error_text(ErrorCode::OutOfOrderSequenceNumber);
            let text = format!("{} failed with {error}", transaction.name(ctx.nodes));
            let found = (Check::FailedSends, Clause::ReusedSequence.into(), category);
            report_transaction(ctx, model, transaction, found, Evidence::from(text));
        }
    }
}

impl Producer {
    fn failed(&self, ctx: &Context<'_>, model: &Model, (call, error): (&Transactional, ErrorCode)) -> Option<Failure> {
        use ErrorCode as E;
        let (id, at) = (model.transactions.ids.get(&call.transactional_id), ctx.at);
        let is_fenced = |id| {
            let identity = self.identity;
            identity.is_none_or(|identity| model.may_be_fenced(id, identity, self.opened))
                || model.may_have_failed_to_fence(ctx.nodes, id)
        };
        let begun_here = || {
            model
                .transactions
                .begun
                .values()
                .rev()
                .filter(|transaction| transaction.node == ctx.node)
        };
        // The producer and its coordinator agreed on the state up to the last commit, so only later events matter.
        let committed = begun_here().find(|transaction| matches!(transaction.ended, Some((_, Decision::Commit))));
        let since = committed.map_or(self.opened, |transaction| transaction.begun.max(self.opened));
        let has_cause = match error {
            _ if is_fencing(error) => id.is_some_and(is_fenced),
            E::UnknownServerError => id.is_some_and(|id| model.has_reached_last_epoch(id, since.time)),
            // The authorizer's decisions have a rule of their own.
            _ if error.is_denial() => model.contract.authorizer.is_some(),
            // The group coordinator fenced the consumer instance, which is cause enough.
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
        // A leader refuses a new transaction while it believes that an old one is still open.
        let left_open = |log: &Partition, producer| {
            let end = log.committed_log.end_at(since.time);
            let spans = log
                .committed_log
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
                Classification::any(
                    spans.map(|span| model.after_producer_loss(producer, log, log.appended_at(span.first))),
                )
            })
        };
        let last = begun_here().next();
        let class = match (last.and_then(|last| model.delayed_end(last)), self.identity) {
            (Some(_), _) => Clause::DelayedEndTxn.into(),
            _ if is_fencing(error) && id.is_some_and(has_dropped_state) => Clause::UnreplicatedState.into(),
            (None, Some((producer, _))) if is_fencing(error) => {
                let logs = model.partitions.iter().filter(|_| error == E::InvalidTxnState);
                model
                    .excuse_at_coordinator(producer, Harm::StaleRefusal.since(ctx.ago(slack::RECOVERY)))
                    .or_else(|| model.excuse_at_coordinator(producer, Harm::LostTransactionState.since(since.time)))
                    .or_else(|| Classification::any(logs.map(|log| left_open(log, producer))))
            }
            (None, _) => Classification::Violation,
        };
        Some(Failure {
            at,
            node: ctx.node,
            id: call.transactional_id.clone(),
            error,
            class,
            last: last.map(|last| (last.producer.0, last.begun)),
        })
    }
}

impl Failure {
    fn report(self, ctx: &mut Context<'_>, model: &Model) {
        let Failure { at, error, .. } = self;
        let has_late_marker = |(producer, begun)| model.has_late_marker(producer, begun..=at);
        let class = match self.class {
            Classification::Violation
                if error == ErrorCode::InvalidTxnState && self.last.is_some_and(has_late_marker) =>
            {
                Clause::LateMarker.into()
            }
            class => class,
        };
        let category = format!(
            "a transactional producer failed without being fenced ({})",
            describe::error_name(error)
        );
        let nodes = ctx.nodes;
        ctx.earlier(at)
            .finding(Check::FailedSends, class, &category, &Notes::default(), || {
                let (node, name) = (nodes.named(self.node), describe::transactional_id(&self.id));
                let text = format!("{node} can no longer use {name}: {}", error_text(error));
                let id = model.transactions.ids.get(&self.id);
                let lines = id.into_iter().flat_map(|id| id.lines(nodes, at));
                Evidence::from(with_advice(text, advice_for_error(error))).and(lines)
            });
    }
}
