//! Kafka's settings in a scenario file: which table takes which settings, their bounds, and the values that Kafka
//! derives or rejects.

use broker_core::config::{
    AcksSetting, BrokerConfig, ConsumerConfig, Library, ProducerConfig, Setting, SettingType, TopicConfig,
};
use reports::units::show_count;
use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::Value;

use super::kafka_keys::Kind;
use super::kafka_keys::definitions::KAFKA;
use super::keys::{Type, one_of};

/// A table of Kafka settings in a scenario file.
#[derive(Debug)]
pub struct SettingsSection {
    /// The table's path in the file, such as `producers.config`.
    pub path: &'static str,
    pub kind: Kind,
    /// What the settings configure, for messages: "a topic".
    pub owner: &'static str,
    /// All modelled settings.
    pub settings: &'static [Setting],
    /// The default of each setting. Settings that are unset by default are absent.
    pub defaults: toml::Table,
}

impl SettingsSection {
    /// The setting of this key, if it is modelled.
    pub fn setting(&self, key: &str) -> Option<&'static Setting> {
        self.settings.iter().find(|setting| setting.key == key)
    }

    /// Whether `key` is a setting of this kind, modelled or not.
    pub fn has(&self, key: &str) -> bool {
        self.kind.has(key)
    }

    /// The default of `key` as TOML text, or `None` if it is unset by default.
    pub fn default_of(&self, key: &str) -> Option<String> {
        self.defaults.get(key).map(Value::to_string)
    }
}

/// Extra help text for a setting, beyond its description.
pub fn note_of(key: &str) -> Option<&'static str> {
    match key {
        "auto.offset.reset" => Some(
            "With `none` its poll ends with an error; `by_duration:PT1H` is an hour ago (KIP-1106). With `latest`, consumers and workers that \
             start with the trial still begin at the start of the log, as an existing group would.",
        ),
        "trial.client" => Some(
            "Without it, a table with librdkafka's names is librdkafka's, and a worker's producer is of its \
             consumer's library. `trial explain libraries` lists them.",
        ),
        "acks" => {
            Some("Below `all` a producer is not idempotent (`enable.idempotence`), and is refused if it asks for that.")
        }
        "enable.idempotence" => Some(
            "It needs `acks` = \"all\", `retries` above 0 and at most 5 `max.in.flight.requests.per.connection`; a producer \
             with other settings is not idempotent. Without it retries may double records and change their order \
             (`duplicate`, `nonmonotonic-send`): that is allowed.",
        ),
        "delivery.timeout.ms" => {
            Some("At least `linger.ms` and `request.timeout.ms` together: if it is not given, it is raised to that.")
        }
        "flush.messages" | "log.flush.interval.messages" => Some(
            "By default what is acknowledged may still be in the page cache: that a power loss of all replicas in sync takes \
             it (`lost-write`) is allowed. With 1 it never is.",
        ),
        "log.tail.cache.bytes" => Some("Beyond 1,000 partitions, the default counts as 64 KiB."),
        "num.io.threads" | "num.network.threads" => Some(
            "It matters where `cluster.hardware` has `cores`: a broker without works on one request after the other.",
        ),
        "segment.bytes" | "log.segment.bytes" => Some(
            "Kafka needs at least 1,048,576. Trial accepts smaller segments with a warning (see `deployable`), so that \
             short scenarios roll many of them.",
        ),
        "reconnect.backoff.max.ms" => Some("If only `reconnect.backoff.ms` is set, this takes the same value."),
        "offsets.topic.replication.factor" => Some(
            "With fewer brokers than this, `__consumer_offsets` cannot be created and no group gets a coordinator.",
        ),
        "transaction.state.log.replication.factor" => {
            Some("With fewer brokers than this, `__transaction_state` cannot be created and no transaction can begin.")
        }
        "share.coordinator.state.topic.replication.factor" => Some(
            "With fewer brokers than this, `__share_group_state` cannot be created and no share group gets records.",
        ),
        "transactional.id" => Some(
            "Each program of a scenario has its number appended: `job-1`, `job-2`. The key `transactions` says how large \
             and how long its transactions are.",
        ),
        "buffer.memory" => Some("At least `batch.size`: a batch takes that much of it, however few records it has."),
        "flush.ms" | "log.flush.interval.ms" => Some(
            "Nothing is flushed by time unless `log.flush.scheduler.interval.ms` says how often brokers look. Then a power loss \
             takes only what was written shortly before it.",
        ),
        "unclean.leader.election.enable" => Some(
            "With true, a replica that lacks committed records may become leader, and their loss (`lost-write`) is allowed.",
        ),
        _ => None,
    }
}

