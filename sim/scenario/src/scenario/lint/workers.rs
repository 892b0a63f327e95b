//! Warnings about workers: conflicting settings, and known mistakes that the scenario does not expect.

use core::time::Duration;

use broker_core::config::GroupProtocol;
use reports::units::{show_count, show_duration};
use sim_events::checks::Check;

use super::Lint;
use super::libraries::{LibrarySetting, either, safe_commit_hint};
use crate::scenario::measures::Quantity;
use crate::scenario::traffic::Reader;
use crate::scenario::{CommitMode, WorkerGroup, WorkerProgram};
use crate::toml_file::libraries::title;

impl<'a> Lint<'a> {
    pub(super) fn workers(&mut self) {
        let scenario = self.scenario;
        let readers = scenario.readers().filter(|reader| reader.group.is_some());
        for (group, reader) in scenario.workers.iter().zip(readers) {
            if group.is_share() {
                self.commit_mode(&reader.path, group);
                continue;
            }
            self.group_size(&reader, group);
            self.commit_mode(&reader.path, group);
            self.retries(&reader.path, group);
            self.slow_poll(&reader, group);
            let config = &group.consumer;
            let (session, heartbeat) = (config.session_timeout_ms, config.heartbeat_interval_ms);
            if config.group_protocol == GroupProtocol::Classic && heartbeat.saturating_mul(3) > session {
                let [heartbeat, session] =
                    ["heartbeat.interval.ms", "session.timeout.ms"].map(|key| LibrarySetting::of_consumer(config, key));
                self.add(
                    &format!("{}.{}", reader.config_path, heartbeat.key()),
                    "one or two lost heartbeats end a session",
                    format!("keep {} within a third of {}", heartbeat.quoted(), session.quoted()),
                );
            }
        }
        for (index, service) in scenario.services.iter().enumerate() {
            let path = format!("services.{index}");
            let mut workers = scenario.workers.iter();
            if !workers.any(|group| group.service.as_ref() == Some(&service.name)) {
                self.add(
                    &format!("{path}.name"),
                    format!("nobody calls the service `{}`", service.name),
                    "remove it, or name it as the `service` of workers",
                );
            }
            if service.ambiguous > 0.0 && service.failure == 0.0 {
                self.add(
                    &format!("{path}.ambiguous"),
                    "calls that never fail are never ambiguous",
                    "give a `failure` above 0, or remove `ambiguous`",
                );
            }
        }
    }

    /// Warns if, once these workers have all started, the group has more members than partitions, or than the
    /// coordinator admits.
    fn group_size(&mut self, reader: &Reader<'a>, group: &WorkerGroup) {
        let scenario = self.scenario;
        let now = group.start_of(group.count);
        let running = |other: &WorkerGroup| match other.stop.is_some_and(|stop| stop <= now) {
            true => 0,
            false => (1..=other.count).filter(|it| other.start_of(*it) <= now).count() as u32,
        };
        let tables = scenario.workers.iter().filter(|other| other.group == group.group);
        // Count only members that compete for these partitions. A member with further topics may get partitions of
        // those topics instead, and a member that stops gives its partitions up.
        let competes = |other: &&WorkerGroup| {
            let is_shared = |name| group.subscription().any(|subscribed| subscribed == name);
            other.subscription().all(is_shared) && (other.stop.is_none() || other.name == group.name)
        };
        let members: u32 = tables.clone().filter(competes).map(running).sum();
        let partitions: u32 = reader.topics.iter().map(|it| scenario.max_partitions(it)).sum();
        let path = format!("{}.count", reader.path);
        // If a measure requires some lag, the scenario has idle members on purpose.
        if members > partitions && !self.requires(Quantity::Lag) {
            let idle = members - partitions;
            let message = format!("{idle} of {members} members of `{}` have no partition", group.group);
            self.add(&path, message, format!("their topics have {partitions}"));
        }

        let config = &scenario.cluster.config;
        let (key, limit) = match group.consumer.group_protocol {
            GroupProtocol::Classic => ("group.max.size", config.group_max_size),
            GroupProtocol::Consumer => ("group.consumer.max.size", config.group_consumer_max_size),
        };
        let same_protocol = tables.filter(|other| other.consumer.group_protocol == group.consumer.group_protocol);
        let members: u32 = same_protocol.map(running).sum();
        if members > limit && !self.expects_anything() {
            let message = format!(
                "`{}` has {members} members, but `{key}` admits {limit} (GROUP_MAX_SIZE_REACHED)",
                group.group
            );
            self.add(&path, message, format!("raise `{key}`, or lower `count`"));
        }
    }

    fn commit_mode(&mut self, path: &str, group: &WorkerGroup) {
        let path = format!("{path}.commit");
        let expects_loss = self.expects(Check::SkippedProcessing);
        match group.commit {
            CommitMode::Before if !expects_loss => self.add(
                &path,
                "a crash loses the records that were committed but not yet processed",
                "commit `after`, or expect `skipped-processing`",
            ),
            CommitMode::AsyncPool { .. } if !expects_loss => self.add(
                &path,
                "the pool commits the highest polled offset, so a crash loses the records still in progress",
                "commit `after`, or expect `skipped-processing`",
            ),
            CommitMode::Auto if group.consumer.trial_auto_offset_store && !expects_loss => self.add(
                &path,
                format!(
                    "{} commits in the background, so a crash can lose the record in progress",
                    title(group.consumer.trial_client)
                ),
                format!("{}, or expect `skipped-processing`", safe_commit_hint(&group.consumer)),
            ),
            CommitMode::None => self.add(
                &path,
                format!(
                    "without commits, {} applies again after every restart and reassignment",
                    LibrarySetting::of_consumer(&group.consumer, "auto.offset.reset").quoted()
                ),
                "commit `after`",
            ),
            _ => {}
        }
    }

