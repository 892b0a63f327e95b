//! Plots several runs side by side: their throughput and lag, and other quantities where those are relevant.

use super::drawing::{Anchor, Colour, Drawing, HEIGHT, Text, WIDTH};
use super::frame::{AXIS, GRID};
use super::lag::{HOT, OTHERS};
use super::operations::{self, CROSS_ZONE, Line, RECEIVED, SENT, THROTTLE_TIME, TO_COPY, Unit};
use super::sheet::{INK, QUIET, SMALL};
use super::{marks, share, text, ticks};
use crate::chart::{self, smoothing};
use crate::latency::Span;
use crate::numbers::{counted, thousands};
use crate::record::RunRecord;

const MARGIN: f64 = 28.0;
/// The top edge of the first row of cells.
const TOP: f64 = 88.0;
/// The colour of all partitions except the one with the highest lag.
const OTHER: Colour = Colour::hex(0x8a_9bb5);
/// The height of a run's throughput strip.
const STRIP: f64 = 84.0;
const LABEL: f64 = 11.0;
/// The maximum number of runs for the layout with one column per run.
const COLUMNS: usize = 4;
/// Network rates are averaged over this many buckets.
const SMOOTHED: usize = 9;

/// One run's cell in the grid, with the lag of each partition, worst first.
struct RunCell<'a> {
    record: &'a RunRecord,
    series: Vec<(String, Vec<u64>)>,
}

/// The comparison plot. By default a grid with a cell per run, worst first, all on the same scale.
pub fn drawing(name: &str, records: &[RunRecord]) -> Drawing {
    if records.len() <= COLUMNS && records.iter().any(|record| !record.operations.share_groups.is_empty()) {
        let caption =
            "a line for each group; retries and the rows below them are totals so far; a row shares one scale";
        return in_columns(name, caption, records, &queue_rows(records));
    }
    if records.len() <= COLUMNS && records.iter().any(is_about_more_than_lag) {
        let caption =
            "a line for each consumer, broker (smoothed), topic or client; the panels of a row share one scale";
        return in_columns(name, caption, records, &operations_rows(records));
    }
    let mut cells: Vec<RunCell<'_>> = records.iter().map(RunCell::of).collect();
    // The sort is stable, so ties keep the given order.
    cells.sort_by_key(|cell| core::cmp::Reverse(cell.peak()));
    let drawn = cells
        .iter()
        .flat_map(|cell| &cell.series)
        .flat_map(|(_, records)| records);
    let worst = drawn.copied().max().unwrap_or(0);
    let seconds = records.iter().map(|record| record.sim_seconds).fold(1.0, f64::max);
    let caption =
        "above: records/s processed; below: lag of each partition, the highest in orange; all runs share their scales";
    let mut drawing = headed("Lag compared", name, caption);
    if cells.is_empty() {
        return drawing;
    }
    let columns = match cells.len() {
        1 => 1,
        2 | 4 => 2,
        _ => 3,
    };
    let rows = cells.len().div_ceil(columns);
    let (width, height) = (
        (WIDTH - 2.0 * MARGIN) / columns as f64,
        (HEIGHT - TOP - 20.0) / rows as f64,
    );
    // Each cell has a strip for its throughput.
    let height = height + STRIP;
    drawing.height += STRIP * rows as f64;
    let rates = ticks::upto(throughput_axis(records), 4);
    let values = ticks::upto(worst as f64, if rows > 1 { 4 } else { 6 });
    for (index, cell) in cells.iter().enumerate() {
        let (column, row) = ((index % columns) as f64, (index / columns) as f64);
        let panel = Panel {
            left: MARGIN + column * width + 52.0,
            right: MARGIN + (column + 1.0) * width - 14.0,
            top: TOP + row * height + 44.0 + STRIP,
            bottom: TOP + (row + 1.0) * height - 26.0,
            max: *values.last().expect("an axis has ticks"),
            seconds,
        };
        let strip = Panel {
            top: panel.top - STRIP - 12.0,
            bottom: panel.top - 30.0,
            max: *rates.last().expect("an axis has ticks"),
            ..panel
        };
        strip.heading(&mut drawing, cell.record, strip.top - 10.0);
        strip.throughput(&mut drawing, cell.record, &rates);
        panel.paint(&mut drawing, cell, &values);
    }
    drawing
}

