//! Runs real programs on the simulated world's clock.
//!
//! Before each of its events, the world asks this gateway for the next input from the programs (an arrival). The
//! programs then run up to the time of the event, or until they have sent something. Everything happens on the world's
//! thread, so a seed reproduces the trial.

mod brokers;
mod disks;
mod first_start;
mod http2;
mod labels;
mod output;
mod programs;
mod roots;
mod streams;

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, io};

use broker_core::digest::digest_of;
use broker_core::types::NodeId;
use sim_events::history::{Printed, SimTime, ThreadStall};
pub use sim_supervisor::{
    Attachment, Host, HostId, Refusal, RunReport, Snapshots, Topology, on_isolated_thread, probe_host,
};
use sim_supervisor::{ConnectionId, Event, STATE, Stall, Supervisor};
use sim_world::world::external::{Arrival, Emission, Gateway};
use socket2::SockAddr;

use crate::gateway::command::{Addresses, Command, Secrets};
use crate::gateway::lifecycle::Lifecycle;
use crate::gateway::listener::Listener;
use crate::gateway::server::{Schemas, Server, raise_file_limit};
use crate::security::Realm;
use brokers::Brokers;
use disks::Disks;
pub use first_start::FirstStart;
use programs::Programs;
use streams::Streams;

/// Ports can be fixed, since each trial has all ports to itself. Each client gets a block of 100 consecutive ports for
/// the brokers.
const CONTROL_PORT: u16 = 20_000;
const PORTS_PER_CLIENT: u16 = 100;
pub const REGISTRY_PORT: u16 = CONTROL_PORT - 1;
/// The port of the ZooKeeper stub, which only listens if the topology routes an address to it.
pub const ZOOKEEPER_PORT: u16 = CONTROL_PORT - 2;
/// The interval between checks of the deadlines of connections and programs.
const HOUSEKEEPING: Duration = Duration::from_millis(250);

/// The host that brokers advertise.
pub const HOST: &str = "127.0.0.1";
/// The folder of `TRIAL_CREDENTIALS`, relative to the supervisor's folder.
const CREDENTIALS: &str = "credentials";

/// The phrases with which libraries reject a certificate or a token that is dated in the future.
const NOT_YET_VALID: [&str; 5] = [
    "not yet valid",
    "not valid yet",
    "NotYetValid",
    "NotValidYet",
    "NOT_YET_VALID",
];
const TOO_EARLY: &str = "a program says that a certificate or a token is not valid yet; the trial's date is `wall_clock`, \
                         so set that to a later time, such as the output of `date +%s000`";

/// The options for a trial in virtual time.
pub struct Options {
    /// The ids of the brokers; at most 100.
    pub brokers: Vec<NodeId>,
    /// The number of spare brokers, which are the last ones in `brokers`.
    pub spare_brokers: u32,
    /// The initial contents of the schema registry.
    pub registry: sim_schemas::Registry,
    /// The command of each client. A client without one exits as soon as it is started.
    pub commands: Vec<Option<Command>>,
    /// The network, with one host per client. Its forwarded addresses lead to the brokers.
    pub topology: Topology,
    /// The hosts whose traffic to and from other programs is captured.
    pub captured: Vec<HostId>,
    /// The seed for thread scheduling and for the programs' random numbers.
    pub seed: u64,
    /// The wall-clock time at time 0, in nanoseconds since the Unix epoch.
    pub wall_clock: u64,
    /// The CPU time that a thread may use without letting virtual time pass.
    pub busy_limit: Duration,
    /// The TLS and SASL configuration of the brokers' ports, if any.
    pub realm: Option<Realm>,
    /// The snapshots for warm starts. If `None`, every program starts cold.
    pub snapshots: Option<Arc<Snapshots>>,
    /// The real nodes that replace the model, and the folder for their output.
    pub kafka: Option<(crate::kafka::Cluster, PathBuf)>,
    /// Set when the trial has to end at once.
    pub interrupted: Arc<AtomicBool>,
}

impl Options {
    /// Options for programs that run outside a trial. There is one broker, which never listens.
    pub fn outside_trial(commands: Vec<Option<Command>>, busy_limit: Duration) -> Options {
        Options {
            brokers: vec![NodeId(1)],
            spare_brokers: 0,
            registry: Default::default(),
            commands,
            topology: Topology::default(),
            captured: Vec::new(),
            seed: 0,
            wall_clock: 0,
            busy_limit,
            realm: None,
            snapshots: None,
            kafka: None,
            interrupted: Arc::default(),
        }
    }
}

