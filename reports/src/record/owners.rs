//! Bounds the number of ownership bands in a record, without leaving holes in the assignment plot.

use std::collections::BTreeMap;

use super::{GroupSeries, OwnerBand};

/// Roughly the number of `OwnerBand`s that the assignment plot can show.
const MAX_BANDS: usize = 10_000;
/// The first resolution at which bands are merged, in seconds. It doubles until few enough bands remain.
const FINEST: f64 = 0.125;

impl GroupSeries {
    /// The number of initial `rebalances` during which the group formed, before any member owned a partition.
    pub fn forming_epochs(&self) -> usize {
        let formed = self.owners.first().map_or(0.0, |band| band.from);
        self.rebalances.partition_point(|time| *time <= formed)
    }

    /// The series with at most 10,000 bands in `owners`, or one per partition if there are more partitions than that.
    ///
    /// Bands are merged at ever coarser resolutions until there are few enough. Merging leaves no gaps: whenever a
    /// partition had an owner, it still has one.
    pub fn with_bounded_owners(mut self) -> GroupSeries {
        let end = self.owners.iter().map(|band| band.to).fold(0.0, f64::max);
        while self.owners.len() > MAX_BANDS && self.owners_from <= end && end.is_finite() {
            self.owners_from = (2.0 * self.owners_from).max(FINEST);
            self.owners = merged(self.owners, self.owners_from);
        }
        self
    }
}

/// Merges each band into the previous band of its partition, if the gap is below `resolution` and either both have the
/// same owner or the previous band is shorter than `resolution`. The merged band takes the owner of the longer one.
fn merged(bands: Vec<OwnerBand>, resolution: f64) -> Vec<OwnerBand> {
    let length = |band: &OwnerBand| band.to - band.from;
    let mut kept: Vec<OwnerBand> = Vec::new();
    let mut last_of: BTreeMap<String, usize> = BTreeMap::new();
    for band in bands {
        let joins = |last: &&mut OwnerBand| {
            band.from - last.to < resolution && (last.owner == band.owner || length(last) < resolution)
        };
        match last_of
            .get(&band.partition)
            .map(|index| &mut kept[*index])
            .filter(joins)
        {
            Some(last) => {
                let to = last.to.max(band.to);
                if length(&band) > length(last) {
                    last.owner = band.owner;
                }
                last.to = to;
            }
            None => {
                last_of.insert(band.partition.clone(), kept.len());
                kept.push(band);
            }
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 100 partitions change owners among 20 members every second, except during an outage from 100 s to 150 s.
    fn churn(seconds: u32) -> GroupSeries {
        let rounds = (0..seconds).filter(|second| !(100..150).contains(second));
        let band = |second: u32, partition: u32| OwnerBand {
            partition: format!("orders/{partition}"),
            owner: format!("billing/{}", (second + partition) % 20),
            from: f64::from(second),
            to: f64::from(second) + 0.9,
        };
        GroupSeries {
            owners: rounds
                .flat_map(|second| (0..100).map(move |it| band(second, it)))
                .collect(),
            ..GroupSeries::default()
        }
    }

    #[test]
    fn few_bands_stay_exact() {
        assert_eq!(churn(100).with_bounded_owners(), churn(100));
    }

    #[test]
    fn merging_keeps_owned_times_and_long_gaps() {
        let bounded = churn(300).with_bounded_owners();
        assert!(bounded.owners.len() <= MAX_BANDS && bounded.owners_from > 0.0);
        let of_one = |group: &GroupSeries| -> Vec<(f64, f64)> {
            let bands = group.owners.iter().filter(|band| band.partition == "orders/7");
            bands.map(|band| (band.from, band.to)).collect()
        };
        let kept = of_one(&bounded);
        for (from, to) in of_one(&churn(300)) {
            assert!(kept.iter().any(|band| band.0 <= from && to <= band.1), "{from}");
        }
        assert!(kept.iter().all(|(from, to)| *to < 100.0 || *from >= 150.0));
        let longest = kept.iter().map(|(from, to)| to - from).fold(0.0, f64::max);
        assert!(
            longest <= 3.0 * bounded.owners_from,
            "churn must not look like one owner"
        );
    }
}
