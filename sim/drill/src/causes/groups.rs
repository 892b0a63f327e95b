//! Causes related to a group's members, their programs and their topics.

use broker_core::config::{AutoOffsetReset, Limit, TopicConfig};
use reports::numbers::counted;
use reports::record_counts::{Cause, Count};
use sim_scenario::scenario::{CommitMode, KeyStrategy, Keys, Topic, WorkerGroup, WorkerProgram};

use super::CauseSearch;
use crate::clients::{Reconfiguration, keyed_producers, stated};
use crate::cure::{Cure, Step};
use crate::kind::Kind;
use crate::layout::{OFFSETS, Replicated, SHARE_STATE, TRANSACTIONS};
use crate::load::{BUSY, busy_readers, linger_per_record, max_partitions};
use crate::operation::Operation;
use crate::results::{Cell, Harm, Load, Subject};
use crate::timing::has_short_retention;

/// Whether the cell has a harm other than `known`. A missed limit on a count is ignored, since it only restates another
/// harm.
fn has_harm_besides(cell: &Cell, known: Harm) -> bool {
    cell.has_missed_time() || cell.harms.iter().any(|harm| ![known, Harm::MissedBound].contains(harm))
}

impl CauseSearch<'_> {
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
        let used = scenario
            .topics
            .iter()
            .filter(|topic| topics.contains(&topic.name.as_str()));
        needed.extend(used.map(Replicated::of));

        let mut cures = self.failover_causes(&needed);
        // Duplicated or reordered input does not stall a group or make it skip records, but can make it miss a limit on
        // a count.
        let has_missed_count = self.cell.has(Harm::MissedBound) && !self.cell.has_missed_time();
        let is_input = |cell: &Cell| {
            matches!(&cell.subject, Subject::Topic(topic) if topics.contains(&topic.as_str()))
                && (has_missed_count || has_harm_besides(cell, Harm::Disorder))
        };
        if cures.is_empty() || self.cell.has(Harm::Loss) {
            cures.extend(self.causes_of(is_input));
        }
        if cures.is_empty() && self.cell.has(Harm::Loss) {
            cures.extend(self.lost_offsets_causes(name));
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
            if has_harm_besides(self.cell, Harm::Loss) {
                cures.extend(
                    self.member_timeout_cause(workers)
                        .or_else(|| self.capacity_cause(workers)),
                );
            }
        }
        cures
    }

    /// Why the group's offsets were lost. Changing `auto.offset.reset` is no cure: it only turns skips into repeats.
    fn lost_offsets_causes(self, group: &str) -> Vec<Cure> {
        let mut topics = self.scenario.internal_topics.iter();
        let Some(offsets) = topics.find(|topic| topic.name == OFFSETS) else {
            return Vec::new();
        };
        let mut cures = self.durability_causes(&Replicated::offsets(self.scenario, group), &offsets.config);
        cures.retain(|cure| cure.has_edit() && self.cell.may_blame(Count::Skipped, &[Cause::StartedAtLatest]));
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
        let change = format!("as many members in zone {zone}");
        let step = Step::deploy(&workers.name, &change, move |scenario| {
            if scenario.workers.iter().all(|workers| workers.name != added.name) {
                // An autoscaler cannot share its group with another entry, so fix the group at the size that was
                // tested.
                for workers in scenario
                    .workers
                    .iter_mut()
                    .filter(|workers| workers.group == added.group)
                {
                    if workers.autoscale.take().is_some() {
                        workers.count = added.count;
                    }
                }
                scenario.workers.push(added.clone());
            }
        });
        Some(Cure::cause("zone", "all members run in one zone").with(change, [step]))
    }

    fn skip_cause(self, workers: &WorkerGroup) -> Option<Cure> {
        let name = &workers.name;
        let may_blame = |causes: &[Cause]| self.cell.may_blame(Count::Skipped, causes);
        if (workers.commit == CommitMode::None || may_blame(&[Cause::EarlyCommit, Cause::BackgroundCommit]))
            && let Some(cure) = self.commit_cause(workers)
        {
            return Some(cure);
        }
        let gives_up = matches!(
            workers.program,
            WorkerProgram::Plain
                | WorkerProgram::BlockingRetry {
                    dead_letter_topic: None,
                    ..
                }
        );
        if gives_up && workers.failure + workers.poison > 0.0 && may_blame(&[Cause::GaveUp]) {
            return Some(Cure::cause("dead_letter_topic", "records that fail are dropped"));
        }
        for topic in self
            .scenario
            .topics
            .iter()
            .filter(|topic| workers.topics.contains(&topic.name))
        {
            if has_short_retention(topic) && may_blame(&[Cause::Retention]) {
                let kept = topic.config.retention_bytes.get().or(topic.config.retention_ms.get());
                let cause = Cure::cause("retention", "retention deletes records before they are read");
                let cause = cause.graded_inversely(kept.unwrap_or(u64::MAX));
                let kafka = |limit: Limit| limit.get().map_or("-1".to_owned(), |limit| limit.to_string());
                let default = TopicConfig::default().retention_ms;
                let mut values = Vec::new();
                if topic
                    .config
                    .retention_ms
                    .get()
                    .is_some_and(|time| Some(time) < default.get())
                {
                    values.push(("retention.ms", kafka(default)));
                }
                if topic.config.retention_bytes.get().is_some() {
                    values.push(("retention.bytes", kafka(Limit::NONE)));
                }
                let cure = cause.on_topic(&topic.name, &values);
                return Some(cure.price("disk space: check that the disks can hold it"));
            }
        }
        let change = Reconfiguration::of(&workers.consumer, |config| {
            config.auto_offset_reset = AutoOffsetReset::Earliest
        })?;
        let (setting, _) = stated(&workers.consumer, "auto.offset.reset")?;
        let cause = Cure::cause(setting, "without a valid offset, it skips to the latest");
        Some(cause.by_consumers(name, change).price("lost offsets repeat records"))
    }

    fn capacity_cause(self, workers: &WorkerGroup) -> Option<Cure> {
        let name = workers.name.clone();
        if self.cell.has(Harm::NoStandby) {
            let cause = Cure::cause("standby", "no other member takes over");
            return Some(cause.by_members(&name, "two members", 2));
        }
        let rate = busy_readers(self.scenario).remove(&workers.group)?;
        if self.row.load == Load::Probe {
            return None;
        }
        if linger_per_record(workers) > workers.processing
            && let Some((setting, text)) = stated(&workers.producer, "linger.ms")
            && let Some(change) = Reconfiguration::of(&workers.producer, |config| config.linger_ms = 1)
        {
            let cause = Cure::cause(
                setting,
                format!("each record waits for its output, which lingers for {text}"),
            );
            let graded = cause.graded(workers.producer.linger_ms).by_producers(&name, change);
            return Some(graded.price("smaller batches"));
        }
        if rate * workers.processing.as_secs_f64() <= BUSY && workers.service.is_none() {
            return self.quota_cause();
        }
        let config = &workers.consumer;
        let fitting = config.max_poll_interval_ms as f64 / 1e3 / workers.processing.as_secs_f64();
        let records = (fitting / 2.0) as u32;
        if fitting < f64::from(config.max_poll_records)
            && fitting >= 2.0
            && !self.failure.kind.tests_capacity()
            && let Some((setting, _)) = stated(config, "max.poll.records")
            && let Some((interval, _)) = stated(config, "max.poll.interval.ms")
            && let Some(change) = Reconfiguration::of(config, move |config| config.max_poll_records = records)
        {
            let cause = Cure::cause(setting, format!("a full poll takes longer than {interval}"));
            return Some(cause.graded(config.max_poll_records.into()).by_consumers(&name, change));
        }
        let partitions = max_partitions(self.scenario, &workers.topics);
        if self.failure.kind == Kind::HotKey
            && let Some(cure) = self.hot_key_cause(&workers.topics, partitions)
        {
            return Some(cure);
        }
        Some(self.members_cause(workers, partitions))
    }

    fn topics_named(self, names: &[String]) -> Vec<Topic> {
        let named = self.scenario.topics.iter().filter(|topic| names.contains(&topic.name));
        named.cloned().collect()
    }

    fn members_cause(self, workers: &WorkerGroup, partitions: u32) -> Cure {
        let cause = Cure::cause(
            "members",
            format!("too little headroom with {}", counted(workers.count.into(), "member")),
        )
        .graded_inversely(workers.count.into());
        let topics = self.topics_named(&workers.topics);
        let is_compacted = topics.iter().any(|topic| topic.config.cleanup_policy.compacts());
        if is_compacted && workers.count >= partitions {
            return cause.advise(
                "More partitions would leave old values of a compacted topic's keys beyond the reach of compaction and \
                 tombstones. Make each record cheaper, or copy the topic to a larger one.",
            );
        }
        let count = if is_compacted {
            partitions.min(workers.count * 2)
        } else {
            workers.count * 2
        };
        let members = format!("{count} members");
        let cure = cause.by_members(&workers.name, &members, count);
        if count <= partitions {
            return cure;
        }
        let has_keys = topics
            .iter()
            .any(|topic| !keyed_producers(self.scenario, &topic.name).is_empty());
        let steps = topics.into_iter().map(|Topic { name, partitions, .. }| {
            let operation = Operation::AddPartitions {
                topic: name.clone(),
                from: partitions,
                to: count,
            };
            Step::new(operation, move |scenario| {
                for topic in scenario.topics.iter_mut().filter(|topic| topic.name == name) {
                    topic.partitions = topic.partitions.max(count);
                }
            })
        });
        let mut price = "partitions cannot be removed".to_owned();
        if has_keys {
            price += ", keys move to other partitions and lose their order once";
        }
        let mut readers = self.scenario.workers.iter();
        let starts_late = |other: &WorkerGroup| {
            other.consumer.auto_offset_reset == AutoOffsetReset::Latest
                && other.topics.iter().any(|topic| workers.topics.contains(topic))
        };
        if readers.any(starts_late) {
            price += ", a group with auto.offset.reset=latest skips what a new partition gets before it is assigned";
        }
        cure.with(format!("{members} and {count} partitions"), steps)
            .price(price)
    }

    fn hot_key_cause(self, topics: &[String], partitions: u32) -> Option<Cure> {
        let mut plain = Vec::from_iter(&self.scenario.producers);
        plain.retain(|producers| {
            let is_plain = producers.keys.distribution != Keys::None && producers.keys.strategy == KeyStrategy::Plain;
            is_plain && producers.topics.iter().any(|topic| topics.contains(topic))
        });
        if plain.is_empty() || partitions == 1 {
            return None;
        }
        let cause = Cure::cause("keys", "one member gets all records of a key");
        let mut written = plain.iter().flat_map(|producers| self.topics_named(&producers.topics));
        if written.any(|topic| topic.config.cleanup_policy.compacts()) {
            return Some(cause.advise(
                "Salted keys would break compaction and tombstones in a compacted topic. Make each record cheaper, or \
                 send fewer for that key.",
            ));
        }
        let salts = partitions * 10;
        let change = format!("salt the keys with {salts} values");
        let steps = Vec::from_iter(plain.iter().map(|producers| {
            let name = producers.name.clone();
            Step::deploy(&producers.name, &change, move |scenario| {
                for producers in scenario.producers.iter_mut().filter(|producers| producers.name == name) {
                    producers.keys.strategy = KeyStrategy::Salted(salts);
                }
            })
        }));
        Some(cause.with(change, steps).price("a key's records lose their order"))
    }
}
