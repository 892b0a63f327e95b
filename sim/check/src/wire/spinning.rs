//! L11: a node backs off after a request or a connection that made no progress, and sleeps when it has nothing to do.

use broker_core::config::millis;
use broker_core::protocol::{ApiKey, CoordinatorType, ErrorCode, Request, Response};
use broker_core::sorted::{IndexedMap, SortedSet};
use broker_core::types::{GroupEpoch, NodeId};
use sim_events::history::SimTime;

use crate::deadline::{Excuses, Scope, slack};
use crate::kafka::Change;
use crate::model::wire::{Connection, Exchange, RequestSummary};
use crate::model::{Context, Model, Notes};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification, Clause};

/// Requests per second tolerated as a burst.
const BURST: u128 = 20;

/// Counts the requests without progress since the last tick, by client, server and API. An API of `None` counts
/// connection attempts.
#[derive(Default)]
pub(crate) struct Backoffs {
    counts: IndexedMap<(NodeId, NodeId, Option<ApiKey>), u32>,
    /// The clients whose joins were fenced since the last tick.
    fenced_joins: SortedSet<NodeId>,
}

impl Rule for Backoffs {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Requests;

    fn connecting(&mut self, _: &mut Context<'_>, _: &Model, connection: &Connection) {
        *self
            .counts
            .entry((connection.link.client, connection.link.server, None))
            .or_default() += 1;
    }

    #[inline]
    fn response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        if let (Some(Request::ConsumerGroupHeartbeat(request)), Response::ConsumerGroupHeartbeat(response)) =
            (exchange.request(), response)
            && (request.member_epoch, response.error) == (GroupEpoch(0), ErrorCode::FencedMemberEpoch)
            && !Change::KnownMemberRejoins.applies(&model.config)
        {
            self.fenced_joins.insert(exchange.link.client);
        }
        if is_fruitless(ctx.at.time, exchange, response) && !was_queued(ctx, exchange) {
            *self
                .counts
                .entry((exchange.link.client, exchange.link.server, Some(exchange.api())))
                .or_default() += 1;
        }
    }

    fn spins(&mut self, ctx: &mut Context<'_>, model: &Model, wakes: u32) {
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
            violation!(ctx, ctx.name(), Check::L11 => "a node spins", "woke up {wakes} times within a second and did nothing");
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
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
                        .min_backoff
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
                let server = ctx.nodes.named(server);
                let what = api.map_or_else(|| "connections".to_owned(), |api| format!("{api:?} requests"));
                let class = match api == Some(A::ConsumerGroupHeartbeat) && fenced_joins.contains(&client) {
                    true => Clause::FencedJoin.into(),
                    false => Classification::Violation,
                };
                let (client, category) = (ctx.nodes.named(client), "a node repeats requests without a backoff");
                ctx.finding(Check::L11, class, category, &Notes::default(), || {
                    format!("{client} made no progress with {count} {what} to {server} within a second")
                });
            }
        }
    }
}

/// Whether a request waited for a paused server. On resuming, the server responds to all such requests at once, however
/// far apart they were sent.
fn was_queued(ctx: &Context<'_>, exchange: &Exchange) -> bool {
    let (server, sent) = (Scope::Node(exchange.link.server), exchange.sent);
    ctx.at.time.since(sent) > slack::TICK && ctx.is_excused(server, Excuses::Downtime, sent, sent)
}

fn looks_for_share_coordinator(exchange: &Exchange) -> bool {
    matches!(exchange.request(), Some(Request::FindCoordinator(lookup)) if lookup.key_type == CoordinatorType::Share)
}

/// Whether a response made no progress, so that the client should wait for a timer before repeating the request.
#[inline]
fn is_fruitless(now: SimTime, exchange: &Exchange, response: &Response) -> bool {
    match (&exchange.requested, response) {
        (RequestSummary::Fetch(fetch), Response::Fetch(body)) => {
            let is_news = fetch.is_metadata_fetch
                && body
                    .partitions
                    .iter()
                    .all(|of| of.error.is_ok() && of.diverging_epoch.is_none());
            body.partitions
                .iter()
                .all(|body| body.records.is_empty() && body.preferred_read_replica.is_none())
                && !is_news
                && body.throttle_time_ms == 0
                && fetch.min_bytes > 0
                && now.since(exchange.sent) < fetch.max_wait
        }
        // A starting broker sends a heartbeat every 10 ms until it has caught up.
        (_, Response::BrokerHeartbeat(body)) if body.error.is_ok() && body.is_fenced => false,
        // Programs decide the rate of these requests, or a broker sends them on a client's behalf.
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
        // IneligibleReplica has no backoff: a follower is proposed for the ISR again at each of its fetches.
        _ => response
            .errors()
            .into_iter()
            .any(|error| error != ErrorCode::IneligibleReplica),
    }
}
