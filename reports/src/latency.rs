//! How long records take: distributions that can be added up, over programs, topics and trials.

use std::collections::BTreeMap;
use std::fmt;

use hdrhistogram::Histogram;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// From where to where a record is timed. Unless stated, it begins when its program hands it to the producer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Span {
    /// To the acknowledgement.
    Publish,
    /// To the poll that returns it.
    EndToEnd,
    /// To the end of its processing.
    Processed,
    /// From its Produce request to the acknowledgement, where the wire does not show when it was handed over.
    RequestToAck,
    /// From its Produce request to the fetch that returns it, in the same case.
    RequestToFetch,
}

impl Span {
    /// Every span that begins with the call of `send`, the shortest first.
    pub const ALL: [Span; 3] = [Span::Publish, Span::EndToEnd, Span::Processed];

    /// What people call the latency.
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

/// The distribution of each latency that there is.
pub type Latencies = BTreeMap<Span, Distribution>;

/// Adds the latencies of others.
pub fn add(latencies: &mut Latencies, others: &Latencies) {
    for (span, other) in others {
        latencies.entry(*span).or_default().add(other);
    }
}

/// `publish: p50 2.1 ms · p95 8.5 ms · p99 14 ms · p99.9 80 ms · max 1.2 s`
pub fn line(span: Span, latency: &Distribution) -> String {
    format!("{}: {}", span.name(), latency.percentiles())
}

/// A line for each latency. Those in `steady`, which leave out start-up, replace those of the whole trial.
pub fn lines<'a>(whole: &'a Latencies, steady: &'a Latencies) -> impl Iterator<Item = String> + 'a {
    whole.iter().map(|(span, latency)| match steady.get(span) {
        Some(steady) if steady.count() < latency.count() => format!("{} (after start-up)", line(*span, steady)),
        _ => line(*span, latency),
    })
}

/// How many records took how long: microseconds, rounded up by less than 1 %. As JSON a list of pairs, time and count.
#[derive(Clone)]
pub struct Distribution(Histogram<u64>);

impl Default for Distribution {
    fn default() -> Distribution {
        Distribution(Histogram::new(2).expect("two digits are possible"))
    }
}

impl Distribution {
    /// A record took so many nanoseconds.
    #[inline]
    pub fn record(&mut self, nanos: u64) {
        self.0 += nanos.div_ceil(1_000);
    }

    /// Adds `count` records that each took this long.
    pub fn record_many(&mut self, nanos: u64, count: u64) {
        self.0
            .record_n(nanos.div_ceil(1_000), count)
            .expect("the histogram resizes itself");
    }

    /// Adds the records of another distribution.
    pub fn add(&mut self, other: &Distribution) {
        self.0 += &other.0;
    }

    /// Removes some of its records.
    ///
    /// # Panics
    /// If `part` has a record that it does not have.
    pub fn subtract(&mut self, part: &Distribution) {
        self.0 -= &part.0;
    }

    /// How many records it has.
    pub fn count(&self) -> u64 {
        self.0.len()
    }

    /// The milliseconds in which this share of the records was done; 0 without any.
    pub fn quantile(&self, share: f64) -> f64 {
        self.0.value_at_quantile(share) as f64 / 1e3
    }

    /// The usual figures of it.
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

    /// Microseconds and how many records took them, ascending.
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

/// The usual figures of a latency. Times in milliseconds.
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
    /// `p50 2.1 ms · p95 8.5 ms · p99 14 ms · p99.9 80 ms · max 1.2 s`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let figures = [
            ("p50", self.p50_ms),
            ("p95", self.p95_ms),
            ("p99", self.p99_ms),
            ("p99.9", self.p999_ms),
            ("max", self.max_ms),
        ];
        for (place, (name, ms)) in figures.into_iter().enumerate() {
            let before = if place == 0 { "" } else { " · " };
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
        let whole = of((1..50).chain([3, 90_000, 31_536_000_000]));
        let (mut one, mut other) = (short.clone(), long.clone());
        one.add(&long);
        other.add(&short);
        assert_eq!((&one, &other), (&whole, &whole));
        assert_ne!(one, short);
        let json = serde_json::to_string(&whole).expect("JSON");
        assert_eq!(
            serde_json::from_str::<Distribution>(&json).expect("a distribution"),
            whole
        );
        assert!(json.starts_with("[[1003,1],[2007,1],[3007,2],"), "{json}");
    }
}
