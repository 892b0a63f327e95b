//! A node's monotonic and wall clocks, as functions of simulated time.
//!
//! Both clocks start with the same small random offset and drift. A fault may change the rate of either, or make the
//! wall clock jump. The monotonic clock never jumps, so each deadline maps to exactly one simulated time.

use broker_core::machine::{Instant, Now};
use broker_core::random::Random;
use broker_core::types::Timestamp;

use crate::history::{ClockPeriod, SimTime};

/// The true time at the start of every trial, in nanoseconds since the Unix epoch: 2023-11-14 22:13:20 UTC.
pub const EPOCH: u64 = 1_700_000_000_000_000_000;
/// The maximum initial offset of a clock in either direction, in nanoseconds.
const MAX_OFFSET: u64 = 50_000_000;
/// The maximum natural drift of a clock in either direction, in parts per billion.
const MAX_DRIFT: u64 = 50_000;
/// The number of fractional bits in a drift. Fixed point avoids a division for every event.
pub const FRACTION_BITS: u32 = 44;
/// A time beyond the end of any trial: 146 years, in nanoseconds.
const FAR_FUTURE: u64 = 1 << 62;

/// The clocks of one node.
#[derive(Clone, Copy, Debug)]
pub struct NodeClocks {
    monotonic: Clock,
    wall: Clock,
    /// The natural drift of both clocks, without faults.
    natural_drift: i64,
}

/// A clock that has run at a constant rate from `since` on.
#[derive(Clone, Copy, Debug)]
struct Clock {
    /// The simulated time of the last rate change, in nanoseconds.
    since: u64,
    /// The reading at `since`, in nanoseconds since the Unix epoch.
    reading: u64,
    /// Nanoseconds gained per nanosecond, in units of 2^-44. The gain is always above -1, so the clock never stops.
    drift: i64,
}

impl NodeClocks {
    /// Draws clocks with a random offset within ±50 ms and a random drift within ±50 ppm.
    pub fn draw(random: &mut Random) -> NodeClocks {
        let offset = random.within(0..=2 * MAX_OFFSET);
        let drift = random.within(0..=2 * MAX_DRIFT) as i64 - MAX_DRIFT as i64;
        let clock = Clock {
            since: 0,
            reading: EPOCH - MAX_OFFSET + offset,
            drift: (drift << FRACTION_BITS) / 1_000_000_000,
        };
        NodeClocks {
            monotonic: clock,
            wall: clock,
            natural_drift: clock.drift,
        }
    }

    /// The readings of both clocks at `time`.
    pub fn at(&self, time: SimTime) -> Now {
        Now {
            monotonic: Instant(self.monotonic.at(time.0)),
            wall: Timestamp((self.wall.at(time.0) / 1_000_000) as i64),
        }
    }

    /// The monotonic and the wall clock, each as (start time, reading at that time in nanoseconds since the Unix epoch,
    /// rate with [`FRACTION_BITS`] fractional bits).
    pub fn lines(&self) -> [(SimTime, u64, u64); 2] {
        let rate = |clock: Clock| (1_u64 << FRACTION_BITS).saturating_add_signed(clock.drift);
        [self.monotonic, self.wall].map(|clock| (SimTime(clock.since), clock.reading, rate(clock)))
    }

    /// The wall clock's reading at `from`, and its rate from then on.
    pub fn wall_from(&self, from: SimTime) -> ClockPeriod {
        let [_, (_, _, rate)] = self.lines();
        let reading = self.wall.at(from.0);
        ClockPeriod { from, reading, rate }
    }

    /// The earliest time at which the monotonic clock shows `instant` or later.
    #[inline]
    pub fn when(&self, instant: Instant) -> SimTime {
        SimTime(self.monotonic.when(instant.0))
    }
}

/// Clock faults. `time` is the moment of the change, and the clocks must not be read at earlier times afterwards.
impl NodeClocks {
    /// Moves the wall clock forward or back by `nanos` nanoseconds.
    pub fn jump_wall(&mut self, nanos: i64) {
        self.wall.reading = self.wall.reading.saturating_add_signed(nanos);
    }

    /// From `time` on, the wall clock gains `ppm` microseconds per second on top of its natural drift. A `ppm` of 0
    /// ends the fault, but keeps the time already gained.
    ///
    /// # Panics
    /// Unless -1,000,000 < `ppm` ≤ 1,000,000,000: a clock does not stop.
    pub fn drift_wall(&mut self, time: SimTime, ppm: i64) {
        self.wall.set_drift(time.0, self.natural_drift + fraction(ppm));
    }

    /// Like [`NodeClocks::drift_wall`], for the monotonic clock.
    ///
    /// # Panics
    /// As [`NodeClocks::drift_wall`] does.
    pub fn drift_monotonic(&mut self, time: SimTime, ppm: i64) {
        self.monotonic.set_drift(time.0, self.natural_drift + fraction(ppm));
    }
}

/// Converts parts per million to units of 2^-44.
fn fraction(ppm: i64) -> i64 {
    assert!(
        -1_000_000 < ppm && ppm <= 1_000_000_000,
        "a clock cannot drift by {ppm} ppm"
    );
    ((i128::from(ppm) << FRACTION_BITS) / 1_000_000) as i64
}

impl Clock {
    /// The reading at `time`, which must not be before `since`.
    fn at(&self, time: u64) -> u64 {
        let elapsed = time - self.since;
        self.reading + elapsed.wrapping_add_signed(self.gained(elapsed))
    }

    fn gained(&self, elapsed: u64) -> i64 {
        ((i128::from(elapsed) * i128::from(self.drift)) >> FRACTION_BITS) as i64
    }

