//! The parts that all plots of a run share: heading, axes, faults and footer, and the mapping from values to sheet
//! coordinates.

use super::drawing::{Anchor, Colour, Drawing, Point, Text};
use super::events::Events;
use super::sheet::{BAD, BOTTOM, GOOD, INK, LEFT, LEGEND, LEGEND_END, MARGIN, QUIET, RIGHT, SMALL, Timeline};
use super::{marks, text, ticks};
use crate::chart;
use crate::numbers::{counted, decimal, thousands};
use crate::outcome::{Outcome, Severity};
use crate::record::RunRecord;
use crate::record_counts::Count;

pub(super) const TOLERATED: Colour = Colour::hex(0xb2_6a00);
pub(super) const GRID: Colour = Colour::hex(0xe3_e6ea);
pub(super) const AXIS: Colour = Colour::hex(0x9a_a1ab);
const AXIS_TEXT: f64 = 13.0;

/// Describes the values that a plot shows, and their axis.
#[derive(Default)]
pub struct Values<'a> {
    /// The name of the plotted quantity, shown as the legend's heading.
    pub title: &'a str,
    /// The legend's subtitle, which explains what a value means.
    pub subtitle: &'a str,
    /// The unit label of the value axis.
    pub unit: &'a str,
    /// The value axis extends at least to this value.
    pub max: f64,
    /// If set, the value axis is logarithmic and starts at or below this value. Otherwise it is linear and starts at 0.
    pub min: Option<f64>,
    /// If set, the x axis shows percentiles instead of time, up to this many nines (3 means 99.9 %).
    pub nines: Option<u32>,
    /// The message to show when there are no values.
    pub empty: Option<&'a str>,
    /// If not empty, the y axis shows these row names, from top to bottom, instead of values.
    pub rows: &'a [String],
}

/// The painted frame of a plot.
pub struct Frame {
    timeline: Timeline,
    nines: Option<u32>,
    /// The y coordinate of the plot's top edge.
    pub top: f64,
    /// The space between the top edge and the end of the value axis.
    headroom: f64,
    min: Option<f64>,
    max: f64,
}

impl Frame {
    /// Paints everything but the values.
    pub fn paint(drawing: &mut Drawing, record: &RunRecord, values: &Values<'_>) -> Frame {
        let ticks = match values.min {
            Some(min) => ticks::decades(min, values.max),
            None if values.unit.ends_with("/s") => ticks::rates(values.max, 6),
            None => ticks::upto(values.max, 6),
        };
        Frame::paint_with_axis(drawing, record, values, &ticks, decimal, 0.0)
    }

    /// Like `paint`, but with custom ticks and labels, on a value axis that ends `headroom` below the plot's top edge.
    pub fn paint_with_axis(
        drawing: &mut Drawing,
        record: &RunRecord,
        values: &Values<'_>,
        ticks: &[f64],
        label: fn(f64) -> String,
        headroom: f64,
    ) -> Frame {
        let below = heading(drawing, record);
        let timeline = Timeline::of(record);
        let events = values.nines.is_none().then(|| Events::of(record, timeline));
        let max = match values.rows.len() {
            0 => *ticks.last().expect("an axis has ticks"),
            rows => rows as f64,
        };
        let frame = Frame {
            timeline,
            nines: values.nines,
            top: below + events.as_ref().map_or(10.0, Events::height) + 14.0,
            headroom,
            min: values.min.map(|_| ticks[0]),
            max,
        };
        if let Some(events) = &events {
            marks::start_up(
                drawing,
                (LEFT, frame.top),
                (timeline.x(chart::start_up(record)), BOTTOM),
            );
            events.shade(drawing, frame.top);
        }
        match values.rows {
            [] => frame.value_axis(drawing, ticks, label, values.unit),
            rows => frame.row_axis(drawing, rows, values.unit),
        }
        match values.nines {
            Some(nines) => frame.percentile_axis(drawing, nines),
            None => frame.time_axis(drawing),
        }
        if let Some(events) = &events {
            events.name(drawing, frame.top);
        }
        frame.legend_heading(drawing, values);
        if let Some(empty) = values.empty {
            let middle = ((LEFT + RIGHT) / 2.0, (frame.top + BOTTOM) / 2.0);
            drawing.text(Text::new(middle, 17.0, QUIET, empty).anchored(Anchor::Middle));
        }
        footer(drawing, record);
        frame
    }

