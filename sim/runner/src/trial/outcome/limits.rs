//! The limits of a scenario, and whether a trial exceeded them: `forbid`, `at_most`, `at_least` and bounded measures.

use std::collections::BTreeMap;

use reports::record::Measured;
use reports::record_counts::{Amount, Cause, Count, RecordCounts};
use reports::requirements::{Kind, Requirement, Requirements, Status};
use reports::summary::MeasuredRange;
use reports::units::show_count;
use sim_events::checks::{Check, Clause, Finding, Findings, Ruling};
use sim_scenario::scenario::{Scenario, Start};

use super::Outcome;
use super::signature::Signature;

/// The results of a trial against which limits are checked.
#[derive(Clone, Copy)]
pub(in crate::trial) struct LimitInputs<'a> {
    pub findings: &'a Findings,
    pub measured: &'a [Measured],
    pub counts: &'a RecordCounts,
    /// Whether a `[limits]` setting ended the trial early.
    pub is_cut_off: bool,
}

/// An amount that a trial must not exceed, or must reach. `forbid` is a limit of 0.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Limit {
    pub kind: Kind,
    pub on: Limited,
    /// The bound. Unused for a measure, which has its own bounds.
    pub amount: u64,
    name: String,
}

/// The count, check or measure that a limit applies to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Limited {
    Count(Count),
    Check(Check),
    /// An index into the scenario's measures.
    Measure(usize),
}

impl Limit {
    /// All limits of a scenario, most severe first.
    pub fn all(scenario: &Scenario) -> Vec<Limit> {
        let mut limits = Vec::new();
        for name in &scenario.forbid {
            limits.extend(Check::from_name(name).map(|check| Limit::on_check(Kind::Forbid, check, 0)));
            limits.extend(Count::from_name(name).map(|count| Limit::on_count(Kind::Forbid, count, 0)));
        }
        for (kind, checks, counts) in [
            (Kind::AtMost, &scenario.at_most, &scenario.counts_at_most),
            (Kind::AtLeast, &scenario.at_least, &scenario.counts_at_least),
        ] {
            limits.extend(
                checks
                    .iter()
                    .map(|(check, amount)| Limit::on_check(kind, *check, *amount)),
            );
            limits.extend(
                counts
                    .iter()
                    .map(|(count, amount)| Limit::on_count(kind, *count, *amount)),
            );
        }
        for (index, measure) in scenario
            .measures
            .iter()
            .enumerate()
            .filter(|(_, measure)| measure.is_bounded())
        {
            let name = format!("{measure} {} {}", measure.bounds(), measure.window());
            limits.push(Limit::new(Kind::Measure, Limited::Measure(index), 0, name.trim_end()));
        }
        limits
    }

    /// The limit that a trial's failure or expected anomaly exceeds. A violation counts as exceeding a limit of 0.
    pub fn exceeded_by(scenario: &Scenario, outcome: &Outcome) -> Option<Limit> {
        match outcome.judgement.cause.as_ref()? {
            Signature::Finding(check, _) => Some(Limit::on_check(Kind::Forbid, *check, 0)),
            Signature::Count(Kind::Expect, count) => Some(Limit::on_count(Kind::Forbid, *count, 0)),
            cause => Limit::all(scenario).into_iter().find(|limit| {
                limit.kind != Kind::AtLeast
                    && limit.signature(outcome.limit_inputs()) == *cause
                    && limit.is_missed_in(outcome)
            }),
        }
    }

    fn new(kind: Kind, on: Limited, amount: u64, name: &str) -> Limit {
        let name = name.to_owned();
        Limit { kind, on, amount, name }
    }

    fn on_check(kind: Kind, check: Check, amount: u64) -> Limit {
        Limit::new(kind, Limited::Check(check), amount, &check.title())
    }

    fn on_count(kind: Kind, count: Count, amount: u64) -> Limit {
        Limit::new(kind, Limited::Count(count), amount, count.key())
    }

    /// This limit as a requirement that has not been checked yet.
    pub fn open(&self) -> Requirement {
        let mut open = Requirement::open(self.kind, &self.name);
        open.limit = self.amount;
        open
    }

