//! The order in which real programs start and stop: dependencies start first, and stop last.

use sim_events::history::Environment;
use sim_scenario::scenario::Query;

use super::{ProcessCommand, World};

impl World<'_> {
    /// Whether the scenario says that one client depends on another.
    fn depends_on(&self, client: usize, dependency: usize) -> bool {
        let groups = self.group_of(client).zip(self.group_of(dependency));
        groups.is_some_and(|(group, other)| group.depends_on.contains(&other.name))
    }

    /// Whether a node has a real program whose dependencies are not ready yet.
    pub(in crate::world) fn awaits_dependencies(&self, node: usize) -> bool {
        let client = self.real_client(node).zip(self.external.as_ref());
        client.is_some_and(|(client, external)| external.unstarted.contains(&client))
    }

    /// Starts the programs whose dependencies are all ready.
    pub(super) fn start_dependents(&mut self) {
        while let Some(client) = self.next_to_start() {
            if let Some(external) = &mut self.external {
                external.unstarted.remove(&client);
            }
            let node = self.node_of(client).expect("a program has a node");
            if !self.nodes[node].is_alive() && self.nodes[node].kept_down == 0 {
                self.start(node);
            }
            self.start_queries(|query| query == Query::Ready(client - 1));
        }
    }

    fn next_to_start(&self) -> Option<usize> {
        let external = self.external.as_ref()?;
        external.unstarted.iter().copied().find(|client| {
            let mut pending = external.unready.iter().chain(&external.unstarted);
            !pending.any(|other| self.depends_on(*client, *other))
        })
    }

    /// The real clients that are running.
    pub(super) fn live_clients(&self) -> Vec<usize> {
        let nodes = (0..).map_while(|client| Some((client, self.node_of(client)?)));
        let live = nodes.filter(|(_, node)| self.nodes[*node].is_alive());
        live.map(|(client, _)| client).collect()
    }

    /// Whether a client generates inputs, and should stop because the load is over.
    pub(super) fn is_done_generating(&self, client: usize) -> bool {
        self.faults.healed && self.group_of(client).is_some_and(|group| group.stops_with_load)
    }

    pub(in crate::world) fn stop_generators(&mut self) {
        for client in self.live_clients() {
            if self.is_done_generating(client) {
                self.command_process(
                    self.node_of(client).expect("a program has a node"),
                    ProcessCommand::Stop,
                );
            }
        }
    }

    /// Stops the programs that no running program depends on or has connected to.
    pub(super) fn stop_unneeded_programs(&mut self) {
        let Some(external) = &self.external else { return };
        let live = self.live_clients();
        let has_called = |caller: usize, callee: usize| external.callers.contains(&(caller, callee));
        let mut wave = live.clone();
        wave.retain(|client| !live.iter().any(|other| self.depends_on(*other, *client)));
        let is_uncalled = |client: &usize| !live.iter().any(|other| has_called(*other, *client));
        let is_caller = |client: &usize| live.iter().any(|other| has_called(*client, *other));
        if wave.iter().any(is_uncalled) {
            wave.retain(is_uncalled);
        } else if wave.iter().any(is_caller) {
            // Programs that call each other stop together, but still before their databases.
            wave.retain(is_caller);
        }
        if external.stopped.is_empty() {
            self.note_everywhere(Environment::Stopping);
        }
        for client in wave {
            self.command_process(
                self.node_of(client).expect("a program has a node"),
                ProcessCommand::LastStop,
            );
            if let Some(external) = &mut self.external {
                external.stopped.insert(client);
            }
        }
    }
}
