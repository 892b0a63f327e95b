//! The requests to brokers and dependencies that are nearest to a finding.

use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::protocol::ApiKey;
use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use reports::numbers::counted;
use reports::units::show_seconds;
use sim_events::describe::Names;
use sim_events::history::At;

use super::{Scope, keep_ends};
use crate::programs::{Call, Ending, Operation, RoutineErrors, Step, StepKind, Wording};

/// The number of calls shown from each end of the work on a record.
const AT_WORK: usize = 2;
/// How many kinds of failed or slow calls are shown.
const FAILURES: usize = 3;
/// How many of a stalled program's last calls are shown.
const LAST: usize = 3;
/// A call that takes this long is slow, and its end is a step of its own.
const SLOW: Duration = Duration::from_millis(500);

/// The selected calls, without duplicates.
#[derive(Default)]
struct Selection<'a>(BTreeMap<(At, NodeId, Operation), Selected<'a>>);

struct Selected<'a> {
    call: &'a Call,
    /// A description of the request's payload, appended to its name.
    content: String,
    /// A note about the later calls that are omitted.
    note: String,
}

impl<'a> Selection<'a> {
    fn add(&mut self, call: &'a Call) -> &mut Selected<'a> {
        self.0
            .entry((call.sent, call.client, call.operation))
            .or_insert(Selected {
                call,
                content: String::new(),
                note: String::new(),
            })
    }
}

pub(super) fn steps(scope: &Scope<'_>) -> Vec<Step> {
    let mut selection = Selection::default();
    add_commits(scope, &mut selection);
    add_outputs(scope, &mut selection);
    add_work(scope, &mut selection);
    add_failures(scope, &mut selection);
    if scope.subject.is_stall {
        add_last(scope, &mut selection);
    }
    let selected = selection.0.into_values();
    selected
        .flat_map(|selected| describe(scope.model.wording(), &selected))
        .collect()
}

/// Selects, for each record, the first attempt to commit past it and the first successful one, each with the end of its
/// transaction.
fn add_commits<'a>(scope: &Scope<'a>, selection: &mut Selection<'a>) {
    let handling = scope.model.handling;
    for &(partition, offset) in &scope.subject.records {
        let mut passing = handling.commits(partition).filter(|(committed, call)| {
            *committed > offset && scope.includes(call.client) && call.sent <= scope.subject.period.end
        });
        let ends_work = |call: &Call| scope.work.iter().any(|(_, span)| span.end == call.sent);
        let mut shown = Vec::from_iter(passing.clone().filter(|(_, call)| ends_work(call)));
        shown.extend(passing.clone().next());
        shown.extend(passing.find(|(_, call)| !call.has_failed()));
        for (committed, call) in shown {
            selection.add(call).content = format!(
                " (offset {committed} of {})",
                scope.model.wording().partition(partition)
            );
            if call.is_producer_call() {
                let mut later = handling.calls.between(call.sent.time, scope.horizon()).iter();
                let is_end =
                    |next: &&Call| next.client == call.client && next.operation == Operation::Kafka(ApiKey::EndTxn);
                if let Some(end) = later.find(is_end) {
                    selection.add(end);
                }
            }
        }
    }
}

fn add_outputs<'a>(scope: &Scope<'a>, selection: &mut Selection<'a>) {
    let mut sends = Vec::from_iter(scope.subject.outputs.iter().filter_map(|uid| scope.model.sent(*uid)));
    keep_ends(&mut sends, AT_WORK);
    for send in sends {
        let mut calls = scope
            .model
            .handling
            .calls
            .between(send.invoked.time, send.invoked.time)
            .iter();
        if let Some(call) = calls.find(|call| call.sent == send.invoked && call.is_producer_call()) {
            selection.add(call).content = " (with the output)".to_owned();
        }
    }
}

/// Selects the successful calls to dependencies during the work on the records. If there are none and a record was
/// lost, selects the next call.
fn add_work<'a>(scope: &Scope<'a>, selection: &mut Selection<'a>) {
    let calls = &scope.model.handling.calls;
    let mut work = scope.work.clone();
    keep_ends(&mut work, 1);
    for (node, span) in work {
        let is_from_node = |call: &&Call| call.client == node && call.is_to_dependency();
        let mut made = Vec::from_iter(
            calls
                .between(span.start.time, span.end.time)
                .iter()
                .filter(is_from_node),
        );
        if made.is_empty() && scope.subject.is_loss {
            made.extend(calls.between(span.end.time, scope.horizon()).iter().find(is_from_node));
        }
        made.retain(|call| !call.has_failed());
        let omitted = keep_ends(&mut made, AT_WORK);
        for call in &made {
            selection.add(call);
        }
        if omitted > 0 {
            selection.add(made[AT_WORK - 1]).note = format!(" (then {})", counted(omitted as u64, "more call"));
        }
    }
}

