//! `trial mutate`: weakens one setting at a time. If the suite still passes, searches for a failure that exposes the
//! weakening.
//!
//! ```text
//! suite ─▶ weakenings ─▶ its own trials ─▶ caught
//!                              └─▶ standard failures ─▶ missed, with a new scenario │ not forbidden │ harmless here
//! ```

mod event;
mod harm;
mod output;
mod prune;
mod trials;
mod variant;
mod weakenings;

use core::cell::Cell;
use core::ops::Range;
use core::str::FromStr;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use reports::escape::printable;
use reports::requirements::{Kind as RequirementKind, Requirement, Status};
use sim_events::checks::Check;
use sim_runner::load::files::{self, Loaded};
use sim_runner::trial::outcome::Limit;
use sim_scenario::faults::Target;
use sim_scenario::toml_file::writer::commented;

use self::event::Event;
use self::harm::Comparison;
pub use self::harm::Finding;
pub use self::output::{Report, Row};
pub use self::trials::Trials;
use self::trials::{Mutant, OUT_OF_TIME, Run, run_each, weakened};
use self::variant::Variant;
use self::weakenings::Weakening;
use crate::kind::Kind;

/// The number of a file's seeds with which each failure is tried.
const SEARCH_SEEDS: u64 = 3;
/// A new scenario is written only if it passes this many seeds without a weakening, or all of its seeds if it has more.
const CONFIRMATION_SEEDS: u64 = 10;

/// A weakening that the user accepts, written as `acks:metrics=these records may be lost`.
#[derive(Clone, Debug)]
pub struct Acceptance {
    weakening: String,
    owner: Option<String>,
    reason: String,
}

impl Acceptance {
    /// Parses an `allow` entry whose requirement is `weakening acks:metrics`, or `weakening acks` for all owners.
    fn from_entry((title, reason): (&String, &String)) -> Option<Acceptance> {
        let what = title.strip_prefix(&format!("{} ", RequirementKind::Weakening))?;
        format!("{what}={reason}").parse().ok()
    }
}

impl FromStr for Acceptance {
    type Err = String;

    fn from_str(text: &str) -> Result<Acceptance, String> {
        let Some((what, reason)) = text.split_once('=').filter(|(_, reason)| !reason.trim().is_empty()) else {
            return Err("give a reason, as in `acks:metrics=these records may be lost`".to_owned());
        };
        let (weakening, owner) = what
            .split_once(':')
            .map_or((what, None), |(name, owner)| (name, Some(owner)));
        let names = weakenings::ALL.map(|weakening| weakening.name);
        if !names.contains(&weakening.trim()) {
            return Err(format!("the weakenings are {}", names.join(", ")));
        }
        Ok(Acceptance {
            weakening: weakening.trim().to_owned(),
            owner: owner.map(|owner| owner.trim().to_owned()),
            reason: reason.trim().to_owned(),
        })
    }
}

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Overrides the seeds of every file.
    pub seeds: Option<Range<u64>>,
    /// `(m, n)` for `--shard m/n`.
    pub shard: Option<(u16, u16)>,
    pub accepted: Vec<Acceptance>,
    /// Whether to only report the new scenarios instead of writing them.
    pub is_dry_run: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum MutateError {
    #[error("{0} fails as it is, by {1}\n  hint: make `trial run` pass first, or leave the file out with `-E`")]
    SuiteFails(String, String),
    #[error("failed to write {}: {}\n  hint: `--no-write` only reports", .0.display(), .1)]
    Write(PathBuf, io::Error),
}

/// A variant of one of the suite's files that passes when no setting is weakened.
struct Candidate {
    base: usize,
    variant: Variant,
    file: Loaded,
    run: Run,
}

