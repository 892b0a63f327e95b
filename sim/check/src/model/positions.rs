//! The offset from which each group has yet to work, at every moment. Lag counts from there.
//!
//! It is the committed offset that a coordinator serves. A coordinator traces a commit when it appends it, but serves it
//! only once it is in the ledger of the offsets topic. While that topic lacks replicas, lag therefore grows although the
//! group keeps committing. A reset moves the position too, since the group then gives up or repeats the records between.

use broker_core::config::millis;
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::trace::{Event, OffsetCommitted, PositionReset, ResetCause, TxnOffsetApplied};
use broker_core::types::{GroupId, LeaderEpoch, Offset, TopicPartition};
use sim_events::history::SimTime;
use sim_events::steps::Steps;

use super::{Model, Partition, Scene};
use crate::kafka::Change;

#[derive(Default)]
pub(crate) struct Positions {
    groups: IndexedMap<GroupId, IndexedMap<TopicPartition, Steps>>,
    /// The commits that are not replicated yet, by the index of their partition of the offsets topic.
    unreplicated: IndexedMap<usize, Vec<Commit>>,
    /// The commits that Kafka 3.9 ignores until their coordinator loads again, because they timed out.
    ignored: Vec<(usize, GroupId, TopicPartition, Offset)>,
    /// The emptied list of the commit that was served last, for the next one.
    spare: Vec<(TopicPartition, Offset)>,
}

/// The offsets that a coordinator has appended for a group in one step, and so in one batch.
struct Commit {
    group: GroupId,
    offsets: Vec<(TopicPartition, Offset)>,
    step: u64,
    /// The leader epoch and the offset of its first record in the offsets topic.
    stored: (LeaderEpoch, Offset),
    /// When its request times out, if that makes the coordinator ignore it.
    deadline: Option<SimTime>,
}

impl Positions {
    pub fn all(&self) -> impl Iterator<Item = (&GroupId, &SortedMap<TopicPartition, Steps>)> {
        self.groups.iter().map(|(group, partitions)| (group, &**partitions))
    }

    /// Where a group stands now.
    pub fn of(&self, group: &GroupId, partition: TopicPartition) -> Offset {
        let position = self.groups.get(group).and_then(|partitions| partitions.get(&partition));
        Offset(position.map_or(0, Steps::last))
    }

    /// A member reads a partition. If it is the first to do so, the group has been at this offset from the start.
    pub(super) fn begin(&mut self, group: &GroupId, partition: TopicPartition, offset: Offset) -> &mut Steps {
        let partitions = self.groups.entry(group.clone()).or_default();
        partitions
            .entry(partition)
            .or_insert_with(|| Steps::starting_at(offset.0))
    }
}

impl Model {
    /// Applies a fact of a coordinator or a consumer.
    pub(crate) fn track_position(&mut self, scene: &Scene<'_>, event: &Event) {
        match event {
            Event::OffsetCommitted(OffsetCommitted {
                group,
                partition,
                offset,
                at,
                ..
            })
            | Event::TxnOffsetApplied(TxnOffsetApplied {
                group,
                partition,
                offset,
                at,
                ..
            }) => {
                // The facts of real nodes have a commit only once it is served.
                if self.contract.has_real_brokers {
                    return self.move_group(scene.at.time, group, &[(*partition, *offset)]);
                }
                let stored_at = (self.place(at.0), at.1);
                let may_time_out = matches!(event, Event::OffsetCommitted(_));
                self.commit_appended(scene, group, (*partition, *offset), stored_at, may_time_out);
            }
            Event::PositionReset(fact) => self.position_reset(scene, fact),
            Event::CoordinatorLoaded(fact) => {
                let log = self.place(fact.partition);
                let ignored = self.positions.ignored.extract_if(.., |(of, ..)| *of == log);
                for (_, group, partition, offset) in Vec::from_iter(ignored) {
                    self.move_group(scene.at.time, &group, &[(partition, offset)]);
                }
                for commit in self.positions.unreplicated.get_mut(&log).into_iter().flatten() {
                    commit.deadline = None;
                }
            }
            _ => {}
        }
    }

