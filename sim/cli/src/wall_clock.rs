//! The wall-clock time, used to name folders.

use chrono::DateTime;
use sim_runner::sweep::wall::epoch_millis;

/// The current time in UTC, formatted for a folder name: `2025-11-22T15-03-07Z`.
pub fn now() -> String {
    show(epoch_millis() / 1000)
}

fn show(seconds: u64) -> String {
    let time = i64::try_from(seconds)
        .ok()
        .and_then(|seconds| DateTime::from_timestamp(seconds, 0));
    time.unwrap_or_default().format("%Y-%m-%dT%H-%M-%SZ").to_string()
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
