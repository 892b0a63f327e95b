//! Throughput and lag across seeds: a median line and a min–max band for each set of trials, on shared axes.

mod events;

use self::events::Event;
use super::drawing::{Anchor, Colour, Drawing, Point, Text, WIDTH};
use super::frame::GRID;
use super::lanes::{self, Extent};
use super::sheet::{INK, LEFT, MARGIN, QUIET, SMALL};
use super::{marks, text, ticks};
use crate::chart::{self, smoothing};
use crate::curves::Curves;
use crate::numbers::{counted, decimal, thousands};

/// Okabe and Ito's colours, which stay distinct with colour blindness.
const COLOURS: [u32; 7] = [
    0x00_72b2, 0xe6_9f00, 0x00_9e73, 0xcc_79a7, 0x56_b4e9, 0xd5_5e00, 0x00_0000,
];
const KAFKA: Colour = Colour::hex(0xd5_5e00);
const RIGHT: f64 = WIDTH - 2.0 * MARGIN;
const PANEL_HEIGHT: f64 = 190.0;
const LEGEND_TOP: f64 = 622.0;
const LEGEND_ROW: f64 = 42.0;
const LANE: f64 = 20.0;
const LANES: usize = 8;

/// Selects one of a trial's curves.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Curve {
    Processed,
    Committed,
    Lag,
}

impl Curve {
    fn title(self) -> &'static str {
        match self {
            Curve::Processed => "Throughput, records/s processed (or written, if nobody reads them)",
            Curve::Committed => "Throughput, records/s that passed the high watermark",
            Curve::Lag => "Lag of the group that is furthest behind, records",
        }
    }

    fn of(self, trial: &Curves) -> &[f64] {
        match self {
            Curve::Processed => &trial.useful_throughput,
            Curve::Committed => &trial.throughput,
            Curve::Lag => &trial.lag,
        }
    }

    /// The rate under normal conditions, which sets the height at which spikes are clipped. 0 for lag, which never is.
    fn normal_rate(self, trial: &Curves) -> f64 {
        match self {
            Curve::Lag => 0.0,
            _ => chart::normal_rate(self.of(trial), &[]).max(trial.normal_rate.unwrap_or(0.0)),
        }
    }
}

/// The data that the throughput and lag panels share.
struct Panels<'a> {
    sets: &'a [(&'a str, &'a [Curves])],
    lines: Lines<'a>,
    events: Vec<Event>,
    /// The end of the time axis, in seconds.
    end: f64,
}

/// The min, median and max over all trials at one time.
#[derive(PartialEq, Debug)]
struct Sample {
    seconds: f64,
    min: f64,
    median: f64,
    max: f64,
}

/// Trials that are drawn as individual lines.
#[derive(Clone, Copy)]
struct Lines<'a> {
    trials: &'a [Curves],
    colour: Colour,
    width: f64,
}

/// The plot of named sets of trials. A single set also shows the curves of its worst seed.
pub fn drawing(title: &str, sets: &[(&str, &[Curves])]) -> Drawing {
    let (worst, note) = match sets {
        [(_, trials)] => (Curves::worst(trials), " · black: the worst seed"),
        _ => (None, ""),
    };
    let lines = Lines {
        trials: worst.map_or(&[], std::slice::from_ref),
        colour: INK,
        width: 1.2,
    };
    let key = format!("line: median · band: lowest to highest seed{note}");
    // A baseline from an older release has only the committed throughput.
    let mut trials = sets.iter().flat_map(|(_, trials)| *trials);
    let has_work = trials.all(|trial| !trial.useful_throughput.is_empty());
    let throughput = if has_work { Curve::Processed } else { Curve::Committed };
    let mut drawing = panels(title, &key, sets, lines, throughput);
    for (index, (name, trials)) in sets.iter().enumerate() {
        let Some(worst) = Curves::worst(trials) else { continue };
        let why = match worst.peak_lag {
            Some(lag) => format!("a peak lag of {} after start-up", thousands(lag)),
            None => "the fewest records".to_owned(),
        };
        let seeds = counted(trials.len() as u64, "seed");
        let label = format!("{name}: {seeds}; the worst is seed {}, with {why}", worst.seed);
        legend_row(&mut drawing, colour(index), true, &label, &worst.replay);
    }
    drawing
}