fn throughput_axis(records: &[RunRecord]) -> f64 {
    let axis = |record: &RunRecord| {
        chart::rate_axis_of(record, [&smoothing::rates_of(record, record.useful_throughput())[..]])
    };
    records.iter().map(axis).fold(0.0, f64::max)
}

/// Whether the run moved partitions, was throttled, or has a measure of a time.
fn is_about_more_than_lag(record: &RunRecord) -> bool {
    let is_timed = record.measures.iter().any(|measure| measure.unit == "ms");
    is_timed || !record.operations.moves.is_empty() || !record.operations.throttles.is_empty()
}

/// A row of the column layout: a quantity's title, its unit, and its lines in each run.
type Row = (&'static str, Unit, Vec<Vec<Line>>);

/// A row for the lag, and one for each share group quantity that is not always zero.
fn queue_rows(records: &[RunRecord]) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for (title, lines) in records.iter().flat_map(share::compared) {
        match rows.iter_mut().find(|(known, ..)| *known == title) {
            Some((.., runs)) => runs.push(lines),
            None => rows.push((title, Unit::Records, vec![lines])),
        }
    }
    rows.retain(|(.., runs)| runs.iter().flatten().any(|line| operations::peak(line) > 0.0));
    rows.insert(0, ("Lag", Unit::Records, records.iter().map(total_lag).collect()));
    rows
}

/// A row for each quantity that any of the runs has.
fn operations_rows(records: &[RunRecord]) -> Vec<Row> {
    let mut rows: Vec<Row> = vec![("Lag", Unit::Records, records.iter().map(total_lag).collect())];
    for (title, span) in [("Publish p99", Span::Publish), ("End to end p99", Span::EndToEnd)] {
        let runs = records.iter().map(|record| operations::p99(record, span));
        rows.push((title, Unit::Millis, runs.collect()));
    }
    // A reassignment loads the brokers that send the data, so show outgoing traffic.
    let has_moves = records.iter().any(|record| !record.operations.moves.is_empty());
    let network = if has_moves { SENT } else { RECEIVED };
    for chart in [network, CROSS_ZONE, TO_COPY, THROTTLE_TIME] {
        let mut runs: Vec<Vec<Line>> = records.iter().map(chart.lines).collect();
        // A large message is counted in a single bucket, which causes spikes, so smooth the rates.
        if matches!(chart.unit, Unit::BytesPerSecond) {
            runs.iter_mut()
                .flatten()
                .for_each(|line| *line = operations::smoothed(line, SMOOTHED));
        }
        rows.push((chart.title, chart.unit, runs));
    }
    rows.retain(|(_, _, runs)| runs.iter().any(|lines| !lines.is_empty()));
    rows
}

/// A drawing with a heading, and below it a caption that explains the cells.
fn headed(what: &str, name: &str, caption: &str) -> Drawing {
    let mut drawing = Drawing::titled(format!("{what}: {name}"));
    let heading = format!("{name} — {}", what.to_lowercase());
    drawing.text(Text::new((MARGIN, 44.0), 22.0, INK, heading).bold());
    let caption = format!("{caption}; dashes: the load ends");
    drawing.text(Text::new((MARGIN, 66.0), 14.0, QUIET, caption));
    drawing
}

