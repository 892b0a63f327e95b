//! `[[consumers]]`: consumers that only read records.

use core::time::Duration;

use broker_core::config::ConsumerConfig;

use super::clients::CLIENTS_NAME;
use super::schedule::{self, SCHEDULE, ScheduledStep};
use super::starts::{self, RESET};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::Settings;
use crate::toml_file::section::{section, settings_stating, together, value};

const CONSUMER_SETTINGS: Settings = Settings::of(Kind::Consumer);

section! {
    /// A group of identical consumers, each with manually assigned partitions.
    pub struct ConsumerGroup is CONSUMER { name: "consumers", meaning: "a group of identical consumers", rules: &[] }

    name: String,
        key("name", Form(&CLIENTS_NAME), Required, "their name; the instances are `<name>/1`, `<name>/2`, …");
    count: u32,
        key("count", Whole(1, 10_000), Value("1"), "how many; partitions are assigned round-robin");
    topic: String,
        key("topic", String, Required, "the topic that they read");
    zone: Option<String>,
        key("zone", String, Words("none: outside all zones"), "the zone that they run in, from `cluster.zones`");
    processing: Duration,
        key("processing", Duration, Value("\"0ms\""), "how long a program works on each record");
    start: Duration,
        key("start", Duration, Value("\"0s\""), "when they begin");
    /// The scheduled steps, sorted by time.
    schedule: Vec<ScheduledStep> => value(
        |value| Some(schedule::read(value, &topic)),
        |steps| Some(schedule::write(steps, &topic)),
    ),
        key("schedule", Tables(&SCHEDULE), Value("[]"), "scheduled seeks, pauses and resumes");
    /// Whether the consumers have a `start` and the file states their `auto.offset.reset`.
    states_reset: bool => together(|table| starts::states_reset(table, "config", start), |_, _| ());
    config: ConsumerConfig => settings_stating(ConsumerConfig::default(), states_reset.then_some(RESET)),
        key("config", Settings(&CONSUMER_SETTINGS), Value("{}"), "their settings");
}
