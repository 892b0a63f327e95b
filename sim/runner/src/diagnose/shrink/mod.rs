//! Searches for a smaller scenario. An edit is accepted only if a trial of the edited file fails with the same
//! signature.

mod programs;

use core::ops::ControlFlow;
use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::digest::digest_of;
use reports::diagnosis::{OriginalPart, Shrunk};
use sim_scenario::scenario::{Failure, Scenario};
use sim_scenario::toml_file::writer::quoted;

use super::document::{self, Document, Path};
use super::edits::{self, Pass};
use super::safeguards::{Control, Scope, has_settled};
use super::{DiagnoseError, Symptom, Trials, explicit, size};
use crate::sweep::executor::Finished;
use crate::sweep::pool::in_order_until;
use crate::trial::{Outcome, Wanted};

/// The number of seeds tried per edit, for each round. An edit changes the timing, so the failure may move to another
/// seed.
const SEEDS: [u64; 3] = [1, 4, 16];

/// The passes that remove the most, and so get the most seeds.
const COARSE: [Pass; 6] = [
    edits::endings,
    edits::faults,
    edits::named,
    edits::rate_changes,
    edits::amounts,
    edits::gaps,
];

/// The passes that mostly make the file shorter.
const FINE: [Pass; 2] = [edits::settings, edits::keys];

/// The maximum number of seeds for rounding and for the fine passes.
const FINE_SEEDS: u64 = 4;

/// The result of [`shrink`].
pub struct Shrinking {
    pub signature: String,
    pub shrunk: Shrunk,
    /// The shrunk file, parsed.
    pub scenario: Scenario,
    /// The shrunk trial, with the data needed to write its files.
    pub finished: Finished,
    /// Descriptions of the remaining input bursts.
    pub bursts: Vec<String>,
}

/// Shrinks the trial of `seed`. `should_continue` is called before each trial with the number of trials so far. The
/// result is deterministic unless it returns `false`.
pub fn shrink(
    trials: Trials<'_>,
    scenario: &Scenario,
    seed: u64,
    should_continue: &dyn Fn(u64) -> bool,
) -> Result<Shrinking, DiagnoseError> {
    let original = trials.executor.outcome(scenario, seed, Wanted::default());
    shrink_outcome(trials, scenario, &original, should_continue)
}

/// Like [`shrink`], for a trial that has already run.
pub fn shrink_outcome(
    trials: Trials<'_>,
    scenario: &Scenario,
    original: &Outcome,
    should_continue: &dyn Fn(u64) -> bool,
) -> Result<Shrinking, DiagnoseError> {
    let seed = original.seed;
    let symptom = Symptom::of(original)?;
    let runs_programs = trials.executor.runs_programs();
    let mut document = Document::of(&explicit(scenario, seed))?;
    document.remove_defaults(trials.programs, edits::is_reducible);
    let mut judge = Judge {
        trials,
        name: &scenario.name,
        recorded: symptom.finding.as_ref().and(scenario.failure.as_ref()),
        symptom,
        max_events: original.events.saturating_mul(2) + 20_000,
        scope: Scope::Everything,
        control: None,
        must_settle: false,
        shifts: &[],
        cache: runs_programs.then(programs::OutcomeCache::default),
    };
    let read = document.read(&scenario.name, trials.programs);
    let read = read.map_err(|error| DiagnoseError::NotWritable(error.render(false)))?;
    let outcome = if runs_programs {
        original.clone()
    } else {
        judge.fails(&read, seed).ok_or(DiagnoseError::NotDeterministic)?
    };
    judge.choose_safeguards(&read, &outcome);
    let parts = document.parts();
    let mut search = Search {
        judge,
        should_continue,
        fewest_events: outcome.events,
        best: Case { document, outcome },
        larger: Vec::new(),
        tried: BTreeSet::new(),
        count: 0,
        is_cut_off: false,
    };
    let confirmed = if runs_programs {
        Some(search.run_for_programs()?)
    } else {
        search.run();
        None
    };

    let Case { mut document, outcome } = search.best;
    let shown = [Path::top("duration"), Path::top("cluster").key_of("brokers")];
    document.remove_defaults(trials.programs, |path| shown.contains(path));
    let kept: BTreeSet<String> = document.parts().into_iter().map(|part| part.id).collect();
    let parts = parts.into_iter().map(|located| OriginalPart {
        is_kept: kept.contains(&located.id),
        part: located.part,
    });
    let signature = outcome
        .judgement
        .signature
        .clone()
        .unwrap_or(search.judge.symptom.signature);
    let text = file(&document, &outcome, &signature, (&scenario.name, seed));
    let read = document::read(&scenario.name, &text, trials.programs);
    let read = read.map_err(|error| DiagnoseError::NotWritable(error.render(false)))?;
    Ok(Shrinking {
        finished: confirmed.unwrap_or_else(|| trials.executor.finished(&read, outcome.seed, Wanted::files())),
        scenario: read,
        signature,
        bursts: document.bursts().into_iter().map(|burst| burst.part.text).collect(),
        shrunk: Shrunk {
            scenario: text,
            seed: outcome.seed,
            before: size(original),
            after: size(&outcome),
            parts: parts.collect(),
            trials: search.count,
            is_minimal: !search.is_cut_off,
        },
    })
}

