//! Converts a reading of a client's wall clock to simulated time.

use broker_core::types::Timestamp;
use sim_events::clocks::FRACTION_BITS;
use sim_events::history::{ClockPeriod, SimTime};

use super::steps::MILLISECOND;

/// Half a millisecond. Timestamps are rounded down, so the middle of a timestamp's millisecond is at most this far from
/// the true time.
const ROUNDING: i128 = MILLISECOND as i128 / 2;
/// How far the host's clock may be ahead of a trial that runs in real time.
const LONGEST_LEAD: i128 = 5_000 * MILLISECOND as i128;

pub(super) enum WallClock {
    /// The periods of a node's clock, in order.
    Simulated(Vec<ClockPeriod>),
    /// The host's clock, in nanoseconds. `start` is read before the cluster boots, so the host's clock shows more than
    /// `start` plus the trial's time. `lead` is the largest such excess that any record's timestamp has shown.
    Host { start: i128, lead: i128 },
}

impl WallClock {
    pub fn of_host(start_ms: u64) -> WallClock {
        WallClock::Host {
            start: i128::from(start_ms) * i128::from(MILLISECOND),
            lead: 0,
        }
    }

    /// The last time up to `now` at which the clock showed `timestamp`. `None` if it never did during the trial.
    pub fn when(&mut self, timestamp: Timestamp, now: SimTime) -> Option<SimTime> {
        let reading = i128::from(timestamp.0) * i128::from(MILLISECOND) + ROUNDING;
        match self {
            WallClock::Host { start, lead } => {
                let ahead = reading - *start - i128::from(now.0);
                if ahead <= LONGEST_LEAD {
                    *lead = ahead.max(*lead);
                }
                let time = u64::try_from(reading - *start - *lead).ok();
                time.map(SimTime).filter(|time| *time <= now)
            }
            WallClock::Simulated(periods) => {
                let mut end = now;
                periods.iter().rev().find_map(|period| {
                    let until = core::mem::replace(&mut end, period.from);
                    let rate = i128::from(period.rate);
                    let length = (i128::from(until.0 - period.from.0) * rate) >> FRACTION_BITS;
                    let elapsed = reading - i128::from(period.reading);
                    let nearest = elapsed.clamp(0, length);
                    let time = SimTime(period.from.0 + ((nearest << FRACTION_BITS) / rate) as u64);
                    // Allow one more nanosecond, because the period's own readings are rounded.
                    ((elapsed - nearest).abs() <= ROUNDING + 1).then_some(time)
                })
            }
        }
    }
}
