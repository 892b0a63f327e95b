//! What piles up while clients are in trouble, and how much of it is normal.

use core::time::Duration;
use std::borrow::Cow;

use super::{Lag, Trial, with_margin};
use crate::history::SimTime;
use crate::observers::metrics::curve::{Curve, Shape, Side, oldest, waiting_since};
use crate::observers::metrics::sends::{TopicSends, Waits};
use crate::observers::metrics::steps::{SECOND, Steps, from_seconds};
use crate::scenario::measures::Quantity;

/// The time needed to measure a normal level: two intervals of automatic commits.
const CALM: Duration = Duration::from_secs(10);
/// A send may always wait this many nanoseconds longer than usual, which covers a few retries.
const HICCUP: i64 = SECOND as i64 / 2;
/// Lag that is gone within this time is a large batch on its way, and no backlog.
const FLEETING: Duration = Duration::from_millis(250);

/// A group's lag, or a sign that producers cannot write.
pub(super) struct Backlog<'a> {
    steps: Cow<'a, Steps>,
    shape: Shape,
    /// The highest value that is normal.
    limit: i64,
    /// The topic of the sends, if it is about one.
    pub topic: Option<&'a str>,
    /// When the producers that feed it reached their `stop`, if they did.
    pub stopped: Option<SimTime>,
    /// Whether it grows without any fault.
    pub is_overloaded: bool,
    /// For a lag, see [`Consumption::progress`](crate::observers::metrics::exact::Consumption::progress).
    progress: &'a [Steps],
}

