//! Lag of each consumer group in total and in each partition.

use std::cmp::Reverse;

use super::drawing::{Anchor, Colour, Drawing, Shape, Text};
use super::frame::{Frame, Values, title};
use super::sheet::{BAD, BOTTOM, INK, LEFT, LEGEND, LEGEND_END, QUIET, RIGHT};
use super::{close_ups, marks, members, miss, rebalances, text};
use crate::chart;
use crate::numbers::thousands;
use crate::record::{LagSeries, Measured, Miss, RunRecord};

/// The colour of the hot partition, whose lag stands out. Not red, since lag harms no record.
pub(super) const HOT: Colour = Colour::hex(0xe0_7b14);
const HOT_WIDTH: f64 = 2.8;
const WIDTH: f64 = 1.6;
/// Mostly Paul Tol's muted colours, which the colour-blind can distinguish, and greys.
pub(super) const OTHERS: [Colour; 12] = [
    Colour::hex(0x33_2288),
    Colour::hex(0x44_aa99),
    Colour::hex(0x99_9933),
    Colour::hex(0x88_2255),
    Colour::hex(0x66_b2e0),
    Colour::hex(0x11_7733),
    Colour::hex(0xaa_4499),
    Colour::hex(0x44_77aa),
    Colour::hex(0xd5_7f8c),
    Colour::hex(0x44_4b57),
    Colour::hex(0x82_8a96),
    Colour::hex(0xb9_bfc8),
];
const REST: Colour = Colour::hex(0x9a_a1ab).alpha(0.45);
/// The maximum number of lines: one per colour.
const LINES: usize = OTHERS.len();
/// The number of lines that are kept when there are too many series and the rest are drawn as a band.
const LINES_BESIDE_BAND: usize = 8;
const LEGEND_TEXT: f64 = 13.0;

/// The total's line is wider than those of the partitions, so that it stays visible behind a partition that has all of
/// the lag.
const TOTAL: Colour = Colour::hex(0xa3_abb8);
const TOTAL_WIDTH: f64 = 6.5;
/// The partition name used for a total over all partitions.
const ALL_PARTITIONS: &str = "total";

/// The plot of a run's lag, as defined by lag exporters and the `lag()` measure.
pub fn drawing(record: &RunRecord) -> Drawing {
    let is_mixed = record.lag.iter().any(|lag| !record.is_in_group(&lag.consumer));
    let subtitle = if record.group_lag().next().is_none() {
        "no group: records not yet polled"
    } else if !record.operations.share_groups.is_empty() {
        "records not yet finished"
    } else if is_mixed {
        "past the committed offset, if any"
    } else {
        "past the committed offset"
    };
    let labels = Labels {
        title: "Lag",
        subtitle,
        no_series: "no consumer read anything: there is no lag to show",
        no_lag: "the lag was 0 at every sample",
    };
    let mut lag = record.lag_peaks_by_partition();
    let mut totals = Totals {
        sum: None,
        misses: record.misses().filter(|(_, miss)| miss.lag_of.is_some()).collect(),
    };
    let total = |(consumer, records)| LagSeries {
        consumer,
        partition: ALL_PARTITIONS.to_owned(),
        records,
    };
    let mut sums: Vec<LagSeries> = record.lag_peaks().into_iter().map(total).collect();
    if sums.len() > 1 {
        // The partitions of groups have their own plot, and would obscure the totals here.
        lag.retain(|lag| !record.is_in_group(&lag.consumer));
        sums.append(&mut lag);
        lag = sums;
    } else if lag.len() > 1 {
        totals.sum = sums.pop();
    } else if !record.operations.lag_ranges.is_empty() {
        // With a single partition, draw the total instead: the lag is the same, but the total's peaks are exact.
        lag = sums;
    }
    drawing_of(record, &lag, &totals, &labels, &[])
}

/// Extras that are drawn in addition to the lag series.
#[derive(Default)]
pub(super) struct Totals<'a> {
    /// The sum of the series.
    sum: Option<LagSeries>,
    /// The lag bounds that were missed.
    misses: Vec<(&'a Measured, &'a Miss)>,
}

/// The labels of a lag plot.
pub(super) struct Labels {
    pub title: &'static str,
    pub subtitle: &'static str,
    /// The message shown if there are no series.
    pub no_series: &'static str,
    /// The message shown if all series are zero.
    pub no_lag: &'static str,
}

