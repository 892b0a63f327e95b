//! Monitors running trials: shows their progress, and aborts those over the wall-time limit.

use core::time::Duration;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use reports::escape::terminal;
use reports::units::{show_count, show_duration};
use sim_runner::sweep::wall::Stopwatch;
use sim_scenario::scenario::Scenario;
use sim_world::gauge::Gauge;

use super::exit::Exit;
use super::progress::Progress;

/// The interval between checks of the running trials.
const INTERVAL: Duration = Duration::from_millis(200);

/// How long a trial may take to end once it is cut off. A trial that takes longer never will end, because some code in
/// it never yields.
const GRACE: Duration = Duration::from_secs(10);

/// Tracks the running trials and their time limit.
pub struct Watchdog {
    limit: Option<Duration>,
    /// When this flag is set, all trials are cut off.
    pub interrupted: Arc<AtomicBool>,
    state: Mutex<State>,
    ended: Condvar,
}

#[derive(Default)]
struct State {
    running: Vec<Running>,
    has_ended: bool,
}

struct Running {
    name: String,
    seed: u64,
    /// Whether this is a second run of the trial, to produce its files.
    again: bool,
    duration: Duration,
    since: Stopwatch,
    /// How long the trial may run before its result is no longer needed.
    budget: Option<Duration>,
    gauge: Arc<Gauge>,
}

/// A guard that stops monitoring one trial when it is dropped.
pub struct Watched<'a> {
    watchdog: &'a Watchdog,
    pub gauge: Arc<Gauge>,
}

/// A guard that stops the monitoring thread when it is dropped.
struct MonitorGuard<'a>(&'a Watchdog);

impl Watchdog {
    /// Creates a watchdog that allows each trial `limit` of wall time.
    pub fn new(limit: Option<Duration>) -> Watchdog {
        Watchdog {
            limit,
            interrupted: Arc::default(),
            state: Mutex::new(State::default()),
            ended: Condvar::new(),
        }
    }

    /// Starts monitoring a trial. `again` marks a second run, which has no time limit.
    pub fn watch(&self, scenario: &Scenario, seed: u64, again: bool) -> Watched<'_> {
        let gauge = Arc::new(Gauge::default());
        self.lock().running.push(Running {
            name: scenario.name.clone(),
            seed,
            again,
            duration: scenario.duration,
            since: Stopwatch::start(),
            budget: None,
            gauge: Arc::clone(&gauge),
        });
        Watched { watchdog: self, gauge }
    }

    /// Runs `work` and returns its result. Meanwhile, a thread periodically checks all trials and shows their progress.
    pub fn monitored<T>(&self, progress: &Mutex<Progress>, work: impl FnOnce() -> T) -> T {
        thread::scope(|scope| {
            // Dropped before the scope joins the monitoring thread.
            let _ending = MonitorGuard(self);
            scope.spawn(|| self.monitor(progress));
            work()
        })
    }

    fn monitor(&self, progress: &Mutex<Progress>) {
        let mut state = self.lock();
        loop {
            let waited = self.ended.wait_timeout(state, INTERVAL);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
            if state.has_ended {
                return;
            }
            if self.interrupted.load(Ordering::Relaxed) {
                for running in &state.running {
                    running.gauge.cut_off("it was interrupted".to_owned());
                }
            }
            for running in &state.running {
                if running.budget.is_some_and(|time| running.since.elapsed() > time) {
                    running.gauge.cut_off("the budget was spent".to_owned());
                }
            }
            if let Some(limit) = self.limit {
                let over = |running: &&Running| !running.again && running.since.elapsed() > limit;
                for running in state.running.iter().filter(over) {
                    running
                        .gauge
                        .cut_off(format!("more than {} of wall time", show_duration(limit)));
                    if running.since.elapsed() > limit.saturating_add(GRACE) {
                        running.give_up();
                    }
                }
            }
            // Trials are listed in start order, so the first has run the longest.
            let longest = state.running.first().map(Running::describe);
            let mut progress = progress.lock().unwrap_or_else(PoisonError::into_inner);
            progress.tick(longest.as_deref());
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Watched<'_> {
    /// Cuts the trial off once it has run this long.
    pub fn abandon_after(&self, time: Duration) {
        for running in &mut self.watchdog.lock().running {
            if Arc::ptr_eq(&running.gauge, &self.gauge) {
                running.budget = Some(time);
            }
        }
    }
}

impl Drop for Watched<'_> {
    fn drop(&mut self) {
        let mut state = self.watchdog.lock();
        state
            .running
            .retain(|running| !Arc::ptr_eq(&running.gauge, &self.gauge));
    }
}

impl Drop for MonitorGuard<'_> {
    fn drop(&mut self) {
        self.0.lock().has_ended = true;
        self.0.ended.notify_all();
    }
}

impl Running {
    /// Exits the process, because the stuck trial cannot be stopped.
    fn give_up(&self) -> ! {
        let (events, time) = self.gauge.read();
        eprintln!(
            "\nerror: {}, seed {}, does not end: code that never waits has kept it at {:.1} simulated s, after event {}\n  \
             hint: look at it in a debugger while `trial replay` runs the seed; a sweep goes on where it was when it is run again",
            terminal(&self.name),
            self.seed,
            time.as_secs_f64(),
            show_count(events)
        );
        std::process::exit(Exit::Inconclusive as i32)
    }

    fn describe(&self) -> String {
        let (events, time) = self.gauge.read();
        let seconds = self.since.elapsed().as_secs_f64().max(1e-3);
        let share = time.as_secs_f64() / self.duration.as_secs_f64().max(1e-9) * 100.0;
        let phase = if share < 100.0 {
            let left = time_left(share, seconds).map_or(String::new(), |left| format!(", about {left} left"));
            format!("{share:.0} % of {}{left}", show_duration(self.duration))
        } else {
            "settling".to_owned()
        };
        format!(
            "{}, seed {}{}: {:.1} simulated s ({phase}), {} events, {} events/s",
            self.name,
            self.seed,
            if self.again { " again, for its files" } else { "" },
            time.as_secs_f64(),
            show_count(events),
            show_count((events as f64 / seconds) as u64),
        )
    }
}

/// The wall time that a trial still needs, if it ran `percent` of its duration in `seconds`. `None` at first, because a
/// trial's start is slow and says little about the rest.
fn time_left(percent: f64, seconds: f64) -> Option<String> {
    if seconds < 5.0 || percent <= 0.0 {
        return None;
    }
    let left = seconds * (100.0 - percent) / percent;
    Some(if left < 120.0 {
        format!("{left:.0} s")
    } else {
        format!("{} min", show_count((left / 60.0).round() as u64))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_is_estimated_once_a_trial_has_run_for_a_while() {
        assert_eq!(time_left(25.0, 1.0), None);
        assert_eq!(time_left(0.0, 10.0), None);
        assert_eq!(time_left(25.0, 10.0).as_deref(), Some("30 s"));
        assert_eq!(time_left(2.0, 10.0).as_deref(), Some("8 min"));
    }
}
