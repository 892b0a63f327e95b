//! AlterPartition: a leader proposes a new ISR (KIP-497). Proposals with ineligible members are rejected (KIP-841,
//! KIP-903).

use alloc::vec::Vec;

use super::image::PartitionImage;
use super::view::{Decision, View};
use crate::config::Quirks;
use crate::protocol::{AlterPartition, AlterPartitionRequest, AlterPartitionResponse, AlterPartitionResult, ErrorCode};
use crate::sorted::SortedSet;
use crate::types::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, TopicPartition};

/// Validates each proposal separately. The accepted ones are committed in one batch.
pub(super) fn alter_partitions(view: &View<'_>, quirks: Quirks, request: &AlterPartitionRequest) -> Decision {
    let mut records = Vec::new();
    let mut partitions = Vec::new();
    let mut seen = SortedSet::new();
    let error = match view.registration(request.broker, request.broker_epoch) {
        Ok(_) => ErrorCode::None,
        Err(error) => error,
    };
    for proposal in request.partitions.iter().filter(|_| error.is_ok()) {
        let is_repeated = !seen.insert(proposal.partition);
        let result = match alter_partition(view, quirks, request.broker, proposal) {
            _ if is_repeated => refused(proposal.partition, ErrorCode::InvalidRequest),
            Err(error) => refused(proposal.partition, error),
            Ok((state, is_changed)) => {
                if is_changed {
                    records.push(state.to_record(proposal.partition));
                }
                match state.leader == Some(request.broker) {
                    true => AlterPartitionResult {
                        partition: proposal.partition,
                        error: ErrorCode::None,
                        leader: state.leader,
                        leader_epoch: state.leader_epoch,
                        isr: state.isr,
                        partition_epoch: state.partition_epoch,
                    },
                    // The proposal has completed a reassignment that removes its sender.
                    false => refused(proposal.partition, ErrorCode::NewLeaderElected),
                }
            }
        };
        partitions.push(result);
    }
    Decision::new(records, AlterPartitionResponse { error, partitions })
}

/// Returns the partition's state after the proposal, and whether it changed. The checks run in the order of Kafka's
/// `ReplicationControlManager.validateAlterPartitionData`, because the error code decides what the leader does next.
fn alter_partition(
    view: &View<'_>,
    quirks: Quirks,
    sender: NodeId,
    proposal: &AlterPartition,
) -> Result<(PartitionImage, bool), ErrorCode> {
    let current = view.image.partition(proposal.partition);
    let current = current.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    // The leader knows of a newer state: this controller is the stale one.
    if proposal.leader_epoch > current.leader_epoch || proposal.partition_epoch > current.partition_epoch {
        return Err(ErrorCode::NotController);
    }
    if proposal.leader_epoch < current.leader_epoch {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    if current.leader != Some(sender) {
        return Err(ErrorCode::InvalidRequest);
    }
    if proposal.partition_epoch < current.partition_epoch {
        return Err(ErrorCode::InvalidUpdateVersion);
    }
    let new_isr: Vec<NodeId> = proposal.new_isr.iter().map(|(member, _)| *member).collect();
    let distinct: SortedSet<&NodeId> = new_isr.iter().collect();
    let is_of_replicas = new_isr.iter().all(|member| current.replicas.contains(member));
    if !is_of_replicas || !new_isr.contains(&sender) || distinct.len() != new_isr.len() {
        return Err(ErrorCode::InvalidRequest);
    }
    let is_eligible = |(member, epoch): &(NodeId, BrokerEpoch)| {
        (view.is_active(*member) || quirks.fenced_replica_joins_isr)
            && (view.registration(*member, *epoch).is_ok() || quirks.stale_broker_epoch_joins_isr)
    };
    if !proposal.new_isr.iter().all(is_eligible) {
        return Err(ErrorCode::IneligibleReplica);
    }
    let change = view.change(proposal.partition.topic, &new_isr);
    match change.apply(current, |node| view.is_active(node)) {
        Some(changed) => Ok((changed, true)),
        None => Ok((current.clone(), false)),
    }
}

fn refused(partition: TopicPartition, error: ErrorCode) -> AlterPartitionResult {
    AlterPartitionResult {
        partition,
        error,
        leader: None,
        leader_epoch: LeaderEpoch::NONE,
        isr: Vec::new(),
        partition_epoch: PartitionEpoch(-1),
    }
}