/// Selects the first failed or slow call of each kind, and the attempt that followed the last such call.
fn add_failures<'a>(scope: &Scope<'a>, selection: &mut Selection<'a>) {
    let calls = &scope.model.handling.calls;
    let horizon = scope.horizon();
    let since = scope.onset().max(scope.period.start);
    // Skip the requests that Kafka clients retry by themselves. Their failures show in the steps for assignments and
    // for a stall's last calls.
    let is_work = |call: &Call| match call.operation {
        Operation::Kafka(api) => {
            matches!(
                api,
                ApiKey::Produce
                    | ApiKey::OffsetCommit
                    | ApiKey::TxnOffsetCommit
                    | ApiKey::EndTxn
                    | ApiKey::ShareFetch
                    | ApiKey::ShareAcknowledge
            )
        }
        Operation::Exchange(_) | Operation::Connect => true,
    };
    let mut failures = Vec::from_iter(calls.all().iter().filter(|call| {
        let overlaps = call.sent.time <= horizon && call.ended.time >= since;
        overlaps && (call.has_failed() || call.duration() >= SLOW) && is_work(call) && scope.includes(call.client)
    }));
    let routine = RoutineErrors::before(scope.model.handling, scope.period.end);
    failures.retain(|call| !routine.includes(call));
    let is_at_work = |call: &&Call| scope.is_at_work(call.client, call.sent.time);
    if failures.iter().any(is_at_work) {
        failures.retain(is_at_work);
    }
    let mut kinds: SortedMap<_, Vec<&Call>> = SortedMap::new();
    for call in failures {
        let server = call.is_to_dependency().then_some(call.server);
        kinds
            .entry((call.client, server, call.operation, call.ending))
            .or_default()
            .push(call);
    }
    let mut kinds = Vec::from_iter(kinds.into_values());
    kinds.sort_by_key(|alike| (!alike[0].has_failed(), alike[0].sent));
    for alike in kinds.iter().take(FAILURES) {
        let first = selection.add(alike[0]);
        let last = alike[alike.len() - 1];
        if alike.len() > 1 {
            first.note = format!(" ({} until {})", counted(alike.len() as u64, "time"), last.ended.time);
        }
        let is_recovery = |next: &&Call| last.has_failed() && !next.has_failed() && next.sent.time <= horizon;
        if let Some(next) = calls.next_like(last).filter(is_recovery) {
            selection.add(next);
        }
    }
}

/// Selects the program's most recent calls, one of each kind.
fn add_last<'a>(scope: &Scope<'a>, selection: &mut Selection<'a>) {
    let calls = scope.model.handling.calls.all().iter().rev();
    let onset = scope.onset();
    let mut last: Vec<&Call> = Vec::new();
    for call in calls.filter(|call| call.sent.time < scope.period.end && scope.includes(call.client)) {
        if last.len() == LAST || !last.is_empty() && call.sent.time < onset {
            break;
        }
        if !last.iter().any(|later| later.is_like(call)) {
            last.push(call);
            selection.add(call);
        }
    }
}

fn describe(wording: Wording<'_>, Selected { call, content, note }: &Selected<'_>) -> Vec<Step> {
    let client = wording.node(call.client);
    let operation = wording.operation(call);
    let sent = format!("{client} sent {operation}{content} to {}", wording.node(call.server));
    let outcome = wording.outcome(call);
    let kind = |success| if call.has_failed() { StepKind::Failure } else { success };
    if call.duration() < SLOW {
        let label = match call.ending {
            Ending::Refused => "refused".to_owned(),
            _ => operation,
        };
        let step = Step::new(
            call.sent,
            kind(StepKind::Request),
            Some(call.client),
            format!("{sent}: {outcome}{note}"),
        );
        return vec![step.to(call.server, label)];
    }
    let waited = match call.ending {
        Ending::Abandoned | Ending::Broken => String::new(),
        _ => format!(" after {}", show_seconds(call.duration())),
    };
    let ended = format!("{operation} of {client}: {outcome}{waited}{note}");
    vec![
        Step::new(call.sent, StepKind::Request, Some(call.client), sent).to(call.server, operation),
        Step::new(call.ended, kind(StepKind::Response), Some(call.server), ended).to(call.client, wording.result(call)),
    ]
}
