//! Describes the facts that brokers, controllers and clients state.

use core::cmp::Ordering;

use broker_core::protocol::RecordBatch;
use broker_core::trace::{self, Branch, Event, GroupState, QuorumRole, ReplicaRole, ResetCause};
use broker_core::types::{MemberId, NodeId, TopicPartition};
use reports::numbers::counted;

use super::messages::offset_spec;
use super::{Words, acks, deletion, error_name, offsets, producer, removal, span, transactional_id, truncation};
use crate::history::Decision;

impl Words<'_> {
    /// Describes a fact.
    pub fn event(&self, event: &Event) -> String {
        let partition = |partition: TopicPartition| self.0.partition(partition);
        let quorum = || partition(TopicPartition::CLUSTER_METADATA);
        match event {
            // ---- logs
            Event::LogRecovered(fact) => {
                let discarded = match fact.cut_bytes {
                    0 => String::new(),
                    bytes => format!(", discarding {} after the last valid batch", counted(bytes, "byte")),
                };
                let (log, end) = (partition(fact.partition), fact.log_end_offset);
                format!("recovered {log} with log end offset {end}{discarded}")
            }
            Event::Appended(fact) => format!(
                "appended {} to {} as {} (leader epoch {})",
                contents(&fact.batch),
                partition(fact.partition),
                match fact.role {
                    ReplicaRole::Leader => "leader",
                    ReplicaRole::Follower => "follower",
                },
                fact.batch.leader_epoch()
            ),
            Event::SegmentBegun(fact) => format!(
                "rolled a new segment of {} at offset {}",
                partition(fact.partition),
                fact.base_offset
            ),
            Event::SegmentCleaned(fact) => {
                let ends = fact.batches.first().zip(fact.batches.last());
                let range = ends.map(|(first, last)| offsets(first.base_offset(), last.last_offset()));
                let retained: i32 = fact.batches.iter().map(RecordBatch::count).sum();
                format!(
                    "compacted {} of {}, retaining {}",
                    range.as_deref().unwrap_or("a segment"),
                    partition(fact.partition),
                    counted(retained.unsigned_abs().into(), "record")
                )
            }
            Event::LogCleaned(fact) => format!(
                "finished compacting {} below offset {}",
                partition(fact.partition),
                fact.end
            ),
            Event::LogStartRaised(fact) => format!(
                "advanced the log start offset of {} from {} to {} due to {}",
                partition(fact.partition),
                fact.from,
                fact.to,
                deletion(fact.cause)
            ),
            Event::Truncated(fact) => format!(
                "truncated {} to offset {} {} (leader epoch {})",
                partition(fact.partition),
                fact.to,
                truncation(fact.cause),
                fact.leader_epoch
            ),
            Event::LogStateRebuilt(fact) => format!(
                "rebuilt the state of {}: it has {} and {}",
                partition(fact.partition),
                counted(fact.log.epochs.len() as u64, "leader epoch"),
                counted(fact.log.producers.len() as u64, "producer")
            ),
            Event::Flushed(fact) => format!("flushed {} below offset {}", partition(fact.partition), fact.end),
            Event::LogWentOffline(fact) => format!(
                "took {} offline after a disk error: {}",
                partition(fact.partition),
                fact.error
            ),

            // ---- replication
            Event::BecameLeader(fact) => format!(
                "became leader of {} (leader epoch {}, log end offset {}, high watermark {}, ISR {})",
                partition(fact.partition),
                fact.leader_epoch,
                fact.epoch_start_offset,
                fact.high_watermark,
                Words::replicas(&fact.isr)
            ),
            Event::BecameFollower(fact) => format!(
                "became follower of {} with {} (leader epoch {}, log end offset {})",
                partition(fact.partition),
                self.leader(fact.leader),
                fact.leader_epoch,
                fact.log_end_offset
            ),
            Event::HighWatermarkChanged(fact) => {
                let (log, from, to) = (partition(fact.partition), fact.from, fact.to);
                match from.cmp(&to) {
                    Ordering::Less => format!("advanced the high watermark of {log} from {from} to {to}"),
                    Ordering::Equal => format!("kept the high watermark of {log} at {to}"),
                    Ordering::Greater => format!("lowered the high watermark of {log} from {from} to {to}"),
                }
            }
            Event::FollowerFetched(fact) => format!(
                "recorded log end offset {} for {}, a follower of {}",
                fact.fetch_offset,
                self.0.node(fact.follower),
                partition(fact.partition)
            ),
            Event::IsrProposed(fact) => format!(
                "proposed ISR {} for {}",
                Words::replicas(&fact.isr),
                partition(fact.partition)
            ),
            Event::IsrChanged(fact) => format!(
                "updated the ISR of {} to {}",
                partition(fact.partition),
                Words::replicas(&fact.isr)
            ),
            Event::IsrProposalRejected(fact) => format!(
                "dropped its ISR proposal for {}: {}",
                partition(fact.partition),
                error_name(fact.error)
            ),
            Event::ProduceAnswered(fact) => {
                let (log, acks) = (partition(fact.partition), acks(fact.acks));
                match (fact.error.is_ok(), fact.offsets) {
                    (true, Some((first, last))) => {
                        format!("completed a Produce to {log} at {} (acks={acks})", offsets(first, last))
                    }
                    (true, None) => format!("completed a Produce to {log} (acks={acks})"),
                    (false, _) => format!("failed a Produce to {log}: {}", error_name(fact.error)),
                }
            }
            Event::FetchServed(fact) => {
                let (log, reader) = (partition(fact.partition), self.0.node(fact.reader));
                match fact.from < fact.to {
                    true => format!("served {} of {log} to {reader}", offsets(fact.from, fact.to.plus(-1))),
                    false => format!("served no records of {log} to {reader}"),
                }
            }
            Event::FetchRedirected(fact) => format!(
                "told {} in rack {} to fetch {} from {}",
                self.0.node(fact.reader),
                fact.rack,
                partition(fact.partition),
                self.0.node(fact.to)
            ),
            Event::SharePartitionChanged(fact) => self.share_partition_changed(fact),
            Event::ShareSessionClosed(fact) => format!(
                "closed the share session of {} in group {}",
                self.member(&fact.member),
                fact.group
            ),
            Event::OffsetListed(fact) => format!(
                "answered ListOffsets for {} ({}) with offset {}",
                partition(fact.partition),
                offset_spec(fact.spec),
                fact.offset
            ),
            Event::RecordsDeleted(fact) => format!(
                "completed DeleteRecords for {} (low watermark {})",
                partition(fact.partition),
                fact.low_watermark
            ),

            // ---- the metadata quorum
            Event::QuorumRoleChanged(fact) => format!(
                "transitioned to {} in the quorum of {} (epoch {}, {})",
                quorum_role(fact.role),
                quorum(),
                fact.epoch,
                self.leader(fact.leader)
            ),
            Event::VoteRecovered(fact) => format!(
                "loaded the quorum state of {} (epoch {}, {})",
                quorum(),
                fact.epoch,
                self.vote(fact.voted_for)
            ),
            Event::VoteStored(fact) => format!(
                "persisted the quorum state of {} (epoch {}, {})",
                quorum(),
                fact.epoch,
                self.vote(fact.voted_for)
            ),
            Event::VoteGranted(fact) => format!(
                "voted for {} as leader of {} (epoch {})",
                self.0.node(fact.candidate),
                quorum(),
                fact.epoch
            ),
            Event::MetadataApplied(fact) => format!("applied {} below offset {}", quorum(), fact.end),

            // ---- metadata records, as each node applies them
            Event::TopicCreated(fact) => format!("applied metadata: topic {} was created", fact.name),
            Event::TopicConfigured(fact) => {
                format!("applied metadata: configs of topic {} were set", self.topic(fact.topic))
            }
            Event::TopicDeleted(fact) => format!("applied metadata: topic {} was deleted", self.topic(fact.topic)),
            Event::PartitionChanged(fact) => format!(
                "applied metadata: {} has {} (leader epoch {}, ISR {}{})",
                partition(fact.partition),
                self.leader(fact.leader),
                fact.leader_epoch,
                Words::replicas(&fact.isr),
                match &fact.elr[..] {
                    [] => String::new(),
                    elr => format!(", ELR {}", Words::replicas(elr)),
                }
            ),
            Event::PartitionReassigning(fact) => format!(
                "applied metadata: {} is being reassigned (adding {}, removing {})",
                partition(fact.partition),
                Words::replicas(&fact.reassignment.adding),
                Words::replicas(&fact.reassignment.removing),
            ),
            Event::ReplicaRemoved(fact) => format!("deleted its replica of {}", partition(fact.partition)),
            Event::BrokerUnregistered(fact) => {
                format!("applied metadata: {} is unregistered", self.0.node(fact.broker))
            }
            Event::RackRegistered(fact) => format!(
                "applied metadata: {} is in rack {}",
                self.0.node(fact.broker),
                fact.rack
            ),
            Event::BrokerChanged(fact) => format!(
                "applied metadata: {} is {}",
                self.0.node(fact.broker),
                if fact.fenced { "fenced" } else { "unfenced" }
            ),

            // ---- group coordinators
            Event::CoordinatorLoading(fact) => format!(
                "started loading groups from {} (leader epoch {})",
                partition(fact.partition),
                fact.leader_epoch
            ),
            Event::CoordinatorLoaded(fact) => format!(
                "finished loading groups from {} (log end offset {})",
                partition(fact.partition),
                fact.end
            ),
            Event::CoordinatorUnloaded(fact) => format!("unloaded the groups of {}", partition(fact.partition)),
            Event::GroupChanged(fact) => format!(
                "group {} {} (epoch {}, {})",
                fact.group,
                group_activity(fact.state),
                fact.epoch,
                counted(fact.members.into(), "member")
            ),
            Event::MemberChanged(fact) => {
                let revoking = match fact.revoking.as_slice() {
                    [] => String::new(),
                    partitions => format!("; it must revoke {}", self.partitions(partitions)),
                };
                format!(
                    "assigned {} to {} in group {} (epoch {}){revoking}",
                    self.partitions(&fact.assigned),
                    self.member(&fact.member),
                    fact.group,
                    fact.epoch
                )
            }
            Event::MemberRemoved(fact) => format!(
                "removed {} from group {}: {}",
                self.member(&fact.member),
                fact.group,
                removal(fact.cause)
            ),
            Event::HeartbeatTaken(fact) => format!(
                "accepted a heartbeat from {} in group {} (epoch {})",
                self.member(&fact.member),
                fact.group,
                fact.epoch
            ),
            Event::HeartbeatRefused(fact) => format!(
                "rejected a heartbeat from {} in group {} (epoch {}): {}",
                self.member(&fact.member),
                fact.group,
                fact.epoch,
                error_name(fact.error)
            ),
            Event::OffsetCommitted(fact) => format!(
                "accepted an OffsetCommit{} for group {}: {} at {}",
                self.committer(fact.member.as_ref()),
                fact.group,
                partition(fact.partition),
                fact.offset
            ),
            Event::CommitRefused(fact) => format!(
                "rejected an OffsetCommit{} for group {} (epoch {}): {}",
                self.committer(fact.member.as_ref()),
                fact.group,
                fact.epoch,
                error_name(fact.error)
            ),
            Event::OffsetsFetched(fact) => format!(
                "answered an OffsetFetch from {} for group {}: {}",
                self.0.node(fact.client),
                fact.group,
                self.group_offsets(fact.partitions.iter().copied())
            ),
            Event::OffsetExpired(fact) => format!(
                "expired the committed offset of group {} for {}",
                fact.group,
                partition(fact.partition)
            ),
            Event::OffsetDeleted(fact) => format!(
                "removed the committed offset of group {} for {} {}",
                fact.group,
                partition(fact.partition),
                if fact.is_requested {
                    "on request"
                } else {
                    "because the topic was deleted"
                }
            ),

            // ---- clients
            Event::PartitionsAssigned(fact) => format!(
                "added {} to its assignment in group {} (epoch {})",
                self.partitions(&fact.partitions),
                fact.group,
                fact.epoch
            ),
            Event::PartitionsRevoked(fact) => {
                format!("revoked {} in group {}", self.partitions(&fact.partitions), fact.group)
            }
            Event::PartitionsLost(fact) => {
                format!("lost {} in group {}", self.partitions(&fact.partitions), fact.group)
            }
            Event::ProducerIdAssigned(fact) => format!(
                "has producer id {} (producer epoch {})",
                fact.producer_id, fact.producer_epoch
            ),
            Event::BatchSent(fact) => format!(
                "sent a batch of {} for {} to {} (attempt {})",
                counted(fact.records.into(), "record"),
                partition(fact.partition),
                self.0.node(fact.to),
                fact.attempt
            ),
            Event::BatchCompleted(fact) => {
                let (log, attempts) = (partition(fact.partition), counted(fact.attempts.into(), "attempt"));
                match (fact.error.is_ok(), fact.base_offset) {
                    (true, Some(offset)) => format!("completed a batch for {log} at offset {offset} after {attempts}"),
                    (true, None) => format!("completed a batch for {log} after {attempts}"),
                    (false, _) => format!("failed a batch for {log} after {attempts}: {}", error_name(fact.error)),
                }
            }
            Event::PositionReset(fact) => self.position_reset(fact),

            // ---- transactions
            Event::TransactionChanged(fact) => self.transaction_changed(fact),
            Event::TransactionalIdExpired(fact) => format!("expired {}", transactional_id(&fact.transactional_id)),
            Event::TransactionsLoaded(fact) => format!(
                "loaded {} from {} (coordinator epoch {})",
                counted(fact.entries.len() as u64, "transactional id"),
                partition(fact.partition),
                fact.coordinator_epoch
            ),
            Event::TxnOffsetCommitted(fact) => self.txn_offset_committed(fact),
            Event::TxnOffsetApplied(fact) => format!(
                "committed the pending offset of producer id {} for group {}: {} at {}",
                fact.producer_id,
                fact.group,
                partition(fact.partition),
                fact.offset
            ),
            Event::LastStableOffsetChanged(fact) => self.last_stable_offset(fact),

            Event::BrokerConfigured(fact) => Words::broker_configured(fact),
            Event::GroupConfigured(fact) => Words::group_configured(fact),
            Event::GroupOverridesChanged(fact) => Words::group_overrides_changed(fact),
            Event::ShareMemberChanged(fact) => self.share_member_changed(fact),
            Event::ShareMemberRemoved(fact) => self.share_member_removed(fact),
            Event::ShareStateWritten(fact) => self.share_state_written(fact),
            Event::AclChanged(fact) if fact.exists => format!("applied the ACL to {}", fact.acl),
            Event::AclChanged(fact) => format!("removed the ACL to {}", fact.acl),
            Event::AccessDecided(fact) => fact.to_string(),
            Event::QuotaChanged(fact) => Words::quota_changed(fact),
            Event::ClientThrottled(fact) => self.client_throttled(fact),
            Event::ReplicaThrottled(fact) => self.replica_throttled(fact),

            Event::Branch(branch) => rare_branch(*branch).to_owned(),
        }
    }

    fn position_reset(&self, fact: &trace::PositionReset) -> String {
        let from = fact.from.map(|from| format!(" from {from}"));
        let reason = match fact.cause {
            ResetCause::NoPosition => "no committed offset, auto.offset.reset",
            ResetCause::OutOfRange => "OFFSET_OUT_OF_RANGE, auto.offset.reset",
            ResetCause::Truncated => "log truncation detected",
            ResetCause::Seek => "seek",
            ResetCause::Committed => "committed offset",
            ResetCause::Recreated => "its position in the deleted topic of that name",
        };
        format!(
            "set its position in {}{} to {} ({reason})",
            self.0.partition(fact.partition),
            from.unwrap_or_default(),
            fact.to
        )
    }

    pub(super) fn leader(&self, leader: Option<NodeId>) -> String {
        leader.map_or_else(
            || "no leader".to_owned(),
            |node| format!("leader {}", self.0.node(node)),
        )
    }

    fn vote(&self, candidate: Option<NodeId>) -> String {
        candidate.map_or_else(
            || "no vote".to_owned(),
            |node| format!("voted for {}", self.0.node(node)),
        )
    }

    pub(super) fn committer(&self, member: Option<&MemberId>) -> String {
        let from = member.map(|member| format!(" from {}", self.member(member)));
        from.unwrap_or_default()
    }
}

