//! The order of a search's attempts.
//!
//! The first pass tries every kind of fault, however long it takes, so that a short hunt misses none. It opens with the
//! faults that break straightforward code, followed by those that every deployment meets. The rest are ranked by score.
//! The seed shuffles all but the opening trials, so that hunts with different seeds try different faults. A hunt that
//! continues earlier ones begins with the attempts that they tried least.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::random::Random;

use super::attempt::{Attempt, Importance};
use super::kinds::{Frequency, Kind, Weight};
use super::packing::{Budget, SHORT_TRIAL, packed, packed_by_yield};
use super::seconds;

/// The categories of the opening trials, which are the same for every seed. A category with no trials left is skipped.
pub(super) const OPENING: [Part; 8] = [
    Part::Classic,
    Part::Classic,
    Part::Recovery,
    Part::Routine,
    Part::Routine,
    Part::Classic,
    Part::Gaps,
    Part::Classic,
];
/// Routine faults share a trial of up to this length regardless of cost, so that even a hunt of a few trials covers
/// them all.
const ROUTINE_TRIAL: Duration = seconds(110);
/// The number of attempts of each `Weight::Classic` kind in the first pass. If the attempts are brief, the kind gets
/// `BRIEF_CLASSIC_TARGETS` instead.
const CLASSIC_TARGETS: usize = 2;
const BRIEF_CLASSIC_TARGETS: usize = 5;
const BRIEF_SPAN: Duration = seconds(10);
/// The maximum random factor applied to each score in the first pass (`LATER_SPREAD` applies afterwards). It is below
/// the ratio between two levels of [`Importance`], so chance alone cannot swap them.
const FIRST_PASS_SPREAD: f64 = 1.9;
const LATER_SPREAD: f64 = 4.0;

#[derive(Clone, Copy)]
pub(super) enum Part {
    Classic,
    Routine,
    Recovery,
    Gaps,
}

/// The listed trials, in which attempts run one after another without overlapping.
pub(super) struct Order {
    /// The indexes of each trial's attempts. Every attempt occurs once.
    pub trials: Vec<Vec<usize>>,
    /// How many of the trials make up the first pass.
    pub first_pass: usize,
}

/// Where the faults of a trial come from.
pub(super) enum TrialSource<'a> {
    /// A listed trial with these attempts, one after another.
    Listed(&'a [usize]),
    Overlaps,
    Nemesis,
}

impl Order {
    /// `tried` holds how often earlier hunts have tried each attempt. With `repeats_opening`, opening trials that were
    /// already tried run again, alternating with the first new trials.
    pub fn new(attempts: &[Attempt], budget: Budget, seed: u64, tried: &[u64], repeats_opening: bool) -> Order {
        let all = || 0..attempts.len();
        let is_due = |index: &usize| Some(&tried[*index]) == tried.iter().min();
        let opening = opening(attempts, budget).into_iter();
        let (mut trials, mut repeated): (Vec<_>, Vec<_>) = opening.partition(|trial| trial.iter().all(is_due));
        if !repeats_opening {
            repeated.clear();
        }

        // Seed each attempt's random factor by its name, so that a new step in a program does not reshuffle the other
        // attempts.
        let jitter = |spread: f64| {
            let draws = attempts.iter().map(|attempt| Random::new(seed, &attempt.name()).unit());
            Vec::from_iter(draws.map(|draw| 1.0 + draw * (spread - 1.0)))
        };
        let placed = [trials.concat(), repeated.concat()].concat();
        let taken = Vec::from_iter(all().filter(|index| !is_due(index) || placed.contains(index)));
        let rest_of_pass = first_pass(attempts, &taken, &jitter(FIRST_PASS_SPREAD));
        trials.extend(packed_by_yield(attempts, &rest_of_pass, budget));
        let first_pass = trials.len() + repeated.len();

        let later_jitter = jitter(LATER_SPREAD);
        for count in BTreeSet::from_iter(tried) {
            let (later, others): (Vec<_>, Vec<_>) = all()
                .partition(|index| tried[*index] == *count && !placed.contains(index) && !rest_of_pass.contains(index));
            trials.extend(packed(
                attempts,
                &ranked(attempts, later, &others, &later_jitter),
                budget,
            ));
        }
        for (index, trial) in repeated.into_iter().enumerate() {
            trials.insert((2 * index).min(trials.len()), trial);
        }
        Order { trials, first_pass }
    }

    /// The source of the trial with this number. After the first pass, listed and randomly drawn trials alternate until
    /// the list is used up.
    pub fn source(&self, number: u64) -> TrialSource<'_> {
        let later = number.saturating_sub(self.first_pass as u64);
        let is_drawn = later % 2 == 1;
        let draws = later / 2;
        match self.trials.get((number - draws) as usize) {
            Some(attempts) if !is_drawn => TrialSource::Listed(attempts),
            _ if draws % 3 == 1 => TrialSource::Nemesis,
            _ => TrialSource::Overlaps,
        }
    }
}

