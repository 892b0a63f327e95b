//! Client quotas and replication throttles: the limits that each broker has applied, and the nodes that it has
//! throttled.

use broker_core::config::{QuotaKind, ThrottleSide, millis};
use broker_core::machine::ConnectionId;
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, FollowerFetched, ReplicaThrottled};
use broker_core::types::{NodeId, TopicId, TopicPartition};
use sim_events::history::SimTime;

use super::disturbances::Disturbances;
use super::limit_settings::{Quotas, ThrottledPartitions, configured_rate};
use super::{Context, Model};

#[derive(Default)]
pub(crate) struct Limits {
    nodes: SortedMap<NodeId, Applied>,
    /// When a throttle last held each follower back.
    held: SortedMap<(TopicPartition, NodeId), SimTime>,
    /// Whether any client quota was ever set.
    pub has_quotas: bool,
    /// Whether any replica was ever listed as throttled.
    pub has_throttles: bool,
}

/// The limits from the metadata that one incarnation of a node has applied.
#[derive(Default)]
pub(crate) struct Applied {
    incarnation: usize,
    pub quotas: Quotas,
    /// When the quotas last changed.
    pub quotas_since: SimTime,
    /// The lowest `consumer_byte_rate` that the node has had. A waiting fetch keeps the limit with which it began.
    lowest_fetch_quota: Option<u64>,
    /// The throttle rates by side that are set for this broker. `default_rates` are the cluster defaults.
    broker_rates: [Option<u64>; 2],
    default_rates: [Option<u64>; 2],
    topics: SortedMap<TopicId, [ThrottledPartitions; 2]>,
    /// When the throttles last changed.
    pub throttles_since: SimTime,
}

impl Applied {
    fn rate(&self, side: ThrottleSide) -> Option<u64> {
        self.broker_rates[side as usize].or(self.default_rates[side as usize])
    }
}

impl Limits {
    /// The limits that a node's current incarnation has applied, if any.
    pub fn of(&self, ctx: &Context<'_>, node: NodeId) -> Option<&Applied> {
        self.nodes
            .get(&node)
            .filter(|applied| applied.incarnation == ctx.nodes.incarnation(node))
    }

    /// Whether a broker counts its replica of a partition against a throttle.
    pub fn is_throttled(&self, ctx: &Context<'_>, broker: NodeId, side: ThrottleSide, id: TopicPartition) -> bool {
        let listed = self.of(ctx, broker).and_then(|applied| applied.topics.get(&id.topic));
        listed.is_some_and(|listed| listed[side as usize].contains(id.partition))
    }

    /// Whether a leader may have counted a partition against its throttle at some moment since `since`.
    pub fn may_have_throttled(&self, ctx: &Context<'_>, leader: NodeId, id: TopicPartition, since: SimTime) -> bool {
        self.is_throttled(ctx, leader, ThrottleSide::Leader, id)
            || self
                .of(ctx, leader)
                .is_some_and(|applied| applied.throttles_since > since)
    }

    /// The bytes per second of a broker's throttle.
    pub fn rate(&self, ctx: &Context<'_>, broker: NodeId, side: ThrottleSide) -> Option<u64> {
        self.of(ctx, broker)?.rate(side)
    }

    /// When a throttle last held a follower back.
    pub fn last_held(&self, id: TopicPartition, follower: NodeId) -> Option<SimTime> {
        self.held.get(&(id, follower)).copied()
    }

    fn applied(&mut self, ctx: &Context<'_>) -> &mut Applied {
        let (incarnation, applied) = (ctx.nodes.incarnation(ctx.node), self.nodes.entry(ctx.node).or_default());
        if applied.incarnation != incarnation {
            *applied = Applied {
                incarnation,
                ..Applied::default()
            };
        }
        applied
    }

