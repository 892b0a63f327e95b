//! The parts of a trial's scenario that the figures depend on.

use core::time::Duration;

use broker_core::sorted::{SortedMap, SortedSet};
use reports::record::FaultBand;
use sim_events::history::SimTime;
use sim_scenario::scenario::{Scenario, WorkerGroup, WorkerProgram};

/// The load and faults that a trial was subjected to. Times are in seconds.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Conditions {
    /// The scenario's `warm_up`.
    pub warm_up: f64,
    /// The faults that took effect, in the order in which they began.
    pub faults: Vec<FaultBand>,
    /// The group and the `start` of each `[[workers]]` entry.
    pub worker_starts: Vec<(String, f64)>,
    /// For each autoscaled group, the topics whose records are held up while it stalls.
    pub(super) autoscaled_groups: SortedMap<String, SortedSet<String>>,
    /// Whether sends are seen only once they reach the wire.
    pub is_from_wire: bool,
    /// Whether a nemesis injects faults until the load ends.
    pub(super) has_nemesis_until_end: bool,
    /// The topics that workers subscribe to.
    pub(super) input_topics: SortedSet<String>,
    /// The topics that are only for retries and dead letters.
    pub(super) failure_topics: SortedSet<String>,
    /// How long the records of each retry topic wait before they are due.
    pub(super) backoffs: SortedMap<String, Duration>,
    /// The topics whose producers all stop before `duration`, or have a rate of 0 by then.
    pub(super) stopped_topics: SortedSet<String>,
    /// The topics with a producer that is still sending at `duration`.
    pub(super) loaded_topics: SortedSet<String>,
    /// For topics with mostly keyless records, how many consecutive records go to one partition.
    pub(super) sticky_runs: SortedMap<String, i64>,
    /// The name and the `start` of each `[[consumers]]` entry.
    pub(super) consumer_starts: Vec<(String, f64)>,
    /// The name and the group of each `[[workers]]` entry.
    pub(super) worker_groups: Vec<(String, String)>,
    /// For each group, the fractions of records whose first attempt fails, and whose last attempt fails, when there is
    /// no fault.
    pub(super) failure_shares: SortedMap<String, (f64, f64)>,
    /// The group and the `stop` of each `[[workers]]` entry.
    worker_stops: Vec<(String, Option<Duration>)>,
    /// The topics of producers with `backpressure`, each with the group whose lag they watch.
    pub(super) backpressure_topics: SortedMap<String, String>,
    /// How long an abort can delay a record, for each topic that workers with an `abort_rate` write to.
    pub(super) redo_times: SortedMap<String, Duration>,
    /// The topics to which workers write results, excluding retries and dead letters.
    pub(super) outputs: Vec<Output>,
    /// The topics that contain only outputs of workers or pipelines.
    pub(super) output_topics: SortedSet<String>,
}

/// A topic to which a group writes its results.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Output {
    pub group: String,
    pub topic: String,
    /// Whether each input record has its own output record.
    pub is_one_to_one: bool,
}

