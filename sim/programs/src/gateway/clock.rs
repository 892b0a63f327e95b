//! The trial's time, for the threads outside the simulator.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use sim_events::history::SimTime;

/// Converts the host's instants to the trial's time. Shows 0 until it is started, while the cluster is not ready.
#[derive(Clone, Default)]
pub(crate) struct Clock {
    origin: Option<(Instant, SimTime)>,
    /// The time of the latest emission (an output of the world) that was carried out. Shared between clones.
    emitted: Arc<AtomicU64>,
}

impl Clock {
    /// Starts the clock, so that it shows `time` at the instant `now`.
    pub fn start(&mut self, now: Instant, time: SimTime) {
        self.origin = Some((now, time));
    }

    pub fn time(&self, now: Instant) -> SimTime {
        self.origin.map_or(SimTime(0), |(instant, time)| time + (now - instant))
    }

    /// Records the time of an emission. Must be called before a program can observe the emission.
    pub fn note_emission(&self, time: SimTime) {
        self.emitted.store(time.0, Ordering::SeqCst);
    }

    /// The timestamp for program output that is read at `now`. The world runs slightly ahead of the host's clock, so by
    /// that clock alone a fast program would appear to print a record before receiving it.
    pub fn time_of_output(&self, now: Instant) -> SimTime {
        self.time(now).max(SimTime(self.emitted.load(Ordering::SeqCst)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn output_never_precedes_a_response_that_left_early() {
        let start = Instant::now();
        let after = |nanos| start + Duration::from_nanos(nanos);
        let mut reactor = Clock::default();
        reactor.start(start, SimTime(1_000));
        let reader = reactor.clone();
        reactor.note_emission(SimTime(1_900));
        assert_eq!(reader.time_of_output(after(100)), SimTime(1_900));
        assert_eq!(reader.time_of_output(after(2_000)), SimTime(3_000));
        // `time` paces the world, and must ignore emissions, or the world would run ever further ahead of the host.
        assert_eq!(reactor.time(after(100)), SimTime(1_100));
    }
}
