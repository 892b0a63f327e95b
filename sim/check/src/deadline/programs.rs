//! What excuses a program: faults on the servers, on itself and its peers, and on the programs that they depend on.

use broker_core::sorted::SortedSet;
use broker_core::types::NodeId;
use sim_events::history::SimTime;

use super::{Deadline, Who};
use crate::model::disturbances::Cause;
use crate::model::{Model, Scene};

impl Scene<'_> {
    /// Whether a deadline has passed for the program of `node`, in place of the deadline's own nodes.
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
                    who: Who::ServersAnd(*needed),
                    ..deadline
                })
            })
    }

    /// Whether a fault since then may explain that the program of `node` has failed or lost its place in a group.
    /// That it or a peer was down does not.
    pub fn is_program_excused(&self, model: &Model, node: NodeId, since: SimTime) -> bool {
        let peers = model.peers_of(node);
        let disturbances = &self.nodes.disturbances;
        let was_hindered = disturbances.during(since, self.at.time).any(|(disturbance, _)| {
            let affects = |who| disturbances.affects(disturbance.nodes.as_deref(), who);
            let is_downtime = matches!(disturbance.cause, Cause::Down | Cause::Stopped);
            affects(Who::Servers) || !is_downtime && peers.iter().any(|peer| affects(Who::Node(*peer)))
        });
        was_hindered || self.were_disturbed(model, &model.dependencies_of(&peers), since)
    }

    fn were_disturbed(&self, model: &Model, dependencies: &SortedSet<NodeId>, since: SimTime) -> bool {
        let disturbances = &self.nodes.disturbances;
        disturbances.during(since, self.at.time).any(|(disturbance, ended)| {
            // The heal restarts what a fault has stopped. What stays down has finished, as a migration does.
            let has_finished =
                disturbance.cause == Cause::Stopped && ended.is_none() && model.external.healed.is_some();
            !has_finished
                && dependencies
                    .iter()
                    .any(|node| disturbances.affects(disturbance.nodes.as_deref(), Who::Node(*node)))
        })
    }
}
