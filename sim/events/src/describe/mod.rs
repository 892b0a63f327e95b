//! Describes a trial in Kafka's terms: the nodes' events, the history, and messages.
//!
//! A trace line starts with the node that it is about, so each description omits its subject: `appended offsets 3 to 5 to
//! orders/0 as leader (epoch 2)`. `trial replay --follow` finds partitions and groups in the text, so a description must
//! name them as `orders/0` and `group billing`.

mod events;
mod history;
mod messages;
mod quotas;
mod share_groups;
mod share_partitions;
#[cfg(test)]
mod tests;
mod transactions;

pub use history::acknowledged_offsets;

use broker_core::machine::ConnectionId;
use broker_core::protocol::{Acks, ErrorCode, OffsetSpec, RecordBatch};
use broker_core::trace::{GroupState, RemovalCause, StartCause, TruncationCause};
use broker_core::types::{MemberId, NodeId, Offset, TopicId, TopicName, TopicPartition};

pub use transactions::{decision, marker, producer, transaction_cause, transaction_phase, transactional_id};

/// The name of the topic that holds the metadata log.
pub const CLUSTER_METADATA: &str = "__cluster_metadata";

/// Resolves ids to the names that users know.
pub trait Names {
    /// A node: `broker 3`, `billing/1`.
    fn node(&self, node: NodeId) -> String;

    /// A topic, if its creation has been seen.
    fn topic(&self, topic: TopicId) -> Option<TopicName>;

    /// The node of a group member, once the member has received an assignment.
    fn member(&self, member: &MemberId) -> Option<NodeId>;

    /// The node at the other end of a connection, if known.
    fn peer(&self, _node: NodeId, _connection: ConnectionId) -> Option<NodeId> {
        None
    }

    /// A partition: `orders/0`.
    fn partition(&self, partition: TopicPartition) -> String {
        if partition == TopicPartition::CLUSTER_METADATA {
            return format!("{CLUSTER_METADATA}/0");
        }
        match self.topic(partition.topic) {
            Some(name) => format!("{name}/{}", partition.partition),
            None => partition.to_string(),
        }
    }
}

/// Turns events into text, using the given names for nodes and topics.
pub struct Describer<'a>(pub &'a dyn Names);

impl Describer<'_> {
    fn topic(&self, topic: TopicId) -> String {
        let name = self.0.topic(topic);
        name.map_or_else(|| topic.to_string(), |name| name.to_string())
    }

    fn member(&self, member: &MemberId) -> String {
        match self.0.member(member) {
            Some(node) => self.0.node(node),
            None => format!("member {}", member.0),
        }
    }

    /// Brokers by id, as Kafka's tools list them: `[1, 2, 3]`.
    fn replicas(nodes: &[NodeId]) -> String {
        format!("[{}]", listed(nodes.iter().map(NodeId::to_string)))
    }

    fn partitions(&self, partitions: &[TopicPartition]) -> String {
        match partitions {
            [] => "no partitions".to_owned(),
            partitions => listed(partitions.iter().map(|partition| self.0.partition(*partition))),
        }
    }

    /// A group's offsets: `orders/0 at 17, orders/1 has no offset`.
    fn group_offsets(&self, offsets: impl Iterator<Item = (TopicPartition, Option<Offset>)>) -> String {
        let each = offsets.map(|(partition, offset)| match offset {
            Some(offset) => format!("{} at {offset}", self.0.partition(partition)),
            None => format!("{} has no offset", self.0.partition(partition)),
        });
        match listed(each) {
            text if text.is_empty() => "no offsets".to_owned(),
            text => text,
        }
    }
}

/// Joins items with commas.
fn listed(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

/// Kafka's name of an error: `NOT_LEADER_OR_FOLLOWER`.
pub fn error_name(error: ErrorCode) -> String {
    // Every other variant is named after Kafka's constant, and only needs its case converted.
    if error == ErrorCode::InvalidTopic {
        return "INVALID_TOPIC_EXCEPTION".to_owned();
    }
    let mut name = String::new();
    for letter in format!("{error:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

/// The value of the `acks` setting.
#[inline]
pub fn acks(acks: Acks) -> &'static str {
    match acks {
        Acks::None => "0",
        Acks::Leader => "1",
        Acks::All => "all",
    }
}

/// The target of a seek: `to the end`.
pub fn seek_target(spec: OffsetSpec) -> String {
    match spec {
        OffsetSpec::Earliest => "to the beginning".to_owned(),
        OffsetSpec::Latest => "to the end".to_owned(),
        OffsetSpec::AtTimestamp(time) => format!("to timestamp {}", time.0),
        OffsetSpec::MaxTimestamp => "to the newest record".to_owned(),
    }
}

/// The offsets of a batch: `offset 3`, `offsets 3 to 5`.
pub fn span(batch: &RecordBatch) -> String {
    offsets(batch.base_offset(), batch.last_offset())
}

/// An inclusive range of offsets: `offset 3`, `offsets 3 to 5`.
pub fn offsets(first: Offset, last: Offset) -> String {
    match first == last {
        true => format!("offset {first}"),
        false => format!("offsets {first} to {last}"),
    }
}

/// A record's key: as text if it is printable, otherwise in hex.
pub fn key(key: &[u8]) -> String {
    match core::str::from_utf8(key) {
        Ok(text) if !text.contains(char::is_control) => text.to_owned(),
        _ => key
            .iter()
            .fold("0x".to_owned(), |hex, byte| hex + &format!("{byte:02x}")),
    }
}

/// Why a follower truncated its log.
pub fn truncation(cause: TruncationCause) -> &'static str {
    match cause {
        TruncationCause::DivergingEpoch => "because it diverged from the leader's log",
        TruncationCause::OutOfRange => "because it was out of range of the leader's log",
        TruncationCause::HighWatermark => "because that was its high watermark",
    }
}

/// Why a replica deleted its oldest records.
pub fn deletion(cause: StartCause) -> &'static str {
    match cause {
        StartCause::Age => "retention.ms",
        StartCause::Size => "retention.bytes",
        StartCause::Request => "DeleteRecords",
        StartCause::Leader => "the leader's log start offset",
    }
}

/// Kafka's name of a group state.
pub fn group_state(state: GroupState) -> &'static str {
    state.name()
}

/// Why a coordinator removed a member.
pub fn removal(cause: RemovalCause) -> &'static str {
    match cause {
        RemovalCause::Left => "it left the group",
        RemovalCause::SessionTimeout => "its session timed out",
        RemovalCause::RebalanceTimeout => "it exceeded the rebalance timeout",
        RemovalCause::Replaced => "another process took over its group.instance.id",
    }
}
