//! Finds the periods in which the records of one topic were late, judged by what was usual shortly before a fault.

use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeMap;

use sim_check::delays::{Delays, Fate, GRACE};
use sim_events::history::SimTime;

use crate::observers::metrics::steps::{MILLISECOND, SECOND};

/// What is usual is taken from this many periods before a fault.
const PERIODS: usize = 6;
/// A period lasts two intervals of automatic commits, or for as long as it takes to have [`PERIOD_RECORDS`].
pub(super) const PERIOD: Duration = Duration::from_secs(10);
/// The longest wait of fewer records is a matter of chance.
const PERIOD_RECORDS: u64 = 20;
/// Fewer records may all miss a partition that is down.
const PROBING_RECORDS: u64 = 10;
/// Setbacks belong to different runs if they are further apart, and other records lie between them.
pub(super) const LULL: Duration = Duration::from_secs(5);
/// The log-likelihood ratio at which chance no longer explains a run of setbacks: about one run in 10,000.
const BEYOND_CHANCE: f64 = 9.0;

/// The records of one topic that were due after their reader, or their producers, had started up.
pub(super) struct Lateness<'a> {
    delays: &'a Delays,
    started: SimTime,
    /// When the load ended, and when the trial did.
    load_end: SimTime,
    end: SimTime,
    stated: Stated,
    /// The records that waited beyond [`GRACE`], or were still waiting, in the order in which they were due.
    waits: Vec<Range<SimTime>>,
    /// By the second in which the records were due.
    setbacks: BTreeMap<Fate, BTreeMap<u64, Tally>>,
}

/// What the scenario says of a stream. A calm period may be too short to show it.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(super) struct Stated {
    /// The share of records whose first attempt fails without any fault.
    pub failure_share: f64,
    /// The share whose last attempt does.
    pub exhausted_share: f64,
    /// Whether producers hold records back while a group lags, which they do in bursts.
    pub has_backpressure: bool,
    /// Whether waits last until a commit, which may come only at intervals.
    pub waits_for_commits: bool,
    /// How much longer a record waits if the worker that made it chooses to abort.
    pub redo_time: Duration,
}

#[derive(Clone, Copy, Default)]
struct Tally {
    records: u64,
    /// When the last of them was due, or had its last attempt.
    until: SimTime,
}

/// What was usual before a fault.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Usual {
    /// A longer wait is late.
    pub limit: Duration,
    shares: BTreeMap<Fate, f64>,
}

/// A run of setbacks, counted from its first second.
#[derive(Clone, Copy, Default)]
struct Run {
    first: u64,
    last: u64,
    records: u64,
    setbacks: u64,
    until: SimTime,
}

