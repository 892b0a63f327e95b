//! The events labelled above a plot: faults as bands, and recovery, misses, findings and lost or duplicated records as
//! vertical lines.

use super::drawing::{Colour, Drawing, Text};
use super::lanes::{self, Extent};
use super::sheet::{BAD, BOTTOM, GOOD, LEFT, LEGEND, RIGHT, SMALL, Timeline};
use super::{marks, text};
use crate::chart;
use crate::figures::Figure;
use crate::numbers::{counted, thousands};
use crate::record::RunRecord;
use crate::record_counts::{Count, SYMPTOMS_OF_LOSS};
use crate::verdict::titled;

const FAULT: Colour = Colour::hex(0x6b_7280);
/// The colour of findings that the contract allows.
const ALLOWED: Colour = Colour::hex(0xb4_5309);
const LANE: f64 = 18.0;
/// The maximum number of lanes, which are the rows of labels above the plot. More would crowd out the plot. Events that
/// do not fit are only shaded and counted.
const LANES: usize = 6;
/// The opacity of the shading for one, two, and three or more simultaneous faults. Capped so that many faults do not
/// hide the values.
const SHADES: [f64; 3] = [0.11, 0.18, 0.24];
/// The maximum number of fired checks that get a label, most severe first.
const CHECKS: usize = 4;
/// The maximum number of missed measures that are marked.
const MISSES: usize = 3;

/// The events of a run, each with its lane.
pub struct Events {
    placed: Vec<(Event, Option<usize>)>,
    lanes: usize,
}

struct Event {
    /// The x coordinate of the event's start.
    from: f64,
    /// The x coordinate of the event's end. Equal to `from` for a line.
    to: f64,
    label: String,
    colour: Colour,
    is_fault: bool,
    /// The x coordinates at which records were lost, duplicated and so on.
    dots: Vec<f64>,
}

impl Events {
    /// Collects a record's events, and assigns each a lane above the plot.
    pub fn of(record: &RunRecord, timeline: Timeline) -> Events {
        // Place the vertical lines first, so that faults are the events left unlabelled if lanes run short.
        let mut events = lines(record, timeline);
        events.extend(faults(record, timeline));
        let extents: Vec<Extent> = events.iter().map(Event::extent).collect();
        let lanes = lanes::assign(&extents, LANES);
        let used = lanes.iter().flatten().max().map_or(0, |last| last + 1);
        Events {
            placed: events.into_iter().zip(lanes).collect(),
            lanes: used,
        }
    }

    /// The height of the lanes above the plot. At least one lane, which holds the axis's unit label.
    pub fn height(&self) -> f64 {
        self.lanes.max(1) as f64 * LANE
    }

    /// Paints the background: shading by the number of simultaneous faults, including those without a lane, and a faint
    /// band from each fault's bar down to the plot.
    pub fn shade(&self, drawing: &mut Drawing, plot_top: f64) {
        let faults = || self.placed.iter().filter(|(event, _)| event.is_fault);
        for (from, to, depth) in depths(faults().map(|(event, _)| event)) {
            drawing.rect((from, plot_top), (to, BOTTOM), FAULT.alpha(SHADES[depth - 1]));
        }
        for (event, lane) in faults() {
            if let Some(lane) = lane {
                let (from, to) = event.pixel_span();
                drawing.rect((from, lane_bottom(plot_top, *lane)), (to, plot_top), FAULT.alpha(0.07));
            }
        }
    }

    /// Paints bars, lines and labels.
    pub fn name(&self, drawing: &mut Drawing, plot_top: f64) {
        for (event, lane) in &self.placed {
            if let Some(lane) = lane {
                event.name(drawing, lane_bottom(plot_top, *lane));
            }
        }
        let left_out = self.placed.iter().filter(|(_, lane)| lane.is_none()).count();
        if left_out > 0 {
            let baseline = lane_bottom(plot_top, LANES - 1) - 6.0;
            let has_all_lines = self.placed.iter().all(|(event, lane)| event.is_fault || lane.is_some());
            let noun = if has_all_lines { "more fault" } else { "more event" };
            let caption = format!("+ {}", counted(left_out as u64, noun));
            drawing.text(Text::new((LEGEND, baseline), SMALL, FAULT, caption));
        }
    }
}

