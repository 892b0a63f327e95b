//! A gateway that runs async code in simulated time, in place of real clients and the real clock.
//!
//! There are no wakers: every task is polled whenever the world has emitted something or a timer has expired.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::mem;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use broker_core::trace::Event;
use broker_core::types::NodeId;
use bytes::Bytes;
use futures::future::LocalBoxFuture;
use sim_events::history::{At, Entry, Observer, SimTime};
use sim_scenario::nemesis;
use sim_scenario::scenario::Scenario;
use sim_world::world;
use sim_world::world::external::{self, Arrival, Control, Emission, Gateway, GatewayLocation, State};

/// Runs a cluster until `main` returns.
pub fn run<T>(scenario: &Scenario, seed: u64, main: impl AsyncFnOnce(Host) -> Result<T, String>) -> Result<T, String> {
    let location = GatewayLocation {
        host: "127.0.0.1".to_owned(),
        ports: vec![(9092..).take(scenario.cluster.brokers as usize).collect()],
        ends_with_duration: false,
        searches_stores: false,
    };
    let setup = world::Setup {
        scenario,
        plan: &nemesis::plan(scenario, seed),
        seed,
        trace: false,
        gauge: None,
    };
    let host = Host::default();
    let mut executor = Executor {
        main: pin!(main(host.clone())),
        host,
        tasks: Vec::new(),
        result: None,
    };
    let (report, ..) = external::run(setup, &location, &mut executor, Unobserved);
    let result = executor.result.take();
    result.unwrap_or_else(|| Err(format!("the trial ended first: {:?}", report.end)))
}

struct Unobserved;

impl Observer for Unobserved {
    fn event(&mut self, _: At, _: NodeId, _: &Event) {}

    fn entry(&mut self, _: &Entry) {}
}

/// The tasks' interface to the simulation: time, spawning, connections and control requests.
#[derive(Clone, Default)]
pub struct Host(Rc<RefCell<Shared>>);

#[derive(Default)]
struct Shared {
    now: Duration,
    /// The earliest timer that a task waits for.
    alarm: Option<Duration>,
    needs_poll: bool,
    spawned: Vec<LocalBoxFuture<'static, ()>>,
    arrivals: VecDeque<Arrival>,
    listening: BTreeSet<NodeId>,
    opened: u64,
    /// The open connections, each with the response that has not been read yet.
    connections: BTreeMap<u64, Option<Bytes>>,
    controls_sent: usize,
    replies: Vec<Result<State, String>>,
}

impl Host {
    pub fn now(&self) -> Duration {
        self.0.borrow().now
    }

    pub async fn sleep(&self, duration: Duration) {
        let end = self.now() + duration;
        self.wait(|shared| {
            if shared.now < end {
                shared.alarm = Some(shared.alarm.map_or(end, |alarm| alarm.min(end)));
            }
            (shared.now >= end).then_some(())
        })
        .await;
    }

    pub fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.0.borrow_mut().spawned.push(Box::pin(task));
        self.notify();
    }

    /// Makes the executor poll all tasks again, after a change that a task may be waiting for.
    pub fn notify(&self) {
        self.0.borrow_mut().needs_poll = true;
    }

    /// Waits until `condition` returns `Some`. Code that changes the condition must call [`Host::notify`].
    pub async fn until<T>(&self, mut condition: impl FnMut() -> Option<T>) -> T {
        self.wait(|_| condition()).await
    }

    pub async fn control(&self, control: Control) -> Result<State, String> {
        let number = {
            let mut shared = self.0.borrow_mut();
            shared.arrivals.push_back(Arrival::Control(control));
            shared.controls_sent += 1;
            shared.controls_sent - 1
        };
        self.wait(|shared| shared.replies.get(number).cloned()).await
    }

    /// Returns `None` if the broker refuses connections.
    pub fn connect(&self, broker: NodeId) -> Option<Connection> {
        let mut shared = self.0.borrow_mut();
        shared.listening.get(&broker)?;
        shared.opened += 1;
        let connection = shared.opened;
        shared.connections.insert(connection, None);
        shared.arrivals.push_back(Arrival::Connected {
            connection,
            client: 0,
            broker,
        });
        Some(Connection(self.clone(), connection))
    }

    async fn wait<T>(&self, mut condition: impl FnMut(&mut Shared) -> Option<T>) -> T {
        poll_fn(|_| condition(&mut self.0.borrow_mut()).map_or(Poll::Pending, Poll::Ready)).await
    }
}

