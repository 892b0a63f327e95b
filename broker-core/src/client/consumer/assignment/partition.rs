//! One assigned partition: its position, its fetch state and its buffered records.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::machine::Instant;
use crate::protocol::{AbortedTransaction, Decoded, OffsetSpec, RecordBatch};
use crate::trace::ResetCause;
use crate::types::{LeaderEpoch, NodeId, Offset, PartitionIndex, TimestampType, TopicName, TopicPartition};

use super::super::ConsumerRecords;
use super::aborted::AbortedTransactions;

/// A partition's fetch state (Kafka's `SubscriptionState.FetchStates`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in super::super) enum Stage {
    /// Waiting for the group's committed offset.
    Committed,
    /// Waiting for an offset reset, for the given cause.
    Reset(ResetCause),
    /// Waiting for the new leader to confirm that its log matches what was read (KIP-320).
    Validate,
    /// Fetching records.
    Fetch,
    /// Stalled until the application seeks.
    Halted,
}

/// A partition's position, with the leader epochs needed to validate it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in super::super) struct Position {
    /// The offset of the next record to deliver.
    pub offset: Offset,
    /// The leader epoch of the preceding record, as fetched or committed. `None` after a seek or a reset, in which case
    /// the position is not validated.
    pub offset_epoch: Option<LeaderEpoch>,
    /// The leader epoch in which the position is known to be valid.
    pub leader_epoch: LeaderEpoch,
}

/// The consumer's ownership of a partition. A manually assigned partition is `Owned` at once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in super::super) enum Ownership {
    /// Assigned, but the application has not been notified yet.
    Pending,
    /// Being fetched and delivered.
    Owned,
    /// Being revoked: no longer fetched or delivered.
    Revoking,
}

/// An assigned partition. Records are buffered only while it is in [`Stage::Fetch`], and it is fetched only while
/// none is buffered.
pub(in super::super) struct Assigned {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    /// `None` until the topic id is known.
    pub(super) id: Option<TopicPartition>,
    pub(super) leader: Option<(NodeId, LeaderEpoch)>,
    /// The most recent known leader. A recreated topic may have a different leader in the same epoch.
    last_leader: Option<NodeId>,
    /// The follower to fetch from instead of the leader (KIP-392), and when that preference expires.
    pub read_replica: Option<(NodeId, Instant)>,
    /// The offset requested by the latest fetch.
    pub(super) fetch_offset: Option<Offset>,
    pub(super) ownership: Ownership,
    pub(super) is_paused: bool,
    pub(super) stage: Stage,
    /// Changes whenever a stage is entered. Responses to requests sent with an older token are ignored.
    pub(super) token: u64,
    /// Whether a request other than Fetch is in flight for the current token.
    pub(super) is_in_flight: bool,
    /// The broker that the partition is being fetched from, and the token when that began.
    pub(super) fetched: Option<(NodeId, u64)>,
    pub(super) position: Option<Position>,
    /// The number of the poll that last returned this partition's records, and the position before that poll.
    pub(super) before_poll: Option<(u64, Position)>,
    /// The position after the last delivered record. Cleared by a seek or a reset.
    pub(super) after_record: Option<Position>,
    /// The target of a seek whose offset must be looked up.
    pub seek_target: Option<OffsetSpec>,
    /// The leader's high watermark, as of the last fetch.
    pub high_watermark: Option<Offset>,
    /// The leader's last stable offset, as of the last fetch.
    pub last_stable_offset: Option<Offset>,
    /// The earliest time for the next request.
    pub retry_at: Instant,
    /// The number of consecutive errors.
    pub failures: u32,
    /// The assignment's `buffered_count` when this partition last received records. Determines the delivery order.
    pub(super) buffered_at: u64,
    /// The remainder of the batch being delivered. `Some` whenever anything is buffered.
    current: Option<CurrentBatch>,
    /// The buffered batches after `current`.
    batches: VecDeque<RecordBatch>,
    /// The aborted transactions of the buffered fetch. Brokers list them only for a `read_committed` consumer.
    aborted: AbortedTransactions,
}

