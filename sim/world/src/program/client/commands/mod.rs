//! An operator's commands. Unlike the admin client's queued operations, they run concurrently, and may fail.

mod election;
mod offset_reset;
mod tool;

use std::time::Duration;

use broker_core::machine::{Channel, Context, Instant, RequestId};
use broker_core::protocol::{MetadataRequest, MetadataResponse, Request, Response};
use broker_core::types::{NodeId, TopicPartition};
use sim_scenario::faults::Scope;

pub(crate) use election::Election;
pub(crate) use offset_reset::OffsetReset;
use tool::{Leaders, Step};
pub(crate) use tool::{Outcome, Tool};

/// Commands use separate connections, so that the admin client's queued operations cannot delay them.
pub(super) const CHANNEL: Channel = Channel::Coordinator;
/// No attempt begins once the command has run for this long (`default.api.timeout.ms`).
const API_TIMEOUT: Duration = Duration::from_secs(60);
/// The initial timeout of a read. Each expiry extends it by the same amount, in case the network is slow.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// Longer than the read timeout, because a write also waits for replication.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
const BACKOFF: Duration = Duration::from_millis(200);

/// One run of a tool. Each attempt starts by fetching metadata from the next broker.
pub(super) struct Command {
    /// The number, in the fault plan, of the fault that runs this command.
    pub(super) fault: usize,
    pub(super) outcome: Option<Outcome>,
    /// When the next attempt begins, unless a response arrives.
    pub(super) deadline: Instant,
    scope: Scope,
    tool: Box<dyn Tool>,
    began: Instant,
    attempts: usize,
    read_timeout: Duration,
    in_flight: Option<(RequestId, NodeId)>,
    has_written: bool,
    /// Whether an earlier attempt has sent a write, whose result is unknown.
    is_in_doubt: bool,
}

impl Command {
    pub(super) fn new(now: Instant, fault: usize, scope: Scope, tool: Box<dyn Tool>) -> Command {
        Command {
            fault,
            outcome: None,
            deadline: now,
            scope,
            tool,
            began: now,
            attempts: 0,
            read_timeout: READ_TIMEOUT,
            in_flight: None,
            has_written: false,
            is_in_doubt: false,
        }
    }

    /// Begins an attempt if one is due.
    pub(super) fn on_wake(&mut self, cx: &mut Context<'_>, brokers: &[NodeId]) {
        if cx.now < self.deadline {
            return;
        }
        if self.in_flight.take().is_some() {
            self.read_timeout += READ_TIMEOUT;
        }
        self.is_in_doubt = self.has_written;
        if cx.now.since(self.began) >= API_TIMEOUT {
            return self.take_step(cx, Step::no_effect("it timed out"));
        }
        let broker = brokers[self.attempts % brokers.len()];
        self.attempts += 1;
        let request = MetadataRequest {
            topics: None,
            allow_auto_topic_creation: false,
        };
        self.take_step(cx, Step::Read(broker, request.into()));
    }

    pub(super) fn on_response(&mut self, cx: &mut Context<'_>, id: RequestId, response: &Response) {
        let Some((_, broker)) = self.in_flight.take_if(|(awaited, _)| *awaited == id) else {
            return;
        };
        let step = match response {
            Response::Metadata(metadata) => match self.leaders(metadata) {
                leaders if leaders.is_empty() => Step::no_effect("there is no such partition"),
                leaders => self.tool.begin(broker, leaders),
            },
            _ => self.tool.on_response(cx.wall, response),
        };
        self.take_step(cx, step);
    }

    pub(super) fn on_closed(&mut self, now: Instant, broker: NodeId) {
        if self
            .in_flight
            .take_if(|(_, destination)| *destination == broker)
            .is_some()
        {
            self.deadline = now + BACKOFF;
        }
    }

    fn leaders(&self, metadata: &MetadataResponse) -> Leaders {
        let mut leaders = Leaders::new();
        for topic in &metadata.topics {
            for partition in &topic.partitions {
                if let Some(id) = topic.id
                    && self.scope.contains(&topic.name.0, partition.index.0)
                {
                    leaders.insert(TopicPartition::new(id, partition.index.0), partition.leader);
                }
            }
        }
        leaders
    }

    fn take_step(&mut self, cx: &mut Context<'_>, step: Step) {
        match step {
            Step::Read(broker, request) => self.send(cx, broker, request, self.read_timeout),
            Step::Write(broker, request) => {
                self.has_written = true;
                self.send(cx, broker, request, WRITE_TIMEOUT);
            }
            Step::Retry => self.deadline = cx.now + BACKOFF,
            Step::End(Outcome::NoEffect(reason)) if self.is_in_doubt => self.outcome = Some(Outcome::Unknown(reason)),
            Step::End(outcome) => self.outcome = Some(outcome),
        }
    }

    fn send(&mut self, cx: &mut Context<'_>, broker: NodeId, request: Request, timeout: Duration) {
        self.in_flight = Some((cx.request(CHANNEL, broker, request), broker));
        self.deadline = cx.now + timeout;
    }
}
