//! Runs a drill: the failures, then their cures.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use reports::demands::{Demand, Demands, Dimension, Kind as DemandKind};
use reports::requirements::{self, Requirement, Requirements, Status};
use sim_runner::sweep::summary::omissions;
use sim_runner::sweep::{demands, identity};
use sim_runner::trial::outcome::Limit;
use sim_scenario::scenario::{Expectation, Measure, Scenario};
use sim_scenario::toml_file::error::ScenarioError;
use sim_scenario::toml_file::libraries;

use crate::attempt::{Attempt, Purpose, Trials, judged};
use crate::classes::{self, Selection};
use crate::cure::applied;
use crate::defaults::{self, NEW_TOPIC};
use crate::failure::Failure;
use crate::judge::latencies;
use crate::kind::Kind;
use crate::layout::{self, Domain};
use crate::plan::{Bases, Options, Planned, plan};
use crate::results::{Load, Procedure, Results, Subject, WeakerDefaults};
use crate::stored::SCHEMA_VERSION;
use crate::treatment::Treatment;
use crate::{assumed, case, coordinators, described, peak, present, risks};

/// The maximum number of rounds of reruns. A cure can uncover another weakness, which the next round cures.
const ROUNDS: usize = 4;

#[derive(Debug, thiserror::Error)]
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
pub struct Drill {
    pub results: Results,
    /// The text of the user's scenario with the verified cures for single failures, if there are any.
    pub cured: Option<String>,
}

impl Drill {
    /// Runs the drill. With `shard` as `(m, n)`, runs every nth failure, starting at the mth.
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
        let mut sample = case::base(scenario, &mut notes, &mut requirements);
        sample.seeds = options.seed..options.seed + 1;
        discover_layout(&mut sample, trials)?;
        coordinators::add_missing_clients(&mut sample, scenario);
        let bases = Bases {
            full: described::expanded(&sample),
            sample,
        };
        omissions(scenario).for_each(|omission| requirements.set(omission));
        let mut leave_out = |name: &str, reason: &str| {
            requirements.set(Requirement::open(requirements::Kind::Failure, name).unknown(reason));
        };
        if coordinators::has_weak_share_state(scenario) {
            let reason = "a partition of it has no replica to spare, and no share group tried that one; give it three \
                          replicas in separate racks, or remove it from `internal_topics` if you have no share groups";
            leave_out(layout::SHARE_STATE, reason);
        }
        if !options.selects(Kind::PresentState.name()) && present::has_failing_partition(scenario) {
            let reason = "the partitions that take no writes now have all their replicas in the trials; remove it \
                          from `--skip`";
            leave_out(Kind::PresentState.name(), reason);
        }
        let mut planned = plan(&bases, options, &mut notes, &mut requirements);
        let planned_rows = planned.len();
        if planned.is_empty() {
            return Err(DrillError::NothingSelected);
        }
        // Choose the row that tests `acks` before sharding, so that exactly one shard runs it.
        let tests = planned
            .iter()
            .filter_map(|row| Some((assumed::acks_test_rank(row.base, &row.failure)?, Reverse(row.number))));
        let tests_acks = tests.max().map(|(_, Reverse(number))| number);
        if let Some((number, count)) = shard {
            planned.retain(|row| row.number % usize::from(count) + 1 == usize::from(number));
        }
        let mut rows = Vec::new();
        if let Some(state) = planned.first().filter(|row| row.failure.kind == Kind::PresentState) {
            rows.push(present::row(state.base));
            planned.remove(0);
        }

