//! Annotations that plots of one trial, bands and comparisons draw alike.

use super::scene::{Colour, Mark, Point, Scene, Text};
use super::sheet::{BAD, INK, QUIET, SMALL};
use crate::account::Count;
use crate::chart;
use crate::numbers::rate;

const START_UP: Colour = Colour::hex(0x44_77aa).alpha(0.1);
/// Records that were doubled or reordered.
const DISTURBED: Colour = Colour::hex(0x7b_3294);

/// Shades start-up between two corners, and names it if there is room.
pub fn start_up(scene: &mut Scene, (left, top): Point, (right, bottom): Point) {
    if right <= left {
        return;
    }
    scene.rect((left, top), (right, bottom), START_UP);
    let label = Text::new((left + 2.0, top + 13.0), SMALL - 1.0, QUIET, "start-up");
    if label.width() + 2.0 <= right - left {
        scene.text(label);
    }
}

/// Puts an arrowhead on each spike that the axis cuts off, and the rate beside the highest. A spike is its position and
/// its rate, and `corner` is the plot's upper right.
pub fn spikes(scene: &mut Scene, mut spikes: Vec<(f64, f64)>, corner: Point) {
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
            scene.marks.push(Mark::Area { points, colour: INK });
            drawn.push(x);
        }
    }
    let (left, baseline) = label.at;
    let white = Colour::hex(0xff_ffff).alpha(0.85);
    scene.rect(
        (left - 2.0, baseline - 12.0),
        (left + label.width() + 2.0, baseline + 4.0),
        white,
    );
    scene.text(label);
}

/// Fills the area between the lower and the upper point of each pair.
pub fn range(scene: &mut Scene, pairs: impl Iterator<Item = (Point, Point)>, colour: Colour) {
    let (lower, mut points): (Vec<Point>, Vec<Point>) = pairs.unzip();
    if points.len() > 1 {
        points.extend(lower.into_iter().rev());
        scene.marks.push(Mark::Area { points, colour });
    }
}

/// The width of one of several lines that may coincide. Each is narrower than the one that it is painted over.
pub fn layered_width(index: usize, count: usize) -> f64 {
    const LAYERS: usize = 3;
    let above = if count > LAYERS { 0 } else { count - 1 - index };
    1.6 + 2.8 * above as f64
}

/// The colour of marked records.
pub fn colour_of(kind: Count) -> Colour {
    if chart::is_loss(kind) { BAD } else { DISTURBED }
}
