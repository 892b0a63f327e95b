//! Decides whether one figure is worse, from its value in each seed of both runs. `docs/baselines.md` states the rules.
//!
//! Comparing means finds small shifts across many seeds. It misses a large change in one seed, because that seed also
//! widens the confidence interval, so individual seeds are judged too. That is safe only where chance is a poor
//! explanation: an edit that changes the timing re-randomizes every seed, and can move a rare event from one seed to
//! another.
//!
//! The manual leaves out these thresholds. A seed is an outlier if it exceeds twice the baseline's highest value plus
//! twice the baseline's range. For a figure that depends on luck, one outlier fails only if the baseline has the same
//! seed, is from the same build, and no figure leapt up in one seed and down in another. Otherwise it takes several
//! outliers, such as 3 of 3 or 4 of 10. If such a count was zero in the baseline, it must be nonzero in that many
//! seeds.

use std::collections::{BTreeMap, BTreeSet};

use super::difference::{Difference, MIN_SEEDS, mean, paired_noise, pooled_noise};

/// With fewer seeds than this, small integers often all change by the same amount, which would look like zero noise.
const MANY_SEEDS: usize = 5;
/// A figure must change by more than this factor for the change to count as large.
const LARGE: f64 = 1.5;
/// The confidence required for a large change. Few figures are noisy enough to change that much by chance, so no
/// correction for multiple comparisons is needed.
const CONFIDENCE_IF_LARGE: f64 = 0.99;
/// A seed stands out if its rise exceeds the largest change among the steady seeds by this factor.
const STANDS_OUT: f64 = 5.0;
/// The probability up to which a coincidence counts as unlikely. It is just above the chance (1/20) that the three
/// highest of six values all fall in a given run.
const UNLIKELY: f64 = 1.0 / 16.0;

/// A figure's values in both runs, keyed by seed. Neither map is empty.
pub struct Samples {
    pub before: BTreeMap<u64, f64>,
    pub after: BTreeMap<u64, f64>,
    pub scale: Scale,
}

/// The direction and thresholds for judging changes in a figure.
#[derive(Clone, Copy)]
pub struct Scale {
    pub is_higher_better: bool,
    /// The accepted change, as a fraction of the baseline.
    pub tolerance: f64,
    /// An absolute change that is always tolerated, because any change is a large fraction of a baseline near zero.
    pub resolution: f64,
    /// The minimum absolute change that can count as large. A change in a single seed must be twice as big.
    pub slack: f64,
    pub outlier: OutlierPolicy,
}

/// How to treat a seed whose value is far beyond all seeds of the baseline.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OutlierPolicy {
    /// An outlier proves nothing. A percentile, for example, jumps when a few more records are late.
    Ignored,
    /// The figure may depend on which broker a fault hit, so an outlier counts only if the same seed was normal in the
    /// baseline.
    IfPaired,
    /// An outlier fails the comparison: records were harmed to an extent that the baseline never showed.
    Fails,
}

/// A figure's two values for a seed that both runs have.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Pair {
    pub seed: u64,
    pub before: f64,
    pub after: f64,
}

/// The nature of the edit between the two runs, as inferred from all figures of a scenario.
pub struct Edit {
    /// Whether there was no edit: the scenario is the same, and only the seeds or the build differ.
    is_absent: bool,
    /// Whether the same seeds took different courses in the two runs, so that pairs are no better than independent
    /// samples.
    is_reshuffling: bool,
    /// The seeds in which no figure changed.
    identical: BTreeSet<u64>,
    /// Whether the edit changed fewer than half of the seeds that both runs have.
    is_local: bool,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Verdict {
    TooFewSeeds,
    WithinNoise,
    WithinTolerance,
    Better,
    /// The confidence interval shows that the mean is worse.
    Worse,
    /// The confidence interval is inconclusive, but the count is new or the change is large.
    MuchWorse,
    WorseIn(Pair),
    /// The given seed is far beyond the baseline, but possibly by chance.
    Unclear(u64),
    /// The figure is worse, but the design is unchanged, so the cause must be more faults or load.
    HarderTest,
}

impl Verdict {
    pub fn is_worse(self) -> bool {
        matches!(self, Verdict::Worse | Verdict::MuchWorse | Verdict::WorseIn(_))
    }

