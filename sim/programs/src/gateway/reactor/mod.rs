//! The thread that owns the sockets, the clock and the processes of one trial.

mod processes;

use std::ffi::OsString;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::time::{Duration, Instant};

use broker_core::types::NodeId;
use mio::Waker;
use sim_events::history::SimTime;
use sim_world::world::external::{Arrival, Emission};

use crate::gateway::command::{Addresses, Command, Secrets};
use crate::gateway::control::Token;
use crate::gateway::lifecycle::Lifecycle;
use crate::gateway::listener::Listener;
use crate::gateway::pacing::{Paced, Request, Tick};
use crate::gateway::server::{Schemas, Server, WAKER, raise_file_limit};
use crate::security::{Files, Realm};
use processes::Processes;

/// How far the world may run ahead of real time. This is the resolution of a poll timeout.
const LEAD: Duration = Duration::from_millis(1);
/// The interval between checks for signals, exits and deadlines.
const HOUSEKEEPING: Duration = Duration::from_millis(20);
/// A world that falls further behind real time than this is reported as lagging.
const MAX_LAG: Duration = Duration::from_secs(1);

/// The options for a trial in real time.
pub struct Options {
    /// The address that brokers listen on.
    pub bind: IpAddr,
    /// The host that clients are told to connect to.
    pub host: String,
    /// The port of the first broker for client 0, with the other brokers on the following ports. 0 picks free ports, as
    /// is always done for other clients.
    pub port: u16,
    /// The port of the control endpoint, or 0 for any free port.
    pub control_port: u16,
    /// The address of the control endpoint, and the token that it then requires. `None` means 127.0.0.1, without a
    /// token.
    pub control_bind: Option<(IpAddr, Token)>,
    /// The broker ports that are advertised to client 0. If empty, the listening ports are advertised.
    pub advertised_ports: Vec<u16>,
    pub brokers: Vec<NodeId>,
    /// The number of spare brokers, which are the last ones in `brokers`.
    pub spare_brokers: u32,
    /// The initial contents of the schema registry.
    pub registry: sim_schemas::Registry,
    /// The port of the schema registry, or 0 for any free port.
    pub registry_port: u16,
    /// The command of each client. A client without one exits as soon as it is started.
    pub commands: Vec<Option<Command>>,
    /// The value of `TRIAL_SEED`.
    pub seed: u64,
    /// The value of `TRIAL_STATE`.
    pub state: PathBuf,
    /// Set when the user asks the trial to end.
    pub interrupted: Arc<AtomicBool>,
    /// How the trial ends when `interrupted` is set.
    pub on_interrupt: Stop,
}

/// How an interrupted trial ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stop {
    /// Faults are healed, and the trial is judged.
    Judge,
    /// The trial ends as inconclusive.
    Abort,
}

/// The I/O loop of one trial in real time. Call [`Reactor::run`] on a thread outside the simulator.
pub struct Reactor {
    server: Server,
    requests: Receiver<Request>,
    ticks: Sender<Tick>,
    addresses: Addresses,
    lifecycle: Lifecycle,
    processes: Processes,
    interrupted: Option<(Arc<AtomicBool>, Stop)>,
    /// The time that the world is waiting for, if it is waiting.
    awaited: Option<SimTime>,
    arrivals: Vec<(SimTime, Arrival)>,
    /// (quiet until, last reported lag). Lag is only reported again after that time, or once it has doubled.
    reported_lag: (SimTime, Duration),
}