/// The unit of an integer setting. `None` for other types.
pub fn unit_of(setting: &Setting) -> Option<&'static str> {
    let (SettingType::Integer(_) | SettingType::Limit) = setting.takes else {
        return None;
    };
    let units = UNITS.iter().filter(|(end, _)| setting.key.ends_with(end));
    units.map(|(_, unit)| *unit).next()
}

/// Key suffixes, each with the unit that it implies.
const UNITS: [(&str, &str); 26] = [
    (".version", "feature level"),
    (".ms", "ms"),
    (".seconds", "seconds"),
    (".hours", "hours"),
    (".minutes", "minutes"),
    (".bytes", "bytes"),
    ("batch.size", "bytes"),
    ("request.size", "bytes"),
    ("buffer.memory", "bytes"),
    (".messages", "records"),
    (".records", "records"),
    (".partitions", "partitions"),
    ("in.flight.requests.per.connection", "requests"),
    (".replicas", "replicas"),
    ("replication.factor", "replicas"),
    ("cache.slots", "sessions"),
    ("max.size", "members"),
    (".threads", "threads"),
    (".fetchers", "fetchers"),
    (".isr", "replicas"),
    (".epoch", "epochs"),
    (".window.num", "windows"),
    ("delivery.count.limit", "deliveries"),
    (".record.locks", "records"),
    (".per.snapshot", "records"),
    (".sessions", "sessions"),
];

/// Describes the values that a setting accepts.
pub fn describe_type(setting: &Setting) -> String {
    match setting.takes {
        SettingType::Integer(_) => {
            let kind = Kind::ALL.into_iter().find(|kind| kind.modelled().contains(setting));
            let (min, max) = kind.map_or_else(|| bounds(setting), |kind| deployable_bounds(kind, setting.key));
            Type::Whole(min, max).to_string()
        }
        SettingType::Limit => "whole number, or -1 for no limit".to_owned(),
        SettingType::Ratio => "number from 0 to 1".to_owned(),
        SettingType::Boolean => Type::Boolean.to_string(),
        SettingType::String => Type::String.to_string(),
        SettingType::Word(words) => Type::Word(words).to_string(),
        SettingType::WordOr(words, prefix) => {
            let mut choices = Type::Word(words).choices();
            choices.push(format!("`{prefix}…`"));
            one_of(choices)
        }
        SettingType::List => Type::List(&Type::String).to_string(),
    }
}

/// The (min, max) of an integer setting, as in Kafka.
pub fn bounds(setting: &Setting) -> (u64, u64) {
    let min = MINIMUMS.iter().find(|(key, _)| *key == setting.key);
    let max = match setting.takes {
        SettingType::Integer(max) => max,
        _ => u64::MAX,
    };
    let max = match INTS.contains(&setting.key) {
        true => max.min(i32::MAX.unsigned_abs().into()),
        false => max,
    };
    (min.map_or(0, |(_, min)| min.unsigned_abs()), max)
}

/// The section of each [`Kind`].
pub fn settings_sections() -> [SettingsSection; 4] {
    Kind::ALL.map(section)
}

/// The section for `kind`. If several tables take these settings, it has the path of the first.
pub fn section(kind: Kind) -> SettingsSection {
    let (path, owner, defaults) = match kind {
        Kind::Broker => (
            "cluster.config",
            "a node",
            toml::Table::try_from(BrokerConfig::default()),
        ),
        Kind::Topic => (
            "topics.config",
            "a topic",
            toml::Table::try_from(TopicConfig::default()),
        ),
        Kind::Producer => (
            "producers.config",
            "a producer",
            toml::Table::try_from(ProducerConfig::default()),
        ),
        Kind::Consumer => (
            "consumers.config",
            "a consumer",
            toml::Table::try_from(ConsumerConfig::default()),
        ),
    };
    SettingsSection {
        path,
        kind,
        owner,
        settings: kind.modelled(),
        defaults: defaults.expect("settings are numbers, texts and truth values"),
    }
}

