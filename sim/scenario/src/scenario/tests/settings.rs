//! Tests that Kafka's settings are accepted in their common spellings and agree with the real libraries' definitions.

use broker_core::config::{
    CleanupPolicy, ConsumerConfig, GroupProtocol, Partitioner, ProducerConfig, SettingType, TopicConfig,
};

use super::*;
use crate::scenario::notes::{Level, notes};
use crate::toml_file::interpret::{Meaning, interpret};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::kafka_keys::definitions::KAFKA;
use crate::toml_file::libraries::Library;

/// Settings that Kafka's `ConfigDef`s lack: three feature levels, and one of Trial's own that has no `trial.` prefix.
const NOT_IN_A_CONFIG_DEF: [&str; 4] = [
    "eligible.leader.replicas.version",
    "kraft.version",
    "transaction.version",
    "log.tail.cache.bytes",
];

/// The text of a scenario with `lines` in the config table for `kind`.
fn with(kind: Kind, lines: &str) -> String {
    let table = match kind {
        Kind::Broker => "[cluster.config]",
        Kind::Topic => "[topics.config]",
        Kind::Producer => "[[producers]]\nname = 'p'\ntopic = 'orders'\nrate = 1\n[producers.config]",
        Kind::Consumer => "[[workers]]\nname = 'w'\ntopics = ['orders']\n[workers.consumer]",
    };
    format!("{TOPIC}{table}\n{lines}")
}

fn noted(text: &str) -> Vec<(Level, String)> {
    let parsed = parsed(text);
    let notes = notes(&parsed.scenario, &parsed.marks).into_iter();
    let shown = notes.filter(|note| note.level != Level::Background);
    shown.map(|note| (note.level, note.problem.message)).collect()
}

/// Parses [`with`]'s scenario, and asserts that writing and parsing it again changes nothing.
fn round_tripped(kind: Kind, lines: &str) -> Scenario {
    let scenario = read(&with(kind, lines));
    reads_back(&scenario);
    scenario
}

fn producer(lines: &str) -> ProducerConfig {
    round_tripped(Kind::Producer, lines).producers.remove(0).config
}

fn consumer(lines: &str) -> ConsumerConfig {
    round_tripped(Kind::Consumer, lines).workers.remove(0).consumer
}

fn topic(lines: &str) -> TopicConfig {
    round_tripped(Kind::Topic, lines).topics.remove(0).config
}

#[test]
fn every_real_setting_is_modelled_or_has_a_reason() {
    let mut unknown = Vec::new();
    for kind in Kind::ALL {
        let client = if kind.is_client() {
            Library::Librdkafka
        } else {
            Library::Java
        };
        let names = kind.all_names();
        unknown.extend(names.filter(|name| interpret(kind, client, name, "") == Meaning::Unknown));
        assert!(KAFKA.of(kind).count() > 30);
    }
    assert_eq!(unknown, [""; 0]);
}

#[test]
fn defaults_are_those_of_kafka() {
    let defaults = [
        toml::Table::try_from(broker_core::config::BrokerConfig::default()),
        toml::Table::try_from(TopicConfig::default()),
        toml::Table::try_from(ProducerConfig::default()),
        toml::Table::try_from(ConsumerConfig::default()),
    ];
    for (kind, defaults) in Kind::ALL.into_iter().zip(defaults) {
        let defaults = defaults.unwrap();
        for &broker_core::config::Setting { key, .. } in kind.modelled() {
            let Some(definition) = KAFKA.get(kind, key) else {
                assert!(
                    key.starts_with("trial.") || NOT_IN_A_CONFIG_DEF.contains(&key),
                    "Kafka has no {key}"
                );
                continue;
            };
            let expected = match (key, interpret(kind, Library::Java, key, definition.default)) {
                // Kafka's built-in partitioner has no class.
                ("partitioner.class", _) => Some("murmur2".into()),
                (_, Meaning::Sets(_, value, None)) if !definition.default.is_empty() => Some(value),
                _ => None,
            };
            assert_eq!(defaults.get(key), expected.as_ref(), "{key}");
        }
    }
}

#[test]
#[ignore = "long"]
fn no_number_outside_the_range_of_kafka_loads_silently() {
    let mut warned = 0;
    for kind in Kind::ALL {
        for setting in kind.modelled() {
            let (key, is_number) = (
                setting.key,
                matches!(setting.takes, SettingType::Integer(_) | SettingType::Limit),
            );
            let Some(range) = KAFKA.get(kind, key).and_then(|it| it.range.clone()) else {
                assert!(
                    !is_number || KAFKA.get(kind, key).is_none(),
                    "{key} is no number in Kafka"
                );
                continue;
            };
            for value in [range.start().checked_sub(1), range.end().checked_add(1)]
                .into_iter()
                .flatten()
            {
                let text = with(kind, &format!("'{key}' = {value}"));
                if parse("test", "test.toml", &text).is_ok() {
                    let expected = (Level::Refused, format!("Kafka refuses `{key}` = {value}"));
                    assert!(noted(&text).contains(&expected), "{text}");
                    warned += 1;
                }
            }
        }
    }
    assert!(warned > 10, "{warned}");
}

