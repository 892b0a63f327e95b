//! Virtual time, and the clocks that a program reads it from.

/// Nanoseconds of virtual time, or a reading of a [`Clock`].
pub type Nanos = u64;

pub(crate) const NEVER: Nanos = Nanos::MAX;
pub(crate) const MICROSECOND: Nanos = 1_000;
pub(crate) const MILLISECOND: Nanos = 1_000_000;
pub(crate) const SECOND: Nanos = 1_000_000_000;

/// The minimum virtual time that a clock read takes, so that a loop that busy-waits on the clock terminates.
pub(crate) const CLOCK_READ_COST: Nanos = MICROSECOND;
/// After a system call that takes time, this many clock reads cost exactly [`CLOCK_READ_COST`].
pub(crate) const EVEN_READS: usize = 16;
/// The costs of further clock reads, used cyclically.
///
/// Some runtimes calibrate themselves with a loop that doubles its work until the clock reads before and after it are
/// far enough apart: 1,001 ns for .NET. Work takes no virtual time, so with constant costs the loop would never end.
/// The cycle's length is prime, so that each read in such a loop eventually gets each cost. No cost is below
/// [`CLOCK_READ_COST`], because other such loops scale their work up by how far the measured time falls short.
pub(crate) const UNEVEN_READ_COSTS: [Nanos; 13] = [
    1_200, 1_200, 1_000, 1_000, 1_000, 1_000, 1_000, 10_100, 1_000, 1_000, 1_000, 1_000, 1_000,
];

/// A clock that runs at a constant rate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Clock {
    /// A past moment of virtual time that serves as the reference point.
    pub since: Nanos,
    /// The clock's reading at `since`.
    pub reading: Nanos,
    /// Nanoseconds per nanosecond of virtual time, in units of 2^-[`Clock::RATE_BITS`]. Not 0.
    pub rate: u64,
}

impl Clock {
    /// The number of fractional bits of a rate.
    pub const RATE_BITS: u32 = 44;

    /// A clock without drift that shows `reading` at virtual time 0.
    pub const fn starting_at(reading: Nanos) -> Clock {
        Clock {
            since: 0,
            reading,
            rate: 1 << Clock::RATE_BITS,
        }
    }

    pub(crate) fn at(&self, time: Nanos) -> Nanos {
        let elapsed = (u128::from(time - self.since) * u128::from(self.rate)) >> Clock::RATE_BITS;
        self.reading + elapsed as u64
    }

    /// The earliest virtual time at which the clock shows `reading` or more.
    fn when(&self, reading: Nanos) -> Nanos {
        let elapsed = u128::from(reading.saturating_sub(self.reading)) << Clock::RATE_BITS;
        let elapsed = u64::try_from(elapsed.div_ceil(u128::from(self.rate)));
        elapsed.map_or(NEVER, |elapsed| self.since.saturating_add(elapsed))
    }
}

/// The clocks of one program.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Clocks {
    /// `CLOCK_MONOTONIC`, which also serves as `CLOCK_BOOTTIME`.
    pub monotonic: Clock,
    /// `CLOCK_REALTIME`, since the Unix epoch.
    pub wall: Clock,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ClockKind {
    Monotonic,
    Wall,
}

impl ClockKind {
    /// A bit mask of the wall clock ids: `CLOCK_REALTIME`, its coarse and alarm variants, and `CLOCK_TAI`.
    pub const WALL_IDS: u32 = 1 | 1 << 5 | 1 << 8 | 1 << 11;

    /// A bit mask of the CPU-time clock ids of the calling process and thread. The clocks of other processes and
    /// threads have negative ids.
    pub const CPU_IDS: u32 = 1 << 2 | 1 << 3;

    pub fn is_cpu_time(id: i32) -> bool {
        ClockKind::CPU_IDS
            .checked_shr(id as u32)
            .is_none_or(|bits| bits & 1 == 1)
    }

