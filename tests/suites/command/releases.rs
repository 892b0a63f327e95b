//! The files that the releases since 0.6.0 have stored (see `../stored/README.md`).
//!
//! An archive holds what a release wrote for the commands below. The 0.7.0 archive has only the files that gained a
//! field.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, panic};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tests::json::assert_keeps_values;
use tests::report::Report;
use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::{CommandOutput, TestDir};

pub const TESTS: &[(&str, Test)] = tests![
    every_release_has_an_archive,
    released_files_open_whole,
    released_drills_open_whole_and_serve_as_baselines,
    released_runs_open_whole_and_serve_as_baselines,
    released_recordings_in_virtual_time_keep_their_verdicts,
    released_recordings_with_a_database_keep_their_findings,
];

/// The tests that need virtual time.
#[cfg(virtual_time)]
pub const SERVICE_TESTS: &[(&str, Test)] = tests![
    released_hunts_with_derived_faults_resume,
    released_known_findings_are_still_accepted,
];

const VERSIONS: [&str; 7] = ["0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0", "0.11.0", "0.12.0"];
/// The environment variable that names a release's binary, with which the latest archive is then written.
const FREEZE: &str = "TRIAL_FREEZE_COMMAND";

/// The placeholder for the directory in which the release ran.
const DIR_PLACEHOLDER: &str = "$PLACE";

const DUPLICATES: &str = r#"
duration = "4s"
quirks = ["dedupe-window-missing"]
cluster = { brokers = 1, controllers = 1 }
topics = [{ name = "orders", partitions = 1 }]
producers = [{ name = "app", topic = "orders", rate = 5, config = { "request.timeout.ms" = 500 } }]
faults = [{ at = "2s", for = "1s", drop = { from = "broker 1", to = "client app/1", api = "Produce", response = true } }]
"#;

const QUEUE: &str = r#"
duration = "8s"
authorizer.allow_everyone_if_no_acl_found = true
cluster.version = "4.4"
cluster.config = { "offsets.topic.num.partitions" = 1, "share.coordinator.state.topic.num.partitions" = 1 }
topics = [{ name = "orders", partitions = 1 }]
producers = [{ name = "shop", topic = "orders", rate = 5 }]
workers = [{ name = "billing", topics = ["orders"], share = {} }]
"#;

/// A worker dies, and its partition waits until its session has timed out.
const DEAD_WORKER: &str = r#"
duration = "40s"
allow = ["reprocessed"]
cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1 } }
topics = [{ name = "orders", partitions = 2 }]
producers = [{ name = "shop", topic = "orders", rate = 10, keys = { distribution = "uniform", count = 100 } }]
faults = [{ at = "14s", kill = "client billing/2" }]

[[workers]]
name = "billing"
count = 2
topics = ["orders"]
consumer = { "session.timeout.ms" = 6000, "heartbeat.interval.ms" = 1000 }
"#;

/// A scenario in which a drill finds lost records and a cure.
const ACKS_1: &str = r#"
cluster.config = { "min.insync.replicas" = 2, "offsets.topic.num.partitions" = 1 }
topics = [{ name = "orders", partitions = 1 }]
producers = [{ name = "shop", topic = "orders", rate = 10, config = { acks = 1 } }]
workers = [{ name = "billing", topics = ["orders"] }]
"#;
const DRILL: &str = "drill scenarios/acks-1.toml --only broker-crash";

/// The output folder, the command, and its exit code.
const COMMANDS: [(&str, &str, i32); 9] = [
    ("run", "run scenarios/duplicates.toml --seed 0 --shard 1/1", 1),
    ("shrink", "shrink scenarios/duplicates.toml --seed 0", 1),
    ("why", "why scenarios/duplicates.toml --seed 0 --reruns 2", 1),
    ("hunt", "hunt scenarios/duplicates.toml --trials 1 --no-shrink", 1),
    (
        "exec",
        "run scenarios/empty.toml --exec --real-time --seed 0 -- echo hello",
        0,
    ),
    ("replay", "replay exec/empty/0", 0),
    ("share", "run scenarios/queue.toml --seed 0", 0),
    ("seeds", "run scenarios/dead-worker.toml --seeds 0..6 --shard 1/1", 0),
    ("drill", DRILL, 1),
];

