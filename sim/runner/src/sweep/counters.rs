//! Counters into which trials are folded as they finish, so that a sweep's memory does not grow with its seeds.
//!
//! Merging counters is commutative and associative. This lets an interrupted sweep combine its counters with those of
//! its remaining trials.

use core::time::Duration;
use std::collections::BTreeMap;

use reports::details::{Coverage, Details};
use reports::latency::{self, Latencies};
use reports::record::GroupTotals;
use reports::summary::{AllowedCount, MeasuredRange};
use serde::{Deserialize, Serialize};
use sim_events::checks::{Clause, Ruling, Word};

use crate::trial::outcome::{Outcome, Signature, Warning};

/// The counters for one scenario's trials.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Counters {
    pub trials: u64,
    /// The total simulated time, in nanoseconds.
    pub sim_nanos: u64,
    /// The wall time of each trial, summed up, in nanoseconds.
    pub wall_nanos: u64,
    /// The number of records whose send succeeded.
    pub records_acked: u64,
    /// Records whose send failed for certain.
    pub records_failed: u64,
    /// Records whose send ended with an unknown outcome.
    pub records_unknown: u64,
    /// The number of records that consumers received.
    pub records_consumed: u64,
    /// The totals of all consumer groups.
    pub groups: GroupTotals,
    /// The values of the measures, by figure, bounds and time.
    pub measures: BTreeMap<String, MeasuredRange>,
    pub latencies: Latencies,
    /// Why requests failed, and how records were compressed.
    pub details: Details,
    /// The parts of the scenario that the trials did not exercise.
    pub coverage: Coverage,
    /// The number of trials that showed each expected anomaly.
    pub found: BTreeMap<String, u64>,
    /// The lowest seed that showed each expected anomaly.
    pub first_found: BTreeMap<String, u64>,
    /// The anomalies that the contract allowed, by check.
    pub allowed: BTreeMap<String, AllowedCount>,
    /// Trials that did not come out as expected, by signature.
    pub failures: BTreeMap<Signature, Group>,
    /// The lowest seed, and the digest of its trial.
    pub first_digest: Option<(u64, u64)>,
}

/// Failures of one signature.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Group {
    /// The number of trials.
    pub count: u64,
    /// The lowest seeds, at most [`Group::SEEDS`], with the evidence of each.
    pub first: BTreeMap<u64, String>,
    /// The lowest seed, and the digest of its trial.
    #[serde(default)]
    pub first_digest: Option<(u64, u64)>,
}

impl Group {
    /// How many seeds of one signature are remembered.
    pub const SEEDS: usize = 10;

    fn merge(&mut self, other: Group) {
        self.count += other.count;
        self.first_digest = self.first_digest.into_iter().chain(other.first_digest).min();
        self.first.extend(other.first);
        while self.first.len() > Group::SEEDS {
            self.first.pop_last();
        }
    }
}

impl Counters {
    /// The counters of one trial. `evidence` describes the trial if it failed.
    pub fn of(outcome: &Outcome, wall: Duration, evidence: fn(&Outcome) -> String) -> Counters {
        let judgement = &outcome.judgement;
        let first_digest = Some((outcome.seed, outcome.digest));
        let failure = judgement.failure().map(|signature| {
            let first = BTreeMap::from([(outcome.seed, evidence(outcome))]);
            (
                signature.clone(),
                Group {
                    count: 1,
                    first,
                    first_digest,
                },
            )
        });
        let found = |value: u64| judgement.found.iter().map(move |check| ((*check).to_owned(), value));
        Counters {
            trials: 1,
            sim_nanos: (outcome.sim_seconds * 1e9).round() as u64,
            wall_nanos: u64::try_from(wall.as_nanos()).unwrap_or(u64::MAX),
            records_acked: outcome.records_acked,
            records_failed: outcome.records_failed,
            records_unknown: outcome.records_unknown,
            records_consumed: outcome.records_consumed,
            groups: outcome.groups,
            measures: outcome.measures.iter().map(MeasuredRange::of).collect(),
            latencies: outcome.latencies.clone(),
            details: outcome.details.clone(),
            coverage: coverage(outcome),
            found: found(1).collect(),
            first_found: found(outcome.seed).collect(),
            allowed: allowed(outcome),
            failures: failure.into_iter().collect(),
            first_digest,
        }
    }

