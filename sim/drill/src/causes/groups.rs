//! Causes in a group's members and their settings.

use broker_core::config::{AutoOffsetReset, ConsumerConfig, GroupProtocol, TopicConfig};
use reports::numbers::counted;
use sim_scenario::scenario::{CommitMode, KeyStrategy, Keys, WorkerGroup, WorkerProgram};

use super::Inquiry;
use crate::cure::Cure;
use crate::kind::Kind;
use crate::layout::{Replicated, SHARE_STATE, TRANSACTIONS};
use crate::load::{BUSY, busy_readers, most_partitions};
use crate::results::{Harm, Load, Subject};
use crate::timing::has_short_retention;

impl Inquiry<'_> {
    pub(super) fn group_causes(self, name: &str) -> Vec<Cure> {
        let scenario = self.scenario;
        let members = Vec::from_iter(scenario.workers.iter().filter(|workers| workers.group == name));
        let consumers = scenario.consumers.iter().filter(|consumers| consumers.name == name);
        let mut topics = Vec::from_iter(consumers.map(|consumers| consumers.topic.as_str()));
        let mut needed = Vec::new();
        for workers in &members {
            topics.extend(workers.subscription().chain(workers.outputs()));
            needed.push(Replicated::offsets(scenario, name));
            if workers.is_share() {
                needed.push(Replicated::internal(scenario, SHARE_STATE));
            }
            if workers.commit == CommitMode::Transaction {
                needed.push(Replicated::internal(scenario, TRANSACTIONS));
            }
        }
        needed.extend(
            scenario
                .topics
                .iter()
                .filter(|topic| topics.contains(&topic.name.as_str()))
                .map(Replicated::of),
        );

        let mut cures = self.failover_causes(&needed);
        let is_input = |subject: &Subject| matches!(subject, Subject::Topic(topic) if topics.contains(&topic.as_str()));
        if cures.is_empty() || self.cell.has(Harm::Loss) {
            cures.extend(self.causes_of(is_input));
        }
        // A group's own settings are suspected only if its topics do not explain the harm.
        if !cures.is_empty() {
            return cures;
        }
        if members.is_empty() && self.cell.has(Harm::FallsBehind) {
            return vec![
                self.quota_cause()
                    .unwrap_or_else(|| Cure::cause("members", "too few consumers for the load")),
            ];
        }
        if self.cell.has(Harm::Outage) && members.iter().all(|workers| self.failure.domain.has(workers)) {
            cures.extend(members.first().and_then(|workers| self.zone_cause(workers)));
        }
        for workers in members {
            if self.cell.has(Harm::Loss) || workers.commit == CommitMode::None {
                cures.extend(self.skip_cause(workers));
            }
            if self.cell.harms.iter().any(|harm| *harm != Harm::Loss) {
                cures.extend(
                    self.member_timeout_cause(workers)
                        .or_else(|| self.capacity_cause(workers)),
                );
            }
        }
        cures
    }

    fn zone_cause(self, workers: &WorkerGroup) -> Option<Cure> {
        let zone = self
            .scenario
            .cluster
            .zones
            .iter()
            .find(|zone| Some(*zone) != workers.zone.as_ref())?;
        let mut added = WorkerGroup {
            zone: Some(zone.clone()),
            ..workers.clone()
        };
        let ids = added
            .consumer
            .group_instance_id
            .iter_mut()
            .chain(&mut added.producer.transactional_id);
        for id in ids.chain([&mut added.name]) {
            *id += &format!("-{zone}");
        }
        let cause = Cure::cause("zone", "all members run in one zone");
        Some(cause.by(format!("as many members in zone {zone}"), move |scenario| {
            if scenario.workers.iter().all(|workers| workers.name != added.name) {
                scenario.workers.push(added.clone());
            }
        }))
    }

    fn skip_cause(self, workers: &WorkerGroup) -> Option<Cure> {
        let name = &workers.name;
        let commits = match workers.commit {
            CommitMode::Before => Some("commits before processing"),
            CommitMode::AsyncPool { .. } => Some("commits while tasks are still processing"),
            CommitMode::None => Some("never commits"),
            _ => None,
        };
        if let Some(text) = commits {
            let cure = Cure::cause("commit", text).by_workers(name, "commit after processing", |workers| {
                workers.commit = CommitMode::After
            });
            return Some(cure.price("a crash repeats records"));
        }
        let gives_up = matches!(
            workers.program,
            WorkerProgram::Plain
                | WorkerProgram::BlockingRetry {
                    dead_letter_topic: None,
                    ..
                }
        );
        if gives_up && workers.failure + workers.poison > 0.0 {
            return Some(Cure::cause("dead_letter_topic", "records that fail are dropped"));
        }
        for topic in self
            .scenario
            .topics
            .iter()
            .filter(|topic| workers.topics.contains(&topic.name))
        {
            if has_short_retention(topic) {
                let cause = Cure::cause("retention", "retention deletes records before they are read");
                let cure = cause.by_topic(&topic.name, "the default retention.ms and retention.bytes", |topic| {
                    let defaults = TopicConfig::default();
                    topic.config.retention_ms = defaults.retention_ms;
                    topic.config.retention_bytes = defaults.retention_bytes;
                });
                return Some(cure.price("disk space"));
            }
        }
        if workers.consumer.auto_offset_reset == AutoOffsetReset::Earliest {
            return None;
        }
        let cause = Cure::cause("auto.offset.reset", "without a valid offset, it skips to the latest");
        let cure = cause.by_workers(name, "auto.offset.reset=earliest", |workers| {
            workers.consumer.auto_offset_reset = AutoOffsetReset::Earliest;
        });
        Some(cure.price("lost offsets repeat records"))
    }

    fn member_timeout_cause(self, workers: &WorkerGroup) -> Option<Cure> {
        type Set = fn(&mut ConsumerConfig, u64);
        let config = &workers.consumer;
        let defaults = ConsumerConfig::default();
        let is_classic = config.group_protocol == GroupProtocol::Classic && !workers.is_share();
        let (shorter, set): (_, Set) = match self.failure.kind {
            Kind::ConsumerHang => (
                self.shorter(
                    "max.poll.interval.ms",
                    config.max_poll_interval_ms,
                    defaults.max_poll_interval_ms,
                    10_000,
                ),
                |config, timeout| config.max_poll_interval_ms = timeout,
            ),
            Kind::ConsumerCrash if is_classic => (
                self.shorter(
                    "session.timeout.ms",
                    config.session_timeout_ms,
                    defaults.session_timeout_ms,
                    10_000,
                ),
                |config, timeout| {
                    config.session_timeout_ms = timeout;
                    config.heartbeat_interval_ms = config.heartbeat_interval_ms.min(timeout / 3);
                },
            ),
            kind if kind.is_silent() => (
                self.shorter(
                    "request.timeout.ms",
                    config.request_timeout_ms,
                    defaults.request_timeout_ms,
                    5_000,
                ),
                |config, timeout| config.request_timeout_ms = timeout,
            ),
            _ => return None,
        };
        let (cause, change, timeout) = shorter?;
        Some(cause.by_workers(&workers.name, change, move |workers| {
            set(&mut workers.consumer, timeout)
        }))
    }

    fn capacity_cause(self, workers: &WorkerGroup) -> Option<Cure> {
        let name = workers.name.clone();
        if self.cell.has(Harm::NoStandby) {
            let cause = Cure::cause("standby", "no other member takes over");
            return Some(cause.by_workers(&name, "two members", |workers| workers.count = workers.count.max(2)));
        }
        let rate = busy_readers(self.scenario).remove(&workers.group)?;
        if self.row.load == Load::Probe {
            return None;
        }
        if rate * workers.processing.as_secs_f64() <= BUSY && workers.service.is_none() {
            return self.quota_cause();
        }
        let config = &workers.consumer;
        let fitting = config.max_poll_interval_ms as f64 / 1e3 / workers.processing.as_secs_f64();
        if fitting < f64::from(config.max_poll_records) && fitting >= 2.0 && !self.failure.kind.tests_capacity() {
            let records = (fitting / 2.0) as u32;
            let cause = Cure::cause("max.poll.records", "a full poll takes longer than max.poll.interval.ms");
            let change = format!("max.poll.records={records}");
            return Some(cause.by_workers(&name, change, move |workers| {
                workers.consumer.max_poll_records = records
            }));
        }
        let topics = workers.topics.clone();
        let partitions = most_partitions(self.scenario, &topics);
        if self.failure.kind == Kind::HotKey
            && let Some(cure) = self.hot_key_cause(&topics, partitions)
        {
            return Some(cure);
        }
        let count = workers.count * 2;
        let cause = Cure::cause(
            "members",
            format!("too little headroom with {}", counted(workers.count.into(), "member")),
        );
        let more_partitions = if count > partitions {
            format!(" and {count} partitions")
        } else {
            String::new()
        };
        Some(cause.by(format!("{count} members{more_partitions}"), move |scenario| {
            for workers in scenario.workers.iter_mut().filter(|workers| workers.name == name) {
                workers.count = workers.count.max(count);
            }
            for topic in &mut scenario.topics {
                if count > partitions && topics.contains(&topic.name) {
                    topic.partitions = topic.partitions.max(count);
                }
            }
        }))
    }

    fn hot_key_cause(self, topics: &[String], partitions: u32) -> Option<Cure> {
        let mut plain = Vec::new();
        for producers in &self.scenario.producers {
            let is_plain = producers.keys.distribution != Keys::None && producers.keys.strategy == KeyStrategy::Plain;
            if is_plain && producers.topics.iter().any(|topic| topics.contains(topic)) {
                plain.push(producers.name.clone());
            }
        }
        if plain.is_empty() || partitions == 1 {
            return None;
        }
        let salts = partitions * 10;
        let cause = Cure::cause("keys", "one member gets all records of a key");
        let cure = cause.by(format!("salt the keys with {salts} values"), move |scenario| {
            for producers in scenario
                .producers
                .iter_mut()
                .filter(|producers| plain.contains(&producers.name))
            {
                producers.keys.strategy = KeyStrategy::Salted(salts);
            }
        });
        Some(cure.price("a key's records lose their order"))
    }
}