        let mut attempts = Vec::new();
        for row in &planned {
            attempts.push(Attempt::first(row.base, row, &row.name, trials)?);
        }
        let mut treatments = Vec::new();
        let limits = Limit::all(&bases.sample);
        for ((mut row, judged), planned) in judged(Purpose::Failures, &attempts, trials).into_iter().zip(&planned) {
            for result in limits.iter().filter_map(|limit| limit.result(&judged)) {
                let is_doubt_or_miss = result.status != Status::Met && !result.is_idle;
                if !row.kind.is_severe() && (row.load == Load::Full || is_doubt_or_miss) {
                    requirements.add(result.clone());
                }
            }
            row.number = planned.number;
            if tests_acks == Some(planned.number) {
                row.weaker_defaults = weaker_defaults(planned, trials)?;
                if let Some(doubt) = assumed::doubt(scenario, &row) {
                    requirements.set(doubt);
                }
            }
            treatments.push(Treatment::new(planned.base, &planned.failure, row));
        }
        peak::check(scenario, &planned, trials, &mut requirements)?;
        for limit in &limits {
            if limit.result(&requirements).is_none() {
                requirements.set(
                    limit
                        .open()
                        .idle("no single failure was tried with it; add one to `--only`"),
                );
            }
        }
        if !options.no_cures {
            for _ in 0..ROUNDS {
                rerun(scenario, &planned, &mut treatments, trials);
            }
            measure_latency_cost(&planned, &mut treatments, trials);
        }
        let leader = scenario.cluster.initial_ids()[0];
        let cures_defaults = !options.no_cures
            && options.selects(Kind::BrokerCrash.name())
            && shard.is_none_or(|(number, _)| number == 1);
        let with_new_topic = defaults::with_new_topic(&bases.full, leader).filter(|_| cures_defaults);
        let of_defaults = with_new_topic
            .as_ref()
            .map(|base| try_new_topic(scenario, base, leader, trials))
            .transpose()?;
        let single = treatments
            .iter()
            .chain(&of_defaults)
            .filter(|treatment| !treatment.kind().is_severe());
        let mut cured = applied(scenario, single.flat_map(Treatment::verified));
        let mut procedures = of_defaults.map_or_else(Vec::new, procedures_of_defaults);
        for treatment in treatments {
            let mut row = treatment.finish(&mut procedures);
            assumed::flag_assumed_harms(&bases.full, &mut row);
            rows.push(row);
        }
        let known_kinds = Kind::names().filter(|kind| options.selects(kind));
        let mut results = Results {
            schema_version: SCHEMA_VERSION,
            build: identity::build().to_owned(),
            key: identity::hash([bases.sample.write().to_string().as_str(), &format!("{options:?}")]),
            seed: options.seed,
            planned_rows,
            shard,
            kinds: known_kinds.map(str::to_owned).collect(),
            clients: classes::clients(&bases.full),
            subjects: classes::subjects(&bases.full),
            assumed: bases.sample.assumed.clone(),
            assumed_clients: assumed::clients(&bases.full),
            demands: Some(demands(scenario, options)),
            risks: risks::of(scenario),
            notes,
            requirements,
            rows,
            present: present::of(scenario),
            ..Results::default()
        };
        results.add_procedures(procedures);
        coordinators::name_tried_topic(&mut results);
        results.judge_failures();
        let has_cures = cured != *scenario && shard.is_none();
        // Drop the link to the imported files, which still have the weak values.
        cured.described.imported = None;
        let cured = has_cures.then(|| cured.write().concise());
        Ok(Drill { results, cured })
    }
}

/// The demands of a drill, for baselines: the file's rates and limits, regardless of its own faults and times, and the
/// flags that widen the drill.
fn demands(file: &Scenario, options: &Options) -> Demands {
    let mut drilled = Scenario {
        faults: Vec::new(),
        nemesis: None,
        cases: None,
        seeds: 0..1,
        expect: Expectation::Pass,
        at_least: BTreeMap::new(),
        counts_at_least: BTreeMap::new(),
        ..file.clone()
    };
    drilled.measures.retain(Measure::is_bounded);
    let mut demands = demands::of(&drilled);
    for load in demands.items.iter_mut().filter(|one| one.kind == DemandKind::Load) {
        load.amounts.remove(&Dimension::Duration);
        if let Some(records) = load.amounts.remove(&Dimension::Records) {
            load.amounts
                .insert(Dimension::MeanRate, records / file.duration.as_secs_f64());
        }
    }
    demands.design.clear();
    for (is_given, flag) in [
        (options.every_broker, "`--every-broker`"),
        (options.all_topics, "`--all-topics`"),
        (options.full_load, "`--full-load`"),
    ] {
        demands.items.extend(is_given.then(|| Demand {
            kind: DemandKind::Fault,
            name: flag.to_owned(),
            amounts: BTreeMap::new(),
        }));
    }
    demands
}

/// Runs a trial to pin the replicas where the controller puts them. A few clients are enough to get the internal topics
/// created.
fn discover_layout(base: &mut Scenario, trials: Trials<'_>) -> Result<(), DrillError> {
    let mut light = calm_selection(&[base], |_| true).apply(base);
    light.topics.clone_from(&base.topics);
    let calm = case::calm(&light, Load::Probe)?;
    trials(Purpose::Layout, vec![&calm], &mut |_, outcome| {
        layout::pin(base, outcome)
    });
    if base.topics.iter().any(|topic| topic.replicas.is_empty()) {
        return Err(DrillError::NoLayout);
    }
    Ok(())
}

/// The representatives for a trial without a failure. If there are ACLs, all subjects run, because ACLs name clients.
fn calm_selection(versions: &[&Scenario], is_selected: impl Fn(&Subject) -> bool) -> Selection {
    let pinned = match versions[0].authorizer {
        Some(_) => classes::subjects(versions[0]),
        None => BTreeSet::new(),
    };
    Selection::new(
        versions,
        &Failure::of(Kind::LostResponses),
        Load::Probe,
        &pinned,
        is_selected,
    )
}

