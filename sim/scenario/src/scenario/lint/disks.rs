//! Warnings about retention and disk capacity.

use core::time::Duration;

use reports::numbers::size;

use super::Lint;
use crate::scenario::{Expectation, ProducerGroup, Scenario, Topic};
use crate::units::show_duration;
use crate::verdict::Check;

impl Lint<'_> {
    /// Topics that keep more than there is room for, by rate, size, replicas and retention.
    pub(super) fn disks(&mut self) {
        let scenario = self.scenario;
        let Some(room) = scenario.cluster.hardware.disk_size else {
            return;
        };
        let is_meant = |names: &Vec<String>| names.iter().any(|name| Check::from_name(name) == Some(Check::FullDisk));
        if matches!(&scenario.expect, Expectation::Finds(names) if is_meant(names)) {
            return;
        }
        let on_each = |of_topic: fn(&Scenario, &Topic) -> f64| {
            let all = scenario.topics.iter().map(|topic| of_topic(scenario, topic));
            all.sum::<f64>() / f64::from(scenario.cluster.brokers)
        };
        let kept = on_each(kept);
        if kept <= room as f64 {
            return;
        }
        let kept = match kept.is_finite() {
            true => format!("about {}", size(kept as u64)),
            false => "all records for ever".to_owned(),
        };
        let seconds = room as f64 / on_each(written);
        let message = format!(
            "the topics keep {kept} on each broker, whose disk of {} is full after {}",
            size(room),
            show_duration(Duration::from_secs(seconds as u64))
        );
        self.add(
            "cluster.hardware.disk_size",
            message,
            "a larger disk, or lower `retention.ms` or `retention.bytes` of the topics",
        );
    }
}

/// The bytes that reach all replicas of a topic in a second: of each record its value alone, so that they are more.
fn written(scenario: &Scenario, topic: &Topic) -> f64 {
    let rates = senders(scenario, topic).map(|(_, rate)| rate);
    rates.sum::<f64>() * f64::from(topic.replication_factor)
}

/// The bytes that all replicas of a topic keep. What compaction leaves is not known.
fn kept(scenario: &Scenario, topic: &Topic) -> f64 {
    let config = &topic.config;
    if !config.cleanup_policy.deletes() {
        return 0.0;
    }
    let limit = |limit: Option<u64>| limit.map_or(f64::INFINITY, |limit| limit as f64);
    let for_so_long = limit(config.retention_ms.get()) / 1e3;
    let sent = senders(scenario, topic).map(|(group, rate)| {
        let stop = group.stop.map_or(f64::INFINITY, |stop| stop.as_secs_f64());
        rate * for_so_long.min(stop - group.start.as_secs_f64())
    });
    let most = limit(config.retention_bytes.get()) * f64::from(topic.partitions);
    sent.sum::<f64>().min(most) * f64::from(topic.replication_factor)
}

/// Who sends to a topic, and how many bytes a second.
fn senders<'a>(scenario: &'a Scenario, topic: &'a Topic) -> impl Iterator<Item = (&'a ProducerGroup, f64)> {
    let senders = scenario
        .producers
        .iter()
        .filter(|group| group.rate > 0.0 && group.topics.contains(&topic.name));
    senders.map(|group| {
        let rate = f64::from(group.count) * group.rate * f64::from(group.record_size);
        (group, rate / group.topics.len() as f64)
    })
}
