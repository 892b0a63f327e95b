//! Stalls of brokers: elections and replication.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::types::{NodeId, Offset};

use super::{Stall, Stalled, Survey, survey};
use crate::deadline::{Obligations, Who};
use crate::model::{ControllerState, Model, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct ReplicaStalls(Obligations<Owed>);

/// The numbers are indexes of partitions.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Owed {
    Leader(usize),
    Replication(usize, NodeId, Offset),
}

impl Stall for Owed {
    fn describe<'a>(&self, model: &'a Model, scene: &Scene<'_>) -> Stalled<'a> {
        let (Owed::Leader(index) | Owed::Replication(index, ..)) = *self;
        let partition = &model.partitions[index];
        let (kind, waiter, awaited) = match *self {
            Owed::Leader(_) => {
                let kind = (Check::L2, "a partition has no leader although one could lead");
                (
                    kind,
                    partition.label.clone(),
                    "a replica to become its leader".to_owned(),
                )
            }
            Owed::Replication(_, node, end) => {
                let kind = (Check::L4, "a follower does not replicate from its leader");
                let waiter = format!("{} on {}", partition.label, scene.nodes.named(node));
                let awaited = format!("a Fetch response that moves its log end from offset {end}");
                (kind, waiter, awaited)
            }
        };
        Stalled {
            kind,
            client: None,
            waiter,
            awaited,
            notes: Some(&partition.notes),
            reads: matches!(self, Owed::Replication(..)).then_some(partition),
        }
    }
}

impl Rule for ReplicaStalls {
    const EVIDENCE: Tier = Tier::Brokers;

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        survey(&mut self.0, (scene, model), |survey| {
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
        let replicas = &partition.replicas;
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
        if is_missing {
            self.owe(Owed::Leader(index), Who::Servers, Duration::ZERO);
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
            if log.end() == leader.mirror.end() {
                continue;
            }
            let is_throttled = self.model.is_replica_throttled(partition.id, node, self.scene.at.time);
            if self.is_ready(node) && self.is_ready(leader.node) && !is_throttled {
                self.owe(Owed::Replication(index, node, log.end()), Who::Servers, two_fetches);
            }
        }
    }
}
