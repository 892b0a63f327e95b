//! Throughput and lag over seeds: a median and a band for each set of trials, on shared axes.

use super::scene::{Anchor, Colour, Mark, Point, Scene, Text, WIDTH};
use super::sheet::{BAD, INK, LEFT, MARGIN, QUIET, SMALL};
use super::ticks;
use crate::curves::Curves;
use crate::numbers::{counted, decimal, thousands};

/// Okabe and Ito's colours, which stay distinct with colour blindness.
const COLOURS: [u32; 7] = [
    0x00_72b2, 0xe6_9f00, 0x00_9e73, 0xcc_79a7, 0x56_b4e9, 0xd5_5e00, 0x00_0000,
];
const KAFKA: Colour = Colour::hex(0xd5_5e00);
const GRID: Colour = Colour::hex(0xe3_e6ea);
const RIGHT: f64 = WIDTH - 2.0 * MARGIN;
const PANEL_HEIGHT: f64 = 190.0;
const LEGEND_TOP: f64 = 622.0;
const LEGEND_ROW: f64 = 42.0;

/// Selects one curve of a trial.
type Curve = fn(&Curves) -> &[f64];

/// The values of all trials at one time.
#[derive(PartialEq, Debug)]
struct Sample {
    seconds: f64,
    min: f64,
    median: f64,
    max: f64,
}

/// Trials that are drawn one by one.
#[derive(Clone, Copy)]
struct Lines<'a> {
    trials: &'a [Curves],
    colour: Colour,
    width: f64,
}

/// The plot of named sets of trials. A single set also shows the curves of its worst seed.
pub fn scene(title: &str, sets: &[(&str, &[Curves])]) -> Scene {
    let (worst, note) = match sets {
        [(_, trials)] => (Curves::worst(trials), " · red: the worst seed"),
        _ => (None, ""),
    };
    let lines = Lines {
        trials: worst.map_or(&[], std::slice::from_ref),
        colour: BAD,
        width: 1.2,
    };
    let key = format!("line: median · band: lowest to highest seed{note}");
    let mut scene = panels(title, &key, sets, lines);
    for (index, (name, trials)) in sets.iter().enumerate() {
        let Some(worst) = Curves::worst(trials) else { continue };
        let why = match worst.peak_lag {
            Some(lag) => format!("a peak lag of {} after start-up", thousands(lag)),
            None => "the fewest records".to_owned(),
        };
        let seeds = counted(trials.len() as u64, "seed");
        let label = format!("{name}: {seeds}; the worst is seed {}, with {why}", worst.seed);
        legend_row(&mut scene, colour(index), true, &label, &worst.replay);
    }
    scene
}

/// The plot of trials on Kafka over the band of the model.
pub fn kafka_scene(scenario: &str, version: &str, kafka: &[Curves], model: &[Curves]) -> Scene {
    let title = format!("{scenario} — Kafka {version} over the model");
    let key = "orange: each seed on Kafka · blue: the model's median, and its lowest to highest seed";
    let lines = Lines {
        trials: kafka,
        colour: KAFKA,
        width: if kafka.len() == 1 { 2.0 } else { 1.2 },
    };
    let mut scene = panels(&title, key, &[("model", model)], lines);
    let repeat = Curves::worst(kafka).map_or("", |worst| &worst.replay);
    legend_row(
        &mut scene,
        KAFKA,
        false,
        &format!("Kafka {version}: {}", peaks(kafka)),
        repeat,
    );
    let note = "Kafka's nodes ran on Trial's clock and network, so this compares protocol and timers, not capacity.";
    legend_row(&mut scene, colour(0), true, &format!("model: {}", peaks(model)), note);
    scene
}

/// `20 seeds, with a peak lag of 205 to 419 after start-up`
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

/// Everything above the legend.
fn panels(title: &str, key: &str, sets: &[(&str, &[Curves])], lines: Lines<'_>) -> Scene {
    let mut scene = Scene {
        title: title.to_owned(),
        height: LEGEND_TOP,
        ..Scene::default()
    };
    scene.text(Text::new((MARGIN, 44.0), 22.0, INK, title).bold());
    let key = format!("{key} · dashes: a fault begins in every seed");
    scene.text(Text::new((MARGIN, 66.0), 14.0, QUIET, key));
    let throughput = "Throughput, records/s that passed the high watermark";
    panel(&mut scene, sets, lines, 114.0, throughput, |trial| &trial.throughput);
    let lag = "Lag of the group that is furthest behind, records";
    panel(&mut scene, sets, lines, 372.0, lag, |trial| &trial.lag);
    let axis = Text::new((RIGHT, LEGEND_TOP - 22.0), 13.0, INK, "simulated time");
    scene.text(axis.bold().anchored(Anchor::End));
    scene
}

/// Extends the scene by a row.
fn legend_row(scene: &mut Scene, colour: Colour, has_band: bool, label: &str, note: &str) {
    let y = scene.height;
    scene.height += LEGEND_ROW;
    if has_band {
        scene.rect((LEFT - 40.0, y - 12.0), (LEFT - 10.0, y + 2.0), colour.alpha(0.2));
    }
    scene.line(vec![(LEFT - 40.0, y - 5.0), (LEFT - 10.0, y - 5.0)], colour, 2.4);
    scene.text(Text::new((LEFT, y), 14.0, INK, label).bold());
    scene.text(Text::new((LEFT, y + 18.0), 13.0, QUIET, note));
}

