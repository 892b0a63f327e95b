//! What healed groups must reach: L7, L8, L9, L11.

use broker_core::config::AutoOffsetReset;
use broker_core::types::{GroupId, TopicPartition};

use super::{Group, Groups};
use crate::client::reads::{Reads, Stream};
use crate::history::At;
use crate::liveness::wait::{On, Wait};
use crate::model::nodes::Nodes;
use crate::model::witness::Evidence;
use crate::model::{Model, Partition, Scene};
use crate::scenario::{CommitMode, WorkerGroup, WorkerProgram};
use crate::verdict::Check;
use crate::words;

impl Groups {
    /// Why a group is not where it should be: what became of its commits and its members.
    pub fn why(
        &self,
        model: &Model,
        nodes: &Nodes,
        (check, at): (Check, At),
        (group, partition): (&GroupId, Option<TopicPartition>),
    ) -> Vec<String> {
        let Some(group) = self.named(&group.0).map(|place| &self.list[place]) else {
            return Vec::new();
        };
        let mut evidence = Evidence::default();
        if let Some(partition) = partition {
            evidence = evidence.on(partition).and(group.positions.line(model, partition, at));
        }
        group.notes.witness(check, at, &mut evidence, nodes)
    }

    /// Whether workers have still to work a partition off: what trials wait for longest, and found out sooner than all of [`Groups::waits`].
    pub fn is_any_behind(&self, nodes: &Nodes, model: &Model, reads: &Reads) -> bool {
        let mut waits = Vec::new();
        for workers in self.contracts.workers() {
            let Some(place) = self.named(&workers.group).filter(|_| self.contracts.stays(workers)) else {
                continue;
            };
            let partitions = workers.topics.iter().flat_map(|topic| model.partitions_of(topic));
            for partition in partitions.filter(|partition| partition.deleted.is_none()) {
                partition_waits(
                    &self.list[place],
                    workers,
                    (Check::L8, partition),
                    (nodes, model, reads),
                    &mut waits,
                );
                if !waits.is_empty() {
                    return true;
                }
            }
        }
        false
    }

    /// What is still waited for, and by which check.
    pub fn waits(&self, nodes: &Nodes, model: &Model, reads: &Reads, waits: &mut Vec<Wait>) {
        let is_there = |partition: &&Partition| partition.deleted.is_none();
        for workers in self.contracts.workers() {
            if !self.contracts.stays(workers) {
                continue;
            }
            let id = &workers.group;
            let Some(place) = self.named(id) else {
                waits.push(Wait::new(
                    Check::L7,
                    On::Group(id.as_str().into(), None),
                    format!("group {id} has no members"),
                ));
                continue;
            };
            let group = &self.list[place];
            let before = waits.len();
            for topic in &workers.topics {
                for partition in model.partitions_of(topic).filter(is_there) {
                    partition_waits(group, workers, (Check::L8, partition), (nodes, model, reads), waits);
                }
            }
            if let WorkerProgram::RetryTopic { retry_topic, .. } = &workers.program {
                for partition in model.partitions_of(retry_topic).filter(is_there) {
                    partition_waits(group, workers, (Check::L9, partition), (nodes, model, reads), waits);
                }
            }
            // A program that is stuck at a record does not take part in rebalances either: that it is behind says it
            // all, as long as every partition has its owner.
            let of_group = &waits[before..];
            let is_stuck = !of_group.is_empty() && of_group.iter().all(|wait| wait.check != Check::L7);
            if !group.members.may_be_stable() && !is_stuck {
                let state = group.members.state().map_or("in no known state", words::group_state);
                waits.push(Wait::new(
                    Check::L7,
                    On::Group(group.id.clone(), None),
                    format!("group {id} is not stable ({state})"),
                ));
            }
            // Somebody may wait for ever to be let in, while the others go on without it.
            let awake = self.contracts.nodes_of(&group.id).filter(|node| nodes.is_awake(*node));
            let awake = awake.count();
            if let Some(count) = group
                .members
                .count()
                .filter(|count| waits.len() == before && *count < awake)
            {
                waits.push(Wait::new(
                    Check::L7,
                    On::Group(group.id.clone(), None),
                    format!("group {id} has {count} members, and {awake} workers run"),
                ));
            }
        }
    }

    /// L11: how many rebalances a group may need once everything is healed: each worker may join, leave and have its
    /// partitions moved in two steps.
    pub fn check_rest(&self, scene: &mut Scene<'_>) {
        for group in self.list() {
            let of_group = self.contracts.of_group(&group.id);
            let workers: u64 = of_group.map(|workers| u64::from(workers.count)).sum();
            let (count, most) = (group.members.rebalances_since_heal, 10 + 4 * workers);
            if count > most {
                let id = &group.id;
                let shape = "a group rebalanced too often after the heal";
                scene.violation(Check::L11, shape, &group.notes, || {
                    format!("group {id} was rebalanced {count} times after the heal, more than {most} times")
                });
            }
        }
    }
}

/// L7: one owner; L8 or L9: everything is processed and its position committed.
fn partition_waits(
    group: &Group,
    workers: &WorkerGroup,
    (check, partition): (Check, &Partition),
    (nodes, model, reads): (&Nodes, &Model, &Reads),
    waits: &mut Vec<Wait>,
) {
    let (id, label) = (&group.id, &partition.label);
    let count = group.owners.count(nodes, partition.id);
    if count != 1 {
        waits.push(Wait::new(
            Check::L7,
            On::Group(id.clone(), Some(partition.id)),
            format!("{label} has {count} owners in group {id}"),
        ));
    }
    let committed = group.positions.last(partition.id);
    if committed.is_some_and(|position| partition.is_worked_off(position)) {
        return;
    }
    let stream = group
        .owners
        .owner(nodes, partition.id)
        .and_then(|owner| reads.find(owner, model.place_of(partition.id)?));
    // A group that has got nothing has nothing to commit.
    let has_got_nothing = committed.is_none() && stream.is_none_or(Stream::is_unread);
    let by_reading = has_got_nothing || workers.commit == CommitMode::None;
    let read = stream.and_then(Stream::next);
    // Nor has one that had committed everything once.
    let had_finished = || {
        partition.ledger.versions.is_empty()
            && group
                .positions
                .given_up(partition.id)
                .is_some_and(|highest| partition.is_worked_off(highest))
    };
    if read.is_some_and(|next| partition.is_worked_off(next)) && (by_reading || had_finished()) {
        return;
    }
    // Without a position to begin at, a program with this setting has to seek to one itself.
    if committed.or(read).is_none() && workers.consumer.auto_offset_reset == AutoOffsetReset::None {
        return;
    }
    let end = partition.ledger.end();
    let stands = match committed.filter(|_| !by_reading).or(read) {
        Some(position) => format!("stands at {position} of {end}"),
        None => format!("has no position, of {end}"),
    };
    waits.push(Wait::new(
        check,
        On::Group(id.clone(), Some(partition.id)),
        format!("group {id} {stands} in {label}"),
    ));
}
