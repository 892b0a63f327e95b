//! The transactions of producers, as their requests show them.
//!
//! Beginning a transaction sends nothing, so one begins with its first batch or offsets. A producer is known by its id and
//! epoch, which tells a zombie from its successor.

use core::num::NonZeroU32;

use broker_core::protocol::{Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{ProducerEpoch, ProducerId, TransactionResult, TransactionalId};
use sim_events::history::{At, Decision, TransactionNumber, TransactionStep, Transactional, What};

use super::Output;
use crate::kafka::is_retriable;
use crate::model::Scene;

type Producer = (ProducerId, ProducerEpoch);

#[derive(Default)]
pub(super) struct Transactions {
    open: SortedMap<Producer, Open>,
    begun: u32,
}

struct Open {
    number: TransactionNumber,
    /// What its producer last asked for, and when it first did.
    ending: Option<(Decision, At)>,
}

fn decision(result: TransactionResult) -> Decision {
    match result {
        TransactionResult::Commit => Decision::Commit,
        TransactionResult::Abort => Decision::Abort,
    }
}

impl Output {
    fn step(&mut self, scene: &Scene<'_>, id: &TransactionalId, step: TransactionStep) {
        let transactional_id = id.clone();
        self.write(scene, What::Transaction(Transactional { transactional_id, step }));
    }
}

impl Transactions {
    /// The transaction to which a producer adds new records or offsets. After an EndTxn request, that is the next one.
    pub fn current(
        &mut self,
        scene: &Scene<'_>,
        id: &TransactionalId,
        producer: Producer,
        out: &mut Output,
    ) -> TransactionNumber {
        if let Some(Open { number, ending: None }) = self.open.get(&producer) {
            return *number;
        }
        let number = TransactionNumber(NonZeroU32::MIN.saturating_add(self.begun));
        self.begun += 1;
        self.open.insert(producer, Open { number, ending: None });
        out.step(scene, id, TransactionStep::Begun(number, producer.0, producer.1));
        number
    }

    pub fn asked(&mut self, scene: &Scene<'_>, request: &Request, out: &mut Output) {
        match request {
            Request::TxnOffsetCommit(commit) => {
                let id = &commit.transactional_id;
                let number = self.current(scene, id, (commit.producer_id, commit.producer_epoch), out);
                let offsets = commit.partitions.iter().map(|(partition, at)| (*partition, at.offset));
                let step = TransactionStep::OffsetsSent(number, commit.group.clone(), offsets.collect());
                out.step(scene, id, step);
            }
            Request::EndTxn(end) => {
                let decision = decision(end.result);
                if let Some(open) = self.open.get_mut(&(end.producer_id, end.producer_epoch))
                    && open.ending.is_none_or(|(asked, _)| asked != decision)
                {
                    open.ending = Some((decision, scene.at));
                    let step = TransactionStep::EndInvoked(open.number, decision);
                    out.step(scene, &end.transactional_id, step);
                }
            }
            _ => {}
        }
    }

    pub fn returned(
        &mut self,
        scene: &Scene<'_>,
        (sent, request): (At, &Request),
        response: &Response,
        out: &mut Output,
    ) {
        match (request, response) {
            (Request::InitProducerId(init), Response::InitProducerId(body)) if body.error.is_ok() => {
                if let Some(id) = &init.transactional_id {
                    let step = TransactionStep::Initialized(body.producer_id, body.producer_epoch);
                    out.step(scene, id, step);
                }
            }
            // Clients retry the other errors without telling the application.
            (Request::EndTxn(end), Response::EndTxn(body)) if !is_retriable(body.error) => {
                let (producer, decision) = ((end.producer_id, end.producer_epoch), decision(end.result));
                let is_meant = |open: &&Open| open.ending.is_some_and(|(asked, at)| asked == decision && at <= sent);
                let Some(open) = self.open.get(&producer).filter(is_meant) else {
                    return;
                };
                let step = TransactionStep::Ended(open.number, decision, body.error);
                out.step(scene, &end.transactional_id, step);
                if body.error.is_ok() {
                    self.open.remove(&producer);
                }
            }
            _ => {}
        }
    }
}
