//! The difference between the means of two samples, with confidence intervals from Student's t.

use distrs::StudentsT;

/// The minimum number of seeds on each side for estimating the noise.
pub const MIN_SEEDS: usize = 3;

#[derive(Clone, Copy, Debug)]
pub struct Difference {
    /// The mean of the baseline.
    pub before: f64,
    /// The mean of this run.
    pub after: f64,
    /// Half the width of the confidence interval around the change. `None` if there are too few seeds.
    pub noise: Option<f64>,
}

impl Difference {
    /// Compares two independent samples with Welch's t-test. Neither may be empty.
    pub fn independent(before: &[f64], after: &[f64], confidence: f64) -> Difference {
        let has_enough = before.len().min(after.len()) >= MIN_SEEDS;
        Difference {
            before: mean(before),
            after: mean(after),
            noise: has_enough.then(|| welch_noise(before, after, confidence)),
        }
    }

    /// Compares paired samples: values at the same index belong to the same seed.
    pub fn paired(before: &[f64], after: &[f64], confidence: f64) -> Difference {
        let changes = Vec::from_iter(before.iter().zip(after).map(|(before, after)| after - before));
        Difference {
            before: mean(before),
            after: mean(after),
            noise: paired_noise(&changes, confidence),
        }
    }

    pub fn change(self) -> f64 {
        self.after - self.before
    }
}

pub fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// The half-width of the confidence interval for the mean of the per-seed changes.
pub fn paired_noise(changes: &[f64], confidence: f64) -> Option<f64> {
    (changes.len() >= MIN_SEEDS).then(|| half_width(variance_of_mean(changes), (changes.len() - 1) as f64, confidence))
}

/// The half-width of the confidence interval, assuming equal variances. With few seeds, it is much narrower than
/// Welch's.
pub fn pooled_noise(before: &[f64], after: &[f64], confidence: f64) -> Option<f64> {
    let degrees_of_freedom = (before.len() + after.len() - 2) as f64;
    if degrees_of_freedom < 2.0 {
        return None;
    }
    let pooled = (sum_of_squares(before) + sum_of_squares(after)) / degrees_of_freedom;
    let variance = pooled / before.len() as f64 + pooled / after.len() as f64;
    Some(half_width(variance, degrees_of_freedom, confidence))
}

fn welch_noise(before: &[f64], after: &[f64], confidence: f64) -> f64 {
    let variance = variance_of_mean(before) + variance_of_mean(after);
    if variance == 0.0 {
        return 0.0;
    }
    let weight = |values: &[f64]| {
        let share = variance_of_mean(values) / variance;
        share * share / (values.len() - 1) as f64
    };
    half_width(variance, 1.0 / (weight(before) + weight(after)), confidence)
}

fn half_width(variance: f64, degrees_of_freedom: f64, confidence: f64) -> f64 {
    StudentsT::ppf(confidence.midpoint(1.0), degrees_of_freedom) * variance.sqrt()
}

fn variance_of_mean(values: &[f64]) -> f64 {
    sum_of_squares(values) / (values.len() * (values.len() - 1)) as f64
}

/// The sum of the squared distances from the mean.
fn sum_of_squares(values: &[f64]) -> f64 {
    let mean = mean(values);
    values.iter().map(|value| (value - mean) * (value - mean)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: [f64; 5] = [8.0, 9.0, 10.0, 11.0, 12.0];

    #[test]
    fn the_intervals_agree_with_the_table_of_t() {
        // The standard error is 1, with 8 degrees of freedom.
        assert!((welch_noise(&SAMPLE, &SAMPLE, 0.99) - 3.355).abs() < 1e-3);
        assert!((pooled_noise(&SAMPLE, &SAMPLE, 0.99).unwrap() - 3.355).abs() < 1e-3);
        // Against a constant sample, Welch's test has 4 degrees of freedom, as does a paired test with five pairs.
        assert!((welch_noise(&SAMPLE, &[1.0; 20], 0.99) / 0.5_f64.sqrt() - 4.604).abs() < 1e-3);
        assert!((paired_noise(&SAMPLE, 0.99).unwrap() / 0.5_f64.sqrt() - 4.604).abs() < 1e-3);
    }
}