    /// The digest of a seed's trial. Known only for the lowest seed overall and of each signature.
    pub fn digest(&self, seed: u64) -> Option<u64> {
        let of_failures = self.failures.values().filter_map(|group| group.first_digest);
        let mut known = of_failures.chain(self.first_digest);
        known.find_map(|(first, digest)| (first == seed).then_some(digest))
    }

    /// Adds the trials of `other`.
    pub fn merge(&mut self, other: Counters) {
        self.trials += other.trials;
        self.first_digest = self.first_digest.into_iter().chain(other.first_digest).min();
        self.sim_nanos = self.sim_nanos.saturating_add(other.sim_nanos);
        self.wall_nanos = self.wall_nanos.saturating_add(other.wall_nanos);
        self.records_acked += other.records_acked;
        self.records_failed += other.records_failed;
        self.records_unknown += other.records_unknown;
        self.records_consumed += other.records_consumed;
        self.groups += other.groups;
        for (measure, range) in other.measures {
            self.measures.entry(measure).or_default().merge(range);
        }
        latency::add(&mut self.latencies, &other.latencies);
        self.details.merge(other.details);
        self.coverage.merge(other.coverage);
        for (check, count) in other.found {
            *self.found.entry(check).or_default() += count;
        }
        for (check, seed) in other.first_found {
            let first = self.first_found.entry(check).or_insert(seed);
            *first = seed.min(*first);
        }
        for (check, allowed) in other.allowed {
            match self.allowed.get_mut(&check) {
                Some(mine) => mine.merge(allowed),
                None => drop(self.allowed.insert(check, allowed)),
            }
        }
        for (signature, group) in other.failures {
            self.failures.entry(signature).or_default().merge(group);
        }
    }
}

fn coverage(outcome: &Outcome) -> Coverage {
    let mut coverage = Coverage {
        faults_planned: outcome.plan.len() as u64,
        faults_fired: outcome.faults_fired(),
        idle_faults: (outcome.judgement.word != Word::Error).then(Default::default),
        undisturbed: u64::from(!outcome.plan.is_empty() && outcome.faults_fired() == 0),
        ..Coverage::default()
    };
    for warning in &outcome.warnings {
        match warning {
            Warning::IdleFault(fault) => {
                _ = coverage
                    .idle_faults
                    .get_or_insert_default()
                    .insert(fault.planned.clone())
            }
            Warning::NoContract => coverage.without_contract = 1,
            Warning::NotConsumed(_) => _ = coverage.not_consumed.insert(warning.to_string(), 1),
            Warning::Absent(_) => _ = coverage.absent.insert(warning.to_string(), 1),
            Warning::ColdStart(_) => _ = coverage.cold_starts.insert(warning.to_string(), 1),
            Warning::FailedCommand(_) => _ = coverage.failed_commands.insert(warning.to_string(), 1),
            Warning::Pipeline(_) => _ = coverage.pipelines.insert(warning.to_string(), 1),
            Warning::Unenforced(_) => _ = coverage.unenforced.insert(warning.to_string(), 1),
            Warning::OverBudget(_) | Warning::NotChecked(_) => {}
        }
    }
    coverage
}

