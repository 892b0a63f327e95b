//! Validates a scenario across its tables: the topology is possible, names resolve, and times fit into the run.

mod authorizer;
mod autoscale;
mod groups;
mod measures;
mod pipeline_references;
mod programs;
mod quotas;
mod rates;
mod requests;
mod security;
mod share;
mod transactions;
mod version;
mod workers;
mod zones;

use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeSet;

use reports::units::{show_count, show_duration};

use super::replicas::MAX_PARTITIONS;
use super::{ConsumerGroup, Keys, Scenario, schedule};
use crate::faults::{FaultContext, valid_topic_name};
use crate::nearest::nearest;
use crate::toml_file::error::Problem;
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::reader::Spans;
use crate::toml_file::settings::{self, KafkaSettings};

/// The limit on the total number of partition replicas in a scenario.
const MAX_REPLICAS: u64 = 100_000;

/// Returns all validation errors of the scenario, in file order. `spans` may be empty. `user_programs` are the user's
/// Rust programs that also take part, as (name, number of instances).
pub fn problems(scenario: &Scenario, spans: &Spans, user_programs: &[(String, u32)]) -> Vec<Problem> {
    let mut validator = Validator {
        scenario,
        fault_context: scenario.surroundings(user_programs),
        spans,
        user_programs,
        found: Vec::new(),
    };
    validator.version();
    validator.cluster();
    validator.zones();
    validator.security();
    validator.authorizer();
    validator.topics();
    validator.internal_topics();
    validator.quotas();
    validator.producers();
    validator.consumers();
    validator.workers();
    validator.autoscalers();
    validator.groups();
    validator.share_workers();
    validator.transactions();
    validator.services();
    validator.programs();
    validator.requests();
    validator.pipelines();
    validator.invariants();
    validator.backpressure();
    validator.client_names();
    if validator.rates() {
        validator.load();
    }
    validator.faults();
    validator.nemesis();
    validator.measures();
    validator.found.sort_by_key(|problem| problem.span.start);
    validator.found
}

/// The source span of a key path, or of the nearest enclosing table if the file does not have that key.
pub fn position(spans: &Spans, path: &str) -> Range<usize> {
    let mut path = path;
    loop {
        if let Some(span) = spans.get(path) {
            return span.clone();
        }
        match path.rsplit_once('.') {
            Some((parent, _)) => path = parent,
            None => return 0..0,
        }
    }
}

struct Validator<'a> {
    scenario: &'a Scenario,
    fault_context: FaultContext,
    spans: &'a Spans,
    user_programs: &'a [(String, u32)],
    found: Vec<Problem>,
}