impl<'a> Lateness<'a> {
    pub fn new(delays: &'a Delays, load: Range<SimTime>, end: SimTime, stated: Stated) -> Lateness<'a> {
        let started = load.start;
        let mut waits = Vec::new();
        for (index, second) in (0..).zip(delays.seconds.iter()) {
            if second.caught_up > 0 {
                // The record with the longest wait may have been due at any time in this second.
                let until = index * SECOND + second.caught_up * MILLISECOND;
                let since = until.saturating_sub(second.longest_wait * MILLISECOND);
                waits.push(SimTime(since).max(started)..SimTime(until));
            }
        }
        let mut setbacks: BTreeMap<Fate, BTreeMap<u64, Tally>> = BTreeMap::new();
        let mut waiting_since: BTreeMap<u64, SimTime> = BTreeMap::new();
        for setback in delays.setbacks.iter() {
            let second = setback.due.0 / SECOND;
            let (fate, until) = match (setback.fate, setback.attempted) {
                (Fate::Retried, Some(last_attempt)) => (Fate::Retried, last_attempt),
                (fate, None) if fate.is_open() && setback.due < load.end => {
                    let since = waiting_since.entry(second).or_insert(setback.due);
                    *since = setback.due.min(*since);
                    continue;
                }
                (fate, _) if fate.is_open() => continue,
                // Without a dead-letter topic, a record that has used up its attempts is skipped.
                (_, Some(_)) => (Fate::DeadLettered, setback.due),
                (fate, None) => (fate, setback.due),
            };
            if setback.due >= started {
                let tally = setbacks.entry(fate).or_default().entry(second).or_default();
                tally.records += setback.records;
                tally.until = tally.until.max(until);
            }
        }
        waits.extend(waiting_since.into_values().map(|since| since.max(started)..end));
        waits.sort_by_key(|wait| wait.start);
        Lateness {
            delays,
            started,
            load_end: load.end,
            end,
            stated,
            waits,
            setbacks,
        }
    }

    /// The calmest period gives the usual wait, so that an earlier burst or outage hides nothing. The shares of
    /// setbacks vary by chance, so they are those of the median period.
    pub fn usual(&self, fault: SimTime) -> Usual {
        let periods = self.periods_before(fault);
        let mut wait = self.calmest_wait(&periods, fault);
        if self.stated.waits_for_commits
            && periods
                .iter()
                .all(|period| period.end - period.start < PERIOD.as_secs())
        {
            let later = self.calmest_wait(&self.periods_before(self.load_end), self.end);
            wait = wait.max(later.min(PERIOD / 2));
        }
        let mut shares = BTreeMap::new();
        for (fate, tallies) in &self.setbacks {
            let share = |period: &Range<u64>| {
                // A record that was still waiting when the fault began may have failed because of it.
                let earlier = tallies
                    .range(period.clone())
                    .filter(|(second, _)| !follows_attempt(*fate) || caught_up(self.delays, **second) <= fault);
                let setbacks: u64 = earlier.map(|(_, tally)| tally.records).sum();
                setbacks as f64 / self.offered(period.clone()).max(1) as f64
            };
            let mut seen = Vec::from_iter(periods.iter().map(share));
            seen.sort_by(f64::total_cmp);
            let median = seen.get(seen.len().saturating_sub(1) / 2).copied().unwrap_or(0.0);
            let stated = match fate {
                Fate::Retried => self.stated.failure_share,
                Fate::DeadLettered => self.stated.exhausted_share,
                // The cap keeps a producer that sends nothing at all in view.
                Fate::NotSent if self.stated.has_backpressure => seen.last().map_or(0.0, |most| most.min(0.5)),
                _ => 0.0,
            };
            shares.insert(*fate, median.max(stated));
        }
        Usual {
            limit: self.limit(wait),
            shares,
        }
    }

    /// Allows for the waits that occur both before and after a fault, away from all faults and bursts. Retries and busy
    /// workers cause those by chance, and the calmest period may have none. `reaches` are those of all faults.
    pub fn allow_for_chance(&self, usual: &mut Usual, own: &Range<SimTime>, reaches: &[Range<SimTime>]) {
        let overlaps = |one: &Range<SimTime>, other: &Range<SimTime>| one.start <= other.end && other.start <= one.end;
        let span = PERIOD * PERIODS as u32;
        let before = SimTime::after(own.start.since(SimTime::after(span))).max(self.started)..own.start;
        let after = own.end..self.load_end.min(own.end + span);
        let mut explained = self.episodes(before.start, usual);
        explained.retain(|episode| {
            let is_near = overlaps(episode, &(before.start..after.end));
            is_near
                && (reaches.iter().any(|reach| overlaps(episode, reach)) || self.has_surged(own.start, episode.start))
        });
        explained.extend(
            reaches
                .iter()
                .filter(|reach| overlaps(reach, &(before.start..after.end)))
                .cloned(),
        );
        let longest_wait = |period: &Range<SimTime>| {
            let seconds = (period.start.0.div_ceil(SECOND)..period.end.0 / SECOND).filter(|index| {
                let second = SimTime(index * SECOND)..SimTime((index + 1) * SECOND);
                !explained.iter().any(|period| overlaps(period, &second))
            });
            let waits = seconds.filter_map(|index| Some(self.delays.seconds.get(index as usize)?.longest_wait));
            Duration::from_millis(waits.max().unwrap_or(0))
        };
        usual.limit = usual
            .limit
            .max(self.limit(longest_wait(&before).min(longest_wait(&after))));
    }

    /// If records were already late when a fault began, what counts as late beside that backlog.
    pub fn beside_backlog(&self, fault: SimTime, usual: &Usual) -> Option<Usual> {
        let waited = |wait: &Range<SimTime>| wait.end.min(fault).since(wait.start);
        let recent = || {
            self.waits
                .iter()
                .filter(|wait| wait.start < fault && wait.end + PERIOD > fault)
        };
        if recent().any(|wait| wait.end > fault && waited(wait) > usual.limit) {
            return Some(Usual {
                limit: self.limit(recent().map(waited).max()?),
                shares: usual.shares.clone(),
            });
        }
        // Records that retention deletes unread, say, leave no wait. If most go that way, an outage can add few more.
        let is_mostly_given_up = |(fate, share): (&Fate, &f64)| !follows_attempt(*fate) && *share > 0.5;
        usual.shares.iter().any(is_mostly_given_up).then(|| usual.clone())
    }

    fn limit(&self, usual_wait: Duration) -> Duration {
        usual_wait + usual_wait / 2 + GRACE + self.stated.redo_time
    }

    /// A wait that went on after `until` counts only that far.
    fn calmest_wait(&self, periods: &[Range<u64>], until: SimTime) -> Duration {
        let longest_wait = |period: &Range<u64>| {
            let waits = period.clone().filter_map(|index| {
                let wait = self.delays.seconds.get(index as usize)?.longest_wait * MILLISECOND;
                Some(wait.min(until.0.saturating_sub(index * SECOND)))
            });
            waits.max().filter(|_| self.attempted(period.clone()) > 0)
        };
        Duration::from_nanos(periods.iter().filter_map(longest_wait).min().unwrap_or(0))
    }

    /// When enough records had been due after a time to show whether all was well.
    pub fn probed(&self, after: SimTime) -> SimTime {
        let mut records = 0;
        for second in after.0.div_ceil(SECOND)..self.load_end.0.div_ceil(SECOND) {
            records += self.offered(second..second + 1);
            if records >= PROBING_RECORDS {
                return SimTime((second + 1) * SECOND);
            }
        }
        self.load_end
    }

    /// Whether the load around a time was over twice the median before a fault, by more than chance.
    pub fn has_surged(&self, fault: SimTime, time: SimTime) -> bool {
        let rate = |period: &Range<u64>| self.offered(period.clone()) as f64 / (period.end - period.start) as f64;
        let mut rates = Vec::from_iter(self.periods_before(fault).iter().map(rate));
        rates.sort_by(f64::total_cmp);
        let second = time.0 / SECOND;
        let around = second.saturating_sub(LULL.as_secs())..second + 2;
        rates.get(rates.len() / 2).is_some_and(|usual| {
            let doubled = (2.0 * usual * (around.end - around.start) as f64) as u64;
            self.offered(around) > doubled + 2 * doubled.isqrt() + 2
        })
    }

    /// The latest periods between start-up and a fault, in seconds.
    fn periods_before(&self, fault: SimTime) -> Vec<Range<u64>> {
        let first = self.started.0.div_ceil(SECOND);
        let mut periods = Vec::new();
        let mut until = fault.0 / SECOND;
        let mut records = 0;
        for second in (first..until).rev() {
            records += self.offered(second..second + 1);
            // The earliest period may be shorter, since it can be the only one before a burst.
            let length = if second == first { PERIOD * 2 / 3 } else { PERIOD };
            let is_whole = until - second >= length.as_secs() && records >= PERIOD_RECORDS;
            if is_whole || second == first && periods.is_empty() {
                periods.push(second..until);
                (until, records) = (second, 0);
            }
            if periods.len() == PERIODS {
                break;
            }
        }
        periods
    }

    /// The unbroken periods in which records were late, from a fault on. Each lasts from when its first record was due
    /// until its last one was done.
    pub fn episodes(&self, fault: SimTime, usual: &Usual) -> Vec<Range<SimTime>> {
        let is_late = |wait: &&Range<SimTime>| wait.end > fault && wait.end.since(wait.start) > usual.limit;
        let mut periods = Vec::from_iter(self.waits.iter().filter(is_late).cloned());
        for (fate, tallies) in &self.setbacks {
            for run in self.runs(tallies, fault, usual.shares[fate]) {
                periods.push(SimTime(run.first * SECOND)..self.resumed(&run));
            }
        }
        periods.sort_by_key(|period| period.start);
        let mut episodes: Vec<Range<SimTime>> = Vec::new();
        for period in periods {
            match episodes.last_mut() {
                Some(last) if period.start <= last.end + GRACE => last.end = last.end.max(period.end),
                _ => episodes.push(period),
            }
        }
        episodes
    }

    /// The runs of one kind of setback that chance does not explain. If none were usual, that is every run.
    ///
    /// This is a CUSUM test: a run lasts for as long as its excess over a break-even share keeps growing.
    fn runs(&self, tallies: &BTreeMap<u64, Tally>, fault: SimTime, usual: f64) -> Vec<Run> {
        let break_even = (2.0 * usual).min(usual.midpoint(1.0));
        let excess = |run: &Run| run.setbacks as f64 - break_even * run.records as f64;
        let mut runs: Vec<Run> = Vec::new();
        let mut open: Option<Run> = None;
        for (&second, tally) in tallies.range(fault.0 / SECOND..) {
            let extend = |run: Run, from: u64| Run {
                last: second,
                records: run.records + self.offered(from..second + 1),
                setbacks: run.setbacks + tally.records,
                until: run.until.max(tally.until),
                ..run
            };
            let new = extend(
                Run {
                    first: second,
                    ..Run::default()
                },
                second,
            );
            let is_near = |last: u64| second - last <= LULL.as_secs() || self.offered(last + 1..second) == 0;
            let best = runs.last_mut().filter(|best| is_near(best.last));
            match best.zip(open.map(|run| extend(run, run.last + 1))) {
                Some((best, run)) if excess(&run) >= excess(&new) => {
                    if excess(&run) > excess(best) {
                        *best = run;
                    }
                    open = Some(run);
                }
                _ => {
                    open = Some(new).filter(|new| excess(new) > 0.0);
                    runs.extend(open);
                }
            }
        }
        runs.retain(|run| run.until > fault && surprise(run, usual) > BEYOND_CHANCE);
        runs
    }

    /// When records were done again after a run of setbacks.
    fn resumed(&self, run: &Run) -> SimTime {
        let next = (run.last..self.delays.seconds.len() as u64).find(|index| self.attempted(*index..index + 1) > 0);
        let resumed = next.map_or(self.load_end, |index| caught_up(self.delays, index));
        resumed.max(run.until).min(self.end)
    }

    fn attempted(&self, seconds: Range<u64>) -> u64 {
        let seconds = seconds.filter_map(|index| self.delays.seconds.get(index as usize));
        seconds.map(|second| second.attempted).sum()
    }

    fn offered(&self, seconds: Range<u64>) -> u64 {
        let unattempted = self.setbacks.iter().filter(|(fate, _)| !follows_attempt(**fate));
        let tallies = unattempted.flat_map(|(_, tallies)| tallies.range(seconds.clone()));
        tallies.map(|(_, tally)| tally.records).sum::<u64>() + self.attempted(seconds.clone())
    }
}

impl Usual {
    /// The stricter of two, for a fault that follows another too soon to have a calm period of its own.
    pub fn tighten(&mut self, earlier: &Usual) {
        self.limit = self.limit.min(earlier.limit);
        for (fate, share) in &mut self.shares {
            *share = share.min(earlier.shares[fate]);
        }
    }
}

/// When the last long wait ended among the records that were due in a second, or else when that second began.
pub(super) fn caught_up(delays: &Delays, second: u64) -> SimTime {
    let millis = delays.seconds.get(second as usize).map_or(0, |second| second.caught_up);
    SimTime(second * SECOND + millis * MILLISECOND)
}

/// Whether a record with this setback had an attempt.
fn follows_attempt(fate: Fate) -> bool {
    matches!(fate, Fate::Retried | Fate::DeadLettered)
}

/// The log-likelihood ratio of a run's own share of setbacks against the usual one.
fn surprise(run: &Run, usual: f64) -> f64 {
    let term = |count: u64, expected_share: f64| match count {
        0 => 0.0,
        _ => count as f64 * libm::log(count as f64 / (run.records as f64 * expected_share)),
    };
    term(run.setbacks, usual) + term(run.records.saturating_sub(run.setbacks), 1.0 - usual)
}

#[cfg(test)]
mod tests {
    use sim_check::delays::Setback;

