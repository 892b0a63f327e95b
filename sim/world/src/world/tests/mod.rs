//! Tests of the world with "puppets" as servers: state machines that follow a script, and report every input.

mod connections;
mod crash;
mod determinism;
mod faults;
mod hardware;
mod machines;
mod programs;
mod traffic;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use broker_core::disk::{DiskOp, DiskReply, FileName, OpId};
use broker_core::machine::{Channel, Context, HaltReason, Input, Instant, Machine, Now, Outbox, Output, ReplyTo};
use broker_core::protocol::{
    ErrorCode, IsolationLevel, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, OffsetSpec,
    Request, Response,
};
use broker_core::trace::{self, Event};
use broker_core::types::{LeaderEpoch, Listener, NodeId, Offset, Timestamp, TopicId, TopicPartition};
use sim_events::history::{At, Entry, Environment, ResponseAnomaly, What};
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::partition::Partition;
use sim_scenario::faults::pause::Pause;
use sim_scenario::faults::power_loss::PowerLoss;
use sim_scenario::faults::restart::Restart;
use sim_scenario::faults::slow_disk::SlowDisk;
use sim_scenario::faults::{Fault, PlannedFault, Target};

use super::pingpong::bare_scenario;
use super::*;
use crate::address;
use crate::program::{
    Clock, ConsumerClient, ConsumerConfig, Env, Instances, OwnProgram, ProducerClient, ProducerConfig, Random,
};

/// An action in a puppet's script.
#[derive(Clone)]
enum Action {
    /// Sends a request: the destination node, the request's number, and its number of entries.
    Request(u32, u64, usize),
    /// Closes the puppet's connection to this node.
    Disconnect(u32),
    /// Starts a disk operation.
    Disk(DiskOp),
    /// Halts the puppet.
    Halt,
    /// Only wakes the puppet.
    Nothing,
}

/// The request number that postpones the receiver's next action by 300 ms.
const POSTPONE: u64 = 1_000_000;

/// The request number whose response is sent after that of the next request.
const LATE: u64 = 1_000_001;

/// The size of a request with one entry, and of every response, in bytes.
const SMALL: u64 = 80;
/// The size of each further entry, in bytes.
const ENTRY: u64 = 48;

/// Maps a node and an incarnation to its actions, each with its time since the process started.
type Script = Rc<dyn Fn(u32, u32) -> Vec<(Duration, Action)>>;

/// A state machine that follows a script, responds to every request immediately, and reports its inputs.
struct Puppet {
    born: Instant,
    script: VecDeque<(Duration, Action)>,
    rng: Random,
    out: Outbox,
    /// A request whose response is held back until after the next one.
    late: Option<(ReplyTo, u64)>,
    _alive: Rc<()>,
}

/// The kinds of event that puppets report, encoded as the topic ids of `Flushed` events.
const SENT: u64 = 901;
const REQUEST: u64 = 902;
const RESPONSE: u64 = 903;
const CLOSED: u64 = 904;
const UNREACHABLE: u64 = 905;
const DISK: u64 = 906;
const WOKEN: u64 = 907;
const LENGTH: u64 = 908;

impl Puppet {
    /// Reports an event about `peer`, with a number.
    fn emit(&mut self, kind: u64, peer: u32, number: u64) {
        self.out.trace(Event::Flushed(trace::Flushed {
            partition: TopicPartition::new(TopicId(kind.into()), peer as i32),
            end: Offset(number as i64),
        }));
    }

    fn act(&mut self, now: Now, act: Action) {
        match act {
            Action::Request(to, number, entries) => {
                let partition = TopicPartition::new(TopicId(number.into()), 0);
                let body = ListOffsetsRequest {
                    isolation: IsolationLevel::ReadUncommitted,
                    partitions: vec![(partition, None, OffsetSpec::Latest); entries],
                };
                self.emit(SENT, to, number);
                let mut cx = Context::new(now, &mut self.rng, &mut self.out);
                cx.request(Channel::Client, NodeId(to), body.into());
            }
            Action::Disconnect(from) => self.out.disconnect(Channel::Client, NodeId(from)),
            Action::Disk(what) => {
                self.out.disk(what);
            }
            Action::Halt => self.out.halt(HaltReason::DuplicateBrokerId),
            Action::Nothing => self.emit(WOKEN, 0, 0),
        }
    }

