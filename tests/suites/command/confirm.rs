//! What `trial confirm` refuses before it starts a node. `tests/interop/test_confirm.py` runs real nodes.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::Test;
use crate::place::{Place, Said};

pub const TESTS: &[(&str, Test)] = tests![
    what_cannot_carry_over_is_named,
    disk_faults_acls_and_small_segments_are_accepted,
    what_cannot_be_judged_is_named_before_kafka_is_looked_for,
    confirm_runs_programs_only_with_exec,
    what_is_missing_for_kafka_is_named,
];

/// Only the tools in the place's `bin` exist.
fn refused(place: &Place, flags: &str) -> Said {
    let mut command = place.command(&format!("confirm scenarios/shop.toml {flags}"));
    command.env_remove("KAFKA_HOME").env_remove("JAVA_HOME");
    command
        .env("PATH", place.0.join("bin"))
        .env("XDG_CACHE_HOME", place.0.join("cache"));
    let said = Said::by(&mut command).ended(64);
    assert!(!place.0.join("trial-runs").exists());
    said
}

fn install(place: &Place, tool: &str, script: &str) {
    let path = format!("bin/{tool}");
    place.write(&path, &format!("#!/bin/sh\n{script}\n"));
    fs::set_permissions(place.0.join(path), PermissionsExt::from_mode(0o755)).expect("the script exists");
}

fn what_cannot_carry_over_is_named(place: &Place) {
    let faults = r#"faults = [{ at = "5s", bit_rot = "broker 1" }]
        nemesis.weights = { omit_topic = 1 }"#;
    place.scenario("shop", "passes", faults);
    refused(place, "--kafka 4.4.0 --quirk truncate-to-high-watermark")
        .prints("the fault `bit_rot`")
        .prints("the fault `omit_topic`")
        .prints("the quirk `truncate-to-high-watermark`");
}

fn disk_faults_acls_and_small_segments_are_accepted(place: &Place) {
    let keys = r#"deployable = false
        faults = [{ at = "5s", for = "1s", power_loss = "broker 1" }]
        authorizer.acls = [{ user = "*", allow = ["All"], topic = "*" }]
        nemesis.weights = { slow_disk = 1, revoke_acl = 1 }"#;
    place.scenario("shop", "passes", keys);
    refused(place, "--set cluster.config.log.segment.bytes=20000").prints("no Kafka was named");
}

fn what_cannot_be_judged_is_named_before_kafka_is_looked_for(place: &Place) {
    let bounds = r#"expect = ["reprocessed"]
        at_least = { duplicate = 1 }
        at_most = { livelock = 1, lost-write = 1 }
        measures = [{ that = "bytes_in()", below = 1 }, { that = "publish_latency()", below = "1s" }]"#;
    place.scenario("shop", "passes", bounds);
    let said = refused(place, "--quiet");
    let named = said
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

fn confirm_runs_programs_only_with_exec(place: &Place) {
    place.scenario(
        "shop",
        "passes",
        r#"programs = [{ name = "billing", command = ["/bin/true"] }]"#,
    );
    place
        .trial("confirm scenarios/shop.toml --kafka scenarios")
        .ended(4)
        .prints("`--exec`");
}

fn what_is_missing_for_kafka_is_named(place: &Place) {
    place.scenario("shop", "passes", "");
    refused(place, "").prints("KAFKA_HOME");
    refused(place, "--kafka scenarios").prints("`scenarios` has no libs/kafka_*.jar");
    refused(place, "--kafka 3.8.1").prints("Kafka 3.8.1 is not supported");
    refused(place, "--kafka 4.0.0").prints("use 3.9, or 4.1 or later");
    refused(place, "--kafka 4.4.0").prints("Java 17 or later, and `java` cannot be run");
    install(place, "java", "echo openjdk 11.0.2");
    refused(place, "--kafka 4.4.0").prints("`java` is older");
    install(place, "java", "echo openjdk 21.0.2");
    refused(place, "--kafka 4.4.0").prints("needs Maven");
    install(place, "mvn", "echo no such artifact; exit 1");
    refused(place, "--kafka 4.4.0").prints("failed to fetch Kafka 4.4.0 with Maven: no such artifact");
    assert!(!place.0.join("cache/trial/kafka/4.4.0").exists());
}
