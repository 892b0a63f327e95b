//! Real clients in a trial: the world's side of `trial serve` and `trial exec`.
//!
//! Each real process has a client node, so links, faults and observers treat its connections like any other. The world
//! has no socket and no clock. It asks its [`Gateway`] before each event, and the answers are all that the seed does not
//! decide: a gateway that repeats them replays the trial.
//!
//! `connections` translates frames, and `course` starts and ends the trial, its processes and injected faults.

mod connections;
mod course;

use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use wire::Catalog;

use super::engine::{self, World};
use super::event::{Kind, NOWHERE, fold};
use super::pingpong::NobodyLooks;
use super::{FiredFault, Report, Setup, brokers};
use crate::history::{Environment, Observer, SimTime};
use crate::nemesis;
use crate::program::{Role, cast};
use crate::scenario::Scenario;
use connections::Connection;

pub use super::cluster::PartitionState;

/// About what an empty replica costs a broker and the checks, in bytes. Real clients can create any number of them.
const REPLICA_SIZE: u64 = 16 << 10;

/// The real world as a trial sees it.
pub trait Gateway {
    /// Waits for real time to reach `until`. Returns what arrives before that, with its time.
    fn next(&mut self, until: SimTime) -> Option<(SimTime, Arrival)>;

    /// Takes something to do in the real world.
    fn emit(&mut self, now: SimTime, emission: Emission);
}

/// Where real clients connect.
///
/// Clients are numbered: 0 is `external`, the command or whoever connects, and the instances of the programs follow.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Site {
    /// The advertised host.
    pub host: String,
    /// For each client the port of each broker.
    pub ports: Vec<Vec<u16>>,
    /// The trial ends with the scenario's duration, rather than when client 0 exits.
    pub ends_with_duration: bool,
}

/// What happens in the real world.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
#[allow(missing_docs)] // the fields are named in the docs of the variants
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
    /// A `run` of a process ended, and how if that is a `failure`.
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
#[allow(missing_docs)] // the fields are named in the docs of the variants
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
    /// The state after the oldest control request, or why it was refused.
    Reply(Result<State, String>),
}

/// What to do to a process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Order {
    /// Start it.
    Start,
    /// Ask it to shut down.
    Stop,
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

/// Runs a trial with real clients.
///
/// # Panics
/// When `site` lacks the ports of a client.
pub fn run<O: Observer>(setup: Setup<'_>, site: &Site, gateway: &mut dyn Gateway, mut observer: O) -> (Report, O) {
    let (scenario, plan) = (setup.scenario, setup.plan);
    let cast = cast(scenario, &[]).with_real_clients(scenario);
    let first = cast.members.iter().position(|member| matches!(member.role, Role::Real));
    let external = External {
        gateway,
        site,
        first_program: first.expect("`external` is in the cast"),
        planned: plan.len(),
        is_ready: false,
        is_paced: false,
        is_stopping: false,
        catalog: Catalog::default(),
        connections: BTreeMap::new(),
        by_link: BTreeMap::new(),
        brokers: vec![Accepting::AfterOffset(Offset(-1)); scenario.cluster.brokers as usize],
    };
    let report = engine::run(setup, cast, brokers(scenario), Some(Box::new(external)), &mut observer);
    (report, observer)
}

/// How much simulated time passes before a trial with real clients is ready for them.
#[must_use]
pub fn boot_time(scenario: &Scenario, seed: u64, site: &Site) -> Duration {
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
    run(setup, site, &mut Abort, NobodyLooks).0.sim_time.since(SimTime(0))
}

/// The names of the nodes of a trial with real clients.
#[must_use]
pub fn names(scenario: &Scenario) -> SortedMap<NodeId, String> {
    let endpoints = cast(scenario, &[]).with_real_clients(scenario).endpoints.into_iter();
    let clients = endpoints.map(|endpoint| (endpoint.id, endpoint.name));
    super::names(scenario).into_iter().chain(clients).collect()
}