    /// A coordinator has appended an offset to the partition of the offsets topic with this index.
    #[inline]
    pub(super) fn commit_appended(
        &mut self,
        scene: &Scene<'_>,
        group: &GroupId,
        (partition, offset): (TopicPartition, Offset),
        (index, log_offset): (usize, Offset),
        may_time_out: bool,
    ) {
        let waiting = self.positions.unreplicated.entry(index).or_default();
        if let Some(commit) = waiting.last_mut()
            && (commit.step, &commit.group) == (scene.at.step, group)
            && commit.stored.1.plus(commit.offsets.len() as i64) == log_offset
        {
            return commit.offsets.push((partition, offset));
        }
        let log = &self.partitions[index];
        let Some(slot) = log.slot_of(scene.node) else { return };
        let may_be_ignored = may_time_out && !Change::TimedOutCommitsApplied.applies(&self.config);
        let mut offsets = core::mem::take(&mut self.positions.spare);
        offsets.push((partition, offset));
        let commit = Commit {
            group: group.clone(),
            offsets,
            step: scene.at.step,
            stored: (log.replicas[slot].epoch, log_offset),
            deadline: may_be_ignored.then(|| scene.at.time + millis(self.config.offsets_commit_timeout_ms)),
        };
        waiting.push(commit);
        // A single replica advances its high watermark before the commit is traced.
        self.serve_commits(scene.at.time, index);
    }

    /// Serves the commits that the ledger of this partition of the offsets topic has reached.
    pub(super) fn serve_commits(&mut self, now: SimTime, index: usize) {
        let Some(waiting) = self.positions.unreplicated.get_mut(&index) else {
            return;
        };
        let end = self.partitions[index].ledger.end();
        let reached = Vec::from_iter(waiting.extract_if(.., |commit| commit.stored.1 < end));
        for mut commit in reached {
            let ledger = &self.partitions[index].ledger;
            let (epoch, log_offset) = commit.stored;
            // A later leader has written something else at that offset.
            if ledger.batches[ledger.count_below(log_offset)].epoch != epoch {
                continue;
            }
            self.positions.ignored.retain(|(_, group, earlier, _)| {
                *group != commit.group || commit.offsets.iter().all(|(partition, _)| partition != earlier)
            });
            if commit.deadline.is_some_and(|deadline| deadline <= now) {
                for (partition, offset) in commit.offsets {
                    self.positions
                        .ignored
                        .push((index, commit.group.clone(), partition, offset));
                }
            } else {
                self.move_group(now, &commit.group, &commit.offsets);
                commit.offsets.clear();
                self.positions.spare = commit.offsets;
            }
        }
    }

    fn position_reset(&mut self, scene: &Scene<'_>, fact: &PositionReset) {
        let Some(group) = self.groups.of_member(scene.node) else {
            return;
        };
        if !group.owns(scene.nodes, scene.node, fact.partition) {
            return;
        }
        let group = group.id.clone();
        let is_from_deleted_topic = self
            .find(fact.partition)
            .is_some_and(|log| fact.from > Some(log.ledger.ever_end) && self.predecessors(log).next().is_some());
        match fact.cause {
            // The member has received nothing from this log, so it gives up all records below its new position.
            ResetCause::Truncated if is_from_deleted_topic => {
                self.move_group(scene.at.time, &group, &[(fact.partition, fact.to)]);
            }
            // These may lie beyond records that the group has received and not finished.
            ResetCause::Seek | ResetCause::Truncated => _ = self.positions.begin(&group, fact.partition, fact.to),
            ResetCause::NoPosition | ResetCause::OutOfRange | ResetCause::Committed | ResetCause::Recreated => {
                self.move_group(scene.at.time, &group, &[(fact.partition, fact.to)]);
            }
        }
    }

    /// Whether a log was truncated, or has replaced that of a deleted topic.
    pub(crate) fn has_reused_offsets(&self, log: &Partition) -> bool {
        !log.ledger.versions.is_empty() || self.predecessors(log).next().is_some()
    }

    fn move_group(&mut self, now: SimTime, group: &GroupId, offsets: &[(TopicPartition, Offset)]) {
        let mut rest = offsets.iter();
        loop {
            let positions = self.positions.groups.get(group);
            let is_moved = |(partition, offset): &&(TopicPartition, Offset)| {
                positions
                    .and_then(|positions| positions.get(partition))
                    .map(Steps::last)
                    != Some(offset.0)
            };
            let Some(&(partition, offset)) = rest.find(is_moved) else {
                return;
            };
            // An offset of a truncated or deleted log says nothing about the records that have taken its place.
            let is_obsolete = self
                .find(partition)
                .is_some_and(|log| self.has_reused_offsets(log) && offset > log.ledger.end());
            if is_obsolete {
                self.positions.begin(group, partition, Offset::ZERO);
            } else {
                self.positions.begin(group, partition, offset).set(now, offset.0);
            }
        }
    }

    /// A partition has lost its records from `end` on. Every group has yet to read those that replace them.
    pub(super) fn rewind_groups(&mut self, now: SimTime, partition: TopicPartition, end: Offset) {
        for partitions in self.positions.groups.values_mut() {
            if let Some(position) = partitions.get_mut(&partition) {
                position.set(now, position.last().min(end.0));
            }
        }
    }
}
