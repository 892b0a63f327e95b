//! Tests of which Kafka version an import chooses.

use broker_core::config::KafkaVersion::{V3_9, V4_4};

use super::*;

#[test]
fn an_older_cluster_gets_kafka_3_9_and_is_told_so() {
    let compose = |service: &str| format!("services:\n  kafka: {{ {service} }}\n");
    let strimzi = |version: &str| {
        format!(
            "apiVersion: kafka.strimzi.io/v1beta2\nkind: Kafka\nspec: {{ kafka: {{ replicas: 3, version: {version} }} }}"
        )
    };
    let described = |entry: &str| {
        format!(
            "All configs for broker 1 are:\n  num.partitions=2 sensitive=false synonyms={{}}\n  \
             inter.broker.protocol.version={entry} synonyms={{}}\n"
        )
    };
    for (name, text, expected) in [
        ("compose.yml", compose("image: 'confluentinc/cp-kafka:7.6.0'"), V3_9),
        ("compose.yml", compose("image: 'bitnami/kafka:3.4@sha256:00'"), V3_9),
        (
            "compose.yml",
            compose("build: { dockerfile_inline: 'FROM apache/kafka:3.8.0' }"),
            V3_9,
        ),
        (
            "compose.yml",
            compose("image: bitnami/kafka, environment: [KAFKA_CFG_ZOOKEEPER_CONNECT=z]"),
            V3_9,
        ),
        (
            "compose.yml",
            compose("image: 'apache/kafka:4.0.0', environment: [KAFKA_ZOOKEEPER_CONNECT=z]"),
            V4_4,
        ),
        ("compose.yml", compose("image: apache/kafka"), V4_4),
        ("kafka.yml", strimzi("3.7.0"), V3_9),
        ("kafka.yml", strimzi("4.0.0"), V4_4),
        (
            "server.properties",
            "zookeeper.connect=z\nnum.partitions=2".to_owned(),
            V3_9,
        ),
        ("server.properties", SERVER.to_owned(), V4_4),
        ("brokers.txt", described("3.6-IV2 sensitive=false"), V3_9),
        ("brokers.txt", described("null sensitive=true"), V4_4),
    ] {
        let (import, scenario) = imported(&[(name, &text)]);
        assert_eq!(scenario.cluster.config.version, expected, "{text}");
        let says_so = import
            .summary
            .iter()
            .any(|line| line.contains("so the scenario follows Kafka 3.9"));
        assert_eq!(says_so, expected == V3_9, "{text}");
    }
}

#[test]
fn the_preview_of_the_consumer_protocol_needs_kafka_4() {
    let (import, scenario) = imported(&[
        ("compose.yml", "services:\n  kafka: { image: 'apache/kafka:3.9.0' }"),
        ("consumer.properties", "group.id=g\ngroup.protocol=consumer"),
    ]);
    assert_eq!(scenario.cluster.config.version, V4_4);
    assert!(
        lines(&import.warnings)
            .concat()
            .contains("runs Kafka 3.9, but the scenario follows Kafka 4.4")
    );
}

#[test]
fn a_broker_before_3_7_refuses_writes_that_a_trial_takes() {
    let unchecked = |tag: &str, min_isr: u32| {
        let compose = format!(
            "services:\n  kafka: {{ image: 'bitnami/kafka:{tag}', environment: [KAFKA_CFG_MIN_INSYNC_REPLICAS={min_isr}] }}"
        );
        let (import, scenario) = imported(&[("compose.yml", &compose)]);
        assert_eq!(import.warnings.len(), scenario.described.not_checked.len());
        scenario.described.not_checked.concat()
    };
    assert!(unchecked("3.6", 2).starts_with("Kafka 3.6 refuses every acks=all write to events and __consumer_offsets"));
    assert!(unchecked("3", 2).starts_with("a broker before Kafka 3.7 refuses"));
    assert_eq!(unchecked("3.7", 2) + &unchecked("3.6", 1), "");
}

#[test]
fn the_session_of_zookeeper_decides_when_a_broker_is_replaced() {
    for (text, millis) in [
        ("zookeeper.connect=z\nzookeeper.session.timeout.ms=60000", 60_000),
        ("zookeeper.connect=z\nzookeeper.session.timeout.ms=1500", 1_500),
        ("zookeeper.connect=z\nbroker.session.timeout.ms=5000", 18_000),
        (
            "controller.quorum.voters=1@a:1\nzookeeper.session.timeout.ms=60000",
            9_000,
        ),
    ] {
        let scenario = imported(&[("server.properties", &format!("num.partitions=2\n{text}"))]).1;
        assert_eq!(scenario.cluster.config.broker_session_timeout_ms, millis, "{text}");
        let is_unchecked = scenario
            .described
            .not_checked
            .concat()
            .contains("failures of ZooKeeper");
        assert_eq!(is_unchecked, text.contains("connect"), "{text}");
    }
}

#[test]
fn a_listener_that_a_broker_lacks_is_named() {
    let named = |first: &str, second: &str| {
        let (first, second) = (format!("broker.id=1\n{first}"), format!("broker.id=2\n{second}"));
        let scenario = imported(&[("1.properties", &first), ("2.properties", &second)]).1;
        scenario.described.not_checked.concat()
    };
    let (both, inner) = (
        "advertised.listeners=IN://a:1,OUT://a:2",
        "advertised.listeners=IN://b:1",
    );
    assert!(named(both, inner).contains("listener OUT, which reach only the 1 of 2 brokers"));
    assert!(!named(both, both).contains("listener"));
}
