//! Tests of reading, writing and changing each library's settings.

use broker_core::config::{AcksSetting, AutoOffsetReset, ConsumerConfig, IsolationLevel, Partitioner, ProducerConfig};

use super::*;
use crate::scenario::CommitMode;
use crate::scenario::parse::parse;
use crate::scenario::{Scenario, WorkerGroup, WorkerProgram};
use crate::toml_file::interpret::{Meaning, interpret};

const TOPICS: &str = "topics = [{ name = 'orders' }, { name = 'invoices' }]\n";

/// Parses a scenario, and asserts that it survives being written, in full and concisely, and parsed again.
fn read(text: &str) -> Result<Scenario, String> {
    let load = |text: &str| parse("test", "test.toml", text).map_err(|error| error.render(false));
    let scenario = load(&format!("{TOPICS}{text}"))?.scenario;
    for written in [scenario.write().to_string(), scenario.write().concise()] {
        let again = load(&written).unwrap_or_else(|error| panic!("{error}")).scenario;
        assert_eq!(
            (&again.producers, &again.workers),
            (&scenario.producers, &scenario.workers),
            "{written}"
        );
    }
    Ok(scenario)
}

fn try_producer(library: &str, lines: &str) -> Result<ProducerConfig, String> {
    let head = "[[producers]]\nname = 'p'\ntopic = 'orders'\nrate = 1\n[producers.config]";
    let mut scenario = read(&format!("{head}\ntrial.client = '{library}'\n{lines}"))?;
    Ok(scenario.producers.remove(0).config)
}

fn producer(library: &str, lines: &str) -> ProducerConfig {
    try_producer(library, lines).unwrap_or_else(|error| panic!("{error}"))
}

fn try_workers(keys: &str, library: &str, lines: &str) -> Result<WorkerGroup, String> {
    let head = format!("[[workers]]\nname = 'w'\ntopics = ['orders']\n{keys}\n[workers.consumer]");
    let mut scenario = read(&format!("{head}\ntrial.client = '{library}'\n{lines}"))?;
    Ok(scenario.workers.remove(0))
}

fn workers(keys: &str, library: &str, lines: &str) -> WorkerGroup {
    try_workers(keys, library, lines).unwrap_or_else(|error| panic!("{error}"))
}

fn consumer(library: &str, lines: &str) -> ConsumerConfig {
    workers("", library, lines).consumer
}

#[test]
fn librdkafka_takes_its_callbacks_and_the_options_of_its_wrappers() {
    let plain = producer("librdkafka", "");
    let pasted = "dr_msg_cb = true\nerror_cb = 'on_error'\nrebalance_cb = true\n'go.delivery.reports' = false";
    assert_eq!(producer("librdkafka", pasted), plain);
    assert!(try_producer("librdkafka", "dr_mgs_cb = true").is_err_and(|error| error.contains("dr_msg_cb")));
    assert_eq!(detect([("dr_cb", "true")].into_iter()), Some(Library::Librdkafka));
}

#[test]
fn a_switch_for_auto_commits_loads_if_it_agrees_with_commit() {
    for (library, off) in [
        ("librdkafka", "'enable.auto.commit' = false"),
        ("sarama", "'Consumer.Offsets.AutoCommit.Enable' = false"),
        ("franz-go", "DisableAutoCommit = true"),
        ("kafkajs", "autoCommit = false"),
        ("aiokafka", "enable_auto_commit = false"),
    ] {
        assert_eq!(workers("commit = 'none'", library, off).commit, CommitMode::None);
        assert!(try_workers("commit = 'auto'", library, off).is_err(), "{library}");
    }
}

/// The native settings that apply `edit` to the library's default producer.
fn native_change(library: &str, edit: impl Fn(&mut ProducerConfig)) -> Option<String> {
    let old = producer(library, "");
    let mut target = old.clone();
    edit(&mut target);
    let settings = change(&old, &target)?.settings.into_iter();
    Some(Vec::from_iter(settings.map(|(name, value)| format!("{name}={value}"))).join(" "))
}

