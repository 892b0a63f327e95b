//! The transactions of external producers, inferred from their requests.
//!
//! Beginning a transaction sends no request, so a transaction is taken to begin with its first batch or offset commit.
//! A producer is identified by id and epoch, which distinguishes a zombie from its successor.

use core::num::NonZeroU32;

use broker_core::protocol::{Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{ProducerEpoch, ProducerId, TransactionResult, TransactionalId};
use sim_events::history::{At, Decision, TransactionNumber, TransactionStep, Transactional, What};

use super::Output;
use crate::kafka::is_retriable;
use crate::model::Context;

type Producer = (ProducerId, ProducerEpoch);

#[derive(Default)]
pub(super) struct Transactions {
    open: SortedMap<Producer, OpenTransaction>,
    begun: u32,
}

struct OpenTransaction {
    number: TransactionNumber,
    /// The decision in the producer's latest EndTxn request, and when it first requested that decision.
    ending: Option<(Decision, At)>,
}

fn decision(result: TransactionResult) -> Decision {
    match result {
        TransactionResult::Commit => Decision::Commit,
        TransactionResult::Abort => Decision::Abort,
    }
}

impl Output {
    fn step(&mut self, ctx: &Context<'_>, id: &TransactionalId, step: TransactionStep) {
        let transactional_id = id.clone();
        self.write(ctx, What::Transaction(Transactional { transactional_id, step }));
    }
}

impl Transactions {
    /// The transaction to which a producer adds new records or offsets. After an EndTxn request, that is the next one.
    pub fn current(
        &mut self,
        ctx: &Context<'_>,
        id: &TransactionalId,
        producer: Producer,
        out: &mut Output,
    ) -> TransactionNumber {
        if let Some(OpenTransaction { number, ending: None }) = self.open.get(&producer) {
            return *number;
        }
        let number = TransactionNumber(NonZeroU32::MIN.saturating_add(self.begun));
        self.begun += 1;
        self.open.insert(producer, OpenTransaction { number, ending: None });
        out.step(ctx, id, TransactionStep::Begun(number, producer.0, producer.1));
        number
    }

    pub fn requested(&mut self, ctx: &Context<'_>, request: &Request, out: &mut Output) {
        match request {
            Request::TxnOffsetCommit(commit) => {
                let id = &commit.transactional_id;
                let number = self.current(ctx, id, (commit.producer_id, commit.producer_epoch), out);
                let offsets = commit.partitions.iter().map(|(partition, at)| (*partition, at.offset));
                let step = TransactionStep::OffsetsSent(number, commit.group.clone(), offsets.collect());
                out.step(ctx, id, step);
            }
            Request::EndTxn(end) => {
                let decision = decision(end.result);
                if let Some(open) = self.open.get_mut(&(end.producer_id, end.producer_epoch))
                    && open.ending.is_none_or(|(requested, _)| requested != decision)
                {
                    open.ending = Some((decision, ctx.at));
                    let step = TransactionStep::EndInvoked(open.number, decision);
                    out.step(ctx, &end.transactional_id, step);
                }
            }
            _ => {}
        }
    }

    pub fn returned(
        &mut self,
        ctx: &Context<'_>,
        (sent, request): (At, &Request),
        response: &Response,
        out: &mut Output,
    ) {
        match (request, response) {
            (Request::InitProducerId(init), Response::InitProducerId(body)) if body.error.is_ok() => {
                if let Some(id) = &init.transactional_id {
                    let step = TransactionStep::Initialized(body.producer_id, body.producer_epoch);
                    out.step(ctx, id, step);
                }
            }
            // Clients retry retriable errors without telling the application.
            (Request::EndTxn(end), Response::EndTxn(body)) if !is_retriable(body.error) => {
                let (producer, decision) = ((end.producer_id, end.producer_epoch), decision(end.result));
                let is_match = |open: &&OpenTransaction| {
                    open.ending
                        .is_some_and(|(requested, at)| requested == decision && at <= sent)
                };
                let Some(open) = self.open.get(&producer).filter(is_match) else {
                    return;
                };
                let step = TransactionStep::Ended(open.number, decision, body.error);
                out.step(ctx, &end.transactional_id, step);
                if body.error.is_ok() {
                    self.open.remove(&producer);
                }
            }
            _ => {}
        }
    }
}
