//! What went wrong for an instance in a period.
//!
//! Faults that look alike to the application give the same step. A call may be refused, time out or never leave a
//! broken connection, and the same `catch` handles all three.

use core::cell::RefCell;
use core::cmp::Reverse;
use core::ops::RangeInclusive;
use core::time::Duration;

use broker_core::protocol::ApiKey;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, TopicPartition};
use sim_events::history::{At, Environment, SimTime};

use crate::programs::{
    Call, Cause, Delivery, Deviation, Disturbance, Ending, FailedStep, Observed, Operation, Routine, slack,
};

pub(crate) type Period = RangeInclusive<SimTime>;

pub(crate) const NEVER: SimTime = SimTime(u64::MAX);
/// A call that its client gave up this shortly before an exit was ended by that exit.
const LAST_MOMENT: Duration = Duration::from_millis(50);
/// How many inputs show which request a program sends first.
const SAMPLE: usize = 50;
/// The requests that only prepare a connection for others, or clean up after them.
const PREPARATIONS: &[&str] = &[
    "login",
    "AUTH",
    "HELLO",
    "CLIENT",
    "PING",
    "ping",
    "hello",
    "isMaster",
    "ismaster",
    "saslStart",
    "saslContinue",
    "EHLO",
    "HELO",
    "NOOP",
    "BEGIN",
    "START",
    "ROLLBACK",
];

pub(crate) struct Mishaps<'a> {
    model: &'a Observed<'a>,
    /// The calls to other programs, by client and server.
    calls: SortedMap<NodeId, SortedMap<NodeId, Vec<&'a Call>>>,
    /// By client, the calls that failed, other than with an error that also occurs when all is well.
    failures: SortedMap<NodeId, Vec<&'a Call>>,
    /// Remembers [`Mishaps::first_operation`].
    first_operations: RefCell<SortedMap<(NodeId, NodeId), Option<&'a str>>>,
}

