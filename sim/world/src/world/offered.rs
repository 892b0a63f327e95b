//! Counts the records that loads were offered and never sent.
//!
//! Such records have no drawn times, so they are counted at the mean rate of the schedule.

use std::collections::BTreeMap;

use reports::account::Cause;
use sim_events::history::{OfferedLoad, SimTime};

use super::engine::World;
use crate::program::Role;

const SECOND: u64 = 1_000_000_000;

/// By second: when the first record was due, and how many there were on average.
type Seconds = BTreeMap<u64, (u64, f64)>;

impl World<'_> {
    /// Call it when the trial ends.
    pub(super) fn offered_load(&mut self) -> OfferedLoad {
        let mut load = OfferedLoad::default();
        let station = &mut self.station;
        station.end_load(SimTime(self.now));
        let (Some(origin), Some(end)) = (station.load_origin, station.load_end) else {
            return load;
        };
        if !station.has_topics() || station.is_load_held {
            return load;
        }
        load.origin = origin;
        load.period = station.load_start..end.min(SimTime::after(origin + self.scenario.duration));

        let mut unsent: BTreeMap<(&str, Cause), Seconds> = BTreeMap::new();
        for member in &self.cast.members {
            let Role::Load { group, .. } = &member.role else {
                continue;
            };
            let start = load.period.start.max(SimTime::after(origin + group.start)).0;
            let stop = group.stop.map_or(load.period.end, |stop| SimTime::after(origin + stop));
            let stop = stop.min(load.period.end).0;
            let origin = SimTime::after(origin).0;
            let mut curve = None;
            for (period, end) in station.clients[member.endpoints.start].shortfall.periods() {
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
            // Rounding the running sum keeps the fractions of a slow load.
            let (mut sum, mut counted) = (0.0, 0);
            for (first, records) in seconds.into_values() {
                sum += records;
                let whole = sum.round() as u64;
                load.add_unsent(topic, cause, SimTime(first), whole - counted);
                counted = whole;
            }
        }
        load
    }
}
