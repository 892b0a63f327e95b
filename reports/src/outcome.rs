//! A short summary of what happened to the records of a trial or a scenario. It is shown first in table rows, reports
//! and plots.

use core::cmp::Reverse;
use core::fmt;

use crate::chart::is_loss;
use crate::details::Details;
use crate::figures::Figure;
use crate::record::RunRecord;
use crate::record_counts::Count;
use crate::requirements::{Kind, Status};
use crate::verdict::Word;

/// The maximum number of anomaly kinds that an outcome names. The others appear in the record counts.
const MAX_NAMED: usize = 2;
/// Shorter waits are not reported, because a starting cluster normally accepts no writes for a few seconds.
const LONG_WAIT_SECONDS: f64 = 15.0;

/// A summary such as `39 lost, as expected`, `nothing lost; recovered in 11 s` or `FAILED: 12 duplicated`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    /// What happened to the records, or why the trials failed.
    pub records: String,
    /// Whether and when clients recovered, if anything delayed them.
    pub timing: Option<String>,
    pub severity: Severity,
}

/// Determines the colour of an [`Outcome`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Severity {
    /// No record had an anomaly.
    Clean,
    /// Records had a lesser anomaly such as repeats or reordering, a group cannot keep up, or the trials had no
    /// verdict.
    Disturbed,
    /// Records were lost or skipped, but the scenario tolerates that.
    Harmed,
    /// The scenario failed.
    Failed,
}

impl Outcome {
    /// The outcome of one trial.
    pub fn of_record(record: &RunRecord) -> Outcome {
        Outcome::new(record.verdict, &record.details)
    }

