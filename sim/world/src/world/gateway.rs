//! The messages that a trial exchanges with the real world, and its state about real clients. The logic is in
//! `external`.

use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, Timestamp};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sim_events::clocks::NodeClocks;
use sim_events::disks::DiskEvent;
use sim_events::history::{At, Printed, SimTime, ThreadStall};
use sim_events::requests::RequestResult;
use sim_scenario::faults::FaultPlan;
use sim_scenario::scenario::Query;
use sim_schemas::Registration;
use wire::{Catalog, MissingFeatures, Session};

use super::cluster::PartitionState;
use super::real_brokers::{BrokerCommand, BrokerEvent, RealBrokers};
use super::segment::{Stream, StreamCommand, StreamEvent};
use super::{FiredFault, network};

/// A trial's interface to the real world.
pub trait Gateway {
    /// Waits until the clients' time reaches `until`. Returns early if something arrives, with its time.
    fn next(&mut self, until: SimTime) -> Option<(SimTime, Arrival)>;

    /// Passes on an action to carry out in the real world.
    fn emit(&mut self, now: SimTime, emission: Emission);

    /// Takes the lines that the programs printed, once the trial is over.
    fn take_output(&mut self) -> Vec<Printed> {
        Vec::new()
    }

    /// Whether the gateway runs real Kafka nodes instead of simulated ones.
    fn has_real_brokers(&self) -> bool {
        false
    }

    /// How many bytes the latest [`DiskCommand::LosePower`] discarded. Only called for real Kafka nodes.
    fn lost_bytes(&self) -> u64 {
        0
    }
}

/// The addresses at which real clients connect.
///
/// Clients are numbered: 0 is `external` (the command, or all clients of `serve`), and the programs' instances follow.
/// After those come the scenario's queries, which have no node and cannot reach the brokers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GatewayLocation {
    /// The advertised host.
    pub host: String,
    /// The port of each broker, for each client.
    pub ports: Vec<Vec<u16>>,
    /// Whether the trial ends with the scenario's duration, rather than when client 0 exits.
    pub ends_with_duration: bool,
    /// Whether built-in databases are searched for missing outputs. Older recordings have no such queries.
    #[serde(default)]
    pub searches_stores: bool,
}

/// An input from the real world.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Arrival {
    /// A `client` opened a `connection` to a `broker`. No two connections have the same number.
    Connected {
        connection: u64,
        client: usize,
        broker: NodeId,
    },
    /// A request frame, without its size prefix.
    #[serde(skip)]
    Frame { connection: u64, frame: Bytes },
    /// The client or the gateway closed the connection.
    Disconnected { connection: u64 },
    /// A `run` of a process ended. `failure` is a one-line description, followed by the process's last output.
    Exited {
        client: usize,
        run: u32,
        failure: Option<String>,
    },
    /// A control request. Each gets one [`Emission::Reply`].
    Control(Control),
    /// The trial has fallen this far behind real time.
    Lagged(Duration),
    /// The trial is aborted as inconclusive, for this reason.
    Abort(String),
    /// A `client` has printed its readiness message.
    Announced { client: usize },
    /// The whole standard `output` of a `run` of a source or a sink, or an invariant's message. `Exited` follows.
    Printed { client: usize, run: u32, output: String },
    /// The `login` of a `connection` has advanced.
    Login { connection: u64, login: Login },
    /// A client has added a version to the schema registry.
    SchemaRegistered(Box<Registration>),
    /// An `event` on the connection between two programs with this `id`.
    Stream { id: u64, event: StreamEvent },
    /// An event of a real Kafka node. Trials with such nodes are not recorded.
    #[serde(skip)]
    Broker(BrokerEvent),
    /// One of the scenario's HTTP requests has ended.
    RequestEnded(Box<RequestResult>),
    /// A thread of a `client` begins a `stall`.
    ThreadStalled { client: usize, stall: Box<ThreadStall> },
    /// An `event` on the disk of a `client`.
    Disk { client: usize, event: Box<DiskEvent> },
}

