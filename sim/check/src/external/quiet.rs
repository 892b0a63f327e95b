//! Since when a program has had no reason to wait or to fail.
//!
//! A fault can act minutes after its end, through a timeout. Instead of allowing the longest timeout after every fault,
//! this looks for its traces: an unanswered request, an error, a rebalance or an open transaction.

use core::time::Duration;

use broker_core::protocol::{ApiKey, ErrorCode, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset};
use sim_events::history::SimTime;

use super::stalls::LONGEST_TIMEOUT;
use crate::model::external::routine::Routine;
use crate::model::external::{Call, Ending, Operation, first_error};
use crate::model::{Model, Scene};

/// A request or a transaction that is open for longer holds its client up. kafka-go's fetches wait 10 s by design.
const SLOW: Duration = Duration::from_secs(12);
/// A request has not failed just because its client ended within this time.
const ROUND_TRIP: Duration = Duration::from_millis(50);
const STALE_METADATA: [ErrorCode; 4] = [
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::FencedLeaderEpoch,
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::UnknownTopicId,
];

#[derive(Default)]
pub(super) struct Quiet {
    programs: SortedMap<NodeId, Troubles>,
    last_tick: SimTime,
}

#[derive(Clone, Copy, Default)]
struct Troubles {
    /// The beginning and the end of the last time in which faults affected it or its peers.
    fault: Option<(SimTime, SimTime)>,
    /// When it last got an error from a broker, or was kept waiting.
    delay: SimTime,
    /// When it last got metadata without an error.
    refreshed: SimTime,
    /// When a response last showed its metadata to be wrong or incomplete.
    misled: SimTime,
}

impl Quiet {
    pub fn answered(&mut self, scene: &Scene<'_>, response: &Response) {
        let troubles = self.programs.entry(scene.node).or_default();
        let error = first_error(response);
        if error.is_some() {
            troubles.delay = scene.at.time;
        }
        match (response, error) {
            (Response::Metadata(_), None) => troubles.refreshed = scene.at.time,
            (Response::Metadata(_), _) => troubles.misled = scene.at.time,
            (_, Some(error)) if STALE_METADATA.contains(&error) => troubles.misled = scene.at.time,
            _ => {}
        }
    }

    pub fn tick(&mut self, scene: &Scene<'_>, model: &Model) {
        let now = scene.at.time;
        let previous = core::mem::replace(&mut self.last_tick, now);
        for &node in &scene.nodes.disturbances.clients {
            if !model.contract.is_service(node) {
                continue;
            }
            let troubles = self.programs.entry(node).or_default();
            let was_down = |peer: NodeId| {
                let mut incidents = model.external.handling.incidents.iter();
                incidents.any(|incident| {
                    let (last_change, _) = incident.ended.as_ref().unwrap_or(&incident.began);
                    incident.node == peer && last_change.time >= previous
                })
            };
            if scene.is_program_excused(model, node, previous) || model.peers_of(node).into_iter().any(was_down) {
                let ongoing = troubles.fault.filter(|(_, end)| *end == previous);
                troubles.fault = Some((ongoing.map_or(previous, |(began, _)| began), now));
            }
            if is_kept_waiting(scene, model, node) {
                troubles.delay = now;
            }
        }
    }

    /// When the last fault that concerns a program began and ended, to within a tick.
    pub fn last_fault(&self, node: NodeId) -> Option<(SimTime, SimTime)> {
        self.programs.get(&node)?.fault
    }

    /// For how long nothing has gone wrong for the current process of `node`.
    pub fn length(&self, scene: &Scene<'_>, model: &Model, node: NodeId) -> Duration {
        if scene.is_program_excused(model, node, self.last_tick) {
            return Duration::ZERO;
        }
        let troubles = self.programs.get(&node).copied().unwrap_or_default();
        let mut assignments = model.external.handling.assignments.iter();
        let assigned = assignments.rfind(|change| change.node == node && change.is_gain);
        let ends = [
            Some(scene.nodes.started_at(node).time),
            troubles.fault.map(|(_, end)| end),
            assigned.map(|change| change.at.time),
            bad_calls(scene, model, node).map(|call| end_of(call, scene)).max(),
        ];
        let since = ends.into_iter().flatten().fold(troubles.delay, SimTime::max);
        scene.at.time.since(since)
    }

    /// Whether a program may still be acting on an old error. It may be backing off or waiting for its next metadata
    /// refresh, or it may look at its failed sends only before it commits.
    pub fn has_open_error(&self, scene: &Scene<'_>, model: &Model, node: NodeId) -> bool {
        let horizon = scene.ago(LONGEST_TIMEOUT);
        let commits = model.external.claims.of(node).any(|claim| claim.is_committing(model));
        let is_overcome = |failed: &Call| {
            let later = model.external.handling.calls.since(failed.ended.time).iter();
            let mut successes = later.filter(|call| call.client == node && !call.has_failed());
            if commits {
                successes.any(|call| matches!(call.operation, Operation::Kafka(ApiKey::OffsetCommit | ApiKey::EndTxn)))
            } else {
                successes.any(|call| call.is_like(failed) || call.server == failed.server)
            }
        };
        let writes = bad_calls(scene, model, node).filter(|call| call.is_of_producer() || call.is_to_dependency());
        let last_failure = writes.max_by_key(|call| call.ended);
        let troubles = self.programs.get(&node).copied().unwrap_or_default();
        let exits = model.brokers.keys().map(|broker| scene.nodes.ended_at(*broker).time);
        let outdated = exits.fold(troubles.misled, SimTime::max);
        outdated > troubles.refreshed.max(horizon)
            || last_failure.is_some_and(|call| call.ended.time > horizon && !is_overcome(call))
    }
}

fn end_of(call: &Call, scene: &Scene<'_>) -> SimTime {
    if call.ending == Ending::Open {
        scene.at.time
    } else {
        call.ended.time
    }
}

/// The calls of the current process that failed or were slow, other than those that also fail when all is well.
fn bad_calls<'a>(scene: &'a Scene<'_>, model: &'a Model, node: NodeId) -> impl Iterator<Item = &'a Call> {
    let routine = Routine::before(&model.external.handling, scene.at.time);
    let calls = model.external.handling.calls.since(scene.nodes.started_at(node).time);
    calls.iter().filter(move |call| {
        let waited = end_of(call, scene).since(call.sent.time);
        let is_cut_short = matches!(call.ending, Ending::Open | Ending::Abandoned) && waited < ROUND_TRIP;
        call.client == node && (waited > SLOW || call.has_failed() && !is_cut_short && !routine.includes(call))
    })
}

fn is_kept_waiting(scene: &Scene<'_>, model: &Model, node: NodeId) -> bool {
    let external = &model.external;
    let long_ago = scene.ago(SLOW);
    let read = external.reads.cursors.keys().filter(|(reader, _)| *reader == node);
    let mut logs = read.filter_map(|(_, partition)| Some(&model.find(*partition)?.ledger));
    let mut throttling = scene.nodes.disturbances.throttling(scene.at.time);
    let mut requests = external.open_requests(node);
    requests.any(|sent| sent.time < long_ago && sent >= scene.nodes.started_at(node))
        || logs.any(|log| log.stable_end(Offset::ZERO) < log.end_at(long_ago))
        || throttling.any(|(throttled, until)| throttled == node && until >= long_ago)
}
