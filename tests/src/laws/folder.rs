//! Runs several commands in one folder, and reads their verdicts as a CI job does.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;

use super::command::Trial;
use super::scenario::{Scenario, text};

/// A folder that is removed when it is dropped.
pub(super) struct Folder<'a> {
    trial: &'a Trial,
    pub path: PathBuf,
}

/// How a command ended.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Ending {
    pub exit: i32,
    /// The output lines that state a verdict.
    pub lines: Vec<String>,
}

impl Folder<'_> {
    pub fn new(trial: &Trial) -> Folder<'_> {
        let path = trial.new_folder();
        Folder { trial, path }
    }

    pub fn write(&self, name: &str, scenario: &Scenario) {
        let file = self.path.join(name);
        fs::create_dir_all(file.parent().expect("it is in the folder")).expect("a folder for the file");
        fs::write(file, scenario.to_string()).expect("a scenario file");
    }

    pub fn command(&self, arguments: &str) -> Command {
        let mut command = self.trial.command();
        command.args(arguments.split(' ')).current_dir(&self.path);
        command
    }

    pub fn ending(&self, arguments: &str) -> Ending {
        let output = self.command(arguments).output().expect("the command starts");
        let out = String::from_utf8_lossy(&output.stdout);
        let verdicts = [
            "passed",
            "failed:",
            "failed;",
            "inconclusive;",
            "inconclusive: not every",
        ];
        let lines = out
            .lines()
            .filter(|line| verdicts.iter().any(|word| line.starts_with(word)));
        Ending {
            exit: output.status.code().expect("no signal ends it"),
            lines: lines.map(str::to_owned).collect(),
        }
    }

    /// Runs a scenario with `seeds` consecutive seeds, starting at `scenario.seed`, and stores the results in `out`.
    pub fn run(&self, scenario: &Scenario, seeds: u64, out: &str, flags: &str) -> Ending {
        self.write("suite/law.toml", scenario);
        let seeds = format!("{}..{}", scenario.seed, scenario.seed + seeds);
        let quiet = "--no-keep --keep-at-most 0 --no-plots --jobs 1";
        self.ending(format!("run suite --seeds {seeds} {quiet} --strict --out {out} {flags}").trim_end())
    }

    /// Drills a scenario with one kind of failure, and stores the results in `out`.
    pub fn drill(&self, scenario: &Scenario, kind: &str, out: &str, flags: &str) -> Ending {
        self.write("drill.toml", scenario);
        let seed = scenario.seed;
        let arguments =
            format!("drill drill.toml --only {kind} --seed {seed} --no-cures --jobs 1 --strict --out {out} {flags}");
        self.ending(arguments.trim_end())
    }

    /// Parses a JSON file, or returns null if the file does not exist.
    pub fn json(&self, file: &str) -> Value {
        let bytes = fs::read(self.path.join(file));
        bytes.map_or(Value::Null, |bytes| serde_json::from_slice(&bytes).expect("JSON"))
    }

    /// The requirements of the first scenario of a stored run.
    pub fn requirements(&self, out: &str) -> Value {
        self.json(&format!("{out}/summary.json"))["scenarios"][0]["row"]["requirements"].take()
    }
}

impl Drop for Folder<'_> {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.path).expect("the folder can be removed");
    }
}

impl Ending {
    /// Whether there is exactly one verdict line, and its first word matches the exit code.
    pub fn is_consistent(&self) -> bool {
        let word = ["passed", "failed", "inconclusive"].get(self.exit as usize);
        matches!((&self.lines[..], word), ([line], Some(word)) if line.starts_with(word))
    }
}

/// The status of each limit in a list of requirements, by its name.
pub(super) fn statuses(requirements: &Value) -> BTreeMap<String, String> {
    let limits = requirements.as_array().into_iter().flatten();
    let limits = limits.filter(|one| ["forbid", "at_most", "measure"].contains(&text(&one["kind"])));
    limits
        .map(|one| (text(&one["name"]).to_owned(), text(&one["status"]).to_owned()))
        .collect()
}
