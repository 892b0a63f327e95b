//! Tests of importing Compose, `.env`, Spring and Strimzi files.

use proptest::sample::Index;

use super::*;
use crate::placeholders::{Syntax, UNRESOLVED, resolve};

const COMPOSE: &str = r#"
x-common: &common
  KAFKA_PROCESS_ROLES: broker
  KAFKA_NUM_PARTITIONS: ${PARTITIONS:-2}
  KAFKA_NUM_IO_THREADS: 1
  KAFKA_SSL_KEY_PASSWORD: hunter2
  KAFKA_OPTS: -Dpassword=hunter2
services:
  a:
    image: confluentinc/cp-kafka:${TAG}
    environment: { KAFKA_NUM_IO_THREADS: 4, <<: [*common] }
  b: { extends: a, deploy: { replicas: 3 }, env_file: b.env }
  c:
    image: apache/kafka:4.1.2
    environment:
      - KAFKA_PROCESS_ROLES=controller
      - "KAFKA_BROKER_SESSION_TIMEOUT_MS=7000"
  spare: { extends: a, profiles: [large] }
  topics:
    image: confluentinc/cp-kafka
    command: "
      kafka-topics
    --create
    "
    depends_on: [
    a,
    "b"
    ]
    environment: *common
  ui: { image: kafka-ui, environment: { KAFKA_ZOOKEEPER_CONNECT: z } }
  shop: { build: ., environment: [SPRING_KAFKA_CONSUMER_GROUP_ID=shop] }
"#;

const SPRING: &str = r#"
version: @project.version@
spring:
  application.name: billing
  profiles.group.live: [prod, eu]
  kafka:
    client-id: ${DB_PASSWORD:hunter2}
    ssl.key-password: hunter2
    properties:
      request.timeout.ms: 9000
      sasl.jaas.config: >
        Module required password="hunter2";
    producer:
      transactionIdPrefix: tx-${random.uuid}
      batch_size: 32KB
      linger-ms: 70
      properties: { "[request.timeout.ms]": 8000, enable: { idempotence: yes } }
    consumer:
      group-id: ${GROUP:${spring.application.name}}
      isolation-level: READ-COMMITTED
      max-poll-interval: PT1M30S
      max-poll-records: 1
    listener.concurrency: 3
---
spring.config.activate.on-profile: prod & !(us | test)
spring.kafka.consumer.maxPollRecords: 2
"#;

const STRIMZI: &str = "
kind: Kafka
metadata: { name: shop }
spec: { kafka: { replicas: 5, config: { min.insync.replicas: 2, broker.session.timeout.ms: 7000 } } }
---
kind: Secret
stringData: { password: hunter2 }
---
kind: KafkaTopic
metadata: { name: a, labels: { strimzi.io/cluster: shop } }
spec: { topicName: Orders_v1, partitions: 12, replicas: 4, config: { cleanup.policy: compact } }
";

#[track_caller]
fn assert_has(import: Result<Import, Vec<Message>>, expected: &[&str]) {
    let import = import.unwrap();
    assert!(!format!("{import:?}").contains("hunter2"), "{import:#?}");
    let text = import.scenario.replace('"', "");
    for part in expected {
        assert!(text.contains(part), "{part} in {text}");
    }
}

#[test]
fn compose_gives_its_nodes_and_their_settings() {
    let files = [
        ("compose.yml", COMPOSE),
        ("more.yml", "services: { b: { deploy: { replicas: 1 } } }"),
        (".env", "\u{feff}export PARTITIONS=6 # six\r\n"),
        (
            "b.env",
            "KEY='a\nKAFKA_HUNTER2_X=b'\nKAFKA_MIN_INSYNC_REPLICAS=\"2\"\nKAFKA_NUM_IO_THREADS=9",
        ),
    ];
    let import = import_first(1, &files, &[]);
    let warnings = Vec::from_iter(import.as_ref().unwrap().warnings.iter().map(|warning| &warning.text));
    assert_eq!(warnings, ["left out the ephemeral storage of the cluster's metadata"]);
    assert_has(
        import,
        &[
            "brokers = 4\ndedicated_controllers = 1",
            "num.partitions = 6 # compose.yml:4",
            "num.io.threads = 4",
            "min.insync.replicas = 2 # b.env:3",
            "broker.session.timeout.ms = 7000",
            "group = shop",
        ],
    );
    assert_has(import_first(1, &files, &["large".to_owned()]), &["brokers = 5"]);
    assert_has(import_first(3, &files, &[]), &["brokers = 2"]);
}