    /// Looks up this limit in the results of one or more trials.
    pub fn result<'a>(&self, results: &'a Requirements) -> Option<&'a Requirement> {
        results.get(self.kind, &self.name)
    }

    /// Whether a trial of the scenario that defines this limit missed it.
    pub fn is_missed_in(&self, outcome: &Outcome) -> bool {
        let result = self.result(&outcome.details.requirements);
        result.is_some_and(|result| result.status == Status::Missed)
    }

    /// Whether a trial ran to completion and stayed within this limit. The trial's scenario need not define the limit.
    pub fn is_kept_in(&self, outcome: &Outcome) -> bool {
        outcome.has_verdict()
            && match self.on {
                Limited::Measure(index) => outcome.measures.get(index).and_then(|one| one.is_met) == Some(true),
                _ => self.found(outcome.limit_inputs()) <= Some(self.amount),
            }
    }

    /// The observed amount of the limited count or check. `None` for a measure.
    pub(in crate::trial) fn found(&self, seen: LimitInputs<'_>) -> Option<u64> {
        match self.on {
            Limited::Count(count) => Some(seen.counts.sum(count).records),
            Limited::Check(check) => Some(seen.findings.found(check)),
            Limited::Measure(_) => None,
        }
    }

    fn signature(&self, seen: LimitInputs<'_>) -> Signature {
        match (self.on, self.kind) {
            (Limited::Count(count), kind) => Signature::Count(kind, count),
            (Limited::Check(check), Kind::AtLeast) => Signature::AtLeast(check),
            (Limited::Check(check), _) => Signature::AtMost(check),
            (Limited::Measure(index), _) => {
                Signature::Measure(seen.measured.get(index).map(|one| one.what.clone()).unwrap_or_default())
            }
        }
    }

    /// Describes how a trial missed this limit, if it did. An incomplete trial never misses an `at_least`, since it
    /// might still have reached it.
    pub(super) fn miss(&self, scenario: &Scenario, seen: LimitInputs<'_>, is_complete: bool) -> Option<String> {
        let is_beyond = |found: u64, is_exact: bool| match self.kind {
            Kind::AtLeast => is_complete && is_exact && found < self.amount,
            _ => found > self.amount,
        };
        let wanted = bound_text(self.kind, self.amount);
        match self.on {
            Limited::Measure(index) => {
                let measured = seen.measured.get(index)?;
                (measured.is_met == Some(false)).then(|| measured.evidence.clone())
            }
            Limited::Check(check) => {
                let found = Some(seen.findings.found(check)).filter(|found| is_beyond(*found, true))?;
                let found = check.unit().show(found);
                Some(match self.kind {
                    Kind::Forbid => format!("it found {found}"),
                    _ => format!("{}: {found}, {wanted}", check.title()),
                })
            }
            Limited::Count(count) => {
                let (amount, doubt) = amount(scenario, seen, count);
                let open = match count {
                    Count::Skipped if self.kind != Kind::AtLeast => skipped_by_late_groups(scenario, seen.counts),
                    _ => 0,
                };
                if !is_beyond(amount.records.saturating_sub(open), doubt.is_none()) {
                    return None;
                }
                let sentence = seen.counts.sentence(count);
                let sentence = sentence.unwrap_or_else(|| format!("{}: 0 records", count.name()));
                let example = example(seen, count).filter(|_| self.kind != Kind::AtLeast);
                Some(format!("{sentence}, {wanted}{}", example.unwrap_or_default()))
            }
        }
    }
}

impl Outcome {
    /// The missed `forbid` or `at_most` limit to which a finding contributes even though Kafka's contract allows the
    /// finding.
    pub(crate) fn limit_missed_by(&self, finding: &Finding) -> Option<&Requirement> {
        let Ruling::Allowed(_) = finding.ruling else {
            return None;
        };
        self.details.requirements.iter().find(|limit| {
            let is_counted = |count: Count| count.checks().contains(&finding.check.id());
            limit.status == Status::Missed
                && matches!(limit.kind, Kind::Forbid | Kind::AtMost)
                && (limit.name == finding.check.title() || Count::from_name(&limit.name).is_some_and(is_counted))
        })
    }
}

/// The signature and reason of each missed limit, most severe first. Forbidden checks are left out, because their
/// findings fail a trial directly.
pub(super) fn misses(scenario: &Scenario, seen: LimitInputs<'_>, is_complete: bool) -> Vec<(Signature, String)> {
    let mut limits = Limit::all(scenario);
    limits.retain(|limit| {
        !matches!(
            (limit.kind, limit.on),
            (Kind::Forbid, Limited::Check(_)) | (Kind::Measure, _)
        )
    });
    // A caller of `Judgement::of` may pass measures that the scenario does not define.
    for (index, measured) in seen.measured.iter().enumerate() {
        limits.push(Limit::new(
            Kind::Measure,
            Limited::Measure(index),
            0,
            &MeasuredRange::of(measured).0,
        ));
    }
    let miss = |limit: &Limit| Some((limit.signature(seen), limit.miss(scenario, seen, is_complete)?));
    limits.iter().filter_map(miss).collect()
}

