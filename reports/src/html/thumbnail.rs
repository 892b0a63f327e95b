//! Small charts of a trial's throughput and lag, as markup that needs no script.

use std::fmt::Write as _;

use crate::chart;
use crate::numbers::{rate, thousands, time};
use crate::record::{GroupSeries, RunRecord};
use crate::record_counts::Count;

/// What the charts' lines and colours mean.
pub(crate) const LEGEND: &str = "One trial of each scenario: a failed one, one that shows what it expects, or else the \
    worst that was kept. Throughput is the records processed per second; ▲ marks a spike beyond the axis. Lag is the \
    total of each group, with thin lines for partitions. Start-up is grey, faults and moving partitions are amber, \
    a dotted line ends the load, and a missed bound is dashed.";

/// The maximum number of per-partition lines. More would obscure each other.
const PARTITIONS: usize = 12;

/// The throughput and lag charts, and a key with the record counts. The markup contains no user text.
pub(crate) fn charts(record: &RunRecord) -> String {
    format!(
        "{}{}<p class=\"key\">{}</p>",
        throughput(record),
        lag(record),
        counts(record)
    )
}

fn throughput(record: &RunRecord) -> String {
    let useful = &chart::smoothing::rates_of(record, record.useful_throughput())[..];
    let range = chart::smoothing::range(&record.operations.useful_range, useful, 1.0);
    let highest: Vec<f64> = range.iter().map(|(_, highest)| *highest).collect();
    let retried = retries(record);
    let dead_lettered = sum_over_groups(record, |group| &group.dead_lettered);
    let max = round_up(chart::rate_axis_of(
        record,
        [useful, &highest, &retried, &dead_lettered],
    ));
    let mut chart = Chart::new(record, max);
    let mut bars = String::new();
    for (bucket, (lowest, highest)) in range.iter().enumerate() {
        let _ = write!(
            bars,
            "M{} {}V{}",
            chart.middle(bucket),
            chart.y(*lowest),
            chart.y(*highest)
        );
    }
    chart.path("detail", &bars);
    for (class, rates) in [("retried", retried), ("dead", dead_lettered)] {
        if rates.iter().any(|rate| *rate > 0.0) {
            chart.line(class, rates);
        }
    }
    chart.line("curve", useful.iter().copied());
    for (row, anomaly) in chart::anomalies(record).iter().enumerate() {
        let mut columns: Vec<u32> = anomaly.times.iter().map(|time| chart.x(*time)).collect();
        columns.dedup();
        let mut dots = String::new();
        for x in columns {
            let _ = write!(dots, "M{x} {}h0", 8 + 20 * row);
        }
        chart.path(&format!("dots {}", tone(anomaly.kind)), &dots);
    }
    let peak = useful.iter().chain(&highest).copied().fold(0.0, f64::max);
    let spike = if peak > max {
        format!(" ▲ {}", rate(peak))
    } else {
        String::new()
    };
    chart.figure("throughput", &format!("0 to {}{spike}", rate(max)))
}

fn lag(record: &RunRecord) -> String {
    let totals = record.lag_peaks();
    let highest = totals.values().flatten().copied().max().unwrap_or(0);
    let misses = record.misses().map(|(_, miss)| miss);
    let bounds = misses.filter(|miss| miss.lag_of.is_some());
    let bounds: Vec<_> = bounds.filter_map(|miss| Some((miss, miss.below?))).collect();
    // Unless a lag bound was missed, extend the axis to two seconds' worth of records, so that healthy lag looks small.
    let healthy = if bounds.is_empty() {
        chart::normal_rate(record.useful_throughput(), &[])
    } else {
        0.0
    };
    let mut chart = Chart::new(record, (highest as f64).max(2.0 * healthy).max(10.0));
    let partitions = record.group_lag_peaks();
    if (2..=PARTITIONS).contains(&partitions.len()) {
        for partition in partitions {
            chart.line("detail", partition.records.iter().map(|records| *records as f64));
        }
    }
    for total in totals.values() {
        chart.line("curve", total.iter().map(|records| *records as f64));
    }
    for (miss, bound) in bounds {
        chart.path(
            "bound",
            &format!("M{} {}H{}", chart.x(miss.from), chart.y(bound), chart.x(miss.until)),
        );
    }
    let caption = match chart::peak_lag(record) {
        _ if totals.is_empty() => "no consumer".to_owned(),
        Some(peak) if peak < highest => format!("peak {} after start-up", thousands(peak)),
        _ => format!("peak {}", thousands(highest)),
    };
    chart.figure("lag", &caption)
}

