//! Warnings about the consumer settings of `[[consumers]]` and `[[workers]]`.

use core::time::Duration;

use broker_core::config::AutoOffsetReset;

use super::Lint;
use crate::faults::create_partitions::CreatePartitions;
use crate::scenario::traffic::Reader;
use crate::scenario::{ProducerGroup, Topic};
use crate::units::{show_count, show_duration};
use crate::verdict::Check;

impl<'a> Lint<'a> {
    pub(super) fn readers(&mut self) {
        for reader in self.scenario.readers() {
            let partitions = reader.topics.iter().map(|it| self.scenario.most_partitions(it)).sum();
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
            group.least_batch_size() + (lingering as u64).min(group.config.batch_size.into())
        };
        let writers = reader.topics.iter().flat_map(|topic| self.scenario.writers(topic));
        let (wanted, limit) = (config.fetch_min_bytes, config.max_partition_fetch_bytes);
        let most = u64::from(limit) * u64::from(owned) + writers.map(batch).max().unwrap_or(0);
        if u64::from(wanted) > most && config.fetch_max_wait_ms > 0 {
            let message = format!(
                "a fetch of {} at {} bytes each cannot reach `fetch.min.bytes` ({}), so it always waits for \
                 `fetch.max.wait.ms`",
                reports::numbers::counted(owned.into(), "partition"),
                show_count(limit.into()),
                show_count(wanted.into())
            );
            let hint = "lower `fetch.min.bytes`, or raise `max.partition.fetch.bytes`";
            self.add(&format!("{}.fetch.min.bytes", reader.config_path), message, hint);
        }
        if config.fetch_max_wait_ms >= config.request_timeout_ms {
            self.add(
                &format!("{}.fetch.max.wait.ms", reader.config_path),
                "a fetch that waits for `fetch.max.wait.ms` exceeds `request.timeout.ms`, and the consumer disconnects",
                "keep `fetch.max.wait.ms` below `request.timeout.ms`",
            );
        }
    }

    /// A group has no committed offset for a new partition, so `latest` starts it at the log end offset.
    fn new_partitions(&mut self, reader: &Reader<'a>) {
        let scenario = self.scenario;
        let is_expected = self.expects(Check::PollSkip) || self.expects(Check::SkippedProcessing);
        if reader.config.auto_offset_reset != AutoOffsetReset::Latest || is_expected {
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
                let message = format!(
                    "`{}` gets new partitions at {}: with `latest`, `{}` skips any records that they receive before it \
                     discovers them (`metadata.max.age.ms` is {})",
                    more.topic,
                    show_duration(planned.at),
                    reader.name,
                    show_duration(Duration::from_millis(reader.config.metadata_max_age_ms))
                );
                let hint = "use `earliest`, or `by_duration:` with a time above `metadata.max.age.ms`";
                self.add(&format!("{}.auto.offset.reset", reader.config_path), message, hint);
            }
        }
    }
}
