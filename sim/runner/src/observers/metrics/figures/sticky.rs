//! Decides whether a group's backlog is only due to the sticky partitioning of keyless records.
//!
//! A producer sends such records to one partition until it has filled a batch (KIP-794). One member then falls behind while
//! others idle, for long enough to look like a trend, although the group has time to spare.

use std::collections::BTreeMap;

use sim_events::history::SimTime;

use super::overload::Balance;
use super::{Lag, Trial};

/// The number of standard deviations that count as random variation. For records that arrive in runs, one deviation is
/// sqrt(records * run length).
const DEVIATIONS: f64 = 1.5;
/// The number of points in a period at which the members are sampled.
const SAMPLES: u64 = 200;

impl Trial<'_> {
    /// Whether runs of records to one partition can explain the backlog, and the members would have done all the work
    /// had it been spread evenly.
    pub(super) fn is_only_uneven(&self, lag: &Lag<'_>, from: SimTime, until: SimTime, balance: &Balance) -> bool {
        let topics = lag.consumption.iter().flat_map(|consumption| &consumption.topics);
        let runs = topics.filter_map(|topic| self.series.conditions.sticky_runs.get(topic));
        let Some(&run) = runs.max() else { return false };
        let (arrived, left) = (balance.arrived as f64, balance.left as f64);
        if left > DEVIATIONS * balance.arrived.saturating_mul(run).isqrt() as f64 {
            return false;
        }
        let busy_share = self.busy_share(lag.name, from, until);
        busy_share.is_some_and(|share| (arrived - left) / share > arrived)
    }

    /// The fraction of time in which members with partitions had lag in at least one of them.
    ///
    /// `None` for consumers without a group, whose lag ends at the poll rather than when the work is done.
    fn busy_share(&self, name: &str, from: SimTime, until: SimTime) -> Option<f64> {
        let lags = self.exact.partition_lags.get(name)?;
        let group = self.series.groups.iter().find(|group| group.group == name)?;
        let step = ((until.0 - from.0) / SAMPLES).max(1);
        let (mut busy, mut present) = (0, 0);
        for time in (from.0..until.0).step_by(step as usize).map(SimTime) {
            let mut is_busy: BTreeMap<&str, bool> = BTreeMap::new();
            for band in &group.owners {
                if (band.from..band.to).contains(&time.seconds()) {
                    let mut owned = lags.iter().filter(|(partition, _)| *partition == band.partition);
                    *is_busy.entry(&band.owner).or_default() |= owned.any(|(_, lag)| lag.at(time) > 0);
                }
            }
            busy += is_busy.values().filter(|is_busy| **is_busy).count();
            present += is_busy.len();
        }
        (busy > 0).then(|| busy as f64 / present as f64)
    }
}