fn opening(attempts: &[Attempt], budget: Budget) -> Vec<Vec<usize>> {
    let best = first_pass(attempts, &[], &vec![1.0; attempts.len()]);
    let select = |is_selected: fn(Kind) -> bool| {
        Vec::from_iter(best.iter().copied().filter(|index| is_selected(attempts[*index].kind)))
    };
    // The classic kinds find the most bugs, so keep their trials short.
    let short = Budget {
        to_end: budget.to_end.min(SHORT_TRIAL),
        ..budget
    };
    let classic = select(|kind| kind.weight() >= Weight::Classic);
    let mut classic = packed(attempts, &classic, short).into_iter();

    let generous = Budget {
        to_end: budget.to_end.min(ROUTINE_TRIAL),
        trial_price: f64::INFINITY,
        ..budget
    };
    let mut routine = select(|kind| kind.frequency() == Frequency::Routine);
    // Prefer a consumer to a program that only produces.
    routine.sort_by_key(|index| (attempts[*index].kind, attempts[*index].doubled.is_none()));
    routine.dedup_by_key(|index| attempts[*index].kind);
    let mut routine = packed(attempts, &routine, generous).into_iter();

    let mut recovery = packed(attempts, &select(Kind::is_combination), budget).into_iter();
    let next = |part| match part {
        Part::Classic => classic.next(),
        Part::Routine => routine.next(),
        Part::Recovery => recovery.next(),
        Part::Gaps => packed(attempts, &select(|kind| kind == Kind::OffsetGaps), budget).pop(),
    };
    OPENING.into_iter().filter_map(next).collect()
}

/// The attempts that the first pass needs besides those in `taken`, most promising first.
fn first_pass(attempts: &[Attempt], taken: &[usize], jitter: &[f64]) -> Vec<usize> {
    let merit = |index: usize| {
        let attempt = &attempts[index];
        // For a kind that seldom finds anything, prefer a cheap attempt, unless it targets an unimportant step.
        let divisor = if attempt.is_unlikely() { attempt.cost } else { 1.0 };
        let merit = f64::from(attempt.importance as u32) * jitter[index] / divisor;
        (attempt.importance.min(Importance::Secondary), merit)
    };
    let mut candidates = Vec::from_iter((0..attempts.len()).filter(|index| !taken.contains(index)));
    candidates.sort_by(|one, other| merit(*other).partial_cmp(&merit(*one)).expect("costs are positive"));
    let mut counts = counts_by_kind(attempts, taken);
    let aim = |index: &usize| {
        let attempt = &attempts[*index];
        let program = attempt.target.split_once(':').filter(|_| !is_brief(attempt));
        (
            attempt.kind,
            program.map_or(attempt.target.as_str(), |(program, _)| program),
        )
    };
    let mut aimed = BTreeSet::from_iter(taken.iter().map(aim));
    candidates.retain(|index| aimed.insert(aim(index)));
    candidates.retain(|index| {
        let attempt = &attempts[*index];
        let targets = match attempt.kind.weight() {
            Weight::Requested => usize::MAX,
            _ if attempt.kind.is_for_each_program() => usize::MAX,
            Weight::Classic if attempt.importance < Importance::Secondary => 1,
            Weight::Classic if is_brief(attempt) => BRIEF_CLASSIC_TARGETS,
            Weight::Classic => CLASSIC_TARGETS,
            Weight::Frequent | Weight::Occasional | Weight::Rare => 1,
        };
        let count = counts.entry(attempt.kind).or_default();
        *count += 1;
        *count <= targets
    });
    ranked(attempts, candidates, taken, jitter)
}

fn is_brief(attempt: &Attempt) -> bool {
    attempt.span() <= BRIEF_SPAN && attempt.restarted().next().is_none() && attempt.burst.is_none()
}

/// Sorts by score. The score of a kind's nth attempt is divided by n, so that the kinds are interleaved.
fn ranked(attempts: &[Attempt], indexes: Vec<usize>, taken: &[usize], jitter: &[f64]) -> Vec<usize> {
    let mut scored = Vec::from_iter(
        indexes
            .into_iter()
            .map(|index| (index, attempts[index].score() * jitter[index])),
    );
    scored.sort_by(|(_, one), (_, other)| other.total_cmp(one));
    let mut counts = counts_by_kind(attempts, taken);
    for (index, score) in &mut scored {
        let count = counts.entry(attempts[*index].kind).or_default();
        *count += 1;
        *score /= *count as f64;
    }
    scored.sort_by(|(_, one), (_, other)| other.total_cmp(one));
    scored.into_iter().map(|(index, _)| index).collect()
}

fn counts_by_kind(attempts: &[Attempt], indexes: &[usize]) -> BTreeMap<Kind, usize> {
    let mut counts = BTreeMap::new();
    for index in indexes {
        *counts.entry(attempts[*index].kind).or_default() += 1;
    }
    counts
}
