//! Client quotas (Kafka's `ClientQuotaManager`).
//!
//! A client above its quota gets its response immediately, with a throttle time, and the broker stops reading its
//! connection for that long (KIP-219). A throttled Produce is still appended. A throttled Fetch returns nothing and is
//! not counted.

use alloc::boxed::Box;
use core::time::Duration;

use crate::config::{BrokerConfig, ByteRates, ClientIdentity, ClientQuotas, EntityName, Quirks, QuotaKind};
use crate::machine::{ConnectionId, Context, Instant, ReplyTo};
use crate::protocol::Request;
use crate::rate::{Rate, Windows};
use crate::replica::Replicas;
use crate::sorted::SortedMap;
use crate::trace::{ClientThrottled, Event};

/// A client's measured rate is dropped after being idle this long.
const RATE_EXPIRY: Duration = Duration::from_secs(3_600);

/// One broker's quotas, and the clients' measured byte rates.
pub(super) struct Quotas {
    windows: Windows,
    quirks: Quirks,
    configured: ClientQuotas,
    /// For each quota kind, whether this process has seen a quota for a user, for a client id, and for both. Once it
    /// has seen any, it measures every client, so a quota that is set later applies to the client's recent traffic.
    entity_types: [[bool; 3]; 2],
    /// The requests in progress that count against a quota; at most one per connection.
    metered: SortedMap<ConnectionId, Metered>,
    rates: SortedMap<(QuotaKind, ClientIdentity), Rate>,
}

struct Metered {
    client: ClientIdentity,
    /// The size of a Produce request.
    request_bytes: u64,
}

impl Quotas {
    pub fn new(config: &BrokerConfig, quirks: Quirks) -> Quotas {
        Quotas {
            windows: Windows::new(config.quota_window_num, config.quota_window_size_seconds),
            quirks,
            configured: ClientQuotas::default(),
            entity_types: Default::default(),
            metered: SortedMap::new(),
            rates: SortedMap::new(),
        }
    }

    /// Whether the request in progress on a connection may count against a quota.
    #[inline]
    pub fn is_metered(&self, connection: ConnectionId) -> bool {
        self.metered.contains_key(&connection)
    }

    /// The largest fetch that the quota allows. A larger response would exceed the quota by itself on every retry.
    #[inline]
    pub fn max_fetch_bytes(&self, connection: ConnectionId) -> u32 {
        let metered = self.metered.get(&connection);
        let quota = metered.and_then(|metered| self.configured.applying_to(&metered.client, QuotaKind::Fetch));
        let quota = quota.filter(|_| !self.quirks.fetch_exceeds_quota_window);
        quota.map_or(u32::MAX, |quota| {
            u32::try_from(self.windows.capacity(quota.rate)).unwrap_or(u32::MAX)
        })
    }

    /// Charges a completed Produce request, and returns the throttle time for its response.
    #[inline]
    pub fn charge_produce(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo) -> u32 {
        match self.metered.get(&reply_to.connection) {
            Some(metered) => self.charge(ctx, reply_to, QuotaKind::Produce, metered.request_bytes),
            None => 0,
        }
    }

    /// Charges a Produce request whose connection has closed. This can only throttle the client's other requests.
    #[cold]
    pub fn charge_disconnected(&mut self, now: Instant, connection: ConnectionId) {
        if let Some(bytes) = self.metered.get(&connection).map(|metered| metered.request_bytes)
            && let Some((rate, _)) = self.rate(now, connection, QuotaKind::Produce)
        {
            rate.record(now, bytes.cast_signed());
        }
        self.on_closed(connection);
    }

    /// Charges `bytes`, and mutes the connection if the quota is exceeded. Returns the throttle time in milliseconds.
    #[cold]
    pub fn charge(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, kind: QuotaKind, bytes: u64) -> u32 {
        let Some((rate, quota)) = self.rate(ctx.now, reply_to.connection, kind) else {
            return 0;
        };
        rate.record(ctx.now, bytes.cast_signed());
        let delay = quota.map_or(Duration::ZERO, |quota| rate.delay(ctx.now, quota));
        if delay.is_zero() {
            return 0;
        }
        if kind == QuotaKind::Fetch {
            rate.record(ctx.now, -bytes.cast_signed());
        }
        ctx.out.mute(reply_to.connection, ctx.now + delay);
        let identity = Box::new(self.metered[&reply_to.connection].client.clone());
        let (client, connection) = (reply_to.node, reply_to.connection);
        ctx.out.trace(Event::ClientThrottled(ClientThrottled {
            client,
            connection,
            identity,
            kind,
            delay,
        }));
        delay.as_millis() as u32
    }

    /// Corrects the charge for a Fetch response that was estimated before its disk reads, and turned out `difference`
    /// bytes larger.
    pub fn correct_fetch(&mut self, now: Instant, connection: ConnectionId, difference: i64) {
        if let Some((rate, _)) = self.rate(now, connection, QuotaKind::Fetch) {
            rate.record(now, difference);
        }
    }

    /// The measured rate that the connection's request counts against, and the quota for that rate, if any.
    fn rate(&mut self, now: Instant, connection: ConnectionId, kind: QuotaKind) -> Option<(&mut Rate, Option<u64>)> {
        let mut client = self.metered.get(&connection)?.client.clone();
        let quota = self.configured.applying_to(&client, kind);
        match (&quota, self.entity_types[kind as usize]) {
            (Some(quota), _) => client.clone_from(&quota.shared_by),
            (None, [false, false, false]) => return None,
            (None, [true, false, false]) => client.client_id.clear(),
            (None, [false, false, true]) => {}
            (None, _) => client.user.clear(),
        }
        let key = (kind, client);
        if !self.rates.contains_key(&key) {
            self.rates.retain(|_, rate| !rate.is_unused_for(now, RATE_EXPIRY));
        }
        let rate = self.rates.entry(key).or_insert_with(|| Rate::new(self.windows));
        Some((rate, quota.map(|quota| quota.rate)))
    }

    pub fn on_closed(&mut self, connection: ConnectionId) {
        self.metered.remove(&connection);
    }
}

impl Replicas {
    /// Applies the cluster's client quotas.
    pub fn set_client_quotas(&mut self, configured: &ClientQuotas) {
        let quotas = &mut self.quotas;
        let before = core::mem::replace(&mut quotas.configured, configured.clone());
        if self.quirks.removed_quota_stays {
            for (entity, rates) in before.iter() {
                if entity.user == Some(EntityName::Default) && configured.of(entity) == ByteRates::default() {
                    quotas.configured.set(entity.clone(), rates);
                }
            }
        }
        for (entity, rates) in configured.iter() {
            let entity_type = match (&entity.user, &entity.client_id) {
                (_, None) => 0,
                (None, _) => 1,
                _ => 2,
            };
            for kind in QuotaKind::ALL {
                quotas.entity_types[kind as usize][entity_type] |= rates.get(kind).is_some();
            }
        }
    }

    /// Call this before handling each client request. `client` returns the identity whose quota a Produce or Fetch
    /// counts against.
    #[inline]
    pub fn meter(&mut self, connection: ConnectionId, request: &Request, client: impl FnOnce() -> ClientIdentity) {
        if self.quotas.entity_types == [[false; 3]; 2] {
            return;
        }
        let request_bytes = match request {
            Request::Produce(_) => request.wire_size(),
            Request::Fetch(body) if body.replica.is_none() => 0,
            Request::ShareFetch(_) => 0,
            _ => return self.quotas.on_closed(connection),
        };
        let client = client();
        self.quotas
            .metered
            .insert(connection, Metered { client, request_bytes });
    }
}
