//! torn-txn, outcome-lie, zombie-effect: a transaction takes effect atomically, with the outcome reported to its
//! application, and only before its producer is fenced.

use sim_events::describe;
use sim_events::history::Decision;

use super::report_transaction;
use crate::model::sends::Outcome;
use crate::model::transactions::Status;
use crate::model::transactions::calls::{Content, Part, Transaction};
use crate::model::witness::Line;
use crate::model::{Context, Evidence, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct TransactionOutcomes;

impl Rule for TransactionOutcomes {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn sends_located(&mut self, ctx: &mut Context<'_>, model: &Model, _: bool) {
        for transaction in model.transactions.begun.values() {
            check(ctx, model, transaction);
        }
    }
}

fn check(ctx: &mut Context<'_>, model: &Model, transaction: &Transaction) {
    let parts: Vec<Part<'_>> = transaction.parts(model).collect();
    let with = |status| parts.iter().find(|part| part.status() == Some(status));
    let (committed, aborted) = (with(Status::COMMITTED), with(Status::ABORTED));
    let left_out = aborted.or_else(|| parts.iter().find(|part| is_missing(model, part)));
    let successor = model.transactions.successor(transaction.producer);
    let reported = transaction.ended.map(|(_, decision)| decision);
    let (name, nodes) = (|| transaction.name(ctx.nodes), ctx.nodes);
    let outcome = |part: &Part<'_>| {
        let outcome = match part.status() {
            Some(Status::COMMITTED) => "committed",
            Some(_) => "aborted",
            None => "never written",
        };
        format!("{} was {outcome}", part.describe(model))
    };
    let (check, category, evidence) = match (committed, left_out) {
        (Some(committed), Some(other)) => (
            Check::TornTransaction,
            "a transaction was committed in part",
            Evidence::from(format!("in {}, {}, but {}", name(), outcome(committed), outcome(other))),
        ),
        (Some(part), None) if reported == Some(Decision::Abort) || transaction.commit_invoked.is_none() => (
            Check::OutcomeLie,
            "a transaction was committed against the will of its application",
            Evidence::from(format!("{} was not to be committed, but {}", name(), outcome(part))),
        ),
        (None, Some(part)) if reported == Some(Decision::Commit) && aborted.is_some() => (
            Check::OutcomeLie,
            "a transaction was aborted although its commit succeeded",
            Evidence::from(format!("the commit of {} succeeded, but {}", name(), outcome(part))),
        ),
        (Some(part), None) => {
            let Some((at, node, epoch)) = successor.filter(|(at, ..)| Some(*at) < transaction.commit_invoked) else {
                return;
            };
            let (successor, id) = (nodes.named(node), describe::transactional_id(&transaction.id));
            let text = format!(
                "{successor} had taken over {id} before the commit of {}, but {}",
                name(),
                outcome(part)
            );
            (
                Check::ZombieEffect,
                "a fenced producer committed a transaction",
                Evidence::from(text).because(at, format!("{successor} was initialised with epoch {epoch}")),
            )
        }
        (None, _) => return,
    };
    let markers = [committed, aborted].into_iter().flatten();
    let evidence = evidence.and(markers.filter_map(|part| marker_line(model, transaction, part)));
    report_transaction(
        ctx,
        model,
        transaction,
        (check, model.classify_transaction(transaction), category),
        evidence,
    );
}

/// Whether a part of a transaction is in no log, other than by the loss of an acknowledged write. Always false in a
/// trial judged from the wire, where a refused batch may be resent as a new one.
fn is_missing(model: &Model, part: &Part<'_>) -> bool {
    let is_unacked = match part.content {
        Content::Record(send) => !matches!(model.sends.sends.at(send).outcome, Outcome::Ok(..)),
        Content::Offset(sent) => {
            model.find(sent.partition).is_some() && !model.may_be_confused(sent.partition, sent.at.time)
        }
    };
    part.stored.is_none() && is_unacked && !model.contract.is_from_wire
}

/// The witness line for the marker that ended this part of the transaction.
fn marker_line(model: &Model, transaction: &Transaction, part: &Part<'_>) -> Option<Line> {
    let (log, offset, _) = part.stored?;
    let partition = &model.partitions[log];
    let marker = partition
        .committed_log
        .transactions
        .span_at(transaction.producer.0, offset)?
        .end?;
    let at = partition.appended_at(marker.offset);
    let (kind, label) = (describe::marker(marker.decision), &partition.label);
    let text = format!("{kind} marker was appended at offset {} of {label}", marker.offset);
    Some(Line { at, text })
}
