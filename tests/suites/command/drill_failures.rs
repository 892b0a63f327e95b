//! Tests of the `trial drill` failures that depend on disks, hardware or narrow time windows. Each is tested along with
//! a similar case that passes.

use serde_json::Value;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    a_slow_broker_is_shown_and_fails_no_drill,
    #[ignore = "long"]
    a_disk_that_fills_fails_a_drill_and_less_retention_cures_it,
    #[ignore = "long"]
    many_topics_fill_a_disk_together,
    a_compacted_topic_gets_larger_volumes_instead_of_less_retention,
    a_disk_is_not_checked_without_rates_or_a_limit,
    a_nearly_full_or_offline_disk_is_reported,
    survivors_that_cannot_carry_the_load_fail_a_drill,
    #[ignore = "long"]
    ephemeral_storage_is_a_weakness_that_no_flush_cures,
    #[ignore = "long"]
    a_restart_exposes_weak_producers_under_a_light_load,
    a_restart_exposes_a_few_retries,
    #[ignore = "long"]
    a_quorum_must_spare_a_controller_and_its_disk,
    lost_offsets_are_cured_in_the_offsets_topic,
    a_probing_load_shows_failed_transactional_sends,
    a_busy_group_has_the_outage_of_its_topic,
    #[ignore = "long"]
    a_commit_interval_is_blamed_only_if_it_turns_commits_off,
    a_loss_is_cured_although_sarama_still_fails_sends,
    nothing_starts_on_a_coordinator_whose_appends_stall,
];

const DISKS: &str = "cluster = { config = { 'min.insync.replicas' = 2 }, hardware = { disk_size = '1GiB' } }
    topics = [{ name = 'logs', partitions = 3 }, { name = 'small' }]
    producers = [
      { name = 'shipper', topic = 'logs', rate = 50, record_size = 1000 },
      { name = 'app', topic = 'small', rate = 0.1 },
    ]\n";
const SOUND: &str = include_str!("drills/sound.toml");

fn drill(dir: &TestDir, scenario: &str, arguments: &str) -> CommandOutput {
    dir.write("cluster.toml", scenario);
    dir.real(&format!("drill cluster.toml --out out {arguments}"))
}

/// The harm to a topic or group in each row of the last drill.
fn harms(dir: &TestDir, name: &str) -> Vec<String> {
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let results = dir.json("out/drill.json");
    let mut found = Vec::new();
    for cell in items(&results["rows"]).iter().flat_map(|row| items(&row["cells"])) {
        if cell["subject"]["topic"] == name || cell["subject"]["group"] == name {
            let harms = items(&cell["harms"]);
            found.push(Vec::from_iter(harms.iter().filter_map(Value::as_str)).join(" "));
        }
    }
    found
}

fn a_slow_broker_is_shown_and_fails_no_drill(dir: &TestDir) {
    let output = drill(dir, SOUND, "--only slow-broker").ended(0);
    output.prints("still sends heartbeats").prints("No setting cures this");
    assert_eq!(harms(dir, "orders"), ["outage"]);
}

fn a_disk_that_fills_fails_a_drill_and_less_retention_cures_it(dir: &TestDir) {
    let output = drill(dir, DISKS, "--only disk-fills").ended(1);
    output
        .prints("fills from empty in about 5.96 h")
        .prints("Cure: retention.bytes=");
    output.prints("h of records instead of 7 d");
    assert_eq!(harms(dir, "logs"), ["outage"]);
    assert!(harms(dir, "small").is_empty());
    dir.real("drill out/cured.toml --only disk-fills").ended(0);

    // Seven days of records, plus one segment per partition, take 33.5 GB.
    let sized = |size: &str| drill(dir, &DISKS.replace("1GiB", size), "--only disk-fills");
    sized("30GB").ended(1);
    sized("36GB").ended(0).prints("retention allows 33.5 GB");
    sized("45GB").ended(0).prints("passed: no loss");
}

