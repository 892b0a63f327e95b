//! The overdue-commit check: a group must keep committing under load, so that a crash repeats a bounded amount of work.

use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset};
use reports::units::show_seconds;
use sim_events::checks::{Check, Clause, Count};
use sim_events::describe::Names;
use sim_events::history::At;

use super::interruptions::Interruptions;
use super::{Pipeline, sole_input};
use crate::programs::{AppendedRecord, Evidence, Reporter};

/// The longest time allowed without a commit. Exceeds the longest common commit interval, Kafka Connect's 60 s.
const INTERVAL: Duration = Duration::from_secs(75);
/// The limit for a pipeline with a sink. Its rows have no times, so the work on one poll is assumed to take up to the
/// default `max.poll.interval.ms`.
const SINK_INTERVAL: Duration = Duration::from_secs(300);
/// The minimum number of uncommitted records for a finding, since a service that commits by count waits long under a
/// light load.
const MIN_RECORDS: usize = 100;

/// An input that has an output.
struct Work<'a> {
    id: &'a [u8],
    input: AppendedRecord,
    received: At,
    done: At,
}

pub(super) fn check(reporter: &mut Reporter<'_>, service: &Pipeline<'_>, interruptions: &Interruptions<'_>) {
    let interval = if service.pipeline.spec.sink.is_some() {
        SINK_INTERVAL
    } else {
        INTERVAL
    };
    for (node, works) in work_by_member(service) {
        let checkpoints = checkpoints(service, node);
        let overdue = works.iter().enumerate().find_map(|(index, first)| {
            // Records received this much later cannot belong to the same poll.
            let later = works.partition_point(|work| work.received.time < first.done.time + interval);
            let stretch = works.get(index..=later.max(index + MIN_RECORDS))?;
            let period = first.received.time..=stretch.last()?.done.time;
            let next = checkpoints.get(checkpoints.partition_point(|at| at.time < *period.start()));
            let is_overdue =
                next.is_none_or(|at| at.time > *period.end()) && !interruptions.explain(first.input, &[], &period);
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
            let category = "a group does not commit under load";
            let class = Clause::Suspected.into();
            reporter.report(last.done, Check::OverdueCommit, class, category, Count::ONE, evidence);
        }
    }
}

/// The inputs that each member of a consumer group has processed, in delivery order.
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

/// The sorted times at which a member asked to commit a new input offset, or its process ended.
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
