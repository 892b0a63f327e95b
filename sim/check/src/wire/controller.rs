//! What the controller makes of the heartbeats and proposals of brokers (KIP-631, KIP-497): wrong-answer, L3 and L4.

use broker_core::config::millis;
use broker_core::protocol::{
    AlterPartitionRequest, AlterPartitionResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse, Request, Response,
};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::BrokerChanged;
use broker_core::types::{BrokerEpoch, NodeId};

use super::connections::Exchange;
use crate::deadline::{Deadline, slack};
use crate::history::{Link, SimTime};
use crate::model::{Model, Registration, Scene};
use crate::model::{Quorum, Voter};
use crate::verdict::Check;

/// What controllers have heard of brokers.
#[derive(Default)]
pub(crate) struct Heartbeats {
    /// Of each broker the last one after which it was not fenced: who took it, in which registration, and when it was sent.
    taken: SortedMap<NodeId, (NodeId, BrokerEpoch, SimTime)>,
    /// The registrations that have asked to be fenced or let go.
    leaving: SortedSet<BrokerEpoch>,
    /// The registration in which each broker speaks, and whether it has heard that it is not fenced in that.
    known: SortedMap<NodeId, (BrokerEpoch, bool)>,
    /// The registrations that have gone on after they heard that.
    started: SortedSet<BrokerEpoch>,
    /// When each broker last sent proposals for ISRs.
    proposed: SortedMap<NodeId, SimTime>,
    /// When each broker last sent a heartbeat.
    spoke: SortedMap<NodeId, SimTime>,
    /// When a heartbeat of each broker last reached a node.
    pub heard: SortedMap<NodeId, SimTime>,
    /// When each last changed its mind about who is the controller: it reads no answers to earlier heartbeats.
    pub turned: SortedMap<NodeId, SimTime>,
    /// The registrations that were not let go at once, and when they had asked.
    handing_over: SortedMap<BrokerEpoch, (NodeId, SimTime)>,
}

impl Heartbeats {
    pub fn sent(&mut self, scene: &mut Scene<'_>, model: &Model, heartbeat: &BrokerHeartbeatRequest) {
        if heartbeat.want_shut_down && !model.config.controlled_shutdown_enable {
            let broker = scene.name();
            scene.setting_not_kept("controlled.shutdown.enable", || {
                format!("{broker} asked for a controlled shutdown")
            });
        }
        self.spoke.insert(heartbeat.broker, scene.at.time);
        let known = self
            .known
            .entry(heartbeat.broker)
            .or_insert((heartbeat.broker_epoch, false));
        *known = (heartbeat.broker_epoch, *known == (heartbeat.broker_epoch, true));
        if known.1 {
            self.started.insert(heartbeat.broker_epoch);
        }
        if heartbeat.want_shut_down {
            self.leaving.insert(heartbeat.broker_epoch);
        }
    }

    /// A broker sends proposals.
    pub fn proposed(&mut self, scene: &Scene<'_>) {
        self.proposed.insert(scene.node, scene.at.time);
    }

    /// L4: a leader that knows where to send its heartbeats has sent its proposals, too, unless earlier ones wait for their answer.
    pub(super) fn check_proposals(&self, scene: &mut Scene<'_>, model: &Model) {
        for (_, partition) in model.partitions.active().filter(|(_, of)| of.deleted.is_none()) {
            for replica in &partition.replicas {
                let (Some(proposal), node) = (
                    replica.leading.as_ref().and_then(|leading| leading.proposal),
                    replica.node,
                ) else {
                    continue;
                };
                let since = proposal.at.time;
                let is_heard = self.taken.get(&node).is_some_and(|(.., sent)| {
                    *sent > since
                        && scene.is_overdue(Deadline::timer(
                            node,
                            since,
                            scene.nodes.clocks.elapsed(node, since, *sent),
                        ))
                });
                let last = self.proposed.get(&node).copied().unwrap_or_default();
                let was_free = scene.nodes.clocks.elapsed(node, last, since)
                    > millis(model.config.controller_socket_timeout_ms) + slack::TIMER
                    || last == SimTime(0);
                if is_heard && was_free {
                    let leader = scene.nodes.named(node);
                    scene.violation(
                        Check::L4,
                        "a proposal for the ISR is not sent",
                        &partition.notes,
                        || format!("{leader} has wanted another ISR for {} since {since}", partition.label),
                    );
                }
            }
        }
    }

    /// A broker gets an answer.
    pub fn returned(&mut self, scene: &Scene<'_>, sent: SimTime, response: &Response) {
        if self.turned.get(&scene.node) <= Some(&sent)
            && let Response::BrokerHeartbeat(answer) = response
            && let Some((_, is_unfenced)) = self.known.get_mut(&scene.node)
        {
            *is_unfenced |= answer.error.is_ok() && !answer.is_fenced;
        }
    }

    /// Whether a broker has yet to hear that it is not fenced, or may have heard it only as it was ending.
    pub fn is_starting(&self, broker: NodeId) -> bool {
        self.known
            .get(&broker)
            .is_some_and(|(epoch, _)| !self.started.contains(epoch))
    }

    /// Whether a registration has asked to be let go.
    pub fn is_leaving(&self, epoch: BrokerEpoch) -> bool {
        self.leaving.contains(&epoch)
    }

