//! `curves.json`: the throughput and lag of many seeds over time, from which their median and range are plotted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::chart;
use crate::record::{FaultBand, RunRecord};
use crate::record_counts::Count;

/// The maximum number of values in a curve.
const POINTS: usize = 240;

/// The curves of one trial.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Curves {
    pub seed: u64,
    /// The command that replays the trial.
    pub replay: String,
    /// The simulated time that each value covers.
    pub step_seconds: f64,
    /// The mean rate of committed records in each step, per second.
    pub throughput: Vec<f64>,
    /// The peak lag in each step, of the group that is furthest behind. Empty if there were no consumers.
    pub lag: Vec<f64>,
    /// The peak lag after start-up.
    pub peak_lag: Option<u64>,
    /// When each fault began, in seconds.
    pub faults: Vec<f64>,
    /// The faults with their names and end times. Older files lack this and all following fields.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fault_bands: Vec<FaultBand>,
    /// The mean rate of processed records in each step, per second.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub useful_throughput: Vec<f64>,
    /// The min and max of the useful throughput within each step. Empty if the series was not downsampled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub useful_range: Vec<(f64, f64)>,
    /// The useful throughput under normal conditions, which sets the plot's scale.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub normal_rate: Option<f64>,
    /// When start-up ended, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_up: Option<f64>,
    /// The time at which each kind of anomaly (lost records, duplicates, …) first occurred, in seconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub anomalies: BTreeMap<Count, f64>,
}

impl Curves {
    /// The curves of a record, without a replay command.
    pub fn of(record: &RunRecord) -> Curves {
        let committed = &record.throughput.committed;
        let buckets = committed.len().div_ceil(POINTS).max(1);
        let rounded = |rate: f64| (rate * 1e4).round() / 1e4;
        let mean = |rates: &[f64]| rounded(rates.iter().sum::<f64>() / rates.len() as f64);
        let peak = |lags: &[u64]| lags.iter().copied().max().unwrap_or(0) as f64;
        let useful = &record.operations.useful_throughput;
        let mut range = record.operations.useful_range.clone();
        if range.is_empty() && buckets > 1 {
            range.extend(useful.iter().map(|rate| (*rate, *rate)));
        }
        let widest = |ranges: &[(f64, f64)]| ranges.iter().fold(ranges[0], |a, b| (a.0.min(b.0), a.1.max(b.1)));
        let normal_rate = chart::normal_rate(record.useful_throughput(), &record.throughput.produced);
        let anomalies = chart::anomalies(record);
        Curves {
            seed: record.seed,
            replay: String::new(),
            step_seconds: record.bucket_seconds * buckets as f64,
            throughput: committed.chunks(buckets).map(mean).collect(),
            lag: highest_lag(record).chunks(buckets).map(peak).collect(),
            peak_lag: chart::peak_lag(record),
            faults: record.faults.iter().map(|fault| fault.from).collect(),
            fault_bands: record.all_faults().cloned().collect(),
            useful_throughput: useful.chunks(buckets).map(mean).collect(),
            useful_range: range.chunks(buckets).map(widest).collect(),
            normal_rate: Some(rounded(normal_rate)),
            start_up: Some(chart::start_up(record)),
            anomalies: anomalies
                .iter()
                .map(|anomaly| (anomaly.kind, anomaly.times[0]))
                .collect(),
        }
    }

    /// Fills in `fault_bands` for an older file, which stored only when each fault began.
    pub fn migrate(&mut self) {
        let unnamed = |&from: &f64| FaultBand {
            name: "a fault begins".to_owned(),
            from,
            to: from,
        };
        if self.fault_bands.is_empty() {
            self.fault_bands = self.faults.iter().map(unnamed).collect();
        }
    }

    /// The trial's duration.
    pub fn seconds(&self) -> f64 {
        self.step_seconds * self.throughput.len() as f64
    }

    /// Whether all numbers are within the range that a real trial can produce.
    pub fn is_valid(&self) -> bool {
        let mut numbers = self
            .throughput
            .iter()
            .chain(&self.lag)
            .chain(&self.faults)
            .chain(self.fault_bands.iter().flat_map(|fault| [&fault.from, &fault.to]))
            .chain(&self.useful_throughput)
            .chain(self.useful_range.iter().flat_map(|(lowest, highest)| [lowest, highest]))
            .chain(&self.normal_rate)
            .chain(&self.start_up)
            .chain(self.anomalies.values());
        (1e-9..1e12).contains(&self.step_seconds) && numbers.all(|number| (0.0..1e20).contains(number))
    }

    /// The first trial with the highest peak lag or, if there were no consumers, with the fewest records.
    pub fn worst(trials: &[Curves]) -> Option<&Curves> {
        let score = |trial: &Curves| match trial.peak_lag {
            Some(lag) => -(lag as f64),
            None => trial.throughput.iter().sum::<f64>() * trial.step_seconds,
        };
        trials.iter().min_by(|one, other| score(one).total_cmp(&score(other)))
    }
}

/// For each bucket, the highest total lag of any group or of the consumers that have no group.
fn highest_lag(record: &RunRecord) -> Vec<u64> {
    let higher = |one: Vec<u64>, other: Vec<u64>| one.into_iter().zip(other).map(|(a, b)| a.max(b)).collect();
    record.lag_peaks().into_values().reduce(higher).unwrap_or_default()
}
