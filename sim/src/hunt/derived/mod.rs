//! Faults that are derived from a program's own traffic.
//!
//! An application's bugs lie between two of its own steps, so random faults of the cluster rarely reach them. A
//! [`Search`] starts from one good run and takes away what the programs relied on in it, as in lineage-driven fault
//! injection. `subjects` says what that was, `attempts` and `operations` list the faults, and this module makes
//! ordinary scenarios of them.

mod attempts;
mod operations;
mod subjects;
mod table;
#[cfg(test)]
mod tests;

use core::time::Duration;

use broker_core::random::Random;

use crate::faults::PlannedFault;
use crate::faults::trigger::Counted;
use crate::observers::observation::Observation;
use crate::scenario::{Restart, Scenario};
pub use attempts::Odd;
use attempts::{Attempt, Moment};
use subjects::Subjects;
pub use subjects::{obstacle_to_two, with_second_instances};
pub use table::Table;

/// A trial takes attempts until it has this many, or lasts this long. A longer attempt has a trial of its own, because
/// earlier kills make the checks more patient.
const PACKED: usize = 4;
const PACKED_SPAN: Duration = seconds(40);
/// After this many trials of single attempts, every other one has pairs.
const SINGLES_FIRST: u64 = 24;
/// How many milliseconds after a response a fault may come.
const DELAYS: [u64; 7] = [0, 1, 5, 20, 60, 200, 600];
/// Clients back off for up to 30 s, and the checks wait for that on top of a session timeout.
const SETTLE: Duration = seconds(90);

/// What limits a search besides the scenario.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The kinds of odd records to send.
    pub odd: Vec<Odd>,
    /// Longer attempts are left out.
    pub longest: Option<Duration>,
    /// Why the programs cannot have a second instance, if they cannot.
    pub obstacle_to_two: Option<String>,
}

/// The trials of a scenario that has no faults.
pub struct Search {
    base: Scenario,
    subjects: Subjects,
    /// The most promising first.
    attempts: Vec<Attempt>,
    /// The attempts of each trial that has them one after another.
    singles: Vec<Vec<usize>>,
    /// What is not tried, and why.
    left_out: Vec<String>,
}

/// A trial of a search.
pub struct Derived {
    /// An ordinary scenario with fixed faults.
    pub scenario: Scenario,
    /// The attempt that each of them belongs to.
    owners: Vec<usize>,
    /// The attempts that overlap, in groups.
    groups: Vec<Vec<usize>>,
}

impl Search {
    /// `observation` is of a good run of `scenario`. `None` if no real client spoke to the cluster in it.
    #[must_use]
    pub fn new(scenario: &Scenario, observation: &Observation, options: &Options) -> Option<Search> {
        let subjects = Subjects::of(scenario, observation, options.obstacle_to_two.is_none())?;
        let (mut attempts, mut left_out) = attempts::all(scenario, &subjects, &options.odd);
        attempts.extend(operations::all(scenario));
        left_out.extend(
            options
                .obstacle_to_two
                .iter()
                .map(|why| format!("a second instance, because {why}")),
        );
        let room = subjects.end.map(|end| end.saturating_sub(subjects.begin));
        for (limit, why) in [
            (room, "the command runs"),
            (options.longest, "the budget allows in real time"),
        ] {
            let count = attempts
                .extract_if(.., |attempt| limit.is_some_and(|limit| attempt.length > limit))
                .count();
            left_out.extend((count > 0).then(|| format!("{count} faults that are longer than {why}")));
        }
        let attempts = prioritized(attempts);
        let span = [room, options.longest]
            .into_iter()
            .flatten()
            .fold(PACKED_SPAN, Duration::min);
        (!attempts.is_empty()).then(|| Search {
            base: scenario.clone(),
            singles: packed(&attempts, span),
            subjects,
            attempts,
            left_out,
        })
    }

    /// How many single faults it has.
    #[must_use]
    pub fn single_faults(&self) -> usize {
        self.attempts.len()
    }

    /// The trial with this number. `random` moves its faults a little, and draws its pairs.
    pub fn trial(&self, number: u64, random: &mut Random) -> Derived {
        let single = match number.checked_sub(SINGLES_FIRST) {
            None => Some(number),
            Some(later) => later.is_multiple_of(2).then_some(SINGLES_FIRST + later / 2),
        };
        let groups = match single.and_then(|index| self.singles.get(index as usize)) {
            Some(attempts) => attempts.iter().map(|attempt| vec![*attempt]).collect(),
            None => self.draw_groups(random),
        };
        self.lay_out(groups, random)
    }

    /// Pairs, and now and then three. Each has at most one fault of the cluster, which thus stays within its budget.
    fn draw_groups(&self, random: &mut Random) -> Vec<Vec<usize>> {
        let (mut groups, mut span) = (Vec::new(), Duration::ZERO);
        while groups.len() < 2 && span < PACKED_SPAN {
            let mut group: Vec<usize> = Vec::new();
            for _ in 0..if random.chance(0.25) { 3 } else { 2 } {
                let has_cluster = group.iter().any(|index| self.attempts[*index].is_of_cluster);
                let weight =
                    |attempt: &Attempt| match attempt.moment == Moment::Start || has_cluster && attempt.is_of_cluster {
                        true => 0,
                        false => u64::from(attempt.weight) * 1_000 / (10 + attempt.span.as_secs()),
                    };
                let mut ticket = random.below(self.attempts.iter().map(weight).sum::<u64>().max(1));
                group.extend(self.attempts.iter().position(|attempt| {
                    let is_drawn = ticket < weight(attempt);
                    ticket = ticket.saturating_sub(weight(attempt));
                    is_drawn
                }));
            }
            span += group
                .iter()
                .map(|index| self.attempts[*index].span)
                .max()
                .unwrap_or_default();
            groups.push(group);
        }
        groups
    }

