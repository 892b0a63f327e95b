//! Partition reassignment (KIP-455; Kafka's `ReplicationControlManager` and `PartitionReassignmentReplicas`).
//!
//! Starting a reassignment sets the partition's replicas to the union of the old and the new ones. Any later change to
//! the partition completes it, once all target replicas are in the ISR: see `partition_change`.

use alloc::vec;
use alloc::vec::Vec;

use super::image::PartitionImage;
use super::partition_change::PartitionChange;
use super::view::{Decision, View};
use crate::protocol::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ErrorCode,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, OngoingReassignment,
};
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{NodeId, Reassignment, TopicId, TopicPartition};

/// The maximum number of records in one decision (`QuorumController.MAX_RECORDS_PER_USER_OP`).
const MAX_RECORDS: usize = 10_000;

/// Validates each partition of the request separately. The accepted changes are committed in one batch.
pub(super) fn alter(view: &View<'_>, request: &AlterPartitionReassignmentsRequest) -> Decision {
    let (mut records, mut partitions) = (Vec::new(), Vec::new());
    // A request may name a partition twice, and the second entry must then see the result of the first.
    let mut changed: SortedMap<TopicPartition, PartitionImage> = SortedMap::new();
    for (id, target) in &request.partitions {
        let current = changed.get(id).or_else(|| view.image.partition(*id));
        let next = match (current, target) {
            (None, _) => Err(ErrorCode::UnknownTopicOrPartition),
            (Some(current), None) => cancel(view, id.topic, current),
            (Some(current), Some(target)) => validate(view, current, target, request.allow_replication_factor_change)
                .and_then(|()| start(view, id.topic, current, target)),
        };
        let error = match next {
            Ok(None) => ErrorCode::None,
            Ok(Some(_)) if records.len() == MAX_RECORDS => ErrorCode::PolicyViolation,
            Ok(Some(state)) => {
                records.push(state.to_record(*id));
                changed.insert(*id, state);
                ErrorCode::None
            }
            Err(error) => error,
        };
        partitions.push((*id, error));
    }
    let error = ErrorCode::None;
    Decision::new(records, AlterPartitionReassignmentsResponse { error, partitions })
}

/// Validates a target replica list. Its brokers must be registered, but may be fenced.
fn validate(view: &View<'_>, current: &PartitionImage, target: &[NodeId], may_resize: bool) -> Result<(), ErrorCode> {
    let registered = target.iter().filter(|broker| view.image.brokers.contains_key(broker));
    if target.is_empty() || registered.collect::<SortedSet<_>>().len() != target.len() {
        return Err(ErrorCode::InvalidReplicaAssignment);
    }
    match may_resize || without(&current.replicas, &current.reassignment.removing).len() == target.len() {
        true => Ok(()),
        false => Err(ErrorCode::InvalidReplicationFactor),
    }
}

/// Starts a reassignment. If one is in progress, `target` is compared with the union of its old and new replicas. As in
/// Kafka, the earlier `adding` or `removing` list is kept if the new one would be empty.
fn start(
    view: &View<'_>,
    topic: TopicId,
    current: &PartitionImage,
    target: &[NodeId],
) -> Result<Option<PartitionImage>, ErrorCode> {
    let sorted_or = |mut brokers: Vec<NodeId>, earlier: &[NodeId]| {
        brokers.sort_unstable();
        if brokers.is_empty() { earlier.to_vec() } else { brokers }
    };
    let dropped = sorted_or(without(&current.replicas, target), &[]);
    let replicas = [target, &dropped].concat();
    let reassignment = Reassignment {
        adding: sorted_or(without(target, &current.replicas), &current.reassignment.adding),
        removing: sorted_or(dropped, &current.reassignment.removing),
    };
    let change = PartitionChange {
        target: Some((&replicas, &reassignment)),
        allow_unclean: false,
        ..view.change(topic, &current.isr)
    };
    let next = change.apply(current, |node| view.is_active(node));
    // A newly added replica can be elected only if it was dropped earlier and stayed in the ELR. Kafka's
    // `LeaderAcceptor` then throws, because it finds no log directory for the replica.
    match next.as_ref().and_then(|next| next.leader) {
        Some(leader) if !current.replicas.contains(&leader) => Err(ErrorCode::UnknownServerError),
        _ => Ok(next),
    }
}

/// Cancels a reassignment by dropping the added replicas. If no other replica is in sync, that amounts to an unclean
/// election (`PartitionReassignmentRevert`).
fn cancel(view: &View<'_>, topic: TopicId, current: &PartitionImage) -> Result<Option<PartitionImage>, ErrorCode> {
    if !current.reassignment.is_in_progress() {
        return Err(ErrorCode::NoReassignmentInProgress);
    }
    let adding = &current.reassignment.adding;
    let (replicas, mut isr) = (without(&current.replicas, adding), without(&current.isr, adding));
    if isr.is_empty() {
        let first = replicas.first().filter(|_| view.change(topic, &[]).allow_unclean);
        isr = vec![*first.ok_or(ErrorCode::InvalidReplicaAssignment)?];
    }
    let reassignment = Reassignment::default();
    let change = PartitionChange {
        target: Some((&replicas, &reassignment)),
        ..view.change(topic, &isr)
    };
    Ok(change.apply(current, |node| view.is_active(node)))
}

pub(super) fn list(view: &View<'_>, request: &ListPartitionReassignmentsRequest) -> Decision {
    let ongoing = |(partition, state): (TopicPartition, &PartitionImage)| {
        state.reassignment.is_in_progress().then(|| OngoingReassignment {
            partition,
            replicas: state.replicas.clone(),
            reassignment: state.reassignment.clone(),
        })
    };
    let partitions = match &request.partitions {
        Some(requested) => requested
            .iter()
            .filter_map(|id| ongoing((*id, view.image.partition(*id)?)))
            .collect(),
        None => view.image.partitions().filter_map(ongoing).collect(),
    };
    let error = ErrorCode::None;
    Decision::new(Vec::new(), ListPartitionReassignmentsResponse { error, partitions })
}

fn without(brokers: &[NodeId], others: &[NodeId]) -> Vec<NodeId> {
    let kept = brokers.iter().filter(|broker| !others.contains(broker));
    kept.copied().collect()
}
