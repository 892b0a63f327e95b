//! What a user asked of a run, and whether it was met, missed or not checked.
//!
//! The last line, JUnit, Markdown, JSON and the exit code all derive from [`Requirements`].

use core::fmt;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::account::Cause;
pub use crate::account::Subject;
use crate::numbers::{counted, is_zero, thousands};
use crate::table::{Cell, Table};

/// The name of the [`Kind::Fault`] that stands for all drawn faults.
pub const NEMESIS: &str = "nemesis";

/// Something that the user asked for, and how it ended in one trial or in several.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Requirement {
    /// Where it was asked for.
    pub kind: Kind,
    /// Tells it from others of its kind: `lost`, `lag(billing) below 100`. It is empty if there can be no other.
    pub name: String,
    /// How it ended.
    pub status: Status,
    /// Why it was missed, not checked or accepted.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Whether it was not checked because nothing put it to the test. Another trial can then still meet it, which is not
    /// so if a miss may have gone unseen.
    #[serde(default, rename = "idle", skip_serializing_if = "core::ops::Not::not")]
    pub is_idle: bool,
    /// The number of trials in which it ended so. It is absent if single trials do not decide it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trials: Option<u64>,
    /// The amount of an `at_most` or an `at_least`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub limit: u64,
    /// For a limit, what those trials showed of each topic or group that it applies to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subjects: Vec<SubjectResult>,
}

/// The part of one subject in the result of a limit. A limit on a count applies to the sum of all subjects.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SubjectResult {
    /// Whose part it is.
    pub subject: Subject,
    /// Whether it has a part in a miss.
    #[serde(rename = "missed", skip_serializing_if = "core::ops::Not::not")]
    pub is_missed: bool,
    /// The evidence: how many of its records were judged.
    pub judged: u64,
    /// What the count or the check came to. A measure has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<u64>,
    /// How many records of a count each cause accounts for.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub causes: BTreeMap<Cause, u64>,
}

/// Where a requirement was asked for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A count or a check in `forbid`.
    Forbid,
    /// One in `at_most`.
    AtMost,
    /// One in `at_least`.
    AtLeast,
    /// One in `expect`.
    Expect,
    /// A measure that has a bound.
    Measure,
    /// A pipeline's guarantee.
    Pipeline,
    /// An entry of `[[invariants]]`.
    Invariant,
    /// An entry of `[[faults]]`, or the nemesis. It must take effect.
    Fault,
    /// The comparison with `--baseline`.
    Baseline,
    /// A failure that a drill must try.
    Failure,
    /// A selected scenario, whose trials must run.
    Scenario,
    /// The shards of a merged run, which must all be there.
    Shards,
    /// A weakened setting, which a suite must notice if it does harm.
    Weakening,
    /// A setting that Trial does not model, or that Kafka refuses.
    Option,
}

/// How a requirement ended, from good to bad.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It was put to the test, and held.
    Met,
    /// Whether it holds is not known, and the scenario's `allow` accepts that.
    Accepted,
    /// Whether it holds is not known.
    NotChecked,
    /// It does not hold.
    Missed,
}

/// Requirements, ordered by kind and name. They can be merged across trials and shards in any order.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Requirements(Vec<Requirement>);

