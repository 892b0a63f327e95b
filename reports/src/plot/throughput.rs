//! The throughput plot: records per second produced, committed, consumed and processed, and the offered load if it was
//! higher.

use super::close_ups;
use super::drawing::{Colour, Drawing, Text};
use super::frame::{Frame, Values, title};
use super::marks;
use super::sheet::{INK, LEGEND, QUIET, RIGHT, SMALL};
use crate::chart::{self, smoothing};
use crate::figures::Figure;
use crate::numbers::{rate, time};
use crate::record::{CloseUp, RunRecord, Throughput};

/// The colour and width of each line. In a healthy run the lines coincide, so each is narrower and darker than the one
/// beneath it. That keeps all of them visible, even with colour blindness or in print.
const PRODUCED: (Colour, f64) = (Colour::hex(0xa9_d6ee), 9.0);
const COMMITTED: (Colour, f64) = (Colour::hex(0xf0_9a3c), 4.6);
const CONSUMED: (Colour, f64) = (Colour::hex(0x1b_2a49), 1.6);
/// The colour of the band that shows outlier seconds within long buckets.
const RANGE: Colour = Colour::hex(0x00_9e73).alpha(0.3);
const OFFERED: (Colour, f64) = (Colour::hex(0xa0_3c9b), 2.0);
const FAILED: (Colour, f64) = (Colour::hex(0xb0_0020), 1.4);
/// When failures are drawn too, the processed line is thicker, since it is the one to follow.
const PROCESSED_BESIDE_FAILED: (Colour, f64) = (CONSUMED.0, 2.2);

/// A line with its entry in the legend.
struct Line<'a> {
    name: &'static str,
    /// An explanation of what the line counts. Elsewhere in Kafka, "produced" may imply success, and "committed" may
    /// refer to offsets.
    meaning: &'static str,
    rates: &'a [f64],
    style: (Colour, f64),
}

/// The note shown below a plot whose values exceed its axis.
pub(super) const CUT: &str = "peaks exceed the axis";

/// The plot of a run's throughput.
pub fn drawing(record: &RunRecord) -> Drawing {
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
    let useful = series.iter().rposition(|line| {
        let mut pairs = line.rates.iter().zip(record.useful_throughput());
        pairs.all(|(rate, useful)| (rate - useful).abs() < 0.01)
    });
    let smoothed = Vec::from_iter(series.iter().map(|line| smoothing::rates_of(record, line.rates)));
    for (line, rates) in series.iter_mut().zip(&smoothed) {
        line.rates = rates;
    }
    let steady_work = smoothing::rates_of(record, record.useful_throughput());
    let range = smoothing::range(&record.operations.useful_range, &steady_work, 1.0);
    let highest: Vec<f64> = range.iter().map(|(_, highest)| *highest).collect();
    let drawn = series.iter().map(|line| line.rates).chain([&highest[..]]);
    let max = chart::rate_axis_of(record, drawn.clone());
    let buckets = smoothing::interval(&record.throughput.produced, record.bucket_seconds) / 2 * 2 + 1;
    let interval = time(buckets as f64 * record.bucket_seconds * 1e3);
    let subtitle = if buckets > 1 {
        format!("means of {interval}, split at jumps")
    } else {
        format!("per {interval} interval")
    };
    let values = Values {
        title: "Throughput",
        subtitle: &subtitle,
        unit: "records/s",
        // Leave a little headroom, since the markers of lost records sit just above the top of the axis.
        max: max * 1.04,
        empty: (max == 0.0).then_some("no record was produced, committed or consumed"),
        ..Values::default()
    };
    let mut drawing = close_ups::sheet(format!("Throughput: {}", title(record)), record);
    let frame = Frame::paint(&mut drawing, record, &values);
    // A rate is the mean over its bucket, so plot it at the bucket's middle.
    let middle = |bucket: usize| (bucket as f64 + 0.5) * record.bucket_seconds;
    let pairs = range
        .iter()
        .enumerate()
        .map(|(bucket, (lowest, highest))| (frame.at(middle(bucket), *lowest), frame.at(middle(bucket), *highest)));
    marks::range(&mut drawing, pairs, RANGE);
    let mut y = frame.legend_top();
    // Skip a partial last bucket, which would look like an outage.
    let full_buckets = (record.sim_seconds / record.bucket_seconds + 0.1) as usize;
    let headline = record
        .details
        .figures
        .trials()
        .first()
        .and_then(|trial| trial.useful_throughput);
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
                .take(full_buckets.max(2))
                .enumerate()
                .map(|(bucket, rate)| frame.at(middle(bucket), *rate));
            drawing.line(points.collect(), colour, width);
        }
        drawing.line(vec![(LEGEND, y - 5.0), (LEGEND + 26.0, y - 5.0)], colour, width);
        let left = LEGEND + 36.0;
        drawing.text(Text::new((left, y), 15.0, INK, name).bold());
        let peak = rates.iter().copied().fold(0.0, f64::max);
        drawing.text(Text::new((left, y + 19.0), 13.0, QUIET, meaning));
        if max > 0.0 {
            // For the useful throughput, show the figure that the terminal prints. A mean that includes the time after
            // the load ended would contradict it.
            let mean = match headline.filter(|_| useful == Some(index)) {
                Some(throughput) => format!("throughput {}", Figure::Throughput.show(throughput)),
                None => format!("mean {}", per_second(mean_while_active(rates))),
            };
            let figures = format!("peak {}, {mean}", per_second(peak));
            drawing.text(Text::new((left, y + 36.0), 13.0, QUIET, figures));
        }
        y += 60.0;
    }
    if max > 0.0 {
        drawing.text(Text::new((LEGEND, y), SMALL, QUIET, "means from first to last record"));
    }
    if range.iter().any(|(lowest, highest)| lowest < highest) {
        y += 16.0;
        drawing.text(Text::new(
            (LEGEND, y),
            SMALL,
            QUIET,
            "green: extremes of single seconds",
        ));
    }
    if label_peak(&mut drawing, &frame, record, drawn) {
        drawing.text(Text::new((LEGEND, y + 16.0), SMALL, QUIET, CUT));
    }
    close_ups::paint(
        &mut drawing,
        record,
        "records/s produced (light blue) and processed (dark)",
        close_up_lines,
    );
    drawing
}

