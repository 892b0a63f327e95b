//! The storage plot: each broker's disk usage and segment count, and when retention deleted segments.

use std::cmp::Reverse;

use super::drawing::{Drawing, Text};
use super::frame::{Frame, Values, title};
use super::lag::{Entry, OTHERS, list};
use super::operations::Unit;
use super::sheet::{BAD, LEGEND, QUIET, RIGHT, SMALL};
use crate::numbers::{counted, size, thousands};
use crate::record::{DiskSeries, RunRecord};

const WIDTH: f64 = 2.0;
/// The disk size is drawn only if peak usage reached at least this fraction of it.
const NEAR: f64 = 0.5;
/// The height of the tick that marks a deletion. Each broker's ticks are stacked above those of the previous broker.
const TICK: f64 = 7.0;

/// The plot of a run's storage.
pub fn drawing(record: &RunRecord) -> Drawing {
    let mut disks: Vec<(u64, &DiskSeries)> = record.storage.iter().map(|disk| (peak(disk), disk)).collect();
    // The sort is stable, so ties keep the record's order.
    disks.sort_by_key(|(peak, _)| Reverse(*peak));
    let max_used = disks.first().map_or(0, |(peak, _)| *peak);
    let limit = record.disk_size.filter(|limit| max_used as f64 >= NEAR * *limit as f64);
    let max = max_used.max(limit.unwrap_or(0)) as f64;
    let (unit, factor) = Unit::Bytes.multiple(max);
    let values = Values {
        title: "Storage",
        subtitle: "disk usage per broker",
        unit,
        max: max / factor,
        empty: (max == 0.0).then_some("nothing was stored"),
        ..Values::default()
    };
    let mut drawing = Drawing::titled(format!("Storage: {}", title(record)));
    let frame = Frame::paint(&mut drawing, record, &values);
    let mut y = frame.legend_top();
    let has_segments = disks.iter().any(|(_, disk)| !disk.segments.is_empty());
    let header = if has_segments { "peak · segments" } else { "peak" };
    let mut entries = Vec::new();
    if let Some(limit) = limit {
        let (left, height) = frame.at(0.0, limit as f64 / factor);
        // The limit applies only until the trial heals its faults.
        let right = record.healed_at.map_or(RIGHT, |healed| frame.at(healed, 0.0).0);
        drawing.dashes((left, height), (right, height), BAD, WIDTH);
        y += 21.0;
        drawing.dashes((LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5), BAD, WIDTH);
        entries.push(Entry::new(y, "disk size".to_owned(), size(limit)));
    }
    let mut floor = 0.0;
    for (index, ((peak, disk), colour)) in disks.iter().zip(OTHERS).enumerate() {
        for time in &disk.deletions {
            let (x, bottom) = frame.at(*time, 0.0);
            drawing.line(vec![(x, bottom - floor), (x, bottom - floor - TICK)], colour, 1.0);
        }
        floor += if disk.deletions.is_empty() { 0.0 } else { TICK + 1.0 };
        let at_end = |(bucket, bytes): (usize, &u64)| {
            frame.at((bucket + 1) as f64 * record.bucket_seconds, *bytes as f64 / factor)
        };
        let points = disk.bytes.iter().enumerate().map(at_end);
        drawing.line(
            frame.curve_from_origin(points),
            colour,
            super::marks::layered_width(index, disks.len()),
        );
        y += 21.0;
        drawing.line(vec![(LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5)], colour, 2.5);
        let segments = disk.segments.iter().max();
        let segments = segments.map_or_else(String::new, |max_used| format!(" · {}", thousands(*max_used)));
        entries.push(Entry::new(y, disk.node.clone(), size(*peak) + &segments));
    }
    list(&mut drawing, &frame, header, entries);
    if let Some(more) = disks.len().checked_sub(OTHERS.len()).filter(|more| *more > 0) {
        let caption = format!("and {} with lower peaks", counted(more as u64, "disk"));
        y += 21.0;
        drawing.text(Text::new((LEGEND, y), SMALL, QUIET, caption));
    }
    if floor > 0.0 {
        let caption = "ticks: retention deleted segments".to_owned();
        drawing.text(Text::new((LEGEND, y + 21.0), SMALL, QUIET, caption));
    }
    drawing
}

fn peak(disk: &DiskSeries) -> u64 {
    disk.bytes.iter().copied().max().unwrap_or(0)
}
