//! How much each broker has on its disk, in how many segments, and when retention deleted some.

use std::cmp::Reverse;

use super::frame::{Frame, Values, title};
use super::lag::{Entry, OTHERS, list};
use super::scene::{Scene, Text};
use super::sheet::{BAD, LEGEND, QUIET, RIGHT, SMALL};
use crate::numbers::{counted, size, thousands};
use crate::record::{DiskSeries, RunRecord};

const WIDTH: f64 = 2.0;
/// A disk that was filled to less than this share has room enough: how much is of no interest.
const NEAR: f64 = 0.5;
/// The height of the mark of a deletion; those of each broker stand above those of the one before.
const MARK: f64 = 7.0;
/// The units of an axis, in bytes.
const UNITS: [(&str, f64); 4] = [("GB", 1e9), ("MB", 1e6), ("kB", 1e3), ("B", 1.0)];

/// The plot of a run's storage.
pub fn scene(record: &RunRecord) -> Scene {
    let mut disks: Vec<(u64, &DiskSeries)> = record.storage.iter().map(|disk| (peak(disk), disk)).collect();
    // The sort is stable: equals stay in the record's order.
    disks.sort_by_key(|(peak, _)| Reverse(*peak));
    let most = disks.first().map_or(0, |(peak, _)| *peak);
    let limit = record.disk_size.filter(|limit| most as f64 >= NEAR * *limit as f64);
    let max = most.max(limit.unwrap_or(0)) as f64;
    let (unit, factor) = unit(max);
    let values = Values {
        title: "Storage",
        subtitle: "disk usage per broker",
        unit,
        max: max / factor,
        empty: (max == 0.0).then_some("nothing was stored"),
        ..Values::default()
    };
    let mut scene = Scene::titled(format!("Storage: {}", title(record)));
    let frame = Frame::paint(&mut scene, record, &values);
    let mut y = frame.legend_top();
    let has_segments = disks.iter().any(|(_, disk)| !disk.segments.is_empty());
    let header = if has_segments { "peak · segments" } else { "peak" };
    let mut entries = Vec::new();
    if let Some(limit) = limit {
        let (left, height) = frame.at(0.0, limit as f64 / factor);
        // After the heal there is more.
        let right = record.healed_at.map_or(RIGHT, |healed| frame.at(healed, 0.0).0);
        scene.dashes((left, height), (right, height), BAD, WIDTH);
        y += 21.0;
        scene.dashes((LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5), BAD, WIDTH);
        entries.push(Entry {
            y,
            name: "disk size".to_owned(),
            figure: size(limit),
            bold: false,
        });
    }
    let mut floor = 0.0;
    for (index, ((peak, disk), colour)) in disks.iter().zip(OTHERS).enumerate() {
        for time in &disk.deletions {
            let (x, bottom) = frame.at(*time, 0.0);
            scene.line(vec![(x, bottom - floor), (x, bottom - floor - MARK)], colour, 1.0);
        }
        floor += if disk.deletions.is_empty() { 0.0 } else { MARK + 1.0 };
        let at_end = |(bucket, bytes): (usize, &u64)| {
            frame.at((bucket + 1) as f64 * record.bucket_seconds, *bytes as f64 / factor)
        };
        let points = disk.bytes.iter().enumerate().map(at_end);
        scene.line(
            std::iter::once(frame.at(0.0, 0.0)).chain(points).collect(),
            colour,
            super::marks::layered_width(index, disks.len()),
        );
        y += 21.0;
        scene.line(vec![(LEGEND, y - 4.5), (LEGEND + 22.0, y - 4.5)], colour, 2.5);
        let segments = disk.segments.iter().max();
        let segments = segments.map_or_else(String::new, |most| format!(" · {}", thousands(*most)));
        entries.push(Entry {
            y,
            name: disk.node.clone(),
            figure: size(*peak) + &segments,
            bold: false,
        });
    }
    list(&mut scene, &frame, header, entries);
    if let Some(more) = disks.len().checked_sub(OTHERS.len()).filter(|more| *more > 0) {
        let said = format!("and {} with lower peaks", counted(more as u64, "disk"));
        y += 21.0;
        scene.text(Text::new((LEGEND, y), SMALL, QUIET, said));
    }
    if floor > 0.0 {
        let said = "ticks: retention deleted segments".to_owned();
        scene.text(Text::new((LEGEND, y + 21.0), SMALL, QUIET, said));
    }
    scene
}

fn peak(disk: &DiskSeries) -> u64 {
    disk.bytes.iter().copied().max().unwrap_or(0)
}

/// The largest unit of which there are ten: an axis shows whole ones.
fn unit(max: f64) -> (&'static str, f64) {
    let fits = UNITS.iter().find(|(_, factor)| max >= 10.0 * factor);
    *fits.unwrap_or(&UNITS[UNITS.len() - 1])
}
