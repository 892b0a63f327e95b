//! Validates load that changes.

use super::{Judge, show_count, show_duration};
use crate::scenario::RateChange;

/// The most bursts of one group of producers, with their repetitions.
const MOST_BURSTS: u64 = 100_000;
/// The most entries of its schedule that are bursts. Each costs time for every record.
const MOST_BURST_ENTRIES: usize = 100;

impl Judge<'_> {
    /// Whether the rates are possible, so that their records can be counted.
    pub(super) fn rates(&mut self) -> bool {
        let before = self.found.len();
        for (index, group) in self.scenario.producers.iter().enumerate() {
            self.bursts(&format!("producers.{index}.schedule"), &group.schedule);
            let start = group.keys.start.unwrap_or_default();
            if let Some(stop) = group.keys.stop.filter(|stop| *stop <= start) {
                self.add(
                    &format!("producers.{index}.keys.stop"),
                    format!("the key stops being hot at {} before it begins", show_duration(stop)),
                    format!("`stop` must be after `start`, {}", show_duration(start)),
                );
            }
        }
        self.found.len() == before
    }

    pub(super) fn bursts(&mut self, path: &str, schedule: &[RateChange]) {
        let mut repetitions = 0.0;
        for (index, change) in schedule.iter().enumerate() {
            let (Some(length), Some(every)) = (change.length, change.every) else {
                continue;
            };
            if every <= length {
                self.add(
                    &format!("{path}.{index}.every"),
                    "the next burst would begin before this one has ended",
                    format!("`every` must be longer than `for`, {}", show_duration(length)),
                );
            }
            repetitions += self.scenario.duration.saturating_sub(change.at).div_duration_f64(every);
        }
        if repetitions > MOST_BURSTS as f64 {
            let message = format!("the schedule has more than {} bursts", show_count(MOST_BURSTS));
            self.add(path, message, "raise `every`, or lower `duration`");
        }
        if schedule.iter().filter(|change| change.length.is_some()).count() > MOST_BURST_ENTRIES {
            let message = format!("the schedule lists more than {MOST_BURST_ENTRIES} bursts");
            self.add(path, message, "repeat one with `every`, or write steps without `for`");
        }
    }
}