struct CurrentBatch {
    /// Never empty.
    records: Decoded,
    leader_epoch: LeaderEpoch,
    timestamp_type: TimestampType,
    next_offset: Offset,
}

impl Assigned {
    /// Creates a partition that starts in `stage`. The number `assignment` distinguishes it from earlier assignments of
    /// the same partition.
    pub(super) fn new(topic: TopicName, partition: PartitionIndex, stage: Stage, assignment: u64) -> Assigned {
        Assigned {
            topic,
            partition,
            id: None,
            leader: None,
            last_leader: None,
            read_replica: None,
            fetch_offset: None,
            ownership: Ownership::Owned,
            is_paused: false,
            stage,
            token: assignment << 32,
            is_in_flight: false,
            fetched: None,
            position: None,
            before_poll: None,
            after_record: None,
            seek_target: None,
            high_watermark: None,
            last_stable_offset: None,
            retry_at: Instant(0),
            failures: 0,
            buffered_at: 0,
            current: None,
            batches: VecDeque::new(),
            aborted: AbortedTransactions::default(),
        }
    }

    /// `None` until the topic id is known.
    pub fn id(&self) -> Option<TopicPartition> {
        self.id
    }

    pub fn leader(&self) -> Option<(NodeId, LeaderEpoch)> {
        self.leader
    }

    /// The broker to fetch from, and the leader epoch. `None` if the leader is unknown.
    pub fn source(&self) -> Option<(NodeId, LeaderEpoch)> {
        let (leader, epoch) = self.leader?;
        Some((self.read_replica.map_or(leader, |(replica, _)| replica), epoch))
    }

    /// The broker whose fetch session currently includes the partition.
    pub fn fetched_from(&self) -> Option<NodeId> {
        self.fetched.map(|(from, _)| from)
    }

    /// Whether a fetch response from this broker is still current.
    pub fn awaits_records(&self, from: NodeId) -> bool {
        self.fetched == Some((from, self.token))
    }

    /// Whether the position is valid and is the one that this broker was asked for, perhaps in an earlier leader epoch.
    pub fn is_at_fetch_offset(&self, from: NodeId) -> bool {
        self.stage == Stage::Fetch
            && self.fetched_from() == Some(from)
            && self.fetch_offset == self.position.map(|position| position.offset)
    }

    #[inline]
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// Whether any of the partition's records have been delivered.
    pub fn was_read(&self) -> bool {
        self.before_poll.is_some()
    }

    /// Moves `position` back to just after the last delivered record, before any skipped markers and aborted records.
    pub fn back_to_last_record(&self, position: Position) -> Position {
        self.after_record
            .filter(|last| last.offset < position.offset)
            .unwrap_or(position)
    }

    pub fn ownership(&self) -> Ownership {
        self.ownership
    }

    /// The position, even if it has yet to be validated or reset.
    pub fn position(&self) -> Option<Position> {
        self.position
    }

