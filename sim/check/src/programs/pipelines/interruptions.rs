//! Interruptions: events that may make a correct service repeat its work, or keep it from committing.
//!
//! An interruption counts only if it affects a program that the pipeline's records can pass through, and only while it
//! lasts.

use core::ops::RangeInclusive;

use broker_core::protocol::ApiKey;
use broker_core::sorted::SortedSet;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, Effect, SimTime};

use super::Pipeline;
use crate::programs::{AppendedRecord, Call, Cause, Delivery, Disturbance, Observed, Operation, slack};

pub(super) struct Interruptions<'a> {
    model: &'a Observed<'a>,
    /// Whether work on an input may go on elsewhere after its commit, as with a retry topic or a job queue.
    pub has_later_stages: bool,
    /// The failed calls of the programs involved in the pipeline.
    failures: Vec<&'a Call>,
    /// The times when an involved program lost a partition, other than by a clean shutdown, or an operator rewound its
    /// group there. Each has the partition and the first affected offset.
    revocations: Vec<(At, TopicPartition, Offset)>,
    /// The periods in which an involved program was down after a crash, or it or the cluster was under a fault.
    disturbed: Vec<RangeInclusive<SimTime>>,
}

impl<'a> Interruptions<'a> {
    /// `None` if the pipeline has no input topic, or if its failed writes are not visible.
    pub fn of(service: &Pipeline<'a>) -> Option<Interruptions<'a>> {
        let model = service.model;
        let spec = &service.pipeline.spec;
        if spec.source.is_some() || spec.sink.is_some() && !model.contract.shows_exchanges {
            return None;
        }
        let readers = model
            .logs_of(&spec.input)
            .flat_map(|partition| model.reads.cursors(partition.id).map(|(node, _)| node));
        let members = service.groups.iter().flat_map(|group| model.claims.users(group));
        let consumers: SortedSet<NodeId> = readers
            .filter(|node| service.groups.is_empty() && model.contract.is_under_test(*node))
            .chain(members)
            .flat_map(|node| model.peers_of(node))
            .collect();
        let mut involved = consumers.clone();
        let mut has_later_stages = false;
        loop {
            let known = involved.len();
            let stages = later_stages(service, &involved);
            has_later_stages |= !stages.is_empty();
            involved.extend(stages.into_iter().flat_map(|node| model.peers_of(node)));
            involved.extend(model.dependencies_of(&involved));
            if involved.len() == known {
                break;
            }
        }
        let handling = model.handling;
        let calls = handling.calls.all().iter();
        let failures = calls.filter(|call| call.has_failed() && involved.contains(&call.client));
        let revocations = handling
            .assignments
            .iter()
            .filter(|change| !change.is_gain && involved.contains(&change.node))
            .filter(|change| !is_clean_shutdown(model, change.node, change.at))
            .flat_map(|change| {
                change
                    .partitions
                    .iter()
                    .map(|partition| (change.at, *partition, Offset::ZERO))
            });
        let rewinds = service
            .groups
            .iter()
            .flat_map(|group| model.operator_resets(group))
            .filter(|reset| reset.to < reset.from)
            .map(|reset| (reset.at, reset.partition, reset.to));
        Some(Interruptions {
            model,
            failures: failures.collect(),
            revocations: revocations.chain(rewinds).collect(),
            disturbed: disturbed(model, &consumers, &involved),
            has_later_stages,
        })
    }

    /// Whether an interruption during `period` affected `input`, which had these deliveries.
    pub fn explain(&self, input: AppendedRecord, deliveries: &[&Delivery], period: &RangeInclusive<SimTime>) -> bool {
        let partition = self.model.log(input.partition).id;
        let was_revoked = |(at, revoked, from): &(At, TopicPartition, Offset)| {
            period.contains(&at.time)
                && (*revoked == partition && *from <= input.offset
                    || self.has_later_stages && revoked.topic != partition.topic)
        };
        let overlaps = |other: &RangeInclusive<SimTime>| other.start() <= period.end() && period.start() <= other.end();
        let earlier = &self.failures[..self.failures.partition_point(|call| call.sent.time <= *period.end())];
        let mut failures = earlier.iter().rev().filter(|call| call.ended.time >= *period.start());
        self.disturbed.iter().any(overlaps)
            || self.revocations.iter().any(was_revoked)
            || failures.any(|call| !self.precedes_delivery(call, deliveries))
    }

    /// Whether a call ended before its process received the record, as startup errors do, and so cannot have affected
    /// it.
    fn precedes_delivery(&self, call: &Call, deliveries: &[&Delivery]) -> bool {
        let handling = self.model.handling;
        let received = || deliveries.iter().filter(|delivery| delivery.node == call.client);
        let is_held = received().any(|delivery| {
            let exit = handling.incidents_of(call.client, delivery.at).next();
            delivery.at <= call.ended && exit.is_none_or(|exit| call.sent <= exit.began.0)
        });
        !is_held && received().any(|delivery| delivery.at > call.ended)
    }
}

/// The periods of faults and crashes, extended by the time that clients need to reconnect. These count even without a
/// failed call, since a fault can fail a request before it reaches the network.
fn disturbed(
    model: &Observed<'_>,
    consumers: &SortedSet<NodeId>,
    involved: &SortedSet<NodeId>,
) -> Vec<RangeInclusive<SimTime>> {
    let all = Vec::from_iter(model.disturbances(SimTime(0), model.now.time));
    let is_client = |node: &NodeId| model.is_client(*node) || model.contract.real_clients.contains(node);
    // In the history, a shutdown request appears as the last fault before the exit that affects only that program.
    let request_of = |exit: &Disturbance| {
        let exited = exit.nodes.as_ref()?.first().filter(|_| exit.cause == Cause::Stopped)?;
        let requests = all.iter().enumerate().filter(|(_, (fault, _))| {
            matches!(fault.cause, Cause::Fault(_, Effect::Disturbance))
                && fault.began <= exit.began
                && fault
                    .nodes
                    .as_ref()
                    .is_some_and(|nodes| nodes.contains(exited) && nodes.iter().all(|node| consumers.contains(node)))
        });
        requests
            .max_by_key(|(_, (fault, _))| fault.began)
            .map(|(index, _)| index)
    };
    let restarts = all.iter().filter(|(_, ended)| ended.is_some());
    let stop_requests = Vec::from_iter(restarts.filter_map(|(exit, _)| request_of(exit)));
    let others = all
        .iter()
        .enumerate()
        .filter(|(index, _)| !stop_requests.contains(index));
    let periods = others.filter_map(|(_, (disturbance, ended))| {
        let began = disturbance.began.time;
        let recovered = ended.unwrap_or(model.now.time) + slack::RECOVERY;
        let end_for = |node: &NodeId| match disturbance.cause {
            _ if !is_client(node) => Some(recovered),
            _ if !involved.contains(node) => None,
            Cause::Stopped => (ended.is_some() && !consumers.contains(node)).then_some(began),
            Cause::Down => Some(began),
            _ => Some(recovered),
        };
        let end = match &disturbance.nodes {
            Some(nodes) => nodes.iter().filter_map(end_for).max()?,
            None => recovered,
        };
        Some(began..=end)
    });
    periods.collect()
}

/// The programs that may take over work from `programs`: through a topic other than the pipeline's, or a shared server.
fn later_stages(service: &Pipeline<'_>, programs: &SortedSet<NodeId>) -> Vec<NodeId> {
    let model = service.model;
    let is_relay = |partition: TopicPartition| {
        let writers = model.claims.writers.get(&partition.topic);
        writers.is_some_and(|writers| !writers.is_disjoint(programs))
            && model
                .topic_name(partition.topic)
                .is_some_and(|topic| !service.pipeline.has(topic))
    };
    let relayed = model
        .handling
        .deliveries
        .iter()
        .filter(|(partition, _)| is_relay(**partition));
    let readers: SortedSet<NodeId> = relayed
        .flat_map(|(_, deliveries)| deliveries.iter().map(|delivery| delivery.node))
        .filter(|node| model.contract.is_under_test(*node))
        .collect();
    let others = model.instances().filter(|node| !programs.contains(node));
    let sharers = others.filter(|node| {
        !model.contract.shows_exchanges || !model.dependencies_of(&SortedSet::from([*node])).is_disjoint(programs)
    });
    sharers.chain(readers).collect()
}

/// Whether `node` left its group at `at`, with no rebalance to keep it from committing, and did not rejoin before it
/// exited. A process that exits without closing its consumer looks like a crash to the group.
fn is_clean_shutdown(model: &Observed<'_>, node: NodeId, at: At) -> bool {
    let handling = model.handling;
    let Some(exit) = handling.incidents_of(node, at).next() else {
        return false;
    };
    let peers = model.peers_of(node);
    let is_joining = |call: &Call| {
        call.operation == Operation::Kafka(ApiKey::JoinGroup)
            && peers.contains(&call.client)
            && (call.sent..=call.ended).contains(&at)
    };
    let mut gains = handling.assignments.iter().filter(|change| change.is_gain);
    model.departures.contains(&(node, at))
        && !gains.any(|gain| gain.node == node && (at..exit.began.0).contains(&gain.at))
        && !handling.calls.all().iter().any(is_joining)
}