    pub fn is_judged(self) -> bool {
        !matches!(self, Verdict::TooFewSeeds | Verdict::Unclear(_))
    }
}

impl Pair {
    pub fn change(self) -> f64 {
        self.after - self.before
    }
}

impl Edit {
    pub fn of<'a>(figures: impl Iterator<Item = &'a Samples>, is_same_scenario: bool, is_same_build: bool) -> Edit {
        let mut paired = BTreeSet::new();
        let mut changed = BTreeSet::new();
        let mut has_moved_event = false;
        for samples in figures {
            has_moved_event |= samples.has_moved_event();
            for pair in samples.pairs() {
                paired.insert(pair.seed);
                if pair.change() != 0.0 {
                    changed.insert(pair.seed);
                }
            }
        }
        Edit {
            // With the same build, a seed's figures change only if something else did, such as the code of a real
            // program.
            is_absent: is_same_scenario && (changed.is_empty() || !is_same_build),
            is_reshuffling: has_moved_event || !is_same_build,
            is_local: 2 * changed.len() < paired.len(),
            identical: &paired - &changed,
        }
    }

    pub fn may_have_changed(&self, seed: u64) -> bool {
        !self.is_absent && !self.identical.contains(&seed)
    }
}

impl Samples {
    fn fewest_seeds(&self) -> usize {
        self.before.len().min(self.after.len())
    }

    /// Judges the figure. `is_new` means that it is a record count that is nonzero in this run but zero in every seed
    /// of the baseline.
    pub fn judge(&self, edit: &Edit, is_new: bool, confidence: f64) -> (Difference, Verdict) {
        let (difference, by_means) = self.compare_means(confidence);
        if by_means.is_worse() || edit.is_absent {
            return (difference, by_means);
        }
        let outliers = self.outliers();
        let fails_at_once = self.scale.outlier == OutlierPolicy::Fails;
        let affected = self.after.values().filter(|value| **value > 0.0).count();
        if self.is_large_change() || (is_new && (fails_at_once || self.is_unlikely(affected))) {
            return (difference, Verdict::MuchWorse);
        }
        // A baseline with few seeds says little about how large a nonzero count can get in other seeds.
        let is_covered = |seed: &u64| self.before.contains_key(seed) || self.before.len() >= MANY_SEEDS;
        let outliers_fail = (fails_at_once && outliers.iter().any(is_covered)) || self.is_unlikely(outliers.len());
        let mut suspects = Vec::from_iter(self.rise_among_steady_pairs(edit));
        if outliers_fail || !edit.is_reshuffling {
            suspects.extend(self.pairs().filter(|pair| outliers.contains(&pair.seed)));
        }
        let verdict = match (largest_change(suspects), outliers.first()) {
            (Some(pair), _) => Verdict::WorseIn(pair),
            (None, Some(_)) if outliers_fail => Verdict::MuchWorse,
            (None, Some(seed)) => Verdict::Unclear(*seed),
            (None, None) => by_means,
        };
        (difference, verdict)
    }

    /// Whether this seed is worse than in the baseline by more than the tolerance and slack, or is missing from the
    /// baseline.
    pub fn may_be_worse_in(&self, seed: u64) -> bool {
        let Scale { tolerance, slack, .. } = self.scale;
        let sign = if self.scale.is_higher_better { -1.0 } else { 1.0 };
        match (self.before.get(&seed), self.after.get(&seed)) {
            (Some(before), Some(after)) => sign * (after - before) > (tolerance * before).max(slack),
            (before, after) => before.is_none() && after.is_some(),
        }
    }

    fn pairs(&self) -> impl Iterator<Item = Pair> {
        self.after.iter().filter_map(|(&seed, &after)| {
            let before = *self.before.get(&seed)?;
            Some(Pair { seed, before, after })
        })
    }

    /// Compares the means twice: all seeds as independent samples, and the common seeds in pairs, which cancels their
    /// shared noise.
    fn compare_means(&self, confidence: f64) -> (Difference, Verdict) {
        let [before, after] = [&self.before, &self.after].map(|side| Vec::from_iter(side.values().copied()));
        let independent = Difference::independent(&before, &after, confidence);
        let verdict = self.verdict(independent, self.fewest_seeds());

        let (paired_before, paired_after): (Vec<f64>, Vec<f64>) =
            self.pairs().map(|pair| (pair.before, pair.after)).unzip();
        if paired_before.len() >= MIN_SEEDS {
            let paired = Difference::paired(&paired_before, &paired_after, confidence);
            let paired_verdict = self.verdict(paired, paired_before.len());
            let has_all_seeds = paired_before.len() == before.len().max(after.len());
            let is_sharper = has_all_seeds && paired.noise <= independent.noise;
            if is_sharper || (paired_verdict.is_worse() && !verdict.is_worse()) {
                return (paired, paired_verdict);
            }
        }
        (independent, verdict)
    }

    fn verdict(&self, difference: Difference, seeds: usize) -> Verdict {
        let scale = self.scale;
        let size = difference.change().abs();
        let is_tolerated = size <= (scale.tolerance * difference.before).max(scale.resolution);
        match difference.noise {
            Some(noise) if size <= noise => Verdict::WithinNoise,
            _ if is_tolerated => Verdict::WithinTolerance,
            _ if (difference.change() > 0.0) == scale.is_higher_better => Verdict::Better,
            None => Verdict::TooFewSeeds,
            Some(_) if seeds < MANY_SEEDS && size <= scale.slack => Verdict::TooFewSeeds,
            Some(_) => Verdict::Worse,
        }
    }