    #[inline]
    pub fn apply(&mut self, ctx: &Context<'_>, event: &Event) {
        let now = ctx.at.time;
        match event {
            Event::QuotaChanged(event) => {
                self.has_quotas = true;
                let applied = self.applied(ctx);
                applied.quotas.0.insert((*event.entity).clone(), event.rates);
                applied.quotas_since = now;
                let rates = [applied.lowest_fetch_quota, event.rates.get(QuotaKind::Fetch)];
                applied.lowest_fetch_quota = rates.into_iter().flatten().min();
            }
            Event::BrokerConfigured(event) => {
                let applied = self.applied(ctx);
                let before = ThrottleSide::ALL.map(|side| applied.rate(side));
                let rates = ThrottleSide::ALL.map(|side| configured_rate(&event.configs, side));
                match event.broker {
                    None => applied.default_rates = rates,
                    Some(broker) if broker == ctx.node => applied.broker_rates = rates,
                    Some(_) => {}
                }
                if ThrottleSide::ALL.map(|side| applied.rate(side)) != before {
                    applied.throttles_since = now;
                }
            }
            Event::TopicConfigured(event) => {
                let listed = ThrottleSide::ALL.map(|side| ThrottledPartitions::parse(&event.overrides, side, ctx.node));
                self.has_throttles |= listed.iter().any(|side| *side != ThrottledPartitions::default());
                let applied = self.applied(ctx);
                if applied.topics.insert(event.topic, listed.clone()).unwrap_or_default() != listed {
                    applied.throttles_since = now;
                }
            }
            _ => {}
        }
    }
}

impl Model {
    /// How long a throttled follower may take to fetch again and be throttled again.
    pub fn throttle_gap(&self) -> core::time::Duration {
        millis(self.config.replica_fetch_backoff_ms) + millis(self.config.replica_fetch_wait_max_ms) + self.round_trips
    }

    /// Whether a quota of `broker` allows fewer than `bytes` in one fetch, and so lowers `fetch.min.bytes`.
    pub fn may_cap_fetch(&self, ctx: &Context<'_>, broker: NodeId, bytes: u32) -> bool {
        let seconds = u64::from(self.config.quota_window_num.saturating_sub(1))
            * u64::from(self.config.quota_window_size_seconds);
        let lowest = self
            .limits
            .of(ctx, broker)
            .and_then(|applied| applied.lowest_fetch_quota);
        lowest.is_some_and(|rate| rate.saturating_mul(seconds) < u64::from(bytes))
    }

    /// Records that a broker throttled a client or a follower.
    pub fn note_throttling(&mut self, disturbances: &mut Disturbances, now: SimTime, event: &Event) {
        match event {
            Event::ClientThrottled(event) => {
                disturbances.throttled(event.client, now, now + event.delay);
                if let ConnectionId::Inbound(number) = event.connection
                    && !self.contract.is_from_wire
                {
                    self.wire.connections.mute(number as usize, now + event.delay);
                }
            }
            &Event::ReplicaThrottled(ReplicaThrottled {
                partition, follower, ..
            }) => {
                self.limits.held.insert((partition, follower), now);
                if self.is_awaited(partition, follower, now) {
                    disturbances.throttled(follower, now, now + self.throttle_gap());
                }
            }
            _ => {}
        }
    }

    /// Extends a follower's throttled period at its next fetch. That fetch may wait at the leader because of the
    /// throttle, but the leader reports no throttling if the throttle ends during the wait.
    #[inline]
    pub fn note_throttled_fetch(&self, disturbances: &mut Disturbances, now: SimTime, fetch: &FollowerFetched) {
        if let Some(&held) = self.limits.held.get(&(fetch.partition, fetch.follower))
            && now < held + self.throttle_gap()
            && self.is_awaited(fetch.partition, fetch.follower, now)
        {
            disturbances.throttled(fetch.follower, now, held + self.throttle_gap());
        }
    }

    /// Whether the high watermark may wait for a follower: it is in the ISR, or was caught up recently enough to join.
    fn is_awaited(&self, id: TopicPartition, follower: NodeId, now: SimTime) -> bool {
        let Some((partition, slot)) = self
            .find(id)
            .and_then(|partition| Some((partition, partition.slot_of(follower)?)))
        else {
            return false;
        };
        let mut leaderships = partition.replicas.iter().filter_map(|replica| replica.leading.as_ref());
        leaderships.any(|leading| {
            // A follower also counts as caught up at its previous fetch, once it has everything that the leader had
            // then.
            let caught_up = leading.fetched_by(slot).and_then(|fetched| {
                let overtaken = fetched.reached_end.and_then(|end| leading.append_at(end));
                fetched.caught_up.max(overtaken)
            });
            leading.maximal_isr.contains(slot) || caught_up.is_some_and(|at| now.since(at) <= partition.lag_time_max)
        })
    }
}
