//! Estimates a trial's cost before it runs. The estimate is within a factor of three for the shipped scenarios.
//!
//! An event is a message delivery, a timer or a disk completion, as in `sim/world`. The estimate assumes that an idle
//! broker fetches from every other broker twice a second and sends heartbeats. A batch costs a request, a response and
//! the replicas' fetches. A consumer fetches each batch, and a group commits after each poll, which writes another
//! batch.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::config::AcksSetting;

use super::limits::partitions;
use super::{CommitMode, Scenario, Transactions, WorkerProgram};

/// Events that one core simulates per second, in the dev build on a 2 GHz Xeon.
const EVENTS_PER_SECOND: f64 = 200_000.0;

/// Committed offsets that one core simulates per second. A commit has one offset for each of the member's partitions.
const OFFSETS_PER_SECOND: f64 = 500_000.0;

/// Beyond this many partitions, the state exceeds the CPU caches and events slow down in proportion.
const CACHED_PARTITIONS: f64 = 800.0;

/// The maximum slowdown from exceeding the CPU caches.
const MAX_SLOWDOWN: f64 = 2.5;

/// Events for one request that writes to three replicas.
const REPLICATED_WRITE: f64 = 7.0;

/// How long a group coordinator waits to batch a commit's records before it writes them.
const COMMIT_SECONDS: f64 = 0.005;

/// Events per node for starting and settling the cluster, which is a large part of a short trial.
const BOOT: f64 = 200.0;

/// The estimated cost of one trial.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Cost {
    /// Delivered events.
    pub events: u64,
    /// Wall time on one core.
    pub wall: Duration,
}

pub fn estimate(scenario: &Scenario) -> Cost {
    let counts = counts(scenario);
    let slowdown = (partitions(&scenario.topics) as f64 / CACHED_PARTITIONS).clamp(1.0, MAX_SLOWDOWN);
    let seconds = slowdown * counts.events / EVENTS_PER_SECOND + counts.offsets / OFFSETS_PER_SECOND;
    Cost {
        events: counts.events as u64,
        wall: Duration::from_secs_f64(seconds.min(1e12)),
    }
}

/// The hint for a scenario that commits too many offsets.
pub(super) const FEWER_COMMITS: &str =
    "workers commit all their partitions after each poll; set `commit = \"auto\"`, or use fewer partitions";

/// A hint if commits, rather than produced records, are the likely reason why a trial exceeded `limits.memory`.
pub fn memory_hint(scenario: &Scenario) -> Option<&'static str> {
    (2.0 * counts(scenario).bytes_of_commits() > scenario.limits.memory as f64).then_some(FEWER_COMMITS)
}

/// The estimated amounts of work in one trial.
pub(super) struct Counts {
    events: f64,
    /// The batches that producers write.
    pub batches: f64,
    /// The commits that workers make before or after each poll.
    commits: f64,
    /// The offsets in those commits.
    offsets: f64,
}

impl Counts {
    /// Whether committed offsets account for a large part of the run time.
    pub fn has_costly_commits(&self) -> bool {
        3.0 * self.offsets / OFFSETS_PER_SECOND > self.events / EVENTS_PER_SECOND
    }

    /// The estimated memory for the offsets topic and its history.
    pub fn bytes_of_commits(&self) -> f64 {
        const OFFSET: f64 = 35.0;
        const COMMIT: f64 = 300.0;
        self.offsets * OFFSET + self.commits * COMMIT
    }
}

pub(super) fn counts(scenario: &Scenario) -> Counts {
    let cluster = &scenario.cluster;
    // Assume that the spare brokers will be added.
    let brokers = f64::from(cluster.brokers + cluster.spare_brokers);
    let nodes = brokers + f64::from(cluster.dedicated_controllers);
    let time = scenario.duration.as_secs_f64();
    let round = 2.0 * cluster.network.latency_mean.as_secs_f64();
    let workers: f64 = scenario
        .workers
        .iter()
        .map(|group| f64::from(group.count + scenario.max_workers(group)) / 2.0)
        .sum();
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
    let mut batches_read = vec![0.0; scenario.workers.len()];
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
            // With acks=all, a leader handles a producer's next request only once all replicas have the previous batch.
            let max_requests = match group.config.acks {
                AcksSetting::All => leaders * f64::from(group.count) * span / round,
                AcksSetting::Leader | AcksSetting::None => records,
            };
            let transactions = group.transactions.as_ref().map_or(0.0, |spec| {
                transaction_count(spec, records, f64::from(group.count) * span)
            });
            let batches = batches
                .max(full)
                .max(transactions * leaders)
                .min(records)
                .min(max_requests);
            events += transactions * transaction_events(leaders);
            let readers = scenario.workers.iter().zip(&mut batches_read);
            for (workers, read) in readers.filter(|(of, _)| of.topics.contains(&topic.name)) {
                *read += batches;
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
    let (mut commits, mut offsets) = (0.0, 0.0);
    for (workers, read) in scenario.workers.iter().zip(batches_read) {
        if matches!(
            workers.commit,
            CommitMode::Before | CommitMode::After | CommitMode::Async
        ) {
            let members = f64::from(workers.count.max(1));
            let topics = scenario
                .topics
                .iter()
                .filter(|topic| workers.topics.contains(&topic.name));
            let partitions: f64 = topics.map(|topic| f64::from(topic.partitions)).sum();
            // A poll takes all batches that have arrived since the last one.
            let polls = read / (1.0 + read / (members * time).max(1e-3) * (COMMIT_SECONDS + 2.0 * round));
            commits += polls;
            offsets += polls * (partitions / members).max(1.0);
        }
    }
    Counts {
        events,
        batches: all_batches,
        commits,
        offsets,
    }
}

/// The number of groups that read a topic, or may get its records through the workers' `outputs`. Each such
/// `[[workers]]` table that also produces adds 0.5, for the cost of its writes.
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

/// The number of transactions for `records` records, given the total running time of their programs in `seconds`.
fn transaction_count(spec: &Transactions, records: f64, seconds: f64) -> f64 {
    let by_size = spec.size.map_or(0.0, |size| records / f64::from(size));
    by_size.max(seconds / spec.duration.as_secs_f64()).min(records)
}

/// The events of one transaction: three states in its coordinator's log, and a verification and a marker in each
/// partition.
fn transaction_events(partitions: f64) -> f64 {
    2.5 * REPLICATED_WRITE + partitions * (4.0 + REPLICATED_WRITE)
}
