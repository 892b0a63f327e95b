//! Counts how often each law's premise held, and collects the violations.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

use super::command::Outcome;
use super::measures::{COUNTS, metric};
use super::scenario::Scenario;

/// The results of all laws on some scenarios.
#[derive(Default)]
pub struct Counters {
    laws: BTreeMap<&'static str, Checks>,
    /// The metrics and counts that were above 0 in some trial, and the kinds of faults that were run.
    pub reached: BTreeSet<String>,
}

/// The results of one law.
#[derive(Default)]
pub(super) struct Checks {
    /// How often the premise held, for each part of the law.
    held: BTreeMap<&'static str, usize>,
    violations: Vec<Violation>,
    /// Violations that other seeds did not repeat.
    unconfirmed: Vec<Violation>,
    /// The number of recovery times that were compared with the estimate of `oracle.rs`. A few of them may disagree.
    estimates: usize,
    estimates_above_zero: usize,
    estimates_left_out: usize,
    outliers: Vec<Violation>,
}

struct Violation {
    part: &'static str,
    what: String,
    files: Vec<Scenario>,
}

impl Counters {
    /// A message for each violation, with its files and commands, and for each law whose premise never held.
    pub fn failures(&self) -> Vec<String> {
        let idle = self.laws.iter().filter(|(_, checks)| checks.is_idle());
        let idle = idle.map(|(law, _)| format!("law {law}: its premise never held"));
        self.describe("broken", |checks| &checks.violations)
            .chain(idle)
            .collect()
    }

    /// A message for each unconfirmed violation, and for each figure that disagreed with the oracle. Neither is a
    /// failure by itself.
    pub fn doubts(&self) -> Vec<String> {
        let unconfirmed = self.describe("unconfirmed", |checks| &checks.unconfirmed);
        unconfirmed
            .chain(self.describe("off", |checks| &checks.outliers))
            .collect()
    }

    /// The parts of laws that were tried, and whose premise never held.
    pub fn idle_parts(&self) -> Vec<&str> {
        let parts = self.laws.values().flat_map(|checks| &checks.held);
        parts.filter(|(_, held)| **held == 0).map(|(part, _)| *part).collect()
    }

    /// The number of scenarios with a violation that other seeds did not repeat.
    pub fn unconfirmed_scenarios(&self) -> usize {
        let violations = self.laws.values().flat_map(|checks| &checks.unconfirmed);
        BTreeSet::from_iter(violations.map(|entry| entry.files[0].seed)).len()
    }

    /// The share of the recoveries that agree with the oracle.
    pub fn agreement(&self) -> f64 {
        1.0 - self.sum(|checks| checks.outliers.len()) as f64 / self.sum(|checks| checks.estimates) as f64
    }

    pub(super) fn of(&mut self, law: &'static str) -> &mut Checks {
        self.laws.entry(law).or_default()
    }

    pub(super) fn reach(&mut self, outcome: &Outcome) {
        let measures = outcome.scenario.list("measures").iter();
        let measured = measures.filter(|measure| outcome.value(measure).is_some_and(|value| value > 0.0));
        self.reached
            .extend(measured.map(|measure| format!("{}()", metric(measure))));
        let counted = COUNTS.into_iter().filter(|count| outcome.total(count) > 0);
        self.reached.extend(counted.map(str::to_owned));
        self.reached.extend(outcome.scenario.fault_kinds());
    }

    pub(super) fn merge(mut self, other: Counters) -> Counters {
        self.reached.extend(other.reached);
        for (law, other) in other.laws {
            let checks = self.of(law);
            for (part, count) in other.held {
                checks.held(part, count);
            }
            checks.violations.extend(other.violations);
            checks.unconfirmed.extend(other.unconfirmed);
            checks.estimates += other.estimates;
            checks.estimates_above_zero += other.estimates_above_zero;
            checks.estimates_left_out += other.estimates_left_out;
            checks.outliers.extend(other.outliers);
        }
        self
    }