/// Formats a rate per second, like the axis, unless it is too small for that unit.
fn per_second(value: f64) -> String {
    if (0.1..1.0).contains(&value) {
        Figure::Throughput.show(value)
    } else {
        rate(value)
    }
}

fn close_up_lines(close_up: &CloseUp) -> (Vec<close_ups::Line>, f64) {
    let line = |rates: &[f64], style| close_ups::Line {
        values: smoothing::rates(rates, close_up.bucket_seconds),
        style,
    };
    let lines = vec![
        line(&close_up.produced, (PRODUCED.0, 5.0)),
        line(&close_up.useful_throughput, (CONSUMED.0, 1.6)),
    ];
    let peak = lines.iter().flat_map(|line| &line.values).copied().fold(0.0, f64::max);
    let normal = lines[0].values.iter().copied().fold(0.0, f64::max);
    (lines, chart::rate_axis(peak, normal))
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
        // Omit the consumed line: polls return a retried record repeatedly until it is due, which would dwarf all other
        // lines.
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
    // Polls return batches and can return a record twice. If the consumed rate differs from the processed rate, show
    // the latter.
    let is_alike = |(done, polled): (&f64, &f64)| (done - polled).abs() < 0.01;
    let last = if record.totals.consumed == 0 || useful.iter().zip(consumed).all(is_alike) {
        line("consumed", "returned by poll", consumed, CONSUMED)
    } else {
        line("processed", "without repeats and retries", useful, CONSUMED)
    };
    vec![
        line("produced", "sent, even if not yet acked", produced, PRODUCED),
        line("committed", "below the high watermark", committed, COMMITTED),
        last,
    ]
}

/// Records per second that workers sent to a retry topic or gave up on.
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

/// Marks the peaks that the axis clips, and returns whether there are any.
pub(super) fn label_peak<'a>(
    drawing: &mut Drawing,
    frame: &Frame,
    record: &RunRecord,
    series: impl Iterator<Item = &'a [f64]>,
) -> bool {
    let mut spikes = Vec::new();
    for (bucket, value) in series.flat_map(|rates| rates.iter().enumerate()) {
        if frame.clips(*value) {
            spikes.push((frame.at((bucket as f64 + 0.5) * record.bucket_seconds, 0.0).0, *value));
        }
    }
    let is_cut = !spikes.is_empty();
    marks::spikes(drawing, spikes, (RIGHT, frame.top));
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
