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
use crate::model::wire::{Asked, Connection, Exchange};
use crate::model::{Append, Model, ReplicaRef, Scene, sizes};
use crate::rule::{Calm, Rule, Tier, violation};
use crate::verdict::Check;

/// A broker throttles a client only under a quota that it has applied.
#[derive(Default)]
pub(crate) struct ThrottledClients;

impl Rule for ThrottledClients {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        let Event::ClientThrottled(fact) = event else { return };
        let applied = model.limits.of(scene, scene.node);
        if applied
            .and_then(|applied| applied.quotas.of(&fact.identity, fact.kind))
            .is_none()
        {
            let (client, ClientIdentity { user, client_id }) = (scene.nodes.named(fact.client), &*fact.identity);
            violation!(scene, scene.name(), Check::UnjustifiedThrottle => "a client without a quota was throttled",
                "throttled {client} for {}, although no {} applies to user {user} with client id {client_id}",
                show_seconds(fact.delay), fact.kind.key());
        }
    }
}

/// A throttle time is as long as it takes to bring the client's rate back to its quota.
#[derive(Default)]
pub(crate) struct ThrottleTimes {
    /// The clients that have connected. Their requests may outlive their processes, whose settings the model forgets.
    clients: SortedMap<NodeId, Client>,
    /// By broker, kind and client id.
    usage: SortedMap<(NodeId, QuotaKind, ClientIdentity), Usage>,
    /// The last response of each since the last tick. They are checked then, since the checks may see a response before
    /// the change of a quota that preceded it.
    latest: SortedMap<(NodeId, QuotaKind, ClientIdentity), Sample>,
    /// The brokers that got requests with acks=0. Nothing shows when they read those.
    has_unanswered: SortedSet<NodeId>,
    /// By number, the connections whose broker has read a request under a quota and not responded yet.
    serving: SortedMap<usize, Link>,
    /// The sizes or byte limits of those requests whose connections have closed, while a measurement may have them.
    abandoned: SortedMap<(NodeId, QuotaKind, ClientIdentity), Vec<u64>>,
    /// A throttled fetch may have read any batch, even one that only a deposed leader has.
    largest_batch: u64,
}

struct Sample {
    client: NodeId,
    counted: Counted,
    delay: Duration,
    /// The byte limits of the consumers' fetches that the broker was working on. It counts each before reading the disk.
    fetch_limits: Vec<u64>,
}

/// What a Fetch response may have for each partition besides its records, with a wide margin.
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
fn charge(asked: &Asked) -> Option<(QuotaKind, u64)> {
    match asked {
        Asked::Produce { size, .. } => Some((QuotaKind::Produce, *size)),
        Asked::Fetch(fetch) if fetch.is_of_consumer => Some((QuotaKind::Fetch, fetch.max_bytes.into())),
        _ => None,
    }
}

impl Rule for ThrottleTimes {
    const EVIDENCE: Tier = Tier::Clients;

    #[inline]
    fn appended(&mut self, _: &mut Scene<'_>, _: ReplicaRef<'_>, append: &Append<'_>) {
        self.largest_batch = self.largest_batch.max(append.batch.size());
    }

    fn connecting(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Connection) {
        if let Some(client) = Client::of(model, scene.node) {
            self.clients.insert(scene.node, client);
        }
    }

    #[inline]
    fn request_sent(&mut self, _: &mut Scene<'_>, model: &Model, connection: &Connection, request: &Request) {
        if model.limits.has_quotas && !request.is_answered() {
            self.has_unanswered.insert(connection.link.server);
        }
    }

    #[inline]
    fn request_read(&mut self, _: &mut Scene<'_>, _: &Model, exchange: &Exchange) {
        if charge(&exchange.asked).is_some() {
            self.serving.insert(exchange.link.number, exchange.link);
        }
    }

    #[inline]
    fn response_sent(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        if model.limits.has_quotas {
            self.count(scene, model, exchange, response);
        }
    }

    fn fault_free_tick(&mut self, scene: &mut Scene<'_>, model: &Model, calm: Calm) {
        let windows = Windows::new(model.config.quota_window_num, model.config.quota_window_size_seconds);
        self.count_abandoned(scene, model, calm);
        for (key, sample) in self
            .latest
            .iter()
            .filter(|(_, sample)| sample.counted.from >= calm.since)
        {
            self.check(scene, model, windows, key, sample);
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        let windows = Windows::new(model.config.quota_window_num, model.config.quota_window_size_seconds);
        self.latest.clear();
        for ((broker, ..), usage) in self.usage.iter_mut() {
            usage.forget_old(scene, *broker, windows);
        }
    }
}

impl ThrottleTimes {
    /// A request whose connection has closed counts when it completes or times out, which no response shows.
    fn count_abandoned(&mut self, scene: &Scene<'_>, model: &Model, calm: Calm) {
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
            let Some((kind, bytes)) = charge(&exchange.asked) else {
                return false;
            };
            self.abandoned
                .entry((link.server, kind, client.id.clone()))
                .or_default()
                .push(bytes);
            let is_transactional = matches!(
                exchange.asked,
                Asked::Produce {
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
            scene.nodes.started_at(link.server).time <= exchange.turn
                && !calm.is_late(scene, exchange.turn, budget.saturating_add(slack::PROGRESS))
        });
    }

