//! The run record: the stored results of a trial, as versioned JSON.
//!
//! # Compatibility
//! A new optional field has `#[serde(default)]` and does not change [`SCHEMA_VERSION`]: old records still load, and
//! old readers skip unknown fields. Removing a field, or changing its meaning, unit or type, raises the version, so
//! that older readers reject the record. The golden file under `snapshots/` makes each such change visible in
//! review.

mod backlog;
mod close_up;
mod delay;
mod file;
mod json;
mod miss;
mod operations;
mod owners;
mod share;

pub use close_up::CloseUp;
pub use delay::DelaySeries;
pub use file::{LoadError, SaveError, load, save};
pub use json::to_json;
pub use miss::Miss;
pub use operations::{Indicator, IndicatorSeries, LagRange, MoveSeries, NetworkSeries, Operations, ThrottleSeries};
pub use share::ShareSeries;

use serde::{Deserialize, Serialize};

use crate::details::Details;
use crate::latency::{Distribution, Span};
use crate::numbers::is_zero;
use crate::verdict::Word;

/// The plots that a record may have, other than those of missed measures.
pub const PLOTS: &[&str] = &[
    "throughput",
    "lag",
    "delay",
    "latency",
    "latency-distribution",
    "storage",
    "last-stable-offset",
    "group-lag",
    "assignment",
    "processing",
    "network-in",
    "network-out",
    "reassignment",
    "throttle-time",
    "cross-zone",
    "in-flight",
    "redeliveries",
    "dead-letters",
    "requests",
    "request-latency",
];

/// The version of the record schema. Readers reject records with a higher version.
pub const SCHEMA_VERSION: u32 = 1;

/// The stored results of one trial.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct RunRecord {
    /// [`SCHEMA_VERSION`] of the writer.
    pub schema_version: u32,
    /// The version of Trial that ran the trial.
    pub build: String,
    pub scenario: String,
    /// The lesson that the scenario demonstrates.
    pub teaches: String,
    pub seed: u64,
    pub verdict: Word,
    /// Identifies the failure, if any: the check and category of the violation, or the measure that was missed.
    pub signature: Option<String>,
    /// The signature for display, if its check has a descriptive name in addition to the id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// One sentence about what happened; may be empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub evidence: String,
    /// The rolling hash of every delivered event, 16 hex digits.
    pub digest: String,
    /// The simulated duration.
    pub sim_seconds: f64,
    /// The number of delivered events.
    pub events: u64,
    pub totals: Totals,
    pub findings: Vec<FindingLine>,
    /// The values of the scenario's measures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub measures: Vec<Measured>,
    /// Sentences about what was not tested, and so is not covered by a passing verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<String>,
    /// Notes on the scenario, why requests failed, and how records were compressed.
    #[serde(flatten)]
    pub details: Details,
    /// The faults, with the periods in which they were active.
    pub faults: Vec<FaultBand>,
    /// The width of a bucket of the series below, in seconds.
    pub bucket_seconds: f64,
    /// The time, in seconds, at which all faults had ended and the cluster had to recover.
    #[serde(default)]
    pub healed_at: Option<f64>,
    pub throughput: Throughput,
    /// Lag of each consumer's partitions.
    pub lag: Vec<LagSeries>,
    /// The series of each consumer group. Empty if there was none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<GroupSeries>,
    /// The disk usage of each broker.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub storage: Vec<DiskSeries>,
    /// The capacity of each disk in bytes, if limited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_size: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub latencies: Vec<LatencySeries>,
    /// The hardware utilization of each node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub usage: Vec<NodeUsage>,
    /// The last stable offset of each partition that had transactions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stable: Vec<StableSeries>,
    /// The load of brokers, reassignments, throttling and share groups.
    #[serde(flatten)]
    pub operations: Operations,
}

/// Record counts over the whole trial.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Totals {
    /// Records handed to producers.
    pub sent: u64,
    /// Records whose send succeeded.
    pub acked: u64,
    /// Records whose send definitely failed.
    pub failed: u64,
    /// Records whose send ended with an unknown outcome.
    pub unknown: u64,
    /// Records below the high watermark at the end.
    pub committed: u64,
    /// Records delivered to consumer programs.
    pub consumed: u64,
}

