//! The order of a search's attempts.
//!
//! The first pass has every kind of fault, however long, so that a short hunt misses none. It opens with the faults
//! that break the obvious code, and then those that every deployment meets. The rest follows by its promise.
//! The seed orders all but the opening trials, so that hunts with different seeds try different faults.
//! A hunt that continues others begins with what they have tried least.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::random::Random;

use super::attempt::{Attempt, Importance};
use super::kinds::{Frequency, Kind, Weight};
use super::packing::{Room, SHORT_TRIAL, packed, packed_by_yield};
use super::seconds;

/// The opening is the same for every seed. Its trials come from these parts, as far as each has any.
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
/// Routine faults share a trial of this length whatever they cost, so that even a hunt of a few trials has them all.
const ROUTINE_TRIAL: Duration = seconds(110);
/// How many programs a classic kind is aimed at in the first pass, and how many steps if its attempts are brief.
const CLASSIC_TARGETS: usize = 2;
const BRIEF_CLASSIC_TARGETS: usize = 5;
const BRIEF_SPAN: Duration = seconds(10);
/// The seed multiplies each promise by up to this much: in the first pass, and after it. The first is less than the
/// step from one [`Importance`] to the next.
const FIRST_PASS_SPREAD: f64 = 1.9;
const LATER_SPREAD: f64 = 4.0;

#[derive(Clone, Copy)]
pub(super) enum Part {
    Classic,
    Routine,
    Recovery,
    Gaps,
}

/// The trials whose attempts come one after another.
pub(super) struct Order {
    /// The indexes of each trial's attempts. Every attempt occurs once.
    pub trials: Vec<Vec<usize>>,
    /// How many of the trials make up the first pass.
    pub first_pass: usize,
}

/// Where the faults of a trial come from.
pub(super) enum Turn<'a> {
    /// These attempts, one after another.
    Listed(&'a [usize]),
    Overlaps,
    Nemesis,
}

impl Order {
    /// `tried` says how often earlier hunts have tried each attempt. With `repeats_opening`, the opening trials run
    /// even so, in turn with the first others.
    pub fn new(attempts: &[Attempt], room: Room, seed: u64, tried: &[u64], repeats_opening: bool) -> Order {
        let all = || 0..attempts.len();
        let is_due = |index: &usize| Some(&tried[*index]) == tried.iter().min();
        let opening = opening(attempts, room).into_iter();
        let (mut trials, mut repeated): (Vec<_>, Vec<_>) = opening.partition(|trial| trial.iter().all(is_due));
        if !repeats_opening {
            repeated.clear();
        }

        // An attempt's luck depends on its name, so a new step in a program does not reshuffle the others.
        let luck = |spread: f64| {
            let draws = attempts.iter().map(|attempt| Random::new(seed, &attempt.name()).unit());
            Vec::from_iter(draws.map(|draw| 1.0 + draw * (spread - 1.0)))
        };
        let placed = [trials.concat(), repeated.concat()].concat();
        let taken = Vec::from_iter(all().filter(|index| !is_due(index) || placed.contains(index)));
        let rest_of_pass = first_pass(attempts, &taken, &luck(FIRST_PASS_SPREAD));
        trials.extend(packed_by_yield(attempts, &rest_of_pass, room));
        let first_pass = trials.len() + repeated.len();

        let later_luck = luck(LATER_SPREAD);
        for count in BTreeSet::from_iter(tried) {
            let (later, others): (Vec<_>, Vec<_>) = all()
                .partition(|index| tried[*index] == *count && !placed.contains(index) && !rest_of_pass.contains(index));
            trials.extend(packed(attempts, &ranked(attempts, later, &others, &later_luck), room));
        }
        for (place, trial) in repeated.into_iter().enumerate() {
            trials.insert((2 * place).min(trials.len()), trial);
        }
        Order { trials, first_pass }
    }

    /// After the first pass every other trial is drawn, and all are once the list is used up.
    pub fn turn(&self, number: u64) -> Turn<'_> {
        let later = number.saturating_sub(self.first_pass as u64);
        let is_drawn = later % 2 == 1;
        let draws = later / 2;
        match self.trials.get((number - draws) as usize) {
            Some(attempts) if !is_drawn => Turn::Listed(attempts),
            _ if draws % 3 == 1 => Turn::Nemesis,
            _ => Turn::Overlaps,
        }
    }
}

fn opening(attempts: &[Attempt], room: Room) -> Vec<Vec<usize>> {
    let best = first_pass(attempts, &[], &vec![1.0; attempts.len()]);
    let select = |is_meant: fn(Kind) -> bool| {
        Vec::from_iter(best.iter().copied().filter(|index| is_meant(attempts[*index].kind)))
    };
    // The classic kinds find most bugs, so their trials are short.
    let short = Room {
        to_end: room.to_end.min(SHORT_TRIAL),
        ..room
    };
    let classic = select(|kind| kind.weight() >= Weight::Classic);
    let mut classic = packed(attempts, &classic, short).into_iter();

    let generous = Room {
        to_end: room.to_end.min(ROUTINE_TRIAL),
        trial_price: f64::INFINITY,
        ..room
    };
    let mut routine = select(|kind| kind.frequency() == Frequency::Routine);
    // A consumer goes before a program that only sends.
    routine.sort_by_key(|index| (attempts[*index].kind, attempts[*index].doubled.is_none()));
    routine.dedup_by_key(|index| attempts[*index].kind);
    let mut routine = packed(attempts, &routine, generous).into_iter();

    let mut recovery = packed(attempts, &select(Kind::is_combination), room).into_iter();
    let next = |part| match part {
        Part::Classic => classic.next(),
        Part::Routine => routine.next(),
        Part::Recovery => recovery.next(),
        Part::Gaps => packed(attempts, &select(|kind| kind == Kind::OffsetGaps), room).pop(),
    };
    OPENING.into_iter().filter_map(next).collect()
}

/// What the first pass needs besides the attempts that are `taken`, the most promising first.
fn first_pass(attempts: &[Attempt], taken: &[usize], luck: &[f64]) -> Vec<usize> {
    let merit = |index: usize| {
        let attempt = &attempts[index];
        // A kind that seldom finds anything gets a cheap attempt, unless that is at an unimportant step.
        let divisor = if attempt.is_unlikely() { attempt.cost } else { 1.0 };
        let merit = f64::from(attempt.importance as u32) * luck[index] / divisor;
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
    ranked(attempts, candidates, taken, luck)
}

fn is_brief(attempt: &Attempt) -> bool {
    attempt.span() <= BRIEF_SPAN && attempt.restarted().next().is_none() && attempt.burst.is_none()
}

/// Sorts by promise. The nth attempt of a kind counts for an nth of its own, so that the kinds take turns.
fn ranked(attempts: &[Attempt], indexes: Vec<usize>, taken: &[usize], luck: &[f64]) -> Vec<usize> {
    let mut scored = Vec::from_iter(
        indexes
            .into_iter()
            .map(|index| (index, attempts[index].promise() * luck[index])),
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