    /// A node answers a request that was sent at that time.
    pub fn answered(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        link: Link,
        sent: SimTime,
        request: &Request,
        response: &Response,
    ) {
        let shape = match (request, response) {
            (Request::BrokerHeartbeat(asked), Response::BrokerHeartbeat(answer)) if answer.error.is_ok() => {
                if answer.is_fenced {
                    return;
                }
                // One that was held back may be answered together with its successor.
                let taken = self
                    .taken
                    .entry(asked.broker)
                    .or_insert((link.server, asked.broker_epoch, sent));
                if taken.2 > sent {
                    return;
                }
                *taken = (link.server, asked.broker_epoch, sent);
                let is_behind = asked.current_metadata_offset.0 <= asked.broker_epoch.0;
                let is_first = model
                    .brokers
                    .get(&asked.broker)
                    .is_some_and(|known| known.changed == scene.at);
                if !(is_behind && is_first) {
                    return;
                }
                "a broker was unfenced before it had replayed its own registration"
            }
            (Request::AlterPartition(asked), Response::AlterPartition(answer))
                if takes_stale(model, sent, asked, answer) =>
            {
                "a proposal for the ISR was accepted although it is based on a stale state"
            }
            _ => return,
        };
        let (broker, controller) = (scene.name(), scene.nodes.named(link.server));
        scene.finds(Check::WrongAnswer, shape, || {
            format!(
                "{controller} took the {:?} request that {broker} had sent at {sent}",
                request.api_key()
            )
        });
    }

    /// A broker that has handed leaderships over is let go only when all others have said that they know of that (KIP-631). The
    /// controller has led since `leads_since`, and answers a heartbeat that was sent at `sent`.
    pub fn check_leave(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        (controller, leads_since): (NodeId, SimTime),
        sent: SimTime,
        (asked, answer): (&BrokerHeartbeatRequest, &BrokerHeartbeatResponse),
    ) {
        if asked.want_shut_down && answer.error.is_ok() && !answer.should_shut_down {
            self.handing_over
                .entry(asked.broker_epoch)
                .or_insert((controller, sent));
        }
        let Some(&(first, since)) = self
            .handing_over
            .get(&asked.broker_epoch)
            .filter(|_| answer.should_shut_down)
        else {
            return;
        };
        let is_unaware = |(other, known): &(&NodeId, &Registration)| {
            !known.fenced
                && known.changed.time < since
                && !self.is_leaving(known.epoch)
                && self.spoke.get(other).is_some_and(|spoke| *spoke < since)
        };
        if first == controller
            && leads_since < since
            && scene.is_early(controller, since, millis(model.config.broker_session_timeout_ms))
            && let Some((other, _)) = model.brokers.iter().find(is_unaware)
        {
            let (broker, other) = (scene.name(), scene.nodes.named(*other));
            scene.finds(
                Check::L3,
                "a broker was allowed to shut down before the others knew the new leaders",
                || format!("{broker} handed its partitions over at {since}, and {other} has sent no heartbeat since"),
            );
        }
    }

    /// The controller has committed this, and is the first to say so. A broker has its session from its last heartbeat.
    pub fn broker_changed(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &BrokerChanged) {
        let Some((controller, epoch, sent)) = self.taken.remove(&fact.broker) else {
            return;
        };
        let has_time = scene.is_early(controller, sent, millis(model.config.broker_session_timeout_ms));
        if fact.fenced && controller == scene.node && has_time && !self.is_leaving(epoch) {
            let (controller, broker) = (scene.name(), scene.nodes.named(fact.broker));
            scene.finds(Check::L3, "a broker was fenced before its session had ended", || {
                format!("{controller} fenced {broker}, whose heartbeat of {sent} it had taken")
            });
        }
    }
}

/// A controller decides on the end of its log, and answers once that is committed: the next one may not have it otherwise. An
/// answer at the very moment of its request has waited for nothing.
pub(super) fn check_committed(
    scene: &mut Scene<'_>,
    quorum: &Quorum,
    server: NodeId,
    exchange: &Exchange,
    response: &Response,
) {
    let error = match response {
        Response::BrokerRegistration(answer) => answer.error,
        Response::BrokerHeartbeat(answer) => answer.error,
        Response::AlterPartition(answer) => answer.error,
        Response::AllocateProducerIds(answer) => answer.error,
        _ => return,
    };
    if error.is_ok() && exchange.turn == scene.at.time && quorum.nodes.get(&server).is_some_and(Voter::has_uncommitted)
    {
        let (broker, controller, api) = (scene.name(), scene.nodes.named(server), exchange.api());
        scene.finds(Check::WrongAnswer, "the controller answered before its decision was committed", || {
            format!("{controller} answered the {api:?} request of {broker} at once, with entries in its log that are not committed")
        });
    }
}

fn takes_stale(model: &Model, sent: SimTime, asked: &AlterPartitionRequest, answer: &AlterPartitionResponse) -> bool {
    let pairs = asked.partitions.iter().zip(&answer.partitions);
    let mut taken = pairs.filter(|(_, result)| answer.error.is_ok() && result.error.is_ok());
    taken.any(|(asked, result)| {
        let state = model
            .find(asked.partition)
            .and_then(|partition| partition.state.as_ref());
        state.is_some_and(|state| state.partition_epoch > asked.partition_epoch && state.since.time < sent)
            || result.leader_epoch != asked.leader_epoch
            || result.partition_epoch.0 > asked.partition_epoch.0 + 1
    })
}
