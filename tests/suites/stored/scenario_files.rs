//! The scenario files of earlier releases must still load, with the same meaning.
//!
//! Each release has an archive with the text of each file, and the scenario that the release resolved it to for its
//! first seed, with includes, random draws and defaults applied. Since 0.7.0, an archive has only the files that differ
//! from the previous release.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use sim_runner::load::files;
use sim_scenario::scenario::{Profile, write};
use tests::json::assert_keeps_values;

use super::data;

/// The archives, oldest first. Each is unpacked over the earlier ones.
const ARCHIVES: [&str; 7] = [
    "scenario-files-0.6.0.json.gz",
    "scenario-files-0.7.0.json.gz",
    "scenario-files-0.8.0.json.gz",
    "scenario-files-0.9.0.json.gz",
    "scenario-files-0.10.0.json.gz",
    "scenario-files-0.11.0.json.gz",
    "scenario-files-0.12.0.json.gz",
];
/// The environment variable that names a folder of scenarios, from which the latest archive is then written.
const FREEZE: &str = "TRIAL_FREEZE_SCENARIOS";

#[derive(Serialize, Deserialize)]
struct Frozen {
    text: String,
    resolved: String,
}

#[test]
fn every_scenario_file_of_0_2_means_the_same() {
    assert_same_meaning(&["scenario-files.json.gz"], 255);
}

#[test]
fn every_scenario_file_of_0_6_to_0_11_means_the_same() {
    for (index, file_count) in [336, 96, 114, 91, 57, 20].into_iter().enumerate() {
        println!("{}", ARCHIVES[index]);
        assert_same_meaning(&ARCHIVES[..=index], file_count);
    }
}

#[test]
fn every_scenario_file_of_0_12_means_the_same() {
    if let Some(folder) = std::env::var_os(FREEZE) {
        freeze(Path::new(&folder));
    }
    assert_same_meaning(&ARCHIVES, 30);
}

fn read(archive: &str) -> BTreeMap<String, Frozen> {
    let archive = GzDecoder::new(File::open(data(archive)).expect("a fixture"));
    serde_json::from_reader(std::io::BufReader::new(archive)).expect("JSON")
}

/// Checks the files of the last archive.
fn assert_same_meaning(archives: &[&str], file_count: usize) {
    let archive = archives.last().expect("an archive");
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(archive);
    let frozen = read(archive);
    assert!(frozen.len() >= file_count, "only {} files", frozen.len());

    // Files include each other, so all are unpacked first.
    let path = |name: &str| folder.join(format!("{name}.toml"));
    for (name, file) in archives.iter().copied().flat_map(read) {
        fs::create_dir_all(path(&name).parent().expect("a folder")).expect("a new folder");
        fs::write(path(&name), &file.text).expect("a new file");
    }
    for (name, file) in &frozen {
        println!("{name}");
        let mut released = as_json(&file.resolved);
        if Profile::NAMES
            .iter()
            .any(|name| file.text.contains(&format!("\"{name}\"")))
        {
            forget_estimates(&mut released);
        }
        forget_changed_defaults(&mut released, &path(name));
        assert_keeps_values(&released, &with_default_reset(&resolve(&path(name))));
        // Also check the resolved file, because users keep the `scenario.toml` of a failed trial.
        fs::write(path("resolved"), &file.resolved).expect("a new file");
        assert_keeps_values(
            &as_json(&file.resolved),
            &with_default_reset(&resolve(&path("resolved"))),
        );
    }
    fs::remove_dir_all(folder).expect("it was written");
}

/// Removes the values that the file does not set and whose defaults 0.13.0 corrected.
fn forget_changed_defaults(scenario: &mut serde_json::Value, file: &Path) {
    let spans = files::load_one(file).expect("it loads").spans;
    let mut changed = vec![("/nemesis".to_owned(), "stop")];
    for index in 0..scenario["workers"].as_array().map_or(0, Vec::len) {
        let consumer = format!("/workers/{index}/consumer");
        changed.extend([(consumer.clone(), "auto.offset.reset"), (consumer, "isolation.level")]);
    }
    for index in 0..scenario["consumers"].as_array().map_or(0, Vec::len) {
        changed.push((format!("/consumers/{index}/config"), "auto.offset.reset"));
    }
    for (table, key) in changed {
        let is_stated = spans.contains_key(&format!("{}.{key}", table[1..].replace('/', ".")));
        if let Some(table) = scenario.pointer_mut(&table).filter(|_| !is_stated) {
            table.as_object_mut().expect("a table").remove(key);
        }
    }
}

/// Fills in `auto.offset.reset=latest`, which earlier releases wrote explicitly and which is now the default.
fn with_default_reset(text: &str) -> serde_json::Value {
    let mut scenario = as_json(text);
    for (list, table) in [("workers", "consumer"), ("consumers", "config")] {
        for reader in scenario[list].as_array_mut().into_iter().flatten() {
            let reset = &mut reader[table]["auto.offset.reset"];
            if reset.is_null() {
                *reset = "latest".into();
            }
        }
    }
    scenario
}

/// Removes the CPU and network costs that come from a hardware profile. They are estimates, which a later release may
/// replace with measurements.
fn forget_estimates(scenario: &mut serde_json::Value) {
    for (table, key) in [
        ("hardware", "cpu_per_byte"),
        ("network", "latency_min"),
        ("network", "latency_mean"),
    ] {
        scenario["cluster"][table].as_object_mut().expect("a table").remove(key);
    }
}

fn resolve(path: &Path) -> String {
    let loaded = files::load_one(path).unwrap_or_else(|error| panic!("{}", error.render(false)));
    write::to_toml(&loaded.scenario.case(loaded.scenario.seeds.start))
}

fn as_json(text: &str) -> serde_json::Value {
    serde_json::to_value(text.parse::<toml::Table>().expect("TOML")).expect("TOML without dates is JSON")
}

fn freeze(folder: &Path) {
    let mut frozen = BTreeMap::new();
    for found in files::find(&[folder.to_owned()]).expect("a folder of scenarios") {
        let path = folder.join(format!("{}.toml", found.name));
        let (text, resolved) = (fs::read_to_string(&path).expect("text"), resolve(&path));
        frozen.insert(found.name, Frozen { text, resolved });
    }
    let [earlier @ .., latest] = ARCHIVES;
    let earlier: BTreeMap<String, Frozen> = earlier.into_iter().flat_map(read).collect();
    frozen.retain(|name, file| earlier.get(name).is_none_or(|old| old.text != file.text));
    let mut archive = GzEncoder::new(File::create(data(latest)).expect("a new file"), Compression::best());
    serde_json::to_writer(&mut archive, &frozen).expect("it is written");
    archive.finish().expect("it is written");
}
