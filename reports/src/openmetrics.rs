//! The series and figures of trials in the `OpenMetrics` text format, which Prometheus imports.
//!
//! Every metric is a gauge. Timestamps are whole simulated seconds, which Prometheus's older text format accepts too.
//!
//! Levels such as lag are sampled at an instant, as an exporter would, so that the values of partitions can be summed.
//! A short outage can fall between two samples of a long trial, so levels that reveal outages also have a `peak_`
//! metric.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};

use crate::record::{Indicator, RunRecord};

/// A metric's name without the `trial_` prefix, and its help text.
type Family = (&'static str, &'static str);

const RATE: Family = ("records_per_second", "Records that reached a stage.");
const GROUP_LAG: Family = (
    "consumergroup_lag",
    "Records between the committed offset and the high watermark.",
);
const CONSUMER_LAG: Family = (
    "consumer_unpolled_records",
    "Committed records that no poll has returned.",
);
const TIME_LAG: Family = (
    "consumergroup_lag_seconds",
    "Age of the oldest record that counts as lag.",
);
const UNDER_REPLICATED: Family = (
    "under_replicated_partitions",
    "Partitions with a replica outside the ISR.",
);
const OFFLINE: Family = ("offline_partitions", "Partitions without a leader.");
const MEMBERS: Family = ("consumergroup_members", "Workers of a group with an autoscaler.");
const PEAK_GROUP_LAG: Family = (
    "peak_consumergroup_lag",
    "Highest lag of a partition since the last sample.",
);
const PEAK_CONSUMER_LAG: Family = (
    "peak_consumer_unpolled_records",
    "Most unpolled records since the last sample.",
);
const PEAK_TIME_LAG: Family = (
    "peak_consumergroup_lag_seconds",
    "Highest age of lag since the last sample.",
);
const PEAK_UNDER_REPLICATED: Family = (
    "peak_under_replicated_partitions",
    "Most under-replicated partitions since the last sample.",
);
const PEAK_OFFLINE: Family = (
    "peak_offline_partitions",
    "Most partitions without a leader since the last sample.",
);
const USEFUL_RATE: Family = (
    "useful_records_per_second",
    "Lowest and highest rate of useful work since the last sample.",
);
const ERRORS: Family = (
    "produce_errors_per_second",
    "Batches that brokers answered with an error.",
);
const RETRIES: Family = ("produce_retries_per_second", "Records that producers sent again.");
const REQUESTS: Family = ("http_requests_per_second", "HTTP requests that ended with an outcome.");
const REQUEST_LATENCY: Family = (
    "http_latency_seconds",
    "Latency of the HTTP requests that ended in an interval.",
);
const LATENCY: Family = (
    "latency_seconds",
    "Latency of the records that were done in an interval.",
);
const STORED: Family = ("stored_bytes", "Size of the files of a broker.");
const THROUGHPUT: Family = (
    "throughput_records_per_second",
    "Mean rate of committed records under load.",
);
const USEFUL_THROUGHPUT: Family = (
    "useful_throughput_records_per_second",
    "The throughput that Trial prints.",
);
const PEAK_LAG: Family = ("peak_lag_records", "Highest lag of any group after start-up.");
const RECOVERY: Family = ("recovery_seconds", "Time from the start of a fault to recovery.");

/// The metrics of any number of trials. `Display` writes the file.
#[derive(Debug, Default)]
pub struct Exposition {
    /// The sample lines of each metric. The format requires a metric's samples to be contiguous.
    samples: BTreeMap<Family, String>,
    trials: BTreeSet<(String, u64)>,
}

impl Exposition {
    /// Adds a valid record. Skips it if its scenario and seed were already added, because two series must not have the
    /// same labels.
    pub fn add(&mut self, record: &RunRecord) {
        if self.trials.insert((record.scenario.clone(), record.seed)) {
            let mut writer = Writer {
                record,
                samples: &mut self.samples,
            };
            writer.all_series();
            writer.extremes();
            writer.figures();
        }
    }

    /// The number of trials added.
    pub fn trials(&self) -> usize {
        self.trials.len()
    }
}

