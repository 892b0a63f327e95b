//! Records a second: produced, committed, consumed and processed.

use super::frame::{Frame, Values, title};
use super::marks;
use super::scene::{Colour, Scene, Text};
use super::sheet::{INK, LEGEND, QUIET, RIGHT, SMALL};
use crate::chart;
use crate::numbers::rate;
use crate::record::RunRecord;

/// While all goes well the lines are one: each is narrower and darker than the one below it, so that all stay
/// in sight, in every kind of colour blindness and in print.
const PRODUCED: (Colour, f64) = (Colour::hex(0x8e_c9e8), 6.5);
const COMMITTED: (Colour, f64) = (Colour::hex(0xe0_7b14), 3.5);
const CONSUMED: (Colour, f64) = (Colour::hex(0x1b_2a49), 1.4);
const PROCESSED: (Colour, f64) = (Colour::hex(0x00_9e73), 1.4);

/// What the lines count. Elsewhere in Kafka, "produced" may imply success, and "committed" may be about offsets.
const MEANINGS: [&str; 4] = [
    "sent, even if not yet acked",
    "below the high watermark",
    "returned by poll",
    "without repeats and retries",
];

/// Said below a plot whose values go beyond its axis.
pub(super) const CUT: &str = "peaks exceed the axis";

/// The plot of a run's throughput.
pub fn scene(record: &RunRecord) -> Scene {
    let mut series = vec![
        ("produced", &record.throughput.produced, PRODUCED),
        ("committed", &record.throughput.committed, COMMITTED),
        ("consumed", &record.throughput.consumed, CONSUMED),
    ];
    let useful = &record.operations.useful_throughput;
    if !useful.is_empty() && record.totals.consumed > 0 && *useful != record.throughput.consumed {
        series.push(("processed", useful, PROCESSED));
    }
    let range = &record.operations.useful_range;
    let highest: Vec<f64> = range.iter().map(|(_, highest)| *highest).collect();
    let drawn = series.iter().map(|(_, rates, _)| &rates[..]).chain([&highest[..]]);
    let max = chart::rate_axis_of(record, drawn.clone());
    let subtitle = format!("per {} s interval", record.bucket_seconds);
    let values = Values {
        title: "Throughput",
        subtitle: &subtitle,
        unit: "records/s",
        max,
        empty: (max == 0.0).then_some("no record was produced, committed or consumed"),
        least: None,
        nines: None,
        rows: &[],
    };
    let mut scene = Scene {
        title: format!("Throughput: {}", title(record)),
        ..Scene::default()
    };
    let frame = Frame::paint(&mut scene, record, &values);
    // A rate is the mean of its bucket: it stands in the bucket's middle.
    let middle = |bucket: usize| (bucket as f64 + 0.5) * record.bucket_seconds;
    let pairs = range
        .iter()
        .enumerate()
        .map(|(bucket, (lowest, highest))| (frame.at(middle(bucket), *lowest), frame.at(middle(bucket), *highest)));
    marks::range(&mut scene, pairs, PROCESSED.0.alpha(0.3));
    let mut y = frame.legend_top();
    for ((name, rates, (colour, width)), meaning) in series.iter().copied().zip(MEANINGS) {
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
            let figures = format!("peak {}, mean {}", rate(peak), rate(mean_while_active(rates)));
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
