//! Tests that import properties files, and check the resulting scenarios and messages.

mod containers;
mod deployments;
mod described;
mod invariants;
mod keda;
mod libraries;
mod placement;
mod risks;
mod security;
mod stacks;
mod storage;
mod versions;

use broker_core::config::{AcksSetting, AutoOffsetReset, CleanupPolicy, Library, Partitioner};
use proptest::prelude::*;

use super::*;
use sim_scenario::scenario::{CommitMode, Scenario};
use sim_scenario::toml_file::kafka_keys::Kind;

/// A single node for development, with the settings of Kafka's sample file.
const SERVER: &str = "\
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
num.io.threads=8
socket.request.max.bytes=104857600
log.dirs=/var/lib/kafka
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
log.retention.hours=168
";

const ALONE: Options<'_> = Options {
    client: None,
    profiles: &[],
    read: &|_| Err(std::io::ErrorKind::NotFound.into()),
};

fn try_import(files: &[(&str, &str)]) -> Result<Import, Vec<Message>> {
    import_first(files.len(), files, &[])
}

/// Imports the first `given` files of a folder.
fn import_first(given: usize, files: &[(&str, &str)], profiles: &[String]) -> Result<Import, Vec<Message>> {
    import_with(given, files, Options { profiles, ..ALONE })
}

fn import_with(given: usize, files: &[(&str, &str)], options: Options<'_>) -> Result<Import, Vec<Message>> {
    let read = &|path: &std::path::Path| match files.iter().find(|(name, _)| path.to_str() == Some(name)) {
        Some((_, text)) => Ok(text.as_bytes().to_vec()),
        None => (ALONE.read)(path),
    };
    import(&sources(&files[..given], false), ".", Options { read, ..options })
}

fn sources(files: &[(&str, &str)], is_from_folder: bool) -> Vec<Source> {
    let source = |(path, text): &(&str, &str)| Source {
        path: (*path).to_owned(),
        kind: None,
        bytes: text.as_bytes().to_vec(),
        is_from_folder,
    };
    files.iter().map(source).collect()
}

fn scenario_of(import: &Import) -> Scenario {
    parse("s", "s.toml", &import.scenario).expect("a scenario").scenario
}

fn imported(files: &[(&str, &str)]) -> (Import, Scenario) {
    with_flag(None, files)
}

/// Imports `files` as with `--client`, and parses the result.
fn with_flag(client: Option<Library>, files: &[(&str, &str)]) -> (Import, Scenario) {
    let import = import_with(files.len(), files, Options { client, ..ALONE });
    let import = import.unwrap_or_else(|errors| panic!("{errors:#?}"));
    let scenario = scenario_of(&import);
    (import, scenario)
}

fn lines(messages: &[Message]) -> Vec<String> {
    messages
        .iter()
        .map(|it| format!("{}: {}", it.location, it.text))
        .collect()
}

#[test]
fn a_small_deployment_reads_well() {
    let producer =
        "bootstrap.servers=localhost:9092\nacks=1\nlinger.msec=9\ntransaction.two.phase.commit.enable=true\n";
    let consumer = "group.id=billing\nenable.auto.commit=False\npartition.assignment.strategy=\\\n  \
                    org.apache.kafka.clients.consumer.CooperativeStickyAssignor";
    let (import, scenario) = imported(&[
        ("server.properties", SERVER),
        ("orders.properties", "cleanup.policy=compact, delete"),
        ("shop.properties", producer),
        ("billing.properties", consumer),
    ]);
    assert_eq!(
        scenario.topics[0].config.cleanup_policy,
        CleanupPolicy::CompactAndDelete
    );
    assert_eq!(scenario.producers[0].config.acks, AcksSetting::Leader);
    assert_eq!(
        scenario.workers[0].consumer.partition_assignment_strategy,
        ["cooperative-sticky"]
    );
    let warnings: Vec<String> = import.warnings.iter().map(Message::to_string).collect();
    insta::assert_snapshot!([import.summary.join("\n"), warnings.join("\n"), import.scenario].join("\n\n"));
}

