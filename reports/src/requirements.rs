//! The user's requirements for a run, and whether each was met, missed or not checked.
//!
//! The last line, JUnit, Markdown, JSON and the exit code all derive from [`Requirements`].

use core::fmt;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::numbers::{counted, is_zero, thousands};
use crate::record_counts::Cause;
pub use crate::record_counts::Subject;
use crate::table::{Cell, Table};

/// The name of the [`Kind::Fault`] that stands for all drawn faults.
pub const NEMESIS: &str = "nemesis";

/// A user's requirement, and its result over one or more trials.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Requirement {
    pub kind: Kind,
    /// Distinguishes requirements of the same kind, as in `lost` or `lag(billing) below 100`. Empty if the kind has
    /// only one.
    pub name: String,
    pub status: Status,
    /// Why the requirement was missed, not checked or accepted.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// `true` if the requirement is unchecked only because nothing exercised it, so another trial can still meet it.
    /// `false` if a miss may have gone unnoticed.
    #[serde(default, rename = "idle", skip_serializing_if = "core::ops::Not::not")]
    pub is_idle: bool,
    /// The number of trials with this status. Absent if the requirement is not decided per trial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trials: Option<u64>,
    /// The amount of an `at_most` or an `at_least`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub limit: u64,
    /// For a limit, its result for each topic or group that it applies to, over the trials with this status.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subjects: Vec<SubjectResult>,
}

/// One topic's or group's contribution to the result of a limit. A limit on a count applies to the sum over all
/// subjects.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SubjectResult {
    pub subject: Subject,
    /// Whether this subject contributed to a miss.
    #[serde(rename = "missed", skip_serializing_if = "core::ops::Not::not")]
    pub is_missed: bool,
    /// The number of the subject's records that were judged.
    pub judged: u64,
    /// The subject's value of the count or check. `None` for a measure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<u64>,
    /// For a count, the number of records attributed to each cause.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub causes: BTreeMap<Cause, u64>,
}

/// Where a requirement comes from.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A count or a check in `forbid`.
    Forbid,
    /// A count or a check in `at_most`.
    AtMost,
    /// A count or a check in `at_least`.
    AtLeast,
    /// An entry of `expect`.
    Expect,
    /// A measure that has a bound.
    Measure,
    /// A pipeline's guarantee.
    Pipeline,
    /// An entry of `[[invariants]]`.
    Invariant,
    /// An entry of `[[faults]]`, or the nemesis, which must take effect.
    Fault,
    /// The comparison with `--baseline`.
    Baseline,
    /// A failure that a drill must try.
    Failure,
    /// A selected scenario, whose trials must run.
    Scenario,
    /// The shards of a merged run, which must all be present.
    Shards,
    /// A weakened setting, which a suite must detect if it does harm.
    Weakening,
    /// A setting that Trial does not model, or that Kafka refuses.
    Option,
}

/// The result of a requirement, ordered from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The requirement was exercised, and held.
    Met,
    /// Not checked, but the scenario's `allow` accepts that.
    Accepted,
    /// The trials did not show whether the requirement holds.
    NotChecked,
    Missed,
}

/// Requirements, ordered by kind and name. They can be merged across trials and shards in any order.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Requirements(Vec<Requirement>);

/// The requirements of several scenarios, each with its scenario's name. The name is empty for requirements of the
/// whole run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Listing(Vec<(String, Requirement)>);

impl SubjectResult {
    fn merge(&mut self, other: SubjectResult) {
        self.is_missed |= other.is_missed;
        self.judged = self.judged.saturating_add(other.judged);
        self.amount = self.amount.into_iter().chain(other.amount).reduce(u64::saturating_add);
        for (cause, records) in other.causes {
            let known = self.causes.entry(cause).or_default();
            *known = known.saturating_add(records);
        }
    }
}

impl Requirement {
    /// Whether the requirement names `count`, or a check whose findings concern the same records.
    pub fn is_about(&self, count: crate::record_counts::Count) -> bool {
        let check = self.name.split(' ').next().unwrap_or_default();
        self.name == count.key() || count.checks().contains(&check)
    }

    /// A requirement that no trial has exercised yet.
    pub fn open(kind: Kind, name: impl Into<String>) -> Requirement {
        Requirement::new(kind, name).idle("no trial put it to the test")
    }

    /// Marks the requirement as met.
    pub fn met(self) -> Requirement {
        self.with_status(Status::Met, false, String::new())
    }

    /// Creates a requirement with the status `Met`.
    pub fn new(kind: Kind, name: impl Into<String>) -> Requirement {
        Requirement {
            kind,
            name: name.into(),
            status: Status::Met,
            reason: String::new(),
            is_idle: false,
            trials: None,
            limit: 0,
            subjects: Vec::new(),
        }
    }

    /// Marks the requirement as missed.
    pub fn missed(self, reason: impl Into<String>) -> Requirement {
        self.with_status(Status::Missed, false, reason.into())
    }

