//! Runs the experiments of `tests/kafka/experiments` in simulated time, and compares them with the results that Apache
//! Kafka gave.
//!
//! The scripts are the same as in the live comparison. They reach the simulated cluster as real clients do, through a
//! [`gateway`].

mod context;
mod gateway;
mod script;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use libtest_mimic::Trial;
use serde::Deserialize;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;

use context::{Context, WALL_CLOCK};
use gateway::Host;
use script::{Observations, Round};

const SEEDS: u64 = 3;
const TOLERANCE: f64 = 0.15;

/// A file in the folder `scripts`.
#[derive(Clone, Deserialize)]
struct Suite {
    brokers: u32,
    #[serde(default)]
    dedicated_controllers: u32,
    #[serde(default)]
    racks: Vec<String>,
    #[serde(default)]
    settings: toml::Table,
    #[serde(default)]
    prepare: String,
    /// The Kafka releases that the suite runs on. The results of the first release are stored.
    #[serde(default)]
    versions: Vec<String>,
    experiments: Vec<Experiment>,
}

#[derive(Clone, Deserialize)]
struct Experiment {
    name: String,
    script: String,
    rounds: Option<u32>,
    /// Maps each observation that is known to differ to the row of `docs/kafka.md` that explains it.
    #[serde(default)]
    differs: BTreeMap<String, String>,
}

/// Kafka's results, from a file in the folder `observed`.
#[derive(Deserialize)]
struct Stored {
    format: u32,
    experiments: BTreeMap<String, KafkaResult>,
}

#[derive(Deserialize)]
struct KafkaResult {
    facts: BTreeMap<String, String>,
    timers: BTreeMap<String, Vec<f64>>,
    /// The values that were drawn for the script's variables.
    #[serde(default)]
    drawn: BTreeMap<String, u64>,
}

pub fn trials() -> Vec<Trial> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("kafka/experiments");
    let mut trials = Vec::new();
    for file in fs::read_dir(folder.join("scripts")).unwrap() {
        let path = file.unwrap().path();
        let name = path.file_stem().unwrap().to_string_lossy();
        let suite: Suite = toml::from_str(&fs::read_to_string(&path).unwrap()).unwrap();
        let stored = fs::read_to_string(folder.join(format!("observed/{name}.json"))).unwrap();
        let mut stored: Stored = serde_json::from_str(&stored).unwrap();
        assert_eq!(stored.format, 1, "the format of {name}.json");
        for experiment in suite.experiments.clone() {
            let (suite, kafka) = (suite.clone(), stored.experiments.remove(&experiment.name));
            trials.push(Trial::test(
                format!("experiments::{name}/{}", experiment.name),
                move || {
                    let kafka = kafka.ok_or("no result is stored: run `tests/kafka/compare --record experiments`")?;
                    Ok(compare(&experiment, &kafka, &suite.run(&experiment, &kafka.drawn)?)?)
                },
            ));
        }
    }
    trials.sort_by(|one, other| one.name().cmp(other.name()));
    assert!(trials.len() >= 30, "only {} experiments", trials.len());
    trials
}

impl Suite {
    fn scenario(&self) -> Result<Scenario, String> {
        let (brokers, controllers, settings) = (self.brokers, self.dedicated_controllers, &self.settings);
        let zones = match &self.racks[..] {
            [] => String::new(),
            racks => format!("zones = {racks:?}"),
        };
        let release = self.versions.first().map_or("4.1.2", String::as_str);
        let (version, _) = release.rsplit_once('.').ok_or("a release has three numbers")?;
        let text = format!(
            "duration = \"1h\"\nwall_clock = {WALL_CLOCK}\n\
             [cluster]\nversion = \"{version}\"\n\
             brokers = {brokers}\ndedicated_controllers = {controllers}\n{zones}\n[cluster.config]\n{settings}"
        );
        let parsed = parse("experiment", "experiment.toml", &text);
        parsed
            .map(|parsed| parsed.scenario)
            .map_err(|error| error.render(false))
    }

    /// Runs all rounds of an experiment in a new cluster for each seed.
    fn run(&self, experiment: &Experiment, drawn: &BTreeMap<String, u64>) -> Result<Observations, String> {
        let (scenario, rounds) = (self.scenario()?, experiment.rounds.unwrap_or(1));
        // Substitute in reverse order, so that a name is replaced before any name that is its prefix.
        let script = drawn
            .iter()
            .rev()
            .fold(experiment.script.clone(), |script, (name, value)| {
                script.replace(&format!("${name}"), &value.to_string())
            });
        let mut all = Observations::default();
        for seed in 0..SEEDS {
            let seen = gateway::run(&scenario, seed, async |host: Host| {
                let round = |name: &str, share| Round::new(Context::new(host.clone(), self.brokers, name), share);
                round("prepare", 0.0).run(&self.prepare).await?;
                let mut seen = Observations::default();
                for number in 0..rounds {
                    let share = f64::from(number) / f64::from(rounds);
                    let round = round(&format!("{}-{number}", experiment.name), share);
                    seen.extend(round.run(&script).await?);
                    round.heal().await?;
                }
                Ok(seen)
            });
            all.extend(seen.map_err(|error| format!("seed {seed}: {error}"))?);
        }
        Ok(all)
    }
}

/// Every observation must agree with Kafka's, except those in `differs`, which must differ.
fn compare(experiment: &Experiment, kafka: &KafkaResult, trial: &Observations) -> Result<(), String> {
    let is_current = kafka.facts.keys().eq(trial.facts.keys()) && kafka.timers.keys().eq(trial.timers.keys());
    if !is_current || kafka.facts.len() + kafka.timers.len() == 0 {
        return Err("the script observes nothing, or other things than are stored: record it again".to_owned());
    }
    let mut differences = BTreeMap::new();
    for ((name, expected), actual) in kafka.facts.iter().zip(trial.facts.values()) {
        if expected.split('|').collect::<BTreeSet<_>>() != actual.iter().map(String::as_str).collect() {
            differences.insert(name, format!("Kafka {expected}, Trial {actual:?}"));
        }
    }
    for ((name, expected), actual) in kafka.timers.iter().zip(trial.timers.values()) {
        if (median(actual) / median(expected) - 1.0).abs() > TOLERANCE {
            differences.insert(name, format!("Kafka {expected:.2?} s, Trial {actual:.2?} s"));
        }
    }
    for (name, row) in &experiment.differs {
        if !include_str!("../../../docs/kafka.md").contains(&format!("\n| `{row}` |")) {
            differences.insert(name, format!("docs/kafka.md has no row `{row}`"));
        } else if differences.remove(name).is_none() {
            differences.insert(name, "it agrees with Kafka: remove it from `differs`".to_owned());
        }
    }
    let lines: Vec<String> = differences.iter().map(|(name, how)| format!("{name}: {how}")).collect();
    if lines.is_empty() {
        Ok(())
    } else {
        Err(lines.join("\n"))
    }
}

fn median(samples: &[f64]) -> f64 {
    let mut sorted = samples.to_vec();
    sorted.sort_by(f64::total_cmp);
    f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
}