/// The plot of trials on real Kafka, drawn over the band of the simulated trials.
pub fn kafka_drawing(scenario: &str, version: &str, kafka: &[Curves], model: &[Curves]) -> Drawing {
    let title = format!("{scenario} — Kafka {version} over the model");
    let key = "orange: each seed on Kafka · blue: the model's median, and its lowest to highest seed";
    let lines = Lines {
        trials: kafka,
        colour: KAFKA,
        width: if kafka.len() == 1 { 2.0 } else { 1.2 },
    };
    let mut drawing = panels(&title, key, &[("model", model)], lines, Curve::Committed);
    let repeat = Curves::worst(kafka).map_or("", |worst| &worst.replay);
    legend_row(
        &mut drawing,
        KAFKA,
        false,
        &format!("Kafka {version}: {}", peaks(kafka)),
        repeat,
    );
    let note = "Kafka's nodes ran on Trial's clock and network, so this compares protocol and timers, not capacity.";
    legend_row(&mut drawing, colour(0), true, &format!("model: {}", peaks(model)), note);
    drawing
}

/// A summary such as `20 seeds, with a peak lag of 205 to 419 after start-up`.
fn peaks(trials: &[Curves]) -> String {
    let seeds = counted(trials.len() as u64, "seed");
    let lags = trials.iter().filter_map(|trial| trial.peak_lag);
    let range = match lags.clone().min().zip(lags.max()) {
        Some((min, max)) if min == max => thousands(min),
        Some((min, max)) => format!("{} to {}", thousands(min), thousands(max)),
        None => return seeds,
    };
    format!("{seeds}, with a peak lag of {range} after start-up")
}

/// Draws everything above the legend.
fn panels(title: &str, key: &str, sets: &[(&str, &[Curves])], lines: Lines<'_>, throughput: Curve) -> Drawing {
    let mut drawing = Drawing {
        title: title.to_owned(),
        height: LEGEND_TOP,
        ..Drawing::default()
    };
    drawing.text(Text::new((MARGIN, 44.0), 22.0, INK, title).bold());
    let key = format!("{key} · grey: a fault in every seed");
    drawing.text(Text::new((MARGIN, 66.0), 14.0, QUIET, key));
    let trials = sets.iter().flat_map(|(_, trials)| *trials).chain(lines.trials);
    let panels = Panels {
        sets,
        lines,
        events: events::of(sets),
        end: trials.map(Curves::seconds).fold(1.0, f64::max),
    };
    let lanes = panels.name_events(&mut drawing, 92.0);
    drawing.height += lanes;
    panels.paint(&mut drawing, 114.0 + lanes, throughput);
    panels.paint(&mut drawing, 372.0 + lanes, Curve::Lag);
    let axis = Text::new((RIGHT, drawing.height - 22.0), 13.0, INK, "simulated time");
    drawing.text(axis.bold().anchored(Anchor::End));
    drawing
}

/// Appends a legend row, increasing the drawing's height.
fn legend_row(drawing: &mut Drawing, colour: Colour, has_band: bool, label: &str, note: &str) {
    let y = drawing.height;
    drawing.height += LEGEND_ROW;
    if has_band {
        drawing.rect((LEFT - 40.0, y - 12.0), (LEFT - 10.0, y + 2.0), colour.alpha(0.2));
    }
    drawing.line(vec![(LEFT - 40.0, y - 5.0), (LEFT - 10.0, y - 5.0)], colour, 2.4);
    drawing.text(Text::new((LEFT, y), 14.0, INK, label).bold());
    drawing.text(Text::new((LEFT, y + 18.0), 13.0, QUIET, note));
}

fn colour(index: usize) -> Colour {
    Colour::hex(COLOURS[index % COLOURS.len()])
}

