//! Warnings about retention and compaction that never happen, or that remove records before a consumer starts.

use core::time::Duration;

use broker_core::config::{AutoOffsetReset, SLOW_TIMER, TopicConfig};
use reports::units::show_duration;
use sim_events::checks::Check;

use super::Lint;
use crate::scenario::Topic;

/// An upper bound on the bytes that a one-record batch adds to the value, excluding headers.
const MAX_OVERHEAD: u32 = 100;
/// An upper bound on the bytes that each header adds.
const MAX_PER_HEADER: u32 = 40;

impl Lint<'_> {
    pub(super) fn retention(&mut self) {
        for (index, topic) in self.scenario.topics.iter().enumerate() {
            // Segments roll and expire by record timestamps, so skip topics whose timestamps cannot be predicted.
            if self.scenario.is_output(topic) || self.has_skewed_timestamps(topic) {
                continue;
            }
            let path = format!("topics.{index}.config");
            self.never_compacted(&path, topic);
            self.deleted_unread(topic);
        }
    }

    /// Warns of retention that is set low enough to matter, but deletes nothing.
    pub(super) fn idle_retention(&mut self) {
        for (index, topic) in self.scenario.topics.iter().enumerate() {
            if !self.scenario.is_output(topic) && !self.has_skewed_timestamps(topic) {
                let path = format!("topics.{index}.config");
                self.never_closed(&path, topic);
                self.never_deleted(&path, topic);
            }
        }
    }

    /// The time by which a retention check after `time` has run with every seed. `None` if that is beyond the
    /// scenario's duration.
    pub(super) fn retention_check_after(&self, time: Duration) -> Option<Duration> {
        let config = &self.scenario.cluster.config;
        let first = u128::from(config.log_initial_task_delay_ms);
        let interval = u128::from(config.log_retention_check_interval_ms);
        let check = match time.as_millis().checked_sub(first) {
            Some(_) if interval > SLOW_TIMER.as_millis() && config.trial_uptime_ms != Some(0) => {
                time.as_millis() + interval
            }
            Some(since) => first + (since / interval + 1) * interval,
            None => first,
        };
        let check = Duration::from_millis(u64::try_from(check).ok()?);
        (check <= self.scenario.duration).then_some(check)
    }

    /// Whether a segment of a topic may have rolled by this time.
    fn may_roll(&self, topic: &Topic, time: Duration) -> bool {
        let config = &topic.config;
        let bytes = self.scenario.writers(topic).map(|group| {
            let size = group.record_size + MAX_OVERHEAD + group.headers * MAX_PER_HEADER;
            group.rate_per_topic() * time.as_secs_f64() * f64::from(size)
        });
        let bytes: f64 = bytes.sum();
        // A segment also rolls when its time index, with 12 bytes per entry, is full.
        let indexed = (config.segment_index_bytes / 12).saturating_sub(1) as f64 * config.index_interval_bytes as f64;
        let earliest_roll = roll_time(config).saturating_sub(Duration::from_millis(config.segment_jitter_ms));
        bytes > indexed.min(config.segment_bytes as f64) || earliest_roll <= time
    }

    /// Warns if a compacted topic never rolls a segment, since the cleaner skips the active one.
    fn never_compacted(&mut self, path: &str, topic: &Topic) {
        let duration = self.scenario.duration;
        let is_written = self.scenario.writers(topic).next().is_some();
        if topic.config.cleanup_policy.compacts() && is_written && !self.may_roll(topic, duration) {
            self.add(
                &format!("{path}.cleanup.policy"),
                format!(
                    "`{}` is never compacted: its active segment does not roll within `duration`",
                    topic.name
                ),
                format!(
                    "roll it by time: `\"segment.ms\" = {}`, or set `max.compaction.lag.ms`",
                    (duration.as_millis() / 4).max(1)
                ),
            );
        }
    }

    /// Warns if retention has no closed segment to delete. It deletes the active segment only once the newest record
    /// has expired.
    fn never_closed(&mut self, path: &str, topic: &Topic) {
        let (scenario, duration) = (self.scenario, self.scenario.duration);
        let writers = scenario.writers(topic);
        let first_send = writers.clone().map(|group| group.start).min();
        let last_send = writers.clone().map(|group| group.end(duration)).max();
        let (Some(first_send), Some(last_send)) = (first_send, last_send) else {
            return;
        };
        // Trial's own tests let active segments expire on purpose.
        if scenario.self_test {
            return;
        }
        let name = &topic.name;
        if let Some(retention) = retention_time(topic)
            && first_send.saturating_add(retention) < duration
            && last_send.saturating_add(retention) > duration
            && !self.may_roll(topic, duration - first_send - retention)
        {
            let message = format!(
                "records of `{name}` expire after {}, but retention deletes nothing while more arrive: no segment is \
                 closed in time",
                show_duration(retention)
            );
            let hint = format!(
                "lower `segment.ms`, to {} for example",
                (retention.as_millis() / 4).max(1)
            );
            return self.add(&format!("{path}.retention.ms"), message, hint);
        }
        let uncompressed = writers.filter(|group| !group.is_compressed(topic));
        let bytes = uncompressed.map(|group| {
            let size = f64::from(group.record_size) * (1.0 - group.tombstones);
            group.records(Duration::ZERO, duration) * size / group.topics.len() as f64
        });
        let per_partition = bytes.sum::<f64>() / f64::from(topic.partitions);
        if let Some(limit) = topic.config.retention_bytes.get()
            && topic.config.cleanup_policy.deletes()
            && per_partition > limit as f64
            && !self.may_roll(topic, duration)
        {
            let message = format!(
                "partitions of `{name}` outgrow `retention.bytes`, but retention deletes nothing: no segment is closed"
            );
            self.add(
                &format!("{path}.retention.bytes"),
                message,
                "lower `segment.bytes` or `segment.ms`",
            );
        }
    }

    /// Warns if records expire but no later retention check is sure to run within the scenario.
    fn never_deleted(&mut self, path: &str, topic: &Topic) {
        let scenario = self.scenario;
        let first_send = scenario.writers(topic).map(|group| group.start).min();
        let (Some(retention), Some(first_send)) = (retention_time(topic), first_send) else {
            return;
        };
        let expiry = first_send.saturating_add(retention);
        // Do not warn if there are faults: a restarted broker runs an extra retention check after its initial delay.
        if expiry >= scenario.duration || self.has_faults() || self.retention_check_after(expiry).is_some() {
            return;
        }
        let config = &scenario.cluster.config;
        let message = format!(
            "records of `{}` expire after {}, but may never be deleted: no later retention check is sure to come \
             within `duration` (first at {}, then every {})",
            topic.name,
            show_duration(retention),
            show_duration(Duration::from_millis(config.log_initial_task_delay_ms)),
            show_duration(Duration::from_millis(config.log_retention_check_interval_ms))
        );
        let hint = "lower `log.retention.check.interval.ms` in `[cluster.config]`, or raise `duration`";
        self.add(&format!("{path}.retention.ms"), message, hint);
    }

    /// Warns if a consumer that reads from the beginning starts after the first segment has been deleted.
    fn deleted_unread(&mut self, topic: &Topic) {
        let scenario = self.scenario;
        let writers = scenario.writers(topic);
        let first_send = writers.clone().map(|group| group.start).min();
        let last_send = writers.map(|group| group.end(scenario.duration)).max();
        let (Some(retention), Some(first_send), Some(last_send)) = (retention_time(topic), first_send, last_send)
        else {
            return;
        };
        let closed = last_send.min(first_send.saturating_add(roll_time(&topic.config)));
        let deleted = self.retention_check_after(closed.saturating_add(retention));
        let Some(deleted) = deleted.filter(|_| !self.expects(Check::DeletedUnread)) else {
            return;
        };
        let readers = || scenario.readers().filter(|reader| reader.topics.contains(&topic));
        for reader in readers() {
            let mut members = readers().filter(|other| other.group.is_some() && other.group == reader.group);
            let is_late = reader.start > deleted && members.all(|member| member.start > deleted);
            if is_late && reader.config.auto_offset_reset == AutoOffsetReset::Earliest {
                let message = format!(
                    "`{}` starts at {} and misses records: retention deletes the first segment of `{}` by {}",
                    reader.name,
                    show_duration(reader.start),
                    topic.name,
                    show_duration(deleted)
                );
                let hint = "raise `retention.ms`, or start earlier";
                self.add(&format!("{}.start", reader.path), message, hint);
            }
        }
    }
}

/// How long a topic keeps records, if it deletes them by age.
pub(super) fn retention_time(topic: &Topic) -> Option<Duration> {
    let millis = topic.config.retention_ms.get();
    millis
        .filter(|_| topic.config.cleanup_policy.deletes())
        .map(Duration::from_millis)
}

/// The maximum age at which the active segment rolls.
pub(super) fn roll_time(config: &TopicConfig) -> Duration {
    Duration::from_millis(match config.cleanup_policy.compacts() {
        true => config.segment_ms.min(config.max_compaction_lag_ms),
        false => config.segment_ms,
    })
}