    fn sum(&self, count: fn(&Checks) -> usize) -> usize {
        self.laws.values().map(count).sum()
    }

    fn describe(&self, label: &str, list: fn(&Checks) -> &Vec<Violation>) -> impl Iterator<Item = String> {
        (self.laws.iter()).flat_map(move |(law, checks)| {
            list(checks)
                .iter()
                .map(move |entry| format!("{label}: law {law}, {entry}"))
        })
    }
}

impl Display for Counters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<44} premise held   broken  in scenarios  unconfirmed", "law")?;
        for (law, checks) in &self.laws {
            let parts = checks.held.keys().map(|part| (format!("  {part}"), Some(*part)));
            for (name, only) in [(law.to_string(), None)].into_iter().chain(parts) {
                let is_in = |part: &str| only.is_none_or(|only| only == part);
                let held: usize = checks
                    .held
                    .iter()
                    .filter_map(|(part, n)| is_in(part).then_some(n))
                    .sum();
                let violations = || checks.violations.iter().filter(|entry| is_in(entry.part));
                let seeds = BTreeSet::from_iter(violations().map(|entry| entry.files[0].seed)).len();
                let unconfirmed = checks.unconfirmed.iter().filter(|entry| is_in(entry.part)).count();
                writeln!(
                    f,
                    "{name:<44} {held:>12} {:>8} {seeds:>13} {unconfirmed:>12}",
                    violations().count()
                )?;
            }
        }
        let estimates = self.sum(|checks| checks.estimates);
        write!(
            f,
            "recovery agrees with the oracle in {} of {estimates} trials; the oracle sees harm in {}, and left out {} \
             that are overloaded",
            estimates - self.sum(|checks| checks.outliers.len()),
            self.sum(|checks| checks.estimates_above_zero),
            self.sum(|checks| checks.estimates_left_out),
        )
    }
}

impl Checks {
    /// Whether the premise has never held.
    pub fn is_idle(&self) -> bool {
        self.held.values().all(|held| *held == 0)
    }

    /// Records that the premise of `part` held `times` times.
    pub fn held(&mut self, part: &'static str, times: usize) {
        *self.held.entry(part).or_default() += times;
    }

    pub fn broke(&mut self, part: &'static str, what: String, files: &[Scenario]) {
        self.violations.push(Violation::new(part, what, files));
    }

    pub fn unconfirmed(&mut self, part: &'static str, what: String, files: &[Scenario]) {
        self.unconfirmed.push(Violation::new(part, what, files));
    }

    /// Records that the premise of `part` held once, and a violation unless `holds` is true.
    pub fn assert(&mut self, part: &'static str, holds: bool, file: &Scenario, what: impl FnOnce() -> String) {
        self.held(part, 1);
        if !holds {
            self.broke(part, what(), std::slice::from_ref(file));
        }
    }

    /// Records that the oracle has no estimate for a trial.
    pub fn leave_out(&mut self) {
        self.estimates_left_out += 1;
    }

    /// Records a comparison with the oracle. `error` describes the disagreement, if any.
    pub fn estimate(&mut self, oracle: f64, file: &Scenario, error: Option<String>) {
        self.estimates += 1;
        self.estimates_above_zero += usize::from(oracle > 0.0);
        let outlier = error.map(|what| Violation::new("the oracle", what, std::slice::from_ref(file)));
        self.outliers.extend(outlier);
    }
}

impl Violation {
    fn new(part: &'static str, what: String, files: &[Scenario]) -> Violation {
        let files = files.to_vec();
        Violation { part, what, files }
    }
}

impl Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}, seed {}: {}", self.part, self.files[0].seed, self.what)?;
        for (file, name) in self.files.iter().zip(["first", "second"]) {
            write!(f, "# trial run {name}.toml --seed {}\n{file}", file.seed)?;
        }
        Ok(())
    }
}