    /// The current leader epoch, or `LeaderEpoch::NONE` without a leader.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader.map_or(LeaderEpoch::NONE, |(_, epoch)| epoch)
    }

    /// Enters a stage, which invalidates earlier requests.
    pub(super) fn enter(&mut self, stage: Stage) {
        self.stage = stage;
        self.token += 1;
        self.is_in_flight = false;
        self.retry_at = Instant(0);
        self.failures = 0;
    }

    /// Sets the leader. If the leader or its epoch changed, a position with a known epoch must be validated. Returns
    /// true if validation starts now.
    pub(super) fn set_leader(&mut self, leader: Option<(NodeId, LeaderEpoch)>, skips_validation: bool) -> bool {
        if self.leader == leader {
            return false;
        }
        self.leader = leader;
        // Contact a new leader without backoff.
        self.retry_at = Instant(0);
        let Some((node, epoch)) = leader else { return false };
        self.read_replica = None;
        let has_moved = self.last_leader.replace(node).is_some_and(|last| last != node);
        let Some(position) = &mut self.position else {
            return false;
        };
        let must_validate = position.offset_epoch.is_some() && (position.leader_epoch != epoch || has_moved);
        position.leader_epoch = epoch;
        match self.stage {
            Stage::Fetch | Stage::Validate if must_validate && !skips_validation => {
                self.enter(Stage::Validate);
                true
            }
            _ => false,
        }
    }

    /// Whether the partition needs a request: it is owned, has none in flight, and has no buffered records.
    pub fn wants_request(&self) -> bool {
        let is_done = match self.stage {
            Stage::Halted => true,
            Stage::Fetch => self.is_paused,
            Stage::Committed | Stage::Reset(_) | Stage::Validate => false,
        };
        !is_done && !self.is_in_flight && self.current.is_none() && self.ownership == Ownership::Owned
    }

    /// Whether the partition has records that may be delivered.
    pub fn is_readable(&self) -> bool {
        self.has_records() && !self.is_paused && self.ownership == Ownership::Owned
    }

    /// The position, unless it is being looked up or the partition is halted.
    pub fn valid_position(&self) -> Option<Position> {
        match self.stage {
            Stage::Committed | Stage::Reset(_) | Stage::Halted => None,
            Stage::Validate | Stage::Fetch => self.position,
        }
    }

    /// The offset after the last record that was fetched.
    pub fn fetched_end(&self) -> Option<Offset> {
        let buffered = self.batches.back().map(RecordBatch::next_offset);
        let current = self.current.as_ref().map(|current| current.next_offset);
        buffered
            .or(current)
            .or(self.valid_position().map(|position| position.offset))
    }

    pub(super) fn has_records(&self) -> bool {
        self.current.is_some()
    }

    pub(super) fn buffer(&mut self, batches: Vec<RecordBatch>, aborted: Vec<AbortedTransaction>) {
        self.aborted = AbortedTransactions::new(aborted);
        self.batches.extend(batches);
        self.advance();
    }

    /// Moves up to `left` buffered records to `into`, and decreases `left` accordingly.
    pub(super) fn take(&mut self, left: &mut usize, into: &mut Vec<ConsumerRecords>) {
        while *left > 0
            && let (Some(partition), Some(position), Some(current)) = (self.id, &mut self.position, &mut self.current)
        {
            let records = current.records.split_to(*left);
            *left -= records.len();
            position.offset = records.next_offset().unwrap_or(position.offset);
            position.offset_epoch = Some(current.leader_epoch);
            self.after_record = Some(*position);
            into.push(ConsumerRecords {
                partition,
                leader_epoch: current.leader_epoch,
                timestamp_type: current.timestamp_type,
                records,
            });
            if current.records.is_empty() {
                position.offset = current.next_offset;
                self.current = None;
                self.advance();
            }
        }
    }

    pub(super) fn drop_records(&mut self) {
        self.current = None;
        self.batches.clear();
    }

    /// Decodes the next batch with deliverable records. Moves the position past control batches, aborted transactions,
    /// and records that were already read or compacted away.
    fn advance(&mut self) {
        while self.current.is_none()
            && let (Some(position), Some(batch)) = (&mut self.position, self.batches.pop_front())
        {
            let is_aborted = self.aborted.pass(&batch);
            if batch.next_offset() <= position.offset {
                continue;
            }
            let Ok(records) = batch.decoded(position.offset) else {
                // The CRC is valid, so the producer wrote the batch this way and a retry cannot help.
                self.batches.clear();
                return self.enter(Stage::Halted);
            };
            if records.is_empty() || batch.is_control() || is_aborted {
                position.offset = batch.next_offset();
                position.offset_epoch = Some(batch.leader_epoch());
            } else {
                self.current = Some(CurrentBatch {
                    records,
                    leader_epoch: batch.leader_epoch(),
                    timestamp_type: batch.timestamp_type(),
                    next_offset: batch.next_offset(),
                });
            }
        }
    }
}
