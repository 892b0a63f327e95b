//! One trial of a drill. It runs only representative topics and groups, and yields a row of results for all of them.

use std::collections::{BTreeMap, BTreeSet};

use reports::requirements::Requirements;
use sim_runner::trial::Outcome;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;
use sim_scenario::toml_file::error::ScenarioError;

use crate::case::{self, Case};
use crate::classes::Selection;
use crate::judge::judge;
use crate::kind::Kind;
use crate::load::max_partitions;
use crate::plan::Planned;
use crate::results::{Row, Subject};
use crate::treatment::Batch;
use crate::{live, present};

/// The reason for running a batch of trials.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// Finding the cluster's layout. The outcome needs a timeline, and no files are kept.
    Layout,
    /// An auxiliary trial, such as one without a failure or at peak load. No files are kept.
    Calm,
    Failures,
    Cures,
    /// Repeating a failure with other libraries for the assumed producers.
    WeakerDefaults,
}

/// A callback that runs each scenario with the drill's seed, and reports its index and outcome. The outcome includes a
/// run record.
pub type Trials<'a> = &'a mut dyn FnMut(Purpose, Vec<&Scenario>, &mut dyn FnMut(usize, &Outcome));

pub(crate) struct Attempt {
    case: Case,
    /// The scenario to run: the case's, plus the cluster's present state or the operations of a cure.
    scenario: Scenario,
    selection: Selection,
}

impl Attempt {
    /// The first attempt: the failure on `base`, without any cure.
    pub fn first(
        base: &Scenario,
        planned: &Planned<'_>,
        name: &str,
        trials: Trials<'_>,
    ) -> Result<Attempt, ScenarioError> {
        let is_selected = |subject: &Subject| planned.only.as_ref().is_none_or(|only| only == subject);
        let selection = Selection::new(&[base], &planned.failure, planned.load, &planned.pinned, is_selected);
        let case = case_of(&reduced(base, planned, &selection), planned, name, trials)?;
        let mut scenario = case.scenario.clone();
        if planned.failure.kind != Kind::DiskFills {
            present::shrink(&mut scenario, base);
        }
        Attempt::new(case, scenario, selection)
    }

    /// A rerun of the failure after a batch of cures. All replicas start in sync, since that is a runbook's first step.
    pub fn rerun(
        batch: &Batch,
        planned: &Planned<'_>,
        name: &str,
        trials: Trials<'_>,
    ) -> Result<Attempt, ScenarioError> {
        let is_selected =
            |subject: &Subject| batch.subjects.contains(subject) || batch.subjects.contains(&Subject::Cluster);
        let selection = Selection::new(
            &[planned.base, &batch.cured],
            &planned.failure,
            planned.load,
            &planned.pinned,
            is_selected,
        );
        let mut cured = reduced(&batch.cured, planned, &selection);
        // `disk-fills` runs a scale model with its own topics and times, so a cure cannot be applied during that trial.
        let is_live = planned.failure.kind != Kind::DiskFills;
        if is_live {
            live::postpone_failure(&mut cured, batch.restarts);
        }
        let case = case_of(&cured, planned, name, trials)?;
        let mut scenario = case.scenario.clone();
        if is_live {
            live::operate(&mut scenario, planned.base, batch.restarts);
        }
        Attempt::new(case, scenario, selection)
    }

    fn new(case: Case, mut scenario: Scenario, selection: Selection) -> Result<Attempt, ScenarioError> {
        if scenario != case.scenario {
            scenario = parse(&scenario.name, &scenario.name, &scenario.write().to_string())?.scenario;
        }
        Ok(Attempt {
            case,
            scenario,
            selection,
        })
    }
}

fn reduced(scenario: &Scenario, planned: &Planned<'_>, selection: &Selection) -> Scenario {
    match planned.failure.kind {
        Kind::DiskFills => scenario.clone(),
        _ => selection.apply(scenario),
    }
}

fn case_of(base: &Scenario, planned: &Planned<'_>, name: &str, trials: Trials<'_>) -> Result<Case, ScenarioError> {
    let mut members: BTreeMap<&str, u32> = BTreeMap::new();
    for workers in &base.workers {
        *members.entry(&workers.group).or_default() += workers.count;
    }
    let mut owners = BTreeSet::new();
    // Failing an idle member tests nothing. A trial without faults starts exactly as the case will, and so shows which
    // members own partitions.
    if matches!(planned.failure.kind, Kind::ConsumerCrash | Kind::ConsumerHang)
        && base
            .workers
            .iter()
            .any(|workers| members[&*workers.group] > max_partitions(base, &workers.topics))
    {
        trials(
            Purpose::Calm,
            vec![&case::calm(base, planned.load)?],
            &mut |_, outcome| {
                let bands = outcome
                    .record
                    .iter()
                    .flat_map(|record| &record.groups)
                    .flat_map(|group| &group.owners);
                let start = case::start(base).as_secs_f64();
                owners.extend(
                    bands
                        .filter(|band| (band.from..band.to).contains(&start))
                        .map(|band| band.owner.clone()),
                );
            },
        );
    }
    Case::new(base, &planned.failure, planned.load, name, &owners)
}

/// Runs the attempts, and returns for each its row and the results of its scenario's requirements.
pub(crate) fn judged(purpose: Purpose, attempts: &[Attempt], trials: Trials<'_>) -> Vec<(Row, Requirements)> {
    let mut rows = Vec::new();
    let scenarios = attempts.iter().map(|attempt| &attempt.scenario).collect();
    trials(purpose, scenarios, &mut |index, outcome| {
        let mut row = judge(&attempts[index].case, outcome);
        attempts[index].selection.infer(&mut row);
        let mut requirements = outcome.details.requirements.clone();
        for limit in attempts[index]
            .case
            .waived
            .iter()
            .filter(|limit| !limit.is_kept_in(outcome))
        {
            let reason = format!(
                "a probing load did not keep it when {}, so your load may not; raise the limit",
                row.title()
            );
            requirements.set(limit.open().unknown(reason));
        }
        rows.push((row, requirements));
    });
    rows
}
