//! What a consumer tells its program about commits and rebalances, and what it does before it closes.

use core::time::Duration;

use broker_core::client::consumer::Rebalance;
use broker_core::config::millis;
use broker_core::protocol::{ApiKey, ErrorCode, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::NodeId;

use crate::deadline::{Excuses, Who};
use crate::history::{Entry, SimTime, What};
use crate::model::wire::{Connection, Exchange};
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::units::show_seconds;
use crate::verdict::Check;
use crate::{settings, words};

/// A commit that may have been stored is not reported as rejected, and one that can succeed is retried.
#[derive(Default)]
pub(crate) struct CommitOutcomes {
    /// The consumers whose oldest commit has had an attempt that may have been stored.
    in_doubt: SortedSet<NodeId>,
    /// When each consumer last revoked or lost partitions. Earlier commits are not retried.
    released: SortedMap<NodeId, SimTime>,
}

impl CommitOutcomes {
    fn left_in_doubt(&mut self, scene: &Scene<'_>, model: &Model, attempt: &Exchange) {
        let consumer = model.wire.clients.consumer(scene.node);
        if consumer.is_some_and(|consumer| consumer.open_commits > 0 && attempt.sent > consumer.last_commit) {
            self.in_doubt.insert(scene.node);
        }
    }
}

impl Rule for CommitOutcomes {
    const EVIDENCE: Tier = Tier::Clients;

    fn response_received(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        if matches!(response, Response::OffsetCommit(body) if body.partitions.iter().all(|(_, error)| error.is_retriable()))
        {
            self.left_in_doubt(scene, model, exchange);
        }
    }

    fn disconnected(&mut self, scene: &mut Scene<'_>, model: &Model, connection: &Connection, _by_client: bool) {
        let attempts = connection
            .exchanges
            .iter()
            .filter(|exchange| exchange.api() == ApiKey::OffsetCommit);
        attempts.for_each(|attempt| self.left_in_doubt(scene, model, attempt));
    }

    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        if matches!(event, Event::PartitionsRevoked(_) | Event::PartitionsLost(_)) {
            self.released.insert(scene.node, scene.at.time);
        }
    }

    fn before_entry(&mut self, scene: &mut Scene<'_>, model: &Model, entry: &Entry) {
        let node = scene.node;
        let error = match &entry.what {
            What::ConsumerOpened(_) => {
                self.in_doubt.remove(&node);
                return;
            }
            What::CommitEnded(commit) => commit.error,
            _ => return,
        };
        let was_in_doubt = self.in_doubt.remove(&node);
        let Some(consumer) = model.wire.clients.consumer(node).filter(|_| !error.is_ok()) else {
            return;
        };
        // With several commits open, it is not known which one has completed.
        if was_in_doubt && consumer.open_commits == 1 && !error.is_retriable() {
            violation!(scene, scene.name(), Check::WrongAnswer => "a commit that may be stored was reported as rejected",
                "failed a commit with {} after an attempt whose outcome is unknown", words::error_name(error));
        }
        // The member has only reached its next epoch (KIP-848). An auto-commit is not retried.
        let (config, since) = (&consumer.config, consumer.committing_since);
        if error == ErrorCode::StaleMemberEpoch && !config.enable_auto_commit && self.released.get(&node) < Some(&since)
        {
            scene.observe_timer(
                settings::COMMIT_RETRIES,
                (node, since),
                millis(config.default_api_timeout_ms),
                node,
            );
        }
    }
}

/// A program hears alternately that a partition was assigned and that it was taken away.
#[derive(Default)]
pub(crate) struct RebalanceCallbacks;

impl Rule for RebalanceCallbacks {
    const EVIDENCE: Tier = Tier::Clients;

    fn before_entry(&mut self, scene: &mut Scene<'_>, model: &Model, entry: &Entry) {
        let What::Notified(rebalance) = &entry.what else { return };
        let Some(consumer) = model.wire.clients.consumer(scene.node) else {
            return;
        };
        let (partitions, was_owned, what) = match rebalance {
            Rebalance::Assigned(partitions) => (partitions, false, "assigned, but it already owned it"),
            Rebalance::Revoked(partitions) | Rebalance::Lost(partitions) => {
                (partitions, true, "taken away, but it did not own it")
            }
        };
        let unexpected = partitions.iter().enumerate().filter(|(index, partition)| {
            consumer.owned.contains(*partition) != was_owned || partitions[..*index].contains(partition)
        });
        if let Some(partition) = unexpected.map(|(_, partition)| *partition).min() {
            violation!(scene, scene.name(), Check::OverlappingOwners => "rebalance callbacks contradict each other",
                "was told that {} was {what}", model.label(partition));
        }
    }
}

/// Kafka's default timeout of `close`, less a second.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(29);

/// A consumer that closes within its timeout has waited for its commits, and has left its group unless it is a static member.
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
            let undisturbed = scene.undisturbed_for(Who::ServersAnd(node), Excuses::Impairment);
            let idle = undisturbed.unwrap_or_default().min(now.since(consumer.last_commit));
            if consumer.heartbeat_due.is_none() || idle <= CLOSE_TIMEOUT / 2 {
                return;
            }
            "a consumer used its whole close timeout with nothing to wait for"
        } else if in_flight.any(|exchange| exchange.api() == ApiKey::OffsetCommit && exchange.sent >= since)
            && scene.is_early(node, since, millis(config.default_api_timeout_ms))
        {
            "a consumer closed while a commit was in flight"
        } else if (consumer.heartbeat_due.is_some() || consumer.is_member)
            && config.group_instance_id.is_none()
            // A process that was paused until now finds all its timers expired at once.
            && scene.undisturbed_for(Who::Node(node), Excuses::Downtime) > Some(Duration::ZERO)
        {
            "a consumer closed without leaving its group"
        } else {
            return;
        };
        violation!(scene, scene.name(), Check::L5 => shape, "finished closing after {}", show_seconds(took));
    }
}