/// A scenario that runs a real program. `billing` is a link to this executable.
const SERVICE: &str = r#"
time = "virtual"
duration = "2s"
settle = "12s"
cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1 } }
topics = [{ name = "orders", partitions = 1 }, { name = "invoices", partitions = 1 }]
producers = [{ name = "shop", topic = "orders", rate = 5, value = '{"id": ${id}}' }]
programs = [{ name = "billing", command = ["./billing", "--billing", "MODE"] }]
pipelines = [{ input = "orders", outputs = ["invoices"], match = "json:id" }]
"#;
const SERVICE_TRIAL: &str = "virtual/drops/0";
const SERVICE_HUNT: &str = "hunt commits-early.toml --exec --fail-fast --no-shrink --jobs 1 --out derived";

/// Output files by path. Only JSON and TOML files are stored with their text.
type Files = BTreeMap<String, Option<String>>;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Release {
    files: Files,
    service_files: Files,
    /// The `traffic.bin` of [`SERVICE_TRIAL`].
    recording: Vec<u8>,
    /// The `hunt.json` of [`SERVICE_HUNT`].
    hunt: String,
    /// The `known-findings.toml` that this hunt suggested, with a reason.
    known_findings: String,
}

fn archive(version: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("suites/stored/data/command-{version}.json.gz"))
}

fn release(version: &str) -> Release {
    serde_json::from_reader(BufReader::new(GzDecoder::new(File::open(archive(version)).unwrap()))).unwrap()
}

fn since(first: &str) -> &'static [&'static str] {
    &VERSIONS[VERSIONS.iter().position(|version| *version == first).expect(first)..]
}

/// Runs `test` for each of `versions` in a directory of its own, and names the versions for which it fails.
fn for_releases(dir: &TestDir, versions: &[&str], test: fn(&TestDir, &str)) {
    let fails = |version: &&str| panic::catch_unwind(|| test(&TestDir::at(dir.0.join(version)), version)).is_err();
    let failed = Vec::from_iter(versions.iter().copied().filter(fails));
    assert!(failed.is_empty(), "the test fails for the releases {failed:?}");
}

/// Writes the archive of the latest release if [`FREEZE`] is set, and checks that every release has one.
fn every_release_has_an_archive(dir: &TestDir) {
    if let Some(binary) = env::var_os(FREEZE) {
        freeze(binary.as_ref(), dir);
    }
    for version in VERSIONS {
        assert!(!release(version).files.is_empty(), "{version}");
    }
}

fn freeze(binary: &Path, dir: &TestDir) {
    let mut latest = Release {
        files: files(binary, dir),
        service_files: service_files(binary, dir),
        recording: fs::read(dir.0.join(SERVICE_TRIAL).join("traffic.bin")).unwrap(),
        ..Release::default()
    };
    let output = trial(binary, dir, &format!("{SERVICE_HUNT} --trials 20")).ended(1);
    let (_, suggestion) = output.out.split_once("give a reason:\n\n").unwrap();
    let (entries, _) = suggestion.split_once("reason = ").unwrap();
    latest.known_findings = format!("{entries}reason = \"SHOP-12\"\n");
    latest.hunt = dir.text("derived/hunt.json");
    let [.., version] = VERSIONS;
    let mut archive = GzEncoder::new(File::create(archive(version)).unwrap(), Compression::best());
    let text = serde_json::to_string(&latest)
        .unwrap()
        .replace(dir.0.to_str().unwrap(), DIR_PLACEHOLDER);
    archive.write_all(text.as_bytes()).unwrap();
    archive.finish().unwrap();
}

fn trial(binary: &Path, dir: &TestDir, arguments: &str) -> CommandOutput {
    let mut command = Command::new(binary);
    command.args(arguments.split_whitespace()).current_dir(&dir.0);
    CommandOutput::by(command.env("TRIAL_STAND_IN", "real").env_remove("TRIAL_SEED"))
}

/// Runs the commands and collects their files. Each command's first JSON line is included as `FOLDER.json`.
fn files(binary: &Path, dir: &TestDir) -> Files {
    dir.write("scenarios/duplicates.toml", DUPLICATES);
    dir.write("scenarios/empty.toml", "");
    dir.write("scenarios/queue.toml", QUEUE);
    dir.write("scenarios/dead-worker.toml", DEAD_WORKER);
    dir.write("scenarios/acks-1.toml", ACKS_1);
    for (folder, command, exit) in COMMANDS {
        let (subcommand, arguments) = command.split_once(' ').unwrap();
        let output = trial(binary, dir, &format!("{subcommand} --out {folder} --json {arguments}")).ended(exit);
        let line = output.out.lines().find(|line| line.starts_with('{')).expect(subcommand);
        dir.write(&format!("{folder}.json"), line);
    }
    read_files(dir)
}

