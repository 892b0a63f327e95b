//! Small panels below the plot of a long trial, one for the period around each fault.

use super::drawing::{Anchor, Colour, Drawing, HEIGHT, Text};
use super::frame::{AXIS, GRID};
use super::sheet::{INK, LEFT, LEGEND_END, MARGIN, QUIET, SMALL};
use super::{marks, text, ticks};
use crate::chart;
use crate::figures::Figure;
use crate::numbers::decimal;
use crate::record::{CloseUp, RunRecord};

const COLUMNS: usize = 3;
const ROW: f64 = 214.0;
const PANEL: f64 = 126.0;
const TOP: f64 = HEIGHT - 14.0;

/// A line of a panel, with a value for each bucket.
pub struct Line {
    pub values: Vec<f64>,
    pub style: (Colour, f64),
}

/// An empty drawing with space for the record's close-ups.
pub fn sheet(title: String, record: &RunRecord) -> Drawing {
    let rows = record.operations.close_ups.len().div_ceil(COLUMNS);
    let mut drawing = Drawing::titled(title);
    if rows > 0 {
        drawing.height += ROW * rows as f64 + 24.0;
    }
    drawing
}

/// Paints the close-ups onto a drawing made by `sheet`. `lines` returns a panel's lines and the maximum of its axis.
pub fn paint(drawing: &mut Drawing, record: &RunRecord, what: &str, lines: impl Fn(&CloseUp) -> (Vec<Line>, f64)) {
    let close_ups = &record.operations.close_ups;
    if close_ups.is_empty() {
        return;
    }
    drawing.text(Text::new((MARGIN, TOP), 15.0, INK, format!("Close-ups: {what}")).bold());
    let width = (LEGEND_END - LEFT + 64.0) / close_ups.len().clamp(2, COLUMNS) as f64;
    for (index, close_up) in close_ups.iter().enumerate() {
        let left = LEFT + width * (index % COLUMNS) as f64;
        let top = TOP + 58.0 + ROW * (index / COLUMNS) as f64;
        let (lines, max) = lines(close_up);
        panel(drawing, record, close_up, (left, left + width - 76.0, top), &lines, max);
    }
}

fn panel(
    drawing: &mut Drawing,
    record: &RunRecord,
    close_up: &CloseUp,
    sides: (f64, f64, f64),
    lines: &[Line],
    max: f64,
) {
    let (left, right, top) = sides;
    let bottom = top + PANEL;
    let (from, until) = (close_up.from, close_up.until().max(close_up.from + 1.0));
    let values = ticks::rates(max, 3);
    let max = *values.last().expect("an axis has ticks");
    let x = |seconds: f64| left + (right - left) * ((seconds - from) / (until - from)).clamp(0.0, 1.0);
    let y = |value: f64| bottom - PANEL * value.min(max) / max;
    for fault in record
        .all_faults()
        .filter(|fault| fault.to >= from && fault.from <= until)
    {
        let end = x(fault.to).max(x(fault.from) + 2.0);
        drawing.rect((x(fault.from), top), (end, bottom), QUIET.alpha(0.11));
    }
    for value in values {
        drawing.line(vec![(left, y(value)), (right, y(value))], GRID, 1.0);
        drawing.text(Text::new((left - 8.0, y(value) + 4.0), SMALL, QUIET, decimal(value)).anchored(Anchor::End));
    }
    drawing.line(vec![(left, bottom), (right, bottom)], AXIS, 1.5);
    let recoveries = record
        .details
        .figures
        .trials()
        .iter()
        .flat_map(|trial| &trial.recoveries);
    let shown = recoveries.filter(|recovery| (from..until).contains(&recovery.at));
    let worst = shown.max_by(|one, other| one.seconds.total_cmp(&other.seconds));
    let origin = worst.map_or(from, |recovery| recovery.at);
    for (seconds, label) in ticks::few_times(until - origin, 4) {
        let at = x(origin + seconds);
        drawing.line(vec![(at, bottom), (at, bottom + 4.0)], AXIS, 1.0);
        let label = if seconds == 0.0 {
            clock(origin)
        } else {
            format!("+{label}")
        };
        drawing.text(Text::new((at, bottom + 18.0), SMALL, QUIET, label).anchored(Anchor::Middle));
    }
    if let Some(recovery) = worst {
        let name = text::cut(&recovery.fault, 13.0, true, right - left + 40.0);
        drawing.text(Text::new((left, top - 30.0), 13.0, INK, name).bold());
        let took = Figure::Recovery.show(recovery.seconds);
        let mut caption = match (recovery.is_recovered, recovery.seconds > 0.0) {
            (false, _) => format!("not recovered after {took}"),
            (true, true) => format!("recovered in {took}"),
            (true, false) => "no record was late".to_owned(),
        };
        let anomalies = chart::anomalies(record);
        let is_here = |time: &f64| (from..until).contains(time);
        let worst = anomalies.iter().find(|anomaly| anomaly.times.iter().any(is_here));
        if let Some(anomaly) = worst {
            caption = format!("records {}; {caption}", anomaly.kind.name());
        }
        let colour = worst.map_or(QUIET, |anomaly| marks::colour_of(anomaly.kind));
        drawing.text(Text::new((left, top - 13.0), SMALL, colour, caption));
    }
    let middle = |bucket: usize| x(from + (bucket as f64 + 0.5) * close_up.bucket_seconds);
    let mut spikes = Vec::new();
    for Line { values, style } in lines {
        let points = values
            .iter()
            .enumerate()
            .map(|(bucket, value)| (middle(bucket), *value));
        spikes.extend(points.clone().filter(|(_, value)| *value > max));
        drawing.line(points.map(|(x, value)| (x, y(value))).collect(), style.0, style.1);
    }
    marks::spikes(drawing, spikes, (right, top));
}

/// Formats a time as `20 min` or `1 h 40 min`.
fn clock(seconds: f64) -> String {
    let minutes = (seconds / 60.0).round() as u64;
    let parts = [(minutes / 1_440, "d"), (minutes / 60 % 24, "h"), (minutes % 60, "min")];
    let parts = parts.iter().filter(|(count, _)| *count > 0).take(2);
    match Vec::from_iter(parts.map(|(count, unit)| format!("{count} {unit}"))) {
        parts if minutes >= 2 => parts.join(" "),
        _ => format!("{seconds:.0} s"),
    }
}
