//! A benchmark of the bare event loop: two state machines that do nothing but exchange messages.

use std::time::Duration;

use broker_core::config::BrokerConfig;
use broker_core::machine::{Channel, Context, Input, Instant, Machine, Now, Outbox, Output};
use broker_core::protocol::{EndQuorumEpochRequest, EndQuorumEpochResponse, ErrorCode};
use broker_core::random::Random;
use broker_core::trace::Event;
use broker_core::types::{LeaderEpoch, Listener, NodeId};
use sim_events::history::{At, Entry, Observer};
use sim_scenario::scenario::{Cluster, Hardware, Limits, Network, Scenario};

use super::{End, NewNode, Setup, engine};
use crate::address;
use crate::program::programs;

/// Sends about `messages` requests and responses between two nodes, hashed into the digest like any others, and
/// returns how many were delivered.
pub fn ping_pong(messages: u64) -> u64 {
    let mut scenario = bare_scenario(2);
    scenario.duration = Duration::from_secs(u64::from(u32::MAX));
    scenario.limits.events = messages;
    let setup = Setup {
        scenario: &scenario,
        plan: &Vec::new(),
        seed: 1,
        trace: false,
        gauge: None,
    };
    let factory = |new: NewNode| -> Box<dyn Machine> { Box::new(Ping::new(new)) };
    let report = engine::run(
        setup,
        programs(&scenario, &[]),
        Box::new(factory),
        None,
        &mut NullObserver,
    );
    assert!(matches!(report.end, End::Limit(_)), "{:?}", report.end);
    report.messages
}

/// A scenario with `brokers` brokers on zero-cost hardware, without load, topics or faults.
pub(crate) fn bare_scenario(brokers: u32) -> Scenario {
    Scenario {
        name: "bare".to_owned(),
        duration: Duration::from_secs(60),
        wait_for_timers: false,
        settle: Duration::from_secs(60),
        seeds: 0..1,
        cluster: Cluster {
            aliases: Vec::new(),
            brokers,
            combined_controllers: 1,
            config: BrokerConfig::default(),
            hardware: Hardware {
                cpu_per_request: Duration::ZERO,
                cpu_per_byte_ns: 0.0,
                nic_bytes_per_sec: u64::MAX,
                disk_bytes_per_sec: u64::MAX,
                fsync: Duration::ZERO,
                ..Hardware::default()
            },
            zone_latency: Duration::ZERO,
            network: Network {
                latency_min: Duration::from_micros(100),
                latency_mean: Duration::from_micros(200),
            },
            ..Cluster::blank()
        },
        limits: Limits {
            busy: None,
            after_violation: None,
            events: u64::MAX,
            records: u64::MAX,
            sim_time: Duration::from_secs(u64::from(u32::MAX)),
            memory: u64::MAX,
        },
        ..Scenario::blank()
    }
}

/// The node that receives the first request.
const PEER: NodeId = NodeId(2);

/// Responds to every request, and sends a new request after every response. Node 1 sends the first.
struct Ping {
    rng: Random,
    out: Outbox,
    round: i32,
}

impl Ping {
    fn new(new: NewNode) -> Ping {
        let mut out = Outbox::default();
        out.learn(PEER, Listener::Broker, address::endpoint(PEER, Listener::Broker));
        let (rng, round) = (new.random, 0);
        let mut ping = Ping { rng, out, round };
        if new.id == NodeId(1) {
            ping.send_next(new.now);
        }
        ping
    }

    fn send_next(&mut self, now: Now) {
        self.round = self.round.wrapping_add(1);
        let body = EndQuorumEpochRequest {
            leader: NodeId(1),
            epoch: LeaderEpoch(self.round),
            preferred_successors: Vec::new(),
        };
        let mut cx = Context::new(now, &mut self.rng, &mut self.out);
        cx.request(Channel::Client, PEER, body.into());
    }
}

impl Machine for Ping {
    fn handle(&mut self, now: Now, input: Input) {
        match input {
            Input::Request { reply_to, .. } => {
                let body = EndQuorumEpochResponse {
                    error: ErrorCode::None,
                    epoch: LeaderEpoch(0),
                };
                self.out.respond(reply_to, body.into());
                self.out.next_responded();
            }
            Input::Connected { connection } => {
                self.out.connected(connection);
            }
            Input::Response { .. } => self.send_next(now),
            _ => {}
        }
    }

    fn poll(&mut self) -> Option<Output> {
        self.out.poll()
    }

    fn deadline(&self) -> Option<Instant> {
        None
    }
}

/// An observer that ignores everything.
pub(super) struct NullObserver;

impl Observer for NullObserver {
    fn event(&mut self, _at: At, _node: NodeId, _event: &Event) {}

    fn entry(&mut self, _entry: &Entry) {}
}
