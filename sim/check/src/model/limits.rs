//! Client quotas and replication throttles: what each broker has applied, and whom it has held back.

use broker_core::config::{QuotaKind, ThrottleSide, millis};
use broker_core::machine::ConnectionId;
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, FollowerFetched, ReplicaThrottled};
use broker_core::types::{NodeId, TopicId, TopicPartition};
use sim_events::history::SimTime;

use super::disturbances::Disturbances;
use super::limit_settings::{Listed, Quotas, configured_rate};
use super::{Model, Scene};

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

/// The limits in the metadata that one run of a node's process has applied.
#[derive(Default)]
pub(crate) struct Applied {
    life: usize,
    pub quotas: Quotas,
    /// Since when it has had these quotas.
    pub quotas_since: SimTime,
    /// The lowest `consumer_byte_rate` that it has had. A fetch that waits keeps the limit with which it began.
    lowest_fetch_quota: Option<u64>,
    /// The throttled rates by side, as set for this broker and as the cluster's default.
    own_rates: [Option<u64>; 2],
    default_rates: [Option<u64>; 2],
    topics: SortedMap<TopicId, [Listed; 2]>,
    /// Since when it has had these throttles.
    pub throttles_since: SimTime,
}

impl Applied {
    fn rate(&self, side: ThrottleSide) -> Option<u64> {
        self.own_rates[side as usize].or(self.default_rates[side as usize])
    }
}

impl Limits {
    /// What a node has applied, if it is anything.
    pub fn of(&self, scene: &Scene<'_>, node: NodeId) -> Option<&Applied> {
        self.nodes
            .get(&node)
            .filter(|applied| applied.life == scene.nodes.life(node))
    }

    /// Whether a broker counts its replica of a partition against a throttle.
    pub fn lists(&self, scene: &Scene<'_>, broker: NodeId, side: ThrottleSide, id: TopicPartition) -> bool {
        let listed = self.of(scene, broker).and_then(|applied| applied.topics.get(&id.topic));
        listed.is_some_and(|listed| listed[side as usize].contains(id.partition))
    }

    /// Whether a leader may have counted a partition against its throttle at some moment since `since`.
    pub fn may_have_listed(&self, scene: &Scene<'_>, leader: NodeId, id: TopicPartition, since: SimTime) -> bool {
        self.lists(scene, leader, ThrottleSide::Leader, id)
            || self
                .of(scene, leader)
                .is_some_and(|applied| applied.throttles_since > since)
    }

    /// The bytes per second of a broker's throttle.
    pub fn rate(&self, scene: &Scene<'_>, broker: NodeId, side: ThrottleSide) -> Option<u64> {
        self.of(scene, broker)?.rate(side)
    }

    /// When a throttle last held a follower back.
    pub fn last_held(&self, id: TopicPartition, follower: NodeId) -> Option<SimTime> {
        self.held.get(&(id, follower)).copied()
    }

    fn applied(&mut self, scene: &Scene<'_>) -> &mut Applied {
        let (life, applied) = (scene.nodes.life(scene.node), self.nodes.entry(scene.node).or_default());
        if applied.life != life {
            *applied = Applied {
                life,
                ..Applied::default()
            };
        }
        applied
    }

    #[inline]
    pub fn apply(&mut self, scene: &Scene<'_>, event: &Event) {
        let now = scene.at.time;
        match event {
            Event::QuotaChanged(fact) => {
                self.has_quotas = true;
                let applied = self.applied(scene);
                applied.quotas.0.insert((*fact.entity).clone(), fact.rates);
                applied.quotas_since = now;
                let rates = [applied.lowest_fetch_quota, fact.rates.get(QuotaKind::Fetch)];
                applied.lowest_fetch_quota = rates.into_iter().flatten().min();
            }
            Event::BrokerConfigured(fact) => {
                let applied = self.applied(scene);
                let before = ThrottleSide::ALL.map(|side| applied.rate(side));
                let rates = ThrottleSide::ALL.map(|side| configured_rate(&fact.configs, side));
                match fact.broker {
                    None => applied.default_rates = rates,
                    Some(broker) if broker == scene.node => applied.own_rates = rates,
                    Some(_) => {}
                }
                if ThrottleSide::ALL.map(|side| applied.rate(side)) != before {
                    applied.throttles_since = now;
                }
            }
            Event::TopicConfigured(fact) => {
                let listed = ThrottleSide::ALL.map(|side| Listed::parse(&fact.overrides, side, scene.node));
                self.has_throttles |= listed.iter().any(|side| *side != Listed::default());
                let applied = self.applied(scene);
                if applied.topics.insert(fact.topic, listed.clone()).unwrap_or_default() != listed {
                    applied.throttles_since = now;
                }
            }
            _ => {}
        }
    }
}

impl Model {
    /// How long a follower that was held back may take to ask again, and to be held back again.
    pub fn throttle_gap(&self) -> core::time::Duration {
        millis(self.config.replica_fetch_backoff_ms) + millis(self.config.replica_fetch_wait_max_ms) + self.round_trips
    }

    /// Whether a quota of `broker` allows fewer than `bytes` in one fetch, and so lowers `fetch.min.bytes`.
    pub fn may_cap_fetch(&self, scene: &Scene<'_>, broker: NodeId, bytes: u32) -> bool {
        let seconds = u64::from(self.config.quota_window_num.saturating_sub(1))
            * u64::from(self.config.quota_window_size_seconds);
        let lowest = self
            .limits
            .of(scene, broker)
            .and_then(|applied| applied.lowest_fetch_quota);
        lowest.is_some_and(|rate| rate.saturating_mul(seconds) < u64::from(bytes))
    }

    /// Records whom a broker has held back.
    pub fn note_throttling(&mut self, disturbances: &mut Disturbances, now: SimTime, event: &Event) {
        match event {
            Event::ClientThrottled(fact) => {
                disturbances.throttled(fact.client, now, now + fact.delay);
                if let ConnectionId::Inbound(number) = fact.connection
                    && !self.contract.is_from_wire
                {
                    self.wire.connections.mute(number as usize, now + fact.delay);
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

    /// A throttled follower may catch up with one response. Its next fetch then waits at the leader, which reports
    /// nothing if the throttle ends meanwhile.
    #[inline]
    pub fn note_throttled_fetch(&self, disturbances: &mut Disturbances, now: SimTime, fetch: &FollowerFetched) {
        if let Some(&held) = self.limits.held.get(&(fetch.partition, fetch.follower))
            && now < held + self.throttle_gap()
            && self.is_awaited(fetch.partition, fetch.follower, now)
        {
            disturbances.throttled(fetch.follower, now, held + self.throttle_gap());
        }
    }

    /// Whether a high watermark may wait for a follower: it is in the ISR, or has been caught up recently enough to join.
    fn is_awaited(&self, id: TopicPartition, follower: NodeId, now: SimTime) -> bool {
        let Some((partition, slot)) = self
            .find(id)
            .and_then(|partition| Some((partition, partition.slot_of(follower)?)))
        else {
            return false;
        };
        let mut leaderships = partition.replicas.iter().filter_map(|replica| replica.leading.as_ref());
        leaderships.any(|leading| {
            // It also counts as caught up at its previous fetch once it has all that the leader had then.
            let caught_up = leading.fetched_by(slot).and_then(|fetched| {
                let overtaken = fetched.reached_end.and_then(|end| leading.append_at(end));
                fetched.caught_up.max(overtaken)
            });
            leading.maximal_isr.contains(slot) || caught_up.is_some_and(|at| now.since(at) <= partition.lag_time_max)
        })
    }
}
