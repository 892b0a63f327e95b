//! The outcomes and latencies of HTTP requests over time.

use std::collections::BTreeMap;

use reports::record::{Indicator, IndicatorSeries};
use sim_events::history::SimTime;
use sim_events::requests::{RequestOutcome, RequestResult};

use super::buckets::Buckets;

/// The samples of each `[[requests]]` entry, by name. Percentiles need every sample, and scenario validation bounds
/// their number.
#[derive(Default)]
pub(super) struct Requests(BTreeMap<String, Vec<Sample>>);

struct Sample {
    ended: SimTime,
    outcome: RequestOutcome,
    /// The latency in microseconds. At least 1, since 0 stands for an empty bucket.
    micros: u64,
}

impl Requests {
    pub fn add(&mut self, ended: SimTime, result: &RequestResult) {
        self.0.entry(result.name.clone()).or_default().push(Sample {
            ended,
            outcome: result.outcome,
            micros: result.latency.as_micros().max(1) as u64,
        });
    }

    pub fn series(&self, buckets: Buckets) -> Vec<IndicatorSeries> {
        let mut series = Vec::new();
        // A single request does not make a time series.
        for (name, samples) in self.0.iter().filter(|(_, samples)| samples.len() > 1) {
            let mut by_bucket = vec![Vec::new(); buckets.count()];
            for sample in samples {
                by_bucket[buckets.of(sample.ended)].push(sample);
            }
            for (indicator, outcome) in [
                (Indicator::RequestsAccepted, RequestOutcome::Accepted),
                (Indicator::RequestsRefused, RequestOutcome::Refused),
                (Indicator::RequestsUnknown, RequestOutcome::Unknown),
            ] {
                let count = |bucket: &Vec<&Sample>| bucket.iter().filter(|it| it.outcome == outcome).count() as u64;
                series.push(IndicatorSeries::new(
                    indicator,
                    name.clone(),
                    by_bucket.iter().map(count).collect(),
                ));
            }
            for bucket in &mut by_bucket {
                bucket.sort_by_key(|sample| sample.micros);
            }
            for (indicator, percent) in [(Indicator::RequestP50, 50), (Indicator::RequestP99, 99)] {
                let values = by_bucket.iter().map(|bucket| {
                    let rank = (bucket.len() * percent).div_ceil(100);
                    rank.checked_sub(1).map_or(0, |index| bucket[index].micros)
                });
                series.push(IndicatorSeries::new(indicator, name.clone(), values.collect()));
            }
        }
        series
    }
}
