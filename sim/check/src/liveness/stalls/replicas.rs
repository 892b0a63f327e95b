//! Stalls of brokers: elections and replication.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::types::{NodeId, Offset};

use super::{Scan, Stall, StallDescription, scan};
use crate::deadline::{Obligations, Scope};
use crate::model::{Context, ControllerState, Model, Partition};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct ReplicaStalls(Obligations<Expected>);

/// A step that brokers are expected to take. The first field is the index of the partition.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Expected {
    Leader(usize),
    Replication(usize, NodeId, Offset),
}

impl Stall for Expected {
    fn describe<'a>(&self, model: &'a Model, ctx: &Context<'_>) -> StallDescription<'a> {
        let (Expected::Leader(index) | Expected::Replication(index, ..)) = *self;
        let partition = &model.partitions[index];
        let (kind, waiter, awaited) = match *self {
            Expected::Leader(_) => {
                let kind = (Check::L2, "a partition has no leader although one could lead");
                (
                    kind,
                    partition.label.clone(),
                    "a replica to become its leader".to_owned(),
                )
            }
            Expected::Replication(_, node, end) => {
                let kind = (Check::L4, "a follower does not replicate from its leader");
                let waiter = format!("{} on {}", partition.label, ctx.nodes.named(node));
                let awaited = format!("a Fetch response that moves its log end from offset {end}");
                (kind, waiter, awaited)
            }
        };
        StallDescription {
            kind,
            client: None,
            waiter,
            awaited,
            notes: Some(&partition.notes),
            reads: matches!(self, Expected::Replication(..)).then_some(partition),
        }
    }
}

impl Rule for ReplicaStalls {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        scan(&mut self.0, (ctx, model), |scan| {
            for (index, partition) in model.partitions.active() {
                if let Some(state) = partition.state.as_ref().filter(|_| partition.deleted.is_none()) {
                    scan.leader(index, partition, state);
                    scan.replicas(index, partition, state);
                }
            }
        });
    }
}

impl Scan<'_, '_, Expected> {
    fn is_ready(&self, node: NodeId) -> bool {
        self.serves(node) && self.has_current_metadata(node)
    }

    fn leader(&mut self, index: usize, partition: &Partition, state: &ControllerState) {
        let replicas = &partition.replicas;
        let could_lead = |slot: usize| self.is_ready(replicas[slot].node);
        let is_missing = match state.leader {
            // If unclean elections were enabled only after the leader was lost, the election waits for the controller's
            // periodic check.
            None if partition.guarantee.unclean_leader_election_enable
                && partition.guarantee.since <= state.since.time =>
            {
                // A replica that was added since then also waits for the periodic check, because starting a
                // reassignment triggers no unclean election.
                let added = partition.moves.added_in(state.leader_epoch);
                state.replicas.without(added).iter().any(could_lead)
            }
            None => state.electable().iter().any(could_lead),
            Some(slot) => {
                (replicas[slot].leading.is_none() || replicas[slot].epoch != state.leader_epoch) && could_lead(slot)
            }
        };
        if is_missing {
            self.expect_progress(Expected::Leader(index), Scope::Servers, Duration::ZERO);
        }
    }

    fn replicas(&mut self, index: usize, partition: &Partition, state: &ControllerState) {
        let Some(leader) = state.leader.map(|slot| &partition.replicas[slot]) else {
            return;
        };
        let config = &self.model.config;
        let two_fetches = (millis(config.replica_fetch_backoff_ms) + millis(config.replica_fetch_wait_max_ms)) * 2;
        for slot in state.replicas.iter() {
            let (node, log) = (partition.replicas[slot].node, &partition.replicas[slot].replica_log);
            if log.end() == leader.replica_log.end() {
                continue;
            }
            let is_throttled = self.model.is_replica_throttled(partition.id, node, self.ctx.at.time);
            if self.is_ready(node) && self.is_ready(leader.node) && !is_throttled {
                self.expect_progress(
                    Expected::Replication(index, node, log.end()),
                    Scope::Servers,
                    two_fetches,
                );
            }
        }
    }
}