    /// Marks the requirement as not checked, because a miss may have gone unnoticed.
    pub fn unknown(self, reason: impl Into<String>) -> Requirement {
        self.with_status(Status::NotChecked, false, reason.into())
    }

    /// Marks the requirement as not checked, because nothing exercised it.
    pub fn idle(self, reason: impl Into<String>) -> Requirement {
        self.with_status(Status::NotChecked, true, reason.into())
    }

    /// Marks the requirement as accepted by the user.
    pub fn accepted(self, reason: impl Into<String>) -> Requirement {
        self.with_status(Status::Accepted, false, reason.into())
    }

    fn with_status(self, status: Status, is_idle: bool, reason: String) -> Requirement {
        Requirement {
            status,
            reason,
            is_idle,
            ..self
        }
    }

    /// The kind and the name, as in `forbid lost`.
    pub fn title(&self) -> String {
        format!("{} {}", self.kind, self.name).trim_end().to_owned()
    }

    /// When the results of two trials are merged, the one with the higher rank wins.
    fn rank(&self) -> (bool, Status) {
        (!self.is_idle, self.status)
    }

    fn merge(&mut self, other: Requirement) {
        if other.rank() > self.rank() {
            *self = other;
        } else if other.rank() == self.rank() {
            self.trials = self.trials.into_iter().chain(other.trials).reduce(u64::saturating_add);
            if other.reason < self.reason {
                self.reason = other.reason;
            }
            for part in other.subjects {
                match self.subjects.binary_search_by(|known| known.subject.cmp(&part.subject)) {
                    Ok(index) => self.subjects[index].merge(part),
                    Err(index) => self.subjects.insert(index, part),
                }
            }
        }
    }
}

impl Requirements {
    /// True if there are no requirements, or the file is from before 0.11.0.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Requirement> {
        self.0.iter()
    }

    pub fn not_checked(&self) -> impl Iterator<Item = &Requirement> {
        self.iter().filter(|one| one.status == Status::NotChecked)
    }

    pub fn get(&self, kind: Kind, name: &str) -> Option<&Requirement> {
        Some(&self.0[self.position(kind, name).ok()?])
    }

    /// Adds a result, merging it with any existing result of the same requirement.
    pub fn add(&mut self, requirement: Requirement) {
        match self.position(requirement.kind, &requirement.name) {
            Ok(index) => self.0[index].merge(requirement),
            Err(index) => self.0.insert(index, requirement),
        }
    }

    /// Adds a result, replacing any existing result of the same requirement.
    pub fn set(&mut self, requirement: Requirement) {
        match self.position(requirement.kind, &requirement.name) {
            Ok(index) => self.0[index] = requirement,
            Err(index) => self.0.insert(index, requirement),
        }
    }

    /// Accepts the unchecked requirements that a scenario's `allow` names. `reasons` maps their titles to reasons.
    ///
    /// A miss cannot be accepted, except for a `Weakening`, where it only means that the suite has a gap.
    pub fn accept(&mut self, reasons: &BTreeMap<String, String>) {
        for one in &mut self.0 {
            let is_gap = one.kind == Kind::Weakening && one.status == Status::Missed;
            if (one.status == Status::NotChecked || is_gap)
                && let Some(reason) = reasons.get(&one.title())
            {
                (one.status, one.reason) = (Status::Accepted, reason.clone());
            }
        }
    }

    pub fn retain(&mut self, keep: impl FnMut(&Requirement) -> bool) {
        self.0.retain(keep);
    }

    /// Marks all unchecked requirements as merely not exercised (`is_idle`), so that other trials can decide them.
    pub fn leave_to_other_trials(&mut self) {
        for requirement in &mut self.0 {
            requirement.is_idle = matches!(requirement.status, Status::NotChecked | Status::Accepted);
        }
    }

    /// Merges in the results of other trials of the same scenario.
    pub fn merge(&mut self, other: Requirements) {
        for requirement in other.0 {
            self.add(requirement);
        }
    }

    fn position(&self, kind: Kind, name: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|one| (one.kind, &*one.name).cmp(&(kind, name)))
    }
}

impl Listing {
    /// A listing for a single scenario, whose name is left empty.
    pub fn of(requirements: Requirements) -> Listing {
        let mut listing = Listing::default();
        listing.add("", requirements);
        listing
    }

    pub fn add(&mut self, scenario: &str, requirements: Requirements) {
        self.0
            .extend(requirements.0.into_iter().map(|one| (scenario.to_owned(), one)));
    }

    /// Removes the requirements that nothing exercised, since the trials of another shard may exercise them.
    pub fn leave_idle_to_other_shards(&mut self) {
        self.0.retain(|(_, one)| !one.is_idle);
    }

    pub fn count(&self, status: Status) -> u64 {
        self.0.iter().filter(|(_, one)| one.status == status).count() as u64
    }

