//! Finds the periods in which one topic's records were late, compared with a baseline from shortly before a fault. An
//! interruption is a record that was retried or never completed.
//!
//! The usual wait is the longest wait in the calmest 10 s of the minute before the fault. A longer wait is usual too if
//! it occurs both before and after the fault, away from any fault or burst. A record is late if it waits longer than
//! 1.5 times the usual wait plus one second.

use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeMap;

use sim_check::delays::{Delays, GRACE, RecordOutcome};
use sim_events::history::SimTime;

use crate::observers::metrics::steps::{MILLISECOND, SECOND};

/// The number of periods before a fault from which the baseline is taken.
const PERIODS: usize = 6;
/// The minimum length of a baseline period: two auto-commit intervals. A period is extended until it has
/// [`PERIOD_RECORDS`].
pub(super) const PERIOD: Duration = Duration::from_secs(10);
/// The minimum number of records in a period. With fewer, the longest wait is mostly noise.
const PERIOD_RECORDS: u64 = 20;
/// The number of records needed to show that all is well. Fewer may all miss a partition that is down.
const PROBING_RECORDS: u64 = 10;
/// A run is a cluster of interruptions. A gap longer than this ends it, if other records lie in that gap.
pub(super) const LULL: Duration = Duration::from_secs(5);
/// The log-likelihood ratio above which a run of interruptions is significant. Chance reaches it in about one run in
/// 10,000.
const SIGNIFICANCE: f64 = 9.0;

/// The delays of one topic's records that were due after their reader, or their producers, had started up.
pub(super) struct Lateness<'a> {
    delays: &'a Delays,
    started: SimTime,
    /// When the load ended. `end` is when the trial ended.
    load_end: SimTime,
    end: SimTime,
    configured: Configured,
    /// The waits of the records that waited longer than [`GRACE`] or were still waiting, ordered by due time.
    waits: Vec<Range<SimTime>>,
    /// Interruption counts, by outcome and by the second in which the records were due.
    interruptions: BTreeMap<RecordOutcome, BTreeMap<u64, Counters>>,
}

/// The behaviour that the scenario configures for a stream. A fault-free period may be too short to reveal it.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(super) struct Configured {
    /// The fraction of records whose first attempt fails without any fault.
    pub failure_share: f64,
    /// The fraction of records whose last attempt fails without any fault.
    pub exhausted_share: f64,
    /// Whether producers hold records back while a group lags, which they do in bursts.
    pub has_backpressure: bool,
    /// Whether waits last until a commit, which may come only at intervals.
    pub waits_for_commits: bool,
    /// How much longer a record waits if the worker that produced it aborts on purpose.
    pub redo_time: Duration,
}

#[derive(Clone, Copy, Default)]
struct Counters {
    records: u64,
    /// When the last of these records was due, or had its last attempt.
    until: SimTime,
}

/// The normal wait and interruption rates before a fault.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Baseline {
    /// The longest wait that does not count as late.
    pub limit: Duration,
    shares: BTreeMap<RecordOutcome, f64>,
}

/// A run of interruptions, counted from its first second.
#[derive(Clone, Copy, Default)]
struct Run {
    first: u64,
    last: u64,
    records: u64,
    interruptions: u64,
    until: SimTime,
}

