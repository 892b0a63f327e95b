//! Plots of consumer groups: their lag, their partition assignments, and how they processed records.

use std::collections::BTreeMap;

use super::drawing::{Colour, Drawing, Point, Text};
use super::frame::{Frame, Values, title};
use super::lag::{self, Labels, Totals};
use super::sheet::{BOTTOM, INK, LEGEND, QUIET, SMALL};
use super::throughput::{CUT, label_peak, mean_while_active};
use super::{rebalances, share, text};
use crate::chart::{self, smoothing};
use crate::numbers::{counted, rate, thousands, time};
use crate::record::{GroupSeries, OwnerBand, RunRecord};

const PROCESSED: (Colour, f64) = (Colour::hex(0x1b_6ca8), 2.4);
const RETRIED: (Colour, f64) = (Colour::hex(0xe0_7b14), 2.0);
const DEAD: (Colour, f64) = (Colour::hex(0xb0_0020), 2.0);
/// Twelve maximally distinct colours for partition owners. Each further dozen owners reuses them with one more stripe.
const OWNERS: [Colour; 12] = [
    Colour::hex(0x44_77aa),
    Colour::hex(0xee_8866),
    Colour::hex(0x22_8833),
    Colour::hex(0xe5_c21c),
    Colour::hex(0xaa_3377),
    Colour::hex(0x66_ccee),
    Colour::hex(0x88_5533),
    Colour::hex(0xbb_cc33),
    Colour::hex(0x99_99dd),
    Colour::hex(0x33_2288),
    Colour::hex(0x00_8080),
    Colour::hex(0xff_aabb),
];
/// The maximum number of owners in the legend: as many as colours and stripes can distinguish.
const MAX_NAMED: usize = 5 * OWNERS.len();
/// The distance between two lines of the legend.
const LINE: f64 = 21.0;

/// The lag of each group's committed positions.
pub fn lag_drawing(record: &RunRecord) -> Drawing {
    let series = record.group_lag_peaks();
    let words = Labels {
        title: "Group lag by partition",
        subtitle: if record.operations.share_groups.is_empty() {
            "past the committed offset"
        } else {
            "records not yet finished"
        },
        no_series: "no group committed an offset: there is no lag to show",
        no_lag: "the lag was 0 at every sample",
    };
    lag::drawing_of(record, &series, &Totals::default(), &words, &rebalances::of(record))
}

/// The assignment plot, which shows partition ownership over time: a row per partition, and a colour per program.
pub fn assignment_drawing(record: &RunRecord) -> Drawing {
    let mut rows: Vec<(&str, &str)> = Vec::new();
    for group in &record.groups {
        // No member of a share group owns a partition.
        if group.owners.is_empty() && share::series(record, group).is_some() {
            continue;
        }
        let partitions = group.owners.iter().map(|band| &*band.partition);
        let mut partitions: Vec<&str> = partitions.chain(group.lag.iter().map(|lag| &*lag.partition)).collect();
        partitions.sort_by_key(|partition| by_number(partition));
        partitions.dedup();
        rows.extend(partitions.into_iter().map(|partition| (&*group.group, partition)));
    }
    let one_group = record.groups.len() == 1;
    let named = |(group, partition): &(&str, &str)| match one_group {
        true => (*partition).to_owned(),
        false => format!("{group} · {partition}"),
    };
    let names: Vec<String> = rows.iter().map(named).collect();
    let owners = owners(record);
    let values = Values {
        title: "Assignment",
        subtitle: "owner of each partition",
        unit: "partition",
        max: 0.0,
        empty: names.is_empty().then_some("no member owned a partition"),
        rows: &names,
        ..Values::default()
    };
    let mut drawing = Drawing::titled(format!("Assignment: {}", title(record)));
    let frame = Frame::paint(&mut drawing, record, &values);
    let row_of: BTreeMap<(&str, &str), usize> = rows.iter().copied().zip(0..).collect();
    let index_of: BTreeMap<&str, usize> = owners.iter().copied().zip(0..).collect();
    // For each row, the latest end time of the bands painted so far.
    let mut owned_until = vec![0.0_f64; rows.len()];
    for group in &record.groups {
        for band in &group.owners {
            let row = row_of[&(&*group.group, &*band.partition)];
            paint_band(
                &mut drawing,
                &frame,
                row,
                band,
                index_of[&*band.owner],
                owned_until[row],
            );
            owned_until[row] = owned_until[row].max(band.to);
        }
    }
    let times = rebalances::of(record);
    rebalances::mark(&mut drawing, &frame, &times);
    let mut remarks = notes(record);
    if owners.len() > MAX_NAMED {
        remarks.insert(0, format!("and {} more", thousands((owners.len() - MAX_NAMED) as u64)));
    }
    let below = BOTTOM - LINE * (remarks.len() + 1) as f64;
    let mut y = owner_legend(
        &mut drawing,
        frame.legend_top(),
        below,
        &owners[..owners.len().min(MAX_NAMED)],
    );
    for caption in remarks {
        drawing.text(Text::new((LEGEND, y), 13.0, QUIET, caption));
        y += LINE;
    }
    rebalances::explain(&mut drawing, y - LINE, &times);
    drawing
}

