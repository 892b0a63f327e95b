//! What a trial exchanges with the real world, and what it keeps about real clients. `external` acts on it.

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
use wire::{Absences, Catalog, Session};

use super::cluster::PartitionState;
use super::real_brokers::{BrokerEvent, BrokerOrder, RealBrokers};
use super::segment::{Stream, StreamEvent, StreamOrder};
use super::{FiredFault, network};

/// The real world as a trial sees it.
pub trait Gateway {
    /// Waits for the clients' time to reach `until`. Returns what arrives before that, with its time.
    fn next(&mut self, until: SimTime) -> Option<(SimTime, Arrival)>;

    /// Takes something to do in the real world.
    fn emit(&mut self, now: SimTime, emission: Emission);

    /// Takes the lines that the programs have printed, when the trial is over.
    fn take_output(&mut self) -> Vec<Printed> {
        Vec::new()
    }

    /// Whether the gateway runs real Kafka nodes in the place of the model's.
    fn has_real_brokers(&self) -> bool {
        false
    }

    /// How many bytes the latest [`DiskOrder::LosePower`] has undone. It is asked only for real Kafka nodes.
    fn lost_bytes(&self) -> u64 {
        0
    }
}

/// Where real clients connect.
///
/// Clients are numbered: 0 is `external` (the command, or all clients of `serve`), and the programs' instances follow.
/// After those come the scenario's queries, which have no node and cannot reach the brokers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Site {
    /// The advertised host.
    pub host: String,
    /// For each client the port of each broker.
    pub ports: Vec<Vec<u16>>,
    /// The trial ends with the scenario's duration, rather than when client 0 exits.
    pub ends_with_duration: bool,
    /// Built-in databases are searched for missing outputs. Older recordings have no such queries.
    #[serde(default)]
    pub searches_stores: bool,
}

/// What happens in the real world.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Arrival {
    /// A `client` opened a `connection` to a `broker`. No two connections have the same number.
    Connected {
        connection: u64,
        client: usize,
        broker: NodeId,
    },
    /// A request without its size.
    #[serde(skip)]
    Frame { connection: u64, frame: Bytes },
    /// The client closed it, or the gateway did.
    Disconnected { connection: u64 },
    /// A `run` of a process ended, and how if that is a `failure`: one line, followed by the last that it printed.
    Exited {
        client: usize,
        run: u32,
        failure: Option<String>,
    },
    /// A control request. Each gets one [`Emission::Reply`].
    Control(Control),
    /// The trial has fallen this far behind real time.
    Lagged(Duration),
    /// The trial ends undecided, for this reason.
    Abort(String),
    /// A `client` has printed the text that says that it is ready.
    Announced { client: usize },
    /// All the standard `output` of a `run` of a source or a sink, or an invariant's message. Its exit follows.
    Printed { client: usize, run: u32, output: String },
    /// The `login` of a `connection` has advanced.
    Login { connection: u64, login: Login },
    /// A client has added a version to the schema registry.
    SchemaRegistered(Box<Registration>),
    /// An `event` on the connection between two programs with this `id`.
    Stream { id: u64, event: StreamEvent },
    /// Only with real Kafka nodes. Such a trial is not recorded.
    #[serde(skip)]
    Broker(BrokerEvent),
    /// One of the scenario's HTTP requests has ended.
    RequestEnded(Box<RequestResult>),
    /// A thread of a `client` begins a `stall`.
    ThreadStalled { client: usize, stall: Box<ThreadStall> },
    /// An `event` on the disk of a `client`.
    Disk { client: usize, event: Box<DiskEvent> },
}

/// What the gateway reports of a client's authentication. It is recorded, so it has no secret.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Login {
    /// A SASL request with this `client_id` waits for [`Emission::LoginStep`]. All earlier requests are finished.
    Step { client_id: Option<String> },
    /// The client is this `user`, for a session of this `lifetime`.
    Succeeded { user: String, lifetime: Option<Duration> },
    /// The client waits for [`Emission::Close`]. `revoked` is its user, if a fault is the cause.
    Failed { revoked: Option<String> },
}

/// What a user can ask of a running trial.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Control {
    /// Inject the fault that this text describes.
    Inject(String),
    /// End the fault with this id, or all.
    Heal(Option<usize>),
    /// Nothing but the state.
    State,
}

/// What the real world has to do.
#[derive(Debug)]
pub enum Emission {
    /// The cluster has booted. Real time starts here.
    Ready,
    /// Whether a `broker` accepts connections from now on.
    Listening { broker: NodeId, is_open: bool },
    /// The oldest request of a `connection` is finished, with this `response` unless it has none.
    Finished { connection: u64, response: Option<Bytes> },
    /// Close a `connection` after its responses. There is a `reason` if a request was at fault.
    Close { connection: u64, reason: Option<String> },
    /// Do something to a `run` of the process of a `client`.
    Process { client: usize, run: u32, order: Order },
    /// What the `clocks` of a `client` show from now on. Only virtual time can follow them.
    Clocks { client: usize, clocks: NodeClocks },
    /// A fault `begins` or ends that stalls the threads of a `client`, each time for `longest` at most.
    Stalls {
        client: usize,
        longest: Duration,
        begins: bool,
    },
    /// The environment draws from this seed from now on.
    Fork(u64),
    /// The state after the oldest control request, or why it was refused.
    Reply(Result<State, String>),
    /// Answer the SASL request of a `connection`. Its broker's clock shows this `wall` time.
    LoginStep { connection: u64, wall: Timestamp },
    /// Whether the logins of a `user` fail from now on.
    Revoked { user: String, is_revoked: bool },
    /// The next run of a `client` gets these `bytes` on its standard input.
    Input { client: usize, bytes: Vec<u8> },
    /// An `order` for the connection between two programs with this `id`.
    Stream { id: u64, order: StreamOrder },
    /// Only with real Kafka nodes.
    Broker(BrokerOrder),
    /// An `order` for the disk of a `client` or of a real Kafka node. Only virtual time can follow it.
    Disk { client: usize, order: DiskOrder },
}