    /// Whether the figure is much worse across the seeds. Compares logarithms, since a figure's spread grows with its
    /// size.
    fn is_large_change(&self) -> bool {
        let scale = self.scale;
        let logarithm = |value: &f64| libm::log(value + scale.slack);
        let (good, bad) = if scale.is_higher_better {
            (&self.after, &self.before)
        } else {
            (&self.before, &self.after)
        };
        let [low, high, before] = [good, bad, &self.before].map(|side| mean(&Vec::from_iter(side.values().copied())));
        let tolerated = (scale.tolerance * before).max(scale.slack);
        if high <= LARGE * low || high - low <= tolerated {
            return false;
        }
        let mut rises = Vec::new();
        for (seed, value) in bad {
            rises.extend(good.get(seed).map(|other| logarithm(value) - logarithm(other)));
        }
        let [good, bad] = [good, bad].map(|side| Vec::from_iter(side.values().map(logarithm)));
        paired_noise(&rises, CONFIDENCE_IF_LARGE).is_some_and(|noise| mean(&rises) > noise)
            || pooled_noise(&good, &bad, CONFIDENCE_IF_LARGE).is_some_and(|noise| mean(&bad) - mean(&good) > noise)
    }

    /// The seeds of this run that are far beyond all seeds of the baseline.
    fn outliers(&self) -> Vec<u64> {
        if self.scale.outlier == OutlierPolicy::Ignored {
            return Vec::new();
        }
        let highest = self.before.values().copied().fold(0.0, f64::max);
        let lowest = self.before.values().copied().fold(highest, f64::min);
        let margin = (highest + 2.0 * (highest - lowest)).max(self.scale.tolerance * highest);
        let limit = highest + margin + 2.0 * self.scale.slack;
        let beyond = self.after.iter().filter(|(_, value)| **value > limit);
        beyond.map(|(seed, _)| *seed).collect()
    }

    /// Whether it is unlikely that the top `highest` values of both runs all fall in this run by chance.
    fn is_unlikely(&self, highest: usize) -> bool {
        let mut chance = 1.0;
        for drawn in 0..highest {
            chance *= (self.after.len() - drawn) as f64 / (self.before.len() + self.after.len() - drawn) as f64;
        }
        chance <= UNLIKELY
    }

    /// Finds a seed whose value rose sharply while the other seeds stayed steady, even if the new value would be normal
    /// for another seed.
    fn rise_among_steady_pairs(&self, edit: &Edit) -> Option<Pair> {
        let scale = self.scale;
        if scale.is_higher_better || (scale.outlier == OutlierPolicy::Ignored && !edit.is_local) {
            return None;
        }
        let slack = if edit.is_local && scale.outlier == OutlierPolicy::Fails {
            0.0
        } else {
            2.0 * scale.slack
        };
        let factor = LARGE.max(1.0 + scale.tolerance);
        let (risen, steady): (Vec<Pair>, Vec<Pair>) =
            self.pairs().partition(|pair| pair.after > factor * pair.before + slack);
        // Drops count as noise too, so that a rare event that only moved between seeds does not stand out.
        let noise = steady.iter().map(|pair| pair.change().abs()).fold(0.0, f64::max);
        // A figure that stays zero does so under any timing, so it is no evidence that the seed took the same course.
        let is_evidence = |pair: &Pair| pair.before > scale.resolution || edit.identical.contains(&pair.seed);
        let are_equal = noise == 0.0 && steady.iter().any(is_evidence);
        let are_many = steady.len() >= MANY_SEEDS && steady.len() > risen.len() && !edit.is_reshuffling;
        let worst = largest_change(risen)?;
        ((edit.is_local || are_equal || are_many) && worst.change() > STANDS_OUT * noise).then_some(worst)
    }

    /// Whether the figure jumped up in one seed and down in another, which suggests that a rare event has moved.
    fn has_moved_event(&self) -> bool {
        let is_leap = |from: f64, to: f64| to > 2.0 * (LARGE * from + self.scale.slack);
        self.scale.outlier != OutlierPolicy::Ignored
            && self.pairs().any(|pair| is_leap(pair.before, pair.after))
            && self.pairs().any(|pair| is_leap(pair.after, pair.before))
    }
}

fn largest_change(pairs: Vec<Pair>) -> Option<Pair> {
    pairs.into_iter().max_by(|a, b| a.change().total_cmp(&b.change()))
}

#[cfg(test)]
mod tests;
