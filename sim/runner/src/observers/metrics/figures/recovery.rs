//! Computes recovery times: how long after each fault records were on time again. An episode is a continuous period of
//! late records.

use core::ops::Range;
use core::time::Duration;

use broker_core::sorted::SortedSet;
use reports::figures::{Recovery, Unfinished};
use reports::record::FaultBand;
use sim_check::delays::{Delays, RecordOutcome};
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::Quantity;

use super::lateness::{Baseline, Configured, LULL, Lateness, PERIOD, caught_up};
use super::rescaling::Members;
use super::{Lag, Trial};
use crate::observers::metrics::curve::{Curve, Side};
use crate::observers::metrics::rounded;
use crate::observers::metrics::steps::{SECOND, from_seconds};

/// Faults that begin within this time of each other share their effects, which take a while to show.
const TOGETHER: Duration = Duration::from_secs(5);
/// How long after a fault's end late records are still attributed to it. The window is longer if hardly any records
/// were due in it.
pub(super) const AFTERMATH: Duration = Duration::from_secs(15);
/// Members learn of a rebalance with their next heartbeat, so a stall can begin this long after a scale-in.
const HEARTBEAT: Duration = Duration::from_secs(5);

/// The records of one topic, for its producers or for one reader.
struct Stream<'a> {
    delays: &'a Delays,
    /// Waits count from the end of start-up.
    started: SimTime,
    /// When the stream's producers or workers reached their `stop`, if they did.
    stopped: Option<SimTime>,
    configured: Configured,
    is_overloaded: bool,
    /// The member count of each autoscaled group that the stream's records wait for.
    autoscaled: Vec<Members<'a>>,
}

impl Stream<'_> {
    /// When an episode began, even if that was during start-up.
    fn start_of(&self, episode: &Range<SimTime>) -> SimTime {
        if episode.start > self.started {
            return episode.start;
        }
        let mut earlier = 0..episode.start.0 / SECOND;
        let waiting = earlier.find(|index| caught_up(self.delays, *index) > episode.start);
        waiting.map_or(episode.start, |index| SimTime(index * SECOND))
    }

    /// Whether an episode began with a scale-in that the fault has not caused, and not with the fault itself.
    fn began_with_scale_in(&self, episode: &Range<SimTime>, limit: Duration, fault: SimTime) -> bool {
        let start = self.start_of(episode);
        // When the records became late. Cap `limit`, since a stall that began before the fault has inflated it.
        let late = start + limit.min(TOGETHER);
        let is_apart = late < fault || start >= fault + TOGETHER;
        let period = SimTime::after(start.since(SimTime::after(HEARTBEAT)))..late;
        let has_shrunk = |members: &Members<'_>| members.has_shrunk(period.clone(), fault);
        is_apart && self.autoscaled.iter().any(has_shrunk)
    }

    /// Whether an episode is long, and began outside every fault's window without a known cause. A fault may still be
    /// to blame: a client that it left stuck in a request can hold up its group a minute later, when the request times
    /// out.
    fn is_unexplained(
        &self,
        episode: &Range<SimTime>,
        limit: Duration,
        fault: SimTime,
        windows: &[FaultWindow],
    ) -> bool {
        let is_in_window =
            |window: &FaultWindow| window.active.start < episode.start + limit && episode.start <= window.until;
        episode.start > fault
            && episode.end.since(episode.start) > limit + AFTERMATH
            && !self.is_overloaded
            && !windows.iter().any(is_in_window)
            && !self.began_with_scale_in(episode, limit, fault)
    }

    /// Keeps the episodes caused by the fault with the window `current`. An autoscaler reacts to late records by adding
    /// members and later removing them. Each such change can stall the group again, and so extends the window.
    fn retain_caused(
        &self,
        episodes: &mut Vec<Range<SimTime>>,
        limit: Duration,
        current: &FaultWindow,
        later: &[FaultWindow],
    ) {
        let fault = current.active.start;
        let is_direct = |episode: &&Range<SimTime>| {
            belongs_to(episode, limit, current, later) && !self.began_with_scale_in(episode, limit, fault)
        };
        let mut changes = Vec::new();
        if let Some(last) = episodes.iter().rfind(is_direct) {
            for members in &self.autoscaled {
                changes.extend(members.changes_caused_by(fault..last.end + AFTERMATH));
            }
        }
        episodes.retain(|episode| {
            let changed = changes.iter().filter(|time| **time <= episode.end).max();
            let window = FaultWindow {
                active: current.active.clone(),
                until: changed.map_or(current.until, |time| current.until.max(*time + AFTERMATH)),
            };
            belongs_to(episode, limit, &window, later)
        });
    }
}

