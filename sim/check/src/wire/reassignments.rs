//! wrong-answer: responses about reassignments agree with the committed metadata (KIP-455). The other rules take a
//! reassignment's target from that metadata, so only this rule compares it with what the administrator requested.

use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::sorted::SortedSet;
use broker_core::types::{NodeId, TopicPartition};
use sim_events::history::SimTime;

use crate::model::versions::Versions;
use crate::model::wire::Exchange;
use crate::model::{Context, Model, StateChange};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// How many partitions one request may change (`QuorumController.MAX_RECORDS_PER_USER_OP`).
const MAX_PARTITIONS: usize = 10_000;
const REJECTED: &str = "a valid reassignment was rejected";

#[derive(Default)]
pub(crate) struct ReassignmentResponses(Versions<TopicPartition, Assignment>);

struct Assignment {
    replicas: Vec<NodeId>,
    /// The replicas that are not being removed.
    target: Vec<NodeId>,
    is_moving: bool,
}

impl Rule for ReassignmentResponses {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn partition_changed(&mut self, ctx: &mut Context<'_>, _: &Model, change: &StateChange<'_>) {
        let StateChange {
            partition,
            event,
            state,
            ..
        } = *change;
        let stays = |broker: &NodeId| {
            partition
                .slot_of(*broker)
                .is_some_and(|slot| !state.removing.contains(slot))
        };
        let assignment = Assignment {
            replicas: event.replicas.clone(),
            target: event.replicas.iter().copied().filter(stays).collect(),
            is_moving: state.is_reassigning(),
        };
        self.0.add(partition.id, event.offset, ctx.at.time, assignment);
    }

    fn control_response_sent(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        let mut report = |id, category| {
            violation!(ctx, exchange, Check::WrongResponse => category, "for {}, {category}", model.label(id));
        };
        match (exchange.request(), response) {
            (Some(Request::AlterPartitionReassignments(request)), Response::AlterPartitionReassignments(response)) => {
                for ((id, target), (_, error)) in request.partitions.iter().zip(&response.partitions) {
                    let is_unfounded = match error {
                        ErrorCode::InvalidReplicationFactor => request.allow_replication_factor_change,
                        ErrorCode::PolicyViolation => request.partitions.len() <= MAX_PARTITIONS,
                        _ => false,
                    };
                    let flaw = self.flaw(model, *id, target.as_deref(), *error, exchange.sent);
                    if let Some(category) = flaw.or(is_unfounded.then_some(REJECTED)) {
                        report(*id, category);
                    }
                }
            }
            (Some(Request::ListPartitionReassignments(request)), Response::ListPartitionReassignments(response))
                if response.error.is_ok() =>
            {
                let listed: SortedSet<_> = response.partitions.iter().map(|moving| moving.partition).collect();
                let all = || model.partitions.iter().map(|partition| partition.id).collect();
                for id in request.partitions.clone().unwrap_or_else(all) {
                    if !model.is_deleted(id) && !self.was_moving(id, exchange.sent, listed.contains(&id)) {
                        report(id, "the list of reassignments differs from the metadata");
                    }
                }
            }
            _ => {}
        }
    }
}

impl ReassignmentResponses {
    /// Whether the partition's reassignment status equalled `is_moving` at some moment since `since`.
    fn was_moving(&self, id: TopicPartition, since: SimTime, is_moving: bool) -> bool {
        let mut versions = self.0.since(&id, since);
        versions.any(|state| state.is_some_and(|state| state.is_moving) == is_moving)
    }

    /// Describes what is wrong with the response to a reassignment, if anything. A `target` of `None` means a
    /// cancellation.
    fn flaw(
        &self,
        model: &Model,
        id: TopicPartition,
        target: Option<&[NodeId]>,
        error: ErrorCode,
        sent: SimTime,
    ) -> Option<&'static str> {
        match (target, error) {
            (Some(target), ErrorCode::None) => {
                // If a new target drops no replica of a reassignment in progress, Kafka keeps that reassignment's list
                // of removals.
                let is_started = |state: &Assignment| {
                    state.target == target || state.is_moving && state.replicas.iter().all(|old| target.contains(old))
                };
                let mut versions = self.0.since(&id, sent).flatten();
                (!versions.any(is_started)).then_some("a reassignment was reported as started but has another target")
            }
            (Some(target), ErrorCode::InvalidReplicaAssignment) => {
                let is_known = |id: &&NodeId| model.brokers.get(id).is_some_and(|broker| broker.since.time < sent);
                let known: SortedSet<_> = target.iter().filter(is_known).collect();
                (!target.is_empty() && known.len() == target.len()).then_some(REJECTED)
            }
            (None, ErrorCode::None | ErrorCode::NoReassignmentInProgress) if !self.was_moving(id, sent, false) => {
                Some("a reassignment goes on after its cancellation")
            }
            _ => None,
        }
    }
}
