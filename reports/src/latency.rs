//! Latency distributions that can be merged across programs, topics and trials.

use std::collections::BTreeMap;
use std::fmt;

use hdrhistogram::Histogram;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The start and end point of a latency. Unless stated otherwise, it starts when the program hands the record to the
/// producer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Span {
    /// Until the record is acknowledged.
    Publish,
    /// Until a poll returns the record.
    EndToEnd,
    /// Until the record has been processed.
    Processed,
    /// From the Produce request to the acknowledgement. Used when only wire traffic is visible, which does not show the
    /// `send` call.
    RequestToAck,
    /// From the Produce request to the fetch that returns the record. Used when only wire traffic is visible.
    RequestToFetch,
}

impl Span {
    /// Every span that begins with the call of `send`, the shortest first.
    pub const ALL: [Span; 3] = [Span::Publish, Span::EndToEnd, Span::Processed];

    /// The latency's display name.
    pub const fn name(self) -> &'static str {
        match self {
            Span::Publish => "publish",
            Span::EndToEnd => "end to end",
            Span::Processed => "processed",
            Span::RequestToAck => "request to ack",
            Span::RequestToFetch => "request to fetch",
        }
    }
}

/// The distribution of each measured latency.
pub type Latencies = BTreeMap<Span, Distribution>;

/// Merges `others` into `latencies`.
pub fn add(latencies: &mut Latencies, others: &Latencies) {
    for (span, other) in others {
        latencies.entry(*span).or_default().add(other);
    }
}

/// Formats a latency as `publish: p50 2.1 ms · p95 8.5 ms · p99 14 ms · p99.9 80 ms · max 1.2 s`.
pub fn line(span: Span, latency: &Distribution) -> String {
    format!("{}: {}", span.name(), latency.percentiles())
}

/// A line for each latency. Prefers the distribution in `steady`, which excludes start-up, to that of the whole trial.
pub fn lines<'a>(overall: &'a Latencies, steady: &'a Latencies) -> impl Iterator<Item = String> + 'a {
    overall.iter().map(|(span, latency)| match steady.get(span) {
        Some(steady) if steady.count() < latency.count() => format!("{} (after start-up)", line(*span, steady)),
        _ => line(*span, latency),
    })
}

/// A histogram of record latencies in microseconds, rounded up by less than 1 %. Serialized as a list of (time, count)
/// pairs.
#[derive(Clone)]
pub struct Distribution(Histogram<u64>);

impl Default for Distribution {
    fn default() -> Distribution {
        Distribution(Histogram::new(2).expect("two digits are possible"))
    }
}

impl Distribution {
    /// Adds one record's latency.
    #[inline]
    pub fn record(&mut self, nanos: u64) {
        self.0 += nanos.div_ceil(1_000);
    }

    /// Adds `count` records with the same latency.
    pub fn record_many(&mut self, nanos: u64, count: u64) {
        self.0
            .record_n(nanos.div_ceil(1_000), count)
            .expect("the histogram resizes itself");
    }

    /// Adds the records of another distribution.
    pub fn add(&mut self, other: &Distribution) {
        self.0 += &other.0;
    }

    /// Removes the records of `part`.
    ///
    /// # Panics
    /// If `part` contains a record that `self` does not.
    pub fn subtract(&mut self, part: &Distribution) {
        self.0 -= &part.0;
    }

    /// The number of records.
    pub fn count(&self) -> u64 {
        self.0.len()
    }

    /// The latency in milliseconds at quantile `share` (0 to 1). 0 if there are no records.
    pub fn quantile(&self, share: f64) -> f64 {
        self.0.value_at_quantile(share) as f64 / 1e3
    }

    pub fn percentiles(&self) -> Percentiles {
        Percentiles {
            count: self.count(),
            p50_ms: self.quantile(0.5),
            p95_ms: self.quantile(0.95),
            p99_ms: self.quantile(0.99),
            p999_ms: self.quantile(0.999),
            max_ms: self.quantile(1.0),
        }
    }

    /// The (microseconds, record count) pairs, in ascending order.
    fn counts(&self) -> impl Iterator<Item = (u64, u64)> {
        let recorded = self.0.iter_recorded();
        recorded.map(|step| (step.value_iterated_to(), step.count_at_value()))
    }
}

impl PartialEq for Distribution {
    fn eq(&self, other: &Distribution) -> bool {
        self.counts().eq(other.counts())
    }
}

impl Eq for Distribution {}

impl fmt::Debug for Distribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.counts()).finish()
    }
}

impl Serialize for Distribution {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.counts())
    }
}

impl<'de> Deserialize<'de> for Distribution {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Distribution, D::Error> {
        let mut distribution = Distribution::default();
        for (micros, count) in Vec::<(u64, u64)>::deserialize(deserializer)? {
            let recorded = distribution.0.record_n(micros, count);
            recorded.map_err(serde::de::Error::custom)?;
        }
        Ok(distribution)
    }
}

/// The standard percentiles of a latency, in milliseconds.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Percentiles {
    /// How many records were timed.
    pub count: u64,
    pub p50_ms: f64,
    pub p95_ms: f64,
    pub p99_ms: f64,
    pub p999_ms: f64,
    pub max_ms: f64,
}

impl fmt::Display for Percentiles {
    /// Formats as `p50 2.1 ms · p95 8.5 ms · p99 14 ms · p99.9 80 ms · max 1.2 s`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let figures = [
            ("p50", self.p50_ms),
            ("p95", self.p95_ms),
            ("p99", self.p99_ms),
            ("p99.9", self.p999_ms),
            ("max", self.max_ms),
        ];
        for (index, (name, ms)) in figures.into_iter().enumerate() {
            let before = if index == 0 { "" } else { " · " };
            write!(f, "{before}{name} {}", crate::numbers::time(ms))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(millis: impl IntoIterator<Item = u64>) -> Distribution {
        let mut distribution = Distribution::default();
        millis.into_iter().for_each(|ms| distribution.record(ms * 1_000_000));
        distribution
    }

    #[test]
    fn figures_are_within_one_per_cent() {
        let hundred = of(1..=100).percentiles();
        assert_eq!(hundred.count, 100);
        for (figure, exact) in [
            (hundred.p50_ms, 50.0),
            (hundred.p95_ms, 95.0),
            (hundred.p99_ms, 99.0),
            (hundred.p999_ms, 100.0),
            (hundred.max_ms, 100.0),
        ] {
            assert!((exact..=exact * 1.01).contains(&figure), "{figure} for {exact}");
        }
        assert_eq!(
            hundred.to_string(),
            "p50 50.2 ms · p95 95.2 ms · p99 99.3 ms · p99.9 100 ms · max 100 ms"
        );
        assert_eq!(Distribution::default().percentiles().max_ms, 0.0);
    }

    #[test]
    fn parts_add_up_to_the_whole_in_any_order_and_read_back() {
        let (short, long) = (of(1..50), of([3, 90_000, 31_536_000_000]));
        let overall = of((1..50).chain([3, 90_000, 31_536_000_000]));
        let (mut one, mut other) = (short.clone(), long.clone());
        one.add(&long);
        other.add(&short);
        assert_eq!((&one, &other), (&overall, &overall));
        assert_ne!(one, short);
        let json = serde_json::to_string(&overall).expect("JSON");
        assert_eq!(
            serde_json::from_str::<Distribution>(&json).expect("a distribution"),
            overall
        );
        assert!(json.starts_with("[[1003,1],[2007,1],[3007,2],"), "{json}");
    }
}