/// The progress of a client's authentication. This goes into recordings, so it contains no secrets.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Login {
    /// A SASL request with this `client_id` waits for [`Emission::LoginStep`]. All earlier requests are finished.
    Step { client_id: Option<String> },
    /// The client authenticated as `user`, for a session of this `lifetime`.
    Succeeded { user: String, lifetime: Option<Duration> },
    /// The login failed, and the client waits for [`Emission::Close`]. `revoked` names the user if a fault is the
    /// cause.
    Failed { revoked: Option<String> },
}

/// A user's request to a running trial.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Control {
    /// Inject the fault that this text describes.
    Inject(String),
    /// End the fault with this id, or all faults.
    Heal(Option<usize>),
    /// Only report the state.
    State,
}

/// An action for the gateway to carry out in the real world.
#[derive(Debug)]
pub enum Emission {
    /// The cluster has booted. Real time starts here.
    Ready,
    /// Whether a `broker` accepts connections from now on.
    Listening { broker: NodeId, is_open: bool },
    /// The oldest request of a `connection` is finished. `response` is `None` for a request that gets no response.
    Finished { connection: u64, response: Option<Bytes> },
    /// Close a `connection` after its pending responses. `reason` is set if a bad request is the cause.
    Close { connection: u64, reason: Option<String> },
    /// Start, stop, pause or resume a `run` of a `client`'s process.
    Process {
        client: usize,
        run: u32,
        command: ProcessCommand,
    },
    /// Set the `clocks` of a `client`. Only possible in virtual time.
    Clocks { client: usize, clocks: NodeClocks },
    /// A fault that stalls a `client`'s threads, for at most `longest` each time, `begins` or ends.
    Stalls {
        client: usize,
        longest: Duration,
        begins: bool,
    },
    /// The trial forks: from now on, its environment is drawn from this seed.
    Fork(u64),
    /// The state after the oldest control request, or why it was refused.
    Reply(Result<State, String>),
    /// Respond to the SASL request of a `connection`. `wall` is the time on its broker's wall clock.
    LoginStep { connection: u64, wall: Timestamp },
    /// Whether the logins of a `user` fail from now on.
    Revoked { user: String, is_revoked: bool },
    /// The next run of a `client` gets these `bytes` on its standard input.
    Input { client: usize, bytes: Vec<u8> },
    /// A `command` for the connection between two programs with this `id`.
    Stream { id: u64, command: StreamCommand },
    /// A command for a real Kafka node.
    Broker(BrokerCommand),
    /// A `command` for the disk of a `client` or of a real Kafka node. Only possible in virtual time.
    Disk { client: usize, command: DiskCommand },
}

/// A command for the disk of a real process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskCommand {
    /// Set the disk's behaviour from now on.
    Set(DiskState),
    /// Discard a random part of the unsynced changes, chosen by `seed`. The process has already ended.
    LosePower { seed: u64 },
}

/// How the disk of a real process behaves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskState {
    /// How long a sync takes.
    pub sync_time: Duration,
    /// Whether syncs hang.
    pub is_stuck: bool,
    /// Whether the disk is full, so that no file can grow.
    pub is_full: bool,
    /// Whether all changes and syncs fail.
    pub is_failing: bool,
    /// Whether a fault is waiting for a change on the disk, so that the process must stop after each one.
    pub is_watched: bool,
    /// Whether a power loss is possible. This is constant throughout a trial.
    pub may_lose_power: bool,
    /// Whether a power loss can also undo the creation, renaming and removal of files.
    pub loses_names: bool,
    /// Whether a power loss leaves a replaced file with either its old or its new contents, as with ext4's mount option
    /// `auto_da_alloc`.
    pub auto_da_alloc: bool,
}

/// A command for a real process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProcessCommand {
    Start,
    /// Request a graceful shutdown.
    Stop,
    /// Request a graceful shutdown at the end of the trial.
    LastStop,
    /// Kill the process immediately. Its exit is not reported.
    Kill,
    Pause,
    Resume,
}

