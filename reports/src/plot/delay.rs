//! The longest delay by the time at which records were due, below a row for each kind of record that was never done.

use super::frame::{Frame, TOLERATED, Values, title};
use super::lag::OTHERS;
use super::scene::{Anchor, Colour, Scene, Text};
use super::sheet::{BAD, BOTTOM, INK, LEFT, LEGEND, QUIET, SMALL};
use super::{latency, ticks};
use crate::chart::{self, Unfinished};
use crate::numbers::{thousands, time};
use crate::record::{DelaySeries, RunRecord};

/// No line is red or amber, which mark unfinished records.
const COLOURS: [Colour; 6] = [OTHERS[0], OTHERS[1], OTHERS[4], OTHERS[6], OTHERS[7], OTHERS[9]];
const REST: Colour = OTHERS[10];
const WIDTH: f64 = 1.8;
/// The height of a row of marks, and of its key in the legend.
const ROW: f64 = 20.0;
/// The height of a line's entry in the legend.
const ENTRY: f64 = 36.0;

/// The plot of a run's delays.
pub fn scene(record: &RunRecord) -> Scene {
    let all = &record.operations.delays;
    let unfinished = chart::unfinished(all.iter());
    let mut delays = all.iter().flat_map(|series| millis(series).flatten()).peekable();
    let empty = delays.peek().is_none().then_some("no record was finished");
    let (least, max) = latency::ends(delays);
    let values = Values {
        title: "Delay",
        subtitle: "longest by due time, log scale",
        unit: "delay",
        max,
        least: Some(least),
        empty,
        ..Values::default()
    };
    let mut scene = Scene::titled(format!("Delay: {}", title(record)));
    // The rows begin below the label of start-up.
    let headroom = match unfinished.len() {
        0 => 0.0,
        rows => ROW * (rows as f64 + 1.5),
    };
    let frame = Frame::paint_with_axis(
        &mut scene,
        record,
        &values,
        &ticks::durations(least, max),
        time,
        headroom,
    );
    let mut y = frame.legend_top();
    for (row, records) in unfinished.iter().enumerate() {
        mark(&mut scene, &frame, records, frame.top + ROW * (row + 1) as f64);
        scene.rect((LEGEND, y - 10.0), (LEGEND + 22.0, y), colour_of(records));
        scene.text(Text::new((LEGEND + 32.0, y), 13.0, colour_of(records), &*records.label).bold());
        y += ROW;
    }
    if unfinished.iter().any(|records| !records.gaps.is_empty()) {
        scene.text(Text::new(
            (LEGEND, y),
            SMALL,
            QUIET,
            "tint: a line has no finished record",
        ));
        y += ROW;
    }
    lines(&mut scene, &frame, record, y);
    scene
}

fn millis(series: &DelaySeries) -> impl Iterator<Item = Option<f64>> {
    series.longest_ms.iter().map(|delay| delay.map(|delay| delay as f64))
}

fn colour_of(records: &Unfinished) -> Colour {
    if records.is_loss { BAD } else { TOLERATED }
}

/// Paints a row of marks, and tints the plot below those where a line has a gap.
fn mark(scene: &mut Scene, frame: &Frame, records: &Unfinished, top: f64) {
    let colour = colour_of(records);
    let label = Text::new((LEFT - 10.0, top + 10.5), 13.0, colour, records.name);
    scene.text(label.bold().anchored(Anchor::End));
    for (spans, colour, bottom) in [
        (&records.gaps, colour.alpha(0.12), BOTTOM),
        (&records.spans, colour, top + 12.0),
    ] {
        for (from, to) in spans {
            let (left, right) = (frame.at(*from, 0.0).0, frame.at(*to, 0.0).0);
            // A single bucket of a long trial must still catch the eye.
            let margin = (5.0 - (right - left)).max(0.0) / 2.0;
            scene.rect((left - margin, top), (right + margin, bottom), colour);
        }
    }
}

/// Paints the worst series and one line for the rest, and their legend from this baseline down.
fn lines(scene: &mut Scene, frame: &Frame, record: &RunRecord, top: f64) {
    let all = chart::delays(record);
    let room = (((BOTTOM + ROW - top) / ENTRY) as usize).max(2);
    let named = match all.len() {
        count if count <= room.min(COLOURS.len()) => count,
        _ => COLOURS.len().min(room - 1),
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
    // The worst is painted last, over the others.
    for (index, (name, series, colour)) in lines.into_iter().enumerate().rev() {
        let (bucket_seconds, delays) = longest(&series);
        latency::line(scene, frame, bucket_seconds, &delays, colour, WIDTH);
        let y = top + ENTRY * index as f64;
        scene.line(vec![(LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5)], colour, 2.5);
        scene.text(Text::new((LEGEND + 32.0, y), 13.0, INK, name));
        // The longest delay is of the survivors, so it never stands without the number that it leaves out.
        let max = delays.into_iter().flatten().reduce(f64::max);
        let unfinished = chart::unfinished(series.into_iter());
        let mut said = vec![max.map_or("none finished".to_owned(), |max| format!("max {}", time(max)))];
        said.extend(
            unfinished
                .iter()
                .map(|records| format!("{} {}", thousands(records.records), records.name)),
        );
        let colour = unfinished.first().map_or(QUIET, colour_of);
        scene.text(Text::new((LEGEND + 32.0, y + 15.0), SMALL, colour, said.join(" · ")));
    }
}

/// The widest bucket of these series, and the longest delay of any of them in each such bucket.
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