/// The text of the shrunk file.
fn file(document: &Document, outcome: &Outcome, signature: &str, (name, original_seed): (&str, u64)) -> String {
    let Failure {
        seed,
        finding,
        fault,
        digest,
        version,
        programs,
        project,
        images,
        ..
    } = outcome.failure(signature);
    let programs = programs
        .zip(project)
        .map(|(programs, project)| format!("programs = \"{programs}\"\nproject = \"{project}\"\n"));
    let images = Vec::from_iter(
        images
            .iter()
            .map(|(name, digest)| format!("{} = \"{digest}\"", quoted(name))),
    );
    let images = (!images.is_empty()).then(|| format!("images = {{ {} }}\n", images.join(", ")));
    let line = |(key, value): (&str, Option<String>)| Some(format!("{key} = {}\n", quoted(&value?)));
    let finding = String::from_iter([("finding", finding), ("fault", fault)].into_iter().filter_map(line));
    let teaches = quoted(&format!("Shrunk from {name}, seed {original_seed}."));
    // Omit `seeds` for `u64::MAX`, whose exclusive range end would overflow.
    let seeds = seed.checked_add(1).map(|end| format!("seeds = \"{seed}..{end}\"\n"));
    format!(
        "teaches = {teaches}\n{}{}\n[failure]\nseed = {seed}\nsignature = {}\n{finding}digest = \"{digest}\"\n\
         version = \"{version}\"\n{}{}",
        seeds.unwrap_or_default(),
        document.text(),
        quoted(signature),
        programs.unwrap_or_default(),
        images.unwrap_or_default(),
    )
}

/// A document, and a trial of it that fails.
struct Case {
    document: Document,
    outcome: Outcome,
}

/// Decides whether a candidate still fails for the same reason.
struct Judge<'a> {
    trials: Trials<'a>,
    name: &'a str,
    symptom: Symptom,
    /// The original's `[failure]` section, if it names a specific finding.
    recorded: Option<&'a Failure>,
    /// The event limit of a candidate. Removing a key restores its default, which may cause many more events.
    max_events: u64,
    scope: Scope,
    control: Option<Control>,
    /// Whether candidates must settle, because the original does. One that does not settle would still fail once the
    /// bug is fixed.
    must_settle: bool,
    /// A candidate must also fail with its timeline moved earlier by each of these amounts.
    shifts: &'static [Duration],
    /// A cache of outcomes. Only used for real programs, whose trials are slow.
    cache: Option<programs::OutcomeCache>,
}

