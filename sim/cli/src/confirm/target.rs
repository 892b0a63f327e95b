//! The failure that `trial confirm` looks for, and whether a trial shows it.

use reports::record_counts::Count;
use reports::requirements::Kind;
use sim_check::is_checked_on_kafka;
use sim_events::checks::{Check, Word};
use sim_programs::executors::kafka::unjudged::measure_obstacle;
use sim_runner::trial::Outcome;
use sim_runner::trial::outcome::Signature;
use sim_scenario::scenario::Scenario;

/// The failure to confirm: the count, check or measure in a finding's `[failure]`, or else the scenario's `expect`. If
/// there is neither, any failure counts.
pub(super) struct Target {
    /// The checks to look for. The flag is true if a finding counts even when Kafka's contract allows it.
    checks: Vec<(Check, bool)>,
    /// The checks that need the model's internal state, and so cannot run on real Kafka.
    pub unchecked: Vec<Check>,
    measure: Option<String>,
    /// The counts to look for, each with the number of records that it must exceed.
    counts: Vec<(Count, u64)>,
    /// Whether part of the failure cannot be observed on real Kafka.
    pub is_unobservable: bool,
}

impl Target {
    pub fn of(scenario: &Scenario) -> Target {
        let checks = |names: &[String]| Vec::from_iter(names.iter().filter_map(|name| Check::from_name(name)));
        let expected = checks(scenario.expect.names());
        let named = [expected.clone(), checks(&scenario.forbid)].concat();
        let failure = scenario
            .failure
            .as_ref()
            .map(|failure| Signature::from(failure.signature.clone()));
        if let Some(Signature::Measure(name)) = failure {
            let mut measures = scenario.measures.iter().filter(|measure| measure.to_string() == name);
            return Target {
                checks: Vec::new(),
                unchecked: Vec::new(),
                is_unobservable: measures.all(|measure| measure_obstacle(scenario, measure).is_some()),
                measure: Some(name),
                counts: Vec::new(),
            };
        }
        let (counts, expected) = match failure {
            Some(Signature::Count(Kind::Forbid | Kind::AtMost, count)) => {
                let max = scenario.counts_at_most.get(&count).copied().unwrap_or(0);
                (vec![(count, max)], Vec::new())
            }
            Some(Signature::Finding(..)) => (Vec::new(), expected),
            _ => {
                let counts = scenario.expect.names().iter().filter_map(|name| Count::from_name(name));
                (counts.map(|count| (count, 0)).collect(), expected)
            }
        };
        let mut targets = failure
            .and_then(|failure| failure.check())
            .map_or(expected, |check| vec![check]);
        // On the wire, a consumer that never catches up (L8) shows as a stalled consumer.
        if targets.contains(&Check::L8) && !targets.contains(&Check::StalledConsumer) {
            targets.push(Check::StalledConsumer);
        }
        // L5 reports unfinished operations. On real Kafka, it can only see HTTP requests.
        let is_checked =
            |check: &Check| is_checked_on_kafka(*check) || *check == Check::L5 && !scenario.requests.is_empty();
        let (checked, unchecked): (Vec<_>, _) = targets.into_iter().partition(is_checked);
        Target {
            checks: checked
                .into_iter()
                .map(|check| (check, named.contains(&check)))
                .collect(),
            measure: None,
            is_unobservable: !unchecked.is_empty() || counts.iter().any(|(count, _)| !is_on_the_wire(*count)),
            counts,
            unchecked,
        }
    }

    pub fn title(&self) -> String {
        if let Some(name) = &self.measure {
            return format!("a miss of the measure {name}");
        }
        if self.checks.is_empty() && self.counts.is_empty() {
            return "any failure".to_owned();
        }
        let counts = self.counts.iter().map(|(count, _)| count.key());
        Vec::from_iter(self.checks.iter().map(|(check, _)| check.name()).chain(counts)).join(" or ")
    }

    /// Describes how a trial shows the failure, or returns `None` if it does not.
    pub fn shown_by(&self, outcome: &Outcome) -> Option<String> {
        if let Some(name) = &self.measure {
            let mut missed = outcome
                .measures
                .iter()
                .filter(|measured| measured.is_met == Some(false));
            return missed
                .find(|measured| measured.what == *name)
                .map(|measured| measured.evidence.clone());
        }
        if self.checks.is_empty() && self.counts.is_empty() {
            let has_failed = matches!(outcome.judgement.word, Word::Violation | Word::Missed);
            return outcome
                .judgement
                .failure()
                .filter(|_| has_failed)
                .map(Signature::readable);
        }
        let shown = self.checks.iter().filter_map(|&(check, may_be_allowed)| {
            let count = if may_be_allowed {
                outcome.findings.found(check)
            } else {
                outcome.findings.violations(check)
            };
            (count > 0).then(|| format!("{} ({})", check.name(), check.unit().show(count)))
        });
        let counts = &outcome.details.account;
        let exceeded = self
            .counts
            .iter()
            .filter(|(count, max)| counts.sum(*count).records > *max);
        let shown = shown.chain(exceeded.filter_map(|(count, _)| counts.sentence(*count)));
        Some(Vec::from_iter(shown).join(", ")).filter(|text| !text.is_empty())
    }
}

/// Whether a count can be derived from requests, responses and logs.
fn is_on_the_wire(count: Count) -> bool {
    !count.is_of_groups() && !matches!(count, Count::Failed | Count::NotSent)
}

#[cfg(test)]
mod tests {
    use sim_scenario::scenario::parse::parse;

    use super::*;

    #[test]
    fn a_stall_confirms_only_a_consumer_that_never_catches_up() {
        for (check, title) in [
            ("never-caught-up", "never-caught-up or stalled-consumer"),
            ("lost-write", "lost-write"),
        ] {
            let text = format!("expect = ['{check}']\ntopics = [{{ name = 'jobs' }}]");
            let scenario = parse("sought", "sought.toml", &text).unwrap().scenario;
            assert_eq!(Target::of(&scenario).title(), title);
        }
    }
}
