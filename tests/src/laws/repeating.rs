//! Law 16: any command can be run again, and never destroys the user's files.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use broker_core::random::Random;
use serde_json::{Value, json};

use super::counters::Checks;
use super::folder::Folder;
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("16 repeating destroys nothing", 0.08, check);
pub(super) const BASELINES: Law = Law::new("16 repeating keeps the baseline", 0.03, check_baselines);

/// Pairs of a setup command (or `""`) and a subcommand with its output flags. `mutate` is left out, because its second
/// run correctly passes with the scenarios that its first run added.
const COMMANDS: [(&str, &str); 9] = [
    (
        "",
        "run law.toml --seed SEED --out out --junit junit.xml --markdown page.md",
    ),
    ("", "run law.toml --seed SEED --no-plots --profile ci --shrink-for 0s"),
    (
        "",
        "replay law.toml --seed SEED --no-plots --out out --records records.csv",
    ),
    (
        "",
        "drill law.toml --seed SEED --only broker-crash --no-cures --out out --junit junit.xml",
    ),
    (
        "",
        "hunt law.toml --seed SEED --trials 1 --no-plots --no-shrink --out out",
    ),
    ("", "init out/new.toml"),
    (
        STORED,
        "report stored --no-plots --csv --perfetto --openmetrics metrics.txt",
    ),
    (STORED, "merge stored --out out --junit junit.xml"),
    (
        STORED,
        "run law.toml --seed SEED --no-plots --out stored --baseline stored",
    ),
];
const STORED: &str = "run law.toml --seed SEED --no-plots --out stored";

fn check(case: &Case<'_>, checks: &mut Checks) {
    let (folder, scenario) = (Folder::new(case.trial), &case.scenario);
    folder.write("law.toml", scenario);
    let (first, command) = case.choose("command", COMMANDS.map(Some)).expect("all apply");
    let [first, command] = [first, command].map(|line| line.replace("SEED", &scenario.seed.to_string()));
    if !first.is_empty() {
        folder.ending(&first);
    }
    let inputs = files(&folder.path);
    let exit = folder.ending(&command).exit;
    assert!(exit <= 2, "`trial {command}` exits with {exit} for\n{scenario}");
    let mut outputs = files(&folder.path);
    outputs.retain(|file, _| !inputs.contains_key(file) && !is_hidden(file) && !file.ends_with("page.md"));
    let outputs = Vec::from_iter(outputs.into_keys());
    let output = &outputs[Random::new(scenario.seed, "output").below(outputs.len() as u64) as usize];
    let mut assert =
        |part, holds, what: String| checks.assert(part, holds, scenario, || format!("trial {command}: {what}"));

    // Put the user's own notes next to the outputs. For even seeds, also remove hidden files, as a CI artifact does.
    let notes = Vec::from_iter(outputs.iter().map(|file| file.with_file_name("notes.txt")));
    notes.iter().for_each(|file| fs::write(file, "mine").expect("a note"));
    if scenario.seed.is_multiple_of(2) {
        let hidden = files(&folder.path).into_keys().filter(|file| is_hidden(file));
        hidden.for_each(|file| fs::remove_file(file).expect("it is there"));
    }
    let again = folder.ending(&command).exit;
    assert(
        "a second time",
        again == exit,
        format!("exits with {exit}, then {again}"),
    );
    let lost = notes.iter().find(|file| !file.exists());
    assert("the user's notes", lost.is_none(), format!("removes {lost:?}"));

    // `ulimit -f 1` limits files to 512 or 1024 bytes, depending on the shell, so a truncated file has one of those
    // sizes or is empty.
    let original = fs::read(output).unwrap_or_default();
    let _ = fs::remove_file(output);
    let full = run_with_full_disk(folder.command(&command));
    let cut = files(&folder.path)
        .into_iter()
        .find(|(file, bytes)| outputs.contains(file) && matches!(bytes.len(), 0 | 512 | 1024) && *bytes != original);
    let what = format!("exits with {full}, and leaves {:?}", cut.as_ref().map(|(file, _)| file));
    assert("a full disk", cut.is_none() && (full == 70 || full == exit), what);
    let again = folder.ending(&command).exit;
    assert("room again", again == exit, format!("exits with {exit}, then {again}"));

    let edited = [&*fs::read(output).unwrap_or_default(), b"\n"].concat();
    for (part, content) in [("an edited output", &*edited), ("the user's file", b"mine")] {
        fs::write(output, content).expect("its folder is there");
        folder.ending(&command);
        // Search all folders, because an existing runbook is moved to a subfolder.
        let is_kept = |(file, bytes): (PathBuf, Vec<u8>)| file.file_name() == output.file_name() && bytes == content;
        assert(
            part,
            files(&folder.path).into_iter().any(is_kept),
            format!("destroys {output:?}"),
        );
    }
}

fn check_baselines(case: &Case<'_>, checks: &mut Checks) {
    let (folder, scenario) = (Folder::new(case.trial), &case.scenario);
    let run = format!(
        "run law.toml --seeds {}..{} --no-plots",
        scenario.seed,
        scenario.seed + 2
    );
    let drill = format!("drill law.toml --seed {} --only broker-crash --no-cures", scenario.seed);
    let locations = [
        (" --out out", "out"),
        ("", "trial-runs/latest"),
        (" --profile ci", "trial-runs/ci"),
    ];
    let subcommand = case
        .choose("verb", [Some(run + " --shrink-for 0s"), Some(drill)])
        .expect("both apply");
    let (flags, baseline) = case.choose("place", locations.map(Some)).expect("all apply");
    folder.write("law.toml", scenario);
    folder.ending(&format!("{subcommand}{flags}"));

    // Make the scenario worse: with one replica per partition, a failed broker is an outage. For even seeds, also
    // remove the faults, so that the run has less to compare.
    let mut topics = scenario.list("topics").to_vec();
    for topic in topics.iter_mut().filter_map(Value::as_object_mut) {
        topic.insert("replication_factor".to_owned(), json!(1));
        topic.remove("config");
    }
    let mut worse = scenario.with("topics", json!(topics));
    if scenario.seed.is_multiple_of(2) {
        worse = worse.with("faults", json!([]));
    }
    folder.write("law.toml", &worse);
    let command = format!("{subcommand}{flags} --strict --baseline {baseline}");
    let exit = folder.ending(&command).exit;
    if matches!(exit, 1 | 2) {
        let again = folder.ending(&command).exit;
        checks.assert("a worse result", again == exit, scenario, || {
            format!("trial {command}: exits with {exit}, then {again}, for\n{worse}")
        });
    }
}

/// Runs a command whose writes fail as on a full disk, and returns its exit code.
fn run_with_full_disk(command: Command) -> i32 {
    let mut limited = Command::new("sh");
    limited.args(["-c", r#"trap '' XFSZ; ulimit -f 1; exec "$@""#, "sh"]);
    limited.arg(command.get_program()).args(command.get_args());
    limited.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    limited.current_dir(command.get_current_dir().expect("it runs in a folder"));
    let output = limited.stdin(Stdio::null()).output().expect("the command starts");
    output.status.code().expect("no signal ends it")
}

fn is_hidden(file: &Path) -> bool {
    file.file_name()
        .is_some_and(|name| name.to_string_lossy().starts_with('.'))
}

/// The regular files in and below a folder, with their contents.
fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = crate::files::below(folder).filter(|path| path.is_file());
    files
        .map(|path| (path.clone(), fs::read(path).expect("a file")))
        .collect()
}
