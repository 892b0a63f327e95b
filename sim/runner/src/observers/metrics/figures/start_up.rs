//! Finds the end of a group's start-up: the group has formed, and has drained the records that piled up until then.

use core::time::Duration;

use broker_core::sorted::SortedSet;
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::Quantity;

use super::recovery::AFTERMATH;
use super::{Lag, Trial, with_margin};
use crate::observers::metrics::curve::Curve;
use crate::observers::metrics::steps::{Steps, from_seconds};

/// Members that get partitions within this many seconds of the first belong to a group's start-up.
const JOINING: f64 = 15.0;
/// The longest time allowed for draining the start-up backlog. Any lag after that counts as real lag. Without a limit,
/// a longer trial could write off more of its lag as start-up.
const DRAINING: Duration = Duration::from_secs(20);
/// Readers that start at least this many seconds into a trial are late: their backlog exceeds that of a normal
/// start-up.
const LATE: f64 = 10.0;

impl Trial<'_> {
    /// The backlog that readers with a late `start` began with, if it is higher than their peak lag after start-up.
    pub(super) fn starting_lag(&self, lag: &Lag<'_>) -> Option<u64> {
        let start = self.late_start(lag.name)?;
        let highest = |from, until| Curve::level(lag.records, from, until).highest().1;
        let backlog = highest(start.min(lag.started), lag.started);
        (backlog > highest(lag.started, self.exact.end)).then_some(backlog as u64)
    }

    /// The `start` of a group's first readers, if it is late.
    pub(super) fn late_start(&self, name: &str) -> Option<SimTime> {
        let conditions = &self.series.conditions;
        let starts = conditions.worker_starts.iter().chain(&conditions.consumer_starts);
        let reader_starts = starts.filter(|(reader, _)| reader == name).map(|(_, start)| *start);
        reader_starts
            .reduce(f64::min)
            .filter(|start| *start >= LATE)
            .map(from_seconds)
    }

    /// The start of the first fault that can have affected a group, or else the end of the load. Faults that were over
    /// before the group's readers started do not count, unless the readers were slow to join.
    pub(super) fn calm_end_of(&self, name: &str, joined: SimTime) -> SimTime {
        let is_prompt = |start: &SimTime| *start <= joined && joined.since(*start).as_secs_f64() <= JOINING;
        let Some(start) = self.late_start(name).filter(is_prompt) else {
            return self.calm_end;
        };
        let faults = self.series.conditions.faults.iter();
        let later = faults.filter(|fault| from_seconds(fault.to.max(fault.from)) + AFTERMATH > start);
        later
            .map(|fault| from_seconds(fault.from))
            .fold(self.load_end, SimTime::min)
            .max(self.calm_end)
    }

    /// When the first members of a group all had partitions, or consumers got their first record.
    pub(super) fn joined(&self, name: &str) -> Option<SimTime> {
        let Some(group) = self.series.groups.iter().find(|group| group.group == name) else {
            return self.exact.get(Quantity::Consumed, name)?.first_rise();
        };
        let Some(first) = group.owners.first() else {
            return self.exact.get(Quantity::Processed, name)?.first_rise();
        };
        let deadline = (first.from + JOINING).min(self.calm_end.seconds());
        let mut members = SortedSet::new();
        let mut joined = first.from;
        for band in &group.owners {
            if band.from < deadline && members.insert(&band.owner) {
                joined = band.from;
            }
        }
        Some(from_seconds(joined))
    }

    /// The times at which more workers were started for a group that had already formed.
    pub(super) fn scale_outs(&self, name: &str) -> impl Iterator<Item = SimTime> {
        let group = self.series.groups.iter().find(|group| group.group == name);
        let formed = group
            .and_then(|group| group.owners.first())
            .map_or(f64::MAX, |band| band.from);
        let starts = self.series.conditions.worker_starts.iter();
        let later = starts.filter(move |(group, start)| group == name && *start > formed);
        later.map(|(_, start)| from_seconds(*start))
    }

    /// When the sends that waited for the cluster to start had reached the topics of a group, or else `joined`.
    fn first_records_arrived(&self, name: &str, joined: SimTime) -> SimTime {
        let topics = self
            .exact
            .readers
            .get(name)
            .into_iter()
            .flat_map(|consumption| &consumption.topics);
        let mut arrived = joined;
        for sends in topics.filter_map(|topic| self.exact.sends.get(topic)) {
            if let (Some((first_sent, _)), Some(started)) = (sends.start_up, sends.started)
                && first_sent <= joined
            {
                arrived = arrived.max(started);
            }
        }
        arrived
    }

    /// When the start-up of a group with this lag ended.
    pub(super) fn started(&self, name: &str, lag: &Steps, joined: SimTime, stride: i64) -> SimTime {
        let deadline = self
            .scale_outs(name)
            .fold(self.calm_end_of(name, joined), SimTime::min)
            .min(joined + DRAINING);
        let joined = self.first_records_arrived(name, joined).min(deadline);
        // Sample the lag at intervals to see its trend, because it rises and falls from one event to the next.
        let interval = self.exact.interval;
        let mut cursor = lag.cursor(joined);
        let mut samples = vec![Curve::level(lag, SimTime(0), joined).highest().1];
        for time in (joined.0 + interval..=deadline.0).step_by(interval as usize) {
            samples.push(cursor.advance_to(SimTime(time)));
        }
        let started = SimTime(joined.0 + end_of_start_up(&samples, stride) as u64 * interval);
        started.max(from_seconds(self.series.conditions.warm_up))
    }
}

/// The index of the first sample of `lag` after start-up. `lag[0]` is the backlog with which the group formed.
fn end_of_start_up(lag: &[i64], stride: i64) -> usize {
    if lag[0] == 0 {
        return 0;
    }
    // Lag may keep growing until the group's first commit. Beyond this ceiling, it is due to the load and not to
    // start-up.
    let ceiling = with_margin(2 * lag[0] + stride);
    let mut first_fall = 1;
    loop {
        if first_fall == lag.len() || lag[first_fall] > ceiling {
            return 0;
        }
        if lag[first_fall] < lag[first_fall - 1] {
            break;
        }
        first_fall += 1;
    }

    let mut trough = first_fall;
    for (index, &level) in lag.iter().enumerate().skip(first_fall + 1) {
        let has_drained = lag[trough] <= stride && level >= lag[trough];
        // A second rise comes from the load, even if lag later falls lower than before.
        let rises_again = level > with_margin(lag[trough] + stride).min(ceiling);
        if has_drained || rises_again {
            break;
        }
        if level < lag[trough] {
            trough = index;
        }
    }
    trough
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_up_ends_where_its_backlog_has_drained() {
        let cases: [(&str, &[i64], i64, usize); 9] = [
            ("no backlog", &[0, 10, 20, 0], 20, 0),
            ("drains at once", &[80, 2, 3, 0], 5, 1),
            ("drains in steps", &[80, 85, 50, 55, 4, 1, 2, 0], 5, 5),
            ("automatic commits", &[40, 90, 140, 5, 55, 105, 0], 150, 3),
            ("settles above the stride", &[80, 30, 22, 25, 23], 5, 2),
            ("rises again", &[80, 40, 90, 0], 5, 1),
            ("overloaded", &[20, 50, 90, 60], 5, 0),
            ("never commits", &[20, 21, 22], 5, 0),
            ("a fault follows at once", &[20], 5, 0),
        ];
        for (name, lag, stride, expected) in cases {
            assert_eq!(end_of_start_up(lag, stride), expected, "{name}");
        }
    }
}