/// Returns `(from, to, depth)` intervals from left to right, where `depth` is the number of active faults, capped at
/// the number of shades. Intervals without a fault are omitted.
fn depths<'a>(faults: impl Iterator<Item = &'a Event>) -> Vec<(f64, f64, usize)> {
    let ends = |event: &Event| {
        let (from, to) = event.pixel_span();
        [(from, 1), (to, -1)]
    };
    let mut ends: Vec<(f64, i32)> = faults.flat_map(ends).collect();
    ends.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut count = 0;
    let mut depths: Vec<(f64, f64, usize)> = Vec::new();
    for pair in ends.windows(2) {
        count += pair[0].1;
        let (from, to, depth) = (pair[0].0, pair[1].0, SHADES.len().min(count as usize));
        match depths.last_mut() {
            _ if depth == 0 || from == to => {}
            Some((_, end, same)) if *end == from && *same == depth => *end = to,
            _ => depths.push((from, to, depth)),
        }
    }
    depths
}

/// The vertical lines: recovery, missed measures, record anomalies, and the first finding of each other check that
/// fired.
fn lines(record: &RunRecord, timeline: Timeline) -> Vec<Event> {
    let line = |seconds: f64, label: &str, colour| {
        let x = timeline.x(seconds);
        Event {
            from: x,
            to: x,
            label: label.to_owned(),
            colour,
            is_fault: false,
            dots: Vec::new(),
        }
    };
    let recoveries = record
        .details
        .figures
        .trials()
        .iter()
        .flat_map(|trial| &trial.recoveries);
    let ends = Vec::from_iter(
        recoveries
            .filter(|one| one.seconds > 0.0)
            .map(|one| (one.at + one.seconds) as u64),
    );
    let label = if ends.windows(2).all(|pair| pair[0] == pair[1]) {
        "recovered"
    } else {
        "last recovery"
    };
    let mut events = Vec::from_iter(record.recovered_at().map(|at| line(at, label, GOOD)));
    for (measured, miss) in record.misses().take(MISSES) {
        let label = format!("missed at {}: {}", Figure::Recovery.show(miss.at), measured.what);
        events.push(line(miss.at, &text::cut(&label, SMALL, true, RIGHT - LEFT), BAD));
    }
    events.extend(chart::load_end(record).map(|at| line(at, "load ends", FAULT)));
    let anomalies = chart::anomalies(record);
    for anomaly in &anomalies {
        let mut event = line(anomaly.times[0], &anomaly.label, marks::colour_of(anomaly.kind));
        event.dots = anomaly.times.iter().map(|time| timeline.x(*time).round()).collect();
        event.dots.dedup();
        event.to = event.dots.iter().copied().fold(event.from, f64::max);
        events.push(event);
    }
    let is_marked = |check: &str| {
        anomalies.iter().any(|anomaly| {
            anomaly.kind.checks().contains(&check) || anomaly.kind == Count::Lost && SYMPTOMS_OF_LOSS.contains(&check)
        })
    };
    let fired = |ruling: &'static str| record.findings.iter().filter(move |finding| finding.ruling == ruling);
    let mut named: Vec<&str> = Vec::new();
    for (finding, colour) in fired("violation")
        .map(|it| (it, BAD))
        .chain(fired("allowed").map(|it| (it, ALLOWED)))
    {
        if named.contains(&finding.check.as_str()) || is_marked(&finding.check) {
            continue;
        }
        let at = finding.time_ns as f64 / 1e9;
        if named.len() < CHECKS {
            let more = match finding.count {
                1 => String::new(),
                count => format!(" ({})", thousands(count)),
            };
            events.push(line(
                at,
                &format!("{}{more}", titled(&finding.check, finding.name.as_deref())),
                colour,
            ));
        } else {
            // Checks beyond the limit still get a line, but no label.
            events.push(line(at, "", colour));
        }
        named.push(&finding.check);
    }
    events
}

