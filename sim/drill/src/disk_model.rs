//! The trial of `disk-fills`: a scale model of the fullest disk.
//!
//! A real disk takes hours or months to fill. The model has one broker with a small disk, and one partition for each
//! topic's replicas on the real disk. Sizes shrink in proportion, and each topic's time is sped up so that it reaches
//! its peak size.

use std::collections::BTreeSet;

use reports::record_counts::Count;
use sim_events::checks::Check;
use sim_runner::trial::Outcome;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;
use sim_scenario::toml_file::error::ScenarioError;

use crate::disks::{Forecast, Logs, NEARLY_FULL};
use crate::results::{Cell, Harm, Subject};

/// The size of the model's disk, in bytes. The metadata log takes a negligible part of it.
const DISK: f64 = 30e6;
/// The record size in bytes. Records arrive at random, so a log needs many for its size to be predictable.
const RECORD: f64 = 10e3;
const SECONDS: f64 = 30.0;

pub(crate) struct DiskModel {
    forecast: Forecast,
    has_offline_directory: bool,
}

impl DiskModel {
    /// `None` if the file says nothing about how full its disks are.
    pub fn of(scenario: &Scenario) -> Option<DiskModel> {
        let model = DiskModel {
            forecast: Forecast::of(scenario),
            has_offline_directory: scenario.described.disks.iter().any(|disk| disk.offline),
        };
        (model.has_offline_directory || !model.forecast.disks.is_empty()).then_some(model)
    }

    /// The reason that a disk may fill even if the trial shows none filling, if there is one.
    pub fn doubt(&self) -> Option<&'static str> {
        if self.forecast.is_uncertain() {
            Some(
                "topics whose rates are unknown, or that are compacted, have no retention.bytes that fits the disks; \
                 give their producers' rates, or set it",
            )
        } else if self.forecast.may_fill_a_volume() {
            Some(
                "a broker's volumes have room together, but its largest replicas do not fit on the smallest; check \
                 each log directory, and then remove `volumes` from `described.disks`",
            )
        } else {
            None
        }
    }

    pub fn scenario(&self, base: &Scenario, name: &str) -> Result<Scenario, ScenarioError> {
        let mut text = format!(
            "teaches = 'Whether retention frees the fullest disk in time, in a scale model.'
             duration = '{SECONDS}s'
             warm_start = true
             [cluster]
             brokers = 1
             dedicated_controllers = 1
             hardware.disk_size = {DISK}
             config = {{ 'log.retention.check.interval.ms' = 50, 'log.initial.task.delay.ms' = 0 }}\n"
        );
        if let Some(disk) = self.forecast.fullest() {
            let mut present = Vec::from_iter(&self.forecast.logs);
            present.retain(|logs| logs.on(disk.broker) > 0.0 && logs.peak() > 0.0);
            let scale = |logs: &Logs| logs.on(disk.broker) * DISK / disk.size;
            let peak = |logs: &Logs| (logs.peak() * scale(logs)).min(DISK);
            // Write twice each topic's peak size, but at most three times the disk's size in total, which is enough to
            // fill it.
            let total: f64 = present.iter().map(|logs| peak(logs)).sum();
            let factor = (3.0 * DISK / total).min(2.0);
            for (index, logs) in present.iter().enumerate() {
                text += &scaled_topic(logs, index, scale(logs), peak(logs) * factor);
            }
        }
        let mut scenario = parse(name, name, &text)?.scenario;
        scenario.seeds = base.seeds.clone();
        Ok(scenario)
    }

    /// The results for the topics that fill the disk, or else for those that fit. The cluster gets a result too if a
    /// disk is at risk.
    pub fn cells(&self, outcome: &Outcome) -> Vec<Cell> {
        let forecast = &self.forecast;
        // Require the forecast to agree, since the model of a nearly full disk can fill by chance.
        let has_halted = outcome.findings.found(Check::FullDisk) > 0;
        let filled = forecast.fullest().filter(|disk| has_halted && forecast.fills(disk));
        let mut cells = Vec::new();
        if let Some(disk) = filled {
            for topic in forecast.culprits(disk) {
                cells.push(harmed(Subject::Topic(topic.to_owned()), Harm::Outage));
            }
        } else if !forecast.disks.is_empty() {
            let has_capacity = !forecast.is_uncertain();
            let tested = forecast
                .logs
                .iter()
                .filter(|logs| logs.peak() > 0.0 || has_capacity && logs.ceiling().is_finite());
            for topic in BTreeSet::from_iter(tested.map(|logs| &logs.topic)) {
                cells.push(Cell::new(Subject::Topic(topic.clone())));
            }
        }
        let counts = &outcome.details.account;
        // Ignore the record counts if the model's broker halted, since they say nothing about the real cluster.
        for cell in cells.iter_mut().filter(|_| !has_halted) {
            cell.figures.lost = counts.sum(Count::Lost);
            cell.figures.duplicated = counts.sum(Count::Duplicated);
            cell.figures.reordered = counts.sum(Count::Reordered);
        }
        let is_at_risk = forecast.disks.iter().any(|disk| {
            let grown = if filled.is_some() { 0.0 } else { forecast.allowed(disk) };
            grown.max(disk.used.unwrap_or(0.0)) >= disk.size * NEARLY_FULL
        });
        if is_at_risk || self.has_offline_directory {
            cells.push(harmed(Subject::Cluster, Harm::AtRisk));
        }
        cells
    }
}

fn harmed(subject: Subject, harm: Harm) -> Cell {
    let mut cell = Cell::new(subject);
    cell.harms.insert(harm);
    cell
}

/// The TOML of a model topic that receives `written` bytes, and of its producer. One byte of a real replica is `scale`
/// bytes in the model.
fn scaled_topic(logs: &Logs, index: usize, scale: f64, written: f64) -> String {
    let records = (written / RECORD).ceil();
    let (rate, record_size) = (records / SECONDS, (written / records).ceil());
    // The time that the model takes to write this many bytes of a real replica. Segments are scaled by time, because
    // `segment.bytes` is at least 1 MiB.
    let milliseconds = |bytes: f64| ((bytes * scale / written).min(2.0) * SECONDS * 1e3).ceil();
    let segment_ms = milliseconds(logs.segment()).max(1.0);
    let delay_ms = milliseconds(logs.rate * logs.delay);
    let retention = match logs.retained() * scale {
        bytes if bytes > written => -1.0,
        // A limit of 0 would delete the active segment too.
        bytes => bytes.ceil().max(1.0),
    };
    format!(
        "[[topics]]
         name = 'log-{index}'
         config = {{ 'retention.bytes' = {retention}, 'segment.ms' = {segment_ms}, 'file.delete.delay.ms' = {delay_ms} }}
         [[producers]]
         name = 'writer-{index}'
         topic = 'log-{index}'
         rate = {rate}
         record_size = {record_size}\n"
    )
}