#[test]
fn each_library_accepts_its_own_defaults() {
    for library in Library::ALL {
        for kind in [Kind::Producer, Kind::Consumer] {
            for row in names::rows(kind, *library) {
                let Some(default) = row.default else { continue };
                assert!(row.read(default).is_some(), "{library}: {row:?}");
                let meaning = row.name.map(|name| interpret(kind, *library, name, default));
                assert!(
                    matches!(meaning, None | Some(Meaning::Sets(_, _, None))),
                    "{library}: {row:?}"
                );
            }
        }
    }
}

#[test]
fn producers_have_their_librarys_defaults() {
    use AcksSetting::{All, Leader};
    use Partitioner::{Crc32, Fnv1a, Murmur2};
    const UNLIMITED: u32 = i32::MAX as u32;
    for (library, expected) in [
        ("java", (All, true, UNLIMITED, 30_000, Murmur2)),
        ("spring", (All, true, UNLIMITED, 30_000, Murmur2)),
        ("java-2", (Leader, false, UNLIMITED, 30_000, Murmur2)),
        ("librdkafka", (All, false, UNLIMITED, 60_000, Crc32)),
        ("sarama", (Leader, false, 3, 30_000, Fnv1a)),
        ("franz-go", (All, true, UNLIMITED, 20_000, Murmur2)),
        ("kafka-go", (AcksSetting::None, false, 9, 10_000, Fnv1a)),
        ("kafkajs", (All, false, 5, 30_000, Murmur2)),
        ("kafka-python", (All, true, UNLIMITED, 30_000, Murmur2)),
        ("kafka-python-2", (Leader, false, UNLIMITED, 30_000, Murmur2)),
        ("aiokafka", (Leader, false, UNLIMITED, 40_000, Murmur2)),
    ] {
        let config = producer(library, "");
        let found = (
            config.acks,
            config.enable_idempotence,
            config.retries,
            config.request_timeout_ms,
            config.partitioner_class,
        );
        assert_eq!(found, expected, "{library}");
        assert_eq!(config.partitioner_ignore_keys, library == "kafka-go", "{library}");
    }
}

#[test]
fn workers_have_their_librarys_defaults() {
    use CommitMode::{After, Auto, Before};
    // `expected` is (commit mode, session timeout in ms, whether there is a poll timeout, whether the record in
    // progress is committed).
    for (library, expected) in [
        ("java", (After, 45_000, true, false)),
        ("spring", (After, 45_000, true, false)),
        ("java-2", (Auto, 10_000, true, false)),
        ("librdkafka", (Auto, 45_000, true, true)),
        ("sarama", (Auto, 10_000, false, false)),
        ("franz-go", (Auto, 45_000, false, false)),
        ("kafka-go", (Before, 30_000, false, false)),
        ("kafkajs", (Auto, 30_000, true, false)),
        ("kafka-python", (Auto, 45_000, true, false)),
        ("kafka-python-2", (Auto, 10_000, true, false)),
        ("aiokafka", (Auto, 10_000, true, true)),
    ] {
        let workers = workers("", library, "");
        let config = workers.consumer_of(1);
        let found = (
            workers.commit,
            config.session_timeout_ms,
            config.has_poll_timeout(),
            config.commits_record_in_progress(),
        );
        assert_eq!(found, expected, "{library}");
        assert_eq!(workers.producer.trial_client.name(), library);
        assert_eq!(
            workers.program == WorkerProgram::Plain,
            !matches!(library, "spring" | "kafkajs"),
            "{library}"
        );
    }
}

