//! Derives throughput, peak lag and recovery times from a trial's series. `docs/figures.md` defines them.

use core::cmp::Reverse;
use core::ops::Range;

use broker_core::sorted::{SortedMap, SortedSet};
use reports::figures::{Figures, Recovery};
use reports::latency::Span;
use reports::record::FaultBand;

use super::Series;
use super::measured::rounded;
use super::recovery::{Backlog, with_margin};
use crate::scenario::measures::Quantity;

/// Members that get partitions within this many seconds of the first belong to a group's start-up.
const JOINING: f64 = 15.0;
/// The seconds needed to measure a group's normal lag: two intervals of automatic commits.
const CALM: f64 = 10.0;
/// Faults that begin within this many seconds share their effects, which take a while to show.
const TOGETHER: f64 = 5.0;
/// A rise that begins more than this many seconds after a fault has ended has another cause.
const AFTERMATH: f64 = 15.0;

/// What a trial was put through. Times are in seconds.
#[derive(Clone, PartialEq, Debug, Default)]
#[non_exhaustive]
pub struct Conditions {
    /// The scenario's `warm_up`.
    pub warm_up: f64,
    /// The faults that took effect, in the order in which they began.
    pub faults: Vec<FaultBand>,
    /// The group and the `start` of each `[[workers]]` entry.
    pub worker_starts: Vec<(String, f64)>,
    /// Whether sends are seen only once they reach the wire.
    pub is_from_wire: bool,
}

/// The lag of a group, or of plain consumers.
struct Lag<'a> {
    name: &'a str,
    records: Vec<u64>,
    stride: u64,
    /// The first bucket after start-up.
    started: usize,
}

impl Series {
    /// The figures of the trial with this seed.
    #[must_use]
    pub fn figures(&self, seed: u64) -> Figures {
        let lags: Vec<Lag<'_>> = self
            .readers()
            .into_iter()
            .filter_map(|name| self.total_lag(name))
            .collect();
        let samples = lags.iter().flat_map(|lag| {
            let steady = lag.records.iter().enumerate().skip(lag.started);
            steady.map(|(bucket, records)| (*records, bucket, lag.name))
        });
        let mut figures = Figures::default();
        if let Some((records, bucket, name)) = samples.min_by_key(|(records, ..)| Reverse(*records)) {
            figures.peak_lag = Some(records);
            figures.peak_lag_at = Some(self.start_of(bucket + 1));
            figures.peak_lag_group = Some(name.to_owned());
        }
        figures.seed = seed;
        figures.from = self.start_of(lags.iter().map(|lag| lag.started).fold(self.loaded().start, usize::max));
        figures.throughput = self.mean_throughput().map(rounded);
        figures.recoveries = self.recoveries(lags);
        for group in &self.groups {
            figures.rebalances += group.totals.rebalances.saturating_sub(group.forming_epochs() as u64);
        }
        figures
    }

    /// The recoveries of producers and of this group; none if it never appeared.
    pub(super) fn recoveries_of(&self, name: &str) -> Option<Vec<Recovery>> {
        Some(self.recoveries(vec![self.total_lag(name)?]))
    }

    fn mean_throughput(&self) -> Option<f64> {
        let committed = &self.throughput.committed;
        let rates = committed.get(self.loaded()).filter(|rates| !rates.is_empty())?;
        first_active(committed).map(|_| rates.iter().sum::<f64>() / rates.len() as f64)
    }

    /// The buckets from the first send after the warm-up until load and faults ended.
    fn loaded(&self) -> Range<usize> {
        let sent = &self.throughput.produced;
        let start = first_active(sent)
            .unwrap_or(0)
            .max(self.bucket_of(self.conditions.warm_up));
        let end = self
            .healed_at
            .map_or(sent.len(), |at| (at / self.bucket_seconds).ceil() as usize);
        start..end.min(sent.len())
    }

    /// Groups, and the consumers that are in none.
    fn readers(&self) -> SortedSet<&str> {
        let owners = self.groups.iter().flat_map(|group| &group.owners);
        let members: SortedSet<&str> = owners.filter_map(|band| band.owner.split('/').next()).collect();
        let consumers = self.lag.iter().map(|lag| lag.consumer.as_str());
        let groups = self.groups.iter().map(|group| group.group.as_str());
        consumers.filter(|name| !members.contains(name)).chain(groups).collect()
    }