    use super::*;

    const FAULT: u64 = 100;

    /// What becomes of a record: it waits for this many seconds, or has this setback.
    type Outcome = Result<f64, Fate>;

    fn time(seconds: u64) -> SimTime {
        SimTime(seconds * SECOND)
    }

    /// When the last late record was done, of ten a second that are due for 200 s.
    fn recovered(failure_share: f64, outcome: impl Fn(f64, u64) -> Outcome) -> Option<u64> {
        let mut delays = Delays::default();
        for index in 0..2_000 {
            let due = SimTime(index * SECOND / 10);
            match outcome(due.seconds(), index) {
                Ok(wait) => delays.done_at_once(due, due + Duration::from_secs_f64(wait)),
                Err(Fate::Retried) => {
                    let mut setback = Setback::new(due, 1, Fate::Retried);
                    setback.attempted = Some(due);
                    delays.attempted(due, due);
                    delays.setbacks.push(setback);
                }
                Err(fate) => delays.setbacks.push(Setback::new(due, 1, fate)),
            }
        }
        let lateness = Lateness::new(
            &delays,
            time(0)..time(200),
            time(210),
            Stated {
                failure_share,
                ..Stated::default()
            },
        );
        let mut usual = lateness.usual(time(FAULT));
        let reach = time(FAULT)..time(FAULT + 35);
        lateness.allow_for_chance(&mut usual, &reach, core::slice::from_ref(&reach));
        let episodes = lateness.episodes(time(FAULT), &usual);
        Some(episodes.last()?.end.seconds().round() as u64)
    }