/// One finding, or many of one kind.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindingLine {
    /// The check's id.
    pub check: String,
    /// The check's descriptive name, if it differs from the id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// `violation`, `allowed` or `unknown`.
    pub ruling: String,
    /// The contract clause or other reason for the ruling.
    pub because: Option<String>,
    /// The number of findings with this check and ruling.
    pub count: u64,
    /// The unit of `count`, such as `records`. Absent in older records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// A sentence that describes the first finding.
    pub evidence: String,
    /// The number of the event at which the first finding occurred.
    pub step: u64,
    /// The simulated time of the first finding, in nanoseconds.
    pub time_ns: u64,
    /// The events that show the first finding.
    pub witness: Vec<String>,
}

/// The value of a measure of the scenario.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Measured {
    /// The measured quantity, such as `lag(billing)` or `mean of sent(app)`.
    pub what: String,
    /// The unit, such as `records`, `records/s` or `ms`.
    pub unit: String,
    /// The bounds as text, such as `below 100`.
    pub bounds: String,
    /// The time window as text, such as `from 50s until 1m`. Empty for the whole trial.
    pub window: String,
    /// The measured value. If the bounds apply to every value of a series, this is the worst one: closest to the
    /// bounds, or furthest outside them. `None` if what is measured, such as a group, never appeared in the trial.
    pub value: Option<f64>,
    /// When `value` occurred, in seconds. `None` for a value that covers the whole period.
    pub at: Option<f64>,
    /// Whether the value is within the bounds. `None` if one of the scenario's limits ended the trial too early, or if
    /// the measure cannot be derived from real clients' requests and responses.
    #[serde(rename = "met")]
    pub is_met: Option<bool>,
    /// The result as a sentence.
    pub evidence: String,
}

/// A fault and the period in which it was active.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct FaultBand {
    /// A description such as `kill broker 2`.
    pub name: String,
    /// The start time, in seconds.
    pub from: f64,
    /// The end time, in seconds.
    pub to: f64,
}

/// Records per second, with one value per bucket. All three series have the same length.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Throughput {
    /// Records handed to producers.
    pub produced: Vec<f64>,
    /// Records that the high watermark passed.
    pub committed: Vec<f64>,
    /// Records delivered to consumer programs.
    pub consumed: Vec<f64>,
}

/// How far a consumer is behind in one partition.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct LagSeries {
    /// The consumers' name in the scenario, or the group's id.
    pub consumer: String,
    /// `topic/partition`.
    pub partition: String,
    /// In [`RunRecord::lag`], the committed records not yet delivered to the program at the end of each bucket. In
    /// [`Operations::partition_lag_peaks`], the highest lag in each bucket.
    pub records: Vec<u64>,
}

/// How far `read_committed` consumers could read in one partition, at the end of each bucket.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct StableSeries {
    /// `topic/partition`.
    pub partition: String,
    pub high_watermark: Vec<u64>,
    pub last_stable_offset: Vec<u64>,
}

impl StableSeries {
    /// The distance between the high watermark and the last stable offset in each bucket.
    pub fn gaps(&self) -> impl Iterator<Item = u64> {
        let pairs = self.high_watermark.iter().zip(&self.last_stable_offset);
        pairs.map(|(high_watermark, stable)| high_watermark.saturating_sub(*stable))
    }
}

/// A node's hardware usage, from the first send until the load and faults ended. Each utilization is a fraction of that
/// period, from 0 to 1.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct NodeUsage {
    /// The node's name, such as `broker 1` or `client checkout/1`.
    pub node: String,
    /// The number of requests and responses that the node received.
    pub messages: u64,
    /// Bytes sent over the network card.
    pub sent_bytes: u64,
    /// Bytes received over the network card.
    pub received_bytes: u64,
    /// The fraction of time that the CPU spent on messages.
    pub cpu: f64,
    /// The fraction of time that the process waited for the page cache to accept its writes.
    pub writes: f64,
    /// The mean fraction of time that the network threads spent reading requests.
    #[serde(default)]
    pub network_threads: f64,
    /// The mean fraction of time that the I/O threads spent handling requests.
    #[serde(default)]
    pub io_threads: f64,
    /// The mean fraction of time that the disks spent reading and syncing.
    pub disk: f64,
    /// The fraction of time that the network card was sending.
    pub network_out: f64,
    /// The fraction of time that the network card was receiving.
    pub network_in: f64,
}

