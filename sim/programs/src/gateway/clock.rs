//! The trial's time as the threads of the real world see it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use sim_events::history::SimTime;

/// Converts the host's instants to the trial's time. The default shows 0, as the cluster is not ready yet.
#[derive(Clone, Default)]
pub(crate) struct Clock {
    origin: Option<(Instant, SimTime)>,
    /// The time of the latest emission that was carried out. Clones share it.
    emitted: Arc<AtomicU64>,
}

impl Clock {
    /// From `now` on, the trial's time runs from `time`.
    pub fn start(&mut self, now: Instant, time: SimTime) {
        self.origin = Some((now, time));
    }

    pub fn time(&self, now: Instant) -> SimTime {
        self.origin.map_or(SimTime(0), |(instant, time)| time + (now - instant))
    }

    /// Must be called before a program can notice the emission.
    pub fn note_emission(&self, time: SimTime) {
        self.emitted.store(time.0, Ordering::SeqCst);
    }

    /// The time of output that is read `now`. The world runs slightly ahead of the host's clock, so by that clock alone
    /// a quick program would print a record before it has received it.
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
        // Pacing must not follow the world, or the lead would add up.
        assert_eq!(reactor.time(after(100)), SimTime(1_100));
    }
}