    /// Records that are due in a period wait for its end.
    fn stalled(due: f64, period: Range<f64>) -> f64 {
        if period.contains(&due) { period.end - due } else { 0.01 }
    }

    #[test]
    fn a_record_is_late_by_the_calmest_period_before_the_fault() {
        let outage = |due| stalled(due, 100.0..108.0);
        assert_eq!(recovered(0.0, |due, _| Ok(outage(due))), Some(108));
        let after_a_burst = |due, _| Ok(outage(due).max(stalled(due, 60.0..99.0)));
        assert_eq!(recovered(0.0, after_a_burst), Some(108));
        let batched = |due: f64| 5.0 - due % 5.0;
        assert_eq!(recovered(0.0, |due, _| Ok(batched(due))), None);
        assert_eq!(
            recovered(0.0, |due, _| Ok(batched(due).max(stalled(due, 100.0..115.0)))),
            Some(115)
        );
        assert_eq!(recovered(0.0, |due, _| Ok(stalled(due, 100.0..100.9))), None);
    }

    #[test]
    fn a_wait_is_usual_if_it_occurs_both_before_and_after_the_fault() {
        let with = |stalls: &[(f64, f64)]| {
            let wait = |due| {
                stalls
                    .iter()
                    .map(|(from, to)| stalled(due, *from..*to))
                    .fold(0.0, f64::max)
            };
            recovered(0.0, |due, _| Ok(wait(due)))
        };
        let (before, after) = ((70.0, 73.0), (150.0, 153.0));
        assert_eq!(with(&[before, (105.0, 108.0), after]), None);
        assert_eq!(with(&[before, (105.0, 108.0)]), Some(108));
        assert_eq!(with(&[before, (105.0, 115.0), after]), Some(115));
    }

