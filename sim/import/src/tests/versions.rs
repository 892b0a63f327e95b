//! Which version of Kafka an import chooses.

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
