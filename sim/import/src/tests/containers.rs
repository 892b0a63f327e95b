//! Tests of the settings that each Kafka image starts its broker with.

use super::*;

/// Imports a Compose file with one service, beside a properties file that it may mount.
fn service(keys: &str) -> (String, Scenario) {
    let compose = format!("services:\n  kafka: {{ {keys} }}");
    let files = [
        ("compose.yml", compose.as_str()),
        ("conf/server.properties", "num.partitions=7"),
    ];
    let import = import_first(1, &files, &[]).unwrap_or_else(|errors| panic!("{keys}: {errors:#?}"));
    let warnings = Vec::from_iter(import.warnings.iter().map(Message::to_string));
    (
        warnings.join("\n"),
        parse("s", "s.toml", &import.scenario).unwrap().scenario,
    )
}

#[test]
fn images_with_one_replica_by_default_have_a_coordinator() {
    for keys in [
        "image: apache/kafka",
        "image: apache/kafka-native, environment: [KAFKA_HEAP_OPTS=-Xmx1G]",
        "image: 'bitnamilegacy/kafka:${TAG}', volumes: ['data:/bitnami/kafka']",
        "image: example/kafka, environment: [KAFKA_CFG_NODE_ID=0]",
        "image: confluentinc/confluent-local, environment: [KAFKA_NODE_ID=1]",
        "image: '${REGISTRY}wurstmeister/kafka', environment: [KAFKA_ADVERTISED_HOST_NAME=k]",
        "image: example.com/debezium/kafka, command: start",
        "image: lensesio/fast-data-dev",
        "image: spotify/kafka",
        "image: ubuntu/kafka",
        "image: strimzi/kafka, command: [bin/kafka-server-start.sh, config/server.properties]",
        "image: apache/kafka, command: 'sh -c \"kafka-server-start.sh /opt/kafka/config/kraft/server.properties\"'",
    ] {
        let (warnings, scenario) = service(keys);
        assert_eq!(warnings, "", "{keys}");
        assert_eq!(scenario.cluster.config.offsets_topic_replication_factor, 1, "{keys}");
    }
}

#[test]
fn a_deployment_without_a_coordinator_is_not_repaired() {
    let variable = "set `KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1`";
    let unknown = "the files do not tell";
    for (keys, expected) in [
        ("image: confluentinc/cp-kafka", variable),
        ("image: confluentinc/cp-server", variable),
        ("image: apache/kafka, environment: [KAFKA_NODE_ID=1]", variable),
        ("image: apache/kafka, environment: [KAFKA_JMX_PORT=9101]", variable),
        (
            "image: bitnami/kafka, environment: [KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3]",
            "in the real deployment",
        ),
        (
            "image: apache/kafka, volumes: ['./conf:/mnt/shared/config']",
            "in the brokers' configuration",
        ),
        (
            "image: apache/kafka, volumes: ['./gone:/mnt/shared/config/server.properties']",
            unknown,
        ),
        ("image: example/kafka", unknown),
        (
            "image: strimzi/kafka, command: kafka-server-start.sh /tmp/server.properties",
            unknown,
        ),
        (
            "image: strimzi/kafka, command: 'cat a > config/server.properties; kafka-server-start.sh config/server.properties'",
            unknown,
        ),
    ] {
        let (warnings, scenario) = service(keys);
        assert!(warnings.contains(expected), "{keys}: {warnings}");
        assert_eq!(scenario.cluster.config.offsets_topic_replication_factor, 3, "{keys}");
    }
}

#[test]
fn files_variables_and_overrides_apply_as_in_the_container() {
    let four = "environment: [KAFKA_NUM_PARTITIONS=4]";
    let start = "image: strimzi/kafka, command: 'bin/kafka-server-start.sh ./config/server.properties";
    for (keys, partitions) in [
        (
            "image: apache/kafka, volumes: ['${DIR:-./conf}:/mnt/shared/config/:ro']".to_owned(),
            7,
        ),
        (
            format!("image: apache/kafka, volumes: ['./conf:/mnt/shared/config'], {four}"),
            4,
        ),
        (format!("image: bitnami/kafka, {four}"), 4),
        (
            "image: bitnami/kafka, environment: [KAFKA_NUM_PARTITIONS=4, KAFKA_CFG_NUM_PARTITIONS=2]".to_owned(),
            4,
        ),
        (
            format!("image: bitnami/kafka, volumes: ['./conf:/bitnami/kafka/config'], {four}"),
            7,
        ),
        (
            "image: confluentinc/cp-kafka, volumes: ['./conf:/etc/kafka']".to_owned(),
            1,
        ),
        (format!("{start}', {four}"), 1),
        (
            format!("{start} --override num.partitions=$${{KAFKA_NUM_PARTITIONS}}', {four}"),
            4,
        ),
        (
            format!("{start} --override listeners=${{UNSET}} --override \"num.partitions=5\"'"),
            5,
        ),
        (
            format!(
                "{start}', volumes: [{{ source: conf/server.properties, target: /opt/kafka/config/server.properties }}]"
            ),
            7,
        ),
    ] {
        assert_eq!(service(&keys).1.topics[0].partitions, partitions, "{keys}");
    }
}