/// The settings of a node, a topic or a client.
pub trait KafkaSettings: Clone + Serialize + DeserializeOwned {
    /// Every key that a file may set.
    const KEYS: &'static [&'static str];

    /// Fills in the settings that Kafka derives from others. `given` lists the keys that were set explicitly.
    fn completed(self, _given: &[String]) -> Self {
        self
    }

    /// `Some` if these are the settings of a producer or consumer.
    fn as_client(&self) -> Option<Client<'_>> {
        None
    }

    /// The client's kind and library, if these are a client's settings.
    fn client(&self) -> Option<(Kind, Library)> {
        Some(match self.as_client()? {
            Client::Producer(config) => (Kind::Producer, config.trial_client),
            Client::Consumer(config) => (Kind::Consumer, config.trial_client),
        })
    }
}

/// The settings of a client.
#[derive(Clone, Copy)]
pub enum Client<'a> {
    Producer(&'a ProducerConfig),
    Consumer(&'a ConsumerConfig),
}

impl KafkaSettings for BrokerConfig {
    const KEYS: &'static [&'static str] = BrokerConfig::KEYS;
}

impl KafkaSettings for TopicConfig {
    const KEYS: &'static [&'static str] = TopicConfig::KEYS;
}

impl KafkaSettings for ConsumerConfig {
    const KEYS: &'static [&'static str] = ConsumerConfig::KEYS;

    fn as_client(&self) -> Option<Client<'_>> {
        Some(Client::Consumer(self))
    }

    fn completed(mut self, given: &[String]) -> ConsumerConfig {
        if has_fixed_backoff(given) {
            self.reconnect_backoff_max_ms = self.reconnect_backoff_ms;
        }
        self
    }
}

impl KafkaSettings for ProducerConfig {
    const KEYS: &'static [&'static str] = ProducerConfig::KEYS;

    fn as_client(&self) -> Option<Client<'_>> {
        Some(Client::Producer(self))
    }

    /// Mirrors Kafka's `ProducerConfig.postProcessParsedConfig`. Idempotence is turned off by `acks` below `all`, by no
    /// retries, or by more than five requests in flight, unless it was enabled explicitly, in which case the config is
    /// rejected. An unset `delivery.timeout.ms` is raised to `linger.ms + request.timeout.ms`.
    fn completed(mut self, given: &[String]) -> ProducerConfig {
        let is_given = |key: &str| given.iter().any(|name| name == key);
        if !is_given("enable.idempotence") && idempotence_conflict(&self).is_some() {
            self.enable_idempotence = false;
        }
        if !is_given("delivery.timeout.ms") {
            let min = self.linger_ms.saturating_add(self.request_timeout_ms);
            self.delivery_timeout_ms = self.delivery_timeout_ms.max(min);
        }
        if has_fixed_backoff(given) {
            self.reconnect_backoff_max_ms = self.reconnect_backoff_ms;
        }
        self
    }
}

/// Kafka's clients use a fixed backoff if `reconnect.backoff.ms` is set without `reconnect.backoff.max.ms`.
fn has_fixed_backoff(given: &[String]) -> bool {
    let is_given = |key: &str| given.iter().any(|name| name == key);
    is_given("reconnect.backoff.ms") && !is_given("reconnect.backoff.max.ms")
}

/// Whether Kafka defines the setting as a list. This includes `cleanup.policy`, which Trial models as an enum of the
/// possible lists.
pub(crate) fn takes_list(setting: &Setting) -> bool {
    setting.takes == SettingType::List || setting.key.ends_with("cleanup.policy")
}

