//! The keys that state a scenario's expected results: `expect`, `forbid`, `allow`, `at_most` and `at_least`.
//!
//! All but `allow` accept the names of record counts, such as `lost`, as well as of checks. The lists store a count as
//! its [`Count::key`], and a check as its [`Check::id`].

use std::collections::BTreeMap;

use reports::record_counts::Count;
use sim_events::checks::{Check, Weakness};

use super::Scenario;
use crate::nearest::{did_you_mean, nearest};
use crate::toml_file::keys::Default::Required;
use crate::toml_file::keys::{Section, Type, key};
use crate::toml_file::reader::{NamedValue, Table, Value};
use crate::toml_file::writer::{inline, list, text, texts};

/// The result that a scenario expects of its trials.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Expectation {
    /// No violations. Anomalies that the contract allows are only counted.
    #[default]
    Pass,
    /// Each named count and check must occur, as a violation or as allowed, in at least one trial. No other check may
    /// be violated in any trial.
    Finds(Vec<String>),
}

/// Per-check bounds on the number of findings in one trial, counting both violations and allowed findings.
pub type Bounds = BTreeMap<Check, u64>;

/// Bounds on the record counts of one trial, summed over its topics or groups.
pub type CountBounds = BTreeMap<Count, u64>;

impl Expectation {
    /// The keys of the counts and the ids of the checks that must occur.
    pub fn names(&self) -> &[String] {
        match self {
            Expectation::Pass => &[],
            Expectation::Finds(names) => names,
        }
    }

    /// The TOML value of `expect`.
    pub(super) fn write(&self) -> String {
        match self {
            Expectation::Pass => text("pass"),
            Expectation::Finds(names) => texts(names),
        }
    }
}

impl Scenario {
    /// Adds a check to `forbid`, unless the scenario already mentions the check or its count. Returns whether it was
    /// added.
    pub fn forbid_unless_named(&mut self, check: Check) -> bool {
        let bounded = self.at_most.keys().chain(self.at_least.keys()).map(|check| check.id());
        let counts = self
            .counts_at_most
            .keys()
            .chain(self.counts_at_least.keys())
            .map(|count| count.key());
        let listed = self.expect.names().iter().chain(&self.forbid).chain(&self.allow);
        let mut names = listed.map(String::as_str).chain(bounded).chain(counts);
        let is_named = names.any(|name| {
            name == check.id() || Count::from_name(name).is_some_and(|count| count.checks().contains(&check.id()))
        });
        if !is_named {
            self.forbid.push(check.id().to_owned());
        }
        !is_named
    }
}

/// Reads the checks in `at_most`.
pub(super) fn at_most(value: &Value<'_>, forbid: &[String]) -> Bounds {
    counts(bounds(value, "repeated = 20", forbid))
}

/// Reads `at_least`, and checks that it is consistent with `at_most`.
pub(super) fn at_least(value: &Value<'_>, forbid: &[String], at_most: &Bounds) -> Bounds {
    let at_least = bounds(value, "lost-write = 1", forbid);
    for (bound, check, min) in &at_least {
        if let Some(max) = at_most.get(check).filter(|max| min > max) {
            let message = format!(
                "`{}` cannot be found at least {min} and at most {max} times",
                bound.name
            );
            bound.problem(message, "lower `at_least`, or raise `at_most`");
        }
    }
    counts(at_least)
}

/// Reads the counts in `at_most`.
pub(super) fn counts_at_most(top: &Table<'_>, forbid: &[String]) -> Option<CountBounds> {
    let bounds = count_bounds(top, "at_most", forbid)?.into_iter();
    Some(bounds.map(|(_, count, max)| (count, max)).collect())
}

/// Reads the counts in `at_least`, and checks that they are consistent with `at_most`.
pub(super) fn counts_at_least(top: &Table<'_>, forbid: &[String], at_most: &CountBounds) -> Option<CountBounds> {
    let mut at_least = CountBounds::new();
    for (entry, count, min) in count_bounds(top, "at_least", forbid)? {
        if let Some(max) = at_most.get(&count).filter(|max| min > **max) {
            let message = format!("`{}` cannot be at least {min} and at most {max}", entry.name);
            entry.problem(message, "lower `at_least`, or raise `at_most`");
        }
        at_least.insert(count, min);
    }
    Some(at_least)
}

