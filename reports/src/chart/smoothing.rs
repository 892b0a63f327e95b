//! Smooths the counting noise out of a rate series while preserving its edges.
//!
//! At 20 records/s, a half-second bucket holds 10 ± 3 records, so a steady load looks erratic. A plain moving average
//! would blur the edges of an outage. So the series is split wherever its level changes by more than chance explains,
//! and averaged within each part.

use crate::record::RunRecord;

const SHORTEST_PART: usize = 6;
/// The averaging window covers about this many records, which limits random variation to about 3 %.
const RECORDS: f64 = 1_000.0;
/// The penalty for each additional split, in variances. In 400 buckets, splitting pure noise rarely reduces the squared
/// error by this much.
const SPLIT_COST: f64 = 25.0;
/// A run of empty buckets counts as an outage if at least this many records were expected in it. By chance, that
/// happens once in 20,000.
const SILENT_RECORDS: f64 = 10.0;
/// A one-second rate is an outlier beyond this many standard deviations from the mean. A threshold of four would be
/// exceeded by chance a few times per simulated day.
const OUTLIER: f64 = 5.0;

/// The number of buckets over which these rates are averaged.
pub fn interval(rates: &[f64], bucket_seconds: f64) -> usize {
    let per_bucket = super::usual_rate(rates).unwrap_or(0.0) * bucket_seconds;
    let longest = (rates.len() / 5).max(1);
    ((RECORDS / per_bucket).round() as usize).clamp(1, longest)
}

/// The smoothed rates to draw, one per bucket.
pub fn rates(rates: &[f64], bucket_seconds: f64) -> Vec<f64> {
    split_at(rates, bucket_seconds, [])
}

/// Smooths a series of `record`. No average spans the start of a fault, since even a small effect must not appear
/// before its cause.
pub fn rates_of(record: &RunRecord, rates: &[f64]) -> Vec<f64> {
    let starts = record
        .all_faults()
        .map(|fault| (fault.from / record.bucket_seconds) as usize);
    split_at(rates, record.bucket_seconds, starts)
}

fn split_at(rates: &[f64], bucket_seconds: f64, starts: impl IntoIterator<Item = usize>) -> Vec<f64> {
    let reach = interval(rates, bucket_seconds) / 2;
    if reach == 0 {
        return rates.to_vec();
    }
    let mut steady = Vec::with_capacity(rates.len());
    let mut ends = ends_of_levels(rates, bucket_seconds);
    for start in starts {
        // Skip splits that would leave a part of only a few buckets, which is too short to smooth.
        if (SHORTEST_PART..rates.len()).contains(&start) && ends.iter().all(|end| end.abs_diff(start) >= SHORTEST_PART)
        {
            ends.push(start);
        }
    }
    ends.sort_unstable();
    for end in ends {
        let part = &rates[steady.len()..end];
        for index in 0..part.len() {
            // The window keeps its width at the ends of a part, which would otherwise be the noisiest.
            let first = index
                .saturating_sub(reach)
                .min(part.len().saturating_sub(2 * reach + 1));
            let window = &part[first..part.len().min(first + 2 * reach + 1)];
            steady.push(window.iter().sum::<f64>() / window.len() as f64);
        }
    }
    steady
}

/// Keeps each bucket's min and max rate only if it is an outlier, and otherwise replaces it with the smoothed rate in
/// `drawn`. `seconds` is the interval over which the extremes were measured.
pub fn range(range: &[(f64, f64)], drawn: &[f64], seconds: f64) -> Vec<(f64, f64)> {
    let unusual = |extreme: f64, mean: f64| {
        let distance = deviations(extreme * seconds) - deviations(mean * seconds);
        if distance.abs() > OUTLIER { extreme } else { mean }
    };
    let pairs = range.iter().zip(drawn);
    Vec::from_iter(pairs.map(|((lowest, highest), mean)| (unusual(*lowest, *mean), unusual(*highest, *mean))))
}

/// Anscombe's transform, after which a count of random arrivals has a standard deviation of 1 at any rate.
fn deviations(count: f64) -> f64 {
    2.0 * (count + 0.375).sqrt()
}

