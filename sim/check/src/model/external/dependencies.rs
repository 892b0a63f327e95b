//! Which programs each program needs, and how they have replied to it.

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::NodeId;
use sim_events::history::{Exchange, ExchangeStep};

use crate::model::Model;

#[derive(Default)]
pub(crate) struct Dependencies(SortedMap<NodeId, Caller>);

#[derive(Default)]
struct Caller {
    servers: SortedSet<NodeId>,
    successes: u32,
}

impl Dependencies {
    pub fn observe(&mut self, exchange: &Exchange) {
        let caller = self.0.entry(exchange.link.client).or_default();
        caller.servers.insert(exchange.link.server);
        let is_error = |status: &str| status == "error" || status.parse::<u16>().is_ok_and(|code| code >= 400);
        if exchange.step == ExchangeStep::Returned && !exchange.status.as_deref().is_some_and(is_error) {
            caller.successes = caller.successes.saturating_add(1);
        }
    }

    /// How many replies without an error a program has received.
    pub fn successes(&self, node: NodeId) -> u32 {
        self.0.get(&node).map_or(0, |caller| caller.successes)
    }
}

impl Model {
    /// A client and those that share its work: the instances of its program, and the members of its groups.
    pub fn peers_of(&self, node: NodeId) -> SortedSet<NodeId> {
        let program = self.contract.program_of(node);
        let clients = self.contract.names.keys().copied();
        let same_program = clients.filter(|other| {
            self.groups.workers.is_one_program(node, *other)
                || program.is_some() && self.contract.program_of(*other) == program
        });
        same_program.chain(self.external.claims.group_peers(node)).collect()
    }

    /// The other programs that `programs` connect to or name in `depends_on`, transitively.
    pub fn dependencies_of(&self, programs: &SortedSet<NodeId>) -> SortedSet<NodeId> {
        let mut dependencies = SortedSet::new();
        let mut unvisited = Vec::from_iter(programs.iter().copied());
        while let Some(node) = unvisited.pop() {
            let called = self
                .external
                .dependencies
                .0
                .get(&node)
                .into_iter()
                .flat_map(|caller| &caller.servers);
            let declared = self
                .contract
                .instances
                .get(&node)
                .into_iter()
                .flat_map(|instance| &instance.depends_on);
            unvisited.extend(
                called
                    .chain(declared)
                    .filter(|other| !programs.contains(other) && dependencies.insert(**other)),
            );
        }
        dependencies
    }
}
