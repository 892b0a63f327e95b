//! Warnings about settings that have no effect.

use super::Lint;
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::libraries::name_of;

/// The consumer settings that only a group member uses.
const MEMBER_SETTINGS: [&str; 7] = [
    "group.instance.id",
    "group.protocol",
    "group.remote.assignor",
    "partition.assignment.strategy",
    "session.timeout.ms",
    "heartbeat.interval.ms",
    "max.poll.interval.ms",
];

impl Lint<'_> {
    /// Warns of group settings in `[[consumers]]`, which do not join a group.
    pub(super) fn settings(&mut self) {
        let (marks, scenario) = (self.marks, self.scenario);
        for path in marks.keys() {
            let Some((location, key)) = setting(path) else {
                continue;
            };
            if location != "consumers.config" {
                continue;
            }
            let is_named = |java_key: &str| {
                let mut libraries = scenario.consumers.iter().map(|group| group.config.trial_client);
                key == java_key || libraries.any(|library| name_of(Kind::Consumer, library, java_key) == Some(key))
            };
            let manual_assignment = "`[[consumers]]` are assigned their partitions manually";
            let hint = "`[[workers]]` share the partitions of their topics as the members of a group";
            // With `enable.auto.commit` set too, the author evidently wants the commits rather than group membership.
            if key == "group.id" && !marks.contains_key(&path.replace(key, "enable.auto.commit")) {
                let message =
                    format!("{manual_assignment}: `group.id` only says under which group they commit offsets");
                self.add(path, message, hint);
            } else if MEMBER_SETTINGS.iter().any(|java_key| is_named(java_key)) {
                self.add(path, format!("{manual_assignment}: `{key}` has no effect"), hint);
            }
        }
    }
}

/// Splits the path of a setting into its table and key: `topics.0.config.segment.bytes` gives `topics.config` and
/// `segment.bytes`.
pub(super) fn setting(path: &str) -> Option<(String, &str)> {
    let (section, rest) = path.split_once('.')?;
    let rest = match rest.split_once('.') {
        Some((number, rest)) if number.parse::<usize>().is_ok() => rest,
        _ => rest,
    };
    let (table, key) = rest.split_once('.')?;
    let location = format!("{section}.{table}");
    Kind::at(&location)?;
    Some((location, key))
}
