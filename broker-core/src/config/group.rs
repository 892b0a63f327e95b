//! Configs that administrators give one group of the consumer protocol (KIP-848).

use alloc::format;
use alloc::string::String;
use core::ops::RangeInclusive;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{BrokerConfig, ConfigChange, millis};

/// What a group has in place of the brokers' configs. The group need not exist.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Default, Serialize, Deserialize)]
pub struct GroupConfig {
    /// `consumer.session.timeout.ms`.
    pub session_timeout_ms: Option<u64>,
    /// `consumer.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: Option<u64>,
}

impl GroupConfig {
    /// The key of [`GroupConfig::session_timeout_ms`].
    pub const SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";
    /// The key of [`GroupConfig::heartbeat_interval_ms`].
    pub const HEARTBEAT_INTERVAL: &str = "consumer.heartbeat.interval.ms";

    /// The session timeout on a broker with this file.
    #[must_use]
    pub fn session_timeout(self, broker: &BrokerConfig) -> Duration {
        millis(
            self.session_timeout_ms
                .unwrap_or(broker.group_consumer_session_timeout_ms),
        )
    }

    /// The heartbeat interval on a broker with this file.
    #[must_use]
    pub fn heartbeat_interval(self, broker: &BrokerConfig) -> Duration {
        millis(
            self.heartbeat_interval_ms
                .unwrap_or(broker.group_consumer_heartbeat_interval_ms),
        )
    }
}

/// The values that a controller's file allows for a [`GroupConfig`].
pub(crate) struct GroupLimits {
    session_timeout: Range,
    heartbeat_interval: Range,
}

struct Range {
    allowed: RangeInclusive<u64>,
    default: u64,
}

impl GroupLimits {
    pub fn of(config: &BrokerConfig) -> GroupLimits {
        GroupLimits {
            session_timeout: Range {
                allowed: config.group_consumer_min_session_timeout_ms..=config.group_consumer_max_session_timeout_ms,
                default: config.group_consumer_session_timeout_ms,
            },
            heartbeat_interval: Range {
                allowed: config.group_consumer_min_heartbeat_interval_ms
                    ..=config.group_consumer_max_heartbeat_interval_ms,
                default: config.group_consumer_heartbeat_interval_ms,
            },
        }
    }

    /// A group's configs after `changes`, or why they are refused.
    pub fn change(&self, mut config: GroupConfig, changes: &[(String, ConfigChange)]) -> Result<GroupConfig, String> {
        for (key, change) in changes {
            let (field, range) = match key.as_str() {
                GroupConfig::SESSION_TIMEOUT => (&mut config.session_timeout_ms, &self.session_timeout),
                GroupConfig::HEARTBEAT_INTERVAL => (&mut config.heartbeat_interval_ms, &self.heartbeat_interval),
                _ if *change == ConfigChange::Delete => continue,
                _ => return Err(format!("Unknown group config name: {key}")),
            };
            *field = match change {
                ConfigChange::Delete => None,
                ConfigChange::Set(text) => Some(range.parse(key, text)?),
                _ => {
                    return Err(format!(
                        "Can't append to or subtract from {key}, because it is not a list"
                    ));
                }
            };
        }
        let session_timeout = config.session_timeout_ms.unwrap_or(self.session_timeout.default);
        if session_timeout <= config.heartbeat_interval_ms.unwrap_or(self.heartbeat_interval.default) {
            let (session, heartbeat) = (GroupConfig::SESSION_TIMEOUT, GroupConfig::HEARTBEAT_INTERVAL);
            return Err(format!("{session} must be greater than {heartbeat}"));
        }
        Ok(config)
    }
}

impl Range {
    fn parse(&self, key: &str, text: &str) -> Result<u64, String> {
        let value = text.trim().parse().ok().filter(|value| self.allowed.contains(value));
        let (least, most) = (self.allowed.start(), self.allowed.end());
        value.ok_or_else(|| format!("{key} must be a whole number from {least} to {most}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_groups_timers_stay_within_the_brokers_limits() {
        let broker = BrokerConfig {
            group_consumer_min_session_timeout_ms: 1_000,
            ..BrokerConfig::default()
        };
        for (key, text, is_accepted) in [
            (GroupConfig::SESSION_TIMEOUT, "60000", true),
            (GroupConfig::SESSION_TIMEOUT, "60001", false),
            (GroupConfig::SESSION_TIMEOUT, "5001", true),
            (GroupConfig::SESSION_TIMEOUT, "5000", false),
            (GroupConfig::HEARTBEAT_INTERVAL, " 5000 ", true),
            (GroupConfig::HEARTBEAT_INTERVAL, "4999", false),
            (GroupConfig::HEARTBEAT_INTERVAL, "soon", false),
            ("retention.ms", "1", false),
        ] {
            let changes = [(key.into(), ConfigChange::Set(text.into()))];
            let changed = GroupLimits::of(&broker).change(GroupConfig::default(), &changes);
            assert_eq!(changed.is_ok(), is_accepted, "{key}={text}: {changed:?}");
        }
    }
}