impl<'a> Backlog<'a> {
    fn new(steps: Cow<'a, Steps>, shape: Shape, limit: i64) -> Backlog<'a> {
        Backlog {
            steps,
            shape,
            limit,
            topic: None,
            stopped: None,
            is_overloaded: false,
            progress: &[],
        }
    }

    pub fn last_changed(&self) -> SimTime {
        self.steps.last_changed()
    }

    /// When it was normal again after the rises between `from` and `until`, or else `end`; none if there is no rise.
    pub fn drained(&self, from: SimTime, until: SimTime, end: SimTime) -> Option<SimTime> {
        let curve = |from, until| Curve::new(&self.steps, self.shape, from, until);
        let mut drained = None;
        let mut largest = 0;
        for (rose, mut fell) in curve(from, until).stretches(Side::AtLeast(self.limit + 1)) {
            let excess = curve(rose, fell).highest().1 - self.limit;
            if fell >= until {
                let rest = curve(fell, end).stretches(Side::AtLeast(self.limit + 1)).next();
                if let Some((start, later)) = rest
                    && start == fell
                {
                    fell = later;
                }
            }
            while let Some(later) = self.relapse(fell, end) {
                fell = later;
            }
            let is_fleeting = self.shape == Shape::Level && fell < end && fell.since(rose) < FLEETING;
            // A ripple long after the outage would otherwise multiply the figure in some seeds.
            if !is_fleeting && excess >= (largest + 3) / 4 {
                largest = largest.max(excess);
                drained = Some(fell);
            }
        }
        drained
    }

    /// Lag also falls when records are deleted. If it rises again before the readers make any progress, they had not
    /// recovered. Returns when that next rise ended.
    fn relapse(&self, fell: SimTime, end: SimTime) -> Option<SimTime> {
        if self.progress.is_empty() || fell >= end {
            return None;
        }
        let before = SimTime(fell.0.saturating_sub(1));
        let changes = self.progress.iter().filter_map(|steps| steps.cursor(before).next());
        let resumed = changes.map(|(time, _)| time).fold(end, SimTime::min);
        let high = || Side::AtLeast(self.limit + 1);
        if resumed <= fell {
            return None;
        }
        let (rose, _) = Curve::level(&self.steps, fell, resumed).stretches(high()).next()?;
        let (_, later) = Curve::level(&self.steps, rose, end).stretches(high()).next()?;
        (later > fell).then_some(later)
    }
}

impl<'a> Trial<'a> {
    pub(super) fn consumer_backlog(&self, lag: &Lag<'a>) -> Backlog<'a> {
        let mut normal = 0;
        if let Some(fault) = self.series.conditions.faults.first()
            && lag.started < self.calm_end
        {
            normal = Curve::level(lag.records, lag.started, self.calm_end).highest().1;
            // What is left of the backlog of start-up could hide an outage.
            if self.calm_end.since(lag.started) < CALM && lag.records.at(lag.started) > lag.stride {
                let until = (from_seconds(fault.to.max(fault.from)) + 3 * CALM).min(self.load_end);
                let from = SimTime(until.0.saturating_sub(CALM.as_nanos() as u64));
                normal = normal.min(Curve::level(lag.records, from, until).highest().1);
            }
        }
        let mut level = Cow::Borrowed(lag.records);
        if self.calm_end < lag.joined && lag.joined <= self.calm_end_of(lag.name, lag.joined) {
            // The readers started after a fault, which is not to blame for the backlog that they found.
            let is_started = Steps::from_iter([(lag.started, 1)]);
            level = Cow::Owned(
                lag.records
                    .combine(&is_started, |records, is_started| records * is_started),
            );
        }
        Backlog {
            stopped: self.producers_stopped(lag),
            is_overloaded: lag.is_overloaded,
            progress: lag.consumption.map_or(&[], |consumption| &consumption.progress),
            ..Backlog::new(level, Shape::Level, with_margin(normal.max(lag.stride)))
        }
    }

    /// When the last producer of a group's topics reached its `stop`, if all of them did.
    pub(super) fn producers_stopped(&self, lag: &Lag<'_>) -> Option<SimTime> {
        let topics = &lag.consumption?.topics;
        if !topics.is_disjoint(&self.series.conditions.loaded_topics) {
            return None;
        }
        topics.iter().filter_map(|topic| self.topic_stopped(topic)).max()
    }

    fn topic_stopped(&self, topic: &str) -> Option<SimTime> {
        let last_sent = self.exact.sends.get(topic)?.last_sent;
        self.series
            .conditions
            .stopped_topics
            .contains(topic)
            .then_some(last_sent.min(self.load_end))
    }

    /// Lag stays low while nothing can be written. These backlogs show such an outage.
    pub(super) fn producer_backlogs(&self) -> Vec<Backlog<'a>> {
        let mut backlogs = Vec::new();
        if self.series.conditions.faults.is_empty() {
            return backlogs;
        }
        for (topic, sends) in &self.exact.sends {
            let started = sends.started.unwrap_or(self.exact.end);
            let waits = self.oldest_send(topic, sends);
            let usual_wait = self.usual_age(&waits, started);
            let starvation = self.starvation(topic, started, &waits, usual_wait);
            let waiting = Backlog::new(Cow::Owned(waits), Shape::Age, usual_wait + usual_wait / 4 + HICCUP);
            for backlog in [
                Some(waiting),
                starvation,
                self.failures(sends),
                self.overdue(sends, started),
            ]
            .into_iter()
            .flatten()
            {
                backlogs.push(Backlog {
                    topic: Some(topic),
                    stopped: self.topic_stopped(topic),
                    ..backlog
                });
            }
        }
        if self.series.conditions.is_from_wire {
            backlogs.extend(self.silence());
        }
        backlogs
    }

    /// The age of the oldest record that its producer sent late. One that was behind before any fault has no normal level.
    fn overdue(&self, sends: &TopicSends, started: SimTime) -> Option<Backlog<'a>> {
        if sends.overdue == Waits::default() || started >= self.calm_end {
            return None;
        }
        let age = sends.overdue.age();
        let usual = Curve::new(&age, Shape::Age, started, self.calm_end).highest().1;
        (usual < HICCUP).then(|| Backlog::new(Cow::Owned(age), Shape::Age, usual + usual / 4 + HICCUP))
    }

    /// The age of the oldest send without a result.
    fn oldest_send(&self, topic: &str, sends: &TopicSends) -> Steps {
        if !self.series.conditions.is_from_wire {
            return sends.waits.age();
        }
        // The wire shows the wait in a producer's buffer only in the timestamps of later requests.
        let mut buffered = Waits::default();
        for time in self
            .series
            .times
            .of(Quantity::PublishLatency, Some(topic))
            .unwrap_or_default()
        {
            buffered.add(SimTime(time.at.0 - time.nanos), time.at);
        }
        sends.waits.age().combine(&buffered.age(), oldest)
    }