/// A broker's disk usage over time.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct DiskSeries {
    /// The node's name, such as `broker 1`.
    pub node: String,
    /// Bytes of all files, at the end of each bucket.
    pub bytes: Vec<u64>,
    /// Segments of all logs, at the end of each bucket.
    #[serde(default)]
    pub segments: Vec<u64>,
    /// The times at which retention deleted records from the disk, in simulated seconds.
    #[serde(default)]
    pub deletions: Vec<f64>,
}

/// A latency over time. Each value covers the records that completed in one bucket, in milliseconds, and is `None` if
/// there were none.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct LatencySeries {
    pub span: Span,
    pub p50: Vec<Option<f64>>,
    pub p99: Vec<Option<f64>>,
    pub max: Vec<Option<f64>>,
    /// The distributions over the whole run, by program and topic.
    pub parts: Vec<LatencyPart>,
}

impl LatencySeries {
    /// The distribution of all parts together.
    pub fn overall(&self) -> Distribution {
        let mut overall = Distribution::default();
        self.parts.iter().for_each(|part| overall.add(&part.distribution));
        overall
    }
}

/// The latency distribution of one program and topic.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct LatencyPart {
    /// The scenario's name for the programs that sent or received the records.
    pub program: String,
    pub topic: String,
    pub distribution: Distribution,
}

/// The totals and time series of one consumer group.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct GroupSeries {
    pub group: String,
    /// Counts over the whole run.
    pub totals: GroupTotals,
    /// Records processed per second, in each bucket. Like `retried` and `dead_lettered`, it has the same length as the
    /// series of [`Throughput`].
    pub processed: Vec<f64>,
    /// Records sent to a retry topic per second.
    pub retried: Vec<f64>,
    /// Records given up per second: sent to a dead-letter topic, or skipped.
    pub dead_lettered: Vec<f64>,
    /// Committed records that the group's committed position has not passed, or that a share group has not finished, at
    /// the end of each bucket.
    pub lag: Vec<PartitionLag>,
    /// The periods in which each program owned each partition, ordered by start time.
    pub owners: Vec<OwnerBand>,
    /// The times at which the group got a new generation or epoch, in seconds.
    pub rebalances: Vec<f64>,
    /// If `owners` had too many bands, the resolution in seconds to which they were merged. 0 if they are exact.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub owners_from: f64,
    /// How many members had no partition at the end.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub idle: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupTotals {
    /// Records processed.
    pub processed: u64,
    /// Records handed to a retry topic.
    pub retried: u64,
    /// Records handed to a dead-letter topic.
    pub dead_lettered: u64,
    /// Records skipped over.
    pub skipped: u64,
    /// The number of generations or epochs.
    pub rebalances: u64,
}

impl core::ops::AddAssign for GroupTotals {
    fn add_assign(&mut self, other: GroupTotals) {
        self.processed += other.processed;
        self.retried += other.retried;
        self.dead_lettered += other.dead_lettered;
        self.skipped += other.skipped;
        self.rebalances += other.rebalances;
    }
}

/// How far a group's committed position is behind in one partition.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct PartitionLag {
    /// `topic/partition`.
    pub partition: String,
    /// The lag in records at the end of each bucket.
    pub records: Vec<u64>,
}

/// A period in which a program owned a partition.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct OwnerBand {
    /// `topic/partition`.
    pub partition: String,
    /// The program's name: `billing/2`.
    pub owner: String,
    /// The start time, in seconds.
    pub from: f64,
    /// The end time, in seconds.
    pub to: f64,
}