/// A column for each run, in the given order.
fn in_columns(name: &str, caption: &str, records: &[RunRecord], rows: &[Row]) -> Drawing {
    let mut drawing = headed("Compared", name, caption);
    let (left, top) = (MARGIN + 100.0, TOP + 14.0);
    let width = (WIDTH - MARGIN - left) / records.len() as f64;
    let height = (HEIGHT - top - 24.0) / rows.len() as f64;
    let seconds = records.iter().map(|record| record.sim_seconds).fold(1.0, f64::max);
    let rates = ticks::upto(throughput_axis(records), 4);
    drawing.text(Text::new((MARGIN, top + STRIP / 2.0), 13.0, INK, "Throughput").bold());
    drawing.text(Text::new((MARGIN, top + STRIP / 2.0 + 17.0), SMALL, QUIET, "records/s"));
    let panel = |column: usize, top: f64, height: f64, values: &[f64]| Panel {
        left: left + column as f64 * width + 56.0,
        right: left + (column + 1) as f64 * width - 8.0,
        top: top + 14.0,
        bottom: top + height - 8.0,
        max: *values.last().expect("an axis has ticks"),
        seconds,
    };
    for (column, record) in records.iter().enumerate() {
        let strip = panel(column, top, STRIP, &rates);
        strip.heading(&mut drawing, record, strip.top - 12.0);
        strip.throughput(&mut drawing, record, &rates);
    }
    drawing.height += STRIP;
    let top = top + STRIP;
    for (row, (title, unit, runs)) in rows.iter().enumerate() {
        let max = runs.iter().flatten().map(operations::peak).fold(0.0, f64::max);
        let (unit, factor) = unit.multiple(max);
        let values = ticks::upto(max / factor, if rows.len() > 5 { 2 } else { 4 });
        let middle = top + (row as f64 + 0.5) * height;
        drawing.text(Text::new((MARGIN, middle), 13.0, INK, *title).bold());
        drawing.text(Text::new((MARGIN, middle + 17.0), SMALL, QUIET, unit));
        for (column, (record, lines)) in records.iter().zip(runs).enumerate() {
            let panel = panel(column, top + row as f64 * height, height, &values);
            panel.grid(&mut drawing, record, &values);
            if row + 1 == rows.len() {
                panel.times(&mut drawing);
            }
            for (line, colour) in lines.iter().zip(OTHERS.into_iter().cycle()) {
                let points = operations::points(line, record).map(|(time, value)| panel.at(time, value / factor));
                drawing.line(points.collect(), colour, 1.5);
            }
        }
    }
    drawing
}

/// The lag of each group, and of consumers without a group, summed over their partitions.
fn total_lag(record: &RunRecord) -> Vec<Line> {
    record
        .lag_peaks()
        .iter()
        .map(|(name, total)| operations::line(name, total))
        .collect()
}

impl<'a> RunCell<'a> {
    /// Prefers group lag if there are groups, since a record is not done until its offset is committed.
    fn of(record: &'a RunRecord) -> RunCell<'a> {
        let mut lag = record.group_lag_peaks();
        if lag.is_empty() {
            lag = record.lag_peaks_by_partition();
        }
        let mut series = Vec::from_iter(lag.into_iter().map(|lag| (lag.partition, lag.records)));
        series.sort_by_key(|(_, records)| core::cmp::Reverse(chart::peak_after_start_up(record, records)));
        RunCell { record, series }
    }

    fn peak(&self) -> u64 {
        self.series
            .first()
            .map_or(0, |(_, records)| chart::peak_after_start_up(self.record, records))
    }
}

/// The position and scale of one panel.
struct Panel {
    left: f64,
    right: f64,
    top: f64,
    bottom: f64,
    max: f64,
    seconds: f64,
}

impl Panel {
    fn at(&self, seconds: f64, value: f64) -> (f64, f64) {
        let x = self.left + (self.right - self.left) * (seconds / self.seconds).min(1.0);
        (
            x,
            self.bottom - (self.bottom - self.top) * value.min(self.max) / self.max,
        )
    }

    fn grid(&self, drawing: &mut Drawing, record: &RunRecord, values: &[f64]) {
        marks::start_up(drawing, (self.left, self.top), self.at(chart::start_up(record), 0.0));
        for fault in record.all_faults() {
            let (left, right) = (self.at(fault.from, 0.0).0, self.at(fault.to, 0.0).0);
            drawing.rect(
                (left, self.top),
                (right.max(left + 1.0), self.bottom),
                Colour::hex(0x6b_7280).alpha(0.1),
            );
        }
        if let Some(end) = chart::load_end(record) {
            drawing.dashes(self.at(end, self.max), self.at(end, 0.0), AXIS, 1.0);
        }
        for value in values {
            let (x, y) = self.at(0.0, *value);
            drawing.line(vec![(x, y), (self.right, y)], GRID, 1.0);
            let label = Text::new((x - 7.0, y + 4.0), LABEL, QUIET, thousands(*value as u64));
            drawing.text(label.anchored(Anchor::End));
        }
        drawing.line(vec![(self.left, self.bottom), (self.right, self.bottom)], AXIS, 1.5);
    }

