//! L7, L8 and L9: the state that groups must reach once the faults have ended.

use broker_core::types::{GroupId, TopicPartition};
use sim_events::describe;
use sim_events::history::At;
use sim_scenario::scenario::{CommitMode, WorkerGroup, WorkerProgram};

use crate::deadline::slack;
use crate::liveness::scaling;
use crate::liveness::settling::finds_position;
use crate::liveness::wait::{Wait, WaitTarget};
use crate::model::groups::work::Progress;
use crate::model::groups::{Group, Groups};
use crate::model::nodes::Nodes;
use crate::model::reads::Stream;
use crate::model::witness::Evidence;
use crate::model::{Model, Partition};
use crate::verdict::Check;

impl Groups {
    /// The witness for a group that has not settled: what happened to its commits and its members.
    pub fn witness(
        &self,
        model: &Model,
        nodes: &Nodes,
        (check, at): (Check, At),
        (id, partition): (&GroupId, Option<TopicPartition>),
    ) -> Vec<String> {
        let Some(group) = self.named(&id.0) else {
            return Vec::new();
        };
        let mut evidence = Evidence::default();
        if let Some(partition) = partition {
            evidence = evidence.on(partition).and(group.offsets.line(model, partition, at));
        }
        group.notes.witness(check, at, &mut evidence, nodes)
    }

    /// Whether any workers lag. This is what trials wait for longest, and it is cheaper to compute than
    /// [`Groups::waits`].
    pub fn is_any_behind(&self, nodes: &Nodes, model: &Model) -> bool {
        self.staying().any(|workers| {
            let group = self.named(&workers.group);
            group.is_some_and(|group| {
                inputs(model, workers).any(|(_, of)| lag(model, nodes, group, workers, of).is_some())
            })
        })
    }

    /// Appends the unmet conditions of all groups to `waits`.
    pub fn waits(&self, nodes: &Nodes, model: &Model, waits: &mut Vec<Wait>) {
        for workers in self.staying().filter(|workers| !model.is_share(workers)) {
            let (id, before) = (&workers.group, waits.len());
            let wait =
                |check, partition, text| Wait::new(check, WaitTarget::Group(id.as_str().into(), partition), text);
            let Some(group) = self.named(id) else {
                waits.push(wait(Check::L7, None, format!("group {id} has no members")));
                continue;
            };
            let is_at_zero = self.workers.at_zero(&group.id).is_some();
            for (check, partition) in inputs(model, workers) {
                let owners = group.owners.live(nodes, partition.id).count();
                if owners != 1 && !is_at_zero {
                    let text = format!("{} has {owners} owners in group {id}", partition.label);
                    waits.push(wait(Check::L7, Some(partition.id), text));
                }
                if let Some(text) = lag(model, nodes, group, workers, partition) {
                    waits.push(Wait {
                        since: late_input(model, group, partition).unwrap_or_default(),
                        ..wait(check, Some(partition.id), text)
                    });
                }
            }
            if is_at_zero {
                continue;
            }
            // An application that is stuck on a record does not take part in rebalances either. If every partition has
            // an owner, report only the lag.
            let is_stuck = waits.len() > before && waits[before..].iter().all(|wait| wait.check != Check::L7);
            if !group.members.may_be_stable() && !is_stuck {
                let state = group.members.last_state.map_or("unknown", describe::group_state);
                waits.push(wait(Check::L7, None, format!("group {id} is not stable ({state})")));
            }
            // Count the members too: the group can be stable and drained while one consumer never manages to join.
            let running = self
                .workers
                .members_of(&group.id)
                .filter(|(node, _)| nodes.is_awake(*node))
                .count();
            if let Some(members) = group
                .member_count()
                .filter(|members| waits.len() == before && *members < running)
            {
                waits.push(wait(
                    Check::L7,
                    None,
                    format!("group {id} has {members} of its {running} running workers as members"),
                ));
            }
        }
    }

    fn staying(&self) -> impl Iterator<Item = &WorkerGroup> {
        self.workers.all.iter().filter(|workers| self.workers.stays(workers))
    }
}