impl fmt::Display for Exposition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ((name, help), samples) in &self.samples {
            write!(f, "# HELP trial_{name} {help}\n# TYPE trial_{name} gauge\n{samples}")?;
        }
        f.write_str("# EOF\n")
    }
}

struct Writer<'a> {
    record: &'a RunRecord,
    samples: &'a mut BTreeMap<Family, String>,
}

impl Writer<'_> {
    fn all_series(&mut self) {
        let record = self.record;
        let rates = &record.throughput;
        for (stage, rates) in [
            ("sent", &rates.produced),
            ("committed", &rates.committed),
            ("consumed", &rates.consumed),
        ] {
            self.series(RATE, &[("stage", stage)], rates, |rates| {
                Some(rates.iter().sum::<f64>() / rates.len() as f64)
            });
        }
        for group in &record.groups {
            for lag in &group.lag {
                self.lag(
                    GROUP_LAG,
                    ("consumergroup", &group.group),
                    &lag.partition,
                    &lag.records,
                    last,
                );
            }
        }
        for lag in &record.lag {
            self.lag(
                CONSUMER_LAG,
                ("program", &lag.consumer),
                &lag.partition,
                &lag.records,
                last,
            );
        }
        let rate =
            |counts: &[u64]| Some(counts.iter().sum::<u64>() as f64 / counts.len() as f64 / record.bucket_seconds);
        let highest = |micros: &[u64]| Some(*micros.iter().max().filter(|max| **max > 0)? as f64 / 1e6);
        for series in &record.operations.indicators {
            let of = |label| [(label, series.of.as_str())];
            let of_load = |label, value| [("load", series.of.as_str()), (label, value)];
            let values = &series.values;
            match series.indicator {
                Indicator::TimeLag => self.series(TIME_LAG, &of("consumergroup"), values, |millis| {
                    Some(last(millis)? / 1e3)
                }),
                Indicator::UnderReplicated => self.series(UNDER_REPLICATED, &of("topic"), values, last),
                Indicator::Offline => self.series(OFFLINE, &of("topic"), values, last),
                Indicator::Members => self.series(MEMBERS, &of("consumergroup"), values, last),
                Indicator::ProduceErrors => self.series(ERRORS, &of("program"), values, rate),
                Indicator::ProduceRetries => self.series(RETRIES, &of("program"), values, rate),
                Indicator::RequestsAccepted => self.series(REQUESTS, &of_load("outcome", "accepted"), values, rate),
                Indicator::RequestsRefused => self.series(REQUESTS, &of_load("outcome", "refused"), values, rate),
                Indicator::RequestsUnknown => self.series(REQUESTS, &of_load("outcome", "unknown"), values, rate),
                Indicator::RequestP50 => self.series(REQUEST_LATENCY, &of_load("statistic", "p50"), values, highest),
                Indicator::RequestP99 => self.series(REQUEST_LATENCY, &of_load("statistic", "p99"), values, highest),
            }
        }
        for latency in &record.latencies {
            for (statistic, values) in [("p50", &latency.p50), ("p99", &latency.p99), ("max", &latency.max)] {
                let labels = [("span", latency.span.name()), ("statistic", statistic)];
                self.series(LATENCY, &labels, values, |millis| {
                    Some(millis.iter().flatten().copied().reduce(f64::max)? / 1e3)
                });
            }
        }
        for disk in &record.storage {
            self.series(STORED, &[("node", &disk.node)], &disk.bytes, last);
        }
    }

    fn extremes(&mut self) {
        let record = self.record;
        for lag in record.lag_peaks_by_partition() {
            let (family, label) = match record.is_in_group(&lag.consumer) {
                true => (PEAK_GROUP_LAG, "consumergroup"),
                false => (PEAK_CONSUMER_LAG, "program"),
            };
            self.lag(family, (label, &lag.consumer), &lag.partition, &lag.records, peak);
        }
        for series in &record.operations.indicators {
            let (family, label, divisor) = match series.indicator {
                Indicator::TimeLag => (PEAK_TIME_LAG, "consumergroup", 1e3),
                Indicator::UnderReplicated => (PEAK_UNDER_REPLICATED, "topic", 1.0),
                Indicator::Offline => (PEAK_OFFLINE, "topic", 1.0),
                _ => continue,
            };
            self.series(family, &[(label, &series.of)], series.peaks(), |levels| {
                Some(peak(levels)? / divisor)
            });
        }
        let range = &record.operations.useful_range;
        self.series(USEFUL_RATE, &[("statistic", "min")], range, |rates| {
            rates.iter().map(|rate| rate.0).reduce(f64::min)
        });
        self.series(USEFUL_RATE, &[("statistic", "max")], range, |rates| {
            rates.iter().map(|rate| rate.1).reduce(f64::max)
        });
    }

    fn figures(&mut self) {
        let record = self.record;
        let Some(figures) = record.details.figures.trials().first() else {
            return;
        };
        let at_end = |value: f64| (record.sim_seconds.ceil(), value);
        self.write(THROUGHPUT, &[], figures.throughput.map(at_end));
        self.write(USEFUL_THROUGHPUT, &[], figures.useful_throughput.map(at_end));
        self.write(PEAK_LAG, &[], figures.peak_lag.map(|records| at_end(records as f64)));
        for (index, recovery) in figures.recoveries.iter().enumerate() {
            let labels: [(&str, &str); 3] = [
                ("index", &index.to_string()),
                ("fault", &recovery.fault),
                ("recovered", &recovery.is_recovered.to_string()),
            ];
            self.write(RECOVERY, &labels, [at_end(recovery.seconds)]);
        }
    }

    fn lag(
        &mut self,
        family: Family,
        reader: (&str, &str),
        partition: &str,
        records: &[u64],
        combine: fn(&[u64]) -> Option<f64>,
    ) {
        let (topic, index) = partition.rsplit_once('/').unwrap_or((partition, ""));
        self.series(
            family,
            &[reader, ("topic", topic), ("partition", index)],
            records,
            combine,
        );
    }

    /// Writes a series with at most one sample per second. `combine` reduces the buckets of a second to one sample.
    fn series<T>(
        &mut self,
        family: Family,
        labels: &[(&str, &str)],
        values: &[T],
        combine: impl Fn(&[T]) -> Option<f64>,
    ) {
        let buckets = self.record.bucket_seconds.recip().ceil();
        let step = buckets * self.record.bucket_seconds;
        let chunks = values.chunks(buckets as usize).enumerate();
        let samples = chunks.filter_map(|(index, chunk)| Some(((index + 1) as f64 * step, combine(chunk)?)));
        self.write(family, labels, samples);
    }

    fn write(&mut self, family: Family, labels: &[(&str, &str)], samples: impl IntoIterator<Item = (f64, f64)>) {
        let seed = self.record.seed.to_string();
        let trial = [("scenario", self.record.scenario.as_str()), ("seed", &seed)];
        let labels = trial.iter().chain(labels).map(|(name, value)| {
            let value = value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            format!("{name}=\"{value}\"")
        });
        let labels = labels.collect::<Vec<_>>().join(",");
        let (name, _) = family;
        for (time, value) in samples {
            let text = self.samples.entry(family).or_default();
            let _ = writeln!(
                text,
                "trial_{name}{{{labels}}} {} {time:.0}",
                (value * 1e6).round() / 1e6
            );
        }
    }
}

fn last(levels: &[u64]) -> Option<f64> {
    levels.last().map(|level| *level as f64)
}

fn peak(levels: &[u64]) -> Option<f64> {
    levels.iter().max().map(|level| *level as f64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::day_with_hang;

    #[test]
    fn a_hang_between_two_samples_is_exported() {
        let mut metrics = Exposition::default();
        metrics.add(&day_with_hang(2));
        let text = metrics.to_string();
        let partition = r#"consumergroup="billing",topic="orders",partition="0""#;
        for (name, labels, value) in [
            ("consumergroup_lag", partition, 2),
            ("peak_consumergroup_lag", partition, 240),
            ("peak_consumergroup_lag_seconds", r#"consumergroup="billing""#, 120),
            ("useful_records_per_second", r#"statistic="min""#, 0),
            ("useful_records_per_second", r#"statistic="max""#, 180),
        ] {
            let sample = format!(r#"trial_{name}{{scenario="day",seed="0",{labels}}} {value} 47104"#);
            assert!(text.lines().any(|line| line == sample), "{sample}");
        }
    }
}