    fn respond(&mut self, to: ReplyTo, number: u64) {
        let respond = ListOffsetsPartitionResponse {
            partition: TopicPartition::new(TopicId(number.into()), 0),
            error: ErrorCode::None,
            offset: Some(Offset(number as i64)),
            timestamp: Timestamp::NONE,
            leader_epoch: Some(LeaderEpoch(0)),
        };
        let body = ListOffsetsResponse {
            partitions: vec![respond],
        };
        self.out.respond(to, body.into());
    }
}

impl Machine for Puppet {
    fn handle(&mut self, now: Now, input: Input) {
        match input {
            Input::Request {
                reply_to,
                body: Request::ListOffsets(body),
            } => {
                let number = body.partitions[0].0.topic.0 as u64;
                if let (POSTPONE, Some((after, _))) = (number, self.script.front_mut()) {
                    *after += MS * 300;
                }
                self.emit(REQUEST, reply_to.node.0, number);
                if number == LATE {
                    self.late = Some((reply_to, number));
                    return;
                }
                self.respond(reply_to, number);
                if let Some((reply_to, number)) = self.late.take() {
                    self.respond(reply_to, number);
                }
            }
            Input::Response {
                connection,
                body: Response::ListOffsets(body),
                ..
            } => {
                let (from, _) = self.out.peer(connection).expect("puppets close no connections");
                self.emit(RESPONSE, from.0, body.partitions[0].partition.topic.0 as u64);
            }
            Input::Closed { connection, .. } => match self.out.closed(connection) {
                Some((peer, _)) => self.emit(UNREACHABLE, peer.0, 0),
                None => self.emit(CLOSED, 0, 0),
            },
            Input::Disk {
                op: OpId(op), result, ..
            } => match result.expect("puppets have good disks") {
                DiskReply::Files(files) => self.emit(LENGTH, 0, files.iter().map(|(_, len)| len).sum()),
                DiskReply::Data(_) | DiskReply::Done => self.emit(DISK, 0, op),
            },
            Input::Wake => {
                while self
                    .script
                    .front()
                    .is_some_and(|(after, _)| self.born + *after <= now.monotonic)
                {
                    let (_, act) = self.script.pop_front().expect("just seen");
                    self.act(now, act);
                }
            }
            Input::Opened { .. } | Input::LoggedIn { .. } => {}
            Input::Connected { connection } => {
                self.out.connected(connection);
            }
            Input::Stop => self.out.halt(HaltReason::Stopped),
            // Ignore the clients' requests for metadata, topics and so on.
            Input::Request { .. } | Input::Response { .. } | Input::Sent { .. } => {}
        }
    }

    fn poll(&mut self) -> Option<Output> {
        self.out.poll()
    }

    fn deadline(&self) -> Option<Instant> {
        self.script.front().map(|(after, _)| self.born + *after)
    }
}

/// An event that a puppet reported, or an action of the environment.
#[derive(Clone, PartialEq, Debug)]
struct Observation {
    /// The simulated time, in nanoseconds.
    time: u64,
    node: u32,
    what: String,
}

/// An observer that keeps everything.
#[derive(Default)]
struct Recorder {
    seen: Vec<Observation>,
    entries: Vec<Entry>,
    /// The time from which the observer reports the cluster as settled.
    settles_at: u64,
}

impl Observer for Recorder {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        let Event::Flushed(trace::Flushed { partition, end }) = event else {
            return;
        };
        let (peer, number) = (partition.partition, end);
        let what = match partition.topic.0 as u64 {
            SENT => format!("sends {number} to {peer}"),
            REQUEST => format!("request {number} from {peer}"),
            RESPONSE => format!("response {number} from {peer}"),
            CLOSED => "closed".to_owned(),
            UNREACHABLE => format!("unreachable {peer}"),
            DISK => format!("disk {number}"),
            WOKEN => "woken".to_owned(),
            LENGTH => format!("files of {number} bytes"),
            // Ignore the real `Flushed` events of brokers.
            _ => return,
        };
        self.see(at, node, what);
    }

    fn entry(&mut self, entry: &Entry) {
        if let What::Environment(what) = &entry.what
            && *what != Environment::Started
        {
            self.see(entry.at, entry.process, format!("{what:?}"));
        }
        self.entries.push(entry.clone());
    }

    fn congested(&mut self, at: At) {
        self.see(at, NodeId::default(), "a network card is full".to_owned());
    }

    fn response_anomaly(&mut self, at: At, node: NodeId, client: NodeId, how: ResponseAnomaly) {
        let what = match how {
            ResponseAnomaly::Overtaken => format!("answers {client} out of order"),
            ResponseAnomaly::Unanswered(api, _) => format!("leaves {api:?} of {client} unanswered"),
            ResponseAnomaly::TimedOutEarly(api, ..) => format!("gives {api:?} of {client} up early"),
        };
        self.see(at, node, what);
    }

    fn settled(&self, now: At) -> Result<(), Vec<String>> {
        match now.time.0 >= self.settles_at {
            true => Ok(()),
            false => Err(vec!["the witness waits".to_owned()]),
        }
    }
}

