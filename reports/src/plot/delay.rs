//! The delay plot: the longest delay against the time at which records were due. Above it is a row of markers for each
//! kind of unfinished record.

use super::drawing::{Anchor, Colour, Drawing, Text};
use super::frame::{Frame, TOLERATED, Values, title};
use super::lag::OTHERS;
use super::sheet::{BAD, BOTTOM, INK, LEFT, LEGEND, QUIET, SMALL};
use super::{latency, ticks};
use crate::chart::{self, Unfinished};
use crate::numbers::{thousands, time};
use crate::record::{DelaySeries, RunRecord};

/// Line colours. Red and amber are excluded, because they mark unfinished records.
const COLOURS: [Colour; 6] = [OTHERS[0], OTHERS[1], OTHERS[4], OTHERS[6], OTHERS[7], OTHERS[9]];
const REST: Colour = OTHERS[10];
const WIDTH: f64 = 1.8;
/// The height of a row of marks, and of its key in the legend.
const ROW: f64 = 20.0;
/// The height of a line's entry in the legend.
const ENTRY: f64 = 36.0;

/// The plot of a run's delays.
pub fn drawing(record: &RunRecord) -> Drawing {
    let all = &record.operations.delays;
    let unfinished = chart::unfinished(all.iter());
    let mut delays = all.iter().flat_map(|series| millis(series).flatten()).peekable();
    let empty = delays.peek().is_none().then_some("no record was finished");
    let (min, max) = latency::ends(delays);
    let values = Values {
        title: "Delay",
        subtitle: "longest by due time, log scale",
        unit: "delay",
        max,
        min: Some(min),
        empty,
        ..Values::default()
    };
    let mut drawing = Drawing::titled(format!("Delay: {}", title(record)));
    // Leave space above the axis for the rows of markers, which begin below the "start-up" label.
    let headroom = match unfinished.len() {
        0 => 0.0,
        rows => ROW * (rows as f64 + 1.5),
    };
    let frame = Frame::paint_with_axis(
        &mut drawing,
        record,
        &values,
        &ticks::durations(min, max),
        time,
        headroom,
    );
    let mut y = frame.legend_top();
    for (row, records) in unfinished.iter().enumerate() {
        paint_markers(&mut drawing, &frame, records, frame.top + ROW * (row + 1) as f64);
        drawing.rect((LEGEND, y - 10.0), (LEGEND + 22.0, y), colour_of(records));
        drawing.text(Text::new((LEGEND + 32.0, y), 13.0, colour_of(records), &*records.label).bold());
        y += ROW;
    }
    if unfinished.iter().any(|records| !records.gaps.is_empty()) {
        drawing.text(Text::new(
            (LEGEND, y),
            SMALL,
            QUIET,
            "tint: a line has no finished record",
        ));
        y += ROW;
    }
    lines(&mut drawing, &frame, record, y);
    drawing
}

fn millis(series: &DelaySeries) -> impl Iterator<Item = Option<f64>> {
    series.longest_ms.iter().map(|delay| delay.map(|delay| delay as f64))
}

fn colour_of(records: &Unfinished) -> Colour {
    if records.is_loss { BAD } else { TOLERATED }
}

/// Paints a row of markers for unfinished records, and tints the plot below wherever a line has a gap.
fn paint_markers(drawing: &mut Drawing, frame: &Frame, records: &Unfinished, top: f64) {
    let colour = colour_of(records);
    let label = Text::new((LEFT - 10.0, top + 10.5), 13.0, colour, records.name);
    drawing.text(label.bold().anchored(Anchor::End));
    for (spans, colour, bottom) in [
        (&records.gaps, colour.alpha(0.12), BOTTOM),
        (&records.spans, colour, top + 12.0),
    ] {
        for (from, to) in spans {
            let (left, right) = (frame.at(*from, 0.0).0, frame.at(*to, 0.0).0);
            // Use a minimum width, so that a single bucket of a long trial is still visible.
            let margin = (5.0 - (right - left)).max(0.0) / 2.0;
            drawing.rect((left - margin, top), (right + margin, bottom), colour);
        }
    }
}

/// Paints the worst series, one combined line for the rest, and their legend starting at baseline `top`.
fn lines(drawing: &mut Drawing, frame: &Frame, record: &RunRecord, top: f64) {
    let all = chart::delays(record);
    let capacity = (((BOTTOM + ROW - top) / ENTRY) as usize).max(2);
    let named = match all.len() {
        count if count <= capacity.min(COLOURS.len()) => count,
        _ => COLOURS.len().min(capacity - 1),
    };
    let lines = all[..named].iter().zip(COLOURS);
    let mut lines = Vec::from_iter(lines.map(|((name, series), colour)| (name.clone(), vec![*series], colour)));
    if named < all.len() {
        let rest = Vec::from_iter(all[named..].iter().map(|(_, series)| *series));
        let name = match &all[named..] {
            [(name, _)] => name.clone(),
            _ => format!("longest of {} others", rest.len()),
        };
        lines.push((name, rest, REST));
    }
    // Paint the worst series last, on top of the others.
    for (index, (name, series, colour)) in lines.into_iter().enumerate().rev() {
        let (bucket_seconds, delays) = longest(&series);
        latency::line(drawing, frame, bucket_seconds, &delays, colour, WIDTH);
        let y = top + ENTRY * index as f64;
        drawing.line(vec![(LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5)], colour, 2.5);
        drawing.text(Text::new((LEGEND + 32.0, y), 13.0, INK, name));
        // The longest delay covers only finished records, so always show the number of unfinished ones with it.
        let max = delays.into_iter().flatten().reduce(f64::max);
        let unfinished = chart::unfinished(series.into_iter());
        let mut caption = vec![max.map_or("none finished".to_owned(), |max| format!("max {}", time(max)))];
        caption.extend(
            unfinished
                .iter()
                .map(|records| format!("{} {}", thousands(records.records), records.name)),
        );
        let colour = unfinished.first().map_or(QUIET, colour_of);
        drawing.text(Text::new((LEGEND + 32.0, y + 15.0), SMALL, colour, caption.join(" · ")));
    }
}

/// Merges series at the widest of their bucket widths. Returns that width, and the longest delay in each bucket.
fn longest(all: &[&DelaySeries]) -> (f64, Vec<Option<f64>>) {
    let width = all.iter().map(|series| series.bucket_seconds).fold(0.0, f64::max);
    let mut longest = vec![None; all.iter().map(|series| series.longest_ms.len()).max().unwrap_or(0)];
    for series in all {
        for (bucket, delay) in millis(series).enumerate() {
            let known = &mut longest[((bucket as f64 + 0.5) * (series.bucket_seconds / width)) as usize];
            if delay > *known {
                *known = delay;
            }
        }
    }
    (width, longest)
}
