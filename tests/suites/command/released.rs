//! The shards and sweeps that 0.2.0 stored (see `../stored/README.md`).

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tests::json::assert_keeps_values;

use crate::Test;
use crate::place::{Place, Said};

pub const TESTS: &[(&str, Test)] = tests![
    released_shards_merge,
    released_shards_do_not_mix_with_new_ones,
    released_sweep_is_completed,
];

fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("suites/stored/data")
        .join(name)
}

fn text(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn json(path: impl AsRef<Path>) -> Value {
    serde_json::from_str(&text(path)).expect("JSON")
}

/// Copies the release's scenarios and these of its files.
fn restore(place: &Place, names: &[&str]) {
    for name in ["scenarios/calm.toml", "scenarios/lossy.toml"].iter().chain(names) {
        place.write(name, &text(data(name)));
    }
}

/// Runs the command with real trials.
fn real(place: &Place, arguments: &str) -> Said {
    Said::by(place.command(arguments).env("TRIAL_STAND_IN", "real"))
}

fn released_shards_merge(place: &Place) {
    restore(place, &["shard-1/summary.json", "shard-2/summary.json"]);
    place.trial("merge shard-1 shard-2 --out merged").ended(1);
    assert_keeps_values(
        &json(data("merged/summary.json")),
        &json(place.0.join("merged/summary.json")),
    );
}

fn released_shards_do_not_mix_with_new_ones(place: &Place) {
    restore(place, &["shard-1/summary.json"]);
    real(place, "run scenarios/calm.toml --seeds 0..4 --shard 2/2 --out shard-2").ended(0);
    let said = place.trial("merge shard-1 shard-2").ended(64);
    let old = json(data("shard-1/summary.json"));
    assert!(
        said.err.contains(old["build"].as_str().expect("a build")),
        "{}",
        said.err
    );
}

/// The verdicts of another build are not taken over: each seed is run, and counted, once.
fn released_sweep_is_completed(place: &Place) {
    for folder in ["sweep", "sweep-0.12.0"] {
        assert_sweep_is_completed(place, folder);
    }
}

fn assert_sweep_is_completed(place: &Place, folder: &str) {
    let state = format!("{folder}/sweep.jsonl");
    restore(place, &[&state]);
    let finished = json(data(&state))["to"].as_u64().expect("a seed");
    let end = finished + 5;
    let said = real(
        place,
        &format!("run scenarios/calm.toml --seeds 0..{end} --out {folder} --json"),
    )
    .ended(0);
    let seeds: Vec<_> = said.json().iter().map(|line| line["seed"].as_u64()).collect();
    assert_eq!(seeds, (0..end).map(Some).collect::<Vec<_>>());
    assert!(said.err.contains(&format!(" {end} trials")), "{}", said.err);
    assert!(!place.0.join(state).exists());
}
