//! Records a second: produced, committed, consumed and processed, and offered if that was more.

use super::frame::{Frame, Values, title};
use super::marks;
use super::scene::{Colour, Scene, Text};
use super::sheet::{INK, LEGEND, QUIET, RIGHT, SMALL};
use crate::chart;
use crate::figures::Figure;
use crate::numbers::rate;
use crate::record::{RunRecord, Throughput};

/// While all goes well the lines are one: each is narrower and darker than the one below it, so that all stay
/// in sight, in every kind of colour blindness and in print.
const PRODUCED: (Colour, f64) = (Colour::hex(0x8e_c9e8), 6.5);
const COMMITTED: (Colour, f64) = (Colour::hex(0xe0_7b14), 3.5);
const CONSUMED: (Colour, f64) = (Colour::hex(0x1b_2a49), 1.4);
const PROCESSED: (Colour, f64) = (Colour::hex(0x00_9e73), 1.4);
const OFFERED: (Colour, f64) = (Colour::hex(0xa0_3c9b), 2.0);
const FAILED: (Colour, f64) = (Colour::hex(0xb0_0020), 1.4);
/// Beside failures, useful work is the line to follow.
const PROCESSED_BESIDE_FAILED: (Colour, f64) = (PROCESSED.0, 3.0);

/// A line with its entry in the legend.
struct Line<'a> {
    name: &'static str,
    /// What it counts. Elsewhere in Kafka, "produced" may imply success, and "committed" may be about offsets.
    meaning: &'static str,
    rates: &'a [f64],
    style: (Colour, f64),
}

/// Said below a plot whose values go beyond its axis.
pub(super) const CUT: &str = "peaks exceed the axis";

/// The plot of a run's throughput.
pub fn scene(record: &RunRecord) -> Scene {
    let failed = failed_rates(record);
    let mut series = lines(record, &failed);
    if !record.operations.offered.is_empty() {
        series.push(Line {
            name: "offered",
            meaning: "the producers' schedule",
            rates: &record.operations.offered,
            style: OFFERED,
        });
    }
    let range = &record.operations.useful_range;
    let highest: Vec<f64> = range.iter().map(|(_, highest)| *highest).collect();
    let drawn = series.iter().map(|line| line.rates).chain([&highest[..]]);
    let max = chart::rate_axis_of(record, drawn.clone());
    let subtitle = format!("per {} s interval", record.bucket_seconds);
    let values = Values {
        title: "Throughput",
        subtitle: &subtitle,
        unit: "records/s",
        max,
        empty: (max == 0.0).then_some("no record was produced, committed or consumed"),
        ..Values::default()
    };
    let mut scene = Scene::titled(format!("Throughput: {}", title(record)));
    let frame = Frame::paint(&mut scene, record, &values);
    // A rate is the mean of its bucket: it stands in the bucket's middle.
    let middle = |bucket: usize| (bucket as f64 + 0.5) * record.bucket_seconds;
    let pairs = range
        .iter()
        .enumerate()
        .map(|(bucket, (lowest, highest))| (frame.at(middle(bucket), *lowest), frame.at(middle(bucket), *highest)));
    marks::range(&mut scene, pairs, PROCESSED.0.alpha(0.3));
    let mut y = frame.legend_top();
    let headline = record
        .details
        .figures
        .trials()
        .first()
        .and_then(|trial| trial.useful_throughput);
    let useful = series.iter().rposition(|line| line.rates == record.useful_throughput());
    for (
        index,
        &Line {
            name,
            meaning,
            rates,
            style: (colour, width),
        },
    ) in series.iter().enumerate()
    {
        if max > 0.0 {
            let points = rates
                .iter()
                .enumerate()
                .map(|(bucket, rate)| frame.at(middle(bucket), *rate));
            scene.line(points.collect(), colour, width);
        }
        scene.line(vec![(LEGEND, y - 5.0), (LEGEND + 26.0, y - 5.0)], colour, width);
        let left = LEGEND + 36.0;
        scene.text(Text::new((left, y), 15.0, INK, name).bold());
        let peak = rates.iter().copied().fold(0.0, f64::max);
        scene.text(Text::new((left, y + 19.0), 13.0, QUIET, meaning));
        if max > 0.0 {
            // A mean that includes the draining after the load would contradict the terminal.
            let mean = match headline.filter(|_| useful == Some(index)) {
                Some(throughput) => format!("throughput {}", Figure::Throughput.show(throughput)),
                None => format!("mean {}", rate(mean_while_active(rates))),
            };
            let figures = format!("peak {}, {mean}", rate(peak));
            scene.text(Text::new((left, y + 36.0), 13.0, QUIET, figures));
        }
        y += 60.0;
    }
    if max > 0.0 {
        scene.text(Text::new((LEGEND, y), SMALL, QUIET, "means from first to last record"));
    }
    if !range.is_empty() {
        y += 16.0;
        scene.text(Text::new((LEGEND, y), SMALL, QUIET, "green band: range in an interval"));
    }
    if label_peak(&mut scene, &frame, record, drawn) {
        scene.text(Text::new((LEGEND, y + 16.0), SMALL, QUIET, CUT));
    }
    scene
}

