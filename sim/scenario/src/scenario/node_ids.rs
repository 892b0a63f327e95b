//! The ids of a cluster's brokers, controllers and clients, which share one range.

use broker_core::types::NodeId;
use sim_events::history::FIRST_CLIENT;

use super::cluster::Cluster;

/// Dedicated controllers get consecutive ids from this one on, skipping those of brokers.
const FIRST_CONTROLLER: u32 = 101;

impl Cluster {
    /// The ids of all brokers: first the voters, and last the spare ones.
    pub fn ids(&self) -> Vec<u32> {
        let ids = self.node_ids.iter().copied().chain(self.first_unlisted()..);
        ids.take(self.all_brokers() as usize).collect()
    }

    /// The index of a broker in [`Cluster::ids`].
    pub(super) fn index_of(&self, broker: u32) -> Option<usize> {
        match broker.checked_sub(self.first_unlisted()) {
            Some(offset) => Some(self.node_ids.len() + offset as usize),
            None => self.node_ids.iter().position(|id| *id == broker),
        }
    }

    fn first_unlisted(&self) -> u32 {
        self.node_ids.iter().max().map_or(1, |highest| highest + 1)
    }

    /// The node ids of all brokers.
    pub fn broker_nodes(&self) -> Vec<NodeId> {
        self.ids().into_iter().map(NodeId).collect()
    }

    /// The ids of the brokers that run from the start.
    pub fn initial_ids(&self) -> Vec<u32> {
        self.ids().into_iter().take(self.brokers as usize).collect()
    }

    /// The ids of the dedicated controllers, from `controller 1` on.
    pub fn controller_ids(&self) -> Vec<u32> {
        let brokers = self.ids();
        let free = (FIRST_CONTROLLER..).filter(|id| !brokers.contains(id));
        free.take(self.dedicated_controllers as usize).collect()
    }

    /// The voters of the metadata quorum: the dedicated controllers, or else the first brokers.
    pub fn voter_ids(&self) -> Vec<u32> {
        match self.dedicated_controllers {
            0 => self
                .ids()
                .into_iter()
                .take(self.combined_controllers as usize)
                .collect(),
            _ => self.controller_ids(),
        }
    }

    /// The node id of the first client. All servers have lower ids.
    pub fn first_client(&self) -> NodeId {
        NodeId(self.ids().into_iter().map(|id| id + 1).fold(FIRST_CLIENT, u32::max))
    }
}
