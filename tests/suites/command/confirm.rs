//! Tests of what `trial confirm` rejects before it starts a node. `tests/interop/test_confirm.py` runs real nodes.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    what_cannot_carry_over_is_named,
    disk_faults_acls_and_small_segments_are_accepted,
    what_cannot_be_judged_is_named_before_kafka_is_looked_for,
    confirm_runs_programs_only_with_exec,
    what_is_missing_for_kafka_is_named,
];

/// Runs `trial confirm` with only the test directory's `bin` on the `PATH`, and expects a usage error.
fn refused(dir: &TestDir, flags: &str) -> CommandOutput {
    let mut command = dir.command(&format!("confirm scenarios/shop.toml {flags}"));
    command.env_remove("KAFKA_HOME").env_remove("JAVA_HOME");
    command
        .env("PATH", dir.0.join("bin"))
        .env("XDG_CACHE_HOME", dir.0.join("cache"));
    let output = CommandOutput::by(&mut command).ended(64);
    assert!(!dir.0.join("trial-runs").exists());
    output
}

fn install(dir: &TestDir, tool: &str, script: &str) {
    let path = format!("bin/{tool}");
    dir.write(&path, &format!("#!/bin/sh\n{script}\n"));
    fs::set_permissions(dir.0.join(path), PermissionsExt::from_mode(0o755)).expect("the script exists");
}

fn what_cannot_carry_over_is_named(dir: &TestDir) {
    let faults = r#"faults = [{ at = "5s", bit_rot = "broker 1" }]
        nemesis.weights = { omit_topic = 1 }"#;
    dir.scenario("shop", "passes", faults);
    refused(dir, "--kafka 4.4.0 --quirk truncate-to-high-watermark")
        .prints("the fault `bit_rot`")
        .prints("the fault `omit_topic`")
        .prints("the quirk `truncate-to-high-watermark`");
}

fn disk_faults_acls_and_small_segments_are_accepted(dir: &TestDir) {
    let keys = r#"deployable = false
        faults = [{ at = "5s", for = "1s", power_loss = "broker 1" }]
        authorizer.acls = [{ user = "*", allow = ["All"], topic = "*" }]
        nemesis.weights = { slow_disk = 1, revoke_acl = 1 }"#;
    dir.scenario("shop", "passes", keys);
    refused(dir, "--set cluster.config.log.segment.bytes=20000").prints("no Kafka was named");
}

fn what_cannot_be_judged_is_named_before_kafka_is_looked_for(dir: &TestDir) {
    let bounds = r#"expect = ["reprocessed"]
        at_least = { duplicate = 1 }
        at_most = { livelock = 1, lost-write = 1 }
        measures = [{ that = "bytes_in()", below = 1 }, { that = "publish_latency()", below = "1s" }]"#;
    dir.scenario("shop", "passes", bounds);
    let output = refused(dir, "--quiet");
    let named = output
        .err
        .lines()
        .filter_map(|line| line.strip_prefix("warning: not checked on Kafka: ")?.split(',').next());
    assert_eq!(
        Vec::from_iter(named),
        [
            "duplicate in `at_least`",
            "livelock in `at_most`",
            "reprocessed",
            "the measure bytes_in()"
        ]
    );
}

fn confirm_runs_programs_only_with_exec(dir: &TestDir) {
    dir.scenario(
        "shop",
        "passes",
        r#"programs = [{ name = "billing", command = ["/bin/true"] }]"#,
    );
    dir.trial("confirm scenarios/shop.toml --kafka scenarios")
        .ended(4)
        .prints("`--exec`");
}

fn what_is_missing_for_kafka_is_named(dir: &TestDir) {
    dir.scenario("shop", "passes", "");
    refused(dir, "").prints("KAFKA_HOME");
    refused(dir, "--kafka scenarios").prints("`scenarios` has no libs/kafka_*.jar");
    refused(dir, "--kafka 3.8.1").prints("Kafka 3.8.1 is not supported");
    refused(dir, "--kafka 4.0.0").prints("use 3.9, or 4.1 or later");
    refused(dir, "--kafka 4.4.0").prints("Java 17 or later, and `java` cannot be run");
    install(dir, "java", "echo openjdk 11.0.2");
    refused(dir, "--kafka 4.4.0").prints("`java` is older");
    install(dir, "java", "echo openjdk 21.0.2");
    refused(dir, "--kafka 4.4.0").prints("needs Maven");
    install(dir, "mvn", "echo no such artifact; exit 1");
    refused(dir, "--kafka 4.4.0").prints("failed to fetch Kafka 4.4.0 with Maven: no such artifact");
    assert!(!dir.0.join("cache/trial/kafka/4.4.0").exists());
}