/// A candidate that exposes some weakenings.
struct NewScenario {
    candidate: usize,
    path: PathBuf,
    /// The mutants that fail this scenario, each with the name of its weakening.
    exposed: Vec<(&'static str, Mutant)>,
    /// Whether any exposed mutant fails because of a measure.
    needs_measures: bool,
}

struct Search<'a, 'b> {
    suite: &'a [Loaded],
    options: &'a Options,
    trials: Trials<'b>,
    /// The runs of the suite's unmodified files.
    originals: Vec<Run>,
    /// A temporary directory for the candidates, since only a scenario on disk can include another.
    scratch: &'a Path,
    candidates: Vec<Candidate>,
    /// The index in `candidates`, or the reason why the variant is unusable, keyed by file index and variant.
    tried: BTreeMap<(usize, Variant), Result<usize, String>>,
    new_scenarios: Vec<NewScenario>,
}

/// Mutates a suite of simulated scenarios, and writes the missing ones beside them.
pub fn mutate(suite: &[Loaded], options: &Options, trials: Trials<'_>) -> Result<Report, MutateError> {
    let scratch = tempfile::tempdir().map_err(|error| MutateError::Write(std::env::temp_dir(), error))?;
    let is_spent = Cell::new(false);
    let trials: Trials<'_> = &mut |scenario, seeds, each| {
        is_spent.set(!trials(scenario, seeds, each));
        !is_spent.get()
    };
    let mut options = options.clone();
    let entries = suite.iter().flat_map(|file| &file.scenario.accepted);
    options.accepted.extend(entries.filter_map(Acceptance::from_entry));
    let options = &options;
    let mut search = Search {
        suite,
        options,
        trials,
        originals: Vec::new(),
        scratch: scratch.path(),
        candidates: Vec::new(),
        tried: BTreeMap::new(),
        new_scenarios: Vec::new(),
    };
    let mut report = Report::new();
    for file in suite {
        let name = &file.scenario.name;
        let open = Requirement::open(RequirementKind::Scenario, name);
        let run = match Run::of(&file.scenario, search.seeds(file), search.trials) {
            Ok(run) => run,
            Err(why) => {
                report.not_run.set(open.unknown(why));
                return Ok(report);
            }
        };
        if let Some(failure) = run.failure {
            return Err(MutateError::SuiteFails(name.clone(), failure));
        }
        // A requirement that the unmodified file leaves unchecked cannot catch a weakening either.
        let doubts = run.requirements.not_checked();
        let doubts = Vec::from_iter(doubts.map(|one| format!("{}: {}", one.title(), one.reason)));
        if !doubts.is_empty() {
            report.not_run.set(open.unknown(doubts.join("; ")));
        }
        search.originals.push(run);
    }
    let (shard, shards) = options.shard.unwrap_or((1, 1));
    for weakening in weakenings::ALL
        .iter()
        .skip(usize::from(shard) - 1)
        .step_by(shards.into())
    {
        let mut rows = search.rows(weakening);
        // The time budget ran out, and the rest of the search might have found a worse harm.
        for row in rows
            .iter_mut()
            .filter(|row| is_spent.get() && row.result == Finding::NotForbidden)
        {
            (row.result, row.detail) = (Finding::NotChecked, OUT_OF_TIME.to_owned());
        }
        report.rows.extend(rows);
    }
    search.prune(&mut report.rows);
    // Count missed weakenings as caught, since their new scenarios will catch them. A shard need not catch any, since
    // it may have only harmless weakenings.
    let has_catch = report
        .rows
        .iter()
        .any(|row| matches!(row.result, Finding::Caught | Finding::Missed));
    if !has_catch && shards == 1 && !suite.is_empty() && !is_spent.get() {
        let reason = "the suite catches none; add what must hold to `forbid` or `measures`";
        report
            .not_run
            .set(Requirement::open(RequirementKind::Weakening, "").unknown(reason));
    }
    for file in suite {
        report.not_run.accept(&file.scenario.accepted);
    }
    for accepted in &options.accepted {
        let owners = report.rows.iter().filter(|row| row.name == accepted.weakening);
        let owners = Vec::from_iter(owners.map(|row| row.owner.as_str()));
        if let Some(owner) = accepted
            .owner
            .as_deref()
            .filter(|owner| !owners.is_empty() && !owners.contains(owner))
        {
            let (name, owners) = (&accepted.weakening, owners.join(", "));
            report
                .warnings
                .push(format!("{name} is accepted for {owner}, but applies to {owners}"));
        }
    }
    for new in search.new_scenarios.iter().filter(|_| !options.is_dry_run) {
        match search.write(new) {
            Ok(()) => report.written.push(new.path.clone()),
            Err(error) => report
                .errors
                .push(MutateError::Write(new.path.clone(), error).to_string()),
        }
    }
    Ok(report)
}

/// The rows of one weakening, by owner.
struct Rows(BTreeMap<String, Row>);

impl Rows {
    /// Records a finding in the mutant's row, unless the row already has one that ranks at least as high.
    fn note(&mut self, mutant: &Mutant, finding: Finding, detail: String) {
        let row = self.0.get_mut(&mutant.owner).expect("each mutant has a row");
        if finding > row.result {
            (row.result, row.detail) = (finding, detail);
            row.set = mutant.assignments.iter().map(|one| one.as_str().to_owned()).collect();
        }
    }

