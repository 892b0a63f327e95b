//! A weakness of Kafka: a fenced producer gets the epoch of its successor.
//!
//! Under transaction version 2, an abort bumps the epoch, so the coordinator treats an abort with the previous epoch as
//! a retry, and responds with the current epoch. But a successor that uses version 1 aborts without a bump, so the
//! previous epoch is the fenced producer's, whose own abort then passes as a retry. If both producers request the next
//! epoch, they share that too, because the second request also looks like a retry.

use broker_core::protocol::{Request, Response};
use broker_core::trace::TransactionCause;
use broker_core::types::{ProducerEpoch, ProducerId, TransactionResult, TransactionVersion};
use sim_events::history::Decision;

use super::ids::Write;
use crate::model::{Context, Harm, Model};
use crate::verdict::Weakness;

impl Model {
    /// Records damage if a response gives the client another producer's epoch.
    pub(crate) fn note_shared_epoch(&mut self, ctx: &Context<'_>, request: &Request, response: &Response) {
        let (previous, next) = match (request, response) {
            (Request::EndTxn(end), Response::EndTxn(body))
                if body.error.is_ok() && end.transaction_version != TransactionVersion::V1 =>
            {
                (
                    Some((end.producer_id, end.producer_epoch)),
                    (body.producer_id, body.producer_epoch),
                )
            }
            (Request::InitProducerId(init), Response::InitProducerId(body)) if body.error.is_ok() => {
                (init.current, (body.producer_id, body.producer_epoch))
            }
            _ => return,
        };
        let (producer, epoch) = next;
        let Some(previous) =
            previous.filter(|(id, before)| *id == producer && before.0.checked_add(1) == Some(epoch.0))
        else {
            return;
        };
        let shared = self.transactions.shared_epochs.get_mut(&previous);
        let follows_other = shared.is_some_and(|first| *first.get_or_insert(ctx.node) != ctx.node);
        let is_abort = matches!(request, Request::EndTxn(end) if end.result == TransactionResult::Abort);
        if (follows_other || is_abort && self.has_aborted_in(producer, epoch))
            && let Some(id) = self.transactions.owner(producer)
        {
            let extent = Harm::LostTransactionState.since(ctx.at.time).producer(producer);
            self.partitions[id.log].record_damage(Weakness::SharedProducerEpoch, extent);
            self.transactions.shared_epochs.entry(next).or_default();
            let sound = self.transactions.sound_epochs.entry(producer).or_default();
            *sound = (i32::from(epoch.0) + 1).max(*sound);
        }
    }

    /// Whether a producer of transaction version 1 has aborted a transaction in this epoch, and kept the epoch.
    fn has_aborted_in(&self, producer: ProducerId, epoch: ProducerEpoch) -> bool {
        let is_that_abort = |write: &Write| {
            write.decision() == Some(Decision::Abort)
                && write.cause() == Some(TransactionCause::EndTxn(epoch))
                && write
                    .entry()
                    .is_some_and(|entry| entry.producer_id == producer && entry.producer_epoch == epoch)
        };
        let id = self.transactions.owner(producer);
        self.has_old_protocol((producer, epoch)) && id.is_some_and(|id| id.writes.iter().any(is_that_abort))
    }
}
