//! Stores the metric curves of a run's seeds, and plots their median with a band that shows the spread across seeds.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use reports::atomic_file;
use reports::curves::Curves;
use reports::escape::relative_path;
use reports::plot::{self, PlotError};
use reports::run::{RunSummary, ScenarioSummary};
use serde::{Deserialize, Serialize};

use crate::exit::Exit;

pub const FILE: &str = "curves.json";
const SCHEMA_VERSION: u32 = 1;

/// How many seeds of a scenario have their curves kept, so that a sweep's memory does not grow with its length.
pub const SEEDS: usize = 100;

/// The contents of `curves.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Bands {
    schema_version: u32,
    /// The band of each scenario, by the scenario's key in the summary.
    scenarios: BTreeMap<String, Band>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Band {
    /// The scenario's `compare` value.
    compare: Option<String>,
    /// The curves of each trial, sorted by seed.
    trials: Vec<Curves>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kafka: Option<KafkaCurves>,
}

/// The trials of `trial confirm`, which are drawn over the band.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KafkaCurves {
    pub version: String,
    pub trials: Vec<Curves>,
}

/// Each message is worded to follow "failed to".
#[derive(Debug, thiserror::Error)]
pub enum BandsError {
    #[error("read {0}: {1}; remove it to go on without the plots over seeds")]
    Read(String, String),
    #[error("write {0}: {1}")]
    Write(String, io::Error),
    #[error(transparent)]
    Plot(#[from] PlotError),
}

impl BandsError {
    pub fn exit(&self) -> Exit {
        match self {
            BandsError::Read(..) => Exit::Usage,
            BandsError::Write(_, cause) | BandsError::Plot(PlotError::Io { source: cause, .. }) => {
                Exit::of_write(cause)
            }
            BandsError::Plot(_) => Exit::Internal,
        }
    }
}

impl Default for Bands {
    fn default() -> Bands {
        Bands {
            schema_version: SCHEMA_VERSION,
            scenarios: BTreeMap::new(),
        }
    }
}

impl Bands {
    /// Loads and merges the curves from the folders of a run or of its shards. Folders without curves are skipped.
    pub fn load(folders: &[impl AsRef<Path>]) -> Result<Bands, BandsError> {
        let mut bands = Bands::default();
        for folder in folders {
            let path = folder.as_ref().join(FILE);
            let part = match reports::encoding::read(&path) {
                Ok(text) => Bands::parse(text.as_bytes()),
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => Err(error.to_string()),
            };
            let part = part.map_err(|why| BandsError::Read(path.display().to_string(), why))?;
            for (key, band) in part.scenarios {
                if let Some(kafka) = band.kafka {
                    bands.add_kafka(&key, kafka);
                }
                for mut trial in band.trials {
                    trial.migrate();
                    bands.add(&key, band.compare.as_deref(), trial);
                }
            }
        }
        Ok(bands)
    }

    fn parse(bytes: &[u8]) -> Result<Bands, String> {
        let bands: Bands = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        if bands.schema_version > SCHEMA_VERSION {
            return Err(format!("its version, {}, needs a newer Trial", bands.schema_version));
        }
        let mut trials = bands.scenarios.values().flat_map(|band| {
            let on_kafka = band.kafka.iter().flat_map(|kafka| &kafka.trials);
            band.trials.iter().chain(on_kafka)
        });
        match trials.find(|trial| !trial.is_valid()) {
            Some(trial) => Err(format!("seed {} has a number that is out of range", trial.seed)),
            None => Ok(bands),
        }
    }

    /// Adds a trial of the scenario with this key.
    pub fn add(&mut self, key: &str, compare: Option<&str>, trial: Curves) {
        let band = self.scenarios.entry(key.to_owned()).or_default();
        band.compare = compare.map(str::to_owned);
        if let Err(index) = band.trials.binary_search_by_key(&trial.seed, |known| known.seed) {
            band.trials.insert(index, trial);
            band.trials.truncate(SEEDS);
        }
    }

    /// Adds trials that ran on real Kafka to the scenario with this key.
    pub fn add_kafka(&mut self, key: &str, kafka: KafkaCurves) {
        match &mut self.scenarios.entry(key.to_owned()).or_default().kafka {
            Some(known) => known.trials.extend(kafka.trials),
            unknown => *unknown = Some(kafka),
        }
    }

