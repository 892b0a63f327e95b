//! Client quotas and replication throttles: what each broker has applied, and whom it has held back.

use broker_core::config::{BrokerConfigs, ClientQuotas, QuotaKind, ThrottleSide, ThrottledReplicas, millis};
use broker_core::machine::ConnectionId;
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, ReplicaThrottled};
use broker_core::types::{NodeId, TopicId, TopicPartition};

use super::disturbances::Disturbances;
use super::{Model, Scene};
use crate::history::SimTime;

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
    pub quotas: ClientQuotas,
    /// Since when it has had these quotas.
    pub quotas_since: SimTime,
    /// The lowest `consumer_byte_rate` that it has had. A fetch that waits keeps the limit with which it began.
    lowest_fetch_quota: Option<u64>,
    configs: BrokerConfigs,
    topics: SortedMap<TopicId, ThrottledReplicas>,
    /// Since when it has had these throttles.
    pub throttles_since: SimTime,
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
        listed.is_some_and(|listed| listed.contains(side, id.partition, broker))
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
        self.of(scene, broker)?.configs.throttled_rate(broker, side)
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
                applied.quotas.set((*fact.entity).clone(), fact.rates);
                applied.quotas_since = now;
                let rates = [applied.lowest_fetch_quota, fact.rates.get(QuotaKind::Fetch)];
                applied.lowest_fetch_quota = rates.into_iter().flatten().min();
            }
            Event::BrokerConfigured(fact) => {
                let applied = self.applied(scene);
                let rates =
                    |configs: &BrokerConfigs| ThrottleSide::ALL.map(|side| configs.throttled_rate(scene.node, side));
                let before = rates(&applied.configs);
                applied.configs.set(fact.broker, fact.configs.clone());
                if rates(&applied.configs) != before {
                    applied.throttles_since = now;
                }
            }
            Event::TopicConfigured(fact) => {
                let listed = ThrottledReplicas::of(&fact.overrides);
                self.has_throttles |= !listed.is_empty();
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
            let caught_up = leading.fetched_by(slot).and_then(|fetched| fetched.caught_up);
            leading.maximal_isr.contains(slot) || caught_up.is_some_and(|at| now.since(at) <= partition.lag_time_max)
        })
    }
}