impl Judge<'_> {
    fn run(&self, mut scenario: Scenario, seed: u64) -> Option<Outcome> {
        let is_capped = self.max_events < scenario.limits.events;
        scenario.limits.events = scenario.limits.events.min(self.max_events);
        let executor = self.trials.quick.unwrap_or(self.trials.executor);
        let outcome = match &self.cache {
            Some(cache) => cache.outcome(executor, &scenario, seed),
            None => executor.outcome(&scenario, seed, Wanted::default()),
        };
        (!is_capped || outcome.events < self.max_events).then_some(outcome)
    }

    fn fails(&self, scenario: &Scenario, seed: u64) -> Option<Outcome> {
        let outcome = self.run(scenario.clone(), seed)?;
        self.symptom.is_shown_by(&outcome).then_some(outcome)
    }

    fn choose_safeguards(&mut self, scenario: &Scenario, outcome: &Outcome) {
        if self.passes(Control::WithoutQuirks, scenario, outcome.seed) {
            self.control = Some(Control::WithoutQuirks);
            return;
        }
        self.scope = Scope::of(&self.symptom, scenario, outcome);
        self.must_settle = has_settled(scenario, outcome);
        let needs_control = self.scope != Scope::Everything || self.trials.executor.runs_programs();
        if needs_control && self.passes(Control::WithoutFaults, scenario, outcome.seed) {
            self.control = Some(Control::WithoutFaults);
        }
    }

    fn passes(&self, control: Control, scenario: &Scenario, seed: u64) -> bool {
        let is_good = |outcome: Outcome| outcome.judgement.word.is_as_expected() && !self.symptom.is_shown_by(&outcome);
        control
            .apply(scenario)
            .and_then(|changed| self.run(changed, seed))
            .is_some_and(is_good)
    }

    /// Tries `seeds` in order until the candidate fails within `max_events`. Returns that outcome, if any, and the
    /// number of trials run.
    fn first_failure(&self, text: &str, seeds: &[u64], max_events: u64) -> (Option<Outcome>, u64) {
        let Ok(scenario) = document::read(self.name, text, self.trials.programs) else {
            return (None, 0);
        };
        if self.control.is_some_and(|control| control.apply(&scenario).is_none()) {
            return (None, 0);
        }
        // Trials of real programs are slow, so the control experiment (see `Control`) runs only on the final result.
        let control = self.control.filter(|_| !self.trials.executor.runs_programs());
        for (count, &seed) in (1..).zip(seeds) {
            let outcome = self.fails(&scenario, seed).filter(|of| of.events <= max_events);
            let outcome = outcome.filter(|outcome| !self.must_settle || has_settled(&scenario, outcome));
            if outcome.is_some() && control.is_none_or(|control| self.passes(control, &scenario, seed)) {
                return (outcome, count);
            }
        }
        (None, seeds.len() as u64)
    }
}

struct Search<'a> {
    judge: Judge<'a>,
    should_continue: &'a dyn Fn(u64) -> bool,
    best: Case,
    /// The previous best documents with their seeds, starting with the original.
    larger: Vec<(Document, u64)>,
    /// The event count of the smallest trial since a fault was last removed.
    fewest_events: u64,
    /// The candidates that did not fail, as (digest of the text, seed).
    tried: BTreeSet<(u64, u64)>,
    count: u64,
    is_cut_off: bool,
}