/// The offsets of a batch, and the marker if it is one.
fn contents(batch: &RecordBatch) -> String {
    let Some(marker) = batch.end_txn_marker() else {
        return span(batch);
    };
    let kind = super::marker(Decision::of(marker));
    let of = producer(batch.producer_id(), batch.producer_epoch());
    format!("{kind} marker ({of}) at {}", span(batch))
}

fn group_activity(state: GroupState) -> &'static str {
    match state {
        GroupState::Empty => "is empty",
        GroupState::PreparingRebalance => "is preparing to rebalance",
        GroupState::CompletingRebalance => "is completing its rebalance",
        GroupState::Assigning => "is computing a new assignment",
        GroupState::Reconciling => "is reconciling",
        GroupState::Stable => "is stable",
        GroupState::Dead => "is dead",
    }
}

/// The states of KIP-595 and KIP-996.
fn quorum_role(role: QuorumRole) -> &'static str {
    match role {
        QuorumRole::Unattached => "Unattached",
        QuorumRole::Observer => "Observer",
        QuorumRole::Follower => "Follower",
        QuorumRole::Prospective => "Prospective",
        QuorumRole::Candidate => "Candidate",
        QuorumRole::Leader => "Leader",
        QuorumRole::Resigned => "Resigned",
    }
}

fn rare_branch(branch: Branch) -> &'static str {
    match branch {
        Branch::DuplicateFound => "detected a duplicate batch",
        Branch::RollPutOff => "delayed rolling a full segment after a truncation",
        Branch::SegmentsBehindGap => "discarded a log whose first segment is missing",
        Branch::DeletionPutOff => "delayed deleting a segment until the next flush",
        Branch::ReadFromDisk => "read records from disk",
        Branch::ProposalSentAgain => "will retry an AlterPartition request",
        Branch::GroupUpgraded => "upgraded a non-empty group to the consumer protocol",
        Branch::GroupDowngraded => "downgraded a non-empty group to the classic protocol",
        Branch::GroupAppendFailed => "failed to write to __consumer_offsets",
        Branch::SetUpTimedOut => "timed out setting up a connection",
    }
}
