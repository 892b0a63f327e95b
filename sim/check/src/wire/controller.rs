//! Rules about how the controller handles brokers' heartbeats and ISR proposals (KIP-631, KIP-497).

use broker_core::config::millis;
use broker_core::protocol::{AlterPartitionRequest, AlterPartitionResponse, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{BrokerChanged, Event, QuorumRole};
use broker_core::types::{BrokerEpoch, NodeId};
use sim_events::history::SimTime;

use crate::model::wire::Exchange;
use crate::model::{Context, Model, Registration};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// A broker is unfenced only once it has caught up, and is not fenced before its session expires.
#[derive(Default)]
pub(crate) struct BrokerSessions {
    /// Each broker's last heartbeat that left it unfenced: the controller, the broker epoch, and the send time.
    accepted: SortedMap<NodeId, (NodeId, BrokerEpoch, SimTime)>,
}

impl Rule for BrokerSessions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn control_response_sent(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        let (Some(Request::BrokerHeartbeat(request)), Response::BrokerHeartbeat(response)) =
            (exchange.request(), response)
        else {
            return;
        };
        // Ignore a delayed heartbeat, whose response may be sent together with that of a newer one.
        let is_stale = self
            .accepted
            .get(&request.broker)
            .is_some_and(|(.., sent)| *sent > exchange.sent);
        if !response.error.is_ok() || response.is_fenced || is_stale {
            return;
        }
        self.accepted.insert(
            request.broker,
            (exchange.link.server, request.broker_epoch, exchange.sent),
        );
        if request.current_metadata_offset.0 <= request.broker_epoch.0
            && model
                .brokers
                .get(&request.broker)
                .is_some_and(|registration| registration.changed == ctx.at)
        {
            violation!(ctx, exchange, Check::WrongResponse => "a broker was unfenced before it had replayed its own registration",
                "it unfenced the broker at metadata offset {}", request.current_metadata_offset);
        }
    }

    fn event(&mut self, _: &mut Context<'_>, model: &Model, event: &Event) {
        // Unregistering ends the session. Nodes that replay the metadata emit this event again, so check that it still
        // applies.
        if let Event::BrokerUnregistered(payload) = event
            && model.unregistered.contains(&payload.broker)
        {
            self.accepted.remove(&payload.broker);
        }
    }

    fn broker_changed(&mut self, ctx: &mut Context<'_>, model: &Model, event: &BrokerChanged, _: Option<Registration>) {
        if let Some((controller, epoch, sent)) = self.accepted.remove(&event.broker)
            && event.fenced
            && controller == ctx.node
            && !model.wire.heartbeats.is_leaving(epoch)
            && ctx.is_early(controller, sent, millis(model.config.broker_session_timeout_ms))
        {
            violation!(ctx, ctx.name(), Check::L3 => "a broker was fenced before its session had expired",
                "fenced broker {}, although it had accepted its heartbeat of {sent}", event.broker);
        }
    }
}

/// A broker that has handed over its leaderships may shut down only once all other brokers have reported that they know
/// the new leaders.
#[derive(Default)]
pub(crate) struct ControlledShutdown {
    /// The brokers that could not shut down immediately, by broker epoch: the controller that they asked, and when.
    handing_over: SortedMap<BrokerEpoch, (NodeId, SimTime)>,
}

impl Rule for ControlledShutdown {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn control_response_sent(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        let (Some(Request::BrokerHeartbeat(request)), Response::BrokerHeartbeat(response)) =
            (exchange.request(), response)
        else {
            return;
        };
        if request.want_shut_down && response.error.is_ok() && !response.should_shut_down {
            self.handing_over
                .entry(request.broker_epoch)
                .or_insert((exchange.link.server, exchange.sent));
        }
        let Some(&(controller, since)) = self.handing_over.get(&request.broker_epoch) else {
            return;
        };
        let heartbeats = &model.wire.heartbeats;
        let is_unaware = |(other, registration): &(&NodeId, &Registration)| {
            !registration.fenced
                && registration.changed.time < since
                && !heartbeats.is_leaving(registration.epoch)
                && heartbeats.sent.get(other).is_some_and(|sent| *sent < since)
        };
        if response.should_shut_down
            && controller == exchange.link.server
            && model
                .quorum
                .nodes
                .get(&controller)
                .is_some_and(|voter| voter.since < since)
            && ctx.is_early(controller, since, millis(model.config.broker_session_timeout_ms))
            && let Some((other, _)) = model.brokers.iter().find(is_unaware)
        {
            violation!(ctx, ctx.name(), Check::L3 => "a broker was allowed to shut down before the others knew the new leaders",
                "handed over its partitions at {since}, and broker {other} has sent no heartbeat since");
        }
    }
}

/// A controller responds only once its decision is committed, rejects stale proposals, and grants no vote while it leads
/// (KIP-996).
#[derive(Default)]
pub(crate) struct ControllerResponses;

impl Rule for ControllerResponses {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn control_response_sent(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        let Some(request) = exchange.request() else { return };
        let Some(voter) = model.quorum.nodes.get(&exchange.link.server) else {
            return;
        };
        let decision = match response {
            Response::BrokerRegistration(body) => Some(body.error),
            Response::BrokerHeartbeat(body) => Some(body.error),
            Response::AlterPartition(body) => Some(body.error),
            Response::AllocateProducerIds(body) => Some(body.error),
            _ => None,
        };
        let (check, category) = match (request, response) {
            // A response sent at the instant when the request became ready cannot have waited for a commit.
            _ if decision.is_some_and(|error| error.is_ok())
                && exchange.ready_at == ctx.at.time
                && voter.has_uncommitted() =>
            {
                (
                    Check::WrongResponse,
                    "the controller responded before its decision was committed",
                )
            }
            (Request::AlterPartition(request), Response::AlterPartition(response))
                if accepts_stale(model, exchange.sent, request, response) =>
            {
                (
                    Check::WrongResponse,
                    "the controller accepted an ISR proposal that is based on a stale state",
                )
            }
            (_, Response::Vote(vote))
                if vote.granted && voter.role == QuorumRole::Leader && voter.since < exchange.sent =>
            {
                (Check::L11, "the leader of the quorum granted a vote")
            }
            _ => return,
        };
        violation!(ctx, exchange, check => category, "in epoch {}, {category}", voter.epoch);
    }
}

fn accepts_stale(
    model: &Model,
    sent: SimTime,
    request: &AlterPartitionRequest,
    response: &AlterPartitionResponse,
) -> bool {
    let pairs = request.partitions.iter().zip(&response.partitions);
    let mut accepted = pairs.filter(|(_, result)| response.error.is_ok() && result.error.is_ok());
    accepted.any(|(proposal, result)| {
        let partition = model.find(proposal.partition);
        let state = partition.and_then(|partition| partition.state.as_ref());
        // A proposal that completes a reassignment may start the next leader epoch.
        let may_bump = partition.is_some_and(|partition| partition.moves.has_moved);
        state.is_some_and(|state| state.partition_epoch > proposal.partition_epoch && state.since.time < sent)
            || !(0..=i32::from(may_bump)).contains(&(result.leader_epoch.0 - proposal.leader_epoch.0))
            || result.partition_epoch.0 > proposal.partition_epoch.0 + 1
    })
}
