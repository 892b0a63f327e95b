//! The last stable offset against the high watermark.

use std::cmp::Reverse;

use super::drawing::{Drawing, Text};
use super::frame::{Frame, Values, title};
use super::lag::{Entry, OTHERS, list};
use super::sheet::{LEGEND, QUIET, SMALL};
use crate::numbers::{counted, thousands};
use crate::record::{RunRecord, StableSeries};

/// The maximum number of partitions drawn. Small, because each has two lines.
const PARTITIONS: usize = 4;
const HIGH_WATERMARK: f64 = 1.2;
const LAST_STABLE_OFFSET: f64 = 3.0;

/// The plot of the partitions whose last stable offsets fell farthest behind.
pub fn drawing(record: &RunRecord) -> Drawing {
    let widest = |series: &StableSeries| record.stable_gaps(series).into_iter().max().unwrap_or(0);
    let mut shown: Vec<&StableSeries> = record.stable.iter().collect();
    shown.sort_by_key(|series| Reverse(widest(series)));
    shown.truncate(PARTITIONS);
    let max = shown
        .iter()
        .flat_map(|series| &series.high_watermark)
        .max()
        .copied()
        .unwrap_or(0);
    let values = Values {
        title: "Last stable offset",
        subtitle: "against the high watermark",
        unit: "offset",
        max: max as f64,
        empty: (max == 0).then_some("no record was committed"),
        ..Values::default()
    };
    let mut drawing = Drawing::titled(format!("Last stable offset: {}", title(record)));
    let frame = Frame::paint(&mut drawing, record, &values);
    let (mut y, mut entries) = (frame.legend_top(), Vec::new());
    for (series, colour) in shown.iter().zip(OTHERS) {
        for (offsets, width) in [
            (&series.high_watermark, HIGH_WATERMARK),
            (&series.last_stable_offset, LAST_STABLE_OFFSET),
        ] {
            let offsets = [&0].into_iter().chain(offsets).enumerate();
            let points = offsets.map(|(end, offset)| frame.at(end as f64 * record.bucket_seconds, *offset as f64));
            drawing.line(points.collect(), colour, width);
        }
        y += 21.0;
        drawing.line(
            vec![(LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5)],
            colour,
            LAST_STABLE_OFFSET,
        );
        entries.push(Entry::new(y, series.partition.clone(), thousands(widest(series))));
    }
    list(&mut drawing, &frame, "widest gap", entries);
    let more = (record.stable.len() - shown.len()) as u64;
    let more = (more > 0).then(|| format!("and {} with smaller gaps", counted(more, "partition")));
    let widths = ["thick: last stable offset", "thin: high watermark"].map(str::to_owned);
    for line in more.into_iter().chain(widths) {
        y += 21.0;
        drawing.text(Text::new((LEGEND, y), SMALL, QUIET, line));
    }
    drawing
}
