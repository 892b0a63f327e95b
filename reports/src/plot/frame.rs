//! What all plots of one run share: heading, axes, faults, footer; and where on the sheet a value stands.

use super::events::Events;
use super::scene::{Anchor, Colour, Point, Scene, Text};
use super::sheet::{BAD, BOTTOM, GOOD, INK, LEFT, LEGEND, LEGEND_END, MARGIN, QUIET, RIGHT, SMALL, Timeline};
use super::{marks, text, ticks};
use crate::account::Count;
use crate::chart;
use crate::numbers::{counted, decimal, thousands};
use crate::outcome::{Outcome, Severity};
use crate::record::RunRecord;

pub(super) const TOLERATED: Colour = Colour::hex(0xb2_6a00);
pub(super) const GRID: Colour = Colour::hex(0xe3_e6ea);
pub(super) const AXIS: Colour = Colour::hex(0x9a_a1ab);
const AXIS_TEXT: f64 = 13.0;

/// The values' side of a plot.
#[derive(Default)]
pub struct Values<'a> {
    /// What is plotted, as the heading of the legend.
    pub title: &'a str,
    /// What a value means.
    pub subtitle: &'a str,
    /// The unit, at the axis.
    pub unit: &'a str,
    /// The axis reaches at least up to here.
    pub max: f64,
    /// With a least value the axis is logarithmic, and begins at or below it. Else it begins with 0.
    pub least: Option<f64>,
    /// In place of the time: shares of all, up to one of so many nines.
    pub nines: Option<u32>,
    /// Said in place of values when there are none.
    pub empty: Option<&'a str>,
    /// In place of an axis of values: the names of rows, from above. Empty with an axis of values.
    pub rows: &'a [String],
}

/// The painted frame of a plot.
pub struct Frame {
    timeline: Timeline,
    nines: Option<u32>,
    /// The plot's upper side.
    pub top: f64,
    /// The room between that side and the end of the axis of values.
    headroom: f64,
    least: Option<f64>,
    max: f64,
}

impl Frame {
    /// Paints everything but the values.
    pub fn paint(scene: &mut Scene, record: &RunRecord, values: &Values<'_>) -> Frame {
        let ticks = match values.least {
            Some(least) => ticks::decades(least, values.max),
            None if values.unit.ends_with("/s") => ticks::rates(values.max, 6),
            None => ticks::upto(values.max, 6),
        };
        Frame::paint_with_axis(scene, record, values, &ticks, decimal, 0.0)
    }

    /// The same with these ticks and labels, on an axis of values that ends `headroom` below the plot's upper side.
    pub fn paint_with_axis(
        scene: &mut Scene,
        record: &RunRecord,
        values: &Values<'_>,
        ticks: &[f64],
        label: fn(f64) -> String,
        headroom: f64,
    ) -> Frame {
        let below = heading(scene, record);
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
            least: values.least.map(|_| ticks[0]),
            max,
        };
        if let Some(events) = &events {
            marks::start_up(scene, (LEFT, frame.top), (timeline.x(chart::start_up(record)), BOTTOM));
            events.shade(scene, frame.top);
        }
        match values.rows {
            [] => frame.value_axis(scene, ticks, label, values.unit),
            rows => frame.row_axis(scene, rows, values.unit),
        }
        match values.nines {
            Some(nines) => frame.share_axis(scene, nines),
            None => frame.time_axis(scene),
        }
        if let Some(events) = &events {
            events.name(scene, frame.top);
        }
        frame.legend_heading(scene, values);
        if let Some(empty) = values.empty {
            let middle = ((LEFT + RIGHT) / 2.0, (frame.top + BOTTOM) / 2.0);
            scene.text(Text::new(middle, 17.0, QUIET, empty).anchored(Anchor::Middle));
        }
        footer(scene, record);
        frame
    }

    /// Where a value stands, by its time in seconds or its share.
    pub fn at(&self, place: f64, value: f64) -> Point {
        let x = match self.nines {
            Some(nines) => LEFT + (RIGHT - LEFT) * (ticks::nines(place) / f64::from(nines)).min(1.0),
            None => self.timeline.x(place),
        };
        let height = match self.least {
            Some(least) => ticks::height(value, least, self.max),
            None => value.min(self.max) / self.max,
        };
        (x, BOTTOM - (BOTTOM - self.top - self.headroom) * height)
    }

    /// Whether a value lies beyond the axis.
    pub fn cuts(&self, value: f64) -> bool {
        value > self.max
    }

    /// The baseline of the legend's first line.
    pub fn legend_top(&self) -> f64 {
        self.top + 58.0
    }

    fn value_axis(&self, scene: &mut Scene, ticks: &[f64], label: fn(f64) -> String, unit: &str) {
        for tick in ticks {
            let (x, y) = self.at(0.0, *tick);
            scene.line(vec![(x, y), (RIGHT, y)], GRID, 1.0);
            let label = Text::new((x - 10.0, y + 4.5), AXIS_TEXT, QUIET, label(*tick));
            scene.text(label.anchored(Anchor::End));
        }
        let unit = Text::new((LEFT - 10.0, self.top - 15.0), AXIS_TEXT, INK, unit);
        scene.text(unit.bold().anchored(Anchor::End));
    }

    /// The upper and the lower side of a row.
    pub fn row(&self, row: usize) -> (f64, f64) {
        let height = (BOTTOM - self.top) / self.max;
        (self.top + height * row as f64, self.top + height * (row + 1) as f64)
    }

    /// Names as many rows as have room for a name.
    fn row_axis(&self, scene: &mut Scene, rows: &[String], unit: &str) {
        let (upper, lower) = self.row(0);
        let every = (AXIS_TEXT / (lower - upper)).ceil().max(1.0) as usize;
        for (row, name) in rows.iter().enumerate().step_by(every) {
            let (upper, lower) = self.row(row);
            let label = Text::new(
                (LEFT - 10.0, (upper + lower) / 2.0 + 4.5),
                AXIS_TEXT,
                QUIET,
                name.as_str(),
            );
            scene.text(label.anchored(Anchor::End));
        }
        let unit = Text::new((LEFT - 10.0, self.top - 8.0), AXIS_TEXT, INK, unit);
        scene.text(unit.bold().anchored(Anchor::End));
    }

    fn time_axis(&self, scene: &mut Scene) {
        self.lower_axis(scene, &ticks::times(self.timeline.seconds()));
        scene.text(Text::new((LEGEND + 12.0, BOTTOM + 20.0), AXIS_TEXT, INK, "simulated time").bold());
    }

    /// `0 %`, `90 %`, `99 %`, `99.9 %`
    fn share_axis(&self, scene: &mut Scene, nines: u32) {
        let share = |nines: u32| ticks::share(nines.into());
        let label = |nines: u32| match nines {
            0..=2 => format!("{:.0} %", share(nines) * 100.0),
            _ => format!("{:.*} %", nines as usize - 2, share(nines) * 100.0),
        };
        let mut ticks: Vec<(f64, String)> = (0..=nines).map(|nines| (share(nines), label(nines))).collect();
        ticks.insert(1, (0.5, "50 %".to_owned()));
        self.lower_axis(scene, &ticks);
    }

    fn lower_axis(&self, scene: &mut Scene, ticks: &[(f64, String)]) {
        scene.line(vec![(LEFT, BOTTOM), (RIGHT, BOTTOM)], AXIS, 1.5);
        for (place, label) in ticks {
            let (x, _) = self.at(*place, 0.0);
            scene.line(vec![(x, BOTTOM), (x, BOTTOM + 5.0)], AXIS, 1.0);
            scene.text(Text::new((x, BOTTOM + 20.0), AXIS_TEXT, QUIET, label.as_str()).anchored(Anchor::Middle));
        }
    }

    fn legend_heading(&self, scene: &mut Scene, values: &Values<'_>) {
        scene.text(Text::new((LEGEND, self.top + 11.0), 17.0, INK, values.title).bold());
        scene.text(Text::new((LEGEND, self.top + 30.0), 13.0, QUIET, values.subtitle));
    }
}