#[test]
fn values_are_read_as_kafka_reads_them() {
    for list in ["'compact, delete'", "' delete ,compact'", "['compact', 'delete']"] {
        let config = topic(&format!("'cleanup.policy' = {list}"));
        assert_eq!(config.cleanup_policy, CleanupPolicy::CompactAndDelete);
    }
    let config = producer("'enable.idempotence' = 'FALSE'\n'linger.ms' = ' 20 '\n'connections.max.idle.ms' = -1");
    assert_eq!((config.enable_idempotence, config.linger_ms), (false, 20));
    assert!(config.connections_max_idle_ms > 1 << 30);
    assert_eq!(
        consumer("'group.protocol' = 'CONSUMER'").group_protocol,
        GroupProtocol::Consumer
    );
    let classes =
        "org.apache.kafka.clients.consumer.RoundRobinAssignor, org.apache.kafka.clients.consumer.StickyAssignor";
    let config = consumer(&format!("'partition.assignment.strategy' = '{classes}'"));
    assert_eq!(config.partition_assignment_strategy, ["roundrobin", "sticky"]);
}

#[test]
fn a_reconnect_backoff_without_its_maximum_does_not_grow() {
    assert_eq!(producer("reconnect.backoff.ms = 10").reconnect_backoff_max_ms, 10);
    let both = "reconnect.backoff.ms = 10\nreconnect.backoff.max.ms = 1000";
    assert_eq!(consumer(both).reconnect_backoff_max_ms, 1000);
}

#[test]
fn keys_need_no_quotes() {
    let quoted = "'min.insync.replicas' = 2\n'min.compaction.lag.ms' = 5\n'segment.ms' = { from = 1, to = 99 }";
    let [quoted, bare] = [quoted, &quoted.replace('\'', "")].map(|lines| read(&with(Kind::Topic, lines)));
    assert_eq!(bare.case(3).topics, quoted.case(3).topics);
    assert_eq!(bare.topics[0].config.min_insync_replicas, 2);
    let chosen = read("cluster = { choose = [{ config = { log.retention.ms = 7 } }] }");
    assert_eq!(chosen.cluster.config.topic_defaults().retention_ms.get(), Some(7));
    assert!(refused(&with(Kind::Topic, "segment.ms = 1\n'segment.ms' = 2")).contains("set twice"));
}

#[test]
fn what_is_accepted_with_a_remark() {
    use Kind::{Broker, Consumer, Producer};
    use Level::{Ignored, NotModelled, Refused};
    for (kind, lines, level, part) in [
        (
            Producer,
            "bootstrap.servers = 'h:1'\nssl.key.password = 'x'",
            Ignored,
            "`bootstrap.servers`, `ssl.key",
        ),
        (
            Broker,
            "listener.name.a.ssl.client.auth = 'none'",
            Ignored,
            "`listener.name.a.ssl.client.auth`",
        ),
        (Broker, "queued.max.requests = 500", Ignored, "`queued.max.requests`"),
        (Broker, "queued.max.requests = 5", NotModelled, "is not modelled"),
        (Broker, "log.retention.hours = 0", Refused, "`log.retention.hours` = 0"),
        (Producer, "acks = 'ALL'", Refused, "letter case"),
        (
            Producer,
            "max.in.flight.requests.per.connection = 6",
            Refused,
            "above 5",
        ),
    ] {
        let found = noted(&with(kind, lines));
        assert!(
            matches!(&found[..], [(is, text)] if *is == level && text.contains(part)),
            "{lines}: {found:?}"
        );
    }
    let timers = "group.consumer.session.timeout.ms = 9000\ngroup.consumer.min.session.timeout.ms = 9000";
    assert_eq!(noted(&with(Broker, timers)), []);
    assert_eq!(noted(&with(Consumer, "group.protocol = 'Consumer'")), []);
}

#[test]
fn librdkafka_has_its_own_defaults() {
    let config = producer("trial.client = 'librdkafka'");
    assert_eq!(
        (config.enable_idempotence, config.partitioner_class),
        (false, Partitioner::Crc32)
    );
    assert_eq!((config.batch_size, config.buffer_memory), (1_000_000, 1 << 30));
    assert_eq!(
        (config.delivery_timeout_ms, config.request_timeout_ms),
        (300_000, 60_000)
    );
    assert_eq!(config.max_in_flight_requests_per_connection, 1_000_000);
    let idempotent = producer("trial.client = 'librdkafka'\nenable.idempotence = true");
    assert_eq!(idempotent.max_in_flight_requests_per_connection, 5);

    let config = consumer("trial.client = 'librdkafka'");
    assert_eq!(
        (config.auto_offset_reset, config.max_poll_records),
        (AutoOffsetReset::Latest, 1)
    );
    assert_eq!(config.partition_assignment_strategy, ["range", "roundrobin"]);
    let config = consumer("trial.client = 'librdkafka'\ngroup.protocol = 'consumer'");
    assert_eq!(config.group_protocol, GroupProtocol::Consumer);
}

