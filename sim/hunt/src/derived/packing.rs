//! Packs attempts into trials.
//!
//! Sharing a trial saves starting and stopping every program. But a long trial delays later ones, and costs more to
//! confirm and shrink, so attempts that are likely to find something get short trials.

use core::time::Duration;

use super::attempt::Attempt;
use super::kinds::{Area, Kind};
use super::seconds;

/// The maximum number of attempts in a trial.
const MAX_ATTEMPTS: usize = 16;
/// The maximum number of attempts that restart a program. Snapshots exist for only a few incarnations of a program, and
/// each restart costs a start-up.
const MAX_RESTARTS: usize = 3;
/// A trial's attempts may cost this many times the trial's fixed cost.
const BUDGET_FACTOR: f64 = 3.0;
/// Attempts that are likely to find something share a trial regardless of cost, if together they fit in this time.
pub(super) const SHORT_TRIAL: Duration = seconds(40);
/// The budget multiplier for a trial whose attempts all seldom find anything.
const UNLIKELY_FACTOR: f64 = 3.0;
/// How many of the latest trials an attempt may join.
const OPEN_TRIALS: usize = 32;

/// The limits on the attempts of one trial.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    /// The time by which the last attempt must begin, so that it still meets some load.
    pub to_begin: Duration,
    pub to_end: Duration,
    /// The fixed cost of a trial, without any attempts.
    pub trial_price: f64,
}

/// Packs attempts into trials, preserving their order as far as possible.
pub(super) fn packed(attempts: &[Attempt], indexes: &[usize], budget: Budget) -> Vec<Vec<usize>> {
    let mut trials: Vec<Vec<usize>> = Vec::new();
    let fits = |trial: &Vec<usize>| budget.fits(&Vec::from_iter(trial.iter().map(|index| &attempts[*index])));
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

/// Like [`packed`], but packs the likely attempts first, and sorts the trials by expected yield per cost.
pub(super) fn packed_by_yield(attempts: &[Attempt], indexes: &[usize], budget: Budget) -> Vec<Vec<usize>> {
    let mut indexes = indexes.to_vec();
    indexes.sort_by_key(|index| attempts[*index].is_unlikely());
    let yield_of = |trial: &[usize]| {
        let chance: f64 = trial.iter().map(|index| attempts[*index].chance()).sum();
        let cost: f64 = trial.iter().map(|index| attempts[*index].cost).sum();
        chance / (budget.trial_price + cost)
    };
    let mut trials = packed(attempts, &indexes, budget);
    trials.sort_by(|one, other| yield_of(other).total_cmp(&yield_of(one)));
    trials
}

impl Budget {
    /// Whether one trial can have these attempts in this order.
    fn fits(&self, attempts: &[&Attempt]) -> bool {
        let restarts = attempts.iter().filter(|attempt| attempt.restarted().next().is_some());
        if attempts.len() > MAX_ATTEMPTS || !self.affords(attempts) || restarts.count() > MAX_RESTARTS {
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
            // Other attempts are free while clients discover the new partition. But the checks then excuse some
            // reordering, which could hide a bug, so admit only attempts that are unlikely to find anything.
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
            // The last attempt makes the trial long anyway.
            budget += last.cost;
        } else if attempts.iter().all(is_unlikely) {
            budget *= UNLIKELY_FACTOR;
        }
        attempts.iter().map(|attempt| attempt.cost).sum::<f64>() <= budget
    }
}

fn may_follow(earlier: &Attempt, later: &Attempt) -> bool {
    // There is only one spare broker, and a drained broker has no move left to cancel.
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
    // A restart would hide that the earlier attempt left the program stuck.
    let cures = later
        .restarted()
        .any(|instance| earlier.restarted().all(|other| other != instance));
    // Deleted records need no output, so an earlier loss could go unnoticed.
    let erases = matches!(later.kind, Kind::TopicRecreated | Kind::RetentionOvertakes);
    // A new partition moves keys, which would hide an earlier reordering.
    let moves_keys = later.kind == Kind::NewPartition;
    // Attempts must agree on which program has a second instance, since an extra one could take over the work that a
    // fault targets. Cluster faults are exempt, because they reach both instances.
    let suits_any = |attempt: &Attempt| {
        attempt.kind.area() == Area::Cluster && !attempt.kind.is_combination() && attempt.restarted().next().is_none()
    };
    let has_its_instances = earlier.doubled == later.doubled || suits_any(earlier) || suits_any(later);
    !erases && !moves_keys && !is_alone(earlier) && !is_alone(later) && !cures && has_its_instances
}