    fn lay_out(&self, groups: Vec<Vec<usize>>, random: &mut Random) -> Derived {
        let millis =
            |random: &mut Random, below: Duration| Duration::from_millis(random.below(below.as_millis().max(1) as u64));
        let (mut scenario, mut faults) = (self.base.clone(), Vec::new());
        let (mut next, mut end) = (self.subjects.begin, self.subjects.begin);
        let mut needs_two = groups.iter().any(|group| group.len() > 1) && random.chance(0.5);
        for group in &groups {
            let mut at = next + millis(random, seconds(1));
            for &index in group {
                let attempt = &self.attempts[index];
                let origin = if attempt.moment == Moment::Start {
                    Duration::ZERO
                } else {
                    at
                };
                for fault in &attempt.faults {
                    faults.push((moved(fault, origin, random), index));
                }
                if let Some(odd) = attempt.odd {
                    odd.apply(&mut scenario);
                }
                if attempt.needs_spare {
                    scenario = operations::with_spare_broker(scenario);
                }
                needs_two |= attempt.needs_two;
                (next, end) = (next.max(at + attempt.span), end.max(at + attempt.length));
                at += millis(random, attempt.length);
            }
        }
        if needs_two && self.subjects.may_have_two {
            scenario = with_second_instances(scenario, |name| self.subjects.is_in_group(name));
        }
        for group in &mut scenario.programs {
            group.restart.get_or_insert(Restart::OnFailure);
        }
        let duration = if self.subjects.end.is_some() {
            scenario.duration
        } else {
            end + seconds(2)
        };
        resize(&mut scenario, duration, self.subjects.patience() + SETTLE);
        faults.retain(|(fault, _)| fault.at < duration);
        faults.sort_by_key(|(fault, _)| fault.at);
        for (fault, _) in &mut faults {
            fault.until = fault.until.map(|until| until.min(duration));
        }
        let owners;
        (scenario.faults, owners) = faults.into_iter().unzip();
        Derived {
            scenario,
            owners,
            groups,
        }
    }
}

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn moved(fault: &PlannedFault, origin: Duration, random: &mut Random) -> PlannedFault {
    let mut moved = fault.clone();
    (moved.at, moved.until) = (fault.at + origin, fault.until.map(|until| until + origin));
    if let Some(Counted::ResponsesTo(..)) = fault.occasions.when.as_ref().map(|trigger| &trigger.counted) {
        moved.occasions.delay = Duration::from_millis(DELAYS[random.below(DELAYS.len() as u64) as usize]);
    }
    moved
}

/// Gives a scenario another duration, and at least this much `settle`. Its measures are made for its own.
fn resize(scenario: &mut Scenario, duration: Duration, settle: Duration) {
    let has_default_limit = scenario.limits.sim_time == (scenario.duration + scenario.settle) * 2;
    (scenario.duration, scenario.settle) = (duration, scenario.settle.max(settle));
    let limit = (duration + scenario.settle) * 2;
    scenario.limits.sim_time = if has_default_limit {
        limit
    } else {
        scenario.limits.sim_time.max(limit)
    };
    scenario.measures.clear();
    scenario.warm_up = Duration::ZERO;
    for group in &mut scenario.producers {
        group.stop = group.stop.filter(|stop| *stop < duration);
    }
}

/// Puts first what is likely to find something soon. Each attempt makes those that are like it less promising.
fn prioritized(attempts: Vec<Attempt>) -> Vec<Attempt> {
    let mut left: Vec<(Attempt, u32)> = attempts.into_iter().map(|attempt| (attempt, 2)).collect();
    let mut ordered = Vec::new();
    let promise = |(attempt, likes): &(Attempt, u32)| {
        f64::from(attempt.weight) / attempt.span.as_secs_f64().sqrt() / f64::from(*likes)
    };
    while let Some(best) = (0..left.len())
        .rev()
        .max_by(|one, other| promise(&left[*one]).total_cmp(&promise(&left[*other])))
    {
        let (chosen, _) = left.remove(best);
        for (attempt, likes) in &mut left {
            let is_as_long = (attempt.span > PACKED_SPAN) == (chosen.span > PACKED_SPAN);
            *likes += u32::from(attempt.step == chosen.step) + u32::from(attempt.action == chosen.action && is_as_long);
        }
        ordered.push(chosen);
    }
    ordered
}

/// Shares the attempts out among trials of at most `span`, keeping their order as far as that allows.
fn packed(attempts: &[Attempt], span: Duration) -> Vec<Vec<usize>> {
    let mut trials: Vec<Vec<usize>> = Vec::new();
    for (index, attempt) in attempts.iter().enumerate() {
        // Odd records and a failed start would hide whatever follows them.
        let is_alone = |attempt: &Attempt| attempt.odd.is_some() || attempt.moment == Moment::Start;
        let has_room = |trial: &&mut Vec<usize>| {
            let taken: Duration = trial.iter().map(|index| attempts[*index].span).sum();
            trial.len() < PACKED && taken + attempt.length <= span && !is_alone(&attempts[trial[0]])
        };
        match trials.iter_mut().filter(|_| !is_alone(attempt)).find(has_room) {
            Some(trial) => trial.push(index),
            None => trials.push(vec![index]),
        }
    }
    trials
}