/// Reads the entries under `key` that name counts. [`bounds`] reads the other entries, and reports a value that is not
/// a table.
fn count_bounds<'a>(top: &Table<'a>, key: &str, forbid: &[String]) -> Option<Vec<(NamedValue<'a>, Count, u64)>> {
    let mut bounds: Vec<(NamedValue<'a>, Count, u64)> = Vec::new();
    for entry in top.get(key).filter(Value::is_table)?.named("")? {
        let Some(count) = Count::from_name(entry.name) else {
            continue;
        };
        let limit = if entry.value.is_zero() {
            Some(0)
        } else {
            entry.value.count()
        };
        if forbid.iter().any(|name| name == count.key()) {
            let message = format!("`{}` is forbidden, and has a bound", entry.name);
            entry.problem(message, "remove the bound, or remove the count from `forbid`");
        } else if bounds.iter().any(|(_, before, _)| *before == count) {
            let message = format!("`{}` has a bound already", count.key());
            entry.problem(message, "both spellings mean one count: remove one of them");
        }
        bounds.extend(limit.map(|limit| (entry, count, limit)));
    }
    Some(bounds)
}

/// Writes `at_most` or `at_least`.
pub(super) fn write_bounds(checks: &Bounds, counts: &CountBounds) -> String {
    let counts = counts.iter().map(|(count, limit)| (count.key(), limit));
    let checks = checks.iter().map(|(check, limit)| (check.id(), limit));
    inline(counts.chain(checks).map(|(name, limit)| format!("{name} = {limit}")))
}

fn counts(bounds: Vec<Bound<'_>>) -> Bounds {
    bounds.into_iter().map(|(_, check, count)| (check, count)).collect()
}

/// Reads `expect`.
pub(super) fn expected(value: &Value<'_>) -> Expectation {
    if value.is_list() {
        let names = value.list().unwrap_or_default();
        if names.is_empty() {
            value.problem(
                "`expect` names no check",
                "write `expect = \"pass\"` if nothing should be found",
            );
        }
        return Expectation::Finds(names.iter().filter_map(stored_name).collect());
    }
    match value.text() {
        Some("pass") | None => Expectation::Pass,
        Some(name) => {
            let hint = match required_id(name) {
                Some(_) => format!("write a list: `expect = [\"{name}\"]`"),
                None => "write `\"pass\"`, or a list of checks: `[\"lost-write\"]`".to_owned(),
            };
            value.problem(format!("`expect` cannot be `{name}`"), hint);
            Expectation::Pass
        }
    }
}

/// Reads `forbid`, and rejects names that are also expected.
pub(super) fn forbidden(value: &Value<'_>, expect: &Expectation) -> Vec<String> {
    let values = value.list().unwrap_or_default();
    let mut names = Vec::new();
    for value in &values {
        let Some(name) = stored_name(value) else { continue };
        if matches!(expect, Expectation::Finds(expected) if expected.contains(&name)) {
            let message = format!("`{}` is expected and forbidden", value.text().unwrap_or_default());
            value.problem(message, "remove it from `expect`, or from `forbid`");
        }
        names.push(name);
    }
    names
}

/// The keys of a table entry in `allow`.
pub(super) const ACCEPTED: Section = Section {
    name: "allow",
    meaning: "a requirement that may go unchecked. A trial that checks it and misses it still fails",
    rules: &[],
    keys: &[
        key(
            "requirement",
            Type::String,
            Required,
            "its name, as the `not checked:` line prints it: `forbid lost`",
        ),
        key(
            "reason",
            Type::String,
            Required,
            "why it is acceptable that the requirement is not checked",
        ),
    ],
};

/// Reads the table entries of `allow`. [`allowed`] reads the other entries, and reports a value that is not a list.
pub(super) fn accepted(top: &Table<'_>) -> Option<BTreeMap<String, String>> {
    let entries = top.get("allow").filter(Value::is_list)?.list()?;
    let read = |entry: &Value<'_>| {
        let table = entry.table()?;
        let [requirement, reason] = ["requirement", "reason"].map(|key| {
            let value = table.required(key)?;
            let text = value.text()?.trim();
            if text.is_empty() {
                value.problem(format!("`{key}` is empty"), "say what is accepted, and why");
            }
            Some(text.to_owned())
        });
        requirement.zip(reason)
    };
    Some(
        entries
            .iter()
            .filter(|entry| entry.is_table())
            .filter_map(read)
            .collect(),
    )
}

/// Writes `allow`, unless it is empty.
pub(super) fn write_allowed(names: &[String], accepted: &BTreeMap<String, String>) -> Option<String> {
    let table =
        |(title, reason): (&String, &String)| format!("{{ requirement = {}, reason = {} }}", text(title), text(reason));
    let entries = names.iter().map(|name| text(name)).chain(accepted.iter().map(table));
    (names.len() + accepted.len() > 0).then(|| list(entries))
}