pub struct Connection(Host, u64);

impl Connection {
    pub fn is_open(&self) -> bool {
        self.0.0.borrow().connections.contains_key(&self.1)
    }

    /// Sends a request frame, given without its size prefix.
    pub fn send(&self, frame: Bytes) {
        let connection = self.1;
        let mut shared = self.0.0.borrow_mut();
        shared.arrivals.push_back(Arrival::Frame { connection, frame });
    }

    /// The next response, including its size prefix, or `None` once the connection is closed.
    pub async fn receive(&self) -> Option<Bytes> {
        let received = |shared: &mut Shared| match shared.connections.get_mut(&self.1) {
            Some(response) => response.take().map(Some),
            None => Some(None),
        };
        self.0.wait(received).await
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let mut shared = self.0.0.borrow_mut();
        if shared.connections.remove(&self.1).is_some() {
            shared.arrivals.push_back(Arrival::Disconnected { connection: self.1 });
        }
    }
}

struct Executor<'a, F: Future> {
    host: Host,
    main: Pin<&'a mut F>,
    tasks: Vec<LocalBoxFuture<'static, ()>>,
    result: Option<F::Output>,
}

impl<F: Future> Executor<'_, F> {
    fn poll(&mut self) {
        let mut context = Context::from_waker(Waker::noop());
        self.host.0.borrow_mut().alarm = None;
        if let Poll::Ready(result) = self.main.as_mut().poll(&mut context) {
            self.result = Some(result);
        }
        self.tasks.append(&mut self.host.0.borrow_mut().spawned);
        self.tasks
            .retain_mut(|task| task.as_mut().poll(&mut context).is_pending());
    }
}

impl<F: Future> Gateway for Executor<'_, F> {
    fn next(&mut self, until: SimTime) -> Option<(SimTime, Arrival)> {
        loop {
            let mut shared = self.host.0.borrow_mut();
            let end = self.result.is_some().then(|| Arrival::Abort("done".to_owned()));
            if let Some(arrival) = end.or_else(|| shared.arrivals.pop_front()) {
                return Some((SimTime::after(shared.now), arrival));
            }
            if !mem::take(&mut shared.needs_poll) {
                shared.now = shared.alarm.filter(|alarm| SimTime::after(*alarm) <= until)?;
            }
            drop(shared);
            self.poll();
        }
    }

    fn emit(&mut self, now: SimTime, emission: Emission) {
        let mut shared = self.host.0.borrow_mut();
        (shared.now, shared.needs_poll) = (now.since(SimTime(0)), true);
        match emission {
            Emission::Listening { broker, is_open: true } => drop(shared.listening.insert(broker)),
            Emission::Listening { broker, is_open: false } => drop(shared.listening.remove(&broker)),
            Emission::Finished { connection, response } => {
                shared
                    .connections
                    .entry(connection)
                    .and_modify(|unread| *unread = response);
            }
            Emission::Close { connection, .. } => drop(shared.connections.remove(&connection)),
            Emission::Reply(reply) => shared.replies.push(reply),
            Emission::LoginStep { .. } | Emission::Revoked { .. } => unreachable!("nobody logs in"),
            Emission::Ready
            | Emission::Broker(_)
            | Emission::Process { .. }
            | Emission::Clocks { .. }
            | Emission::Fork(_)
            | Emission::Stalls { .. }
            | Emission::Input { .. }
            | Emission::Disk { .. }
            | Emission::Stream { .. } => {}
        }
    }
}
