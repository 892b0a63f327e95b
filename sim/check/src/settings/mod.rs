//! `setting-not-kept`: a table of settings. Each row names an observed quantity and how the setting bounds it.
//!
//! A rule measures something and passes it to [`Context::observe`] or [`Context::observe_timer`] with the row and the configured
//! limit. The signature of a finding is the key of its setting. Times are in milliseconds and sizes in bytes, as in the
//! settings.

pub(crate) mod brokers;
pub(crate) mod consumers;
pub(crate) mod producers;
pub(crate) mod topics;

use core::fmt::Display;
use core::time::Duration;

use broker_core::types::NodeId;
use sim_events::history::{Link, SimTime};

use crate::model::Context;
use crate::model::nodes::Nodes;
use crate::verdict::Check;

/// A row of the settings table.
pub(crate) struct Setting {
    pub key: &'static str,
    bound: Bound,
    observation: &'static str,
}

#[derive(Clone, Copy, PartialEq)]
enum Bound {
    AtMost,
    AtLeast,
    Exactly,
}

macro_rules! settings {
    ($($name:ident = $key:literal, $bound:ident, $observation:literal;)*) => {
        $(pub(crate) const $name: &Setting = &Setting { key: $key, bound: Bound::$bound, observation: $observation };)*
    };
}

settings! {
    // Producers
    ACKS = "acks", Exactly, "acks in a Produce request";
    IDEMPOTENCE = "enable.idempotence", Exactly, "whether a batch had a producer id";
    IN_FLIGHT = "max.in.flight.requests.per.connection", AtMost, "the number of requests in flight";
    COMPRESSION = "compression.type", Exactly, "the codec id of a batch";
    BATCH_SIZE = "batch.size", AtMost, "the size of a batch of several records";
    REQUEST_SIZE = "max.request.size", AtMost, "the size of the batches in a Produce request";
    BUFFER = "buffer.memory", Exactly, "the memory still allocated after all sends had completed";
    RETRIES = "retries", AtMost, "the number of retries of a batch";
    ATTEMPTS = "retries", AtMost, "the number of attempts that a producer counted for a batch, sent or not";
    DELIVERY = "delivery.timeout.ms", AtLeast, "the time until a retriable error failed a batch with retries left";
    BLOCK = "max.block.ms", AtLeast, "the time until a send failed for lack of metadata";

    // Consumers
    ASKED_WAIT = "fetch.max.wait.ms", Exactly, "the maximum wait in a Fetch request";
    ASKED_MIN_BYTES = "fetch.min.bytes", Exactly, "the minimum size in a Fetch request";
    ASKED_BYTES = "fetch.max.bytes", AtMost, "the maximum size in a Fetch request";
    ASKED_PARTITION_BYTES = "max.partition.fetch.bytes", AtMost, "the maximum size for a partition in a Fetch request";
    CLIENT_RACK = "client.rack", Exactly, "the rack in a Fetch request";
    SESSION_TIMEOUT = "session.timeout.ms", Exactly, "the session timeout in a JoinGroup request";
    REBALANCE_TIMEOUT = "max.poll.interval.ms", Exactly, "the rebalance timeout in a request";
    INSTANCE = "group.instance.id", Exactly, "the instance id in a request";
    POLL_RECORDS = "max.poll.records", AtMost, "the number of records that a poll returned";

    // Share groups
    ACQUIRE_MODE = "share.acquire.mode", Exactly, "whether a ShareFetch request had a strict record limit";
    ASKED_RECORDS = "max.poll.records", Exactly, "the maximum number of records in a ShareFetch request";
    ACQUIRED_RECORDS = "max.poll.records", AtMost, "the number of records that a fetch with a record limit acquired";
    LOCK_DURATION = "share.record.lock.duration.ms", Exactly, "the duration of an acquisition lock";
    RECORD_LOCKS = "share.partition.max.record.locks", AtMost, "the number of records in flight at the start of a batch";
    SHARE_HEARTBEAT = "share.heartbeat.interval.ms", Exactly, "the interval in a ShareGroupHeartbeat response";
    SHARE_UPDATES = "share.coordinator.snapshot.update.records.per.snapshot", AtMost, "the number of updates since a snapshot";

    // Fetch responses
    FETCH_BYTES = "fetch.max.bytes", AtMost, "the size of a Fetch response";
    FETCH_PARTITION_BYTES = "max.partition.fetch.bytes", AtMost, "the size of a partition in a Fetch response";
    REPLICA_BYTES = "replica.fetch.response.max.bytes", AtMost, "the size of a Fetch response";
    REPLICA_PARTITION_BYTES = "replica.fetch.max.bytes", AtMost, "the size of a partition in a Fetch response";
    FETCH_MIN_BYTES = "fetch.min.bytes", AtLeast, "the time that a broker held a fetch without enough data";

    // Brokers and controllers
    BROKER_RACK = "broker.rack", Exactly, "the rack in a broker's registration";
    MIGRATION = "group.consumer.migration.policy", AtMost, "whether a group with members went back to the classic protocol";

    // Topics
    MESSAGE_BYTES = "max.message.bytes", AtMost, "the size of an appended batch";
    TIMESTAMP_TYPE = "message.timestamp.type", Exactly, "whether an appended batch had LogAppendTime";
    TIMESTAMP_AGE = "message.timestamp.before.max.ms", AtMost, "the age of an appended batch";
    SEGMENT_BYTES = "segment.bytes", AtMost, "the size of a segment of several batches";
    SEGMENT_AGE = "segment.ms", AtMost, "the span of the timestamps in a segment";
    DIRTY_RATIO = "min.cleanable.dirty.ratio", AtLeast, "the number of dirty bytes in a log that was cleaned";
}

