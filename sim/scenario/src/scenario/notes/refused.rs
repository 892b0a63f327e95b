//! Settings that Trial accepts and Kafka 4.1 refuses.

use crate::scenario::Scenario;
use crate::scenario::validate::place;
use crate::toml_file::error::Problem;
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::reader::Marks;
use crate::toml_file::settings::kafka_range;
use crate::units::show_count;

pub(super) fn settings(scenario: &Scenario, marks: &Marks) -> Vec<Problem> {
    let mut refused = Refused {
        marks,
        found: Vec::new(),
    };
    let broker = &scenario.cluster.config;
    refused.ranges(Kind::Broker, "cluster.config", broker);
    let fetch_wait = ("replica.fetch.wait.max.ms", broker.replica_fetch_wait_max_ms);
    for limit in [
        ("replica.lag.time.max.ms", broker.replica_lag_time_max_ms),
        ("replica.socket.timeout.ms", broker.replica_socket_timeout_ms),
    ] {
        refused.order("cluster.config", fetch_wait, limit);
    }
    refused.order(
        "cluster.config",
        (
            "log.cleaner.min.compaction.lag.ms",
            broker.log_cleaner_min_compaction_lag_ms,
        ),
        (
            "log.cleaner.max.compaction.lag.ms",
            broker.log_cleaner_max_compaction_lag_ms,
        ),
    );
    if broker.group_consumer_heartbeat_interval_ms >= broker.group_consumer_session_timeout_ms {
        refused.add(
            "cluster.config.group.consumer.heartbeat.interval.ms",
            "Kafka refuses a `group.consumer.heartbeat.interval.ms` that is not below `group.consumer.session.timeout.ms`",
            "the defaults are 5,000 and 45,000",
        );
    }
    for (index, topic) in scenario.topics.iter().enumerate() {
        let (path, config) = (format!("topics.{index}.config"), &topic.config);
        refused.ranges(Kind::Topic, &path, config);
        refused.order(
            &path,
            ("min.compaction.lag.ms", config.min_compaction_lag_ms),
            ("max.compaction.lag.ms", config.max_compaction_lag_ms),
        );
        let writers = scenario.writers(topic).filter(|group| !group.is_compressed(topic));
        let largest = writers.map(|group| group.least_batch_size()).max().unwrap_or(0);
        if largest > config.segment_bytes {
            refused.add(
                &format!("{path}.segment.bytes"),
                format!(
                    "Kafka refuses batches larger than `segment.bytes` (RECORD_LIST_TOO_LARGE), and those for `{}` have at \
                     least {} bytes",
                    topic.name,
                    show_count(largest)
                ),
                format!("raise it to {} or more", show_count(largest.next_multiple_of(1 << 20))),
            );
        }
    }
    refused.found
}

struct Refused<'a> {
    marks: &'a Marks,
    found: Vec<Problem>,
}

impl Refused<'_> {
    fn add(&mut self, path: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.found
            .push(Problem::new(place(self.marks, path), message).hint(hint));
    }

    /// The settings at `path` that the file gives a value outside Kafka's range.
    fn ranges(&mut self, kind: Kind, path: &str, config: &impl serde::Serialize) {
        let settings = toml::Table::try_from(config).expect("settings are numbers, strings and booleans");
        for (key, value) in settings {
            let (Some(range), Some(value)) = (kafka_range(kind, &key), value.as_integer()) else {
                continue;
            };
            let path = format!("{path}.{key}");
            if self.marks.contains_key(&path) && !range.contains(value.unsigned_abs()) {
                let message = format!("Kafka refuses `{key}` = {value}");
                self.add(&path, message, format!("a real cluster needs {range}"));
            }
        }
    }

    /// A setting that must not exceed another, if the file gives either at `path`.
    fn order(&mut self, path: &str, (lower_key, lower): (&str, u64), (upper_key, upper): (&str, u64)) {
        let mut paths = [lower_key, upper_key].into_iter().map(|key| format!("{path}.{key}"));
        if let Some(path) = paths.find(|path| lower > upper && self.marks.contains_key(path)) {
            let (lower, upper) = (show_count(lower), show_count(upper));
            let message = format!("Kafka refuses a `{lower_key}` ({lower}) above `{upper_key}` ({upper})");
            self.add(&path, message, "lower the first, or raise the second");
        }
    }
}
