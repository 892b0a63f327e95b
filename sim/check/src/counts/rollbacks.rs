//! Tracks work that was rolled back. For workers with `commit = "transaction"`, processing counts only if its
//! transaction commits.

use broker_core::types::{NodeId, Offset, TopicId};
use sim_events::history::{SimTime, TransactionNumber, Uid};
use sim_scenario::scenario::CommitMode;

use crate::model::groups::Group;
use crate::model::uid_set::UidSet;
use crate::model::{Harm, Model, Partition};

/// Every time that a group processed an input, split by whether it happened in a transaction.
#[derive(Default)]
pub(super) struct Attempts {
    in_transactions: Vec<(TransactionNumber, Attempt)>,
    without_transaction: UidSet,
}

/// A processed input: its uid, the processing time and its topic.
pub(super) type Attempt = (Uid, SimTime, TopicId);

impl Attempts {
    /// Records an attempt. Returns whether the input is newly done: it needs no transaction to commit, and was not done
    /// before.
    #[inline]
    pub fn processed(&mut self, model: &Model, node: NodeId, attempt: Attempt) -> bool {
        let (input, ..) = attempt;
        if input >= model.sends.next_uid() {
            return false;
        }
        let mut newest_first = model.transactions.begun.values().rev();
        if !model.transactions.begun.is_empty()
            && is_transactional(model, node)
            && let Some(transaction) =
                newest_first.find(|candidate| model.groups.workers.is_one_program(candidate.node, node))
        {
            self.in_transactions.push((transaction.number, attempt));
            false
        } else {
            self.without_transaction.insert(input)
        }
    }

    /// The inputs that were processed only in transactions, each with the time of the first commit that kept it.
    pub fn committed(&self, model: &Model) -> Vec<(Uid, SimTime)> {
        let mut settled = UidSet::default();
        let mut committed = Vec::new();
        for attempts in self.in_transactions.chunk_by(|one, next| one.0 == next.0) {
            let transaction = &model.transactions.begun[&attempts[0].0];
            if !transaction.is_committed(model) {
                continue;
            }
            // A program that died during its commit never saw it complete, so fall back to when the commit was invoked.
            let ended = transaction.ended.map(|(at, _)| at).or(transaction.commit_invoked);
            for &(_, (input, processed, _)) in attempts {
                if !self.without_transaction.contains(input) && settled.insert(input) {
                    committed.push((input, ended.map_or(processed, |at| at.time.max(processed))));
                }
            }
        }
        committed
    }

    /// The first attempt at each input that was processed only in transactions that did not commit.
    pub fn rolled_back(&self, model: &Model) -> Vec<Attempt> {
        let mut settled = UidSet::default();
        for (input, _) in self.committed(model) {
            settled.insert(input);
        }
        let mut rolled_back = Vec::new();
        for &(_, attempt @ (input, ..)) in &self.in_transactions {
            if !self.without_transaction.contains(input) && settled.insert(input) {
                rolled_back.push(attempt);
            }
        }
        rolled_back
    }
}

/// Whether a group finished a record in a transaction, but will read it again unless the transaction commits.
pub(super) fn is_due_again(model: &Model, group: &Group, log: &Partition, offset: Offset, uid: Uid) -> bool {
    let state = group.work.state(log.id, offset, Some(uid));
    state.is_some_and(|state| state.flags.is_finished() && is_transactional(model, state.node))
        && group.position(log.id) <= Some(offset)
        && !log.is_damaged(Harm::PassedOver.at(offset).group(group.index))
}

fn is_transactional(model: &Model, node: NodeId) -> bool {
    let workers = model.groups.workers.of(node);
    workers.is_some_and(|workers| workers.commit == CommitMode::Transaction)
}
