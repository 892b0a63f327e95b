//! unanswered: a request that a server has read and not answered has something to wait for, also while others are down or cut off.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::protocol::ApiKey;
use broker_core::trace::QuorumRole;

use super::connections::{Asked, Connection, Connections};
use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::history::{Link, SimTime};
use crate::model::Quorum;
use crate::model::{Model, Partition, Scene};
use crate::verdict::Check;

/// A broker waits so long for a block of producer ids.
const ALLOCATION: Duration = Duration::from_secs(5);

/// Looks at the request whose turn it is on a connection; if there is none, at how long the server has kept it open.
pub(super) fn check(scene: &mut Scene<'_>, model: &Model, quorum: &Quorum, all: &Connections, connection: &Connection) {
    use ApiKey as A;
    let (Link { client, server, .. }, now, nodes) = (connection.link, scene.at.time, scene.nodes);
    // A node that has not read its disk yet says nothing.
    let voter = quorum
        .nodes
        .get(&server)
        .filter(|voter| voter.mirror.life == nodes.life(server));
    let (Some(served), Some(voter)) = (connection.served, voter) else {
        return;
    };
    let (client_name, server_name) = (nodes.named(client), nodes.named(server));
    let is_over = |since: SimTime, time| {
        scene.is_overdue(Deadline::new(
            Who::Node(server),
            Excuses::Io,
            since.max(voter.since),
            time,
        )) && !nodes.has_ended_since(server, since)
            && !nodes.disturbances.was_congested(since)
    };
    let Some(exchange) = connection.exchanges.iter().find(|of| of.is_received && !of.is_answered) else {
        if is_over(served, millis(model.config.connections_max_idle_ms)) {
            scene.setting_not_kept("connections.max.idle.ms", || {
                format!("{server_name} keeps a connection that {client_name} has not used since {served}")
            });
        }
        return;
    };
    if now.since(exchange.turn) < slack::IO {
        return;
    }
    let is_controller = voter.role == QuorumRole::Leader;
    let leads = |is_internal: bool| {
        let is_led =
            |partition: &Partition| partition.deleted.is_some() || partition.led_by(server, now, nodes).is_some();
        model
            .partitions
            .iter()
            .any(|partition| partition.is_internal == is_internal && is_led(partition))
    };
    let api = exchange.api();
    let may_wait = match (api, &exchange.asked) {
        (_, Asked::Fetch(fetch)) if is_controller || !fetch.is_of_metadata => fetch.max_wait,
        (A::Produce | A::DeleteRecords, _) if leads(false) => return,
        (A::JoinGroup | A::SyncGroup, _) if leads(true) => return,
        (A::Heartbeat | A::LeaveGroup | A::ConsumerGroupHeartbeat | A::OffsetCommit | A::OffsetFetch, _)
            if leads(true) =>
        {
            millis(model.config.offsets_commit_timeout_ms)
        }
        (A::BrokerRegistration | A::BrokerHeartbeat | A::AlterPartition | A::AllocateProducerIds, _)
            if is_controller =>
        {
            return;
        }
        (A::CreateTopics | A::DeleteTopics | A::CreatePartitions, _) if is_controller || all.awaits(server, api) => {
            return;
        }
        (A::InitProducerId, _) if all.awaits(server, A::AllocateProducerIds) => ALLOCATION,
        _ => Duration::ZERO,
    };
    if is_over(exchange.turn, may_wait) {
        scene.finds(
            Check::Unanswered,
            "a request waits although there is nothing to wait for",
            || {
                format!(
                    "{server_name} has had a {api:?} request of {client_name} since {}",
                    exchange.turn
                )
            },
        );
    }
}
