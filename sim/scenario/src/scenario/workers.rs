//! `[[workers]]`: application programs in a consumer group or a share group.

use core::time::Duration;

use broker_core::config::{AcknowledgementMode, ConsumerConfig, KafkaVersion, Library, ProducerConfig};
use broker_core::topic_pattern::TopicPattern;

use super::autoscale::{AUTOSCALE, Autoscale};
use super::clients::{CLIENTS_NAME, PRODUCER_SETTINGS};
use super::share::{SHARE, ShareMember};
use super::starts::{self, RESET};
use super::topic::Topic;
use super::transactions::{self, Transactions};
use super::worker_program::{CommitMode, WorkerProgram};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::{Rule, Settings, belongs};
use crate::toml_file::libraries::with_defaults;
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::section::{flag, plain, section, settings, settings_stating, together, value};
use crate::toml_file::writer::texts;

/// The consumer settings that workers accept. `group.id` comes from the `group` key instead.
const WORKER_CONSUMER_SETTINGS: Settings = Settings {
    kind: Kind::Consumer,
    derived: &[("group.id", "name the group with `group`")],
};

section! {
    /// A group of identical application programs that share the partitions of some topics as one consumer group.
    pub struct WorkerGroup(existing: &[Topic], version: KafkaVersion) is WORKER {
        name: "workers",
        meaning: "a group of identical simulated applications that share the partitions of some topics",
        rules: &[
            Rule::ExactlyOne(&["topics", "pattern"]),
            belongs("attempts", "program", &["retry-topic", "blocking-retry"], &[]),
            belongs("backoff", "program", &["retry-topic", "blocking-retry"], &[]),
            belongs(
                "dead_letter_topic",
                "program",
                &["retry-topic", "blocking-retry"],
                &["retry-topic"],
            ),
            belongs("retry_topic", "program", &["retry-topic"], &["retry-topic"]),
            belongs("copy_first", "program", &["retry-topic"], &[]),
            belongs("batch_size", "program", &["batch"], &[]),
            belongs("output_topic", "program", &["aggregator", "transform"], &["aggregator", "transform"]),
            belongs("transactions", "commit", &["transaction"], &[]),
            belongs("tasks", "commit", &["async-pool"], &[]),
            belongs("commit_last_record", "commit", &["before", "after", "async"], &[]),
        ],
    }

    name: String,
        key("name", Form(&CLIENTS_NAME), Required, "their name; the instances are `<name>/1`, `<name>/2`, …");
    autoscale: Option<Autoscale> => value(
        |value| Some(Some(Autoscale::read(&value.table()?))),
        |autoscale: &Option<Autoscale>| Some(autoscale.as_ref()?.write().inline()),
    ),
        key("autoscale", Table(&AUTOSCALE), Words("none"), "scales the workers by their group's lag, as KEDA does");
    count: u32 => plain().or(autoscale.as_ref().map_or(1, |autoscale| autoscale.min_replica_count.max(1))),
        key("count", Whole(1, 1_000), Value("1"),
            "how many; with `autoscale`, the initial number, which is at least `minReplicaCount`");
    zone: Option<String>,
        key("zone", String, Words("none: outside all zones"), "the zone that they run in, from `cluster.zones`");
    assumed_library: bool => flag(),
        key("assumed_library", Boolean, Value("false"),
            "whether the real client library is unknown, so that the Java client is assumed. `trial drill` says so in \
             its last line");
    group: String => plain().or(name.clone()),
        key("group", String, Words("their name"), "the consumer group or share group");
    share: Option<ShareMember> => value(
        |value| Some(Some(ShareMember::read(&value.table()?))),
        |share: &Option<ShareMember>| Some(share.as_ref()?.write().inline()),
    ),
        key("share", Table(&SHARE), Words("none: a consumer group"),
            "makes them members of a share group: `share = {}`. They acknowledge explicitly by default, and `commit` \
             says when they send the acknowledgements; `auto` sends them with the next poll");
    pattern: Option<String>,
        key("pattern", String, Words("none: it or `topics` must be given"),
            "instead of `topics`, subscribes to the topics whose whole name matches this regular expression (RE2): \
             `orders-.*`");
    /// The subscribed topics. With a `pattern`, the scenario's topics that match it.
    topics: Vec<String> => together(
        |table| read_topics(table, existing),
        |topics, written| written.put_some("topics", pattern.is_none().then(|| texts(topics))),
    ),
        key("topics", NonEmpty(&String), Words("none: it or `pattern` must be given"),
            "what they subscribe to; a retry topic is added automatically");
    program: WorkerProgram => together(read_program, WorkerProgram::write),
        key("program", Word(&["plain", "retry-topic", "blocking-retry", "batch", "aggregator", "transform"]),
            Value("\"plain\""),
            "what they do with a record: `plain`, `retry-topic`, `blocking-retry`, `batch`, `aggregator` or \
             `transform` (one output record for each). Spring and KafkaJS default to `blocking-retry`"),
        key("attempts", Whole(0, 1_000), Value("5"),
            "for `retry-topic` and `blocking-retry`: the total number of attempts per record; 0 lets `blocking-retry` \
             try forever"),
        key("backoff", Duration, Value("\"1s\""),
            "for `retry-topic` and `blocking-retry`: the wait between a failure and the next attempt"),
        key("retry_topic", String, Words("none: `retry-topic` needs it"),
            "for `retry-topic`: where failed records wait"),
        key("dead_letter_topic", String, Words("none: `retry-topic` needs it"),
            "for `retry-topic` and `blocking-retry`: where records go after their last attempt; without it, \
             `blocking-retry` skips them"),
        key("copy_first", Boolean, Value("true"),
            "for `retry-topic`: whether a worker waits until a failed record's copy is acknowledged before it commits \
             the offset"),
        key("batch_size", Whole(1, 1_000_000), Value("100"), "for `batch`: the maximum number of records in a batch"),
        key("output_topic", String, Words("none: these programs need it"),
            "for `aggregator` and `transform`: where the results go");
    commit: CommitMode => together(read_commit, CommitMode::write),
        key("commit", Word(&["before", "after", "async", "auto", "async-pool", "transaction", "none"]), Value("\"after\""),
            "when offsets are committed: `before` processing, `after` it, `async` (after it, without waiting for the \
             response), `auto` (by `enable.auto.commit`), `async-pool` (on a timer, while tasks are still processing), \
             `transaction` (atomically with the records sent) or `none`. If `enable.auto.commit` is set, the default \
             follows it. Most libraries other than `java` default to `auto`"),
        key("tasks", Whole(1, 10_000), Value("8"), "for `async-pool`: how many records are processed at once");
    commit_last_record: bool => flag(),
        key("commit_last_record", Boolean, Value("false"),
            "for `before`, `after` and `async`: whether they commit the last record's offset + 1 instead of the \
             consumer's position. Only the position moves past transaction markers and aborted records");
    /// Set if and only if `commit` is [`CommitMode::Transaction`].
    transactions: Option<Transactions> => transactions::binding(true, commit == CommitMode::Transaction),
        key("transactions", Table(&transactions::OF_WORKERS), Words("one every 100 ms"),
            "for `transaction`: size, duration and abort rate of their transactions");
    processing: Duration,
        key("processing", Duration, Value("\"0ms\""), "how long a program works on each record");
    failure: f64,
        key("failure", Probability, Value("0.0"), "probability that an attempt fails; the next may succeed");
    poison: f64,
        key("poison", Probability, Value("0.0"), "probability that a record fails every attempt");
    service: Option<String>,
        key("service", String, Words("none"), "the service that is called for each record");
    start: Duration,
        key("start", Duration, Value("\"0s\""), "when they begin");
    stagger: Duration,
        key("stagger", Duration, Value("\"0s\""), "the time from one worker's start to the next one's");
    stop: Option<Duration>,
        key("stop", Duration, Words("never"), "when they leave their group and end");
    /// Whether the workers have a `start` and the file states their `auto.offset.reset`.
    states_reset: bool => together(|table| starts::states_reset(table, "consumer", start), |_, _| ());
    /// The shared consumer settings. [`WorkerGroup::consumer_of`] adds those of each instance.
    consumer: ConsumerConfig => settings_stating(default_consumer(share.is_some()), states_reset.then_some(RESET))
        .map(without_commit_switch, Clone::clone)
        .keeping(&["program", "commit"], |config| config.trial_client != Library::Java),
        key("consumer", Settings(&WORKER_CONSUMER_SETTINGS), Value("{}"),
            "settings of their consumers; each static member has its number appended to `group.instance.id`");
    producer: ProducerConfig => settings(default_producer(commit, &name, version, consumer.trial_client)),
        key("producer", Settings(&PRODUCER_SETTINGS), Value("{}"),
            "settings of their producers, which use their consumers' library by default; with `transaction`, `transactional.id` defaults to their name");
}

