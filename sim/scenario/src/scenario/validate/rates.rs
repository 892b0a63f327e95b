//! Validates producer load that changes over time.

use super::{Validator, show_count, show_duration};
use crate::scenario::RateChange;

/// The limit on bursts per producer group, counting each repetition.
const MAX_BURSTS: u64 = 100_000;
/// The limit on burst entries in one producer group's schedule. Each entry adds work for every record.
const MAX_BURST_ENTRIES: usize = 100;

impl Validator<'_> {
    /// Validates the rates, and returns whether they are valid. Records can be counted only if they are.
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
        if repetitions > MAX_BURSTS as f64 {
            let message = format!("the schedule has more than {} bursts", show_count(MAX_BURSTS));
            self.add(path, message, "raise `every`, or lower `duration`");
        }
        if schedule.iter().filter(|change| change.length.is_some()).count() > MAX_BURST_ENTRIES {
            let message = format!("the schedule lists more than {MAX_BURST_ENTRIES} bursts");
            self.add(path, message, "repeat one with `every`, or write steps without `for`");
        }
    }
}