/// The requirements of several scenarios, each with its scenario's name. That is empty for those of a whole run.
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
    /// Whether it names this count, or a check whose findings are about the same records.
    pub fn is_about(&self, count: crate::account::Count) -> bool {
        let check = self.name.split(' ').next().unwrap_or_default();
        self.name == count.key() || count.checks().contains(&check)
    }

    /// A requirement that nothing has put to the test yet.
    pub fn open(kind: Kind, name: impl Into<String>) -> Requirement {
        Requirement::new(kind, name).idle("no trial put it to the test")
    }

    /// The same, but met.
    pub fn met(self) -> Requirement {
        self.ended(Status::Met, false, String::new())
    }

    /// A requirement that was met.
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

    /// The same, but missed.
    pub fn missed(self, reason: impl Into<String>) -> Requirement {
        self.ended(Status::Missed, false, reason.into())
    }

    /// The same, but not checked: it may have been missed unseen.
    pub fn unknown(self, reason: impl Into<String>) -> Requirement {
        self.ended(Status::NotChecked, false, reason.into())
    }

    /// The same, but not checked: nothing put it to the test.
    pub fn idle(self, reason: impl Into<String>) -> Requirement {
        self.ended(Status::NotChecked, true, reason.into())
    }

    /// The same, but accepted by the user.
    pub fn accepted(self, reason: impl Into<String>) -> Requirement {
        self.ended(Status::Accepted, false, reason.into())
    }

    fn ended(self, status: Status, is_idle: bool, reason: String) -> Requirement {
        Requirement {
            status,
            reason,
            is_idle,
            ..self
        }
    }

    /// Its kind and its name: `forbid lost`.
    pub fn title(&self) -> String {
        format!("{} {}", self.kind, self.name).trim_end().to_owned()
    }

    /// Of the results of two trials, the one that ranks higher stands for both.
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
    /// Whether nothing was asked for, or the file is from before 0.11.0.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each of them.
    pub fn iter(&self) -> impl Iterator<Item = &Requirement> {
        self.0.iter()
    }

    /// Those that were not checked.
    pub fn not_checked(&self) -> impl Iterator<Item = &Requirement> {
        self.iter().filter(|one| one.status == Status::NotChecked)
    }

    /// The one of this kind and name.
    pub fn get(&self, kind: Kind, name: &str) -> Option<&Requirement> {
        Some(&self.0[self.position(kind, name).ok()?])
    }

    /// Adds a result, and merges it with what is known of the same requirement.
    pub fn add(&mut self, requirement: Requirement) {
        match self.position(requirement.kind, &requirement.name) {
            Ok(index) => self.0[index].merge(requirement),
            Err(index) => self.0.insert(index, requirement),
        }
    }

    /// Adds a result in place of what is known of the same requirement.
    pub fn set(&mut self, requirement: Requirement) {
        match self.position(requirement.kind, &requirement.name) {
            Ok(index) => self.0[index] = requirement,
            Err(index) => self.0.insert(index, requirement),
        }
    }

    /// Accepts the doubts that a scenario's `allow` names. `reasons` has the reason for each, by the requirement's title.
    ///
    /// A miss stands, unless it is a weakening's: that only says that the suite has a gap.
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

    /// Keeps only those for which `keep` is true.
    pub fn retain(&mut self, keep: impl FnMut(&Requirement) -> bool) {
        self.0.retain(keep);
    }

    /// Lets other trials decide all that were not checked.
    pub fn leave_to_other_trials(&mut self) {
        for requirement in &mut self.0 {
            requirement.is_idle = matches!(requirement.status, Status::NotChecked | Status::Accepted);
        }
    }

    /// Adds other trials of the same scenario.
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
    /// The requirements of a single scenario, which need not be named.
    pub fn of(requirements: Requirements) -> Listing {
        let mut listing = Listing::default();
        listing.add("", requirements);
        listing
    }

    pub fn add(&mut self, scenario: &str, requirements: Requirements) {
        self.0
            .extend(requirements.0.into_iter().map(|one| (scenario.to_owned(), one)));
    }

    /// Removes the requirements that nothing put to the test, since the trials of another shard may.
    pub fn leave_idle_to_other_shards(&mut self) {
        self.0.retain(|(_, one)| !one.is_idle);
    }

    pub fn count(&self, status: Status) -> u64 {
        self.0.iter().filter(|(_, one)| one.status == status).count() as u64
    }

    /// `not checked: orders: forbid skipped: the scenario has no worker`, for each that was not checked.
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

    /// The same, and then how a file accepts such a doubt.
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

    /// `1 requirement missed, 2 not checked`, or `3 requirements met` if all were. `None` if there are none.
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

    /// `; 1 requirement not checked`, to follow a verdict. It is empty if all were checked.
    pub fn caveat(&self) -> String {
        match self.count(Status::NotChecked) {
            0 => String::new(),
            open => format!("; {} not checked", counted(open, "requirement")),
        }
    }

    /// A table of the worst ones. It is empty if there are none.
    pub fn markdown(&self) -> String {
        /// CI systems limit the size of a page.
        const WORST: usize = 50;
        if self.0.is_empty() {
            return String::new();
        }
        let mut worst = Vec::from_iter(&self.0);
        worst.sort_by_key(|(_, one)| core::cmp::Reverse(one.status));
        let first = usize::from(self.0.iter().all(|(scenario, _)| scenario.is_empty()));
        let head = ["scenario", "requirement", "result", "reason"][first..].to_vec();
        let labels = head.len();
        let mut table = Table::new(head, labels);
        for (scenario, one) in worst.into_iter().take(WORST) {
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

/// `not checked: forbid skipped: the scenario has no worker`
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