/// The key to the dots and the additional lines. Lost and duplicated records are listed even if there were none.
fn counts(record: &RunRecord) -> String {
    let totals = &record.details.account;
    let marked = chart::anomalies(record);
    let mut parts = Vec::new();
    for &kind in Count::ANOMALIES {
        let Some(records) = totals.total(kind) else { continue };
        let text = format!("{} {}", thousands(records), kind.name());
        if records > 0 {
            let dot = if marked.iter().any(|anomaly| anomaly.kind == kind) {
                "● "
            } else {
                ""
            };
            parts.push(format!("<strong class=\"{}\">{dot}{text}</strong>", tone(kind)));
        } else if matches!(kind, Count::Lost | Count::Duplicated) {
            parts.push(text);
        }
    }
    let dead_lettered = sum_over_groups(record, |group| &group.dead_lettered);
    let is_any_dropped = record.groups.iter().any(|group| group.totals.skipped > 0);
    let given_up = if is_any_dropped { "given up" } else { "dead-lettered" };
    for (class, rates, name) in [
        ("retried", retries(record), "retried"),
        ("dead", dead_lettered, given_up),
    ] {
        let records = (rates.iter().sum::<f64>() * record.bucket_seconds).round() as u64;
        if records > 0 {
            parts.push(format!(
                "<span class=\"{class}\">— {} {name}</span>",
                thousands(records)
            ));
        }
    }
    parts.join(" · ")
}

/// A round axis maximum that leaves space for dots above a line at `rate`.
fn round_up(rate: f64) -> f64 {
    if rate <= 0.0 {
        return 1.0;
    }
    let min = 1.1 * rate;
    let mut step = 2e-6;
    while 50.0 * step < min {
        step *= 10.0;
    }
    (min / step).ceil() * step
}

fn tone(kind: Count) -> &'static str {
    if chart::is_loss(kind) { "loss" } else { "disturbed" }
}

/// Records per second that went to a retry topic, or that were redelivered to a share group.
fn retries(record: &RunRecord) -> Vec<f64> {
    let mut rates = sum_over_groups(record, |group| &group.retried);
    for share in &record.operations.share_groups {
        let mut before = 0;
        for (rate, &total) in rates.iter_mut().zip(&share.redelivered) {
            *rate += total.saturating_sub(before) as f64 / record.bucket_seconds;
            before = total;
        }
    }
    rates
}

fn sum_over_groups(record: &RunRecord, rates: fn(&GroupSeries) -> &[f64]) -> Vec<f64> {
    let sum = |bucket: usize| record.groups.iter().map(|group| rates(group)[bucket]).sum();
    (0..record.throughput.produced.len()).map(sum).collect()
}

/// The paths of one chart, in a box of 1,000 by 200.
struct Chart<'a> {
    record: &'a RunRecord,
    max: f64,
    paths: String,
}

impl Chart<'_> {
    /// An empty chart with start-up and faults shaded.
    fn new(record: &RunRecord, max: f64) -> Chart<'_> {
        let mut chart = Chart {
            record,
            max,
            paths: String::new(),
        };
        chart.path("start", &format!("M0 0H{}v200H0z", chart.x(chart::start_up(record))));
        let mut shades = String::new();
        for fault in record.all_faults() {
            let _ = write!(shades, "M{} 0H{}v200H{0}z", chart.x(fault.from), chart.x(fault.to));
        }
        let moves = &record.operations.moves;
        for bucket in 0..record.throughput.produced.len() {
            if moves.iter().any(|topic| topic.partitions[bucket] > 0) {
                let [from, to] = [bucket, bucket + 1].map(|edge| chart.x(edge as f64 * record.bucket_seconds));
                let _ = write!(shades, "M{from} 0H{to}v200H{from}z");
            }
        }
        chart.path("faults", &shades);
        let mut onsets = String::new();
        for fault in record.all_faults() {
            let _ = write!(onsets, "M{} 0v200", chart.x(fault.from));
        }
        chart.path("onsets", &onsets);
        if let Some(end) = chart::load_end(record) {
            chart.path("load-end", &format!("M{} 0v200", chart.x(end)));
        }
        chart
    }

    fn x(&self, at: f64) -> u32 {
        let seconds = self.record.throughput.committed.len().max(1) as f64 * self.record.bucket_seconds;
        (1000.0 * at / seconds) as u32
    }

    fn middle(&self, bucket: usize) -> u32 {
        self.x((bucket as f64 + 0.5) * self.record.bucket_seconds)
    }

    /// The y coordinate of a value. Values beyond the axis fall outside the box.
    fn y(&self, value: f64) -> i32 {
        (200.0 - 200.0 * (value / self.max).min(2.0)) as i32
    }

    fn path(&mut self, class: &str, steps: &str) {
        if !steps.is_empty() {
            let _ = write!(self.paths, "<path class=\"{class}\" d=\"{steps}\"/>");
        }
    }

    fn line(&mut self, class: &str, values: impl IntoIterator<Item = f64>) {
        let mut steps = String::new();
        for (bucket, value) in values.into_iter().enumerate() {
            let command = if bucket == 0 { 'M' } else { ' ' };
            let _ = write!(steps, "{command}{} {}", self.middle(bucket), self.y(value));
        }
        self.path(class, &steps);
    }

    fn figure(&self, name: &str, caption: &str) -> String {
        format!(
            "<figure class=\"{name}\"><figcaption><span>{name}</span> <span>{caption}</span></figcaption>\
             <svg viewBox=\"0 -4 1000 208\" preserveAspectRatio=\"none\" role=\"img\" aria-label=\"{name} over time\">\
             {}</svg><div><span>0 s</span> <span>{}</span></div></figure>",
            self.paths,
            time(self.record.sim_seconds * 1e3),
        )
    }
}
