//! Partition leader elections, and what triggers them (Kafka's `ReplicationControlManager`).

use alloc::vec::Vec;

use super::image::PartitionImage;
use super::partition_change::PartitionChange;
use super::records::MetadataRecord;
use super::view::{Decision, View};
use crate::protocol::{ElectLeadersRequest, ElectLeadersResponse, ErrorCode};
use crate::sorted::SortedSet;
use crate::types::{LeaderEpoch, NodeId, PartitionEpoch, TopicId, TopicPartition};

impl View<'_> {
    /// Builds a change to `target_isr` with the configs of `topic`, which must exist.
    pub fn change<'a>(&self, topic: TopicId, target_isr: &'a [NodeId]) -> PartitionChange<'a> {
        let config = self.topic_config(topic);
        let partitions = &self.image.topics[&topic].partitions;
        // Kafka takes the replication factor from partition 0 (`getTopicEffectiveMinIsr`).
        let replication_factor = partitions.first().map_or(u32::MAX, |first| first.replicas.len() as u32);
        PartitionChange {
            target_isr,
            target: None,
            quirks: self.quirks,
            version: self.version,
            unclean_shutdown: None,
            min_isr: self
                .has_elr
                .then_some(config.min_insync_replicas.min(replication_factor)),
            allow_unclean: config.unclean_leader_election_enable,
        }
    }
}

/// Takes `broker` out of every ISR and every leadership.
pub(super) fn without_broker(view: &View<'_>, broker: NodeId) -> Vec<MetadataRecord> {
    without(view, broker, None)
}

/// Like [`without_broker`], but also removes `broker` from every ELR, since it may have lost records.
pub(super) fn after_unclean_shutdown(view: &View<'_>, broker: NodeId) -> Vec<MetadataRecord> {
    without(view, broker, Some(broker))
}

fn without(view: &View<'_>, broker: NodeId, unclean_shutdown: Option<NodeId>) -> Vec<MetadataRecord> {
    let is_acceptable = |node| node != broker && view.is_active(node);
    let changed = view.image.partitions().filter_map(|(id, state)| {
        if !state.isr.contains(&broker) && !unclean_shutdown.is_some_and(|broker| state.elr.contains(&broker)) {
            return None;
        }
        let others: Vec<NodeId> = state.isr.iter().copied().filter(|member| *member != broker).collect();
        let change = PartitionChange {
            unclean_shutdown,
            ..view.change(id.topic, &others)
        };
        Some(change.apply(state, is_acceptable)?.to_record(id))
    });
    changed.collect()
}

/// Gives a leader to every partition that has none and can have one. `unfenced` is a broker that becomes active with this
/// decision.
pub(super) fn for_leaderless(view: &View<'_>, unfenced: Option<NodeId>) -> Vec<MetadataRecord> {
    let is_acceptable = |node| Some(node) == unfenced || view.is_active(node);
    let leaderless = view.image.partitions().filter(|(_, state)| state.leader.is_none());
    let changed = leaderless.filter_map(|(id, state)| {
        let changed = view.change(id.topic, &state.isr).apply(state, is_acceptable)?;
        Some(changed.to_record(id))
    });
    changed.collect()
}

/// Gives partitions back to their preferred leaders, where these are active and in sync
/// (`ReplicationControlManager.maybeBalancePartitionLeaders`).
pub(super) fn to_preferred(view: &View<'_>) -> Vec<MetadataRecord> {
    let partitions = view.image.partitions();
    let moved = partitions.filter_map(|(id, state)| Some(preferred(view, id.topic, state).ok()?.to_record(id)));
    moved.collect()
}

fn preferred(view: &View<'_>, _: TopicId, state: &PartitionImage) -> Result<PartitionImage, ErrorCode> {
    let leader = state.replicas.first().copied();
    if state.leader == leader {
        return Err(ErrorCode::ElectionNotNeeded);
    }
    if !leader.is_some_and(|leader| state.isr.contains(&leader) && view.is_active(leader)) {
        return Err(ErrorCode::PreferredLeaderNotAvailable);
    }
    Ok(PartitionImage {
        leader,
        leader_epoch: LeaderEpoch(state.leader_epoch.0 + 1),
        partition_epoch: PartitionEpoch(state.partition_epoch.0 + 1),
        ..state.clone()
    })
}

/// Elects any active replica of a partition that has no leader.
fn unclean(view: &View<'_>, topic: TopicId, state: &PartitionImage) -> Result<PartitionImage, ErrorCode> {
    if state.leader.is_some() {
        return Err(ErrorCode::ElectionNotNeeded);
    }
    let change = PartitionChange {
        allow_unclean: true,
        ..view.change(topic, &state.isr)
    };
    let changed = change.apply(state, |node| view.is_active(node));
    changed.ok_or(ErrorCode::EligibleLeadersNotAvailable)
}

/// Handles an ElectLeaders request (`ReplicationControlManager.electLeaders`).
pub(super) fn on_request(view: &View<'_>, request: &ElectLeadersRequest) -> Decision {
    let requested: SortedSet<TopicPartition> = match &request.partitions {
        Some(partitions) => partitions.iter().copied().collect(),
        None => view.image.partitions().map(|(id, _)| id).collect(),
    };
    let elect = if request.is_unclean { unclean } else { preferred };
    let (mut records, mut partitions) = (Vec::new(), Vec::new());
    for id in requested {
        let state = view.image.partition(id).ok_or(ErrorCode::UnknownTopicOrPartition);
        match state.and_then(|state| elect(view, id.topic, state)) {
            Ok(state) => {
                records.push(state.to_record(id));
                partitions.push((id, ErrorCode::None));
            }
            Err(ErrorCode::ElectionNotNeeded) if request.partitions.is_none() => {}
            Err(error) => partitions.push((id, error)),
        }
    }
    let error = ErrorCode::None;
    Decision::new(records, ElectLeadersResponse { error, partitions })
}
