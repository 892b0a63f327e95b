//! A broker gives up on a request that gets no response. It has only one of each kind in flight, so a lost one would
//! otherwise stop its markers, verifications, replication or ISR changes for good.
//!
//! Nor does it give up early on a coordinator that is still ending a producer's previous transaction (KIP-890).

use broker_core::config::millis;
use broker_core::protocol::{ApiKey, ErrorCode, Response};
use broker_core::types::NodeId;

use super::{BROKER_REQUEST_WAIT, CONCURRENT_RETRIES, CONTROLLER_REQUEST_WAIT};
use crate::deadline::{Excuses, Who};
use crate::model::wire::{Asked, Exchange};
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier};

#[derive(Default)]
pub(crate) struct InterBrokerTimeouts;

impl Rule for InterBrokerTimeouts {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn response_sent(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let Response::Produce(body) = response else { return };
        let mut errors = body.partitions.iter().map(|partition| partition.error);
        if errors.any(|error| error == ErrorCode::ConcurrentTransactions) {
            let retry_ms = model.config.add_partitions_to_txn_retry_backoff_max_ms;
            let limit = millis(retry_ms.min(model.config.request_timeout_ms));
            let link = exchange.link;
            scene.observe_timer(CONCURRENT_RETRIES, (link.server, exchange.sent), limit, link);
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        for oldest in model
            .wire
            .connections
            .open()
            .filter_map(|connection| connection.exchanges.front())
        {
            let (setting, timeout) = match (oldest.api(), &oldest.asked) {
                (_, Asked::Fetch(fetch)) if fetch.is_of_metadata => continue,
                (ApiKey::Fetch | ApiKey::WriteTxnMarkers | ApiKey::AddPartitionsToTxn, _) => {
                    (BROKER_REQUEST_WAIT, model.config.request_timeout_ms)
                }
                (ApiKey::AlterPartition, _) => (CONTROLLER_REQUEST_WAIT, model.config.controller_socket_timeout_ms),
                _ => continue,
            };
            let (link, timeout) = (oldest.link, millis(timeout));
            if scene.at.time.since(oldest.sent) > timeout
                && let Some(broker) = model.brokers.get(&link.client)
            {
                // A broker that is shutting down has dropped its requests, and only waits for its disk.
                let is_flushing = (model.wire.heartbeats.is_leaving(broker.epoch)
                    || !model.config.controlled_shutdown_enable)
                    && scene.is_excused(Who::Node(link.client), Excuses::Io, oldest.sent, scene.at.time);
                if !is_flushing {
                    scene.observe_timer(setting, (link.client, oldest.sent), timeout, link);
                }
            }
        }
    }
}