/// A gateway whose clients run under a supervisor.
pub struct Supervised {
    lifecycle: Lifecycle,
    server: Server,
    programs: Programs,
    streams: Streams,
    disks: Disks,
    brokers: Option<Brokers>,
    addresses: Addresses,
    /// The `Instant` that stands for time 0 in the server's deadlines. Only differences from it matter.
    origin: Instant,
    next_housekeeping: SimTime,
    interrupted: Arc<AtomicBool>,
    arrivals: VecDeque<(SimTime, Arrival)>,
    is_aborted: bool,
    /// Whether a program has printed one of the `NOT_YET_VALID` phrases.
    is_too_early: bool,
}

impl Supervised {
    /// Takes over the calling thread, as [`Supervisor::start`] does. The world then has to run on it.
    pub fn start(mut options: Options) -> io::Result<Supervised> {
        raise_file_limit();
        let supervision = sim_supervisor::Options {
            seed: options.seed,
            busy_limit: options.busy_limit,
            namespaces: true,
        };
        let mut supervisor = match &options.snapshots {
            Some(snapshots) => Supervisor::start_warm(&supervision, Arc::clone(snapshots))?,
            None => Supervisor::start(&supervision)?,
        };
        let folders = [supervisor.folder().join(STATE)];
        for client in 0..options.commands.len() {
            supervisor.add_disk(HostId(client), &folders, true);
        }
        let brokers = options.kafka.map(|(cluster, logs)| {
            Brokers::set_up(
                cluster,
                &logs,
                &mut supervisor,
                &mut options.commands,
                &mut options.topology,
            )
        });
        let brokers = brokers.transpose()?;
        let first_ports = (0..options.commands.len() as u16).map(|client| CONTROL_PORT + 1 + client * PORTS_PER_CLIENT);
        let addresses = Addresses {
            host: HOST.to_owned(),
            initial_brokers: options.brokers.len() - options.spare_brokers as usize,
            registry: format!("http://{HOST}:{REGISTRY_PORT}"),
            has_schemas: !options.registry.is_empty(),
            ports: first_ports
                .map(|first| (first..first + options.brokers.len() as u16).collect())
                .collect(),
            control: format!("http://127.0.0.1:{CONTROL_PORT}"),
        };
        for (host, ports) in options.topology.hosts.iter_mut().zip(&addresses.ports) {
            host.forwards_to.clone_from(ports);
        }
        let has_zookeeper = options
            .topology
            .services
            .iter()
            .any(|(_, port)| *port == ZOOKEEPER_PORT);
        supervisor.set_topology(options.topology);
        let mut bind = |port: &u16| {
            let name = [&[0], &supervisor.claim_port(*port)[..]].concat();
            Listener::bind_as(&SockAddr::unix(OsStr::from_bytes(&name))?, *port)
        };
        let listeners = addresses
            .ports
            .iter()
            .flatten()
            .map(&mut bind)
            .collect::<io::Result<_>>()?;
        let mut schemas = Schemas::new(bind(&REGISTRY_PORT)?, options.registry);
        schemas.is_private = true;
        let mut server = Server::new(listeners, options.brokers, bind(&CONTROL_PORT)?, schemas)?;
        if has_zookeeper {
            server.add_zookeeper(bind(&ZOOKEEPER_PORT)?)?;
        }
        if let Some(realm) = options.realm {
            realm.write_files(&supervisor.folder().join(CREDENTIALS))?;
            Secrets::share(
                &realm,
                &supervisor.inner_folder().join(CREDENTIALS),
                &mut options.commands,
            );
            server.sockets.realm = Some(realm);
        }
        let state = supervisor.inner_folder().join(STATE);
        let streams = Streams::new(&options.commands, &options.captured)?;
        let mut lifecycle = Lifecycle::new(options.commands, addresses.clone(), options.seed, state);
        lifecycle.renamed = Some((
            supervisor.folder().to_string_lossy().into_owned(),
            sim_supervisor::MOUNT_POINT,
        ));
        Ok(Supervised {
            streams,
            disks: Disks::default(),
            brokers,
            lifecycle,
            programs: Programs::new(
                supervisor,
                server.registry().try_clone()?,
                options.seed,
                options.wall_clock,
                options.snapshots,
            )?,
            server,
            addresses,
            origin: Instant::now(),
            next_housekeeping: SimTime(0),
            interrupted: options.interrupted,
            arrivals: VecDeque::new(),
            is_aborted: false,
            is_too_early: false,
        })
    }

    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Whether something other than the scenario ended the trial, so that its seed would not reproduce it.
    pub fn is_aborted(&self) -> bool {
        self.is_aborted
    }