impl WorkerGroup {
    /// Adjusts `commit` for kafka-go's `CommitInterval`. Without an interval, a commit waits for the coordinator. With
    /// one, a timer commits.
    pub(super) fn with_commit_interval(mut self) -> WorkerGroup {
        if self.consumer.trial_client != Library::KafkaGo {
            return self;
        }
        let has_interval = self.consumer.auto_commit_interval_ms < i32::MAX as u64;
        match (self.commit, has_interval) {
            (CommitMode::Auto, false) => self.commit = CommitMode::Before,
            (CommitMode::Before | CommitMode::After | CommitMode::Async, true) => {
                self.consumer.trial_auto_offset_store = self.commit == CommitMode::Before;
                (self.commit, self.commit_last_record) = (CommitMode::Auto, false);
            }
            _ => {}
        }
        self
    }

    /// Whether the workers are in a share group.
    pub fn is_share(&self) -> bool {
        self.share.is_some()
    }

    /// The consumer config of instance `number`, counted from 1. Adds the group id, a distinct instance id for static
    /// members, and auto-commit if `commit` is `auto`.
    pub fn consumer_of(&self, number: u32) -> ConsumerConfig {
        let instance = self.consumer.group_instance_id.as_ref();
        ConsumerConfig {
            group_id: Some(self.group.clone()),
            group_instance_id: instance.map(|instance| format!("{instance}-{number}")),
            enable_auto_commit: self.commit == CommitMode::Auto,
            ..self.consumer.clone()
        }
    }

