//! Dynamic configs of a single group.
//!
//! [`GroupConfig`] has the two configs of Kafka 4.1. Later ones are stored as text, in a group's *overrides*.

use alloc::format;
use alloc::string::{String, ToString};
use core::ops::RangeInclusive;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{AutoOffsetReset, BrokerConfig, ConfigChange, Properties, ShareGroupConfig, millis};
use crate::sorted::sort;

/// A group's own values, which override the brokers' configs. The group need not exist.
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
    /// The key of [`GroupConfig::assignment_interval_ms`].
    pub const ASSIGNMENT_INTERVAL: &str = "consumer.assignment.interval.ms";
    /// The keys that choose the thread on which Kafka runs an assignor. They are stored, and change nothing here.
    pub const ASSIGNOR_OFFLOAD: [&str; 2] = ["consumer.assignor.offload.enable", "share.assignor.offload.enable"];

    /// The key of every group config.
    pub fn keys() -> impl Iterator<Item = &'static str> {
        let consumer = [
            Self::SESSION_TIMEOUT,
            Self::HEARTBEAT_INTERVAL,
            Self::ASSIGNMENT_INTERVAL,
        ];
        consumer
            .into_iter()
            .chain(ShareGroupConfig::KEYS.iter().copied())
            .chain(Self::ASSIGNOR_OFFLOAD)
    }

    /// The minimum time between two target assignments, if the group overrides it.
    pub fn assignment_interval_ms(overrides: &[(String, String)]) -> Option<u64> {
        let (_, text) = overrides.iter().find(|(key, _)| key == Self::ASSIGNMENT_INTERVAL)?;
        text.parse().ok()
    }

    /// The group's session timeout, or else the broker's default.
    pub fn session_timeout(self, broker: &BrokerConfig) -> Duration {
        millis(
            self.session_timeout_ms
                .unwrap_or(broker.group_consumer_session_timeout_ms),
        )
    }

    /// The group's heartbeat interval, or else the broker's default.
    pub fn heartbeat_interval(self, broker: &BrokerConfig) -> Duration {
        millis(
            self.heartbeat_interval_ms
                .unwrap_or(broker.group_consumer_heartbeat_interval_ms),
        )
    }
}

impl ShareGroupConfig {
    /// The effective settings of a group with these overrides, on top of the broker's defaults.
    pub fn of(broker: &BrokerConfig, overrides: &[(String, String)]) -> ShareGroupConfig {
        let mut config = ShareGroupConfig {
            session_timeout_ms: broker.group_share_session_timeout_ms,
            heartbeat_interval_ms: broker.group_share_heartbeat_interval_ms,
            assignment_interval_ms: broker.group_share_assignment_interval_ms,
            record_lock_duration_ms: broker.group_share_record_lock_duration_ms,
            delivery_count_limit: broker.group_share_delivery_count_limit,
            partition_max_record_locks: broker.group_share_partition_max_record_locks,
            ..ShareGroupConfig::default()
        };
        for (key, text) in overrides {
            // Keys for other types of groups have no effect.
            config.parse_setting(key, text);
        }
        config
    }
}

/// Applies `changes` to a group's configs and overrides, within the limits in the controller's configuration `broker`.
pub fn change_group_configs(
    broker: &BrokerConfig,
    (mut config, mut overrides): (GroupConfig, Properties),
    changes: &[(String, ConfigChange)],
) -> Result<(GroupConfig, Properties), String> {
    for (key, change) in changes {
        let text = match change {
            ConfigChange::Delete => None,
            ConfigChange::Set(text) => Some(text.trim()),
            _ => {
                return Err(format!(
                    "Can't append to or subtract from {key}, because it is not a list"
                ));
            }
        };
        if let Some(text) = text {
            check(broker, key, text)?;
        }
        let number = text.and_then(|text| text.parse().ok());
        match key.as_str() {
            GroupConfig::SESSION_TIMEOUT => config.session_timeout_ms = number,
            GroupConfig::HEARTBEAT_INTERVAL => config.heartbeat_interval_ms = number,
            _ => {
                overrides.retain(|(known, _)| known != key);
                overrides.extend(text.map(|text| (key.clone(), text.to_string())));
            }
        }
    }
    sort(&mut overrides);
    if config.session_timeout(broker) <= config.heartbeat_interval(broker) {
        return Err("consumer.session.timeout.ms must be greater than consumer.heartbeat.interval.ms".into());
    }
    let share = ShareGroupConfig::of(broker, &overrides);
    if share.session_timeout_ms <= share.heartbeat_interval_ms {
        return Err("share.session.timeout.ms must be greater than share.heartbeat.interval.ms".into());
    }
    Ok((config, overrides))
}

fn check(broker: &BrokerConfig, key: &str, text: &str) -> Result<(), String> {
    if !GroupConfig::keys().any(|known| known == key) || !broker.version.has_setting(key) {
        return Err(format!("Unknown group config name: {key}"));
    }
    if text.len() > i16::MAX as usize {
        return Err(format!("The value of {key} is too long."));
    }
    if let Some(range) = allowed_range(broker, key) {
        if text.parse().is_ok_and(|value| range.contains(&value)) {
            return Ok(());
        }
        return Err(format!(
            "{key} must be a whole number from {} to {}",
            range.start(),
            range.end()
        ));
    }
    let mut parsed = ShareGroupConfig::default();
    let fits = parsed.parse_setting(key, text).is_some();
    let (is_valid, expected) = match key {
        "share.auto.offset.reset" => (
            text.parse()
                .is_ok_and(|reset: AutoOffsetReset| reset != AutoOffsetReset::None),
            "earliest, latest or by_duration:PnDTnHnMn.nS",
        ),
        "share.isolation.level" => (fits, "read_committed or read_uncommitted"),
        "errors.deadletterqueue.topic.name" => (!text.starts_with("__"), "a name that does not begin with __"),
        _ => (text.to_ascii_lowercase().parse::<bool>().is_ok(), "true or false"),
    };
    if is_valid {
        Ok(())
    } else {
        Err(format!("{key} must be {expected}"))
    }
}