/// The period in which a fault was active, and the latest start of an episode that can be attributed to it.
struct FaultWindow {
    active: Range<SimTime>,
    until: SimTime,
}

impl Trial<'_> {
    /// The recovery of a reader from each fault. It includes the sends to its topics, and the groups that feed them.
    pub(super) fn recoveries_of(&self, name: &str) -> Vec<Recovery> {
        let mut readers = self.upstream_groups(name, false);
        readers.insert(name);
        let mut topics = SortedSet::new();
        for reader in readers.iter() {
            topics.extend(self.exact.topics_of(reader));
        }
        let mut recoveries = self.recoveries(readers.iter().copied(), topics.iter().copied());
        for topic in topics.iter() {
            self.add_backpressure(topic, &mut recoveries);
        }
        recoveries
    }

    /// Extends each recovery to the last record that backpressure held back while the watched group was still
    /// recovering. That group's lag may reach the producers' limit only long after the fault.
    fn add_backpressure(&self, topic: &str, recoveries: &mut [Recovery]) {
        let group = self.series.conditions.backpressure_topics.get(topic);
        let Some((group, delays)) = group.zip(self.exact.records.topics.get(topic)) else {
            return;
        };
        let of_group = self.recoveries([group.as_str()].into_iter(), core::iter::empty());
        for (recovery, watched) in recoveries.iter_mut().zip(of_group) {
            let period = from_seconds(watched.at)..from_seconds(watched.at + watched.seconds);
            let held_back = delays
                .interruptions
                .iter()
                .filter(|interruption| interruption.outcome == RecordOutcome::NotSent);
            let Some(last) = held_back
                .map(|interruption| interruption.due)
                .filter(|due| period.contains(due))
                .max()
            else {
                continue;
            };
            recovery.seconds = recovery.seconds.max(rounded(last.since(period.start).as_secs_f64()));
            if last + LULL >= self.load_end {
                recovery.unfinished = recovery.unfinished.max(watched.unfinished);
                recovery.is_recovered = recovery.unfinished.is_none();
            }
        }
    }

    /// The recovery of all readers and all topics from each fault.
    pub(super) fn all_recoveries(&self) -> Vec<Recovery> {
        let records = &self.exact.records;
        self.recoveries(
            records.readers.keys().map(String::as_str),
            records.topics.keys().map(String::as_str),
        )
    }

    /// The upstream groups whose outputs reach a reader, directly or indirectly.
    pub(super) fn upstream_groups(&self, name: &str, only_one_to_one: bool) -> SortedSet<&str> {
        let mut upstream_groups = SortedSet::new();
        let mut topics = self.exact.topics_of(name);
        while let Some(topic) = topics.pop() {
            for output in &self.series.conditions.outputs {
                if output.topic == topic
                    && output.group != name
                    && (output.is_one_to_one || !only_one_to_one)
                    && upstream_groups.insert(output.group.as_str())
                {
                    topics.extend(self.exact.topics_of(&output.group));
                }
            }
        }
        upstream_groups
    }

    fn recoveries<'n>(
        &self,
        readers: impl Iterator<Item = &'n str>,
        topics: impl Iterator<Item = &'n str>,
    ) -> Vec<Recovery> {
        let conditions = &self.series.conditions;
        let faults = &conditions.faults;
        if faults.is_empty() || self.exact.first_rise(Quantity::Sent).is_none() {
            return Vec::new();
        }
        let records = &self.exact.records;
        let mut streams = Vec::new();
        for topic in topics {
            let sends = self.exact.sends.get(topic);
            let started = sends.and_then(|sends| sends.started).unwrap_or_default();
            streams.extend(records.topics.get(topic).map(|delays| Stream {
                delays,
                started: started.min(self.calm_end),
                stopped: self.topic_stopped(topic),
                configured: Configured {
                    has_backpressure: conditions.backpressure_topics.contains_key(topic),
                    redo_time: conditions.redo_times.get(topic).copied().unwrap_or_default(),
                    ..Configured::default()
                },
                is_overloaded: false,
                autoscaled: self.autoscaled(None, topic),
            }));
        }
        streams.extend(self.exact.commit_gaps.iter().map(|delays| Stream {
            delays,
            started: SimTime(0),
            stopped: None,
            configured: Configured::default(),
            is_overloaded: false,
            autoscaled: Vec::new(),
        }));
        for name in readers {
            let lag = self.lag(name);
            let (failure_share, exhausted_share) = conditions.failure_shares.get(name).copied().unwrap_or_default();
            // A fault ends start-up, even during the scenario's `warm_up`.
            let started = lag
                .as_ref()
                .map_or(SimTime(0), |lag| lag.started.min(self.calm_end_of(name, lag.joined)));
            for (topic, delays) in records.readers.get(name).into_iter().flat_map(|reader| &reader.delays) {
                streams.push(Stream {
                    delays,
                    started: started.max(self.late_start(name).unwrap_or_default()),
                    stopped: self
                        .topic_stopped(topic)
                        .into_iter()
                        .chain(conditions.stop_of(name))
                        .min(),
                    configured: Configured {
                        has_backpressure: conditions.backpressure_topics.contains_key(topic),
                        waits_for_commits: self.exact.unreported.contains(name),
                        failure_share,
                        exhausted_share,
                        redo_time: conditions.redo_times.get(topic).copied().unwrap_or_default(),
                    },
                    is_overloaded: lag.as_ref().is_some_and(|lag| lag.is_overloaded),
                    autoscaled: self.autoscaled(Some(name), topic),
                });
            }
        }
        let harmless = |fault: &FaultBand| Recovery::new(&fault.name, rounded(fault.from), 0.0, true);
        let mut recoveries = Vec::from_iter(faults.iter().map(harmless));
        for stream in &streams {
            self.add_stream(stream, &mut recoveries);
        }
        recoveries
    }

    /// The member count of each autoscaled group that a topic's records wait for, including `reader` if it is
    /// autoscaled.
    fn autoscaled(&self, reader: Option<&str>, topic: &str) -> Vec<Members<'_>> {
        let groups = self.series.conditions.autoscaled_groups.iter();
        groups
            .filter(|(group, topics)| reader == Some(group.as_str()) || topics.contains(topic))
            .filter_map(|(group, _)| self.exact.get(Quantity::Members, group).map(Members))
            .collect()
    }

    /// Extends each recovery to cover that of one stream.
    fn add_stream(&self, stream: &Stream<'_>, recoveries: &mut [Recovery]) {
        let load = stream.started..stream.stopped.unwrap_or(self.load_end);
        let lateness = Lateness::new(stream.delays, load, self.exact.end, stream.configured);
        let faults = &self.series.conditions.faults;
        let windows = Vec::from_iter(faults.iter().map(|fault| {
            let active = self.period_of(fault);
            let until = (active.end + AFTERMATH).max(lateness.probed(active.end));
            FaultWindow { active, until }
        }));
        let periods = Vec::from_iter(windows.iter().map(|window| window.active.start..window.until));
        // The baseline before the latest outage, and when that outage ended.
        let mut outage: Option<(Baseline, SimTime)> = None;
        for (index, (fault, recovery)) in faults.iter().zip(recoveries).enumerate() {
            let began = from_seconds(fault.from);
            let mut baseline = lateness.baseline(began);
            lateness.allow_for_chance(&mut baseline, &periods[index], &periods);
            if let Some((earlier, _)) = outage.as_ref().filter(|(_, ended)| *ended + PERIOD > began) {
                baseline.tighten(earlier);
            }
            let caused_episodes = |baseline: &Baseline| {
                let mut episodes = lateness.episodes(began, baseline);
                stream.retain_caused(&mut episodes, baseline.limit, &windows[index], &windows[index + 1..]);
                episodes
            };
            // If a backlog from before the fault explains all the late records, the recovery time is in doubt.
            if outage.as_ref().is_none_or(|(_, ended)| *ended <= began)
                && let Some(backlog) = lateness.baseline_with_backlog(began, &baseline)
                && caused_episodes(&backlog).is_empty()
            {
                recovery.unfinished = recovery.unfinished.max(Some(Unfinished::AlreadyLate));
                recovery.is_recovered = false;
                continue;
            }
            let mut episodes = caused_episodes(&baseline);
            let may_be_caused = |episode: &Range<SimTime>| {
                !episodes.contains(episode)
                    && stream.is_unexplained(episode, baseline.limit, began, &windows)
                    && !lateness.has_surged(began, episode.start)
            };
            if lateness.episodes(began, &baseline).iter().any(may_be_caused) {
                recovery.unfinished = recovery.unfinished.max(Some(Unfinished::LateAfterwards));
                recovery.is_recovered = false;
            }
            // Records that become late with a surge or a scale-in may have been late without the fault too.
            while let Some(episode) = episodes.last() {
                let doubt = if episode.start >= began + TOGETHER && lateness.has_surged(began, episode.start) {
                    Unfinished::LoadRose
                } else if stream.began_with_scale_in(episode, baseline.limit, began) {
                    Unfinished::ScaledIn
                } else {
                    break;
                };
                episodes.pop();
                recovery.unfinished = recovery.unfinished.max(Some(doubt));
                recovery.is_recovered = false;
            }
            let Some(last) = episodes.pop() else { continue };
            recovery.seconds = recovery.seconds.max(rounded(last.end.since(began).as_secs_f64()));
            recovery.unfinished = recovery.unfinished.max(self.unfinished(fault, stream, last.end));
            recovery.is_recovered = recovery.unfinished.is_none();
            outage = Some((baseline, last.end));
        }
    }

    /// The period in which a fault was active.
    fn period_of(&self, fault: &FaultBand) -> Range<SimTime> {
        let began = from_seconds(fault.from);
        let mut ended = from_seconds(fault.to).max(began);
        // A reassignment is requested in an instant, and lasts until its replicas are in sync.
        for (_, moving) in self.exact.each(Quantity::Reassigning) {
            for (from, until) in Curve::level(moving, SimTime(0), self.exact.end).stretches(Side::AtLeast(1)) {
                if began <= from && from <= ended + TOGETHER {
                    ended = ended.max(until);
                }
            }
        }
        began..ended
    }

    /// The reason why `recovered` is only a lower bound, if there is one. Any backlog drains once its load has ended.
    fn unfinished(&self, fault: &FaultBand, stream: &Stream<'_>, recovered: SimTime) -> Option<Unfinished> {
        let fault_end = from_seconds(fault.to);
        let outlasts = |end: SimTime| recovered >= end || fault_end >= end && recovered + LULL >= end;
        let has_stopped = stream
            .stopped
            .is_some_and(|stop| from_seconds(fault.from) < stop && outlasts(stop));
        if !outlasts(self.load_end) && !has_stopped {
            None
        } else if stream.is_overloaded {
            Some(Unfinished::Overloaded)
        } else if self.series.healed_at.is_none() {
            Some(Unfinished::CutOff)
        } else if self.series.conditions.has_nemesis_until_end && !has_stopped {
            Some(Unfinished::NemesisLasted)
        } else if fault_end >= self.load_end && outlasts(self.load_end) {
            Some(Unfinished::FaultLasted)
        } else if has_stopped {
            Some(Unfinished::ProducersStopped)
        } else {
            Some(Unfinished::LoadEnded)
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
}

/// Whether an episode of waits longer than `limit` belongs to the fault with the window `current`.
///
/// An episode that begins within a later fault's window belongs to that fault instead. The exception is a later fault
/// that ends before `current`, with an episode that outlasts both: either may then be the cause.
fn belongs_to(episode: &Range<SimTime>, limit: Duration, current: &FaultWindow, later: &[FaultWindow]) -> bool {
    let takes_over = |fault: &FaultWindow| {
        let is_outlasted = fault.active.end < current.active.end && current.active.end <= episode.end;
        current.active.start + TOGETHER <= fault.active.start
            && fault.active.start < episode.start + limit
            && episode.start <= fault.until
            && !is_outlasted
    };
    episode.start <= current.until && (episode.start <= current.active.start || !later.iter().any(takes_over))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_episode_belongs_to_the_latest_fault_that_can_have_caused_it() {
        let period = |seconds: Range<u64>| from_seconds(seconds.start as f64)..from_seconds(seconds.end as f64);
        let window = |seconds: Range<u64>| FaultWindow {
            until: period(seconds.clone()).end + AFTERMATH,
            active: period(seconds),
        };
        for (name, current, next, episode, expected) in [
            ("it begins with the fault", 20..30, 100..101, 20..35, true),
            ("it follows the fault", 20..30, 100..101, 44..50, true),
            ("it begins too late", 20..30, 100..101, 46..50, false),
            ("the next fault begins it", 20..30, 35..40, 35..40, false),
            ("the next fault prolongs it", 20..30, 28..40, 20..40, true),
            ("two faults begin together", 20..30, 24..40, 25..40, true),
            ("a second fault during a long one", 20..200, 50..55, 50..56, false),
            (
                "it begins beyond the second one's reach",
                20..200,
                30..31,
                60..100,
                true,
            ),
            ("it lasts until the long one is over", 20..90, 30..31, 33..95, true),
        ] {
            let is_caused = belongs_to(
                &period(episode),
                Duration::from_secs(1),
                &window(current),
                &[window(next)],
            );
            assert_eq!(is_caused, expected, "{name}");
        }
    }
}
