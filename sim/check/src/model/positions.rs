//! The history of each group's position in each partition: the offset from which its lag is measured.
//!
//! The position is the committed offset that a coordinator serves. A coordinator traces a commit when it appends it,
//! but serves it only once the offsets topic has replicated it. So while that topic lacks replicas, lag grows although
//! the group keeps committing. A reset also moves the position, since the group then skips or repeats the records in
//! between.

use broker_core::config::millis;
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::trace::{Event, OffsetCommitted, PositionReset, ResetCause, TxnOffsetApplied};
use broker_core::types::{GroupId, LeaderEpoch, Offset, TopicPartition};
use sim_events::history::SimTime;
use sim_events::steps::Steps;

use super::{Context, Model, Partition};
use crate::kafka::Change;

#[derive(Default)]
pub(crate) struct Positions {
    groups: IndexedMap<GroupId, IndexedMap<TopicPartition, Steps>>,
    /// The commits that are not replicated yet, keyed by the index of their offsets-topic partition.
    unreplicated: IndexedMap<usize, Vec<Commit>>,
    /// The commits that timed out, which Kafka 3.9 ignores until their coordinator reloads.
    ignored: Vec<(usize, GroupId, TopicPartition, Offset)>,
    /// The emptied buffer of the last served commit, kept for reuse.
    spare: Vec<(TopicPartition, Offset)>,
}

/// The offsets that a coordinator has appended for a group in one step, and so in one batch.
struct Commit {
    group: GroupId,
    offsets: Vec<(TopicPartition, Offset)>,
    step: u64,
    /// The leader epoch and offset of the commit's first record in the offsets topic.
    stored: (LeaderEpoch, Offset),
    /// When the commit's request times out, if the coordinator would then ignore it.
    deadline: Option<SimTime>,
}

impl Positions {
    pub fn all(&self) -> impl Iterator<Item = (&GroupId, &SortedMap<TopicPartition, Steps>)> {
        self.groups.iter().map(|(group, partitions)| (group, &**partitions))
    }

    /// A group's current position.
    pub fn of(&self, group: &GroupId, partition: TopicPartition) -> Offset {
        let position = self.groups.get(group).and_then(|partitions| partitions.get(&partition));
        Offset(position.map_or(0, Steps::last))
    }

    /// Starts tracking a partition that a member reads. If it is new, the group counts as having been at `offset` from
    /// the start.
    pub(super) fn begin(&mut self, group: &GroupId, partition: TopicPartition, offset: Offset) -> &mut Steps {
        let partitions = self.groups.entry(group.clone()).or_default();
        partitions
            .entry(partition)
            .or_insert_with(|| Steps::starting_at(offset.0))
    }
}