    /// The producer config of instance `number`, counted from 1, with its own transactional id.
    pub fn producer_of(&self, number: u32) -> ProducerConfig {
        transactions::numbered(&self.producer, number)
    }

    /// The topics that the workers subscribe to, including any retry topic.
    pub fn subscription(&self) -> impl Iterator<Item = &str> {
        let retry = match &self.program {
            WorkerProgram::RetryTopic { retry_topic, .. } => Some(retry_topic),
            _ => None,
        };
        self.topics.iter().chain(retry).map(String::as_str)
    }

    /// The subscribed topics whose lag the autoscaler can read.
    pub fn scaled_topics(&self) -> impl Iterator<Item = &str> {
        let only = self.autoscale.as_ref().filter(|autoscale| autoscale.topic.is_some());
        self.subscription()
            .filter(move |name| only.is_none_or(|autoscale| autoscale.topics().any(|topic| topic == *name)))
    }

    /// The topics that the workers send to.
    pub fn outputs(&self) -> impl Iterator<Item = &str> {
        self.program.output_topics().into_iter()
    }

    /// The start time of instance `number`, counted from 1.
    pub fn start_of(&self, number: u32) -> Duration {
        self.start + self.stagger * (number - 1)
    }
}

/// The library of the workers' consumers, if they are in a consumer group.
fn library_of(table: &Table<'_>) -> Option<Library> {
    table
        .get("consumer")
        .filter(|_| table.given(&["share"]).is_empty())?
        .library()
}

