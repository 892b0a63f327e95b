//! The load of each broker, the progress of reassignments, and throttle times.

use super::drawing::{Drawing, Text};
use super::frame::{Frame, Values, title};
use super::lag::{Entry, OTHERS, list};
use super::sheet::{LEGEND, QUIET, SMALL};
use crate::latency::Span;
use crate::numbers::{size, thousands, time};
use crate::record::RunRecord;

/// One quantity over time, with a line for each broker, topic or client.
pub struct Chart {
    /// The file name, without extension.
    pub file: &'static str,
    pub title: &'static str,
    pub subtitle: &'static str,
    pub unit: Unit,
    /// Extracts the lines from a run, each with its name and a value per bucket. Buckets without a value are skipped.
    pub lines: fn(&RunRecord) -> Vec<Line>,
}

pub type Line = (String, Vec<Option<f64>>);

#[derive(Clone, Copy)]
pub enum Unit {
    Bytes,
    BytesPerSecond,
    Records,
    RequestsPerSecond,
    Millis,
}

impl Unit {
    /// The name and factor of the largest unit in which `max` is at least 10, since axis ticks are integers.
    pub fn multiple(self, max: f64) -> (&'static str, f64) {
        let multiples: &[(&str, f64)] = match self {
            Unit::Bytes => &[("GB", 1e9), ("MB", 1e6), ("kB", 1e3), ("B", 1.0)],
            Unit::BytesPerSecond => &[("GB/s", 1e9), ("MB/s", 1e6), ("kB/s", 1e3), ("B/s", 1.0)],
            Unit::Records => &[("records", 1.0)],
            Unit::RequestsPerSecond => &[("requests/s", 1.0)],
            Unit::Millis => &[("s", 1e3), ("ms", 1.0)],
        };
        let fits = multiples.iter().find(|(_, factor)| max >= 10.0 * factor);
        *fits.unwrap_or(&multiples[multiples.len() - 1])
    }

    fn show(self, value: f64) -> String {
        match self {
            Unit::Bytes => size(value as u64),
            Unit::BytesPerSecond => format!("{}/s", size(value as u64)),
            Unit::Records | Unit::RequestsPerSecond => thousands(value as u64),
            Unit::Millis => time(value),
        }
    }
}

pub const RECEIVED: Chart = Chart {
    file: "network-in",
    title: "Bytes in",
    subtitle: "per broker, with replication",
    unit: Unit::BytesPerSecond,
    lines: |record| Vec::from_iter(record.operations.network.iter().map(|it| line(&it.node, &it.received))),
};

pub const SENT: Chart = Chart {
    file: "network-out",
    title: "Bytes out",
    subtitle: "per broker, with replication",
    unit: Unit::BytesPerSecond,
    lines: |record| Vec::from_iter(record.operations.network.iter().map(|it| line(&it.node, &it.sent))),
};

pub const TO_COPY: Chart = Chart {
    file: "reassignment",
    title: "Left to copy",
    subtitle: "by new replicas, per topic",
    unit: Unit::Records,
    lines: |record| Vec::from_iter(record.operations.moves.iter().map(|it| line(&it.topic, &it.records))),
};

pub const THROTTLE_TIME: Chart = Chart {
    file: "throttle-time",
    title: "Throttle time",
    subtitle: "the longest, per client",
    unit: Unit::Millis,
    lines: |record| {
        let throttles = record.operations.throttles.iter();
        throttles.map(|it| line(&it.client, &it.millis)).collect()
    },
};

pub const CROSS_ZONE: Chart = Chart {
    file: "cross-zone",
    title: "Across zones",
    subtitle: "of clients and replication",
    unit: Unit::BytesPerSecond,
    lines: |record| {
        let bytes = &record.operations.cross_zone;
        Vec::from_iter((!bytes.is_empty()).then(|| line("all", bytes)))
    },
};

/// The 99th percentile of a latency, if any record was timed.
pub fn p99(record: &RunRecord, span: Span) -> Vec<Line> {
    let timed = record.latencies.iter().filter(|it| it.span == span);
    timed.map(|it| ("p99".to_owned(), it.p99.clone())).collect()
}

pub fn line(name: &str, values: &[u64]) -> Line {
    (
        name.to_owned(),
        values.iter().map(|value| Some(*value as f64)).collect(),
    )
}

/// A centred moving average over `buckets` buckets.
pub fn smoothed((name, values): &Line, buckets: usize) -> Line {
    let mean = |bucket: usize| {
        let around = &values[bucket.saturating_sub(buckets / 2)..values.len().min(bucket + buckets / 2 + 1)];
        Some(around.iter().flatten().sum::<f64>() / around.len() as f64)
    };
    (name.clone(), (0..values.len()).map(mean).collect())
}

pub fn peak((_, values): &Line) -> f64 {
    values.iter().flatten().copied().fold(0.0, f64::max)
}

/// The points of a line, as seconds and values.
pub fn points((_, values): &Line, record: &RunRecord) -> impl Iterator<Item = (f64, f64)> {
    let values = values.iter().enumerate();
    values.filter_map(|(bucket, value)| Some(((bucket + 1) as f64 * record.bucket_seconds, (*value)?)))
}

pub const CHARTS: &[Chart] = &[RECEIVED, SENT, TO_COPY, THROTTLE_TIME, CROSS_ZONE];

/// The plot and file name of each of the `charts` for which the run has data.
pub fn drawings(charts: &[Chart], record: &RunRecord) -> impl Iterator<Item = (String, Drawing)> {
    charts
        .iter()
        .filter_map(|chart| Some((chart.file.to_owned(), drawing(chart, record)?)))
}

fn drawing(chart: &Chart, record: &RunRecord) -> Option<Drawing> {
    let mut lines = (chart.lines)(record);
    let max = lines.iter().map(peak).reduce(f64::max)?;
    let hidden = lines.len().saturating_sub(OTHERS.len());
    // Sort only if some lines must be hidden. Otherwise a broker keeps the same colour in every plot.
    if hidden > 0 {
        lines.sort_by(|one, other| peak(other).total_cmp(&peak(one)));
    }
    let (unit, factor) = chart.unit.multiple(max);
    let values = Values {
        title: chart.title,
        subtitle: chart.subtitle,
        unit,
        max: max / factor,
        ..Values::default()
    };
    let mut drawing = Drawing::titled(format!("{}: {}", chart.title, title(record)));
    let frame = Frame::paint(&mut drawing, record, &values);
    let (mut y, mut entries) = (frame.legend_top(), Vec::new());
    for (line, colour) in lines.iter().zip(OTHERS) {
        let points = points(line, record).map(|(seconds, value)| frame.at(seconds, value / factor));
        drawing.line(points.collect(), colour, 1.8);
        y += 21.0;
        drawing.line(vec![(LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5)], colour, 2.5);
        entries.push(Entry::new(y, line.0.clone(), chart.unit.show(peak(line))));
    }
    list(&mut drawing, &frame, "peak", entries);
    if hidden > 0 {
        let caption = format!("and {} with lower peaks", thousands(hidden as u64));
        drawing.text(Text::new((LEGEND, y + 21.0), SMALL, QUIET, caption));
    }
    Some(drawing)
}
