//! The difference between the means of two samples, with Welch's confidence interval.

use distrs::StudentsT;

/// With fewer seeds on either side, their spread says too little about the noise.
pub const MIN_SEEDS: usize = 5;

#[derive(Clone, Copy, Debug)]
pub struct Difference {
    /// The mean of the baseline.
    pub before: f64,
    /// The mean of this run.
    pub after: f64,
    /// Half the width of the interval around the change; absent with too few seeds.
    pub noise: Option<f64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    TooFewSeeds,
    WithinNoise,
    WithinTolerance,
    Better,
    Worse,
    /// An anomaly that the baseline does not have at all.
    New,
}

impl Verdict {
    pub fn is_worse(self) -> bool {
        matches!(self, Verdict::Worse | Verdict::New)
    }
}

impl Difference {
    /// Neither sample may be empty.
    pub fn of(before: &[f64], after: &[f64], confidence: f64) -> Difference {
        let has_enough = before.len().min(after.len()) >= MIN_SEEDS;
        Difference {
            before: mean(before),
            after: mean(after),
            noise: has_enough.then(|| noise(before, after, confidence)),
        }
    }

    pub fn change(self) -> f64 {
        self.after - self.before
    }

    /// `tolerated` is in the unit of the figure.
    pub fn verdict(self, tolerated: f64, is_higher_better: bool) -> Verdict {
        let change = self.change();
        match self.noise {
            None => Verdict::TooFewSeeds,
            Some(noise) if change.abs() <= noise => Verdict::WithinNoise,
            Some(_) if change.abs() <= tolerated => Verdict::WithinTolerance,
            Some(_) if (change > 0.0) == is_higher_better => Verdict::Better,
            Some(_) => Verdict::Worse,
        }
    }
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

fn variance_of_mean(values: &[f64]) -> f64 {
    let mean = mean(values);
    let squares: f64 = values.iter().map(|value| (value - mean) * (value - mean)).sum();
    squares / (values.len() * (values.len() - 1)) as f64
}

fn noise(before: &[f64], after: &[f64], confidence: f64) -> f64 {
    let variance = variance_of_mean(before) + variance_of_mean(after);
    if variance == 0.0 {
        return 0.0;
    }
    let weight = |values: &[f64]| {
        let share = variance_of_mean(values) / variance;
        share * share / (values.len() - 1) as f64
    };
    let degrees_of_freedom = 1.0 / (weight(before) + weight(after));
    StudentsT::ppf(confidence.midpoint(1.0), degrees_of_freedom) * variance.sqrt()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: [f64; 5] = [8.0, 9.0, 10.0, 11.0, 12.0];

    #[test]
    fn the_interval_agrees_with_the_table_of_t() {
        // The standard error is 1, with 8 degrees of freedom.
        assert!((noise(&SAMPLE, &SAMPLE, 0.99) - 3.355).abs() < 1e-3);
        // A constant sample leaves the other's 4 degrees.
        assert!((noise(&SAMPLE, &[1.0; 20], 0.99) / 0.5_f64.sqrt() - 4.604).abs() < 1e-3);
    }

    #[test]
    fn a_change_must_exceed_both_noise_and_tolerance() {
        for (shift, tolerated, is_higher_better, expected) in [
            (3.3, 1.0, false, Verdict::WithinNoise),
            (3.4, 1.0, false, Verdict::Worse),
            (3.4, 3.5, false, Verdict::WithinTolerance),
            (3.4, 1.0, true, Verdict::Better),
            (-3.4, 1.0, true, Verdict::Worse),
            (-3.4, 1.0, false, Verdict::Better),
        ] {
            let difference = Difference::of(&SAMPLE, &SAMPLE.map(|value| value + shift), 0.99);
            assert_eq!(difference.verdict(tolerated, is_higher_better), expected, "{shift}");
        }
    }

    #[test]
    fn constant_samples_are_judged_from_five_seeds_on() {
        let verdict = |after: &[f64]| Difference::of(&[0.0; 5], after, 0.99).verdict(1.0, false);
        assert_eq!(verdict(&[0.0; 5]), Verdict::WithinNoise);
        assert_eq!(verdict(&[9.0; 5]), Verdict::Worse);
        assert_eq!(verdict(&[9.0; 4]), Verdict::TooFewSeeds);
    }
}
