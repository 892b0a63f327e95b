//! A transaction takes effect as a whole, as its application was told, and only before its producer is fenced: torn-txn,
//! outcome-lie and zombie-effect.

use sim_events::history::Decision;
use sim_events::words;

use super::report_transaction;
use crate::model::sends::Outcome;
use crate::model::transactions::Status;
use crate::model::transactions::calls::{Content, Part, Transaction};
use crate::model::witness::Line;
use crate::model::{Evidence, Model, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct TransactionOutcomes;

impl Rule for TransactionOutcomes {
    const EVIDENCE: Tier = Tier::Brokers;

    fn sends_placed(&mut self, scene: &mut Scene<'_>, model: &Model, _: bool) {
        for transaction in model.transactions.begun.values() {
            check(scene, model, transaction);
        }
    }
}

fn check(scene: &mut Scene<'_>, model: &Model, transaction: &Transaction) {
    let parts: Vec<Part<'_>> = transaction.parts(model).collect();
    let with = |status| parts.iter().find(|part| part.status() == Some(status));
    let (committed, aborted) = (with(Status::COMMITTED), with(Status::ABORTED));
    let left_out = aborted.or_else(|| parts.iter().find(|part| is_missing(model, part)));
    let successor = model.transactions.successor(transaction.producer);
    let told = transaction.ended.map(|(_, decision)| decision);
    let (name, nodes) = (|| transaction.name(scene.nodes), scene.nodes);
    let fate = |part: &Part<'_>| {
        let fate = match part.status() {
            Some(Status::COMMITTED) => "committed",
            Some(_) => "aborted",
            None => "never written",
        };
        format!("{} was {fate}", part.describe(model))
    };
    let (check, shape, evidence) = match (committed, left_out) {
        (Some(committed), Some(other)) => (
            Check::TornTransaction,
            "a transaction was committed in part",
            Evidence::from(format!("in {}, {}, but {}", name(), fate(committed), fate(other))),
        ),
        (Some(part), None) if told == Some(Decision::Abort) || transaction.commit_invoked.is_none() => (
            Check::OutcomeLie,
            "a transaction was committed against the will of its application",
            Evidence::from(format!("{} was not to be committed, but {}", name(), fate(part))),
        ),
        (None, Some(part)) if told == Some(Decision::Commit) && aborted.is_some() => (
            Check::OutcomeLie,
            "a transaction was aborted although its commit succeeded",
            Evidence::from(format!("the commit of {} succeeded, but {}", name(), fate(part))),
        ),
        (Some(part), None) => {
            let Some((at, node, epoch)) = successor.filter(|(at, ..)| Some(*at) < transaction.commit_invoked) else {
                return;
            };
            let (successor, id) = (nodes.named(node), words::transactional_id(&transaction.id));
            let text = format!(
                "{successor} had taken over {id} before the commit of {}, but {}",
                name(),
                fate(part)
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
        scene,
        model,
        transaction,
        (check, model.ruling_of(transaction), shape),
        evidence,
    );
}

/// Whether a part is in no log, and that is not a lost write. On the wire, a refused batch may be sent again as another.
fn is_missing(model: &Model, part: &Part<'_>) -> bool {
    let is_unacked = match part.content {
        Content::Record(send) => !matches!(model.sends.sends.at(send).outcome, Outcome::Ok(..)),
        Content::Offset(sent) => {
            model.find(sent.partition).is_some() && !model.may_be_confused(sent.partition, sent.at.time)
        }
    };
    part.stored.is_none() && is_unacked && !model.contract.is_from_wire
}

/// The marker that ended a part.
fn marker_line(model: &Model, transaction: &Transaction, part: &Part<'_>) -> Option<Line> {
    let (log, offset, _) = part.stored?;
    let partition = &model.partitions[log];
    let marker = partition
        .ledger
        .transactions
        .span_at(transaction.producer.0, offset)?
        .end?;
    let at = partition.appended_at(marker.offset);
    let (kind, label) = (words::marker(marker.decision), &partition.label);
    let text = format!("{kind} marker was appended at offset {} of {label}", marker.offset);
    Some(Line { at, text })
}
