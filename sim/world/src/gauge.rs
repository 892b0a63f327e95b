//! Lets other threads watch the progress of a running trial, and abort it.
//!
//! The world updates and checks the gauge periodically. The gauge has no effect on a trial other than aborting it.

use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::sync::OnceLock;

/// The number of events between two checks of the gauge: about a millisecond of real time.
pub const CHECK_INTERVAL: u64 = 1_024;

/// The progress and abort flag of one trial.
#[derive(Debug, Default)]
pub struct Gauge {
    events: AtomicU64,
    nanos: AtomicU64,
    /// The reason for aborting the trial, if any.
    cut_off: OnceLock<String>,
}

impl Gauge {
    /// The number of delivered events and the simulated time, as of the last update.
    pub fn read(&self) -> (u64, Duration) {
        let nanos = self.nanos.load(Ordering::Relaxed);
        (self.events.load(Ordering::Relaxed), Duration::from_nanos(nanos))
    }

    /// Aborts the trial when it next checks the gauge, which makes it inconclusive for `reason`. A program that never
    /// yields cannot be aborted.
    pub fn cut_off(&self, reason: String) {
        // If the trial was already aborted, keep the first reason.
        let _ = self.cut_off.set(reason);
    }

    /// The reason for which the trial was aborted, if it was.
    pub fn reason(&self) -> Option<&str> {
        self.cut_off.get().map(String::as_str)
    }

    /// Records the trial's progress, and returns the reason if it must abort.
    pub(crate) fn update(&self, events: u64, nanos: u64) -> Option<&str> {
        self.events.store(events, Ordering::Relaxed);
        self.nanos.store(nanos, Ordering::Relaxed);
        self.reason()
    }
}