impl<'a> Lateness<'a> {
    pub fn new(delays: &'a Delays, load: Range<SimTime>, end: SimTime, configured: Configured) -> Lateness<'a> {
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
        let mut interruptions: BTreeMap<RecordOutcome, BTreeMap<u64, Counters>> = BTreeMap::new();
        let mut waiting_since: BTreeMap<u64, SimTime> = BTreeMap::new();
        for interruption in delays.interruptions.iter() {
            let second = interruption.due.0 / SECOND;
            let (outcome, until) = match (interruption.outcome, interruption.attempted) {
                (RecordOutcome::Retried, Some(last_attempt)) => (RecordOutcome::Retried, last_attempt),
                (outcome, None) if outcome.is_open() && interruption.due < load.end => {
                    let since = waiting_since.entry(second).or_insert(interruption.due);
                    *since = interruption.due.min(*since);
                    continue;
                }
                (outcome, _) if outcome.is_open() => continue,
                // Without a dead-letter topic, a record that has used up its attempts is skipped.
                (_, Some(_)) => (RecordOutcome::DeadLettered, interruption.due),
                (outcome, None) => (outcome, interruption.due),
            };
            if interruption.due >= started {
                let counters = interruptions.entry(outcome).or_default().entry(second).or_default();
                counters.records += interruption.records;
                counters.until = counters.until.max(until);
            }
        }
        waits.extend(waiting_since.into_values().map(|since| since.max(started)..end));
        waits.sort_by_key(|wait| wait.start);
        Lateness {
            delays,
            started,
            load_end: load.end,
            end,
            configured,
            waits,
            interruptions,
        }
    }

    /// The baseline before a fault. The wait comes from the calmest period, so that an earlier burst or outage hides
    /// nothing. Interruption rates vary by chance, so they come from the median period.
    pub fn baseline(&self, fault: SimTime) -> Baseline {
        let periods = self.periods_before(fault);
        let mut wait = self.calmest_wait(&periods, fault);
        if self.configured.waits_for_commits
            && periods
                .iter()
                .all(|period| period.end - period.start < PERIOD.as_secs())
        {
            let later = self.calmest_wait(&self.periods_before(self.load_end), self.end);
            wait = wait.max(later.min(PERIOD / 2));
        }
        let mut shares = BTreeMap::new();
        for (outcome, counters) in &self.interruptions {
            let share = |period: &Range<u64>| {
                // Skip seconds whose records were still waiting when the fault began: they may have failed because of
                // it.
                let earlier = counters
                    .range(period.clone())
                    .filter(|(second, _)| !follows_attempt(*outcome) || caught_up(self.delays, **second) <= fault);
                let interruptions: u64 = earlier.map(|(_, counters)| counters.records).sum();
                interruptions as f64 / self.offered(period.clone()).max(1) as f64
            };
            let mut seen = Vec::from_iter(periods.iter().map(share));
            seen.sort_by(f64::total_cmp);
            let median = seen.get(seen.len().saturating_sub(1) / 2).copied().unwrap_or(0.0);
            let configured = match outcome {
                RecordOutcome::Retried => self.configured.failure_share,
                RecordOutcome::DeadLettered => self.configured.exhausted_share,
                // Backpressure holds records back even without a fault. Cap that share, so that a full stop stands out.
                RecordOutcome::NotSent if self.configured.has_backpressure => {
                    seen.last().map_or(0.0, |max| max.min(0.5))
                }
                _ => 0.0,
            };
            shares.insert(*outcome, median.max(configured));
        }
        Baseline {
            limit: self.limit(wait),
            shares,
        }
    }

    /// Raises the limit to cover waits that occur both before and after a fault, away from all faults and bursts.
    /// Retries and busy workers cause these by chance, and the calmest period may have none. `current` is this fault's
    /// window, and `windows` has those of all faults.
    pub fn allow_for_chance(&self, baseline: &mut Baseline, current: &Range<SimTime>, windows: &[Range<SimTime>]) {
        let overlaps = |one: &Range<SimTime>, other: &Range<SimTime>| one.start <= other.end && other.start <= one.end;
        let span = PERIOD * PERIODS as u32;
        let before = SimTime::after(current.start.since(SimTime::after(span))).max(self.started)..current.start;
        let after = current.end..self.load_end.min(current.end + span);
        let mut explained = self.episodes(before.start, baseline);
        explained.retain(|episode| {
            let is_near = overlaps(episode, &(before.start..after.end));
            is_near
                && (windows.iter().any(|window| overlaps(episode, window))
                    || self.has_surged(current.start, episode.start))
        });
        explained.extend(
            windows
                .iter()
                .filter(|window| overlaps(window, &(before.start..after.end)))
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
        baseline.limit = baseline
            .limit
            .max(self.limit(longest_wait(&before).min(longest_wait(&after))));
    }

    /// A looser baseline that allows for the backlog, if records were already late when the fault began.
    pub fn baseline_with_backlog(&self, fault: SimTime, baseline: &Baseline) -> Option<Baseline> {
        let waited = |wait: &Range<SimTime>| wait.end.min(fault).since(wait.start);
        let recent = || {
            self.waits
                .iter()
                .filter(|wait| wait.start < fault && wait.end + PERIOD > fault)
        };
        if recent().any(|wait| wait.end > fault && waited(wait) > baseline.limit) {
            return Some(Baseline {
                limit: self.limit(recent().map(waited).max()?),
                shares: baseline.shares.clone(),
            });
        }
        // A backlog also shows as records that are never attempted, such as those that retention deletes unread. If
        // most records already ended that way before the fault, an outage would hardly stand out.
        let is_mostly_given_up = |(outcome, share): (&RecordOutcome, &f64)| !follows_attempt(*outcome) && *share > 0.5;
        baseline.shares.iter().any(is_mostly_given_up).then(|| baseline.clone())
    }

    fn limit(&self, baseline_wait: Duration) -> Duration {
        baseline_wait + baseline_wait / 2 + GRACE + self.configured.redo_time
    }

    /// The longest wait in the calmest of `periods`. Waits are cut off at `until`.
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

    /// The time by which enough records were due after `after` to show whether all was well.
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

    /// Whether the load around `time` was more than twice the median before the fault, beyond random variation.
    pub fn has_surged(&self, fault: SimTime, time: SimTime) -> bool {
        let rate = |period: &Range<u64>| self.offered(period.clone()) as f64 / (period.end - period.start) as f64;
        let mut rates = Vec::from_iter(self.periods_before(fault).iter().map(rate));
        rates.sort_by(f64::total_cmp);
        let second = time.0 / SECOND;
        let around = second.saturating_sub(LULL.as_secs())..second + 2;
        rates.get(rates.len() / 2).is_some_and(|baseline| {
            let doubled = (2.0 * baseline * (around.end - around.start) as f64) as u64;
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
            let is_complete = until - second >= length.as_secs() && records >= PERIOD_RECORDS;
            if is_complete || second == first && periods.is_empty() {
                periods.push(second..until);
                (until, records) = (second, 0);
            }
            if periods.len() == PERIODS {
                break;
            }
        }
        periods
    }

    /// The episodes from a fault on: continuous periods in which records were late. Each lasts from when its first
    /// record was due until its last was done.
    pub fn episodes(&self, fault: SimTime, baseline: &Baseline) -> Vec<Range<SimTime>> {
        let is_late = |wait: &&Range<SimTime>| wait.end > fault && wait.end.since(wait.start) > baseline.limit;
        let mut periods = Vec::from_iter(self.waits.iter().filter(is_late).cloned());
        for (outcome, counters) in &self.interruptions {
            for run in self.runs(counters, fault, baseline.shares[outcome]) {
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

    /// The significant runs of one kind of interruption. If the baseline rate is zero, every run is significant.
    ///
    /// This is a CUSUM test: a run lasts for as long as its excess over a break-even rate keeps growing.
    fn runs(&self, counters: &BTreeMap<u64, Counters>, fault: SimTime, baseline: f64) -> Vec<Run> {
        let break_even = (2.0 * baseline).min(baseline.midpoint(1.0));
        let excess = |run: &Run| run.interruptions as f64 - break_even * run.records as f64;
        let mut runs: Vec<Run> = Vec::new();
        let mut open: Option<Run> = None;
        for (&second, totals) in counters.range(fault.0 / SECOND..) {
            let extend = |run: Run, from: u64| Run {
                last: second,
                records: run.records + self.offered(from..second + 1),
                interruptions: run.interruptions + totals.records,
                until: run.until.max(totals.until),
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
        runs.retain(|run| run.until > fault && log_likelihood_ratio(run, baseline) > SIGNIFICANCE);
        runs
    }

    /// When records were completed again after a run of interruptions.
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
        let unattempted = self
            .interruptions
            .iter()
            .filter(|(outcome, _)| !follows_attempt(**outcome));
        let counters = unattempted.flat_map(|(_, counters)| counters.range(seconds.clone()));
        counters.map(|(_, counters)| counters.records).sum::<u64>() + self.attempted(seconds.clone())
    }
}

impl Baseline {
    /// Takes the stricter of two baselines, for a fault that follows another too soon to have a calm period of its own.
    pub fn tighten(&mut self, earlier: &Baseline) {
        self.limit = self.limit.min(earlier.limit);
        for (outcome, share) in &mut self.shares {
            *share = share.min(earlier.shares[outcome]);
        }
    }
}

/// When the last long wait of the records due in `second` ended, or the start of that second if there was none.
pub(super) fn caught_up(delays: &Delays, second: u64) -> SimTime {
    let millis = delays.seconds.get(second as usize).map_or(0, |second| second.caught_up);
    SimTime(second * SECOND + millis * MILLISECOND)
}

/// Whether this outcome implies that the record was attempted.
fn follows_attempt(outcome: RecordOutcome) -> bool {
    matches!(outcome, RecordOutcome::Retried | RecordOutcome::DeadLettered)
}

/// The log-likelihood ratio of a run's interruption rate against the baseline rate.
fn log_likelihood_ratio(run: &Run, baseline: f64) -> f64 {
    let term = |count: u64, expected_share: f64| match count {
        0 => 0.0,
        _ => count as f64 * libm::log(count as f64 / (run.records as f64 * expected_share)),
    };
    term(run.interruptions, baseline) + term(run.records.saturating_sub(run.interruptions), 1.0 - baseline)
}

#[cfg(test)]
mod tests {
    use sim_check::delays::Interruption;

    use super::*;

    const FAULT: u64 = 100;

    /// A record's outcome: its wait in seconds, or its interruption.
    type Outcome = Result<f64, RecordOutcome>;

    fn time(seconds: u64) -> SimTime {
        SimTime(seconds * SECOND)
    }

    /// Simulates ten records per second for 200 s, and returns the second in which the last late one was done.
    fn recovered(failure_share: f64, outcome: impl Fn(f64, u64) -> Outcome) -> Option<u64> {
        let mut delays = Delays::default();
        for index in 0..2_000 {
            let due = SimTime(index * SECOND / 10);
            match outcome(due.seconds(), index) {
                Ok(wait) => delays.done_at_first_attempt(due, due + Duration::from_secs_f64(wait)),
                Err(RecordOutcome::Retried) => {
                    let mut interruption = Interruption::new(due, 1, RecordOutcome::Retried);
                    interruption.attempted = Some(due);
                    delays.attempted(due, due);
                    delays.interruptions.push(interruption);
                }
                Err(outcome) => delays.interruptions.push(Interruption::new(due, 1, outcome)),
            }
        }
        let configured = Configured {
            failure_share,
            ..Configured::default()
        };
        let lateness = Lateness::new(&delays, time(0)..time(200), time(210), configured);
        let mut baseline = lateness.baseline(time(FAULT));
        let window = time(FAULT)..time(FAULT + 35);
        lateness.allow_for_chance(&mut baseline, &window, core::slice::from_ref(&window));
        let episodes = lateness.episodes(time(FAULT), &baseline);
        Some(episodes.last()?.end.seconds().round() as u64)
    }

    /// The outcome of a record that is done promptly unless it is hit.
    fn prompt_unless(is_hit: bool, outcome: RecordOutcome) -> Outcome {
        if is_hit { Err(outcome) } else { Ok(0.01) }
    }

    /// The wait of a record during a stall: records due in `period` wait until its end.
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
        for outcome in [
            RecordOutcome::NotSent,
            RecordOutcome::Failed,
            RecordOutcome::Lost,
            RecordOutcome::Skipped,
            RecordOutcome::Retried,
        ] {
            for every in [1, 12] {
                let is_hit = |due, index| (100.0..130.0).contains(&due) && index % every == 0;
                let end = recovered(0.0, |due, index| prompt_unless(is_hit(due, index), outcome));
                assert_eq!(end, Some(130), "{outcome:?} in one of {every}");
            }
        }
        let never_read = |due, _| prompt_unless(due >= 100.0, RecordOutcome::Remaining);
        assert_eq!(recovered(0.0, never_read), Some(210));
    }

    #[test]
    fn usual_setbacks_are_no_outage_and_hide_none() {
        let flaky = |index: u64| prompt_unless(index * 7 % 10 < 3, RecordOutcome::Retried);
        assert_eq!(recovered(0.0, |_, index| flaky(index)), None);
        for outcome in [RecordOutcome::Retried, RecordOutcome::Lost] {
            let outage = |due, index| {
                if (100.0..110.0).contains(&due) {
                    Err(outcome)
                } else {
                    flaky(index)
                }
            };
            assert_eq!(recovered(0.0, outage), Some(110), "{outcome:?}");
        }
    }

    #[test]
    fn records_that_were_mostly_given_up_before_a_fault_were_already_late() {
        for (skipped_of_ten, expected) in [(9, true), (4, false)] {
            let mut delays = Delays::default();
            for index in 0..2_000 {
                let due = SimTime(index * SECOND / 10);
                if index % 10 < skipped_of_ten {
                    delays
                        .interruptions
                        .push(Interruption::new(due, 1, RecordOutcome::Skipped));
                } else {
                    delays.done_at_first_attempt(due, due);
                }
            }
            let lateness = Lateness::new(&delays, time(0)..time(200), time(210), Configured::default());
            let backlog = lateness.baseline_with_backlog(time(FAULT), &lateness.baseline(time(FAULT)));
            assert_eq!(backlog.is_some(), expected, "{skipped_of_ten}");
        }
    }

    #[test]
    fn failures_are_usual_only_if_they_happened_before_the_fault() {
        for (is_waiting, expected) in [(true, 0.0), (false, 1.0)] {
            let mut delays = Delays::default();
            for due in (0..FAULT).map(time) {
                let attempted = if is_waiting { time(FAULT + 1) } else { due };
                let mut interruption = Interruption::new(due, 1, RecordOutcome::Retried);
                interruption.attempted = Some(attempted);
                delays.attempted(due, attempted);
                delays.interruptions.push(interruption);
            }
            let lateness = Lateness::new(&delays, time(0)..time(200), time(210), Configured::default());
            assert_eq!(lateness.baseline(time(FAULT)).shares[&RecordOutcome::Retried], expected);
        }
    }

    #[test]
    fn a_rare_failure_is_usual_if_the_scenario_says_so() {
        let once = |_, index| prompt_unless(index == 1_100, RecordOutcome::Retried);
        assert_eq!(recovered(0.001, once), None);
        assert_eq!(recovered(0.0, once), Some(110));
    }
}
