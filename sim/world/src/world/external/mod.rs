//! Real clients in a trial: the world's side of `trial serve` and `trial run --exec`.
//!
//! Each real process has a client node, so links, faults and observers treat its connections like any other. The world
//! has no socket and no real clock. It polls its [`Gateway`] before each event, and those results are the only input
//! besides the seed, so a gateway that repeats them replays the trial.
//!
//! The submodules:
//! - `connections`: translates Kafka frames
//! - `logins`: authentication sessions
//! - `phases`: starts and ends the trial, and injects faults
//! - `programs`: the readiness and the restarts of programs
//! - `queries`: the commands that probe programs and read their data
//! - `dependencies`: the order in which programs start and stop
//! - `streams`: the connections between programs
//! - `brokers`: real Kafka nodes instead of simulated ones
//! - `requests`: the HTTP load
//! - `disks`: disk faults

mod brokers;
mod connections;
mod dependencies;
mod disks;
mod logins;
mod phases;
mod programs;
mod queries;
mod requests;
mod streams;

use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::{Endpoint, Listener, NodeId};
use sim_events::history::{Environment, NOWHERE, Observer, SimTime};
use sim_scenario::faults::FaultPlan;
use sim_scenario::nemesis;
use sim_scenario::scenario::{Scenario, Time};
use wire::{Catalog, MissingFeatures};

pub use super::cluster::PartitionState;
use super::engine::{self, World};
use super::event::{Kind, fold};
pub use super::gateway::{
    Arrival, Control, DiskCommand, DiskState, Emission, Gateway, GatewayLocation, Login, ProcessCommand, State,
};
use super::gateway::{Connection, External, Phase, QueryRun};
use super::pingpong::NullObserver;
use super::real_brokers::RealBrokers;
pub use super::real_brokers::{BrokerCommand, BrokerEvent};
pub use super::segment::{Direction, Payload, StreamCommand, StreamEvent};
use super::{Report, Setup};
use crate::address;
use crate::program::{Role, programs};

/// The approximate memory that an empty replica costs a broker and the checks, in bytes. Real clients can create any
/// number.
const REPLICA_SIZE: u64 = 16 << 10;

/// Runs a trial with real clients. Also returns the faults that were injected, which follow the planned ones in the report.
///
/// # Panics
/// If `location` lacks the ports of a client.
pub fn run<O: Observer>(
    setup: Setup<'_>,
    location: &GatewayLocation,
    gateway: &mut dyn Gateway,
    mut observer: O,
) -> (Report, FaultPlan, O) {
    let (scenario, plan) = (setup.scenario, setup.plan);
    let cast = programs(scenario, &[]).with_real_clients(scenario);
    let first = cast.members.iter().position(|member| matches!(member.role, Role::Real));
    let mut injected = FaultPlan::new();
    let processes = 1 + scenario.instances().count() + scenario.queries().count();
    let (brokers, stand_ins) = gateway.has_real_brokers().then(|| RealBrokers::new(processes)).unzip();
    let machines = stand_ins.unwrap_or_else(|| super::brokers(scenario));
    let external = External {
        gateway,
        location,
        broker_ids: scenario.cluster.broker_nodes(),
        first_program: first.expect("`external` is in the cast"),
        planned: plan.len(),
        injected: &mut injected,
        is_ready: false,
        is_paced: brokers.is_some(),
        brokers,
        phase: Phase::Working,
        unready: SortedSet::new(),
        unstarted: SortedSet::new(),
        first_heartbeats: SortedMap::new(),
        callers: SortedSet::new(),
        stopped: SortedSet::new(),
        restarts: SortedMap::new(),
        queries: Vec::from_iter(scenario.queries().map(|(query, _)| QueryRun {
            query,
            number: 0,
            is_running: false,
            output: None,
        })),
        requests: BTreeMap::new(),
        catalog: Catalog::new(setup.seed).with_authorizer(scenario.node_authorizer()),
        absences: MissingFeatures::new(scenario.cluster.config.version),
        connections: SortedMap::new(),
        by_link: SortedMap::new(),
        streams: SortedMap::new(),
        stream_ids: SortedMap::new(),
        revocations: SortedMap::new(),
    };
    let report = engine::run(setup, cast, machines, Some(Box::new(external)), &mut observer);
    (report, injected, observer)
}

/// How much simulated time passes before a trial with real clients is ready for them.
pub fn boot_time(scenario: &Scenario, seed: u64, location: &GatewayLocation) -> Duration {
    boot(scenario, seed, location, NullObserver)
        .0
        .sim_time
        .since(SimTime(0))
}

/// Runs the simulated cluster until it is ready for real clients.
pub fn boot<O: Observer>(scenario: &Scenario, seed: u64, location: &GatewayLocation, observer: O) -> (Report, O) {
    struct Abort;
    impl Gateway for Abort {
        fn next(&mut self, _: SimTime) -> Option<(SimTime, Arrival)> {
            Some((SimTime(0), Arrival::Abort(String::new())))
        }

        fn emit(&mut self, _: SimTime, _: Emission) {}
    }
    let setup = Setup {
        scenario,
        plan: &nemesis::plan(scenario, seed),
        seed,
        trace: false,
        gauge: None,
    };
    let (report, _, observer) = run(setup, location, &mut Abort, observer);
    (report, observer)
}