    /// The outcome of trials that had this verdict.
    pub fn new(verdict: Word, details: &Details) -> Outcome {
        let totals = &details.account;
        let mut anomalies = [Count::ANOMALIES, Count::UNPROCESSED].concat();
        anomalies.retain(|count| totals.sum(*count).records > 0);
        // Sort losses first, then by count, so that a few duplicates do not hide many dead letters.
        anomalies.sort_by_key(|count| Reverse((is_loss(*count), totals.sum(*count).records)));
        let severity = match verdict {
            Word::Missed | Word::Violation | Word::Error => Severity::Failed,
            _ if anomalies.iter().copied().any(is_loss) => Severity::Harmed,
            Word::Pass
                if anomalies.is_empty() && totals.overload().is_none() && unexplained_wait(details).is_none() =>
            {
                Severity::Clean
            }
            _ => Severity::Disturbed,
        };
        let records = match verdict {
            Word::Pass | Word::Allowed => tolerated(details, &anomalies),
            Word::Found => expected(details, &anomalies),
            Word::Missed | Word::Violation => format!("FAILED: {}", failure(verdict, details, &anomalies)),
            Word::Inconclusive if anomalies.is_empty() => "no verdict".to_owned(),
            Word::Inconclusive => format!("no verdict; {}", amounts(details, &anomalies)),
            Word::Error => "FAILED: an error in Trial".to_owned(),
        };
        Outcome {
            records,
            timing: timing(details),
            severity,
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.timing {
            Some(timing) => write!(f, "{}; {timing}", self.records),
            None => f.write_str(&self.records),
        }
    }
}

/// Formats the first few counts, as in `39 lost, 34 reordered`.
fn amounts(details: &Details, counts: &[Count]) -> String {
    let amount = |count: &Count| match (count, details.account.sum(*count)) {
        (Count::Failed, amount) if amount.records == 1 => format!("{amount} failed send"),
        (Count::Failed, amount) => format!("{amount} failed sends"),
        (_, amount) => format!("{amount} {}", count.name()),
    };
    Vec::from_iter(counts.iter().take(MAX_NAMED).map(amount)).join(", ")
}

fn tolerated(details: &Details, anomalies: &[Count]) -> String {
    let totals = &details.account;
    if !anomalies.is_empty() {
        amounts(details, anomalies)
    } else if totals.is_empty() {
        // Files of older releases have no counts.
        "passed".to_owned()
    } else if totals.sum(Count::Acknowledged).records == 0 && totals.sum(Count::Processed).records == 0 {
        "no records".to_owned()
    } else if totals.sum(Count::Lost).is_exact && totals.sum(Count::Skipped).is_exact {
        "nothing lost".to_owned()
    } else {
        "no loss seen".to_owned()
    }
}

/// Describes a run that found what it expected. Only the anomalies that the scenario names are called expected.
fn expected(details: &Details, anomalies: &[Count]) -> String {
    let shown = details.requirements.iter();
    let shown = Vec::from_iter(shown.filter(|one| one.kind == Kind::Expect && one.status == Status::Met));
    let (expected, others): (Vec<Count>, Vec<Count>) = anomalies
        .iter()
        .partition(|count| shown.iter().any(|one| one.is_about(**count)));
    let text = match shown.first() {
        Some(one) if expected.is_empty() => format!("{}, as expected", one.name),
        None => return tolerated(details, anomalies),
        _ => format!("{}, as expected", amounts(details, &expected)),
    };
    with_losses(text, details, &others)
}

/// Describes what failed. Never says that nothing was lost, because a pipeline can lose data that no count covers.
fn failure(verdict: Word, details: &Details, anomalies: &[Count]) -> String {
    let missed = Vec::from_iter(details.requirements.iter().filter(|one| one.status == Status::Missed));
    let is_failing = |count: &&Count| {
        let mut limits = missed
            .iter()
            .filter(|one| matches!(one.kind, Kind::Forbid | Kind::AtMost));
        limits.any(|one| one.is_about(**count))
            || count.checks().iter().any(|id| details.violated_rules.contains_key(*id))
    };
    let (failing, others): (Vec<Count>, Vec<Count>) = anomalies.iter().partition(is_failing);
    let text = if !failing.is_empty() {
        amounts(details, &failing)
    } else if let Some(check) = details.failed_check.as_ref().or(details.violated_rules.keys().next()) {
        check.clone()
    } else {
        match missed.first() {
            Some(one) if one.kind == Kind::Expect => format!("no {}", one.name),
            Some(one) if one.kind == Kind::Measure => one.name.clone(),
            Some(one) => one.title(),
            None => verdict.to_string(),
        }
    };
    with_losses(text, details, &others)
}

/// Appends the lost or skipped records among `others`, since a reader would otherwise assume that there are none.
fn with_losses(text: String, details: &Details, others: &[Count]) -> String {
    match others.first() {
        Some(&count @ (Count::Lost | Count::Skipped)) => format!("{text}; also {}", amounts(details, &[count])),
        _ => text,
    }
}

/// The longest outage of a topic, if it is long and no recovery from a fault covers it.
fn unexplained_wait(details: &Details) -> Option<f64> {
    let outages = details.account.topics.values().filter_map(|topic| topic.longest_outage);
    let recovery = details
        .figures
        .spread(Figure::Recovery)
        .map_or(0.0, |spread| spread.max);
    outages
        .reduce(f64::max)
        .filter(|seconds| *seconds > recovery + LONG_WAIT_SECONDS)
}

fn timing(details: &Details) -> Option<String> {
    if let Some(overload) = details.account.overload() {
        return Some(overload);
    }
    if let Some(seconds) = unexplained_wait(details) {
        return Some(format!("sends waited up to {}", Figure::Recovery.show(seconds)));
    }
    let longest = details.figures.spread(Figure::Recovery)?.max;
    let time = Figure::Recovery.show(longest);
    let trials = details.figures.trials();
    if !trials.iter().all(|trial| trial.is_recovered()) {
        return Some("recovery unfinished".to_owned());
    }
    let preposition = if trials.len() > 1 { "within" } else { "in" };
    (longest > 0.0).then(|| format!("recovered {preposition} {time}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn outcome(verdict: Word, topic: &Value, more: Value) -> String {
        let mut counts = json!({ "acknowledged": 900, "failed": 0, "not_sent": 0, "aborted": 0, "lost": 0,
            "duplicated": 0, "reordered": 0 });
        counts
            .as_object_mut()
            .unwrap()
            .extend(topic.as_object().unwrap().clone());
        let mut details = more;
        details["record_counts"] = json!({ "topics": { "orders": counts } });
        Outcome::new(verdict, &serde_json::from_value(details).unwrap()).to_string()
    }

    #[test]
    fn an_outcome_says_what_happened_to_the_records() {
        let required =
            |kind, name, status| json!({ "requirements": [{ "kind": kind, "name": name, "status": status }] });
        let recovery = |recovered| json!({ "figures": [{ "recoveries": [{ "fault": "kill", "at": 5, "seconds": 11, "recovered": recovered }] }] });
        let (clean, both) = (json!({}), json!({ "lost": 39, "duplicated": 4 }));
        let violated = json!({ "violated_rules": { "R11": ["rule"] }, "failed_check": "missing-output" });
        for (verdict, topic, more, text) in [
            (Word::Pass, &clean, recovery(true), "nothing lost; recovered in 11 s"),
            (Word::Pass, &clean, recovery(false), "nothing lost; recovery unfinished"),
            (Word::Pass, &json!({ "lost": null }), json!({}), "no loss seen"),
            (Word::Pass, &json!({ "acknowledged": 0 }), json!({}), "no records"),
            (
                Word::Pass,
                &json!({ "longest_outage": 49 }),
                json!({}),
                "nothing lost; sends waited up to 49 s",
            ),
            (
                Word::Pass,
                &json!({ "duplicated": 1, "reordered": 2, "aborted": 51 }),
                json!({}),
                "51 aborted, 2 reordered",
            ),
            (
                Word::Allowed,
                &json!({ "lost": 1, "duplicated": 90 }),
                json!({}),
                "1 lost, 90 duplicated",
            ),
            (Word::Allowed, &both, json!({}), "39 lost, 4 duplicated"),
            (
                Word::Found,
                &both,
                required("expect", "lost-write", "met"),
                "39 lost, as expected",
            ),
            (
                Word::Found,
                &both,
                required("expect", "duplicate", "met"),
                "4 duplicated, as expected; also 39 lost",
            ),
            (
                Word::Violation,
                &both,
                required("forbid", "lost", "missed"),
                "FAILED: 39 lost",
            ),
            (Word::Violation, &clean, violated, "FAILED: missing-output"),
            (
                Word::Missed,
                &both,
                required("measure", "lag(a) below 9", "missed"),
                "FAILED: lag(a) below 9; also 39 lost",
            ),
            (
                Word::Missed,
                &clean,
                required("expect", "lost-write", "missed"),
                "FAILED: no lost-write",
            ),
            (Word::Inconclusive, &clean, json!({}), "no verdict"),
        ] {
            assert_eq!(outcome(verdict, topic, more), text);
        }
    }
}
