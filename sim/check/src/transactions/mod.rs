//! The rules about transactions. The state that they share is in [`crate::model::transactions`].
//!
//! | file | checks |
//! |---|---|
//! | [`states`] | X1, zombie-effect |
//! | [`coordinators`] | X2, X7 |
//! | [`markers`] | X3, X4, X5, X7 |
//! | [`responses`] | wrong-answer |
//! | [`stability`] | X6, R2, R14 |
//! | [`offsets`] | X8, unstable-offset |
//! | [`progress`] | L6 |
//! | [`failures`] | failed-sends |
//! | [`outcomes`] | torn-txn, outcome-lie, zombie-effect |
//! | [`order`] | txn-order, wr-cycle |
//! | [`reads`] | aborted-read, intermediate-read, precommitted-read, early-read |
//! | [`timeouts`] | timed-out-txn |
//!
//! The rules in [`outcomes`] and [`order`] only use the producer steps that are visible in requests and responses, so
//! they also work for real clients.

pub(crate) mod coordinators;
pub(crate) mod failures;
pub(crate) mod markers;
pub(crate) mod offsets;
pub(crate) mod order;
pub(crate) mod outcomes;
pub(crate) mod progress;
pub(crate) mod reads;
pub(crate) mod responses;
pub(crate) mod stability;
pub(crate) mod states;
pub(crate) mod timeouts;

use broker_core::types::ProducerId;

use crate::model::transactions::calls::Transaction;
use crate::model::{Context, Evidence, Model, Notes};
use crate::verdict::{Check, Classification, Count};

/// Reports a finding whose witness is the coordinator's latest writes for this producer id.
#[cold]
fn report_producer<E: Into<Evidence>>(
    ctx: &mut Context<'_>,
    model: &Model,
    producer: ProducerId,
    (check, class, category): (Check, Classification, &str),
    evidence: impl FnOnce() -> E,
) {
    let (nodes, at, id) = (ctx.nodes, ctx.at, model.transactions.owner(producer));
    ctx.finding(check, class, category, &Notes::default(), || {
        let lines = id.into_iter().flat_map(|id| id.lines(nodes, at));
        evidence().into().and(lines)
    });
}

/// Reports a finding about an application's transaction. The finding's time is that of the last event in its witness.
#[cold]
fn report_transaction(
    ctx: &mut Context<'_>,
    model: &Model,
    transaction: &Transaction,
    (check, class, category): (Check, Classification, &str),
    evidence: Evidence,
) {
    let nodes = ctx.nodes;
    let evidence = evidence.and(transaction.lines(nodes));
    let at = evidence.latest().unwrap_or(ctx.at);
    let writes = model.transactions.ids.get(&transaction.id).into_iter().flat_map(|id| {
        let writes = id.since(transaction.begun).iter().take_while(|write| write.at <= at);
        let decisions = writes.filter(|write| write.decision().is_some());
        decisions.map(|write| write.line(nodes, &id.name))
    });
    let (evidence, count) = (evidence.and(writes), Count::id(transaction.number.0.get().into()));
    ctx.earlier(at)
        .counted_finding(check, class, category, &Notes::default(), count, || evidence);
}