/// The key that prevents this producer from being idempotent, if any, and the reason.
pub fn idempotence_conflict(config: &ProducerConfig) -> Option<(&'static str, &'static str)> {
    if config.acks != AcksSetting::All {
        return Some(("acks", "an idempotent producer needs `acks = \"all\"`"));
    }
    if config.retries == 0 {
        return Some(("retries", "an idempotent producer needs `retries` above 0"));
    }
    if config.max_in_flight_requests_per_connection > 5 {
        let reason = "an idempotent producer has at most 5 requests in flight on a connection";
        return Some(("max.in.flight.requests.per.connection", reason));
    }
    None
}

/// The intersection of Kafka's and Trial's bounds, so that no message suggests a value that either rejects.
fn deployable_bounds(kind: Kind, key: &str) -> (u64, u64) {
    let range = KAFKA.get(kind, key).and_then(|definition| definition.range.clone());
    let (min, max) = range.map_or((0, i64::MAX), |range| range.into_inner());
    let (trial_min, trial_max) = kind.setting(key).map_or((0, u64::MAX), bounds);
    (
        trial_min.max(min.max(0).unsigned_abs()),
        trial_max.min(max.unsigned_abs()),
    )
}

/// Describes the bound that `value` violates.
pub(crate) fn deployable(kind: Kind, key: &str, value: i64) -> String {
    let (min, max) = deployable_bounds(kind, key);
    match key.strip_prefix("group.consumer.") {
        Some(timer @ ("session.timeout.ms" | "heartbeat.interval.ms")) => {
            format!("a value from `group.consumer.min.{timer}` to `group.consumer.max.{timer}`")
        }
        _ if value < min.cast_signed() => format!("at least {}", show_count(min)),
        _ => format!("at most {}", show_count(max)),
    }
}

/// The minimum of each setting that cannot be zero.
const MINIMUMS: &[(&str, i64)] = &[
    ("replica.lag.time.max.ms", 1),
    ("replica.fetch.max.bytes", 1),
    ("replica.fetch.response.max.bytes", 1),
    ("replica.socket.timeout.ms", 1),
    ("replica.high.watermark.checkpoint.interval.ms", 1),
    ("broker.heartbeat.interval.ms", 1),
    ("broker.session.timeout.ms", 1),
    ("controller.quorum.election.timeout.ms", 1),
    ("controller.quorum.fetch.timeout.ms", 1),
    ("controller.quorum.request.timeout.ms", 1),
    ("offsets.retention.check.interval.ms", 1),
    ("message.max.bytes", 1),
    ("fetch.max.bytes", 1),
    ("min.insync.replicas", 1),
    ("segment.bytes", 1_024),
    ("segment.index.bytes", 4),
    ("log.index.size.max.bytes", 4),
    ("segment.ms", 1),
    ("log.roll.ms", 1),
    ("log.roll.hours", 1),
    ("log.retention.check.interval.ms", 1),
    ("max.compaction.lag.ms", 1),
    ("log.cleaner.max.compaction.lag.ms", 1),
    ("producer.id.expiration.ms", 1),
    ("producer.id.expiration.check.interval.ms", 1),
    ("log.segment.bytes", 1_024),
    ("num.io.threads", 1),
    ("num.network.threads", 1),
    ("num.replica.fetchers", 1),
    ("log.flush.interval.messages", 1),
    ("log.flush.scheduler.interval.ms", 1),
    ("flush.messages", 1),
    ("max.message.bytes", 1),
    ("request.timeout.ms", 1),
    ("max.in.flight.requests.per.connection", 1),
    ("max.request.size", 1),
    ("buffer.memory", 1),
    ("max.poll.records", 1),
    ("max.partition.fetch.bytes", 1),
    ("metadata.max.age.ms", 1),
    ("connections.max.idle.ms", 1),
    ("num.partitions", 1),
    ("default.replication.factor", 1),
    ("offsets.topic.num.partitions", 1),
    ("offsets.topic.replication.factor", 1),
    ("offsets.commit.timeout.ms", 1),
    ("group.max.size", 1),
    ("group.consumer.max.size", 1),
    ("group.consumer.session.timeout.ms", 1),
    ("group.consumer.heartbeat.interval.ms", 1),
    ("session.timeout.ms", 1),
    ("heartbeat.interval.ms", 1),
    ("max.poll.interval.ms", 1),
    ("auto.commit.interval.ms", 1),
    ("default.api.timeout.ms", 1),
    ("transaction.max.timeout.ms", 1),
    ("transactional.id.expiration.ms", 1),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", 1),
    ("transaction.remove.expired.transaction.cleanup.interval.ms", 1),
    ("transaction.state.log.num.partitions", 1),
    ("transaction.state.log.replication.factor", 1),
    ("transaction.state.log.min.isr", 1),
    ("transaction.state.log.segment.bytes", 1_024),
    ("add.partitions.to.txn.retry.backoff.ms", 1),
    ("group.share.session.timeout.ms", 1),
    ("group.share.heartbeat.interval.ms", 1),
    ("group.share.record.lock.duration.ms", 1),
    ("group.share.initialize.retry.interval.ms", 1),
    ("group.share.delivery.count.limit", 1),
    ("group.share.partition.max.record.locks", 1),
    ("group.share.max.size", 1),
    ("group.share.max.share.sessions", 1),
    ("share.coordinator.state.topic.num.partitions", 1),
    ("share.coordinator.state.topic.replication.factor", 1),
    ("share.coordinator.state.topic.min.isr", 1),
    ("share.coordinator.state.topic.prune.interval.ms", 1),
    ("share.coordinator.cold.partition.snapshot.interval.ms", 1),
    ("share.coordinator.write.timeout.ms", 1),
    ("share.coordinator.state.topic.segment.bytes", 1_024),
];

