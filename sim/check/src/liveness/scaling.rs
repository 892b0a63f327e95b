//! What is required of a group that its autoscaler has scaled to zero.
//!
//! Such a group needs no members or owners. But waiting records must scale it up again, unless they are too few for its
//! `activationLagThreshold`.

use broker_core::types::{GroupId, Offset};
use sim_scenario::scenario::WorkerGroup;

use crate::model::groups::Group;
use crate::model::{Model, Partition};
use crate::verdict::with_advice;

const ADVICE: &str = "set the autoscaler's `offsetResetPolicy` to `earliest` without \
    `scaleToZeroOnInvalidOffset`, let it read all of the group's topics, or set `minReplicaCount` to 1";

/// Describes the backlog of a group that is scaled to zero, if records are waiting in this partition. Probes do not
/// count.
pub(crate) fn backlog(model: &Model, group: &Group, partition: &Partition) -> Option<String> {
    let committed_log = &partition.committed_log;
    let start = first_unread(group, partition).max(partition.deleted_below);
    let is_waiting = |offset: &Offset| {
        committed_log
            .at(*offset)
            .is_some_and(|record| record.is_for_programs(group.work.isolation))
    };
    let first = (start.0..committed_log.end().0).map(Offset).find(is_waiting)?;
    let (id, label) = (&group.id, &partition.label);
    let text = format!("group {id} is scaled to zero, and records wait in {label} from offset {first}");
    Some(with_advice(
        text,
        unreached_activation(model, id).is_none().then_some(ADVICE),
    ))
}

/// Explains why a group that is scaled to zero has not exceeded its `activationLagThreshold`. `None` if it has.
pub(super) fn unreached_activation(model: &Model, id: &GroupId) -> Option<String> {
    let (group, workers) = (model.groups.named(&id.0)?, model.groups.workers.at_zero(id)?);
    let threshold = workers.autoscale.as_ref()?.activation_lag_threshold;
    let lags = partitions(model, workers).map(|partition| lag(group, partition));
    if lags.sum::<i64>() > threshold as i64 {
        return None;
    }
    let is_ahead = |partition: &&Partition| group.position(partition.id) > Some(partition.committed_log.end());
    Some(match partitions(model, workers).find(is_ahead) {
        Some(partition) => format!("minReplicaCount=0, and a commit beyond the end of {}", partition.label),
        None => format!("activationLagThreshold={threshold}"),
    })
}

/// A group's lag in a partition, without the probes and the markers that follow them. Without a commit, only the retained
/// records count.
fn lag(group: &Group, partition: &Partition) -> i64 {
    let (position, end) = (
        group
            .position(partition.id)
            .unwrap_or(partition.deleted_below.min(partition.committed_log.end())),
        partition.committed_log.end(),
    );
    let since_probe = partition
        .committed_log
        .records
        .between(position, end)
        .skip_while(|record| !record.is_probe);
    end.0 - position.0 - since_probe.filter(|record| record.is_probe || !record.visible).count() as i64
}

/// The first offset that a group's commit does not cover.
///
/// After a truncation or a recreation of the topic, the commit can be beyond the end of the log. The autoscaler then
/// sees no lag, but the group has not read the records that have arrived since.
fn first_unread(group: &Group, partition: &Partition) -> Offset {
    let committed_log = &partition.committed_log;
    let position = group.position(partition.id).unwrap_or(Offset::ZERO);
    if position <= committed_log.end() {
        return position;
    }
    let committed_at = group.offsets.passed_since(partition.id, committed_log.end());
    let is_later = |offset: &Offset| {
        let arrival = committed_log.commits.get(committed_log.count_below(*offset));
        arrival.is_some_and(|arrival| Some(arrival.at) > committed_at)
    };
    let mut offsets = (partition.deleted_below.0..committed_log.end().0).map(Offset);
    offsets.find(is_later).unwrap_or(committed_log.end())
}

/// The partitions that these workers read.
pub(super) fn partitions<'a>(model: &'a Model, workers: &'a WorkerGroup) -> impl Iterator<Item = &'a Partition> {
    let all = workers.subscription().flat_map(|topic| model.partitions_of(topic));
    all.filter(|partition| model.exists(partition))
}
