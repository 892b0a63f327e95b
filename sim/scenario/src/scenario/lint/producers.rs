//! Warnings about producers.

use broker_core::types::Compression;
use reports::units::{show_count, show_duration};

use super::Lint;
use super::libraries::LibrarySetting;
use crate::scenario::{ProducerGroup, Topic};

/// The bytes by which the producer's estimate of a record's overhead exceeds the minimum.
const ESTIMATE_MARGIN: u64 = 14;

impl Lint<'_> {
    pub(super) fn producers(&mut self) {
        let scenario = self.scenario;
        for (index, group) in scenario.producers.iter().enumerate() {
            let path = format!("producers.{index}");
            if group.highest_rate() == 0.0 {
                self.add(
                    &format!("{path}.rate"),
                    format!("the producers `{}` send nothing", group.name),
                    "give a rate above 0",
                );
                continue;
            }
            self.record_size(&path, group);
            self.batch_size(&path, group);
            let end = group.end(scenario.duration);
            if let Some(late) = group.schedule.iter().position(|change| change.at >= end) {
                let at = show_duration(group.schedule[late].at);
                self.add(
                    &format!("{path}.schedule.{late}.at"),
                    format!(
                        "the producers end at {}, before their rate changes at {at}",
                        show_duration(end)
                    ),
                    "raise `duration` or `stop`, or change the rate earlier",
                );
            }
            if let Some(start) = group.keys.start.filter(|start| *start >= end) {
                self.add(
                    &format!("{path}.keys.start"),
                    format!(
                        "the producers end before their key becomes hot at {}",
                        show_duration(start)
                    ),
                    "raise `duration` or `stop`, or make it hot earlier",
                );
            }
            if let Some(stop) = group.stop.filter(|stop| *stop > scenario.duration) {
                let message = format!("the producers end with the scenario, before {}", show_duration(stop));
                self.add(&format!("{path}.stop"), message, "remove `stop`, or raise `duration`");
            }
            let mut topics = group.topics.iter().filter_map(|name| scenario.topic(name));
            if group.partitioning_keys() == Some(1) && topics.any(|topic| topic.partitions > 1) {
                self.add(
                    &format!("{path}.keys"),
                    "a single key sends everything to one partition",
                    "raise `count`",
                );
            }
            let config = &group.config;
            if config.partitioner_availability_timeout_ms > 0 && !config.partitioner_adaptive_partitioning_enable {
                let key = "partitioner.availability.timeout.ms";
                self.add(
                    &format!("{path}.config.{key}"),
                    format!("`{key}` has no effect without `partitioner.adaptive.partitioning.enable`"),
                    "remove one of the two",
                );
            }
        }
    }

    /// Whether the group's records are small enough for its own settings and for its topics.
    pub(super) fn accepts(&self, group: &ProducerGroup) -> bool {
        self.exceeded_limits(group).is_empty()
    }

    fn exceeded_limits(&self, group: &ProducerGroup) -> Vec<String> {
        let (config, size) = (&group.config, group.min_batch_size());
        let of_producer = [
            ("max.request.size", config.max_request_size.into()),
            ("buffer.memory", config.buffer_memory),
        ];
        let of_producer = of_producer
            .into_iter()
            .filter(|(_, limit)| size + ESTIMATE_MARGIN > *limit)
            .map(|(key, limit)| {
                format!(
                    "{} ({})",
                    LibrarySetting::of_producer(config, key).quoted(),
                    show_count(limit)
                )
            });
        // The broker checks the size before it recompresses a batch, so only the producer's own compression helps.
        let is_too_large = |topic: &&Topic| {
            config.compression_type == Compression::None && size > topic.config.max_message_bytes.into()
        };
        let topics = group.topics.iter().filter_map(|name| self.scenario.topic(name));
        let of_topics = topics.filter(is_too_large).map(|topic| {
            let limit = show_count(topic.config.max_message_bytes.into());
            format!("`max.message.bytes` of `{}` ({limit})", topic.name)
        });
        of_producer.chain(of_topics).collect()
    }

    /// Warns if a full batch exceeds `segment.bytes`, which the leader rejects. Records that queue during an outage
    /// fill whole batches.
    fn batch_size(&mut self, path: &str, group: &ProducerGroup) {
        let size = group.min_batch_size().max(group.config.batch_size.into());
        let mut topics = group.topics.iter().filter_map(|name| self.scenario.topic(name));
        if let Some(topic) = topics.find(|topic| size > topic.config.segment_bytes)
            && !self.expects_failed_sends()
        {
            let message = format!(
                "a batch of {} bytes exceeds `segment.bytes` of `{}`, so its sends fail",
                show_count(size),
                topic.name
            );
            let key = LibrarySetting::of_producer(&group.config, "batch.size").quoted();
            self.add(
                path,
                message,
                format!("raise `segment.bytes`, or keep {key} and each record below it"),
            );
        }
    }

    fn record_size(&mut self, path: &str, group: &ProducerGroup) {
        let limits = self.exceeded_limits(group);
        if limits.is_empty() || self.expects_failed_sends() {
            return;
        }
        let message = format!(
            "records of {} bytes are too large: with their batch header they exceed {}",
            show_count(group.record_size.into()),
            limits.join(" and ")
        );
        let hint = match limits.len() {
            1 => "raise that limit, or send smaller records",
            _ => "raise those limits, or send smaller records",
        };
        self.add(&format!("{path}.record_size"), message, hint);
    }
}
