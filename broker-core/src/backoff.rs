//! Exponential backoff after consecutive failures.

use core::time::Duration;

use crate::random::Random;

/// Kafka's `ExponentialBackoff`: `initial` × 2^attempts × U(0.8, 1.2), never above `max`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    /// The delay after the first failure.
    pub initial: Duration,
    pub max: Duration,
}

impl Backoff {
    pub const fn from_millis(initial: u64, max: u64) -> Backoff {
        Backoff {
            initial: Duration::from_millis(initial),
            max: Duration::from_millis(max),
        }
    }

    /// The delay after a failure that `attempts` earlier failures preceded.
    pub fn after(self, attempts: u32, rng: &mut Random) -> Duration {
        let doubled = self
            .initial
            .saturating_mul(1u32.checked_shl(attempts).unwrap_or(u32::MAX));
        let term = doubled.min(self.max.max(self.initial));
        if term.is_zero() {
            return term;
        }
        rng.duration(term * 4 / 5, term * 6 / 5).min(self.max)
    }
}