/// A snapshot of the cluster, for the reply to a control request.
#[derive(Clone, Debug)]
pub struct State {
    /// The simulated time.
    pub time: SimTime,
    /// The id that the next fault will get. An injected series of faults has the ids `injected..next_fault`.
    pub next_fault: usize,
    /// Each broker, with `running`, `starting`, `fenced`, `paused` or `down`.
    pub brokers: Vec<(NodeId, &'static str)>,
    /// The active controller.
    pub controller: Option<NodeId>,
    pub partitions: Vec<PartitionState>,
    /// The faults that have begun, each with its id and whether it is still active.
    pub faults: Vec<(usize, FiredFault, bool)>,
    /// The id of the fault that the request has injected.
    pub injected: Option<usize>,
}

/// The world's state about real clients.
pub(super) struct External<'a> {
    pub gateway: &'a mut dyn Gateway,
    pub location: &'a GatewayLocation,
    /// The brokers, in the order of their ports in `location`.
    pub broker_ids: Vec<NodeId>,
    /// The program index of client 0.
    pub first_program: usize,
    /// The number of faults that the scenario planned. Injected faults are numbered after them.
    pub planned: usize,
    pub injected: &'a mut FaultPlan,
    pub is_ready: bool,
    /// Whether events are paced by real time. They are not while the cluster boots, or once no process is left.
    pub is_paced: bool,
    pub phase: Phase,
    /// The clients that must become ready before the plan starts.
    pub unready: SortedSet<usize>,
    /// When each client in `unready` sent its first heartbeat as a group member.
    pub first_heartbeats: SortedMap<usize, SimTime>,
    /// The clients that wait for their dependencies before their first start.
    pub unstarted: SortedSet<usize>,
    /// The pairs (caller, callee) of clients that have connected to each other.
    pub callers: SortedSet<(usize, usize)>,
    /// The clients that have been asked to stop permanently.
    pub stopped: SortedSet<usize>,
    /// The restart state, keyed by client.
    pub restarts: SortedMap<usize, Restarts>,
    pub queries: Vec<QueryRun>,
    /// The finished HTTP requests with their end times, keyed by request number. Only the last request of a sequence is
    /// kept.
    pub requests: BTreeMap<u64, (At, RequestResult)>,
    pub catalog: Catalog,
    pub absences: MissingFeatures,
    pub connections: SortedMap<u64, Connection>,
    /// The ids of `connections`, keyed by the client's node index and that node's number for the connection.
    pub by_link: SortedMap<(usize, u64), u64>,
    /// The connections between programs.
    pub streams: SortedMap<network::Connection, Stream>,
    /// The keys of `streams`, by the gateway's stream id.
    pub stream_ids: SortedMap<u64, network::Connection>,
    /// The revocations of credentials, keyed by user.
    pub revocations: SortedMap<String, Revocation>,
    pub brokers: Option<RealBrokers>,
}

/// The effect of faults on one user's credentials.
#[derive(Default)]
pub(super) struct Revocation {
    /// The number of active faults that revoke the credentials.
    pub faults: u32,
    /// The number of logins that failed because of those faults.
    pub refused: u64,
}

/// The phase that a trial with real programs has reached.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Working,
    ReadingSources,
    /// The programs have until this time to store what they have received.
    Storing(SimTime),
    ReadingSinks,
    CheckingInvariants,
    /// Some programs have been asked to stop permanently. Their dependencies are stopped once the sinks have been read
    /// again.
    Stopping,
    ReadingSinksAgain,
}

/// The restarts of a client.
#[derive(Default)]
pub(super) struct Restarts {
    pub is_pending: bool,
    /// The number of consecutive short runs.
    pub streak: u32,
    /// When the last restart was due.
    pub last: SimTime,
}

/// The latest run of a query.
pub(super) struct QueryRun {
    pub query: Query,
    pub number: u32,
    pub is_running: bool,
    pub output: Option<String>,
}

/// A connection of a real client.
pub(super) struct Connection {
    pub client: usize,
    /// The index of the client's node, and that node's number for the connection.
    pub link: (usize, u64),
    pub session: Session,
    /// Whether the client has closed the connection. Requests that it sent before are still forwarded.
    pub is_closing: bool,
    /// The name of the authenticated principal. `None` if anonymous.
    pub user: Option<String>,
    /// When the SASL session expires.
    pub expires: Option<SimTime>,
    /// Whether the connection's only unfinished request is a placeholder for a login step.
    pub is_logging_in: bool,
}