    pub fn from_id(id: i32) -> ClockKind {
        match ClockKind::WALL_IDS.checked_shr(id as u32) {
            Some(bits) if bits & 1 == 1 => ClockKind::Wall,
            _ => ClockKind::Monotonic,
        }
    }
}

/// The clock reading at which a wait ends. The corresponding virtual time changes when the clock is set or changes its
/// rate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Deadline {
    pub clock: ClockKind,
    pub reading: Nanos,
}

impl Clocks {
    fn get(&self, kind: ClockKind) -> &Clock {
        match kind {
            ClockKind::Monotonic => &self.monotonic,
            ClockKind::Wall => &self.wall,
        }
    }

    pub(crate) fn read(&self, kind: ClockKind, now: Nanos) -> Nanos {
        self.get(kind).at(now)
    }

    /// The deadline of a relative timeout, which setting the wall clock does not affect.
    pub(crate) fn after(&self, now: Nanos, timeout: Nanos) -> Deadline {
        Deadline {
            clock: ClockKind::Monotonic,
            reading: self.monotonic.at(now).saturating_add(timeout),
        }
    }

    pub(crate) fn when(&self, deadline: Deadline) -> Nanos {
        self.get(deadline.clock).when(deadline.reading)
    }

    pub(crate) fn remaining(&self, deadline: Deadline, now: Nanos) -> Nanos {
        deadline.reading.saturating_sub(self.read(deadline.clock, now))
    }

    /// Returns these clocks with the monotonic one shifted ahead by `lead` nanoseconds from `now` on.
    pub(crate) fn with_monotonic_lead(self, lead: i64, now: Nanos) -> Clocks {
        let monotonic = Clock {
            since: now,
            reading: self.monotonic.at(now).saturating_add_signed(lead),
            ..self.monotonic
        };
        Clocks { monotonic, ..self }
    }

    /// Switches to `new` at `now`. The monotonic clock never goes back, since a program may already have read it after
    /// the moment when the change was due.
    pub(crate) fn change(&mut self, new: Clocks, now: Nanos) {
        let monotonic = Clock {
            since: now,
            reading: new.monotonic.at(now).max(self.monotonic.at(now)),
            rate: new.monotonic.rate,
        };
        *self = Clocks { monotonic, ..new };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXACT: Clocks = Clocks {
        monotonic: Clock::starting_at(1_000 * SECOND),
        wall: Clock::starting_at(1_700_000_000 * SECOND),
    };

    #[test]
    fn a_deadline_is_the_first_time_that_shows_its_reading() {
        for rate in [1 << 43, (1 << 44) - 12_345, 1 << 44, (1 << 45) + 7] {
            let clock = Clock {
                since: 17,
                reading: 900,
                rate,
            };
            for reading in [901, 1_000, 3 * SECOND + 1] {
                let time = clock.when(reading);
                assert!(clock.at(time - 1) < reading && reading <= clock.at(time));
            }
        }
        assert_eq!(
            Clock {
                since: 5,
                reading: 0,
                rate: 1
            }
            .when(NEVER),
            NEVER
        );
    }

    #[test]
    fn a_jump_moves_wall_deadlines_only() {
        let wall = Deadline {
            clock: ClockKind::Wall,
            reading: EXACT.wall.at(10 * SECOND),
        };
        let relative = EXACT.after(0, 10 * SECOND);
        let (mut clocks, mut jumped) = (EXACT, EXACT);
        jumped.wall.reading += 4 * SECOND;
        clocks.change(jumped, SECOND);
        assert_eq!((clocks.when(wall), clocks.when(relative)), (6 * SECOND, 10 * SECOND));
    }

    #[test]
    fn a_late_change_does_not_turn_the_monotonic_clock_back() {
        let (mut clocks, mut slower) = (EXACT, EXACT);
        slower.monotonic.rate /= 2;
        clocks.change(slower, SECOND);
        assert_eq!(clocks.monotonic.at(SECOND), EXACT.monotonic.at(SECOND));
        assert_eq!(clocks.monotonic.at(3 * SECOND), EXACT.monotonic.at(2 * SECOND));
    }
}