fn many_topics_fill_a_disk_together(dir: &TestDir) {
    // Each topic keeps two segments of 1.8 GB on each broker, which makes 144 GB in all.
    let names = Vec::from_iter((0..40).map(|number| format!("'topic-{number}'")));
    let topics = Vec::from_iter(names.iter().map(|name| format!("{{ name = {name} }}")));
    let text = format!(
        "cluster.config = {{ 'log.retention.ms' = 360000000, 'log.roll.ms' = 360000000, 'log.segment.bytes' = 2000000000 }}
         topics = [{}]
         producers = [{{ name = 'app', topics = [{}], rate = 20, record_size = 10000 }}]",
        topics.join(", "),
        names.join(", ")
    );
    let sized = |size: &str| {
        let arguments = format!("--only disk-fills --set cluster.hardware.disk_size={size}");
        drill(dir, &text, &arguments)
    };
    for size in ["10GB", "125GB"] {
        sized(size).ended(1).prints("Cure: retention.bytes=");
        assert_eq!(harms(dir, "topic-39"), ["outage"]);
    }
    sized("180GB").ended(0).prints("passed: no loss");
}

fn a_compacted_topic_gets_larger_volumes_instead_of_less_retention(dir: &TestDir) {
    let compacted = DISKS.replace(
        "partitions = 3",
        "partitions = 3, config = { 'cleanup.policy' = 'compact' }",
    );
    let output = drill(dir, &compacted, "--only disk-fills").ended(1);
    output.prints("Cure: volumes of 5 GiB");
    assert!(!output.out.contains("retention.bytes="));
}

fn a_disk_is_not_checked_without_rates_or_a_limit(dir: &TestDir) {
    let unknown = DISKS.replace("rate = 50", "rate = 50, assumed_rate = true");
    let with = |config: &str| {
        let text = unknown.replace("partitions = 3", &format!("partitions = 3, config = {{ {config} }}"));
        drill(dir, &text, "--only disk-fills")
    };
    with("").ended(2).prints("not checked");
    with("'retention.bytes' = 100000000, 'segment.bytes' = 50000000").ended(0);
    with("'retention.bytes' = 1073741824")
        .ended(2)
        .prints("retention allows 3.2 GB");
    let output = with("'retention.bytes' = 1073741824, 'retention.ms' = -1").ended(1);
    output.prints("fills before retention.bytes is reached");
    output.prints("Cure: retention.bytes=");
}

fn a_nearly_full_or_offline_disk_is_reported(dir: &TestDir) {
    for (disk, expected) in [
        ("size = '1TB', used = '900GB'", "the disk of broker 2 is 90 % full"),
        ("size = '1TB', used = '800GB'", "passed: no loss"),
        ("offline = true", "broker 2 has an offline log directory"),
    ] {
        let text = format!("{SOUND}described.disks = [{{ broker = 2, {disk} }}]");
        drill(dir, &text, "--only disk-fills").prints(expected);
    }
}

fn survivors_that_cannot_carry_the_load_fail_a_drill(dir: &TestDir) {
    // The groups read 800 kB/s together.
    let text = "topics = [{ name = 'requests', partitions = 6, replication_factor = 2 }]
        producers = [{ name = 'edge', topic = 'requests', rate = 10, record_size = 40000 }]
        workers = [{ name = 'a', topics = ['requests'] }, { name = 'b', topics = ['requests'] }]
        [cluster]
        brokers = 2
        dedicated_controllers = 3
        hardware = { nic = '680kB/s', shared_nic = true }
        config = { 'offsets.topic.replication.factor' = 2 }";
    let output = drill(dir, text, "--only survivor-load").ended(1);
    output
        .prints("their network is saturated")
        .prints("Cure: three brokers");
    drill(dir, &text.replace("680kB", "1000kB"), "--only survivor-load")
        .ended(0)
        .prints("passed: no loss");
}

