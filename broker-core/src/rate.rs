//! Bytes per second over a sliding window of samples, as Kafka measures them for quotas and throttles (`SampledStat`).

use alloc::vec::Vec;
use core::time::Duration;

use crate::machine::Instant;

/// The number and length of the sample windows over which a rate is measured.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Windows {
    count: u64,
    length_ms: u64,
}

impl Windows {
    pub fn new(count: u32, seconds: u32) -> Windows {
        // The cap is longer than any trial, and keeps products of these numbers within 64 bits.
        const MAX: u32 = 1 << 20;
        Windows {
            count: count.clamp(1, MAX).into(),
            length_ms: u64::from(seconds.clamp(1, MAX)) * 1_000,
        }
    }

    /// The bytes that `quota` allows in the shortest span over which a client is measured.
    pub fn capacity(self, quota: u64) -> u64 {
        quota.saturating_mul((self.count - 1) * (self.length_ms / 1_000))
    }
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    start_ms: u64,
    last_ms: u64,
    bytes: i64,
}

impl Sample {
    fn empty(at_ms: u64) -> Sample {
        Sample {
            start_ms: at_ms,
            last_ms: at_ms,
            bytes: 0,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Rate {
    windows: Windows,
    /// A ring with one sample more than there are windows, since a sample expires by its last event, not its start.
    samples: Vec<Sample>,
    current: usize,
}

impl Rate {
    pub fn new(windows: Windows) -> Rate {
        Rate {
            windows,
            samples: Vec::new(),
            current: 0,
        }
    }

    /// Counts bytes, or takes them back if the number is negative.
    #[inline]
    pub fn record(&mut self, now: Instant, bytes: i64) {
        let now = as_millis(now);
        match self.samples.get(self.current) {
            None => self.samples.push(Sample::empty(now)),
            Some(sample) if now - sample.start_ms < self.windows.length_ms => {}
            Some(_) => {
                self.current = (self.current + 1) % (self.windows.count as usize + 1);
                match self.samples.get_mut(self.current) {
                    Some(sample) => *sample = Sample::empty(now),
                    None => self.samples.push(Sample::empty(now)),
                }
            }
        }
        let sample = &mut self.samples[self.current];
        sample.bytes = sample.bytes.saturating_add(bytes);
        sample.last_ms = now;
    }

    /// The bytes in the samples that have not expired, and the milliseconds since the oldest began.
    fn measure(&mut self, now: Instant) -> (u64, u64) {
        let now = as_millis(now);
        if self.samples.is_empty() {
            self.samples.push(Sample::empty(now));
        }
        let (mut bytes, mut oldest) = (0_i64, now);
        for sample in &mut self.samples {
            if now - sample.last_ms >= self.windows.count * self.windows.length_ms {
                *sample = Sample::empty(now);
            }
            (bytes, oldest) = (bytes.saturating_add(sample.bytes), oldest.min(sample.start_ms));
        }
        (bytes.max(0).cast_unsigned(), now - oldest)
    }

    /// Whether the replication rate exceeds `limit` bytes per second, measured over at least one window (`SimpleRate`).
    #[cold]
    pub fn exceeds(&mut self, now: Instant, limit: u64) -> bool {
        let (bytes, elapsed) = self.measure(now);
        u128::from(bytes) * 1_000 > u128::from(limit) * u128::from(elapsed.max(self.windows.length_ms))
    }

    /// How long a client has to pause until it is back at `quota` bytes per second (`QuotaUtils.throttleTime`). Missing
    /// windows count as idle, so a new client may burst (`Rate.windowSize`).
    pub fn delay(&mut self, now: Instant, quota: u64) -> Duration {
        let (bytes, elapsed) = self.measure(now);
        let Windows { count, length_ms } = self.windows;
        let missing = (count - 1).saturating_sub(elapsed / length_ms);
        let span = (elapsed + missing * length_ms).max(1);
        let quota = u128::from(quota.max(1));
        let needed = (u128::from(bytes) * 1_000 + quota / 2) / quota;
        Duration::from_millis(needed.saturating_sub(span.into()).min(i32::MAX as u128) as u64)
    }

    /// Whether nothing was recorded or measured for `time`.
    pub fn is_unused_for(&self, now: Instant, time: Duration) -> bool {
        let is_old = |sample: &Sample| Duration::from_millis(as_millis(now) - sample.last_ms) >= time;
        self.samples.iter().all(is_old)
    }
}

fn as_millis(instant: Instant) -> u64 {
    instant.0 / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant(millis * 1_000_000)
    }

    #[test]
    fn a_client_is_delayed_until_its_average_is_back_at_the_quota() {
        let mut rate = Rate::new(Windows::new(11, 1));
        // (time in ms, bytes recorded, expected delay in ms at a quota of 1,000 bytes per second)
        for (now, bytes, delay) in [
            (0, 10_000, 0),
            (0, 500, 500),
            (500, 0, 0),
            (1_000, 2_000, 2_500),
            (10_900, 0, 1_600),
            (11_499, 0, 1_001),
            (11_500, 0, 0),
        ] {
            rate.record(at(now), bytes);
            assert_eq!(rate.delay(at(now), 1_000).as_millis(), delay, "at {now} ms");
        }
    }

    #[test]
    fn replication_may_burst_only_as_far_as_it_has_been_idle() {
        for (idle_since, burst) in [(60_000, 1_000), (56_000, 4_000), (0, 11_000)] {
            let mut rate = Rate::new(Windows::new(11, 1));
            for now in (idle_since..60_000).step_by(500) {
                rate.record(at(now), 0);
            }
            rate.record(at(60_000), burst);
            assert!(!rate.exceeds(at(60_000), 1_000), "{burst}");
            rate.record(at(60_000), 1);
            assert!(rate.exceeds(at(60_000), 1_000), "{burst}");
        }
    }
}
