//! Producer ids for clients, from blocks that the controller gives away (KIP-730).

use alloc::vec::Vec;
use core::time::Duration;

use crate::machine::{Channel, Context, Instant, ReplyTo, RequestId};
use crate::protocol::{AllocateProducerIdsRequest, AllocateProducerIdsResponse, ErrorCode, InitProducerIdResponse};
use crate::types::{BrokerEpoch, NodeId, ProducerEpoch, ProducerId};

/// How long an allocation waits for its answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The rest of the block, and who waits for the next one.
pub(super) struct ProducerIds {
    broker: NodeId,
    next: ProducerId,
    left: u32,
    waiting: Vec<ReplyTo>,
    /// The transaction coordinator has found the block empty.
    is_wanted: bool,
    in_flight: Option<(RequestId, NodeId, Instant)>,
}

impl ProducerIds {
    pub fn new(broker: NodeId) -> ProducerIds {
        ProducerIds {
            broker,
            next: ProducerId::NONE,
            left: 0,
            waiting: Vec::new(),
            is_wanted: false,
            in_flight: None,
        }
    }

    /// Gives the producer a new id, whatever id it says it has: without a transactional id there is nothing by which that
    /// could be verified (Kafka `TransactionCoordinator.handleInitProducerId`).
    pub fn on_request(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo) {
        self.waiting.push(reply_to);
        self.serve(ctx);
    }

    fn serve(&mut self, ctx: &mut Context<'_>) {
        while self.left > 0 && !self.waiting.is_empty() {
            let reply_to = self.waiting.remove(0);
            answer(ctx, reply_to, self.take());
        }
    }

    /// The next id of the block.
    pub fn take(&mut self) -> Result<ProducerId, ErrorCode> {
        self.is_wanted = self.left == 0;
        if self.is_wanted {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        let id = self.next;
        (self.next, self.left) = (ProducerId(id.0 + 1), self.left - 1);
        Ok(id)
    }

    /// There is no block for now. Whoever waits is refused and asks again: the answers to its other requests would wait
    /// behind this one.
    fn refuse(&mut self, ctx: &mut Context<'_>) {
        for reply_to in self.waiting.drain(..) {
            answer(ctx, reply_to, Err(ErrorCode::CoordinatorLoadInProgress));
        }
    }

    /// Asks for a block if somebody waits for one.
    #[inline]
    pub fn drive(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>, broker_epoch: Option<BrokerEpoch>) {
        if self.is_wanted || !self.waiting.is_empty() || self.in_flight.is_some() {
            self.allocate(ctx, controller, broker_epoch);
        }
    }

    #[cold]
    fn allocate(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>, broker_epoch: Option<BrokerEpoch>) {
        if let Some((_, late, _)) = self.in_flight.take_if(|(_, _, give_up_at)| *give_up_at <= ctx.now) {
            ctx.out.time_out(Channel::Forwarding, late);
            self.refuse(ctx);
        }
        let is_wanted = core::mem::take(&mut self.is_wanted) || !self.waiting.is_empty();
        if !is_wanted || self.in_flight.is_some() {
            return;
        }
        let (Some(controller), Some(broker_epoch)) = (controller, broker_epoch) else {
            return self.refuse(ctx);
        };
        let request = AllocateProducerIdsRequest {
            broker: self.broker,
            broker_epoch,
        };
        let id = ctx.request(Channel::Forwarding, controller, request.into());
        self.in_flight = Some((id, controller, ctx.now + REQUEST_TIMEOUT));
    }

    pub fn on_response(&mut self, ctx: &mut Context<'_>, id: RequestId, body: &AllocateProducerIdsResponse) {
        if self.in_flight.take_if(|(sent, ..)| *sent == id).is_none() {
            return;
        }
        let is_possible = body.start.0 >= 0 && body.start.0.checked_add(i64::from(body.len)).is_some();
        if body.error.is_ok() && is_possible {
            self.next = body.start;
            self.left = body.len;
            self.serve(ctx);
        } else {
            self.refuse(ctx);
        }
    }

    pub fn on_disconnected(&mut self, ctx: &mut Context<'_>, peer: NodeId) {
        if self.in_flight.take_if(|(_, to, _)| *to == peer).is_some() {
            self.refuse(ctx);
        }
    }

    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        self.in_flight.map(|(_, _, give_up_at)| give_up_at)
    }
}

fn answer(ctx: &mut Context<'_>, reply_to: ReplyTo, given: Result<ProducerId, ErrorCode>) {
    let response = InitProducerIdResponse {
        error: given.err().unwrap_or(ErrorCode::None),
        producer_id: given.unwrap_or(ProducerId::NONE),
        producer_epoch: given.map_or(ProducerEpoch::NONE, |_| ProducerEpoch(0)),
    };
    ctx.out.respond(reply_to, response.into());
}
