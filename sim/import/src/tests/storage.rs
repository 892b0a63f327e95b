//! Tests of brokers' volumes, Strimzi resource names, and the omissions that a drill has to report.

use super::*;

/// Each disk as (broker, size, is ephemeral).
fn disks(scenario: &Scenario) -> Vec<(u32, Option<u64>, bool)> {
    let disks = scenario.described.disks.iter();
    disks.map(|disk| (disk.broker, disk.size, disk.ephemeral)).collect()
}

fn pool(name: &str, role: &str, ids: &str, storage: &str) -> String {
    let replicas = ids.split(',').count();
    format!(
        "---\nkind: KafkaNodePool\nmetadata: {{ name: {name} }}\n\
         spec: {{ replicas: {replicas}, roles: [{role}], storage: {storage} }}\nstatus: {{ nodeIds: [{ids}] }}\n"
    )
}

#[test]
fn strimzi_gives_the_size_and_the_kind_of_each_volume() {
    let claim = |size: &str| format!("{{ type: persistent-claim, size: {size} }}");
    let jbod = |second: &str| format!("{{ type: jbod, volumes: [{}, {second}] }}", claim("1Gi"));
    for (storage, size, is_ephemeral) in [
        (claim("1.5Gi"), Some(3 << 29), false),
        (claim("500G"), Some(500_000_000_000), false),
        (jbod(&claim("1Gi")), Some(2 << 30), false),
        (jbod("{ type: ephemeral }"), None, true),
        ("{ type: ephemeral, sizeLimit: 4Mi }".to_owned(), Some(4 << 20), true),
    ] {
        let kafka = format!("kind: Kafka\nspec: {{ kafka: {{ replicas: 3, storage: {storage} }} }}");
        let scenario = imported(&[("k.yaml", &kafka)]).1;
        assert_eq!(
            disks(&scenario),
            [0, 1, 2].map(|id| (id, size, is_ephemeral)),
            "{storage}"
        );
        assert!(scenario.described.not_checked.is_empty());
    }
    let unequal = imported(&[("k.yaml", &pool("a", "broker, controller", "0", &jbod(&claim("9Gi"))))]).1;
    let disk = &unequal.described.disks[0];
    assert_eq!((disk.volumes, disk.smallest), (Some(2), Some(1 << 30)));
    let unknown = imported(&[("k.yaml", &pool("a", "broker, controller", "0", &claim("lots")))]).1;
    assert!(unknown.described.not_checked[0].contains("the size of a volume"));
}

#[test]
fn each_pool_has_its_own_storage_and_the_resources_keep_their_names() {
    let resources = [
        "apiVersion: kafka.strimzi.io/v1\nkind: Kafka\nmetadata: { name: shop, namespace: prod }\n\
         spec: { kafka: { storage: { type: ephemeral } }, cruiseControl: {}, entityOperator: { topicOperator: {} } }\n---\n\
         kind: KafkaTopic\nmetadata: { name: orders-v1 }\nspec: { topicName: Orders_v1, replicas: 3 }\n",
        &pool("voters", "controller", "0", "{ type: ephemeral }"),
        &pool("old", "broker", "7,9", "{ type: persistent-claim, size: 1Ki }"),
        &pool("new", "broker", "8", "{ type: ephemeral }"),
    ];
    let scenario = imported(&[("k.yaml", &resources.concat())]).1;
    assert_eq!(
        disks(&scenario),
        [(7, Some(1024), false), (8, None, true), (9, Some(1024), false)]
    );
    assert!(scenario.described.not_checked[0].contains("ephemeral storage of the cluster's metadata"));
    let names = scenario.described.strimzi.unwrap();
    assert_eq!((&*names.cluster, names.namespace.as_deref()), ("shop", Some("prod")));
    assert_eq!(
        (&*names.api_version, names.cruise_control),
        ("kafka.strimzi.io/v1", true)
    );
    assert_eq!(names.pools, ["old", "new"]);
    assert_eq!(names.topics["Orders_v1"], "orders-v1");
}

#[test]
fn a_container_loses_the_logs_that_no_volume_holds() {
    const MOVED: &str = "environment: [KAFKA_LOG_DIRS=/var/lib/kafka/data]";
    for (keys, expected) in [
        ("image: apache/kafka".to_owned(), "ephemeral"),
        (
            "image: apache/kafka, volumes: ['data:/var/lib/kafka/data']".to_owned(),
            "ephemeral",
        ),
        (
            format!("image: apache/kafka, {MOVED}, volumes: ['data:/var/lib/kafka/data:rw']"),
            "kept",
        ),
        (
            format!("image: apache/kafka, {MOVED}, tmpfs: /var/lib/kafka/data"),
            "ephemeral",
        ),
        (format!("image: apache/kafka, {MOVED}"), "anonymous"),
        (
            "image: confluentinc/cp-kafka, volumes: ['./kafka:/var/lib/kafka']".to_owned(),
            "anonymous",
        ),
        (
            "image: bitnami/kafka, volumes: [{ source: data, target: /bitnami/kafka }]".to_owned(),
            "kept",
        ),
        (
            "image: bitnami/kafka, volumes: [{ type: tmpfs, target: /bitnami/kafka/ }]".to_owned(),
            "ephemeral",
        ),
        (
            "image: wurstmeister/kafka, volumes: ['data:/kafka']".to_owned(),
            "ephemeral",
        ),
        (
            "image: wurstmeister/kafka, hostname: a, volumes: ['data:/kafka']".to_owned(),
            "kept",
        ),
        (format!("image: shop/kafka, {MOVED}"), "unknown"),
    ] {
        let scenario = imported(&[("compose.yml", &format!("services:\n  kafka: {{ {keys} }}"))]).1;
        let assumes = |part: &str| scenario.assumed.iter().any(|sentence| sentence.contains(part));
        let found = match disks(&scenario)[..] {
            [(_, _, true)] => "ephemeral",
            _ if scenario.described.risks.concat().contains("anonymous volumes") => "anonymous",
            _ if assumes("show no volume") => "unknown",
            _ => "kept",
        };
        assert_eq!(found, expected, "{keys}");
    }
}

