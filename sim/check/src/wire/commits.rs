//! What a consumer tells its program about rebalances, and what it does before it closes.

use core::time::Duration;

use broker_core::client::consumer::Rebalance;
use broker_core::config::millis;
use broker_core::protocol::ApiKey;
use broker_core::sorted::SortedSet;
use broker_core::types::{NodeId, PartitionIndex};
use reports::units::show_seconds;
use sim_events::history::{Entry, SimTime, What};

use crate::deadline::{Excuses, Who, slack};
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// A program hears alternately that a partition was assigned and that it was taken away.
#[derive(Default)]
pub(crate) struct RebalanceCallbacks {
    /// By consumer, index of the topic's name, and partition. Kafka's callbacks name no topic id, so a partition may be
    /// assigned before its topic is recreated, and taken away afterwards.
    owned: SortedSet<(NodeId, usize, PartitionIndex)>,
}

impl Rule for RebalanceCallbacks {
    const EVIDENCE: Tier = Tier::Clients;

    fn before_entry(&mut self, scene: &mut Scene<'_>, model: &Model, entry: &Entry) {
        let rebalance = match &entry.what {
            What::ConsumerOpened(_) => return self.owned.retain(|(node, ..)| *node != scene.node),
            What::Notified(rebalance) => rebalance,
            _ => return,
        };
        let (partitions, was_owned, what) = match rebalance {
            Rebalance::Assigned(partitions) => (partitions, false, "assigned, but it already owned it"),
            Rebalance::Revoked(partitions) | Rebalance::Lost(partitions) => {
                (partitions, true, "taken away, but it did not own it")
            }
        };
        let unexpected = partitions.iter().copied().filter(|id| {
            let key = model.ids.get(&id.topic).map(|topic| (scene.node, *topic, id.partition));
            key.is_some_and(|key| match was_owned {
                true => !self.owned.remove(&key),
                false => !self.owned.insert(key),
            })
        });
        if let Some(partition) = unexpected.min() {
            violation!(scene, scene.name(), Check::OverlappingOwners => "rebalance callbacks contradict each other",
                "was told that {} was {what}", model.label(partition));
        }
    }
}

/// Kafka's default timeout of `close`, less a second.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(29);

/// A consumer that closes within its timeout has waited for its commits, and has left its group unless it is a static member
/// or has lost its coordinator.
#[derive(Default)]
pub(crate) struct CleanClose;

impl Rule for CleanClose {
    const EVIDENCE: Tier = Tier::Clients;

    fn before_entry(&mut self, scene: &mut Scene<'_>, model: &Model, entry: &Entry) {
        let (&What::ConsumerClosed(took), node, now) = (&entry.what, scene.node, scene.at.time) else {
            return;
        };
        let Some(consumer) = model.wire.clients.consumer(node) else {
            return;
        };
        let (config, since) = (&consumer.config, consumer.committing_since);
        let connections = model
            .wire
            .connections
            .of(node)
            .filter(|of| of.life == scene.nodes.life(node));
        let mut in_flight = connections.flat_map(|connection| &connection.exchanges);
        let began = SimTime(now.0.saturating_sub(took.as_nanos() as u64));
        let shape = if scene.nodes.clocks.elapsed(node, began, now) >= CLOSE_TIMEOUT {
            return;
        } else if in_flight.any(|exchange| exchange.api() == ApiKey::OffsetCommit && exchange.sent >= since)
            && scene.is_early(node, since, millis(config.default_api_timeout_ms))
        {
            "a consumer closed while a commit was in flight"
        } else if consumer.heartbeat_due.is_some()
            && config.group_instance_id.is_none()
            // A process that was paused finds all its timers expired at once, and has to look up its coordinator again.
            && !scene.is_excused(Who::Node(node), Excuses::Downtime, scene.ago(slack::PROGRESS), now)
        {
            "a consumer closed without leaving its group"
        } else {
            return;
        };
        violation!(scene, scene.name(), Check::L5 => shape, "finished closing after {}", show_seconds(took));
    }
}
