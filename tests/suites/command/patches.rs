//! Cures must work: once a runbook's patch is applied to the user's files, their weaknesses are gone.

use std::collections::BTreeSet;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;

use serde_json::Value;

use crate::Test;
use crate::deployments::{Deployment, SECRET};
use crate::drills::{cells, items};
use crate::test_dir::{CommandOutput, TestDir, unwrapped};

pub const TESTS: &[(&str, Test)] = tests![
    the_generated_deployments_have_every_weakness,
    #[ignore = "long"]
    a_patch_cures_a_few_generated_deployments,
    a_patch_has_no_value_that_needs_more_brokers,
    a_cure_with_restarts_is_verified_against_a_leader,
    what_an_import_left_out_is_a_doubt_of_a_run_too,
    #[ignore = "long"]
    a_patch_cures_many_generated_deployments,
];

const MANY: Range<u64> = 0..60;
/// Each generated weakness shows in one of these failures.
const REVEALING: &str = "--only broker-crash,rolling-restart,lost-responses";

fn the_generated_deployments_have_every_weakness(_: &TestDir) {
    let weaknesses = MANY.flat_map(|seed| Deployment::generate(seed).weaknesses);
    assert_eq!(BTreeSet::from_iter(weaknesses).len(), 13);
}

fn a_patch_cures_a_few_generated_deployments(_: &TestDir) {
    assert_cured(0..4, REVEALING);
}

fn a_patch_cures_many_generated_deployments(_: &TestDir) {
    assert_cured(MANY, "");
}

fn a_patch_has_no_value_that_needs_more_brokers(dir: &TestDir) {
    let compose = "services:
  kafka:
    image: apache/kafka:4.1.2
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  init:
    image: apache/kafka:4.1.2
    command: kafka-topics.sh --bootstrap-server kafka:9092 --create --topic orders --replication-factor 1
";
    dir.write("compose.yml", compose);
    dir.real("init --from compose.yml").ended(0);
    dir.real("drill scenario.toml --only broker-crash --set producers.0.rate=5 --out out");
    let runbook = unwrapped(&dir.text("out/runbook.md"));
    let (_, lacking) = runbook.split_once("**No patch has**").expect(&runbook);
    for change in ["three brokers", "`offsets.topic.replication.factor=3`"] {
        assert!(lacking.contains(change), "{lacking}");
    }
    assert!(!dir.0.join("out/runbook/files.patch").exists());
}

fn a_cure_with_restarts_is_verified_against_a_leader(dir: &TestDir) {
    let broker = |id| {
        format!(
            "  k{id}:
    image: apache/kafka:4.1.2
    environment:
      KAFKA_NODE_ID: {id}
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@k1:9093,2@k2:9093,3@k3:9093
"
        )
    };
    dir.write("compose.yml", &format!("services:\n{}", [1, 2, 3].map(broker).concat()));
    dir.write("producer.properties", "acks=1\n");
    dir.real("init --from compose.yml --from producer.properties --client java")
        .ended(0);
    // Curing the brokers' defaults needs restarts. After them, the broker that the drill crashes must lead again.
    dir.real("drill scenario.toml --only broker-crash --out out").ended(1);
    let patch = dir.text("out/runbook/files.patch");
    for line in ["KAFKA_DEFAULT_REPLICATION_FACTOR: 3", "+acks=all"] {
        assert!(patch.contains(line), "{patch}");
    }
}

fn what_an_import_left_out_is_a_doubt_of_a_run_too(dir: &TestDir) {
    let scenario = "duration = '5s'
        topics = [{ name = 'orders' }]
        producers = [{ name = 'shop', topic = 'orders', rate = 5 }]
        described.not_checked = ['the import left out `paused-replicas`']";
    dir.write("shop.toml", scenario);
    dir.real("run shop.toml --seed 0")
        .ended(2)
        .prints("left out `paused-replicas`");
    dir.real("run shop.toml --seed 0 --set described.not_checked=[]")
        .ended(0);
}

/// Asserts that the patch cures each generated deployment. The folder of a failing deployment is kept.
fn assert_cured(seeds: Range<u64>, flags: &str) {
    let mut broken = Vec::new();
    for seed in seeds.clone() {
        let deployment = Deployment::generate(seed);
        let name = format!("deployment-{seed}-of-{}", seeds.end);
        if catch_unwind(AssertUnwindSafe(|| cure(&TestDir::new(&name), &deployment, flags))).is_err() {
            eprintln!(
                "{name} broke the law: {:?} {:?}",
                deployment.format, deployment.weaknesses
            );
            broken.push(seed);
        }
    }
    assert!(
        broken.is_empty(),
        "{} of {} broke: {broken:?}",
        broken.len(),
        seeds.count()
    );
}

fn cure(dir: &TestDir, deployment: &Deployment, flags: &str) {
    for (path, text) in &deployment.files {
        dir.write(path, text);
    }
    dir.real("init trial/weak.toml --from deploy").ended(0);
    dir.real(&format!("drill trial/weak.toml --jobs 1 --out weak {flags}"));
    let (runbook, patch) = (dir.text("weak/runbook.md"), dir.text("weak/runbook/files.patch"));
    for text in [
        &runbook,
        &patch,
        &dir.text("trial/weak.toml"),
        &dir.text("weak/drill.json"),
    ] {
        assert!(!text.contains(SECRET), "{text}");
    }
    for (path, text) in &deployment.files {
        assert_eq!(dir.text(path), *text, "Trial must not edit {path}");
    }

    let command = runbook
        .lines()
        .find(|line| line.starts_with("git "))
        .expect("a command");
    CommandOutput::by(Command::new("sh").args(["-c", command]).current_dir(dir.0.join("weak"))).ended(0);
    for (path, before) in &deployment.files {
        let after = dir.text(path);
        assert_eq!(comments(&after), comments(before), "{path}");
        let has_bare_newline = |text: &str| text.replace("\r\n", "").contains('\n');
        assert_eq!(has_bare_newline(&after), has_bare_newline(before), "{path}");
    }

    // Add a topic that sets none of the cured settings, so that it tests the brokers' defaults.
    dir.write("deploy/later.properties", "segment.ms=86400000\n");
    dir.real("init trial/cured.toml --from deploy --client java").ended(0);
    let output = dir.real(&format!(
        "drill trial/cured.toml --jobs 1 --no-cures --json --out cured {REVEALING}"
    ));
    let results = &output.ended(0).json()[0];
    let is_later = |cell: &Value| cell["subject"]["topic"] == "later";
    assert!(cells(results).any(is_later), "{results}");
    let harmed = Vec::from_iter(cells(results).filter(|cell| cell["harms"].is_array()));
    assert!(harmed.is_empty(), "{harmed:#?}");
    dir.real(&format!(
        "drill trial/cured.toml --jobs 1 --no-cures --out all --no-strict {flags}"
    ))
    .ended(0);
    for risk in items(&results["risks"]).filter_map(Value::as_str) {
        assert!(!risk.contains("replication.factor"), "{risk}");
    }
}

fn comments(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| Some(line.split_once('#')?.1)).collect()
}