    #[test]
    fn giving_records_up_does_not_shorten_an_outage() {
        for fate in [Fate::NotSent, Fate::Failed, Fate::Lost, Fate::Skipped, Fate::Retried] {
            for every in [1, 12] {
                let is_hit = |due, index| (100.0..130.0).contains(&due) && index % every == 0;
                let end = recovered(0.0, |due, index| if is_hit(due, index) { Err(fate) } else { Ok(0.01) });
                assert_eq!(end, Some(130), "{fate:?} in one of {every}");
            }
        }
        let never_read = |due, _| if due < 100.0 { Ok(0.01) } else { Err(Fate::Remaining) };
        assert_eq!(recovered(0.0, never_read), Some(210));
    }

    #[test]
    fn usual_setbacks_are_no_outage_and_hide_none() {
        let flaky = |index: u64| {
            if index * 7 % 10 < 3 {
                Err(Fate::Retried)
            } else {
                Ok(0.01)
            }
        };
        assert_eq!(recovered(0.0, |_, index| flaky(index)), None);
        for fate in [Fate::Retried, Fate::Lost] {
            let outage = |due, index| {
                if (100.0..110.0).contains(&due) {
                    Err(fate)
                } else {
                    flaky(index)
                }
            };
            assert_eq!(recovered(0.0, outage), Some(110), "{fate:?}");
        }
    }

