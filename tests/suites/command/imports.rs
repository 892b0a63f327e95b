//! `trial init --from` with folders, and with a cluster that is failing already.

use crate::Test;
use crate::place::Place;

pub const TESTS: &[(&str, Test)] = tests![
    init_takes_the_resources_in_a_folder,
    init_refuses_a_folder_that_it_cannot_rely_on,
    init_and_run_say_that_a_cluster_is_degraded,
    a_cure_for_zookeeper_names_its_setting,
];

const TOPICS: &str = "Topic: orders\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: min.insync.replicas=2\n\
                      \tTopic: orders\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,2,3\n";

fn resource(kind: &str, name: &str, spec: &str) -> String {
    format!("apiVersion: kafka.strimzi.io/v1\nkind: {kind}\nmetadata: {{ name: {name} }}\nspec: {{ {spec} }}\n")
}

fn init_takes_the_resources_in_a_folder(place: &Place) {
    let pool = "replicas: 4, roles: [broker, controller], storage: { type: persistent-claim, size: 1Ki }";
    let topic = resource("KafkaTopic", "orders", "replicas: 2");
    place.write("k8s/kafka.yaml", &resource("Kafka", "shop", "kafka: {}"));
    place.write("k8s/pool.yaml", &resource("KafkaNodePool", "nodes", pool));
    place.write("k8s/topics/orders.yml", &topic);
    place.write("k8s/kustomization.yaml", "resources: [kafka.yaml]");
    place.write("k8s/values.yaml", "kafka:\n  defaultReplicationFactor: 1");
    place.write("k8s/README.md", &TOPICS.replace("orders", "quoted"));
    place.write("k8s/.old/orders.yml", &topic);
    place.write("k8s/results/drill.json", "{}");
    place.write("k8s/results/orders.yaml", &topic);

    let said = place.trial("init --from k8s").ended(0);
    assert!(
        said.out
            .contains("skipped 1 file without Kafka's settings: k8s/kustomization.yaml")
    );
    let scenario = place.text("scenario.toml");
    for part in [
        "brokers = 4",
        "replication_factor = 2",
        "{ broker = 3, size = 1024 }",
        "cluster = \"shop\"",
        "k8s/values.yaml, which seems to configure Kafka",
        "k8s/README.md, which seems to configure Kafka",
    ] {
        assert!(scenario.contains(part), "{part} is not in {scenario}");
    }
    assert!(!scenario.contains("quoted"));
}

fn init_refuses_a_folder_that_it_cannot_rely_on(place: &Place) {
    let compose = "services:\n  kafka: { image: apache/kafka }\n";
    place.write("failed/topics.txt", TOPICS);
    place.write("failed/brokers.txt", "");
    place.write("two/compose.yml", compose);
    place.write("two/compose.small.yml", compose);
    place.write("other/notes.txt", "nothing about it");
    for (folder, expected) in [
        ("failed", "failed/brokers.txt: the file is empty"),
        ("two", "another Compose file"),
        ("other", "no file that Trial reads"),
    ] {
        let said = place.trial(&format!("init --from {folder}")).ended(64);
        assert!(said.err.contains(expected), "{}", said.err);
    }
}

fn init_and_run_say_that_a_cluster_is_degraded(place: &Place) {
    for (name, isr, is_degraded) in [("whole", "Isr: 1,2,3", false), ("shrunken", "Isr: 1", true)] {
        place.write("topics.txt", &TOPICS.replace("Isr: 1,2,3", isr));
        let said = place.trial(&format!("init {name}.toml --from topics.txt")).ended(0);
        assert_eq!(said.err.contains("below min.insync.replicas: orders/0"), is_degraded);
        let said = place
            .real(&format!("run {name}.toml --seed 0 --set producers.0.rate=1 --verbose"))
            .ended(0);
        assert_eq!([said.out, said.err].concat().contains("was degraded"), is_degraded);
    }
}

fn a_cure_for_zookeeper_names_its_setting(place: &Place) {
    let settings = "[kafka@k1 ~]$ cat server.properties\nzookeeper.connect=x,y,z\nzookeeper.session.timeout.ms=120000\n\
        default.replication.factor=3\nmin.insync.replicas=2";
    place.write("server.properties", settings);
    place.real("init s.toml --from server.properties").ended(0);
    let said = place.real("drill s.toml --only broker-crash --set producers.0.rate=2 --out out");
    said.prints("Cure: zookeeper.session.timeout.ms=18000");
    let runbook = place.text("out/runbook.md");
    assert!(runbook.contains("zookeeper.session.timeout.ms=18000"), "{runbook}");
    for of_kraft in [
        "broker.session.timeout.ms",
        "wait_until voters_in_sync",
        "restart \"$controller\"",
    ] {
        assert!(!runbook.contains(of_kraft), "{of_kraft} in {runbook}");
    }
}
