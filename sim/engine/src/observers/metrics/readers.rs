//! What follows from the positions of a group, or of plain consumers, in all of their partitions.

use broker_core::sorted::SortedMap;
use reports::record::{Indicator, IndicatorSeries};

use super::progress::{Position, Progress, Reader, lag};

/// By the name of the group or of the consumers.
pub(super) struct Readers {
    /// How many buckets of time lag and offset lag are wanted.
    buckets: usize,
    bucket_seconds: f64,
    time_lags: SortedMap<String, Vec<u64>>,
    pub offset_lags: SortedMap<String, Vec<u64>>,
    /// See [`super::Series::strides`].
    pub strides: SortedMap<String, u64>,
}

impl Readers {
    pub fn new(buckets: usize, bucket_seconds: f64) -> Readers {
        Readers {
            buckets,
            bucket_seconds,
            time_lags: SortedMap::new(),
            offset_lags: SortedMap::new(),
            strides: SortedMap::new(),
        }
    }

    /// Adds one partition.
    pub fn add(&mut self, name: String, committed: Option<&Progress>, position: &Position, reader: Reader) {
        *self.strides.entry(name.clone()).or_default() += position.stride();
        let totals = self
            .offset_lags
            .entry(name.clone())
            .or_insert_with(|| vec![0; self.buckets]);
        for (total, offsets) in totals
            .iter_mut()
            .zip(lag(committed, position, self.buckets, Reader::Exporter))
        {
            *total += offsets;
        }
        let oldest = self.time_lags.entry(name).or_insert_with(|| vec![0; self.buckets]);
        let Some(committed) = committed else { return };
        for (millis, age) in oldest.iter_mut().zip(committed.ages(position, self.buckets, reader)) {
            *millis = (*millis).max((age * self.bucket_seconds * 1e3).round() as u64);
        }
    }

    pub fn time_lags(&self) -> impl Iterator<Item = IndicatorSeries> {
        let all = self.time_lags.iter();
        all.map(|(name, millis)| IndicatorSeries::new(Indicator::TimeLag, name.clone(), millis.clone()))
    }
}
