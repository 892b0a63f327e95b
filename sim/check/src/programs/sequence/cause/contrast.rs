//! Compares the failing record's path with the paths of records that succeeded, and describes the difference.

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use reports::numbers::counted;
use sim_events::describe::Names;

use super::Case;
use super::path::{Event, Kind};
use crate::programs::Wording;
use crate::readers::log_line::{excerpt, is_error, names};

/// How many calls in a row are named.
const CALLS: usize = 4;
/// How many kinds of failed, slow or concurrent calls are named.
const ODD_CALLS: usize = 2;

/// A summary of the paths of records that succeeded.
#[derive(Default)]
pub(super) struct SuccessfulPaths {
    paths: usize,
    /// How many paths have each kind, in the order in which the kinds first occurred.
    kinds: Vec<(Kind, usize)>,
}

impl SuccessfulPaths {
    pub fn add(&mut self, path: &[Event]) {
        self.paths += 1;
        let mut seen = BTreeSet::new();
        for event in path.iter().filter(|event| seen.insert(event.kind)) {
            match self.kinds.iter_mut().find(|(kind, _)| *kind == event.kind) {
                Some((_, count)) => *count += 1,
                None => self.kinds.push((event.kind, 1)),
            }
        }
    }

    fn count(&self, target: Kind) -> usize {
        let found = self.kinds.iter().find(|(kind, _)| *kind == target);
        found.map_or(0, |(_, count)| *count)
    }

    /// Removes the events that are neither normal steps nor differences, and all log lines but the most informative.
    pub fn reduce(&self, case: &Case<'_>, familiar: &BTreeSet<usize>, path: &mut Vec<Event>) {
        let subject = case.scope.subject;
        path.retain(|event| match event.kind {
            Kind::Line(pattern) if familiar.contains(&pattern) => false,
            Kind::Backlog | Kind::Redelivery | Kind::FailedOutput | Kind::Exit | Kind::ThreadStall => true,
            kind => kind.is_step() || !self.is_common(kind),
        });
        let is_line = |event: &Event| matches!(event.kind, Kind::Line(_));
        let mut repeats: BTreeMap<Kind, usize> = BTreeMap::new();
        for event in path.iter() {
            *repeats.entry(event.kind).or_default() += 1;
        }
        let lines = path.iter().enumerate().filter(|(_, event)| is_line(event));
        let best = lines.min_by_key(|(_, line)| {
            let is_error = is_error(&line.text);
            let names_record = subject.ids.iter().any(|id| names(&line.text, id));
            let persists = subject.is_stall && is_error && repeats[&line.kind] > 2;
            let is_exception = line.text.contains("Error: ") || line.text.contains("Exception: ");
            Reverse((is_error, names_record, persists, is_exception))
        });
        let best = best.map(|(index, _)| index);
        let mut indices = 0..;
        path.retain(|event| indices.next() == best || !is_line(event));
        for event in path {
            if is_line(event) {
                event.text = format!("printed `{}`", excerpt(&event.text));
            }
            let count = repeats[&event.kind];
            if subject.is_stall && count > 2 && matches!(event.kind, Kind::Line(_) | Kind::FailedCall(..)) {
                event.text += &format!(" ({} like it followed)", count - 1);
            }
        }
    }

    fn is_common(&self, kind: Kind) -> bool {
        2 * self.count(kind) > self.paths
    }

    /// Describes the first step that nearly all successful paths have, but the last attempt in `path` lacks.
    pub fn missing_step(&self, case: &Case<'_>, path: &[Event]) -> Option<String> {
        let last_attempt = path.rsplit(|event| event.kind == Kind::Redelivery).next()?;
        let knows_outputs = case.records.is_some_and(|records| records.inputs.len() <= 1);
        let lacks = |kind| last_attempt.iter().all(|event| event.kind != kind);
        let mut missing = self.kinds.iter().filter(|(kind, count)| {
            let is_effect = matches!(kind, Kind::Call(..)) || *kind == Kind::Output && knows_outputs;
            is_effect && 5 * count >= 4 * self.paths && lacks(*kind)
        });
        let (kind, count) = missing.next()?;
        Some(format!(
            "{} had {}",
            self.share(*count),
            noun(case.model.wording(), *kind)?
        ))
    }

    /// Describes the first event in `path` that most successful paths lack.
    pub fn extra_event(&self, wording: Wording<'_>, path: &[Event]) -> Option<String> {
        let kinds = path.iter().map(|event| event.kind);
        let mut rare = Vec::from_iter(kinds.filter(|kind| self.paths > 0 && !kind.is_step() && !self.is_common(*kind)));
        rare.sort_by_key(|kind| matches!(kind, Kind::Line(_)));
        rare.into_iter().find_map(|kind| {
            Some(format!(
                "{} had no {}",
                self.share(self.paths - self.count(kind)),
                noun(wording, kind)?
            ))
        })
    }