fn write_service(dir: &TestDir) {
    std::os::unix::fs::symlink(env::current_exe().unwrap(), dir.0.join("billing")).unwrap();
    for mode in ["drops", "commits-early"] {
        dir.write(&format!("{mode}.toml"), &SERVICE.replace("MODE", mode));
    }
}

fn service_files(binary: &Path, dir: &TestDir) -> Files {
    write_service(dir);
    let output = trial(
        binary,
        dir,
        "run drops.toml --exec --seed 0 --no-plots --json --out virtual",
    )
    .ended(1);
    dir.write("virtual/line.json", &output.json()[0].to_string());
    dir.write("virtual/doctor.json", &trial(binary, dir, "doctor --json").out);
    let mut files = read_files(dir);
    files.retain(|path, _| path.starts_with("virtual/"));
    files
}

fn read_files(dir: &TestDir) -> Files {
    let with_text = |path: String| {
        let is_text = path.ends_with(".json") || path.ends_with(".toml");
        let text = is_text.then(|| dir.text(&path));
        (path, text)
    };
    dir.files().into_iter().map(with_text).collect()
}

fn unpack(dir: &TestDir, files: &Files) {
    for (path, text) in files {
        if let Some(text) = text {
            dir.write(path, &text.replace(DIR_PLACEHOLDER, dir.0.to_str().unwrap()));
        }
    }
}

/// Asserts that a trial's record loads without losing values, and that its report has the stored `parts`.
fn assert_opens_fully(dir: &TestDir, folder: &str, parts: &[&str]) {
    let path = format!("{folder}/record.json");
    let record = dir.record(&path);
    let written: Value = serde_json::from_str(&reports::record::to_json(&record)).unwrap();
    assert_keeps_values(&dir.json(&path), &written);
    let exit = i32::from(!record.verdict.is_as_expected());
    dir.real(&format!("report {folder}")).ended(exit);
    let report = Report::read(&dir.0.join(folder));
    for part in parts {
        assert_keeps_values(&dir.json(&format!("{folder}/{part}.json")), &report.0[part]);
    }
}

fn released_drills_open_whole_and_serve_as_baselines(dir: &TestDir) {
    for_releases(dir, since("0.10.0"), assert_drill_opens_whole_and_serves_as_a_baseline);
}

fn assert_drill_opens_whole_and_serves_as_a_baseline(dir: &TestDir, version: &str) {
    unpack(dir, &release(version).files);
    dir.real("merge drill --out merged").ended(1).prints("Cure: acks=all");
    assert_keeps_values(&dir.json("drill/drill.json"), &dir.json("merged/drill.json"));
    dir.real("report drill").ended(1);
    dir.real("lint drill/cured.toml").ended(0);

    dir.write("scenarios/acks-1.toml", ACKS_1);
    let compared = format!("{DRILL} --no-cures --baseline drill --out compared");
    dir.real(&compared)
        .ended(2)
        .prints("known loss")
        .prints("store it again");
    dir.real(&format!("{compared} --set topics.orders.replication_factor=1"))
        .ended(1)
        .prints("worse than the baseline");
    if since("0.11.0").contains(&version) {
        dir.text("merged/runbook.md").assert_contains("acks=all");
    }
}

fn released_runs_open_whole_and_serve_as_baselines(dir: &TestDir) {
    for_releases(
        dir,
        &["0.9.0", "0.10.0"],
        assert_run_opens_whole_and_serves_as_a_baseline,
    );
    for_releases(dir, since("0.11.0"), assert_run_opens_whole_and_its_counts_compare);
}

