//! Checks that producers respect their settings.

use broker_core::config::AcksSetting;
use broker_core::protocol::{ErrorCode, Request};
use broker_core::sorted::SortedMap;
use broker_core::trace::{BatchCompleted, BatchSent};
use broker_core::types::{NodeId, ProducerId};
use sim_events::describe;
use sim_events::history::{Entry, SendGuarantees, What};

use crate::client_libraries::{Behaviour, max_retries, metadata_timeout, shortest_delivery};
use crate::kafka::is_retriable;
use crate::model::wire::Connection;
use crate::model::{Context, Harm, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::settings::*;

/// Produce requests match the producer's settings.
#[derive(Default)]
pub(crate) struct ProducerLimits;

impl Rule for ProducerLimits {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn request_sent(&mut self, ctx: &mut Context<'_>, model: &Model, connection: &Connection, request: &Request) {
        let Request::Produce(request) = request else { return };
        let Some(config) = model.wire.clients.producer(ctx.node) else {
            return;
        };
        let (link, codec) = (connection.link, config.compression_type as i16);
        let max_in_flight = config.max_in_flight_requests_per_connection as usize;
        let is_idempotent =
            config.enable_idempotence && config.acks == AcksSetting::All && config.retries > 0 && max_in_flight <= 5;
        ctx.observe(
            ACKS,
            describe::acks(request.acks),
            describe::acks(SendGuarantees::of(config).acks),
            link,
        );
        ctx.observe(IN_FLIGHT, connection.exchanges.len(), max_in_flight, link);
        // Check only uncompressed sizes, since a producer can only estimate compressed ones. The first record of a
        // batch may exceed `batch.size`.
        let (is_plain, mut size) = (codec == 0, 0);
        for (_, batch) in &request.partitions {
            ctx.observe(
                IDEMPOTENCE,
                batch.producer_id() != ProducerId::NONE,
                is_idempotent,
                link,
            );
            ctx.observe(COMPRESSION, batch.compression(), codec, link);
            if is_plain && batch.count() > 2 {
                ctx.observe(BATCH_SIZE, batch.size(), config.batch_size.into(), link);
            }
            size += batch.size();
        }
        if is_plain && !matches!(&request.partitions[..], [(_, only)] if only.count() > 1) {
            ctx.observe(REQUEST_SIZE, size, config.max_request_size.into(), link);
        }
    }
}

/// A send is retried for as long as the settings say, and frees its memory when it completes.
#[derive(Default)]
pub(crate) struct ProducerRetries {
    /// The highest attempt number of each producer that has ever retried.
    max_attempts: SortedMap<NodeId, u32>,
}

impl Rule for ProducerRetries {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn batch_sent(&mut self, ctx: &mut Context<'_>, model: &Model, batch: &BatchSent) {
        if batch.attempt > 1
            && let Some(config) = model.wire.clients.producer(ctx.node)
        {
            ctx.observe(RETRIES, batch.attempt - 1, max_retries(config), ctx.node);
            let max = self.max_attempts.entry(ctx.node).or_default();
            *max = batch.attempt.max(*max);
        }
    }

    fn batch_completed(&mut self, ctx: &mut Context<'_>, model: &Model, batch: &BatchCompleted) {
        let (node, clients) = (ctx.node, &model.wire.clients);
        if !batch.error.is_ok()
            && batch.attempts > 1
            && let Some(config) = clients.producer(node)
            && !Behaviour::RetriesWithoutLeader.applies_to(config.trial_client)
        {
            let sent = self.max_attempts.get(&node).copied().unwrap_or(1);
            ctx.observe(ATTEMPTS, batch.attempts, sent, node);
        }
        if is_retriable(batch.error)
            && let Some(partition) = model.find(batch.partition)
            && partition.deleted.is_none()
            && let Some(config) = clients.producer(node).filter(|config| batch.attempts <= config.retries)
            && let Some((_, oldest)) = model.sends.oldest_of_each().find(|(producer, _)| *producer == node)
            && !partition.is_damaged(Harm::SplitBatch.since(model.sends.sends.at(oldest).invoked.time))
        {
            let since = model.sends.sends.at(oldest).invoked.time;
            ctx.observe_timer(DELIVERY, (node, since), shortest_delivery(config, batch.error), node);
        }
    }

    fn entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        let node = ctx.node;
        match &entry.what {
            What::SendFailed(failed) if failed.partition.is_none() && failed.error == ErrorCode::RequestTimedOut => {
                // A send that found the buffer full is only recorded in the history when it fails, so its wait is
                // unknown.
                if let Some(config) = model.wire.clients.producer(node)
                    && let Some(send) = model
                        .sends
                        .find(failed.uid)
                        .filter(|send| send.invoked.time < entry.at.time)
                {
                    ctx.observe_timer(BLOCK, (node, send.invoked.time), metadata_timeout(config), node);
                }
            }
            What::BufferHeld(bytes) => ctx.observe(BUFFER, *bytes, 0, node),
            _ => {}
        }
    }
}
