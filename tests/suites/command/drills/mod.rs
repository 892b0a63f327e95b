//! `trial drill`.

use serde_json::Value;
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_drill_verifies_a_cure_for_each_planted_weakness,
    #[ignore = "long"]
    planted_weaknesses_are_found_and_cured_in_pairs,
    #[ignore = "long"]
    all_pairs_of_planted_weaknesses_are_found_and_cured,
    #[ignore = "long"]
    a_sound_cluster_passes_its_drill,
    #[ignore = "long"]
    drills_give_the_same_answers_in_ten_seeds,
    #[ignore = "long"]
    a_drill_does_not_take_a_new_producer_for_a_weak_cluster,
    #[ignore = "long"]
    a_drill_tells_a_usual_wait_from_an_outage,
    #[ignore = "long"]
    a_cell_of_a_drill_replays_and_its_cured_file_passes,
    a_drill_suggests_no_cure_that_does_not_work,
    a_drill_does_not_pass_an_untested_failure,
    #[ignore = "long"]
    a_drill_fails_only_for_what_is_worse_than_its_baseline,
    a_weaker_drill_does_not_meet_its_baseline,
    a_drill_asks_nothing_of_what_it_leaves_to_a_run,
    a_bound_must_hold_at_the_peak_load,
    a_drill_counts_failed_sends_and_names_them_last,
    #[ignore = "long"]
    a_long_linger_hides_no_weak_producer,
    #[ignore = "long"]
    the_shards_of_a_drill_merge_into_the_whole,
    a_stored_drill_opens_and_a_damaged_one_is_refused,
    names_stay_text_in_the_outputs_of_a_drill,
    a_drill_refuses_what_it_cannot_judge,
];

const ACKS_1: &str = "--set producers.0.config.acks=1";
const STORED: &str = include_str!("drill.v1.json");