/// An inconsistency in a run record.
#[derive(Clone, PartialEq, Debug, thiserror::Error)]
pub enum Invalid {
    /// Series that share an axis differ in length.
    #[error("series `{series}` has {found} buckets, but `throughput.produced` has {expected}")]
    Length {
        /// The name of the series.
        series: String,
        /// The length of the series.
        found: usize,
        /// The length of `throughput.produced`.
        expected: usize,
    },
    /// The bucket width is not a positive, finite number.
    #[error("`bucket_seconds` is {0}, and must be a positive number")]
    Bucket(f64),
    /// A time or a rate is negative, infinite or NaN.
    #[error("`{field}` is {value}, and must be a finite number that is not negative")]
    Number {
        /// The path of the field in the record.
        field: String,
        value: f64,
    },
    /// A fault or an ownership ended before it began.
    #[error("`{name}` ends at {to} s, before it begins at {from} s")]
    Band {
        /// The fault's name, or the owner and the partition.
        name: String,
        /// The start time, in seconds.
        from: f64,
        /// The end time, in seconds.
        to: f64,
    },
}

impl RunRecord {
    /// The widest known gap between a partition's high watermark and its last stable offset, in each bucket.
    pub fn stable_gaps(&self, series: &StableSeries) -> Vec<u64> {
        let peaks = self.operations.stable_gap_peaks.get(&series.partition);
        peaks.cloned().unwrap_or_else(|| series.gaps().collect())
    }

    /// The useful throughput in each bucket. Older records lack it, and fall back to the committed throughput.
    pub fn useful_throughput(&self) -> &[f64] {
        let useful = &self.operations.useful_throughput;
        if useful.is_empty() {
            &self.throughput.committed
        } else {
            useful
        }
    }

    /// The faults to draw.
    pub fn all_faults(&self) -> impl Iterator<Item = &FaultBand> {
        self.faults.iter().chain(&self.operations.other_faults)
    }

    /// The measures that missed their bounds, each with the data for its plot. Those without such data are left out.
    pub fn misses(&self) -> impl Iterator<Item = (&Measured, &Miss)> {
        let misses = self.operations.misses.iter();
        misses.filter_map(|miss| Some((self.measures.get(miss.measure)?, miss)))
    }

    /// The id of the check whose finding decided the verdict. The format stores it as the first part of the signature.
    pub fn deciding_check(&self) -> Option<&str> {
        let id = self.signature.as_deref()?.split(':').next()?;
        self.findings.iter().any(|finding| finding.check == id).then_some(id)
    }

    /// Checks what the types cannot express: that series have equal lengths, and that times and rates are valid
    /// numbers.
    pub fn validate(&self) -> Result<(), Invalid> {
        if !(self.bucket_seconds.is_finite() && self.bucket_seconds > 0.0) {
            return Err(Invalid::Bucket(self.bucket_seconds));
        }
        check_number("sim_seconds", self.sim_seconds)?;
        if let Some(healed_at) = self.healed_at {
            check_number("healed_at", healed_at)?;
        }
        self.validate_series()?;
        for FaultBand { name, from, to } in self.all_faults() {
            check_number(&format!("faults.{name}.from"), *from)?;
            check_number(&format!("faults.{name}.to"), *to)?;
            if from > to {
                let name = name.clone();
                return Err(Invalid::Band {
                    name,
                    from: *from,
                    to: *to,
                });
            }
        }
        Ok(())
    }

