//! The series that operators of a cluster watch: broker load, reassignments, throttling and share groups.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::miss::Miss;
use super::share::ShareSeries;

/// Operational series, each with one value per bucket. Absent in older records.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Operations {
    /// The network traffic of each broker.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub network: Vec<NetworkSeries>,
    /// The progress of reassignments, by topic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<MoveSeries>,
    /// The clients that quotas throttled.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub throttles: Vec<ThrottleSeries>,
    /// Bytes per second between zones; empty if there were none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cross_zone: Vec<u64>,
    /// The state of the records of each share group.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub share_groups: Vec<ShareSeries>,
    /// The measures that were missed. Their points have their own times rather than buckets.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub misses: Vec<Miss>,
    /// The faults that took effect and are not among the record's `faults`, such as stops and reassignments.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub other_faults: Vec<super::FaultBand>,
    /// Health indicators on which operators typically alert.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub indicators: Vec<IndicatorSeries>,
    /// Records per second of [useful work](crate::figures::Figures::useful_throughput).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub useful_throughput: Vec<f64>,
    /// The min and max of `useful_throughput` within each bucket. Empty unless a bucket is longer than a second.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub useful_range: Vec<(f64, f64)>,
    /// Like `useful_range`, for the records that all groups together processed, including repeats.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub processed_range: Vec<(f64, f64)>,
    /// By partition, the furthest that its last stable offset was behind the high watermark at any moment of each bucket.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub stable_gap_peaks: BTreeMap<String, Vec<u64>>,
    /// Records per second that the scenario told its producers to send, on average. Empty if they sent them all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub offered: Vec<f64>,
    /// The extremes of each group's lag, which the values at the ends of buckets can miss.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lag_ranges: Vec<LagRange>,
    /// The highest lag of each partition at any moment of each bucket, for each group and for consumers without one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub partition_lag_peaks: Vec<super::LagSeries>,
    /// The delays of records, by group and topic. These series have their own buckets.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub delays: Vec<super::DelaySeries>,
    /// The periods around the faults of a long trial, in time order. These series have their own buckets.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub close_ups: Vec<super::CloseUp>,
}

/// The min and max lag of a group or of standalone consumers, summed over their partitions.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct LagRange {
    /// The group's id, or the consumers' name.
    pub of: String,
    /// The lowest lag at any moment of each bucket.
    pub lowest: Vec<u64>,
    /// The highest lag at any moment of each bucket.
    pub highest: Vec<u64>,
}

/// A health metric. Its JSON name is that of the corresponding measure, if there is one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Indicator {
    /// The age of the oldest record in a group's lag at the end of each bucket, in milliseconds.
    TimeLag,
    /// A topic's partitions with a replica outside the ISR, at the end of each bucket.
    UnderReplicated,
    /// A topic's partitions without a leader, at the end of each bucket.
    Offline,
    /// The number of a program's batches that got an error response in each bucket.
    ProduceErrors,
    /// The records that a program sent again in each bucket.
    ProduceRetries,
    /// The number of HTTP requests of a `[[requests]]` load that were accepted in each bucket.
    RequestsAccepted,
    /// The HTTP requests of a load that were refused in each bucket.
    RequestsRefused,
    /// The HTTP requests of a load that ended with an unknown outcome in each bucket.
    RequestsUnknown,
    /// The median latency of a load's HTTP requests in microseconds, or 0 if there were none.
    RequestP50,
    /// The 99th percentile latency of a load's HTTP requests in microseconds.
    RequestP99,
    /// The number of workers in an autoscaled group at the end of each bucket, including those that are starting or
    /// stopping.
    Members,
}

/// An [`Indicator`] over time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct IndicatorSeries {
    pub indicator: Indicator,
    /// The group, topic or program.
    pub of: String,
    /// One value per bucket.
    pub values: Vec<u64>,
    /// The highest value at any moment of each bucket. Empty if identical to `values`, and in older records.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub highest: Vec<u64>,
}

impl IndicatorSeries {
    pub fn new(indicator: Indicator, of: String, values: Vec<u64>) -> IndicatorSeries {
        IndicatorSeries {
            indicator,
            of,
            values,
            highest: Vec::new(),
        }
    }

