//! timed-out-txn: an application ends its transactions within `transaction.timeout.ms`, unless a fault holds it up.

use broker_core::config::millis;
use broker_core::sorted::sort_by_key;
use broker_core::trace::TransactionCause;
use reports::numbers::counted;
use reports::units::show_duration;
use sim_events::history::Decision;

use crate::Finish;
use crate::deadline::{Excuses, Scope};
use crate::model::transactions::calls::Transaction;
use crate::model::transactions::ids::{Id, Write};
use crate::model::{Context, Evidence, Model, Notes};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count, with_advice};

#[derive(Default)]
pub(crate) struct SlowTransactions;

impl Rule for SlowTransactions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        let mut expired = Vec::new();
        for id in model.transactions.ids.values() {
            let aborts = id
                .writes
                .iter()
                .filter(|write| write.cause() == Some(TransactionCause::Timeout));
            expired.extend(aborts.filter_map(|abort| Some((left_open(ctx, model, id, abort)?, abort))));
        }
        // A producer may use a new transactional id for each transaction, so group the timeouts by node.
        sort_by_key(&mut expired, |(transaction, abort)| {
            (transaction.node, transaction.number, abort.at)
        });
        expired.dedup_by_key(|(transaction, _)| transaction.number);
        for expired in expired.chunk_by(|(one, _), (next, _)| one.node == next.node) {
            report(ctx, model, expired);
        }
    }
}

/// The transaction that a coordinator aborted, if its application could have ended it and had not tried to.
fn left_open<'a>(ctx: &Context<'_>, model: &'a Model, id: &Id, abort: &Write) -> Option<&'a Transaction> {
    let mut begun = model.transactions.begun.values().rev();
    let transaction = begun.find(|transaction| transaction.id == id.name && transaction.begun < abort.at)?;
    let (from, until) = (transaction.begun.time, abort.at.time);
    let mut ends = transaction.commit_invoked.into_iter().chain(transaction.abort_invoked);
    let is_slow = ends.all(|requested| requested > abort.at)
        && until.since(from) >= millis(abort.entry()?.timeout_ms) / 2
        && !ctx.is_excused(Scope::Everyone, Excuses::AnyFault, from, until)
        && !ctx.is_excused(Scope::ServersAnd(transaction.node), Excuses::Io, from, until);
    is_slow.then_some(transaction)
}

fn report(ctx: &mut Context<'_>, model: &Model, expired: &[(&Transaction, &Write)]) {
    let ((first, abort), nodes) = (expired[0], ctx.nodes);
    let begun_here = || {
        model
            .transactions
            .begun
            .values()
            .filter(|other| other.node == first.node)
    };
    let is_repeated = expired.windows(2).any(|pair| {
        let mut between = begun_here().filter(|other| (pair[0].0.number..pair[1].0.number).contains(&other.number));
        !between.any(|other| matches!(other.ended, Some((_, Decision::Commit))))
    });
    let class = if !is_repeated {
        Clause::TransactionTimeout.into()
    } else if expired
        .iter()
        .all(|(transaction, _)| model.sends_to_stranded(transaction))
    {
        model.excuse_stranded()
    } else {
        Classification::Violation
    };
    let (check, count) = (Check::TimedOutTransaction, expired.len() as u64);
    let category = "a producer keeps its transactions open for longer than transaction.timeout.ms";
    ctx.earlier(abort.at)
        .counted_finding(check, class, category, &Notes::default(), Count::Plus(count), || {
            let sends = expired.iter().flat_map(|(transaction, _)| &transaction.sends);
            let acked = sends.filter(|send| model.sends.ack(model.sends.sends.at(**send)).is_some());
            let text = format!(
                "{count} of the {} of {} outlasted transaction.timeout.ms ({}), and the coordinator aborted {}",
                counted(begun_here().count() as u64, "transaction"),
                nodes.named(first.node),
                show_duration(millis(abort.entry().map_or(0, |entry| entry.timeout_ms))),
                counted(acked.count() as u64, "acknowledged record"),
            );
            let lines = first.lines(nodes).take(1).chain([abort.line(nodes, &first.id)]);
            Evidence::from(with_advice(text, check.way_out())).and(lines)
        });
}
