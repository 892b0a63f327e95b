//! Counts the records that loads were scheduled to send, but never sent.
//!
//! No send times were drawn for such records, so they are counted at the schedule's mean rate.

use std::collections::BTreeMap;

use reports::record_counts::Cause;
use sim_events::history::{OfferedLoad, SimTime};

use super::engine::World;
use crate::program::Role;

const SECOND: u64 = 1_000_000_000;

/// Keyed by second: when the first unsent record was due, and the expected number of unsent records.
type Seconds = BTreeMap<u64, (u64, f64)>;

impl World<'_> {
    /// Ends all loads, and totals their unsent records. Called when the trial ends.
    pub(super) fn offered_load(&mut self) -> OfferedLoad {
        let mut load = OfferedLoad::default();
        let shared = &mut self.shared;
        shared.end_load(SimTime(self.now));
        let (Some(origin), Some(end)) = (shared.load_origin, shared.load_end) else {
            return load;
        };
        if !shared.has_topics() || shared.is_load_held {
            return load;
        }
        load.origin = origin;
        load.period = shared.load_start..end.min(SimTime::after(origin + self.scenario.duration));

        let mut unsent: BTreeMap<(&str, Cause), Seconds> = BTreeMap::new();
        for member in &self.programs.members {
            let Role::Load { group, .. } = &member.role else {
                continue;
            };
            let start = load.period.start.max(SimTime::after(origin + group.start)).0;
            let stop = group.stop.map_or(load.period.end, |stop| SimTime::after(origin + stop));
            let stop = stop.min(load.period.end).0;
            let origin = SimTime::after(origin).0;
            let mut curve = None;
            for (period, end) in shared.clients[member.endpoints.start].shortfall.periods() {
                let curve = curve.get_or_insert_with(|| group.rate_curve());
                let (mut from, end) = (period.from.max(start), end.min(stop));
                let mut known = f64::from(period.begins_with_record);
                while from < end {
                    let until = (from + 1).next_multiple_of(SECOND).min(end);
                    let records = known + curve.records(from - origin, until - origin) * period.share;
                    for topic in &group.topics {
                        let seconds = unsent.entry((topic, period.cause)).or_default();
                        let (first, sum) = seconds.entry(from / SECOND).or_insert((from, 0.0));
                        *first = from.min(*first);
                        *sum += records / group.topics.len() as f64;
                    }
                    (from, known) = (until, 0.0);
                }
            }
        }
        for ((topic, cause), seconds) in unsent {
            // Round the running sum, so that the fractional counts of a slow load are not lost.
            let (mut sum, mut counted) = (0.0, 0);
            for (first, records) in seconds.into_values() {
                sum += records;
                let rounded = sum.round() as u64;
                load.add_unsent(topic, cause, SimTime(first), rounded - counted);
                counted = rounded;
            }
        }
        load
    }
}
