//! Client quotas (KIP-13, KIP-219).

use core::time::Duration;

use broker_core::config::{ClientIdentity, QuotaKind, millis};
use broker_core::protocol::{RecordBatch, Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::NodeId;
use reports::units::show_seconds;
use sim_events::history::Link;

use super::{Counted, ROUNDING, Usage, Windows, time_for};
use crate::deadline::slack;
use crate::model::limit_settings::Quota;
use crate::model::wire::{Connection, Exchange, RequestSummary};
use crate::model::{Append, Context, Model, ReplicaRef, sizes};
use crate::rule::{Calm, EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// A broker throttles a client only under a quota that it has applied.
#[derive(Default)]
pub(crate) struct ThrottledClients;

impl Rule for ThrottledClients {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        let Event::ClientThrottled(payload) = event else { return };
        let applied = model.limits.of(ctx, ctx.node);
        if applied
            .and_then(|applied| applied.quotas.of(&payload.identity, payload.kind))
            .is_none()
        {
            let (client, ClientIdentity { user, client_id }) = (ctx.nodes.named(payload.client), &*payload.identity);
            violation!(ctx, ctx.name(), Check::UnjustifiedThrottle => "a client without a quota was throttled",
                "throttled {client} for {}, although no {} applies to user {user} with client id {client_id}",
                show_seconds(payload.delay), payload.kind.key());
        }
    }
}

/// A throttle time is as long as it takes to bring the client's rate back to its quota.
#[derive(Default)]
pub(crate) struct ThrottleTimes {
    /// The clients that have connected. Kept here because a request may outlive its process, and the model then forgets
    /// the client's settings.
    clients: SortedMap<NodeId, Client>,
    /// The bytes counted, by broker, quota kind and client identity.
    usage: SortedMap<(NodeId, QuotaKind, ClientIdentity), Usage>,
    /// The last response for each key of `usage` since the last tick. The check waits for the tick, because a rule may
    /// see a response before the quota change that preceded it.
    latest: SortedMap<(NodeId, QuotaKind, ClientIdentity), Sample>,
    /// The brokers whose produced bytes are not fully known, for example because nothing shows when they read a request
    /// with acks=0.
    has_unknown_usage: SortedSet<NodeId>,
    /// The connections whose broker has read a request under a quota and not responded yet, by connection number.
    serving: SortedMap<usize, Link>,
    /// The sizes or byte limits of requests whose connection closed before the response. Kept for as long as a
    /// measurement may include them.
    abandoned: SortedMap<(NodeId, QuotaKind, ClientIdentity), Vec<u64>>,
    /// The size of the largest batch seen. A throttled fetch may have read any batch, even one that only a deposed
    /// leader has.
    largest_batch: u64,
}

struct Sample {
    client: NodeId,
    counted: Counted,
    delay: Duration,
    /// The byte limits of the consumer fetches that the broker was working on. The broker counts each fetch against the
    /// quota before it reads the disk.
    fetch_limits: Vec<u64>,
}

/// A generous upper bound on the bytes per partition in a Fetch response, excluding records.
const PARTITION_OVERHEAD: u64 = 256;

struct Client {
    id: ClientIdentity,
    request_timeout: Duration,
}

impl Client {
    fn of(model: &Model, node: NodeId) -> Option<Client> {
        let clients = &model.wire.clients;
        let (id, timeout_ms) = if let Some(config) = clients.producer(node) {
            (
                config.client_id.as_deref().unwrap_or("producer"),
                config.request_timeout_ms,
            )
        } else {
            let config = &clients.consumer(node)?.config;
            (
                config.client_id.as_deref().unwrap_or("consumer"),
                config.request_timeout_ms,
            )
        };
        Some(Client {
            id: ClientIdentity {
                user: model.contract.user_of(node).to_owned(),
                client_id: id.to_owned(),
            },
            request_timeout: millis(timeout_ms),
        })
    }
}

/// The quota that a request counts against, with the size of a Produce request or the byte limit of a fetch.
fn charge(request: &RequestSummary) -> Option<(QuotaKind, u64)> {
    match request {
        RequestSummary::Produce { size, .. } => Some((QuotaKind::Produce, *size)),
        RequestSummary::Fetch(fetch) if fetch.is_from_consumer => Some((QuotaKind::Fetch, fetch.max_bytes.into())),
        _ => None,
    }
}

impl Rule for ThrottleTimes {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn appended(&mut self, _: &mut Context<'_>, _: ReplicaRef<'_>, append: &Append<'_>) {
        self.largest_batch = self.largest_batch.max(append.batch.size());
    }

    fn connecting(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Connection) {
        if let Some(client) = Client::of(model, ctx.node) {
            self.clients.insert(ctx.node, client);
        }
    }

    #[inline]
    fn request_sent(&mut self, _: &mut Context<'_>, model: &Model, connection: &Connection, request: &Request) {
        if model.limits.has_quotas && !request.expects_response() {
            self.has_unknown_usage.insert(connection.link.server);
        }
    }

    #[inline]
    fn request_read(&mut self, _: &mut Context<'_>, _: &Model, exchange: &Exchange) {
        if charge(&exchange.requested).is_some() {
            self.serving.insert(exchange.link.number, exchange.link);
        }
    }

    #[inline]
    fn response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        if model.limits.has_quotas {
            self.count(ctx, model, exchange, response);
        }
    }

    fn fault_free_tick(&mut self, ctx: &mut Context<'_>, model: &Model, calm: Calm) {
        let windows = Windows::new(model.config.quota_window_num, model.config.quota_window_size_seconds);
        self.count_abandoned(ctx, model, calm);
        for (key, sample) in self
            .latest
            .iter()
            .filter(|(_, sample)| sample.counted.from >= calm.since)
        {
            self.check(ctx, model, windows, key, sample);
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        let windows = Windows::new(model.config.quota_window_num, model.config.quota_window_size_seconds);
        self.latest.clear();
        for ((broker, ..), usage) in self.usage.iter_mut() {
            usage.forget_old(ctx, *broker, windows);
        }
    }
}

impl ThrottleTimes {
    /// Collects the requests whose connection has closed. The broker counts such a request when it completes or times
    /// out, but no response shows when that was.
    fn count_abandoned(&mut self, ctx: &Context<'_>, model: &Model, calm: Calm) {
        let windows = Windows::new(model.config.quota_window_num, model.config.quota_window_size_seconds);
        self.abandoned.clear();
        self.serving.retain(|_, link| {
            let connection = &model.wire.connections[*link];
            let Some((exchange, client)) = connection.pending().zip(self.clients.get(&link.client)) else {
                return false;
            };
            if connection.served.is_some() {
                return true;
            }
            let Some((kind, bytes)) = charge(&exchange.requested) else {
                return false;
            };
            self.abandoned
                .entry((link.server, kind, client.id.clone()))
                .or_default()
                .push(bytes);
            let is_transactional = matches!(
                exchange.requested,
                RequestSummary::Produce {
                    is_transactional: true,
                    ..
                }
            );
            let verification = if is_transactional {
                model.config.request_timeout_ms
            } else {
                0
            };
            let budget = windows
                .longest()
                .saturating_add(client.request_timeout + millis(verification));
            ctx.nodes.started_at(link.server).time <= exchange.ready_at
                && !calm.is_late(ctx, exchange.ready_at, budget.saturating_add(slack::PROGRESS))
        });
    }

    #[cold]
    fn count(&mut self, ctx: &Context<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let (link, now, delay) = (exchange.link, ctx.at.time, response.throttle_time());
        let (kind, from, bytes) = match (&exchange.requested, response) {
            // Only the authorized batches count against the quota, and their size is unknown.
            (_, Response::Produce(body)) if body.partitions.iter().any(|result| result.error.is_denial()) => {
                self.has_unknown_usage.insert(link.server);
                return;
            }
            (RequestSummary::Produce { size, .. }, _) => (QuotaKind::Produce, exchange.ready_at, *size),
            (RequestSummary::Fetch(fetch), Response::Fetch(body)) if fetch.is_from_consumer && body.error.is_ok() => {
                let batches = body.partitions.iter().flat_map(|data| &data.records);
                self.largest_batch = batches.map(RecordBatch::size).fold(self.largest_batch, u64::max);
                (
                    QuotaKind::Fetch,
                    exchange.ready_at,
                    if delay.is_zero() {
                        sizes::fetch_response(body)
                    } else {
                        0
                    },
                )
            }
            _ => return,
        };
        let Some(client) = self.clients.get(&link.client) else {
            return;
        };
        let (key, until) = ((link.server, kind, client.id.clone()), now);
        let counted = Counted { from, until, bytes };
        self.usage.entry(key.clone()).or_default().0.push_back(counted);
        let mut fetch_limits = Vec::new();
        if !delay.is_zero() {
            let pending = model.wire.connections.open().filter_map(Connection::pending);
            for other in pending
                .chain([exchange])
                .filter(|other| other.link.server == link.server)
            {
                if let RequestSummary::Fetch(fetch) = &other.requested
                    && fetch.is_from_consumer
                {
                    fetch_limits.push(fetch.max_bytes.into());
                }
            }
        }
        let sample = Sample {
            client: link.client,
            counted,
            delay,
            fetch_limits,
        };
        self.latest.insert(key, sample);
    }

    fn check(
        &self,
        ctx: &mut Context<'_>,
        model: &Model,
        windows: Windows,
        key: &(NodeId, QuotaKind, ClientIdentity),
        sample: &Sample,
    ) -> Option<()> {
        let (&(broker, kind, ref identity), &Sample { counted, delay, .. }) = (key, sample);
        let applied = model
            .limits
            .of(ctx, broker)
            .filter(|applied| applied.quotas_since < counted.from)?;
        let quota_of = |identity: &ClientIdentity| applied.quotas.of(identity, kind);
        let quota = quota_of(identity)?;
        // Before the last quota change, another client may have counted against the same quota.
        let may_share = |other: &ClientIdentity| {
            (other.client_id == identity.client_id || quota.is_per_user)
                && (other.user == identity.user || quota.is_per_client_id)
        };
        let is_alike =
            |other: Quota| (other.is_per_user, other.is_per_client_id) == (quota.is_per_user, quota.is_per_client_id);
        // A Fetch response may have been charged by an estimate, before the disk was read.
        let mut min = if kind == QuotaKind::Produce { counted.bytes } else { 0 };
        let mut max = 0;
        let mut span = windows.shortest();
        for ((.., other), usage) in self.usage.iter().filter(|(of, _)| (of.0, of.1) == (broker, kind)) {
            if may_share(other) && quota_of(other).is_some_and(is_alike) {
                let certain = usage.at_least(ctx, broker, windows, applied.quotas_since, counted);
                min += certain.bytes;
                span = span.max(certain.span);
            }
            if may_share(other) {
                max += usage.at_most(ctx, broker, windows, counted.until);
            }
        }
        let abandoned = self
            .abandoned
            .iter()
            .filter(|(key, _)| (key.0, key.1) == (broker, kind) && may_share(&key.2))
            .flat_map(|(_, sizes)| sizes);
        if kind == QuotaKind::Fetch {
            // A fetch is capped at what the quota allows in the shortest span, except for its first batch.
            let capacity = quota.rate.saturating_mul(windows.shortest().as_secs());
            let overhead = PARTITION_OVERHEAD * model.partitions.len() as u64;
            for limit in sample.fetch_limits.iter().chain(abandoned) {
                max += capacity.min(*limit).max(self.largest_batch) + overhead;
            }
        } else {
            max += abandoned.sum::<u64>();
        }
        let (server, client) = (ctx.nodes.named(broker), ctx.nodes.named(sample.client));
        let (setting, rate, time) = (kind.key(), quota.rate, counted.until);
        if time_for(min, rate) > windows.longest().saturating_add(delay) {
            violation!(ctx, server, Check::RateAboveLimit => "a client exceeded its quota without being throttled enough",
                "throttled {client} for {} at {time}, although {min} bytes had counted against {setting}={rate} in {}",
                show_seconds(delay), show_seconds(windows.remembered()));
        }
        let may_lack_bytes = kind == QuotaKind::Produce && self.has_unknown_usage.contains(&broker);
        let needed = time_for(max, rate).saturating_sub(span) + ROUNDING;
        if !may_lack_bytes && delay > needed {
            violation!(ctx, server, Check::UnjustifiedThrottle => "a client was throttled for longer than its quota needs",
                "throttled {client} for {} at {time}, although at most {max} bytes can count against {setting}={rate}",
                show_seconds(delay));
        }
        Some(())
    }
}