/// Lists the owners between the baselines `top` and `bottom`, in as many columns as needed. Returns the next free
/// baseline.
fn owner_legend(drawing: &mut Drawing, top: f64, bottom: f64, owners: &[&str]) -> f64 {
    let max_rows = ((bottom - top) / LINE).max(1.0) as usize;
    let rows = owners.len().div_ceil(owners.len().div_ceil(max_rows).max(1));
    let mut left = LEGEND;
    for (column, names) in owners.chunks(rows.max(1)).enumerate() {
        let mut right = left;
        for (row, name) in names.iter().enumerate() {
            let y = top + LINE * row as f64;
            swatch(drawing, (left, y - 11.0), (left + 22.0, y + 2.0), column * rows + row);
            let name = Text::new((left + 32.0, y), 13.0, INK, *name);
            right = right.max(name.at.0 + name.width());
            drawing.text(name);
        }
        left = right + 14.0;
    }
    top + LINE * rows as f64
}

/// The processing plot: records processed, retried and dead-lettered per second, summed over all groups.
pub fn processing_drawing(record: &RunRecord) -> Drawing {
    let sum = |of: fn(&GroupSeries) -> &Vec<f64>| -> Vec<f64> {
        let buckets = record.throughput.produced.len();
        let of_bucket = |bucket: usize| record.groups.iter().map(|group| of(group)[bucket]).sum();
        (0..buckets).map(of_bucket).collect()
    };
    let total = |of: fn(&GroupSeries) -> u64| record.groups.iter().map(of).sum::<u64>();
    let series = [
        (
            "processed",
            sum(|group| &group.processed),
            total(|group| group.totals.processed),
            PROCESSED,
        ),
        (
            "sent to a retry topic",
            sum(|group| &group.retried),
            total(|group| group.totals.retried),
            RETRIED,
        ),
        (
            "dead letters, skipped",
            sum(|group| &group.dead_lettered),
            total(|group| group.totals.dead_lettered + group.totals.skipped),
            DEAD,
        ),
    ];
    let series = series.map(|(name, rates, total, style)| (name, smoothing::rates_of(record, &rates), total, style));
    let peak = |rates: &[f64]| rates.iter().copied().fold(0.0, f64::max);
    let drawn = series.iter().map(|(_, rates, ..)| &rates[..]);
    let max = chart::rate_axis_of(record, drawn.clone());
    let names: Vec<&str> = record.groups.iter().map(|group| &*group.group).collect();
    let subtitle = match names.len() {
        0..=2 => names.join(", "),
        groups => format!("{groups} groups together"),
    };
    let values = Values {
        title: "Processing",
        subtitle: &subtitle,
        unit: "records/s",
        max,
        empty: (max == 0.0).then_some("no record was processed"),
        ..Values::default()
    };
    let mut drawing = Drawing::titled(format!("Processing: {}", title(record)));
    let frame = Frame::paint(&mut drawing, record, &values);
    let times = rebalances::of(record);
    rebalances::mark(&mut drawing, &frame, &times);
    let middle = |bucket: usize| (bucket as f64 + 0.5) * record.bucket_seconds;
    let range = smoothing::range(&record.operations.processed_range, &series[0].1, 1.0);
    let pairs = range
        .iter()
        .enumerate()
        .map(|(bucket, (lowest, highest))| (frame.at(middle(bucket), *lowest), frame.at(middle(bucket), *highest)));
    super::marks::range(&mut drawing, pairs, PROCESSED.0.alpha(0.3));
    let mut y = frame.legend_top();
    for (name, rates, total, (colour, width)) in &series {
        if *total > 0 {
            let points = rates.iter().enumerate();
            let points = points.map(|(bucket, rate)| frame.at(middle(bucket), *rate)).collect();
            drawing.line(points, *colour, *width);
        }
        drawing.line(vec![(LEGEND, y - 5.0), (LEGEND + 26.0, y - 5.0)], *colour, *width);
        let left = LEGEND + 36.0;
        drawing.text(Text::new((left, y), 15.0, INK, *name).bold());
        let caption = counted(*total, "record");
        drawing.text(Text::new((left, y + 19.0), 13.0, QUIET, caption));
        if *total > 0 {
            let caption = format!("peak {}, mean {}", rate(peak(rates)), rate(mean_while_active(rates)));
            drawing.text(Text::new((left, y + 36.0), 13.0, QUIET, caption));
        }
        y += 62.0;
    }
    if label_peak(&mut drawing, &frame, record, drawn) {
        drawing.text(Text::new((LEGEND, y - 14.0), SMALL, QUIET, CUT));
        y += 18.0;
    }
    rebalances::explain(&mut drawing, y - 36.0, &times);
    drawing
}

