//! The plot of a missed measure: its values, its bounds, and the moment of the miss.

use super::drawing::{Colour, Drawing, Text};
use super::frame::{Frame, Values, title};
use super::sheet::{BAD, INK, LEGEND, LEGEND_END, QUIET};
use super::text;
use crate::record::{Measured, Miss, RunRecord};

const VALUE: Colour = Colour::hex(0x1b_2a49);

/// The plot of one missed measure.
pub fn drawing(record: &RunRecord, measured: &Measured, miss: &Miss) -> Drawing {
    let all = miss.points.iter().map(|(_, value)| *value);
    let values = Values {
        title: &measured.what,
        subtitle: &miss.caption,
        unit: &measured.unit,
        max: 1.05 * all.chain(bounds(miss)).fold(0.0, f64::max),
        ..Values::default()
    };
    let mut drawing = Drawing::titled(format!("{}: {}", measured.what, title(record)));
    // The frame marks every miss in the record, so pass it a copy with only this miss.
    let mut alone = record.clone();
    alone.operations.misses = vec![miss.clone()];
    let frame = Frame::paint(&mut drawing, &alone, &values);
    paint_bounds(&mut drawing, &frame, miss);
    // Break the line at gaps, since waits and latencies have no value between their points.
    for stretch in miss
        .points
        .chunk_by(|one, next| next.0 - one.0 <= 2.0 * record.bucket_seconds)
    {
        let points: Vec<_> = stretch.iter().map(|(at, value)| frame.at(*at, *value)).collect();
        match points[..] {
            [at] => drawing.disc(at, 2.5, VALUE),
            _ => drawing.line(points, VALUE, 2.4),
        }
    }
    let moment = miss.points.iter().find(|(at, _)| *at >= miss.at).or(miss.points.last());
    if let Some((at, value)) = moment {
        drawing.disc(frame.at(*at, *value), 5.0, BAD);
    }
    let mut y = frame.legend_top();
    drawing.dashes((LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5), BAD, 2.0);
    drawing.text(Text::new(
        (LEGEND + 32.0, y),
        13.0,
        INK,
        format!("bound: {}", measured.bounds),
    ));
    y += 10.0;
    for line in text::wrap(&measured.evidence, 13.0, LEGEND_END - LEGEND, 12) {
        y += 18.0;
        drawing.text(Text::new((LEGEND, y), 13.0, QUIET, line));
    }
    drawing
}

/// The upper and lower bound of the miss, where set.
pub fn bounds(miss: &Miss) -> impl Iterator<Item = f64> {
    miss.below.into_iter().chain(miss.above)
}

/// Draws each bound for as long as it applies, and tints what lies beyond it.
pub fn paint_bounds(drawing: &mut Drawing, frame: &Frame, miss: &Miss) {
    for (bound, beyond) in [(miss.below, f64::MAX), (miss.above, 0.0)] {
        let Some(bound) = bound else { continue };
        let (left, y) = frame.at(miss.from.max(0.0), bound.max(0.0));
        let (right, edge) = frame.at(miss.until.max(0.0), beyond);
        // Pad the line, so that a bound that applies for only an instant is still visible.
        let pad = (7.0 - (right - left) / 2.0).max(0.0);
        drawing.rect((left - pad, y), (right + pad, edge), BAD.alpha(0.05));
        drawing.dashes((left - pad, y), (right + pad, y), BAD, 2.0);
    }
}
