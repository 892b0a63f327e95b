//! Requests that a server has read and not answered.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::protocol::{ApiKey, Request};
use broker_core::sorted::SortedMap;
use broker_core::trace::QuorumRole;
use broker_core::types::{MemberId, NodeId};

use crate::deadline::{Deadline, Excuses, Who, slack};

use crate::model::share::SessionRequest;
use crate::model::wire::{Asked, Exchange};
use crate::model::{Model, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Ruling};

/// How long a broker waits for a block of producer ids.
const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a broker tries to pass a request on to a controller, with the last attempt.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(120);

/// A request without a response has something to wait for, also while other nodes are down or partitioned.
#[derive(Default)]
pub(crate) struct ParkedRequests {
    /// The number of the connection over which a coordinator last read each member's JoinGroup and SyncGroup.
    latest: SortedMap<(NodeId, ApiKey, MemberId), usize>,
}

impl Rule for ParkedRequests {
    const EVIDENCE: Tier = Tier::Brokers;

    fn control_request_read(&mut self, _: &mut Scene<'_>, _: &Model, exchange: &Exchange) {
        if let Some(key) = member_request(exchange) {
            self.latest.insert(key, exchange.link.number);
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        for connection in model.wire.connections.open() {
            let (server, nodes) = (connection.link.server, scene.nodes);
            // A node that has not read its disk yet does not respond.
            if let Some(exchange) = connection.served.and(connection.pending())
                && scene.at.time.since(exchange.turn) > slack::IO
                && let Some(voter) = model.quorum.current(nodes, server)
                && let Some(budget) = allowed_wait(scene, model, (server, voter.role), exchange)
                && [exchange.turn, voter.since.max(exchange.turn)]
                    .into_iter()
                    .all(|since| scene.is_overdue(Deadline::new(Who::Node(server), Excuses::Io, since, budget)))
            {
                let ruling = match member_request(exchange).and_then(|key| self.latest.get(&key)) {
                    Some(latest) if *latest != exchange.link.number => Clause::ReplacedRequest.into(),
                    _ => Ruling::Violation,
                };
                let (shape, turn) = (
                    "a request is parked although there is nothing to wait for",
                    exchange.turn,
                );
                exchange.rule(scene, Check::Unanswered, ruling, shape, || {
                    format!("the server read it at {turn}, and the client still waits for the response")
                });
            }
        }
    }
}

/// The coordinator, API and member of a request of which a coordinator keeps one per member.
#[inline]
fn member_request(exchange: &Exchange) -> Option<(NodeId, ApiKey, MemberId)> {
    let member = match exchange.request()? {
        Request::JoinGroup(join) => join.member.as_ref()?,
        Request::SyncGroup(sync) => &sync.member,
        _ => return None,
    };
    Some((exchange.link.server, exchange.api(), member.clone()))
}

/// How long a server in this quorum role may hold a request; `None` if that depends on other nodes.
fn allowed_wait(
    scene: &Scene<'_>,
    model: &Model,
    (server, role): (NodeId, QuorumRole),
    exchange: &Exchange,
) -> Option<Duration> {
    use ApiKey as A;
    let (api, is_controller, connections) = (exchange.api(), role == QuorumRole::Leader, &model.wire.connections);
    let leads = |is_wanted: fn(&Partition) -> bool| {
        let is_led = |of: &Partition| of.deleted.is_some() || of.led_by(server, scene.at.time, scene.nodes).is_some();
        model
            .partitions
            .iter()
            .any(|partition| is_wanted(partition) && is_led(partition))
    };
    match (api, &exchange.asked) {
        (_, Asked::Fetch(fetch)) if is_controller || !fetch.is_of_metadata => Some(fetch.max_wait),
        (A::Produce | A::DeleteRecords, _) if leads(|of| !of.is_internal) => None,
        // These wait for the transaction coordinator.
        (A::TxnOffsetCommit, _)
        | (
            _,
            Asked::Produce {
                is_transactional: true, ..
            },
        ) => None,
        // Acknowledgements wait for the share coordinator.
        (A::ShareFetch | A::ShareAcknowledge, Asked::Other(request)) => match &**request {
            _ if SessionRequest::of(request)?.has_acknowledgements() => None,
            Request::ShareFetch(fetch) => Some(millis(fetch.max_wait_ms.into())),
            _ => Some(Duration::ZERO),
        },
        (A::WriteTxnMarkers, _) if leads(|_| true) => None,
        (A::InitProducerId | A::AddPartitionsToTxn | A::AddOffsetsToTxn | A::EndTxn, _)
            if leads(|of| of.is_transaction_log) =>
        {
            None
        }
        // These wait for share coordinators, with pauses between their attempts.
        (A::DescribeShareGroupOffsets | A::AlterShareGroupOffsets | A::DeleteShareGroupOffsets, _) => None,
        (A::DeleteGroups, _) if model.partitions.iter().any(|partition| partition.is_share_log) => None,
        (
            A::InitializeShareGroupState
            | A::ReadShareGroupState
            | A::WriteShareGroupState
            | A::DeleteShareGroupState
            | A::ReadShareGroupStateSummary,
            _,
        ) if leads(|partition| partition.is_share_log) => Some(millis(model.config.share_coordinator_write_timeout_ms)),
        (A::JoinGroup | A::SyncGroup, _) if leads(Partition::is_offsets_log) => None,
        (
            A::Heartbeat
            | A::LeaveGroup
            | A::ConsumerGroupHeartbeat
            | A::ShareGroupHeartbeat
            | A::OffsetCommit
            | A::OffsetFetch,
            _,
        ) if leads(Partition::is_offsets_log) => Some(millis(model.config.offsets_commit_timeout_ms)),
        (A::BrokerRegistration | A::BrokerHeartbeat | A::AlterPartition | A::AllocateProducerIds, _)
            if is_controller =>
        {
            None
        }
        (
            A::CreateTopics
            | A::DeleteTopics
            | A::CreatePartitions
            | A::IncrementalAlterConfigs
            | A::ElectLeaders
            | A::AlterPartitionReassignments
            | A::ListPartitionReassignments
            | A::UnregisterBroker
            | A::AlterClientQuotas
            | A::CreateAcls
            | A::DeleteAcls
            | A::Envelope,
            _,
        ) => (!is_controller && !connections.awaits(server, api) && !connections.awaits(server, A::Envelope))
            .then_some(FORWARDING_TIMEOUT),
        (A::InitProducerId, _) if connections.awaits(server, A::AllocateProducerIds) => Some(ALLOCATION_TIMEOUT),
        _ => Some(Duration::ZERO),
    }
}
