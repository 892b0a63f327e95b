//! The flags, exit codes, JSON fields and stored data of 0.2.0 (see `../stored/README.md`).

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tests::json::{assert_keeps_fields, assert_keeps_values};

use crate::Test;
use crate::place::{Place, Said};

pub const TESTS: &[(&str, Test)] = tests![
    released_flags_and_exit_codes,
    released_json_fields,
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

fn released_flags_and_exit_codes(place: &Place) {
    for (name, teaches) in [
        ("pass", "nothing"),
        ("loses", "loses"),
        ("endless", "endless"),
        ("differs", "differs-by-process"),
        ("panics", "panics"),
    ] {
        place.scenario(name, teaches, "");
    }
    let (run, replay) = ("run scenarios/pass.toml", "replay scenarios/pass.toml --seed 1");
    for (verb, flags, exit) in [
        (
            run,
            "--seed 0x1f --jobs 1 --fail-fast --quiet --wall-limit 10m --reached",
            0,
        ),
        (
            run,
            "--seeds 0..4 --no-fail-fast -q --verify-every 0 --keep-at-most 1",
            0,
        ),
        (run, "--seed 0123456789abcdef0123456789abcdef01234567 --keep --json", 0),
        (
            run,
            "--shard 1/2 --out one --junit a.xml --markdown a.md --annotations",
            0,
        ),
        (run, "--shard 2/2 --out two --quirk truncate-to-high-watermark", 0),
        (run, "--for 10ms --profile ci", 0),
        ("run", "scenarios -E pass", 0),
        ("run", "--shipped groups/nemesis-classic --filter nemesis --seed 0", 0),
        ("merge", "one --out all --junit b.xml --markdown b.md --annotations", 2),
        (replay, "--verify --quiet --wall-limit 10m --out replayed", 0),
        (replay, "--trace --since 1 --quirk truncate-to-high-watermark", 0),
        (replay, "--until 12s", 0),
        (replay, "--follow orders/0", 0),
        (replay, "--json -q", 0),
        ("replay", "shipped:groups/nemesis-classic --seed 0", 0),
        ("list", "scenarios -E pass", 0),
        ("list", "--shipped groups --filter check:reprocessed", 0),
        ("explain", "lost-write", 0),
        ("lint", "scenarios/pass.toml", 0),
        ("schema", "", 0),
        ("completions", "bash", 0),
        ("completions", "elvish", 0),
        ("completions", "fish", 0),
        ("completions", "powershell", 0),
        ("completions", "zsh", 0),
        ("man", "", 0),
        ("--help", "", 0),
        ("-h", "", 0),
        ("--version", "", 0),
        ("-V", "", 0),
        ("run", "scenarios/loses.toml --seed 0", 1),
        ("run", "scenarios/endless.toml --seed 0", 2),
        ("replay", "scenarios/differs.toml --seed 0 --verify", 3),
        ("run", "scenarios -E no-such-name", 4),
        (run, "--no-such-flag", 64),
        ("run", "missing.toml", 64),
        ("run", "scenarios/panics.toml --seed 0", 70),
    ] {
        let said = place.trial(&format!("{verb} {flags}"));
        assert_eq!(said.exit, exit, "trial {verb} {flags}\n{}\n{}", said.out, said.err);
    }
    for file in [
        "a.xml",
        "a.md",
        "b.xml",
        "b.md",
        "all/summary.json",
        "trial-runs/ci/junit.xml",
    ] {
        assert!(place.0.join(file).exists(), "{file}");
    }
    real(place, "quirks truncate-to-high-watermark --rounds 1 --jobs 1").ended(0);
}

fn released_json_fields(place: &Place) {
    restore(place, &[]);
    let capacity = "capacity scenarios/calm.toml --vary partitions=1,2 --seed 0 --duration 5s --jobs 1 --out plot";
    for (arguments, exit, file) in [
        (
            "run scenarios --seeds 0..4 --shard 2/2 --keep-at-most 1 --out shard-2",
            1,
            "run-2.jsonl",
        ),
        ("replay scenarios/calm.toml --seed 0 --out replay", 0, "replay.jsonl"),
        (capacity, 0, "capacity.jsonl"),
    ] {
        let (old, new) = (
            text(data(file)),
            real(place, &format!("{arguments} --json")).ended(exit).json(),
        );
        assert!(new.len() >= old.lines().count(), "{arguments}");
        for (old, new) in old.lines().zip(&new) {
            let old: Value = serde_json::from_str(old).expect("JSON");
            assert_keeps_fields(&old, new);
            for field in ["scenario", "seed", "verdict", "as_expected"] {
                assert_eq!(old[field], new[field], "{arguments}: {field}");
            }
        }
    }
    for (old, new) in [
        ("shard-2/summary.json", "shard-2/summary.json"),
        ("record-lossy.json", "shard-2/lossy/0/record.json"),
        ("record-calm.json", "replay/calm/0/record.json"),
    ] {
        assert_keeps_fields(&json(data(old)), &json(place.0.join(new)));
    }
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