impl Validator<'_> {
    fn add(&mut self, path: &str, message: impl Into<String>, hint: impl Into<String>) {
        self.found
            .push(Problem::new(position(self.spans, path), message).hint(hint));
    }

    fn cluster(&mut self) {
        let cluster = &self.scenario.cluster;
        if cluster.all_brokers() > 100 {
            let message = format!(
                "the cluster would have {} brokers; the limit is 100",
                cluster.all_brokers()
            );
            self.add(
                "cluster.spare_brokers",
                message,
                format!("at most {}", 100 - cluster.brokers),
            );
        }
        if !cluster.node_ids.is_empty() && !cluster.broker_ids.is_empty() {
            let hint = "remove `broker_ids`: with `node_ids`, a plan's ids need no translation";
            self.add(
                "cluster.broker_ids",
                "`node_ids` and `broker_ids` exclude each other",
                hint,
            );
        }
        if cluster.combined_controllers > cluster.brokers {
            self.add(
                "cluster.controllers",
                format!(
                    "{} of {} brokers cannot be controllers",
                    cluster.combined_controllers, cluster.brokers
                ),
                format!("at most {}, or use `dedicated_controllers`", cluster.brokers),
            );
        }
        if cluster.network.latency_mean < cluster.network.latency_min {
            self.add(
                "cluster.network.latency_mean",
                "`latency_mean` is below `latency_min`",
                format!("at least `latency_min`, {}", show_duration(cluster.network.latency_min)),
            );
        }
        self.settings(Kind::Broker, "cluster.config", &cluster.config);
        let config = &cluster.config;
        if config.broker_session_timeout_ms <= config.broker_heartbeat_interval_ms {
            self.add(
                "cluster.config.broker.session.timeout.ms",
                "a broker would be fenced before its next heartbeat",
                "`broker.session.timeout.ms` must be above `broker.heartbeat.interval.ms`",
            );
        }
        for (key, partitions) in [
            ("num.partitions", config.num_partitions),
            ("offsets.topic.num.partitions", config.offsets_topic_num_partitions),
            (
                "transaction.state.log.num.partitions",
                config.transaction_state_log_num_partitions,
            ),
            (
                "share.coordinator.state.topic.num.partitions",
                config.share_coordinator_state_topic_num_partitions,
            ),
        ] {
            if partitions as usize > MAX_PARTITIONS {
                let message = format!("`{key}` is too large");
                self.add(
                    &format!("cluster.config.{key}"),
                    message,
                    "a topic has at most 10,000 partitions",
                );
            }
        }
    }

    fn settings<T: serde::Serialize>(&mut self, kind: Kind, path: &str, config: &T) {
        let found = settings::OutOfBounds::of(config);
        let too_small = found.too_small.into_iter().map(|(key, _)| (key, "small", 0));
        let too_large = found.too_large.into_iter().map(|key| (key, "large", i64::MAX));
        for (key, how, beyond) in too_small.chain(too_large) {
            let hint = settings::deployable(kind, key, beyond);
            self.add(&format!("{path}.{key}"), format!("`{key}` is too {how}"), hint);
        }
    }

    fn topics(&mut self) {
        let scenario = self.scenario;
        let mut replicas = 0;
        let mut seen = BTreeSet::new();
        for (index, topic) in scenario.topics.iter().enumerate() {
            let path = format!("topics.{index}");
            replicas += u64::from(topic.partitions) * u64::from(topic.replication_factor);
            if u32::from(topic.replication_factor) > scenario.cluster.brokers {
                self.add(
                    &format!("{path}.replication_factor"),
                    format!(
                        "{} replicas do not fit on {} brokers",
                        topic.replication_factor, scenario.cluster.brokers
                    ),
                    format!("at most {}, or more `brokers` in `[cluster]`", scenario.cluster.brokers),
                );
            }
            if !seen.insert(&topic.name) {
                self.add(
                    &format!("{path}.name"),
                    format!("two topics are called `{}`", topic.name),
                    "rename one",
                );
            }
            self.report(&format!("{path}.name"), valid_topic_name(&topic.name));
            self.settings(Kind::Topic, &format!("{path}.config"), &topic.config);
        }
        if replicas > MAX_REPLICAS {
            let message = format!("the topics have {} partition replicas in total", show_count(replicas));
            self.add("topics", message, format!("at most {}", show_count(MAX_REPLICAS)));
        }
    }

    fn internal_topics(&mut self) {
        let Scenario {
            cluster,
            internal_topics,
            ..
        } = self.scenario;
        for (index, topic) in internal_topics.iter().enumerate() {
            let path = format!("internal_topics.{index}");
            let replicas = topic.to_create(cluster).replication_factor;
            if u32::from(replicas) > cluster.brokers {
                let message = format!("{replicas} replicas do not fit on {} brokers", cluster.brokers);
                self.add(
                    &format!("{path}.name"),
                    message,
                    "lower this topic's replication factor in `[cluster.config]`",
                );
            }
            if internal_topics[..index].iter().any(|other| other.name == topic.name) {
                self.add(
                    &format!("{path}.name"),
                    format!("`{}` is listed twice", topic.name),
                    "remove one",
                );
            }
            self.settings(Kind::Topic, &format!("{path}.config"), &topic.config);
        }
    }

    fn producers(&mut self) {
        for (index, group) in self.scenario.producers.iter().enumerate() {
            let path = format!("producers.{index}");
            match &group.topics[..] {
                [topic] => self.topic_exists(&format!("{path}.topic"), topic),
                topics => {
                    for (position, topic) in topics.iter().enumerate() {
                        self.topic_exists(&format!("{path}.topics.{position}"), topic);
                    }
                }
            }
            let topics = self.scenario.topics.iter();
            let compacted = topics
                .clone()
                .find(|topic| topic.config.cleanup_policy.compacts() && group.topics.contains(&topic.name));
            if let Some(topic) =
                compacted.filter(|_| group.keys.distribution == Keys::None && group.envelopes.is_none())
            {
                self.add(
                    &format!("{path}.keys"),
                    format!("`{}` is compacted and rejects records without a key", topic.name),
                    "give the records keys: `keys = { distribution = \"uniform\", count = 1000 }`",
                );
            }
            if group.tombstones > 0.0 && group.keys.distribution == Keys::None {
                self.add(
                    &format!("{path}.tombstones"),
                    "tombstones without keys delete nothing",
                    "give the records keys: `keys = { distribution = \"uniform\", count = 1000 }`",
                );
            }
            if group.backpressure.is_some() && group.topics.len() > 1 {
                self.add(
                    &format!("{path}.backpressure"),
                    "`backpressure` watches the readers of one topic, and these producers have several",
                    "remove it, or make a group of producers for each topic",
                );
            }
            self.before_the_end(&format!("{path}.start"), "the producers would begin", group.start);
            if let Some(stop) = group.stop.filter(|stop| *stop <= group.start) {
                let hint = format!("`stop` must be after `start`, {}", show_duration(group.start));
                self.add(
                    &format!("{path}.stop"),
                    format!("the producers stop at {} before they begin", show_duration(stop)),
                    hint,
                );
            }
            let config = format!("{path}.config");
            self.settings(Kind::Producer, &config, &group.config);
            self.refusals(&config, &group.config);
        }
    }

    /// Reports the settings that the client's library would reject.
    fn refusals(&mut self, path: &str, config: &impl KafkaSettings) {
        for refusal in crate::toml_file::libraries::refusals(config) {
            self.add(&format!("{path}.{}", refusal.key), refusal.message, refusal.hint);
        }
    }

    fn consumers(&mut self) {
        for (index, group) in self.scenario.consumers.iter().enumerate() {
            let path = format!("consumers.{index}");
            self.topic_exists(&format!("{path}.topic"), &group.topic);
            self.before_the_end(&format!("{path}.start"), "the consumers would begin", group.start);
            self.schedule(&format!("{path}.schedule"), group);
            self.settings(Kind::Consumer, &format!("{path}.config"), &group.config);
        }
    }

    fn schedule(&mut self, path: &str, group: &ConsumerGroup) {
        for step in &group.schedule {
            self.before_the_end(path, "a step of the schedule would be", step.at);
            let topic = self.scenario.topics.iter().find(|topic| topic.name == group.topic);
            let partitions = topic.map_or(0, |topic| topic.partitions);
            if let Some(index) = step.partition.filter(|index| *index >= partitions) {
                let message = format!("`{}` has no partition {index}", group.topic);
                self.add(path, message, format!("it has {partitions}, counted from 0"));
            }
        }
        if let Some(position) = schedule::endless_pause(&group.schedule) {
            let at = show_duration(group.schedule[position].at);
            self.add(
                path,
                format!("a partition is paused and never resumed (at {at}): it is not read to its end"),
                "add a later step: `{ at = \"…\", resume = \"all\" }`",
            );
        }
    }

    fn client_names(&mut self) {
        let groups = self.scenario.client_zones();
        let declared = groups.map(|(position, name, _zone)| (position, name));
        let user_programs = self.user_programs.iter().enumerate();
        let user_programs = user_programs.map(|(index, (name, _))| (("own", index), name.as_str()));
        let mut seen = BTreeSet::new();
        for ((table, index), name) in declared.chain(user_programs) {
            let path = format!("{table}.{index}.name");
            if name.is_empty() || name.chars().any(|c| c.is_whitespace() || c.is_control() || c == '/') {
                self.add(
                    &path,
                    format!("`{name}` is not a valid client name"),
                    "use no spaces, control characters or `/`",
                );
            }
            if !seen.insert(name) {
                self.add(
                    &path,
                    format!("two groups of clients are called `{name}`"),
                    "rename one: faults and reports use the name",
                );
            }
        }
    }

    /// Simulated clients never create topics, so their topics must be declared even if the scenario also has real
    /// clients.
    fn topic_exists(&mut self, path: &str, name: &str) {
        self.report(path, self.fault_context.topic_is_declared(name));
    }

    /// Reports an `Err((message, hint))` as a problem at `path`.
    fn report(&mut self, path: &str, result: Result<(), (String, String)>) {
        if let Err((message, hint)) = result {
            self.add(path, message, hint);
        }
    }

    fn before_the_end(&mut self, path: &str, what: &str, at: Duration) {
        if at >= self.scenario.duration {
            let message = format!("{what} at {}, after the end of the scenario", show_duration(at));
            self.add(
                path,
                message,
                format!("before `duration`, {}", show_duration(self.scenario.duration)),
            );
        }
    }

    fn load(&mut self) {
        let scenario = self.scenario;
        let mut records = 0.0;
        for (index, group) in scenario.producers.iter().enumerate() {
            records += group.records(Duration::ZERO, scenario.duration);
            if records > scenario.limits.records as f64 {
                let message = format!("the producers would send about {records:.0} records, above the limit");
                let hint = format!(
                    "lower {}, or raise `records` in `[limits]` above {}",
                    match self.spans.contains_key(&format!("producers.{index}.rate_file")) {
                        true => "`scale` in `rate_file`",
                        false => "`rate`",
                    },
                    show_count(scenario.limits.records)
                );
                self.add(&format!("producers.{index}.rate"), message, hint);
                return;
            }
        }
        if scenario.limits.sim_time < scenario.duration {
            self.add(
                "limits.sim_time",
                "the limit ends the trial before its duration is over",
                format!("at least `duration`, {}", show_duration(scenario.duration)),
            );
        }
    }

    fn faults(&mut self) {
        for (index, planned) in self.scenario.faults.iter().enumerate() {
            let path = format!("faults.{index}");
            self.before_the_end(&format!("{path}.at"), "the fault would begin", planned.at);
            for problem in planned.validation_errors(&self.fault_context) {
                self.add(&format!("{path}.{}", problem.path), problem.message, problem.hint);
            }
        }
    }

    fn nemesis(&mut self) {
        let Some(nemesis) = &self.scenario.nemesis else { return };
        self.before_the_end("nemesis.start", "the nemesis would begin", nemesis.start);
        if nemesis.stop > self.scenario.duration {
            let hint = format!("at most `duration`, {}", show_duration(self.scenario.duration));
            self.add(
                "nemesis.stop",
                "the nemesis would go on after the end of the scenario",
                hint,
            );
        }
        if nemesis.stop <= nemesis.start && nemesis.start < self.scenario.duration {
            let hint = format!("`stop` must be after `start`, {}", show_duration(nemesis.start));
            self.add("nemesis.stop", "the nemesis stops before it begins", hint);
        }
        let faults = nemesis.stop.saturating_sub(nemesis.start).as_secs_f64() / nemesis.interval.as_secs_f64();
        if faults > 100_000.0 {
            self.add(
                "nemesis.interval",
                format!("the nemesis would begin about {faults:.0} faults"),
                "a longer `interval`: at most 100,000 faults",
            );
        }
    }
}
