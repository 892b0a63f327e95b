//! The settings of producers.

use broker_core::config::AcksSetting;
use broker_core::protocol::{ErrorCode, Request};
use broker_core::sorted::SortedMap;
use broker_core::trace::{BatchCompleted, BatchSent};
use broker_core::types::{NodeId, ProducerId};
use sim_events::history::{Entry, SendPromise, What};
use sim_events::words;

use crate::client_libraries::{Habit, metadata_timeout, most_retries, shortest_delivery};
use crate::kafka::is_retriable;
use crate::model::wire::Connection;
use crate::model::{Harm, Model, Scene};
use crate::rule::{Rule, Tier};
use crate::settings::*;

/// Produce requests match the producer's settings.
#[derive(Default)]
pub(crate) struct ProducerLimits;

impl Rule for ProducerLimits {
    const EVIDENCE: Tier = Tier::Clients;

    #[inline]
    fn request_sent(&mut self, scene: &mut Scene<'_>, model: &Model, connection: &Connection, request: &Request) {
        let Request::Produce(request) = request else { return };
        let Some(config) = model.wire.clients.producer(scene.node) else {
            return;
        };
        let (link, codec) = (connection.link, config.compression_type as i16);
        let max_in_flight = config.max_in_flight_requests_per_connection as usize;
        let is_idempotent =
            config.enable_idempotence && config.acks == AcksSetting::All && config.retries > 0 && max_in_flight <= 5;
        scene.observe(
            ACKS,
            words::acks(request.acks),
            words::acks(SendPromise::of(config).acks),
            link,
        );
        scene.observe(IN_FLIGHT, connection.exchanges.len(), max_in_flight, link);
        // A producer can only estimate compressed sizes, and the first record of a batch may exceed `batch.size`.
        let (is_plain, mut size) = (codec == 0, 0);
        for (_, batch) in &request.partitions {
            scene.observe(
                IDEMPOTENCE,
                batch.producer_id() != ProducerId::NONE,
                is_idempotent,
                link,
            );
            scene.observe(COMPRESSION, batch.compression(), codec, link);
            if is_plain && batch.count() > 2 {
                scene.observe(BATCH_SIZE, batch.size(), config.batch_size.into(), link);
            }
            size += batch.size();
        }
        if is_plain && !matches!(&request.partitions[..], [(_, only)] if only.count() > 1) {
            scene.observe(REQUEST_SIZE, size, config.max_request_size.into(), link);
        }
    }
}

/// A send is retried for as long as the settings say, and frees its memory when it completes.
#[derive(Default)]
pub(crate) struct ProducerRetries {
    /// The highest attempt that each producer has sent, if it has ever retried.
    most_attempts: SortedMap<NodeId, u32>,
}

impl Rule for ProducerRetries {
    const EVIDENCE: Tier = Tier::Clients;

    fn batch_sent(&mut self, scene: &mut Scene<'_>, model: &Model, batch: &BatchSent) {
        if batch.attempt > 1
            && let Some(config) = model.wire.clients.producer(scene.node)
        {
            scene.observe(RETRIES, batch.attempt - 1, most_retries(config), scene.node);
            let most = self.most_attempts.entry(scene.node).or_default();
            *most = batch.attempt.max(*most);
        }
    }

    fn batch_completed(&mut self, scene: &mut Scene<'_>, model: &Model, batch: &BatchCompleted) {
        let (node, clients) = (scene.node, &model.wire.clients);
        if !batch.error.is_ok()
            && batch.attempts > 1
            && let Some(config) = clients.producer(node)
            && !Habit::RetriesWithoutLeader.is_of(config.trial_client)
        {
            let sent = self.most_attempts.get(&node).copied().unwrap_or(1);
            scene.observe(ATTEMPTS, batch.attempts, sent, node);
        }
        if is_retriable(batch.error)
            && let Some(partition) = model.find(batch.partition)
            && partition.deleted.is_none()
            && let Some(config) = clients.producer(node).filter(|config| batch.attempts <= config.retries)
            && let Some((_, oldest)) = model.sends.oldest_of_each().find(|(producer, _)| *producer == node)
            && !partition.is_damaged(Harm::SplitBatch.since(model.sends.sends.at(oldest).invoked.time))
        {
            let since = model.sends.sends.at(oldest).invoked.time;
            scene.observe_timer(DELIVERY, (node, since), shortest_delivery(config, batch.error), node);
        }
    }

    fn entry(&mut self, scene: &mut Scene<'_>, model: &Model, entry: &Entry) {
        let node = scene.node;
        match &entry.what {
            What::SendFailed(failed) if failed.partition.is_none() && failed.error == ErrorCode::RequestTimedOut => {
                // A send that found the buffer full enters the history at the moment it fails.
                if let Some(config) = model.wire.clients.producer(node)
                    && let Some(send) = model
                        .sends
                        .find(failed.uid)
                        .filter(|send| send.invoked.time < entry.at.time)
                {
                    scene.observe_timer(BLOCK, (node, send.invoked.time), metadata_timeout(config), node);
                }
            }
            What::BufferHeld(bytes) => scene.observe(BUFFER, *bytes, 0, node),
            _ => {}
        }
    }
}