    fn validate_series(&self) -> Result<(), Invalid> {
        let expected = self.throughput.produced.len();
        let same = |series: String, found: usize| match found == expected {
            true => Ok(()),
            false => Err(Invalid::Length {
                series,
                found,
                expected,
            }),
        };
        let Throughput {
            produced,
            committed,
            consumed,
        } = &self.throughput;
        for (name, rates) in [("produced", produced), ("committed", committed), ("consumed", consumed)] {
            same(format!("throughput.{name}"), rates.len())?;
            for rate in rates {
                check_number(&format!("throughput.{name}"), *rate)?;
            }
        }
        same("useful_throughput".to_owned(), self.useful_throughput().len())?;
        for rate in self.useful_throughput() {
            check_number("useful_throughput", *rate)?;
        }
        for rate in &self.operations.offered {
            same("offered".to_owned(), self.operations.offered.len())?;
            check_number("offered", *rate)?;
        }
        for (partition, gaps) in &self.operations.stable_gap_peaks {
            same(format!("stable_gap_peaks of {partition}"), gaps.len())?;
        }
        let (useful, processed) = (&self.operations.useful_range, &self.operations.processed_range);
        for (name, range) in [("useful_range", useful), ("processed_range", processed)] {
            for (lowest, highest) in range {
                same(name.to_owned(), range.len())?;
                check_number(name, *lowest)?;
                check_number(name, *highest)?;
            }
        }
        for lag in &self.lag {
            same(
                format!("lag of {} in {}", lag.consumer, lag.partition),
                lag.records.len(),
            )?;
        }
        for stable in &self.stable {
            let name = &stable.partition;
            same(format!("high watermark of {name}"), stable.high_watermark.len())?;
            same(format!("last stable offset of {name}"), stable.last_stable_offset.len())?;
        }
        for disk in &self.storage {
            same(format!("storage of {}", disk.node), disk.bytes.len())?;
        }
        for (name, values) in self.operations.all() {
            same(name, values.len())?;
        }
        for series in &self.operations.delays {
            if !(series.bucket_seconds.is_finite() && series.bucket_seconds > 0.0) {
                return Err(Invalid::Bucket(series.bucket_seconds));
            }
        }
        for close_up in &self.operations.close_ups {
            if !(close_up.bucket_seconds.is_finite() && close_up.bucket_seconds > 0.0) {
                return Err(Invalid::Bucket(close_up.bucket_seconds));
            }
            let mut numbers = close_up
                .produced
                .iter()
                .chain(&close_up.useful_throughput)
                .chain([&close_up.from]);
            numbers.try_for_each(|number| check_number("close_ups", *number))?;
        }
        for latency in &self.latencies {
            let values = [("p50", &latency.p50), ("p99", &latency.p99), ("max", &latency.max)];
            for (what, values) in values {
                let name = format!("latencies.{}.{what}", latency.span.name());
                same(name.clone(), values.len())?;
                values
                    .iter()
                    .flatten()
                    .try_for_each(|value| check_number(&name, *value))?;
            }
        }
        for usage in &self.usage {
            let NodeUsage {
                cpu,
                writes,
                network_threads,
                io_threads,
                disk,
                network_out,
                network_in,
                ..
            } = usage;
            let shares = [cpu, writes, network_threads, io_threads, disk, network_out, network_in];
            let name = format!("usage of {}", usage.node);
            shares.into_iter().try_for_each(|share| check_number(&name, *share))?;
        }
        for group in &self.groups {
            let name = &group.group;
            let GroupSeries {
                processed,
                retried,
                dead_lettered,
                ..
            } = group;
            let rates = [
                ("processed", processed),
                ("retried", retried),
                ("dead_lettered", dead_lettered),
            ];
            for (what, rates) in rates {
                same(format!("groups.{name}.{what}"), rates.len())?;
                rates
                    .iter()
                    .try_for_each(|rate| check_number(&format!("groups.{name}.{what}"), *rate))?;
            }
            for lag in &group.lag {
                same(format!("lag of group {name} in {}", lag.partition), lag.records.len())?;
            }
            for time in &group.rebalances {
                check_number(&format!("groups.{name}.rebalances"), *time)?;
            }
            for band in &group.owners {
                let OwnerBand {
                    partition, from, to, ..
                } = band;
                check_number(&format!("groups.{name}.owners of {partition}"), *from)?;
                check_number(&format!("groups.{name}.owners of {partition}"), *to)?;
                if from > to {
                    let name = format!("{} owns {partition}", band.owner);
                    return Err(Invalid::Band {
                        name,
                        from: *from,
                        to: *to,
                    });
                }
            }
        }
        Ok(())
    }
}

/// Checks that a number is finite and not negative. JSON has no infinity or NaN, so a record with one could be saved
/// but never loaded.
fn check_number(field: &str, value: f64) -> Result<(), Invalid> {
    if value.is_finite() && value >= 0.0 {
        return Ok(());
    }
    let field = field.to_owned();
    Err(Invalid::Number { field, value })
}

#[cfg(test)]
pub(crate) mod tests;
