//! The flags, keys, names, JSON fields and files of 0.6.0 (see `../released/README.md`).
//!
//! The archive holds what that release wrote for [`COMMANDS`], and its [`names`].

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::Path;
use std::process::Command;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tests::json::{assert_keeps_fields, assert_keeps_values};
use tests::report::Report;

use crate::Test;
use crate::place::{Place, Said};

pub const TESTS: &[(&str, Test)] = tests![
    released_0_6_flags_keys_and_names_remain,
    released_0_6_commands_write_the_same_files_and_fields,
    released_0_6_files_open_whole,
];

const ARCHIVE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/suites/released/data/command-0.6.0.json.gz"
);
/// The binary of the release, to write the archive with.
const FREEZE: &str = "TRIAL_FREEZE_COMMAND";

const DUPLICATES: &str = r#"
duration = "4s"
quirks = ["dedupe-window-missing"]
cluster = { brokers = 1, controllers = 1 }
topics = [{ name = "orders", partitions = 1 }]
producers = [{ name = "app", topic = "orders", rate = 5, config = { "request.timeout.ms" = 500 } }]
faults = [{ at = "2s", for = "1s", drop = { from = "broker 1", to = "client app/1", api = "Produce", response = true } }]
"#;

/// A verb, which also names the output folder, its arguments, and the exit code.
const COMMANDS: [(&str, &str, i32); 6] = [
    ("run", "scenarios/duplicates.toml --seed 0 --shard 1/1", 1),
    ("shrink", "scenarios/duplicates.toml --seed 0", 1),
    ("why", "scenarios/duplicates.toml --seed 0 --reruns 2", 1),
    ("hunt", "scenarios/duplicates.toml --trials 1 --no-shrink", 1),
    ("exec", "scenarios/empty.toml --seed 0 -- echo hello", 0),
    ("replay", "exec/empty/0", 0),
];

#[derive(Serialize, Deserialize)]
struct Release {
    names: BTreeSet<String>,
    /// By path. Only JSON and TOML files have their text.
    files: BTreeMap<String, Option<String>>,
}

fn release() -> Release {
    serde_json::from_reader(BufReader::new(GzDecoder::new(File::open(ARCHIVE).unwrap()))).unwrap()
}

fn trial(binary: &Path, place: &Place, arguments: &str) -> Said {
    let mut command = Command::new(binary);
    command.args(arguments.split_whitespace()).current_dir(&place.0);
    Said::by(command.env("TRIAL_STAND_IN", "real").env_remove("TRIAL_SEED"))
}

/// Every flag of every verb, every key and fixed value of a scenario file, and everything that `trial list` names.
fn names(binary: &Path, place: &Place) -> BTreeSet<String> {
    let output = |arguments: &str| trial(binary, place, arguments).ended(0).out;
    let mut names = BTreeSet::new();
    for line in output("completions fish").lines() {
        let flag = line
            .split_once("using_subcommand ")
            .and_then(|(_, rest)| rest.split_once(" -d '"));
        if let Some((flag, help)) = flag {
            let value = if help.contains("' -r") { " VALUE" } else { "" };
            names.insert(format!("flag {}{value}", flag.replace('"', "")));
        }
    }
    collect_keys("key ", &parse(&output("schema")), &mut names);
    let mut heading = "";
    for line in output("list --shipped").lines() {
        match line.strip_prefix("  ").and_then(|row| row.split(' ').next()) {
            Some(name) => _ = names.insert(format!("{heading} {name}")),
            None => heading = line,
        }
    }
    names
}

fn collect_keys(path: &str, schema: &Value, names: &mut BTreeSet<String>) {
    for branch in schema.as_array().into_iter().flatten() {
        collect_keys(path, branch, names);
    }
    for (keyword, value) in schema.as_object().into_iter().flatten() {
        match (keyword.as_str(), value) {
            ("properties", Value::Object(keys)) => {
                for (key, schema) in keys
                    .iter()
                    .filter(|(key, schema)| *key != "choose" && schema.is_object())
                {
                    names.insert(format!("{path}/{key}"));
                    collect_keys(&format!("{path}/{key}"), schema, names);
                }
            }
            ("enum", Value::Array(values)) => names.extend(values.iter().map(|value| format!("{path} = {value}"))),
            ("if" | "not", _) => {}
            _ => collect_keys(path, value, names),
        }
    }
}