    fn total_lag<'a>(&self, name: &'a str) -> Option<Lag<'a>> {
        let records: Vec<u64> = self.lag_of(name)?.into_iter().map(|lag| lag as u64).collect();
        let stride = self.strides.get(name).copied().unwrap_or(0).max(1);
        let first_change = self.first_fault().min(self.scaled_out(name).unwrap_or(usize::MAX));
        let joined = self.joined(name).unwrap_or(0).min(first_change);
        // Lag that keeps growing after the group has formed comes from the load, and must not pass as start-up.
        let initial = records.iter().take(joined + 1).copied().max().unwrap_or(0);
        let ceiling = with_margin(2 * initial + stride);
        let calm = records.iter().take(first_change).skip(joined);
        let draining = calm.take_while(|lag| **lag <= ceiling).enumerate();
        // However small it is, the backlog of the start lasts until the group's first commit.
        let first_fall = draining
            .clone()
            .zip(draining.clone().skip(1))
            .find(|((_, before), (_, after))| after < before);
        let mut trough = ceiling;
        let lowest = draining
            .skip(first_fall.map_or(0, |(_, (index, _))| index))
            // A second rise comes from the load, even if lag later falls lower than before.
            .take_while(|(_, lag)| {
                trough = trough.min(**lag);
                **lag <= with_margin(trough + stride)
            })
            .min_by_key(|(_, lag)| stride.max(**lag))
            .map_or(0, |(index, _)| index);
        let remainder = records.windows(2).take(first_change).skip(joined + lowest);
        let falling = remainder.take_while(|pair| pair[1] < pair[0]).count();
        let started = (joined + lowest + falling).max(self.bucket_of(self.conditions.warm_up));
        Some(Lag {
            name,
            records,
            stride,
            started,
        })
    }

    /// The bucket in which more workers were first started for a group that had formed.
    fn scaled_out(&self, name: &str) -> Option<usize> {
        let formed = self
            .groups
            .iter()
            .find(|group| group.group == name)?
            .owners
            .first()?
            .from;
        let starts = self.conditions.worker_starts.iter();
        let later = starts.filter(|(group, start)| group == name && *start > formed);
        later.map(|(_, start)| self.bucket_of(*start)).min()
    }

    /// The bucket in which the first members of a group all had partitions, or consumers got their first record.
    fn joined(&self, name: &str) -> Option<usize> {
        let Some(group) = self.groups.iter().find(|group| group.group == name) else {
            return first_active(&self.counts_of(Quantity::Consumed, Some(name)));
        };
        let Some(first) = group.owners.first() else {
            return first_active(&group.processed);
        };
        let deadline = (first.from + JOINING).min(self.start_of(self.first_fault()));
        let mut joins: SortedMap<&str, f64> = SortedMap::new();
        for band in group.owners.iter().take_while(|band| band.from < deadline) {
            joins.entry(&band.owner).or_insert(band.from);
        }
        Some(self.bucket_of(joins.values().copied().fold(first.from, f64::max)))
    }

    fn recoveries(&self, lags: Vec<Lag<'_>>) -> Vec<Recovery> {
        let faults = &self.conditions.faults;
        if faults.is_empty() || first_active(&self.throughput.produced).is_none() {
            return Vec::new();
        }
        let backlogs = lags.into_iter().map(|lag| self.consumer_backlog(lag));
        let backlogs: Vec<Backlog> = backlogs.chain(self.producer_backlogs()).collect();
        let end = self.loaded().end;
        let recovery = |fault: &FaultBand| {
            let later = faults
                .iter()
                .map(|next| next.from)
                .filter(|from| *from >= fault.from + TOGETHER);
            let until = later.fold(fault.to.max(fault.from) + AFTERMATH, f64::min);
            let first = self.bucket_of(fault.from);
            let window = first..self.bucket_of(until).max(first + 1).min(end);
            let drained = backlogs
                .iter()
                .filter_map(|backlog| backlog.drained(window.clone()))
                .max();
            // Any backlog drains once the load has ended, which is no recovery.
            let is_recovered = drained.is_none_or(|bucket| bucket < end);
            let seconds = drained.map_or(0.0, |bucket| self.start_of(end.min(bucket + 1)) - fault.from);
            Recovery::new(&fault.name, rounded(fault.from), rounded(seconds), is_recovered)
        };
        faults.iter().map(recovery).collect()
    }

    fn consumer_backlog(&self, lag: Lag<'_>) -> Backlog {
        let before = lag.started..self.first_fault();
        let enough = self.bucket_of(CALM);
        let end = self.loaded().end;
        let after = end.saturating_sub(enough)..end;
        let highest = |period: &Range<usize>| lag.records.get(period.clone()).and_then(|levels| levels.iter().max());
        // Just after start-up, lag may still be high enough to hide an outage.
        let is_inflated = before.len() < enough && highest(&after) < highest(&before);
        Backlog::new(lag.records, if is_inflated { after } else { before }, lag.stride)
    }

    /// Lag stays low while nothing can be written. These show such an outage: sends that wait, sends that fail, and
    /// the buckets since the last commit, for producers that send one record at a time or whose buffer is not seen.
    fn producer_backlogs(&self) -> [Backlog; 4] {
        let committed = &self.throughput.committed;
        let first = first_active(committed).unwrap_or(committed.len());
        let last = committed.iter().rposition(|rate| *rate > 0.0).unwrap_or(0);
        let silence = committed
            .iter()
            .zip(&self.pending)
            .enumerate()
            .scan(0, |buckets, (bucket, (rate, pending))| {
                let may_wait = *pending > 0 || self.conditions.is_from_wire && (first..last).contains(&bucket);
                *buckets = if may_wait && *rate == 0.0 { *buckets + 1 } else { 0 };
                Some(*buckets)
            });
        let failed = self
            .counts_of(Quantity::Failed, None)
            .into_iter()
            .zip(self.counts_of(Quantity::Unknown, None));
        let in_flight = (self.mean_throughput().unwrap_or(0.0) / 4.0) as u64;
        let calm = first + 1..self.first_fault();
        [
            Backlog::new(self.pending.clone(), calm.clone(), in_flight.max(1)),
            Backlog::new(
                failed.map(|(failed, unknown)| (failed + unknown) as u64).collect(),
                calm.clone(),
                0,
            ),
            Backlog::new(silence.collect(), calm.clone(), 1),
            Backlog::new(self.buffered(), calm, 1),
        ]
    }

    /// For how many buckets the oldest send had waited. The wire shows that only in the timestamps of later requests,
    /// and nothing else there shows the outage of one partition among many.
    fn buffered(&self) -> Vec<u64> {
        let mut ages = vec![0; self.pending.len()];
        let publish = self
            .latencies
            .iter()
            .filter(|series| self.conditions.is_from_wire && series.span == Span::Publish);
        for (acked, millis) in publish.flat_map(|series| series.max.iter().enumerate()) {
            let sent = acked.saturating_sub(self.bucket_of(millis.unwrap_or(0.0) / 1e3));
            for (age, oldest) in (1..).zip(&mut ages[sent..acked]) {
                *oldest = u64::max(*oldest, age);
            }
        }
        ages
    }

    /// Why the wire may hide that producers were waiting after these faults, if it may.
    pub(super) fn hidden_outage(&self, recoveries: &[Recovery]) -> Option<&'static str> {
        let last_fault = recoveries.last().filter(|_| self.conditions.is_from_wire)?;
        let mut later = self.throughput.committed.iter().skip(self.bucket_of(last_fault.at) + 1);
        if later.all(|rate| *rate == 0.0) {
            return Some(
                "nothing was committed after the fault, and the wire does not show whether sends were waiting",
            );
        }
        let is_untimed = self.times.is_from_request(Quantity::PublishLatency, None);
        is_untimed.then_some("the records' timestamps do not show how long sends waited in their producer")
    }

    /// The first bucket that a fault may have affected.
    fn first_fault(&self) -> usize {
        let first = self.conditions.faults.first();
        first.map_or_else(|| self.loaded().end, |fault| self.bucket_of(fault.from))
    }

    fn bucket_of(&self, seconds: f64) -> usize {
        (seconds / self.bucket_seconds) as usize
    }

    fn start_of(&self, bucket: usize) -> f64 {
        bucket as f64 * self.bucket_seconds
    }
}

fn first_active(rates: &[f64]) -> Option<usize> {
    rates.iter().position(|rate| *rate > 0.0)
}
