//! Approximates exact values for a [`Series`] that a caller has built from samples.

use std::borrow::Cow;

use reports::record::Indicator;
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::Quantity;

use super::Series;
use super::curve::waiting_since;
use super::exact::{Consumption, Exact};
use super::steps::{MILLISECOND, Steps, from_seconds};

impl Series {
    /// The exact values. If the series has none, they are approximated by placing each change at the end of its bucket.
    pub(super) fn exact(&self) -> Cow<'_, Exact> {
        if let Some(exact) = &self.times.exact {
            return Cow::Borrowed(exact);
        }
        let mut exact = Exact {
            end: from_seconds(self.throughput.produced.len() as f64 * self.bucket_seconds),
            interval: from_seconds(self.bucket_seconds).0.max(1),
            ..Exact::default()
        };
        self.add_sampled_clients(&mut exact);
        self.add_sampled_operations(&mut exact);
        Cow::Owned(exact)
    }

    fn add_sampled_clients(&self, exact: &mut Exact) {
        for ((quantity, name), counts) in &self.counts {
            let rates = counts.iter().map(|count| *count as f64 / self.bucket_seconds);
            exact.add(*quantity, name, self.total(rates));
        }
        for (quantity, rates) in [
            (Quantity::Sent, &self.throughput.produced),
            (Quantity::Committed, &self.throughput.committed),
        ] {
            if exact.first_rise(quantity).is_none() {
                exact.add(quantity, "", self.total(rates.iter().copied()));
            }
        }
        for group in &self.groups {
            let name = &group.group;
            for (quantity, rates) in [
                (Quantity::Processed, &group.processed),
                (Quantity::Retried, &group.retried),
                (Quantity::DeadLettered, &group.dead_lettered),
            ] {
                exact.add(quantity, name, self.total(rates.iter().copied()));
            }
            let rebalances = group.rebalances.iter().copied().map(from_seconds);
            exact.add(Quantity::Rebalances, name, rebalances.zip(1..).collect());
            for lag in &group.lag {
                exact.add(Quantity::Lag, name, self.level(&lag.records));
            }
            exact.readers.insert(name.clone(), Consumption::default());
        }
        for lag in &self.lag {
            if !self
                .groups
                .iter()
                .any(|group| group.group == lag.consumer && !group.lag.is_empty())
            {
                exact.add(Quantity::Lag, &lag.consumer, self.level(&lag.records));
                exact.readers.insert(lag.consumer.clone(), Consumption::default());
            }
        }
        for (name, offsets) in &self.offset_lags {
            exact.add(Quantity::OffsetLag, name, self.level(offsets));
        }
    }

    fn add_sampled_operations(&self, exact: &mut Exact) {
        for disk in &self.storage {
            exact.add(Quantity::Stored, &disk.node, self.level(&disk.bytes));
        }
        for card in &self.operations.network {
            for (quantity, rates) in [(Quantity::BytesIn, &card.received), (Quantity::BytesOut, &card.sent)] {
                exact.add(quantity, &card.node, self.total(rates.iter().map(|rate| *rate as f64)));
            }
        }
        for moves in &self.operations.moves {
            exact.add(Quantity::Reassigning, &moves.topic, self.level(&moves.partitions));
            exact.add(Quantity::LeftToCopy, &moves.topic, self.level(&moves.records));
        }
        for throttle in &self.operations.throttles {
            exact.add(Quantity::ThrottleTime, &throttle.client, self.level(&throttle.millis));
        }
        for share in &self.operations.share_groups {
            exact.add(Quantity::InFlight, &share.group, self.level(&share.in_flight));
            exact.add(Quantity::Redelivered, &share.group, self.level(&share.redelivered));
        }
        for series in &self.operations.indicators {
            match series.indicator {
                Indicator::UnderReplicated => {
                    exact.add(Quantity::UnderReplicated, &series.of, self.level(&series.values))
                }
                Indicator::Offline => exact.add(Quantity::Offline, &series.of, self.level(&series.values)),
                Indicator::TimeLag => exact.add(Quantity::TimeLag, &series.of, self.age(&series.values)),
                _ => {}
            }
        }
    }

    fn bucket_ends(&self) -> impl Iterator<Item = SimTime> {
        (1..).map(|number| from_seconds(f64::from(number) * self.bucket_seconds))
    }

    fn level(&self, samples: &[u64]) -> Steps {
        self.bucket_ends()
            .zip(samples.iter().map(|sample| *sample as i64))
            .collect()
    }

    fn total(&self, rates: impl Iterator<Item = f64>) -> Steps {
        let mut total = Steps::default();
        for (end, rate) in self.bucket_ends().zip(rates) {
            total.count(end, (rate * self.bucket_seconds).round() as u64);
        }
        total
    }

    /// Converts samples of an age, in milliseconds, into a curve that grows to each sample within its bucket.
    fn age(&self, millis: &[u64]) -> Steps {
        let mut age = Steps::default();
        for (end, millis) in self.bucket_ends().zip(millis) {
            let since = SimTime(end.0.saturating_sub(millis * MILLISECOND));
            let start = SimTime(end.0 - from_seconds(self.bucket_seconds).0 + 1);
            age.set(since.max(start), waiting_since(since));
            age.set(SimTime(end.0 + 1), 0);
        }
        age
    }
}