impl Panels<'_> {
    fn x(&self, seconds: f64) -> f64 {
        LEFT + (RIGHT - LEFT) * (seconds / self.end).min(1.0)
    }

    /// Paints a labelled bar for each event, from baseline `top` downwards. Returns the height used.
    fn name_events(&self, drawing: &mut Drawing, top: f64) -> f64 {
        let mut labels = Vec::new();
        let mut extents = Vec::new();
        for event in &self.events {
            let name = text::cut(&event.label, SMALL, true, RIGHT - LEFT);
            let mut label = Text::new((0.0, top), SMALL, event.colour, name).bold();
            let left = self.x(event.from).min(RIGHT - label.width());
            label.at.0 = left;
            extents.push(Extent {
                left,
                right: self.x(event.to).max(left + label.width()),
            });
            labels.push(label);
        }
        let lanes = lanes::assign(&extents, LANES);
        let mut height: f64 = 0.0;
        for ((event, mut label), lane) in self.events.iter().zip(labels).zip(&lanes) {
            let Some(lane) = lane else { continue };
            label.at.1 += LANE * *lane as f64;
            let left = self.x(event.from);
            let right = self.x(event.to).max(left + 3.0);
            drawing.rect((left, label.at.1 + 4.0), (right, label.at.1 + 7.0), event.colour);
            height = height.max(label.at.1 - top + LANE);
            drawing.text(label);
        }
        let left_out = lanes.iter().filter(|lane| lane.is_none()).count();
        if left_out > 0 {
            drawing.text(Text::new((MARGIN, top), SMALL, QUIET, format!("+ {left_out} more")));
        }
        height
    }

    fn paint(&self, drawing: &mut Drawing, top: f64, curve: Curve) {
        let Panels { sets, lines, end, .. } = *self;
        let bottom = top + PANEL_HEIGHT;
        let trials = sets.iter().flat_map(|(_, trials)| *trials).chain(lines.trials);
        let bands: Vec<Vec<Sample>> = sets.iter().map(|(_, trials)| band(trials, curve)).collect();
        let singles: Vec<Vec<Sample>> = lines.trials.chunks(1).map(|trial| band(trial, curve)).collect();
        let samples = bands.iter().chain(&singles).flatten();
        let peak = samples.clone().map(|sample| sample.max).fold(1.0, f64::max);
        let normal = trials.clone().map(|trial| curve.normal_rate(trial)).fold(0.0, f64::max);
        let values = ticks::upto(chart::rate_axis(peak, normal), 5);
        let max = *values.last().expect("an axis has ticks");
        let at =
            |seconds: f64, value: f64| -> Point { (self.x(seconds), bottom - PANEL_HEIGHT * value.min(max) / max) };
        drawing.text(Text::new((LEFT, top - 12.0), 15.0, INK, curve.title()).bold());
        let start_up = trials.filter_map(|trial| trial.start_up).reduce(f64::min);
        marks::start_up(drawing, (LEFT, top), at(start_up.unwrap_or(0.0), 0.0));
        for value in values {
            let (x, y) = at(0.0, value);
            drawing.line(vec![(x, y), (RIGHT, y)], GRID, 1.0);
            drawing.text(Text::new((x - 10.0, y + 4.0), SMALL, QUIET, decimal(value)).anchored(Anchor::End));
        }
        for (seconds, label) in ticks::times(end) {
            let (x, y) = at(seconds, 0.0);
            drawing.line(vec![(x, y), (x, y + 5.0)], QUIET, 1.0);
            drawing.text(Text::new((x, y + 19.0), SMALL, QUIET, label).anchored(Anchor::Middle));
        }
        for event in &self.events {
            if event.is_fault {
                drawing.rect(at(event.from, max), at(event.to, 0.0), QUIET.alpha(0.1));
            }
            drawing.dashes(at(event.from, max), at(event.from, 0.0), event.colour, 1.0);
        }
        if samples.clone().next().is_none() {
            drawing.text(Text::new(at(end / 2.0, max / 2.0), 17.0, QUIET, "not measured").anchored(Anchor::Middle));
        }
        for (index, band) in bands.iter().enumerate() {
            let pairs = band
                .iter()
                .map(|sample| (at(sample.seconds, sample.min), at(sample.seconds, sample.max)));
            marks::range(drawing, pairs, colour(index).alpha(0.2));
        }
        for (index, band) in bands.iter().enumerate().rev() {
            let medians = band.iter().map(|sample| at(sample.seconds, sample.median));
            drawing.line(medians.collect(), colour(index), 2.4);
        }
        for single in &singles {
            let points = single.iter().map(|sample| at(sample.seconds, sample.median));
            drawing.line(points.collect(), lines.colour, lines.width);
        }
        let clipped = samples.filter(|sample| sample.max > max);
        marks::spikes(
            drawing,
            clipped.map(|sample| (self.x(sample.seconds), sample.max)).collect(),
            (RIGHT, top),
        );
    }
}

