//! Markers for the times at which a run's groups rebalanced.

use super::drawing::{Colour, Drawing, Point, Shape, Text};
use super::frame::Frame;
use super::sheet::{BOTTOM, LEGEND, QUIET, SMALL};
use crate::numbers::counted;
use crate::record::RunRecord;

const REBALANCE: Colour = Colour::hex(0x7a_3db8);
/// With more rebalances than this, the markers are drawn without the triangle at their top.
const FLAGS: usize = 40;

/// The times of all rebalances, ascending. Omits the epochs in which a group formed, before any member owned a
/// partition.
pub fn of(record: &RunRecord) -> Vec<f64> {
    let mut times: Vec<f64> = record
        .groups
        .iter()
        .flat_map(|group| group.rebalances.iter().copied().skip(group.forming_epochs()))
        .collect();
    times.sort_by(f64::total_cmp);
    times
}

/// Draws a vertical line at each rebalance. The lines are fainter if there are many.
pub fn mark(drawing: &mut Drawing, frame: &Frame, times: &[f64]) {
    let alpha = if times.len() > FLAGS { 0.15 } else { 0.45 };
    for time in times {
        let (x, _) = frame.at(*time, 0.0);
        drawing.rect((x - 0.75, frame.top), (x + 0.75, BOTTOM), REBALANCE.alpha(alpha));
        if times.len() <= FLAGS {
            flag(drawing, (x, frame.top + 9.0));
        }
    }
}

/// A downward-pointing triangle with its tip at the given point.
fn flag(drawing: &mut Drawing, (x, y): Point) {
    drawing.shapes.push(Shape::Area {
        points: vec![(x - 5.0, y - 9.0), (x + 5.0, y - 9.0), (x, y)],
        colour: REBALANCE,
    });
}

/// Adds a key for the markers below the legend.
pub fn explain(drawing: &mut Drawing, below: f64, times: &[f64]) {
    if times.is_empty() {
        return;
    }
    let y = below + 34.0;
    drawing.rect(
        (LEGEND + 10.25, y - 8.0),
        (LEGEND + 11.75, y + 3.0),
        REBALANCE.alpha(0.6),
    );
    flag(drawing, (LEGEND + 11.0, y - 6.0));
    let caption = counted(times.len() as u64, "rebalance") + " after start-up";
    drawing.text(Text::new((LEGEND + 32.0, y), SMALL, QUIET, caption));
}