    fn share(&self, count: usize) -> String {
        format!(
            "{count} of {} that succeeded",
            counted(self.paths as u64, "sampled record")
        )
    }
}

/// A noun phrase for `kind`. Normal steps include an article. Other events have none, because they follow the word
/// "no".
fn noun(wording: Wording<'_>, kind: Kind) -> Option<String> {
    let call = |operation| wording.name_of(operation).trim_start_matches("a ").to_owned();
    Some(match kind {
        Kind::Call(server, operation) => format!("a successful {} to {}", call(operation), wording.node(server)),
        Kind::Output => "an acknowledged output".to_owned(),
        Kind::FailedCall(_, operation) => format!("failed {}", call(operation)),
        Kind::SlowCall(_, operation) => format!("slow {}", call(operation)),
        Kind::ConcurrentCall(..) => "concurrent calls".to_owned(),
        Kind::Redelivery => "second delivery".to_owned(),
        Kind::Backlog => "backlog".to_owned(),
        Kind::ThreadStall => "stalled thread".to_owned(),
        Kind::Line(_) => "such line".to_owned(),
        Kind::FailedOutput => "failed send".to_owned(),
        Kind::Pause => "pause".to_owned(),
        Kind::Exit => "crash or restart".to_owned(),
        Kind::Revocation => "rebalance".to_owned(),
        Kind::Delivery | Kind::Resumption | Kind::Overtaken | Kind::Reply | Kind::Commit | Kind::TransactionEnd => {
            return None;
        }
    })
}

/// Selects the events to describe: each difference once, plus the steps around the first difference and after a
/// redelivery or a pause.
fn outline(path: &[Event]) -> Vec<&Event> {
    let is_call = |kind: &Kind| matches!(kind, Kind::Call(..));
    let is_odd_call = |kind: &Kind| {
        matches!(
            kind,
            Kind::FailedCall(..) | Kind::SlowCall(..) | Kind::ConcurrentCall(..)
        )
    };
    let is_break = |event: &Event| {
        !event.kind.is_step() && !matches!(event.kind, Kind::Backlog | Kind::ThreadStall | Kind::Overtaken)
    };
    let first_break = path.iter().position(is_break).unwrap_or(path.len());
    let mut calls_to_skip = path[..first_break]
        .iter()
        .filter(|event| is_call(&event.kind))
        .count()
        .saturating_sub(CALLS);
    let mut calls = 0;
    let mut outputs = 0;
    let mut seen: BTreeSet<Kind> = BTreeSet::new();
    let mut shown = Vec::new();
    for (index, event) in path.iter().enumerate() {
        if index == first_break || matches!(event.kind, Kind::Redelivery | Kind::Resumption) {
            seen.retain(|kind| !kind.is_step() || *kind == Kind::Reply);
            calls = 0;
            outputs = 0;
        }
        let is_shown = match event.kind {
            Kind::Call(..) if calls_to_skip > 0 => {
                calls_to_skip -= 1;
                false
            }
            // When a call recurs, the work has probably moved on to the next record.
            Kind::Call(..) if index > first_break && !seen.insert(event.kind) => false,
            Kind::Call(..) => {
                calls += 1;
                calls <= CALLS
            }
            Kind::Output => {
                outputs += 1;
                outputs <= 2
            }
            kind if is_odd_call(&kind) && seen.iter().copied().filter(is_odd_call).count() == ODD_CALLS => false,
            kind => seen.insert(kind),
        };
        shown.extend(is_shown.then_some(event));
    }
    shown
}

/// Describes a path, as in `billing/1 received offset 3 of orders/0, sent INSERT to postgres/1, and was killed`.
pub(super) fn describe(wording: Wording<'_>, path: &[Event]) -> String {
    let server = |event: &Event| match event.kind {
        Kind::Call(server, _) => Some(server),
        _ => None,
    };
    let shown = outline(path);
    let sentences = shown
        .chunk_by(|event, next| event.node == next.node)
        .map(|node_events| {
            let runs = node_events.chunk_by(|event, next| {
                event.kind == next.kind || server(event).is_some() && server(event) == server(next)
            });
            let mut clauses = Vec::from_iter(runs.map(|run| match server(run[0]) {
                Some(server) => {
                    let operations = run.chunk_by(|call, next| call.kind == next.kind).map(repeated);
                    format!(
                        "sent {} to {}",
                        Vec::from_iter(operations).join(" then "),
                        wording.node(server)
                    )
                }
                None => repeated(run),
            }));
            if let [_, .., last] = &mut clauses[..] {
                last.insert_str(0, "and ");
            }
            format!("{} {}", wording.node(node_events[0].node), clauses.join(", "))
        });
    Vec::from_iter(sentences).join("; ")
}

fn repeated(run: &[&Event]) -> String {
    let suffix = if run.len() > 1 { " more than once" } else { "" };
    format!("{}{suffix}", run[0].text)
}
