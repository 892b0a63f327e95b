//! Settings that Trial accepts and Kafka refuses.

use broker_core::config::{BrokerConfig, Difference, KafkaVersion, Library, ProducerConfig};
use reports::units::show_count;

use crate::scenario::Scenario;
use crate::scenario::validate::position;
use crate::toml_file::error::Problem;
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::kafka_keys::definitions::KAFKA;
use crate::toml_file::reader::Spans;
use crate::toml_file::setting_note::SettingNote;
use crate::toml_file::settings::deployable;

const CLUSTER: &str = "cluster.config";

/// Pairs of settings of which the first must not exceed the second.
const ORDERED: &[(&str, &str)] = &[
    ("replica.fetch.wait.max.ms", "replica.lag.time.max.ms"),
    ("replica.fetch.wait.max.ms", "replica.socket.timeout.ms"),
    ("log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    ("min.compaction.lag.ms", "max.compaction.lag.ms"),
    (
        "group.consumer.min.assignment.interval.ms",
        "group.consumer.assignment.interval.ms",
    ),
    (
        "group.consumer.assignment.interval.ms",
        "group.consumer.max.assignment.interval.ms",
    ),
    (
        "group.consumer.min.session.timeout.ms",
        "group.consumer.session.timeout.ms",
    ),
    (
        "group.consumer.session.timeout.ms",
        "group.consumer.max.session.timeout.ms",
    ),
    (
        "group.consumer.min.heartbeat.interval.ms",
        "group.consumer.heartbeat.interval.ms",
    ),
    (
        "group.consumer.heartbeat.interval.ms",
        "group.consumer.max.heartbeat.interval.ms",
    ),
    ("group.share.min.session.timeout.ms", "group.share.session.timeout.ms"),
    ("group.share.session.timeout.ms", "group.share.max.session.timeout.ms"),
    (
        "group.share.min.heartbeat.interval.ms",
        "group.share.heartbeat.interval.ms",
    ),
    (
        "group.share.heartbeat.interval.ms",
        "group.share.max.heartbeat.interval.ms",
    ),
    (
        "group.share.min.assignment.interval.ms",
        "group.share.assignment.interval.ms",
    ),
    (
        "group.share.assignment.interval.ms",
        "group.share.max.assignment.interval.ms",
    ),
    (
        "group.share.min.record.lock.duration.ms",
        "group.share.record.lock.duration.ms",
    ),
    (
        "group.share.record.lock.duration.ms",
        "group.share.max.record.lock.duration.ms",
    ),
    (
        "group.share.min.delivery.count.limit",
        "group.share.delivery.count.limit",
    ),
    (
        "group.share.delivery.count.limit",
        "group.share.max.delivery.count.limit",
    ),
    (
        "group.share.min.partition.max.record.locks",
        "group.share.partition.max.record.locks",
    ),
    (
        "group.share.partition.max.record.locks",
        "group.share.max.partition.max.record.locks",
    ),
    ("group.share.max.size", "group.share.max.share.sessions"),
];

pub(super) fn settings(scenario: &Scenario, marks: &Spans) -> Vec<Problem> {
    let mut refused = Refused {
        version: scenario.cluster.config.version,
        marks,
        found: Vec::new(),
    };
    refused.broker(&scenario.cluster.config);
    refused.topics(scenario);
    for (index, group) in scenario.producers.iter().enumerate() {
        refused.producer(&format!("producers.{index}.config"), &group.config);
    }
    for (index, group) in scenario.workers.iter().enumerate() {
        refused.values(Kind::Consumer, &format!("workers.{index}.consumer"), &group.consumer);
        refused.producer(&format!("workers.{index}.producer"), &group.producer);
    }
    for (index, group) in scenario.consumers.iter().enumerate() {
        let path = format!("consumers.{index}.config");
        refused.values(Kind::Consumer, &path, &group.config);
        if group.config.enable_auto_commit && group.config.group_id.is_none() {
            refused.add_if_given(
                &format!("{path}.enable.auto.commit"),
                "Kafka refuses `enable.auto.commit` without a `group.id`",
                "add `group.id`, or remove it",
            );
        }
    }
    refused.parser_notes();
    refused.found
}

struct Refused<'a> {
    version: KafkaVersion,
    marks: &'a Spans,
    found: Vec<Problem>,
}

