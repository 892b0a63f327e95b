//! Warnings about topics that keep more than the disks, or a trial's memory, can hold.

use core::time::Duration;

use reports::numbers::size;
use reports::units::show_duration;
use sim_events::checks::Check;

use super::Lint;
use super::retention::{retention_time, roll_time};
use crate::faults::delete_records::DeleteRecords;
use crate::faults::delete_topic::DeleteTopic;
use crate::scenario::{ProducerGroup, Topic, cost};

/// The bytes that the checks keep per record until retention deletes it.
const HISTORY_PER_RECORD: f64 = 170.0;
/// The bytes that the checks keep per batch until the trial ends.
const HISTORY_PER_BATCH: f64 = 250.0;
/// The size of a record batch header, in bytes.
const BATCH_HEADER: f64 = 61.0;

impl<'a> Lint<'a> {
    pub(super) fn memory(&mut self) {
        let scenario = self.scenario;
        let counts = cost::counts(scenario);
        let mut in_a_trial = counts.batches * (HISTORY_PER_BATCH + BATCH_HEADER) + counts.bytes_of_commits();
        for topic in &scenario.topics {
            // Replicas share their batches in the simulator's memory, so count one copy.
            let bytes = self.kept(topic, scenario.duration.as_secs_f64()) / f64::from(topic.replication_factor);
            let record_size = scenario.writers(topic).map(|group| group.record_size).fold(1, u32::max);
            in_a_trial += bytes + bytes / f64::from(record_size) * HISTORY_PER_RECORD;
        }
        if in_a_trial > scenario.limits.memory as f64 {
            let message = format!(
                "logs and history grow to about {}, above `limits.memory`: trials may be inconclusive",
                size(in_a_trial as u64)
            );
            if 2.0 * counts.bytes_of_commits() > in_a_trial {
                self.add(
                    "workers",
                    message,
                    format!("{}, or raise `limits.memory`", cost::FEWER_COMMITS),
                );
            } else {
                self.add(
                    "producers",
                    message,
                    "lower `duration`, `rate` or `record_size`, or raise `limits.memory`",
                );
            }
        }
    }

    pub(super) fn disks(&mut self) {
        let scenario = self.scenario;
        let in_the_end: f64 = scenario
            .topics
            .iter()
            .map(|topic| self.kept(topic, f64::INFINITY))
            .sum();
        let brokers = f64::from(scenario.cluster.brokers);
        let capacity = scenario.cluster.hardware.disk_size;
        let Some(capacity) =
            capacity.filter(|capacity| in_the_end / brokers > *capacity as f64 && !self.expects(Check::FullDisk))
        else {
            return;
        };
        let kept = match in_the_end.is_finite() {
            true => format!("at least {}", size((in_the_end / brokers) as u64)),
            false => "all records for ever".to_owned(),
        };
        let written: f64 = scenario.topics.iter().map(|topic| self.written(topic)).sum();
        let message = format!(
            "the topics keep {kept} on each broker, whose disk of {} fills in about {}",
            size(capacity),
            show_duration(Duration::from_secs((capacity as f64 * brokers / written) as u64))
        );
        self.add(
            "cluster.hardware.disk_size",
            message,
            "raise `disk_size`, or lower `retention.ms` or `retention.bytes`; only whole segments are deleted, so also \
             lower `segment.ms` or `segment.bytes` (at least 1,048,576)",
        );
    }

    /// A lower bound on the bytes per second written to all replicas of a topic together.
    pub(super) fn written(&self, topic: &'a Topic) -> f64 {
        let rates = self.known_writers(topic).map(ProducerGroup::bytes_per_topic);
        rates.sum::<f64>() * f64::from(topic.replication_factor)
    }

    /// The producers of a topic whose bytes per second follow from the settings.
    fn known_writers(&self, topic: &'a Topic) -> impl Iterator<Item = &'a ProducerGroup> {
        let writers = self.scenario.writers(topic);
        let is_steady = |group: &ProducerGroup| group.backpressure.is_none() && group.schedule.is_empty();
        writers.filter(move |group| !group.is_compressed(topic) && is_steady(group) && self.accepts(group))
    }

    /// A lower bound on the peak bytes that all replicas of a topic hold within the first `seconds`.
    fn kept(&self, topic: &'a Topic, seconds: f64) -> f64 {
        let (scenario, config) = (self.scenario, &topic.config);
        let is_emptied = scenario.faults.iter().any(|planned| {
            let of_records = planned.fault.of_kind::<DeleteRecords>().map(|it| &it.topic);
            let of_topic = planned.fault.of_kind::<DeleteTopic>().map(|it| &it.topic);
            of_records.or(of_topic) == Some(&topic.name)
        });
        if is_emptied {
            return 0.0;
        }
        let writers = Vec::from_iter(self.known_writers(topic));
        // A lower bound on the bytes that the producers send within `stretch` seconds.
        let sent_in = |stretch: f64| {
            let (mut steady, mut temporary) = (0.0, 0.0_f64);
            let mut total = 0.0;
            for group in writers.iter().filter(|group| group.bytes_per_topic() > 0.0) {
                let stop = group.stop.map_or(seconds, |stop| stop.as_secs_f64().min(seconds));
                let active = (stop - group.start.as_secs_f64()).max(0.0);
                let bytes = group.bytes_per_topic() * active.min(stretch);
                total += bytes;
                match group.stop {
                    None => steady += bytes,
                    Some(_) => temporary = temporary.max(bytes),
                }
            }
            // Producers with a `stop` may never overlap with those without one, so add their bytes up only if all have
            // stopped within `stretch`.
            let last_stop = writers.iter().filter_map(|group| group.stop).max();
            match last_stop.is_none_or(|stop| stop.as_secs_f64() <= stretch) {
                true => total,
                false => temporary.max(steady),
            }
        };
        let keys: Option<u64> = writers.iter().map(|group| group.partitioning_keys()).sum();
        let is_spread = keys.is_none_or(|keys| keys >= 20 * u64::from(topic.partitions))
            && writers.iter().all(|group| group.hottest_share() < 0.5);
        let partitions = if is_spread { f64::from(topic.partitions) } else { 1.0 };
        // Neither retention nor compaction frees part of a segment, so on average half a segment more is kept.
        let segments = sent_in(roll_time(config).as_secs_f64()).min(config.segment_bytes as f64 * partitions);
        let retained = match config.cleanup_policy.compacts() {
            true => 0.0,
            false => {
                let by_time = sent_in(retention_time(topic).map_or(f64::INFINITY, |time| time.as_secs_f64()));
                let by_size = config.retention_bytes.get().map(|bytes| bytes as f64 * partitions);
                by_size.map_or(by_time, |by_size| by_size.min(by_time))
            }
        };
        (retained + segments / 2.0).min(sent_in(f64::INFINITY)) * f64::from(topic.replication_factor)
    }
}