    /// The sheet coordinates of a value. `position` is a time in seconds, or a quantile on a percentile axis.
    pub fn at(&self, position: f64, value: f64) -> Point {
        let x = match self.nines {
            Some(nines) => LEFT + (RIGHT - LEFT) * (ticks::nines(position) / f64::from(nines)).min(1.0),
            None => self.timeline.x(position),
        };
        let height = match self.min {
            Some(min) => ticks::height(value, min, self.max),
            None => value.min(self.max) / self.max,
        };
        (x, BOTTOM - (BOTTOM - self.top - self.headroom) * height)
    }

    /// The points of a curve that starts at zero when the run begins.
    pub fn curve_from_origin(&self, points: impl Iterator<Item = Point>) -> Vec<Point> {
        std::iter::once(self.at(0.0, 0.0)).chain(points).collect()
    }

    /// Whether a value lies beyond the axis.
    pub fn clips(&self, value: f64) -> bool {
        value > self.max
    }

    /// The baseline of the legend's first line.
    pub fn legend_top(&self) -> f64 {
        self.top + 58.0
    }

    fn value_axis(&self, drawing: &mut Drawing, ticks: &[f64], label: fn(f64) -> String, unit: &str) {
        for tick in ticks {
            let (x, y) = self.at(0.0, *tick);
            drawing.line(vec![(x, y), (RIGHT, y)], GRID, 1.0);
            let label = Text::new((x - 10.0, y + 4.5), AXIS_TEXT, QUIET, label(*tick));
            drawing.text(label.anchored(Anchor::End));
        }
        let unit = Text::new((LEFT - 10.0, self.top - 15.0), AXIS_TEXT, INK, unit);
        drawing.text(unit.bold().anchored(Anchor::End));
    }

    /// The y coordinates of a row's top and bottom.
    pub fn row(&self, row: usize) -> (f64, f64) {
        let height = (BOTTOM - self.top) / self.max;
        (self.top + height * row as f64, self.top + height * (row + 1) as f64)
    }

    /// Labels the rows, skipping some if they are too thin for all labels to fit.
    fn row_axis(&self, drawing: &mut Drawing, rows: &[String], unit: &str) {
        let (upper, lower) = self.row(0);
        let every = (AXIS_TEXT / (lower - upper)).ceil().max(1.0) as usize;
        for (row, name) in rows.iter().enumerate().step_by(every) {
            let (upper, lower) = self.row(row);
            let baseline = (upper + lower) / 2.0 + 4.5;
            let label = Text::new((LEFT - 10.0, baseline), AXIS_TEXT, QUIET, name.as_str());
            drawing.text(label.anchored(Anchor::End));
        }
        let unit = Text::new((LEFT - 10.0, self.top - 8.0), AXIS_TEXT, INK, unit);
        drawing.text(unit.bold().anchored(Anchor::End));
    }

    fn time_axis(&self, drawing: &mut Drawing) {
        self.lower_axis(drawing, &ticks::times(self.timeline.seconds()));
        drawing.text(Text::new((LEGEND + 12.0, BOTTOM + 20.0), AXIS_TEXT, INK, "simulated time").bold());
    }

    /// Paints a percentile axis: `0 %`, `90 %`, `99 %`, `99.9 %` and so on.
    fn percentile_axis(&self, drawing: &mut Drawing, nines: u32) {
        let share = |nines: u32| ticks::share(nines.into());
        let label = |nines: u32| match nines {
            0..=2 => format!("{:.0} %", share(nines) * 100.0),
            _ => format!("{:.*} %", nines as usize - 2, share(nines) * 100.0),
        };
        let mut ticks: Vec<(f64, String)> = (0..=nines).map(|nines| (share(nines), label(nines))).collect();
        ticks.insert(1, (0.5, "50 %".to_owned()));
        self.lower_axis(drawing, &ticks);
    }

