//! Turns a scenario's counters into its part of the report.

use reports::requirements::{Kind, Requirement, Requirements};
use reports::run::{FailureSummary, ScenarioSummary};
use reports::summary::{Expected, SummaryRow};
use sim_events::checks::Check;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::notes::{Level, quick_notes};
use sim_scenario::toml_file::reader::Spans;

use super::counters::Counters;
use super::failures::rank;

/// A requirement for each thing that an import left out, and that could change a result.
pub fn omissions(scenario: &Scenario) -> impl Iterator<Item = Requirement> {
    (1..).zip(&scenario.described.not_checked).map(|(number, omission)| {
        Requirement::open(Kind::Failure, format!("beyond the import ({number})")).unknown(format!(
            "{omission}; once you have checked that, remove it from `described.not_checked`"
        ))
    })
}

/// The notes on how a scenario was interpreted, one line each.
#[derive(Clone, Debug, Default)]
pub struct Notes {
    pub all: Vec<String>,
    /// The notes that may explain a result other than a pass.
    pub important: Vec<String>,
    /// A requirement for each setting that Kafka refuses, that Trial does not model, or that an import left out.
    pub doubts: Requirements,
}

impl Notes {
    pub fn of(scenario: &Scenario, spans: &Spans) -> Notes {
        let notes = quick_notes(scenario, spans);
        let important = notes.iter().filter(|note| note.level == Level::Important);
        let mut doubts = Requirements::default();
        for note in &notes {
            // Skip unmodelled library options, for which each trial already has a requirement.
            let is_known = |setting: &&str| scenario.unmodelled_options.iter().any(|option| option == setting);
            if let Some(setting) = note.doubtful_setting().filter(|setting| !is_known(setting)) {
                let edit = match note.level {
                    Level::NotModelled => "remove it",
                    _ => "change it, or set `deployable = false`",
                };
                doubts.set(Requirement::open(Kind::Option, setting).unknown(format!("{note}; {edit}")));
            }
        }
        omissions(scenario).for_each(|omission| doubts.set(omission));
        doubts.accept(&scenario.accepted);
        Notes {
            doubts,
            all: notes.iter().map(ToString::to_string).collect(),
            important: important.map(ToString::to_string).collect(),
        }
    }
}

/// The summary of a scenario's trials, without key, file and seeds.
///
/// If `is_complete`, the trials must have shown every anomaly that the scenario expects. `replay` returns the command
/// that reruns a seed.
pub fn summarize(
    scenario: &Scenario,
    notes: &Notes,
    counters: &Counters,
    is_complete: bool,
    replay: impl Fn(u64) -> String,
) -> ScenarioSummary {
    let expected = scenario.expect.names().iter().map(|check| Expected {
        check: Check::from_name(check).map_or_else(|| check.clone(), Check::title),
        first_seed: counters.first_found.get(check).copied(),
        trials: counters.found.get(check).copied().unwrap_or(0),
        required: is_complete,
    });
    let failures = counters.failures.iter().filter_map(|(signature, group)| {
        let (&seed, evidence) = group.first.first_key_value()?;
        Some(FailureSummary {
            signature: signature.to_string(),
            title: signature.title(),
            verdict: Some(signature.verdict()),
            check: signature.check().map(|check| check.id().to_owned()),
            count: group.count,
            seed,
            evidence: evidence.clone(),
            replay: replay(seed),
        })
    });
    let mut summary = ScenarioSummary {
        key: String::new(),
        file: String::new(),
        seeds: Vec::new(),
        failures: failures.collect(),
        row: SummaryRow {
            teaches: scenario.teaches.clone(),
            trials: counters.trials,
            allowed: counters.allowed.values().cloned().collect(),
            sim_seconds: counters.sim_nanos as f64 / 1e9,
            wall_seconds: counters.wall_nanos as f64 / 1e9,
            records: counters.records_acked,
            failed: counters.records_failed,
            unknown: counters.records_unknown,
            consumed: Some(counters.records_consumed),
            groups: counters.groups,
            measures: counters.measures.clone().into_iter().collect(),
            latencies: counters.latencies.clone(),
            expected: expected.collect(),
            important_notes: notes
                .important
                .iter()
                .cloned()
                .chain(advice(scenario, counters))
                .collect(),
            coverage: counters.coverage.clone(),
            details: counters.details.clone(),
            ..SummaryRow::new(&scenario.name)
        },
    };
    summary.row.details.requirements.merge(notes.doubts.clone());
    conclude(&mut summary);
    summary
}

/// A warning for each advisory check that found something, unless the scenario says how to treat that check.
fn advice(scenario: &Scenario, counters: &Counters) -> impl Iterator<Item = String> {
    Check::ADVISORY.into_iter().filter_map(|check| {
        let id = check.id();
        let is_listed = scenario.forbid.iter().chain(&scenario.allow).any(|name| name == id);
        let is_named = is_listed || scenario.at_most.contains_key(&check) || counters.found.contains_key(id);
        let evidence = &counters.allowed.get(id).filter(|_| !is_named)?.evidence;
        Some(format!(
            "{id}: {evidence}; `forbid = [\"{id}\"]` makes this a failure, and `allow` accepts it"
        ))
    })
}

/// Sorts a scenario's failures for listing, and derives its verdict.
pub fn conclude(summary: &mut ScenarioSummary) {
    summary
        .failures
        .sort_by_cached_key(|failure| (rank(failure), failure.signature.clone()));
    summary.conclude();
}
