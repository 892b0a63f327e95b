//! The thread that owns the sockets, the clock and the processes of one trial.

mod controls;
mod processes;
mod sockets;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::time::{Duration, Instant};

use mio::{Events, Poll, Token, Waker};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use sim_history::history::SimTime;
use sim_world::world::external::{Arrival, Emission};

use crate::listener::Listener;
use crate::pacing::{Paced, Request, Tick};
use crate::process::Command;
use controls::Controls;
use processes::Processes;
use sockets::Sockets;

/// The world may run this far ahead of real time, which is the resolution of a poll's timeout.
const LEAD: Duration = Duration::from_millis(1);
/// How often signals, exits and deadlines are looked at.
const HOUSEKEEPING: Duration = Duration::from_millis(20);
/// A world that is later than this has not kept up with real time.
const MAX_LAG: Duration = Duration::from_secs(1);

const WAKER: Token = Token(0);
/// The kinds of the other tokens, in their two lowest bits.
const LISTENER: usize = 1;
const CONNECTION: usize = 2;
const CONTROL: usize = 3;

fn token(kind: usize, number: u64) -> Token {
    Token((number as usize) << 2 | kind)
}

/// What a trial needs of the real world.
pub struct Options {
    /// The address that brokers listen on.
    pub bind: IpAddr,
    /// The host that clients are told to connect to.
    pub host: String,
    /// The port of broker 1 for client 0, with the other brokers after it. 0 picks free ones, as other clients always get.
    pub port: u16,
    /// The port of the control endpoint, or 0.
    pub control_port: u16,
    /// How many brokers there are.
    pub brokers: u32,
    /// What to run for each client. One without a command counts as having exited, except client 0.
    pub commands: Vec<Option<Command>>,
    /// For `TRIAL_SEED`.
    pub seed: u64,
    /// Set when the user asks the trial to end.
    pub interrupted: Arc<AtomicBool>,
    /// What that means.
    pub on_interrupt: Stop,
}

/// How an interrupted trial ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stop {
    /// It heals and is judged.
    Judge,
    /// It is inconclusive.
    Abort,
}

/// Where a trial listens.
#[derive(Clone, Debug)]
pub struct Addresses {
    /// The advertised host.
    pub host: String,
    /// For each client the port of each broker.
    pub ports: Vec<Vec<u16>>,
    /// The URL of the control endpoint.
    pub control: String,
}

impl Addresses {
    /// `bootstrap.servers` for a client.
    #[must_use]
    pub fn bootstrap(&self, client: usize) -> String {
        let host = if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            self.host.clone()
        };
        let servers: Vec<String> = self.ports[client].iter().map(|port| format!("{host}:{port}")).collect();
        servers.join(",")
    }
}

/// The real side of one trial. [`Reactor::run`] it on a thread outside the simulator.
pub struct Reactor {
    poll: Poll,
    requests: Receiver<Request>,
    ticks: Sender<Tick>,
    addresses: Addresses,
    sockets: Sockets,
    controls: Controls,
    processes: Processes,
    interrupted: Option<(Arc<AtomicBool>, Stop)>,
    /// An instant and the trial's time then, once the cluster is ready.
    origin: Option<(Instant, SimTime)>,
    /// The time that the world waits for.
    awaited: Option<SimTime>,
    arrivals: Vec<(SimTime, Arrival)>,
    /// Lag is reported again only after this time, or when it has doubled.
    reported_lag: (SimTime, Duration),
}

