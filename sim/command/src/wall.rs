//! Wall time: the command reports how long trials took and when they were run. Nothing inside a trial depends on it.
#![expect(
    clippy::disallowed_types,
    reason = "the command measures how long trials take and names folders by the time; no trial sees it"
)]

use core::time::Duration;

use std::time::{Instant, SystemTime, UNIX_EPOCH};

use chrono::{DateTime, Utc};

/// Measures from its making.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts now.
    #[must_use]
    pub fn start() -> Stopwatch {
        Stopwatch(Instant::now())
    }

    /// Since the start.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// The time of day in UTC, fit for a folder's name: `2025-11-22T15-03-07Z`.
#[must_use]
pub fn now() -> String {
    // A clock before 1970 names a folder as well as any other.
    show(
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs(),
    )
}

fn show(seconds: u64) -> String {
    let time = i64::try_from(seconds)
        .ok()
        .and_then(|seconds| DateTime::from_timestamp(seconds, 0));
    time.unwrap_or_default().format("%Y-%m-%dT%H-%M-%SZ").to_string()
}

/// The time in milliseconds since the Unix epoch.
pub fn epoch_millis() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    since.as_millis() as u64
}

/// The time, rounded up to a whole minute.
pub fn next_minute() -> DateTime<Utc> {
    DateTime::from_timestamp_millis(epoch_millis().next_multiple_of(60_000) as i64).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::show;

    #[test]
    fn dates_are_the_calendars() {
        for (seconds, date) in [
            (0, "1970-01-01T00-00-00Z"),
            (951_782_400, "2000-02-29T00-00-00Z"),
            (1_763_823_787, "2025-11-22T15-03-07Z"),
            (4_107_542_399, "2100-02-28T23-59-59Z"),
            (4_107_542_400, "2100-03-01T00-00-00Z"),
        ] {
            assert_eq!(show(seconds), date);
        }
    }
}