/// Where simulated clients reach a broker.
pub fn broker_endpoint(broker: NodeId) -> Endpoint {
    address::endpoint(broker, Listener::Broker)
}

/// The names of the nodes of a trial with real clients.
pub fn names(scenario: &Scenario) -> SortedMap<NodeId, String> {
    let endpoints = programs(scenario, &[])
        .with_real_clients(scenario)
        .endpoints
        .into_iter();
    let clients = endpoints.map(|endpoint| (endpoint.id, endpoint.name));
    super::names(scenario, &[]).into_iter().chain(clients).collect()
}

/// The nodes of the real clients, in the order of their numbers.
pub fn real_clients(scenario: &Scenario) -> Vec<NodeId> {
    let cast = programs(scenario, &[]).with_real_clients(scenario);
    let real = cast.members.iter().filter(|member| matches!(member.role, Role::Real));
    real.map(|member| cast.endpoints[member.endpoints.start].id).collect()
}

impl World<'_> {
    /// Waits until the time of the next event. Returns true if something arrived before then, and was handled.
    pub(super) fn take_arrival(&mut self) -> bool {
        self.forward_inputs();
        self.note_readiness();
        let (Some(external), Some(until)) = (&mut self.external, self.queue.next_time()) else {
            return false;
        };
        // Begin a triggered fault first. Programs run while the gateway is polled, and would otherwise act on the reply
        // that triggered the fault before the fault hits them.
        if self.faults.due_at == Some(until) && self.scenario.time == Some(Time::Virtual) {
            return false;
        }
        let Some((time, arrival)) = external
            .is_paced
            .then(|| external.gateway.next(SimTime(until)))
            .flatten()
        else {
            return false;
        };
        self.now = time.0.clamp(self.now, until);
        self.count(Kind::Arrival, NOWHERE, fold(&arrival));
        match arrival {
            Arrival::Connected {
                connection,
                client,
                broker,
            } => self.connect(connection, client, broker),
            Arrival::Frame { connection, frame } => self.receive_frame(connection, frame),
            Arrival::Login { connection, login } => self.log_in(connection, login),
            Arrival::Disconnected { connection } => self.disconnect(connection),
            Arrival::Exited { client, run, failure } => match (self.query_of(client), self.server_of(client)) {
                (Some(query), _) => self.query_ended(query, run, failure),
                (_, Some(node)) => self.server_exited(node, run, failure),
                (None, None) => self.process_exited(client, run, failure),
            },
            Arrival::Broker(event) => self.on_broker_event(event),
            Arrival::Announced { client } => self.program_is_ready(client),
            Arrival::Printed { client, run, output } => self.query_printed(client, run, output),
            Arrival::SchemaRegistered(schema) => self.note_everywhere(Environment::SchemaRegistered(schema)),
            Arrival::Stream { id, event } => self.on_stream(id, event),
            Arrival::RequestEnded(result) => self.request_ended(result),
            Arrival::Disk { client, event } => self.on_disk_event(client, event),
            Arrival::ThreadStalled { client, stall } => {
                if let Some(node) = self.node_of(client) {
                    self.note(node, Environment::ThreadStalled(stall));
                }
            }
            Arrival::Control(control) => self.control(control),
            Arrival::Lagged(lag) => self.note_everywhere(Environment::HostLagged(lag)),
            Arrival::Abort(reason) => self.end = Some(super::End::Limit(reason)),
        }
        true
    }

    pub(super) fn emit(&mut self, emission: Emission) {
        if let Some(external) = &mut self.external {
            external.gateway.emit(SimTime(self.now), emission);
        }
    }

    /// The number of the real client on a node.
    pub(super) fn real_client(&self, index: usize) -> Option<usize> {
        self.headed_by(index)?
            .checked_sub(self.external.as_ref()?.first_program)
    }

    /// The node index of a real client.
    fn node_of(&self, client: usize) -> Option<usize> {
        let member = self
            .programs
            .members
            .get(self.external.as_ref()?.first_program.checked_add(client)?)?;
        Some(self.roles.len() + member.endpoints.start)
    }

    /// Opens or closes the port of a node for real clients, if it is a broker.
    pub(super) fn report_listener(&mut self, index: usize, is_open: bool) {
        if self.external.is_some() && index < self.scenario.cluster.all_brokers() as usize {
            let broker = self.nodes[index].id;
            self.emit(Emission::Listening { broker, is_open });
        }
    }

    #[inline(never)]
    pub(super) fn observe_external(&mut self, event: &Event) {
        let Some(external) = &mut self.external else { return };
        external.catalog.observe(event);
        if let Event::LogRecovered(_) = event {
            self.memory += REPLICA_SIZE;
        }
    }
}
