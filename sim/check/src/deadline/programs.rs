//! The faults that excuse a program: those on the servers, on the program and its peers, and on the programs that they
//! depend on.

use broker_core::sorted::SortedSet;
use broker_core::types::NodeId;
use sim_events::history::SimTime;

use super::{Deadline, Scope};
use crate::model::disturbances::Cause;
use crate::model::{Context, Model};

impl Context<'_> {
    /// Whether a deadline has passed for the program of `node`. Faults on the program's peers and dependencies excuse a
    /// delay; the deadline's own `scope` is ignored.
    pub fn is_program_overdue(&self, model: &Model, node: NodeId, deadline: Deadline) -> bool {
        let peers = model.peers_of(node);
        let dependencies = if model.contract.shows_exchanges {
            model.dependencies_of(&peers)
        } else {
            model
                .contract
                .instances
                .keys()
                .copied()
                .filter(|other| !peers.contains(other))
                .collect()
        };
        !self.were_disturbed(model, &dependencies, self.at.time)
            && peers.iter().chain(&dependencies).all(|needed| {
                self.is_overdue(Deadline {
                    scope: Scope::ServersAnd(*needed),
                    ..deadline
                })
            })
    }

    /// Whether a fault after `since` may explain why the program of `node` failed or was removed from a group. Downtime
    /// of the program or of a peer is no explanation.
    pub fn is_program_excused(&self, model: &Model, node: NodeId, since: SimTime) -> bool {
        let peers = model.peers_of(node);
        let disturbances = &self.nodes.disturbances;
        let was_hindered = disturbances.during(since, self.at.time).any(|(disturbance, _)| {
            let affects = |scope| disturbances.affects(disturbance.nodes.as_deref(), scope);
            let is_downtime = matches!(disturbance.cause, Cause::Down | Cause::Stopped);
            affects(Scope::Servers) || !is_downtime && peers.iter().any(|peer| affects(Scope::Node(*peer)))
        });
        was_hindered || self.were_disturbed(model, &model.dependencies_of(&peers), since)
    }

    fn were_disturbed(&self, model: &Model, dependencies: &SortedSet<NodeId>, since: SimTime) -> bool {
        let disturbances = &self.nodes.disturbances;
        disturbances.during(since, self.at.time).any(|(disturbance, ended)| {
            // Healing restarts the programs that a fault stopped. A program that stays down has finished its job, like
            // a migration.
            let has_finished =
                disturbance.cause == Cause::Stopped && ended.is_none() && model.external.healed.is_some();
            !has_finished
                && dependencies
                    .iter()
                    .any(|node| disturbances.affects(disturbance.nodes.as_deref(), Scope::Node(*node)))
        })
    }
}
