//! History entries for share consumers and their applications.

use std::sync::Arc;

use broker_core::config::ConsumerConfig;
use broker_core::protocol::{AcknowledgeType, ErrorCode};
use broker_core::types::{GroupId, Offset, TopicPartition};

use super::{ConsumerFailure, PolledRecord, ProcessEnded, Processing, What};

/// An operation of a simulated share group member, recorded for its consumer's node.
///
/// A share consumer has no position and owns no partitions, so it records these instead of the ordinary consumer
/// entries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShareEvent {
    pub group: GroupId,
    pub step: ShareStep,
}

impl ShareEvent {
    /// The equivalent entry of an ordinary consumer, if any, for observers that do not care about the kind of group.
    pub(crate) fn as_consumer_step(&self) -> Option<What> {
        Some(match &self.step {
            ShareStep::Opened(config) => What::ConsumerOpened(Arc::clone(config)),
            ShareStep::Polled(records) if records.iter().any(|delivered| delivered.is_renewed) => return None,
            ShareStep::Polled(records) => What::Polled(records.iter().map(|delivered| delivered.record).collect()),
            ShareStep::ProcessBegun(processing) => What::ProcessBegun(processing.clone()),
            ShareStep::ProcessEnded(ended) => What::ProcessEnded(ended.clone()),
            ShareStep::Failed(error) => What::ConsumerFailed(ConsumerFailure::JoinRejected(self.group.clone(), *error)),
            ShareStep::Acknowledged(_)
            | ShareStep::AcknowledgeEnded(..)
            | ShareStep::PollFailed(_)
            | ShareStep::Closing
            | ShareStep::Closed => return None,
        })
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ShareStep {
    /// The consumer was opened with these settings.
    Opened(Arc<ConsumerConfig>),
    /// A poll returned records, in this order.
    Polled(Vec<DeliveredRecord>),
    /// A poll failed with an error that the consumer attributes to a broker.
    PollFailed(ErrorCode),
    /// The program began to process a record. The attempt number is the record's delivery count.
    ProcessBegun(Processing),
    /// The program finished processing a record. For a failed record, workers report `WillRetry` if they release it,
    /// and `Skipped` if they reject or accept it.
    ProcessEnded(ProcessEnded),
    /// A poll, commit or close finalised these acknowledgements, including implicit ones. They have not been sent yet.
    Acknowledged(Acknowledgements),
    /// The leader responded to these acknowledgements, or the consumer gave up. After an error they may still have
    /// taken effect.
    AcknowledgeEnded(Acknowledgements, ErrorCode),
    /// The group rejected the member permanently, for example with GROUP_MAX_SIZE_REACHED.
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
    /// The number of times that the leader has delivered the record, from 1.
    pub delivery_count: u16,
    /// Whether the poll returned the record again because its lock was renewed, which is not a new delivery. A poll
    /// never mixes renewed and new records.
    pub is_renewed: bool,
}

/// Acknowledgements of records of one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Acknowledgements {
    pub partition: TopicPartition,
    /// The offsets in ascending order, each with its type.
    pub offsets: Vec<(Offset, AcknowledgeType)>,
}
