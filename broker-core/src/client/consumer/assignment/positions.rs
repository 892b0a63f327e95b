//! Position changes other than by reading: seeks, committed offsets, resets and log truncation.

use crate::config::AutoOffsetReset;
use crate::protocol::{ErrorCode, FetchPartitionResponse, ListOffsetsPartitionResponse, OffsetAndMetadata, OffsetSpec};
use crate::trace::{PositionReset, ResetCause};
use crate::types::{EpochEndOffset, Offset, TopicPartition};

use super::super::ConsumerNotice;
use super::{Assignment, Position, Stage};

/// A position change to be reported.
#[derive(Debug)]
pub(in super::super) enum Change {
    /// The position moved.
    Moved(PositionReset),
    /// The partition is stalled until the application seeks.
    Halted(ConsumerNotice),
}

/// The outcome of a response for one partition.
#[derive(Debug)]
pub(in super::super) enum Outcome {
    /// The response was applied.
    Done(Option<Change>),
    /// A retriable error, which should go away once the leader is known or ready.
    Failed,
    /// The response omits the partition, or has an error that says nothing about its leader.
    Retry,
    /// The next poll fails with this error.
    Unexpected(ErrorCode),
    /// No record is recent enough for `by_duration`. Kafka's consumer retries once its request would have timed out.
    NoOffset,
}

impl Assignment {
    /// Gives a partition a new topic id. If the topic was recreated, the partition keeps its position or its pending
    /// seek. With neither, it starts in `first_stage`.
    pub fn identify(
        &mut self,
        index: usize,
        id: TopicPartition,
        first_stage: Stage,
        policy: AutoOffsetReset,
    ) -> Option<Change> {
        self.set_id(index, id);
        let partition = self.at_mut(index);
        let stage = partition.stage();
        partition.position = partition.valid_position();
        if let Some(position) = partition.position {
            self.go_to(index, position, stage);
            return Some(Change::Moved(PositionReset {
                partition: id,
                from: None,
                to: position.offset,
                cause: ResetCause::Recreated,
                leader_epoch: None,
            }));
        }
        match (stage, first_stage) {
            (Stage::Reset(ResetCause::Seek), _) => self.enter(index, stage),
            (_, Stage::Reset(cause)) => return self.reset(index, cause, policy),
            _ => self.enter(index, first_stage),
        }
        None
    }

    pub fn seek(&mut self, index: usize, offset: Offset) -> Option<Change> {
        let to = self.fresh_position(index, offset);
        self.move_to(index, to, ResetCause::Seek)
    }

    /// Starts a seek to an offset that must be looked up at the leader.
    pub fn seek_to(&mut self, index: usize, target: OffsetSpec) {
        self.at_mut(index).seek_target = Some(target);
        self.enter(index, Stage::Reset(ResetCause::Seek));
    }

    /// Halts a partition that needs a reset if `auto.offset.reset` is `none`, so that the application must seek.
    fn begin_reset(&mut self, index: usize, policy: AutoOffsetReset) -> Option<Change> {
        if policy != AutoOffsetReset::None {
            return None;
        }
        let partition = self.at(index);
        let is_out_of_range = partition.stage() == Stage::Reset(ResetCause::OutOfRange);
        let out_of_range = partition.position().filter(|_| is_out_of_range);
        self.enter(index, Stage::Halted);
        let id = self.at(index).id()?;
        Some(Change::Halted(match out_of_range {
            Some(Position { offset, .. }) => ConsumerNotice::OffsetOutOfRange {
                partition: id,
                position: offset,
            },
            None => ConsumerNotice::NoOffset(id),
        }))
    }

    /// Starts a reset, because the partition has no usable position.
    pub fn reset(&mut self, index: usize, cause: ResetCause, policy: AutoOffsetReset) -> Option<Change> {
        self.enter(index, Stage::Reset(cause));
        self.begin_reset(index, policy)
    }

    /// Starts a partition at the group's committed offset, or resets it if there is none. An offset with a leader epoch
    /// is validated with the leader first (KIP-320).
    pub fn begin_at(
        &mut self,
        index: usize,
        stored: Option<OffsetAndMetadata>,
        policy: AutoOffsetReset,
    ) -> Option<Change> {
        let (Some(stored), Some(id)) = (stored, self.at(index).id()) else {
            return self.reset(index, ResetCause::NoPosition, policy);
        };
        let position = Position {
            offset_epoch: stored.leader_epoch,
            ..self.fresh_position(index, stored.offset)
        };
        let stage = match stored.leader_epoch {
            Some(_) => Stage::Validate,
            None => Stage::Fetch,
        };
        self.go_to(index, position, stage);
        Some(Change::Moved(PositionReset {
            partition: id,
            from: None,
            to: stored.offset,
            cause: ResetCause::Committed,
            leader_epoch: stored.leader_epoch,
        }))
    }

