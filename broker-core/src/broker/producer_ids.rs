//! Assigns producer ids to clients, from blocks that the controller allocates (KIP-730).

use alloc::vec::Vec;
use core::time::Duration;

use crate::machine::{Channel, Context, Instant, ReplyTo, RequestId};
use crate::protocol::{AllocateProducerIdsRequest, AllocateProducerIdsResponse, ErrorCode, InitProducerIdResponse};
use crate::types::{BrokerEpoch, NodeId, ProducerEpoch, ProducerId};

/// How long to wait for an AllocateProducerIds response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The unused ids of the current block, and the requests that wait for the next block.
pub(super) struct ProducerIds {
    broker: NodeId,
    next: ProducerId,
    left: u32,
    waiting: Vec<ReplyTo>,
    /// Whether the transaction coordinator has asked for an id after the block was used up.
    needs_block: bool,
    in_flight: Option<(RequestId, NodeId, Instant)>,
}

impl ProducerIds {
    pub fn new(broker: NodeId) -> ProducerIds {
        ProducerIds {
            broker,
            next: ProducerId::NONE,
            left: 0,
            waiting: Vec::new(),
            needs_block: false,
            in_flight: None,
        }
    }

    /// Gives the producer a new id, ignoring any id that it claims to have: without a transactional id, the claim
    /// cannot be verified (Kafka `TransactionCoordinator.handleInitProducerId`).
    pub fn on_request(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo) {
        self.waiting.push(reply_to);
        self.serve(ctx);
    }

    fn serve(&mut self, ctx: &mut Context<'_>) {
        while self.left > 0 && !self.waiting.is_empty() {
            let reply_to = self.waiting.remove(0);
            respond(ctx, reply_to, self.take());
        }
    }

    /// The next id of the block.
    pub fn take(&mut self) -> Result<ProducerId, ErrorCode> {
        self.needs_block = self.left == 0;
        if self.needs_block {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        let id = self.next;
        (self.next, self.left) = (ProducerId(id.0 + 1), self.left - 1);
        Ok(id)
    }

    /// Rejects the waiting requests when no block is available, so that they do not hold up other requests on their
    /// connections. The clients retry.
    fn refuse(&mut self, ctx: &mut Context<'_>) {
        for reply_to in self.waiting.drain(..) {
            respond(ctx, reply_to, Err(ErrorCode::CoordinatorLoadInProgress));
        }
    }

    /// Requests a new block if one is needed.
    #[inline]
    pub fn drive(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>, broker_epoch: Option<BrokerEpoch>) {
        if self.needs_block || !self.waiting.is_empty() || self.in_flight.is_some() {
            self.allocate(ctx, controller, broker_epoch);
        }
    }

    #[cold]
    fn allocate(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>, broker_epoch: Option<BrokerEpoch>) {
        if let Some((_, late, _)) = self.in_flight.take_if(|(_, _, give_up_at)| *give_up_at <= ctx.now) {
            ctx.out.time_out(Channel::Forwarding, late);
            self.refuse(ctx);
        }
        let needs_block = core::mem::take(&mut self.needs_block) || !self.waiting.is_empty();
        if !needs_block || self.in_flight.is_some() {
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

fn respond(ctx: &mut Context<'_>, reply_to: ReplyTo, result: Result<ProducerId, ErrorCode>) {
    let response = InitProducerIdResponse {
        error: result.err().unwrap_or(ErrorCode::None),
        producer_id: result.unwrap_or(ProducerId::NONE),
        producer_epoch: result.map_or(ProducerEpoch::NONE, |_| ProducerEpoch(0)),
    };
    ctx.out.respond(reply_to, response.into());
}
