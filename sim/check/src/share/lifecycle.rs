//! A simulated share consumer keeps its sessions until it closes, fails no poll without a cause, and leaves nothing
//! unfinished when it closes.

use core::mem::replace;
use std::collections::BTreeSet;

use broker_core::protocol::{ErrorCode, Request, Response, ShareSessionEpoch};
use broker_core::sorted::SortedMap;
use broker_core::types::{GroupEpoch, NodeId, Offset, TopicPartition};
use sim_events::describe::error_name;
use sim_events::history::{Link, ShareEvent, ShareStep};

use crate::model::share::{SessionRequest, ShareExchange};
use crate::model::{Context, Model, format};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct ShareLifecycles {
    consumers: SortedMap<NodeId, Consumer>,
}

#[derive(Default)]
struct Consumer {
    is_closing: bool,
    /// Whether the consumer has sent the heartbeat that leaves the group since it began to close.
    has_left: bool,
    has_received_corruption: bool,
    /// For each broker, the connection on which the last share session request succeeded.
    sessions: SortedMap<NodeId, Link>,
    /// The records whose acknowledgements have no result yet.
    pending_acks: BTreeSet<(TopicPartition, Offset)>,
}

impl Rule for ShareLifecycles {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn share_step(&mut self, ctx: &mut Context<'_>, model: &Model, event: &ShareEvent) {
        let consumer = self.consumers.entry(ctx.node).or_default();
        match &event.step {
            ShareStep::Opened(_) => *consumer = Consumer::default(),
            ShareStep::PollFailed(error) if !consumer.may_fail_poll(model, *error) => {
                violation!(ctx, ctx.name(), Check::L5 => "a share consumer's poll failed without a cause",
                    "polled and got {}", error_name(*error));
            }
            ShareStep::Acknowledged(sent) => {
                consumer
                    .pending_acks
                    .extend(sent.offsets.iter().map(|(offset, _)| (sent.partition, *offset)));
            }
            ShareStep::AcknowledgeEnded(sent, _) => {
                for (offset, _) in &sent.offsets {
                    consumer.pending_acks.remove(&(sent.partition, *offset));
                }
            }
            ShareStep::Closing => consumer.is_closing = true,
            ShareStep::Closed => {
                if let Some((partition, offset)) = consumer.pending_acks.first() {
                    violation!(ctx, ctx.name(), Check::L5 => "an acknowledgement never got a result",
                        "closed without a result for offset {offset} of {}", model.label(*partition));
                }
            }
            _ => {}
        }
    }

    fn share_request_sent(&mut self, ctx: &mut Context<'_>, _: &Model, request: &Request) {
        if let Request::ShareGroupHeartbeat(heartbeat) = request
            && let Some(consumer) = self.consumers.get_mut(&ctx.node)
            && consumer.is_closing
            && replace(&mut consumer.has_left, heartbeat.member_epoch == GroupEpoch::NONE)
        {
            violation!(ctx, ctx.name(), Check::L5 => "a share member does not finish leaving",
                "sent another heartbeat after it had left share group {}", heartbeat.group);
        }
    }

    fn share_response_received(&mut self, ctx: &mut Context<'_>, _: &Model, exchange: ShareExchange<'_>) {
        let consumer = self.consumers.get_mut(&ctx.node);
        let Some((consumer, request)) = consumer.zip(SessionRequest::of(exchange.request)) else {
            return;
        };
        let link = exchange.link;
        let was_open = consumer.sessions.remove(&link.server) == Some(link);
        if request.epoch == ShareSessionEpoch::INITIAL && was_open
            || request.epoch == ShareSessionEpoch::FINAL && !consumer.is_closing
        {
            let server = ctx.nodes.named(link.server);
            violation!(ctx, ctx.name(), Check::WrongLock => "a consumer gave up a share session that it still needs",
                "sent session epoch {} to {server} at {}", request.epoch.0, exchange.sent);
        }
        let errors = exchange.response.errors();
        if errors.is_empty() {
            consumer.sessions.insert(link.server, link);
        }
        if let Response::ShareFetch(response) = exchange.response {
            let mut batches = response.partitions.iter().flat_map(|result| &result.records);
            consumer.has_received_corruption |=
                errors.contains(&ErrorCode::CorruptMessage) || ctx.nodes.had_damage && batches.any(format::is_corrupt);
        }
    }
}

impl Consumer {
    fn may_fail_poll(&self, model: &Model, error: ErrorCode) -> bool {
        match error {
            ErrorCode::CorruptMessage => self.has_received_corruption,
            ErrorCode::TopicAuthorizationFailed => model.contract.authorizer.is_some(),
            // A Rust program can subscribe to any name.
            ErrorCode::InvalidTopic => true,
            _ => false,
        }
    }
}