    /// The batch at the position has a wrong checksum. Kafka's consumer does not fetch it again: the application has to seek.
    pub fn halt_at_corrupt_batch(&mut self, index: usize) -> Change {
        self.enter(index, Stage::Halted);
        Change::Halted(ConsumerNotice::Error(ErrorCode::CorruptMessage))
    }

    /// Applies a partition's fetch response.
    pub fn fetched(&mut self, index: usize, response: FetchPartitionResponse, policy: AutoOffsetReset) -> Outcome {
        match response.error {
            ErrorCode::None => {}
            ErrorCode::OffsetOutOfRange => {
                return Outcome::Done(self.reset(index, ResetCause::OutOfRange, policy));
            }
            ErrorCode::NotLeaderOrFollower
            | ErrorCode::ReplicaNotAvailable
            | ErrorCode::KafkaStorageError
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::OffsetNotAvailable
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId => return Outcome::Failed,
            ErrorCode::UnknownLeaderEpoch | ErrorCode::UnknownServerError => return Outcome::Retry,
            error => return Outcome::Unexpected(error),
        }
        let partition = self.at_mut(index);
        partition.failures = 0;
        partition.high_watermark = Some(response.high_watermark);
        partition.last_stable_offset = Some(response.last_stable_offset);
        self.buffer(index, response.records, response.aborted_transactions.into());
        Outcome::Done(None)
    }

    /// Applies a partition's ListOffsets response.
    pub fn offset_found(&mut self, index: usize, response: &ListOffsetsPartitionResponse) -> Outcome {
        if response.error.is_denial() {
            return Outcome::Unexpected(response.error);
        }
        if !response.error.is_ok() {
            return Outcome::Failed;
        }
        let Some(offset) = response.offset else {
            return Outcome::NoOffset;
        };
        let Stage::Reset(cause) = self.at(index).stage() else {
            return Outcome::Done(None);
        };
        let to = self.fresh_position(index, offset);
        Outcome::Done(self.move_to(index, to, cause))
    }

    /// Applies an OffsetForLeaderEpoch response. `end` is where the position's epoch ends in the leader's log, or
    /// `None` if the leader has no epoch that recent.
    pub fn epoch_end_found(
        &mut self,
        index: usize,
        error: ErrorCode,
        end: Option<EpochEndOffset>,
        policy: AutoOffsetReset,
    ) -> Outcome {
        if error.is_denial() {
            return Outcome::Unexpected(error);
        }
        if !error.is_ok() {
            return Outcome::Failed;
        }
        let Some(position) = self.at(index).position() else {
            return Outcome::Done(None);
        };
        if end.is_some_and(|end| end.end_offset >= position.offset) {
            self.enter(index, Stage::Fetch);
            return Outcome::Done(None);
        }
        Outcome::Done(self.truncated(index, position, end, policy))
    }

    /// Handles a log truncated below the position: continues at the divergence point, or applies `auto.offset.reset` if
    /// that is unknown (Kafka `SubscriptionState.maybeCompleteValidation`).
    fn truncated(
        &mut self,
        index: usize,
        position: Position,
        end: Option<EpochEndOffset>,
        policy: AutoOffsetReset,
    ) -> Option<Change> {
        let id = self.at(index).id()?;
        if policy == AutoOffsetReset::None {
            self.enter(index, Stage::Halted);
            return Some(Change::Halted(ConsumerNotice::LogTruncated {
                partition: id,
                position: position.offset,
                diverging: end.map(|end| end.end_offset),
            }));
        }
        let Some(end) = end else {
            return self.reset(index, ResetCause::Truncated, policy);
        };
        let to = Position {
            offset: end.end_offset,
            offset_epoch: Some(end.leader_epoch),
            leader_epoch: position.leader_epoch,
        };
        self.move_to(index, to, ResetCause::Truncated)
    }

    /// A position at `offset` for which the preceding record's epoch is unknown.
    fn fresh_position(&self, index: usize, offset: Offset) -> Position {
        Position {
            offset,
            offset_epoch: None,
            leader_epoch: self.at(index).leader_epoch(),
        }
    }

    /// Moves the position, and resumes fetching from there.
    fn move_to(&mut self, index: usize, to: Position, cause: ResetCause) -> Option<Change> {
        let partition = self.at(index);
        let from = partition.position().map(|position| position.offset);
        let id = partition.id();
        self.go_to(index, to, Stage::Fetch);
        Some(Change::Moved(PositionReset {
            partition: id?,
            from,
            to: to.offset,
            cause,
            leader_epoch: None,
        }))
    }
}
