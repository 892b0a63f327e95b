//! Says when a `forbid` was met although the scenario's settings do not promise it.

use broker_core::config::{AcksSetting, ProducerConfig};
use reports::account::Count;
use reports::requirements::{Kind, Requirements, Status};

use crate::scenario::{CommitMode, Scenario};
use crate::toml_file::libraries;

/// A line for each count that is forbidden, and is 0 only by luck.
pub fn notes(scenario: &Scenario, results: &Requirements) -> Vec<String> {
    let is_met = |count: &Count| {
        results.iter().any(|one| {
            let allows_none = one.kind == Kind::Forbid || one.kind == Kind::AtMost && one.limit == 0;
            allows_none && one.status == Status::Met && one.is_about(*count)
        })
    };
    let note = |count: Count| {
        let (name, weak) = (count.name(), weak_setting(scenario, count)?);
        Some(format!(
            "no record was {name}, but {weak} does not promise that; `trial drill` shows when it fails"
        ))
    };
    let counts = [
        Count::Lost,
        Count::Duplicated,
        Count::Reordered,
        Count::OutOfOrder,
        Count::Skipped,
    ];
    counts.into_iter().filter(is_met).filter_map(note).collect()
}

/// The first setting with which a single failure can raise a count.
fn weak_setting(scenario: &Scenario, count: Count) -> Option<String> {
    let writer = |key: &str, is_weak: fn(&ProducerConfig) -> bool| {
        let producers = scenario.producers.iter().map(|one| (&one.name, &one.config));
        let workers = scenario.workers.iter().filter(|one| one.outputs().next().is_some());
        let mut writers = producers.chain(workers.map(|one| (&one.name, &one.producer)));
        let (owner, config) = writers.find(|(_, config)| is_weak(config))?;
        Some(match libraries::spell(config, key) {
            Some((name, value)) => format!("{name}={} in {owner}", value.to_string().trim_matches('"')),
            None => format!("the library of {owner}"),
        })
    };
    match count {
        Count::Lost => writer("acks", |config| config.acks != AcksSetting::All).or_else(|| {
            let topic = scenario.topics.iter().find(|topic| topic.replication_factor == 1)?;
            Some(format!("a single replica of {}", topic.name))
        }),
        Count::Duplicated => writer("enable.idempotence", repeats_batches),
        Count::Reordered | Count::OutOfOrder => writer("enable.idempotence", |config| {
            repeats_batches(config) && config.max_in_flight_requests_per_connection > 1
        }),
        _ => scenario.workers.iter().find_map(|workers| match workers.commit {
            CommitMode::Before => Some(format!("commit=before in {}", workers.name)),
            CommitMode::AsyncPool { .. } => Some(format!("commit=async-pool in {}", workers.name)),
            _ if !workers.is_share() && workers.consumer_of(1).commits_record_in_progress() => {
                Some(format!("the background commit of {}", workers.name))
            }
            _ => None,
        }),
    }
}

fn repeats_batches(config: &ProducerConfig) -> bool {
    !config.enable_idempotence && config.retries > 0 && config.acks != AcksSetting::None
}
