//! Estimates a trial's cost before it runs: within a factor of three for the shipped scenarios.
//!
//! Events are counted as the world counts them: each message that arrives, each timer and each answer of a disk. A broker
//! at rest fetches from each other one twice a second and sends heartbeats; a batch is a request, an answer and the fetches of
//! its replicas; a consumer fetches what comes, and a group commits after each poll, which is a batch of its own.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::config::AcksSetting;

use super::{Scenario, Transactions, WorkerProgram};

/// Events that one core handles in a second, in the dev build on a 2 GHz Xeon.
const EVENTS_A_SECOND: f64 = 200_000.0;

/// Events of a request that writes to three replicas.
const REPLICATED_WRITE: f64 = 7.0;

/// Events of each node while the cluster starts and settles, which is much of a short trial.
const BOOT: f64 = 200.0;

/// What one trial takes.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Cost {
    /// Delivered events.
    pub events: u64,
    /// Wall time on one core.
    pub wall: Duration,
}

/// The cost of one trial.
#[must_use]
pub fn estimate(scenario: &Scenario) -> Cost {
    let events = counts(scenario).events;
    Cost {
        events: events as u64,
        wall: Duration::from_secs_f64((events / EVENTS_A_SECOND).min(1e12)),
    }
}

/// How much happens in one trial.
pub(super) struct Counts {
    events: f64,
    /// Those that the producers write.
    pub batches: f64,
}

pub(super) fn counts(scenario: &Scenario) -> Counts {
    let cluster = &scenario.cluster;
    // Spare brokers are there to be added.
    let brokers = f64::from(cluster.brokers + cluster.spare_brokers);
    let nodes = brokers + f64::from(cluster.dedicated_controllers);
    let time = scenario.duration.as_secs_f64();
    let round = 2.0 * cluster.network.latency_mean.as_secs_f64();
    let workers: f64 = scenario.workers.iter().map(|group| f64::from(group.count)).sum();
    let outputs: BTreeSet<&str> = scenario.workers.iter().flat_map(|workers| workers.outputs()).collect();

    let at_rest = brokers * (brokers - 1.0) * 4.0 + brokers * 3.0 + nodes * 8.0;
    let idle_readers = scenario.consumers.iter().map(|group| {
        let topic = scenario.topics.iter().find(|topic| topic.name == group.topic);
        let partitions = topic.map_or(1, |topic| topic.partitions);
        let wait = Duration::from_millis(group.config.fetch_max_wait_ms).as_secs_f64() + round.max(1e-3);
        f64::from(group.count.min(partitions)) * brokers.min(f64::from(partitions)) * 2.0 / wait
    });
    let clients = idle_readers.sum::<f64>() + workers * (brokers * 4.0 + 2.0);
    let mut events = nodes * BOOT + time * (at_rest + clients);
    let mut all_batches = 0.0;
    for group in &scenario.producers {
        let stop = group.stop.unwrap_or(scenario.duration).min(scenario.duration);
        let span = stop.saturating_sub(group.start).as_secs_f64();
        let linger = Duration::from_millis(group.config.linger_ms).as_secs_f64();
        let rate = match group.schedule.is_empty() || span == 0.0 {
            true => group.rate,
            false => group.records(group.start, stop) / f64::from(group.count) / span,
        };
        let rate = rate / group.topics.len().max(1) as f64;
        for topic in scenario
            .topics
            .iter()
            .filter(|topic| group.topics.contains(&topic.name))
        {
            let leaders = f64::from(topic.partitions).min(brokers).max(1.0);
            let of_leader = rate / leaders;
            let records = rate * f64::from(group.count) * span;
            let batches = leaders * of_leader / (1.0 + of_leader * linger) * f64::from(group.count) * span;
            let full = records * f64::from(group.record_size) / f64::from(group.config.batch_size.max(1));
            // At acks=all a leader takes up a producer's next request once all replicas have the batch before.
            let answered = match group.config.acks {
                AcksSetting::All => leaders * f64::from(group.count) * span / round,
                AcksSetting::Leader | AcksSetting::None => records,
            };
            let transactions = group.transactions.as_ref().map_or(0.0, |spec| {
                transaction_count(spec, records, f64::from(group.count) * span)
            });
            let batches = batches.max(full).max(transactions * leaders).min(records).min(answered);
            events += transactions * transaction_events(leaders);
            for workers in scenario.workers.iter().filter(|of| of.topics.contains(&topic.name)) {
                if matches!(workers.program, WorkerProgram::Transform { .. }) && workers.producer.linger_ms == 0 {
                    events += records * REPLICATED_WRITE;
                }
                if let Some(spec) = &workers.transactions {
                    let count = transaction_count(spec, records, f64::from(workers.count) * span);
                    // One partition for the outputs, and one for the offsets.
                    events += count * transaction_events(2.0);
                }
            }
            // The consumers of a group share the partitions: each batch is read once.
            let readings = scenario
                .consumers
                .iter()
                .filter(|group| group.topic == topic.name)
                .count() as f64;
            let copies = f64::from(topic.replication_factor) - 1.0;
            let groups = reading_groups(scenario, &topic.name, &outputs);
            all_batches += batches;
            events += batches * (2.0 + 2.5 * copies.min(2.0) + 2.0 * readings + 7.0 * groups);
        }
    }
    Counts {
        events,
        batches: all_batches,
    }
}

/// How many groups read a topic, or may get its records through the workers' `outputs`. Workers that write add a half.
fn reading_groups(scenario: &Scenario, topic: &str, outputs: &BTreeSet<&str>) -> f64 {
    let mut groups = BTreeSet::new();
    let mut writers = 0.0;
    for workers in &scenario.workers {
        if workers
            .topics
            .iter()
            .any(|input| input == topic || outputs.contains(input.as_str()))
        {
            groups.insert(&workers.group);
            if workers.outputs().next().is_some() {
                writers += 0.5;
            }
        }
    }
    groups.len() as f64 + writers
}

/// How many transactions these records take, if their programs run for this many seconds in all.
fn transaction_count(spec: &Transactions, records: f64, seconds: f64) -> f64 {
    let by_size = spec.size.map_or(0.0, |size| records / f64::from(size));
    by_size.max(seconds / spec.duration.as_secs_f64()).min(records)
}

/// A transaction has three states in its coordinator's log, and a verification and a marker in each partition.
fn transaction_events(partitions: f64) -> f64 {
    2.5 * REPLICATED_WRITE + partitions * (4.0 + REPLICATED_WRITE)
}