/// The sentence that names a run.
pub fn title(record: &RunRecord) -> String {
    format!(
        "{} — {}, seed {}",
        Outcome::of_record(record),
        record.scenario,
        record.seed
    )
}

/// Paints the outcome, its cause, the scenario and its lesson beside a bar in the outcome's colour; returns where they end.
fn heading(scene: &mut Scene, record: &RunRecord) -> f64 {
    let outcome = Outcome::of_record(record);
    let colour = match outcome.severity {
        Severity::Clean => GOOD,
        Severity::Disturbed => TOLERATED,
        Severity::Harmed | Severity::Failed => BAD,
    };
    let left = MARGIN + 16.0;
    let room = LEGEND_END - left;
    let mut y = 44.0;
    scene.text(Text::new((left, y), 22.0, INK, text::cut(&outcome.to_string(), 22.0, true, room)).bold());
    let account = &record.details.account;
    let gravest = Count::ANOMALIES.iter().find_map(|count| account.sentence(*count));
    let name = text::cut_front(&record.scenario, 15.0, false, room / 2.0);
    let trial = format!("{name}, seed {}", record.seed);
    let said = Vec::from_iter([trial].into_iter().chain(gravest)).join(" · ");
    y += 24.0;
    scene.text(Text::new((left, y), 15.0, INK, text::cut(&said, 15.0, false, room)));
    for line in text::wrap(&record.teaches, 15.0, 940.0, 4) {
        y += 22.0;
        scene.text(Text::new((left, y), 15.0, QUIET, line));
    }
    let signature = record.title.as_ref().or(record.signature.as_ref());
    if let Some(signature) = signature.filter(|_| !record.verdict.is_as_expected()) {
        // Wrapping measures regular text, and bold text is wider.
        for line in text::wrap(signature, 15.0, 0.94 * room, 2) {
            y += 22.0;
            scene.text(Text::new((left, y), 15.0, colour, line).bold());
        }
    }
    scene.rect((MARGIN, 24.0), (MARGIN + 5.0, y + 5.0), colour);
    y + 24.0
}

fn footer(scene: &mut Scene, record: &RunRecord) {
    let totals = record.totals;
    let said = format!(
        "{} sent · {} acknowledged · {} committed · {} consumed · verdict: {} · Trial {} · digest {}",
        counted(totals.sent, "record"),
        thousands(totals.acked),
        thousands(totals.committed),
        thousands(totals.consumed),
        record.verdict,
        record.build,
        record.digest,
    );
    scene.text(Text::new((MARGIN, scene.height - 18.0), SMALL, QUIET, said));
}