    fn retries(&mut self, path: &str, group: &WorkerGroup) {
        let is_unexpected = !self.expects_anything();
        let can_fail = group.failure > 0.0 || group.poison > 0.0 || group.service.is_some();
        match &group.program {
            WorkerProgram::RetryTopic { copy_first: false, .. } if !self.expects(Check::TerminalOutcome) => self.add(
                &format!("{path}.copy_first"),
                "a crash between the commit and the copy loses the record",
                "copy first, or expect `terminal-outcome`",
            ),
            WorkerProgram::BlockingRetry { attempts: 0, .. } if group.poison > 0.0 && is_unexpected => self.add(
                &format!("{path}.attempts"),
                "a poison record is retried forever and blocks its partition",
                "limit `attempts`, or name the finding in `expect`",
            ),
            WorkerProgram::BlockingRetry { attempts, backoff, .. } if can_fail && is_unexpected => {
                let longest = backoff.saturating_mul(attempts.saturating_sub(1));
                if longest > Duration::from_millis(group.consumer.max_poll_interval_ms) {
                    let message = format!(
                        "retrying one record may take {}, longer than {}",
                        show_duration(longest),
                        LibrarySetting::of_consumer(&group.consumer, "max.poll.interval.ms").quoted()
                    );
                    let hint = "lower `backoff` or `attempts`, or use a retry topic";
                    self.add(&format!("{path}.backoff"), message, hint);
                }
            }
            WorkerProgram::Transform { .. } if group.poison > 0.0 && is_unexpected => self.add(
                &format!("{path}.poison"),
                "a poison record never gets its output, and blocks its partition",
                "remove `poison`, or name the finding in `expect`",
            ),
            WorkerProgram::Batch { .. } if group.poison > 0.0 && is_unexpected => self.add(
                &format!("{path}.poison"),
                "a poison record fails its batch every time and blocks its partition",
                "remove `poison`, or name the finding in `expect`",
            ),
            _ => {}
        }
    }

    fn slow_poll(&mut self, reader: &Reader<'a>, group: &WorkerGroup) {
        if matches!(group.commit, CommitMode::AsyncPool { .. }) || self.expects_anything() {
            return;
        }
        let allowed = reader.config.max_poll_interval_ms as f64 / 1e3;
        let records = self.largest_poll(reader).min(reader.config.max_poll_records.into());
        let seconds = records as f64 * reader.seconds_per_record;
        if seconds <= allowed {
            return;
        }
        let [interval, poll_records] =
            ["max.poll.interval.ms", "max.poll.records"].map(|key| LibrarySetting::of_consumer(reader.config, key));
        let message = format!(
            "a poll of {} takes {} to process, longer than {} ({}): the member is removed from its group",
            reports::numbers::counted(records, "record"),
            show_duration(Duration::from_millis((seconds * 1e3).round() as u64)),
            interval.quoted(),
            show_duration(Duration::from_millis(reader.config.max_poll_interval_ms))
        );
        let mut hint = either(&[("raise", interval)], "lower `processing`");
        let fitting = (allowed / reader.seconds_per_record / 2.0) as u64;
        if let Some(name) = poll_records.native_key().filter(|_| fitting > 0) {
            hint = format!("lower `{name}` to about {}, or {hint}", show_count(fitting));
        }
        self.add(&format!("{}.processing", reader.path), message, hint);
    }

    /// The maximum number of records that can be waiting for one poll.
    fn largest_poll(&self, reader: &Reader<'a>) -> u64 {
        let scenario = self.scenario;
        if reader.topics.iter().any(|topic| scenario.is_output(topic)) {
            return u64::MAX;
        }
        let (mut rate, mut total, mut fetched) = (0.0, 0.0, 0.0);
        for topic in &reader.topics {
            let mut per_partition = 0.0_f64;
            for group in scenario.writers(topic) {
                let active = group.end(scenario.duration).saturating_sub(group.start);
                rate += group.rate_per_topic();
                total += group.rate_per_topic() * active.as_secs_f64();
                let bytes = reader.config.max_partition_fetch_bytes.max(group.config.batch_size);
                per_partition = per_partition.max(match group.is_compressed(topic) || group.tombstones > 0.0 {
                    true => f64::INFINITY,
                    false => f64::from((bytes / group.record_size).max(1)),
                });
            }
            fetched += per_partition * f64::from(scenario.max_partitions(topic));
        }
        // Without faults, members that keep up have their largest backlog just after the group has formed.
        let partitions: u32 = reader.topics.iter().map(|topic| topic.partitions).sum();
        let hottest = reader.topics.iter().flat_map(|topic| scenario.writers(topic));
        let hottest = hottest.map(|group| group.hottest_share()).fold(0.0, f64::max);
        let share = hottest.max(f64::from(partitions.div_ceil(reader.count)) / f64::from(partitions.max(1)));
        if !self.has_faults() && rate * share * reader.seconds_per_record < 1.0 {
            let delay = Duration::from_millis(scenario.cluster.config.group_initial_rebalance_delay_ms);
            total = total.min(rate * (reader.start + 2 * delay).as_secs_f64().max(1.0));
        }
        total.min(fetched).ceil() as u64
    }
}