fn read_program(table: &Table<'_>) -> Option<WorkerProgram> {
    let program = WorkerProgram::read(table)?;
    let has_pool = table.get("commit").is_some_and(|commit| commit.is_word("async-pool"));
    let (attempts, backoff) = match library_of(table).filter(|_| table.given(&["program"]).is_empty() && !has_pool) {
        // Spring's `DefaultErrorHandler`.
        Some(Library::Spring) => (10, Duration::ZERO),
        // When KafkaJS runs out of retries, it restarts the consumer at the same record.
        Some(Library::KafkaJs) => (0, Duration::from_secs(1)),
        _ => return Some(program),
    };
    Some(WorkerProgram::BlockingRetry {
        attempts,
        backoff,
        dead_letter_topic: None,
    })
}

fn read_commit(table: &Table<'_>) -> Option<CommitMode> {
    let commit = CommitMode::read(table)?;
    let consumer = table.get("consumer");
    let stated = |key| consumer.as_ref()?.stated(Kind::Consumer, key);
    let is_auto = stated("enable.auto.commit").and_then(|value| value.as_bool());
    if !table.given(&["commit", "commit_last_record"]).is_empty() {
        if is_auto.is_some_and(|is_auto| is_auto != (commit == CommitMode::Auto)) {
            let message = "`commit` and the consumer's `enable.auto.commit` contradict each other";
            consumer?.problem(message, "remove one of the two");
        }
        return Some(commit);
    }
    let library = library_of(table).unwrap_or_default();
    // Setting the interval in the Java client makes sense only with auto-commit, so it implies that mode.
    let has_interval = library == Library::Java && stated("auto.commit.interval.ms").is_some();
    Some(match is_auto {
        Some(true) => CommitMode::Auto,
        Some(false) => CommitMode::After,
        None if has_interval => CommitMode::Auto,
        None => CommitMode::default_of(library),
    })
}

/// Resets `enable.auto.commit` to its default. `commit` has already been derived from the stated value. If the value
/// were kept, it would conflict with any later change of `commit`.
fn without_commit_switch(config: ConsumerConfig) -> ConsumerConfig {
    ConsumerConfig {
        enable_auto_commit: with_defaults(&ConsumerConfig::default(), config.trial_client).enable_auto_commit,
        ..config
    }
}

fn default_consumer(is_share: bool) -> ConsumerConfig {
    let mut config = ConsumerConfig::default();
    // Kafka accepts the acknowledgements that `share` describes only in explicit mode.
    if is_share {
        config.share_acknowledgement_mode = AcknowledgementMode::Explicit;
    }
    config
}

fn default_producer(commit: CommitMode, name: &str, version: KafkaVersion, library: Library) -> ProducerConfig {
    ProducerConfig {
        trial_client: library,
        transactional_id: (commit == CommitMode::Transaction).then(|| name.to_owned()),
        ..ProducerConfig::of(version)
    }
}

/// Reads `topics`, or finds the topics that `pattern` matches.
fn read_topics(table: &Table<'_>, existing: &[Topic]) -> Option<Vec<String>> {
    if let Some(pattern) = table.get("pattern") {
        return matching(table, &pattern, existing);
    }
    let listed = table.required("topics")?.list()?;
    Some(listed.iter().filter_map(Value::text).map(str::to_owned).collect())
}

/// The topics that a pattern matches.
fn matching(table: &Table<'_>, pattern: &Value<'_>, existing: &[Topic]) -> Option<Vec<String>> {
    if table.get("topics").is_some() {
        return pattern.reject("`topics` and `pattern` exclude each other", "keep one of the two");
    }
    match TopicPattern::new(pattern.text()?) {
        Ok(pattern) => {
            let names = existing.iter().map(|topic| &topic.name);
            let matching = names.filter(|name| pattern.matches(&name.as_str().into()));
            Some(matching.cloned().collect())
        }
        Err(error) => pattern.reject(
            format!("no regular expression: {error}"),
            "RE2's syntax, as in `orders-.*` or `(orders|payments)-eu`",
        ),
    }
}
