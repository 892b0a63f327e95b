//! What a search has tried, what took effect, and what is left.

use std::collections::{BTreeMap, BTreeSet};

use reports::escape::terminal;
use reports::numbers::counted;

use super::kinds::{Action, Kind};
use super::{Derived, Search};
use crate::runner::Outcome;
use crate::verdict::{Check, Ruling};

const COLUMNS: [(Action, &str); 7] = [
    (Action::Kill, "kill"),
    (Action::Stop, "stop"),
    (Action::Pause, "pause"),
    (Action::Lose, "lose"),
    (Action::Delay, "delay"),
    (Action::LoseAndKill, "lose+kill"),
    (Action::Other, "other"),
];

/// The counts of one search.
#[derive(Default)]
pub struct Table {
    /// By attempt: how often it took effect, and how often it was tried.
    counts: BTreeMap<usize, (u32, u32)>,
    combinations: u64,
    /// The losses and repeats that the settings allow, with the number of trials that had each.
    allowed: BTreeMap<(Check, String), u64>,
}

impl Table {
    /// Counts a trial.
    pub fn add(&mut self, derived: &Derived, outcome: &Outcome) {
        for attempt in derived.groups.iter().flatten() {
            let mut faults = derived
                .owners
                .iter()
                .zip(&outcome.fired)
                .filter(|(owner, _)| *owner == attempt)
                .peekable();
            // Only odd records have no fault. Other attempts without one came after the end of the command.
            let has_begun = faults.peek().is_some() || derived.scenario.command.is_none();
            let (effective, tried) = self.counts.entry(*attempt).or_default();
            *effective += u32::from(has_begun && faults.all(|(_, fired)| *fired));
            *tried += 1;
        }
        self.combinations += derived.groups.iter().filter(|group| group.len() > 1).count() as u64;
        let allowed = outcome
            .findings
            .kept()
            .iter()
            .filter_map(|finding| match (finding.check, &finding.ruling) {
                (Check::MissingOutput | Check::DuplicateOutput | Check::LostWrite, Ruling::Allowed(why)) => {
                    Some((finding.check, why.clone()))
                }
                _ => None,
            });
        for kind in allowed.collect::<BTreeSet<_>>() {
            *self.allowed.entry(kind).or_default() += 1;
        }
    }

    /// Steps by faults, and the lines below them.
    #[must_use]
    pub fn text(&self, search: &Search) -> String {
        let mut cells: BTreeMap<&str, BTreeMap<Action, (u32, u32)>> = BTreeMap::new();
        for (index, attempt) in search.attempts.iter().enumerate() {
            let (effective, tried) = self.counts.get(&index).copied().unwrap_or_default();
            let cell = cells
                .entry(&attempt.target)
                .or_default()
                .entry(attempt.kind.action())
                .or_default();
            *cell = (cell.0 + effective, cell.1 + tried);
        }
        let heading = "took effect/tried";
        let width = cells
            .keys()
            .map(|step| terminal(step).chars().count())
            .fold(heading.len(), usize::max);
        let row = |first: &str, cell: &dyn Fn(Action, &str) -> String| {
            let columns = COLUMNS.map(|(action, name)| format!("{:>1$}", cell(action, name), name.len().max(5) + 2));
            format!("{:<width$}{}", terminal(first), columns.concat())
                .trim_end()
                .to_owned()
        };
        let mut lines = vec![row(heading, &|_, name| name.to_owned())];
        lines.extend(cells.iter().map(|(step, cells)| {
            row(step, &|action, _| match cells.get(&action) {
                None => String::new(),
                Some((_, 0)) => "-".to_owned(),
                Some((effective, tried)) => format!("{effective}/{tried}"),
            })
        }));
        let (tried, all) = (self.counts.len(), search.attempts.len());
        lines.push(format!(
            "\ntried {tried} of {all} faults, and {} of them",
            counted(self.combinations, "combination")
        ));
        if tried < all {
            lines.push(format!(
                "left: {} (`-`, and other lengths); raise the budget, or resume with `--out`",
                counted((all - tried) as u64, "fault")
            ));
        }
        let mut untried: BTreeSet<Kind> = search.attempts.iter().map(|attempt| attempt.kind).collect();
        for index in self.counts.keys() {
            untried.remove(&search.attempts[*index].kind);
        }
        if !untried.is_empty() {
            let names = Vec::from_iter(untried.into_iter().map(Kind::name));
            lines.push(format!("kinds that the budget did not reach: {}", names.join(", ")));
        }
        lines.extend(
            search
                .left_out
                .iter()
                .map(|what| terminal(&format!("not tried: {what}"))),
        );
        lines.extend(self.allowed.iter().map(|((check, why), trials)| {
            terminal(&format!(
                "allowed in {}: {} ({why}); `forbid` makes it a finding",
                counted(*trials, "trial"),
                check.id()
            ))
        }));
        lines.join("\n")
    }
}