fn ephemeral_storage_is_a_weakness_that_no_flush_cures(dir: &TestDir) {
    let disks = [1, 2, 3].map(|broker| format!("{{ broker = {broker}, ephemeral = true }}"));
    let text = format!("{SOUND}described.disks = [{}]", disks.join(", "));
    let output = drill(dir, &text, "--only ephemeral-storage").ended(0);
    output.prints("Cure: persistent volumes").prints("lesser weaknesses");
    assert_eq!(harms(dir, "orders"), [""]);

    drill(
        dir,
        &text,
        "--only ephemeral-storage --set topics.0.replication_factor=1",
    )
    .ended(1);
    assert!(harms(dir, "orders")[0].contains("loss"));

    let flushed = "--only power-loss --set topics.0.config.flush.messages=1";
    drill(dir, &text, flushed).ended(0).prints("ephemeral storage");
    assert!(harms(dir, "orders")[0].contains("loss"));
    drill(dir, SOUND, flushed).ended(0);
    assert!(!harms(dir, "orders")[0].contains("loss"));
}

fn a_restart_exposes_weak_producers_under_a_light_load(dir: &TestDir) {
    for (config, expected) in [
        ("retries = 0, 'enable.idempotence' = false", "failed-sends"),
        ("'trial.client' = 'sarama'", "loss"),
        ("'trial.client' = 'kafka-go'", "loss"),
        ("retries = 5", "failed-sends"),
        ("retries = 20", ""),
    ] {
        let text = SOUND.replace("rate = 10", &format!("rate = 0.1, config = {{ {config} }}"));
        for seed in 0..3 {
            drill(dir, &text, &format!("--only rolling-restart --no-cures --seed {seed}"));
            let found = &harms(dir, "orders")[0];
            assert!(
                found.ends_with(expected) && found.is_empty() == expected.is_empty(),
                "{config}, seed {seed}: {found}"
            );
            assert_eq!(harms(dir, "billing"), [""], "{config}, seed {seed}");
        }
    }
}

fn a_restart_exposes_a_few_retries(dir: &TestDir) {
    let with = |retries: u32| {
        let arguments = format!("--only rolling-restart --verbose --set producers.0.config.retries={retries}");
        drill(dir, SOUND, &arguments).ended(0)
    };
    with(5).prints("retries=5 gives up before the failover. Cure: retries=");
    with(10).prints("a few seconds late").prints("passed: no loss");
}

fn a_quorum_must_spare_a_controller_and_its_disk(dir: &TestDir) {
    let with = |count: u32| {
        let only = "--only controller-crash,controller-disk-loss";
        drill(
            dir,
            SOUND,
            &format!("{only} --set cluster.dedicated_controllers={count}"),
        )
    };
    let output = with(1).ended(1);
    output
        .prints("the cluster loss [1]")
        .prints("only 1 voter. Cure: three controllers");
    assert!(!with(2).ended(1).out.contains("loss ["));
    with(3).ended(0).prints("in 2 single failures");
}

fn lost_offsets_are_cured_in_the_offsets_topic(dir: &TestDir) {
    let text = "topics = [{ name = 'orders', partitions = 3, config = { 'min.insync.replicas' = 2 } }]
        producers = [{ name = 'shop', topic = 'orders', rate = 5 }]
        workers = [{ name = 'billing', count = 2, topics = ['orders'], commit = 'auto', consumer = { 'auto.offset.reset' = 'latest' } }]
        cluster = { dedicated_controllers = 3, config = { 'offsets.topic.replication.factor' = 2 } }";
    let output = drill(dir, text, "--only lag-and-disk-loss");
    output.prints("Cure: reassign __consumer_offsets to 3 replicas");
    assert!(!output.out.contains("earliest"), "{}", output.out);
}

fn a_probing_load_shows_failed_transactional_sends(dir: &TestDir) {
    let text = "topics = [{ name = 'orders', partitions = 3, config = { 'min.insync.replicas' = 2 } }]
        [[producers]]
        name = 'checkout'
        topic = 'orders'
        rate = 20
        transactions = { size = 10 }
        config = { 'trial.client' = 'librdkafka', 'transactional.id' = 't', 'transaction.timeout.ms' = 10000 }";
    drill(dir, text, "--only broker-crash --no-cures").prints("gives up before the failover");
    drill(dir, &text.replace("10000", "30000"), "--only broker-crash").prints("passed: no loss");
}

