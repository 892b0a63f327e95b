//! Warnings about settings that have no effect.

use super::Lint;
use crate::toml_file::kafka_keys::{Accepted, Kind, unmodelled};

/// What only a member of a group makes use of.
const OF_MEMBERS: [&str; 7] = [
    "group.instance.id",
    "group.protocol",
    "group.remote.assignor",
    "partition.assignment.strategy",
    "session.timeout.ms",
    "heartbeat.interval.ms",
    "max.poll.interval.ms",
];

/// What a record takes besides its value, in bytes, by a wide margin.
const OVERHEAD: u32 = 100;

impl Lint<'_> {
    /// The settings that the file names.
    pub(super) fn settings(&mut self) {
        let marks = self.marks;
        for path in marks.keys() {
            let Some((place, key)) = setting(path) else {
                continue;
            };
            if Kind::at(&place).and_then(|kind| unmodelled(kind, key)) == Some(Accepted::Anything) {
                self.add(path, format!("`{key}` means nothing in a trial"), "remove it");
            }
            if place != "consumers.config" {
                continue;
            }
            let by_hand = "`[[consumers]]` are assigned their partitions by hand";
            let hint = "`[[workers]]` share the partitions of their topics as the members of a group";
            // Who says how they commit has not taken them for members.
            if key == "group.id" && !marks.contains_key(&path.replace(key, "enable.auto.commit")) {
                let message = format!("{by_hand}: `group.id` only names whose positions they commit");
                self.add(path, message, hint);
            } else if OF_MEMBERS.contains(&key) {
                self.add(path, format!("{by_hand}: `{key}` has no effect"), hint);
            }
        }
    }

    /// Compacted topics of which nothing is ever compacted: what is written to is left alone.
    pub(super) fn compaction(&mut self) {
        let scenario = self.scenario;
        for (index, topic) in scenario.topics.iter().enumerate() {
            let (config, time) = (&topic.config, scenario.duration.as_secs_f64());
            let writers = scenario
                .producers
                .iter()
                .filter(|group| group.topics.contains(&topic.name));
            let bytes: f64 = writers
                .map(|group| f64::from(group.count) * group.rate * time * f64::from(group.record_size + OVERHEAD))
                .sum();
            let is_closed = bytes > config.segment_bytes as f64 || time * 1e3 > config.segment_ms as f64;
            if config.cleanup_policy.compacts() && !is_closed && bytes > 0.0 {
                self.add(
                    &format!("topics.{index}.config.cleanup.policy"),
                    format!(
                        "nothing of `{}` is compacted in this time: no segment is closed",
                        topic.name
                    ),
                    "give it smaller segments: `\"segment.bytes\" = 100000`",
                );
            }
        }
    }
}

/// The place and the key of a path that leads to a setting: `topics.0.config.segment.bytes` is `segment.bytes` in
/// `topics.config`.
fn setting(path: &str) -> Option<(String, &str)> {
    let (section, rest) = path.split_once('.')?;
    let rest = match rest.split_once('.') {
        Some((number, rest)) if number.parse::<usize>().is_ok() => rest,
        _ => rest,
    };
    let (table, key) = rest.split_once('.')?;
    let place = format!("{section}.{table}");
    Kind::at(&place)?;
    Some((place, key))
}