/// Crashes the `leader` of a topic that has the brokers' defaults, and searches for cures. The topic does not exist in
/// the real cluster, so it gets no row, and no files are kept.
fn try_new_topic<'a>(
    file: &Scenario,
    base: &'a Scenario,
    leader: u32,
    trials: Trials<'_>,
) -> Result<Treatment<'a>, ScenarioError> {
    let planned = [Planned {
        number: 0,
        name: NEW_TOPIC.to_owned(),
        failure: Failure::on(Kind::BrokerCrash, Domain::of(&[leader])),
        load: Load::Probe,
        base,
        pinned: BTreeSet::new(),
        only: Some(Subject::Topic(NEW_TOPIC.to_owned())),
    }];
    let trials: Trials<'_> = &mut |_, scenarios, each| trials(Purpose::Calm, scenarios, each);
    let attempt = Attempt::first(base, &planned[0], NEW_TOPIC, trials)?;
    let (row, _) = judged(Purpose::Failures, &[attempt], trials).remove(0);
    let mut treatment = [Treatment::new(base, &planned[0].failure, row)];
    for _ in 0..ROUNDS {
        rerun(file, &planned, &mut treatment, trials);
    }
    let [treatment] = treatment;
    Ok(treatment)
}

/// The procedures that change the brokers' defaults. A new topic's other weaknesses are dropped, since existing topics
/// have them too.
fn procedures_of_defaults(treatment: Treatment<'_>) -> Vec<Procedure> {
    let mut procedures = Vec::new();
    treatment.finish(&mut procedures);
    procedures.retain(|procedure| procedure.operations.iter().any(defaults::is_change));
    for procedure in &mut procedures {
        procedure.weakness = format!("by the brokers' defaults, {}", procedure.weakness);
        procedure.subjects = BTreeSet::from([Subject::Topic("new topics".to_owned())]);
    }
    procedures
}

/// Reruns a failure with the weakest common library defaults for the unknown producers.
fn weaker_defaults(planned: &Planned<'_>, trials: Trials<'_>) -> Result<Vec<WeakerDefaults>, ScenarioError> {
    let mut attempts = Vec::new();
    for library in assumed::WEAKEST {
        if let Some(weaker) = assumed::with_producers_of(planned.base, library) {
            let name = format!("{}-{library}", planned.name);
            attempts.push(Attempt::first(&weaker, planned, &name, trials)?);
        }
    }
    let rows = judged(Purpose::WeakerDefaults, &attempts, trials).into_iter();
    let reruns = rows.zip(assumed::WEAKEST).map(|((row, _), library)| WeakerDefaults {
        library: libraries::title(library).to_owned(),
        lost: row.inconclusive.is_none().then(|| assumed::lost(planned.base, &row)),
        folder: row.folder,
    });
    Ok(reruns.collect())
}

/// Reruns each failure that has untried cures. `file` is the user's scenario.
fn rerun(file: &Scenario, planned: &[Planned<'_>], treatments: &mut [Treatment<'_>], trials: Trials<'_>) {
    let mut attempts = Vec::new();
    let mut batches = Vec::new();
    for (index, (treatment, planned)) in treatments.iter_mut().zip(planned).enumerate() {
        let mut number = treatment.reruns() + 1;
        for batch in treatment.next_batches() {
            let name = match number {
                1 => format!("{}-cured", planned.name),
                _ => format!("{}-cured-{number}", planned.name),
            };
            // A cure that contradicts other settings is not tried, and so not suggested.
            if let Ok(attempt) = Attempt::rerun(&batch, planned, &name, trials) {
                attempts.push(attempt);
                batches.push((index, batch));
                number += 1;
            }
        }
    }
    for ((row, _), (index, batch)) in judged(Purpose::Cures, &attempts, trials).into_iter().zip(batches) {
        treatments[index].take_rerun(file, &batch, &row);
    }
}

/// Measures the latency that the verified cures cost while nothing fails.
fn measure_latency_cost(planned: &[Planned<'_>], treatments: &mut [Treatment<'_>], trials: Trials<'_>) {
    let mut scenarios = Vec::new();
    let mut comparisons = Vec::new();
    for (index, (treatment, planned)) in treatments.iter().zip(planned).enumerate() {
        for batch in treatment.verified_batches() {
            let selection = calm_selection(&[planned.base, &batch.cured], |subject| {
                batch.subjects.contains(subject)
            });
            let mut index_of = |scenario: &Scenario| {
                let calm = case::calm(&selection.apply(scenario), Load::Probe).ok()?;
                if !scenarios.contains(&calm) {
                    scenarios.push(calm.clone());
                }
                scenarios.iter().position(|known| *known == calm)
            };
            if let Some(pair) = index_of(planned.base).zip(index_of(&batch.cured)) {
                comparisons.push((index, batch, selection, pair));
            }
        }
    }
    let mut medians: BTreeMap<(usize, Subject), f64> = BTreeMap::new();
    trials(Purpose::Calm, scenarios.iter().collect(), &mut |index, outcome| {
        for (subject, latency) in outcome
            .record
            .iter()
            .flat_map(|record| latencies(&scenarios[index], record))
        {
            medians.insert((index, subject), latency.quantile(0.5));
        }
    });
    for (index, batch, selection, (before, after)) in comparisons {
        treatments[index].set_latencies(&batch, |subject| {
            let median = |index| {
                medians
                    .get(&(index, selection.representative(subject).clone()))
                    .copied()
            };
            median(before).zip(median(after))
        });
    }
}