    /// The earliest time, from `since` on, at which the clock reads at least `reading`.
    #[inline]
    fn when(&self, reading: u64) -> u64 {
        let ahead = reading.saturating_sub(self.reading).min(FAR_FUTURE);
        if self.drift == 0 {
            return self.since + ahead;
        }
        let scaled = u128::from(ahead) << FRACTION_BITS;
        let rate = (1_u64 << FRACTION_BITS).saturating_add_signed(self.drift);
        let elapsed = scaled.div_ceil(u128::from(rate));
        self.since + u64::try_from(elapsed).map_or(FAR_FUTURE, |elapsed| elapsed.min(FAR_FUTURE))
    }

    /// Changes the drift at `time`, continuing from the reading at that time.
    fn set_drift(&mut self, time: u64, drift: i64) {
        *self = Clock {
            since: time,
            reading: self.at(time),
            // Adding the natural drift must not stop a clock that a fault has slowed almost to zero.
            drift: drift.max(1 - (1 << FRACTION_BITS)),
        };
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn drawn(seed: u64) -> NodeClocks {
        NodeClocks::draw(&mut Random::new(seed, "clock"))
    }

    /// How far the clocks advance between two times: the wall clock in milliseconds, and the monotonic clock in
    /// nanoseconds.
    fn passed(before: (&NodeClocks, u64), after: (&NodeClocks, u64)) -> (i64, i64) {
        let [before, after] = [before, after].map(|(clocks, time)| clocks.at(SimTime(time)));
        (
            after.wall.0 - before.wall.0,
            after.monotonic.0 as i64 - before.monotonic.0 as i64,
        )
    }

    proptest! {
        #[test]
        fn a_deadline_maps_to_the_first_time_that_shows_it(seed: u64, elapsed in 0u64..10_000_000_000_000) {
            let clocks = drawn(seed);
            let deadline = Instant(EPOCH + elapsed);
            let time = clocks.when(deadline);
            prop_assert!(time.0 == 0 || clocks.at(time).monotonic >= deadline);
            prop_assert!(time.0 == 0 || clocks.at(SimTime(time.0 - 1)).monotonic < deadline);
            prop_assert!(time.0.abs_diff(elapsed) <= MAX_OFFSET + elapsed / 10_000);
        }

        #[test]
        fn so_it_does_when_the_rate_has_changed(
            seed: u64,
            ppm in prop_oneof![-999_999..=1_000_000_i64, -100..=100_i64, Just(1_000_000_000)],
            changed in 0..100 * SECOND,
            after in 0..1_000 * SECOND,
        ) {
            let mut clocks = drawn(seed);
            let before = clocks.at(SimTime(changed)).monotonic;
            clocks.drift_monotonic(SimTime(changed), ppm);
            prop_assert_eq!(clocks.at(SimTime(changed)).monotonic, before);
            let deadline = Instant(before.0 + after);
            let time = clocks.when(deadline);
            prop_assert!(clocks.at(time).monotonic >= deadline);
            prop_assert!(time.0 == changed || clocks.at(SimTime(time.0 - 1)).monotonic < deadline);
        }

        #[test]
        fn the_monotonic_clock_never_runs_backwards(seed: u64, ppm in -999_999..1_000_000_i64, time in 0u64..10_000_000_000_000) {
            let mut clocks = drawn(seed);
            clocks.drift_monotonic(SimTime(time / 2), ppm);
            let [before, after] = [time, time + 1].map(|time| clocks.at(SimTime(time)).monotonic);
            prop_assert!(after >= before);
        }
    }

    #[test]
    fn never_is_far_away() {
        assert!(drawn(7).when(Instant(u64::MAX)).0 > 1 << 60);
    }

    #[test]
    fn the_clocks_of_a_healthy_node_agree() {
        let clocks = drawn(3);
        for time in [0, SECOND, 1_000 * SECOND] {
            let now = clocks.at(SimTime(time));
            assert_eq!(now.wall.0 as u64, now.monotonic.0 / 1_000_000);
        }
    }

    #[test]
    fn a_jump_of_the_wall_clock_moves_no_deadline() {
        let before = drawn(3);
        for (jump, moved) in [(60 * SECOND as i64, 60_000), (-3_600 * SECOND as i64, -3_600_000)] {
            let mut clocks = before;
            clocks.jump_wall(jump);
            assert_eq!(passed((&before, SECOND), (&clocks, SECOND)), (moved, 0));
            let deadline = Instant(EPOCH + 30 * SECOND);
            assert_eq!(clocks.when(deadline), before.when(deadline));
        }
    }

    #[test]
    fn drifts_are_of_one_clock_each_and_end() {
        let before = drawn(3);
        let (change, end) = (10 * SECOND, 20 * SECOND);
        let natural = passed((&before, change), (&before, end));

        let mut wall = before;
        wall.drift_wall(SimTime(change), 100_000);
        let (by_wall, by_monotonic) = passed((&before, change), (&wall, end));
        assert!((by_wall - natural.0 - 1_000).abs() <= 1, "a tenth faster: {by_wall}");
        assert_eq!(by_monotonic, natural.1);

        let mut monotonic = before;
        monotonic.drift_monotonic(SimTime(change), -500_000);
        let (by_wall, by_monotonic) = passed((&before, change), (&monotonic, end));
        assert_eq!(by_wall, natural.0);
        assert!(
            (by_monotonic - natural.1 + 5 * SECOND as i64).abs() <= 1,
            "half as fast: {by_monotonic}"
        );

        monotonic.drift_monotonic(SimTime(end), 0);
        let after = passed((&monotonic, end), (&monotonic, end + 10 * SECOND)).1;
        assert!((after - natural.1).abs() <= 1, "as fast as before: {after}");
    }
}