fn lines<'a>(record: &'a RunRecord, failed: &'a [f64]) -> Vec<Line<'a>> {
    let line = |name, meaning, rates: &'a [f64], style| Line {
        name,
        meaning,
        rates,
        style,
    };
    let Throughput {
        produced,
        committed,
        consumed,
    } = &record.throughput;
    let useful = &record.operations.useful_throughput;
    if !useful.is_empty() && failed.iter().any(|rate| *rate > 0.0) {
        // Polls return a retry again and again until it is due, which would dwarf all other lines.
        return vec![
            line("produced", "with retries and dead letters", produced, PRODUCED),
            line("committed", "with retries and dead letters", committed, COMMITTED),
            line("failed", "retried or given up", failed, FAILED),
            line(
                "processed",
                "without repeats and retries",
                useful,
                PROCESSED_BESIDE_FAILED,
            ),
        ];
    }
    let mut lines = vec![
        line("produced", "sent, even if not yet acked", produced, PRODUCED),
        line("committed", "below the high watermark", committed, COMMITTED),
        line("consumed", "returned by poll", consumed, CONSUMED),
    ];
    if !useful.is_empty() && record.totals.consumed > 0 && useful != consumed {
        lines.push(line("processed", "without repeats and retries", useful, PROCESSED));
    }
    lines
}

/// The records a second that workers handed to a retry topic, or gave up on.
fn failed_rates(record: &RunRecord) -> Vec<f64> {
    let mut failed = vec![0.0; record.throughput.produced.len()];
    for rates in record
        .groups
        .iter()
        .flat_map(|group| [&group.retried, &group.dead_lettered])
    {
        for (sum, rate) in failed.iter_mut().zip(rates) {
            *sum += rate;
        }
    }
    failed
}

/// Marks the peaks that the axis cuts off, and returns whether there are any.
pub(super) fn label_peak<'a>(
    scene: &mut Scene,
    frame: &Frame,
    record: &RunRecord,
    series: impl Iterator<Item = &'a [f64]>,
) -> bool {
    let mut spikes = Vec::new();
    for (bucket, value) in series.flat_map(|rates| rates.iter().enumerate()) {
        if frame.cuts(*value) {
            spikes.push((frame.at((bucket as f64 + 0.5) * record.bucket_seconds, 0.0).0, *value));
        }
    }
    let is_cut = !spikes.is_empty();
    marks::spikes(scene, spikes, (RIGHT, frame.top));
    is_cut
}

/// The mean from the first bucket with a record to the last one.
pub(super) fn mean_while_active(rates: &[f64]) -> f64 {
    let first = rates.iter().position(|rate| *rate > 0.0);
    let last = rates.iter().rposition(|rate| *rate > 0.0);
    let (Some(first), Some(last)) = (first, last) else {
        return 0.0;
    };
    rates[first..=last].iter().sum::<f64>() / (last - first + 1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mean_counts_pauses_but_neither_start_nor_end() {
        assert_eq!(mean_while_active(&[0.0, 10.0, 0.0, 20.0, 0.0, 0.0]), 10.0);
        assert_eq!(mean_while_active(&[0.0]), 0.0);
        assert_eq!(mean_while_active(&[]), 0.0);
    }
}
