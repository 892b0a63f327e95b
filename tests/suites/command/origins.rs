//! When an imported cluster is drilled, each cure changes a value at the level where it was set, and never changes a
//! value that the import only assumed.

use std::process::Command;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    an_inherited_minimum_is_cured_as_a_default_and_a_stated_one_on_its_topic,
    #[ignore = "long"]
    a_default_is_not_raised_if_another_topic_would_lose_its_spare_replica,
    no_step_names_an_example_topic,
    #[ignore = "long"]
    an_assumed_value_is_asked_for,
    a_throttle_is_removed_before_a_restart,
    a_patch_applies_in_a_folder_of_a_repository,
    #[ignore = "long"]
    a_weak_transaction_log_is_not_blamed_on_a_topic,
    #[ignore = "long"]
    an_ordinary_cluster_takes_thirty_lines,
    each_file_of_a_folder_is_read_or_named,
    #[ignore = "long"]
    a_weak_setting_is_read_or_named_wherever_it_stands,
];

/// Strimzi resources for three nodes with this config, and for topics with these specs.
fn strimzi(config: &str, topics: &[(&str, &str)]) -> String {
    let head = |kind: &str, name: &str| {
        format!("---\napiVersion: kafka.strimzi.io/v1\nkind: {kind}\nmetadata: {{ name: {name} }}\nspec:")
    };
    let mut text = format!(
        "{}\n  kafka:\n    config: {{ {config} }}\n  entityOperator: {{ topicOperator: {{}} }}\n\
         {} {{ replicas: 3, roles: [broker, controller] }}\n",
        head("Kafka", "shop"),
        head("KafkaNodePool", "nodes")
    );
    for (name, spec) in topics {
        text += &format!("{} {{ {spec} }}\n", head("KafkaTopic", name));
    }
    text
}

fn described(name: &str, replicas: &str, config: &str) -> String {
    format!(
        "Topic: {name}\tPartitionCount: 1\tReplicationFactor: {}\tConfigs: {config}\n\
         \tTopic: {name}\tPartition: 0\tLeader: 1\tReplicas: {replicas}\tIsr: {replicas}\n",
        replicas.split(',').count()
    )
}

/// Imports the files, and crashes a broker.
fn drill(dir: &TestDir, files: &[(&str, &str)]) -> CommandOutput {
    let _ = std::fs::remove_file(dir.0.join("s.toml"));
    let mut command = "init s.toml --client java".to_owned();
    for (path, text) in files {
        dir.write(path, text);
        command += &format!(" --from {path}");
    }
    dir.real(&command).ended(0);
    dir.real("drill s.toml --only broker-crash --out out --verbose")
}

fn steps(dir: &TestDir) -> Vec<String> {
    let page = dir.text("out/runbook.md");
    let titles = page
        .lines()
        .filter_map(|line| Some(line.strip_prefix("## Step ")?.split_once(": ")?.1));
    titles.map(str::to_owned).collect()
}

fn an_inherited_minimum_is_cured_as_a_default_and_a_stated_one_on_its_topic(dir: &TestDir) {
    let inherited = strimzi(
        "default.replication.factor: 3, min.insync.replicas: 3",
        &[("orders", "replicas: 3")],
    );
    let output = drill(dir, &[("kafka.yaml", &inherited)]).ended(1);
    output.prints("(inherited from the brokers: kafka.yaml:7). Cure: min.insync.replicas=2 on the brokers.");
    assert_eq!(steps(dir), ["Set `min.insync.replicas=2` for the cluster"]);
    let cured = dir.real("drill out/cured.toml --only broker-crash").ended(0);
    assert!(!cured.out.contains("a new topic"), "{}", cured.out);

    let overriding = [("orders", "replicas: 3, config: { min.insync.replicas: 3 }")];
    let stated = strimzi("default.replication.factor: 3, min.insync.replicas: 2", &overriding);
    drill(dir, &[("kafka.yaml", &stated)]).ended(1);
    assert_eq!(steps(dir), ["Set `min.insync.replicas=2` on `orders`"]);
}