/// Notes for the legend about what the ownership bands do not show.
fn notes(record: &RunRecord) -> Vec<String> {
    let mut notes = Vec::new();
    let idle = record.groups.iter().map(|group| group.idle).sum();
    if idle > 0 {
        notes.push(format!("{} without a partition", counted(idle, "member")));
    }
    let from = record.groups.iter().map(|group| group.owners_from).fold(0.0, f64::max);
    if from > 0.0 {
        notes.push(format!("changes within {} not shown", time(from * 1e3)));
    }
    notes
}

/// An owner's colour. Every second dozen of owners gets darker colours, since thin rows cannot show stripes.
fn colour_of(owner: usize) -> Colour {
    let colour = OWNERS[owner % OWNERS.len()];
    let (r, g, b) = colour.rgb;
    match owner / OWNERS.len() % 2 {
        0 => colour,
        _ => Colour {
            rgb: (r / 5 * 3, g / 5 * 3, b / 5 * 3),
            ..colour
        },
    }
}

/// Paints a rectangle in an owner's colour, with one stripe for each dozen owners that precede it.
fn swatch(drawing: &mut Drawing, (left, upper): Point, (right, lower): Point, owner: usize) {
    drawing.rect((left, upper), (right, lower), colour_of(owner));
    let stripes = owner / OWNERS.len();
    // Put the stripes at the bottom edge, clear of the name.
    let height = (lower - upper) / 10.0;
    for stripe in 0..stripes.min(4) {
        let bottom = lower - height * (2 * stripe) as f64;
        drawing.rect((left, bottom - height), (right, bottom), INK.alpha(0.6));
    }
}

/// Paints an ownership band. While an earlier owner still has the partition too, the band takes only the lower half of
/// the row.
fn paint_band(drawing: &mut Drawing, frame: &Frame, row: usize, band: &OwnerBand, owner: usize, beside_until: f64) {
    let (upper, lower) = frame.row(row);
    let gap = ((lower - upper) * 0.12).min(4.0);
    let (upper, lower) = (upper + gap, lower - gap);
    let x = |seconds: f64| frame.at(seconds, 0.0).0;
    let colour = colour_of(owner);
    let alone_from = beside_until.clamp(band.from, band.to);
    if alone_from > band.from {
        swatch(
            drawing,
            (x(band.from), (upper + lower) / 2.0),
            (x(alone_from), lower),
            owner,
        );
    }
    let (left, right) = (x(alone_from), x(band.to).max(x(alone_from) + 1.0));
    swatch(drawing, (left, upper), (right, lower), owner);
    // Label the band with a short name if it fits, since not everybody can distinguish the colours.
    let name = band.owner.rsplit('/').next().unwrap_or(&band.owner);
    if lower - upper >= 13.0 && text::width(name, SMALL, true) <= right - left - 8.0 {
        let (r, g, b) = colour.rgb;
        let is_dark = 3 * u32::from(r) + 6 * u32::from(g) + u32::from(b) < 1_500;
        let ink = if is_dark { Colour::hex(0xff_ffff) } else { INK };
        let name = Text::new((left + 4.0, (upper + lower) / 2.0 + 4.0), SMALL, ink, name);
        drawing.text(name.bold());
    }
}

/// The programs that ever owned a partition, sorted by name.
fn owners(record: &RunRecord) -> Vec<&str> {
    let bands = record.groups.iter().flat_map(|group| &group.owners);
    let mut owners: Vec<&str> = bands.map(|band| &*band.owner).collect();
    owners.sort_by_key(|owner| by_number(owner));
    owners.dedup();
    owners
}

/// A sort key that puts `orders/10` after `orders/9`.
fn by_number(name: &str) -> (String, u64) {
    let (of, number) = name.rsplit_once('/').unwrap_or((name, ""));
    (of.to_owned(), number.parse().unwrap_or(0))
}
