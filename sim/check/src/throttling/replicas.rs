//! Replication throttles (KIP-73).

use broker_core::config::ThrottleSide;
use broker_core::protocol::{FetchResponse, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::{Event, ReplicaThrottled};
use broker_core::types::{NodeId, TopicPartition};

use super::{Counted, Usage, Windows, time_for};
use crate::history::SimTime;
use crate::model::wire::{Asked, Exchange};
use crate::model::{Model, ReplicaRef, RoleChange, Scene, format, sizes};
use crate::rule::{Rule, Tier, violation};
use crate::units::show_seconds;
use crate::verdict::Check;

/// A listed replica that is out of sync gets records while its broker is within the throttled rate, and only then. No
/// other replica is held back.
#[derive(Default)]
pub(crate) struct ReplicationThrottles {
    usage: SortedMap<Throttle, Usage>,
    /// The listed replicas that their last records left below the leader's high watermark.
    lagging: SortedSet<(NodeId, TopicPartition)>,
    /// Since when the records that each follower got have taken it to the leader's high watermark.
    caught_up: SortedMap<(NodeId, TopicPartition), SimTime>,
    /// Since the last tick, the last time that each throttle let a replica catch up, and the last time that it held one
    /// back. They are checked then, since the checks may see a response before the facts that preceded it.
    passed: SortedMap<Throttle, (TopicPartition, NodeId, Counted)>,
    held: SortedMap<Throttle, (TopicPartition, SimTime)>,
    /// When a replica of each broker last got another leader epoch.
    role_changed: SortedMap<NodeId, SimTime>,
}

type Throttle = (NodeId, ThrottleSide);

fn of_follower<'a>(model: &Model, exchange: &Exchange, response: &'a Response) -> Option<&'a FetchResponse> {
    match (&exchange.asked, response) {
        _ if !model.limits.has_throttles => None,
        (Asked::Fetch(fetch), Response::Fetch(body)) if !fetch.is_of_consumer && !fetch.is_of_metadata => {
            body.error.is_ok().then_some(body)
        }
        _ => None,
    }
}

/// Whether `leader` has had `follower` outside its ISR ever since `since`.
fn is_out_of_sync(
    model: &Model,
    id: TopicPartition,
    (leader, follower): (NodeId, NodeId),
    since: SimTime,
) -> Option<bool> {
    let partition = model.find(id)?;
    let leading = partition.replicas[partition.slot_of(leader)?].leading.as_ref()?;
    let is_member = partition
        .slot_of(follower)
        .is_some_and(|slot| leading.isr.contains(slot));
    (leading.isr_since <= since).then_some(!is_member)
}

impl Rule for ReplicationThrottles {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        if let Event::ReplicaThrottled(fact) = event {
            self.held_back(scene, model, fact);
        }
    }

    fn role_changed(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &RoleChange<'_>) {
        self.lagging.remove(&(scene.node, replica.partition.id));
        self.caught_up.remove(&(scene.node, replica.partition.id));
        self.role_changed.insert(scene.node, scene.at.time);
    }

    #[inline]
    fn response_sent(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        if let Some(body) = of_follower(model, exchange, response) {
            self.count(scene, model, ThrottleSide::Leader, exchange, body);
        }
    }

    #[inline]
    fn response_received(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        if let Some(body) = of_follower(model, exchange, response) {
            self.count(scene, model, ThrottleSide::Follower, exchange, body);
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        let config = &model.config;
        let windows = Windows::new(
            config.replication_quota_window_num,
            config.replication_quota_window_size_seconds,
        );
        for (throttle, passed) in core::mem::take(&mut self.passed) {
            self.check_passed(scene, model, windows, throttle, passed);
        }
        for (throttle, held) in core::mem::take(&mut self.held) {
            self.check_held(scene, model, windows, throttle, held);
        }
        for ((broker, _), usage) in self.usage.iter_mut() {
            usage.forget_old(scene, *broker, windows);
        }
    }
}

impl ReplicationThrottles {
    #[cold]
    fn held_back(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &ReplicaThrottled) {
        let (
            &ReplicaThrottled {
                partition,
                follower,
                side,
            },
            broker,
        ) = (fact, scene.node);
        let why_not = if !model.limits.lists(scene, broker, side, partition) {
            format!("{} does not list its replica", side.replicas_key())
        } else if model.limits.rate(scene, broker, side).is_none() {
            format!("it has no {}", side.rate_key())
        } else if side == ThrottleSide::Leader
            && is_out_of_sync(model, partition, (broker, follower), scene.at.time) == Some(false)
        {
            "the follower is in the ISR".to_owned()
        } else if side == ThrottleSide::Follower
            && self
                .caught_up
                .get(&(broker, partition))
                .is_some_and(|since| *since < scene.at.time)
        {
            "the follower has caught up".to_owned()
        } else {
            self.held.insert((broker, side), (partition, scene.at.time));
            return;
        };
        let (label, follower) = (model.label(partition), scene.nodes.named(follower));
        violation!(scene, scene.name(), Check::UnjustifiedThrottle => "a replica without a throttle was held back",
            "throttled the replication of {label} to {follower}, although {why_not}");
    }

