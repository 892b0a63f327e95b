//! Which attempts share a trial.
//!
//! Sharing saves the start and the shutdown of every program. But a long trial delays those that follow it, and costs
//! more to confirm and to shrink, so the attempts that are likely to find something get short ones.

use core::time::Duration;

use super::attempt::Attempt;
use super::kinds::{Area, Kind};
use super::seconds;

/// How many attempts a trial takes.
const MOST_ATTEMPTS: usize = 16;
/// A program has snapshots for only a few lives, and each costs a start.
const MOST_RESTARTS: usize = 3;
/// The attempts of a trial may cost this many times as much as the rest of it.
const BUDGET_FACTOR: f64 = 3.0;
/// Likely attempts that are over within this time share a trial whatever they cost.
pub(super) const SHORT_TRIAL: Duration = seconds(40);
/// Attempts that seldom find anything get this many times the budget.
const UNLIKELY_FACTOR: f64 = 3.0;
/// How many of the latest trials an attempt may join.
const OPEN_TRIALS: usize = 32;

/// The time that one trial has for attempts.
#[derive(Clone, Copy)]
pub(super) struct Room {
    /// By when the last must begin, to meet any load.
    pub to_begin: Duration,
    pub to_end: Duration,
    /// What a trial costs without its attempts.
    pub trial_price: f64,
}

/// Shares attempts out among trials, keeping their order as far as that allows.
pub(super) fn packed(attempts: &[Attempt], indexes: &[usize], room: Room) -> Vec<Vec<usize>> {
    let mut trials: Vec<Vec<usize>> = Vec::new();
    let fits = |trial: &Vec<usize>| room.holds(&Vec::from_iter(trial.iter().map(|index| &attempts[*index])));
    for &index in indexes {
        let open = trials.len().saturating_sub(OPEN_TRIALS)..trials.len();
        let waiting = open
            .clone()
            .filter(|number| attempts[trials[*number][0]].kind == Kind::NewPartition);
        let joined = waiting.chain(open).find_map(|number| {
            let trial = &trials[number][..];
            let positions = [trial.len(), trial.len() - 1, 0].into_iter();
            let mut orders = positions.map(|position| [&trial[..position], &[index], &trial[position..]].concat());
            Some((number, orders.find(fits)?))
        });
        match joined {
            Some((number, trial)) => trials[number] = trial,
            None => trials.push(vec![index]),
        }
    }
    trials
}

/// Like [`packed`], but the likely attempts choose first, and trials are sorted by what they promise for their cost.
pub(super) fn packed_by_yield(attempts: &[Attempt], indexes: &[usize], room: Room) -> Vec<Vec<usize>> {
    let mut indexes = indexes.to_vec();
    indexes.sort_by_key(|index| attempts[*index].is_unlikely());
    let yield_of = |trial: &[usize]| {
        let chance: f64 = trial.iter().map(|index| attempts[*index].chance()).sum();
        let cost: f64 = trial.iter().map(|index| attempts[*index].cost).sum();
        chance / (room.trial_price + cost)
    };
    let mut trials = packed(attempts, &indexes, room);
    trials.sort_by(|one, other| yield_of(other).total_cmp(&yield_of(one)));
    trials
}

impl Room {
    /// Whether one trial can have these attempts in this order.
    fn holds(&self, attempts: &[&Attempt]) -> bool {
        let restarts = attempts.iter().filter(|attempt| attempt.restarted().next().is_some());
        if attempts.len() > MOST_ATTEMPTS || !self.affords(attempts) || restarts.count() > MOST_RESTARTS {
            return false;
        }
        let mut start = Duration::ZERO;
        let mut over = Duration::ZERO;
        attempts.iter().enumerate().all(|(index, attempt)| {
            let is_in_time = start < self.to_begin && start + attempt.length <= self.to_end;
            let lead = attempts.get(index + 1).and_then(|next| attempt.lead_over(next));
            over = over.max(start + attempt.span());
            start = lead.map_or(over, |lead| start + lead);
            is_in_time && attempts[..index].iter().all(|earlier| may_follow(earlier, attempt))
        })
    }

    fn affords(&self, attempts: &[&Attempt]) -> bool {
        let is_unlikely = |attempt: &&Attempt| attempt.is_unlikely();
        let span: Duration = attempts.iter().map(|attempt| attempt.span()).sum();
        if let [first, others @ ..] = attempts
            && first.kind == Kind::NewPartition
        {
            // They are free while it waits. It excuses some reordering, so the likely ones stay away.
            return span <= first.length && others.iter().all(is_unlikely);
        }
        let last_rest = attempts.last().map(|last| last.span().saturating_sub(last.length));
        if span <= SHORT_TRIAL + last_rest.unwrap_or_default() && !attempts.iter().any(is_unlikely) {
            return true;
        }
        let mut budget = BUDGET_FACTOR * self.trial_price;
        if let [others @ .., last] = attempts
            && last.cost > budget
            && others.iter().all(is_unlikely)
        {
            // The trial is long anyway.
            budget += last.cost;
        } else if attempts.iter().all(is_unlikely) {
            budget *= UNLIKELY_FACTOR;
        }
        attempts.iter().map(|attempt| attempt.cost).sum::<f64>() <= budget
    }
}

fn may_follow(earlier: &Attempt, later: &Attempt) -> bool {
    // There is one spare broker, and a drained broker has no move left to cancel.
    let replaces_broker = |attempt: &Attempt| matches!(attempt.kind, Kind::BrokerReplaced | Kind::MoveCancelled);
    if replaces_broker(earlier) && replaces_broker(later) {
        return false;
    }
    // Unusual records, a failed start and a backlog would hide whatever follows them.
    let is_alone = |attempt: &Attempt| {
        let is_backlog = matches!(
            attempt.kind,
            Kind::BacklogFillsPoll | Kind::BacklogFillsBuffer | Kind::BacklogInOutage
        );
        is_backlog || attempt.kind == Kind::OffsetGaps || attempt.odd.is_some() || attempt.is_at_start()
    };
    // A restart would cure a program that the earlier attempt has left stuck.
    let cures = later
        .restarted()
        .any(|instance| earlier.restarted().all(|other| other != instance));
    // Nothing is owed for deleted records, so an earlier loss could go unnoticed.
    let erases = matches!(later.kind, Kind::TopicRecreated | Kind::RetentionOvertakes);
    // A new partition moves keys, which would hide an earlier reordering.
    let moves_keys = later.kind == Kind::NewPartition;
    // A second instance may take the work that a fault is aimed at, but the cluster's faults reach both.
    let suits_any = |attempt: &Attempt| {
        attempt.kind.area() == Area::Cluster && !attempt.kind.is_combination() && attempt.restarted().next().is_none()
    };
    let has_its_instances = earlier.doubled == later.doubled || suits_any(earlier) || suits_any(later);
    !erases && !moves_keys && !is_alone(earlier) && !is_alone(later) && !cures && has_its_instances
}