impl Reactor {
    /// Binds the ports, which refuse connections until the world opens them.
    pub fn bind(options: Options) -> io::Result<(Reactor, Paced)> {
        raise_file_limit();
        let mut listeners = Vec::new();
        for client in 0..options.commands.len() {
            for broker in 0..options.brokers.len() as u32 {
                let port = if client == 0 && options.port != 0 {
                    u32::from(options.port) + broker
                } else {
                    0
                };
                let port = u16::try_from(port)
                    .map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, format!("there is no port {port}")))?;
                listeners.push(Listener::bind(SocketAddr::new(options.bind, port))?);
            }
        }
        let (control_ip, token) = options.control_bind.unzip();
        let control_ip = control_ip.unwrap_or(Ipv4Addr::LOCALHOST.into());
        let control = Listener::bind((control_ip, options.control_port).into())?;
        let control_ip = if control_ip.is_unspecified() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            control_ip
        };
        let ports = listeners
            .chunks(options.brokers.len())
            .map(|of| of.iter().map(Listener::port).collect());
        let registry = Listener::bind((Ipv4Addr::LOCALHOST, options.registry_port).into())?;
        let mut addresses = Addresses {
            registry: format!("http://127.0.0.1:{}", registry.port()),
            has_schemas: !options.registry.is_empty(),
            host: options.host,
            ports: ports.collect(),
            initial_brokers: options.brokers.len() - options.spare_brokers as usize,
            control: format!("http://{}", SocketAddr::new(control_ip, control.port())),
        };
        if !options.advertised_ports.is_empty() {
            addresses.ports[0] = options.advertised_ports;
        }
        let ((request, requests), (ticks, tick)) = (mpsc::channel(), mpsc::channel());
        let schemas = Schemas::new(registry, options.registry);
        let mut server = Server::new(listeners, options.brokers, control, schemas)?;
        if let Some(token) = token {
            server.require(token);
        }
        let processes = Processes::default();
        let paced = Paced::new(
            request,
            tick,
            Waker::new(server.registry(), WAKER)?,
            processes.lines.clone(),
        );
        let reactor = Reactor {
            server,
            requests,
            ticks,
            processes,
            lifecycle: Lifecycle::new(options.commands, addresses.clone(), options.seed, options.state),
            addresses,
            interrupted: Some((options.interrupted, options.on_interrupt)),
            awaited: None,
            arrivals: Vec::new(),
            reported_lag: (SimTime(0), Duration::ZERO),
        };
        Ok((reactor, paced))
    }

    /// Secures the brokers' ports, and writes the clients' files to `folder`.
    pub fn secure(&mut self, realm: Realm, folder: &Path) -> io::Result<Files> {
        realm.write_files(folder)?;
        Secrets::share(&realm, folder, &mut self.lifecycle.commands);
        Ok(self.server.sockets.realm.insert(realm).files(folder))
    }

    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// The environment variables of the command of client 0.
    pub fn variables(&self) -> Vec<(OsString, OsString)> {
        self.lifecycle
            .invocation(0)
            .and_then(Result::ok)
            .map_or(Vec::new(), |invocation| invocation.variables)
    }

    /// Serves until the [`Paced`] gateway is dropped, and then kills the remaining processes. `ready` is called when
    /// the cluster is ready. `warn` is called with the reason whenever a connection is closed because of the client's
    /// own error.
    pub fn run(mut self, mut ready: impl FnMut(&Addresses), mut warn: impl FnMut(&str)) -> io::Result<()> {
        let mut housekeeping = Instant::now();
        loop {
            self.server.wait(self.timeout(housekeeping))?;
            let (now, mut arrivals) = (Instant::now(), Vec::new());
            loop {
                match self.requests.try_recv() {
                    Ok(Request::Wait(until)) => self.awaited = Some(until),
                    Ok(Request::Emit(emissions)) => {
                        for (time, emission) in emissions {
                            self.execute(now, time, emission, &mut ready)?;
                        }
                    }
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => return Ok(()),
                }
            }
            self.server.serve(now, &mut arrivals);
            if now >= housekeeping {
                housekeeping = now + HOUSEKEEPING;
                self.housekeep(now, &mut arrivals);
            }
            self.server
                .sockets
                .take_warnings()
                .iter()
                .for_each(|warning| warn(warning));
            self.tick(arrivals);
        }
    }

    fn time(&self, now: Instant) -> SimTime {
        self.processes.clock.time(now)
    }

    fn timeout(&self, housekeeping: Instant) -> Duration {
        let now = Instant::now();
        let awaited = self
            .awaited
            .map_or(HOUSEKEEPING, |until| until.since(self.time(now) + LEAD));
        if self.server.sockets.has_work() {
            Duration::ZERO
        } else {
            awaited.min(housekeeping - now)
        }
    }

    fn execute(
        &mut self,
        now: Instant,
        time: SimTime,
        emission: Emission,
        ready: impl FnOnce(&Addresses),
    ) -> io::Result<()> {
        self.processes.clock.note_emission(time);
        match emission {
            Emission::Ready => {
                self.processes.clock.start(now, time);
                ready(&self.addresses);
                self.lifecycle.begin(time, &mut self.processes);
            }
            Emission::Process {
                client,
                run,
                command: order,
            } => self
                .lifecycle
                .order(client, run, order, self.time(now), &mut self.processes),
            Emission::Input { client, bytes } => self.lifecycle.set_input(client, bytes),
            other => self.server.execute(other, now)?,
        }
        Ok(())
    }

    fn housekeep(&mut self, now: Instant, arrivals: &mut Vec<Arrival>) {
        self.server.housekeep(now, arrivals);
        let time = self.time(now);
        match self.interrupted.take_if(|(flag, _)| flag.load(Ordering::Relaxed)) {
            Some((_, Stop::Judge)) => self.lifecycle.skip(0, 0, None, time),
            Some((_, Stop::Abort)) => arrivals.push(Arrival::Abort("it was interrupted".to_owned())),
            None => {}
        }
        self.lifecycle.inspect(time, &mut self.processes, arrivals);
        self.processes.reap();
        self.lifecycle.report_exits(time, &self.server.sockets, arrivals);
    }

    /// Lets the world continue if its awaited time is reached or anything has arrived.
    fn tick(&mut self, arrivals: Vec<Arrival>) {
        let time = self.time(Instant::now());
        self.arrivals
            .extend(arrivals.into_iter().map(|arrival| (time, arrival)));
        let horizon = time + LEAD;
        let Some(until) = self
            .awaited
            .take_if(|until| *until <= horizon || !self.arrivals.is_empty())
        else {
            return;
        };
        let (lag, (quiet_until, reported)) = (time.since(until), self.reported_lag);
        if lag > MAX_LAG && (time > quiet_until || lag > reported * 2) {
            self.reported_lag = (time + lag, lag);
            self.arrivals.insert(0, (until, Arrival::Lagged(lag)));
        }
        let arrivals = std::mem::take(&mut self.arrivals);
        // Ignore errors: if the world has ended, the next receive from it will show that.
        let _ = self.ticks.send(Tick { horizon, arrivals });
    }
}
