//! timed-out-txn: an application ends its transactions within `transaction.timeout.ms`, unless a fault holds it up.

use broker_core::config::millis;
use broker_core::sorted::sort_by_key;
use broker_core::trace::TransactionCause;
use reports::numbers::counted;
use reports::units::show_duration;
use sim_events::history::Decision;

use crate::Finish;
use crate::deadline::{Excuses, Who};
use crate::model::transactions::calls::Transaction;
use crate::model::transactions::ids::{Id, Write};
use crate::model::{Evidence, Model, Notes, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Count, Ruling, with_way_out};

#[derive(Default)]
pub(crate) struct SlowTransactions;

impl Rule for SlowTransactions {
    const EVIDENCE: Tier = Tier::Brokers;

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        let mut expired = Vec::new();
        for id in model.transactions.ids.values() {
            let aborts = id
                .writes
                .iter()
                .filter(|write| write.cause() == Some(TransactionCause::Timeout));
            expired.extend(aborts.filter_map(|abort| Some((left_open(scene, model, id, abort)?, abort))));
        }
        // A producer may take a new id for each transaction, so they are counted by node.
        sort_by_key(&mut expired, |(transaction, abort)| {
            (transaction.node, transaction.number, abort.at)
        });
        expired.dedup_by_key(|(transaction, _)| transaction.number);
        for expired in expired.chunk_by(|(one, _), (next, _)| one.node == next.node) {
            report(scene, model, expired);
        }
    }
}

/// The transaction that a coordinator aborted, if its application could have ended it and had not tried to.
fn left_open<'a>(scene: &Scene<'_>, model: &'a Model, id: &Id, abort: &Write) -> Option<&'a Transaction> {
    let mut begun = model.transactions.begun.values().rev();
    let transaction = begun.find(|transaction| transaction.id == id.name && transaction.begun < abort.at)?;
    let (from, until) = (transaction.begun.time, abort.at.time);
    let mut ends = transaction.commit_invoked.into_iter().chain(transaction.abort_invoked);
    let is_slow = ends.all(|asked| asked > abort.at)
        && until.since(from) >= millis(abort.entry()?.timeout_ms) / 2
        && !scene.is_excused(Who::Everyone, Excuses::AnyFault, from, until)
        && !scene.is_excused(Who::ServersAnd(transaction.node), Excuses::Io, from, until);
    is_slow.then_some(transaction)
}

fn report(scene: &mut Scene<'_>, model: &Model, expired: &[(&Transaction, &Write)]) {
    let ((first, abort), nodes) = (expired[0], scene.nodes);
    let own = || {
        model
            .transactions
            .begun
            .values()
            .filter(|other| other.node == first.node)
    };
    let is_repeated = expired.windows(2).any(|pair| {
        let mut between = own().filter(|other| (pair[0].0.number..pair[1].0.number).contains(&other.number));
        !between.any(|other| matches!(other.ended, Some((_, Decision::Commit))))
    });
    let ruling = if !is_repeated {
        Clause::TransactionTimeout.into()
    } else if expired
        .iter()
        .all(|(transaction, _)| model.sends_to_stranded(transaction))
    {
        model.excuse_stranded()
    } else {
        Ruling::Violation
    };
    let (check, count) = (Check::TimedOutTransaction, expired.len() as u64);
    let shape = "a producer keeps its transactions open for longer than transaction.timeout.ms";
    scene
        .earlier(abort.at)
        .rule_counting(check, ruling, shape, &Notes::default(), Count::Plus(count), || {
            let sends = expired.iter().flat_map(|(transaction, _)| &transaction.sends);
            let acked = sends.filter(|send| model.sends.ack(model.sends.sends.at(**send)).is_some());
            let text = format!(
                "{count} of the {} of {} outlasted transaction.timeout.ms ({}), and the coordinator aborted {}",
                counted(own().count() as u64, "transaction"),
                nodes.named(first.node),
                show_duration(millis(abort.entry().map_or(0, |entry| entry.timeout_ms))),
                counted(acked.count() as u64, "acknowledged record"),
            );
            let lines = first.lines(nodes).take(1).chain([abort.line(nodes, &first.id)]);
            Evidence::from(with_way_out(text, check.way_out())).and(lines)
        });
}
