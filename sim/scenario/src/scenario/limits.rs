//! `[limits]`: where a trial is cut off.

use core::time::Duration;

use crate::toml_file::section::{plain, section};

section! {
    /// Where a trial is cut off: beyond any of these it is inconclusive. By default they are generous, but a stalled run ends.
    pub struct Limits(planned: Duration) is LIMITS {
        name: "limits",
        meaning: "limits at which a trial is stopped as inconclusive",
        rules: &[],
    }

    events: u64,
        key("events", Whole(1, u64::MAX), Value("50_000_000"), "delivered events");
    records: u64,
        key("records", Whole(1, u64::MAX), Value("5_000_000"), "records sent");
    sim_time: Duration => plain().or(planned.saturating_mul(2)),
        key("sim_time", PositiveDuration, Words("twice duration and settle together"), "simulated time altogether");
    memory: u64,
        key("memory", Bytes(1, u64::MAX), Value("\"3GiB\""), "bytes of logs and history that are held at one time");
    busy: Option<Duration>,
        key("busy", PositiveDuration, Words("10 s"),
            "CPU time that a thread of a program in virtual time may use without letting time pass");
    after_violation: Option<Duration>,
        key("after_violation", PositiveDuration, Words("no limit"),
            "simulated time for which a trial goes on once a violation is certain; its verdict stays a violation");
}