/// The partitions that these workers must drain, each with the check that requires it.
fn inputs<'a>(model: &'a Model, workers: &'a WorkerGroup) -> impl Iterator<Item = (Check, &'a Partition)> {
    let retry = match &workers.program {
        WorkerProgram::RetryTopic { retry_topic, .. } => Some((Check::L9, retry_topic)),
        _ => None,
    };
    let topics = workers.topics.iter().map(|topic| (Check::L8, topic)).chain(retry);
    let partitions = topics.flat_map(|(check, topic)| model.partitions_of(topic).map(move |of| (check, of)));
    partitions.filter(|(_, partition)| model.exists(partition))
}

/// When the first record of a group's lag arrived, if that was well after the load ended. Upstream workers with a
/// backlog keep writing.
fn late_input(model: &Model, group: &Group, partition: &Partition) -> Option<At> {
    let committed_log = &partition.committed_log;
    let arrived = committed_log
        .commits
        .get(committed_log.count_below(group.position(partition.id)?))?
        .at;
    (arrived.time > model.external.healed?.time + slack::RECOVERY).then_some(arrived)
}

/// Describes a group's lag in a partition. `None` if it has processed and committed everything.
fn lag(model: &Model, nodes: &Nodes, group: &Group, workers: &WorkerGroup, partition: &Partition) -> Option<String> {
    if model.groups.workers.at_zero(&group.id).is_some() {
        return scaling::backlog(model, group, partition);
    }
    let is_end =
        |offset: Option<_>| offset.is_some_and(|offset| partition.is_fully_processed(offset, group.work.isolation));
    let committed = group.position(partition.id);
    let owner = group.owners.owner(nodes, partition.id);
    let stream = owner.and_then(|owner| model.reads.find(owner, model.index_of(partition.id)?));
    let position = stream.and_then(Stream::next);
    let (id, label, end) = (&group.id, &partition.label, partition.committed_log.end());
    if finds_position(workers.consumer.auto_offset_reset) && stream.is_some_and(|stream| stream.is_overtaken(partition))
    {
        let start = partition.deleted_below;
        return Some(format!(
            "group {id} has not reached offset {start}, at which {label} now starts"
        ));
    }
    // An offset inherited from a deleted topic can lie beyond records that nobody has read.
    let has_stale_offset = committed > Some(end) && partition.committed_log.lost_versions.is_empty();
    let will_start = finds_position(workers.consumer.auto_offset_reset);
    let is_beyond_log = has_stale_offset && position.map_or(will_start, |position| position > end);
    if is_end(committed) && !is_beyond_log {
        // A commit at the end does not prove processing: it may predate the work, or the loss of the records below it.
        let is_processing = workers.commit != CommitMode::Transaction
            && owner.is_some_and(|owner| group.utilization.is_processing(owner, partition.id));
        let has_lost_records = !partition.committed_log.lost_versions.is_empty();
        let is_rereading =
            (has_lost_records || has_stale_offset) && position.is_some() && (position > Some(end) || !is_end(position));
        return (is_processing || is_rereading)
            .then(|| format!("group {id} has yet to process the last records of {label}"));
    }
    // A group that has received nothing has nothing to commit.
    let needs_no_commit =
        committed.is_none() && stream.is_none_or(Stream::is_unread) || workers.commit == CommitMode::None;
    // A group that once committed everything need not commit again if a late commit or an expiry undid that.
    let highest = || {
        group
            .offsets
            .of(partition.id)
            .filter_map(|commit| commit.offset)
            .chain(model.offsets_of_committed_transactions(group.index, partition.id))
            .filter(|offset| *offset <= end)
            .max()
    };
    let is_at_end = is_end(position) && !is_beyond_log;
    if is_at_end && (needs_no_commit || partition.committed_log.lost_versions.is_empty() && is_end(highest())) {
        return None;
    }
    // A group that was reset to the end, as with `latest` after losing its offsets, has nothing to commit. Another rule
    // checks the reset.
    if is_at_end && is_end(group.work.of(partition.id).and_then(Progress::last_jump)) {
        return None;
    }
    let state = match (committed.filter(|_| !needs_no_commit), position) {
        (Some(committed), _) => format!("has committed offset {committed}"),
        (None, Some(position)) => format!("is at offset {position}"),
        _ if committed.is_none() && !finds_position(workers.consumer.auto_offset_reset) => return None,
        (None, None) => "has no position".to_owned(),
    };
    Some(format!("group {id} {state} in {label}, which ends at {end}"))
}