impl Recorder {
    fn see(&mut self, at: At, node: NodeId, what: String) {
        self.seen.push(Observation {
            time: at.time.0,
            node: node.0,
            what,
        });
    }
}

/// A trial with puppets.
struct TestTrial {
    scenario: Scenario,
    plan: FaultPlan,
    seed: u64,
    script: Script,
    settles_at: Duration,
    /// Programs in addition to the scenario's: `custom/1`, `second/1`, …
    programs: Vec<(Library, Main)>,
}

/// The library that a test's program runs on.
#[derive(Clone)]
enum Library {
    Producer(Box<ProducerConfig>),
    Consumer(Box<ConsumerConfig>),
}

/// The environment of a test's program.
struct ProgramEnv {
    clock: Clock,
    random: Random,
    producer: Option<ProducerClient>,
    consumer: Option<ConsumerClient>,
}

/// A test's program.
type Main = Arc<dyn Fn(ProgramEnv) -> std::pin::Pin<Box<dyn Future<Output = ()>>> + Send + Sync>;

impl ProgramEnv {
    fn new(env: Env, library: &Library) -> ProgramEnv {
        let (producer, consumer) = match library {
            Library::Producer(config) => (Some(env.producer((**config).clone())), None),
            Library::Consumer(config) => (None, Some(env.consumer((**config).clone()))),
        };
        ProgramEnv {
            clock: env.clock,
            random: env.random,
            producer,
            consumer,
        }
    }
}

/// The result of a test trial.
struct TestResult {
    report: Report,
    seen: Vec<Observation>,
    entries: Vec<Entry>,
    /// Puppets that outlived the run.
    survivors: usize,
}

impl TestTrial {
    /// A two-second trial with three servers, zero-cost hardware and a latency of 1 ms.
    fn new(script: impl Fn(u32, u32) -> Vec<(Duration, Action)> + 'static) -> TestTrial {
        let mut scenario = bare_scenario(3);
        scenario.duration = Duration::from_secs(2);
        scenario.cluster.network.latency_min = MS;
        scenario.cluster.network.latency_mean = MS;
        TestTrial {
            scenario,
            plan: Vec::new(),
            seed: 1,
            script: Rc::new(script),
            settles_at: Duration::ZERO,
            programs: Vec::new(),
        }
    }

    /// A trial in which the servers have no script.
    fn idle() -> TestTrial {
        TestTrial::new(|_, _| Vec::new())
    }

    /// A trial in which every incarnation of node 1 follows `script`, and the other servers have none.
    fn on_node_1(script: Vec<(Duration, Action)>) -> TestTrial {
        TestTrial::new(move |node, _| if node == 1 { script.clone() } else { Vec::new() })
    }

    fn fault(mut self, at: Duration, until: Option<Duration>, fault: impl Into<Fault>) -> TestTrial {
        let fault = fault.into();
        self.plan.push(PlannedFault::once(at, until, fault));
        self
    }

    fn run(&self) -> TestResult {
        self.run_traced(false)
    }

    fn run_traced(&self, trace: bool) -> TestResult {
        let (node_factory, alive) = self.puppets();
        self.run_with(trace, node_factory, alive)
    }

    /// Runs the trial with simulated brokers instead of puppets.
    fn run_with_brokers(&self, trace: bool) -> TestResult {
        self.run_with(trace, brokers(&self.scenario), Rc::new(()))
    }

