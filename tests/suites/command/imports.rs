//! Tests of `trial init --from` with folders, with a cluster that is already degraded, and with files that it cannot
//! read or write.

use crate::Test;
use crate::test_dir::{TestDir, unwrapped};

pub const TESTS: &[(&str, Test)] = tests![
    init_takes_the_resources_in_a_folder,
    init_refuses_a_folder_that_it_cannot_rely_on,
    init_and_run_say_that_a_cluster_is_degraded,
    a_cure_for_zookeeper_names_its_setting,
    a_drill_reports_a_pasted_lag,
    the_hint_for_terraform_leads_to_its_cluster,
    #[ignore = "long"]
    a_large_import_loads_or_is_refused,
];

const TOPICS: &str = "Topic: orders\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: min.insync.replicas=2\n\
                      \tTopic: orders\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,2,3\n";

fn resource(kind: &str, name: &str, spec: &str) -> String {
    format!("apiVersion: kafka.strimzi.io/v1\nkind: {kind}\nmetadata: {{ name: {name} }}\nspec: {{ {spec} }}\n")
}

fn init_takes_the_resources_in_a_folder(dir: &TestDir) {
    let pool = "replicas: 4, roles: [broker, controller], storage: { type: persistent-claim, size: 1Ki }";
    let topic = resource("KafkaTopic", "orders", "replicas: 2");
    dir.write("k8s/kafka.yaml", &resource("Kafka", "shop", "kafka: {}"));
    dir.write("k8s/pool.yaml", &resource("KafkaNodePool", "nodes", pool));
    dir.write("k8s/topics/orders.yml", &topic);
    dir.write("k8s/kustomization.yaml", "resources: [kafka.yaml]");
    dir.write("k8s/values.yaml", "kafka:\n  defaultReplicationFactor: 1");
    dir.write("k8s/README.md", &TOPICS.replace("orders", "quoted"));
    dir.write("k8s/.old/orders.yml", &topic);
    dir.write("k8s/results/drill.json", "{}");
    dir.write("k8s/results/orders.yaml", &topic);

    let output = dir.trial("init --from k8s").ended(0);
    output.prints_out("skipped 1 file without Kafka's settings: k8s/kustomization.yaml");
    let scenario = dir.text("scenario.toml");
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

fn init_refuses_a_folder_that_it_cannot_rely_on(dir: &TestDir) {
    let compose = "services:\n  kafka: { image: apache/kafka }\n";
    dir.write("failed/topics.txt", TOPICS);
    dir.write("failed/brokers.txt", "");
    dir.write("two/compose.yml", compose);
    dir.write("two/compose.small.yml", compose);
    dir.write("other/notes.txt", "nothing about it");
    for (folder, expected) in [
        ("failed", "failed/brokers.txt: the file is empty"),
        ("two", "another Compose file"),
        ("other", "no file that Trial reads"),
    ] {
        let output = dir.trial(&format!("init --from {folder}")).ended(64);
        output.prints_err(expected);
    }
}

fn init_and_run_say_that_a_cluster_is_degraded(dir: &TestDir) {
    for (name, isr, is_degraded) in [("whole", "Isr: 1,2,3", false), ("shrunken", "Isr: 1", true)] {
        dir.write("topics.txt", &TOPICS.replace("Isr: 1,2,3", isr));
        let output = dir.trial(&format!("init {name}.toml --from topics.txt")).ended(0);
        assert_eq!(output.err.contains("below min.insync.replicas: orders/0"), is_degraded);
        let output = dir
            .real(&format!("run {name}.toml --seed 0 --set producers.0.rate=1 --verbose"))
            .ended(0);
        assert_eq!([output.out, output.err].concat().contains("was degraded"), is_degraded);
    }
}

fn a_cure_for_zookeeper_names_its_setting(dir: &TestDir) {
    let settings = "[kafka@k1 ~]$ cat server.properties\nzookeeper.connect=x,y,z\nzookeeper.session.timeout.ms=120000\n\
        default.replication.factor=3\nmin.insync.replicas=2";
    dir.write("server.properties", settings);
    dir.real("init s.toml --from server.properties").ended(0);
    let output = dir.real("drill s.toml --only broker-crash --set producers.0.rate=2 --out out");
    output.prints("Cure: zookeeper.session.timeout.ms=18000");
    let runbook = dir.text("out/runbook.md");
    assert!(runbook.contains("zookeeper.session.timeout.ms=18000"), "{runbook}");
    for of_kraft in [
        "broker.session.timeout.ms",
        "wait_until voters_in_sync",
        "restart \"$controller\"",
    ] {
        assert!(!runbook.contains(of_kraft), "{of_kraft} in {runbook}");
    }
}

fn a_drill_reports_a_pasted_lag(dir: &TestDir) {
    let groups = "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID\n\
                  billing orders 0 1000 41300 40300 a-1 /192.0.2.1 a\n";
    dir.write("described.txt", &format!("{TOPICS}{groups}"));
    let lag = "lag: billing was 40,300 records behind on orders, which already has a member for each partition";
    dir.trial("init --from described.txt").ended(0).prints(lag);
    let output = dir.real("drill scenario.toml --only no-failure --set producers.0.rate=2 --out out");
    assert!(unwrapped(&output.out).contains(lag), "{}", output.out);
    assert!(dir.text("out/index.html").contains("40,300 records behind"));
}

fn the_hint_for_terraform_leads_to_its_cluster(dir: &TestDir) {
    let lines = "default.replication.factor=2\nmin.insync.replicas=1\n";
    let resource =
        format!("resource \"aws_msk_configuration\" \"shop\" {{\n  server_properties = <<EOT\n{lines}EOT\n}}\n");
    dir.write("infra/main.tf", &resource);
    let added = [
        "process.roles=broker",
        "unclean.leader.election.enable=true",
        "auto.create.topics.enable=false",
        "offsets.topic.replication.factor=2",
    ];
    for from in ["infra", "infra/main.tf"] {
        let hint = dir.trial(&format!("init --from {from}")).ended(64).err;
        for part in added
            .into_iter()
            .chain(["server_properties", "brokers", "zones", "version"])
        {
            assert!(hint.contains(&format!("`{part}`")), "{part} is not in {hint}");
        }
    }
    dir.write("server.properties", &format!("{lines}{}", added.join("\n")));
    dir.trial("init --from server.properties").ended(0);
    let scenario = dir.text("scenario.toml");
    let (head, rest) = scenario.split_once("version = ").expect("a version");
    let (_, rest) = rest.split_once("brokers = 3\n").expect("an assumed size");
    let cluster = "version = \"3.9\"\nbrokers = 2\nzones = [\"a\", \"b\"]\n";
    dir.write("scenario.toml", &format!("{head}{cluster}{rest}"));
    dir.real("run scenario.toml --seed 0 --set producers.0.rate=2").ended(0);

    let text = "resource \"kafka_topic\" \"orders\" {\n  partitions = 3\n}\n";
    dir.write("topics.tf", text);
    let hint = dir.trial("init other.toml --from topics.tf").ended(64).err;
    assert!(hint.contains("--from topic=NAME.properties"), "{hint}");
}

fn a_large_import_loads_or_is_refused(dir: &TestDir) {
    let describe = |count: usize| {
        let topic = |number| TOPICS.replace("orders", &format!("{}-{number}", "payments.".repeat(20)));
        dir.write("topics.txt", &String::from_iter((0..count).map(topic)));
    };
    describe(5_000);
    dir.trial("init large.toml --from topics.txt").ended(0);
    assert!(dir.text("large.toml").len() > 2 << 20);
    dir.trial("lint large.toml").ended(0);

    describe(12_000);
    let output = dir.trial("init larger.toml --from topics.txt").ended(64);
    output.prints_err("`kafka-topics --topic REGEX`");
    assert!(!dir.0.join("larger.toml").exists());
}
