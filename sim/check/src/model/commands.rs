//! Tracks operator requests: offset resets and unclean elections.
//!
//! A request excuses nothing by itself. It only identifies the commit or the election that it causes.

use broker_core::machine::RequestId;
use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::types::NodeId;
use sim_events::history::Link;

use super::Model;

impl Model {
    /// Whether a node is the simulated admin client, which carries out the scenario's faults.
    pub fn is_operator(&self, node: NodeId) -> bool {
        self.contract.operator == Some(node)
    }

    pub fn command_sent(&mut self, link: Link, id: RequestId, request: &Request) {
        let key = (link.number, id);
        match request {
            Request::OffsetCommit(commit) if self.is_operator(link.client) => {
                self.groups.requested_resets.insert(key, commit.clone());
            }
            Request::ElectLeaders(election) if election.is_unclean => {
                let is_named = |id| election.partitions.as_ref().is_none_or(|named| named.contains(&id));
                for partition in self.partitions.iter_mut().filter(|partition| is_named(partition.id)) {
                    partition.requested_elections.push(key);
                }
            }
            _ => {}
        }
    }

    pub fn command_returned(&mut self, link: Link, id: RequestId, response: &Response) {
        let key = (link.number, id);
        match response {
            Response::OffsetCommit(_) => _ = self.groups.requested_resets.remove(&key),
            // After a timeout or a change of the controller, the election may still take place.
            Response::ElectLeaders(results)
                if !matches!(results.error, ErrorCode::RequestTimedOut | ErrorCode::NotController) =>
            {
                for partition in self.partitions.iter_mut() {
                    if !results.partitions.contains(&(partition.id, ErrorCode::None)) {
                        partition.requested_elections.retain(|requested| *requested != key);
                    }
                }
            }
            _ => {}
        }
    }
}