/// Runs the commands. The first JSON line that each prints is among the files, as `VERB.json`.
fn files(binary: &Path, place: &Place) -> BTreeMap<String, Option<String>> {
    place.write("scenarios/duplicates.toml", DUPLICATES);
    place.write("scenarios/empty.toml", "");
    for (verb, arguments, exit) in COMMANDS {
        let said = trial(binary, place, &format!("{verb} --out {verb} --json {arguments}")).ended(exit);
        let line = said.out.lines().find(|line| line.starts_with('{')).expect(verb);
        place.write(&format!("{verb}.json"), line);
    }
    let with_text = |path: String| {
        let is_text = path.ends_with(".json") || path.ends_with(".toml");
        let text = is_text.then(|| fs::read_to_string(place.0.join(&path)).unwrap());
        (path, text)
    };
    place.files().into_iter().map(with_text).collect()
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

fn released_0_6_flags_keys_and_names_remain(place: &Place) {
    if let Some(binary) = env::var_os(FREEZE) {
        let (names, files) = (names(binary.as_ref(), place), files(binary.as_ref(), place));
        let mut archive = GzEncoder::new(File::create(ARCHIVE).unwrap(), Compression::best());
        serde_json::to_writer(&mut archive, &Release { names, files }).unwrap();
        archive.finish().unwrap();
    }
    let released = release().names;
    for name in [
        "flag exec -l bind VALUE",
        "key /pipelines/guarantee",
        "checks missing-output",
    ] {
        assert!(released.contains(name), "the archive lacks {name}");
    }
    let lost = &released - &names(&env::current_exe().unwrap(), place);
    assert!(lost.is_empty(), "{lost:#?}");
}

fn released_0_6_commands_write_the_same_files_and_fields(place: &Place) {
    let current = files(&env::current_exe().unwrap(), place);
    for (path, released) in release().files {
        let text = current.get(&path).unwrap_or_else(|| panic!("{path} is not written"));
        // The arrays of a timeline are sparse, so only its keys are independent of the trial.
        if let (Some(released), Some(text), true) = (released, text, path.ends_with(".json")) {
            let mut released = parse(&released);
            if path.ends_with("timeline.json") {
                empty_arrays(&mut released);
            }
            assert_keeps_fields(&released, &parse(text));
        }
    }
}

fn empty_arrays(value: &mut Value) {
    match value {
        Value::Array(items) => items.clear(),
        Value::Object(fields) => fields.values_mut().for_each(empty_arrays),
        _ => {}
    }
}

fn released_0_6_files_open_whole(place: &Place) {
    for (path, text) in release().files {
        if let Some(text) = text {
            place.write(&path, &text);
        }
    }
    let stored = |path: &str| parse(&fs::read_to_string(place.0.join(path)).unwrap());
    for (folder, parts) in [
        ("run/duplicates/0", &["timeline"][..]),
        ("shrink/duplicates/0", &["timeline", "diagnosis"]),
        ("why/duplicates/0", &["timeline", "diagnosis"]),
        ("exec/empty/0", &["timeline"]),
    ] {
        let path = format!("{folder}/record.json");
        let record = reports::record::load(&place.0.join(&path)).unwrap();
        assert_keeps_values(&stored(&path), &parse(&reports::record::to_json(&record)));
        place.real(&format!("report {folder}")).ended(0);
        let report = Report::read(&place.0.join(folder));
        for part in parts {
            assert_keeps_values(&stored(&format!("{folder}/{part}.json")), &report.0[part]);
        }
    }
    place.real("merge run --out merged").ended(1);
    let row = |folder: &str| stored(&format!("{folder}/summary.json"))["scenarios"][0]["row"].take();
    assert_eq!(row("run")["verdict"], "violation");
    assert_keeps_values(&row("run"), &row("merged"));
}