/// The anomalies that the contract allowed in a trial, by check.
fn allowed(outcome: &Outcome) -> BTreeMap<String, AllowedCount> {
    let mut allowed = BTreeMap::new();
    for finding in outcome.findings.kept() {
        let (check, Ruling::Allowed(clause)) = (finding.check, &finding.ruling) else {
            continue;
        };
        let count = allowed.entry(check.id().to_owned()).or_insert_with(|| AllowedCount {
            check: check.id().to_owned(),
            name: check.words().map(str::to_owned),
            clause: clause.clone(),
            count: outcome.findings.allowed(check),
            unit: Some(check.unit().name().to_owned()),
            first_seed: Some(outcome.seed),
            evidence: format!("{} (at {})", finding.evidence, finding.at.time),
            ..AllowedCount::default()
        });
        // Use the clause's general sentence. The findings' own reasons each name a partition, and would make a long
        // list.
        let clause = match finding.clause {
            Some(Clause::AfterLoss) => Clause::AfterLoss.sentence(),
            _ => clause,
        };
        count.reasons.insert(AllowedCount::reason(clause).to_owned());
    }
    allowed
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use reports::details::ErrorCount;
    use reports::record::Measured;
    use sim_events::checks::{Check, Finding};
    use sim_events::history::At;
    use sim_world::panics::Panic;

    use super::*;
    use crate::trial::Judgement;

    fn outcome() -> impl Strategy<Value = Outcome> {
        let verdict = prop::sample::select(Word::ALL.map(|(verdict, _)| verdict).to_vec());
        (verdict, 0u64..1_000, "[abc]", any::<bool>()).prop_map(|(verdict, n, category, found)| {
            let panic = Panic {
                location: String::new(),
                message: String::new(),
                origin: None,
            };
            let mut outcome = Outcome {
                judgement: Judgement::new(
                    verdict,
                    Some(Signature::Finding(Check::LostWrite, category.clone())),
                    format!("evidence {n}"),
                    if found { vec!["lost-write"] } else { vec![] },
                ),
                sim_seconds: n as f64 / 7.0,
                records_acked: n,
                records_failed: n % 7,
                records_unknown: n % 3,
                records_consumed: n,
                groups: GroupTotals {
                    processed: n,
                    rebalances: n % 5,
                    ..GroupTotals::default()
                },
                measures: vec![measured(n)],
                latencies: latencies(n),
                warnings: vec![match n % 3 {
                    0 => Warning::NoContract,
                    1 => Warning::NotConsumed(category.clone()),
                    _ => Warning::NotChecked(category.clone()),
                }],
                ..Outcome::of_internal_error(0, &panic)
            };
            let error = ErrorCount { count: n, cause: None };
            outcome.details.failed_sends.insert(category, error);
            if n % 3 == 0 {
                outcome.findings.add(Finding {
                    check: Check::Duplicate,
                    ruling: Ruling::Allowed(format!("clause {n}")),
                    clause: None,
                    shape: String::new(),
                    evidence: format!("evidence {n}"),
                    at: At::default(),
                    witness: Vec::new(),
                });
            }
            outcome
        })
    }

    fn latencies(n: u64) -> Latencies {
        let mut publish = latency::Distribution::default();
        (0..n % 9).for_each(|record| publish.record(record * n * 1_000_000));
        Latencies::from([(latency::Span::Publish, publish)])
    }

    fn measured(n: u64) -> Measured {
        Measured {
            what: "lag(billing)".to_owned(),
            unit: "records".to_owned(),
            bounds: "below 100".to_owned(),
            window: String::new(),
            value: (!n.is_multiple_of(4)).then_some(n as f64 / 8.0),
            at: None,
            is_met: Some(n < 800),
            evidence: String::new(),
        }
    }

    fn trials() -> impl Strategy<Value = Vec<Outcome>> {
        prop::collection::vec(outcome(), 1..60).prop_map(|mut trials| {
            (0..).zip(&mut trials).for_each(|(seed, trial)| trial.seed = seed);
            trials
        })
    }

    fn fold<'a>(trials: impl IntoIterator<Item = &'a Outcome>) -> Counters {
        let mut counters = Counters::default();
        trials.into_iter().for_each(|trial| {
            counters.merge(Counters::of(
                trial,
                Duration::from_nanos(trial.records_acked),
                |trial| trial.judgement.evidence.clone(),
            ))
        });
        counters
    }

    proptest! {
        #[test]
        fn order_and_grouping_do_not_matter(trials in trials(), cut in 0usize..60, rotation in 0usize..60) {
            let full = fold(&trials);
            let cut = cut.min(trials.len());
            let mut merged = fold(&trials[cut..]);
            merged.merge(fold(&trials[..cut]));
            prop_assert_eq!(&merged, &full);
            let mut rotated = trials.clone();
            rotated.rotate_left(rotation.min(trials.len()));
            rotated.reverse();
            prop_assert_eq!(&fold(&rotated), &full);
            let json = serde_json::to_string(&full).expect("a tally is JSON");
            prop_assert_eq!(serde_json::from_str::<Counters>(&json).expect("and comes back"), full);
        }

        #[test]
        fn a_tally_does_not_grow_with_its_trials(trials in trials()) {
            let counters = fold(&trials);
            prop_assert!(counters.failures.len() <= 3 && counters.allowed.len() <= 1);
            for (signature, group) in &counters.failures {
                let seeds: Vec<u64> = trials.iter().filter(|trial| trial.judgement.failure() == Some(signature)).map(|trial| trial.seed).collect();
                prop_assert_eq!(group.count, seeds.len() as u64);
                let lowest: Vec<u64> = seeds.into_iter().take(Group::SEEDS).collect();
                prop_assert_eq!(group.first.keys().copied().collect::<Vec<_>>(), lowest);
            }
        }
    }
}
