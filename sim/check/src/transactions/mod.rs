//! The rules about transactions. The state that they share is in [`crate::model::transactions`].
//!
//! | file | checks |
//! |---|---|
//! | [`states`] | X1, zombie-effect |
//! | [`coordinators`] | X2, X7 |
//! | [`markers`] | X3, X4, X5, X7 |
//! | [`responses`] | wrong-answer |
//! | [`timers`] | setting-not-kept |
//! | [`stability`] | X6, R2, R14 |
//! | [`offsets`] | X8, unstable-offset |
//! | [`progress`] | L6 |
//! | [`failures`] | failed-sends |
//! | [`outcomes`] | torn-txn, outcome-lie, zombie-effect |
//! | [`order`] | txn-order, wr-cycle |
//! | [`reads`] | aborted-read, intermediate-read, precommitted-read, early-read |
//! | [`timeouts`] | timed-out-txn |
//!
//! The rules of [`outcomes`] and [`order`] read only those steps of a producer that its requests and responses show, so
//! they judge real clients too.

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
use crate::model::{Evidence, Model, Notes, Scene};
use crate::verdict::{Check, Count, Ruling};

/// Reports a finding whose witness is what the coordinator of a producer id last wrote.
#[cold]
fn report_producer<E: Into<Evidence>>(
    scene: &mut Scene<'_>,
    model: &Model,
    producer: ProducerId,
    (check, ruling, shape): (Check, Ruling, &str),
    evidence: impl FnOnce() -> E,
) {
    let (nodes, at, id) = (scene.nodes, scene.at, model.transactions.owner(producer));
    scene.rule(check, ruling, shape, &Notes::default(), || {
        let lines = id.into_iter().flat_map(|id| id.lines(nodes, at));
        evidence().into().and(lines)
    });
}

/// Reports a finding about a transaction of an application. It dates from the last event of its witness.
#[cold]
fn report_transaction(
    scene: &mut Scene<'_>,
    model: &Model,
    transaction: &Transaction,
    (check, ruling, shape): (Check, Ruling, &str),
    evidence: Evidence,
) {
    let nodes = scene.nodes;
    let evidence = evidence.and(transaction.lines(nodes));
    let at = evidence.latest().unwrap_or(scene.at);
    let writes = model.transactions.ids.get(&transaction.id).into_iter().flat_map(|id| {
        let writes = id.since(transaction.begun).iter().take_while(|write| write.at <= at);
        let decisions = writes.filter(|write| write.decision().is_some());
        decisions.map(|write| write.line(nodes, &id.name))
    });
    let (evidence, count) = (evidence.and(writes), Count::id(transaction.number.0.get().into()));
    scene
        .earlier(at)
        .rule_counting(check, ruling, shape, &Notes::default(), count, || evidence);
}