#[test]
fn what_is_left_unsaid_has_the_default_of_its_client() {
    let (_, java) = imported(&[
        ("server.properties", SERVER),
        ("client.properties", "bootstrap.servers=h:1"),
    ]);
    let (_, librdkafka) = imported(&[("client.properties", "metadata.broker.list=h:1\nclient.id=a")]);
    assert_eq!((java.topics[0].partitions, java.topics[0].replication_factor), (1, 1));
    for (scenario, expected) in [
        (java, (true, Partitioner::Murmur2, 120_000)),
        (librdkafka, (false, Partitioner::Crc32, 300_000)),
    ] {
        let (producer, workers) = (&scenario.producers[0].config, &scenario.workers[0]);
        let found = (
            producer.enable_idempotence,
            producer.partitioner_class,
            producer.delivery_timeout_ms,
        );
        assert_eq!(found, expected);
        assert_eq!(workers.consumer.auto_offset_reset, AutoOffsetReset::Latest);
        assert_eq!(workers.commit, CommitMode::Auto);
    }
}

#[test]
fn the_size_of_the_cluster_follows_from_its_nodes() {
    let voters = "controller.quorum.voters=1@a:1,2@b:1,3@c:1,4@d:1,5@e:1";
    let broker = |id| format!("process.roles=broker\nnode.id={id}\n{voters}");
    for (files, expected) in [
        (vec![SERVER.to_owned()], (1, 1, 0)),
        (vec![format!("process.roles=broker,controller\n{voters}")], (5, 5, 0)),
        (vec![broker(7)], (3, 0, 5)),
        (vec![broker(7), broker(8)], (2, 0, 5)),
        (
            vec!["broker.id=0\nzookeeper.connect=z:1\ndefault.replication.factor=4".to_owned()],
            (4, 0, 3),
        ),
    ] {
        let files: Vec<_> = files.iter().map(|text| ("node.properties", text.as_str())).collect();
        let cluster = imported(&files).1.cluster;
        let found = (
            cluster.brokers,
            cluster.combined_controllers,
            cluster.dedicated_controllers,
        );
        assert_eq!(found, expected, "{files:?}");
    }
}

#[test]
fn each_setting_comes_from_the_nodes_that_read_it() {
    let (import, scenario) = imported(&[
        (
            "c",
            "process.roles=controller\nbroker.session.timeout.ms=5000\noffsets.topic.replication.factor=1",
        ),
        (
            "b1",
            "process.roles=broker\nbroker.session.timeout.ms=7000\nnum.io.threads=2",
        ),
        ("b2", "process.roles=broker\nnum.io.threads=4"),
    ]);
    let config = scenario.cluster.config;
    assert_eq!((config.broker_session_timeout_ms, config.num_io_threads), (5000, 2));
    assert_eq!(config.offsets_topic_replication_factor, 3);
    let warnings = lines(&import.warnings);
    assert_eq!(warnings[0], "b2:2: left out `num.io.threads`");
    assert!(warnings[1].contains("no group gets a coordinator"), "{warnings:?}");
}

#[test]
fn what_trial_cannot_take_is_left_out_with_a_warning() {
    for line in [
        "transaction.two.phase.commit.enable=true",
        "partitioner.class=com.example.ByTenant",
        "linger.ms=${LINGER}",
        "metadata.max.age.ms=0",
        "compression.gzip.level=9",
    ] {
        let (import, scenario) = imported(&[("producer.properties", &format!("acks=all\n{line}"))]);
        let name = line.split('=').next().unwrap();
        assert_eq!(
            lines(&import.warnings),
            [format!("producer.properties:2: left out `{name}`")]
        );
        assert_eq!(scenario.producers[0].config, Default::default());
    }
}

#[test]
fn transactional_clients_keep_their_settings() {
    let (_, scenario) = imported(&[
        (
            "producer.properties",
            "transactional.id=pay\ntransaction.timeout.ms=5000",
        ),
        ("consumer.properties", "fetch.wait.max.ms=100"),
    ]);
    let producers = &scenario.producers[0];
    assert_eq!(producers.config_of(1).transactional_id.as_deref(), Some("pay-1"));
    assert_eq!(producers.config.transaction_timeout_ms, 5_000);
    assert!(producers.transactions.is_some());
    // `read_committed` is librdkafka's default, but not Java's.
    assert_eq!(
        scenario.workers[0].consumer.isolation_level,
        broker_core::config::IsolationLevel::ReadCommitted
    );
}

