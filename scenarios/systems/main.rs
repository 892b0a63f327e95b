//! Example systems built on Kafka, each with its programs, the services that they call, and checks of the final state.
//! `README.md` beside this file says what each example shows.

mod ads;
mod comments;
mod crawler;
mod judge;
mod transcoding;
mod waiting_queue;
mod world_cup;

use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use reports::plot::{self, Table, Unit};
use sim::program::{AutoOffsetReset, ConsumerConfig};
use sim::trial::{History, Keep, Run, Trial};
use sim::verdict::Check;

/// The config of a group member that starts at the earliest offset and commits manually.
fn member_of(group: &str) -> ConsumerConfig {
    ConsumerConfig {
        group_id: Some(group.to_owned()),
        auto_offset_reset: AutoOffsetReset::Earliest,
        enable_auto_commit: false,
        ..ConsumerConfig::default()
    }
}

/// Keeps each trial's files and plots only if `TRIAL_SEED` is set. Otherwise nothing is kept, since some trials fail on
/// purpose.
fn keep() -> Keep {
    match std::env::var_os("TRIAL_SEED") {
        Some(_) => Keep::Everything,
        None => Keep::Nothing,
    }
}

/// The seeds for the example systems that must pass: a few by default, or as many as `TRIAL_SEEDS` says.
fn seeds() -> Range<u64> {
    let asked = std::env::var("TRIAL_SEEDS").ok();
    0..asked.map_or(3, |seeds| seeds.parse().expect("TRIAL_SEEDS is a number"))
}

/// Runs trials until one violates the named check, and returns that run.
///
/// # Panics
/// If none of ten trials violates the check.
fn first_that_breaks(trial: &Trial, check: &str) -> Run {
    let mut runs = (0..10).map(|seed| trial.run(seed));
    let is_broken = |run: &Run| {
        let findings = run.findings.kept().iter();
        findings
            .filter(|finding| finding.check == Check::Own)
            .any(|finding| finding.shape == check)
    };
    runs.find(is_broken)
        .unwrap_or_else(|| panic!("no trial breaks `{check}`"))
}

/// Runs a trial, and also returns the result of `figure` on its history.
fn measured<T: Send + 'static>(trial: Trial, figure: impl Fn(&History) -> T + Send + Sync + 'static) -> (Run, T) {
    let found = Arc::new(Mutex::new(None));
    let kept = Arc::clone(&found);
    let trial = trial.check("the trial is measured", move |history| {
        *kept.lock().expect("one thread") = Some(figure(history));
        Ok(())
    });
    let run = trial.run(0);
    let figure = found.lock().expect("one thread").take();
    (run, figure.expect("checks are asked at the end"))
}

/// Whether `TRIAL_PLOTS` is set, which redraws the plots on the examples' pages.
fn draws() -> bool {
    std::env::var_os("TRIAL_PLOTS").is_some()
}

/// Selects the cases to compare: a few in a normal test run, and all of them when drawing a page's plot.
fn cases<T>(few: T, all: T) -> T {
    if draws() { all } else { few }
}

/// Draws the plot of an example's page, if `TRIAL_PLOTS` is set.
fn draw(page: &str, title: &str, lesson: &str, columns: &[(&str, Unit)], rows: Vec<(String, Vec<f64>)>) {
    if !draws() {
        return;
    }
    let table = Table {
        title: title.to_owned(),
        lesson: lesson.to_owned(),
        columns: columns.iter().map(|(name, unit)| ((*name).to_owned(), *unit)).collect(),
        rows,
    };
    let page = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../scenarios/systems")
        .join(page);
    let written = plot::table("plot", &table, &page).expect("the page's folder can be written to");
    // The pages show only the SVG, so remove the PNG.
    let png = written
        .iter()
        .find(|path| path.extension().is_some_and(|ending| ending == "png"));
    std::fs::remove_file(png.expect("there is one")).expect("it was just written");
}

const SECOND: Duration = Duration::from_secs(1);
