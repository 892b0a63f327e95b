//! A measure that was not kept: its values, its bounds, and the moment of the miss.

use super::frame::{Frame, Values, title};
use super::scene::{Colour, Mark, Scene, Text};
use super::sheet::{BAD, INK, LEGEND, LEGEND_END, QUIET};
use super::text;
use crate::record::{Measured, Miss, RunRecord};

const VALUE: Colour = Colour::hex(0x1b_2a49);

/// The plot of one missed measure.
pub fn scene(record: &RunRecord, measured: &Measured, miss: &Miss) -> Scene {
    let all = miss.points.iter().map(|(_, value)| *value);
    let values = Values {
        title: &measured.what,
        subtitle: &miss.caption,
        unit: &measured.unit,
        max: 1.05 * all.chain(bounds(miss)).fold(0.0, f64::max),
        ..Values::default()
    };
    let mut scene = Scene::titled(format!("{}: {}", measured.what, title(record)));
    // The frame marks every miss of the record that it is given.
    let mut alone = record.clone();
    alone.operations.misses = vec![miss.clone()];
    let frame = Frame::paint(&mut scene, &alone, &values);
    paint_bounds(&mut scene, &frame, miss);
    // Waits and latencies have no value between their points.
    for stretch in miss
        .points
        .chunk_by(|one, next| next.0 - one.0 <= 2.0 * record.bucket_seconds)
    {
        let points: Vec<_> = stretch.iter().map(|(at, value)| frame.at(*at, *value)).collect();
        match points[..] {
            [at] => scene.marks.push(Mark::Disc {
                at,
                radius: 2.5,
                colour: VALUE,
            }),
            _ => scene.line(points, VALUE, 2.4),
        }
    }
    let moment = miss.points.iter().find(|(at, _)| *at >= miss.at).or(miss.points.last());
    scene.marks.extend(moment.map(|(at, value)| Mark::Disc {
        at: frame.at(*at, *value),
        radius: 5.0,
        colour: BAD,
    }));
    let mut y = frame.legend_top();
    scene.dashes((LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5), BAD, 2.0);
    scene.text(Text::new(
        (LEGEND + 32.0, y),
        13.0,
        INK,
        format!("bound: {}", measured.bounds),
    ));
    y += 10.0;
    for line in text::wrap(&measured.evidence, 13.0, LEGEND_END - LEGEND, 12) {
        y += 18.0;
        scene.text(Text::new((LEGEND, y), 13.0, QUIET, line));
    }
    scene
}

/// Its one or two bounds.
pub fn bounds(miss: &Miss) -> impl Iterator<Item = f64> {
    miss.below.into_iter().chain(miss.above)
}

/// Draws each bound for as long as it applies, and tints what lies beyond it.
pub fn paint_bounds(scene: &mut Scene, frame: &Frame, miss: &Miss) {
    for (bound, beyond) in [(miss.below, f64::MAX), (miss.above, 0.0)] {
        let Some(bound) = bound else { continue };
        let (left, y) = frame.at(miss.from.max(0.0), bound.max(0.0));
        let (right, edge) = frame.at(miss.until.max(0.0), beyond);
        // A bound for one instant must show too.
        let pad = (7.0 - (right - left) / 2.0).max(0.0);
        scene.rect((left - pad, y), (right + pad, edge), BAD.alpha(0.05));
        scene.dashes((left - pad, y), (right + pad, y), BAD, 2.0);
    }
}
