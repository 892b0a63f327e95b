//! Transactions as spans of time, from what their coordinators wrote.

use broker_core::sorted::SortedMap;
use broker_core::trace::{TransactionCause, TransactionChanged, TransactionPhase};
use broker_core::types::TransactionalId;
use reports::html::timeline::Transaction;

/// Beyond this many transactions, adjacent ones with the same outcome are merged.
const EXACT: usize = 5_000;
/// A merged span covers at most this share of the trial.
const MERGED_SHARE: f64 = 1.0 / 200.0;
const OPEN: &str = "open";

/// All transactions so far.
#[derive(Default)]
pub(super) struct Transactions {
    spans: Vec<Transaction>,
    /// For each transactional id, the index in `spans` of its incomplete transaction.
    current: SortedMap<TransactionalId, usize>,
}

impl Transactions {
    pub fn observe(&mut self, time: f64, event: &TransactionChanged) {
        let id = &event.entry.transactional_id;
        let outcome = match (event.entry.phase, event.cause) {
            (TransactionPhase::Ongoing, _) => OPEN,
            (TransactionPhase::PrepareCommit, _) => "committed",
            (TransactionPhase::PrepareAbort, TransactionCause::Timeout) => "timed out",
            (TransactionPhase::PrepareAbort, TransactionCause::InitProducerId) => "fenced",
            (TransactionPhase::PrepareAbort, _) => "aborted",
            (TransactionPhase::Empty | TransactionPhase::CompleteCommit | TransactionPhase::CompleteAbort, _) => {
                if let Some(index) = self.current.remove(id) {
                    self.spans[index].to = time;
                }
                return;
            }
        };
        let index = *self.current.entry(id.clone()).or_insert_with(|| {
            self.spans.push(Transaction {
                id: id.to_string(),
                from: time,
                to: time,
                outcome: String::new(),
                epoch: event.entry.producer_epoch.0,
                count: 1,
            });
            self.spans.len() - 1
        });
        // Overwrite any earlier outcome: the next coordinator may replace a decision that was never replicated.
        outcome.clone_into(&mut self.spans[index].outcome);
    }

    /// The spans of a trial that lasted until `end`.
    pub fn finish(mut self, end: f64) -> Vec<Transaction> {
        for index in self.current.into_values() {
            self.spans[index].to = end;
        }
        if self.spans.len() <= EXACT {
            return self.spans;
        }
        let mut merged: Vec<Transaction> = Vec::new();
        let mut latest: SortedMap<String, usize> = SortedMap::new();
        for span in self.spans {
            match latest.get(&span.id).map(|index| &mut merged[*index]) {
                Some(last) if last.outcome == span.outcome && span.to - last.from <= end * MERGED_SHARE => {
                    last.to = span.to;
                    last.count += 1;
                }
                _ => {
                    latest.insert(span.id.clone(), merged.len());
                    merged.push(span);
                }
            }
        }
        merged
    }
}

#[cfg(test)]
mod tests {
    use broker_core::trace::TransactionEntry;
    use broker_core::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicId, TopicPartition};

    use super::*;

    /// Adds a transaction that starts at `from`, with its states a millisecond apart.
    fn add(transactions: &mut Transactions, from: f64, states: &[(TransactionPhase, TransactionCause)]) {
        let ongoing = (TransactionPhase::Ongoing, TransactionCause::AddPartitions);
        for (step, (phase, cause)) in (0..).zip([ongoing].iter().chain(states)) {
            let event = TransactionChanged {
                entry: TransactionEntry {
                    transactional_id: "job".into(),
                    producer_id: ProducerId(1),
                    producer_epoch: ProducerEpoch(0),
                    phase: *phase,
                    partitions: Vec::new(),
                    offsets_partitions: Vec::new(),
                    timeout_ms: 1_000,
                },
                cause: *cause,
                coordinator_epoch: LeaderEpoch(0),
                at: (TopicPartition::new(TopicId(100), 0), Offset(0)),
            };
            transactions.observe(from + f64::from(step) / 1e3, &event);
        }
    }

    const TIMED_OUT: [(TransactionPhase, TransactionCause); 2] = [
        (TransactionPhase::PrepareAbort, TransactionCause::Timeout),
        (TransactionPhase::CompleteAbort, TransactionCause::MarkersWritten),
    ];

    #[test]
    fn a_transaction_lasts_until_it_is_complete_or_the_trial_ends() {
        let mut transactions = Transactions::default();
        add(&mut transactions, 0.0, &TIMED_OUT);
        add(&mut transactions, 5.0, &[]);
        let spans = transactions.finish(9.0);
        let spans: Vec<_> = spans.iter().map(|span| (span.from, span.to, &*span.outcome)).collect();
        assert_eq!(spans, [(0.0, 0.002, "timed out"), (5.0, 9.0, "open")]);
    }

    #[test]
    fn many_transactions_are_merged_and_still_counted() {
        let mut transactions = Transactions::default();
        for number in 0..10_000 {
            add(&mut transactions, f64::from(number) / 100.0, &TIMED_OUT);
        }
        let spans = transactions.finish(100.0);
        assert!(spans.len() < 250, "{}", spans.len());
        assert_eq!(spans.iter().map(|span| span.count).sum::<u64>(), 10_000);
    }
}