/// Finds the split that minimizes the squared error plus a penalty per part. Returns the end index of each part,
/// unsorted.
fn ends_of_levels(rates: &[f64], bucket_seconds: f64) -> Vec<usize> {
    let values = Vec::from_iter(rates.iter().map(|rate| deviations(rate * bucket_seconds)));
    // Estimate the noise from the data, since batching makes counts vary more than single arrivals would. The median
    // difference between neighbours is about one standard deviation.
    let mut steps = Vec::from_iter(values.windows(2).map(|pair| (pair[1] - pair[0]).abs()));
    steps.retain(|step| *step > 0.0);
    steps.sort_by(f64::total_cmp);
    // When most buckets are empty, `values` have a standard deviation below 1, so lower the minimum noise estimate.
    let mean_count = rates.iter().sum::<f64>() * bucket_seconds / rates.len().max(1) as f64;
    let lowest = (1.3 * mean_count).clamp(0.05, 1.0).sqrt();
    let noise = if steps.len() * 2 > values.len() {
        steps[steps.len() / 2].max(lowest)
    } else {
        lowest
    };
    let mut sums = vec![0.0];
    for value in &values {
        sums.push(sums[sums.len() - 1] + value / noise);
    }
    // `best[n]` is the cost of the best split of the first `n` buckets, and the start of its last part.
    let mut best = vec![(0.0, 0)];
    for end in 1..=values.len() {
        let mut lowest = (f64::MAX, 0);
        for start in 0..end {
            // The sum of squares is the same for every split, and is left out.
            let sum = sums[end] - sums[start];
            let cost = best[start].0 - sum * sum / (end - start) as f64 + SPLIT_COST;
            if cost < lowest.0 {
                lowest = (cost, start);
            }
        }
        best.push(lowest);
    }
    let ends = core::iter::successors(Some(values.len()), |end| Some(best[*end].1).filter(|start| *start > 0));
    let mut ends = Vec::from_iter(ends);
    // At low rates, an outage is obvious long before it outweighs the `SPLIT_COST` of its two edges, so split at runs
    // of empty buckets explicitly.
    let mut start = 0;
    for run in rates.chunk_by(|one, other| (*one == 0.0) == (*other == 0.0)) {
        if run[0] == 0.0 && run.len() as f64 * mean_count >= SILENT_RECORDS {
            ends.extend([start, start + run.len()]);
        }
        start += run.len();
    }
    ends
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Random arrivals in buckets of half a second.
    fn arrivals(seed: u64, rate: impl Fn(usize) -> f64) -> Vec<f64> {
        let mut state = seed;
        let mut random = || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 40) as f64 / f64::from(1 << 24)
        };
        let mut count = |mean: f64| (0..2_000).filter(|_| random() < mean / 2_000.0).count();
        Vec::from_iter((0..240).map(|bucket| count(rate(bucket) / 2.0) as f64 * 2.0))
    }

    #[test]
    fn a_steady_load_draws_a_steady_line_and_an_outage_keeps_its_edges() {
        for seed in 0..20 {
            for rate in [20.0, 100.0, 400.0] {
                let outage = 100..112;
                let noisy = arrivals(seed, |bucket| if outage.contains(&bucket) { 0.0 } else { rate });
                for (bucket, drawn) in rates(&noisy, 0.5).into_iter().enumerate() {
                    if outage.contains(&bucket) {
                        assert!(drawn < 0.05 * rate, "seed {seed}, {rate}/s: {drawn} in bucket {bucket}");
                    } else if !(99..113).contains(&bucket) {
                        assert!(
                            (drawn / rate - 1.0).abs() < 0.2,
                            "seed {seed}, {rate}/s: {drawn} in bucket {bucket}"
                        );
                    }
                }
            }
        }
    }

    #[test]
    fn an_outage_of_a_slow_load_is_drawn_as_zero() {
        for seed in 0..20 {
            let noisy = arrivals(seed, |bucket| if (80..160).contains(&bucket) { 0.0 } else { 0.8 });
            assert_eq!(rates(&noisy, 0.5)[80..160], [0.0; 80], "seed {seed}");
        }
    }

    #[test]
    fn a_catch_up_keeps_its_height() {
        let noisy = arrivals(1, |bucket| if bucket == 100 { 600.0 } else { 20.0 });
        assert_eq!(rates(&noisy, 0.5)[100], noisy[100]);
    }

    #[test]
    fn a_range_keeps_an_outage_but_not_noise() {
        let extremes = [(75.0, 130.0), (0.0, 400.0)];
        assert_eq!(range(&extremes, &[100.0, 100.0], 1.0), [(100.0, 100.0), (0.0, 400.0)]);
    }
}