/// Plots the given lag series, with a marker at each time in `rebalances`.
pub(super) fn drawing_of(
    record: &RunRecord,
    lag: &[LagSeries],
    totals: &Totals<'_>,
    labels: &Labels,
    rebalances: &[f64],
) -> Drawing {
    let ranked = Ranked::of(lag, |series| peak(record, series));
    let drawn = lag.iter().chain(&totals.sum).flat_map(|series| &series.records);
    let max = drawn.copied().max().unwrap_or(0);
    let bounds = totals.misses.iter().flat_map(|(_, miss)| miss::bounds(miss));
    let hot = ranked.lines.first().filter(|line| line.is_hot);
    let empty = match max {
        _ if lag.is_empty() => Some(labels.no_series),
        0 => Some(labels.no_lag),
        _ => None,
    };
    let values = Values {
        title: labels.title,
        subtitle: labels.subtitle,
        unit: "records",
        // Leave space for the label above the hot line's peak.
        max: bounds.fold(max as f64, f64::max) * if hot.is_some() { 1.08 } else { 1.0 },
        empty,
        ..Values::default()
    };
    let mut drawing = close_ups::sheet(format!("{}: {}", labels.title, title(record)), record);
    let frame = Frame::paint(&mut drawing, record, &values);
    rebalances::mark(&mut drawing, &frame, rebalances);
    members::paint(&mut drawing, &frame, record);
    for (_, miss) in &totals.misses {
        miss::paint_bounds(&mut drawing, &frame, miss);
    }
    if max > 0 {
        band(&mut drawing, &frame, record, &ranked.rest);
        // Paint the worst series last, on top of the others and their sum.
        let lines = ranked
            .lines
            .iter()
            .rev()
            .map(|line| (line.series, line.colour, line.width));
        for (series, colour, width) in totals.sum.iter().map(|sum| (sum, TOTAL, TOTAL_WIDTH)).chain(lines) {
            let at_end = |(bucket, records): (usize, &u64)| at_end_of(&frame, record, bucket, *records);
            if series.partition == ALL_PARTITIONS
                && let Some(range) = record.lag_range(&series.consumer)
            {
                let lowest = range.lowest.iter().enumerate().map(at_end);
                let highest = range.highest.iter().enumerate().map(at_end);
                marks::range(&mut drawing, lowest.zip(highest), colour.alpha(0.2));
            }
            let points = series.records.iter().enumerate().map(at_end);
            drawing.line(frame.curve_from_origin(points), colour, width);
        }
    }
    if let Some(hot) = hot {
        label_hot(&mut drawing, &frame, record, hot, &ranked.name(hot.series));
    }
    let below = legend(&mut drawing, &frame, record, &ranked, totals);
    let below = members::explain(&mut drawing, below, record);
    rebalances::explain(&mut drawing, below, rebalances);
    close_ups::paint(
        &mut drawing,
        record,
        "total lag of the group that is furthest behind, in records",
        |close_up| {
            let values = Vec::from_iter(close_up.lag.iter().map(|records| *records as f64));
            let peak = values.iter().copied().fold(2.0, f64::max);
            let style = (INK, 2.0);
            (vec![close_ups::Line { values, style }], peak)
        },
    );
    drawing
}

/// The series, ordered by descending peak lag.
struct Ranked<'a> {
    lines: Vec<Line<'a>>,
    /// The remaining series, which are drawn together as a band.
    rest: Vec<&'a LagSeries>,
    /// Whether all series belong to one consumer, so that the partition alone identifies a series.
    one_consumer: bool,
}

struct Line<'a> {
    series: &'a LagSeries,
    peak: u64,
    is_hot: bool,
    colour: Colour,
    width: f64,
}

impl<'a> Ranked<'a> {
    fn name(&self, series: &LagSeries) -> String {
        if self.one_consumer {
            series.partition.clone()
        } else {
            format!("{} · {}", series.consumer, series.partition)
        }
    }

