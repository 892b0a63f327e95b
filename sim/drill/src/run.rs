//! Runs a drill: the failures, then their cures.

use std::collections::{BTreeMap, BTreeSet};

use reports::requirements::{self, Requirement, Requirements};
use sim_engine::runner::Outcome;
use sim_engine::runner::outcome::idle_limits;
use sim_engine::sweep::identity;
use sim_scenario::scenario::Scenario;
use sim_scenario::toml_file::error::ScenarioError;

use crate::case::{self, Case};
use crate::cure::applied;
use crate::failure::{self, Failure};
use crate::judge::{judge, latencies};
use crate::kind::Kind;
use crate::layout;
use crate::load::most_partitions;
use crate::results::{Load, Results, Row, Subject};
use crate::stored::SCHEMA_VERSION;
use crate::treatment::Treatment;

/// A cure can uncover another weakness, which is then cured too, in up to this many reruns.
const ROUNDS: usize = 4;

#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    pub seed: u64,
    /// The names of the kinds to try; all, if it is empty.
    pub only: Vec<String>,
    pub skip: Vec<String>,
    pub every_broker: bool,
    pub full_load: bool,
    pub no_cures: bool,
}

/// What trials are run for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Purpose {
    /// The outcome needs a timeline, and no files are kept.
    Layout,
    /// No files are kept.
    Calm,
    Failures,
    Cures,
}

/// Runs each scenario with the drill's seed, and passes on its index and its outcome, which has a record.
pub type Trials<'a> = &'a mut dyn FnMut(Purpose, Vec<&Scenario>, &mut dyn FnMut(usize, &Outcome));

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DrillError {
    #[error(
        "a drill needs to see inside its clients, but this scenario is judged from the wire\n  hint: remove its programs, pipelines, `value` templates and `evidence`; for real programs, use `trial hunt FILE --exec`"
    )]
    FromWire,
    #[error("the scenario has no topic\n  hint: add `[[topics]]`, or import your cluster with `trial init --from`")]
    NoTopics,
    #[error("the cluster does not create its topics even without a failure\n  hint: find out why with `trial run`")]
    NoLayout,
    #[error("no selected kind of failure applies to this scenario\n  hint: leave out `--only` or `--skip`")]
    NothingSelected,
    #[error("failed to derive a trial from the scenario:\n{}", .0.render(false))]
    Case(#[from] ScenarioError),
}

/// A finished drill.
#[non_exhaustive]
pub struct Drill {
    pub results: Results,
    /// The text of the user's scenario with the verified cures for single failures, if there are any.
    pub cured: Option<String>,
}

/// A row that is yet to be tried.
struct Planned {
    number: usize,
    name: String,
    failure: Failure,
    load: Load,
}

impl Drill {
    /// `shard` is `(m, n)`, for every nth failure from the mth on.
    pub fn run(
        scenario: &Scenario,
        options: &Options,
        shard: Option<(u16, u16)>,
        trials: Trials<'_>,
    ) -> Result<Drill, DrillError> {
        let scenario = &*scenario.case(options.seed);
        if scenario.is_judged_from_wire() {
            return Err(DrillError::FromWire);
        }
        if scenario.topics.is_empty() {
            return Err(DrillError::NoTopics);
        }
        let mut notes = Vec::new();
        let mut requirements = Requirements::default();
        let mut base = case::base(scenario, &mut notes, &mut requirements);
        base.seeds = options.seed..options.seed + 1;
        survey(&mut base, trials)?;
        let mut planned = plan(&base, options, &mut notes, &mut requirements);
        let planned_rows = planned.len();
        if planned.is_empty() {
            return Err(DrillError::NothingSelected);
        }
        if let Some((number, count)) = shard {
            planned.retain(|row| row.number % usize::from(count) + 1 == usize::from(number));
        }

        let mut cases = Vec::new();
        for row in &planned {
            cases.push(case_of(&base, row, &row.name, trials)?);
        }
        let mut treatments = Vec::new();
        let limits = idle_limits(&base, "no single failure was tried with it");
        for ((row, judged), planned) in judged(Purpose::Failures, &cases, trials).into_iter().zip(&planned) {
            // A case also has the drill's own criteria, which its row shows.
            for requirement in judged.iter().filter(|one| limits.get(one.kind, &one.name).is_some()) {
                if !row.kind.is_severe() {
                    requirements.add(requirement.clone());
                }
            }
            let row = Row {
                number: planned.number,
                ..row
            };
            treatments.push(Treatment::new(&base, &planned.failure, row));
        }
        for limit in limits.iter() {
            if requirements.get(limit.kind, &limit.name).is_none() {
                requirements.set(limit.clone());
            }
        }
        if !options.no_cures {
            for _ in 0..ROUNDS {
                rerun(&base, &planned, &mut treatments, trials);
            }
        }
        let single = treatments.iter().filter(|treatment| !treatment.kind().is_severe());
        let cured = applied(scenario, single.flat_map(Treatment::verified));
        let mut results = Results {
            schema_version: SCHEMA_VERSION,
            build: identity::build().to_owned(),
            key: identity::hash([base.write().to_string().as_str(), &format!("{options:?}")]),
            seed: options.seed,
            planned_rows,
            shard,
            assumed: base.assumed.clone(),
            notes,
            requirements,
            rows: priced(&base, treatments, trials),
            ..Results::default()
        };
        results.judge_failures();
        let cured = (cured != *scenario && shard.is_none()).then(|| cured.write().concise());
        Ok(Drill { results, cured })
    }
}