    /// Kills the programs, and moves what they have left in `TRIAL_STATE` to `state`, on the same file system.
    pub fn finish(mut self, state: &Path) -> RunReport {
        let mut trace = self.programs.supervisor.finish();
        trace.warnings.extend(self.server.sockets.take_warnings());
        trace
            .warnings
            .extend(self.server.zookeeper.and_then(|zookeeper| zookeeper.warning()));
        trace.warnings.extend(self.is_too_early.then(|| TOO_EARLY.to_owned()));
        // Ignore errors, since the verdict does not depend on these files.
        let _ = fs::rename(self.programs.supervisor.folder().join(STATE), state);
        trace
    }

    fn now(&self) -> SimTime {
        SimTime(self.programs.supervisor.now())
    }

    fn instant(&self) -> Instant {
        self.origin + Duration::from_nanos(self.programs.supervisor.now())
    }

    fn serve_ready(&mut self, arrivals: Vec<Arrival>) {
        if let Err(error) = self.server.wait(Duration::ZERO) {
            self.abort(format!("failed to poll the sockets: {error}"));
        }
        for token in self.server.owner_events() {
            self.programs.read_output(token);
            if let Some(brokers) = &mut self.brokers {
                brokers.touch(token);
            }
        }
        self.serve_brokers();
        self.serve(arrivals);
    }

    /// Serves the sockets, and queues the given `arrivals`, followed by any new ones.
    fn serve(&mut self, mut arrivals: Vec<Arrival>) {
        let instant = self.instant();
        self.server.serve(instant, &mut arrivals);
        self.lifecycle
            .report_exits(self.now(), &self.server.sockets, &mut arrivals);
        for arrival in arrivals {
            if let Arrival::Frame { frame, .. } = &arrival {
                self.programs
                    .supervisor
                    .note(&"a request to a broker", digest_of(frame));
            }
            let arrival = match &mut self.brokers {
                Some(brokers) => brokers.describe(arrival),
                None => arrival,
            };
            self.arrivals.push_back((self.now(), arrival));
        }
    }

    fn serve_brokers(&mut self) {
        let now = self.now().since(SimTime(0));
        self.with_brokers(|brokers, supervisor, _| {
            brokers.watch_ports(supervisor, now);
            brokers.serve(supervisor)
        });
    }

    /// Runs `work` if the trial has real Kafka nodes, and queues the resulting arrivals.
    fn with_brokers(&mut self, work: impl FnOnce(&mut Brokers, &mut Supervisor, &mut Server) -> io::Result<()>) {
        let now = self.now();
        let Some(brokers) = &mut self.brokers else { return };
        let result = work(brokers, &mut self.programs.supervisor, &mut self.server);
        self.arrivals.extend(brokers.arrivals().map(|arrival| (now, arrival)));
        if let Err(error) = result {
            self.abort(error.to_string());
        }
    }

    fn take_traffic(&mut self) {
        let now = self.now();
        let arrivals = self.streams.arrivals(&mut self.programs.supervisor);
        self.arrivals.extend(arrivals.into_iter().map(|arrival| (now, arrival)));
    }

    fn abort(&mut self, reason: String) {
        self.is_aborted = true;
        self.arrivals.push_back((self.now(), Arrival::Abort(reason)));
    }