/// What to do to the disk of a real process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskOrder {
    /// It behaves like this from now on.
    Set(DiskState),
    /// Undo a part of what is not synced, drawn from this `seed`. The process has ended.
    LosePower { seed: u64 },
}

/// How the disk of a real process behaves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskState {
    /// How long a sync takes.
    pub sync_time: Duration,
    /// No sync ends.
    pub is_stuck: bool,
    /// No file can grow.
    pub is_full: bool,
    /// All changes and syncs fail.
    pub is_failing: bool,
    /// A fault waits for a change, so the process must stop after each.
    pub is_watched: bool,
    /// A power loss may come. It is the same throughout a trial.
    pub may_lose_power: bool,
    /// That may also undo the creation, renaming and removal of files.
    pub loses_names: bool,
    /// It leaves a replaced file as the old or the new one.
    pub auto_da_alloc: bool,
}

/// What to do to a process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Order {
    /// Start it.
    Start,
    /// Ask it to shut down.
    Stop,
    /// The same, at the end of the trial.
    LastStop,
    /// End it at once. Its exit is not reported.
    Kill,
    /// Suspend it.
    Pause,
    /// Let it go on.
    Resume,
}

/// The cluster at one moment.
#[derive(Clone, Debug)]
pub struct State {
    /// The time of the trial.
    pub time: SimTime,
    /// The id that the next fault will get. A series of faults has those from `injected` up to it.
    pub next_fault: usize,
    /// Each broker, with `running`, `starting`, `fenced`, `paused` or `down`.
    pub brokers: Vec<(NodeId, &'static str)>,
    /// The active controller.
    pub controller: Option<NodeId>,
    /// Every partition.
    pub partitions: Vec<PartitionState>,
    /// The faults that have begun, each with its id and whether it still lasts.
    pub faults: Vec<(usize, FiredFault, bool)>,
    /// The id of the fault that the request has injected.
    pub injected: Option<usize>,
}

/// The world's state about real clients.
pub(super) struct External<'a> {
    pub gateway: &'a mut dyn Gateway,
    pub site: &'a Site,
    /// The brokers, in the order of their ports in `site`.
    pub broker_ids: Vec<NodeId>,
    /// The index in the cast of client 0.
    pub first_program: usize,
    /// How many faults the scenario planned. Injected ones follow.
    pub planned: usize,
    pub injected: &'a mut FaultPlan,
    pub is_ready: bool,
    /// Events wait for real time. They do not while the cluster boots, or once no process is left.
    pub is_paced: bool,
    pub stage: Stage,
    /// The clients that the plan waits for.
    pub unready: SortedSet<usize>,
    /// When each of those sent its first heartbeat as a member of a group.
    pub first_heartbeats: SortedMap<usize, SimTime>,
    /// The clients that wait for their dependencies before their first start.
    pub unstarted: SortedSet<usize>,
    /// Each client that has connected to another, with that other.
    pub callers: SortedSet<(usize, usize)>,
    /// The clients that have been asked to stop for good.
    pub stopped: SortedSet<usize>,
    /// By client.
    pub restarts: SortedMap<usize, Restarts>,
    pub queries: Vec<QueryRun>,
    /// The HTTP requests that have ended, with the time, by their numbers. Of a sequence, the last one is kept.
    pub requests: BTreeMap<u64, (At, RequestResult)>,
    pub catalog: Catalog,
    pub absences: Absences,
    pub connections: SortedMap<u64, Connection>,
    /// The same by their client's node and its number for them.
    pub by_link: SortedMap<(usize, u64), u64>,
    /// The connections between programs.
    pub streams: SortedMap<network::Connection, Stream>,
    /// Their keys by the gateway's ids.
    pub stream_ids: SortedMap<u64, network::Connection>,
    /// By user.
    pub revocations: SortedMap<String, Revocation>,
    pub brokers: Option<RealBrokers>,
}

/// What faults do to a user's credentials.
#[derive(Default)]
pub(super) struct Revocation {
    /// How many revoke them now.
    pub faults: u32,
    /// How many logins have failed because of them.
    pub refused: u64,
}

/// How far the end of a trial has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Working,
    ReadingSources,
    /// The programs have until then to store what they have received.
    Storing(SimTime),
    ReadingSinks,
    CheckingInvariants,
    /// Some programs have been asked to stop for good. Their dependencies follow after the sinks have been read again.
    Stopping,
    ReadingSinksAgain,
}

/// The restarts of a client.
#[derive(Default)]
pub(super) struct Restarts {
    pub is_pending: bool,
    /// How many short runs it has had in a row.
    pub streak: u32,
    /// When the last one was due.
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
    /// The index of its client's node, and that node's number for it.
    pub link: (usize, u64),
    pub session: Session,
    /// The client has closed it. What it sent before is still passed on.
    pub is_closing: bool,
    /// The name of its principal, unless it is anonymous.
    pub user: Option<String>,
    /// When its SASL session ends.
    pub expires: Option<SimTime>,
    /// Its only unfinished request stands for a step of a login.
    pub is_logging_in: bool,
}
