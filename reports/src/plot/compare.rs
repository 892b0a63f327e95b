//! Several runs side by side: their throughput and lag, and what else tells them apart if they are about more than that.

use super::lag::{HOT, OTHERS};
use super::operations::{self, CROSS_ZONE, Line, RECEIVED, SENT, THROTTLE_TIME, TO_COPY, Unit};
use super::scene::{Anchor, Colour, HEIGHT, Mark, Scene, Text, WIDTH};
use super::sheet::{INK, QUIET, SMALL};
use super::{marks, share, text, ticks};
use crate::chart::{self, steady};
use crate::latency::Span;
use crate::numbers::{counted, thousands};
use crate::record::RunRecord;

const MARGIN: f64 = 28.0;
/// The upper side of the first row of fields.
const TOP: f64 = 88.0;
const GRID: Colour = Colour::hex(0xe3_e6ea);
const AXIS: Colour = Colour::hex(0x9a_a1ab);
/// A partition that is not the worst.
const OTHER: Colour = Colour::hex(0x8a_9bb5);
/// The height that throughput adds to a run.
const STRIP: f64 = 84.0;
const LABEL: f64 = 11.0;
/// The most runs that get a column each.
const COLUMNS: usize = 4;
/// The rates of network cards are means of this many buckets.
const SMOOTHED: usize = 9;

/// One run: its partitions' lag, the worst first.
struct Field<'a> {
    record: &'a RunRecord,
    series: Vec<(String, Vec<u64>)>,
}

/// Fields in a grid, the worst first, in the same scale: what is low in one is low in all.
pub fn scene(name: &str, records: &[RunRecord]) -> Scene {
    if records.len() <= COLUMNS && records.iter().any(|record| !record.operations.share_groups.is_empty()) {
        let said = "a line for each group; retries and the rows below them are totals so far; a row shares one scale";
        return in_columns(name, said, records, &queue_rows(records));
    }
    if records.len() <= COLUMNS && records.iter().any(is_about_more_than_lag) {
        let said = "a line for each consumer, broker (smoothed), topic or client; the panels of a row share one scale";
        return in_columns(name, said, records, &operations_rows(records));
    }
    let mut fields: Vec<Field<'_>> = records.iter().map(Field::of).collect();
    // The sort is stable: equals stay in the given order.
    fields.sort_by_key(|field| core::cmp::Reverse(field.peak()));
    let drawn = fields
        .iter()
        .flat_map(|field| &field.series)
        .flat_map(|(_, records)| records);
    let worst = drawn.copied().max().unwrap_or(0);
    let seconds = records.iter().map(|record| record.sim_seconds).fold(1.0, f64::max);
    let said =
        "above: records/s processed; below: lag of each partition, the highest in orange; all runs share their scales";
    let mut scene = headed("Lag compared", name, said);
    if fields.is_empty() {
        return scene;
    }
    let columns = match fields.len() {
        1 => 1,
        2 | 4 => 2,
        _ => 3,
    };
    let rows = fields.len().div_ceil(columns);
    let (width, height) = (
        (WIDTH - 2.0 * MARGIN) / columns as f64,
        (HEIGHT - TOP - 20.0) / rows as f64,
    );
    // Each field has a strip for its throughput.
    let height = height + STRIP;
    scene.height += STRIP * rows as f64;
    let rates = ticks::upto(throughput_axis(records), 4);
    let values = ticks::upto(worst as f64, if rows > 1 { 4 } else { 6 });
    for (place, field) in fields.iter().enumerate() {
        let (column, row) = ((place % columns) as f64, (place / columns) as f64);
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
        strip.heading(&mut scene, field.record, strip.top - 10.0);
        strip.throughput(&mut scene, field.record, &rates);
        panel.paint(&mut scene, field, &values);
    }
    scene
}

fn throughput_axis(records: &[RunRecord]) -> f64 {
    let axis =
        |record: &RunRecord| chart::rate_axis_of(record, [&steady::rates_of(record, record.useful_throughput())[..]]);
    records.iter().map(axis).fold(0.0, f64::max)
}

/// Whether the run moved partitions, was throttled, or has a measure of a time.
fn is_about_more_than_lag(record: &RunRecord) -> bool {
    let is_timed = record.measures.iter().any(|measure| measure.unit == "ms");
    is_timed || !record.operations.moves.is_empty() || !record.operations.throttles.is_empty()
}