/// Kafka's settings of type INT, whose maximum is 2,147,483,647.
const INTS: &[&str] = &[
    "add.partitions.to.txn.retry.backoff.max.ms",
    "add.partitions.to.txn.retry.backoff.ms",
    "auto.commit.interval.ms",
    "batch.size",
    "broker.heartbeat.interval.ms",
    "broker.session.timeout.ms",
    "controller.quorum.append.linger.ms",
    "controller.quorum.election.backoff.max.ms",
    "controller.quorum.election.timeout.ms",
    "controller.quorum.fetch.timeout.ms",
    "controller.quorum.request.timeout.ms",
    "controller.quorum.retry.backoff.ms",
    "controller.socket.timeout.ms",
    "default.api.timeout.ms",
    "delivery.timeout.ms",
    "fetch.max.bytes",
    "fetch.max.wait.ms",
    "fetch.min.bytes",
    "group.consumer.heartbeat.interval.ms",
    "group.consumer.session.timeout.ms",
    "group.initial.rebalance.delay.ms",
    "group.max.session.timeout.ms",
    "group.min.session.timeout.ms",
    "group.share.heartbeat.interval.ms",
    "group.share.initialize.retry.interval.ms",
    "group.share.max.heartbeat.interval.ms",
    "group.share.max.record.lock.duration.ms",
    "group.share.max.session.timeout.ms",
    "group.share.record.lock.duration.ms",
    "group.share.session.timeout.ms",
    "heartbeat.interval.ms",
    "index.interval.bytes",
    "log.index.interval.bytes",
    "log.index.size.max.bytes",
    "log.segment.bytes",
    "max.message.bytes",
    "max.partition.fetch.bytes",
    "max.poll.interval.ms",
    "max.poll.records",
    "max.request.size",
    "message.max.bytes",
    "num.io.threads",
    "num.network.threads",
    "num.partitions",
    "num.replica.fetchers",
    "replica.fetch.backoff.ms",
    "replica.fetch.max.bytes",
    "replica.fetch.response.max.bytes",
    "replica.fetch.wait.max.ms",
    "replica.socket.timeout.ms",
    "request.timeout.ms",
    "retries",
    "segment.bytes",
    "segment.index.bytes",
    "session.timeout.ms",
    "share.coordinator.append.linger.ms",
    "share.coordinator.cold.partition.snapshot.interval.ms",
    "share.coordinator.state.topic.prune.interval.ms",
    "share.coordinator.state.topic.segment.bytes",
    "share.coordinator.write.timeout.ms",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms",
    "transaction.max.timeout.ms",
    "transaction.remove.expired.transaction.cleanup.interval.ms",
    "transaction.state.log.segment.bytes",
    "transaction.timeout.ms",
    "transactional.id.expiration.ms",
];

