//! The order of a search's attempts, and which of them share a trial.
//!
//! The first pass has every kind of fault, however long, so that a short hunt misses none. The rest follows by its
//! promise. The seed orders all but the opening trials, so that hunts with different seeds try different faults.
//! A hunt that continues others begins with what they have tried least.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::random::Random;

use super::attempt::{Attempt, Importance};
use super::kinds::{Kind, Weight};
use super::seconds;

/// How many trials are the same for every seed.
pub(super) const OPENING: usize = 4;
/// A trial takes attempts until it has this many, or lasts this long.
const PACKED: usize = 4;
pub(super) const PACKED_SPAN: Duration = seconds(40);
/// After the first pass, a trial takes this many if none of them restarts a program.
const PACKED_LATER: usize = 16;
/// The first pass has a trial of drawn faults after each so many of its own.
const FIRST_PASS_STRETCH: u64 = 8;
/// How many of the latest trials an attempt may join.
const OPEN_TRIALS: usize = 32;
/// How many targets a classic kind gets in the first pass.
const CLASSIC_TARGETS: usize = 5;
/// The seed multiplies each promise by up to this much: in the first pass, and after it. The first is less than the
/// step from one [`Importance`] to the next.
const FIRST_PASS_SPREAD: f64 = 1.9;
const LATER_SPREAD: f64 = 4.0;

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

/// The time that one trial has for attempts.
#[derive(Clone, Copy)]
pub(super) struct Room {
    /// By when the last must begin, to meet any load.
    pub to_begin: Duration,
    pub to_end: Duration,
}

impl Order {
    /// `tried` says how often earlier hunts have tried each attempt. With `repeats_opening`, the opening trials run
    /// even so, in turn with the first others.
    pub fn new(attempts: &[Attempt], room: Room, seed: u64, tried: &[u64], repeats_opening: bool) -> Order {
        let all = || 0..attempts.len();
        let is_due = |index: &usize| Some(&tried[*index]) == tried.iter().min();
        let no_luck = vec![1.0; attempts.len()];
        let opening = packed(attempts, &first_pass(attempts, &[], &no_luck), room, PACKED)
            .into_iter()
            .take(OPENING);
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
        trials.extend(packed(attempts, &rest_of_pass, room, PACKED));
        let first_pass = trials.len() + repeated.len();

        let later_luck = luck(LATER_SPREAD);
        for count in BTreeSet::from_iter(tried) {
            let (later, others): (Vec<_>, Vec<_>) = all()
                .partition(|index| tried[*index] == *count && !placed.contains(index) && !rest_of_pass.contains(index));
            trials.extend(packed(
                attempts,
                &ranked(attempts, later, &others, &later_luck),
                room,
                PACKED_LATER,
            ));
        }
        for (place, trial) in repeated.into_iter().enumerate() {
            trials.insert((2 * place).min(trials.len()), trial);
        }
        Order { trials, first_pass }
    }

    /// A few trials of the first pass are drawn, then every other one, and all once the list is used up.
    pub fn turn(&self, number: u64) -> Turn<'_> {
        let period = FIRST_PASS_STRETCH + 1;
        let early_draws = self.first_pass as u64 / FIRST_PASS_STRETCH;
        let (is_drawn, draws) = match number.checked_sub(self.first_pass as u64 + early_draws) {
            None => (number % period == FIRST_PASS_STRETCH, number / period),
            Some(later) => (later % 2 == 1, early_draws + later / 2),
        };
        match self.trials.get((number - draws) as usize) {
            Some(attempts) if !is_drawn => Turn::Listed(attempts),
            _ if draws % 3 == 1 => Turn::Nemesis,
            _ => Turn::Overlaps,
        }
    }
}

/// What the first pass needs besides the attempts that are `taken`, the most promising first.
fn first_pass(attempts: &[Attempt], taken: &[usize], luck: &[f64]) -> Vec<usize> {
    let merit = |index: usize| f64::from(attempts[index].importance as u32) * luck[index];
    let mut candidates = Vec::from_iter((0..attempts.len()).filter(|index| !taken.contains(index)));
    candidates.sort_by(|one, other| merit(*other).total_cmp(&merit(*one)));
    let mut counts = counts_by_kind(attempts, taken);
    candidates.retain(|index| {
        let attempt = &attempts[*index];
        let is_classic = attempt.kind.weight() >= Weight::Classic && attempt.importance >= Importance::Secondary;
        let count = counts.entry(attempt.kind).or_default();
        *count += 1;
        *count <= if is_classic { CLASSIC_TARGETS } else { 1 }
    });
    ranked(attempts, candidates, taken, luck)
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

/// Shares attempts out among trials, keeping their order as far as that allows.
fn packed(attempts: &[Attempt], indexes: &[usize], room: Room, most_without_restarts: usize) -> Vec<Vec<usize>> {
    let mut trials: Vec<Vec<usize>> = Vec::new();
    for &index in indexes {
        let attempt = &attempts[index];
        let fits = |trial: &&mut Vec<usize>| {
            let start: Duration = trial.iter().map(|index| attempts[*index].span()).sum();
            let has_restart = trial.iter().any(|index| attempts[*index].restarted().next().is_some());
            let most = if has_restart { PACKED } else { most_without_restarts };
            trial.len() < most
                && start < room.to_begin
                && start + attempt.length <= room.to_end
                && trial.iter().all(|earlier| may_follow(&attempts[*earlier], attempt))
        };
        let closed = trials.len().saturating_sub(OPEN_TRIALS);
        match trials[closed..].iter_mut().find(fits) {
            Some(trial) => trial.push(index),
            None => trials.push(vec![index]),
        }
    }
    trials
}

fn may_follow(earlier: &Attempt, later: &Attempt) -> bool {
    // Odd records, a failed start and a backlog would hide whatever follows them.
    let is_alone = |attempt: &Attempt| {
        let is_backlog = matches!(
            attempt.kind,
            Kind::BacklogFillsPoll | Kind::BacklogFillsBuffer | Kind::BacklogInOutage
        );
        is_backlog || attempt.odd.is_some() || attempt.is_at_start()
    };
    // A restart would cure a program that the earlier attempt has left stuck.
    let cures = later
        .restarted()
        .any(|instance| earlier.restarted().all(|other| other != instance));
    !is_alone(earlier) && !is_alone(later) && !cures && earlier.doubled == later.doubled
}
