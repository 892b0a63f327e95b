//! Round numbers for axes.

use libm::{log10, pow};

use crate::numbers::thousands;

/// Ticks for an axis of counts: evenly spaced integers from 0 up to at least `max`, in at most `count` steps.
pub fn upto(max: f64, count: usize) -> Vec<f64> {
    let step = step(max / count as f64, 1.0, &[1.0, 2.0, 2.5, 5.0]);
    let steps = (max / step - 1e-9).ceil().max(1.0) as usize;
    (0..=steps).map(|tick| tick as f64 * step).collect()
}

/// Ticks for a logarithmic axis: the powers of ten that enclose `min` and `max`, at least two. `min` must be positive.
pub fn decades(min: f64, max: f64) -> Vec<f64> {
    let first = log10(min).floor() as i32;
    let last = (log10(max).ceil() as i32).max(first + 1);
    (first..=last).map(|power| pow(10.0, power.into())).collect()
}

/// Like `decades` for milliseconds, but starting at 1 and using round durations that are about a factor of ten apart.
pub fn durations(min: f64, max: f64) -> Vec<f64> {
    let below_a_day = [1.0, 10.0, 100.0, 1e3, 10e3, 60e3, 600e3, 3_600e3, 21_600e3];
    let days = (0..14).map(|power| 86_400e3 * pow(10.0, power.into()));
    let all: Vec<f64> = below_a_day.into_iter().chain(days).collect();
    let first = all.partition_point(|tick| *tick <= min).saturating_sub(1);
    let last = all.partition_point(|tick| *tick < max).max(first + 1);
    all.into_iter().take(last + 1).skip(first).collect()
}

/// The position of `value` on a logarithmic axis from `min` to `max`, between 0 and 1.
pub fn height(value: f64, min: f64, max: f64) -> f64 {
    log10(value.clamp(min, max) / min) / log10(max / min)
}

/// The quantile with the given number of nines: 1 is 90 %, 2 is 99 %.
pub fn share(nines: f64) -> f64 {
    1.0 - pow(0.1, nines)
}

/// The number of nines of a quantile. The inverse of `share`.
pub fn nines(share: f64) -> f64 {
    -log10(1.0 - share)
}

/// Like [`upto`], with fractions if the rates are low.
pub fn rates(max: f64, count: usize) -> Vec<f64> {
    if !(0.001..count as f64 / 2.0).contains(&max) {
        return upto(max, count);
    }
    Vec::from_iter(upto(max * 1e3, count).into_iter().map(|tick| tick / 1e3))
}

/// Up to about a dozen evenly spaced ticks for a time axis, as seconds with labels. The labels of long runs use
/// minutes, hours or days.
pub fn times(seconds: f64) -> Vec<(f64, String)> {
    few_times(seconds, 12)
}

/// Like `times`, but with at most `count` steps.
pub fn few_times(seconds: f64, count: usize) -> Vec<(f64, String)> {
    let count = count as f64;
    for (unit, name, from) in [(86_400.0, "d", 4.0), (3_600.0, "h", 4.0), (60.0, "min", 6.0)] {
        if seconds >= from * unit {
            let min = seconds / unit / count;
            // Prefer steps that divide 60 minutes or 12 hours.
            let round = [1.0, 2.0, 5.0, 10.0, 15.0, 30.0, 60.0]
                .into_iter()
                .filter(|_| name == "min");
            let mut round = round.chain([1.0, 2.0, 3.0, 6.0, 12.0].into_iter().filter(|_| name == "h"));
            let step = round.find(|step| *step >= min * 0.99);
            let step = step.unwrap_or_else(|| self::step(min, 1.0, &[1.0, 2.0, 5.0]));
            let steps = (seconds / unit / step + 1e-9).floor() as usize;
            let ticks = (0..=steps).map(|tick| tick as f64 * step);
            return ticks.map(|tick| (tick * unit, format!("{tick} {name}"))).collect();
        }
    }
    let step = step(seconds / count, 0.001, &[1.0, 2.0, 5.0]);
    let steps = (seconds / step + 1e-9).floor() as usize;
    let decimals = [1.0, 0.1, 0.01].iter().position(|unit| step >= *unit).unwrap_or(3);
    let label = |time: f64| match decimals {
        0 => format!("{} s", thousands(time.round() as u64)),
        decimals => format!("{time:.decimals$} s"),
    };
    (0..=steps)
        .map(|tick| tick as f64 * step)
        .map(|time| (time, label(time)))
        .collect()
}