/// Samples the trials in the middle of each of their steps, so that no peak is missed. A trial contributes only until
/// it ends.
fn band(trials: &[Curves], curve: Curve) -> Vec<Sample> {
    let drawn = |trial: &Curves| match curve {
        Curve::Lag => trial.lag.clone(),
        _ => smoothing::rates(curve.of(trial), trial.step_seconds),
    };
    let drawn = Vec::from_iter(trials.iter().map(drawn));
    // The min and max in `useful_range` were measured over 0.5 s each, unless the run record had longer buckets.
    let range = |(trial, rates): (&Curves, &Vec<f64>)| smoothing::range(&trial.useful_range, rates, 0.5);
    let ranges = Vec::from_iter(trials.iter().zip(&drawn).map(range));
    let mut times = Vec::new();
    for trial in trials {
        times.extend((0..curve.of(trial).len()).map(|step| (step as f64 + 0.5) * trial.step_seconds));
    }
    times.sort_by(f64::total_cmp);
    times.dedup();
    let sample = |seconds: f64| {
        let step = |trial: &Curves| (seconds / trial.step_seconds) as usize;
        let values = trials.iter().zip(&drawn);
        let mut values = Vec::from_iter(values.filter_map(|(trial, values)| values.get(step(trial)).copied()));
        values.sort_by(f64::total_cmp);
        let mut sample = Sample {
            seconds,
            min: *values.first()?,
            median: values[(values.len() - 1) / 2].midpoint(values[values.len() / 2]),
            max: *values.last()?,
        };
        if curve == Curve::Processed {
            for (trial, range) in trials.iter().zip(&ranges) {
                if let Some((lowest, highest)) = range.get(step(trial)) {
                    sample.min = sample.min.min(*lowest);
                    sample.max = sample.max.max(*highest);
                }
            }
        }
        Some(sample)
    };
    times.into_iter().filter_map(sample).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plot::drawing::Shape;

    #[test]
    fn kafka_stays_in_the_panel_when_it_leaves_the_band() {
        let trial = |peak: u64| Curves {
            step_seconds: 1.0,
            lag: vec![0.0, peak as f64],
            peak_lag: Some(peak),
            ..Curves::default()
        };
        let drawing = kafka_drawing("crash", "4.4.0", &[trial(1_000)], &[trial(10), trial(20)]);
        let peak = drawing.shapes.iter().find_map(|shape| match shape {
            Shape::Line { points, colour, .. } if colour.rgb == KAFKA.rgb => points.last(),
            _ => None,
        });
        assert!((372.0..420.0).contains(&peak.unwrap().1), "{peak:?}");
        assert!(
            drawing
                .texts()
                .any(|text| text.text.starts_with("model: 2 seeds, with a peak lag of 10 to 20"))
        );
    }

    #[test]
    fn a_band_aligns_trials_of_different_steps_and_lengths() {
        let trial = |step_seconds: f64, lag: &[f64]| Curves {
            step_seconds,
            lag: lag.to_vec(),
            ..Curves::default()
        };
        let trials = [trial(1.0, &[1.0, 90.0]), trial(1.0, &[2.0]), trial(3.0, &[10.0, 4.0])];
        let samples = band(&trials, Curve::Lag);
        let rows = Vec::from_iter(samples.iter().map(|it| [it.seconds, it.min, it.median, it.max]));
        assert_eq!(
            rows,
            [[0.5, 1.0, 2.0, 10.0], [1.5, 10.0, 50.0, 90.0], [4.5, 4.0, 4.0, 4.0]]
        );
    }
}
