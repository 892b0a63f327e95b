//! The limits of a scenario, and whether a trial exceeded them: `forbid`, `at_most`, `at_least` and bounded measures.

use std::collections::BTreeMap;

use reports::account::{Account, Amount, Cause, Count};
use reports::record::Measured;
use reports::requirements::{Kind, Requirement, Requirements, Status};
use reports::summary::MeasuredRange;
use reports::units::show_count;
use sim_events::checks::{Check, Clause, Finding, Findings, Ruling};
use sim_scenario::scenario::{Scenario, Start};

use super::Outcome;
use super::signature::Signature;

/// What a trial has shown.
#[derive(Clone, Copy)]
pub(in crate::trial) struct Seen<'a> {
    pub findings: &'a Findings,
    pub measured: &'a [Measured],
    pub account: &'a Account,
    /// Whether a limit ended the trial.
    pub is_cut_off: bool,
}

/// An amount that a trial must not exceed, or must reach. `forbid` is a limit of 0.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Limit {
    pub kind: Kind,
    pub on: Limited,
    /// A measure has its own bounds instead.
    pub amount: u64,
    name: String,
}

/// What a limit applies to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Limited {
    Count(Count),
    Check(Check),
    /// The scenario's measure of this index.
    Measure(usize),
}

impl Limit {
    /// All of a scenario's, the gravest first.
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

    /// The limit that a trial's failure, or its expected anomaly, exceeds. A violation exceeds a limit of 0.
    pub fn exceeded_by(scenario: &Scenario, outcome: &Outcome) -> Option<Limit> {
        match outcome.judgement.cause.as_ref()? {
            Signature::Finding(check, _) => Some(Limit::on_check(Kind::Forbid, *check, 0)),
            Signature::Count(Kind::Expect, count) => Some(Limit::on_count(Kind::Forbid, *count, 0)),
            cause => Limit::all(scenario).into_iter().find(|limit| {
                limit.kind != Kind::AtLeast && limit.signature(outcome.seen()) == *cause && limit.is_missed_in(outcome)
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

    /// Its result before any trial.
    pub fn open(&self) -> Requirement {
        let mut open = Requirement::open(self.kind, &self.name);
        open.limit = self.amount;
        open
    }

    /// Its result among those of some trials.
    pub fn result<'a>(&self, results: &'a Requirements) -> Option<&'a Requirement> {
        results.get(self.kind, &self.name)
    }

    /// Whether a trial of its scenario missed it.
    pub fn is_missed_in(&self, outcome: &Outcome) -> bool {
        let result = self.result(&outcome.details.requirements);
        result.is_some_and(|result| result.status == Status::Missed)
    }

    /// Whether a trial, whose scenario need not have this limit, ran to its end and stayed within it.
    pub fn is_kept_in(&self, outcome: &Outcome) -> bool {
        outcome.has_verdict()
            && match self.on {
                Limited::Measure(index) => outcome.measures.get(index).and_then(|one| one.is_met) == Some(true),
                _ => self.found(outcome.seen()) <= Some(self.amount),
            }
    }

    /// What its count or check came to.
    pub(in crate::trial) fn found(&self, seen: Seen<'_>) -> Option<u64> {
        match self.on {
            Limited::Count(count) => Some(seen.account.sum(count).records),
            Limited::Check(check) => Some(seen.findings.found(check)),
            Limited::Measure(_) => None,
        }
    }

    fn signature(&self, seen: Seen<'_>) -> Signature {
        match (self.on, self.kind) {
            (Limited::Count(count), kind) => Signature::Count(kind, count),
            (Limited::Check(check), Kind::AtLeast) => Signature::AtLeast(check),
            (Limited::Check(check), _) => Signature::AtMost(check),
            (Limited::Measure(index), _) => {
                Signature::Measure(seen.measured.get(index).map(|one| one.what.clone()).unwrap_or_default())
            }
        }
    }

    /// How a trial missed it, if it did. A trial that is not whole may yet have reached an `at_least`.
    pub(super) fn miss(&self, scenario: &Scenario, seen: Seen<'_>, is_whole: bool) -> Option<String> {
        let is_beyond = |found: u64, is_exact: bool| match self.kind {
            Kind::AtLeast => is_whole && is_exact && found < self.amount,
            _ => found > self.amount,
        };
        let wanted = wanted(self.kind, self.amount);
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
                    Count::Skipped if self.kind != Kind::AtLeast => skipped_by_late_groups(scenario, seen.account),
                    _ => 0,
                };
                if !is_beyond(amount.records.saturating_sub(open), doubt.is_none()) {
                    return None;
                }
                let sentence = seen.account.sentence(count);
                let sentence = sentence.unwrap_or_else(|| format!("{}: 0 records", count.name()));
                let example = example(seen, count).filter(|_| self.kind != Kind::AtLeast);
                Some(format!("{sentence}, {wanted}{}", example.unwrap_or_default()))
            }
        }
    }
}

