//! A `read_committed` consumer returns only records of committed transactions, and none beyond an open one: aborted-read,
//! intermediate-read, precommitted-read and early-read.

use broker_core::protocol::IsolationLevel;
use broker_core::types::NodeId;
use sim_events::history::{At, Decision, PolledRecord};

use crate::client_libraries::Behaviour;
use crate::model::names::record_name;
use crate::model::reads::Poll;
use crate::model::transactions::Status;
use crate::model::{Context, Evidence, Harm, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count};

/// Collects the reads that came too early. They are classified once their transactions have ended.
#[derive(Default)]
pub(crate) struct CommittedReads(Vec<Read>);

struct Read {
    at: At,
    node: NodeId,
    /// The partition's index in the model.
    partition: usize,
    record: PolledRecord,
    /// Whether the brokers had committed the record's transaction, although its application had not requested a commit.
    was_stable: bool,
    /// Whether the record was aborted and below the last stable offset, and the consumer's library does not filter out
    /// such records.
    is_kept: bool,
    /// Any other excuse for the leader having served the record.
    excuse: Classification,
}

impl Rule for CommittedReads {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn polled(&mut self, ctx: &mut Context<'_>, model: &Model, records: &[PolledRecord], poll: &Poll) {
        let partition = &model.partitions[poll.partition];
        if poll.isolation == IsolationLevel::ReadUncommitted || partition.committed_log.transactions.is_empty() {
            return;
        }
        let stable_end = partition.committed_log.stable_end(partition.deleted_below);
        for record in records {
            let stored = partition.committed_log.at(record.offset);
            let Some(stored) = stored.filter(|stored| stored.epoch == record.leader_epoch) else {
                continue;
            };
            let was_stable = stored.status.is_effective() && record.offset < stable_end;
            let is_unwanted = || {
                model
                    .transaction_at(partition, record.offset)
                    .is_some_and(|transaction| {
                        transaction.commit_invoked.is_none()
                            || transaction.ended.is_some_and(|(_, how)| how == Decision::Abort)
                    })
            };
            let keeps_aborted = || {
                let consumer = model.wire.clients.consumer(ctx.node);
                consumer.is_some_and(|consumer| Behaviour::KeepsAbortedRecords.applies_to(consumer.config.trial_client))
            };
            if !was_stable || stored.status != Status::Plain && is_unwanted() {
                self.0.push(Read {
                    at: ctx.at,
                    node: ctx.node,
                    partition: poll.partition,
                    record: *record,
                    was_stable,
                    is_kept: stored.status == Status::ABORTED && record.offset < stable_end && keeps_aborted(),
                    excuse: partition
                        .classify_disagreement(record.offset.min(stable_end), None)
                        .or_else(|| {
                            partition.excuse(
                                Harm::LostRecords
                                    .since(partition.appended_at(record.offset).time)
                                    .at(record.offset),
                            )
                        }),
                });
            }
        }
    }

    fn sends_located(&mut self, ctx: &mut Context<'_>, model: &Model, _: bool) {
        for read in &self.0 {
            read.report(&mut ctx.earlier(read.at), model);
        }
    }
}

impl Read {
    fn report(&self, ctx: &mut Context<'_>, model: &Model) {
        let (partition, PolledRecord { offset, uid, .. }) = (&model.partitions[self.partition], self.record);
        let transaction = uid.and_then(|uid| model.transaction_of(uid));
        let is_aborted = partition
            .committed_log
            .at(offset)
            .is_some_and(|record| record.status == Status::ABORTED);
        let last_send =
            transaction.and_then(|transaction| Some(model.sends.sends.at(*transaction.sends.last()?).invoked));
        let is_given_up = transaction.is_some_and(|of| of.ended.map(|(_, how)| how) == Some(Decision::Abort));
        let (check, category, why) = if is_aborted || is_given_up {
            (
                Check::AbortedRead,
                "a consumer received a record of an aborted transaction",
                "its transaction is aborted",
            )
        } else if last_send > Some(self.at) {
            (
                Check::IntermediateRead,
                "a consumer received a part of an unfinished transaction",
                "its transaction had more records to send",
            )
        } else if transaction.is_some_and(|of| of.commit_invoked.is_none_or(|invoked| invoked > self.at)) {
            (
                Check::PrecommittedRead,
                "a consumer received a record before the commit of its transaction",
                "its application had not asked to commit",
            )
        } else {
            (
                Check::EarlyRead,
                "a consumer received a record at or above the last stable offset",
                "a transaction at or below that offset had no replicated marker",
            )
        };
        let class = match transaction.filter(|_| self.was_stable) {
            _ if self.is_kept => Clause::AbortedRecordsKept.into(),
            Some(transaction) => model.classify_transaction(transaction),
            None => self.excuse.clone(),
        };
        let nodes = ctx.nodes;
        ctx.counted_finding(check, class, category, &partition.notes, Count::record(uid), || {
            let (node, name, label) = (nodes.named(self.node), record_name(uid), &partition.label);
            let received = format!("{node} received {name} at offset {offset} of {label}");
            let steps = transaction.into_iter().flat_map(|transaction| transaction.lines(nodes));
            Evidence::from(format!("{received} with read_committed, but {why}"))
                .because(self.at, received)
                .and(steps.filter(|line| line.at <= self.at))
        });
    }
}