/// The world's state about real clients.
pub(super) struct External<'a> {
    gateway: &'a mut dyn Gateway,
    site: &'a Site,
    /// The index in the cast of client 0.
    first_program: usize,
    /// How many faults the scenario planned. Injected ones follow.
    planned: usize,
    is_ready: bool,
    /// Events wait for real time. They do not while the cluster boots, or once no process is left.
    is_paced: bool,
    /// The programs have been asked to stop for good.
    is_stopping: bool,
    catalog: Catalog,
    connections: BTreeMap<u64, Connection>,
    /// The same by their client's node and its number for them.
    by_link: BTreeMap<(usize, u64), u64>,
    brokers: Vec<Accepting>,
}

/// Whether a broker accepts clients, which it does once it has been unfenced in its current run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Accepting {
    /// Once it sees a registration of its own after this offset unfenced. Earlier ones belong to earlier runs.
    AfterOffset(Offset),
    Yes,
}

impl World<'_> {
    /// Waits for the time of the next event. Returns true if something arrived before it, and has been handled.
    pub(super) fn take_arrival(&mut self) -> bool {
        self.note_readiness();
        let (Some(external), Some(until)) = (&mut self.external, self.queue.next_time()) else {
            return false;
        };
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
            Arrival::Disconnected { connection } => self.disconnect(connection),
            Arrival::Exited { client, run, failure } => self.process_exited(client, run, failure),
            Arrival::Control(control) => self.control(control),
            Arrival::Lagged(lag) => self.note_everywhere(Environment::HostLagged(lag)),
            Arrival::Abort(reason) => self.end = Some(super::End::Limit(reason)),
        }
        true
    }

    fn emit(&mut self, emission: Emission) {
        if let Some(external) = &mut self.external {
            external.gateway.emit(SimTime(self.now), emission);
        }
    }

    /// The number of the real client on a node.
    pub(super) fn real_client(&self, index: usize) -> Option<usize> {
        self.headed_by(index)?
            .checked_sub(self.external.as_ref()?.first_program)
    }

    /// The node of a real client.
    fn node_of(&self, client: usize) -> Option<usize> {
        let member = self
            .cast
            .members
            .get(self.external.as_ref()?.first_program.checked_add(client)?)?;
        Some(self.roles.len() + member.endpoints.start)
    }

    /// Whether a server refuses the connections of a node, although it runs.
    pub(super) fn refuses(&self, server: usize, client: usize) -> bool {
        let accepts = |external: &External<'_>| external.brokers.get(server) == Some(&Accepting::Yes);
        self.real_client(client).is_some() && !self.external.as_deref().is_some_and(accepts)
    }

    #[inline(never)]
    pub(super) fn show_external(&mut self, index: usize, event: &Event) {
        let Some(external) = &mut self.external else { return };
        external.catalog.observe(event);
        if let Event::LogRecovered(_) = event {
            self.memory += REPLICA_SIZE;
        }
        let broker = self.nodes[index].id;
        if let Event::BrokerChanged(fact) = event
            && fact.broker == broker
            && !fact.fenced
            && matches!(external.brokers[index], Accepting::AfterOffset(offset) if fact.broker_epoch.0 > offset.0)
        {
            external.brokers[index] = Accepting::Yes;
            self.emit(Emission::Listening { broker, is_open: true });
        }
    }

    /// A server's process has ended or is starting. A machine without power does not refuse connections: it is silent.
    pub(super) fn stop_accepting(&mut self, index: usize, is_silent: bool) {
        let broker = self.nodes[index].id;
        if let Some(accepting) = self
            .external
            .as_mut()
            .and_then(|external| external.brokers.get_mut(index))
        {
            *accepting = Accepting::AfterOffset(self.cluster.last_change_of(broker));
            self.emit(Emission::Listening {
                broker,
                is_open: is_silent,
            });
        }
    }
}
