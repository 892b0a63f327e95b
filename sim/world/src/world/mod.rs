//! The simulated world: one event queue, one loop, one clock, and everything that machines do not decide.
//!
//! [`run`] runs one trial. The world's loop takes the next event, gives it to the machine that it is for, carries out
//! what the machine asks for, and when a program's wait has ended lets the programs run until all of them wait again.
//! All times are whole nanoseconds, all chance comes from the seed, and every delivered event goes into the digest.
//!
//! The modules: `engine` the loop · `event` what the queue holds · `turn` one input and its consequences · `traffic` messages
//! on their way · `lifecycle` start, death, pause · `plan`, `faults`, `filters`, `load_balancer`, `target` the fault
//! plan · `node`, `network`, `disk` the hardware, with `cores`, `kafka_cpu`, `drives`, `sockets`, `flows`,
//! `page_cache`, `write_back`, `stalls` · `host` the executor of programs · `drivers`, `steps` Trial's own clients ·
//! `scaler`, `scaling`, `deployment` autoscaling · `running_system` phases of timers and first positions · `external` real clients ·
//! `record` digest, history and trace ·
//! `queue`, `rope` the tools.

mod append_stall;
mod backlog;
mod cluster;
mod cold_start;
mod cores;
mod deployment;
mod disk;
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
mod piece;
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
mod turn;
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
pub use wire::Absence;

use crate::address;
use crate::codec_time::CODECS;
use crate::gauge::Gauge;
use crate::program::{OwnProgram, cast};
pub use cold_start::ColdStart;
pub use disk::Disk;
pub use pingpong::ping_pong;
pub use usage::Usage;

/// What is run.
pub struct Setup<'a> {
    /// The cluster, its load, and where to stop.
    pub scenario: &'a Scenario,
    /// The faults, those of the scenario and those that the nemesis drew.
    pub plan: &'a FaultPlan,
    /// Decides everything else.
    pub seed: u64,
    /// Gives every delivered event and fact to `tracing`, target `trial`.
    pub trace: bool,
    /// Shows how far the run is, and can cut it off.
    pub gauge: Option<&'a Gauge>,
}

/// What is known of a run besides what its observer saw.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    /// The rolling hash of every delivered event.
    pub digest: u64,
    /// How many events were delivered.
    pub events: u64,
    /// When the run ended.
    pub sim_time: SimTime,
    /// Why it ended.
    pub end: End,
    /// The fault plan, as it came out.
    pub faults: Vec<FiredFault>,
    /// How many records programs handed to their producers.
    pub records_sent: u64,
    /// How many requests and responses were delivered.
    pub messages: u64,
    /// What the hardware of each node did while load and faults lasted.
    pub usage: Vec<(String, Usage)>,
    /// Whose logs lie on which disks at the end.
    pub logs: SortedSet<(NodeId, TopicPartition)>,
    /// What real clients asked for that the cluster does not have.
    pub absences: Vec<Absence>,
    /// Why `warm_start` did not wait for the consumers, if it did not.
    pub cold_start: Option<ColdStart>,
    /// The longest controlled shutdown of a server, if it was slow.
    pub slow_shutdown: Option<SlowShutdown>,
    /// A sentence for each command of an operator that failed, wholly or in part.
    pub failed_commands: Vec<String>,
}

/// Why a run ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    /// The healed cluster settled, as the observer wanted it.
    Settled,
    /// It did not within the scenario's `settle` time; what was still missing, line by line.
    NotSettled(Vec<String>),
    /// A limit of the scenario was exceeded; which, in words.
    Limit(String),
}

/// One fault of the plan, as it came out.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FiredFault {
    /// What was done, and to which nodes: `kill broker 2 (leader of orders/0)`.
    pub name: String,
    /// When it began.
    pub from: SimTime,
    /// When it ended.
    pub to: SimTime,
    /// Whether it had a target and took effect.
    pub fired: bool,
    /// Whether it is an operator's command that succeeded only in part.
    pub is_partial: bool,
    /// The nodes that it was aimed at. It is empty for a fault without a target.
    pub targets: Vec<NodeId>,
}

/// Runs one trial, with a user's programs in addition to those of the scenario.
///
/// # Panics
/// If a state machine or a program panics.
pub fn run<O: Observer>(setup: Setup<'_>, own: &[OwnProgram], mut observer: O) -> (Report, O) {
    let cast = cast(setup.scenario, own);
    let node_factory = brokers(setup.scenario);
    (engine::run(setup, cast, node_factory, None, &mut observer), observer)
}

/// The display name of each node: `broker 1`, `controller 1` or `<group>/<number>`. Further clients of a program have
/// its name with a suffix.
pub fn names(scenario: &Scenario, own: &[OwnProgram]) -> SortedMap<NodeId, String> {
    let servers = servers(&scenario.cluster)
        .into_iter()
        .map(|(id, _)| (id, server_name(&scenario.cluster, id)));
    let endpoints = cast(scenario, own).endpoints.into_iter();
    let clients = endpoints.map(|endpoint| (endpoint.id, endpoint.name));
    servers.chain(clients).collect()
}

/// A server's process begins.
pub(crate) struct NewNode {
    /// By the clocks of its node.
    pub(crate) now: Now,
    pub(crate) id: NodeId,
    pub(crate) roles: Roles,
    /// Its data folders: each disk that it gets has others.
    pub(crate) directories: Directories,
    /// How long it has been running. Only a first process predates the trial.
    pub(crate) uptime: Duration,
    /// For its machine.
    pub(crate) random: Random,
}

/// Makes the machines of servers.
pub(crate) type NodeFactory = Box<dyn Fn(NewNode) -> Box<dyn Machine>>;

/// Makes the brokers and controllers of a scenario.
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

/// All servers of a cluster, brokers first, and the parts they play.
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