impl Reactor {
    /// Takes the ports. They refuse connections until the world opens them.
    ///
    /// # Errors
    /// When a port is taken.
    pub fn bind(options: Options) -> io::Result<(Reactor, Paced)> {
        // The usual soft limit of 1,024 files is less than the connections that are allowed.
        let limit = getrlimit(Resource::Nofile);
        let current = limit
            .current
            .map(|files| files.max(limit.maximum.unwrap_or(u64::MAX).min(65_536)));
        let _ = setrlimit(Resource::Nofile, Rlimit { current, ..limit });

        let mut listeners = Vec::new();
        for client in 0..options.commands.len() {
            for broker in 0..options.brokers {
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
        let (poll, mut control) = (
            Poll::new()?,
            Listener::bind((Ipv4Addr::LOCALHOST, options.control_port).into())?,
        );
        control.set_open(true, poll.registry(), token(CONTROL, 0))?;
        let ports = listeners
            .chunks(options.brokers as usize)
            .map(|of| of.iter().map(Listener::port).collect());
        let addresses = Addresses {
            host: options.host,
            ports: ports.collect(),
            control: format!("http://127.0.0.1:{}", control.port()),
        };
        let ((request, requests), (ticks, tick)) = (mpsc::channel(), mpsc::channel());
        let paced = Paced::new(request, tick, Waker::new(poll.registry(), WAKER)?);
        let reactor = Reactor {
            poll,
            requests,
            ticks,
            sockets: Sockets::new(listeners, options.brokers as usize),
            controls: Controls::new(control),
            processes: Processes::new(options.commands, addresses.clone(), options.seed),
            addresses,
            interrupted: Some((options.interrupted, options.on_interrupt)),
            origin: None,
            awaited: None,
            arrivals: Vec::new(),
            reported_lag: (SimTime(0), Duration::ZERO),
        };
        Ok((reactor, paced))
    }

    /// Where it listens.
    #[must_use]
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Serves until its [`Paced`] is dropped, and then kills the processes that are left. `ready` is called when the cluster
    /// is, and `warn` with the reason whenever a client's connection is closed for a fault of its own.
    ///
    /// # Errors
    /// When a port cannot be opened again, or polling fails.
    pub fn run(mut self, mut ready: impl FnMut(&Addresses), mut warn: impl FnMut(&str)) -> io::Result<()> {
        let (mut events, mut housekeeping) = (Events::with_capacity(256), Instant::now());
        loop {
            let timeout = self.timeout(housekeeping);
            match self.poll.poll(&mut events, Some(timeout)) {
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
            let (now, mut arrivals) = (Instant::now(), Vec::new());
            loop {
                match self.requests.try_recv() {
                    Ok(Request::Wait(until)) => self.awaited = Some(until),
                    Ok(Request::Emit(emissions)) => {
                        for (time, emission) in emissions {
                            self.carry_out(now, time, emission, &mut ready)?;
                        }
                    }
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => return Ok(()),
                }
            }
            let registry = self.poll.registry();
            for event in &events {
                let Token(token) = event.token();
                match token & 3 {
                    LISTENER => self.sockets.accept(token >> 2, registry, now, &mut arrivals),
                    CONNECTION => self.sockets.touch(token as u64 >> 2),
                    CONTROL => self.controls.serve(registry, now, &mut arrivals),
                    _ => {}
                }
            }
            self.sockets.serve(now, &mut arrivals);
            if now >= housekeeping {
                housekeeping = now + HOUSEKEEPING;
                self.keep_house(now, &mut arrivals);
            }
            self.sockets.take_warnings().iter().for_each(|warning| warn(warning));
            self.tick(arrivals);
        }
    }

    fn time(&self, now: Instant) -> SimTime {
        self.origin.map_or(SimTime(0), |(instant, time)| time + (now - instant))
    }

    fn timeout(&self, housekeeping: Instant) -> Duration {
        let now = Instant::now();
        let awaited = self
            .awaited
            .map_or(HOUSEKEEPING, |until| until.since(self.time(now) + LEAD));
        if self.sockets.has_work() {
            Duration::ZERO
        } else {
            awaited.min(housekeeping - now)
        }
    }

    fn carry_out(
        &mut self,
        now: Instant,
        time: SimTime,
        emission: Emission,
        ready: impl FnOnce(&Addresses),
    ) -> io::Result<()> {
        match emission {
            Emission::Ready => {
                self.origin = Some((now, time));
                ready(&self.addresses);
                self.processes.begin(now);
            }
            Emission::Listening { broker, is_open } => self.sockets.set_open(broker, is_open, self.poll.registry())?,
            Emission::Finished { connection, response } => self.sockets.finish(connection, response),
            Emission::Close { connection, reason } => self.sockets.close(connection, reason, now),
            Emission::Process { client, run, order } => self.processes.order(client, run, order, now),
            Emission::Reply(result) => self.controls.reply(result),
        }
        Ok(())
    }

    fn keep_house(&mut self, now: Instant, arrivals: &mut Vec<Arrival>) {
        let registry = self.poll.registry();
        self.sockets.keep_house(registry, now, arrivals);
        self.controls.serve(registry, now, arrivals);
        match self.interrupted.take_if(|(flag, _)| flag.load(Ordering::Relaxed)) {
            Some((_, Stop::Judge)) => self.processes.finish(now),
            Some((_, Stop::Abort)) => arrivals.push(Arrival::Abort("it was interrupted".to_owned())),
            None => {}
        }
        self.processes
            .report_exits(now, |client| self.sockets.is_connected(client), arrivals);
    }

    /// Lets the world go on if its time has come or anything has arrived.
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
        // A world that has ended shows at the next request.
        let _ = self.ticks.send(Tick { horizon, arrivals });
    }
}