/// Pins the replicas where the controller puts them.
fn survey(base: &mut Scenario, trials: Trials<'_>) -> Result<(), DrillError> {
    let calm = case::calm(base, Load::Probe)?;
    trials(Purpose::Layout, vec![&calm], &mut |_, outcome| {
        if let Some(timeline) = &outcome.timeline {
            layout::pin(base, timeline);
        }
    });
    if base.topics.iter().any(|topic| topic.replicas.is_empty()) {
        return Err(DrillError::NoLayout);
    }
    Ok(())
}

fn plan(base: &Scenario, options: &Options, notes: &mut Vec<String>, unchecked: &mut Requirements) -> Vec<Planned> {
    let is_selected =
        |kind: &String| !options.skip.contains(kind) && (options.only.is_empty() || options.only.contains(kind));
    let mut untried = Vec::new();
    let failures = failure::derive(base, options.every_broker, notes, &mut untried);
    let mut leave_out = |kind: &String, reason: &str| {
        if is_selected(kind) {
            unchecked.set(Requirement::new(requirements::Kind::Failure, kind).idle(reason));
        }
    };
    for kind in &options.only {
        if failures.iter().all(|failure| failure.kind.name() != kind) {
            leave_out(kind, "it does not apply to this scenario");
        }
    }
    for (kind, reason) in untried {
        leave_out(&kind.name().to_owned(), reason);
    }
    let mut planned = Vec::new();
    for failure in failures {
        let kind = failure.kind.name().to_owned();
        if !is_selected(&kind) {
            continue;
        }
        let name = match (&failure.domain.zone, &failure.domain.brokers[..]) {
            (Some(zone), _) => reports::escape::file_name(&format!("{kind}-{zone}")),
            (None, [broker]) => format!("{kind}-{broker}"),
            (None, _) => kind,
        };
        for (load, suffix) in case::loads(base, failure.kind, options.full_load)
            .iter()
            .zip(["", "-full-load"])
        {
            planned.push(Planned {
                number: planned.len(),
                name: format!("{name}{suffix}"),
                failure: failure.clone(),
                load: *load,
            });
        }
    }
    for (flag, kinds) in [("tried only", &options.only), ("skipped", &options.skip)] {
        if !kinds.is_empty() {
            notes.push(format!("{flag} {}", kinds.join(", ")));
        }
    }
    planned
}

fn case_of(base: &Scenario, planned: &Planned, name: &str, trials: Trials<'_>) -> Result<Case, ScenarioError> {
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

fn judged(purpose: Purpose, cases: &[Case], trials: Trials<'_>) -> Vec<(Row, Requirements)> {
    let mut rows = Vec::new();
    let scenarios = cases.iter().map(|case| &case.scenario).collect();
    trials(purpose, scenarios, &mut |index, outcome| {
        rows.push((judge(&cases[index], outcome), outcome.details.requirements.clone()))
    });
    rows
}

/// Reruns each failure that has untried cures. All cures for one failure share a trial.
fn rerun(base: &Scenario, planned: &[Planned], treatments: &mut [Treatment], trials: Trials<'_>) {
    let mut cases = Vec::new();
    let mut treated = Vec::new();
    for (treatment, planned) in treatments.iter_mut().zip(planned) {
        // A cure that contradicts other settings is not tried, and so not suggested.
        if let Some(cured) = treatment.next_scenario(base)
            && let Ok(case) = case_of(&cured, planned, &format!("{}-cured", planned.name), trials)
        {
            cases.push(case);
            treated.push((treatment, cured));
        }
    }
    for ((row, _), (treatment, cured)) in judged(Purpose::Cures, &cases, trials).into_iter().zip(treated) {
        treatment.take_rerun(&cured, row);
    }
}

/// Finishes the rows, with the latency that their cures cost while nothing fails.
fn priced(base: &Scenario, treatments: Vec<Treatment>, trials: Trials<'_>) -> Vec<Row> {
    let mut scenarios = Vec::new();
    let mut index_of = |cured: &Scenario| {
        let calm = case::calm(cured, Load::Probe).ok()?;
        if !scenarios.contains(&calm) {
            scenarios.push(calm.clone());
        }
        scenarios.iter().position(|known| *known == calm)
    };
    let mut pairs = Vec::new();
    for treatment in &treatments {
        let cured = applied(base, treatment.verified());
        pairs.push(if cured == *base {
            None
        } else {
            index_of(base).zip(index_of(&cured))
        });
    }
    let mut medians: BTreeMap<(usize, Subject), f64> = BTreeMap::new();
    trials(Purpose::Calm, scenarios.iter().collect(), &mut |index, outcome| {
        for (subject, latency) in outcome.record.iter().flat_map(|record| latencies(base, record)) {
            medians.insert((index, subject), latency.quantile(0.5));
        }
    });
    let mut rows = Vec::new();
    for (treatment, pair) in treatments.into_iter().zip(pairs) {
        rows.push(treatment.finish(|subject| {
            let median = |index| medians.get(&(index, subject.clone())).copied();
            pair.and_then(|(before, after)| median(before).zip(median(after)))
        }));
    }
    rows
}
