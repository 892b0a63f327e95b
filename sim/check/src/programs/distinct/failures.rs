//! Finds what went wrong for an instance in a period.
//!
//! Faults that look alike to the application map to the same step. For example, a call may be refused, time out or get
//! stuck on a broken connection, and the same `catch` handles all three.

use core::cell::RefCell;
use core::cmp::Reverse;
use core::ops::RangeInclusive;
use core::time::Duration;

use broker_core::protocol::ApiKey;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, TopicPartition};
use sim_events::history::{At, Environment, SimTime};

use crate::programs::{
    Call, Cause, Delivery, Deviation, Disturbance, Ending, FailedStep, Observed, Operation, RoutineErrors, slack,
};

pub(crate) type Period = RangeInclusive<SimTime>;

pub(crate) const NEVER: SimTime = SimTime(u64::MAX);
/// A call that its client abandoned within this time before an exit counts as ended by that exit.
const EXIT_MARGIN: Duration = Duration::from_millis(50);
/// The number of inputs sampled to find out which request a program usually sends first.
const SAMPLE: usize = 50;
/// The commands that only set up or clean up a connection or transaction.
const SETUP_COMMANDS: &[&str] = &[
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

pub(crate) struct FailureIndex<'a> {
    model: &'a Observed<'a>,
    /// The calls to other programs, by client and server.
    calls: SortedMap<NodeId, SortedMap<NodeId, Vec<&'a Call>>>,
    /// The failed calls of each client, excluding errors that also occur in healthy periods.
    failures: SortedMap<NodeId, Vec<&'a Call>>,
    /// A cache for `first_operation`, by client and server.
    first_operations: RefCell<SortedMap<(NodeId, NodeId), Option<&'a str>>>,
}

