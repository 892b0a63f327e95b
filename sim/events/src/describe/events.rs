//! Describes the events that brokers, controllers and clients report.

use core::cmp::Ordering;

use broker_core::protocol::RecordBatch;
use broker_core::trace::{self, Branch, Event, GroupState, QuorumRole, ReplicaRole, ResetCause};
use broker_core::types::{MemberId, NodeId, TopicPartition};
use reports::numbers::counted;

use super::messages::offset_spec;
use super::{Describer, acks, deletion, error_name, offsets, producer, removal, span, transactional_id, truncation};
use crate::history::Decision;

impl Describer<'_> {
    pub fn event(&self, event: &Event) -> String {
        let partition = |partition: TopicPartition| self.0.partition(partition);
        let quorum = || partition(TopicPartition::CLUSTER_METADATA);
        match event {
            // ---- logs
            Event::LogRecovered(event) => {
                let discarded = match event.cut_bytes {
                    0 => String::new(),
                    bytes => format!(", discarding {} after the last valid batch", counted(bytes, "byte")),
                };
                let (log, end) = (partition(event.partition), event.log_end_offset);
                format!("recovered {log} with log end offset {end}{discarded}")
            }
            Event::Appended(event) => format!(
                "appended {} to {} as {} (leader epoch {})",
                contents(&event.batch),
                partition(event.partition),
                match event.role {
                    ReplicaRole::Leader => "leader",
                    ReplicaRole::Follower => "follower",
                },
                event.batch.leader_epoch()
            ),
            Event::SegmentBegun(event) => format!(
                "rolled a new segment of {} at offset {}",
                partition(event.partition),
                event.base_offset
            ),
            Event::SegmentCleaned(event) => {
                let ends = event.batches.first().zip(event.batches.last());
                let range = ends.map(|(first, last)| offsets(first.base_offset(), last.last_offset()));
                let retained: i32 = event.batches.iter().map(RecordBatch::count).sum();
                format!(
                    "compacted {} of {}, retaining {}",
                    range.as_deref().unwrap_or("a segment"),
                    partition(event.partition),
                    counted(retained.unsigned_abs().into(), "record")
                )
            }
            Event::LogCleaned(event) => format!(
                "finished compacting {} below offset {}",
                partition(event.partition),
                event.end
            ),
            Event::LogStartRaised(event) => format!(
                "advanced the log start offset of {} from {} to {} due to {}",
                partition(event.partition),
                event.from,
                event.to,
                deletion(event.cause)
            ),
            Event::Truncated(event) => format!(
                "truncated {} to offset {} {} (leader epoch {})",
                partition(event.partition),
                event.to,
                truncation(event.cause),
                event.leader_epoch
            ),
            Event::LogStateRebuilt(event) => format!(
                "rebuilt the state of {}: it has {} and {}",
                partition(event.partition),
                counted(event.log.epochs.len() as u64, "leader epoch"),
                counted(event.log.producers.len() as u64, "producer")
            ),
            Event::Flushed(event) => format!("flushed {} below offset {}", partition(event.partition), event.end),
            Event::LogWentOffline(event) => format!(
                "took {} offline after a disk error: {}",
                partition(event.partition),
                event.error
            ),

            // ---- replication
            Event::BecameLeader(event) => format!(
                "became leader of {} (leader epoch {}, log end offset {}, high watermark {}, ISR {})",
                partition(event.partition),
                event.leader_epoch,
                event.epoch_start_offset,
                event.high_watermark,
                Describer::replicas(&event.isr)
            ),
            Event::BecameFollower(event) => format!(
                "became follower of {} with {} (leader epoch {}, log end offset {})",
                partition(event.partition),
                self.leader(event.leader),
                event.leader_epoch,
                event.log_end_offset
            ),
            Event::HighWatermarkChanged(event) => {
                let (log, from, to) = (partition(event.partition), event.from, event.to);
                match from.cmp(&to) {
                    Ordering::Less => format!("advanced the high watermark of {log} from {from} to {to}"),
                    Ordering::Equal => format!("kept the high watermark of {log} at {to}"),
                    Ordering::Greater => format!("lowered the high watermark of {log} from {from} to {to}"),
                }
            }
            Event::FollowerFetched(event) => format!(
                "recorded log end offset {} for {}, a follower of {}",
                event.fetch_offset,
                self.0.node(event.follower),
                partition(event.partition)
            ),
            Event::IsrProposed(event) => format!(
                "proposed ISR {} for {}",
                Describer::replicas(&event.isr),
                partition(event.partition)
            ),
            Event::IsrChanged(event) => format!(
                "updated the ISR of {} to {}",
                partition(event.partition),
                Describer::replicas(&event.isr)
            ),
            Event::IsrProposalRejected(event) => format!(
                "dropped its ISR proposal for {}: {}",
                partition(event.partition),
                error_name(event.error)
            ),
            Event::ProduceAnswered(event) => {
                let (log, acks) = (partition(event.partition), acks(event.acks));
                match (event.error.is_ok(), event.offsets) {
                    (true, Some((first, last))) => {
                        format!("completed a Produce to {log} at {} (acks={acks})", offsets(first, last))
                    }
                    (true, None) => format!("completed a Produce to {log} (acks={acks})"),
                    (false, _) => format!("failed a Produce to {log}: {}", error_name(event.error)),
                }
            }
            Event::FetchServed(event) => {
                let (log, reader) = (partition(event.partition), self.0.node(event.reader));
                match event.from < event.to {
                    true => format!("served {} of {log} to {reader}", offsets(event.from, event.to.plus(-1))),
                    false => format!("served no records of {log} to {reader}"),
                }
            }
            Event::FetchRedirected(event) => format!(
                "told {} in rack {} to fetch {} from {}",
                self.0.node(event.reader),
                event.rack,
                partition(event.partition),
                self.0.node(event.to)
            ),
            Event::SharePartitionChanged(event) => self.share_partition_changed(event),
            Event::ShareSessionClosed(event) => format!(
                "closed the share session of {} in group {}",
                self.member(&event.member),
                event.group
            ),
            Event::OffsetListed(event) => format!(
                "answered ListOffsets for {} ({}) with offset {}",
                partition(event.partition),
                offset_spec(event.spec),
                event.offset
            ),
            Event::RecordsDeleted(event) => format!(
                "completed DeleteRecords for {} (low watermark {})",
                partition(event.partition),
                event.low_watermark
            ),

            // ---- the metadata quorum
            Event::QuorumRoleChanged(event) => format!(
                "transitioned to {} in the quorum of {} (epoch {}, {})",
                quorum_role(event.role),
                quorum(),
                event.epoch,
                self.leader(event.leader)
            ),
            Event::VoteRecovered(event) => format!(
                "loaded the quorum state of {} (epoch {}, {})",
                quorum(),
                event.epoch,
                self.vote(event.voted_for)
            ),
            Event::VoteStored(event) => format!(
                "persisted the quorum state of {} (epoch {}, {})",
                quorum(),
                event.epoch,
                self.vote(event.voted_for)
            ),
            Event::VoteGranted(event) => format!(
                "voted for {} as leader of {} (epoch {})",
                self.0.node(event.candidate),
                quorum(),
                event.epoch
            ),
            Event::MetadataApplied(event) => format!("applied {} below offset {}", quorum(), event.end),

            // ---- metadata records, as each node applies them
            Event::TopicCreated(event) => format!("applied metadata: topic {} was created", event.name),
            Event::TopicConfigured(event) => {
                format!(
                    "applied metadata: configs of topic {} were set",
                    self.topic(event.topic)
                )
            }
            Event::TopicDeleted(event) => format!("applied metadata: topic {} was deleted", self.topic(event.topic)),
            Event::PartitionChanged(event) => format!(
                "applied metadata: {} has {} (leader epoch {}, ISR {}{})",
                partition(event.partition),
                self.leader(event.leader),
                event.leader_epoch,
                Describer::replicas(&event.isr),
                match &event.elr[..] {
                    [] => String::new(),
                    elr => format!(", ELR {}", Describer::replicas(elr)),
                }
            ),
            Event::PartitionReassigning(event) => format!(
                "applied metadata: {} is being reassigned (adding {}, removing {})",
                partition(event.partition),
                Describer::replicas(&event.reassignment.adding),
                Describer::replicas(&event.reassignment.removing),
            ),
            Event::ReplicaRemoved(event) => format!("deleted its replica of {}", partition(event.partition)),
            Event::BrokerUnregistered(event) => {
                format!("applied metadata: {} is unregistered", self.0.node(event.broker))
            }
            Event::RackRegistered(event) => format!(
                "applied metadata: {} is in rack {}",
                self.0.node(event.broker),
                event.rack
            ),
            Event::BrokerChanged(event) => format!(
                "applied metadata: {} is {}",
                self.0.node(event.broker),
                if event.fenced { "fenced" } else { "unfenced" }
            ),

            // ---- group coordinators
            Event::CoordinatorLoading(event) => format!(
                "started loading groups from {} (leader epoch {})",
                partition(event.partition),
                event.leader_epoch
            ),
            Event::CoordinatorLoaded(event) => format!(
                "finished loading groups from {} (log end offset {})",
                partition(event.partition),
                event.end
            ),
            Event::CoordinatorUnloaded(event) => format!("unloaded the groups of {}", partition(event.partition)),
            Event::GroupChanged(event) => format!(
                "group {} {} (epoch {}, {})",
                event.group,
                group_activity(event.state),
                event.epoch,
                counted(event.members.into(), "member")
            ),
            Event::MemberChanged(event) => {
                let revoking = match event.revoking.as_slice() {
                    [] => String::new(),
                    partitions => format!("; it must revoke {}", self.partitions(partitions)),
                };
                format!(
                    "assigned {} to {} in group {} (epoch {}){revoking}",
                    self.partitions(&event.assigned),
                    self.member(&event.member),
                    event.group,
                    event.epoch
                )
            }
            Event::MemberRemoved(event) => format!(
                "removed {} from group {}: {}",
                self.member(&event.member),
                event.group,
                removal(event.cause)
            ),
            Event::HeartbeatTaken(event) => format!(
                "accepted a heartbeat from {} in group {} (epoch {})",
                self.member(&event.member),
                event.group,
                event.epoch
            ),
            Event::HeartbeatRefused(event) => format!(
                "rejected a heartbeat from {} in group {} (epoch {}): {}",
                self.member(&event.member),
                event.group,
                event.epoch,
                error_name(event.error)
            ),
            Event::OffsetCommitted(event) => format!(
                "accepted an OffsetCommit{} for group {}: {} at {}",
                self.committer(event.member.as_ref()),
                event.group,
                partition(event.partition),
                event.offset
            ),
            Event::CommitRefused(event) => format!(
                "rejected an OffsetCommit{} for group {} (epoch {}): {}",
                self.committer(event.member.as_ref()),
                event.group,
                event.epoch,
                error_name(event.error)
            ),
            Event::OffsetsFetched(event) => format!(
                "answered an OffsetFetch from {} for group {}: {}",
                self.0.node(event.client),
                event.group,
                self.group_offsets(event.partitions.iter().copied())
            ),
            Event::OffsetExpired(event) => format!(
                "expired the committed offset of group {} for {}",
                event.group,
                partition(event.partition)
            ),
            Event::OffsetDeleted(event) => format!(
                "removed the committed offset of group {} for {} {}",
                event.group,
                partition(event.partition),
                if event.is_requested {
                    "on request"
                } else {
                    "because the topic was deleted"
                }
            ),

            // ---- clients
            Event::PartitionsAssigned(event) => format!(
                "added {} to its assignment in group {} (epoch {})",
                self.partitions(&event.partitions),
                event.group,
                event.epoch
            ),
            Event::PartitionsRevoked(event) => {
                format!(
                    "revoked {} in group {}",
                    self.partitions(&event.partitions),
                    event.group
                )
            }
            Event::PartitionsLost(event) => {
                format!("lost {} in group {}", self.partitions(&event.partitions), event.group)
            }
            Event::ProducerIdAssigned(event) => format!(
                "has producer id {} (producer epoch {})",
                event.producer_id, event.producer_epoch
            ),
            Event::BatchSent(event) => format!(
                "sent a batch of {} for {} to {} (attempt {})",
                counted(event.records.into(), "record"),
                partition(event.partition),
                self.0.node(event.to),
                event.attempt
            ),
            Event::BatchCompleted(event) => {
                let (log, attempts) = (partition(event.partition), counted(event.attempts.into(), "attempt"));
                match (event.error.is_ok(), event.base_offset) {
                    (true, Some(offset)) => format!("completed a batch for {log} at offset {offset} after {attempts}"),
                    (true, None) => format!("completed a batch for {log} after {attempts}"),
                    (false, _) => format!("failed a batch for {log} after {attempts}: {}", error_name(event.error)),
                }
            }
            Event::PositionReset(event) => self.position_reset(event),

            // ---- transactions
            Event::TransactionChanged(event) => self.transaction_changed(event),
            Event::TransactionalIdExpired(event) => format!("expired {}", transactional_id(&event.transactional_id)),
            Event::TransactionsLoaded(event) => format!(
                "loaded {} from {} (coordinator epoch {})",
                counted(event.entries.len() as u64, "transactional id"),
                partition(event.partition),
                event.coordinator_epoch
            ),
            Event::TxnOffsetCommitted(event) => self.txn_offset_committed(event),
            Event::TxnOffsetApplied(event) => format!(
                "committed the pending offset of producer id {} for group {}: {} at {}",
                event.producer_id,
                event.group,
                partition(event.partition),
                event.offset
            ),
            Event::LastStableOffsetChanged(event) => self.last_stable_offset(event),

            Event::BrokerConfigured(event) => Describer::broker_configured(event),
            Event::GroupConfigured(event) => Describer::group_configured(event),
            Event::GroupOverridesChanged(event) => Describer::group_overrides_changed(event),
            Event::ShareMemberChanged(event) => self.share_member_changed(event),
            Event::ShareMemberRemoved(event) => self.share_member_removed(event),
            Event::ShareStateWritten(event) => self.share_state_written(event),
            Event::AclChanged(event) if event.exists => format!("applied the ACL to {}", event.acl),
            Event::AclChanged(event) => format!("removed the ACL to {}", event.acl),
            Event::AccessDecided(event) => event.to_string(),
            Event::QuotaChanged(event) => Describer::quota_changed(event),
            Event::ClientThrottled(event) => self.client_throttled(event),
            Event::ReplicaThrottled(event) => self.replica_throttled(event),

            Event::Branch(branch) => rare_branch(*branch).to_owned(),
        }
    }

    fn position_reset(&self, event: &trace::PositionReset) -> String {
        let from = event.from.map(|from| format!(" from {from}"));
        let reason = match event.cause {
            ResetCause::NoPosition => "no committed offset, auto.offset.reset",
            ResetCause::OutOfRange => "OFFSET_OUT_OF_RANGE, auto.offset.reset",
            ResetCause::Truncated => "log truncation detected",
            ResetCause::Seek => "seek",
            ResetCause::Committed => "committed offset",
            ResetCause::Recreated => "its position in the deleted topic of that name",
        };
        format!(
            "set its position in {}{} to {} ({reason})",
            self.0.partition(event.partition),
            from.unwrap_or_default(),
            event.to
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

/// Describes a batch by its offsets, and by its marker if it is a transaction marker.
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

/// Kafka's name of a quorum state (KIP-595 and KIP-996).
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