/// Reads the names in `allow`, and rejects names that are also forbidden.
pub(super) fn allowed(value: &Value<'_>, forbid: &[String]) -> Vec<String> {
    let mut names = Vec::new();
    for value in value
        .list()
        .unwrap_or_default()
        .iter()
        .filter(|value| !value.is_table())
    {
        let Some(written) = value.text() else { continue };
        let Some(name) = allowed_id(written).map(str::to_owned) else {
            value.problem(format!("unknown check `{written}`"), allow_hint(written));
            continue;
        };
        if forbid.contains(&name) {
            let message = format!("`{written}` is allowed and forbidden");
            value.problem(message, "remove it from `allow`, or from `forbid`");
        }
        names.push(name);
    }
    names
}

/// A bound's TOML entry, its check, and its value.
type Bound<'a> = (NamedValue<'a>, Check, u64);

/// Reads the bounds on checks from a table such as `{ reprocessed = 20 }`.
fn bounds<'a>(value: &Value<'a>, example: &str, forbid: &[String]) -> Vec<Bound<'a>> {
    let entries = value.named(example).unwrap_or_default();
    let bound = |entry: NamedValue<'a>| {
        let Some(check) = Check::from_name(entry.name) else {
            if Count::from_name(entry.name).is_none() {
                entry.problem(
                    format!("unknown count or check `{}`", entry.name),
                    required_hint(entry.name),
                );
            }
            return None;
        };
        if entry.value.is_zero() {
            let message = format!("a bound of `{}` cannot be 0", entry.name);
            let hint = match value.name() {
                "at_most" => format!("`forbid = [\"{}\"]` fails a trial that finds any", entry.name),
                _ => "at least 1, or remove it".to_owned(),
            };
            entry.value.problem(message, hint);
            return None;
        }
        let count = entry.value.count()?;
        if forbid.iter().any(|name| name == check.id()) {
            let message = format!("`{}` is forbidden, and has a bound", entry.name);
            entry.problem(message, "remove the bound, or remove the check from `forbid`");
        }
        Some((entry, check, count))
    };
    let bounds: Vec<Bound<'_>> = entries.into_iter().filter_map(bound).collect();
    for (index, (entry, check, _)) in bounds.iter().enumerate() {
        if bounds[..index].iter().any(|(_, before, _)| before == check) {
            let message = format!("`{}` has a bound already", check.title());
            entry.problem(message, "its id and its name mean one check: remove one of them");
        }
    }
    bounds
}

/// Reads the name of a count or a check.
fn stored_name(value: &Value<'_>) -> Option<String> {
    let name = value.text()?;
    let id = required_id(name);
    if id.is_none() {
        value.problem(format!("unknown count or check `{name}`"), required_hint(name));
    }
    id.map(str::to_owned)
}

/// The canonical id under which `expect` and `forbid` store a count or a check.
fn required_id(name: &str) -> Option<&'static str> {
    let count = || Count::from_name(name).map(Count::key);
    Check::from_name(name).map(Check::id).or_else(count)
}

/// The hint for a name that is neither a count nor a check. If a count and a check are equally close, it suggests the
/// count.
fn required_hint(name: &str) -> String {
    let counts = || Count::ALL.iter().map(|count| count.key());
    if Weakness::from_name(name).is_some() {
        return check_hint(name);
    }
    let all = Vec::from_iter(counts()).join(", ");
    match nearest(name, counts().chain(Check::names())) {
        Some(near) if Count::from_name(near).is_some() => format!("did you mean `{near}`?"),
        // A check with a similar name may be unrelated, as `txn-order` is to `disorder`, so list the counts too.
        Some(near) => format!("did you mean `{near}`? If not, the counts are {all}"),
        None => format!("the counts are {all}; `trial list checks` lists the checks"),
    }
}

/// The hint for an unknown check name.
pub fn check_hint(name: &str) -> String {
    if Weakness::from_name(name).is_some() {
        return "that is a weakness of Kafka, which only `allow` takes: name the check that reports it".to_owned();
    }
    did_you_mean(name, Check::names(), "`trial list` lists the checks")
}

/// The canonical id under which `allow` stores a check or a weakness of Kafka.
pub fn allowed_id(name: &str) -> Option<&'static str> {
    let weakness = || Weakness::from_name(name).map(Weakness::name);
    Check::from_name(name).map(Check::id).or_else(weakness)
}

/// The hint for a name in `allow` that is neither a check nor a weakness.
pub fn allow_hint(name: &str) -> String {
    if Count::from_name(name).is_some() {
        return "that is a count, which fails a trial only if `forbid` or `at_most` names it".to_owned();
    }
    let known = Check::names().chain(Weakness::NAMES.iter().copied());
    did_you_mean(name, known, &check_hint(name))
}
