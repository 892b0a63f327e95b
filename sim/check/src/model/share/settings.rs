//! The configs of a share group, from its overrides and the brokers' defaults.

use core::str::FromStr;
use core::time::Duration;

use broker_core::config::{AutoOffsetReset, IsolationLevel, Properties, millis};
use broker_core::sorted::SortedMap;
use broker_core::trace::GroupOverridesChanged;
use broker_core::types::{GroupId, NodeId, Offset};
use sim_events::history::SimTime;

use crate::model::{Context, Model};

#[derive(Clone, Copy)]
pub(crate) struct Settings<'a> {
    pub session_timeout: Duration,
    pub heartbeat_interval: Duration,
    pub assignment_interval: Duration,
    pub lock: Duration,
    pub delivery_limit: u16,
    pub max_locks: u32,
    pub reset: AutoOffsetReset,
    pub isolation: IsolationLevel,
    pub may_renew: bool,
    pub dead_letter_topic: Option<&'a str>,
    pub copies_records: bool,
}

/// A group's latest overrides in the metadata log.
#[derive(Default)]
pub(super) struct Configured {
    offset: Offset,
    overrides: Properties,
    /// When each node applied the overrides.
    applied: SortedMap<NodeId, SimTime>,
}

impl Model {
    pub fn share_settings(&self, group: &GroupId) -> Settings<'_> {
        let overrides = self
            .shares
            .configured
            .get(group)
            .map_or(&[][..], |configured| &configured.overrides);
        let text = |key: &str| Some(overrides.iter().find(|(name, _)| name == key)?.1.trim());
        let is = |key, value: &str| text(key).is_some_and(|text| text.eq_ignore_ascii_case(value));
        let time = |key, default| millis(parse_or(text(key), default));
        let broker = &self.config;
        Settings {
            session_timeout: time("share.session.timeout.ms", broker.group_share_session_timeout_ms),
            heartbeat_interval: time("share.heartbeat.interval.ms", broker.group_share_heartbeat_interval_ms),
            assignment_interval: time(
                "share.assignment.interval.ms",
                broker.group_share_assignment_interval_ms,
            ),
            lock: time(
                "share.record.lock.duration.ms",
                broker.group_share_record_lock_duration_ms,
            ),
            delivery_limit: parse_or(
                text("share.delivery.count.limit"),
                broker.group_share_delivery_count_limit,
            ),
            max_locks: parse_or(
                text("share.partition.max.record.locks"),
                broker.group_share_partition_max_record_locks,
            ),
            reset: parse_or(text("share.auto.offset.reset"), AutoOffsetReset::Latest),
            isolation: if is("share.isolation.level", "read_committed") {
                IsolationLevel::ReadCommitted
            } else {
                IsolationLevel::ReadUncommitted
            },
            may_renew: !is("share.renew.acknowledge.enable", "false"),
            dead_letter_topic: text("errors.deadletterqueue.topic.name").filter(|name| !name.is_empty()),
            copies_records: is("errors.deadletterqueue.copy.record.enable", "true"),
        }
    }

    /// A group's settings, if `broker` has used them unchanged from `since` on.
    pub fn share_settings_since(&self, group: &GroupId, broker: NodeId, since: SimTime) -> Option<Settings<'_>> {
        let is_applied = |configured: &Configured| configured.applied.get(&broker).is_some_and(|at| *at <= since);
        self.shares
            .configured
            .get(group)
            .is_none_or(is_applied)
            .then(|| self.share_settings(group))
    }

    /// When the last node applied a group's latest overrides.
    pub fn share_settings_changed(&self, group: &GroupId) -> SimTime {
        let applied = self
            .shares
            .configured
            .get(group)
            .and_then(|configured| configured.applied.values().max());
        applied.copied().unwrap_or_default()
    }

    pub fn configure_share_group(&mut self, ctx: &Context<'_>, event: &GroupOverridesChanged) {
        let configured = self.shares.configured.entry(event.group.clone()).or_default();
        if event.offset < configured.offset {
            return;
        }
        if event.overrides != configured.overrides {
            configured.overrides.clone_from(&event.overrides);
            configured.applied.clear();
        }
        configured.offset = event.offset;
        configured.applied.entry(ctx.node).or_insert(ctx.at.time);
        let topic = self.share_settings(&event.group).dead_letter_topic.map(str::to_owned);
        self.shares.dead_letter_topics.extend(topic);
    }
}

fn parse_or<T: FromStr>(text: Option<&str>, default: T) -> T {
    text.and_then(|text| text.parse().ok()).unwrap_or(default)
}
