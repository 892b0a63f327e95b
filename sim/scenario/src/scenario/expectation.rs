//! What must come out of the trials, as a scenario file says it: `expect`, `forbid`, `allow`, `at_most`, `at_least`.

use std::collections::BTreeMap;

use crate::nearest::nearest;
use crate::toml_file::reader::{Named, Value};
use crate::toml_file::writer::{inline, text, texts};
use crate::verdict::{Check, Weakness};

/// What must come out of every trial of the scenario.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Expectation {
    /// No violation; anomalies that the contract allows are counted.
    #[default]
    Pass,
    /// The named checks must each be found (as a violation or as allowed) in at least one of the scenario's trials,
    /// and no other check may be violated in any.
    Finds(Vec<String>),
}

/// Numbers of findings of one trial, by check: violations, and what the contract allows.
pub type Bounds = BTreeMap<Check, u64>;

impl Expectation {
    /// As it stands behind `expect`.
    pub(super) fn write(&self) -> String {
        match self {
            Expectation::Pass => text("pass"),
            Expectation::Finds(names) => texts(names),
        }
    }
}

/// Reads `at_most`.
pub(super) fn at_most(value: &Value<'_>, forbid: &[String]) -> Bounds {
    counts(bounds(value, "reprocessed = 20", forbid))
}

/// Reads `at_least`, which must be possible together with `at_most`.
pub(super) fn at_least(value: &Value<'_>, forbid: &[String], at_most: &Bounds) -> Bounds {
    let at_least = bounds(value, "lost-write = 1", forbid);
    for (bound, check, least) in &at_least {
        if let Some(most) = at_most.get(check).filter(|most| least > most) {
            let message = format!(
                "`{}` cannot be found at least {least} and at most {most} times",
                bound.name
            );
            bound.problem(message, "lower `at_least`, or raise `at_most`");
        }
    }
    counts(at_least)
}

/// Writes either of them.
pub(super) fn write_bounds(bounds: &Bounds) -> String {
    inline(bounds.iter().map(|(check, count)| format!("{} = {count}", check.id())))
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
        return Expectation::Finds(names.iter().filter_map(check).collect());
    }
    match value.text() {
        Some("pass") | None => Expectation::Pass,
        Some(name) => {
            let hint = match Check::from_name(name) {
                Some(_) => format!("write a list: `expect = [\"{name}\"]`"),
                None => "write `\"pass\"`, or a list of checks: `[\"lost-write\"]`".to_owned(),
            };
            value.problem(format!("`expect` cannot be `{name}`"), hint);
            Expectation::Pass
        }
    }
}

/// Reads `forbid`. What is expected cannot be forbidden as well.
pub(super) fn forbidden(value: &Value<'_>, expect: &Expectation) -> Vec<String> {
    let values = value.list().unwrap_or_default();
    let mut names = Vec::new();
    for value in &values {
        let Some(name) = check(value) else { continue };
        if matches!(expect, Expectation::Finds(expected) if expected.contains(&name)) {
            let message = format!("`{}` is expected and forbidden", value.text().unwrap_or_default());
            value.problem(message, "remove it from `expect`, or from `forbid`");
        }
        names.push(name);
    }
    names
}

/// Reads `allow`. What is forbidden cannot be allowed as well.
pub(super) fn allowed(value: &Value<'_>, forbid: &[String]) -> Vec<String> {
    let mut names = Vec::new();
    for value in &value.list().unwrap_or_default() {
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

/// Where the bound stands, the check, and how often.
type Bound<'a> = (Named<'a>, Check, u64);

/// The counts of a table such as `{ reprocessed = 20 }`.
fn bounds<'a>(value: &Value<'a>, example: &str, forbid: &[String]) -> Vec<Bound<'a>> {
    let entries = value.named(example).unwrap_or_default();
    let bound = |entry: Named<'a>| {
        let Some(check) = Check::from_name(entry.name) else {
            entry.problem(format!("unknown check `{}`", entry.name), check_hint(entry.name));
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
    for (place, (entry, check, _)) in bounds.iter().enumerate() {
        if bounds[..place].iter().any(|(_, before, _)| before == check) {
            let message = format!("`{}` has a bound already", check.title());
            entry.problem(message, "its id and its name mean one check: remove one of them");
        }
    }
    bounds
}

/// The id of the check that is named.
fn check(value: &Value<'_>) -> Option<String> {
    let name = value.text()?;
    let check = Check::from_name(name);
    if check.is_none() {
        value.problem(format!("unknown check `{name}`"), check_hint(name));
    }
    check.map(|check| check.id().to_owned())
}

/// The way out when no check has this name.
#[must_use]
pub fn check_hint(name: &str) -> String {
    if Weakness::from_name(name).is_some() {
        return "that is a weakness of Kafka, which only `allow` takes: name the check that reports it".to_owned();
    }
    match nearest(name, Check::names()) {
        Some(near) => format!("did you mean `{near}`?"),
        None => "`trial list` lists the checks".to_owned(),
    }
}

/// How `allow` stores the name of a check, or of a weakness of Kafka.
#[must_use]
pub fn allowed_id(name: &str) -> Option<&'static str> {
    let weakness = || Weakness::from_name(name).map(Weakness::name);
    Check::from_name(name).map(Check::id).or_else(weakness)
}

/// The way out when `allow` has a name of neither.
#[must_use]
pub fn allow_hint(name: &str) -> String {
    match nearest(name, Check::names().chain(Weakness::NAMES.iter().copied())) {
        Some(near) => format!("did you mean `{near}`?"),
        None => check_hint(name),
    }
}
