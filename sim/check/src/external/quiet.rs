//! Tracks how long a program has had no reason to wait or to fail.
//!
//! A fault can have effects minutes after it ends, through a timeout. Instead of excusing a program for the longest
//! timeout after every fault, this module looks for signs that the fault still has an effect: an unanswered request, an
//! error, a rebalance or an open transaction.

use core::time::Duration;

use broker_core::protocol::{ApiKey, ErrorCode, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset};
use sim_events::history::SimTime;

use super::stalls::LONGEST_TIMEOUT;
use crate::model::external::routine::RoutineErrors;
use crate::model::external::{Call, Ending, Operation, first_error};
use crate::model::{Context, Model};

/// A request or transaction that is open for longer than this is holding up its client. kafka-go's fetches wait 10 s by
/// design.
const SLOW: Duration = Duration::from_secs(12);
/// A request does not count as failed if its client exited within this time of sending it.
const ROUND_TRIP: Duration = Duration::from_millis(50);
const STALE_METADATA: [ErrorCode; 4] = [
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::FencedLeaderEpoch,
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::UnknownTopicId,
];

#[derive(Default)]
pub(super) struct Quiet {
    programs: SortedMap<NodeId, Problems>,
    last_tick: SimTime,
}

#[derive(Clone, Copy, Default)]
struct Problems {
    /// The start and end of the last period in which faults affected the program or its peers.
    fault: Option<(SimTime, SimTime)>,
    /// When the program last got an error from a broker, or was kept waiting.
    delay: SimTime,
    /// When the program last received metadata without an error.
    refreshed: SimTime,
    /// When a response last showed the program's metadata to be wrong or incomplete.
    stale_metadata: SimTime,
}

impl Quiet {
    pub fn on_response(&mut self, ctx: &Context<'_>, response: &Response) {
        let problems = self.programs.entry(ctx.node).or_default();
        let error = first_error(response);
        if error.is_some() {
            problems.delay = ctx.at.time;
        }
        match (response, error) {
            (Response::Metadata(_), None) => problems.refreshed = ctx.at.time,
            (Response::Metadata(_), _) => problems.stale_metadata = ctx.at.time,
            (_, Some(error)) if STALE_METADATA.contains(&error) => problems.stale_metadata = ctx.at.time,
            _ => {}
        }
    }

    pub fn tick(&mut self, ctx: &Context<'_>, model: &Model) {
        let now = ctx.at.time;
        let previous = core::mem::replace(&mut self.last_tick, now);
        for &node in &ctx.nodes.disturbances.clients {
            if !model.contract.is_service(node) {
                continue;
            }
            let problems = self.programs.entry(node).or_default();
            let was_down = |peer: NodeId| {
                let mut incidents = model.external.handling.incidents.iter();
                incidents.any(|incident| {
                    let (last_change, _) = incident.ended.as_ref().unwrap_or(&incident.began);
                    incident.node == peer && last_change.time >= previous
                })
            };
            if ctx.is_program_excused(model, node, previous) || model.peers_of(node).into_iter().any(was_down) {
                let ongoing = problems.fault.filter(|(_, end)| *end == previous);
                problems.fault = Some((ongoing.map_or(previous, |(began, _)| began), now));
            }
            if is_kept_waiting(ctx, model, node) {
                problems.delay = now;
            }
        }
    }

    /// When the last fault that concerns a program began and ended, to within a tick.
    pub fn last_fault(&self, node: NodeId) -> Option<(SimTime, SimTime)> {
        self.programs.get(&node)?.fault
    }

    /// How long nothing has gone wrong for the current process of `node`.
    pub fn length(&self, ctx: &Context<'_>, model: &Model, node: NodeId) -> Duration {
        if ctx.is_program_excused(model, node, self.last_tick) {
            return Duration::ZERO;
        }
        let problems = self.programs.get(&node).copied().unwrap_or_default();
        let mut assignments = model.external.handling.assignments.iter();
        let assigned = assignments.rfind(|change| change.node == node && change.is_gain);
        let ends = [
            Some(ctx.nodes.started_at(node).time),
            problems.fault.map(|(_, end)| end),
            assigned.map(|change| change.at.time),
            bad_calls(ctx, model, node).map(|call| end_of(call, ctx)).max(),
        ];
        let since = ends.into_iter().flatten().fold(problems.delay, SimTime::max);
        ctx.at.time.since(since)
    }

    /// Whether a program may still be reacting to an old error. It may be backing off, waiting for its next metadata
    /// refresh, or checking for failed sends only before it commits.
    pub fn has_open_error(&self, ctx: &Context<'_>, model: &Model, node: NodeId) -> bool {
        let horizon = ctx.ago(LONGEST_TIMEOUT);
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
        let writes = bad_calls(ctx, model, node).filter(|call| call.is_producer_call() || call.is_to_dependency());
        let last_failure = writes.max_by_key(|call| call.ended);
        let problems = self.programs.get(&node).copied().unwrap_or_default();
        let exits = model.brokers.keys().map(|broker| ctx.nodes.ended_at(*broker).time);
        let outdated = exits.fold(problems.stale_metadata, SimTime::max);
        outdated > problems.refreshed.max(horizon)
            || last_failure.is_some_and(|call| call.ended.time > horizon && !is_overcome(call))
    }
}

fn end_of(call: &Call, ctx: &Context<'_>) -> SimTime {
    if call.ending == Ending::Open {
        ctx.at.time
    } else {
        call.ended.time
    }
}

/// The calls of the current process that failed or were slow, except for calls that routinely fail without any fault.
fn bad_calls<'a>(ctx: &'a Context<'_>, model: &'a Model, node: NodeId) -> impl Iterator<Item = &'a Call> {
    let routine = RoutineErrors::before(&model.external.handling, ctx.at.time);
    let calls = model.external.handling.calls.since(ctx.nodes.started_at(node).time);
    calls.iter().filter(move |call| {
        let waited = end_of(call, ctx).since(call.sent.time);
        let is_cut_short = matches!(call.ending, Ending::Open | Ending::Abandoned) && waited < ROUND_TRIP;
        call.client == node && (waited > SLOW || call.has_failed() && !is_cut_short && !routine.includes(call))
    })
}

fn is_kept_waiting(ctx: &Context<'_>, model: &Model, node: NodeId) -> bool {
    let external = &model.external;
    let long_ago = ctx.ago(SLOW);
    let read = external.reads.cursors.keys().filter(|(reader, _)| *reader == node);
    let mut logs = read.filter_map(|(_, partition)| Some(&model.find(*partition)?.committed_log));
    let mut throttling = ctx.nodes.disturbances.throttling(ctx.at.time);
    let mut requests = external.open_requests(node);
    requests.any(|sent| sent.time < long_ago && sent >= ctx.nodes.started_at(node))
        || logs.any(|log| log.stable_end(Offset::ZERO) < log.end_at(long_ago))
        || throttling.any(|(throttled, until)| throttled == node && until >= long_ago)
}