pub fn drill(dir: &TestDir, arguments: &str) -> CommandOutput {
    dir.write("sound.toml", include_str!("sound.toml"));
    dir.real(&format!("drill sound.toml {arguments}"))
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub fn cells(results: &Value) -> impl Iterator<Item = &Value> {
    items(&results["rows"]).flat_map(|row| items(&row["cells"]))
}

fn find_planted(dir: &TestDir, seed: u64) {
    for line in include_str!("planted.txt").lines().skip(1) {
        let [kind, subject, harm, cause, exit, keys] = Vec::from_iter(line.split('|').map(str::trim))[..] else {
            panic!("{line}");
        };
        let sets: String = keys.split_whitespace().map(|key| format!(" --set {key}")).collect();
        let output = drill(dir, &format!("--json --out out --seed {seed} --only {kind}{sets}"));
        let is_cured = |named: &Value| named["text"].to_string().contains(cause) && named["cure"].is_string();
        let is_found = cells(&output.json()[0]).any(|cell| {
            (cell["subject"]["topic"] == subject || cell["subject"]["group"] == subject)
                && items(&cell["harms"]).any(|found| found == harm)
                && items(&cell["causes"]).any(is_cured)
                && cell["cured"]["lost"] == 0
        });
        assert!(
            is_found && output.exit.to_string() == exit,
            "seed {seed}: {line}\n{}",
            output.err
        );
    }
}

/// Takes every `step`th pair of the weaknesses that a broker crash, consumer crash or disk loss reveals, plants both,
/// and applies all their cures.
fn cure_pairs(dir: &TestDir, step: usize) {
    let mut planted = Vec::new();
    for line in include_str!("planted.txt").lines() {
        if let [
            kind @ ("broker-crash" | "consumer-crash" | "disk-loss"),
            _,
            _,
            cause,
            "1",
            keys,
        ] = Vec::from_iter(line.split('|').map(str::trim))[..]
            && !keys.contains("=[")
            && !keys.contains("share")
        {
            planted.push((kind, cause, Vec::from_iter(keys.split_whitespace())));
        }
    }
    let owner = |key: &&str| key.split('.').next().map(str::to_owned);
    let mut pairs = Vec::new();
    for (index, one) in planted.iter().enumerate() {
        // Pair only weaknesses of different tables. Two in one table may set the same key, or contradict each other.
        let others = planted[..index].iter();
        pairs.extend(
            others
                .filter(|other| owner(&other.2[0]) != owner(&one.2[0]))
                .map(|other| [one, other]),
        );
    }
    assert!(pairs.len() > 20);
    for [one, other] in pairs.into_iter().step_by(step) {
        let sets: String = one
            .2
            .iter()
            .chain(&other.2)
            .map(|key| format!(" --set {key}"))
            .collect();
        let only = format!("--only broker-crash,{},{}", one.0, other.0);
        let output = drill(dir, &format!("{only} --out out --verbose{sets}")).ended(1);
        output.prints(one.1).prints(other.1);
        dir.real(&format!("drill out/cured.toml {only} --no-cures")).ended(0);
    }
}

fn planted_weaknesses_are_found_and_cured_in_pairs(dir: &TestDir) {
    cure_pairs(dir, 7);
}

fn all_pairs_of_planted_weaknesses_are_found_and_cured(dir: &TestDir) {
    cure_pairs(dir, 1);
}

fn pass_sound(dir: &TestDir, seed: u64) {
    let output = drill(dir, &format!("--out out --no-cures --verbose --seed {seed}")).ended(0);
    output.prints("passed: no loss and no lasting outage");
    output.prints("replicas acknowledge before they sync. Kafka relies on replicas");
    output.out.assert_lacks("flush.messages");
}

fn a_drill_verifies_a_cure_for_each_planted_weakness(dir: &TestDir) {
    find_planted(dir, 0);
}

fn a_sound_cluster_passes_its_drill(dir: &TestDir) {
    pass_sound(dir, 0);
}

fn drills_give_the_same_answers_in_ten_seeds(dir: &TestDir) {
    for seed in 0..10 {
        find_planted(dir, seed);
        pass_sound(dir, seed);
    }
}

fn a_drill_does_not_take_a_new_producer_for_a_weak_cluster(dir: &TestDir) {
    let sparse = "--only zone-cut --set cluster.brokers=6 --set topics.0.partitions=12 \
                  --set producers.0.count=20 --set producers.0.rate=0.6 --set producers.0.keys.count=90";
    drill(dir, sparse)
        .ended(0)
        .prints("passed: no loss and no lasting outage");
    // With the file's own sparse load, some partitions have not been written to when the failure comes.
    let full = format!("{sparse} --full-load");
    drill(dir, &full).ended(0).prints("(KAFKA-19880). Cure:");
    drill(dir, &format!("{full} --set topics.0.config.min.insync.replicas=3")).ended(1);
}

fn a_drill_tells_a_usual_wait_from_an_outage(dir: &TestDir) {
    for (kind, keys) in [
        ("consumer-crash", "workers.0.processing=150ms"),
        ("consumer-hang", "cluster.version=4.4 --set workers.0.share={}"),
        ("rolling-restart", "producers.0.config.linger.ms=20000"),
    ] {
        drill(dir, &format!("--only no-failure,{kind} --set {keys}")).ended(0);
        let fragile = "--set cluster.config.offsets.topic.replication.factor=1 --set cluster.config.share.coordinator.state.topic.replication.factor=1";
        let output = drill(dir, &format!("--only broker-crash --no-cures --set {keys} {fragile}")).ended(1);
        output.prints("billing outage");
    }
}

fn a_cell_of_a_drill_replays_and_its_cured_file_passes(dir: &TestDir) {
    let output = drill(dir, &format!("{ACKS_1} --only broker-crash --seed 7 --out out --json")).ended(1);
    let row = &output.json()[0]["rows"][0];
    for (key, exit) in [("folder", 1), ("cured_folder", 0)] {
        let folder = row[key].as_str().unwrap();
        let record = dir.json(&format!("out/{folder}/record.json"));
        let replayed = dir
            .real(&format!("replay out/{folder}/scenario.toml --seed 7"))
            .ended(exit);
        replayed.prints(record["digest"].as_str().unwrap());
        dir.text("out/index.html")
            .assert_contains(&format!("href=\"{folder}/report.html#view=timeline\""));
        assert!(dir.0.join(format!("out/{folder}/report.html")).is_file());
    }
    dir.real("drill out/cured.toml --only broker-crash").ended(0);
}

fn a_drill_suggests_no_cure_that_does_not_work(dir: &TestDir) {
    let bound = r#"--set measures=[{that="time_lag(billing)",below="2s"}]"#;
    let output = drill(dir, &format!("{bound} --only consumer-crash --out out")).ended(1);
    output.prints("session.timeout.ms=45000. No cure worked (a consumer dies)");
    output.out.assert_lacks("Cure:");
    assert!(!dir.0.join("out/cured.toml").exists());
}

fn a_drill_does_not_pass_an_untested_failure(dir: &TestDir) {
    // The kill waits for a commit, which never comes during the trial.
    let never = "--set workers.0.consumer.auto.commit.interval.ms=500000";
    drill(dir, &format!("--only consumer-crash {never}"))
        .ended(2)
        .prints("no member of billing failed");
    let allow = "allow = [{ requirement = 'failure a consumer dies', reason = 'it is being replaced' }]\n";
    dir.write("accepted.toml", &(allow.to_owned() + include_str!("sound.toml")));
    let output = dir.real(&format!("drill accepted.toml --only consumer-crash {never}"));
    output.ended(0).last_line().assert_ends_with("1 requirement accepted");
    drill(dir, "--only consumer-hang --set limits.events=30000")
        .ended(2)
        .prints("untested");
}

fn a_drill_fails_only_for_what_is_worse_than_its_baseline(dir: &TestDir) {
    let weak = format!("{ACKS_1} --only broker-crash,consumer-crash");
    drill(dir, &format!("{weak} --out main")).ended(1);
    drill(dir, &format!("{weak} --baseline main --seed 1 --junit same.xml"))
        .ended(0)
        .prints("known loss");
    dir.text("same.xml").assert_lacks("<failure");
    for (key, worse) in [
        ("workers.0.commit=before", "billing"),
        ("topics.0.replication_factor=1", "orders"),
        ("producers.0.config.acks=0", "orders"),
    ] {
        let output = drill(
            dir,
            &format!("{weak} --baseline main/drill.json --set {key} --junit worse.xml"),
        )
        .ended(1);
        output.prints(&format!("worse than the baseline for {worse}"));
        dir.text("worse.xml")
            .assert_contains(&format!("<failure message=\"{worse} "));
    }
}

fn a_weaker_drill_does_not_meet_its_baseline(dir: &TestDir) {
    let [only, limit] = ["--only no-failure", "--set at_most={repeated=90}"];
    drill(dir, &format!("{only},redeploy {limit} --out main")).ended(0);
    let compare = |flags: &str| drill(dir, &format!("--baseline main {flags}"));
    compare(&format!("{only},redeploy --set at_most={{repeated=80}}")).ended(0);
    for (flags, named) in [
        (format!("{only} {limit}"), "only the baseline tried redeploy"),
        (format!("{only},redeploy"), "the limit on repeated"),
        (format!("{only},redeploy {limit} --set producers.0.rate=1"), "peak rate"),
    ] {
        compare(&flags).ended(2).prints(named);
    }
}

fn a_drill_asks_nothing_of_what_it_leaves_to_a_run(dir: &TestDir) {
    let sets = "--set workers.0.autoscale={minReplicaCount=2,maxReplicaCount=6} --set expect=['processed'] \
                --set consumers=[{name='audit',topic='orders'}] --only broker-crash,consumer-crash";
    let output = drill(dir, sets).ended(0);
    output.out.assert_lacks("note:");
    drill(dir, &format!("{sets} --verbose")).prints("tests its autoscaler");
}

fn a_bound_must_hold_at_the_peak_load(dir: &TestDir) {
    let with_peak = |rate: u32| {
        let file = format!(
            "duration = '5m'
             topics = [{{ name = 'orders', partitions = 2 }}]
             producers = [{{ name = 'shop', topic = 'orders', rate = 2, schedule = [{{ at = '60s', for = '20s', rate = {rate} }}] }}]
             workers = [{{ name = 'billing', topics = ['orders'], processing = '100ms' }}]
             measures = [{{ that = 'time_lag(billing)', below = '25s' }}]"
        );
        dir.write("peak.toml", &file);
        dir.real("drill peak.toml --only no-failure")
    };
    with_peak(5).ended(0);
    with_peak(40).ended(2).prints("producers.0.rate=40");
    let at_peak = "--set producers.0.rate=40 --set producers.0.schedule=[]";
    dir.real(&format!("drill peak.toml --only no-failure --no-cures {at_peak}"))
        .ended(1);
}

fn a_drill_counts_failed_sends_and_names_them_last(dir: &TestDir) {
    let hasty = "--set producers.0.config.delivery.timeout.ms=3000 --set producers.0.config.request.timeout.ms=2000";
    let output = drill(dir, &format!("--only broker-crash --no-cures --out out {hasty}")).ended(0);
    let results = dir.json("out/drill.json");
    let max = cells(&results)
        .filter_map(|cell| cell["failed"].as_u64())
        .max()
        .unwrap();
    output
        .last_line()
        .assert_ends_with(&format!("up to {max} sends failed in orders"));
    output.prints("reordered failed unavailable");
}

fn a_long_linger_hides_no_weak_producer(dir: &TestDir) {
    let linger = "--no-cures --set producers.0.config.linger.ms=5000 --set producers.0.config.batch.size=1000000";
    for seed in 0..2 {
        let restart = format!("{linger} --seed {seed} --only rolling-restart --set producers.0.config.retries=3");
        drill(dir, &restart)
            .ended(0)
            .prints("sends fail")
            .prints("linger.ms=5000");
        let crash = format!("{linger} --seed {seed} --only broker-crash");
        drill(dir, &format!("{crash} {ACKS_1}")).ended(1).prints("loss");
    }
    drill(dir, &format!("{linger} --only broker-crash")).ended(0);
}

fn the_shards_of_a_drill_merge_into_the_whole(dir: &TestDir) {
    let flags = format!("{ACKS_1} --only no-failure,zone-crash");
    drill(dir, &format!("{flags} --out whole")).ended(1);
    drill(dir, &format!("{flags} --out 1 --shard 1/2"));
    drill(dir, &format!("{flags} --out 2 --shard 2/2")).ended(1);
    dir.real("merge 2 1 --out merged").ended(1);
    dir.real("report merged").ended(1);
    for file in ["drill.json", "index.html", "no-failure/0/record.json"] {
        assert_eq!(
            dir.text(&format!("merged/{file}")),
            dir.text(&format!("whole/{file}")),
            "{file}"
        );
    }
    dir.real("merge 1 1").ended(64).prints("give each shard once");
    drill(dir, "--only no-failure,double-load --shard 1/2 --out half").ended(0);
    dir.real("merge half")
        .ended(2)
        .prints("1 of 2 trials belong to shards that are missing");
    dir.real("merge half 2")
        .ended(64)
        .prints("only the shards of one drill");
}

fn a_stored_drill_opens_and_a_damaged_one_is_refused(dir: &TestDir) {
    dir.write("old/drill.json", STORED);
    dir.real("merge old --out new")
        .ended(1)
        .prints("orders: acks=1. Cure: acks=all");
    let json = |text: &str| serde_json::from_str::<Value>(text).unwrap();
    // The migration adds the suspects that this release left out, and changes nothing else.
    let mut migrated = json(STORED);
    for row in migrated["rows"].as_array_mut().unwrap() {
        row["cells"][0]["suspects"] = json(r#"{"acks": 1}"#);
    }
    assert_eq!(json(&dir.text("new/drill.json")), migrated);
    for (text, error) in [
        (STORED[..STORED.len() / 2].to_owned(), "is damaged"),
        (
            STORED.replace("\"schema_version\":1", "\"schema_version\":2"),
            "has version 2",
        ),
        (
            STORED.replace("\"folder\":\"", "\"folder\":\"../"),
            "is not a trial's folder",
        ),
    ] {
        dir.write("old/drill.json", &text);
        drill(dir, "--baseline old").ended(64).prints(error);
    }
}

fn names_stay_text_in_the_outputs_of_a_drill(dir: &TestDir) {
    let group = "--set workers.0.group=<i>|x --set workers.0.commit=before --set assumed=[\"<i>\"]";
    let output = drill(
        dir,
        &format!("{group} --only consumer-crash --out out --profile ci --annotations --verbose"),
    )
    .ended(1);
    output.prints("::error file=sound.toml").prints("assumed: <i>");
    for file in ["index.html", "junit.xml", "drill.md"] {
        let text = dir.text(&format!("out/{file}"));
        text.assert_contains("|x");
        text.assert_lacks("<i>");
    }
}

fn a_drill_refuses_what_it_cannot_judge(dir: &TestDir) {
    drill(dir, "--set evidence=wire")
        .ended(64)
        .prints("trial hunt FILE --exec");
    drill(dir, "--only zone-cut --set cluster.zones=[]")
        .ended(64)
        .prints("no selected kind");
    dir.write("bare.toml", "duration = '1s'");
    dir.real("drill bare.toml").ended(64).prints("has no topic");
}
