//! The shards and sweeps that 0.2.0 stored (see `../stored/README.md`).

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tests::json::assert_keeps_values;

use crate::Test;
use crate::test_dir::TestDir;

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

/// Copies the release's scenarios and the named fixture files into the test directory.
fn restore(dir: &TestDir, names: &[&str]) {
    for name in ["scenarios/calm.toml", "scenarios/lossy.toml"].iter().chain(names) {
        dir.write(name, &text(data(name)));
    }
}

fn released_shards_merge(dir: &TestDir) {
    restore(dir, &["shard-1/summary.json", "shard-2/summary.json"]);
    dir.trial("merge shard-1 shard-2 --out merged").ended(1);
    assert_keeps_values(&json(data("merged/summary.json")), &dir.json("merged/summary.json"));
}

fn released_shards_do_not_mix_with_new_ones(dir: &TestDir) {
    restore(dir, &["shard-1/summary.json"]);
    dir.real("run scenarios/calm.toml --seeds 0..4 --shard 2/2 --out shard-2")
        .ended(0);
    let output = dir.trial("merge shard-1 shard-2").ended(64);
    let old = json(data("shard-1/summary.json"));
    output.prints_err(old["build"].as_str().expect("a build"));
}

/// Verdicts from another build are not reused: each seed is run and counted exactly once.
fn released_sweep_is_completed(dir: &TestDir) {
    for folder in ["sweep", "sweep-0.12.0"] {
        assert_sweep_is_completed(dir, folder);
    }
}

fn assert_sweep_is_completed(dir: &TestDir, folder: &str) {
    let state = format!("{folder}/sweep.jsonl");
    restore(dir, &[&state]);
    let finished = json(data(&state))["to"].as_u64().expect("a seed");
    let end = finished + 5;
    let output = dir
        .real(&format!(
            "run scenarios/calm.toml --seeds 0..{end} --out {folder} --json"
        ))
        .ended(0);
    let seeds: Vec<_> = output.json().iter().map(|line| line["seed"].as_u64()).collect();
    assert_eq!(seeds, (0..end).map(Some).collect::<Vec<_>>());
    output.prints_err(&format!(" {end} trials"));
    assert!(!dir.0.join(state).exists());
}
