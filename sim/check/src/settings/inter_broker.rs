//! A broker gives up on a request that gets no response. It has only one of each kind in flight, so a lost one would
//! otherwise stop its markers, verifications, replication or ISR changes for good.

use broker_core::config::millis;
use broker_core::protocol::ApiKey;
use broker_core::types::NodeId;

use super::{BROKER_REQUEST_WAIT, CONTROLLER_REQUEST_WAIT};
use crate::deadline::{Excuses, Who};
use crate::model::wire::Asked;
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier};

#[derive(Default)]
pub(crate) struct InterBrokerTimeouts;

impl Rule for InterBrokerTimeouts {
    const EVIDENCE: Tier = Tier::Brokers;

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