impl Refused<'_> {
    fn add(&mut self, path: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.found
            .push(Problem::new(position(self.marks, path), message).hint(hint));
    }

    fn add_if_given(&mut self, path: &str, message: impl Into<String>, hint: impl Into<String>) {
        if self.marks.contains_key(path) {
            self.add(path, message, hint);
        }
    }

    /// Reports the numeric settings at `path` that are out of Kafka's range, or that violate [`ORDERED`].
    fn values(&mut self, kind: Kind, path: &str, config: &impl serde::Serialize) {
        let settings = toml::Table::try_from(config).expect("settings are numbers, strings and booleans");
        let number = |key: &str| settings.get(key).and_then(toml::Value::as_integer);
        for key in settings.keys() {
            if matches!(key.as_str(), "segment.bytes" | "log.segment.bytes")
                && !self.version.has(Difference::RevisedDefaults)
            {
                continue;
            }
            let range = KAFKA.get(kind, key).and_then(|it| it.range.as_ref());
            if let Some(value) = number(key).filter(|value| range.is_some_and(|range| !range.contains(value))) {
                let message = format!("Kafka refuses `{key}` = {value}");
                let hint = format!("a real cluster needs {}", deployable(kind, key, value));
                self.add_if_given(&format!("{path}.{key}"), message, hint);
            }
        }
        for (lower_key, upper_key) in ORDERED {
            let mut paths = [lower_key, upper_key].into_iter().map(|key| format!("{path}.{key}"));
            if let (Some(lower), Some(upper)) = (number(lower_key), number(upper_key))
                && let Some(path) = paths.find(|path| lower > upper && self.marks.contains_key(path))
            {
                let [lower, upper] = [lower, upper].map(|value| show_count(value.unsigned_abs()));
                let message = format!("Kafka refuses a `{lower_key}` ({lower}) above `{upper_key}` ({upper})");
                self.add(&path, message, "lower the first, or raise the second");
            }
        }
    }

    fn broker(&mut self, config: &BrokerConfig) {
        self.values(Kind::Broker, CLUSTER, config);
        // A broker starts with any value of these settings, but the controller later validates it as the internal
        // topic's `segment.bytes`.
        for (key, bytes) in [
            ("offsets.topic.segment.bytes", config.offsets_topic_segment_bytes),
            (
                "transaction.state.log.segment.bytes",
                config.transaction_state_log_segment_bytes,
            ),
            (
                "share.coordinator.state.topic.segment.bytes",
                config.share_coordinator_state_topic_segment_bytes,
            ),
        ] {
            if bytes < 1 << 20 && self.version.has(Difference::RevisedDefaults) {
                let message = format!("Kafka cannot create its internal topic with `{key}` = {bytes}");
                self.add_if_given(
                    &format!("{CLUSTER}.{key}"),
                    message,
                    "a real cluster needs at least 1,048,576",
                );
            }
        }
        if config.group_consumer_heartbeat_interval_ms >= config.group_consumer_session_timeout_ms {
            self.add(
                "cluster.config.group.consumer.heartbeat.interval.ms",
                "Kafka refuses a `group.consumer.heartbeat.interval.ms` that is not below `group.consumer.session.timeout.ms`",
                "the defaults are 5,000 and 45,000",
            );
        }
        if config.group_share_heartbeat_interval_ms >= config.group_share_session_timeout_ms {
            self.add(
                "cluster.config.group.share.heartbeat.interval.ms",
                "Kafka needs a `group.share.heartbeat.interval.ms` below `group.share.session.timeout.ms`",
                "the defaults are 5,000 and 45,000",
            );
        }
        let mut units = ["ms", "minutes", "hours"].into_iter();
        let unit = units.find(|unit| self.marks.contains_key(&format!("{CLUSTER}.log.retention.{unit}")));
        if let Some(unit) = unit.filter(|_| config.topic_defaults().retention_ms.get() == Some(0)) {
            self.add(
                &format!("{CLUSTER}.log.retention.{unit}"),
                format!("Kafka refuses `log.retention.{unit}` = 0"),
                "a real cluster needs at least 1, or -1 for no limit",
            );
        }
    }

    fn topics(&mut self, scenario: &Scenario) {
        for (index, topic) in scenario.topics.iter().enumerate() {
            let path = format!("topics.{index}.config");
            self.values(Kind::Topic, &path, &topic.config);
            let writers = scenario.writers(topic).filter(|group| !group.is_compressed(topic));
            let largest = writers.map(|group| group.min_batch_size()).max().unwrap_or(0);
            if largest > topic.config.segment_bytes {
                self.add(
                    &format!("{path}.segment.bytes"),
                    format!(
                        "Kafka refuses batches larger than `segment.bytes` (RECORD_LIST_TOO_LARGE), and those for `{}` \
                         have at least {} bytes",
                        topic.name,
                        show_count(largest)
                    ),
                    format!("raise it to {} or more", show_count(largest.next_multiple_of(1 << 20))),
                );
            }
        }
    }

    fn producer(&mut self, path: &str, config: &ProducerConfig) {
        const KEY: &str = "max.in.flight.requests.per.connection";
        self.values(Kind::Producer, path, config);
        let is_off_by_choice = self.marks.contains_key(&format!("{path}.enable.idempotence"))
            || !matches!(config.trial_client, Library::Java | Library::Spring);
        if config.max_in_flight_requests_per_connection > 5
            && !is_off_by_choice
            && self.version.has(Difference::ExplicitIdempotence)
        {
            self.add(
                &format!("{path}.{KEY}"),
                format!("Kafka refuses a `{KEY}` above 5 unless idempotence is turned off"),
                "add `\"enable.idempotence\" = false`, which the trial assumes",
            );
        }
    }

    fn parser_notes(&mut self) {
        for (note, lead, hint) in [
            (
                SettingNote::WrongCase,
                "Kafka refuses this letter case for the value of",
                "`trial explain` with the setting's name shows the spelling",
            ),
            (
                SettingNote::OutOfRange,
                "librdkafka refuses this value of",
                "its documentation has the values that it takes",
            ),
            (
                SettingNote::JavaOnly,
                "librdkafka does not have the Java client's",
                "the trial applies it, but a real client would not",
            ),
        ] {
            let settings = note.all(self.marks);
            let problems = settings.map(|it| Problem::new(it.span, format!("{lead} `{}`", it.name)).hint(hint));
            self.found.extend(problems);
        }
    }
}
