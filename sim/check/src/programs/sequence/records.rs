//! Steps that show which instances received a finding's records, and which owned their partitions.

use broker_core::sorted::SortedMap;
use broker_core::types::{Offset, TopicPartition};
use reports::numbers::counted;
use sim_events::describe::{self, Names};

use super::{Scope, keep_ends};
use crate::programs::{Delivery, Step, StepKind};

/// The number of deliveries shown from each end of a record's delivery history.
const DELIVERIES: usize = 3;
/// The number of assignment changes shown from each end of the period.
const ASSIGNMENTS: usize = 2;

/// Returns the deliveries of the subject's records, and narrows the scope to the work on them.
pub(super) fn deliveries(scope: &mut Scope<'_>) -> Vec<Step> {
    let handling = scope.model.handling;
    let until = scope.subject.period.end;
    let mut steps = Vec::new();
    for &(partition, offset) in &scope.subject.records {
        let all = handling.deliveries_of(partition, offset);
        let mut all = Vec::from_iter(
            all.filter(|delivery| scope.includes(delivery.node) && delivery.at <= until)
                .enumerate(),
        );
        let count = all.len();
        keep_ends(&mut all, DELIVERIES);
        for (index, delivery) in all {
            let mut step = delivered(scope, partition, delivery, format!("offset {offset}"));
            if count > 1 {
                step.text += &format!(" (delivery {} of {count})", index + 1);
            }
            steps.push(step);
            scope.work.push((
                delivery.node,
                handling.processing_period(partition, offset, delivery, until),
            ));
        }
    }
    if scope.subject.records.is_empty() {
        return first_redelivery(scope).into_iter().collect();
    }
    if let Some(first) = steps.iter().map(|step| step.at.time).min()
        && !scope.subject.is_stall
    {
        scope.period.start = scope.period.start.max(first);
    }
    steps
}

fn delivered(scope: &Scope<'_>, partition: TopicPartition, delivery: &Delivery, offsets: String) -> Step {
    let wording = scope.model.wording();
    let mut text = format!(
        "{} received {offsets} of {}",
        wording.node(delivery.node),
        wording.partition(partition)
    );
    if let Some(backlog) = delivery.backlog() {
        text += &format!(", from a backlog of {} in that partition", counted(backlog, "record"));
    }
    Step::new(delivery.at, StepKind::Response, Some(delivery.broker), text).to(delivery.node, offsets)
}

/// The first time in the period that a group received records again.
fn first_redelivery(scope: &Scope<'_>) -> Option<Step> {
    let model = scope.model;
    let firsts = model
        .claims
        .all()
        .filter(|claim| scope.covers(claim.partition))
        .filter_map(|claim| {
            let users = Vec::from_iter(model.claims.users(&claim.group).filter(|user| scope.includes(*user)));
            let deliveries = model.handling.deliveries.get(&claim.partition)?.iter();
            let mut reached = Offset::ZERO;
            for delivery in deliveries.filter(|delivery| users.contains(&delivery.node)) {
                if delivery.offsets.start < reached && scope.period.contains(&delivery.at.time) {
                    let last = reached.min(delivery.offsets.end).plus(-1);
                    let mut step = delivered(
                        scope,
                        claim.partition,
                        delivery,
                        describe::offsets(delivery.offsets.start, last),
                    );
                    step.text += " (a redelivery)";
                    return Some(step);
                }
                reached = reached.max(delivery.offsets.end);
            }
            None
        });
    firsts.min_by_key(|step| step.at)
}

/// The changes of ownership in the subject's period, other than the first assignment of a partition. A subject without
/// records spans many rebalances, so it only shows the changes that moved a partition to another instance.
pub(super) fn assignments(scope: &Scope<'_>) -> Vec<Step> {
    let wording = scope.model.wording();
    let records = &scope.subject.records;
    let mut owners = SortedMap::new();
    let mut steps = Vec::new();
    let assignments = scope.model.handling.assignments.iter();
    for change in assignments.filter(|change| scope.includes(change.node)) {
        let moved = change.partitions.iter().filter(|partition| {
            let previous = if change.is_gain {
                owners.insert(**partition, change.node)
            } else {
                Some(change.node)
            };
            scope.covers(**partition) && previous.is_some_and(|owner| owner != change.node || !records.is_empty())
        });
        let moved = Vec::from_iter(moved.map(|partition| wording.partition(*partition)));
        let mut incidents = scope.model.handling.incidents.iter();
        let is_exit = incidents.any(|incident| incident.node == change.node && incident.began.0 == change.at);
        if moved.is_empty() || is_exit || !scope.subject.period.contains(&change.at) {
            continue;
        }
        let verb = if change.is_gain {
            "was assigned"
        } else {
            "no longer owned"
        };
        let moved = if moved.len() > 3 {
            counted(moved.len() as u64, "partition")
        } else {
            moved.join(", ")
        };
        let text = format!("{} {verb} {moved}", wording.node(change.node));
        steps.push(Step::new(change.at, StepKind::Note, Some(change.node), text));
    }
    keep_ends(&mut steps, ASSIGNMENTS);
    steps
}