    /// Runs the programs until something happens. Returns false once the time reaches `until`.
    fn step(&mut self, until: SimTime) -> bool {
        if self.server.sockets.has_work() {
            self.serve(Vec::new());
            self.programs.supervisor.touch();
            return true;
        }
        match self
            .programs
            .supervisor
            .run(until.min(self.next_housekeeping).0, self.server.registry().as_fd())
        {
            Event::Time if self.now() < self.next_housekeeping => return false,
            Event::Time => {
                self.next_housekeeping = self.now() + HOUSEKEEPING;
                if self.interrupted.load(Ordering::Relaxed) {
                    self.abort("it was interrupted".to_owned());
                }
                let mut arrivals = Vec::new();
                self.lifecycle.inspect(self.now(), &mut self.programs, &mut arrivals);
                self.server.housekeep(self.instant(), &mut arrivals);
                self.serve(arrivals);
            }
            Event::Readable => self.serve_ready(Vec::new()),
            Event::Traffic => self.take_traffic(),
            Event::Disk => {
                let now = self.now();
                let events = self.programs.supervisor.take_disk_events().into_iter();
                self.arrivals.extend(events.map(|event| (now, disks::arrival(event))));
            }
            Event::Exited(program, status) => {
                // Relay the program's last bytes before the world learns of its exit.
                self.programs.supervisor.relay();
                self.take_traffic();
                self.programs.exited(program, status);
                let mut arrivals = Vec::new();
                self.lifecycle.inspect(self.now(), &mut self.programs, &mut arrivals);
                self.serve_ready(arrivals);
            }
            Event::Stalled(stall) => self.arrivals.push_back((self.now(), stall_arrival(stall))),
            Event::Stuck(reason) => self.abort(reason),
        }
        self.programs.supervisor.touch();
        true
    }
}

fn stall_arrival(held: Stall) -> Arrival {
    let mut stall = Box::<ThreadStall>::default();
    stall.thread = held.thread;
    stall.call = held.call;
    stall.length = held.length;
    stall.is_wait = held.is_wait;
    let client = held.host.0;
    Arrival::ThreadStalled { client, stall }
}

impl Gateway for Supervised {
    fn next(&mut self, until: SimTime) -> Option<(SimTime, Arrival)> {
        while self.arrivals.is_empty() && self.step(until) {}
        if self.arrivals.is_empty() {
            // The world's next event may kill a node, so the world must first learn what the node has written so far.
            self.serve_brokers();
        }
        self.arrivals.front().filter(|(time, _)| *time <= until)?;
        self.arrivals.pop_front()
    }

    fn emit(&mut self, now: SimTime, emission: Emission) {
        // Advance the programs' clock first: it moves in `next`, which the world does not call while it boots or while
        // no program is left.
        self.programs.supervisor.skip_to(now.0);
        let now = self.now();
        match emission {
            Emission::Ready => self.lifecycle.begin(now, &mut self.programs),
            Emission::Process {
                client,
                run,
                command: order,
            } => {
                self.lifecycle.order(client, run, order, now, &mut self.programs);
                self.with_brokers(|brokers, _, _| brokers.process_ordered(client, order));
            }
            Emission::Broker(order) => {
                self.with_brokers(|brokers, supervisor, server| brokers.execute(order, supervisor, server));
            }
            Emission::Input { client, bytes } => self.lifecycle.set_input(client, bytes),
            Emission::Clocks { client, clocks } => self.programs.set_clocks(client, &clocks),
            Emission::Stream { id, command: order } => {
                self.streams
                    .execute(ConnectionId(id), order, &mut self.programs.supervisor)
            }
            Emission::Stalls {
                client,
                longest,
                begins,
            } => self.programs.set_stalls(client, longest, begins),
            Emission::Disk { client, command: order } => {
                let loss = self.disks.execute(client, order, &mut self.programs.supervisor);
                self.arrivals.extend(loss.map(|arrival| (now, arrival)));
                self.with_brokers(|brokers, _, _| brokers.disk_ordered(client, order));
            }
            Emission::Fork(seed) => self.programs.reseed(seed),
            other => {
                if let Err(error) = self.server.execute(other, self.instant()) {
                    self.abort(error.to_string());
                }
            }
        }
        self.programs.supervisor.touch();
    }

    fn has_real_brokers(&self) -> bool {
        self.brokers.is_some()
    }

    fn lost_bytes(&self) -> u64 {
        self.disks.lost_bytes
    }

    fn take_output(&mut self) -> Vec<Printed> {
        let lines = self.programs.take_lines();
        self.is_too_early |= lines
            .iter()
            .any(|line| NOT_YET_VALID.iter().any(|words| line.text.contains(words)));
        lines
    }
}
