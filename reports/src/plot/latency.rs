//! Latency plots: over time, and as a distribution.

use super::drawing::{Colour, Drawing, Point, Text};
use super::frame::{Frame, Values, title};
use super::lag::OTHERS;
use super::marks::layered_width;
use super::sheet::{INK, LEGEND, QUIET, SMALL};
use super::ticks;
use crate::latency::{Distribution, Span};
use crate::numbers::{counted, time};
use crate::record::{LatencySeries, RunRecord};

/// Line widths: thin for the median, thick for the p99.
pub(super) const P50: f64 = 1.3;
pub(super) const P99: f64 = 3.2;
/// The number of line segments of a distribution curve from one percentile tick to the next, such as 99 % to 99.9 %.
const STEPS: u32 = 40;

pub(super) const fn colour(span: Span) -> Colour {
    match span {
        Span::Publish => Colour::hex(0x1f_77b4),
        Span::EndToEnd => Colour::hex(0xe0_7b14),
        Span::Processed => Colour::hex(0x11_7733),
        Span::RequestToAck => Colour::hex(0x33_2288),
        Span::RequestToFetch => Colour::hex(0x88_2255),
    }
}

/// The plot of a run's latencies over time.
pub fn drawing(record: &RunRecord) -> Drawing {
    let values = || {
        let of_span = |latency: &LatencySeries| [latency.p50.clone(), latency.p99.clone()].concat();
        record.latencies.iter().flat_map(of_span).flatten()
    };
    let (min, max) = ends(values());
    let subtitle = format!("per {} interval", time(record.bucket_seconds * 1e3));
    let values = Values {
        title: "Latency",
        subtitle: &subtitle,
        unit: "latency",
        max,
        min: Some(min),
        ..Values::default()
    };
    let mut drawing = Drawing::titled(format!("Latency: {}", title(record)));
    let frame = paint_frame(&mut drawing, record, &values);
    let mut y = frame.legend_top();
    for (index, latency) in record.latencies.iter().enumerate() {
        let colour = colour(latency.span);
        let thick = P99 + layered_width(index, record.latencies.len()) - 2.0;
        for (values, width) in [(&latency.p99, thick), (&latency.p50, P50)] {
            line(&mut drawing, &frame, record.bucket_seconds, values, colour, width);
        }
        drawing.line(vec![(LEGEND, y - 7.0), (LEGEND + 26.0, y - 7.0)], colour, P99);
        drawing.line(vec![(LEGEND, y - 1.0), (LEGEND + 26.0, y - 1.0)], colour, P50);
        let left = LEGEND + 36.0;
        drawing.text(Text::new((left, y), 15.0, INK, latency.span.name()).bold());
        let overall = latency.overall().percentiles();
        for (caption, below) in [
            (
                format!("p50 {} · p95 {}", time(overall.p50_ms), time(overall.p95_ms)),
                19.0,
            ),
            (format!("p99 {}", time(overall.p99_ms)), 36.0),
            (format!("p99.9 {}", time(overall.p999_ms)), 53.0),
            (format!("max {}", time(overall.max_ms)), 70.0),
        ] {
            drawing.text(Text::new((left, y + below), 13.0, QUIET, caption));
        }
        y += 100.0;
    }
    drawing.text(Text::new((LEGEND, y), SMALL, QUIET, "thick p99, thin p50"));
    drawing
}

/// Paints a frame whose value axis has round durations as ticks, each labelled with its own unit.
fn paint_frame(drawing: &mut Drawing, record: &RunRecord, values: &Values<'_>) -> Frame {
    let min = values.min.unwrap_or(1.0);
    let mut ticks = ticks::decades(min, 1.0);
    ticks.retain(|tick| *tick < 1.0 && min < 1.0);
    ticks.extend(ticks::durations(min, values.max));
    Frame::paint_with_axis(drawing, record, values, &ticks, time, 0.0)
}

/// The min and max of a logarithmic axis in milliseconds. Both are at least 0.001, since the axis has no zero.
pub(super) fn ends(values: impl Iterator<Item = f64>) -> (f64, f64) {
    let (min, max) = values.fold((f64::MAX, 0.0), |(min, max), value| {
        (f64::min(min, value), f64::max(max, value))
    });
    (min.clamp(1e-3, max.max(1e-3)), max.max(1e-3))
}

/// Joins the values of adjacent buckets, each plotted at the middle of its bucket. An isolated value is drawn as a dot.
pub(super) fn line(
    drawing: &mut Drawing,
    frame: &Frame,
    width: f64,
    values: &[Option<f64>],
    colour: Colour,
    thickness: f64,
) {
    let mut points: Vec<Point> = Vec::new();
    let ends = values.iter().copied().chain([None]);
    for (bucket, value) in ends.enumerate() {
        match value {
            Some(value) => points.push(frame.at((bucket as f64 + 0.5) * width, value)),
            None => match core::mem::take(&mut points)[..] {
                [at] => drawing.disc(at, thickness / 2.0 + 0.5, colour),
                ref points => drawing.line(points.to_vec(), colour, thickness),
            },
        }
    }
}

/// The plot of a run's latencies by percentile.
pub fn distribution_drawing(record: &RunRecord) -> Drawing {
    let parts = record.latencies.iter().flat_map(|latency| {
        let parts = latency.parts.iter();
        parts.map(|part| {
            (
                format!("{} {} · {}", latency.span.name(), part.program, part.topic),
                &part.distribution,
            )
        })
    });
    let parts: Vec<(String, &Distribution)> = parts.collect();
    let max_count = parts.iter().map(|(_, part)| part.count()).max().unwrap_or(1);
    // Omit percentiles so high that a single record would decide them.
    let nines = max_count.ilog10().clamp(1, 6);
    let (min, max) = ends(
        parts
            .iter()
            .flat_map(|(_, part)| [part.quantile(0.0), part.quantile(1.0)]),
    );
    let values = Values {
        title: "Latency",
        subtitle: "by percentile",
        unit: "latency",
        max,
        min: Some(min),
        nines: Some(nines),
        ..Values::default()
    };
    let mut drawing = Drawing::titled(format!("Latency distribution: {}", title(record)));
    let frame = paint_frame(&mut drawing, record, &values);
    let mut y = frame.legend_top();
    for ((name, part), colour) in parts.iter().zip(OTHERS) {
        let shares = (0..=nines * STEPS).map(|step| ticks::share(f64::from(step) / f64::from(STEPS)));
        drawing.line(
            shares.map(|share| frame.at(share, part.quantile(share))).collect(),
            colour,
            2.0,
        );
        drawing.line(vec![(LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5)], colour, 2.5);
        drawing.text(Text::new((LEGEND + 32.0, y), 13.0, INK, name.as_str()));
        let caption = format!("{}, max {}", counted(part.count(), "record"), time(part.quantile(1.0)));
        drawing.text(Text::new((LEGEND + 32.0, y + 15.0), SMALL, QUIET, caption));
        y += 36.0;
    }
    if let Some(more) = parts.len().checked_sub(OTHERS.len()).filter(|more| *more > 0) {
        drawing.text(Text::new((LEGEND, y), SMALL, QUIET, format!("and {more} more")));
    }
    drawing
}