#[test]
fn a_workers_keys_prevail_over_its_library() {
    assert_eq!(workers("commit = 'after'", "aiokafka", "").commit, CommitMode::After);
    assert_eq!(
        workers("commit_last_record = true", "librdkafka", "").commit,
        CommitMode::After
    );
    assert_eq!(
        workers("", "kafka-go", "CommitInterval = '2s'").commit,
        CommitMode::Auto
    );
    assert_eq!(
        workers("commit = 'auto'", "kafka-go", "CommitInterval = '0s'").commit,
        CommitMode::Before
    );
    let after = workers("commit = 'after'", "kafka-go", "CommitInterval = '2s'").consumer_of(1);
    assert!(after.enable_auto_commit && !after.commits_record_in_progress());
    assert_eq!(workers("program = 'plain'", "spring", "").program, WorkerProgram::Plain);
    let mixed = workers("producer = { trial.client = 'java' }", "sarama", "");
    assert_eq!(mixed.producer.acks, AcksSetting::All);
    let keys = "commit = 'transaction'\nprogram = 'transform'\noutput_topic = 'invoices'";
    let transactional = workers(keys, "aiokafka", "");
    assert_eq!(transactional.consumer.isolation_level, IsolationLevel::ReadUncommitted);
    assert!(transactional.producer.enable_idempotence);
}

#[test]
fn own_names_and_javas_set_the_same() {
    for (library, native, java) in [
        ("sarama", "Producer.RequiredAcks = 'sarama.WaitForAll'", "acks = 'all'"),
        ("sarama", "Net.ReadTimeout = '1m30s'", "request.timeout.ms = 90000"),
        (
            "franz-go",
            "DisableIdempotentWrite = true",
            "enable.idempotence = false",
        ),
        (
            "franz-go",
            "RequestTimeoutOverhead = '2s'",
            "request.timeout.ms = 12000",
        ),
        ("kafka-go", "MaxAttempts = 4", "retries = 3"),
        (
            "kafka-go",
            "Balancer = 'Murmur2Balancer'",
            "partitioner.class = 'murmur2'",
        ),
        ("kafkajs", "retry.retries = 9", "retries = 9"),
        ("aiokafka", "enable_idempotence = true", "enable.idempotence = true"),
    ] {
        assert_eq!(producer(library, native), producer(library, java), "{native}");
        assert_ne!(producer(library, native), producer(library, ""), "{native}");
    }
    assert_eq!(
        producer("sarama", "Producer.Flush.Messages = 100").linger_ms,
        i32::MAX as u64
    );
    assert!(!producer("kafka-go", "Balancer = 'Hash'").partitioner_ignore_keys);
    assert_eq!(
        consumer("kafkajs", "fromBeginning = true").auto_offset_reset,
        AutoOffsetReset::Earliest
    );
    assert_eq!(consumer("kafkajs", "sessionTimeout = 9000").max_poll_interval_ms, 9_000);
}

#[test]
fn librdkafka_waits_for_its_socket_timeout_alone() {
    let config = producer("librdkafka", "request.timeout.ms = 5000");
    assert_eq!(
        (config.request_timeout_ms, config.trial_produce_timeout_ms),
        (60_000, Some(5_000))
    );
    assert_eq!(
        producer("librdkafka", "socket.timeout.ms = 5000").request_timeout_ms,
        5_000
    );
    assert_eq!(
        consumer("librdkafka", "request.timeout.ms = 5000").request_timeout_ms,
        60_500
    );
    assert_eq!(
        consumer("librdkafka", "socket.timeout.ms = 5000").request_timeout_ms,
        5_500
    );
}