#[test]
fn only_an_omission_that_could_change_a_drill_is_not_checked() {
    for (line, matters) in [
        ("remote.log.storage.system.enable=true", true),
        ("min.insync.replicas=${MIN_ISR}", true),
        ("log.dir.failure.timeout.ms=1", true),
        ("broker.rack=a", true),
        ("delete.topic.enable=false", false),
        ("log.cleaner.threads=4", false),
        ("min.insync.replica=2", false),
        ("authorizer.class.name=a.B", false),
    ] {
        let (import, scenario) = imported(&[("server.properties", &format!("num.partitions=2\n{line}"))]);
        assert_eq!(import.warnings.len(), 1, "{line}");
        let name = line.split('=').next().unwrap();
        let expected = matters.then(|| format!("the import left out `{name}` (server.properties:2)"));
        assert_eq!(scenario.described.not_checked, Vec::from_iter(expected));
    }
}

#[test]
fn a_topic_that_may_differ_from_its_resource_is_not_checked() {
    for (metadata, status, is_doubted, is_managed) in [
        ("", "{ type: Ready, status: 'True' }", false, true),
        ("", "{ type: Ready, status: 'False' }", true, true),
        (", annotations: { strimzi.io/managed: 'false' }", "", true, false),
    ] {
        let topic = format!(
            "kind: KafkaTopic\nmetadata: {{ name: orders, labels: {{ strimzi.io/cluster: shop }}{metadata} }}\n\
             spec: {{ replicas: 3 }}\nstatus: {{ conditions: [{status}] }}"
        );
        let described = imported(&[("topic.yaml", &topic)]).1.described;
        assert_eq!(
            described.not_checked.concat().contains("the real settings of orders"),
            is_doubted
        );
        assert_eq!(described.strimzi.unwrap().topics.contains_key("orders"), is_managed);
    }
}

#[test]
fn a_topic_that_no_operator_reconciles_is_not_checked() {
    const OPERATOR: &str = "entityOperator: { topicOperator: {} }";
    const PAUSED: &str = "annotations: { strimzi.io/pause-reconciliation: 'true' }";
    for (of_kafka, of_metadata, status, is_managed) in [
        (OPERATOR, "", "", true),
        (OPERATOR, PAUSED, "", false),
        ("", "", "", false),
        ("", "", "status: { topicName: orders }", true),
    ] {
        let resources = format!(
            "kind: Kafka\nmetadata: {{ name: shop }}\nspec: {{ kafka: {{ replicas: 3 }}, {of_kafka} }}\n---\n\
             kind: KafkaTopic\nmetadata: {{ name: orders, {of_metadata} }}\nspec: {{ replicas: 3 }}\n{status}"
        );
        let described = imported(&[("k.yaml", &resources)]).1.described;
        assert_eq!(described.not_checked.is_empty(), is_managed, "{resources}");
        assert_eq!(described.strimzi.unwrap().topics.contains_key("orders"), is_managed);
    }
}

#[test]
fn a_quorum_that_a_trial_would_make_stronger_is_not_checked() {
    let omissions = |voters: &str, storage: &str| {
        let compose = format!(
            "volumes: {{ memory: {{ driver_opts: {{ type: tmpfs }} }} }}
services:
  controller:
    image: apache/kafka
    volumes: ['{storage}:/data']
    environment: [KAFKA_NODE_ID=1, KAFKA_PROCESS_ROLES=controller, KAFKA_LOG_DIRS=/data, 'KAFKA_CONTROLLER_QUORUM_VOTERS={voters}']
  broker:
    image: apache/kafka
    environment: [KAFKA_NODE_ID=2, KAFKA_PROCESS_ROLES=broker, 'KAFKA_CONTROLLER_QUORUM_VOTERS={voters}']"
        );
        imported(&[("compose.yml", &compose)])
            .1
            .described
            .not_checked
            .join("; ")
    };
    assert_eq!(omissions("1@controller:9093", "disk"), "");
    assert!(omissions("1@controller:9093", "memory").contains("ephemeral storage"));
    assert!(omissions("1@controller:9093,2@broker:9093,3@gone:9093", "disk").contains("the voter 3"));
}