    fn undecided<'a>(&self, mutants: &'a [Mutant]) -> Vec<&'a Mutant> {
        Vec::from_iter(
            mutants
                .iter()
                .filter(|mutant| self.0[&mutant.owner].result < Finding::Missed),
        )
    }
}

impl Search<'_, '_> {
    fn seeds(&self, file: &Loaded) -> Range<u64> {
        self.options.seeds.as_ref().unwrap_or(&file.scenario.seeds).clone()
    }

    fn search_seeds(&self, file: &Loaded) -> Range<u64> {
        let seeds = self.seeds(file);
        seeds.start..seeds.end.min(seeds.start.saturating_add(SEARCH_SEEDS))
    }

    fn rows(&mut self, weakening: &Weakening) -> Vec<Row> {
        let mut rows = Rows(BTreeMap::new());
        let mut mutants = Vec::new();
        for file in self.suite {
            let mut file_mutants = Vec::new();
            for edit in (weakening.edits)(&file.scenario) {
                let mutant = Mutant::new(file, &edit);
                let row = rows.0.entry(edit.owner.clone());
                let row = row.or_insert_with(|| Row::new(weakening.name, &edit.owner, mutant.as_ref()));
                if mutant.is_none() && row.result < Finding::NotChecked {
                    (row.result, row.detail) = (Finding::NotChecked, format!("{} refuses it", file.scenario.name));
                }
                file_mutants.extend(mutant);
            }
            mutants.push(file_mutants);
        }
        // Try the shortest files first, so that a missing requirement is suggested for an original file rather than for
        // a longer variant that includes it.
        let mut bases = Vec::from_iter(0..self.suite.len());
        bases.sort_by_key(|base| self.suite[*base].scenario.duration);
        for &base in &bases {
            let (file, file_mutants) = (&self.suite[base], &mutants[base]);
            for (mutant, run) in run_each(file, &rows.undecided(file_mutants), &self.seeds(file), self.trials) {
                match run {
                    Ok(Run {
                        failure: Some(failure), ..
                    }) => {
                        rows.note(
                            mutant,
                            Finding::Caught,
                            format!("by {failure} in {}", file.scenario.name),
                        );
                    }
                    Ok(run) => {
                        if let Some((finding, harm)) = self
                            .comparison(mutant, base, [&run, &self.originals[base]], "")
                            .new_harm()
                        {
                            rows.note(mutant, finding, harm);
                        }
                    }
                    Err(why) => rows.note(mutant, Finding::NotChecked, why),
                }
            }
        }
        for accepted in self
            .options
            .accepted
            .iter()
            .filter(|one| one.weakening == weakening.name)
        {
            for mutant in mutants.iter().flatten() {
                if accepted.owner.as_ref().is_none_or(|owner| *owner == mutant.owner) {
                    rows.note(mutant, Finding::Accepted, accepted.reason.clone());
                }
            }
        }
        // Files with the same limits and owners would give the same result, so search only the shortest.
        let mut searched = Vec::new();
        for base in bases {
            let owners = Vec::from_iter(mutants[base].iter().map(|mutant| &mutant.owner));
            let search_key = (Limit::all(&self.suite[base].scenario), owners);
            if !searched.contains(&search_key) {
                self.search(weakening, base, &mutants[base], &mut rows);
                searched.push(search_key);
            }
        }
        rows.0.into_values().collect()
    }

    /// Searches for a failure that exposes the mutants: first in the scenarios already due to be written, then in the
    /// failures listed for the weakening.
    fn search(&mut self, weakening: &Weakening, base: usize, mutants: &[Mutant], rows: &mut Rows) {
        let earlier = Vec::from_iter(self.new_scenarios.iter().map(|new| new.candidate));
        let mut harms_in_earlier = Vec::new();
        for candidate in earlier {
            if self.candidates[candidate].base == base {
                harms_in_earlier.extend(self.try_candidate(candidate, &rows.undecided(mutants), rows));
            }
        }
        let mut targets: Vec<&Target> = Vec::new();
        for target in mutants.iter().flat_map(|mutant| &mutant.targets) {
            if !targets.contains(&target) {
                targets.push(target);
            }
        }
        for &event in weakening.events {
            let is_targeted = event.is_targeted();
            for target in targets.iter().take(if is_targeted { targets.len() } else { 1 }) {
                // A failure hits only one member of a group, so members with other settings may need another round.
                let mut tried = None;
                loop {
                    let mut undecided = rows.undecided(mutants);
                    undecided.retain(|mutant| !is_targeted || mutant.targets.contains(target));
                    if tried.is_some_and(|count| is_targeted || count == undecided.len()) {
                        break;
                    }
                    tried = Some(undecided.len());
                    self.try_event(base, event, target, &undecided, rows);
                }
            }
        }
        // The failures listed for the weakening describe its harm best, so harms seen in earlier scenarios are recorded
        // last.
        harms_in_earlier.retain(|(_, finding, _)| *finding >= Finding::NotForbidden);
        for (mutant, finding, harm) in harms_in_earlier {
            rows.note(mutant, finding, harm);
        }
    }