fn a_default_is_not_raised_if_another_topic_would_lose_its_spare_replica(dir: &TestDir) {
    for (other, is_raised) in [("replicas: 2", false), ("replicas: 3", true)] {
        let text = strimzi(
            "default.replication.factor: 3",
            &[("orders", "replicas: 1"), ("audit", other)],
        );
        drill(dir, &[("kafka.yaml", &text)]).ended(1);
        let expected = if is_raised { "for the cluster" } else { "on `orders`" };
        assert_eq!(steps(dir)[2..], [format!("Set `min.insync.replicas=2` {expected}")]);
    }
}

fn no_step_names_an_example_topic(dir: &TestDir) {
    let output = drill(dir, &[("server.properties", "num.partitions=2\n")]).ended(1);
    output
        .prints("an example of a new topic")
        .prints("the example topic events");
    let page = dir.text("out/runbook.md");
    let (cautions, steps) = page.split_once("## Before you start").unwrap();
    assert!(
        cautions.contains("`events` is an example") && !steps.contains("events"),
        "{page}"
    );
    assert!(steps.contains("+default.replication.factor=3"), "{page}");
}

fn an_assumed_value_is_asked_for(dir: &TestDir) {
    let files = [
        ("server.properties", "process.roles=broker\n"),
        ("orders.properties", "segment.ms=60000\n"),
    ];
    drill(dir, &files).ended(1).prints("orders: one replica (assumed from");
    let page = dir.text("out/runbook.md");
    assert!(page.contains("--describe --topic=orders` shows it"), "{page}");
    assert!(steps(dir).iter().all(|step| !step.contains("orders")), "{page}");

    drill(dir, &[files[0], ("topics.txt", &described("orders", "1", ""))]).ended(1);
    assert!(steps(dir).contains(&"Give `orders` 3 replicas".to_owned()));
}

fn a_throttle_is_removed_before_a_restart(dir: &TestDir) {
    let brokers = "Dynamic configs for broker 1 are:\n  leader.replication.throttled.rate=1024 sensitive=false \
                   synonyms={DYNAMIC_BROKER_CONFIG:leader.replication.throttled.rate=1024}\n";
    let topics = described("orders", "1,2,3", "min.insync.replicas=2");
    let server = "process.roles=broker\nbroker.session.timeout.ms=60000\n";
    let files = [
        ("server.properties", server),
        ("topics.txt", &topics),
        ("brokers.txt", brokers),
    ];
    let output = drill(dir, &files);
    output.prints("risk: a replication throttle of 1,024 B/s");
    let steps = steps(dir);
    assert!(steps[0].contains("throttle"), "{steps:?}");
    // The default replication factor is weak too, although no topic uses it.
    assert!(steps[2].contains("broker.session.timeout.ms=9000") && steps[2].contains("default.replication.factor=3"));
    let page = dir.text("out/runbook.md");
    assert!(page.find("**Not checked:**").unwrap() < page.find("## Step").unwrap());
}

fn a_patch_applies_in_a_folder_of_a_repository(dir: &TestDir) {
    let run = |folder: &str, command: &str| {
        CommandOutput::by(Command::new("sh").args(["-c", command]).current_dir(dir.0.join(folder))).ended(0)
    };
    let file = "my cluster/server.properties";
    dir.write(file, "default.replication.factor=3\nmin.insync.replicas=3\n");
    dir.write("ci/keep", "");
    run(".", "git init --quiet");
    let trial = |arguments: &[&str]| {
        let mut command = dir.command("");
        CommandOutput::by(
            command
                .args(arguments)
                .current_dir(dir.0.join("ci"))
                .env("TRIAL_STAND_IN", "real"),
        )
    };
    trial(&["init", "trial/s.toml", "--from", &format!("../{file}")]).ended(0);
    dir.real("drill ci/trial/s.toml --only broker-crash --out out").ended(1);
    let page = dir.text("out/runbook.md");
    run("out", page.lines().find(|line| line.starts_with("git ")).unwrap());
    assert_eq!(dir.text(file), "default.replication.factor=3\nmin.insync.replicas=2\n");

    std::fs::remove_file(dir.0.join(file)).unwrap();
    dir.real("report out").ended(1);
    assert!(dir.text("out/runbook.md").contains("There is no patch"));
    assert!(!dir.0.join("out/runbook/files.patch").exists());
}

