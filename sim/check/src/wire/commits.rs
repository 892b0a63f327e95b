//! Rules about a consumer's rebalance callbacks, and about what it does before it closes.

use core::time::Duration;

use broker_core::client::consumer::Rebalance;
use broker_core::config::millis;
use broker_core::protocol::ApiKey;
use broker_core::sorted::SortedSet;
use broker_core::types::{NodeId, PartitionIndex};
use reports::units::show_seconds;
use sim_events::history::{Entry, SimTime, What};

use crate::deadline::{Excuses, Scope, slack};
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// The callbacks for a partition alternate between assigned and revoked (or lost).
#[derive(Default)]
pub(crate) struct RebalanceCallbacks {
    /// The owned partitions, as (consumer, topic name index, partition). Kafka's callbacks carry no topic id, so a
    /// partition may be assigned before its topic is recreated, and revoked afterwards.
    owned: SortedSet<(NodeId, usize, PartitionIndex)>,
}

impl Rule for RebalanceCallbacks {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn before_entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        let rebalance = match &entry.what {
            What::ConsumerOpened(_) => return self.owned.retain(|(node, ..)| *node != ctx.node),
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
            let key = model.ids.get(&id.topic).map(|topic| (ctx.node, *topic, id.partition));
            key.is_some_and(|key| match was_owned {
                true => !self.owned.remove(&key),
                false => !self.owned.insert(key),
            })
        });
        if let Some(partition) = unexpected.min() {
            violation!(ctx, ctx.name(), Check::OverlappingOwners => "rebalance callbacks contradict each other",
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
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn before_entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        let (&What::ConsumerClosed(took), node, now) = (&entry.what, ctx.node, ctx.at.time) else {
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
            .filter(|of| of.incarnation == ctx.nodes.incarnation(node));
        let mut in_flight = connections.flat_map(|connection| &connection.exchanges);
        let began = SimTime(now.0.saturating_sub(took.as_nanos() as u64));
        let category = if ctx.nodes.clocks.elapsed(node, began, now) >= CLOSE_TIMEOUT {
            return;
        } else if in_flight.any(|exchange| exchange.api() == ApiKey::OffsetCommit && exchange.sent >= since)
            && ctx.is_early(node, since, millis(config.default_api_timeout_ms))
        {
            "a consumer closed while a commit was in flight"
        } else if consumer.heartbeat_due.is_some()
            && config.group_instance_id.is_none()
            // A process that was paused finds all its timers expired at once, and has to look up its coordinator again.
            && !ctx.is_excused(Scope::Node(node), Excuses::Downtime, ctx.ago(slack::PROGRESS), now)
        {
            "a consumer closed without leaving its group"
        } else {
            return;
        };
        violation!(ctx, ctx.name(), Check::L5 => category, "finished closing after {}", show_seconds(took));
    }
}
