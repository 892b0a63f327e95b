//! Scaled and random durations. They use `libm`, so that their rounding does not depend on the standard library's
//! version.

use core::time::Duration;

use broker_core::random::Random;

/// `duration` times `factor`, rounded to the nearest nanosecond. Returns zero unless `factor` is positive, and
/// saturates at `Duration::MAX`.
pub fn scaled(duration: Duration, factor: f64) -> Duration {
    let seconds = duration.as_secs() as f64 + f64::from(duration.subsec_nanos()) / 1e9;
    let product = seconds * factor;
    let whole_seconds = libm::trunc(product);
    // The fractional part is exact, but may round up to a full second.
    let nanos = libm::rint((product - whole_seconds) * 1e9);
    if whole_seconds >= u64::MAX as f64 {
        return Duration::MAX;
    }
    Duration::from_secs(whole_seconds as u64).saturating_add(Duration::from_nanos(nanos as u64))
}

/// An exponentially distributed duration with this mean, in nanoseconds. At least 1.
#[inline]
pub fn exponential(mean: f64, random: &mut Random) -> u64 {
    ((-libm::log(1.0 - random.unit()) * mean) as u64).max(1)
}

/// A log-normally distributed duration in nanoseconds, with this `median` and a 99th percentile of `tail` times the
/// median.
pub fn log_normal(median: Duration, tail: f64, random: &mut Random) -> u64 {
    /// The 99th percentile of the standard normal distribution.
    const P99: f64 = 2.326_347_874;
    // The Box-Muller transform.
    let length = libm::sqrt(-2.0 * libm::log(1.0 - random.unit()));
    let normal = length * libm::cos(core::f64::consts::TAU * random.unit());
    (median.as_nanos() as f64 * libm::exp(normal * libm::log(tail) / P99)) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_of_a_hundred_is_in_the_tail() {
        let mut random = Random::new(1, "tail");
        let median = Duration::from_millis(2);
        let mut drawn: Vec<u64> = (0..40_000).map(|_| log_normal(median, 10.0, &mut random)).collect();
        drawn.sort_unstable();
        let near = |at: usize, expected: u64| drawn[at].abs_diff(expected) * 10 < expected;
        assert!(
            near(20_000, 2_000_000) && near(39_600, 20_000_000),
            "{} {}",
            drawn[20_000],
            drawn[39_600]
        );
    }

    #[test]
    fn it_is_to_the_nearest_nanosecond() {
        for (nanos, factor, expected) in [
            (10_000_000_000, 0.5, 5_000_000_000),
            (3, 1.5, 4),
            (5_000_000_000, 1.2345678901234, 6_172_839_451),
            (1, 0.4, 0),
            (999_999_999, 1.0000000006, 1_000_000_000),
            (7, 0.0, 0),
            (7, -1.0, 0),
            (7, f64::NAN, 0),
        ] {
            let duration = scaled(Duration::from_nanos(nanos), factor);
            assert_eq!(duration, Duration::from_nanos(expected), "{nanos} ns times {factor}");
        }
        assert_eq!(scaled(Duration::from_secs(1), f64::INFINITY), Duration::MAX);
        assert_eq!(scaled(Duration::MAX, 2.0), Duration::MAX);
    }

    /// The rounding must match the standard library's current behaviour, so that existing seeds keep their fault plans.
    #[test]
    #[allow(clippy::disallowed_methods)]
    fn it_is_what_the_standard_library_says() {
        let mut random = Random::new(1, "scaled");
        for _ in 0..100_000 {
            let duration = Duration::from_nanos(random.below(1_000_000_000_000));
            let factor = 3.0 * random.unit();
            assert_eq!(
                scaled(duration, factor),
                duration.mul_f64(factor),
                "{duration:?} times {factor}"
            );
        }
    }

    #[test]
    fn gaps_have_their_mean() {
        let mut random = Random::new(1, "gaps");
        let sum: u64 = (0..20_000).map(|_| exponential(1e6, &mut random)).sum();
        assert!((sum / 20_000).abs_diff(1_000_000) < 20_000);
    }
}