    fn puppets(&self) -> (NodeFactory, Rc<()>) {
        let alive = Rc::new(());
        let (script, counted) = (Rc::clone(&self.script), Rc::clone(&alive));
        let runs = RefCell::new(broker_core::sorted::SortedMap::new());
        let factory = move |new: NewNode| -> Box<dyn Machine> {
            let run: u32 = {
                let mut runs = runs.borrow_mut();
                let run = runs.entry(new.id).or_insert(0);
                *run += 1;
                *run - 1
            };
            let mut out = Outbox::default();
            for node in (1..20).map(NodeId) {
                out.learn(node, Listener::Broker, address::endpoint(node, Listener::Broker));
            }
            Box::new(Puppet {
                born: new.now.monotonic,
                script: script(new.id.0, run).into(),
                rng: new.random,
                out,
                late: None,
                _alive: Rc::clone(&counted),
            })
        };
        (Box::new(factory), alive)
    }

    fn run_with(&self, trace: bool, node_factory: NodeFactory, alive: Rc<()>) -> TestResult {
        let mut user_programs = Vec::new();
        for (name, (library, main)) in ["custom", "second", "third"].into_iter().zip(&self.programs) {
            let (library, main) = (library.clone(), Arc::clone(main));
            let main = move |env| main(ProgramEnv::new(env, &library));
            user_programs.push(OwnProgram::new(name.to_owned(), Instances::default(), main));
        }
        let cast = programs(&self.scenario, &user_programs);
        let setup = Setup {
            scenario: &self.scenario,
            plan: &self.plan,
            seed: self.seed,
            trace,
            gauge: None,
        };
        let mut recorder = Recorder {
            settles_at: self.settles_at.as_nanos() as u64,
            ..Recorder::default()
        };
        let report = engine::run(setup, cast, node_factory, None, &mut recorder);
        TestResult {
            report,
            seen: recorder.seen,
            entries: recorder.entries,
            survivors: Rc::strong_count(&alive) - 1,
        }
    }
}

impl TestResult {
    /// The times at which any node reported `what`, in nanoseconds.
    fn times(&self, what: &str) -> Vec<u64> {
        let seen = self.seen.iter().filter(|seen| seen.what == what);
        seen.map(|seen| seen.time).collect()
    }

    /// The events of a node in `from..to`, without their times.
    fn events(&self, node: u32, from: Duration, to: Duration) -> Vec<&str> {
        let range = from.as_nanos() as u64..to.as_nanos() as u64;
        let seen = self
            .seen
            .iter()
            .filter(|seen| seen.node == node && range.contains(&seen.time));
        seen.map(|seen| seen.what.as_str()).collect()
    }

    fn all_events(&self, node: u32) -> Vec<&str> {
        self.events(node, Duration::ZERO, FOREVER)
    }

    /// The entries for the starts of a node's process.
    fn starts(&self, node: u32) -> impl Iterator<Item = &Entry> {
        let entries = self.entries.iter().filter(move |entry| entry.process == NodeId(node));
        entries.filter(|entry| matches!(entry.what, What::Environment(Environment::Started)))
    }

    /// When a node first reported `what`, in nanoseconds.
    fn time(&self, node: u32, what: &str) -> u64 {
        let seen = self.seen.iter().find(|seen| seen.node == node && seen.what == what);
        seen.unwrap_or_else(|| panic!("{node} never had `{what}`: {:#?}", self.seen))
            .time
    }

    /// The microseconds between two events.
    fn micros(&self, from: (u32, &str), to: (u32, &str)) -> f64 {
        (self.time(to.0, to.1) as f64 - self.time(from.0, from.1) as f64) / 1e3
    }
}

const US: Duration = Duration::from_micros(1);
const MS: Duration = Duration::from_millis(1);
const S: Duration = Duration::from_secs(1);
const FOREVER: Duration = Duration::from_secs(1 << 30);

/// The file that puppets write.
const FILE: FileName = FileName::QuorumState;

/// Sends a request with one entry at the time `at`.
fn request(at: Duration, to: u32, number: u64) -> (Duration, Action) {
    (at, Action::Request(to, number, 1))
}

fn write(at: u64, len: usize) -> Action {
    Action::Disk(DiskOp::Write {
        file: FILE,
        at,
        bytes: vec![7; len].into(),
    })
}

fn sync() -> Action {
    Action::Disk(DiskOp::Sync { file: FILE })
}

fn list() -> Action {
    Action::Disk(DiskOp::List)
}

#[test]
fn messages_go_round() {
    assert!(ping_pong(10_000) >= 9_999);
}
