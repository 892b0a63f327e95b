//! Tests of the roles of Compose services, and of what both modes of `trial init` take from them.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use sim_scenario::scenario::DatabaseKind;

use super::*;
use crate::compose::Role;

fn stack(text: &str, programs: &[&str]) -> Stack<'static> {
    let source = Source {
        path: "compose.yml".to_owned(),
        kind: None,
        is_from_folder: false,
        bytes: text.into(),
    };
    let options = Options {
        client: None,
        profiles: &[],
        read: &|_| Err(ErrorKind::NotFound.into()),
    };
    Stack::load(&[source], options, BTreeMap::new(), programs).unwrap()
}

#[test]
fn images_and_commands_count_before_shared_variables() {
    let shared = "environment: ['KAFKA_ADVERTISED_LISTENERS=A://kafka:9092', KAFKA_NODE_ID=1]";
    for (keys, expected) in [
        ("build: .", Role::Application),
        ("image: shop/kafka-worker", Role::Application),
        ("image: redis", Role::Database(DatabaseKind::Redis)),
        ("image: confluentinc/cp-zookeeper", Role::ZooKeeper),
        ("build: { dockerfile_inline: FROM apache/kafka }", Role::Broker),
        ("image: apache/kafka, command: kafka-topics.sh --list", Role::KafkaTool),
        (
            "image: redpandadata/redpanda, entrypoint: rpk topic list",
            Role::KafkaTool,
        ),
        (
            "image: apache/kafka, command: 'curl connect:8083/connectors'",
            Role::Job,
        ),
        ("image: flyway/flyway", Role::Job),
        ("build: ., command: python manage.py migrate", Role::Job),
        (
            "build: ., command: sh -c 'alembic upgrade head && python app.py'",
            Role::Application,
        ),
        (
            "image: curlimages/curl, command: sh -c 'while true; do curl api; done'",
            Role::Application,
        ),
    ] {
        for broker in ["image: apache/kafka", "build: kafka"] {
            let text = format!("services:\n  a: {{ {keys}, {shared} }}\n  kafka: {{ {broker}, {shared} }}");
            let roles = Vec::from_iter(stack(&text, &[]).members.iter().map(|member| member.role));
            assert_eq!(roles, [expected, Role::Broker], "{keys}");
        }
    }
}

#[test]
fn an_unknown_image_is_a_broker_only_by_a_nodes_own_settings() {
    for (variable, programs, expected) in [
        ("KAFKA_LISTENERS=kafka:9092", &[][..], Role::Application),
        ("KAFKA_PROCESS_ROLES=broker", &[], Role::Broker),
        ("KAFKA_PROCESS_ROLES=broker", &["a"], Role::Application),
    ] {
        let text = format!("services: {{ a: {{ build: ., environment: ['{variable}'] }} }}");
        assert_eq!(stack(&text, programs).members[0].role, expected, "{variable}");
    }
}

#[test]
fn an_application_on_a_kafka_image_may_have_its_own_run_script() {
    for (script, expected) in [
        ("/app/run.sh", Role::Application),
        ("/opt/bitnami/scripts/kafka/run.sh", Role::Broker),
    ] {
        let text =
            format!("services: {{ a: {{ build: {{ dockerfile_inline: FROM bitnami/kafka }}, command: {script} }} }}");
        assert_eq!(stack(&text, &[]).members[0].role, expected, "{script}");
    }
}

#[test]
fn both_modes_take_the_same_settings_and_topics() {
    let text = "services:
      kafka: { image: bitnami/kafka, environment: [KAFKA_MESSAGE_MAX_BYTES=5000000, KAFKA_NUM_PARTITIONS=2] }
      topics: { image: apache/kafka, command: kafka-topics --create --topic paid --partitions 7 --replication-factor 3 }
      connect: { image: debezium/connect, environment: [OFFSET_STORAGE_TOPIC=offsets] }
      app:
        build: .
        environment: [IN_TOPIC=orders, PARTITIONS_PER_TOPIC=6, AUTO_CREATE_TOPICS=True, 'ALERT_TOPIC=arn:aws:sns:a']";
    let kafka = stack(text, &[]).kafka;
    assert_eq!(
        kafka.config.to_string(),
        "\"message.max.bytes\" = 5000000\n\"num.partitions\" = 2\n"
    );
    assert_eq!(Vec::from_iter(kafka.topics.keys()), ["orders", "paid"]);
    assert_eq!(kafka.topics["paid"].partitions, Some(7));

    let import = import_first(1, &[("compose.yml", text)], &[]).unwrap();
    assert!(import.scenario.contains("\"message.max.bytes\" = 5000000"));
    assert_eq!(import.warnings[0].text, "left out the replication factor");
    let topics = parse("s", "s.toml", &import.scenario).unwrap().scenario.topics;
    let sizes = Vec::from_iter(topics.iter().map(|topic| (topic.name.as_str(), topic.partitions)));
    assert_eq!(sizes, [("orders", 2), ("paid", 7)]);
}

#[test]
fn a_broker_is_found_at_the_addresses_that_the_files_state() {
    let redpanda = "image: redpandadata/redpanda, command: [redpanda, start";
    for (keys, expected) in [
        (
            "image: apache/kafka, ports: ['7000:9092', '9101:9101']",
            "bus:9092 localhost:7000",
        ),
        (
            "image: apache/kafka, environment: ['KAFKA_LISTENERS=A://:81,CONTROLLER://:82']",
            "bus:81",
        ),
        (
            &format!("{redpanda}, '--advertise-kafka-addr=a://bus:81,b://localhost:82']"),
            "bus:81 localhost:82",
        ),
        (
            &format!("{redpanda}, '--advertise-kafka-addr panda:83']"),
            "bus:83 panda:83",
        ),
    ] {
        let text = format!("services:\n  bus: {{ {keys} }}\n  app: {{ build: ., environment: ['BROKERS=bus:83'] }}");
        let addresses = stack(&text, &[]).kafka.addresses.into_iter();
        assert_eq!(
            Vec::from_iter(addresses.map(|(host, port)| format!("{host}:{port}"))).join(" "),
            expected
        );
    }
}