    #[cold]
    fn count(&mut self, scene: &Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let (link, now, delay) = (exchange.link, scene.at.time, response.throttle_time());
        let (kind, from, bytes) = match (&exchange.asked, response) {
            // Only the batches that were allowed count, and their size is not known.
            (_, Response::Produce(body)) if body.partitions.iter().any(|result| result.error.is_denial()) => {
                self.has_unanswered.insert(link.server);
                return;
            }
            (Asked::Produce { size, .. }, _) => (QuotaKind::Produce, exchange.turn, *size),
            (Asked::Fetch(fetch), Response::Fetch(body)) if fetch.is_of_consumer && body.error.is_ok() => {
                let batches = body.partitions.iter().flat_map(|answer| &answer.records);
                self.largest_batch = batches.map(RecordBatch::size).fold(self.largest_batch, u64::max);
                (
                    QuotaKind::Fetch,
                    exchange.turn,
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
                if let Asked::Fetch(fetch) = &other.asked
                    && fetch.is_of_consumer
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
        scene: &mut Scene<'_>,
        model: &Model,
        windows: Windows,
        key: &(NodeId, QuotaKind, ClientIdentity),
        sample: &Sample,
    ) -> Option<()> {
        let (&(broker, kind, ref identity), &Sample { counted, delay, .. }) = (key, sample);
        let applied = model
            .limits
            .of(scene, broker)
            .filter(|applied| applied.quotas_since < counted.from)?;
        let quota_of = |identity: &ClientIdentity| applied.quotas.of(identity, kind);
        let quota = quota_of(identity)?;
        // Before the last change, another client may have shared the measurement.
        let may_share = |other: &ClientIdentity| {
            (other.client_id == identity.client_id || quota.is_per_user)
                && (other.user == identity.user || quota.is_per_client_id)
        };
        let is_alike =
            |other: Quota| (other.is_per_user, other.is_per_client_id) == (quota.is_per_user, quota.is_per_client_id);
        // A Fetch response may have been charged by an estimate, before the disk was read.
        let mut least = if kind == QuotaKind::Produce { counted.bytes } else { 0 };
        let mut most = 0;
        let mut span = windows.shortest();
        for ((.., other), usage) in self.usage.iter().filter(|(of, _)| (of.0, of.1) == (broker, kind)) {
            if may_share(other) && quota_of(other).is_some_and(is_alike) {
                let certain = usage.at_least(scene, broker, windows, applied.quotas_since, counted);
                least += certain.bytes;
                span = span.max(certain.span);
            }
            if may_share(other) {
                most += usage.at_most(scene, broker, windows, counted.until);
            }
        }
        let abandoned = self
            .abandoned
            .iter()
            .filter(|(key, _)| (key.0, key.1) == (broker, kind) && may_share(&key.2))
            .flat_map(|(_, sizes)| sizes);
        if kind == QuotaKind::Fetch {
            // A fetch is limited to what the quota allows in the shortest span, but for its first batch.
            let capacity = quota.rate.saturating_mul(windows.shortest().as_secs());
            let overhead = PARTITION_OVERHEAD * model.partitions.len() as u64;
            for limit in sample.fetch_limits.iter().chain(abandoned) {
                most += capacity.min(*limit).max(self.largest_batch) + overhead;
            }
        } else {
            most += abandoned.sum::<u64>();
        }
        let (server, client) = (scene.nodes.named(broker), scene.nodes.named(sample.client));
        let (setting, rate, time) = (kind.key(), quota.rate, counted.until);
        if time_for(least, rate) > windows.longest().saturating_add(delay) {
            violation!(scene, server, Check::RateAboveLimit => "a client exceeded its quota without being throttled enough",
                "throttled {client} for {} at {time}, although {least} bytes had counted against {setting}={rate} in {}",
                show_seconds(delay), show_seconds(windows.remembered()));
        }
        let may_lack_bytes = kind == QuotaKind::Produce && self.has_unanswered.contains(&broker);
        let needed = time_for(most, rate).saturating_sub(span) + ROUNDING;
        if !may_lack_bytes && delay > needed {
            violation!(scene, server, Check::UnjustifiedThrottle => "a client was throttled for longer than its quota needs",
                "throttled {client} for {} at {time}, although at most {most} bytes can count against {setting}={rate}",
                show_seconds(delay));
        }
        Some(())
    }
}