fn a_weak_transaction_log_is_not_blamed_on_a_topic(dir: &TestDir) {
    let with = |clicks: &str| {
        let topics =
            described("clicks", "1,2,3", clicks) + &described("__transaction_state", "1,2", "min.insync.replicas=2");
        drill(dir, &[("topics.txt", &topics)]).ended(1)
    };
    with("min.insync.replicas=2").prints("failed: __transaction_state did not survive");
    with("min.insync.replicas=3").prints("failed: __transaction_state, clicks");
}

fn an_ordinary_cluster_takes_thirty_lines(dir: &TestDir) {
    let topics = [
        ("orders", "replicas: 1"),
        ("audit", "replicas: 3, config: { min.insync.replicas: 3 }"),
    ];
    dir.write("kafka.yaml", &strimzi("offsets.topic.replication.factor: 1", &topics));
    dir.real("init s.toml --from kafka.yaml").ended(0);
    let output = dir.real("drill s.toml --out out").ended(1);
    assert!(
        output.out.lines().count() + output.err.lines().count() <= 30,
        "{}{}",
        output.err,
        output.out
    );
    output
        .prints("orders: one replica")
        .prints("audit: min.insync.replicas=3");
    output.prints("as in every Kafka cluster").prints("more in `--verbose`");
    assert!(dir.real("merge out --verbose").ended(1).out.lines().count() > 50);

    let page = dir.text("out/index.html");
    assert!(page.find("Risks that no trial shows").unwrap() < page.find("</header>").unwrap());
}

fn each_file_of_a_folder_is_read_or_named(dir: &TestDir) {
    let fenced = format!("# Our topics\n\n```\n{}```\n", described("orders", "1,2,3", ""));
    let logged = "2027-01-04T10:15:00.1234567Z INFO ProducerConfig values: \n2027-01-04T10:15:00.1234567Z \tacks = 1\n";
    for (path, text) in [
        ("notes.md", fenced.as_str()),
        ("checkout.log", logged),
        (
            "create.sh",
            "kafka-topics.sh --create --topic audit --replication-factor 1\n",
        ),
        ("Shop.java", "kafka.put(ProducerConfig.ACKS_CONFIG, \"0\");\n"),
        ("application-prod.yml", "spring.kafka.producer.acks: 0\n"),
        ("logo.svg", "<svg/>\n"),
    ] {
        dir.write(&format!("repo/{path}"), text);
    }
    let output = dir.real("init s.toml --from repo").ended(0);
    output.prints("skipped 1 file without Kafka's settings: repo/logo.svg");
    let scenario = dir.text("s.toml");
    assert!(
        scenario.contains("name = \"orders\"") && scenario.contains("\"acks\" = 1"),
        "{scenario}"
    );
    let (_, not_checked) = scenario.split_once("not_checked = [").unwrap();
    let (not_checked, _) = not_checked.split_once("\n]").unwrap();
    for name in ["create.sh", "Shop.java", "application-prod.yml"] {
        assert!(not_checked.contains(name), "{not_checked}");
    }
}

