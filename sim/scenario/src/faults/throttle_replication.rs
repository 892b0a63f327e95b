//! `throttle_replication`: an administrator limits how fast the replicas of a topic may catch up.

use core::time::Duration;

use broker_core::config::{ConfigChange, ThrottleSide};

use super::kind_keys::{kind, weight};
use super::{ActiveFault, Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, below};
use crate::toml_file::keys::Type;
use crate::toml_file::section::section;

pub const ENTRY: Entry = Entry {
    key: kind("throttle_replication", Type::Table(&SECTION), SECTION.meaning),
    allows: "a replica that is out of sync catches up slowly, or never if the topic's own traffic uses up the rate",
    examples: &["{ topic = \"orders\", rate = \"1MB/s\", side = \"leader\" }"],
    read: |value| Some(ThrottleReplication::read(&value.table()?).into()),
    drawn: &[weight(
        "throttle_replication",
        "0",
        "limit the replication of a topic to between 2 and 200 kB/s",
    )
    .on_others(|draw| {
        let throttle = ThrottleReplication {
            topic: draw.topic()?.name,
            rate: (2_000.0 * libm::pow(100.0, draw.severity)) as u64,
            side: SIDES[below(draw.other_bits, SIDES.len() as u64) as usize],
        };
        Some(throttle.into())
    })],
};

const SIDES: &[&str] = &["both", "leader", "follower"];

section! {
    /// Sets the replication throttles of a topic.
    pub struct ThrottleReplication is SECTION {
        name: "faults.throttle_replication",
        meaning: "throttles all replicas of a topic, and sets the brokers' throttled rate as a cluster default. When \
                  the fault ends, both settings are deleted",
        rules: &[],
        writer: table,
    }

    topic: String,
        key("topic", String, Required, "which topic");
    rate: u64,
        key("rate", Bandwidth, Required, "the limit of each broker, for all throttled replicas together");
    side: &'static str,
        key("side", Word(SIDES), Value("\"both\""),
            "whether it limits what leaders send, what followers fetch, or both");
}

impl ThrottleReplication {
    /// Applies `change` to the config `key` of each throttled side (leader, follower or both).
    fn changes(&self, key: fn(ThrottleSide) -> &'static str, change: &ConfigChange) -> Vec<(String, ConfigChange)> {
        let sides: &[ThrottleSide] = match self.side {
            "leader" => &[ThrottleSide::Leader],
            "follower" => &[ThrottleSide::Follower],
            _ => &ThrottleSide::ALL,
        };
        sides
            .iter()
            .map(|side| (key(*side).to_owned(), change.clone()))
            .collect()
    }
}

impl FaultKind for ThrottleReplication {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.table().inline()
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        let side = match self.side {
            "both" => String::new(),
            side => format!(" on {side}s"),
        };
        format!("throttle the replication of {} to {} B/s{side}", self.topic, self.rate)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of("throttle_replication.topic", scenario.topic_exists(&self.topic))
    }

    /// Not recorded, or the checks would excuse any delay during it. Only fetches that it holds back should excuse
    /// delays.
    fn is_in_history(&self) -> bool {
        false
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let replicas = self.changes(ThrottleSide::replicas_key, &ConfigChange::Set("*".to_owned()));
        if !world.alter_config(&self.topic, replicas) {
            return Applied::Nothing;
        }
        let rate = ConfigChange::Set(self.rate.min(i64::MAX as u64).to_string());
        world.alter_broker_config(None, self.changes(ThrottleSide::rate_key, &rate));
        Applied::ActiveFault(Box::new(self.clone()))
    }
}

impl ActiveFault for ThrottleReplication {
    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        world.alter_broker_config(None, self.changes(ThrottleSide::rate_key, &ConfigChange::Delete));
        world.alter_config(
            &self.topic,
            self.changes(ThrottleSide::replicas_key, &ConfigChange::Delete),
        );
    }
}