/// The settings that are out of bounds. Both lists are computed in one pass, because this runs for every seed of a file
/// with draws.
pub(crate) struct OutOfBounds {
    /// The settings that are below their minimum, each with that minimum.
    pub too_small: Vec<(&'static str, i64)>,
    /// The INT settings whose values exceed `i32::MAX`.
    pub too_large: Vec<&'static str>,
}

impl OutOfBounds {
    pub fn of<T: serde::Serialize>(config: &T) -> OutOfBounds {
        let settings = toml::Table::try_from(config).expect("settings are numbers, texts and truth values");
        let numbers = settings
            .iter()
            .filter_map(|(key, value)| Some((key.as_str(), value.as_integer()?)));
        // For speed, search `MINIMUMS` and `INTS` only for the few values outside the range that all settings accept.
        let min = MINIMUMS.iter().map(|(_, min)| *min).max().unwrap_or(0);
        let (small, large): (Vec<_>, Vec<_>) = numbers
            .filter(|(_, value)| !(min..=i64::from(i32::MAX)).contains(value))
            .partition(|(_, value)| *value < min);
        let is_below = |(key, min): &(&str, i64)| small.iter().any(|(name, value)| value < min && name == key);
        let is_above = |key: &&str| large.iter().any(|(name, _)| name == key);
        OutOfBounds {
            too_small: MINIMUMS.iter().copied().filter(is_below).collect(),
            too_large: INTS.iter().copied().filter(is_above).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn takes(section: &SettingsSection, key: &str, value: &str) -> Result<(), String> {
        let value = toml::Value::String(value.to_owned());
        let table = toml::Value::Table(toml::Table::from_iter([(key.to_owned(), value)]));
        let read = match section.kind {
            Kind::Broker => table.try_into::<BrokerConfig>().err(),
            Kind::Topic => table.try_into::<TopicConfig>().err(),
            Kind::Producer => table.try_into::<ProducerConfig>().err(),
            Kind::Consumer => table.try_into::<ConsumerConfig>().err(),
        };
        read.map_or(Ok(()), |error| Err(error.message().to_owned()))
    }

    #[test]
    fn words_of_settings_are_those_that_are_read() {
        let mut seen = 0;
        for section in settings_sections() {
            for setting in section.settings {
                let (SettingType::Word(words) | SettingType::WordOr(words, _)) = setting.takes else {
                    continue;
                };
                for word in words {
                    assert_eq!(takes(&section, setting.key, word), Ok(()), "{word}");
                }
                let refused = takes(&section, setting.key, "nonsense").expect_err("no word");
                for known in refused.split('`').skip(3).step_by(2) {
                    let is_form = known.contains(':') || known.is_empty() && takes_list(setting);
                    assert!(words.contains(&known) || is_form, "{}: {refused}", setting.key);
                }
                seen += 1;
            }
        }
        assert_eq!(seen, 18);
    }

    #[test]
    fn whole_numbers_have_a_unit() {
        for setting in settings_sections().iter().flat_map(|section| section.settings) {
            let is_integer = matches!(setting.takes, SettingType::Integer(_));
            let has_unit = unit_of(setting).is_some() || setting.key == "retries";
            assert!(has_unit || !is_integer, "{} counts what?", setting.key);
        }
    }

    #[test]
    fn bounds_are_those_of_settings_that_there_are() {
        let sections = settings_sections();
        let known = |key: &&str| sections.iter().any(|section| section.setting(key).is_some());
        assert!(MINIMUMS.iter().map(|(key, _)| key).all(known));
        assert!(INTS.iter().all(known));
        for setting in sections.iter().flat_map(|section| section.settings) {
            let (min, max) = bounds(setting);
            assert!(min < max && !setting.meaning.is_empty(), "{setting:?}");
        }
    }
}