impl<'a> FailureIndex<'a> {
    pub fn of(model: &'a Observed<'a>) -> FailureIndex<'a> {
        let all = model.handling.calls.all();
        let routine = RoutineErrors::before(
            model.handling,
            all.last().map(|call| call.sent.time).unwrap_or_default(),
        );
        let mut failures = FailureIndex {
            model,
            calls: SortedMap::new(),
            failures: SortedMap::new(),
            first_operations: RefCell::default(),
        };
        for call in all {
            if call.is_to_dependency() {
                let by_server = failures.calls.entry(call.client).or_default();
                by_server.entry(call.server).or_default().push(call);
            }
            // MongoDB's drivers keep a request open to watch the server, so its lack of a response is not a failure.
            let is_watch = call.ending == Ending::Open && failures.is_setup(call);
            if call.has_failed() && !routine.includes(call) && !is_watch {
                failures.failures.entry(call.client).or_default().push(call);
            }
        }
        failures
    }

    /// The instances that call a program.
    pub fn callers_of(&self, program: &str) -> SortedSet<NodeId> {
        let is_match = |server: &NodeId| self.model.contract.program_of(*server) == Some(program);
        let callers = self.calls.iter().filter(|(_, servers)| servers.keys().any(is_match));
        callers.map(|(client, _)| *client).collect()
    }

    /// The earliest failure of any kind.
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

    /// Whether the instance successfully retried its last failed call to another program.
    pub fn has_recovered(&self, node: NodeId, period: &Period) -> bool {
        let failures = self.failures_during(node, period);
        let last = failures
            .filter(|call| call.is_to_dependency() && !self.is_cut_short(call))
            .last();
        let retry = last.and_then(|call| self.model.handling.calls.next_like(call));
        retry.is_some_and(|retry| !retry.has_failed() && period.contains(&retry.ended.time))
    }

    /// An earlier failed call after which the process sent nothing more to that server, which suggests that it never
    /// reconnected.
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

    /// The first producer request that the instance saw fail.
    pub fn failed_send(&self, node: NodeId, period: &Period) -> Option<Deviation> {
        let mut failures = self.failures_during(node, period);
        let call = failures.find(|call| call.is_producer_call() && !self.is_cut_short(call))?;
        Some(Deviation::new(node, FailedStep::Produce, call.ended.time))
    }

    /// Whether the instance exited while still waiting for a producer request or a call from this period.
    pub fn was_waiting_at_exit(&self, node: NodeId, period: &Period) -> bool {
        self.failures_during(node, period)
            .any(|call| (call.is_to_dependency() || call.is_producer_call()) && self.is_cut_short(call))
    }

    /// The end of the process that ran at `time`.
    pub fn exit(&self, node: NodeId, time: SimTime) -> Option<Deviation> {
        let model = self.model;
        let incidents = model.handling.incidents_of(node, At::default());
        let (at, event) = incidents.map(|incident| &incident.began).find(|(at, event)| {
            at.time >= time && !matches!(event, Environment::Paused | Environment::FaultBegan(..))
        })?;
        // SIGTERM kills a program that has no handler as abruptly as SIGKILL. Count that as a crash, which can be
        // recognised by a consumer that did not leave its group.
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

    /// The instance's first loss of `partition` in the period, or of any partition if `None`.
    pub fn revocation(&self, node: NodeId, partition: Option<TopicPartition>, period: &Period) -> Option<Deviation> {
        let change = self.model.handling.assignments.iter().find(|change| {
            let is_match = partition.is_none_or(|partition| change.partitions.contains(&partition));
            change.node == node && !change.is_gain && is_match && period.contains(&change.at.time)
        })?;
        Some(Deviation::new(node, FailedStep::Rebalance, change.at.time))
    }

    pub fn thread_stall(&self, node: NodeId, time: SimTime) -> Option<Deviation> {
        let (at, _) = *self.model.handling.stalls_at(node, time).first()?;
        Some(Deviation::new(node, FailedStep::ThreadStall, at.time))
    }

    /// The first file write that was refused or undone from `time` on, on the instance or on a server that it calls.
    pub fn file_write(&self, node: NodeId, time: SimTime) -> Option<Deviation> {
        let mut all = self.model.disk_damage.iter();
        let damage = all.find(|one| one.until.time >= time && (one.node == node || self.calls_to(node, one.node)))?;
        Some(Deviation::new(node, FailedStep::FileWrite, damage.at.time))
    }

    /// Why a record was delivered more than once. `None` if `deliveries` has fewer than two.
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

    /// A fault that may have failed a request before it reached the network. `kafka_step` is the step reported if the
    /// fault affects Kafka.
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
            let is_affected = clients.contains(&node) && matches!(disturbance.cause, Cause::Fault(..));
            let hits_only_servers = clients.is_empty();
            let cuts_off_this_client = is_affected && (clients.len() == 1 || !servers.is_empty());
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
            Ending::Abandoned => exit.time.since(call.ended.time) < EXIT_MARGIN && !self.commits_after(call, exit.time),
            _ => exit.time <= call.ended.time,
        })
    }

    /// Whether the client abandoned a call to another program, and then committed offsets before it exited.
    fn commits_after(&self, call: &Call, exit: SimTime) -> bool {
        let mut later = self.model.handling.calls.between(call.ended.time, exit).iter();
        call.is_to_dependency()
            && later.any(|next| next.client == call.client && next.operation == Operation::Kafka(ApiKey::OffsetCommit))
    }

    fn of_call(&self, call: &Call) -> Deviation {
        let step = self.call_step(call.client, call.server, self.failed_operation(call));
        // A fault that the request triggers begins only on its arrival. The margin dates the failure after that fault.
        Deviation::new(call.client, step, call.ended.time.max(call.sent.time + EXIT_MARGIN))
    }

    /// The operation to blame for a failed call. A failed COMMIT is attributed to the statement before it, since it
    /// undoes that statement and one `catch` usually covers both, unless the program retries the COMMIT alone.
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

    /// The step for a failed call. Without an `operation`, as when the connection is unusable, blames the request that
    /// the client usually sends first.
    fn call_step(&self, client: NodeId, server: NodeId, operation: Option<&str>) -> FailedStep {
        let mut known = self.first_operations.borrow_mut();
        let first = known.entry((client, server));
        let operation = operation.or_else(|| *first.or_insert_with(|| self.first_operation(client, server)));
        FailedStep::Call {
            server: self.model.contract.program_of(server).unwrap_or("a server").to_owned(),
            operation: operation.map(str::to_owned),
        }
    }

    /// The operation that the client's program usually sends to `server` first after receiving a record or a request.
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

    /// The label of a call, unless the call is only connection setup or cleanup.
    fn operation(&self, call: &Call) -> Option<&'a str> {
        if self.is_setup(call) { None } else { self.label(call) }
    }

    fn is_setup(&self, call: &Call) -> bool {
        self.label(call).is_some_and(|label| SETUP_COMMANDS.contains(&label))
    }

    fn label(&self, call: &Call) -> Option<&'a str> {
        self.model.handling.calls.label(call)
    }
}
