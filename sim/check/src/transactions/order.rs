//! The order of committed transactions: txn-order and wr-cycle. Kafka lets the records of different producers
//! interleave (G0), so interleaving is not reported.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use broker_core::protocol::{IsolationLevel, Request};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, Offset, TopicPartition, TransactionalId};
use sim_events::history::TransactionNumber;

use super::report_transaction;
use crate::model::locate::LocatedBatch;
use crate::model::transactions::Status;
use crate::model::transactions::calls::Transaction;
use crate::model::{Context, Evidence, Harm, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

/// txn-order: in every partition, the committed transactions of a transactional id appear in the order in which they
/// began.
#[derive(Default)]
pub(crate) struct TransactionOrder {
    /// The latest transaction seen so far and one of its offsets, by partition index and transactional id.
    latest: SortedMap<(usize, TransactionalId), (TransactionNumber, Offset)>,
    /// The out-of-order transactions: the transaction, its partition index and offset, and the offset of the later
    /// transaction that precedes it.
    overtaken: Vec<(TransactionNumber, usize, Offset, Offset)>,
}

impl Rule for TransactionOrder {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn batch_located(&mut self, _: &mut Context<'_>, model: &Model, placed: &LocatedBatch) {
        let first = placed.records.first();
        let Some(first) = first.filter(|first| first.record.status == Status::COMMITTED) else {
            return;
        };
        let Some(transaction) = model.transaction_at(&model.partitions[placed.partition], first.offset) else {
            return;
        };
        let this = (transaction.number, first.offset);
        let latest = self
            .latest
            .entry((placed.partition, transaction.id.clone()))
            .or_insert(this);
        match latest.0 > this.0 {
            true => self.overtaken.push((this.0, placed.partition, this.1, latest.1)),
            false => *latest = this,
        }
    }

    fn sends_located(&mut self, ctx: &mut Context<'_>, model: &Model, _: bool) {
        for &(number, partition, offset, later) in &self.overtaken {
            let (transaction, partition) = (&model.transactions.begun[&number], &model.partitions[partition]);
            let (name, label) = (transaction.name(ctx.nodes), &partition.label);
            let text =
                format!("{name} is committed at offset {offset} of {label}, after a later one at offset {later}");
            let evidence =
                Evidence::from(text).because(partition.appended_at(offset), format!("offset {offset} was appended"));
            let category = "transactions are not in the order in which they began";
            let kind = (
                Check::TransactionOrder,
                model.classify_transaction(transaction),
                category,
            );
            report_transaction(ctx, model, transaction, kind, evidence);
        }
    }
}

/// wr-cycle: no committed transaction depends on itself through what `read_committed` consumers read. A transaction
/// counts as having read the inputs of its outputs, and the last record below each offset that it commits.
#[derive(Default)]
pub(crate) struct DependencyCycles {
    /// The real clients that have fetched with `read_uncommitted`.
    uncommitted_readers: SortedSet<NodeId>,
}

/// For each transaction, the transactions that read its records.
type Readers = BTreeMap<TransactionNumber, BTreeSet<TransactionNumber>>;

impl Rule for DependencyCycles {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn client_requested(&mut self, ctx: &mut Context<'_>, _: &Model, request: &Request) {
        if matches!(request, Request::Fetch(fetch) if fetch.isolation == IsolationLevel::ReadUncommitted) {
            self.uncommitted_readers.insert(ctx.node);
        }
    }

    fn sends_located(&mut self, ctx: &mut Context<'_>, model: &Model, _: bool) {
        let (readers, all) = (self.readers(model), &model.transactions.begun);
        // Every cycle contains an edge whose reader did not request its commit after the writer did, so search only
        // from those edges.
        let edges = readers
            .iter()
            .flat_map(|(writer, of)| of.iter().map(move |reader| (&all[writer], &all[reader])));
        let is_forward = |writer: &Transaction, reader: &Transaction| {
            writer.commit_invoked.is_some() && writer.commit_invoked < reader.commit_invoked
        };
        for (writer, reader) in edges.filter(|(writer, reader)| !is_forward(writer, reader)) {
            let Some(path) = shortest_path(&readers, model, reader.number, writer.number) else {
                continue;
            };
            let names: Vec<String> = path.iter().chain([&reader.number]).map(|of| of.0.to_string()).collect();
            let text = format!(
                "each of transactions {} read a record of the one before it",
                names.join(" → ")
            );
            let evidence = Evidence::from(text).and(reader.lines(ctx.nodes));
            let category = "committed transactions depend on each other";
            let kind = (Check::WriteReadCycle, model.classify_transaction(writer), category);
            report_transaction(ctx, model, writer, kind, evidence);
        }
    }
}

impl DependencyCycles {
    fn readers(&self, model: &Model) -> Readers {
        let mut readers = Readers::new();
        let mut add = |reader: &Transaction, group: usize, partition: TopicPartition, offset: Offset| {
            let is_read_committed = match model.contract.is_from_wire {
                true => !self.uncommitted_readers.contains(&reader.node),
                false => model.groups.list()[group].work.isolation == IsolationLevel::ReadCommitted,
            };
            let log = model
                .find(partition)
                .filter(|log| is_read_committed && !log.is_damaged(Harm::LostRecords.at(offset)));
            if let Some(writer) = log.and_then(|log| model.transaction_at(log, offset)) {
                readers.entry(writer.number).or_default().insert(reader.number);
            }
        };
        for reader in model.transactions.begun.values() {
            for sent in &reader.offsets {
                // An offset reset may have moved the position past records that were never read.
                let last = sent.offset.plus(-1);
                let passed = Harm::PassedOver
                    .during(reader.begun.time, sent.at.time)
                    .at(last)
                    .group(sent.group);
                if !model.find(sent.partition).is_some_and(|log| log.is_damaged(passed)) {
                    add(reader, sent.group, sent.partition, last);
                }
            }
        }
        for (_, step) in &model.transactions.outputs {
            let reader = model.transaction_of(step.output);
            if let Some((reader, group)) = reader.zip(model.groups.named(&step.group.0)) {
                add(reader, group.index, step.partition, step.offset);
            }
        }
        readers
    }
}

/// The shortest chain of committed transactions from `from` to `to` in which each reads from the one before.
fn shortest_path(
    readers: &Readers,
    model: &Model,
    from: TransactionNumber,
    to: TransactionNumber,
) -> Option<Vec<TransactionNumber>> {
    let is_committed = |number: &TransactionNumber| model.transactions.begun[number].has_effect(model);
    let (mut paths, mut seen) = (VecDeque::from([vec![from]]), BTreeSet::from([from]));
    while let Some(path) = paths.pop_front().filter(|_| is_committed(&to)) {
        let last = path[path.len() - 1];
        if last == to {
            return Some(path);
        }
        let next = readers.get(&last).filter(|_| is_committed(&last)).into_iter().flatten();
        paths.extend(
            next.filter(|next| seen.insert(**next))
                .map(|next| [&path[..], &[*next]].concat()),
        );
    }
    None
}