#[test]
fn each_image_reads_its_own_variables() {
    for (image, expected) in [
        (
            "bitnami/kafka:3.9",
            [
                "num.replica.fetchers = 2",
                "offsets.topic.replication.factor = 1",
                "brokers = 1",
            ],
        ),
        (
            "apache/kafka",
            [
                "num.replica.fetchers = 4",
                "left out `KAFKA_CFG_NUM_REPLICA_FETCHERS`",
                "brokers = 1",
            ],
        ),
    ] {
        let text = format!(
            "services:\n k:\n  image: {image}\n  environment: [KAFKA_CFG_NUM_REPLICA_FETCHERS=2, KAFKA_NUM_REPLICA_FETCHERS=4]"
        );
        assert_has(try_import(&[("stack", &text)]), &expected);
    }
    assert_has(
        try_import(&[(".env", "N=7\nKAFKA_CFG_NUM_PARTITIONS=$N")]),
        &["num.partitions = 7"],
    );
}

#[test]
fn spring_without_settings_gives_its_defaults() {
    let (import, scenario) = imported(&[("application.yml", "spring.kafka.bootstrap-servers: h:1")]);
    assert_eq!(import.warnings, []);
    let workers = &scenario.workers[0];
    assert_eq!((workers.count, workers.commit), (1, CommitMode::After));
    assert_eq!(workers.consumer.auto_offset_reset, AutoOffsetReset::Latest);
}

#[test]
fn spring_gives_transactional_clients() {
    assert_has(
        try_import(&[("application.yml", SPRING)]),
        &[
            "\ntransactions = {",
            "batch.size = 32768",
            "enable.idempotence = true",
            "request.timeout.ms = 8000",
            "request.timeout.ms = 9000",
            "group = billing",
            "count = 3",
            "commit = after",
            "isolation.level = read_committed",
            "max.poll.interval.ms = 90000",
            "left out `spring.kafka.producer.linger-ms`",
            "left out the document for `prod",
        ],
    );
}

#[test]
fn profiles_and_variables_override_in_the_order_of_spring() {
    let us = "spring.kafka.consumer.max-poll-records=3\n#---\nspring.profiles=test\nspring.kafka.consumer.max-poll-records=4";
    let files = [
        ("application.yml", SPRING),
        ("application-us.properties", us),
        (".env", "SPRING_KAFKA_CONSUMER_MAXPOLLRECORDS=5"),
    ];
    for (given, profiles, records) in [
        (1, "", 1),
        (1, "live", 2),
        (1, "prod test", 1),
        (1, "us", 3),
        (2, "", 3),
        (2, "prod", 2),
        (1, "us test", 4),
        (3, "", 5),
    ] {
        let profiles = Vec::from_iter(profiles.split_whitespace().map(str::to_owned));
        assert_has(
            import_first(given, &files, &profiles),
            &[&format!("max.poll.records = {records} ")],
        );
    }
}

#[test]
fn strimzi_gives_nodes_and_topics() {
    let topic = "name = Orders_v1\npartitions = 12\nreplication_factor = 4";
    assert_has(
        try_import(&[("k.yaml", STRIMZI)]),
        &["brokers = 5\ncontrollers = 3", topic, "cleanup.policy = compact"],
    );
    for (roles, nodes) in [
        ("controller", "brokers = 4\ndedicated_controllers = 1"),
        ("controller, broker", "brokers = 5\ncontrollers = 1"),
    ] {
        let pool = |name, count, roles| {
            format!(
                "- {{ kind: KafkaNodePool, metadata: {{ name: {name} }}, spec: {{ replicas: {count}, roles: [{roles}] }} }}\n"
            )
        };
        let pools = format!("kind: List\nitems:\n{}{}", pool("a", 4, "broker"), pool("b", 1, roles));
        assert_has(
            try_import(&[("k.yaml", STRIMZI), ("pools.yaml", &pools)]),
            &[nodes, "broker.session.timeout.ms = 7000"],
        );
    }
}