impl Outcome {
    /// The missed `forbid` or `at_most` that a finding counts against, although Kafka's contract allows it.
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

/// The signature and the reason of each miss, the gravest first. The findings of a forbidden check are left out,
/// because they fail a trial by themselves.
pub(super) fn misses(scenario: &Scenario, seen: Seen<'_>, is_whole: bool) -> Vec<(Signature, String)> {
    let mut limits = Limit::all(scenario);
    limits.retain(|limit| {
        !matches!(
            (limit.kind, limit.on),
            (Kind::Forbid, Limited::Check(_)) | (Kind::Measure, _)
        )
    });
    // A caller of `Judgement::of` may have measured what the scenario does not.
    for (index, measured) in seen.measured.iter().enumerate() {
        limits.push(Limit::new(
            Kind::Measure,
            Limited::Measure(index),
            0,
            &MeasuredRange::of(measured).0,
        ));
    }
    let miss = |limit: &Limit| Some((limit.signature(seen), limit.miss(scenario, seen, is_whole)?));
    limits.iter().filter_map(miss).collect()
}

fn wanted(kind: Kind, limit: u64) -> String {
    match kind {
        Kind::Forbid => "which the scenario forbids".to_owned(),
        Kind::AtLeast => format!("at least {} wanted", show_count(limit)),
        _ => format!("at most {} wanted", show_count(limit)),
    }
}

/// A count over all topics or groups, and why it may be higher, if it may.
pub(super) fn amount(scenario: &Scenario, seen: Seen<'_>, count: Count) -> (Amount, Option<String>) {
    let mut records = 0;
    let mut doubt = None;
    for (name, amount) in seen.account.amounts(count) {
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
        } else if let Some(group) = groups.find(|group| !seen.account.groups.contains_key(*group)) {
            doubt = Some(format!("group {group} never began to work; let it start earlier"));
        }
    }
    // Any other count only grows, but the groups might have caught up.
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

/// The records from before its start that a late group has skipped, if its file does not say where it begins.
///
/// Such a group may be new, or may have been down. Only the file can say whether it owes them, so they miss no limit.
pub(super) fn skipped_at_late_start(start: &Start<'_>, account: &Account) -> u64 {
    let group = account.groups.get(start.group.unwrap_or(start.name));
    let group = group.filter(|_| start.is_late && !start.is_stated);
    let causes = group.into_iter().flat_map(|group| group.causes.of(Count::Skipped));
    let at_start = causes.filter(|(cause, _)| matches!(cause, Cause::StartedAtLatest | Cause::ShareStartedAtLatest));
    at_start.map(|(_, records)| records).sum()
}

fn skipped_by_late_groups(scenario: &Scenario, account: &Account) -> u64 {
    // Several tables of workers can share a group.
    let mut by_group = BTreeMap::new();
    for start in scenario.starts() {
        let records = by_group.entry(start.group.unwrap_or(start.name)).or_insert(u64::MAX);
        *records = skipped_at_late_start(&start, account).min(*records);
    }
    by_group.values().sum()
}

/// The earliest finding that explains a count. It names a record, which a replay can follow.
fn example(seen: Seen<'_>, count: Count) -> Option<String> {
    // No rule judges the order of a key across partitions, but one says why the key is in several.
    let (clause, checks) = match seen.account.causes(count).first() {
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
