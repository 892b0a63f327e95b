//! The time series of a run record: aggregated for the page, and in full as CSV.

use std::fmt::Write as _;

use serde::Serialize;

use crate::chart;
use crate::record::{Indicator, RunRecord};

/// One line of a chart.
#[derive(Serialize)]
pub(crate) struct Series {
    pub chart: &'static str,
    pub name: String,
    pub unit: &'static str,
    /// The width of a bucket, in seconds.
    pub step: f64,
    pub values: Vec<Option<f64>>,
}

/// The granularity at which lag is reported.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lag {
    PerPartition,
    PerConsumer,
}

/// Rounds to millionths, so that a number survives being written to JSON and read again.
pub(crate) fn rounded(number: f64) -> f64 {
    (number * 1e6).round() / 1e6
}

/// The series of a valid record.
pub(crate) fn series(record: &RunRecord, lag: Lag) -> Vec<Series> {
    let mut all: Vec<Series> = Vec::new();
    let mut add = |chart, name: String, unit, values: &mut dyn Iterator<Item = Option<f64>>| {
        let values = values.map(|value| value.map(|value| (value * 1e3).round() / 1e3));
        match all.iter_mut().rfind(|known| known.chart == chart && known.name == name) {
            Some(known) => (known.values.iter_mut().zip(values)).for_each(|(sum, value)| {
                *sum = Some(sum.unwrap_or_default() + value.unwrap_or_default());
            }),
            None => all.push(Series {
                chart,
                name,
                unit,
                step: record.bucket_seconds,
                values: values.collect(),
            }),
        }
    };

    let throughput = &record.throughput;
    let mut rates = vec![
        ("produced".to_owned(), &throughput.produced),
        ("committed".to_owned(), &throughput.committed),
        ("consumed".to_owned(), &throughput.consumed),
    ];
    if !record.operations.offered.is_empty() {
        rates.push(("offered".to_owned(), &record.operations.offered));
    }
    for group in &record.groups {
        let work = [
            ("processed", &group.processed),
            ("retried", &group.retried),
            ("dead-lettered", &group.dead_lettered),
        ];
        let done = work
            .into_iter()
            .filter(|(_, rates)| rates.iter().any(|rate| *rate > 0.0));
        rates.extend(done.map(|(what, rates)| (format!("{what} by group {}", group.group), rates)));
    }
    for (name, rates) in rates {
        add("throughput", name, "records/s", &mut rates.iter().copied().map(Some));
    }

    let consumers = record.lag.iter();
    let consumers = consumers.map(|one| (one.consumer.clone(), &one.partition, &one.records));
    let groups = record.groups.iter().flat_map(|group| {
        let partitions = group.lag.iter();
        partitions.map(|one| (format!("group {}", group.group), &one.partition, &one.records))
    });
    for (who, partition, records) in consumers.chain(groups) {
        let name = match lag {
            Lag::PerPartition => format!("{who} in {partition}"),
            Lag::PerConsumer => who,
        };
        add("lag", name, "records", &mut counts(records));
    }

    for stable in &record.stable {
        let name = match lag {
            Lag::PerPartition => &stable.partition,
            Lag::PerConsumer => stable
                .partition
                .rsplit_once('/')
                .map_or(&*stable.partition, |(topic, _)| topic),
        };
        add(
            "unstable",
            name.to_owned(),
            "records",
            &mut record.stable_gaps(stable).into_iter().map(|gap| Some(gap as f64)),
        );
    }

    for latency in &record.latencies {
        for (what, values) in [("p50", &latency.p50), ("p99", &latency.p99), ("max", &latency.max)] {
            let name = format!("{} {what}", latency.span.name());
            add("latency", name, "ms", &mut values.iter().copied());
        }
    }
    for disk in &record.storage {
        add("disk", disk.node.clone(), "bytes", &mut counts(&disk.bytes));
    }
    let operations = &record.operations;
    for card in &operations.network {
        add("received", card.node.clone(), "bytes/s", &mut counts(&card.received));
    }
    for card in &operations.network {
        add("sent", card.node.clone(), "bytes/s", &mut counts(&card.sent));
    }
    if !operations.cross_zone.is_empty() {
        add(
            "zones",
            "all".to_owned(),
            "bytes/s",
            &mut counts(&operations.cross_zone),
        );
    }
    for topic in &operations.moves {
        add(
            "moving",
            topic.topic.clone(),
            "partitions",
            &mut counts(&topic.partitions),
        );
        add("uncopied", topic.topic.clone(), "records", &mut counts(&topic.records));
    }
    for client in &operations.throttles {
        add("throttle", client.client.clone(), "ms", &mut counts(&client.millis));
    }
    for share in &operations.share_groups {
        for (chart, suffix, values) in [
            ("inflight", "", &share.in_flight),
            ("inflight", ": acquired", &share.acquired),
            ("redelivered", "", &share.redelivered),
            ("dead", "", &share.dead_letters),
            ("dead", ": dropped", &share.dropped),
        ] {
            add(
                chart,
                format!("group {}{suffix}", share.group),
                "records",
                &mut counts(values),
            );
        }
    }
    for (name, values) in operations.request_rates(record.bucket_seconds) {
        add("requests", name, "requests/s", &mut values.into_iter());
    }
    for (name, values) in operations.request_latencies() {
        add("requestlatency", name, "ms", &mut values.into_iter());
    }
    let indicators = operations.indicators.iter();
    for one in indicators.filter(|one| one.values.iter().any(|value| *value > 0)) {
        let (chart, unit, divisor) = match one.indicator {
            Indicator::TimeLag => ("timelag", "ms", 1.0),
            Indicator::UnderReplicated => ("underreplicated", "partitions", 1.0),
            Indicator::Offline => ("offline", "partitions", 1.0),
            Indicator::Members => ("members", "members", 1.0),
            Indicator::ProduceErrors => ("errors", "batches/s", record.bucket_seconds),
            Indicator::ProduceRetries => ("retries", "records/s", record.bucket_seconds),
            _ => continue,
        };
        let values = if lag == Lag::PerConsumer {
            one.peaks()
        } else {
            &one.values
        };
        let mut values = values.iter().map(|value| Some(*value as f64 / divisor));
        let name = if one.of.is_empty() { "other clients" } else { &one.of };
        add(chart, name.to_owned(), unit, &mut values);
    }
    all
}

