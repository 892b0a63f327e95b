//! From the tally of a scenario to its part of the report.

use reports::requirements::{Kind, Requirement, Requirements};
use reports::run::{FailureSummary, ScenarioSummary};
use reports::summary::{Expected, SummaryRow};
use sim_events::checks::Check;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::notes::{Level, quick_notes};
use sim_scenario::toml_file::reader::Marks;

use super::failures::rank;
use super::tally::Tally;

/// A requirement for each thing that an import left out, and that could change a result.
pub fn omissions(scenario: &Scenario) -> impl Iterator<Item = Requirement> {
    (1..).zip(&scenario.described.not_checked).map(|(number, omission)| {
        Requirement::open(Kind::Failure, format!("beyond the import ({number})")).unknown(format!(
            "{omission}; once you have checked that, remove it from `described.not_checked`"
        ))
    })
}

/// The notes on how a scenario was read, a line each.
#[derive(Clone, Debug, Default)]
pub struct Notes {
    pub all: Vec<String>,
    /// Those that may explain a result other than a pass.
    pub important: Vec<String>,
    /// A requirement for each setting that Kafka refuses, that Trial does not model, or that an import left out.
    pub doubts: Requirements,
}

impl Notes {
    pub fn of(scenario: &Scenario, marks: &Marks) -> Notes {
        let notes = quick_notes(scenario, marks);
        let important = notes.iter().filter(|note| note.level == Level::Important);
        let mut doubts = Requirements::default();
        for note in &notes {
            // Each trial has a requirement for such an option of a library.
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
/// `is_complete` says that the anomalies which the scenario expects must be among them. `replay` gives the command that
/// runs a seed again.
pub fn summarize(
    scenario: &Scenario,
    notes: &Notes,
    tally: &Tally,
    is_complete: bool,
    replay: impl Fn(u64) -> String,
) -> ScenarioSummary {
    let expected = scenario.expect.names().iter().map(|check| Expected {
        check: Check::from_name(check).map_or_else(|| check.clone(), Check::title),
        first_seed: tally.first_found.get(check).copied(),
        trials: tally.found.get(check).copied().unwrap_or(0),
        required: is_complete,
    });
    let failures = tally.failures.iter().filter_map(|(signature, group)| {
        let (&seed, evidence) = group.first.first_key_value()?;
        Some(FailureSummary {
            signature: signature.to_string(),
            title: signature.title(),
            verdict: Some(signature.word()),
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
            trials: tally.trials,
            allowed: tally.allowed.values().cloned().collect(),
            sim_seconds: tally.sim_nanos as f64 / 1e9,
            wall_seconds: tally.wall_nanos as f64 / 1e9,
            records: tally.records_acked,
            failed: tally.records_failed,
            unknown: tally.records_unknown,
            consumed: Some(tally.records_consumed),
            groups: tally.groups,
            measures: tally.measures.clone().into_iter().collect(),
            latencies: tally.latencies.clone(),
            expected: expected.collect(),
            important_notes: notes.important.iter().cloned().chain(advice(scenario, tally)).collect(),
            coverage: tally.coverage.clone(),
            details: tally.details.clone(),
            ..SummaryRow::new(&scenario.name)
        },
    };
    summary.row.details.requirements.merge(notes.doubts.clone());
    conclude(&mut summary);
    summary
}

/// A warning for each advisory check that has found something, unless the scenario says what to make of that.
fn advice(scenario: &Scenario, tally: &Tally) -> impl Iterator<Item = String> {
    Check::ADVISORY.into_iter().filter_map(|check| {
        let id = check.id();
        let is_listed = scenario.forbid.iter().chain(&scenario.allow).any(|name| name == id);
        let is_named = is_listed || scenario.at_most.contains_key(&check) || tally.found.contains_key(id);
        let evidence = &tally.allowed.get(id).filter(|_| !is_named)?.evidence;
        Some(format!(
            "{id}: {evidence}; `forbid = [\"{id}\"]` makes this a failure, and `allow` accepts it"
        ))
    })
}

/// Puts a scenario's failures in the order in which they are listed, and derives its verdict.
pub fn conclude(summary: &mut ScenarioSummary) {
    summary
        .failures
        .sort_by_cached_key(|failure| (rank(failure), failure.signature.clone()));
    summary.conclude();
}