#[test]
fn the_names_of_librdkafka_select_it() {
    let lines = "request.required.acks = 1\nqueue.buffering.max.ms = 0.5\nmessage.timeout.ms = 5000\n\
                 queue.buffering.max.kbytes = 64\nmax.in.flight = 2\npartitioner = 'murmur2_random'";
    let config = producer(lines);
    assert_eq!((config.acks, config.linger_ms), (AcksSetting::Leader, 1));
    assert_eq!((config.delivery_timeout_ms, config.request_timeout_ms), (5_000, 4_999));
    assert_eq!(
        (config.buffer_memory, config.max_in_flight_requests_per_connection),
        (65_536, 2)
    );
    assert_eq!(
        (config.partitioner_class, config.reconnect_backoff_max_ms),
        (Partitioner::Murmur2, 10_000)
    );
    assert_eq!(noted(&with(Kind::Producer, lines)), []);

    let config = consumer("fetch.wait.max.ms = 7\nauto.offset.reset = 'smallest'");
    assert_eq!(
        (config.fetch_max_wait_ms, config.auto_offset_reset),
        (7, AutoOffsetReset::Earliest)
    );
    for (lines, part) in [
        (
            "trial.client = 'java'\nmessage.timeout.ms = 1",
            "not of the Java client",
        ),
        ("linger.ms = 1\nqueue.buffering.max.ms = 2", "the same setting"),
        ("trial.client = 'pykafka'", "one of java, java-2, librdkafka"),
    ] {
        assert!(refused(&with(Kind::Producer, lines)).contains(part), "{lines}");
    }
}

#[test]
fn newer_settings_need_the_newer_version() {
    for rest in [
        "config = { 'group.consumer.assignment.interval.ms' = 0 }",
        "config = { 'group.coordinator.append.linger.ms' = -1 }",
        "[[topics]]\nname = 't'\nconfig = { 'errors.deadletterqueue.group.enable' = true }",
    ] {
        let read = |version: &str| parse("test", "test.toml", &format!("[cluster]\n{version}\n{rest}"));
        let error = read("").map(drop).unwrap_err().render(false);
        assert!(
            error.contains("in Kafka 4.1") && error.contains("`version = \"4.4\"`"),
            "{error}"
        );
        let config = read("version = '4.4'").unwrap().scenario.cluster.config;
        assert_eq!(config.group_coordinator_append_linger_ms, 0);
    }
}

#[test]
fn kafka_3_9_refuses_the_features_of_kafka_4() {
    for rest in [
        "config = { 'eligible.leader.replicas.version' = 1 }",
        "config = { 'transaction.version' = 2 }",
        "[[groups]]\nname = 'g'\nconfig = { 'consumer.session.timeout.ms' = 50000 }",
        "[[topics]]\nname = 't'\n[[workers]]\nname = 'w'\ntopics = ['t']\nconsumer = { 'group.protocol' = 'consumer' }",
    ] {
        let read = |version: &str| {
            parse(
                "test",
                "test.toml",
                &format!("[cluster]\nversion = '{version}'\n{rest}"),
            )
        };
        let error = read("3.9").map(drop).unwrap_err().render(false);
        assert!(
            error.contains("Kafka 3.9 has no") && error.contains("`version = \"4.1\"`"),
            "{error}"
        );
        assert!(read("4.1").is_ok(), "{rest}");
    }
}

#[test]
fn kafka_3_9_has_its_own_defaults_also_in_a_written_file() {
    let text = "cluster.version = '3.9'\ntopics = [{ name = 't' }]\nproducers = [\
        { name = 'a', topic = 't', rate = 1 }, { name = 'b', topic = 't', rate = 1, config = { 'linger.ms' = 5 } }]";
    let read = |text: &str| parse("test", "test.toml", text).unwrap().scenario;
    let scenario = read(&crate::scenario::write::to_toml(&read(text)));
    assert_eq!([0, 1].map(|index| scenario.producers[index].config.linger_ms), [0, 5]);
    assert_eq!(
        scenario.topics[0].config.message_timestamp_after_max_ms,
        i64::MAX as u64
    );
}

#[test]
fn only_kafka_3_9_has_a_message_format() {
    for (version, is_valid) in [("3.9", true), ("4.1", false), ("4.4", false)] {
        let text =
            format!("cluster.version = '{version}'\n[[topics]]\nname = 't'\nconfig.'message.format.version' = '2.8'");
        assert_eq!(parse("test", "test.toml", &text).is_ok(), is_valid, "{version}");
    }
}

#[test]
fn many_partitions_shorten_the_tails_unless_the_file_sets_them() {
    let tail = |partitions: u32, config: &str| {
        let text = format!("topics = [{{ name = 't', partitions = {partitions} }}]\ncluster.config = {{ {config} }}");
        read(&text).tail_cache_bytes()
    };
    assert_eq!(tail(1_000, ""), 4 << 20);
    assert_eq!(tail(1_001, ""), 64 << 10);
    assert_eq!(tail(1_001, "'log.tail.cache.bytes' = 1048576"), 1 << 20);
}
