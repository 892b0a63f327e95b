//! `[limits]`: the resource limits at which a trial is stopped.

use core::time::Duration;

use broker_core::config::BrokerConfig;

use super::Scenario;
use super::producers::ProducerGroup;
use super::topic::Topic;
use crate::toml_file::section::{plain, section};

const GIB: u64 = 1 << 30;
const MIN_EVENTS: u64 = 50_000_000;
/// The default event budget per simulated second. An idle cluster needs about 70, and each idle consumer a few more.
const EVENTS_PER_SECOND: u64 = 2_000;

/// Beyond this many partitions, a trial gets a higher memory limit, and each log a smaller tail cache.
const MANY_PARTITIONS: u64 = 1_000;
const SMALL_TAIL_CACHE: u64 = 64 << 10;

pub(super) fn partitions(topics: &[Topic]) -> u64 {
    topics.iter().map(|topic| u64::from(topic.partitions)).sum()
}

impl Scenario {
    /// The effective `log.tail.cache.bytes`. With thousands of logs, the default would keep every batch in memory.
    pub fn tail_cache_bytes(&self) -> u64 {
        let configured = self.cluster.config.log_tail_cache_bytes;
        let is_default = configured == BrokerConfig::default().log_tail_cache_bytes;
        if is_default && partitions(&self.topics) > MANY_PARTITIONS {
            SMALL_TAIL_CACHE
        } else {
            configured
        }
    }
}

/// Whether a trial needs more memory than usual, because of the bytes produced at peak rate or the number of
/// partitions.
pub(super) fn is_large(topics: &[Topic], producers: &[ProducerGroup], duration: Duration) -> bool {
    let bytes = |group: &ProducerGroup| group.highest_rate() * f64::from(group.count) * f64::from(group.record_size);
    let sent_bytes = producers.iter().map(bytes).sum::<f64>() * duration.as_secs_f64();
    sent_bytes > GIB as f64 || partitions(topics) > MANY_PARTITIONS
}

section! {
    /// A trial that exceeds any of these limits is stopped as inconclusive. The defaults are generous, but end a
    /// stalled run.
    pub struct Limits(planned: Duration, is_large: bool) is LIMITS {
        name: "limits",
        meaning: "limits at which a trial is stopped as inconclusive",
        rules: &[],
    }

    events: u64 => plain().or(Limits::default_events(planned)),
        key("events", Whole(1, u64::MAX), Words("50 million, or 2,000 for each second of duration and settle if that is more"),
            "the number of simulation events that are delivered");
    records: u64,
        key("records", Whole(1, u64::MAX), Value("5_000_000"), "records sent");
    sim_time: Duration => plain().or(planned.saturating_mul(2)),
        key("sim_time", PositiveDuration, Words("twice duration and settle together"), "simulated time altogether");
    memory: u64 => plain().or(if is_large { 3 * GIB } else { GIB }),
        key("memory", Bytes(1, u64::MAX), Words("1 GiB; 3 GiB if the producers send more than 1 GiB, or with over 1,000 partitions"),
            "bytes of logs and history (recorded events) that are held at one time");
    busy: Option<Duration>,
        key("busy", PositiveDuration, Words("10 s"),
            "CPU time that a thread of a program in virtual time may use without letting time pass");
    after_violation: Option<Duration>,
        key("after_violation", PositiveDuration, Words("no limit"),
            "how long a trial continues, in simulated time, once a violation is certain. The verdict is still \
             `violation`");
}

impl Limits {
    /// The default of `events`. `planned` is the duration plus the settle time.
    pub fn default_events(planned: Duration) -> u64 {
        MIN_EVENTS.max(planned.as_secs().saturating_mul(EVENTS_PER_SECOND))
    }
}
