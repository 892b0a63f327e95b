//! Wall time, for executors and the command.
#![expect(clippy::disallowed_types, reason = "it is read outside trials")]

use core::time::Duration;
use std::time::{Instant, SystemTime};

use sim_world::panics;

use super::executor::Finished;
use crate::trial::{Outcome, on_fresh_thread};

/// Measures the wall time since its creation.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    pub fn start() -> Stopwatch {
        Stopwatch(Instant::now())
    }

    pub fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// The time in milliseconds since the Unix epoch.
pub fn epoch_millis() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    since.as_millis() as u64
}

/// Runs a trial on a fresh thread, and measures its wall time. A panic is an internal error.
pub fn timed(seed: u64, trial: impl FnOnce() -> Outcome + Send) -> Finished {
    let stopwatch = Stopwatch::start();
    let ran = on_fresh_thread(|| panics::catch(trial));
    let outcome = ran.unwrap_or_else(|panic| Outcome::of_internal_error(seed, &panic));
    Finished::new(outcome, stopwatch.elapsed())
}