fn bound_text(kind: Kind, limit: u64) -> String {
    match kind {
        Kind::Forbid => "which the scenario forbids".to_owned(),
        Kind::AtLeast => format!("at least {} wanted", show_count(limit)),
        _ => format!("at most {} wanted", show_count(limit)),
    }
}

/// A count summed over all topics or groups, and the reason why the true value may be higher, if any.
pub(super) fn amount(scenario: &Scenario, seen: LimitInputs<'_>, count: Count) -> (Amount, Option<String>) {
    let mut records = 0;
    let mut doubt = None;
    for (name, amount) in seen.counts.amounts(count) {
        records += amount.records;
        if !amount.is_exact && doubt.is_none() {
            doubt = Some(if scenario.is_judged_from_wire() {
                format!("the wire does not show all of it for {name}; declare a pipeline instead")
            } else {
                format!("the trial ended before all of it was known for {name}; raise `settle`")
            });
        }
    }
    if count.is_of_groups() {
        let mut groups = scenario.workers.iter().map(|workers| &workers.group);
        if scenario.is_judged_from_wire() {
            doubt = Some("the wire does not show what a program processes; a pipeline checks its outputs".to_owned());
        } else if let Some(group) = groups.find(|group| !seen.counts.groups.contains_key(*group)) {
            doubt = Some(format!("group {group} never began to work; let it start earlier"));
        }
    }
    // Other counts only grow, so they are lower bounds. `Remaining` is not, since the groups might have caught up.
    if count == Count::Remaining && seen.is_cut_off {
        return (
            Amount::UNKNOWN,
            Some("a limit ended the trial; raise it in `[limits]`".to_owned()),
        );
    }
    match doubt {
        Some(_) => (Amount::at_least(records), doubt),
        None => (Amount::exact(records), None),
    }
}

/// The number of existing records that a late-starting group skipped, if the scenario does not state where the group
/// starts reading.
///
/// Such a group may be new, or may have been down. Only the scenario can say whether it should have read those records,
/// so they do not count against limits.
pub(super) fn skipped_at_late_start(start: &Start<'_>, counts: &RecordCounts) -> u64 {
    let group = counts.groups.get(start.group.unwrap_or(start.name));
    let group = group.filter(|_| start.is_late && !start.is_stated);
    let causes = group.into_iter().flat_map(|group| group.causes.of(Count::Skipped));
    let at_start = causes.filter(|(cause, _)| matches!(cause, Cause::StartedAtLatest | Cause::ShareStartedAtLatest));
    at_start.map(|(_, records)| records).sum()
}

fn skipped_by_late_groups(scenario: &Scenario, counts: &RecordCounts) -> u64 {
    // Several `[[workers]]` tables can share a group. Count it once, and only if all of them start late.
    let mut by_group = BTreeMap::new();
    for start in scenario.starts() {
        let records = by_group.entry(start.group.unwrap_or(start.name)).or_insert(u64::MAX);
        *records = skipped_at_late_start(&start, counts).min(*records);
    }
    by_group.values().sum()
}

/// Describes the earliest finding that explains a count. The finding names a record that the user can follow in a
/// replay.
fn example(seen: LimitInputs<'_>, count: Count) -> Option<String> {
    // No rule checks a key's order across partitions, so use the finding that explains why the key is in several
    // partitions.
    let (clause, checks) = match seen.counts.causes(count).first() {
        Some((Cause::DifferentPartitioners, _)) => (Some(Clause::DifferentPartitioners), count.checks()),
        Some((Cause::KeysIgnored, _)) => (Some(Clause::KeysIgnored), count.checks()),
        Some((Cause::OvertakenSend, _)) => (None, Count::Reordered.checks()),
        _ => (None, count.checks()),
    };
    let decided = seen.findings.kept().iter();
    let decided = decided.filter(|finding| !matches!(finding.ruling, Ruling::Unknown(_)));
    let explaining = decided.filter(|finding| match clause {
        Some(_) => finding.clause == clause,
        None => checks.contains(&finding.check.id()),
    });
    let first = explaining.min_by_key(|finding| finding.at.time)?;
    Some(format!("; {} (at {})", first.evidence, first.at.time))
}
