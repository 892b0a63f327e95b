//! A group commits while it is under load, so that a crash repeats a bounded amount of work: overdue-commit.

use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset};
use reports::units::show_seconds;
use sim_events::checks::{Check, Clause, Count};
use sim_events::history::At;
use sim_events::words::Names;

use super::setbacks::Setbacks;
use super::{Pipeline, sole_input};
use crate::programs::{Evidence, Reporter, Traced};

/// Beyond the longest of the usual commit intervals, which is Kafka Connect's 60 s.
const INTERVAL: Duration = Duration::from_secs(75);
/// Rows have no times, so a sink's service may be at work on one poll for the default `max.poll.interval.ms`.
const SINK_INTERVAL: Duration = Duration::from_secs(300);
/// A service that commits by count takes long under a light load.
const RECORDS: usize = 100;

/// An input that has an output.
struct Work<'a> {
    id: &'a [u8],
    input: Traced,
    received: At,
    done: At,
}

pub(super) fn check(reporter: &mut Reporter<'_>, service: &Pipeline<'_>, setbacks: &Setbacks<'_>) {
    let interval = if service.pipeline.spec.sink.is_some() {
        SINK_INTERVAL
    } else {
        INTERVAL
    };
    for (node, works) in work_by_member(service) {
        let checkpoints = checkpoints(service, node);
        let overdue = works.iter().enumerate().find_map(|(index, first)| {
            // What was received this late cannot belong to the same poll.
            let later = works.partition_point(|work| work.received.time < first.done.time + interval);
            let stretch = works.get(index..=later.max(index + RECORDS))?;
            let period = first.received.time..=stretch.last()?.done.time;
            let next = checkpoints.get(checkpoints.partition_point(|at| at.time < *period.start()));
            let is_overdue =
                next.is_none_or(|at| at.time > *period.end()) && !setbacks.explain(first.input, &[], &period);
            is_overdue.then_some(stretch)
        });
        if let Some(stretch @ [first, .., last]) = overdue {
            let evidence = || {
                let text = format!(
                    "{} processed {} records in {} without committing any, so a crash would repeat them all. The first \
                     is {}, which it received at {}",
                    service.model.wording().node(node),
                    stretch.len(),
                    show_seconds(last.done.time.since(first.received.time)),
                    service.location(first.input),
                    first.received.time
                );
                Evidence::from(text).about(service.subject_of(&[(first.id, first.input)], last.done))
            };
            let shape = "a group does not commit under load";
            let ruling = Clause::Suspected.into();
            reporter.report(last.done, Check::OverdueCommit, ruling, shape, Count::ONE, evidence);
        }
    }
}

/// What each member of a consumer group has processed, in the order of delivery.
fn work_by_member<'a>(service: &Pipeline<'a>) -> SortedMap<NodeId, Vec<Work<'a>>> {
    let model = service.model;
    let mut inputs = BTreeMap::new();
    for (id, records) in &service.pipeline.by_id {
        inputs.extend(sole_input(records).map(|input| ((input.partition, input.offset), (id, input, records))));
    }
    let mut works: SortedMap<NodeId, Vec<Work<'a>>> = SortedMap::new();
    for partition in service.input_partitions() {
        let claims = model.claims.all().filter(|claim| claim.partition == partition.id);
        let groups = Vec::from_iter(claims.map(|claim| &claim.group).filter(
            |group| match &service.pipeline.spec.group {
                Some(name) => *group.0 == **name,
                None => service.groups.is_empty() || service.groups.contains(group),
            },
        ));
        let users = groups.iter().flat_map(|group| model.claims.users(group));
        let members = Vec::from_iter(users.filter(|node| model.contract.is_service(*node)));
        let deliveries = model.handling.deliveries.get(&partition.id).into_iter().flatten();
        for delivery in deliveries.filter(|delivery| members.contains(&delivery.node)) {
            let offsets = (partition.index, delivery.offsets.start)..(partition.index, delivery.offsets.end);
            let processed = inputs.range(offsets).filter_map(|(_, &(id, input, records))| {
                let received = delivery.at;
                let output = records.outputs.iter().map(|output| output.at).find(|at| *at > received);
                let done = output.or(records.rows.first().map(|_| received))?;
                Some(Work {
                    id,
                    input,
                    received,
                    done,
                })
            });
            works.entry(delivery.node).or_default().extend(processed);
        }
    }
    for list in works.values_mut() {
        list.sort_by_key(|work| work.received);
    }
    works
}

/// When a member asked to commit a new offset of the input, and when its process ended, in order.
fn checkpoints(service: &Pipeline<'_>, node: NodeId) -> Vec<At> {
    let model = service.model;
    let handling = model.handling;
    let mut times = Vec::from_iter(
        handling
            .incidents_of(node, At::default())
            .map(|incident| incident.began.0),
    );
    for partition in service.input_partitions() {
        let mut previous = Offset::ZERO;
        for (offset, call) in handling.commits(partition.id) {
            if offset != previous && model.is_one_program(call.client, node) {
                times.push(call.sent);
                previous = offset;
            }
        }
    }
    times.sort();
    times
}
