//! Runs Trial's client through a situation, in simulated time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use broker_core::machine::{CloseReason, ConnectionId, Input, Instant, Machine, Now, Output, RequestId};
use broker_core::types::{NodeId, Timestamp};

use crate::cluster::{Cluster, Reply};
use crate::situation::{Client, Situation};
use crate::transcript::Transcript;

mod consumer;
mod producer;

const TICK: Duration = Duration::from_millis(1);

/// The counterpart of `Application.java` for Trial's client: a single thread that runs commands and reports what it
/// observes.
trait Application {
    fn machine(&mut self) -> &mut dyn Machine;

    /// Whether the application is blocked in a call, so that the next command has to wait.
    fn is_blocked(&self) -> bool;

    fn command(&mut self, now: Now, command: &[&str]);

    /// Advances the application, and returns its new observations as transcript lines.
    fn run(&mut self, now: Now) -> Vec<String>;
}

pub fn run(situation: &Situation) -> Transcript {
    let mut application: Box<dyn Application> = match situation.client {
        Client::Producer => Box::new(producer::ProducerApp::new(&situation.config)),
        Client::Consumer => Box::new(consumer::ConsumerApp::new(&situation.config)),
    };
    let (mut cluster, mut peers, mut commands) = (Cluster::new(situation.version), BTreeMap::new(), VecDeque::new());
    let (mut elapsed, mut transcript) = (Duration::ZERO, Transcript::new());
    for step in &situation.steps {
        cluster.begin_step();
        commands.extend(step.commands().filter(|command| !cluster.command(command)));
        let end = elapsed + step.duration();
        while elapsed < end {
            elapsed += TICK;
            let now = Now {
                monotonic: Instant(0) + elapsed,
                wall: Timestamp(1_700_000_000_000 + elapsed.as_millis() as i64),
            };
            while !application.is_blocked()
                && let Some(command) = commands.pop_front()
            {
                application.command(now, &command);
            }
            application.run(now).into_iter().for_each(|line| cluster.observe(line));
            exchange(application.machine(), &mut cluster, &mut peers, now, elapsed);
        }
        transcript.push((step.0.clone(), cluster.lanes(elapsed)));
    }
    transcript
}

/// Passes requests to the cluster and its replies back.
fn exchange(
    machine: &mut dyn Machine,
    cluster: &mut Cluster,
    peers: &mut BTreeMap<u64, NodeId>,
    now: Now,
    elapsed: Duration,
) {
    let number = |(ConnectionId::Inbound(number) | ConnectionId::Outbound(number))| number;
    for (number, reply) in cluster.poll(elapsed) {
        let connection = ConnectionId::Outbound(number);
        let input = match reply {
            Reply::Response { id, body } => Input::Response {
                connection,
                id: RequestId(id),
                body: *body,
            },
            Reply::Close => Input::Closed {
                connection,
                reason: CloseReason::Peer,
            },
        };
        machine.handle(now, input);
    }
    if machine.deadline().is_some_and(|at| at <= now.monotonic) {
        machine.handle(now, Input::Wake);
    }
    while let Some(output) = machine.poll() {
        match output {
            Output::Open { connection, to, .. } => {
                peers.insert(number(connection), to);
                machine.handle(now, Input::Connected { connection });
            }
            Output::Close { connection } => cluster.closed(number(connection)),
            Output::Request { connection, id, body } => {
                if !body.expects_response() {
                    machine.handle(now, Input::Sent { connection, id });
                }
                cluster.receive(number(connection), peers[&number(connection)], id.0, body, elapsed);
            }
            _ => {}
        }
    }
}
