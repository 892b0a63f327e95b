//! Gathers the load of brokers, and throttle times.

use core::ops::Range;

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use reports::record::{NetworkSeries, ThrottleSeries};

use super::steps::Steps;

/// The bytes that each broker has received and sent so far.
#[derive(Default)]
pub(super) struct Network(SortedMap<NodeId, [Steps; 2]>);

impl Network {
    pub fn set(&mut self, bucket: usize, node: NodeId, received: u64, sent: u64) {
        let totals = self.0.entry(node).or_default();
        totals[0].set(bucket, received as i64);
        totals[1].set(bucket, sent as i64);
    }

    pub fn halve(&mut self) {
        self.0.values_mut().flatten().for_each(Steps::halve);
    }

    pub fn series(&self, buckets: usize, seconds: f64, name: impl Fn(NodeId) -> String) -> Vec<NetworkSeries> {
        let rates = |totals: &Steps| {
            let totals = totals.in_buckets(buckets);
            let pairs = [&0].into_iter().chain(&totals).zip(&totals);
            let rate = |(before, after): (&u64, &u64)| (after.saturating_sub(*before) as f64 / seconds).round() as u64;
            pairs.map(rate).collect()
        };
        let of_node = |(node, [received, sent]): (&NodeId, &[Steps; 2])| NetworkSeries {
            node: name(*node),
            received: rates(received),
            sent: rates(sent),
        };
        self.0.iter().map(of_node).collect()
    }
}

/// The longest throttle time that was in effect for each client in each bucket, in milliseconds.
#[derive(Default)]
pub(super) struct Throttles(SortedMap<NodeId, Vec<u64>>);

impl Throttles {
    pub fn add(&mut self, client: NodeId, buckets: Range<usize>, millis: u64) {
        let longest = self.0.entry(client).or_default();
        longest.resize(longest.len().max(buckets.end), 0);
        longest[buckets]
            .iter_mut()
            .for_each(|longest| *longest = millis.max(*longest));
    }

    pub fn halve(&mut self) {
        for longest in self.0.values_mut() {
            *longest = longest
                .chunks(2)
                .map(|pair| pair[0].max(pair[pair.len() - 1]))
                .collect();
        }
    }

    /// Clients of the same name share a series.
    pub fn series(&self, buckets: usize, name: impl Fn(NodeId) -> String) -> Vec<ThrottleSeries> {
        let mut by_name: SortedMap<String, Vec<u64>> = SortedMap::new();
        for (client, longest) in &self.0 {
            let all = by_name.entry(name(*client)).or_insert_with(|| vec![0; buckets]);
            all.iter_mut()
                .zip(longest)
                .for_each(|(all, longest)| *all = (*all).max(*longest));
        }
        let series = |(client, millis)| ThrottleSeries { client, millis };
        by_name.into_iter().map(series).collect()
    }
}
