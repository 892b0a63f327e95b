//! The simulated world: one event queue, one clock, and everything around the nodes' state machines.
//!
//! [`run`] runs one trial. The world's loop takes the next event, passes it to the state machine that it is for, and
//! carries out that machine's outputs. If that wakes a program, the programs run until all of them are blocked again.
//! All times are integer nanoseconds, all randomness comes from the seed, and every delivered event goes into the
//! digest.
//!
//! The main modules:
//! - `engine`, `event`, `queue`: the loop and its events
//! - `dispatch`: handling one input and its outputs
//! - `traffic`: messages in flight
//! - `lifecycle`: starting, killing and pausing processes
//! - `plan`, `faults`, `filters`, `load_balancer`, `target`: the fault plan
//! - `node`, `network`, `disk`, `rope`: the hardware
//! - `cores`, `kafka_cpu`, `drives`, `sockets`, `flows`, `page_cache`, `write_back`, `stalls`: its timing
//! - `host`: the executor of programs
//! - `drivers`, `steps`: Trial's built-in clients
//! - `scaler`, `scaling`, `deployment`: autoscaling
//! - `running_system`: the phases of timers, and consumers' initial positions
//! - `external`: real clients
//! - `record`: the digest, the history and the trace

mod append_stall;
mod backlog;
mod chunk;
mod cluster;
mod cold_start;
mod cores;
mod deployment;
mod disk;
mod dispatch;
mod drivers;
mod drives;
mod engine;
mod event;
pub mod external;
mod faults;
mod filters;
mod flows;
mod gateway;
mod handshake;
mod host;
mod idle;
mod kafka_cpu;
mod lifecycle;
mod load_balancer;
mod memory;
mod muting;
mod network;
mod node;
mod offered;
mod operations;
mod page_cache;
mod pingpong;
mod plan;
mod probes;
mod queue;
mod real_brokers;
mod record;
mod rope;
mod running_system;
mod scaler;
mod scaling;
mod segment;
mod sockets;
mod stalls;
mod steps;
mod target;
#[cfg(test)]
mod tests;
mod traffic;
mod usage;
mod warm_start;
mod watch;
mod write_back;

use core::time::Duration;

use broker_core::broker::{Broker, Roles, Server};
use broker_core::config::BrokerConfig;
use broker_core::machine::{Machine, Now};
use broker_core::random::Random;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{Directories, Listener, NodeId, TopicPartition};
use reports::details::SlowShutdown;
pub use sim_events::clocks::EPOCH;
use sim_events::history::{Observer, SimTime};
use sim_scenario::faults::FaultPlan;
use sim_scenario::scenario::{Cluster, Scenario};
pub use wire::MissingFeatureWarning;

use crate::address;
use crate::codec_time::CODECS;
use crate::gauge::Gauge;
use crate::program::{OwnProgram, programs};
pub use cold_start::ColdStart;
pub use disk::Disk;
pub use pingpong::ping_pong;
pub use usage::Usage;

/// The inputs of a run.
pub struct Setup<'a> {
    /// The cluster, its load, and where to stop.
    pub scenario: &'a Scenario,
    /// The faults: those in the scenario, and those that the nemesis generated.
    pub plan: &'a FaultPlan,
    /// The source of all other randomness.
    pub seed: u64,
    /// Whether to log every delivered event and trace event to `tracing`, with the target `trial`.
    pub trace: bool,
    /// Reports the run's progress, and can abort it.
    pub gauge: Option<&'a Gauge>,
}

/// The results of a run, apart from what its observer collected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    /// The rolling hash of every delivered event.
    pub digest: u64,
    /// How many events were delivered.
    pub events: u64,
    /// When the run ended.
    pub sim_time: SimTime,
    pub end: End,
    /// The outcome of each fault in the plan.
    pub faults: Vec<FiredFault>,
    /// How many records programs handed to their producers.
    pub records_sent: u64,
    /// How many requests and responses were delivered.
    pub messages: u64,
    /// Each node's hardware utilization during the load and the faults.
    pub usage: Vec<(String, Usage)>,
    /// The partition logs on each node's disk at the end.
    pub logs: SortedSet<(NodeId, TopicPartition)>,
    /// The things that real clients requested, but that the cluster does not have.
    pub absences: Vec<MissingFeatureWarning>,
    /// Why `warm_start` did not wait for the consumers, if it did not.
    pub cold_start: Option<ColdStart>,
    /// The longest controlled shutdown of a server, if it was slow.
    pub slow_shutdown: Option<SlowShutdown>,
    /// A sentence for each operator command that failed, wholly or in part.
    pub failed_commands: Vec<String>,
}