    /// The curves of the trials that a scenario's summary counts.
    pub fn of(&self, scenario: &ScenarioSummary) -> &[Curves] {
        self.scenarios.get(&scenario.key).map_or(&[], |band| {
            band.kafka.as_ref().map_or(&band.trials, |kafka| &kafka.trials)
        })
    }

    /// Writes the file, and removes the curves and the plots of an earlier run in this folder.
    pub fn save(&self, summary: &RunSummary, folder: &Path) -> Result<(), BandsError> {
        let mut stale = vec![folder.join(FILE), folder.join("baseline.md")];
        for scenario in &summary.scenarios {
            let folder = folder.join(relative_path(&scenario.row.scenario));
            for plot in ["seeds", "baseline", "kafka"] {
                // Remove the PNG first: it is only recognised as Trial's output by the SVG next to it.
                stale.extend(["png", "svg"].map(|ending| folder.join(plot).with_extension(ending)));
            }
        }
        for path in stale.iter().filter(|path| path.is_file()) {
            (atomic_file::Output::at(path).remove())
                .map_err(|cause| BandsError::Write(path.display().to_string(), cause))?;
        }
        if self.scenarios.is_empty() {
            return Ok(());
        }
        let path = folder.join(FILE);
        let json = serde_json::to_vec(self).expect("numbers and texts are JSON");
        atomic_file::write(&path, &json).map_err(|cause| BandsError::Write(path.display().to_string(), cause))
    }

    /// Plots each scenario that has several seeds, and makes a combined plot of the scenarios that share a `compare`
    /// value.
    pub fn draw(&self, summary: &RunSummary, folder: &Path) -> Result<(), BandsError> {
        let mut compared: BTreeMap<&str, Vec<(&str, &[Curves])>> = BTreeMap::new();
        for ScenarioSummary { key, row, .. } in &summary.scenarios {
            let Some(band) = self.scenarios.get(key).filter(|band| band.trials.len() > 1) else {
                continue;
            };
            if let Some(kafka) = &band.kafka {
                let folder = folder.join(relative_path(&row.scenario));
                plot::kafka(&row.scenario, &kafka.version, &kafka.trials, &band.trials, &folder)?;
                continue;
            }
            let set = (row.scenario.as_str(), &band.trials[..]);
            let subject = format!("{} — {}", row.outcome(), row.scenario);
            let title = match band.trials.len() as u64 {
                drawn if drawn < row.trials => format!("{subject}, over {drawn} of {} seeds", row.trials),
                drawn => format!("{subject}, over {drawn} seeds"),
            };
            plot::bands("seeds", &title, &[set], &folder.join(relative_path(&row.scenario)))?;
            if let Some(name) = &band.compare {
                compared.entry(name).or_default().push(set);
            }
        }
        for (name, sets) in compared.iter().filter(|(_, sets)| sets.len() > 1) {
            let title = format!("{name} — compared over seeds");
            plot::bands(&format!("compare-{name}-seeds"), &title, sets, folder)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_1: &str = r#"{"schema_version":1,"scenarios":{"5d1c":{"compare":"sizes","trials":[{"seed":3,
        "replay":"trial replay a.toml --seed 3","step_seconds":0.5,"throughput":[0.0,30.0],"lag":[0.0,7.0],
        "peak_lag":7,"faults":[0.5]}],"kafka":{"version":"4.4.0","trials":[{"seed":4,"replay":"","step_seconds":1.0,
        "throughput":[28.0],"lag":[],"peak_lag":null,"faults":[]}]}}}}"#;

    #[test]
    fn version_1_opens_whole() {
        let bands = Bands::parse(VERSION_1.as_bytes()).unwrap();
        let stored: serde_json::Value = serde_json::from_str(VERSION_1).unwrap();
        assert_eq!(serde_json::to_value(bands).unwrap(), stored);
    }

    #[test]
    fn a_newer_version_and_impossible_numbers_are_refused() {
        for (from, to, why) in [
            (":1,", ":2,", "newer"),
            (":0.5", ":0", "seed 3"),
            ("30.0", "-1", "seed 3"),
            ("28.0", "-1", "seed 4"),
        ] {
            let error = Bands::parse(VERSION_1.replace(from, to).as_bytes()).unwrap_err();
            assert!(error.contains(why), "{error}");
        }
    }
}
