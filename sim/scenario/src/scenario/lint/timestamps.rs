//! Warnings about record timestamps that the brokers reject, or that make retention treat records as expired.

use core::time::Duration;

use broker_core::types::TimestampType;
use reports::units::show_duration;
use sim_events::checks::Check;

use super::Lint;
use crate::faults::clock::Clock;
use crate::faults::{PlannedFault, Target};
use crate::scenario::{ProducerGroup, Topic};

/// A period in which record timestamps differ from the partition leader's clock.
struct Skew {
    /// The path of the key that causes the skew.
    path: String,
    from: Duration,
    until: Duration,
    /// The maximum by which timestamps are in the future.
    ahead: Duration,
    /// The maximum by which timestamps are in the past.
    behind: Duration,
    /// The producer whose clock is wrong, or `None` if the leader's clock is wrong.
    client: Option<String>,
}

impl Lint<'_> {
    pub(super) fn timestamps(&mut self) {
        let scenario = self.scenario;
        for topic in &scenario.topics {
            if topic.config.message_timestamp_type == TimestampType::LogAppendTime {
                continue;
            }
            for group in scenario.writers(topic) {
                let index = scenario.producers.iter().take_while(|it| it.name != group.name).count();
                let path = format!("producers.{index}.timestamps");
                self.rejected(&path, group, topic, Duration::ZERO, group.behind());
                for skew in self.skews(group, topic) {
                    self.rejected(&skew.path, group, topic, skew.ahead, skew.behind);
                    self.expired(&skew, group, topic);
                }
            }
        }
    }

    /// Whether some record may have a timestamp other than the time of its send.
    pub(super) fn has_skewed_timestamps(&self, topic: &Topic) -> bool {
        let scenario = self.scenario;
        scenario.may_draw("clock")
            || scenario.faults.iter().any(|it| it.fault.of_kind::<Clock>().is_some())
            || scenario.writers(topic).any(|group| group.timestamps.is_some())
    }

    fn rejected(&mut self, path: &str, group: &ProducerGroup, topic: &Topic, ahead: Duration, behind: Duration) {
        let config = &topic.config;
        for (skew, direction, key, limit) in [
            (ahead, "ahead of", "after", config.message_timestamp_after_max_ms),
            (behind, "behind", "before", config.message_timestamp_before_max_ms),
        ] {
            let limit = Duration::from_millis(limit);
            if skew > limit && !self.expects_failed_sends() {
                let message = format!(
                    "timestamps of `{}` are up to {} {direction} the broker's clock, and `message.timestamp.{key}.max.ms` \
                     of `{}` allows {}: sends fail with INVALID_TIMESTAMP and are not retried",
                    group.name,
                    show_duration(skew),
                    topic.name,
                    show_duration(limit)
                );
                let hint = "raise that limit, or set `\"message.timestamp.type\" = \"LogAppendTime\"` on the topic";
                self.add(path, message, hint);
            }
        }
    }

    /// Warns if old timestamps make retention delete fresh records. Retention uses a segment's newest timestamp, so one
    /// correct record protects the whole segment.
    fn expired(&mut self, skew: &Skew, group: &ProducerGroup, topic: &Topic) {
        let (scenario, config) = (self.scenario, &topic.config);
        let Some(retention) = super::retention::retention_time(topic) else {
            return;
        };
        let is_old = |skew: &Skew| {
            skew.behind > retention && skew.behind <= Duration::from_millis(config.message_timestamp_before_max_ms)
        };
        let Some(check) = self.retention_check_after(skew.from.max(group.start)) else {
            return;
        };
        let only_writes_old = |writer: &ProducerGroup| {
            let skews = self.skews(writer, topic);
            let covers = |skew: &&Skew| {
                is_old(skew) && skew.from <= writer.start && skew.until >= check.min(writer.end(scenario.duration))
            };
            let clients: Vec<_> = skews.iter().filter(covers).filter_map(|it| it.client.clone()).collect();
            let is_wrong = |number| clients.contains(&format!("{}/{number}", writer.name));
            writer.start >= check || (1..=writer.count).all(is_wrong)
        };
        let is_deleted = match skew.client {
            Some(_) => !scenario.is_output(topic) && scenario.writers(topic).all(only_writes_old),
            None => check < skew.until,
        };
        if !is_old(skew) || !is_deleted || self.expects(Check::DeletedUnread) {
            return;
        }
        let message = format!(
            "records of `{}` look {} old, and `{}` keeps them for {}: the retention check at {} deletes them, read or not",
            group.name,
            show_duration(skew.behind),
            topic.name,
            show_duration(retention),
            show_duration(check)
        );
        let hint = match skew.client {
            Some(_) => {
                "set `\"message.timestamp.type\" = \"LogAppendTime\"` on the topic, or reject old timestamps with \
                 `message.timestamp.before.max.ms`"
            }
            None => "raise `retention.ms` above the clock error, or expect `deleted-unread`",
        };
        self.add(&skew.path, message, hint);
    }

    /// The clock faults that are certain to skew a group of producers against a leader of their topic.
    fn skews(&self, group: &ProducerGroup, topic: &Topic) -> Vec<Skew> {
        let scenario = self.scenario;
        let end = |planned: &PlannedFault| planned.until.unwrap_or(scenario.duration);
        let faults = scenario.faults.iter().enumerate();
        let clocks = faults.filter_map(|(index, it)| Some((index, it, it.fault.of_kind::<Clock>()?)));
        let targets: Vec<_> = clocks
            .flat_map(|(index, planned, clock)| clock.target.each().iter().map(move |it| (index, planned, clock, it)))
            .collect();
        let mut skews = Vec::new();
        for &(index, planned, clock, target) in &targets {
            let client = match target {
                Target::Client(name) if name.split('/').next() == Some(&group.name) => Some(name.clone()),
                Target::LeaderOf(name, _) if *name == topic.name => None,
                Target::Broker(_) | Target::AnyBroker(_) if scenario.cluster.brokers == 1 => None,
                Target::All => None,
                _ => continue,
            };
            // Another clock fault on the producer or the leader may cancel this skew.
            let may_cancel = |&(other_index, other, _, other_target): &(usize, &PlannedFault, &Clock, &Target)| {
                let is_unrelated = match other_target {
                    Target::Client(name) => match &client {
                        Some(client) => name != client,
                        None => name.split('/').next() != Some(&group.name),
                    },
                    _ => false,
                };
                let overlaps = other.timing.when.is_some() || other.at < end(planned) && planned.at < end(other);
                (other_index, other_target) != (index, target) && !is_unrelated && overlaps
            };
            let (from, until) = (planned.at, end(planned));
            let is_sending = from < group.end(scenario.duration) && group.start < until;
            if planned.timing.when.is_some() || !is_sending || targets.iter().any(may_cancel) {
                continue;
            }
            let sign = if client.is_some() { 1 } else { -1 };
            let drifted = i128::from(clock.drift.wall) * until.saturating_sub(from).as_micros() as i128 / 1_000;
            let ends = [0, drifted].map(|drifted| sign * (i128::from(clock.jump) + drifted));
            let duration = |nanos: i128| Duration::from_nanos(u64::try_from(nanos).unwrap_or(0));
            let (ahead, behind) = (duration(ends[0].max(ends[1])), duration(-ends[0].min(ends[1])));
            skews.push(Skew {
                path: format!("faults.{index}.clock"),
                from,
                until,
                ahead,
                behind,
                client,
            });
        }
        skews
    }
}