    #[cold]
    fn count(
        &mut self,
        scene: &Scene<'_>,
        model: &Model,
        side: ThrottleSide,
        exchange: &Exchange,
        body: &FetchResponse,
    ) {
        let (follower, until) = (exchange.link.client, scene.at.time);
        // A leader decides while it has the fetch, and a follower as it sends it.
        let (broker, from, decided) = match side {
            ThrottleSide::Leader => (exchange.link.server, exchange.turn, until),
            ThrottleSide::Follower => (follower, exchange.sent, exchange.sent),
        };
        // A follower discards the response to a fetch of an earlier leader epoch, however late it arrives.
        let may_be_discarded = side == ThrottleSide::Follower && self.role_changed.get(&broker) > Some(&exchange.sent);
        let mut bytes = 0;
        for answer in &body.partitions {
            let id = answer.partition;
            let Some(last) = answer.records.last() else { continue };
            let was_lagging = side == ThrottleSide::Follower && self.lagging.remove(&(broker, id));
            if side == ThrottleSide::Follower {
                let is_appended = !may_be_discarded
                    && answer
                        .records
                        .iter()
                        .all(|batch| batch.crc() == format::content(batch.bytes()));
                if is_appended && last.next_offset() >= answer.high_watermark {
                    self.caught_up.entry((broker, id)).or_insert(until);
                } else {
                    self.caught_up.remove(&(broker, id));
                }
            }
            if !model.limits.lists(scene, broker, side, id) {
                continue;
            }
            bytes += sizes::fetched(answer);
            let is_catching_up = match side {
                ThrottleSide::Leader => is_out_of_sync(model, id, (broker, follower), from) == Some(true),
                ThrottleSide::Follower => was_lagging,
            };
            if is_catching_up {
                let decision = Counted {
                    from,
                    until: decided,
                    bytes: 0,
                };
                self.passed.insert((broker, side), (id, follower, decision));
            }
            if side == ThrottleSide::Follower && !may_be_discarded && last.next_offset() < answer.high_watermark {
                self.lagging.insert((broker, id));
            }
        }
        if side == ThrottleSide::Leader {
            let listed: Vec<_> = body
                .partitions
                .iter()
                .filter(|answer| model.limits.lists(scene, broker, side, answer.partition))
                .collect();
            bytes += sizes::replication_headers(&listed);
        }
        if bytes > 0 {
            let usage = self.usage.entry((broker, side)).or_default();
            usage.0.push_back(Counted {
                from: if may_be_discarded { from } else { until },
                until,
                bytes,
            });
        }
    }

    fn check_passed(
        &self,
        scene: &mut Scene<'_>,
        model: &Model,
        windows: Windows,
        throttle: Throttle,
        (id, follower, decision): (TopicPartition, NodeId, Counted),
    ) -> Option<()> {
        let (broker, side) = throttle;
        let (rate, mut since) = (
            model.limits.rate(scene, broker, side)?,
            model.limits.of(scene, broker)?.throttles_since,
        );
        match side {
            ThrottleSide::Leader if is_out_of_sync(model, id, (broker, follower), decision.from) != Some(true) => {
                return None;
            }
            ThrottleSide::Leader => {}
            // A follower discards what an earlier leader sent, and does not count it.
            ThrottleSide::Follower => since = since.max(*self.role_changed.get(&broker)?),
        }
        let bytes = self
            .usage
            .get(&throttle)?
            .at_least(scene, broker, windows, since, decision)
            .bytes;
        if time_for(bytes, rate) > windows.longest() {
            let (label, follower, time) = (model.label(id), scene.nodes.named(follower), decision.until);
            violation!(scene, scene.nodes.named(broker), Check::RateAboveLimit => "a replica caught up faster than its throttle allows",
                "went on replicating {label} to {follower} at {time}, although {bytes} bytes had counted against {}={rate} in {}",
                side.rate_key(), show_seconds(windows.remembered()));
        }
        Some(())
    }

    fn check_held(
        &self,
        scene: &mut Scene<'_>,
        model: &Model,
        windows: Windows,
        throttle: Throttle,
        (id, time): (TopicPartition, SimTime),
    ) -> Option<()> {
        let (broker, side) = throttle;
        let rate = model.limits.rate(scene, broker, side)?;
        let applied = model
            .limits
            .of(scene, broker)
            .filter(|applied| applied.throttles_since < time)?;
        // The measurement may have bytes of replicas that were listed before.
        if scene.nodes.clocks.elapsed(broker, applied.listed_since, time) <= windows.longest() {
            return None;
        }
        let since = match side {
            ThrottleSide::Leader => applied.listed_since,
            ThrottleSide::Follower => *self.role_changed.get(&broker)?,
        };
        let decision = Counted {
            from: time,
            until: time,
            bytes: 0,
        };
        let unused = Usage::default();
        let usage = self.usage.get(&throttle).unwrap_or(&unused);
        let bytes = usage.at_most(scene, broker, windows, time);
        let span = usage
            .at_least(scene, broker, windows, since, decision)
            .span
            .max(windows.length);
        if time_for(bytes, rate) < span {
            violation!(scene, scene.nodes.named(broker), Check::UnjustifiedThrottle => "a replica was held back below its throttled rate",
                "throttled the replication of {} at {time}, although only {bytes} bytes had counted against {}={rate} in {}",
                model.label(id), side.rate_key(), show_seconds(span));
        }
        Some(())
    }
}
