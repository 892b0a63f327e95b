//! Client libraries in imports, drills and grids.

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    a_cure_has_the_names_of_its_library_and_keeps_that,
    a_background_commit_loses_the_record_in_progress,
    a_drill_says_what_no_setting_cures,
    #[ignore = "long"]
    a_drill_does_not_pass_producers_of_an_unknown_library,
    weaker_defaults_are_tried_where_they_can_lose,
    #[ignore = "long"]
    why_names_the_library_beside_its_own_settings,
    a_grid_compares_libraries,
    #[ignore = "long"]
    each_library_gets_its_causes_and_cures,
];

const SOUND: &str = include_str!("drills/sound.toml");

fn drill(dir: &TestDir, library: &str, arguments: &str) -> CommandOutput {
    dir.write("shop.toml", &SOUND.replace(", commit = \"auto\"", ""));
    let sets =
        format!("--set producers.0.config.trial.client={library} --set workers.0.consumer.trial.client={library}");
    dir.real(&format!("drill shop.toml --out out {sets} {arguments}"))
}

fn a_cure_has_the_names_of_its_library_and_keeps_that(dir: &TestDir) {
    let output = drill(dir, "sarama", "--only broker-crash").ended(1);
    output
        .prints("Producer.RequiredAcks=WaitForLocal (sarama's default)")
        .prints("Net.MaxOpenRequests=1")
        .prints("Producer.Retry.Max=3 (sarama's default) is used up");
    let cured = dir.text("out/cured.toml");
    cured.assert_contains("Producer.Idempotent");
    cured.assert_lacks("enable.idempotence");
    let output = dir.real("drill out/cured.toml --only broker-crash").ended(0);
    output.prints("passed: no loss and no lasting outage");
    // After one crash, a new leader takes over at once. After a power loss, there is no leader for a while.
    let output = dir.real("drill out/cured.toml --only power-loss --no-cures").ended(0);
    output.prints("sarama fails a send while its partition has no leader");
}

fn a_background_commit_loses_the_record_in_progress(dir: &TestDir) {
    let crash = "--only consumer-crash --set workers.0.processing=0ms";
    let output = drill(dir, "librdkafka", crash).ended(1);
    output.prints("Cure: enable.auto.offset.store=false, and store each offset after processing");
    let stores_later = format!("{crash} --set workers.0.consumer.enable.auto.offset.store=false");
    drill(dir, "librdkafka", &stores_later).ended(0);
}

fn a_drill_says_what_no_setting_cures(dir: &TestDir) {
    let output = drill(dir, "franz-go", "--only consumer-hang --set workers.0.count=1").ended(1);
    output
        .prints("billing outage")
        .prints("No setting cures this: it takes a liveness probe");
    assert!(!dir.0.join("out/cured.toml").exists());
}

fn a_drill_does_not_pass_producers_of_an_unknown_library(dir: &TestDir) {
    let topics = "Topic: orders\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: min.insync.replicas=2\n\
                  \tTopic: orders\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,2,3\n";
    dir.write("topics.txt", topics);
    dir.real("init java.toml --from topics.txt").ended(0);
    let flags = "--only broker-crash --set producers.0.rate=5 --junit junit.xml";
    let output = dir.real(&format!("drill java.toml {flags} --out out")).ended(2);
    let results = dir.json("out/drill.json");
    assert_eq!(results["assumed_clients"]["producers"][0], "producer");
    let lost = results["rows"][0]["weaker_defaults"][0]["lost"].as_u64().unwrap();
    assert!(lost > 1);
    let measured = format!("defaults lose {lost} records");
    output
        .prints("not checked: failure with the real producers")
        .prints(&measured);
    output
        .last_line()
        .assert_ends_with("; 2 risks; assumes Java producers, and Java consumers in consumer");
    for text in [dir.text("out/drill.md"), dir.text("junit.xml")] {
        assert!(text.contains(&measured), "{text}");
    }
    for command in ["merge out", "report out"] {
        assert_eq!(dir.real(command).ended(2).last_line(), output.last_line());
    }

    dir.real("init known.toml --from topics.txt --client franz-go").ended(0);
    let output = dir.real(&format!("drill known.toml {flags}")).ended(0);
    let (verdict, caveats) = output.last_line().split_once("; ").unwrap();
    verdict.assert_starts_with("passed");
    assert_eq!(caveats, "2 risks; assumes producers with franz-go's defaults");
}

fn weaker_defaults_are_tried_where_they_can_lose(dir: &TestDir) {
    let topics = r#"topics=[{name="orders",replicas=[[1,2,3]]},{name="idle",replicas=[[3,1,2]]}]"#;
    let output = drill(dir, "java", &format!("--only broker-crash --verbose --set {topics}")).ended(0);
    let line = output
        .out
        .lines()
        .find(|line| line.starts_with("assumed: when"))
        .unwrap();
    line.assert_contains("when broker 3 crashes");
    line.assert_lacks("lose 0");
}

fn why_names_the_library_beside_its_own_settings(dir: &TestDir) {
    let scenario = r#"duration = "8s"
forbid = ["lost"]
cluster = { dedicated_controllers = 1, config = { "broker.session.timeout.ms" = 3000, "broker.heartbeat.interval.ms" = 500 } }
topics = [{ name = "orders", replicas = [[1, 2, 3]] }]
producers = [{ name = "shop", topic = "orders", rate = 30, config = { "trial.client" = "sarama", "Producer.Retry.Max" = 4 } }]
faults = [{ at = "3s", for = "400ms", partition = [["broker 1"]] }, { at = "3200ms", for = "4s", kill = "broker 1" }]
"#;
    dir.write("shop.toml", scenario);
    let output = dir.real("why shop.toml --seed 0 --reruns 2").ended(1);
    let (needed, _) = output.out.split_once("not needed").unwrap();
    assert!(needed.contains("trial.client = \"sarama\""), "{}", output.out);
}

fn a_grid_compares_libraries(dir: &TestDir) {
    dir.write("shop.toml", &format!("duration = '12s'\n{SOUND}"));
    let axes = r#"--vary producers.shop.config."trial.client"=java,kafka-go --vary workers.billing.consumer.trial.client=sarama"#;
    let output = dir
        .real(&format!(
            "run shop.toml --seed 0 --json {axes} --set forbid=['key-moved']"
        ))
        .ended(1);
    let verdicts = Vec::from_iter(output.json().iter().filter_map(|trial| trial["as_expected"].as_bool()));
    assert_eq!(verdicts[..2], [true, false], "{}", output.out);
}

fn each_library_gets_its_causes_and_cures(dir: &TestDir) {
    for line in include_str!("drills/libraries.txt").lines().skip(1) {
        let [library, kind, exit, cause, cure, keys] = Vec::from_iter(line.split('|').map(str::trim))[..] else {
            panic!("{line}");
        };
        let sets: String = keys.split_whitespace().map(|key| format!(" --set {key}")).collect();
        let output = drill(dir, library, &format!("--only {kind}{sets}")).ended(exit.parse().unwrap());
        output.prints(cause).prints(cure);
        if dir.0.join("out/cured.toml").exists() {
            let linted = dir.real("lint out/cured.toml").ended(0);
            assert!(
                !linted.err.contains("refuses") && dir.text("out/cured.toml").contains(library),
                "{line}"
            );
        }
    }
}