fn colour(index: usize) -> Colour {
    Colour::hex(COLOURS[index % COLOURS.len()])
}

fn panel(scene: &mut Scene, sets: &[(&str, &[Curves])], lines: Lines<'_>, top: f64, title: &str, curve: Curve) {
    let bottom = top + PANEL_HEIGHT;
    let all_trials = sets.iter().flat_map(|(_, trials)| *trials).chain(lines.trials);
    let end = all_trials.clone().map(Curves::seconds).fold(1.0, f64::max);
    let bands: Vec<Vec<Sample>> = sets.iter().map(|(_, trials)| band(trials, curve)).collect();
    let values = ticks::upto(all_trials.flat_map(curve).copied().fold(1.0, f64::max), 5);
    let max = *values.last().expect("an axis has ticks");
    let at = |seconds: f64, value: f64| -> Point {
        (
            LEFT + (RIGHT - LEFT) * (seconds / end).min(1.0),
            bottom - PANEL_HEIGHT * value / max,
        )
    };
    scene.text(Text::new((LEFT, top - 12.0), 15.0, INK, title).bold());
    for value in values {
        let (x, y) = at(0.0, value);
        scene.line(vec![(x, y), (RIGHT, y)], GRID, 1.0);
        scene.text(Text::new((x - 10.0, y + 4.0), SMALL, QUIET, decimal(value)).anchored(Anchor::End));
    }
    for (seconds, label) in ticks::times(end) {
        let (x, y) = at(seconds, 0.0);
        scene.line(vec![(x, y), (x, y + 5.0)], QUIET, 1.0);
        scene.text(Text::new((x, y + 19.0), SMALL, QUIET, label).anchored(Anchor::Middle));
    }
    for seconds in sets.iter().flat_map(|(_, trials)| common_faults(trials)) {
        scene.dashes(at(seconds, max), at(seconds, 0.0), QUIET, 1.0);
    }
    if bands.iter().all(Vec::is_empty) && lines.trials.iter().all(|trial| curve(trial).is_empty()) {
        scene.text(Text::new(at(end / 2.0, max / 2.0), 17.0, QUIET, "not measured").anchored(Anchor::Middle));
    }
    for (index, band) in bands.iter().enumerate().filter(|(_, band)| band.len() > 1) {
        let upper = band.iter().map(|sample| at(sample.seconds, sample.max));
        let lower = band.iter().rev().map(|sample| at(sample.seconds, sample.min));
        scene.marks.push(Mark::Area {
            points: upper.chain(lower).collect(),
            colour: colour(index).alpha(0.2),
        });
    }
    for (index, band) in bands.iter().enumerate().rev() {
        let medians = band.iter().map(|sample| at(sample.seconds, sample.median));
        scene.line(medians.collect(), colour(index), 2.4);
    }
    for trial in lines.trials {
        let samples = band(std::slice::from_ref(trial), curve);
        let points = samples.iter().map(|sample| at(sample.seconds, sample.max));
        scene.line(points.collect(), lines.colour, lines.width);
    }
}

/// The times at which a fault begins in all trials.
fn common_faults(trials: &[Curves]) -> Vec<f64> {
    let mut times = trials.first().map(|trial| trial.faults.clone()).unwrap_or_default();
    for trial in trials {
        times.retain(|time| trial.faults.iter().any(|own| (own - time).abs() < trial.step_seconds));
    }
    times
}

/// Samples the trials in the middle of each of their steps, so that no peak is missed. A trial counts until it ends.
fn band(trials: &[Curves], curve: Curve) -> Vec<Sample> {
    let mut times = Vec::new();
    for trial in trials {
        times.extend((0..curve(trial).len()).map(|step| (step as f64 + 0.5) * trial.step_seconds));
    }
    times.sort_by(f64::total_cmp);
    times.dedup();
    let sample = |seconds: f64| {
        let value = |trial: &Curves| curve(trial).get((seconds / trial.step_seconds) as usize).copied();
        let mut values: Vec<f64> = trials.iter().filter_map(value).collect();
        values.sort_by(f64::total_cmp);
        Some(Sample {
            seconds,
            min: *values.first()?,
            median: values[(values.len() - 1) / 2].midpoint(values[values.len() / 2]),
            max: *values.last()?,
        })
    };
    times.into_iter().filter_map(sample).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_stays_in_the_panel_when_it_leaves_the_band() {
        let trial = |peak: u64| Curves {
            step_seconds: 1.0,
            lag: vec![0.0, peak as f64],
            peak_lag: Some(peak),
            ..Curves::default()
        };
        let scene = kafka_scene("crash", "4.4.0", &[trial(1_000)], &[trial(10), trial(20)]);
        let peak = scene.marks.iter().find_map(|mark| match mark {
            Mark::Line { points, colour, .. } if colour.rgb == KAFKA.rgb => points.last(),
            _ => None,
        });
        assert!((372.0..420.0).contains(&peak.unwrap().1), "{peak:?}");
        assert!(
            scene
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
        let samples = band(&trials, |trial| &trial.lag);
        let rows = Vec::from_iter(samples.iter().map(|it| [it.seconds, it.min, it.median, it.max]));
        assert_eq!(
            rows,
            [[0.5, 1.0, 2.0, 10.0], [1.5, 10.0, 50.0, 90.0], [4.5, 4.0, 4.0, 4.0]]
        );
    }
}