#[test]
fn what_cannot_be_imported_is_refused_by_name() {
    let doubling = (0..30).fold("a0: &a0 x\n".to_owned(), |text, n| {
        format!("{text}a{0}: &a{0} [*a{n}, *a{n}]\n", n + 1)
    });
    for (path, text, expected) in [
        ("f", "{\n\"acks\": 1}", "JSON"),
        ("f.toml", "acks = 1", "TOML"),
        ("f", "[producer]\nacks=1", "INI"),
        ("f", "<a/>", "XML"),
        ("f.conf", "kafka {\n acks = 1\n}", "HOCON"),
        ("f.yaml", "kind: StatefulSet", "Kubernetes StatefulSet"),
        ("f.yaml", "kind: Kafka\nspec: {{ .Values.spec }}", "Helm"),
        ("f.yaml", "kafka:\n  acks: 1", "YAML of another tool"),
        ("f.yaml", "a: 1\nb: *hunter2", "f.yaml:2: invalid YAML"),
        ("f.yaml", "a: 1\na: 2", "twice"),
        ("f.yaml", &doubling, "more than 200000 values"),
        ("f.yaml", &"- ".repeat(100), "more than 64 deep"),
        (
            "f.yaml",
            &STRIMZI.replace("cluster: shop", "cluster: other"),
            "second cluster",
        ),
        (
            "f.yaml",
            &STRIMZI.replace("replicas: 5", "replicas: 3"),
            "f.yaml, KafkaTopic Orders_v1: ",
        ),
        (
            "f.yaml",
            "services: { a: { image: kafka, scale: 201 } }",
            "more than 200 nodes",
        ),
        ("f.yaml", "services: { a: { extends: a } }", "`extends`"),
        (".env", "KAFKA_X=\"hunter2", ".env:1: this quote is never closed"),
        (
            "f.yaml",
            "services: { db: { image: postgres } }",
            "nothing here would be kept",
        ),
        ("f.yaml", "spring.application.name: shop", "nothing here would be kept"),
        (
            "client.properties",
            "ssl.key.password=hunter2",
            "nothing here would be kept",
        ),
    ] {
        let errors = try_import(&[(path, text)]).expect_err(text);
        assert!(
            lines(&errors).concat().contains(expected) && !format!("{errors:?}").contains("hunter2"),
            "{text}: {errors:?}"
        );
    }
}

#[test]
fn placeholders_follow_their_syntax() {
    let lookup = |name: &str| {
        Some(
            [("A", "1"), ("E", ""), ("L", "${L}")]
                .iter()
                .find(|(it, _)| *it == name)?
                .1,
        )
    };
    for (syntax, text, expected) in [
        (Syntax::Compose, "$A ${A} $$A ${A:?x} $", "1 1 $A 1 $"),
        (Syntax::Compose, "${E:-a},${E-a},${B-${A}},${E:+a},${E+a}", "a,,1,,a"),
        (Syntax::Compose, "$B", UNRESOLVED),
        (Syntax::Spring, "$A ${B:-1} ${B:${A}}${E:a}", "$A -1 1"),
        (Syntax::Spring, "${L}", UNRESOLVED),
    ] {
        assert_eq!(resolve(syntax, text, &lookup), expected, "{text}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_damaged_file_keeps_its_secrets(file in 0..3_usize, at: Index, cut in 0..3_usize, new in "[-\n :&*$#'\"{}\\[\\]é0]{0,2}") {
        // Remove the secret in `${NAME:hunter2}`: only NAME marks it as a secret, and the random damage may change
        // NAME.
        let mut text = [COMPOSE, SPRING, STRIMZI][file].replace(":hunter2}", "}");
        let at = at.index(text.len() - cut);
        text.replace_range(at..at + cut, &new);
        let result = format!("{:?}", try_import(&[("f.yml", &text)]));
        prop_assert!(!result.contains("hunter2"), "{}", result);
    }
}
