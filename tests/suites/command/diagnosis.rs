//! `trial shrink` and `trial why`, on the real simulator.

use std::fs;

use serde_json::Value;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    #[ignore = "long"]
    a_shrunk_file_says_how_its_replay_compares,
    shrink_refuses_what_would_lose_a_file,
    #[ignore = "long"]
    the_profile_for_ci_shrinks_a_failure,
    #[ignore = "long"]
    why_names_the_faults_that_a_quirk_needs,
];

/// A scenario in which retried batches are stored twice. Only the last fault causes retries.
const DUPLICATES: &str = r#"
duration = "6s"
seeds = "0..1"
quirks = ["dedupe-window-missing"]
cluster = { brokers = 2, controllers = 1 }
topics = [{ name = "orders", partitions = 1 }, { name = "audit" }]
producers = [{ name = "app", topic = "orders", rate = 20, config = { "request.timeout.ms" = 1130 } }]
consumers = [{ name = "reader", topic = "audit" }]

[[faults]]
at = "730ms"
for = "110ms"
pause = "client reader/1"

[[faults]]
at = "3217ms"
for = "1742ms"
drop = { from = "leader of orders/0", to = "client app/1", api = "Produce", response = true }
"#;

fn a_shrunk_file_says_how_its_replay_compares(dir: &TestDir) {
    dir.write("big.toml", DUPLICATES);
    let output = dir.real("shrink big.toml --seed 0 --to small.toml --out out").ended(1);
    assert_eq!(output.last_line(), "trial replay small.toml");
    let small = dir.text("small.toml");
    assert_eq!(small.matches("[[faults]]").count(), 1, "{small}");
    assert!(!small.contains("audit") && !small.contains("3217"), "{small}");
    for file in [
        "report.html",
        "diagnosis.json",
        "shrunk/report.html",
        "shrunk/diagnosis.json",
    ] {
        assert!(dir.0.join("out/big/0").join(file).is_file(), "{file}");
    }

    let version = format!("version = \"{}\"", env!("CARGO_PKG_VERSION"));
    let fixed = small.replace("quirks = [\"dedupe-window-missing\"]", "");
    for (text, exit, ending) in [
        (small.clone(), 1, "reproduced: the same signature and digest"),
        (
            small.replace("digest = \"", "digest = \"0"),
            1,
            "another trial: it has the same signature",
        ),
        (
            small.replace("signature = \"", "signature = \"R3"),
            2,
            "fails differently: ",
        ),
        (fixed.clone(), 0, "not reproduced: "),
        (
            fixed.replace(&version, "version = \"0.0.1\""),
            2,
            "written by another version: Trial 0.0.1",
        ),
    ] {
        dir.write("edited.toml", &text);
        let output = dir.real("replay edited.toml").ended(exit);
        assert!(output.last_line().starts_with(ending), "{}", output.out);
    }
    dir.real("run small.toml --out again").ended(1);
}

fn shrink_refuses_what_would_lose_a_file(dir: &TestDir) {
    dir.write("big.toml", DUPLICATES);
    let output = dir.real("shrink big.toml --seed 0 --to big.toml").ended(64);
    output.prints_err("big.toml is the file to shrink");
    assert_eq!(dir.text("big.toml"), DUPLICATES);
    dir.real("shrink big.toml").ended(64).prints_err("no seed was given");

    dir.write("calm.toml", "duration = \"1s\"");
    for subcommand in ["shrink --to none.toml", "why"] {
        let output = dir.real(&format!("{subcommand} calm.toml --seed 0")).ended(0);
        output.prints_out("\npass\n");
    }
    assert!(!dir.0.join("none.toml").exists());
}

fn the_profile_for_ci_shrinks_a_failure(dir: &TestDir) {
    dir.write("big.toml", DUPLICATES);
    let shrunk = dir.0.join("trial-runs/ci/big/0/shrunk/scenario.toml");
    let output = dir.real("run big.toml --profile ci --shrink-for 0s").ended(1);
    assert!(output.out.contains("\ntrial shrink big.toml --seed 0\ntrial replay") && !shrunk.exists());
    let output = dir.real("run big.toml --profile ci").ended(1);
    assert!(
        output.out.contains("from 2 to 1 fault,") && shrunk.is_file(),
        "{}",
        output.out
    );
}

/// Each of these scenarios has exactly the faults that its bug needs. The test adds one fault that has no effect.
fn why_names_the_faults_that_a_quirk_needs(dir: &TestDir) {
    const IDLE: &str = "[[faults]]\nat = \"4s\"\nfor = \"100ms\"\npause = \"client checkout/1\"";
    for (quirk, kinds) in [
        ("dedupe-window-missing", &["drop"][..]),
        ("stale-broker-epoch-joins-isr", &["kill", "hold", "power_loss"]),
    ] {
        let shipped = fs::read_to_string(format!(
            "{}/../scenarios/history/{quirk}.toml",
            env!("CARGO_MANIFEST_DIR")
        ));
        let shipped = shipped.expect("each quirk has a scenario");
        dir.write("bug.toml", &format!("quirks = [\"{quirk}\"]\n{shipped}\n{IDLE}"));
        let found = dir.real("run bug.toml --seeds 0..50 --fail-fast --json --keep-at-most 0 --out found");
        let seed = found.ended(1).json().pop().expect("a trial")["seed"].clone();
        let output = dir.real(&format!(
            "why bug.toml --seed {seed} --no-shrink --reruns 6 --json --out out"
        ));
        let why = &output.ended(1).json()[0]["why"];
        let faults = why["parts"].as_array().expect("a list").iter();
        let faults: Vec<&Value> = faults.filter(|part| part["kind"] == "fault").collect();
        let needed = faults.iter().filter(|fault| fault["is_needed"] == true);
        let needed = needed.filter_map(|fault| fault["text"].as_str()?.split(' ').next());
        assert_eq!(
            (needed.collect::<Vec<_>>(), faults.len()),
            (kinds.to_vec(), kinds.len() + 1),
            "{why}"
        );
        let last = why["timeline"].as_array().and_then(|moments| moments.last());
        assert_eq!(last.expect("a moment")["chance"]["failed"], 6, "{why}");
        assert!(why["jumps"][0]["events"][0].is_string(), "{why}");
        fs::remove_dir_all(dir.0.join("found")).expect("the sweep has written it");
    }
}
