//! The machine-readable form of a trial: one JSON object per line.

use core::time::Duration;
use std::collections::BTreeMap;

use reports::details::Details;
use reports::findings::IdentifiedFinding;
use reports::latency::{Percentiles, Span};
use reports::record::{FindingLine, Measured, RunRecord};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sim_events::checks::{Word, title};
use sim_runner::trial::Outcome;
use sim_scenario::scenario::Scenario;

/// The line that `--json` prints for each trial.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct TrialLine {
    pub scenario: String,
    pub seed: u64,
    pub verdict: Word,
    /// Whether the verdict is the one that the scenario expects.
    pub as_expected: bool,
    /// Identifies the cause of a failure: failures with the same cause have the same signature. Null if there is none.
    pub signature: Option<String>,
    /// The signature with the check's readable name in place of its id. Absent if the two are the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// One sentence about what happened; may be empty.
    pub evidence: String,
    /// The rolling hash of all delivered events, 16 hex digits.
    pub digest: String,
    pub sim_seconds: f64,
    /// The wall-clock duration of the trial.
    pub wall_seconds: f64,
    /// Records whose send was acknowledged.
    pub records_acked: u64,
    /// Records whose send failed for certain.
    pub records_failed: u64,
    /// Records whose send ended with an unknown outcome.
    pub records_unknown: u64,
    /// Records that consumers received.
    pub records_consumed: u64,
    /// Delivered events.
    pub events: u64,
    /// The values of the scenario's measures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub measures: Vec<Measured>,
    /// The latency percentiles of each span.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub latencies: BTreeMap<Span, Percentiles>,
    pub faults_planned: u64,
    /// Faults that took effect.
    pub faults_fired: u64,
    /// Caveats on a passing verdict: what the trial did not test.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<String>,
    /// The quirks (planted bugs) that were enabled.
    pub quirks: Vec<String>,
    /// The first finding of each check and classification, including those that the contract allows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<FindingLine>,
    /// With real programs, each distinct finding that fails the trial, or that a hunt has accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub identities: Vec<IdentifiedFinding>,
    /// Notes on the scenario, why requests failed, and how records were compressed.
    #[serde(flatten)]
    pub details: Details,
}

impl TrialLine {
    pub(crate) fn of(scenario: &Scenario, outcome: &Outcome, wall: Duration) -> TrialLine {
        let judgement = &outcome.judgement;
        let latencies = outcome.latencies.iter();
        TrialLine {
            scenario: scenario.name.clone(),
            seed: outcome.seed,
            verdict: judgement.word,
            as_expected: judgement.word.is_as_expected(),
            signature: judgement.signature.clone(),
            title: judgement.signature.as_deref().and_then(title),
            evidence: judgement.evidence.clone(),
            digest: format!("{:016x}", outcome.digest),
            sim_seconds: outcome.sim_seconds,
            wall_seconds: wall.as_secs_f64(),
            records_acked: outcome.records_acked,
            records_failed: outcome.records_failed,
            records_unknown: outcome.records_unknown,
            records_consumed: outcome.records_consumed,
            events: outcome.events,
            measures: outcome.measures.clone(),
            latencies: latencies
                .map(|(span, latency)| (*span, latency.percentiles()))
                .collect(),
            faults_planned: outcome.plan.len() as u64,
            faults_fired: outcome.faults_fired(),
            untested: outcome.untested.clone(),
            quirks: scenario.quirks.clone(),
            findings: outcome.finding_lines(),
            identities: outcome.identities.all.iter().map(|one| one.about.clone()).collect(),
            details: without_histograms(outcome.details.clone()),
        }
    }

    /// The line for a stored trial that could not be repeated. A stored record has no fault counts, so those are null.
    pub(crate) fn stored(record: RunRecord, quirks: Vec<String>) -> Value {
        let line = TrialLine {
            scenario: record.scenario,
            seed: record.seed,
            verdict: record.verdict,
            as_expected: record.verdict.is_as_expected(),
            signature: record.signature,
            title: record.title,
            evidence: record.evidence,
            digest: record.digest,
            sim_seconds: record.sim_seconds,
            wall_seconds: 0.0,
            records_acked: record.totals.acked,
            records_failed: record.totals.failed,
            records_unknown: record.totals.unknown,
            records_consumed: record.totals.consumed,
            events: record.events,
            measures: record.measures,
            latencies: BTreeMap::new(),
            faults_planned: 0,
            faults_fired: 0,
            untested: record.untested,
            quirks,
            findings: record.findings,
            identities: Vec::new(),
            details: without_histograms(record.details),
        };
        let mut line = serde_json::to_value(line).expect("numbers and texts are JSON");
        (line["faults_planned"], line["faults_fired"]) = (Value::Null, Value::Null);
        line["repeated"] = false.into();
        line
    }

    /// Whether the two lines describe the same run: they are equal except for the wall time and the scenario's name.
    /// The name depends on whether a file was given by itself or through its folder.
    pub fn same_run(&self, other: &TrialLine) -> bool {
        TrialLine {
            scenario: other.scenario.clone(),
            wall_seconds: other.wall_seconds,
            ..self.clone()
        } == *other
    }
}

/// Removes the bulky details, because a line only has percentiles and totals.
fn without_histograms(mut details: Details) -> Details {
    details.steady_latencies.clear();
    details.account.marks.clear();
    details.replicas.clear();
    details
}
