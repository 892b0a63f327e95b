//! Stalls of brokers: metadata, elections, replication and flushes.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::types::{NodeId, Offset};

use super::{Kind, Stall, Stalled, Survey, survey};
use crate::deadline::{Obligations, Who};
use crate::model::{ControllerState, Model, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::settings;
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct ReplicaStalls(Obligations<Owed>);

/// The numbers are indexes of partitions.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Owed {
    Leader(usize),
    PreferredLeader(usize),
    Replication(usize, NodeId, Offset),
    IsrExpansion(usize, NodeId),
    Flush(usize, NodeId, Offset, Duration),
    Metadata(NodeId, Offset),
}

impl Stall for Owed {
    fn describe<'a>(&self, model: &'a Model, scene: &Scene<'_>) -> Stalled<'a> {
        let (kind, index, node, awaited) = match *self {
            Owed::Leader(index) => {
                let kind = Kind::Check(Check::L2, "a partition has no leader although one could lead");
                (kind, Some(index), None, "a replica to become its leader".to_owned())
            }
            Owed::PreferredLeader(index) => (
                Kind::Setting(settings::PREFERRED_LEADER),
                Some(index),
                None,
                "a preferred leader election".to_owned(),
            ),
            Owed::Replication(index, node, end) => {
                let kind = Kind::Check(Check::L4, "a follower does not replicate from its leader");
                (
                    kind,
                    Some(index),
                    Some(node),
                    format!("a Fetch response that moves its log end from offset {end}"),
                )
            }
            Owed::IsrExpansion(index, node) => {
                let kind = Kind::Check(Check::L4, "a replica that has caught up stays out of the ISR");
                (
                    kind,
                    Some(index),
                    Some(node),
                    "the leader to add it to the ISR".to_owned(),
                )
            }
            Owed::Flush(index, node, flushed, _) => (
                Kind::Setting(settings::FLUSH),
                Some(index),
                Some(node),
                format!("a flush from offset {flushed}"),
            ),
            Owed::Metadata(node, end) => {
                let kind = Kind::Check(Check::L3, "a node does not follow the metadata log");
                (
                    kind,
                    None,
                    Some(node),
                    format!("committed metadata, with its log end at offset {end},"),
                )
            }
        };
        let partition = index.map(|index| &model.partitions[index]);
        let names = [
            partition.map(|of| of.label.clone()),
            node.map(|node| scene.nodes.named(node).to_string()),
        ];
        let waiter = names.into_iter().flatten().collect::<Vec<_>>().join(" on ");
        Stalled {
            kind,
            client: None,
            waiter,
            awaited,
            notes: partition.map(|partition| &partition.notes),
            reads: partition.filter(|_| matches!(self, Owed::Replication(..))),
        }
    }
}

impl Rule for ReplicaStalls {
    const EVIDENCE: Tier = Tier::Brokers;

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        survey(&mut self.0, (scene, model), |survey| {
            for (node, voter) in &model.quorum.nodes {
                if survey.is_free(*node) && !survey.has_current_metadata(*node) {
                    let budget = model.quorum.check_quorum * 2;
                    survey.owe(Owed::Metadata(*node, voter.mirror.end()), Who::Servers, budget);
                }
            }
            for (index, partition) in model.partitions.active() {
                if let Some(state) = partition.state.as_ref().filter(|_| partition.deleted.is_none()) {
                    survey.leader(index, partition, state);
                    survey.replicas(index, partition, state);
                }
            }
        });
    }
}

impl Survey<'_, '_, Owed> {
    fn is_ready(&self, node: NodeId) -> bool {
        self.serves(node) && self.has_current_metadata(node)
    }

    fn leader(&mut self, index: usize, partition: &Partition, state: &ControllerState) {
        let (config, replicas) = (&self.model.config, &partition.replicas);
        let could_lead = |slot: usize| self.is_ready(replicas[slot].node);
        let is_missing = match state.leader {
            // A topic that has only come to allow unclean elections waits for the controller's periodic check.
            None if partition.promise.unclean_leader_election_enable && partition.promise.since <= state.since.time => {
                // So does a replica that was added since, because the start of a move holds no unclean election.
                let added = partition.moves.added_in(state.leader_epoch);
                state.replicas.without(added).iter().any(could_lead)
            }
            None => state.electable().iter().any(could_lead),
            Some(slot) => {
                (replicas[slot].leading.is_none() || replicas[slot].epoch != state.leader_epoch) && could_lead(slot)
            }
        };
        let preferred = state
            .preferred
            .filter(|slot| config.auto_leader_rebalance_enable && state.leader != Some(*slot));
        if is_missing {
            self.owe(Owed::Leader(index), Who::Servers, Duration::ZERO);
        } else if preferred.is_some_and(|slot| state.isr.contains(slot) && could_lead(slot)) {
            let two_checks = millis(config.leader_imbalance_check_interval_seconds.saturating_mul(2000));
            self.owe(Owed::PreferredLeader(index), Who::Servers, two_checks);
        }
    }

    fn replicas(&mut self, index: usize, partition: &Partition, state: &ControllerState) {
        let Some(leader) = state.leader.map(|slot| &partition.replicas[slot]) else {
            return;
        };
        let config = &self.model.config;
        let two_fetches = (millis(config.replica_fetch_backoff_ms) + millis(config.replica_fetch_wait_max_ms)) * 2;
        for slot in state.replicas.iter() {
            let (node, log) = (partition.replicas[slot].node, &partition.replicas[slot].mirror);
            let flush = partition.flush_due_within(slot);
            if let Some(within) = flush.filter(|_| partition.is_live(slot, self.scene.nodes) && self.is_free(node)) {
                self.owe(Owed::Flush(index, node, log.flushed, within), Who::Servers, within);
            }
            let owed = match log.end() == leader.mirror.end() {
                false => Owed::Replication(index, node, log.end()),
                // The controller rejects an ISR with a member that is gone or shutting down.
                true if !state.isr.contains(slot) && self.works(partition) => Owed::IsrExpansion(index, node),
                true => continue,
            };
            let is_throttled = self.model.is_replica_throttled(partition.id, node, self.scene.at.time);
            if self.is_ready(node) && self.is_ready(leader.node) && !is_throttled {
                self.owe(owed, Who::Servers, two_fetches);
            }
        }
    }
}
