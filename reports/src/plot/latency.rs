//! How long records take: over time, and as a distribution.

use super::frame::{Frame, Values, title};
use super::lag::OTHERS;
use super::marks::layered_width;
use super::scene::{Colour, Mark, Point, Scene, Text};
use super::sheet::{INK, LEGEND, QUIET, SMALL};
use super::ticks;
use crate::latency::{Distribution, Span};
use crate::numbers::{counted, time};
use crate::record::{LatencySeries, RunRecord};

/// The median is thin, and what 99 % do not exceed is thick.
pub(super) const P50: f64 = 1.3;
pub(super) const P99: f64 = 3.2;
/// Steps of the line of a distribution between one nine and the next.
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
pub fn scene(record: &RunRecord) -> Scene {
    let values = || {
        let of_span = |latency: &LatencySeries| [latency.p50.clone(), latency.p99.clone()].concat();
        record.latencies.iter().flat_map(of_span).flatten()
    };
    let (least, max) = ends(values());
    let subtitle = format!("per {} interval", time(record.bucket_seconds * 1e3));
    let values = Values {
        title: "Latency",
        subtitle: &subtitle,
        unit: "latency",
        max,
        least: Some(least),
        ..Values::default()
    };
    let mut scene = Scene::titled(format!("Latency: {}", title(record)));
    let frame = paint_frame(&mut scene, record, &values);
    let mut y = frame.legend_top();
    for (index, latency) in record.latencies.iter().enumerate() {
        let colour = colour(latency.span);
        let thick = P99 + layered_width(index, record.latencies.len()) - 2.0;
        for (values, width) in [(&latency.p99, thick), (&latency.p50, P50)] {
            line(&mut scene, &frame, record.bucket_seconds, values, colour, width);
        }
        scene.line(vec![(LEGEND, y - 7.0), (LEGEND + 26.0, y - 7.0)], colour, P99);
        scene.line(vec![(LEGEND, y - 1.0), (LEGEND + 26.0, y - 1.0)], colour, P50);
        let left = LEGEND + 36.0;
        scene.text(Text::new((left, y), 15.0, INK, latency.span.name()).bold());
        let whole = latency.whole().percentiles();
        for (said, below) in [
            (format!("p50 {} · p95 {}", time(whole.p50_ms), time(whole.p95_ms)), 19.0),
            (format!("p99 {}", time(whole.p99_ms)), 36.0),
            (format!("p99.9 {}", time(whole.p999_ms)), 53.0),
            (format!("max {}", time(whole.max_ms)), 70.0),
        ] {
            scene.text(Text::new((left, y + below), 13.0, QUIET, said));
        }
        y += 100.0;
    }
    scene.text(Text::new((LEGEND, y), SMALL, QUIET, "thick p99, thin p50"));
    scene
}

/// A frame whose axis has round times in their own units.
fn paint_frame(scene: &mut Scene, record: &RunRecord, values: &Values<'_>) -> Frame {
    let least = values.least.unwrap_or(1.0);
    let mut ticks = ticks::decades(least, 1.0);
    ticks.retain(|tick| *tick < 1.0 && least < 1.0);
    ticks.extend(ticks::durations(least, values.max));
    Frame::paint_with_axis(scene, record, values, &ticks, time, 0.0)
}

/// The least and the greatest value of an axis: a thousandth of a millisecond at least, since it has no zero.
pub(super) fn ends(values: impl Iterator<Item = f64>) -> (f64, f64) {
    let (least, max) = values.fold((f64::MAX, 0.0), |(least, max), value| {
        (f64::min(least, value), f64::max(max, value))
    });
    (least.clamp(1e-3, max.max(1e-3)), max.max(1e-3))
}

/// Joins the values of neighbouring buckets, each in the middle of its own; one that stands alone is a dot.
pub(super) fn line(
    scene: &mut Scene,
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
                [at] => scene.marks.push(Mark::Disc {
                    at,
                    radius: thickness / 2.0 + 0.5,
                    colour,
                }),
                ref points => scene.line(points.to_vec(), colour, thickness),
            },
        }
    }
}

/// The plot of a run's latencies by the share of records that did not take longer.
pub fn distribution_scene(record: &RunRecord) -> Scene {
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
    let most = parts.iter().map(|(_, part)| part.count()).max().unwrap_or(1);
    // A share that one record decides says nothing.
    let nines = most.ilog10().clamp(1, 6);
    let (least, max) = ends(
        parts
            .iter()
            .flat_map(|(_, part)| [part.quantile(0.0), part.quantile(1.0)]),
    );
    let values = Values {
        title: "Latency",
        subtitle: "by percentile",
        unit: "latency",
        max,
        least: Some(least),
        nines: Some(nines),
        ..Values::default()
    };
    let mut scene = Scene::titled(format!("Latency distribution: {}", title(record)));
    let frame = paint_frame(&mut scene, record, &values);
    let mut y = frame.legend_top();
    for ((name, part), colour) in parts.iter().zip(OTHERS) {
        let shares = (0..=nines * STEPS).map(|step| ticks::share(f64::from(step) / f64::from(STEPS)));
        scene.line(
            shares.map(|share| frame.at(share, part.quantile(share))).collect(),
            colour,
            2.0,
        );
        scene.line(vec![(LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5)], colour, 2.5);
        scene.text(Text::new((LEGEND + 32.0, y), 13.0, INK, name.as_str()));
        let said = format!("{}, max {}", counted(part.count(), "record"), time(part.quantile(1.0)));
        scene.text(Text::new((LEGEND + 32.0, y + 15.0), SMALL, QUIET, said));
        y += 36.0;
    }
    if let Some(more) = parts.len().checked_sub(OTHERS.len()).filter(|more| *more > 0) {
        scene.text(Text::new((LEGEND, y), SMALL, QUIET, format!("and {more} more")));
    }
    scene
}
