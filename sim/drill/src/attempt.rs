//! One trial of a drill: a case for the representatives, and the row that it gives for all topics and groups.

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
use crate::load::most_partitions;
use crate::plan::Planned;
use crate::results::{Row, Subject};
use crate::treatment::Batch;
use crate::{live, present};

/// What trials are run for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// The outcome needs a timeline, and no files are kept.
    Layout,
    /// No files are kept.
    Calm,
    Failures,
    Cures,
    /// A failure again, with other libraries for the assumed producers.
    WeakerDefaults,
}

/// Runs each scenario with the drill's seed, and passes on its index and its outcome, which has a record.
pub type Trials<'a> = &'a mut dyn FnMut(Purpose, Vec<&Scenario>, &mut dyn FnMut(usize, &Outcome));

pub(crate) struct Attempt {
    case: Case,
    /// The case's scenario with the cluster's present state, or with the operations of a cure.
    scenario: Scenario,
    selection: Selection,
}

impl Attempt {
    /// The failure, on `base` as it is.
    pub fn first(
        base: &Scenario,
        planned: &Planned<'_>,
        name: &str,
        trials: Trials<'_>,
    ) -> Result<Attempt, ScenarioError> {
        let is_wanted = |subject: &Subject| planned.only.as_ref().is_none_or(|only| only == subject);
        let selection = Selection::new(&[base], &planned.failure, planned.load, &planned.pinned, is_wanted);
        let case = case_of(&reduced(base, planned, &selection), planned, name, trials)?;
        let mut scenario = case.scenario.clone();
        if planned.failure.kind != Kind::DiskFills {
            present::shrink(&mut scenario, base);
        }
        Attempt::new(case, scenario, selection)
    }

    /// The failure again, after a batch's operations. All replicas are in sync, since a runbook begins with that.
    pub fn rerun(
        batch: &Batch,
        planned: &Planned<'_>,
        name: &str,
        trials: Trials<'_>,
    ) -> Result<Attempt, ScenarioError> {
        let is_wanted =
            |subject: &Subject| batch.subjects.contains(subject) || batch.subjects.contains(&Subject::Cluster);
        let selection = Selection::new(
            &[planned.base, &batch.cured],
            &planned.failure,
            planned.load,
            &planned.pinned,
            is_wanted,
        );
        let mut cured = reduced(&batch.cured, planned, &selection);
        // A model of a disk has other topics and times than the cluster.
        let is_live = planned.failure.kind != Kind::DiskFills;
        if is_live {
            live::make_room(&mut cured, batch.restarts);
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
    // The failure of an idle member tests nothing. A calm trial begins as the case will, and shows who has work.
    if matches!(planned.failure.kind, Kind::ConsumerCrash | Kind::ConsumerHang)
        && base
            .workers
            .iter()
            .any(|workers| members[&*workers.group] > most_partitions(base, &workers.topics))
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

/// Runs the attempts. Each gives its row, and the results of its scenario's requirements.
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