/// The smallest round step that is at least `min`. Candidates are `digits` times `min_step` times a power of ten.
fn step(min: f64, min_step: f64, digits: &[f64]) -> f64 {
    let mut decade = min_step;
    // The limit ends the loop for values that no axis can show.
    while decade < 1e18 {
        let is_valid = |step: &f64| min_step < 1.0 || step.fract() == 0.0;
        let mut steps = digits.iter().map(|digit| digit * decade).filter(is_valid);
        if let Some(step) = steps.find(|step| *step >= min) {
            return step;
        }
        decade *= 10.0;
    }
    decade
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axes_end_at_a_round_number_not_below_the_largest_value() {
        for (max, ticks) in [
            (0.0, vec![0.0, 1.0]),
            (0.3, vec![0.0, 1.0]),
            (1.0, vec![0.0, 1.0]),
            (7.0, vec![0.0, 2.0, 4.0, 6.0, 8.0]),
            (12.0, vec![0.0, 5.0, 10.0, 15.0]),
            (14_000.0, vec![0.0, 5_000.0, 10_000.0, 15_000.0]),
            (12_000.0, vec![0.0, 2_500.0, 5_000.0, 7_500.0, 10_000.0, 12_500.0]),
            (100_000.0, vec![0.0, 20_000.0, 40_000.0, 60_000.0, 80_000.0, 100_000.0]),
            (100_001.0, vec![0.0, 25_000.0, 50_000.0, 75_000.0, 100_000.0, 125_000.0]),
        ] {
            assert_eq!(upto(max, 5), ticks, "{max}");
        }
        assert!(upto(u64::MAX as f64, 5).len() < 25);
    }

    #[test]
    fn a_logarithmic_axis_has_whole_decades() {
        assert_eq!(decades(0.4, 90.0), [0.1, 1.0, 10.0, 100.0]);
        assert_eq!(decades(1.0, 1.0), [1.0, 10.0]);
    }

    #[test]
    fn a_time_axis_stops_at_the_end_of_the_run() {
        for (seconds, labels) in [
            (0.004, "0.000 s, 0.001 s, 0.002 s, 0.003 s, 0.004 s"),
            (
                0.5,
                "0.00 s, 0.05 s, 0.10 s, 0.15 s, 0.20 s, 0.25 s, 0.30 s, 0.35 s, 0.40 s, 0.45 s, 0.50 s",
            ),
            (
                1.0,
                "0.0 s, 0.1 s, 0.2 s, 0.3 s, 0.4 s, 0.5 s, 0.6 s, 0.7 s, 0.8 s, 0.9 s, 1.0 s",
            ),
            (3.2, "0.0 s, 0.5 s, 1.0 s, 1.5 s, 2.0 s, 2.5 s, 3.0 s"),
            (65.0, "0 s, 10 s, 20 s, 30 s, 40 s, 50 s, 60 s"),
            (300.0, "0 s, 50 s, 100 s, 150 s, 200 s, 250 s, 300 s"),
            (
                3_600.0,
                "0 min, 5 min, 10 min, 15 min, 20 min, 25 min, 30 min, 35 min, 40 min, 45 min, 50 min, 55 min, 60 min",
            ),
            (
                86_400.0,
                "0 h, 2 h, 4 h, 6 h, 8 h, 10 h, 12 h, 14 h, 16 h, 18 h, 20 h, 22 h, 24 h",
            ),
            (604_800.0, "0 d, 1 d, 2 d, 3 d, 4 d, 5 d, 6 d, 7 d"),
        ] {
            let actual: Vec<_> = times(seconds).into_iter().map(|(_, label)| label).collect();
            assert_eq!(actual.join(", "), labels);
        }
    }
}
