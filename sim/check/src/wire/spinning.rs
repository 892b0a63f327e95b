//! L11: who gets nothing of a request or a connection pauses before the next one.

use core::time::Duration;

use broker_core::config::{BrokerConfig, millis};
use broker_core::protocol::{ApiKey, ErrorCode, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;

use super::clients::Libraries;
use super::connections::{Asked, Exchange};
use crate::history::{Link, SimTime};
use crate::model::Quorum;
use crate::model::{Model, Scene};
use crate::verdict::Check;

/// So many in a second may have reasons of their own.
const BURST: u128 = 20;
/// A broker has a connection to another one for each of so many purposes.
const PURPOSES: u128 = 4;

/// How often each client has asked each server in vain since the last look; without an API, how often it has connected.
#[derive(Default)]
pub(super) struct Spinning(SortedMap<(NodeId, NodeId, Option<ApiKey>), u32>);

/// Whether nothing but a timer is a reason to ask the same again.
pub(super) fn is_fruitless(now: SimTime, exchange: &Exchange, response: &Response) -> bool {
    match (&exchange.asked, response) {
        (Asked::Fetch(fetch), Response::Fetch(answer)) => {
            let is_news = fetch.is_of_metadata
                && answer
                    .partitions
                    .iter()
                    .all(|of| of.error.is_ok() && of.diverging_epoch.is_none());
            answer.partitions.iter().all(|of| of.records.is_empty())
                && !is_news
                && fetch.min_bytes > 0
                && now.since(exchange.sent) < fetch.max_wait
        }
        // A broker that starts asks every 10 ms until it has caught up.
        (_, Response::BrokerHeartbeat(answer)) if answer.error.is_ok() && answer.is_fenced => false,
        // Programs decide how often these come, or a broker passes them on for others.
        (_, Response::Produce(_) | Response::OffsetCommit(_) | Response::CreateTopics(_)) => false,
        (
            _,
            Response::Metadata(_)
            | Response::FindCoordinator(_)
            | Response::Heartbeat(_)
            | Response::ConsumerGroupHeartbeat(_)
            | Response::BrokerHeartbeat(_)
            | Response::Vote(_)
            | Response::BeginQuorumEpoch(_)
            | Response::InitProducerId(_),
        ) => true,
        // A follower is proposed for the ISR again at each of its fetches.
        _ => response
            .errors()
            .into_iter()
            .any(|error| error != ErrorCode::IneligibleReplica),
    }
}

impl Spinning {
    pub fn count(&mut self, link: Link, api: Option<ApiKey>) {
        *self.0.entry((link.client, link.server, api)).or_default() += 1;
    }

    pub fn look(&mut self, scene: &mut Scene<'_>, model: &Model, quorum: &Quorum, libraries: &Libraries) {
        for ((client, server, api), count) in core::mem::take(&mut self.0) {
            let (pause, purposes) = match libraries.timing(client) {
                Some(timing) => (
                    timing
                        .least_pause
                        .min(millis(model.config.group_consumer_heartbeat_interval_ms)),
                    2,
                ),
                None if model.brokers.contains_key(&client) || quorum.nodes.contains_key(&client) => {
                    (least_pause(&model.config), PURPOSES)
                }
                None => continue,
            };
            // Each partition has pauses of its own.
            let side_by_side = match api {
                None => purposes,
                Some(
                    ApiKey::Fetch
                    | ApiKey::ListOffsets
                    | ApiKey::OffsetForLeaderEpoch
                    | ApiKey::OffsetFetch
                    | ApiKey::AlterPartition,
                ) => model.partitions.len().div_ceil(2).max(1) as u128,
                Some(_) => 1,
            };
            if u128::from(count).saturating_sub(BURST) * pause.as_millis() > 2000 * side_by_side {
                let (client, server) = (scene.nodes.named(client), scene.nodes.named(server));
                let what = api.map_or_else(|| "connections".to_owned(), |api| format!("{api:?} requests"));
                scene.finds(Check::L11, "a node repeats requests without a back-off", || {
                    format!("{count} {what} of {client} to {server} within a second made no progress")
                });
            }
        }
    }
}

fn least_pause(config: &BrokerConfig) -> Duration {
    millis(
        config
            .controller_quorum_retry_backoff_ms
            .min(config.replica_fetch_backoff_ms)
            .min(config.broker_heartbeat_interval_ms)
            .min(50),
    )
}
