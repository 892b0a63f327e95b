//! The member count of autoscaled groups, drawn as a step line behind their lag, on its own scale.

use super::drawing::{Colour, Drawing, Shape, Text};
use super::frame::Frame;
use super::sheet::{BOTTOM, LEFT, LEGEND, QUIET, SMALL};
use crate::record::{Indicator, IndicatorSeries, RunRecord};

const COLOURS: [Colour; 3] = [Colour::hex(0x0f_766e), Colour::hex(0x7a_3db8), Colour::hex(0x92_400e)];
/// The fraction of the plot's height that the largest member count takes.
const HEIGHT: f64 = 0.8;
/// The minimum width of a step that gets a label with its member count.
const LABELLED_WIDTH: f64 = 16.0;

fn groups(record: &RunRecord) -> impl Iterator<Item = (&IndicatorSeries, Colour)> {
    let all = record.operations.indicators.iter();
    let members = all.filter(|series| series.indicator == Indicator::Members);
    members.zip(COLOURS.into_iter().cycle())
}

fn peak(series: &IndicatorSeries) -> u64 {
    series.peaks().iter().copied().max().unwrap_or(0)
}

pub fn paint(drawing: &mut Drawing, frame: &Frame, record: &RunRecord) {
    let max_members = groups(record).map(|(series, _)| peak(series)).fold(1, u64::max);
    let x = |bucket: usize| frame.at(bucket as f64 * record.bucket_seconds, 0.0).0;
    for (series, colour) in groups(record) {
        let (mut points, mut bucket) = (Vec::new(), 0);
        for step in series.peaks().chunk_by(|one, next| one == next) {
            let (left, right) = (x(bucket), x(bucket + step.len()));
            let y = BOTTOM - (BOTTOM - frame.top) * HEIGHT * step[0] as f64 / max_members as f64;
            points.extend([(left, y), (right, y)]);
            if right - left >= LABELLED_WIDTH {
                drawing.text(Text::new((left + 3.0, y - 5.0), SMALL, colour, step[0].to_string()).bold());
            }
            bucket += step.len();
        }
        drawing.line(points.clone(), colour.alpha(0.7), 1.4);
        points.extend([(x(bucket), BOTTOM), (LEFT, BOTTOM)]);
        let colour = colour.alpha(0.07);
        drawing.shapes.push(Shape::Area { points, colour });
    }
}

/// Adds a key for the step lines below the legend. Returns the y coordinate at which it ends.
pub fn explain(drawing: &mut Drawing, below: f64, record: &RunRecord) -> f64 {
    let mut y = below;
    for (series, colour) in groups(record) {
        y += 24.0;
        drawing.rect((LEGEND, y - 9.0), (LEGEND + 22.0, y + 1.0), colour.alpha(0.15));
        drawing.line(vec![(LEGEND, y - 9.0), (LEGEND + 22.0, y - 9.0)], colour, 1.4);
        let caption = format!("members of {}, up to {}", series.of, peak(series));
        drawing.text(Text::new((LEGEND + 32.0, y), SMALL, QUIET, caption));
    }
    y
}