impl Conditions {
    /// The conditions of a trial of `scenario` in which `faults` took effect.
    pub(crate) fn of(scenario: &Scenario, mut faults: Vec<FaultBand>) -> Conditions {
        faults.sort_by(|a, b| a.from.total_cmp(&b.from));
        let mut conditions = Conditions {
            warm_up: scenario.warm_up.as_secs_f64(),
            faults,
            is_from_wire: scenario.is_judged_from_wire(),
            has_nemesis_until_end: scenario
                .nemesis
                .as_ref()
                .is_some_and(|nemesis| nemesis.stop >= scenario.duration),
            ..Conditions::default()
        };
        for topic in &scenario.topics {
            if let Some(run) = scenario.sticky_run(topic) {
                conditions.sticky_runs.insert(topic.name.clone(), run as i64);
            }
        }
        for consumers in &scenario.consumers {
            conditions
                .consumer_starts
                .push((consumers.name.clone(), consumers.start.as_secs_f64()));
        }
        for workers in &scenario.workers {
            // Outputs keep the keys of their inputs.
            let runs = workers
                .topics
                .iter()
                .filter_map(|topic| conditions.sticky_runs.get(topic));
            if let Some(&run) = runs.max() {
                for output in workers.outputs() {
                    conditions.sticky_runs.entry(output.to_owned()).or_insert(run);
                }
            }
            conditions
                .worker_starts
                .push((workers.group.clone(), workers.start.as_secs_f64()));
            if workers.autoscale.is_some() {
                let topics = dependent_topics(scenario, &workers.group);
                conditions.autoscaled_groups.insert(workers.group.clone(), topics);
            }
            conditions.input_topics.extend(workers.topics.iter().cloned());
            conditions
                .worker_groups
                .push((workers.name.clone(), workers.group.clone()));
            conditions.worker_stops.push((workers.group.clone(), workers.stop));
            let (first, last) = failure_shares(scenario, workers);
            let shares = conditions.failure_shares.entry(workers.group.clone()).or_default();
            *shares = (shares.0.max(first), shares.1.max(last));
            match &workers.program {
                WorkerProgram::RetryTopic {
                    retry_topic,
                    dead_letter_topic,
                    backoff,
                    ..
                } => {
                    conditions.backoffs.insert(retry_topic.clone(), *backoff);
                    conditions
                        .failure_topics
                        .extend([retry_topic.clone(), dead_letter_topic.clone()]);
                }
                WorkerProgram::BlockingRetry { dead_letter_topic, .. } => {
                    conditions.failure_topics.extend(dead_letter_topic.clone());
                }
                WorkerProgram::Transform { output_topic } | WorkerProgram::Aggregator { output_topic } => {
                    conditions.output_topics.insert(output_topic.clone());
                    conditions.outputs.push(Output {
                        group: workers.group.clone(),
                        topic: output_topic.clone(),
                        is_one_to_one: matches!(workers.program, WorkerProgram::Transform { .. }),
                    });
                }
                _ => {}
            }
            if let Some(transactions) = workers.transactions.as_ref().filter(|it| it.abort_rate > 0.0) {
                let topics = workers.program.output_topics().into_iter().map(String::from);
                conditions
                    .redo_times
                    .extend(topics.map(|topic| (topic, transactions.duration)));
            }
        }
        for pipeline in &scenario.pipelines {
            conditions.failure_topics.extend(pipeline.dead_letters.iter().cloned());
            if pipeline.source.is_none() {
                let outputs = pipeline.outputs.iter().filter(|topic| **topic != pipeline.input);
                conditions.output_topics.extend(outputs.cloned());
            }
        }
        for producers in &scenario.producers {
            conditions
                .output_topics
                .retain(|topic| !producers.topics.contains(topic));
            conditions
                .failure_topics
                .retain(|topic| !producers.topics.contains(topic));
            if let Some(backpressure) = &producers.backpressure {
                let topics = producers.topics.iter();
                conditions
                    .backpressure_topics
                    .extend(topics.map(|topic| (topic.clone(), backpressure.group.clone())));
            }
            let last_second = scenario.duration.saturating_sub(Duration::from_secs(1));
            let has_no_load =
                !producers.schedule.is_empty() && producers.records(last_second, scenario.duration) == 0.0;
            if has_no_load || producers.stop.is_some_and(|stop| stop < scenario.duration) {
                conditions.stopped_topics.extend(producers.topics.iter().cloned());
            } else {
                conditions.loaded_topics.extend(producers.topics.iter().cloned());
            }
        }
        conditions
            .stopped_topics
            .retain(|topic| !conditions.loaded_topics.contains(topic));
        conditions
    }

    /// When the last workers of a group stop. `None` if some never do.
    pub(super) fn stop_of(&self, group: &str) -> Option<SimTime> {
        let stops = self.worker_stops.iter().filter(|(name, _)| name == group);
        let stops: Option<Vec<Duration>> = stops.map(|(_, stop)| *stop).collect();
        stops?.into_iter().max().map(SimTime::after)
    }
}

/// The topics that a group writes to or slows through backpressure, directly or through other groups.
fn dependent_topics(scenario: &Scenario, group: &str) -> SortedSet<String> {
    let mut pending = Vec::new();
    for workers in scenario.workers.iter().filter(|workers| workers.group == group) {
        pending.extend(workers.outputs());
    }
    for producers in &scenario.producers {
        if producers
            .backpressure
            .as_ref()
            .is_some_and(|backpressure| backpressure.group == group)
        {
            pending.extend(producers.topics.iter().map(String::as_str));
        }
    }
    let mut topics = SortedSet::new();
    while let Some(topic) = pending.pop() {
        if topics.insert(topic.to_owned()) {
            let readers = scenario
                .workers
                .iter()
                .filter(|workers| workers.subscription().any(|it| it == topic));
            pending.extend(readers.flat_map(WorkerGroup::outputs));
        }
    }
    topics
}

/// See [`Conditions::failure_shares`].
fn failure_shares(scenario: &Scenario, workers: &WorkerGroup) -> (f64, f64) {
    let mut services = scenario.services.iter();
    let service = services.find(|service| Some(&service.name) == workers.service.as_ref());
    let failure = 1.0 - (1.0 - workers.failure) * (1.0 - service.map_or(0.0, |service| service.failure));
    let after = |attempts: u32| workers.poison + (1.0 - workers.poison) * libm::pow(failure, attempts.into());
    match workers.program {
        WorkerProgram::RetryTopic { attempts, .. } | WorkerProgram::BlockingRetry { attempts, .. } if attempts > 0 => {
            (after(1), after(attempts))
        }
        // One failure fails its whole batch. Cap the share, because few batches are full, and so that a service outage
        // still stands out.
        WorkerProgram::Batch { size } => {
            let share = (1.0 - libm::pow(1.0 - after(1), size.into())).min(0.5).max(after(1));
            (share, share)
        }
        _ => (after(1), after(1)),
    }
}