/// The faults, ordered by start time. Of two that start together, the longer is placed nearer to the plot.
fn faults(record: &RunRecord, timeline: Timeline) -> impl Iterator<Item = Event> {
    let mut faults: Vec<_> = record.all_faults().collect();
    faults.sort_by(|a, b| a.from.total_cmp(&b.from).then(b.to.total_cmp(&a.to)));
    faults.into_iter().map(move |fault| {
        let (from, to) = (timeline.x(fault.from), timeline.x(fault.to));
        let label = text::cut(&fault.name, SMALL, false, RIGHT - LEFT);
        Event {
            from,
            to,
            label,
            colour: FAULT,
            is_fault: true,
            dots: Vec::new(),
        }
    })
}

fn lane_bottom(plot_top: f64, lane: usize) -> f64 {
    plot_top - 4.0 - lane as f64 * LANE
}

impl Event {
    /// The event's band, rounded to whole pixels so that adjacent shades show no seam, and at least two pixels wide.
    fn pixel_span(&self) -> (f64, f64) {
        let from = self.from.round();
        (from, self.to.round().max(from + 2.0))
    }

    fn width(&self) -> f64 {
        text::width(&self.label, SMALL, !self.is_fault)
    }

    /// The x coordinate of the label: the event's start, or further left if the label would overflow the plot.
    fn label_left(&self) -> f64 {
        self.from.min(RIGHT - self.width()).max(LEFT)
    }

    fn extent(&self) -> Extent {
        let left = self.label_left();
        Extent {
            left,
            right: (left + self.width()).max(self.to),
        }
    }

    fn name(&self, drawing: &mut Drawing, bottom: f64) {
        let mut label = Text::new(
            (self.label_left(), bottom - if self.dots.is_empty() { 6.0 } else { 7.5 }),
            SMALL,
            self.colour,
            self.label.as_str(),
        );
        if self.is_fault {
            let (from, to) = self.pixel_span();
            drawing.rect((from, bottom - 3.0), (to, bottom), self.colour);
        } else {
            drawing.dashes((self.from, bottom - 2.0), (self.from, BOTTOM), self.colour, 1.5);
            label = label.bold();
        }
        for x in &self.dots {
            drawing.disc((*x, bottom - 1.0), 3.0, self.colour);
        }
        drawing.text(label);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn depths_count_the_faults_that_hold_at_a_time() {
        for (bands, expected) in [
            (&[][..], vec![]),
            (&[(10.0, 20.0)][..], vec![(10.0, 20.0, 1)]),
            (&[(10.0, 10.0)][..], vec![(10.0, 12.0, 1)]),
            (&[(10.0, 20.0), (20.0, 30.0)][..], vec![(10.0, 30.0, 1)]),
            (
                &[(10.0, 40.0), (20.0, 30.0)][..],
                vec![(10.0, 20.0, 1), (20.0, 30.0, 2), (30.0, 40.0, 1)],
            ),
            (
                &[(30.0, 40.0), (10.0, 20.0)][..],
                vec![(10.0, 20.0, 1), (30.0, 40.0, 1)],
            ),
            (&[(10.0, 20.0), (10.0, 20.0), (10.0, 20.0)][..], vec![(10.0, 20.0, 3)]),
            (&[(10.0, 20.0); 9][..], vec![(10.0, 20.0, 3)]),
        ] {
            let event = |&(from, to): &(f64, f64)| Event {
                from,
                to,
                label: String::new(),
                colour: FAULT,
                is_fault: true,
                dots: Vec::new(),
            };
            let events: Vec<_> = bands.iter().map(event).collect();
            assert_eq!(depths(events.iter()), expected, "{bands:?}");
        }
    }
}
