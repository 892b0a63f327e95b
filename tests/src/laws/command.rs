//! Runs the `trial` command, and reads its JSON.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};

use super::measures::metric;
use super::records::{self, Record};
use super::scenario::Scenario;

/// Makes a command that runs `trial`, without arguments.
type Program = Box<dyn Fn() -> Command + Sync>;

/// The `trial` command under test.
pub struct Trial {
    program: Program,
    /// Another build that exports the records, for testing a release that has no `--records`.
    exporter: Option<Program>,
    folder: PathBuf,
    runs: AtomicU64,
    /// Whether the command is release 0.11.0 or older, and so has neither `on_time` nor `--records`.
    is_old: bool,
}

impl Trial {
    /// Each run gets a temporary subfolder of `folder`.
    pub fn new(program: impl Fn() -> Command + Sync + 'static, folder: &Path) -> Trial {
        Trial {
            is_old: !prints(program().args(["explain", "measures"]), "on_time("),
            program: Box::new(program),
            exporter: None,
            folder: folder.to_owned(),
            runs: AtomicU64::new(0),
        }
    }

    /// Takes the records from another build, which must simulate the same trials.
    pub fn with_records_from(mut self, program: impl Fn() -> Command + Sync + 'static) -> Trial {
        self.exporter = Some(Box::new(program));
        self
    }

    pub(super) fn run(&self, scenario: &Scenario) -> Outcome {
        let mut measures = scenario.list("measures").to_vec();
        measures.retain(|measure| !self.is_old || metric(measure) != "on_time");
        let scenario = scenario.with_measures(measures);
        // Keeping the files of a trial that misses a bound would triple its cost.
        let arguments = "run law.toml --json --no-keep --keep-at-most 0 --no-plots --jobs 1 --out out";
        let json = self.execute(&self.program, arguments, &scenario, |_, output| {
            serde_json::from_slice(&output.stdout).ok()
        });
        Outcome { scenario, json }
    }

    /// The outcome and the records, from one trial if the command can export them.
    pub(super) fn run_with_records(&self, scenario: &Scenario) -> (Outcome, Option<Vec<Record>>) {
        if self.is_old || self.exporter.is_some() {
            return (self.run(scenario), self.records(scenario));
        }
        let (json, records) = self.replay(&self.program, scenario);
        let scenario = scenario.clone();
        (Outcome { scenario, json }, Some(records))
    }

    /// The trial's records, or `None` if neither build can export them.
    pub(super) fn records(&self, scenario: &Scenario) -> Option<Vec<Record>> {
        let program = self.exporter.as_ref().or((!self.is_old).then_some(&self.program))?;
        Some(self.replay(program, scenario).1)
    }

    fn replay(&self, program: &Program, scenario: &Scenario) -> (Value, Vec<Record>) {
        let arguments = "replay law.toml --json --no-plots --records records.csv";
        self.execute(program, arguments, scenario, |folder, output| {
            let csv = fs::read(folder.join("records.csv")).ok()?;
            Some((serde_json::from_slice(&output.stdout).ok()?, records::parse(&csv)))
        })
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
    fn execute<T>(
        &self,
        program: &Program,
        arguments: &str,
        scenario: &Scenario,
        read: impl FnOnce(&Path, &Output) -> Option<T>,
    ) -> T {
        let folder = self.new_folder();
        fs::write(folder.join("law.toml"), scenario.to_string()).expect("a scenario file");
        let arguments = format!("{arguments} --seed {}", scenario.seed);
        let output = program().args(arguments.split(' ')).current_dir(&folder).output();
        let output = output.expect("the command starts");
        let Some(result) = read(&folder, &output) else {
            let error = String::from_utf8_lossy(&output.stderr);
            panic!("`trial {arguments}` gave no result:\n{error}\n{scenario}");
        };
        fs::remove_dir_all(&folder).expect("the run's folder can be removed");
        result
    }
}

fn prints(command: &mut Command, text: &str) -> bool {
    String::from_utf8_lossy(&command.output().expect("the command starts").stdout).contains(text)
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
