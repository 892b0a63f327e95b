//! Warnings about the consumer settings of `[[consumers]]` and `[[workers]]`.

use core::time::Duration;

use broker_core::config::{AutoOffsetReset, Library};
use reports::units::{show_count, show_duration};
use sim_events::checks::Check;

use super::Lint;
use super::libraries::{LibrarySetting, either};
use crate::faults::create_partitions::CreatePartitions;
use crate::scenario::traffic::Reader;
use crate::scenario::{ProducerGroup, Topic};
use crate::toml_file::libraries::to_native;

impl<'a> Lint<'a> {
    pub(super) fn readers(&mut self) {
        for reader in self.scenario.readers() {
            let partitions = reader.topics.iter().map(|it| self.scenario.max_partitions(it)).sum();
            if reader.group.is_some() {
                self.new_partitions(&reader);
            } else if reader.count > partitions {
                self.add(
                    &format!("{}.count", reader.path),
                    format!(
                        "{} of {} consumers have no partition",
                        reader.count - partitions,
                        reader.count
                    ),
                    format!("lower `count` to {partitions}, or add partitions"),
                );
            }
            self.fetches(&reader, partitions);
        }
    }

    fn fetches(&mut self, reader: &Reader<'a>, partitions: u32) {
        let config = reader.config;
        // One member of a group may come to own all partitions.
        let owned = partitions.div_ceil(if reader.group.is_some() { 1 } else { reader.count });
        // The first batch of a response is returned even if it exceeds the limit.
        let batch = |group: &ProducerGroup| {
            let lingering = group.highest_rate() * group.config.linger_ms as f64 / 1e3 * f64::from(group.record_size);
            group.min_batch_size() + (lingering as u64).min(group.config.batch_size.into())
        };
        let writers = reader.topics.iter().flat_map(|topic| self.scenario.writers(topic));
        let (requested, limit) = (config.fetch_min_bytes, config.max_partition_fetch_bytes);
        let max = u64::from(limit) * u64::from(owned) + writers.map(batch).max().unwrap_or(0);
        let [min_bytes, partition_bytes, max_wait, timeout] = [
            "fetch.min.bytes",
            "max.partition.fetch.bytes",
            "fetch.max.wait.ms",
            "request.timeout.ms",
        ]
        .map(|key| LibrarySetting::of_consumer(config, key));
        if u64::from(requested) > max && config.fetch_max_wait_ms > 0 {
            let message = format!(
                "a fetch of {} at {} bytes each cannot reach {} ({}), so it always waits for {}",
                reports::numbers::counted(owned.into(), "partition"),
                show_count(limit.into()),
                min_bytes.quoted(),
                show_count(requested.into()),
                max_wait.quoted()
            );
            let hint = either(&[("lower", min_bytes), ("raise", partition_bytes)], "add partitions");
            self.add(&format!("{}.{}", reader.config_path, min_bytes.key()), message, hint);
        }
        if config.fetch_max_wait_ms >= config.request_timeout_ms {
            let path = format!("{}.{}", reader.config_path, max_wait.key());
            let (max_wait, timeout) = (max_wait.quoted(), timeout.quoted());
            self.add(
                &path,
                format!("a fetch that waits for {max_wait} exceeds {timeout}, and the consumer disconnects"),
                format!("keep {max_wait} below {timeout}"),
            );
        }
    }

    /// Warns of new partitions that a group misses. It has no committed offset for them, so `latest` starts at the log
    /// end offset.
    fn new_partitions(&mut self, reader: &Reader<'a>) {
        let scenario = self.scenario;
        if !reader.config.trial_watch_partitions && !self.expects_anything() {
            let is_grown = |topic: &&&Topic| scenario.max_partitions(topic) > topic.partitions;
            if let Some(topic) = reader.topics.iter().find(is_grown) {
                let setting = LibrarySetting::of_consumer(reader.config, "trial.watch.partitions").key();
                let message = format!(
                    "`{}` gets new partitions, which `{}` does not read until its group next rebalances",
                    topic.name, reader.name
                );
                self.add(&reader.config_path, message, format!("set `{setting} = true`"));
            }
        }
        let is_expected = self.expects(Check::PollSkip) || self.expects(Check::SkippedProcessing);
        // A share group reads an added partition from its start, whatever its policy.
        if reader.is_share || reader.config.auto_offset_reset != AutoOffsetReset::Latest || is_expected {
            return;
        }
        for planned in &scenario.faults {
            let Some(more) = planned.fault.of_kind::<CreatePartitions>() else {
                continue;
            };
            let is_written = |topic: &&Topic| {
                let mut writers = scenario.writers(topic);
                scenario.is_output(topic) || writers.any(|it| it.end(scenario.duration) > planned.at)
            };
            let mut topics = reader.topics.iter().copied();
            if planned.at > reader.start && topics.any(|topic| topic.name == more.topic && is_written(&topic)) {
                let [policy, max_age] = ["auto.offset.reset", "metadata.max.age.ms"]
                    .map(|key| LibrarySetting::of_consumer(reader.config, key));
                let message = format!(
                    "`{}` gets new partitions at {}: with `latest`, `{}` skips any records that they receive before it \
                     discovers them ({} is {})",
                    more.topic,
                    show_duration(planned.at),
                    reader.name,
                    max_age.quoted(),
                    show_duration(Duration::from_millis(reader.config.metadata_max_age_ms))
                );
                let mut from_start = reader.config.clone();
                from_start.auto_offset_reset = AutoOffsetReset::Earliest;
                let hint = match (from_start.trial_client, to_native(&from_start, "auto.offset.reset")) {
                    (Library::Java | Library::Spring, _) => {
                        "use `earliest`, or `by_duration:` with a time above `metadata.max.age.ms`".to_owned()
                    }
                    (_, Some((name, value))) => format!("set `{name} = {value}`"),
                    (_, None) => "start at the earliest offset".to_owned(),
                };
                self.add(&format!("{}.{}", reader.config_path, policy.key()), message, hint);
            }
        }
    }
}