/// A later release may measure times and rates differently, and then does not compare them. Counts keep their meaning.
fn assert_run_opens_whole_and_its_counts_compare(dir: &TestDir, version: &str) {
    assert_run_opens_whole(dir, version);
    let selection = |folder: &str| dir.json(&format!("{folder}/summary.json"))["selection"].take();
    assert!(selection("seeds").is_string());
    assert_eq!(selection("seeds"), selection("merged"));
    dir.real("report seeds --no-plots").ended(0).prints("1 requirement met");

    dir.write("scenarios/dead-worker.toml", DEAD_WORKER);
    let run = "run scenarios/dead-worker.toml --seeds 0..6 --baseline seeds --no-plots";
    dir.real(&format!("{run} --out same")).ended(2).prints("store it again");

    // The producer loses some responses, and sends those records again.
    let retries = r#"rate = 10, config = { "enable.idempotence" = false, "request.timeout.ms" = 500 }"#;
    let drop = r#"drop = { from = "broker 1", to = "client shop/1", api = "Produce", response = true }"#;
    let duplicating = DEAD_WORKER
        .replace("allow = [", r#"allow = ["duplicate", "#)
        .replace("rate = 10", retries)
        .replace(
            "faults = [",
            &format!(r#"faults = [{{ at = "30s", for = "1s", {drop} }}, "#),
        );
    dir.write("scenarios/dead-worker.toml", &duplicating);
    dir.real(&format!("{run} --out duplicating")).ended(1);
    let table = dir.text("duplicating/baseline.md");
    for count in ["duplicated in orders", "repeated in billing"] {
        table.assert_contains(&format!("**{count}**"));
    }
}

fn assert_run_opens_whole(dir: &TestDir, version: &str) {
    dir.draw_plots();
    unpack(dir, &release(version).files);
    dir.real("merge seeds --out merged --no-strict").ended(0);
    let curves = |folder: &str| dir.json(&format!("{folder}/curves.json"))["scenarios"].take();
    let band = curves("seeds").as_object().unwrap().values().next().unwrap().clone();
    assert_eq!(band["trials"].as_array().unwrap().len(), 6);
    assert_keeps_values(&curves("seeds"), &curves("merged"));
    assert_eq!(dir.first_row("seeds")["figures"].as_array().unwrap().len(), 6);
    assert_keeps_values(&dir.first_row("seeds"), &dir.first_row("merged"));
}

fn assert_run_opens_whole_and_serves_as_a_baseline(dir: &TestDir, version: &str) {
    assert_run_opens_whole(dir, version);
    dir.write("scenarios/dead-worker.toml", DEAD_WORKER);
    let run = "run scenarios/dead-worker.toml --seeds 0..6 --baseline seeds";
    dir.real(&format!("{run} --no-plots --out same"))
        .ended(2)
        .prints("store it again");
    dir.write("scenarios/dead-worker.toml", &DEAD_WORKER.replace("6000", "12000"));
    dir.real(&format!("{run} --out slower")).ended(1);
    let comparison = dir.text("slower/baseline.md");
    comparison.assert_contains("**processed p99**");
    comparison.assert_contains(&format!("recovery is not compared: the baseline is from {version}"));
    dir.text("slower/dead-worker/baseline.svg")
        .assert_contains("baseline: 6 seeds");
}

fn released_files_open_whole(dir: &TestDir) {
    for_releases(dir, &[&["0.6.0"], since("0.8.0")].concat(), assert_files_open_whole);
}

fn assert_files_open_whole(dir: &TestDir, version: &str) {
    // Since 0.11.0, `trial why` explains the shrunk trial.
    let explains_shrunk = since("0.11.0").contains(&version);
    let explained = format!("why/duplicates/0{}", if explains_shrunk { "/shrunk" } else { "" });
    unpack(dir, &release(version).files);
    for (folder, parts) in [
        ("run/duplicates/0", &["timeline"][..]),
        ("shrink/duplicates/0", &["timeline", "diagnosis"]),
        (&explained, &["timeline", "diagnosis"]),
        ("exec/empty/0", &["timeline"]),
    ] {
        assert_opens_fully(dir, folder, parts);
    }
    dir.real("merge run --out merged").ended(1);
    assert_eq!(dir.first_row("run")["verdict"], "violation");
    assert_keeps_values(&dir.first_row("run"), &dir.first_row("merged"));
    if explains_shrunk {
        assert_opens_fully(dir, "why/duplicates/0", &["timeline"]);
    }
    if version != "0.6.0" {
        assert_opens_fully(dir, "share/queue/0", &["timeline"]);
    }
    if version == "0.8.0" {
        let acls = dir.real("acls share").ended(0);
        acls.prints(r#"{ user = "billing", allow = ["Read"], group = "billing" }"#);
    }
}

fn released_recordings_with_a_database_keep_their_findings(dir: &TestDir) {
    // Databases were added in 0.8.0.
    for version in since("0.8.0") {
        let folder = format!("database-{version}");
        fs::create_dir(dir.0.join(&folder)).unwrap();
        for file in fs::read_dir(archive(version).with_file_name(&folder)).unwrap() {
            let packed = file.unwrap().path();
            let mut unpacked = File::create(dir.0.join(&folder).join(packed.file_stem().unwrap())).unwrap();
            io::copy(&mut GzDecoder::new(File::open(packed).unwrap()), &mut unpacked).unwrap();
        }
        assert_opens_fully(dir, &folder, &["timeline"]);
        let output = dir.real(&format!("replay {folder} --json"));
        output
            .prints(&format!("stored verdict of Trial {version}"))
            .prints("duplicate-output");
        let line = &output.json()[0];
        assert_eq!(line["verdict"], "violation");
        assert_eq!(line["digest"], dir.json(&format!("{folder}/record.json"))["digest"]);
        output.ended(if line["repeated"] == false { 3 } else { 1 });

        // Add more programs than the recording has clients for.
        let scenario = format!("{folder}/scenario.toml");
        let more = "\n[[programs]]\nname = 'more'\ncommand = 'true'\ncount = 9\n";
        dir.write(&scenario, &(dir.text(&scenario) + more));
        dir.real(&format!("replay {folder}"))
            .ended(64)
            .prints("is not the scenario that it was recorded with");
    }
}

fn released_recordings_in_virtual_time_keep_their_verdicts(dir: &TestDir) {
    for_releases(dir, since("0.7.0"), assert_recording_keeps_its_verdict);
}

fn assert_recording_keeps_its_verdict(dir: &TestDir, version: &str) {
    let release = release(version);
    unpack(dir, &release.service_files);
    fs::write(dir.0.join(SERVICE_TRIAL).join("traffic.bin"), release.recording).unwrap();
    assert_opens_fully(dir, SERVICE_TRIAL, &["timeline"]);
    let output = dir.real(&format!("replay {SERVICE_TRIAL} --json"));
    let line = &output.json()[0];
    assert_eq!(line["verdict"], "violation");
    assert_eq!(line["digest"], dir.json("virtual/line.json")["digest"]);
    // A build that simulates differently shows the stored verdict, and says so with its exit code.
    output.ended(if line["repeated"] == false { 3 } else { 1 });
}

#[cfg(virtual_time)]
fn released_known_findings_are_still_accepted(dir: &TestDir) {
    for_releases(dir, since("0.10.0"), assert_known_findings_are_accepted);
}

#[cfg(virtual_time)]
fn assert_known_findings_are_accepted(dir: &TestDir, version: &str) {
    let release = release(version);
    write_service(dir);
    unpack(dir, &[("derived/hunt.json".to_owned(), Some(release.hunt))].into());
    dir.write("known-findings.toml", &release.known_findings);
    dir.real(&format!("{SERVICE_HUNT} --trials 1"))
        .ended(0)
        .prints("nothing new")
        .prints("SHOP-12");
}

#[cfg(virtual_time)]
fn released_hunts_with_derived_faults_resume(dir: &TestDir) {
    for_releases(dir, since("0.7.0"), assert_hunt_resumes);
}

#[cfg(virtual_time)]
fn assert_hunt_resumes(dir: &TestDir, version: &str) {
    write_service(dir);
    unpack(
        dir,
        &[("derived/hunt.json".to_owned(), Some(release(version).hunt))].into(),
    );
    let load = || sim_hunt::Corpus::load(&dir.0.join("derived")).unwrap();
    let before = load();
    let finding = before.scenarios["commits-early"].findings.values().next().unwrap();
    finding.scenario.assert_contains("[[faults]]");

    dir.real(&format!("{SERVICE_HUNT} --trials 1"))
        .ended(1)
        .prints("missing-output");
    let after = load();
    let hunted = &after.scenarios["commits-early"];
    let earlier = hunted.earlier.iter().map(|earlier| &earlier.finding);
    assert!(
        hunted
            .findings
            .values()
            .chain(earlier)
            .any(|kept| kept.seed == finding.seed)
    );
}