#[test]
fn errors_name_the_line() {
    for (text, expected) in [
        ("acks=all\nlinger.ms=5 # ms", "f:2: `linger.ms` cannot have this value"),
        (
            "acks=1\n\nenable.idempotence=true",
            "f:3: Kafka refuses this idempotent producer",
        ),
        (
            "min.insync.replicas=2",
            "f: these could be the settings of a broker or a topic",
        ),
        (
            "colour=blue",
            "f: the file has no setting of Kafka or of a client library",
        ),
    ] {
        assert_eq!(lines(&try_import(&[("f", text)]).unwrap_err()), [expected]);
    }
}

#[test]
fn a_shared_file_is_read_as_that_of_one_library() {
    let shared = "group.id=g\nsession.timeout.ms=9000\nmax.in.flight.requests.per.connection=1\nacks=all";
    for (more, library) in [("", "Java"), ("\nfetch.wait.max.ms=9", "librdkafka")] {
        let (import, _) = imported(&[("app", &format!("{shared}{more}"))]);
        for kind in ["producer", "consumer"] {
            let title = format!("app: a {library} {kind}");
            assert!(
                import.summary.iter().any(|line| line.starts_with(&title)),
                "{import:#?}"
            );
        }
    }
}

#[test]
fn the_last_of_two_aliases_holds() {
    let (_, scenario) = imported(&[("p", "linger.ms=1\nqueue.buffering.max.ms=2\nacks=0\nacks=1")]);
    let config = &scenario.producers[0].config;
    assert_eq!((config.linger_ms, config.acks), (2, AcksSetting::Leader));
}

#[test]
fn secrets_stay_in_their_file() {
    let text = "acks=all\nsasl.jaas.config=Module required \\\n username=\"u\"\n password=\"hunter2\";\n\
                ssl.keystore.key=-----BEGIN\nMIIhunter2\nssl.key.password=\nhunter2.x y\n\
                client.id=app\\\nssl.keystore.password=hunter2\ncustom.token=hunter2\n";
    let import = try_import(&[("producer.properties", text)]).expect("a scenario");
    assert_eq!(import.warnings.len(), 5);
    let error = try_import(&[("producer.properties", "acks=all ssl.key.password=hunter2")]).unwrap_err();
    assert!(!format!("{import:?}{error:?}").contains("hunter2"), "{import:#?}");
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(32) })]

    #[test]
    fn values_and_paths_stay_text(text in "x[\"'#=\\[\\]\\\\\n\r\0\u{7f}\u{1b}é😀 ]{0,12}x") {
        let escaped: String = text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect();
        let (_, scenario) = imported(&[(&text, &format!("group.id={escaped}\nclient.id={escaped}\n{escaped}=1"))]);
        prop_assert_eq!(&scenario.workers[0].group, &text);
        prop_assert_eq!(scenario.workers[0].consumer.client_id.as_ref(), Some(&text));
    }
}

#[test]
fn an_encoding_that_hides_settings_from_kafka_is_warned_about() {
    let warnings = |bytes: Vec<u8>| {
        let source = Source {
            path: "f".to_owned(),
            kind: Some(Kind::Producer),
            bytes,
            is_from_folder: false,
        };
        lines(&import(&[source], ".", ALONE).unwrap().warnings).join("\n")
    };
    assert!(warnings("\u{feff}linger.ms=9".into()).starts_with("f:1: Kafka ignores this setting"));
    for text in ["\u{feff}# note\nlinger.ms=9", "linger.ms=9"] {
        assert_eq!(warnings(text.into()), "");
    }
    for unit in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes = "\u{feff}linger.ms=9".encode_utf16().flat_map(unit).collect();
        assert!(warnings(bytes).starts_with("f: the file is in UTF-16"));
    }
}

#[test]
fn a_key_that_only_a_newer_spring_boot_reads_is_not_checked() {
    let own = "spring.kafka.consumer.max-poll-interval=10s\n";
    let raw = "spring.kafka.consumer.properties.max.poll.interval.ms=10000\n";
    for (text, doubts) in [(own.to_owned(), 1), (raw.to_owned(), 0), (format!("{raw}{own}"), 0)] {
        let (_, scenario) = imported(&[("application.properties", &text)]);
        assert_eq!(scenario.workers[0].consumer.max_poll_interval_ms, 10_000);
        assert_eq!(scenario.described.not_checked.len(), doubts, "{text}");
    }
}