fn a_weak_setting_is_read_or_named_wherever_it_stands(dir: &TestDir) {
    let service =
        |keys: &str| format!("services:\n  kafka:\n    image: apache/kafka\n  app:\n    image: app\n    {keys}\n");
    let sound = "environment: { SPRING_KAFKA_PRODUCER_ACKS: all }";
    let cluster = strimzi("", &[("orders", "replicas: 1")]);
    let config_map = "---\nkind: ConfigMap\ndata: { spring.kafka.producer.acks: 0 }\n";
    let app_key = "spring.kafka.producer.acks=all\napp.kafka.acks=0\n";
    let running = described("orders", "1,2,3", "");
    let extending =
        "services:\n  app:\n    extends: { file: base/base.yml, service: app }\n  kafka:\n    image: apache/kafka\n";
    let script = |text: &str| {
        format!(
            "services:\n  kafka:\n    image: apache/kafka\n    scale: 3\n  init:\n    image: apache/kafka\n    command: [sh, -c, '{text}']\n"
        )
    };
    let create = "kafka-topics --create --topic t --replication-factor";
    let built = |variable: &str| {
        service(&format!(
            "build: a\n    {variable}\n  other:\n    build: b\n    {sound}"
        ))
    };
    let shared = service(&format!("build: a\n  other:\n    build: a\n    {sound}"));
    let weak = (
        "a/application.properties",
        "spring.kafka.producer.acks=${DURABILITY:0}\n",
    );
    let exporting = "services:\n  kafka:\n    image: apache/kafka\n    command: sh -c 'export KAFKA_MIN_INSYNC_REPLICAS=3; /etc/kafka/docker/run'\n";
    let cases: [(&[(&str, &str)], &str); 16] = [
        (
            &[(
                "compose.yml",
                &script(&format!("if x; then N=1; else N=3; fi; {create} $$N")),
            )],
            "left out `replication_factor`",
        ),
        (
            &[("compose.yml", &script(&format!("N=1; [ -n x ] && N=3; {create} $$N")))],
            "left out `replication_factor`",
        ),
        (
            &[("compose.yml", &script(&format!("{create} 1; {create} 3")))],
            "\nreplication_factor = 1",
        ),
        (
            &[("compose.yml", exporting)],
            "left out the value that its command gives",
        ),
        (&[("compose.yml", &built("restart: always")), weak], "acks = 0"),
        (
            &[("compose.yml", &built("environment: { DURABILITY: 1 }")), weak],
            "acks = 1",
        ),
        (&[("compose.yml", &shared), weak], "acks = 0"),
        (
            &[(
                "compose.yml",
                &service(&format!(
                    "{sound}\n    command: java -jar a.jar --spring.kafka.producer.acks=0"
                )),
            )],
            "acks = 0",
        ),
        (
            &[(
                "compose.yml",
                &service("environment: { JAVA_TOOL_OPTIONS: -Dspring.kafka.producer.acks=0 }"),
            )],
            "acks = 0",
        ),
        (
            &[("compose.yml", &service("environment: { CONNECT_PRODUCER_ACKS: 0 }"))],
            "left out CONNECT_PRODUCER_ACKS",
        ),
        (
            &[
                ("compose.yml", extending),
                (
                    "base/base.yml",
                    &service("environment: { SPRING_KAFKA_PRODUCER_ACKS: 0 }"),
                ),
            ],
            "acks = 0",
        ),
        (
            &[("k.yaml", &(cluster.clone() + config_map))],
            "left out this ConfigMap",
        ),
        (&[("application.properties", app_key)], "left out app.kafka.acks"),
        (
            &[("k.yaml", &cluster), ("topics.txt", &running)],
            "left out its replication factor of 1",
        ),
        (
            &[(
                "server.properties",
                "default.replication.factor=1\nmin.insync.replicas=2\n",
            )],
            "\nreplication_factor = 1",
        ),
        (
            &[("k.yaml", &cluster), ("../shared/producer.properties", "acks=0\n")],
            "acks = 0",
        ),
    ];
    for (number, (files, expected)) in cases.into_iter().enumerate() {
        for (path, text) in files {
            dir.write(&format!("{number}/in/{path}"), text);
        }
        if dir.0.join(format!("{number}/shared")).exists() {
            let linked = Command::new("ln")
                .args(["-s", "../shared", &format!("{number}/in")])
                .current_dir(&dir.0)
                .status();
            assert!(linked.unwrap().success());
        }
        dir.real(&format!("init {number}.toml --from {number}/in")).ended(0);
        let scenario = dir
            .text(&format!("{number}.toml"))
            .replace("\"0\"", "0")
            .replace("\"1\"", "1")
            .replace("\"acks\"", "acks");
        assert!(scenario.contains(expected), "{expected}: {scenario}");
    }
    let near_miss = "spring.kafka.producer.acks=${app.kafka.acks}\napp.kafka.acks=1\ncassandra.replication-factor=1\n";
    dir.write(
        "app/src/main/application.properties",
        &format!("{near_miss}spring.kafka.listener.ack-mode=record\n"),
    );
    let contents = "spring.kafka.producer.retries=7\n";
    dir.write("app/src/test/application.properties", contents);
    dir.real("init s.toml --from app").ended(0);
    assert!(!dir.text("s.toml").contains("retries"));
    assert!(!dir.text("s.toml").contains("not_checked ="));
}