impl<'a> Mishaps<'a> {
    pub fn of(model: &'a Observed<'a>) -> Mishaps<'a> {
        let all = model.handling.calls.all();
        let routine = Routine::before(
            model.handling,
            all.last().map(|call| call.sent.time).unwrap_or_default(),
        );
        let mut mishaps = Mishaps {
            model,
            calls: SortedMap::new(),
            failures: SortedMap::new(),
            first_operations: RefCell::default(),
        };
        for call in all {
            if call.is_to_dependency() {
                let by_server = mishaps.calls.entry(call.client).or_default();
                by_server.entry(call.server).or_default().push(call);
            }
            // MongoDB's drivers keep a request open to watch the server.
            let is_watch = call.ending == Ending::Open && mishaps.is_preparation(call);
            if call.has_failed() && !routine.includes(call) && !is_watch {
                mishaps.failures.entry(call.client).or_default().push(call);
            }
        }
        mishaps
    }

    /// The instances that call a program.
    pub fn callers_of(&self, program: &str) -> SortedSet<NodeId> {
        let is_meant = |server: &NodeId| self.model.contract.program_of(*server) == Some(program);
        let callers = self.calls.iter().filter(|(_, servers)| servers.keys().any(is_meant));
        callers.map(|(client, _)| *client).collect()
    }

    /// The earliest mishap of any kind.
    pub fn first(&self, node: NodeId, period: &Period) -> Option<Deviation> {
        let exit = self.exit(node, *period.start());
        let observed = [
            self.failed_call(node, period),
            self.failed_send(node, period),
            exit.filter(|exit| period.contains(&exit.time)),
        ];
        let earliest = observed.into_iter().flatten().min_by_key(|deviation| deviation.time);
        earliest
            .or_else(|| self.revocation(node, None, period))
            .or_else(|| self.thread_stall(node, *period.start()))
            .or_else(|| self.outage(node, period, FailedStep::Consume))
    }

    /// The first call to another program that the instance saw fail.
    pub fn failed_call(&self, node: NodeId, period: &Period) -> Option<Deviation> {
        let mut failures = self.failures_during(node, period);
        let call = failures.find(|call| call.is_to_dependency() && !self.is_cut_short(call))?;
        Some(self.of_call(call))
    }

    /// Whether the instance repeated the last call to another program that it saw fail, and succeeded.
    pub fn has_recovered(&self, node: NodeId, period: &Period) -> bool {
        let failures = self.failures_during(node, period);
        let last = failures
            .filter(|call| call.is_to_dependency() && !self.is_cut_short(call))
            .last();
        let retry = last.and_then(|call| self.model.handling.calls.next_like(call));
        retry.is_some_and(|retry| !retry.has_failed() && period.contains(&retry.ended.time))
    }

    /// An earlier call that failed, if the process has sent nothing to that server since: it has not reconnected.
    pub fn broken_connection(&self, node: NodeId, period: &Period) -> Option<Deviation> {
        self.calls.get(&node)?.values().find_map(|calls| {
            let last = calls[..calls.partition_point(|call| call.sent.time <= *period.end())].last()?;
            let is_same_process = self
                .exit(node, last.sent.time)
                .is_none_or(|exit| exit.time > *period.start());
            let mut failures = self.failures_during(node, &(last.sent.time..=last.sent.time));
            let has_failed = failures.any(|call| call.sent == last.sent) && !self.is_cut_short(last);
            (has_failed && is_same_process).then(|| self.of_call(last))
        })
    }

    /// The first request of its producers that the instance saw fail.
    pub fn failed_send(&self, node: NodeId, period: &Period) -> Option<Deviation> {
        let mut failures = self.failures_during(node, period);
        let call = failures.find(|call| call.is_of_producer() && !self.is_cut_short(call))?;
        Some(Deviation::new(node, FailedStep::Produce, call.ended.time))
    }

    /// Whether the instance still waited for a write or a call of this period when it exited.
    pub fn was_waiting_at_exit(&self, node: NodeId, period: &Period) -> bool {
        self.failures_during(node, period)
            .any(|call| (call.is_to_dependency() || call.is_of_producer()) && self.is_cut_short(call))
    }

    /// The end of the process that ran at `time`.
    pub fn exit(&self, node: NodeId, time: SimTime) -> Option<Deviation> {
        let model = self.model;
        let incidents = model.handling.incidents_of(node, At::default());
        let (at, event) = incidents.map(|incident| &incident.began).find(|(at, event)| {
            at.time >= time && !matches!(event, Environment::Paused | Environment::FaultBegan(..))
        })?;
        // SIGTERM ends a program without a handler as abruptly as SIGKILL. For a consumer, that shows.
        let is_orderly = || {
            let is_member = model.handling.assignments.iter().any(|change| change.node == node);
            let mut departures = model.departures.range((node, At::default())..=(node, *at));
            !is_member || departures.any(|(_, left)| at.time.since(left.time) < slack::BACK_OFF)
        };
        let step = if *event == Environment::Ended && is_orderly() {
            FailedStep::Shutdown
        } else {
            FailedStep::Crash
        };
        Some(Deviation::new(node, step, at.time))
    }

    /// The loss of a partition, or of any.
    pub fn revocation(&self, node: NodeId, partition: Option<TopicPartition>, period: &Period) -> Option<Deviation> {
        let change = self.model.handling.assignments.iter().find(|change| {
            let is_meant = partition.is_none_or(|partition| change.partitions.contains(&partition));
            change.node == node && !change.is_gain && is_meant && period.contains(&change.at.time)
        })?;
        Some(Deviation::new(node, FailedStep::Rebalance, change.at.time))
    }

    pub fn thread_stall(&self, node: NodeId, time: SimTime) -> Option<Deviation> {
        let (at, _) = *self.model.handling.stalls_at(node, time).first()?;
        Some(Deviation::new(node, FailedStep::ThreadStall, at.time))
    }

    /// The first write to a file of the instance, or of a server that it calls, that was refused or undone from `time` on.
    pub fn file_write(&self, node: NodeId, time: SimTime) -> Option<Deviation> {
        let mut all = self.model.disk_damage.iter();
        let damage = all.find(|one| one.until.time >= time && (one.node == node || self.calls_to(node, one.node)))?;
        Some(Deviation::new(node, FailedStep::FileWrite, damage.at.time))
    }

    /// Why a record had more than one of these deliveries.
    pub fn redelivery(&self, deliveries: &[&Delivery]) -> Option<Deviation> {
        let [first, .., last] = deliveries else { return None };
        let exit = deliveries.iter().find_map(|delivery| {
            let exit = self.exit(delivery.node, delivery.at.time);
            exit.filter(|exit| exit.time <= last.at.time)
        });
        Some(match exit {
            Some(exit) => Deviation::new(first.node, FailedStep::RedeliveryAfterExit, exit.time),
            None => Deviation::new(first.node, FailedStep::Redelivery, last.at.time),
        })
    }

    /// Whether the instance's last transaction before `time` got no further than AddOffsetsToTxn.
    pub fn unsent_offsets(&self, node: NodeId, time: SimTime) -> Option<Deviation> {
        use ApiKey::{AddOffsetsToTxn, EndTxn, InitProducerId, TxnOffsetCommit};
        let calls = self.model.handling.calls.between(SimTime::default(), time);
        let steps = [InitProducerId, AddOffsetsToTxn, TxnOffsetCommit, EndTxn].map(Operation::Kafka);
        let last = calls
            .iter()
            .rfind(|call| call.client == node && steps.contains(&call.operation))?;
        (last.operation == Operation::Kafka(AddOffsetsToTxn) && !last.has_failed())
            .then(|| Deviation::new(node, FailedStep::OffsetsNotSent, last.ended.time))
    }

    /// A fault that can have failed a request before it reached the wire. For the brokers, that is `kafka_step`.
    pub fn outage(&self, node: NodeId, period: &Period, kafka_step: FailedStep) -> Option<Deviation> {
        let step_of = |disturbance: &Disturbance| {
            let Some(affected) = &disturbance.nodes else {
                return Some(kafka_step.clone());
            };
            if let Some(server) = affected.iter().find(|server| self.calls_to(node, **server)) {
                return Some(self.call_step(node, *server, None));
            }
            let (servers, clients): (Vec<NodeId>, _) =
                affected.iter().partition(|other| !self.model.is_client(**other));
            let is_own = clients.contains(&node) && matches!(disturbance.cause, Cause::Fault(..));
            let hits_only_servers = clients.is_empty();
            let cuts_off_this_client = is_own && (clients.len() == 1 || !servers.is_empty());
            if hits_only_servers || cuts_off_this_client {
                Some(kafka_step.clone())
            } else {
                None
            }
        };
        // Clients take a while to reconnect after a fault.
        let since = SimTime::after(period.start().since(SimTime::after(slack::RECOVERY)));
        let candidates = self
            .model
            .disturbances(since, *period.end())
            .filter_map(|(disturbance, ended)| {
                let age = period.start().since(ended.unwrap_or(NEVER));
                Some((age, disturbance.began.time, step_of(disturbance)?))
            });
        let (_, began, step) = candidates.min()?;
        Some(Deviation::new(node, step, began))
    }

    fn calls_to(&self, client: NodeId, server: NodeId) -> bool {
        client != server
            && self
                .calls
                .get(&client)
                .is_some_and(|servers| servers.contains_key(&server))
    }

    fn failures_during(&self, node: NodeId, period: &Period) -> impl Iterator<Item = &'a Call> + use<'a, '_> {
        let all = self.failures.get(&node).map_or(&[][..], Vec::as_slice);
        let later = &all[all.partition_point(|call| call.sent.time < *period.start())..];
        later[..later.partition_point(|call| call.sent.time <= *period.end())]
            .iter()
            .copied()
    }

    fn is_cut_short(&self, call: &Call) -> bool {
        let exit = self.exit(call.client, call.sent.time);
        exit.is_some_and(|exit| match call.ending {
            Ending::Open => true,
            Ending::Abandoned => exit.time.since(call.ended.time) < LAST_MOMENT && !self.commits_after(call, exit.time),
            _ => exit.time <= call.ended.time,
        })
    }

    /// Whether the client gave up a call to another program, and went on to commit offsets before it exited.
    fn commits_after(&self, call: &Call, exit: SimTime) -> bool {
        let mut later = self.model.handling.calls.between(call.ended.time, exit).iter();
        call.is_to_dependency()
            && later.any(|next| next.client == call.client && next.operation == Operation::Kafka(ApiKey::OffsetCommit))
    }

    fn of_call(&self, call: &Call) -> Deviation {
        let step = self.call_step(call.client, call.server, self.failed_operation(call));
        // A fault that the request triggers begins when that arrives.
        Deviation::new(call.client, step, call.ended.time.max(call.sent.time + LAST_MOMENT))
    }

    /// A COMMIT that fails undoes the statement before it, and one `catch` usually covers both. It is a step of its own
    /// only for a program that repeats the COMMIT alone.
    fn failed_operation(&self, call: &Call) -> Option<&'a str> {
        const COMMIT: &str = "COMMIT";
        let operation = self.operation(call)?;
        let calls = &self.calls[&call.client][&call.server];
        let (earlier, later) = calls.split_at(calls.partition_point(|other| other.sent <= call.sent));
        if operation != COMMIT || later.iter().find_map(|next| self.operation(next)) == Some(COMMIT) {
            return Some(operation);
        }
        let mut statements = earlier.iter().filter_map(|other| self.operation(other));
        statements.rfind(|statement| *statement != COMMIT)
    }

    /// A connection that cannot be used fails the first request that needs it.
    fn call_step(&self, client: NodeId, server: NodeId, operation: Option<&str>) -> FailedStep {
        let mut known = self.first_operations.borrow_mut();
        let first = known.entry((client, server));
        let operation = operation.or_else(|| *first.or_insert_with(|| self.first_operation(client, server)));
        FailedStep::Call {
            server: self.model.contract.program_of(server).unwrap_or("a server").to_owned(),
            operation: operation.map(str::to_owned),
        }
    }

    /// What the client's program usually asks of a server first, once it has received a record or a request.
    fn first_operation(&self, client: NodeId, server: NodeId) -> Option<&'a str> {
        let handling = self.model.handling;
        let mut counts: SortedMap<&str, usize> = SortedMap::new();
        for peer in self.model.peers_of(client) {
            let Some(calls) = self.calls.get(&peer).and_then(|servers| servers.get(&server)) else {
                continue;
            };
            let deliveries = handling.deliveries.values().flatten().filter(|one| one.node == peer);
            let requests = handling.calls.all().iter().filter(|call| call.server == peer);
            let inputs = deliveries.map(|one| one.at).chain(requests.map(|call| call.sent));
            for input in inputs.take(SAMPLE) {
                let later = &calls[calls.partition_point(|call| call.sent < input)..];
                if let Some(operation) = later.iter().find_map(|call| self.operation(call)) {
                    *counts.entry(operation).or_default() += 1;
                }
            }
        }
        let usual = counts.into_iter().min_by_key(|(_, count)| Reverse(*count));
        usual.map(|(operation, _)| operation)
    }

    /// The label of a call that does the application's work.
    fn operation(&self, call: &Call) -> Option<&'a str> {
        if self.is_preparation(call) {
            None
        } else {
            self.label(call)
        }
    }

    fn is_preparation(&self, call: &Call) -> bool {
        self.label(call).is_some_and(|label| PREPARATIONS.contains(&label))
    }

    fn label(&self, call: &Call) -> Option<&'a str> {
        self.model.handling.calls.label(call)
    }
}
