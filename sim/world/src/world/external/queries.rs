//! Runs the scenario's queries: readiness probes until they succeed, and sources, sinks and invariants for the checks.

use core::time::Duration;

use sim_events::history::{Environment, Listing, SimTime};
use sim_scenario::scenario::{Query, RowSource};

use super::{Emission, ProcessCommand, World, real_clients};
use crate::world::event::{ProgramTimer, WorldEvent};

/// The time between the runs of a readiness probe.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// A query that runs for longer than this is killed.
const QUERY_TIMEOUT: Duration = Duration::from_secs(60);
/// The time to settle that is left after a query. It is longer than the delay after which the checks expect the outputs
/// for a source's ids.
const AFTER_QUERY: Duration = Duration::from_secs(20);

impl World<'_> {
    fn first_query(&self) -> usize {
        1 + self.scenario.instances().count()
    }

    /// The index of the query that a client number stands for. `None` if it is not a query.
    pub(super) fn query_of(&self, client: usize) -> Option<usize> {
        let query = client.checked_sub(self.first_query())?;
        (query < self.external.as_ref()?.queries.len()).then_some(query)
    }

    pub(super) fn start_queries(&mut self, is_due: impl Fn(Query) -> bool) {
        let scenario = self.scenario;
        for (index, (query, _)) in scenario.queries().enumerate().filter(|(_, (query, _))| is_due(*query)) {
            if !self.is_database_stopped(query) {
                self.start_query(index);
            }
        }
    }

    /// Lists the contents of the databases in which the checks want to look for missing outputs.
    pub(super) fn search_stores(&mut self) {
        if let Some(external) = &self.external
            && external.location.searches_stores
        {
            let servers = self.observer.caught_up().stores_to_search();
            let clients = real_clients(self.scenario);
            self.start_queries(
                |query| matches!(query, Query::Store(instance) if servers.contains(&clients[1 + instance])),
            );
        }
    }

    /// Whether a query reads a built-in database that was stopped at the end of the trial. Its previous result then
    /// stands.
    fn is_database_stopped(&self, query: Query) -> bool {
        let (Some(RowSource::Database(query)), Some(external)) = (self.scenario.listed_by(query), &self.external)
        else {
            return false;
        };
        let mut stopped = external.stopped.iter().filter_map(|client| self.group_of(*client));
        stopped.any(|group| group.name == query.program)
    }

    pub(super) fn start_query(&mut self, query: usize) {
        let Some(external) = &mut self.external else { return };
        let state = &mut external.queries[query];
        (state.number, state.is_running, state.output) = (state.number + 1, true, None);
        let purpose = state.query;
        let (run, deadline) = (state.number, SimTime(self.now) + QUERY_TIMEOUT);
        self.settle_by = self.settle_by.max(deadline + AFTER_QUERY);
        let timeout = ProgramTimer::QueryTimeout {
            query: query as u32,
            run,
        };
        self.queue.push(deadline.0, WorldEvent::Program(timeout));
        if let Query::Invariant(invariant) = purpose {
            let client = self.first_query() + query;
            match self.observer.caught_up().invariant_input(invariant) {
                Ok(bytes) => self.emit(Emission::Input { client, bytes }),
                Err(why) => return self.query_ended(query, run, Some(why)),
            }
        }
        self.command_query(query, run, ProcessCommand::Start);
    }

    fn command_query(&mut self, query: usize, run: u32, command: ProcessCommand) {
        let client = self.first_query() + query;
        self.emit(Emission::Process { client, run, command });
    }

    pub(super) fn query_printed(&mut self, client: usize, run: u32, output: String) {
        self.memory += output.len() as u64;
        if let (Some(query), Some(external)) = (self.query_of(client), &mut self.external)
            && external.queries[query].number == run
        {
            external.queries[query].output = Some(output);
        }
    }

    /// Kills a query's run and fails it, unless the run has already ended.
    pub(super) fn query_timed_out(&mut self, query: usize, run: u32) {
        self.command_query(query, run, ProcessCommand::Kill);
        self.query_ended(
            query,
            run,
            Some(format!("did not end within {} s", QUERY_TIMEOUT.as_secs())),
        );
    }

    pub(super) fn query_ended(&mut self, query: usize, run: u32, failure: Option<String>) {
        let state = self.external.as_mut().map(|external| &mut external.queries[query]);
        let Some(state) = state.filter(|state| state.is_running && state.number == run) else {
            return;
        };
        state.is_running = false;
        let purpose = state.query;
        let has_failed = failure.is_some();
        let printed = state
            .output
            .take()
            .ok_or_else(|| "is run only by `trial run --exec`".to_owned());
        let output = failure.map_or(printed, Err);
        match purpose {
            Query::Ready(instance) if has_failed && self.is_awaited(1 + instance) => {
                let due = SimTime(self.now) + PROBE_INTERVAL;
                self.queue
                    .push(due.0, WorldEvent::Program(ProgramTimer::Probe(query as u32)));
            }
            Query::Ready(instance) => self.program_is_ready(1 + instance),
            Query::Invariant(invariant) => {
                let violation = output.map(|message| Some(message).filter(|message| !message.is_empty()));
                self.note_everywhere(Environment::InvariantChecked { invariant, violation });
            }
            Query::Store(instance) => {
                let server = real_clients(self.scenario)[1 + instance];
                self.note_everywhere(Environment::StoreListed { server, output });
            }
            Query::Source(pipeline) | Query::Sink(pipeline) => {
                self.note_everywhere(Environment::Listed(Box::new(Listing {
                    pipeline,
                    is_source: purpose == Query::Source(pipeline),
                    output,
                })));
            }
        }
    }
}
