//! Runs the `trial` command, and reads its JSON.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};

use super::records::{self, Record};
use super::scenario::Scenario;

/// Makes a command that runs `trial`, without arguments.
type Program = Box<dyn Fn() -> Command + Sync>;

/// The `trial` command under test.
pub struct Trial {
    program: Program,
    folder: PathBuf,
    runs: AtomicU64,
}

impl Trial {
    /// Each run gets a temporary subfolder of `folder`.
    pub fn new(program: impl Fn() -> Command + Sync + 'static, folder: &Path) -> Trial {
        Trial {
            program: Box::new(program),
            folder: folder.to_owned(),
            runs: AtomicU64::new(0),
        }
    }

    pub(super) fn run(&self, scenario: &Scenario) -> Outcome {
        // Keeping the files of a trial that misses a bound would triple its cost.
        let arguments = "run law.toml --json --no-keep --keep-at-most 0 --no-plots --jobs 1 --out out";
        let json = self.execute(arguments, scenario, |_, output| {
            serde_json::from_slice(&output.stdout).ok()
        });
        let scenario = scenario.clone();
        Outcome { scenario, json }
    }

    /// The outcome and the records of one trial.
    pub(super) fn run_with_records(&self, scenario: &Scenario) -> (Outcome, Vec<Record>) {
        let arguments = "replay law.toml --json --no-plots --records records.csv";
        let (json, records) = self.execute(arguments, scenario, |folder, output| {
            let csv = fs::read(folder.join("records.csv")).ok()?;
            Some((serde_json::from_slice(&output.stdout).ok()?, records::parse(&csv)))
        });
        let scenario = scenario.clone();
        (Outcome { scenario, json }, records)
    }

    pub(super) fn records(&self, scenario: &Scenario) -> Vec<Record> {
        self.run_with_records(scenario).1
    }

    pub(super) fn command(&self) -> Command {
        (self.program)()
    }

    pub(super) fn new_folder(&self) -> PathBuf {
        let folder = self.folder.join(self.runs.fetch_add(1, Ordering::Relaxed).to_string());
        fs::create_dir_all(&folder).expect("a folder for the run");
        folder
    }

    /// Runs the command on `scenario`, and passes its output to `read`. The exit code is ignored, since most of these
    /// trials are meant to miss a bound.
    fn execute<T>(&self, arguments: &str, scenario: &Scenario, read: impl FnOnce(&Path, &Output) -> Option<T>) -> T {
        let folder = self.new_folder();
        fs::write(folder.join("law.toml"), scenario.to_string()).expect("a scenario file");
        let arguments = format!("{arguments} --seed {}", scenario.seed);
        let output = self.command().args(arguments.split(' ')).current_dir(&folder).output();
        let output = output.expect("the command starts");
        let Some(result) = read(&folder, &output) else {
            let error = String::from_utf8_lossy(&output.stderr);
            panic!("`trial {arguments}` gave no result:\n{error}\n{scenario}");
        };
        fs::remove_dir_all(&folder).expect("the run's folder can be removed");
        result
    }
}

/// A scenario and the output of `trial run --json` for it.
pub(super) struct Outcome {
    pub scenario: Scenario,
    pub json: Value,
}

impl Outcome {
    /// The result of one of the scenario's measures, with `value`, `unit` and `met`. Null if the scenario has no such
    /// measure.
    pub fn result(&self, measure: &Value) -> &Value {
        let index = self.scenario.list("measures").iter().position(|other| other == measure);
        index.map_or(&Value::Null, |index| &self.json["measures"][index])
    }

    pub fn value(&self, measure: &Value) -> Option<f64> {
        self.result(measure)["value"].as_f64()
    }

    pub fn meets(&self, bound: &Value) -> bool {
        self.result(bound)["met"] == json!(true)
    }

    /// Whether the bound's requirement has the status `met`. A figure within its bound does not pass if the trial never
    /// tested it.
    pub fn passes(&self, bound: &Value) -> bool {
        let result = self.result(bound);
        let name = ["what", "bounds", "window"].map(|key| result[key].as_str().unwrap_or_default());
        let requirements = self.json["requirements"].as_array().map_or(&[][..], Vec::as_slice);
        let requirement = requirements.iter().find(|entry| entry["name"] == name.join(" "));
        requirement.expect("each bound is a requirement")["status"] == "met"
    }

    pub fn figures(&self) -> &Value {
        &self.json["figures"][0]
    }

    pub fn topic(&self, name: &str) -> &Value {
        &self.json["record_counts"]["topics"][name]
    }

    pub fn group(&self, name: &str) -> &Value {
        &self.json["record_counts"]["groups"][name]
    }

    /// The sum of a count over all topics and groups.
    pub fn total(&self, count: &str) -> u64 {
        let topics = self.scenario.names("topics").into_iter().map(|name| self.topic(name));
        let groups = self.scenario.readers().into_iter().map(|name| self.group(name));
        let key = count.replace('-', "_");
        topics.chain(groups).filter_map(|row| amount(&row[&key])).sum()
    }
}

/// A count, or its lower bound.
pub(super) fn amount(count: &Value) -> Option<u64> {
    count.as_u64().or(count["at_least"].as_u64())
}