    fn of(lag: &'a [LagSeries], peak: impl Fn(&LagSeries) -> u64) -> Ranked<'a> {
        let mut ranked: Vec<(u64, &LagSeries)> = lag.iter().map(|series| (peak(series), series)).collect();
        // The sort is stable, so ties keep the record's order.
        ranked.sort_by_key(|(peak, _)| Reverse(*peak));
        let is_hot = is_hot(&ranked);
        let kept = if lag.len() <= LINES { LINES } else { LINES_BESIDE_BAND };
        let rest = ranked.iter().skip(kept).map(|(_, series)| *series).collect();
        ranked.truncate(kept);
        let colours = is_hot.then_some(HOT).into_iter().chain(OTHERS);
        let line = |(rank, ((peak, series), colour))| {
            let is_hot = is_hot && rank == 0;
            Line {
                series,
                peak,
                is_hot,
                colour,
                width: if is_hot { HOT_WIDTH } else { WIDTH },
            }
        };
        Ranked {
            lines: ranked.into_iter().zip(colours).enumerate().map(line).collect(),
            rest,
            one_consumer: lag.windows(2).all(|pair| pair[0].consumer == pair[1].consumer),
        }
    }
}

/// Whether the worst series is hot: its peak is at least three times the median. A lag below 100 records is never hot,
/// however small the others are.
fn is_hot(ranked: &[(u64, &LagSeries)]) -> bool {
    let [(worst, _), _, ..] = ranked else { return false };
    let (median, _) = ranked[ranked.len() / 2];
    *worst >= 100 && *worst / 3 >= median
}

/// The highest lag after start-up. For a total, this is the same figure that the terminal prints.
fn peak(record: &RunRecord, series: &LagSeries) -> u64 {
    let group = record.details.account.groups.get(&series.consumer);
    // Older run records store the peak lag only for the group that was furthest behind.
    let mut trials = record.details.figures.trials().iter();
    let headline = trials.find(|trial| trial.peak_lag_group.as_ref() == Some(&series.consumer));
    // A partition that has all of the lag must show the same peak as the total.
    let has_all = (record.lag_range(&series.consumer)).is_some_and(|range| range.highest == series.records);
    match group.and_then(|group| group.peak_lag).or_else(|| headline?.peak_lag) {
        Some(peak) if has_all || series.partition == ALL_PARTITIONS => peak,
        _ => chart::peak_after_start_up(record, &series.records),
    }
}

/// The point for a bucket's lag, which is plotted at the end of the bucket.
fn at_end_of(frame: &Frame, record: &RunRecord, bucket: usize, records: u64) -> (f64, f64) {
    frame.at((bucket + 1) as f64 * record.bucket_seconds, records as f64)
}

/// Paints the area between the min and the max of the `rest` series at each time.
fn band(drawing: &mut Drawing, frame: &Frame, record: &RunRecord, rest: &[&LagSeries]) {
    let buckets = record.throughput.produced.len();
    let column = |bucket: usize| rest.iter().map(move |series| series.records[bucket]);
    let upper = (0..buckets).filter_map(|bucket| Some((bucket, column(bucket).max()?)));
    let lower = (0..buckets)
        .rev()
        .filter_map(|bucket| Some((bucket, column(bucket).min()?)));
    let corners = upper
        .chain(lower)
        .map(|(bucket, records)| at_end_of(frame, record, bucket, records));
    let points: Vec<_> = std::iter::once(frame.at(0.0, 0.0)).chain(corners).collect();
    if !rest.is_empty() {
        drawing.shapes.push(Shape::Area { points, colour: REST });
    }
}

/// Labels the hot partition just above its peak, where no line can be in the way.
fn label_hot(drawing: &mut Drawing, frame: &Frame, record: &RunRecord, hot: &Line<'_>, name: &str) {
    let Some(bucket) = hot.series.records.iter().rposition(|records| *records >= hot.peak) else {
        return;
    };
    let (x, y) = at_end_of(frame, record, bucket, hot.peak);
    let caption = format!("{name}: {} records behind", thousands(hot.peak));
    let half = text::width(&caption, 14.0, true) / 2.0;
    let middle = x.min(RIGHT - half - 8.0).max(LEFT + half + 8.0);
    let baseline = y - 12.0;
    let white = Colour::hex(0xff_ffff).alpha(0.9);
    drawing.rect(
        (middle - half - 5.0, baseline - 14.0),
        (middle + half + 5.0, baseline + 4.0),
        white,
    );
    drawing.disc((x, y), 5.0, HOT);
    drawing.text(
        Text::new((middle, baseline), 14.0, INK, caption)
            .bold()
            .anchored(Anchor::Middle),
    );
}

/// Paints the legend, and returns the y coordinate at which it ends.
fn legend(drawing: &mut Drawing, frame: &Frame, record: &RunRecord, ranked: &Ranked<'_>, totals: &Totals<'_>) -> f64 {
    let mut y = frame.legend_top();
    if ranked.lines.is_empty() {
        return y;
    }
    let rows = 1 + totals.misses.len() + ranked.lines.len();
    let step = ((BOTTOM - y) / rows as f64).clamp(14.0, 21.0);
    let mut entries = Vec::new();
    if let Some(sum) = &totals.sum {
        y += step;
        drawing.line(vec![(LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5)], TOTAL, TOTAL_WIDTH);
        entries.push(Entry {
            y,
            name: format!("{} · total", sum.consumer),
            figure: thousands(peak(record, sum)),
            bold: true,
        });
    }
    for (measured, _) in &totals.misses {
        y += step;
        drawing.dashes((LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5), BAD, 2.0);
        let bound = format!("{} {}", measured.what, measured.bounds);
        drawing.text(Text::new((LEGEND + 32.0, y), LEGEND_TEXT, BAD, bound));
    }
    for line in &ranked.lines {
        y += step;
        let sample = vec![(LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5)];
        drawing.line(sample, line.colour, line.width.max(2.5));
        let name = ranked.name(line.series);
        entries.push(Entry {
            y,
            name,
            figure: thousands(line.peak),
            bold: line.is_hot,
        });
    }
    if !ranked.rest.is_empty() {
        y += step;
        drawing.rect((LEGEND, y - 11.0), (LEGEND + 22.0, y + 1.0), REST);
        let peak = ranked.rest.iter().map(|series| peak(record, series)).max().unwrap_or(0);
        let name = format!("range of {} others", ranked.rest.len());
        entries.push(Entry::new(y, name, thousands(peak)));
    }
    let header = if chart::start_up(record) > 0.0 {
        "peak after start-up"
    } else {
        "peak"
    };
    list(drawing, frame, header, entries);
    y
}

/// A line of a legend.
pub(super) struct Entry {
    /// The y coordinate of the baseline.
    pub y: f64,
    pub name: String,
    pub figure: String,
    pub bold: bool,
}

impl Entry {
    pub fn new(y: f64, name: String, figure: String) -> Entry {
        Entry {
            y,
            name,
            figure,
            bold: false,
        }
    }
}

/// Writes the legend's names untruncated, with the figures in a column beside them.
pub(super) fn list(drawing: &mut Drawing, frame: &Frame, header: &str, entries: Vec<Entry>) {
    let texts = |Entry { y, name, figure, bold }| {
        let text = |text| Text {
            bold,
            ..Text::new((LEGEND + 32.0, y), LEGEND_TEXT, INK, text)
        };
        (text(name), text(figure))
    };
    let texts: Vec<(Text, Text)> = entries.into_iter().map(texts).collect();
    let ends = texts
        .iter()
        .map(|(name, figure)| name.at.0 + name.width() + 10.0 + figure.width());
    let right = ends.fold(LEGEND_END, f64::max);
    drawing.text(Text::new((right, frame.legend_top()), 12.0, QUIET, header).anchored(Anchor::End));
    for (name, figure) in texts {
        let at = (right, name.at.1);
        drawing.text(name);
        drawing.text(Text { at, ..figure }.anchored(Anchor::End));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_partition_is_hot_when_most_others_are_far_below_it() {
        for (peaks, hot) in [
            (&[][..], false),
            (&[5_000][..], false),
            (&[90, 1, 0][..], false),
            (&[100, 1, 0][..], true),
            (&[100_000, 40_000][..], false),
            (&[1_000, 100_000, 900, 40_000][..], true),
            (&[300, 300, 300, 299][..], false),
            (&[u64::MAX, u64::MAX][..], false),
        ] {
            let series = |records: &u64| LagSeries {
                consumer: "readers".into(),
                partition: "orders/0".into(),
                records: vec![*records],
            };
            let lag: Vec<_> = peaks.iter().map(series).collect();
            let ranked = Ranked::of(&lag, |series| series.records[0]);
            assert_eq!(
                ranked.lines.iter().filter(|line| line.is_hot).count(),
                usize::from(hot),
                "{peaks:?}"
            );
            assert!(ranked.lines.is_sorted_by_key(|line| Reverse(line.peak)));
        }
    }

    #[test]
    fn up_to_twelve_series_are_lines_and_more_become_eight_and_a_band() {
        for (count, lines, rest) in [(0, 0, 0), (1, 1, 0), (12, 12, 0), (13, 8, 5), (60, 8, 52)] {
            let series = |number: usize| LagSeries {
                consumer: "readers".into(),
                partition: format!("orders/{number}"),
                records: vec![number as u64 * 1_000],
            };
            let lag: Vec<_> = (0..count).map(series).collect();
            let ranked = Ranked::of(&lag, |series| series.records[0]);
            assert_eq!((ranked.lines.len(), ranked.rest.len()), (lines, rest));
        }
    }
}