    fn throughput(&self, drawing: &mut Drawing, record: &RunRecord, values: &[f64]) {
        self.grid(drawing, record, values);
        let at = |bucket: usize, rate: f64| self.at((bucket as f64 + 0.5) * record.bucket_seconds, rate);
        let rates = smoothing::rates_of(record, record.useful_throughput());
        let range = smoothing::range(&record.operations.useful_range, &rates, 1.0);
        let pairs = range
            .iter()
            .enumerate()
            .map(|(bucket, (lowest, highest))| (at(bucket, *lowest), at(bucket, *highest)));
        marks::range(drawing, pairs, OTHERS[0].alpha(0.2));
        let rates = rates.iter().copied().enumerate();
        drawing.line(
            rates.clone().map(|(bucket, rate)| at(bucket, rate)).collect(),
            OTHERS[0],
            1.5,
        );
        let clipped = rates.filter(|(_, rate)| *rate > self.max);
        let spikes = clipped.map(|(bucket, rate)| (at(bucket, rate).0, rate));
        marks::spikes(drawing, spikes.collect(), (self.right, self.top));
        if let Some(anomaly) = chart::anomalies(record).first() {
            let colour = marks::colour_of(anomaly.kind);
            for time in &anomaly.times {
                drawing.disc(self.at(*time, 0.0), 3.0, colour);
            }
            let label = Text::new((self.right, self.bottom - 6.0), LABEL, colour, anomaly.label.as_str());
            drawing.text(label.bold().anchored(Anchor::End));
        }
    }

    fn times(&self, drawing: &mut Drawing) {
        let times = ticks::times(self.seconds);
        let every = times.len().div_ceil(6).max(1);
        for (time, label) in times.into_iter().step_by(every) {
            let (x, y) = self.at(time, 0.0);
            drawing.text(Text::new((x, y + 16.0), LABEL, QUIET, label).anchored(Anchor::Middle));
        }
    }

    fn heading(&self, drawing: &mut Drawing, record: &RunRecord, y: f64) {
        let name = record.scenario.rsplit('/').next().unwrap_or(&record.scenario);
        let space = self.right - self.left;
        // Shrink the font of a long name before truncating it.
        let size = (15.0 * space / text::width(name, 15.0, true)).floor().clamp(9.0, 15.0);
        let name = text::cut(name, size, true, space);
        drawing.text(Text::new((self.left, y), size, INK, name).bold());
    }

    fn paint(&self, drawing: &mut Drawing, cell: &RunCell<'_>, values: &[f64]) {
        let (record, space) = (cell.record, self.right - self.left);
        self.grid(drawing, record, values);
        self.times(drawing);
        let caption = match cell.series.first() {
            Some((partition, _)) if cell.peak() > 0 => match chart::peak_lag(record) {
                Some(total) => format!("peak lag {}; {partition} lags most", counted(total, "record")),
                None => format!("{partition}: peak lag {}", counted(cell.peak(), "record")),
            },
            Some(_) => "no lag".to_owned(),
            None => "no consumers".to_owned(),
        };
        let caption = text::cut_front(&caption, SMALL, false, space);
        drawing.text(Text::new((self.left, self.top - 8.0), SMALL, QUIET, caption));
        for (rank, (_, records)) in cell.series.iter().enumerate().rev() {
            let (colour, width) = if rank == 0 { (HOT, 2.6) } else { (OTHER, 1.3) };
            let points = records.iter().enumerate();
            let points =
                points.map(|(bucket, records)| self.at((bucket + 1) as f64 * record.bucket_seconds, *records as f64));
            drawing.line(
                std::iter::once(self.at(0.0, 0.0)).chain(points).collect(),
                colour,
                width,
            );
            let worst = cell.peak();
            if rank == 0
                && worst > 0
                && let Some(bucket) = records.iter().rposition(|records| *records == worst)
            {
                drawing.disc(
                    self.at((bucket + 1) as f64 * record.bucket_seconds, worst as f64),
                    4.0,
                    HOT,
                );
            }
        }
    }
}
