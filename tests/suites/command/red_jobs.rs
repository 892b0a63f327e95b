//! Tests the steps that lead a user from a failed CI job to the cause.

use serde_json::json;
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_failure_has_its_own_share_and_its_folder_replays,
    a_replay_leads_with_the_loss,
    #[ignore = "long"]
    why_shrinks_first_where_either_fault_is_enough,
    the_advice_about_a_nemesis_helps,
    explain_finds_everyday_words_and_every_label,
];

/// Each of two leaders acknowledges records that it cannot replicate, and then dies.
const TWO_LOSSES: &str = r#"
duration = "16s"
warm_start = true
forbid = ["lost-write"]
cluster = { dedicated_controllers = 1, config = { "broker.session.timeout.ms" = 3000, "broker.heartbeat.interval.ms" = 500 } }
topics = [{ name = "orders", partitions = 2 }]
producers = [{ name = "shop", topic = "orders", rate = 20, keys = { distribution = "uniform", count = 99 }, config = { acks = "1" } }]
faults = [
  { at = "2s", for = "5s", partition = [["leader of orders/0"]] },
  { at = "9s", for = "5s", partition = [["leader of orders/1"]] },
]
"#;

fn a_failure_has_its_own_share_and_its_folder_replays(dir: &TestDir) {
    let fault_free =
        "duration = '3s'\ntopics = [{ name = 't' }]\nproducers = [{ name = 'p', topic = 't', rate = 5 }]\n";
    dir.write("suite/calm.toml", fault_free);
    let text = format!("{fault_free}measures = [{{ that = 'acked(p)', above = 99 }}]");
    dir.write("suite/slow.toml", &text);
    let output = dir
        .real("run suite --seeds 2..5 --profile ci --out out --json")
        .ended(1);
    output.prints("3 of 3 trials of slow (100.0 %), first with seed 2");
    output.err.assert_lacks("shrunk:");
    let kept = output
        .json()
        .into_iter()
        .find(|line| line["scenario"] == "slow")
        .unwrap();
    std::fs::rename(dir.0.join("out/slow/2"), dir.0.join("artifact")).unwrap();
    for path in ["artifact", "artifact/scenario.toml"] {
        let replayed = &dir.real(&format!("replay {path} --json")).ended(1).json()[0];
        assert_eq!((&replayed["seed"], &replayed["digest"]), (&json!(2), &kept["digest"]));
    }
}

fn a_replay_leads_with_the_loss(dir: &TestDir) {
    let output = dir
        .real("replay shipped:durability/two-elections --seed 0 --quirk truncate-to-high-watermark")
        .ended(1);
    assert!(
        output.out.lines().nth(1).unwrap().starts_with("lost: 3 of"),
        "{}",
        output.out
    );
    assert!(output.out.find("\nlost-write:").unwrap() < output.out.find("\nR3 ").unwrap());
}

fn why_shrinks_first_where_either_fault_is_enough(dir: &TestDir) {
    dir.write("s.toml", TWO_LOSSES);
    let unshrunk = dir.real("why s.toml --seed 0 --reruns 2 --no-shrink").ended(1);
    unshrunk.prints("no single fault is needed, because the others can cause such a failure too:");
    let line = &dir.real("why s.toml --seed 0 --reruns 2 --json").ended(1).json()[0];
    let parts = line["why"]["parts"].as_array().unwrap();
    let faults = Vec::from_iter(parts.iter().filter(|part| part["kind"] == "fault"));
    assert!(faults.len() == 1 && faults[0]["is_needed"] == true, "{parts:?}");
    dir.text(&format!("{}/diagnosis.json", line["folder"].as_str().unwrap()))
        .assert_contains("is_needed");
}

fn the_advice_about_a_nemesis_helps(dir: &TestDir) {
    let scenario = "duration = '30s'
        warm_start = true
        topics = [{ name = 'orders', partitions = 3 }]
        producers = [{ name = 'shop', topic = 'orders', rate = 10, keys = { distribution = 'uniform', count = 50 } }]
        consumers = [{ name = 'billing', topic = 'orders' }]
        nemesis = { start = '5s', stop = '30s', interval = '4s' }";
    dir.write("s.toml", scenario);
    let first = crate::test_dir::unwrapped(&dir.real("run s.toml --seeds 0..4 --no-keep").ended(0).out);
    let (_, advice) = first.split_once("stop it earlier (try `").expect(&first);
    let flags = advice.split('`').next().unwrap();
    let second = dir.real(&format!("run s.toml --seeds 0..4 --no-keep {flags}")).ended(0);
    second.out.assert_lacks("lower bound");
}

fn explain_finds_everyday_words_and_every_label(dir: &TestDir) {
    for (word, name) in [
        ("salt", "salted"),
        ("retry", "retry-topic"),
        ("burst", "schedule"),
        ("dlq", "dead-lettered"),
        ("compression", "compression.type"),
        ("replay", "trial help replay"),
    ] {
        dir.real(&format!("explain {word}")).ended(0).prints(name);
    }
    let tour = dir
        .real("run shipped:tour/04-consumer-dies --seeds 0..2 --no-keep")
        .ended(0);
    let heads = tour
        .out
        .lines()
        .filter(|line| line.starts_with("scenario ") || line.contains("  peak lag  "));
    let mut labels = Vec::from_iter(heads.flat_map(|line| line.split("  ")).map(str::trim));
    labels.retain(|label| !label.is_empty());
    assert!(labels.len() > 10, "{}", tour.out);
    for label in labels
        .into_iter()
        .chain(["longest outage", "cannot keep up", "end to end"])
    {
        let output = crate::test_dir::CommandOutput::by(dir.command("explain").arg(label)).ended(0);
        assert!(
            !output.out.starts_with("names that are about"),
            "{label}: {}",
            output.out
        );
    }
}