impl Context<'_> {
    /// Compares a value with the limit from its setting. `subject` says where the value was observed.
    #[inline]
    pub fn observe<T: PartialOrd + Display>(&mut self, setting: &Setting, value: T, limit: T, subject: impl Subject) {
        let is_kept = match setting.bound {
            Bound::AtMost => value <= limit,
            Bound::AtLeast => value >= limit,
            Bound::Exactly => value == limit,
        };
        if !is_kept {
            self.setting_not_kept(setting, &value, &limit, subject);
        }
    }

    /// Checks that a timer which `node` started has not expired early. No fault excuses that.
    #[inline]
    pub fn observe_timer(
        &mut self,
        setting: &Setting,
        (node, since): (NodeId, SimTime),
        limit: Duration,
        subject: impl Subject,
    ) {
        if self.is_early(node, since, limit) {
            let elapsed = self.nodes.clocks.elapsed(node, since, self.at.time);
            self.setting_not_kept(setting, &elapsed.as_millis(), &limit.as_millis(), subject);
        }
    }

    /// Reports a value that is known to be out of bounds.
    #[cold]
    pub fn setting_not_kept(
        &mut self,
        setting: &Setting,
        value: &dyn Display,
        limit: &dyn Display,
        subject: impl Subject,
    ) {
        let nodes = self.nodes;
        self.bare_violation(Check::SettingNotKept, setting.key, || {
            format!("{} ({})", setting.breach(value, limit), subject.describe(nodes))
        });
    }
}

impl Setting {
    /// The message for a value that is out of bounds.
    pub fn breach(&self, value: &dyn Display, limit: &dyn Display) -> String {
        let bound = match self.bound {
            Bound::AtMost => "at most ",
            Bound::AtLeast => "at least ",
            Bound::Exactly => "",
        };
        format!(
            "{}: {} was {value}, expected {bound}{limit}",
            self.key, self.observation
        )
    }
}

/// The location of an observation: a node, a connection, or a closure that describes it.
pub(crate) trait Subject {
    fn describe(self, nodes: &Nodes) -> String;
}

impl Subject for NodeId {
    fn describe(self, nodes: &Nodes) -> String {
        nodes.named(self).to_string()
    }
}

impl Subject for Link {
    fn describe(self, nodes: &Nodes) -> String {
        format!(
            "connection from {} to {}",
            nodes.named(self.client),
            nodes.named(self.server)
        )
    }
}

impl<F: FnOnce() -> String> Subject for F {
    fn describe(self, _: &Nodes) -> String {
        self()
    }
}