fn a_busy_group_has_the_outage_of_its_topic(dir: &TestDir) {
    let text = "topics = [{ name = 'audit', replicas = [[1]] }, { name = 'orders', partitions = 3 }]
        producers = [{ name = 'app', topics = ['audit', 'orders'], rate = 30 }]
        workers = [{ name = 'reader', count = 2, topics = ['audit', 'orders'], processing = '10ms' }]";
    drill(dir, text, "--only broker-crash --no-cures").ended(1);
    // The drill crashes each of two brokers under two loads. Only the first broker has the replica of `audit`.
    assert_eq!(harms(dir, "reader"), ["outage", "outage", "", ""]);
}

fn a_commit_interval_is_blamed_only_if_it_turns_commits_off(dir: &TestDir) {
    let interval = "--set workers.0.consumer.auto.commit.interval.ms";
    drill(dir, SOUND, &format!("--only consumer-crash {interval}=30000"))
        .ended(0)
        .prints("passed: no loss");
    // A group that never commits never settles, so the limit ends its trial early.
    let librdkafka = "--set workers.0.consumer.trial.client=librdkafka --set limits.events=100000";
    drill(dir, SOUND, &format!("--only broker-crash {librdkafka} {interval}=0"))
        .ended(1)
        .prints("turns periodic commits off. Cure: auto.commit.interval.ms=5000");
}

fn a_loss_is_cured_although_sarama_still_fails_sends(dir: &TestDir) {
    let text = "topics = [{ name = 'orders', partitions = 3, config = { 'min.insync.replicas' = 2 } }]
        producers = [{ name = 'checkout', topic = 'orders', rate = 10, config = { 'trial.client' = 'sarama' } }]";
    let output = drill(dir, text, "--only broker-crash").ended(1);
    output.prints("Cure: Producer.RequiredAcks=WaitForAll");
}

fn nothing_starts_on_a_coordinator_whose_appends_stall(dir: &TestDir) {
    // The early clients make the brokers create the internal topics, and the late ones start during the stall.
    let text = "duration = '40s'
        internal_topics = [
          { name = '__consumer_offsets', replicas = [[1, 2, 3]] },
          { name = '__transaction_state', replicas = [[1, 2, 3]] },
        ]
        topics = [{ name = 'orders', replicas = [[2, 3]] }]
        producers = [
          { name = 'first', topic = 'orders', rate = 10, stop = '10s', config = { 'transactional.id' = 'first' } },
          { name = 'second', topic = 'orders', rate = 10, start = '21s', config = { 'transactional.id' = 'second' } },
        ]
        workers = [
          { name = 'early', topics = ['orders'], stop = '10s' },
          { name = 'late', topics = ['orders'], start = '21s', commit = 'auto', consumer = { 'auto.offset.reset' = 'earliest' } },
        ]
        faults = [{ at = '20s', for = '12s', stall_appends = 'broker 1' }]
        measures = [
          { that = 'processed(late)', from = '20s', until = '31s', below = 1 },
          { that = 'acked(second)', from = '20s', until = '31s', below = 1 },
          { that = 'processed(late)', from = '32s', above = 1 },
        ]
        [cluster]
        dedicated_controllers = 3
        config = { 'offsets.topic.num.partitions' = 1, 'transaction.state.log.num.partitions' = 1 }";
    for version in ["3.9", "4.4"] {
        let run = format!("run stall.toml --seed 0 --set cluster.version={version}");
        dir.write("stall.toml", text);
        dir.real(&run).ended(0);
        dir.write("stall.toml", &text.replace("stall_appends", "stuck_disk"));
        dir.real(&run).ended(1);
    }
}