/// The values that the broker's configuration allows for a numeric group config.
fn allowed_range(broker: &BrokerConfig, key: &str) -> Option<RangeInclusive<u64>> {
    Some(match key {
        GroupConfig::SESSION_TIMEOUT => {
            broker.group_consumer_min_session_timeout_ms..=broker.group_consumer_max_session_timeout_ms
        }
        GroupConfig::HEARTBEAT_INTERVAL => {
            broker.group_consumer_min_heartbeat_interval_ms..=broker.group_consumer_max_heartbeat_interval_ms
        }
        GroupConfig::ASSIGNMENT_INTERVAL => {
            broker.group_consumer_min_assignment_interval_ms..=broker.group_consumer_max_assignment_interval_ms
        }
        "share.session.timeout.ms" => {
            broker.group_share_min_session_timeout_ms..=broker.group_share_max_session_timeout_ms
        }
        "share.heartbeat.interval.ms" => {
            broker.group_share_min_heartbeat_interval_ms..=broker.group_share_max_heartbeat_interval_ms
        }
        "share.assignment.interval.ms" => {
            broker.group_share_min_assignment_interval_ms..=broker.group_share_max_assignment_interval_ms
        }
        "share.record.lock.duration.ms" => {
            broker.group_share_min_record_lock_duration_ms..=broker.group_share_max_record_lock_duration_ms
        }
        "share.delivery.count.limit" => {
            broker.group_share_min_delivery_count_limit.into()..=broker.group_share_max_delivery_count_limit.into()
        }
        "share.partition.max.record.locks" => {
            broker.group_share_min_partition_max_record_locks.into()
                ..=broker.group_share_max_partition_max_record_locks.into()
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::KafkaVersion;

    fn set(broker: &BrokerConfig, key: &str, text: &str) -> Result<(GroupConfig, Properties), String> {
        change_group_configs(
            broker,
            Default::default(),
            &[(key.into(), ConfigChange::Set(text.into()))],
        )
    }

    #[test]
    fn a_groups_configs_stay_within_the_brokers_limits() {
        let broker = BrokerConfig {
            group_consumer_min_session_timeout_ms: 1_000,
            group_share_min_session_timeout_ms: 1_000,
            ..BrokerConfig::of(KafkaVersion::V4_4)
        };
        for (key, accepted, refused) in [
            (GroupConfig::SESSION_TIMEOUT, ["5001", "60000"], ["5000", "60001"]),
            (GroupConfig::HEARTBEAT_INTERVAL, [" 5000 ", "15000"], ["4999", "soon"]),
            (GroupConfig::ASSIGNMENT_INTERVAL, ["0", "15000"], ["-1", "15001"]),
            ("share.session.timeout.ms", ["5001", "60000"], ["5000", "60001"]),
            ("share.heartbeat.interval.ms", ["5000", "15000"], ["4999", "15001"]),
            ("share.assignment.interval.ms", ["0", "15000"], ["-1", "15001"]),
            ("share.record.lock.duration.ms", ["15000", "60000"], ["14999", "60001"]),
            ("share.delivery.count.limit", ["2", "10"], ["1", "11"]),
            ("share.partition.max.record.locks", ["100", "4000"], ["99", "4001"]),
            (
                "share.auto.offset.reset",
                ["earliest", "by_duration:PT1H"],
                ["none", ""],
            ),
            (
                "share.isolation.level",
                ["read_committed", "read_uncommitted"],
                ["READ_COMMITTED", ""],
            ),
            ("share.renew.acknowledge.enable", ["TRUE", "false"], ["1", ""]),
            ("share.assignor.offload.enable", ["TRUE", "false"], ["1", ""]),
            ("consumer.assignor.offload.enable", ["TRUE", "false"], ["1", ""]),
            ("errors.deadletterqueue.topic.name", ["", "no-prefix"], ["__", "__dlq"]),
        ] {
            assert_eq!(
                accepted.map(|text| set(&broker, key, text).err()),
                [None, None],
                "{key}"
            );
            assert_eq!(refused.map(|text| set(&broker, key, text).ok()), [None, None], "{key}");
        }
        assert!(set(&BrokerConfig::default(), "consumer.assignor.offload.enable", "true").is_err());
        assert!(set(&broker, "retention.ms", "1").is_err());
        assert!(set(&BrokerConfig::default(), "share.delivery.count.limit", "3").is_err());
    }

    #[test]
    fn an_override_replaces_the_brokers_default_until_it_is_deleted() {
        const KEY: &str = "share.delivery.count.limit";
        let broker = BrokerConfig {
            group_share_delivery_count_limit: 7,
            ..BrokerConfig::of(KafkaVersion::V4_4)
        };
        let configs = set(&broker, KEY, "3").unwrap();
        assert_eq!(ShareGroupConfig::of(&broker, &configs.1).delivery_count_limit, 3);
        let configs = change_group_configs(&broker, configs, &[(KEY.into(), ConfigChange::Delete)]).unwrap();
        assert_eq!(ShareGroupConfig::of(&broker, &configs.1).delivery_count_limit, 7);
    }
}