    /// A line for each unchecked requirement, such as `not checked: orders: forbid skipped: the scenario has no
    /// worker`.
    pub fn not_checked_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (scenario, one) in self.0.iter().filter(|(_, one)| one.status == Status::NotChecked) {
            let separator = if scenario.is_empty() { "" } else { ": " };
            lines.push(format!(
                "{}: {scenario}{separator}{}: {}",
                one.status,
                one.title(),
                one.reason
            ));
        }
        lines
    }

    /// The lines of `not_checked_lines`, followed by a hint on how to accept an unchecked requirement with `allow`.
    pub fn not_checked_text(&self) -> Vec<String> {
        let mut doubts = self
            .0
            .iter()
            .map(|(_, one)| one)
            .filter(|one| one.status == Status::NotChecked);
        let of_file = doubts.find(|one| !matches!(one.kind, Kind::Baseline | Kind::Scenario | Kind::Shards));
        let hint = of_file.map(|one| {
            let title = serde_json::Value::from(one.title());
            format!("  hint: to accept that, write `allow = [{{ requirement = {title}, reason = \"…\" }}]`")
        });
        self.not_checked_lines().into_iter().chain(hint).collect()
    }

    /// A summary such as `1 requirement missed, 2 not checked` or `3 requirements met`. `None` if there are no
    /// requirements.
    pub fn headline(&self) -> Option<String> {
        let all = |count| counted(count, "requirement");
        let [met, accepted] = [Status::Met, Status::Accepted].map(|status| self.count(status));
        Some(match (self.count(Status::Missed), self.count(Status::NotChecked)) {
            _ if self.0.is_empty() => return None,
            (0, 0) if accepted > 0 => format!("{} met, {} accepted", all(met), thousands(accepted)),
            (0, 0) => format!("{} met", all(met)),
            (0, open) => format!("{} not checked", all(open)),
            (missed, 0) => format!("{} missed", all(missed)),
            (missed, open) => format!("{} missed, {} not checked", all(missed), thousands(open)),
        })
    }

    /// A suffix for a verdict, such as `; 1 requirement not checked`. Empty if all were checked.
    pub fn caveat(&self) -> String {
        match self.count(Status::NotChecked) {
            0 => String::new(),
            open => format!("; {} not checked", counted(open, "requirement")),
        }
    }

    /// A table of the requirements with the worst results. Empty if there are no requirements.
    pub fn markdown(&self) -> String {
        /// CI systems limit the size of a page.
        const MAX_ROWS: usize = 50;
        if self.0.is_empty() {
            return String::new();
        }
        let mut worst = Vec::from_iter(&self.0);
        worst.sort_by_key(|(_, one)| core::cmp::Reverse(one.status));
        let first = usize::from(self.0.iter().all(|(scenario, _)| scenario.is_empty()));
        let head = ["scenario", "requirement", "result", "reason"][first..].to_vec();
        let labels = head.len();
        let mut table = Table::new(head, labels);
        for (scenario, one) in worst.into_iter().take(MAX_ROWS) {
            let cells = [
                Cell::new(scenario),
                Cell::new(one.title()),
                Cell::new(one.status).bad_if(one.status >= Status::NotChecked),
                Cell::new(&one.reason),
            ];
            table.rows.push(cells.into_iter().skip(first).collect());
        }
        let accepted = (self.count(Status::Accepted) > 0).then_some(Status::Accepted);
        let statuses = [Status::Met, Status::Missed, Status::NotChecked]
            .into_iter()
            .chain(accepted);
        let totals = Vec::from_iter(statuses.map(|status| format!("{} {status}", thousands(self.count(status)))));
        format!("\n**Requirements:** {}\n\n{}", totals.join(", "), table.markdown())
    }
}

/// Formats as `not checked: forbid skipped: the scenario has no worker`.
impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.reason.is_empty() { "" } else { ": " };
        write!(f, "{}: {}{separator}{}", self.status, self.title(), self.reason)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::Forbid => "forbid",
            Kind::AtMost => "at_most",
            Kind::AtLeast => "at_least",
            Kind::Expect => "expect",
            Kind::Measure => "measure",
            Kind::Pipeline => "pipeline",
            Kind::Invariant => "invariant",
            Kind::Fault => "fault",
            Kind::Baseline => "baseline",
            Kind::Failure => "failure",
            Kind::Scenario => "scenario",
            Kind::Shards => "shards",
            Kind::Weakening => "weakening",
            Kind::Option => "option",
        })
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Status::Met => "met",
            Status::Accepted => "accepted",
            Status::NotChecked => "not checked",
            Status::Missed => "missed",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_that_meets_a_requirement_outweighs_only_idle_ones() {
        let mut met = Requirement::new(Kind::Forbid, "lost");
        met.trials = Some(1);
        let ascending = [
            met.clone().idle("no topic"),
            met.clone(),
            met.clone().unknown("a lower bound"),
            met.missed("3 records"),
        ];
        for (one, first) in ascending.iter().enumerate() {
            for (other, second) in ascending.iter().enumerate() {
                let mut merged = Requirements::default();
                merged.add(first.clone());
                merged.add(second.clone());
                let mut expected = ascending[one.max(other)].clone();
                expected.trials = Some(if one == other { 2 } else { 1 });
                assert_eq!(merged.0, [expected]);
            }
        }
    }
}