/// Why a run ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    /// The cluster settled after the faults healed, according to the observer.
    Settled,
    /// The cluster did not settle within the scenario's `settle` time. Each line names something that was still
    /// pending.
    NotSettled(Vec<String>),
    /// One of the scenario's limits was exceeded, as described by the text.
    Limit(String),
}

/// The outcome of one fault in the plan.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FiredFault {
    /// What was done, and to which nodes: `kill broker 2 (leader of orders/0)`.
    pub name: String,
    /// When the fault began.
    pub from: SimTime,
    /// When the fault ended.
    pub to: SimTime,
    /// Whether the fault found a target and took effect.
    pub fired: bool,
    /// Whether the fault is an operator command that succeeded only in part.
    pub is_partial: bool,
    /// The nodes that the fault targeted. Empty for a fault without a target.
    pub targets: Vec<NodeId>,
}

/// Runs one trial, with a user's programs in addition to those of the scenario.
///
/// # Panics
/// If a state machine or a program panics.
pub fn run<O: Observer>(setup: Setup<'_>, user_programs: &[OwnProgram], mut observer: O) -> (Report, O) {
    let cast = programs(setup.scenario, user_programs);
    let node_factory = brokers(setup.scenario);
    (engine::run(setup, cast, node_factory, None, &mut observer), observer)
}

/// The display name of each node: `broker 1`, `controller 1` or `<group>/<number>`. Further clients of a program have
/// its name with a suffix.
pub fn names(scenario: &Scenario, user_programs: &[OwnProgram]) -> SortedMap<NodeId, String> {
    let servers = servers(&scenario.cluster)
        .into_iter()
        .map(|(id, _)| (id, server_name(&scenario.cluster, id)));
    let endpoints = programs(scenario, user_programs).endpoints.into_iter();
    let clients = endpoints.map(|endpoint| (endpoint.id, endpoint.name));
    servers.chain(clients).collect()
}

/// The arguments for starting a server's process.
pub(crate) struct NewNode {
    /// The current time by the node's clocks.
    pub(crate) now: Now,
    pub(crate) id: NodeId,
    pub(crate) roles: Roles,
    /// The ids of the server's log directories, which change when its disk is replaced.
    pub(crate) directories: Directories,
    /// How long the process has already been running. Only a node's first process can predate the trial.
    pub(crate) uptime: Duration,
    /// The random number stream for the server's state machine.
    pub(crate) random: Random,
}

/// Creates the state machines of servers.
pub(crate) type NodeFactory = Box<dyn Fn(NewNode) -> Box<dyn Machine>>;

/// The factory for a scenario's brokers and controllers.
fn brokers(scenario: &Scenario) -> NodeFactory {
    let voter = |voter| (voter, address::endpoint(voter, Listener::Controller));
    let voters: Vec<_> = voters(&scenario.cluster).into_iter().map(voter).collect();
    let cluster = scenario.cluster.clone();
    let log_tail_cache_bytes = scenario.tail_cache_bytes();
    let quirks = scenario.quirk_set;
    let authorizer = scenario.node_authorizer();
    Box::new(move |new: NewNode| {
        let server = Server {
            id: new.id,
            roles: new.roles,
            directories: new.directories,
            listeners: address::listeners(new.id, new.roles),
            voters: voters.clone(),
            codecs: CODECS,
        };
        let config = BrokerConfig {
            broker_rack: cluster.rack_of(new.id.0).map(str::to_owned),
            log_tail_cache_bytes,
            trial_uptime_ms: match new.uptime {
                Duration::ZERO => None,
                drawn => cluster.config.trial_uptime_ms.or(Some(drawn.as_millis() as u64)),
            },
            ..cluster.config.clone()
        };
        let broker = Broker::new(new.now, server, config, quirks, new.random);
        Box::new(broker.with_authorizer(authorizer.clone()))
    })
}

fn server_name(cluster: &Cluster, id: NodeId) -> String {
    match cluster
        .controller_ids()
        .iter()
        .position(|controller| *controller == id.0)
    {
        None => format!("broker {id}"),
        Some(index) => format!("controller {}", index + 1),
    }
}

/// The voters of the metadata quorum.
fn voters(cluster: &Cluster) -> Vec<NodeId> {
    cluster.voter_ids().into_iter().map(NodeId).collect()
}

/// All servers of a cluster with their roles, brokers first.
pub fn servers(cluster: &Cluster) -> Vec<(NodeId, Roles)> {
    let voters = voters(cluster);
    let brokers = cluster.broker_nodes().into_iter().map(|id| match voters.contains(&id) {
        true => (id, Roles::Combined),
        false => (id, Roles::Broker),
    });
    let controllers = cluster.controller_ids().into_iter();
    brokers
        .chain(controllers.map(|id| (NodeId(id), Roles::Controller)))
        .collect()
}