/// The series as a report draws them. Adds the extremes that per-bucket values can miss, and the delays, which have
/// their own bucket width.
pub(crate) fn drawn(record: &RunRecord) -> Vec<Series> {
    let mut all = series(record, Lag::PerConsumer);
    for range in &record.operations.lag_ranges {
        let reader = range.of.clone();
        let is_group = record
            .groups
            .iter()
            .any(|group| group.group == reader && !group.lag.is_empty());
        let name = if is_group { format!("group {reader}") } else { reader };
        if let Some(series) = all
            .iter_mut()
            .find(|series| series.chart == "lag" && series.name == name)
        {
            series.values = counts(&range.highest).collect();
        }
    }
    let (lowest, highest): (Vec<f64>, Vec<f64>) = record.operations.useful_range.iter().copied().unzip();
    for (name, rates) in [("lowest", lowest), ("highest", highest)] {
        if !rates.is_empty() {
            all.push(Series {
                chart: "throughput",
                name: format!("{name} rate within an interval"),
                unit: "records/s",
                step: record.bucket_seconds,
                values: rates.into_iter().map(Some).collect(),
            });
        }
    }
    all.extend(chart::delays(record).into_iter().map(|(name, series)| Series {
        chart: "delay",
        name,
        unit: "ms",
        step: series.bucket_seconds,
        values: Vec::from_iter(series.longest_ms.iter().map(|delay| delay.map(|delay| delay as f64))),
    }));
    all
}

fn counts(values: &[u64]) -> impl Iterator<Item = Option<f64>> {
    values.iter().map(|value| Some(*value as f64))
}

/// The series as CSV, with a row per bucket and a column per series. No cell starts with user text, which a spreadsheet
/// could evaluate as a formula.
pub(crate) fn csv(record: &RunRecord) -> String {
    let all = series(record, Lag::PerPartition);
    let mut text = "seconds".to_owned();
    for Series { chart, name, unit, .. } in &all {
        let _ = write!(text, ",\"{chart}: {} ({unit})\"", name.replace('"', "\"\""));
    }
    for bucket in 0..record.throughput.produced.len() {
        let _ = write!(text, "\n{}", rounded(bucket as f64 * record.bucket_seconds));
        for series in &all {
            text.push(',');
            if let Some(value) = series.values[bucket] {
                let _ = write!(text, "{value}");
            }
        }
    }
    text + "\n"
}
