//! What affected the cluster, named above the plot: faults as bands, and recovery, misses, findings and lost or
//! duplicated records as lines.

use super::lanes::{self, Room};
use super::scene::{Colour, Mark, Scene, Text};
use super::sheet::{BAD, BOTTOM, GOOD, LEFT, LEGEND, RIGHT, SMALL, Timeline};
use super::{marks, text};
use crate::account::{Count, ECHOES_OF_A_LOSS};
use crate::chart;
use crate::figures::Figure;
use crate::numbers::{counted, thousands};
use crate::record::RunRecord;
use crate::verdict::titled;

const FAULT: Colour = Colour::hex(0x6b_7280);
/// What the contract allows.
const ALLOWED: Colour = Colour::hex(0xb4_5309);
const LANE: f64 = 18.0;
/// More lanes would take the plot's own room; what has no place in them is shaded and counted.
const LANES: usize = 6;
/// How much of the plot one, two, and more faults at a time cover: a storm must not hide the values.
const SHADES: [f64; 3] = [0.11, 0.18, 0.24];
/// How many checks that fired are named; the gravest come first.
const CHECKS: usize = 4;
/// How many missed measures are marked.
const MISSES: usize = 3;

/// The events of a run, each with its lane.
pub struct Events {
    placed: Vec<(Event, Option<usize>)>,
    lanes: usize,
}

struct Event {
    /// Where it begins on the sheet.
    from: f64,
    /// Where it ends; a line ends where it begins.
    to: f64,
    label: String,
    colour: Colour,
    is_fault: bool,
    /// Where records were lost, duplicated and so on.
    dots: Vec<f64>,
}

impl Events {
    /// Finds a place for each event above the timeline.
    pub fn of(record: &RunRecord, timeline: Timeline) -> Events {
        // Lines come first: none of them may be the one that finds no place.
        let mut events = lines(record, timeline);
        events.extend(faults(record, timeline));
        let rooms: Vec<Room> = events.iter().map(Event::room).collect();
        let lanes = lanes::place(&rooms, LANES);
        let used = lanes.iter().flatten().max().map_or(0, |last| last + 1);
        Events {
            placed: events.into_iter().zip(lanes).collect(),
            lanes: used,
        }
    }

    /// How much room they take above the plot; one lane at least, where the axis names its unit.
    pub fn height(&self) -> f64 {
        self.lanes.max(1) as f64 * LANE
    }

    /// Paints what lies below the values: how many faults hold at a time, whether they have a lane or not, and a
    /// trace from each bar down to the plot.
    pub fn shade(&self, scene: &mut Scene, plot_top: f64) {
        let faults = || self.placed.iter().filter(|(event, _)| event.is_fault);
        for (from, to, depth) in depths(faults().map(|(event, _)| event)) {
            scene.rect((from, plot_top), (to, BOTTOM), FAULT.alpha(SHADES[depth - 1]));
        }
        for (event, lane) in faults() {
            if let Some(lane) = lane {
                let (from, to) = event.whole_pixels();
                scene.rect((from, lane_bottom(plot_top, *lane)), (to, plot_top), FAULT.alpha(0.07));
            }
        }
    }

    /// Paints bars, lines and labels.
    pub fn name(&self, scene: &mut Scene, plot_top: f64) {
        for (event, lane) in &self.placed {
            if let Some(lane) = lane {
                event.name(scene, lane_bottom(plot_top, *lane));
            }
        }
        let left_out = self.placed.iter().filter(|(_, lane)| lane.is_none()).count();
        if left_out > 0 {
            let baseline = lane_bottom(plot_top, LANES - 1) - 6.0;
            let has_all_lines = self.placed.iter().all(|(event, lane)| event.is_fault || lane.is_some());
            let noun = if has_all_lines { "more fault" } else { "more event" };
            let said = format!("+ {}", counted(left_out as u64, noun));
            scene.text(Text::new((LEGEND, baseline), SMALL, FAULT, said));
        }
    }
}

/// From left to right, where how many of the faults hold, as far as there are shades; where none does is left out.
fn depths<'a>(faults: impl Iterator<Item = &'a Event>) -> Vec<(f64, f64, usize)> {
    let ends = |event: &Event| {
        let (from, to) = event.whole_pixels();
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

/// The recovery, the missed measures, the marked records, and where each other check that fired did so first.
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
            anomaly.kind.checks().contains(&check) || anomaly.kind == Count::Lost && ECHOES_OF_A_LOSS.contains(&check)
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
            // All are marked, those without a name too.
            events.push(line(at, "", colour));
        }
        named.push(&finding.check);
    }
    events
}

/// The faults in order of their beginnings; of two that begin together the longer one is nearer to the plot.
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
    /// Its band, at least two pixels wide. Shades that meet on a whole pixel show no seam.
    fn whole_pixels(&self) -> (f64, f64) {
        let from = self.from.round();
        (from, self.to.round().max(from + 2.0))
    }

    fn width(&self) -> f64 {
        text::width(&self.label, SMALL, !self.is_fault)
    }

    /// Where the label begins: with the event, or earlier if it would leave the plot.
    fn label_left(&self) -> f64 {
        self.from.min(RIGHT - self.width()).max(LEFT)
    }

    fn room(&self) -> Room {
        let left = self.label_left();
        Room {
            left,
            right: (left + self.width()).max(self.to),
        }
    }

    fn name(&self, scene: &mut Scene, bottom: f64) {
        let mut label = Text::new(
            (self.label_left(), bottom - if self.dots.is_empty() { 6.0 } else { 7.5 }),
            SMALL,
            self.colour,
            self.label.as_str(),
        );
        if self.is_fault {
            let (from, to) = self.whole_pixels();
            scene.rect((from, bottom - 3.0), (to, bottom), self.colour);
        } else {
            scene.dashes((self.from, bottom - 2.0), (self.from, BOTTOM), self.colour, 1.5);
            label = label.bold();
        }
        for x in &self.dots {
            scene.marks.push(Mark::Disc {
                at: (*x, bottom - 1.0),
                radius: 3.0,
                colour: self.colour,
            });
        }
        scene.text(label);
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