    fn lower_axis(&self, drawing: &mut Drawing, ticks: &[(f64, String)]) {
        drawing.line(vec![(LEFT, BOTTOM), (RIGHT, BOTTOM)], AXIS, 1.5);
        for (position, label) in ticks {
            let (x, _) = self.at(*position, 0.0);
            drawing.line(vec![(x, BOTTOM), (x, BOTTOM + 5.0)], AXIS, 1.0);
            drawing.text(Text::new((x, BOTTOM + 20.0), AXIS_TEXT, QUIET, label.as_str()).anchored(Anchor::Middle));
        }
    }

    fn legend_heading(&self, drawing: &mut Drawing, values: &Values<'_>) {
        drawing.text(Text::new((LEGEND, self.top + 11.0), 17.0, INK, values.title).bold());
        drawing.text(Text::new((LEGEND, self.top + 30.0), 13.0, QUIET, values.subtitle));
    }
}

/// A run's title: its outcome, scenario and seed.
pub fn title(record: &RunRecord) -> String {
    format!(
        "{} — {}, seed {}",
        Outcome::of_record(record),
        record.scenario,
        record.seed
    )
}

/// Paints the outcome, its cause, the scenario and its lesson beside a bar in the outcome's colour. Returns the y
/// coordinate below the heading.
fn heading(drawing: &mut Drawing, record: &RunRecord) -> f64 {
    let outcome = Outcome::of_record(record);
    let colour = match outcome.severity {
        Severity::Clean => GOOD,
        Severity::Disturbed => TOLERATED,
        Severity::Harmed | Severity::Failed => BAD,
    };
    let left = MARGIN + 16.0;
    let max_width = LEGEND_END - left;
    let mut y = 44.0;
    let headline = text::cut(&outcome.to_string(), 22.0, true, max_width);
    drawing.text(Text::new((left, y), 22.0, INK, headline).bold());
    let counts = &record.details.account;
    let worst = Count::ANOMALIES.iter().find_map(|count| counts.sentence(*count));
    let name = text::cut_front(&record.scenario, 15.0, false, max_width / 2.0);
    let trial = format!("{name}, seed {}", record.seed);
    let caption = Vec::from_iter([trial].into_iter().chain(worst)).join(" · ");
    y += 24.0;
    let caption = text::cut(&caption, 15.0, false, max_width);
    drawing.text(Text::new((left, y), 15.0, INK, caption));
    for line in text::wrap(&record.teaches, 15.0, 940.0, 4) {
        y += 22.0;
        drawing.text(Text::new((left, y), 15.0, QUIET, line));
    }
    let signature = record.title.as_ref().or(record.signature.as_ref());
    if let Some(signature) = signature.filter(|_| !record.verdict.is_as_expected()) {
        // Wrap at a smaller width, because `wrap` measures regular text and this text is bold.
        for line in text::wrap(signature, 15.0, 0.94 * max_width, 2) {
            y += 22.0;
            drawing.text(Text::new((left, y), 15.0, colour, line).bold());
        }
    }
    drawing.rect((MARGIN, 24.0), (MARGIN + 5.0, y + 5.0), colour);
    y + 24.0
}

fn footer(drawing: &mut Drawing, record: &RunRecord) {
    let totals = record.totals;
    let caption = format!(
        "{} sent · {} acknowledged · {} committed · {} consumed · verdict: {} · Trial {} · digest {}",
        counted(totals.sent, "record"),
        thousands(totals.acked),
        thousands(totals.committed),
        thousands(totals.consumed),
        record.verdict,
        record.build,
        record.digest,
    );
    drawing.text(Text::new((MARGIN, drawing.height - 18.0), SMALL, QUIET, caption));
}
