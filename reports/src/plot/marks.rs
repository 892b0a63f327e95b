//! Annotations shared by single-trial plots, band plots and comparisons.

use super::drawing::{Colour, Drawing, Point, Shape, Text};
use super::sheet::{BAD, INK, QUIET, SMALL};
use crate::chart;
use crate::numbers::rate;
use crate::record_counts::Count;

const START_UP: Colour = Colour::hex(0x44_77aa).alpha(0.1);
/// The colour of duplicated or reordered records.
const DISTURBED: Colour = Colour::hex(0x7b_3294);

/// Shades the start-up period between two corners, and labels it if the label fits.
pub fn start_up(drawing: &mut Drawing, (left, top): Point, (right, bottom): Point) {
    if right <= left {
        return;
    }
    drawing.rect((left, top), (right, bottom), START_UP);
    let label = Text::new((left + 2.0, top + 13.0), SMALL - 1.0, QUIET, "start-up");
    if label.width() + 2.0 <= right - left {
        drawing.text(label);
    }
}

/// Puts an arrowhead on each spike that the axis clips, and labels the highest with its rate. Each spike is an x
/// coordinate and a rate, and `corner` is the plot's top right.
pub fn spikes(drawing: &mut Drawing, mut spikes: Vec<(f64, f64)>, corner: Point) {
    let (right, top) = corner;
    spikes.sort_by(|a, b| b.1.total_cmp(&a.1));
    let Some(&(x, peak)) = spikes.first() else { return };
    let mut label = Text::new((x + 10.0, top + 24.0), 13.0, INK, format!("up to {}", rate(peak))).bold();
    if label.at.0 + label.width() > right {
        label.at.0 = x - 10.0 - label.width();
    }
    let mut drawn: Vec<f64> = Vec::new();
    for (x, _) in spikes {
        if drawn.iter().all(|other| (other - x).abs() >= 12.0) {
            let points = vec![(x - 6.0, top + 9.0), (x + 6.0, top + 9.0), (x, top - 3.0)];
            drawing.shapes.push(Shape::Area { points, colour: INK });
            drawn.push(x);
        }
    }
    let (left, baseline) = label.at;
    let white = Colour::hex(0xff_ffff).alpha(0.85);
    drawing.rect(
        (left - 2.0, baseline - 12.0),
        (left + label.width() + 2.0, baseline + 4.0),
        white,
    );
    drawing.text(label);
}

/// Fills the area between the lower and the upper point of each pair.
pub fn range(drawing: &mut Drawing, pairs: impl Iterator<Item = (Point, Point)>, colour: Colour) {
    let (lower, mut points): (Vec<Point>, Vec<Point>) = pairs.unzip();
    if points.len() > 1 {
        points.extend(lower.into_iter().rev());
        drawing.shapes.push(Shape::Area { points, colour });
    }
}

/// The width of one of several lines that may coincide. Each is narrower than the one that it is painted over.
pub fn layered_width(index: usize, count: usize) -> f64 {
    const LAYERS: usize = 3;
    let above = if count > LAYERS { 0 } else { count - 1 - index };
    1.6 + 2.8 * above as f64
}

/// The marker colour for a kind of anomaly.
pub fn colour_of(kind: Count) -> Colour {
    if chart::is_loss(kind) { BAD } else { DISTURBED }
}
