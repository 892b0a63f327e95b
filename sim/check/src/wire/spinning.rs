//! L11: a node backs off after a request or a connection that got it nowhere, and sleeps when it has nothing to do.

use broker_core::config::millis;
use broker_core::protocol::{ApiKey, CoordinatorType, ErrorCode, Request, Response};
use broker_core::sorted::{IndexedMap, SortedSet};
use broker_core::types::{GroupEpoch, NodeId};
use sim_events::history::SimTime;

use crate::deadline::{Excuses, Who, slack};
use crate::kafka::Change;
use crate::model::wire::{Asked, Connection, Exchange};
use crate::model::{Model, Notes, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Clause, Ruling};

/// Requests per second tolerated as a burst.
const BURST: u128 = 20;

/// Fruitless requests since the last tick, by client, server and API. Those without an API are connections.
#[derive(Default)]
pub(crate) struct Backoffs {
    counts: IndexedMap<(NodeId, NodeId, Option<ApiKey>), u32>,
    /// The clients whose joins were fenced in that time.
    fenced_joins: SortedSet<NodeId>,
}

impl Rule for Backoffs {
    const EVIDENCE: Tier = Tier::Requests;

    fn connecting(&mut self, _: &mut Scene<'_>, _: &Model, connection: &Connection) {
        *self
            .counts
            .entry((connection.link.client, connection.link.server, None))
            .or_default() += 1;
    }

    #[inline]
    fn response_sent(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        if let (Some(Request::ConsumerGroupHeartbeat(request)), Response::ConsumerGroupHeartbeat(response)) =
            (exchange.request(), response)
            && (request.member_epoch, response.error) == (GroupEpoch(0), ErrorCode::FencedMemberEpoch)
            && !Change::KnownMemberRejoins.applies(&model.config)
        {
            self.fenced_joins.insert(exchange.link.client);
        }
        if is_fruitless(scene.at.time, exchange, response) && !was_queued(scene, exchange) {
            *self
                .counts
                .entry((exchange.link.client, exchange.link.server, Some(exchange.api())))
                .or_default() += 1;
        }
    }

    fn spins(&mut self, scene: &mut Scene<'_>, model: &Model, wakes: u32) {
        let config = &model.config;
        let periods = [
            config.log_flush_scheduler_interval_ms,
            config.log_cleaner_backoff_ms,
            config.log_retention_check_interval_ms,
            config.offsets_retention_check_interval_ms,
            config.producer_id_expiration_check_interval_ms,
            config.replica_high_watermark_checkpoint_interval_ms,
            config.replica_lag_time_max_ms / 2,
        ];
        if u64::from(wakes) > periods.iter().map(|period| 1400 / period.max(&1)).sum() {
            violation!(scene, scene.name(), Check::L11 => "a node spins", "woke up {wakes} times within a second and did nothing");
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        use ApiKey as A;
        let config = &model.config;
        let of_servers = (config
            .controller_quorum_retry_backoff_ms
            .min(config.replica_fetch_backoff_ms))
        .min(config.broker_heartbeat_interval_ms)
        .min(50);
        let fenced_joins = core::mem::take(&mut self.fenced_joins);
        for ((client, server, api), count) in core::mem::take(&mut self.counts) {
            let (backoff, connections) = match model.wire.clients.get(client) {
                Some(library) => (
                    library
                        .timing
                        .least_backoff
                        .min(millis(config.group_consumer_heartbeat_interval_ms)),
                    2,
                ),
                None if model.brokers.contains_key(&client) || model.quorum.nodes.contains_key(&client) => {
                    (millis(of_servers), 4)
                }
                None => continue,
            };
            // Each connection and each partition has a backoff of its own.
            let in_parallel = match api {
                None => connections,
                Some(A::Fetch | A::ListOffsets | A::OffsetForLeaderEpoch | A::OffsetFetch | A::AlterPartition) => {
                    model.partitions.len().div_ceil(2).max(1) as u128
                }
                Some(_) => 1,
            };
            if u128::from(count).saturating_sub(BURST) * backoff.as_millis() > 2000 * in_parallel {
                let server = scene.nodes.named(server);
                let what = api.map_or_else(|| "connections".to_owned(), |api| format!("{api:?} requests"));
                let ruling = match api == Some(A::ConsumerGroupHeartbeat) && fenced_joins.contains(&client) {
                    true => Clause::FencedJoin.into(),
                    false => Ruling::Violation,
                };
                let (client, shape) = (scene.nodes.named(client), "a node repeats requests without a backoff");
                scene.rule(Check::L11, ruling, shape, &Notes::default(), || {
                    format!("{client} made no progress with {count} {what} to {server} within a second")
                });
            }
        }
    }
}

/// Whether a request has waited for a paused server. That answers all such requests at once, however seldom they came.
fn was_queued(scene: &Scene<'_>, exchange: &Exchange) -> bool {
    let (server, sent) = (Who::Node(exchange.link.server), exchange.sent);
    scene.at.time.since(sent) > slack::TICK && scene.is_excused(server, Excuses::Downtime, sent, sent)
}

fn looks_for_share_coordinator(exchange: &Exchange) -> bool {
    matches!(exchange.request(), Some(Request::FindCoordinator(lookup)) if lookup.key_type == CoordinatorType::Share)
}

/// Whether nothing but a timer is a reason to ask the same again.
#[inline]
fn is_fruitless(now: SimTime, exchange: &Exchange, response: &Response) -> bool {
    match (&exchange.asked, response) {
        (Asked::Fetch(fetch), Response::Fetch(answer)) => {
            let is_news = fetch.is_of_metadata
                && answer
                    .partitions
                    .iter()
                    .all(|of| of.error.is_ok() && of.diverging_epoch.is_none());
            answer
                .partitions
                .iter()
                .all(|answer| answer.records.is_empty() && answer.preferred_read_replica.is_none())
                && !is_news
                && answer.throttle_time_ms == 0
                && fetch.min_bytes > 0
                && now.since(exchange.sent) < fetch.max_wait
        }
        // A broker that starts asks every 10 ms until it has caught up.
        (_, Response::BrokerHeartbeat(answer)) if answer.error.is_ok() && answer.is_fenced => false,
        // Programs decide how often these come, or a broker passes them on for others.
        (_, Response::Produce(_) | Response::OffsetCommit(_) | Response::CreateTopics(_)) => false,
        (_, Response::AddPartitionsToTxn(_) | Response::WriteTxnMarkers(_)) => false,
        // A broker has one call for each share partition or acknowledgement, and all of them may fail together.
        (
            _,
            Response::InitializeShareGroupState(_)
            | Response::ReadShareGroupState(_)
            | Response::WriteShareGroupState(_),
        ) => false,
        (_, Response::FindCoordinator(_)) if looks_for_share_coordinator(exchange) => false,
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