#[test]
fn what_a_library_refuses_is_an_error() {
    for (library, lines, part) in [
        (
            "sarama",
            "Producer.Idempotent = true",
            "`Producer.RequiredAcks = \"WaitForAll\"` and `Net.MaxOpenRequests = 1`",
        ),
        (
            "sarama",
            "delivery.timeout.ms = 1000",
            "sarama has no setting like `delivery.timeout.ms`",
        ),
        ("sarama", "acks = 1\nProducer.RequiredAcks = 1", "the same setting"),
        ("sarama", "enable_idempotence = true", "a setting of kafka-python and"),
        (
            "sarama",
            "Producer.Retry.Maks = 1",
            "did you mean `\"Producer.Retry.Max\"`",
        ),
        (
            "franz-go",
            "RequiredAcks = 'LeaderAck'",
            "or set `DisableIdempotentWrite = true`",
        ),
        (
            "librdkafka",
            "transactional.id = 't'\nmessage.timeout.ms = 300000",
            "at most `transaction.timeout.ms`",
        ),
        (
            "librdkafka",
            "reconnect.backoff.ms = 20000",
            "at most `reconnect.backoff.max.ms`",
        ),
        ("franz-go", "MetadataMaxAge = '2s'", "at least `MetadataMinAge`"),
        ("kafka-go", "enable.idempotence = true", "kafka-go has no setting like"),
        ("kafka-go", "MaxAttempts = -1", "at least 1"),
        ("kafkajs", "partitioner.class = 'crc32'", "`DefaultPartitioner`"),
        (
            "aiokafka",
            "enable_idempotence = true\nacks = 1",
            "aiokafka refuses this idempotent producer",
        ),
        ("java", "compression = 'gzip'", "a setting of KafkaJS"),
    ] {
        let error = try_producer(library, lines).unwrap_err();
        assert!(error.contains(part), "{error}");
    }
    for (library, lines, part) in [
        (
            "librdkafka",
            "max.poll.interval.ms = 10000",
            "at least `session.timeout.ms`",
        ),
        (
            "librdkafka",
            "partition.assignment.strategy = 'range,cooperative-sticky'",
            "`cooperative-sticky` alone",
        ),
        ("sarama", "max.poll.interval.ms = 10000", "sarama has no setting like"),
        (
            "kafka-go",
            "partition.assignment.strategy = 'cooperative-sticky'",
            "`RangeGroupBalancer`",
        ),
        (
            "kafkajs",
            "heartbeatInterval = 30000",
            "`heartbeatInterval` must be below `sessionTimeout`",
        ),
        ("java-2", "group.protocol = 'consumer'", "before 3.0"),
    ] {
        let error = try_workers("", library, lines).unwrap_err();
        assert!(error.contains(part), "{error}");
    }
    consumer("librdkafka", "max.poll.interval.ms = 10000\nsession.timeout.ms = 10000");
    producer("kafka-go", "enable.idempotence = false");
    assert!(producer("franz-go", "RecordRetries = 0").enable_idempotence);
}

#[test]
fn a_change_is_spelled_in_the_librarys_names_or_refused() {
    let faster = |library| native_change(library, |config| config.request_timeout_ms = 12_000);
    assert_eq!(faster("java").unwrap(), "request.timeout.ms=12000");
    assert_eq!(faster("librdkafka").unwrap(), "socket.timeout.ms=12000");
    assert_eq!(faster("sarama").unwrap(), "Net.ReadTimeout=\"12s\"");
    assert_eq!(faster("franz-go").unwrap(), "RequestTimeoutOverhead=\"2s\"");

    let idempotent = |library| {
        native_change(library, |config| {
            config.enable_idempotence = true;
            config.acks = AcksSetting::All;
        })
    };
    assert_eq!(idempotent("librdkafka").unwrap(), "enable.idempotence=true");
    assert_eq!(idempotent("aiokafka").unwrap(), "enable_idempotence=true");
    assert_eq!(idempotent("sarama"), None, "it needs Net.MaxOpenRequests=1 as well");
    assert_eq!(idempotent("kafka-go"), None);

    let by_key = native_change("kafka-go", |config| config.partitioner_ignore_keys = false);
    assert_eq!(by_key.unwrap(), "Balancer=\"Hash\"");

    let old = consumer("kafkajs", "");
    let mut target = old.clone();
    target.session_timeout_ms = 9_000;
    let shorter = change(&old, &target).unwrap();
    assert_eq!(shorter.config.max_poll_interval_ms, 9_000, "the library derives it");
}

#[test]
fn default_client_ids_name_their_library() {
    for (id, library) in [
        ("rdkafka", Some(Library::Librdkafka)),
        ("kgo", Some(Library::FranzGo)),
        ("kafka-python-2.0.2", Some(Library::KafkaPython2)),
        ("kafka-python-3.0.13", Some(Library::KafkaPython)),
        ("aiokafka-0.15.0", Some(Library::Aiokafka)),
        ("billing@host (github.com/segmentio/kafka-go)", Some(Library::KafkaGo)),
        ("kafka-python-producer-1", None),
        ("sarama-billing", None),
    ] {
        assert_eq!(of_client_id(id), library, "{id}");
    }
}