    fn try_event(&mut self, base: usize, event: Event, target: &Target, mutants: &[&Mutant], rows: &mut Rows) {
        match self.candidate(base, event, target, mutants) {
            Some(Ok(candidate)) => {
                for (mutant, finding, harm) in self.try_candidate(candidate, mutants, rows) {
                    rows.note(mutant, finding, harm);
                }
            }
            Some(Err(why)) => {
                for mutant in mutants {
                    rows.note(mutant, Finding::NotChecked, why.clone());
                }
            }
            None => {}
        }
    }

    /// Records the mutants that fail a candidate, and returns the harms of those that pass.
    fn try_candidate<'m>(
        &mut self,
        index: usize,
        mutants: &[&'m Mutant],
        rows: &mut Rows,
    ) -> Vec<(&'m Mutant, Finding, String)> {
        let mut harms = Vec::new();
        let seeds = self.search_seeds(&self.candidates[index].file);
        for (mutant, run) in run_each(&self.candidates[index].file, mutants, &seeds, self.trials) {
            let Candidate {
                base,
                variant,
                run: original,
                ..
            } = &self.candidates[index];
            let when = format!(" when {}", variant.title);
            match run {
                Ok(
                    ref run @ Run {
                        failure: Some(ref failure),
                        ..
                    },
                ) => match self.adopt(index) {
                    Ok(new) => {
                        new.needs_measures |= run.needs_measures();
                        rows.note(mutant, Finding::Missed, format!("it breaks {failure}{when}"));
                        let row = rows.0.get_mut(&mutant.owner).expect("each mutant has a row");
                        row.scenario = Some(new.path.clone());
                        new.exposed.push((row.name, mutant.clone()));
                    }
                    Err(why) => rows.note(mutant, Finding::NotChecked, why),
                },
                Ok(run) => {
                    let comparison = self.comparison(mutant, *base, [&run, original], &when);
                    harms.extend(comparison.new_harm().map(|(finding, harm)| (mutant, finding, harm)));
                    // No setting keeps every record when all replicas lose power.
                    if variant.event != Event::Failure(Kind::PowerLoss) {
                        harms.extend(comparison.waived_harm().map(|harm| (mutant, Finding::NotChecked, harm)));
                    }
                }
                Err(why) => rows.note(mutant, Finding::NotChecked, why),
            }
        }
        harms
    }