impl Search<'_> {
    fn run(&mut self) {
        let (mut coarse, fine): (Vec<Pass>, &[Pass]) = match self.judge.scope {
            Scope::Everything => (COARSE.to_vec(), &FINE),
            Scope::Timeline => (vec![edits::endings, edits::faults, edits::gaps], &[]),
            Scope::Removals => (vec![edits::faults], &[]),
        };
        // Remove clients only if each candidate must also pass without faults. That shows that enough clients remain.
        if self.judge.control == Some(Control::WithoutFaults) {
            coarse.push(edits::named);
        }
        for seeds in SEEDS {
            let coarse = coarse.iter().map(|pass| (*pass, seeds));
            let fine = fine.iter().map(|pass| (*pass, seeds.min(FINE_SEEDS)));
            self.repeat(&coarse.chain(fine).collect::<Vec<_>>());
        }
        // Round last, because rounding may lengthen the trial. It may also make a fault unnecessary, so retry those.
        if self.judge.scope == Scope::Everything {
            self.repeat(&[(edits::roundings, FINE_SEEDS), (edits::faults, FINE_SEEDS)]);
        }
    }

    /// Repeats the passes, each with its number of seeds, until none of them makes progress.
    fn repeat(&mut self, passes: &[(Pass, u64)]) {
        let mut unchanged = 0;
        for &(pass, seeds) in passes.iter().cycle() {
            if unchanged == passes.len() || self.is_cut_off {
                return;
            }
            unchanged += 1;
            let mut next = 0;
            while let Some(index) = self.first_that_fails(pass, next, seeds) {
                (next, unchanged) = (index, 0);
            }
        }
    }

    /// Applies the first edit of a pass, from index `start` on, that preserves the failure. Returns its index.
    fn first_that_fails(&mut self, pass: Pass, start: usize, seed_count: u64) -> Option<usize> {
        let (judge, tried, Case { document, outcome }) = (&self.judge, &self.tried, &self.best);
        let failed_at: Duration = judge.symptom.time(outcome);
        let edits = pass(document, failed_at);
        let others = (0..).filter(|seed| *seed != outcome.seed);
        let seeds: Vec<u64> = [outcome.seed]
            .into_iter()
            .chain(others)
            .take(seed_count as usize)
            .collect();
        let faults = |document: &Document| document.items("faults").count();
        let try_edit = |index: &usize| {
            let mut candidate = edits[*index].apply(document);
            if judge.scope == Scope::Timeline {
                edits::keep_total_time(document, &mut candidate);
            }
            let text = candidate.text();
            let key = digest_of(&text);
            let is_new = |seed: &u64| candidate != *document && !tried.contains(&(key, *seed));
            let seeds: Vec<u64> = seeds.iter().copied().filter(is_new).collect();
            // Accept any number of extra events if a fault is removed, and only a few otherwise.
            let max_events = match faults(&candidate) < faults(document) {
                true => u64::MAX,
                false => self.fewest_events + self.fewest_events / 8 + 50,
            };
            let (failure, count) = judge.first_failure(&text, &seeds, max_events);
            let failure = failure.filter(|outcome| judge.is_reliable(&candidate, outcome.seed));
            (candidate, key, seeds, failure, count)
        };
        let (mut found, mut failed) = (None, Vec::new());
        let (count, is_cut_off, should_continue) = (&mut self.count, &mut self.is_cut_off, self.should_continue);
        in_order_until(
            judge.trials.threads,
            start..edits.len(),
            try_edit,
            |(_, _, _, failure, _)| failure.is_some(),
            |index, (document, key, seeds, failure, trials)| {
                *is_cut_off = *is_cut_off || !should_continue(*count);
                *count += trials;
                match failure {
                    Some(outcome) => found = Some((index, Case { document, outcome })),
                    None => failed.extend(seeds.into_iter().map(|seed| (key, seed))),
                }
                match found.is_some() || *is_cut_off {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                }
            },
        );
        self.tried.extend(failed);
        let (index, case) = found?;
        self.fewest_events = match case.outcome.plan.len() < self.best.outcome.plan.len() {
            true => case.outcome.events,
            false => self.fewest_events.min(case.outcome.events),
        };
        let previous = core::mem::replace(&mut self.best, case);
        self.larger.push((previous.document, previous.outcome.seed));
        (!self.is_cut_off).then_some(index)
    }
}