    #[test]
    fn records_that_were_mostly_given_up_before_a_fault_were_already_late() {
        for (skipped_of_ten, expected) in [(9, true), (4, false)] {
            let mut delays = Delays::default();
            for index in 0..2_000 {
                let due = SimTime(index * SECOND / 10);
                if index % 10 < skipped_of_ten {
                    delays.setbacks.push(Setback::new(due, 1, Fate::Skipped));
                } else {
                    delays.done_at_once(due, due);
                }
            }
            let lateness = Lateness::new(&delays, time(0)..time(200), time(210), Stated::default());
            let backlog = lateness.beside_backlog(time(FAULT), &lateness.usual(time(FAULT)));
            assert_eq!(backlog.is_some(), expected, "{skipped_of_ten}");
        }
    }

    #[test]
    fn failures_are_usual_only_if_they_happened_before_the_fault() {
        for (is_waiting, expected) in [(true, 0.0), (false, 1.0)] {
            let mut delays = Delays::default();
            for due in (0..FAULT).map(time) {
                let attempted = if is_waiting { time(FAULT + 1) } else { due };
                let mut setback = Setback::new(due, 1, Fate::Retried);
                setback.attempted = Some(attempted);
                delays.attempted(due, attempted);
                delays.setbacks.push(setback);
            }
            let lateness = Lateness::new(&delays, time(0)..time(200), time(210), Stated::default());
            assert_eq!(lateness.usual(time(FAULT)).shares[&Fate::Retried], expected);
        }
    }

    #[test]
    fn a_rare_failure_is_usual_if_the_scenario_says_so() {
        let once = |_, index| if index == 1_100 { Err(Fate::Retried) } else { Ok(0.01) };
        assert_eq!(recovered(0.001, once), None);
        assert_eq!(recovered(0.0, once), Some(110));
    }
}