    fn comparison<'c>(&'c self, mutant: &'c Mutant, base: usize, runs: [&'c Run; 2], when: &'c str) -> Comparison<'c> {
        Comparison {
            file: &self.suite[base],
            subjects: &mutant.subjects,
            weakened: &runs[0].harms,
            original: &runs[1].harms,
            base: &self.originals[base].harms,
            when,
        }
    }

    /// Finds or creates the candidate for a failure, and returns its index. Returns `None` if there is nothing to try.
    fn candidate(
        &mut self,
        base: usize,
        event: Event,
        target: &Target,
        mutants: &[&Mutant],
    ) -> Option<Result<usize, String>> {
        let file = &self.suite[base];
        let weakened = weakened(file, mutants).ok().filter(|_| !mutants.is_empty())?;
        let key = (base, Variant::new(&file.scenario, &weakened, event, target)?);
        if !self.tried.contains_key(&key) {
            let index = self.passing_candidate(base, key.1.clone()).map(|candidate| {
                self.candidates.push(candidate);
                self.candidates.len() - 1
            });
            self.tried.insert(key.clone(), index);
        }
        Some(self.tried[&key].clone())
    }

    /// Builds a candidate that passes unweakened, by waiving the requirements that the file cannot meet under this
    /// failure. The remaining ones may still catch a mutant.
    fn passing_candidate(&mut self, base: usize, full: Variant) -> Result<Candidate, String> {
        let mut forbid = self.suite[base].scenario.forbid.clone();
        let mut drops_measures = false;
        let mut variant = full.clone();
        loop {
            let file = self.load(base, &variant)?;
            let run = Run::of(&file.scenario, self.search_seeds(&file), self.trials)?;
            let Some(failure) = &run.failure else {
                // The included file's faults are numbered first. Only the added faults must have taken effect.
                let is_added = |name: &str| {
                    name.split(' ').next().and_then(|number| number.parse().ok())
                        > Some(self.suite[base].scenario.faults.len())
                };
                let idle = run
                    .requirements
                    .not_checked()
                    .find(|one| one.kind == RequirementKind::Fault && is_added(&one.name));
                if let Some(idle) = idle {
                    return Err(format!("nothing is tested when {}: {}", variant.title, idle.reason));
                }
                return Ok(Candidate {
                    base,
                    variant,
                    file,
                    run,
                });
            };
            for missed in run.requirements.iter().filter(|one| one.status == Status::Missed) {
                drops_measures |= missed.kind == RequirementKind::Measure;
                let title = |id: &String| Check::from_name(id).map_or_else(|| id.clone(), Check::title);
                forbid.retain(|id| missed.kind != RequirementKind::Forbid || title(id) != missed.name);
            }
            let is_narrower = forbid != self.suite[base].scenario.forbid;
            let waiving = Variant {
                forbid: is_narrower.then(|| forbid.clone()),
                drops_measures,
                ..full.clone()
            };
            if waiving == variant {
                return Err(format!("the file itself breaks {failure} when {}", variant.title));
            }
            variant = waiving;
        }
    }

    fn load(&self, base: usize, variant: &Variant) -> Result<Loaded, String> {
        let path = self.scratch.join(variant.event.name()).with_extension("toml");
        let included =
            fs::canonicalize(&self.suite[base].path).map_err(|_| "only a file can be included".to_owned())?;
        fs::write(&path, variant.text(&included.to_string_lossy())).map_err(|error| error.to_string())?;
        files::load_one(&path).map_err(|_| format!("the file cannot be extended so that {}", variant.title))
    }

    /// Promotes a candidate to a new scenario, unless it fails without any weakening on further seeds.
    fn adopt(&mut self, index: usize) -> Result<&mut NewScenario, String> {
        if let Some(known) = self.new_scenarios.iter().position(|new| new.candidate == index) {
            return Ok(&mut self.new_scenarios[known]);
        }
        let Candidate {
            base, variant, file, ..
        } = &self.candidates[index];
        let seeds = self.seeds(file);
        let further = self.search_seeds(file).end..seeds.end.max(seeds.start.saturating_add(CONFIRMATION_SEEDS));
        if let Some(failure) = Run::of(&file.scenario, further, self.trials)?.failure {
            return Err(format!(
                "in some seeds, the file itself breaks {failure} when {}",
                variant.title
            ));
        }
        let included = &self.suite[*base].path;
        let stem = included.file_stem().unwrap_or_default().to_string_lossy();
        let mut paths = (1..).map(|number| {
            let suffix = if number == 1 {
                String::new()
            } else {
                format!("-{number}")
            };
            included.with_file_name(format!("{stem}-{}{suffix}.toml", variant.event.name()))
        });
        let is_free = |path: &PathBuf| {
            fs::symlink_metadata(path).is_err() && self.new_scenarios.iter().all(|new| new.path != *path)
        };
        self.new_scenarios.push(NewScenario {
            candidate: index,
            path: paths.find(is_free).expect("the numbers do not end"),
            exposed: Vec::new(),
            needs_measures: false,
        });
        Ok(self.new_scenarios.last_mut().expect("one was just added"))
    }

    fn write(&self, new: &NewScenario) -> io::Result<()> {
        let Candidate { base, variant, .. } = &self.candidates[new.candidate];
        let included = self.suite[*base].path.file_name().unwrap_or_default().to_string_lossy();
        let line = |(_, mutant): &(_, Mutant)| printable(&format!("- {} in {}", mutant.text, mutant.owner)) + "\n";
        let exposed = String::from_iter(BTreeSet::from_iter(new.exposed.iter().map(line)));
        let comment = commented(&format!(
            "This fails with each of these settings, which the included file lets pass:\n{exposed}"
        ));
        // Drop the measures unless a mutant fails by one. A bound that is later added to the included file is meant for
        // that file's faults, and could fail under the added ones.
        let variant = Variant {
            drops_measures: variant.drops_measures || !new.needs_measures,
            ..variant.clone()
        };
        reports::atomic_file::create(&new.path, (comment + &variant.text(&included)).as_bytes())
    }
}
