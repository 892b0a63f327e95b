//! Runs a file with several weakenings at once, and determines which of them make it fail.

use core::ops::Range;

use reports::requirements::{Kind, Requirements, Status};
use sim_runner::load::files::Loaded;
use sim_runner::trial::{Outcome, Verdict};
use sim_scenario::faults::Target;
use sim_scenario::scenario::Scenario;
use sim_scenario::toml_file::assignment::Assignment;

use super::harm::Harms;
use super::weakenings::Edit;
use crate::results::Subject;

/// Runs a scenario with some seeds, in order, until one fails. Returns false, and runs nothing, if the budget is spent.
pub type Trials<'a> = &'a mut dyn FnMut(&Scenario, Range<u64>, &mut dyn FnMut(&Outcome)) -> bool;

pub(super) const OUT_OF_TIME: &str = "the budget was spent; raise `--for`";

/// A weakening of one topic or client, written with keys that the scenario file accepts.
#[derive(Clone)]
pub(super) struct Mutant {
    pub owner: String,
    /// All changed settings, such as `retention.ms=60000, segment.ms=60000`.
    pub text: String,
    pub assignments: Vec<Assignment>,
    pub subjects: Vec<Subject>,
    pub targets: Vec<Target>,
}

impl Mutant {
    pub fn new(file: &Loaded, edit: &Edit) -> Option<Mutant> {
        edit.spellings.iter().find_map(|settings| {
            let assignment = |(key, value): &(String, String)| format!("{}.{key}={value}", edit.table).parse().ok();
            let assignments: Vec<Assignment> = settings.iter().map(assignment).collect::<Option<_>>()?;
            let weakened = file.clone().assigned(&assignments).ok()?;
            let each = settings.iter().map(|(key, value)| {
                let key = key.trim_start_matches("config.");
                format!("{key}={}", value.trim_matches('"'))
            });
            (weakened.scenario != file.scenario).then(|| Mutant {
                owner: edit.owner.clone(),
                text: Vec::from_iter(each).join(", "),
                assignments,
                subjects: edit.subjects.clone(),
                targets: edit.targets.clone(),
            })
        })
    }
}

/// The combined result of one scenario's trials.
#[derive(Clone, Default)]
pub(super) struct Run {
    /// The reason for the failure, or `None` if all trials passed.
    pub failure: Option<String>,
    pub requirements: Requirements,
    pub harms: Vec<Harms>,
}

impl Run {
    /// Runs the scenario with the given seeds. An error explains why there is no verdict.
    pub fn of(scenario: &Scenario, seeds: Range<u64>, trials: Trials<'_>) -> Result<Run, String> {
        let mut run = Run::default();
        let mut doubt = None;
        let is_run = trials(scenario, seeds, &mut |outcome| {
            if let Verdict::Inconclusive { reason } = &outcome.verdict {
                doubt = Some(format!("a trial had no verdict: {reason}"));
            } else if run.failure.is_none() {
                run.add(outcome);
            }
        });
        match doubt {
            _ if !is_run => Err(OUT_OF_TIME.to_owned()),
            Some(doubt) if run.failure.is_none() => Err(doubt),
            _ if run.harms.is_empty() => Err("no trial ran".to_owned()),
            _ => Ok(run),
        }
    }

    fn add(&mut self, outcome: &Outcome) {
        let details = &outcome.details;
        self.requirements.merge(details.requirements.clone());
        if !outcome.judgement.word.is_as_expected() {
            let missed = details.requirements.iter().find(|one| one.status == Status::Missed);
            let signature = || outcome.judgement.cause.as_ref().map(ToString::to_string);
            self.failure = Some(missed.map(|one| one.title()).or_else(signature).unwrap_or_default());
        }
        self.harms.push(Harms::of(details));
    }

    /// Whether the run failed because of a measure.
    pub fn needs_measures(&self) -> bool {
        let mut missed = self.requirements.iter().filter(|one| one.status == Status::Missed);
        missed.any(|one| one.kind == Kind::Measure && Some(one.title()) == self.failure)
    }

    fn blames(&self, subject: &Subject) -> Option<String> {
        let mut counts = self.requirements.iter().filter(|one| one.status == Status::Missed);
        let missed = counts.find(|one| {
            one.subjects
                .iter()
                .any(|part| part.is_missed && part.subject == *subject)
        })?;
        Some(missed.title())
    }
}

pub(super) fn weakened(file: &Loaded, mutants: &[&Mutant]) -> Result<Scenario, String> {
    let assignments = Vec::from_iter(mutants.iter().flat_map(|mutant| mutant.assignments.clone()));
    let weakened = file.clone().assigned(&assignments);
    Ok(weakened
        .map_err(|_| "the weakened file is not valid".to_owned())?
        .scenario)
}

/// Returns the run of each mutant. Mutants are applied together and split up only after a failure, so that many topics
/// do not need many trials.
pub(super) fn run_each<'a>(
    file: &Loaded,
    mutants: &[&'a Mutant],
    seeds: &Range<u64>,
    trials: Trials<'_>,
) -> Vec<(&'a Mutant, Result<Run, String>)> {
    if mutants.is_empty() {
        return Vec::new();
    }
    let run = weakened(file, mutants).and_then(|scenario| Run::of(&scenario, seeds.clone(), trials));
    let failed = match &run {
        Ok(run) if run.failure.is_some() && mutants.len() > 1 => run,
        _ => return Vec::from_iter(mutants.iter().map(|mutant| (*mutant, run.clone()))),
    };
    // In a pipeline, one stage's harm shows in later stages too, so a harmed subject does not identify the mutant.
    let has_stages = file
        .scenario
        .workers
        .iter()
        .any(|workers| workers.outputs().next().is_some());
    let mut runs = Vec::new();
    let mut others = Vec::new();
    for mutant in mutants {
        let is_exclusive =
            |subject: &&Subject| mutants.iter().filter(|one| one.subjects.contains(subject)).count() == 1;
        let mut exclusive = mutant.subjects.iter().filter(is_exclusive);
        match exclusive
            .find_map(|subject| failed.blames(subject))
            .filter(|_| !has_stages)
        {
            Some(missed) => {
                let failure = Some(missed);
                runs.push((
                    *mutant,
                    Ok(Run {
                        failure,
                        ..failed.clone()
                    }),
                ));
            }
            None => others.push(*mutant),
        }
    }
    let middle = if runs.is_empty() { others.len() / 2 } else { 0 };
    for half in [&others[..middle], &others[middle..]] {
        runs.extend(run_each(file, half, seeds, trials));
    }
    runs
}