/// A quantity, and its lines in each run.
type Row = (&'static str, Unit, Vec<Vec<Line>>);

/// The lag, and each quantity of share groups that is not zero throughout.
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
    // Copies load the brokers that send them.
    let has_moves = records.iter().any(|record| !record.operations.moves.is_empty());
    let network = if has_moves { SENT } else { RECEIVED };
    for chart in [network, CROSS_ZONE, TO_COPY, THROTTLE_TIME] {
        let mut runs: Vec<Vec<Line>> = records.iter().map(chart.lines).collect();
        // A large message counts at once, which makes single buckets jump.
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

/// A sheet with a heading, and below it what the cells show.
fn headed(what: &str, name: &str, said: &str) -> Scene {
    let mut scene = Scene::titled(format!("{what}: {name}"));
    let heading = format!("{name} — {}", what.to_lowercase());
    scene.text(Text::new((MARGIN, 44.0), 22.0, INK, heading).bold());
    let said = format!("{said}; dashes: the load ends");
    scene.text(Text::new((MARGIN, 66.0), 14.0, QUIET, said));
    scene
}

/// A column for each run, in the given order.
fn in_columns(name: &str, said: &str, records: &[RunRecord], rows: &[Row]) -> Scene {
    let mut scene = headed("Compared", name, said);
    let (left, top) = (MARGIN + 100.0, TOP + 14.0);
    let width = (WIDTH - MARGIN - left) / records.len() as f64;
    let height = (HEIGHT - top - 24.0) / rows.len() as f64;
    let seconds = records.iter().map(|record| record.sim_seconds).fold(1.0, f64::max);
    let rates = ticks::upto(throughput_axis(records), 4);
    scene.text(Text::new((MARGIN, top + STRIP / 2.0), 13.0, INK, "Throughput").bold());
    scene.text(Text::new((MARGIN, top + STRIP / 2.0 + 17.0), SMALL, QUIET, "records/s"));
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
        strip.heading(&mut scene, record, strip.top - 12.0);
        strip.throughput(&mut scene, record, &rates);
    }
    scene.height += STRIP;
    let top = top + STRIP;
    for (row, (title, unit, runs)) in rows.iter().enumerate() {
        let max = runs.iter().flatten().map(operations::peak).fold(0.0, f64::max);
        let (unit, factor) = unit.multiple(max);
        let values = ticks::upto(max / factor, if rows.len() > 5 { 2 } else { 4 });
        let middle = top + (row as f64 + 0.5) * height;
        scene.text(Text::new((MARGIN, middle), 13.0, INK, *title).bold());
        scene.text(Text::new((MARGIN, middle + 17.0), SMALL, QUIET, unit));
        for (column, (record, lines)) in records.iter().zip(runs).enumerate() {
            let panel = panel(column, top + row as f64 * height, height, &values);
            panel.grid(&mut scene, record, &values);
            if row + 1 == rows.len() {
                panel.times(&mut scene);
            }
            for (line, colour) in lines.iter().zip(OTHERS.into_iter().cycle()) {
                let points = operations::points(line, record).map(|(time, value)| panel.at(time, value / factor));
                scene.line(points.collect(), colour, 1.5);
            }
        }
    }
    scene
}

/// The lag of each group, and of consumers without one, in all their partitions.
fn total_lag(record: &RunRecord) -> Vec<Line> {
    record
        .lag_peaks()
        .iter()
        .map(|(name, total)| operations::line(name, total))
        .collect()
}

impl<'a> Field<'a> {
    /// Groups' lag if there are groups: what they have not committed yet they have not done.
    fn of(record: &'a RunRecord) -> Field<'a> {
        let mut lag = record.group_lag_peaks();
        if lag.is_empty() {
            lag = record.lag_peaks_by_partition();
        }
        let mut series = Vec::from_iter(lag.into_iter().map(|lag| (lag.partition, lag.records)));
        series.sort_by_key(|(_, records)| core::cmp::Reverse(chart::peak_after_start_up(record, records)));
        Field { record, series }
    }

    fn peak(&self) -> u64 {
        self.series
            .first()
            .map_or(0, |(_, records)| chart::peak_after_start_up(self.record, records))
    }
}

/// Where a field stands.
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

    fn grid(&self, scene: &mut Scene, record: &RunRecord, values: &[f64]) {
        marks::start_up(scene, (self.left, self.top), self.at(chart::start_up(record), 0.0));
        for fault in record.all_faults() {
            let (left, right) = (self.at(fault.from, 0.0).0, self.at(fault.to, 0.0).0);
            scene.rect(
                (left, self.top),
                (right.max(left + 1.0), self.bottom),
                Colour::hex(0x6b_7280).alpha(0.1),
            );
        }
        if let Some(end) = chart::load_end(record) {
            scene.dashes(self.at(end, self.max), self.at(end, 0.0), AXIS, 1.0);
        }
        for value in values {
            let (x, y) = self.at(0.0, *value);
            scene.line(vec![(x, y), (self.right, y)], GRID, 1.0);
            let label = Text::new((x - 7.0, y + 4.0), LABEL, QUIET, thousands(*value as u64));
            scene.text(label.anchored(Anchor::End));
        }
        scene.line(vec![(self.left, self.bottom), (self.right, self.bottom)], AXIS, 1.5);
    }

    fn throughput(&self, scene: &mut Scene, record: &RunRecord, values: &[f64]) {
        self.grid(scene, record, values);
        let at = |bucket: usize, rate: f64| self.at((bucket as f64 + 0.5) * record.bucket_seconds, rate);
        let rates = steady::rates_of(record, record.useful_throughput());
        let range = steady::range(&record.operations.useful_range, &rates, 1.0);
        let pairs = range
            .iter()
            .enumerate()
            .map(|(bucket, (lowest, highest))| (at(bucket, *lowest), at(bucket, *highest)));
        marks::range(scene, pairs, OTHERS[0].alpha(0.2));
        let rates = rates.iter().copied().enumerate();
        scene.line(
            rates.clone().map(|(bucket, rate)| at(bucket, rate)).collect(),
            OTHERS[0],
            1.5,
        );
        let clipped = rates.filter(|(_, rate)| *rate > self.max);
        let spikes = clipped.map(|(bucket, rate)| (at(bucket, rate).0, rate));
        marks::spikes(scene, spikes.collect(), (self.right, self.top));
        if let Some(anomaly) = chart::anomalies(record).first() {
            let colour = marks::colour_of(anomaly.kind);
            for time in &anomaly.times {
                scene.marks.push(Mark::Disc {
                    at: self.at(*time, 0.0),
                    radius: 3.0,
                    colour,
                });
            }
            let label = Text::new((self.right, self.bottom - 6.0), LABEL, colour, anomaly.label.as_str());
            scene.text(label.bold().anchored(Anchor::End));
        }
    }

    fn times(&self, scene: &mut Scene) {
        let times = ticks::times(self.seconds);
        let every = times.len().div_ceil(6).max(1);
        for (time, label) in times.into_iter().step_by(every) {
            let (x, y) = self.at(time, 0.0);
            scene.text(Text::new((x, y + 16.0), LABEL, QUIET, label).anchored(Anchor::Middle));
        }
    }

    fn heading(&self, scene: &mut Scene, record: &RunRecord, y: f64) {
        let name = record.scenario.rsplit('/').next().unwrap_or(&record.scenario);
        let room = self.right - self.left;
        // A long name gets smaller before it is cut.
        let size = (15.0 * room / text::width(name, 15.0, true)).floor().clamp(9.0, 15.0);
        let name = text::cut(name, size, true, room);
        scene.text(Text::new((self.left, y), size, INK, name).bold());
    }

    fn paint(&self, scene: &mut Scene, field: &Field<'_>, values: &[f64]) {
        let (record, room) = (field.record, self.right - self.left);
        self.grid(scene, record, values);
        self.times(scene);
        let said = match field.series.first() {
            Some((partition, _)) if field.peak() > 0 => match chart::peak_lag(record) {
                Some(total) => format!("peak lag {}; {partition} lags most", counted(total, "record")),
                None => format!("{partition}: peak lag {}", counted(field.peak(), "record")),
            },
            Some(_) => "no lag".to_owned(),
            None => "no consumers".to_owned(),
        };
        let said = text::cut_front(&said, SMALL, false, room);
        scene.text(Text::new((self.left, self.top - 8.0), SMALL, QUIET, said));
        for (rank, (_, records)) in field.series.iter().enumerate().rev() {
            let (colour, width) = if rank == 0 { (HOT, 2.6) } else { (OTHER, 1.3) };
            let points = records.iter().enumerate();
            let points =
                points.map(|(bucket, records)| self.at((bucket + 1) as f64 * record.bucket_seconds, *records as f64));
            scene.line(
                std::iter::once(self.at(0.0, 0.0)).chain(points).collect(),
                colour,
                width,
            );
            let worst = field.peak();
            if rank == 0
                && worst > 0
                && let Some(bucket) = records.iter().rposition(|records| *records == worst)
            {
                scene.marks.push(Mark::Disc {
                    at: self.at((bucket + 1) as f64 * record.bucket_seconds, worst as f64),
                    radius: 4.0,
                    colour: HOT,
                });
            }
        }
    }
}