    /// The highest age between `started` and the first fault.
    fn usual_age(&self, age: &Steps, started: SimTime) -> i64 {
        let highest = |until| Curve::new(age, Shape::Age, started, until).highest().1;
        let calm = if started < self.calm_end {
            highest(self.calm_end)
        } else {
            0
        };
        if calm > 0 {
            return calm;
        }
        // The first writes stand in, with a cap because the fault may have delayed them.
        highest((started + CALM).min(self.exact.end)).min(SECOND as i64)
    }

    /// Is 1 in each second in which sends were slow and under half the usual records were written. Producers that wait
    /// for their acks have no backlog: they send less.
    fn starvation(&self, topic: &str, started: SimTime, waits: &Steps, usual_wait: i64) -> Option<Backlog<'a>> {
        let written = self.exact.get(Quantity::Committed, topic)?;
        let calm = self.calm_end.since(started).as_secs_f64();
        if calm < 1.0 {
            return None;
        }
        let usual_rate = (written.growth(started, self.calm_end) as f64 / calm) as i64;
        let too_few = usual_rate / 2 - 2 * usual_rate.isqrt();
        let mut cursor = written.cursor(self.calm_end);
        let mut starved = Steps::default();
        for start in (self.calm_end.0..self.exact.end.0).step_by(SECOND as usize) {
            let end = SimTime(start + SECOND);
            let before = cursor.value;
            let is_starved = cursor.advance_to(end) - before < too_few
                && Curve::new(waits, Shape::Age, SimTime(start), end).mean() > usual_wait as f64;
            starved.set(SimTime(start), is_starved.into());
        }
        Some(Backlog::new(Cow::Owned(starved), Shape::Level, 0))
    }

    /// The sends that failed within the last interval.
    fn failures(&self, sends: &TopicSends) -> Option<Backlog<'a>> {
        if sends.failures.last() == 0 {
            return None;
        }
        let delayed = sends
            .failures
            .changes()
            .map(|(time, total)| (SimTime(time.0 + self.exact.interval), total));
        let recent = sends.failures.combine(&delayed.collect(), |now, earlier| now - earlier);
        let normal = Curve::level(&recent, SimTime(0), SimTime(self.calm_end.0.saturating_sub(1)))
            .highest()
            .1;
        Some(Backlog::new(Cow::Owned(recent), Shape::Level, with_margin(normal)))
    }

    /// The time since the last commit in any topic, for real producers whose timestamps do not show their waits.
    fn silence(&self) -> Option<Backlog<'a>> {
        let committed = self.exact.total(Quantity::Committed);
        let commits = committed.changes().filter(|(_, total)| *total > 0);
        let mut silence = Steps::from_iter(commits.map(|(time, _)| (time, waiting_since(time))));
        silence.set(committed.last_changed(), 0);
        let usual = self.usual_age(&silence, committed.first_rise()?);
        Some(Backlog::new(Cow::Owned(silence), Shape::Age, 2 * usual + 4 * HICCUP))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_has_drained_after_its_last_large_rise() {
        let cases = [
            ("within the margin", [4, 2, 10, 3, 9, 2, 1, 0], None),
            ("one rise", [4, 2, 50, 90, 11, 10, 1, 0], Some(5)),
            ("a ripple follows", [4, 2, 90, 3, 3, 20, 1, 0], Some(3)),
            ("a second outage follows", [4, 2, 90, 3, 3, 40, 12, 0], Some(7)),
            ("after the window", [4, 2, 1, 3, 3, 2, 90, 0], None),
            ("never", [4, 2, 20, 30, 40, 50, 60, 70], Some(8)),
        ];
        let time = |seconds: u64| SimTime(seconds * SECOND);
        for (name, levels, expected) in cases {
            let steps = (0..).map(time).zip(levels).collect();
            let backlog = Backlog::new(Cow::Owned(steps), Shape::Level, with_margin(4));
            assert_eq!(backlog.drained(time(2), time(5), time(8)), expected.map(time), "{name}");
        }
    }
}
