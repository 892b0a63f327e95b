//! The settings that brokers keep to in their heartbeats and Fetch responses.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::protocol::{ApiKey, FetchPartitionResponse, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::NodeId;

use crate::deadline::{Deadline, Excuses, Who};
use crate::history::{At, Link, SimTime};
use crate::model::wire::{Asked, Connection, Exchange, ROOMY_FETCH};
use crate::model::{Model, Scene, sizes};
use crate::rule::{Rule, Tier};
use crate::settings::*;

/// A Fetch response keeps to the sizes and the wait of its request. The first batch may have any size (KIP-74).
#[derive(Default)]
pub(crate) struct FetchLimits {
    /// Empty responses that seem late: the setting, the connection, the fetch's turn and wait, and when they were sent. They are
    /// checked at the next tick, since the checks may see a response before the congestion that delayed it.
    late: Vec<(&'static Setting, Link, SimTime, Duration, At)>,
}

impl Rule for FetchLimits {
    const EVIDENCE: Tier = Tier::Brokers;

    fn response_sent(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let link = exchange.link;
        let (Asked::Fetch(fetch), Response::Fetch(response)) = (&exchange.asked, response) else {
            return;
        };
        let (of_partition, of_response, wait) = match fetch.is_of_consumer {
            true => (FETCH_PARTITION_BYTES, FETCH_BYTES, FETCH_WAIT),
            false => (REPLICA_PARTITION_BYTES, REPLICA_BYTES, REPLICA_WAIT),
        };
        let (mut bytes, mut batches) = (0, 0);
        for partition in &response.partitions {
            let size = sizes::fetched(partition);
            bytes += size;
            batches += partition.records.len() + usize::from(!partition.partial_batch.is_empty());
            if batches > 1 {
                scene.observe(of_partition, size, fetch.partition_bytes.into(), link);
            }
        }
        if batches > 1 {
            scene.observe(of_response, bytes, fetch.max_bytes.into(), link);
        }
        let is_complete = |partition: &FetchPartitionResponse| {
            partition
                .records
                .last()
                .is_some_and(|last| last.next_offset() == partition.high_watermark)
        };
        if fetch.is_of_consumer
            && (1..u64::from(fetch.min_bytes)).contains(&bytes)
            && fetch.max_bytes.min(fetch.partition_bytes) >= ROOMY_FETCH.max(fetch.min_bytes.saturating_mul(2))
            && response.partitions.iter().all(is_complete)
            && fetch.min_bytes <= model.config.fetch_max_bytes
            && !model.may_cap_fetch(scene, link.server, fetch.min_bytes)
        {
            scene.observe_timer(FETCH_MIN_BYTES, (link.server, exchange.turn), fetch.max_wait, link);
        }
        // A response without records needs no disk, unless they were deleted or truncated while they were read.
        let was_shortened = |answer: &FetchPartitionResponse| {
            let mut replicas = model.find(answer.partition).into_iter().flat_map(|of| &of.replicas);
            replicas.any(|of| of.node == link.server && of.mirror.start_raised.max(of.cut) >= exchange.turn)
        };
        let with_disk = Deadline::new(Who::Node(link.server), Excuses::Io, exchange.turn, fetch.max_wait);
        // A server that is starting reads its requests late.
        if batches == 0
            && !fetch.is_of_metadata
            && scene.is_overdue(Deadline::timer(link.server, exchange.turn, fetch.max_wait))
            && (!response.partitions.iter().any(was_shortened) || scene.is_overdue(with_disk))
            && response.error.is_ok()
            && response.partitions.iter().all(|partition| partition.error.is_ok())
            && let Some(voter) = model.quorum.current(scene.nodes, link.server)
            && voter.since < exchange.turn
        {
            self.late.push((wait, link, exchange.turn, fetch.max_wait, scene.at));
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, _: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        for (setting, link, turn, wait, sent) in self.late.drain(..) {
            scene
                .earlier(sent)
                .observe_timer(setting, (link.server, turn), wait, link);
        }
    }
}

/// A broker that knows the controller and waits for no response sends its next heartbeat within
/// `broker.heartbeat.interval.ms` (KIP-631). A registration counts as a heartbeat.
#[derive(Default)]
pub(crate) struct BrokerHeartbeats(SortedMap<NodeId, Lifecycle>);

#[derive(Default)]
struct Lifecycle {
    controller: Option<NodeId>,
    /// When the last heartbeat was sent.
    sent: SimTime,
    /// Since when nothing has kept the broker from sending the next.
    free: Option<SimTime>,
}

impl BrokerHeartbeats {
    fn completed(&mut self, scene: &Scene<'_>, exchange: &Exchange) {
        if matches!(exchange.api(), ApiKey::BrokerHeartbeat | ApiKey::BrokerRegistration)
            && let Some(broker) = self
                .0
                .get_mut(&scene.node)
                .filter(|broker| broker.sent == exchange.sent)
        {
            broker.free = Some(scene.at.time);
        }
    }
}

impl Rule for BrokerHeartbeats {
    const EVIDENCE: Tier = Tier::Brokers;

    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        let Event::QuorumRoleChanged(fact) = event else { return };
        let broker = self.0.entry(scene.node).or_default();
        if broker.controller != fact.leader {
            (broker.controller, broker.free) = (fact.leader, None);
        }
    }

    fn control_request_sent(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Connection, request: &Request) {
        let (node, config) = (scene.node, &model.config);
        match request {
            Request::BrokerRegistration(_) => {}
            Request::BrokerHeartbeat(heartbeat) => {
                scene.observe(
                    CONTROLLED_SHUTDOWN,
                    heartbeat.want_shut_down,
                    config.controlled_shutdown_enable,
                    node,
                );
            }
            _ => return,
        }
        let broker = self.0.entry(node).or_default();
        broker.sent = scene.at.time;
        if let Some(since) = broker.free.take() {
            scene.observe_timer(
                BROKER_HEARTBEAT,
                (node, since),
                millis(config.broker_heartbeat_interval_ms),
                node,
            );
        }
    }

    fn control_response_received(&mut self, scene: &mut Scene<'_>, _: &Model, exchange: &Exchange, _: &Response) {
        self.completed(scene, exchange);
    }

    fn disconnected(&mut self, scene: &mut Scene<'_>, _: &Model, connection: &Connection, _by_client: bool) {
        connection
            .exchanges
            .iter()
            .for_each(|exchange| self.completed(scene, exchange));
    }
}
