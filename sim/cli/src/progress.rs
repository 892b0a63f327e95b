//! Shows the progress of a run: a bar on a terminal, a periodic line elsewhere, and nothing when quiet.

use core::time::Duration;
use std::io;
use std::sync::{Mutex, PoisonError};

use indicatif::{ProgressBar, ProgressStyle};
use reports::escape::terminal;
use reports::numbers::{counted, rate};
use reports::units::show_count;
use sim_runner::sweep::executor::{Executor, Finished};
use sim_runner::sweep::wall::Stopwatch;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::Scenario;

use super::printer::Printer;

/// The interval between progress lines when there is no terminal.
const LINE_EVERY: Duration = Duration::from_secs(10);

pub struct Progress {
    shown: Shown,
    /// The text at the start of each line.
    prefix: String,
    stopwatch: Stopwatch,
    /// The number of trials. `None` if only a time limit ends the run.
    total: Option<u64>,
    done: u64,
    failed: u64,
    /// The failures that are being confirmed, or that wait for earlier trials to end.
    pub unconfirmed: u64,
    sim_seconds: f64,
    /// The wall time and name of the slowest trial.
    slowest: (Duration, String),
}

enum Shown {
    Nothing,
    Lines { last: Duration },
    Bar(ProgressBar),
}

impl Progress {
    /// Starts showing the progress of a run of `total` trials.
    pub fn new(total: Option<u64>, terminal: bool, quiet: bool) -> Progress {
        let shown = match (quiet, terminal) {
            (true, _) => Shown::Nothing,
            (false, false) => Shown::Lines { last: Duration::ZERO },
            (false, true) => {
                let (bar, template) = match total {
                    Some(total) => (
                        ProgressBar::new(total),
                        "{wide_bar} {human_pos}/{human_len} · {msg} · {eta} left",
                    ),
                    None => (ProgressBar::no_length(), "{spinner} {human_pos} trials · {msg}"),
                };
                let style = ProgressStyle::with_template(template);
                let bar = bar.with_style(style.expect("the template is right"));
                bar.enable_steady_tick(Duration::from_millis(200));
                Shown::Bar(bar)
            }
        };
        Progress {
            shown,
            prefix: String::new(),
            stopwatch: Stopwatch::start(),
            total,
            done: 0,
            failed: 0,
            unconfirmed: 0,
            sim_seconds: 0.0,
            slowest: (Duration::ZERO, String::new()),
        }
    }

    pub fn trial(&mut self, scenario: &str, outcome: &Outcome, wall: Duration) {
        self.done += 1;
        self.failed += u64::from(!outcome.judgement.word.is_as_expected());
        self.sim_seconds += outcome.sim_seconds;
        if wall > self.slowest.0 {
            self.slowest = (wall, format!("{scenario}, seed {}", outcome.seed));
        }
    }

    /// Refreshes the display. `running` describes the progress of the longest-running trial.
    pub fn tick(&mut self, running: Option<&str>) {
        let elapsed = self.stopwatch.elapsed();
        let last = (!self.slowest.0.is_zero()).then(|| self.message(elapsed));
        let confirming = (self.unconfirmed > 0).then(|| format!("confirming {}", counted(self.unconfirmed, "failure")));
        let parts = [confirming.as_deref(), last.as_deref(), running];
        let message = terminal(&Vec::from_iter(parts.into_iter().flatten()).join("; "));
        match &mut self.shown {
            Shown::Nothing => {}
            Shown::Lines { last } => {
                if elapsed.saturating_sub(*last) >= LINE_EVERY && !message.is_empty() {
                    *last = elapsed;
                    let trials = match self.total {
                        Some(total) => format!("{}/{} trials", show_count(self.done), show_count(total)),
                        None => counted(self.done, "trial"),
                    };
                    eprintln!("{}{trials}, {message}", self.prefix);
                }
            }
            Shown::Bar(bar) => {
                bar.set_message(message);
                bar.set_position(self.done);
            }
        }
    }

    /// Hides the bar while `print` writes.
    pub fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        match &self.shown {
            Shown::Bar(bar) => bar.suspend(print),
            Shown::Nothing | Shown::Lines { .. } => print(),
        }
    }

    /// Removes the bar, so that other output can be written.
    pub fn end(self) {
        if let Shown::Bar(bar) = self.shown {
            bar.finish_and_clear();
        }
    }

    fn message(&self, elapsed: Duration) -> String {
        let seconds = elapsed.as_secs_f64().max(1e-3);
        format!(
            "{}, {} simulated s/s, {}, slowest: {} ({:.2} s)",
            rate(self.done as f64 / seconds).replace('/', " trials/"),
            show_count((self.sim_seconds / seconds).round() as u64),
            counted(self.failed + self.unconfirmed, "failure"),
            self.slowest.1,
            self.slowest.0.as_secs_f64(),
        )
    }
}

/// An executor that wraps another and reports how many trials it has run. It prints lines rather than a bar, because
/// results are printed in between.
pub struct Reporting<'a> {
    inner: &'a dyn Executor,
    /// The purpose of the trials, such as "shrinking", printed at the start of each line.
    activity: &'static str,
    is_quiet: bool,
    /// Created at the first trial, which may come long after this executor was.
    progress: Mutex<Option<Progress>>,
}

impl<'a> Reporting<'a> {
    pub fn new(inner: &'a dyn Executor, activity: &'static str, printer: &Printer) -> Reporting<'a> {
        Reporting {
            inner,
            activity,
            is_quiet: printer.is_quiet(),
            progress: Mutex::new(None),
        }
    }

    fn with_progress(&self, update: impl FnOnce(&mut Progress)) {
        let mut progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        update(progress.get_or_insert_with(|| Progress {
            prefix: format!("{}: ", self.activity),
            ..Progress::new(None, false, self.is_quiet)
        }));
    }
}

impl Executor for Reporting<'_> {
    fn is_deterministic(&self) -> bool {
        self.inner.is_deterministic()
    }

    fn runs_programs(&self) -> bool {
        self.inner.runs_programs()
    }

    fn execute(&self, scenario: &Scenario, seed: u64, options: Wanted<'_>) -> io::Result<Finished> {
        self.with_progress(|_| {});
        let finished = self.inner.execute(scenario, seed, options)?;
        self.with_progress(|progress| {
            progress.trial(&scenario.name, &finished.outcome, finished.wall);
            progress.tick(None);
        });
        Ok(finished)
    }
}
