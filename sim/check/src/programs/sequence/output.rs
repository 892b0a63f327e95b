//! The lines of the programs' output that most likely bear on a finding.
//!
//! Lines that differ only in their numbers count as one. The text of a line only affects whether it is shown, never the
//! verdict.

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::NodeId;
use reports::numbers::counted;
use sim_events::history::{At, Printed};

use super::Scope;
use crate::programs::{Step, StepKind};
use crate::readers::log_line::{excerpt, is_error, is_from_kafka_client, is_stack_frame, log_message, names, pattern};

const LINES: usize = 5;
/// The maximum number of lines shown that rank [`Interest::Incidental`] or lower.
const ORDINARY_LINES: usize = 2;

/// Why a line is worth showing, the weakest reason first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Interest {
    /// The line was printed during the work on the record.
    Routine,
    /// An error from a Kafka client, a dependency or a program that is shutting down.
    Incidental,
    /// The program had printed no similar line before.
    New,
    NamesRecord,
    NewError,
    ErrorAboutRecord,
}

struct Candidate<'a> {
    node: NodeId,
    line: &'a Printed,
    interest: Interest,
    similar: u64,
}

pub(super) fn steps(scope: &Scope<'_>, output: &[Printed]) -> Vec<Step> {
    let wording = scope.model.wording();
    if let ([node], lines @ [_, ..]) = (&scope.subject.nodes[..], &scope.subject.last_lines[..]) {
        let step = |line: &String| {
            Step::new(
                scope.subject.period.end,
                StepKind::Output,
                Some(*node),
                wording.printed(*node, &log_message(line)),
            )
        };
        return lines.iter().map(step).collect();
    }
    let mut candidates = candidates(scope, output);
    if scope.subject.is_stall {
        // For a stall, the most recent lines matter most.
        candidates.reverse();
    }
    let mut ranked = Vec::from_iter(0..candidates.len());
    ranked.sort_by_key(|index| {
        let Candidate {
            node, line, interest, ..
        } = candidates[*index];
        Reverse((interest, scope.is_at_work(node, line.time)))
    });
    let notable = candidates
        .iter()
        .filter(|candidate| candidate.interest > Interest::Incidental)
        .count();
    ranked.truncate(LINES.min(notable + ORDINARY_LINES));
    ranked.sort_unstable();
    if scope.subject.is_stall {
        ranked.reverse();
    }
    let step = |index: usize| {
        let Candidate {
            node, line, similar, ..
        } = candidates[index];
        let mut text = wording.printed(node, &excerpt(&line.text));
        if similar > 0 {
            text += &format!(" (and {})", counted(similar, "similar line"));
        }
        Step::new(
            At {
                step: 0,
                time: line.time,
            },
            StepKind::Output,
            Some(node),
            text,
        )
    };
    ranked.into_iter().map(step).collect()
}

/// The most interesting line of each pattern, in the order in which the patterns appeared.
fn candidates<'a>(scope: &Scope<'_>, output: &'a [Printed]) -> Vec<Candidate<'a>> {
    let nodes = SortedMap::from_iter(
        scope
            .model
            .contract
            .names
            .iter()
            .map(|(node, name)| (name.as_str(), *node)),
    );
    let calls = scope.model.handling.calls.all().iter();
    let mut dependencies = SortedSet::new();
    dependencies.extend(calls.filter(|call| scope.includes(call.client)).map(|call| call.server));
    let horizon = scope.horizon();
    let onset = scope.onset();
    // Client errors from before a stalled program's last successful call are irrelevant: it recovered from them.
    let mut calls = scope.model.handling.calls.between(onset, horizon).iter();
    let last_success = calls.rfind(|call| scope.subject.is_stall && scope.includes(call.client) && !call.has_failed());
    let recovered = last_success.map_or(onset, |call| call.sent.time);
    let mut familiar = BTreeSet::new();
    let mut indices = BTreeMap::new();
    let mut candidates: Vec<Candidate<'_>> = Vec::new();
    for line in output.iter().filter(|line| !is_stack_frame(&line.text)) {
        let Some(&node) = nodes.get(&*line.program) else {
            continue;
        };
        let is_subject = scope.subject.nodes.contains(&node) || scope.includes(node) && !dependencies.contains(&node);
        if !is_subject && !dependencies.contains(&node) {
            continue;
        }
        let key = (node, pattern(&line.text));
        if line.time < onset {
            familiar.insert(key);
            continue;
        }
        let is_error = is_error(&line.text);
        let is_library = is_from_kafka_client(&line.text);
        let names_record = !is_library && scope.subject.ids.iter().any(|id| names(&line.text, id));
        let is_new = !familiar.contains(&key);
        let interest = if names_record && is_error && is_subject {
            Interest::ErrorAboutRecord
        } else if line.time > horizon {
            // Keep a stall's late errors: buffered lines and exceptions of unawaited tasks appear only at exit.
            if !(scope.subject.is_stall && is_subject && is_error && is_new) || is_library {
                continue;
            }
            Interest::Incidental
        } else if is_library || !is_subject {
            if !is_error || !is_new || line.time < recovered {
                continue;
            }
            Interest::Incidental
        } else if is_new && is_error {
            Interest::NewError
        } else if names_record {
            Interest::NamesRecord
        } else if is_new {
            Interest::New
        } else if scope.is_at_work(node, line.time) {
            Interest::Routine
        } else {
            continue;
        };
        let candidate = Candidate {
            node,
            line,
            interest,
            similar: 0,
        };
        let index = *indices.entry(key).or_insert(candidates.len());
        match candidates.get_mut(index) {
            None => candidates.push(candidate),
            Some(known) if known.interest < interest => {
                *known = Candidate {
                    similar: known.similar + 1,
                    ..candidate
                }
            }
            Some(known) => known.similar += 1,
        }
    }
    candidates
}
