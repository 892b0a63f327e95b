//! What a share consumer and its application did.

use std::sync::Arc;

use broker_core::config::ConsumerConfig;
use broker_core::protocol::{AcknowledgeType, ErrorCode};
use broker_core::types::{GroupId, Offset, TopicPartition};

use super::{ConsumerFailure, PolledRecord, ProcessEnded, Processing, What};

/// A step of a simulated member of a share group, recorded for its consumer's node.
///
/// Such a member has no position and owns no partition, so it records none of the entries of other consumers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShareEvent {
    /// The share group.
    pub group: GroupId,
    /// What the member did.
    pub step: ShareStep,
}

impl ShareEvent {
    /// The step as any other consumer records it, for observers that do not care about the kind of group.
    pub(crate) fn as_consumer_step(&self) -> Option<What> {
        Some(match &self.step {
            ShareStep::Opened(config) => What::ConsumerOpened(Arc::clone(config)),
            ShareStep::Polled(records) if records.iter().any(|delivered| delivered.is_renewed) => return None,
            ShareStep::Polled(records) => What::Polled(records.iter().map(|delivered| delivered.record).collect()),
            ShareStep::ProcessBegun(processing) => What::ProcessBegun(processing.clone()),
            ShareStep::ProcessEnded(ended) => What::ProcessEnded(ended.clone()),
            ShareStep::Failed(error) => What::ConsumerFailed(ConsumerFailure::NoPlace(self.group.clone(), *error)),
            ShareStep::Acknowledged(_)
            | ShareStep::AcknowledgeEnded(..)
            | ShareStep::PollFailed(_)
            | ShareStep::Closing
            | ShareStep::Closed => return None,
        })
    }
}

/// See [`ShareEvent`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ShareStep {
    /// The consumer was opened with these settings.
    Opened(Arc<ConsumerConfig>),
    /// A poll returned records, in this order.
    Polled(Vec<DeliveredRecord>),
    /// A poll failed with an error that the consumer attributes to a broker.
    PollFailed(ErrorCode),
    /// The program began to work on a record. The attempt is the record's delivery count.
    ProcessBegun(Processing),
    /// The program ended that work. Workers report `WillRetry` for a failed record that they release, and `Skipped`
    /// for one that they reject or accept.
    ProcessEnded(ProcessEnded),
    /// A poll, a commit or a close made these acknowledgements final, implicit ones included. No request has them yet.
    Acknowledged(Acknowledgements),
    /// The leader has answered these acknowledgements, or the consumer has given up. After an error they may still
    /// have taken effect.
    AcknowledgeEnded(Acknowledgements, ErrorCode),
    /// The group has refused the member for good, as with GROUP_MAX_SIZE_REACHED.
    Failed(ErrorCode),
    /// The program began to close the consumer.
    Closing,
    /// The program has closed the consumer.
    Closed,
}

/// A record as a share consumer returned it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DeliveredRecord {
    /// The record. A probe is accepted without reaching the program.
    pub record: PolledRecord,
    /// How often the leader has delivered it, from 1.
    pub delivery_count: u16,
    /// Whether the poll returned it again because its lock was renewed, which is not a new delivery. A poll
    /// returns either renewed records or new ones.
    pub is_renewed: bool,
}

/// Acknowledgements of records of one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Acknowledgements {
    /// The partition.
    pub partition: TopicPartition,
    /// The offsets in ascending order, each with its type.
    pub offsets: Vec<(Offset, AcknowledgeType)>,
}
