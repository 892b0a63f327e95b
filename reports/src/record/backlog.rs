//! Lag as monitoring tools report it and as charts draw it, and the time at which clients had recovered.

use std::collections::BTreeMap;

use super::{LagRange, LagSeries, RunRecord};

impl RunRecord {
    /// Whether the consumers with this name belong to a group that has a lag series.
    pub fn is_in_group(&self, consumer: &str) -> bool {
        self.groups.iter().filter(|group| !group.lag.is_empty()).any(|group| {
            let mut owners = group.owners.iter().filter_map(|band| band.owner.rsplit_once('/'));
            group.group == consumer || owners.any(|(program, _)| program == consumer)
        })
    }

    /// The groups' part of [`RunRecord::lag_peaks_by_partition`].
    pub fn group_lag_peaks(&self) -> Vec<LagSeries> {
        let mut peaks = self.lag_peaks_by_partition();
        peaks.truncate(self.groups.iter().map(|group| group.lag.len()).sum());
        peaks
    }

    /// The lag of each group in each partition: the records past its committed offset.
    pub(crate) fn group_lag(&self) -> impl Iterator<Item = LagSeries> {
        self.groups.iter().flat_map(|group| {
            group.lag.iter().map(|lag| LagSeries {
                consumer: group.group.clone(),
                partition: lag.partition.clone(),
                records: lag.records.clone(),
            })
        })
    }

    /// Like `group_lag`, plus the records that consumers without a group have not polled yet.
    fn lag_by_partition(&self) -> Vec<LagSeries> {
        let plain = self.lag.iter().filter(|lag| !self.is_in_group(&lag.consumer));
        self.group_lag().chain(plain.cloned()).collect()
    }

    /// The highest lag within each bucket, for each partition of each group and then of consumers without a group.
    /// Older records have peaks only for readers of a single partition; other readers fall back to the lag at the
    /// bucket's end.
    pub fn lag_peaks_by_partition(&self) -> Vec<LagSeries> {
        // The last duplicate key wins, so reverse the list: a group's series then beats that of same-named consumers.
        let peaks = self.operations.partition_lag_peaks.iter().rev();
        let peaks = BTreeMap::from_iter(peaks.map(|lag| ((&*lag.consumer, &*lag.partition), &lag.records)));
        let mut all = self.lag_by_partition();
        for partitions in all.chunk_by_mut(|one, other| one.consumer == other.consumer) {
            let total = match partitions {
                [only] => self.lag_range(&only.consumer).map(|range| &range.highest),
                _ => None,
            };
            for lag in partitions {
                if let Some(highest) = peaks.get(&(&*lag.consumer, &*lag.partition)).copied().or(total) {
                    lag.records.clone_from(highest);
                }
            }
        }
        all
    }

    /// The extremes of the total lag of a group, or of the consumers with this name.
    pub(crate) fn lag_range(&self, reader: &str) -> Option<&LagRange> {
        self.operations.lag_ranges.iter().find(|range| range.of == reader)
    }

    /// The lag of each group, and of consumers without a group, summed over their partitions. This is what `lag(NAME)`
    /// measures.
    pub fn lag_totals(&self) -> BTreeMap<String, Vec<u64>> {
        let mut totals: BTreeMap<String, Vec<u64>> = BTreeMap::new();
        for lag in self.lag_by_partition() {
            let sums = totals.entry(lag.consumer).or_insert_with(|| vec![0; lag.records.len()]);
            for (sum, records) in sums.iter_mut().zip(lag.records) {
                *sum = sum.saturating_add(records);
            }
        }
        totals
    }

    /// The lag to draw: the highest total within each bucket. Older records have only [`RunRecord::lag_totals`].
    pub fn lag_peaks(&self) -> BTreeMap<String, Vec<u64>> {
        let mut peaks = self.lag_totals();
        for range in &self.operations.lag_ranges {
            if let Some(totals) = peaks.get_mut(&range.of) {
                totals.clone_from(&range.highest);
            }
        }
        peaks
    }

    /// The time at which clients had recovered from all faults. `None` if they did not recover, or if no fault delayed
    /// them.
    pub fn recovered_at(&self) -> Option<f64> {
        let figures = self
            .details
            .figures
            .trials()
            .first()
            .filter(|figures| figures.is_recovered())?;
        let interruptions = figures.recoveries.iter().filter(|recovery| recovery.seconds > 0.0);
        interruptions
            .map(|recovery| recovery.at + recovery.seconds)
            .reduce(f64::max)
    }
}