impl Model {
    /// Applies an event of a coordinator or a consumer.
    pub(crate) fn track_position(&mut self, ctx: &Context<'_>, event: &Event) {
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
                // Real nodes report a commit only once it is served.
                if self.contract.has_real_brokers {
                    return self.move_group(ctx.at.time, group, &[(*partition, *offset)]);
                }
                let stored_at = (self.partition_index(at.0), at.1);
                let may_time_out = matches!(event, Event::OffsetCommitted(_));
                self.commit_appended(ctx, group, (*partition, *offset), stored_at, may_time_out);
            }
            Event::PositionReset(event) => self.position_reset(ctx, event),
            Event::CoordinatorLoaded(event) => {
                let log = self.partition_index(event.partition);
                let ignored = self.positions.ignored.extract_if(.., |(of, ..)| *of == log);
                for (_, group, partition, offset) in Vec::from_iter(ignored) {
                    self.move_group(ctx.at.time, &group, &[(partition, offset)]);
                }
                for commit in self.positions.unreplicated.get_mut(&log).into_iter().flatten() {
                    commit.deadline = None;
                }
            }
            _ => {}
        }
    }

    /// Records that a coordinator appended an offset to the offsets-topic partition with this index.
    #[inline]
    pub(super) fn commit_appended(
        &mut self,
        ctx: &Context<'_>,
        group: &GroupId,
        (partition, offset): (TopicPartition, Offset),
        (index, log_offset): (usize, Offset),
        may_time_out: bool,
    ) {
        let waiting = self.positions.unreplicated.entry(index).or_default();
        if let Some(commit) = waiting.last_mut()
            && (commit.step, &commit.group) == (ctx.at.step, group)
            && commit.stored.1.plus(commit.offsets.len() as i64) == log_offset
        {
            return commit.offsets.push((partition, offset));
        }
        let log = &self.partitions[index];
        let Some(slot) = log.slot_of(ctx.node) else { return };
        let may_be_ignored = may_time_out && !Change::TimedOutCommitsApplied.applies(&self.config);
        let mut offsets = core::mem::take(&mut self.positions.spare);
        offsets.push((partition, offset));
        let commit = Commit {
            group: group.clone(),
            offsets,
            step: ctx.at.step,
            stored: (log.replicas[slot].epoch, log_offset),
            deadline: may_be_ignored.then(|| ctx.at.time + millis(self.config.offsets_commit_timeout_ms)),
        };
        waiting.push(commit);
        // With a single replica, the high watermark advances before the commit is traced.
        self.serve_commits(ctx.at.time, index);
    }

    /// Applies the offset commits that the high watermark of this offsets-topic partition has passed.
    pub(super) fn serve_commits(&mut self, now: SimTime, index: usize) {
        let Some(waiting) = self.positions.unreplicated.get_mut(&index) else {
            return;
        };
        let end = self.partitions[index].committed_log.end();
        let reached = Vec::from_iter(waiting.extract_if(.., |commit| commit.stored.1 < end));
        for mut commit in reached {
            let committed_log = &self.partitions[index].committed_log;
            let (epoch, log_offset) = commit.stored;
            // Drop the commit if a later leader wrote something else at its offset.
            if committed_log.batches[committed_log.count_below(log_offset)].epoch != epoch {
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

    fn position_reset(&mut self, ctx: &Context<'_>, event: &PositionReset) {
        let Some(group) = self.groups.of_member(ctx.node) else {
            return;
        };
        if !group.owns(ctx.nodes, ctx.node, event.partition) {
            return;
        }
        let group = group.id.clone();
        let is_from_deleted_topic = self.find(event.partition).is_some_and(|log| {
            event.from > Some(log.committed_log.ever_end) && self.predecessors(log).next().is_some()
        });
        match event.cause {
            // The member has received nothing from this log, so it skips all records below its new position.
            ResetCause::Truncated if is_from_deleted_topic => {
                self.move_group(ctx.at.time, &group, &[(event.partition, event.to)]);
            }
            // These positions may lie beyond records that the group has received but not finished, so they do not move
            // the group.
            ResetCause::Seek | ResetCause::Truncated => _ = self.positions.begin(&group, event.partition, event.to),
            ResetCause::NoPosition | ResetCause::OutOfRange | ResetCause::Committed | ResetCause::Recreated => {
                self.move_group(ctx.at.time, &group, &[(event.partition, event.to)]);
            }
        }
    }

    /// Whether a log lost committed records, or replaced the log of a deleted topic.
    pub(crate) fn has_reused_offsets(&self, log: &Partition) -> bool {
        !log.committed_log.lost_versions.is_empty() || self.predecessors(log).next().is_some()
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
            // An offset from a truncated or deleted log says nothing about the records that replaced it.
            let is_obsolete = self
                .find(partition)
                .is_some_and(|log| self.has_reused_offsets(log) && offset > log.committed_log.end());
            if is_obsolete {
                self.positions.begin(group, partition, Offset::ZERO);
            } else {
                self.positions.begin(group, partition, offset).set(now, offset.0);
            }
        }
    }

    /// Moves all groups back to `end` after a partition lost its records from there on, since they have yet to read the
    /// replacements.
    pub(super) fn rewind_groups(&mut self, now: SimTime, partition: TopicPartition, end: Offset) {
        for partitions in self.positions.groups.values_mut() {
            if let Some(position) = partitions.get_mut(&partition) {
                position.set(now, position.last().min(end.0));
            }
        }
    }
}