    /// The values to draw: the highest known value in each bucket.
    pub fn peaks(&self) -> &[u64] {
        if self.highest.is_empty() {
            &self.values
        } else {
            &self.highest
        }
    }
}

/// Bytes per second over a network card, including both client and replication traffic.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NetworkSeries {
    /// The node's name, such as `broker 1`.
    pub node: String,
    pub received: Vec<u64>,
    pub sent: Vec<u64>,
}

/// The progress of a topic's reassignments at the end of each bucket.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MoveSeries {
    pub topic: String,
    /// Partitions with a reassignment in progress.
    pub partitions: Vec<u64>,
    /// Committed records that the new replicas have yet to copy.
    pub records: Vec<u64>,
}

/// How long brokers told clients to wait.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ThrottleSeries {
    /// The programs' name in the scenario.
    pub client: String,
    /// The longest throttle time that was in effect in each bucket, in milliseconds.
    pub millis: Vec<u64>,
}

impl Operations {
    /// HTTP requests per second, for each load and each outcome that it had.
    pub fn request_rates(&self, bucket_seconds: f64) -> Vec<(String, Vec<Option<f64>>)> {
        let names = [
            (Indicator::RequestsAccepted, "accepted"),
            (Indicator::RequestsRefused, "refused"),
            (Indicator::RequestsUnknown, "unknown"),
        ];
        self.lines(&names, |count| Some(count as f64 / bucket_seconds))
    }

    /// The percentiles of each load's latency, in milliseconds.
    pub fn request_latencies(&self) -> Vec<(String, Vec<Option<f64>>)> {
        let names = [(Indicator::RequestP50, "p50"), (Indicator::RequestP99, "p99")];
        self.lines(&names, |micros| (micros > 0).then_some(micros as f64 / 1e3))
    }

    fn lines(
        &self,
        names: &[(Indicator, &str)],
        scale: impl Fn(u64) -> Option<f64>,
    ) -> Vec<(String, Vec<Option<f64>>)> {
        let used = self
            .indicators
            .iter()
            .filter(|series| series.values.iter().any(|value| *value > 0));
        let lines = used.filter_map(|series| {
            let (_, name) = names.iter().find(|(indicator, _)| *indicator == series.indicator)?;
            Some((
                format!("{} {name}", series.of),
                series.values.iter().copied().map(&scale).collect(),
            ))
        });
        lines.collect()
    }

    /// Every series, with the name that error messages use for it.
    pub(super) fn all(&self) -> impl Iterator<Item = (String, &[u64])> {
        let network = self.network.iter().flat_map(|it| {
            [("received", &it.received), ("sent", &it.sent)].map(|(what, values)| (what, &it.node, values))
        });
        let moves = self.moves.iter().flat_map(|it| {
            [("moving partitions", &it.partitions), ("records to copy", &it.records)]
                .map(|(what, values)| (what, &it.topic, values))
        });
        let throttles = self
            .throttles
            .iter()
            .map(|it| ("throttle time", &it.client, &it.millis));
        let shares = self.share_groups.iter();
        let shares = shares.flat_map(|share| share.named().map(|(what, values)| (what, &share.group, values)));
        let indicators = self.indicators.iter().map(|it| ("an indicator", &it.of, &it.values));
        let peaks = self.indicators.iter().filter(|series| !series.highest.is_empty());
        let peaks = peaks.map(|series| ("an indicator's peaks", &series.of, &series.highest));
        let ranges = self.lag_ranges.iter().flat_map(|range| {
            [
                ("lowest lag", &range.of, &range.lowest),
                ("highest lag", &range.of, &range.highest),
            ]
        });
        let partitions = self.partition_lag_peaks.iter();
        let partitions = partitions.map(|lag| ("a partition's highest lag", &lag.consumer, &lag.records));
        let all = network.chain(moves).chain(throttles).chain(shares).chain(indicators);
        let all = all.chain(peaks).chain(ranges).chain(partitions);
        let all = all.map(|(what, owner, values)| (format!("{what} of {owner}"), &values[..]));
        all.chain((!self.cross_zone.is_empty()).then(|| ("bytes across zones".to_owned(), &self.cross_zone[..])))
    }
}
