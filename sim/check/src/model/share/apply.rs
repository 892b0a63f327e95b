//! Applies the share group events of leaders, coordinators and simulated members.

use core::mem::{replace, take};

use broker_core::protocol::RecordState;
use broker_core::trace::{
    RecordCause, RecordsChanged, ShareMemberChanged, ShareMemberRemoved, SharePartitionChange, SharePartitionChanged,
    ShareRecordKind, ShareStateWritten,
};
use broker_core::types::{GroupId, Offset, TopicPartition};
use sim_events::history::{At, ProcessOutcome, ShareEvent, ShareStep, SimTime};

use super::leader::{InFlight, Leader};
use super::messages::offsets;
use super::record::{Action, Record};
use super::stored::{Stored, is_committed, states};
use crate::model::{Context, Harm, Model};
use crate::verdict::{Classification, Weakness};

impl Model {
    pub fn apply_share_change(&mut self, ctx: &Context<'_>, event: &SharePartitionChanged) {
        let share = self.share_partition(&event.group, event.partition);
        match &event.change {
            SharePartitionChange::Loaded {
                leader_epoch,
                start_offset,
                was_reset,
                batches,
                ..
            } => {
                let records = states(batches).map(|(offset, (count, state))| {
                    (
                        offset,
                        InFlight {
                            state,
                            count,
                            changed: ctx.at,
                            ..InFlight::UNDELIVERED
                        },
                    )
                });
                let leader = Leader {
                    incarnation: ctx.nodes.incarnation(ctx.node),
                    loaded: ctx.at,
                    epoch: *leader_epoch,
                    start: *start_offset,
                    records: records.collect(),
                };
                share.leaders.insert(ctx.node, leader);
                share.first_fetched.get_or_insert(ctx.at.time);
                share.highest_start = share.highest_start.max(*start_offset);
                share.resets.extend(was_reset.then_some((ctx.at, *start_offset)));
            }
            SharePartitionChange::Unloaded => {
                // The unloaded leader's pending writes and dead letters still complete, and advance its start offset
                // without an event.
                if let Some(leader) = share.leaders.remove(&ctx.node) {
                    share.highest_start = share.highest_start.max(leader.first_open());
                }
            }
            SharePartitionChange::StartMoved { to } => {
                share.highest_start = share.highest_start.max(*to);
                let Some(leader) = share.leaders.get_mut(&ctx.node) else {
                    return;
                };
                // A record that is archived at its delivery limit stays archived even if the state write fails.
                for (offset, passed) in leader.records.range(..*to) {
                    if passed.state == RecordState::Archived
                        && passed.cause != Some(RecordCause::LogStart)
                        && let Some(record) = share.records.get_mut(offset.0 as usize)
                        && record.ending.is_none()
                    {
                        record.settle(ctx.at, passed.state, passed.count);
                    }
                }
                leader.move_start(*to);
            }
            SharePartitionChange::Records(change) => self.change_records(ctx, event, change),
        }
    }

    fn change_records(&mut self, ctx: &Context<'_>, event: &SharePartitionChanged, change: &RecordsChanged) {
        let action = Action::Changed {
            cause: change.cause,
            state: change.state,
            count: change.delivery_count,
            holder: change
                .member
                .as_ref()
                .and_then(|member| self.shares.node_of(&event.group, member)),
        };
        let share = self.share_partition(&event.group, event.partition);
        if let Some(leader) = share.leaders.get_mut(&ctx.node) {
            leader.change(ctx.at, change);
        }
        for offset in offsets(change.first_offset, change.last_offset) {
            share.record_mut(offset).add(ctx.at, ctx.node, action);
        }
    }

    pub fn assign_share_member(&mut self, event: &ShareMemberChanged) {
        let Some(group) = self.shares.groups.get_mut(&event.group) else {
            return;
        };
        if let Some(member) = group
            .members
            .get_mut(&event.member)
            .filter(|member| member.is_heartbeat_late)
        {
            member.lost_assignment.clone_from(&event.assigned);
        }
        for share in group.partitions.values_mut() {
            share.last_assignment = event.epoch;
            if share.first_fetched.is_none() {
                share.first_assignment = share.first_assignment.max(event.epoch);
            }
        }
    }

    pub fn remove_share_member(&mut self, at: At, event: &ShareMemberRemoved) {
        let group = self.shares.groups.get_mut(&event.group);
        if let Some(member) = group.and_then(|group| group.members.get_mut(&event.member)) {
            member.is_joined = false;
            member.changed = at.time;
        }
    }

    /// The next committed record of `__share_group_state`. Pass it to [`Model::store_share_state`].
    pub fn next_share_state(&mut self, at: At) -> Option<ShareStateWritten> {
        for (id, log) in self.shares.logs.iter_mut() {
            let Some(index) = self.indexes.get(id) else { continue };
            let partition = &self.partitions[*index];
            let committed_log = &partition.committed_log;
            if replace(&mut log.losses, committed_log.lost_versions.len()) < committed_log.lost_versions.len() {
                let leader = partition.leaders.values().next_back();
                let start = leader.map_or(Offset::ZERO, |slot| partition.replicas[*slot].replica_log.start);
                log.committed.retain(|write| is_committed(write, committed_log));
                let shares = self
                    .shares
                    .groups
                    .values_mut()
                    .flat_map(|group| group.partitions.values_mut());
                for share in shares.filter(|share| share.state_log == Some(*id)) {
                    let left = log
                        .committed
                        .iter()
                        .filter(|write| write.partition == share.id && write.group == share.group);
                    let replay = |stored, write| Stored::after(stored, at.time, write);
                    share.stored = match left.clone().fold(None, replay) {
                        // The last surviving snapshot was already pruned, and the newer one that replaced it is lost.
                        Some(stored) if stored.snapshot < start => {
                            left.filter(|write| write.at.1 >= start).fold(None, replay)
                        }
                        stored => stored,
                    };
                    if let Some(stored) = &mut share.stored {
                        stored.snapshot_time = SimTime(0);
                    }
                }
            }
            if let Some(write) = log.next_committed(committed_log) {
                return Some(write);
            }
        }
        None
    }

    /// Classifies a finding that data loss in the group's partition of the offsets topic would explain.
    pub fn after_share_group_loss(&self, group: &GroupId, since: SimTime) -> Classification {
        let partition = self.groups.coordinators.partition_of(group);
        let log = self
            .offsets_topic
            .and_then(|topic| self.find(TopicPartition { topic, partition }));
        log.map_or(Classification::Violation, |log| {
            log.excuse(Harm::LostRecords.since(since))
        })
    }

    /// Records an initialization that overwrites stored state, because the coordinator forgot or repeated the first
    /// one.
    fn note_reinitialization(&mut self, at: At, write: &ShareStateWritten) {
        let share = self.share_partition(&write.group, write.partition);
        let Some(initialized) = share.stored.as_ref().map(|stored| stored.initialized) else {
            return;
        };
        let is_late = write.state.state_epoch.0 <= share.first_assignment.0;
        let class = match self.after_share_group_loss(&write.group, initialized) {
            Classification::Violation if is_late => Weakness::LateShareInitialization.into(),
            class => class,
        };
        self.share_partition(&write.group, write.partition)
            .reinitializations
            .push((at.time, class));
    }

    pub fn store_share_state(&mut self, at: At, write: ShareStateWritten) {
        let is_altered = self
            .shares
            .groups
            .get(&write.group)
            .is_some_and(|group| group.altered.is_some());
        if write.kind == ShareRecordKind::Initialized && !is_altered {
            self.note_reinitialization(at, &write);
        }
        let share = self.share_partition(&write.group, write.partition);
        let before = share.stored_start();
        let start = write.state.start_offset;
        // Only an administrator may make a group receive finished records again.
        if write.kind == ShareRecordKind::Initialized && (is_altered || share.stored.is_none()) {
            share.resets.clear();
            for record in share.records.iter_mut().skip(start.unwrap_or_default().0 as usize) {
                record.confirmed = None;
                record.ending = None;
            }
        }
        // Real leaders do not report the start offset that they chose, so take it from their first write.
        if share.resets.is_empty() || before.is_none() && start > Some(share.highest_start) {
            share.resets.extend(start.map(|start| (at, start)));
        }
        share.state_log = Some(write.at.0);
        share.stored = Stored::after(share.stored.take(), at.time, &write);
        for (offset, (count, state)) in states(&write.state.batches) {
            if share.stored.as_ref().and_then(|stored| stored.records.get(&offset)) == Some(&(count, state)) {
                share.record_mut(offset).settle(at, state, count);
            }
        }
        let passed = before.unwrap_or_default().0 as usize..start.unwrap_or_default().0 as usize;
        share
            .records
            .get_mut(passed)
            .into_iter()
            .flatten()
            .for_each(Record::summarize);
        self.shares.logs.entry(write.at.0).or_default().committed.push(write);
    }

    pub fn apply_share_step(&mut self, ctx: &Context<'_>, event: &ShareEvent) {
        let Context { at, node, .. } = *ctx;
        let group = self.shares.groups.entry(event.group.clone()).or_default();
        match &event.step {
            ShareStep::Opened(_) => {
                group.refused.remove(&node);
                group.work.entry(node).or_default().since = None;
            }
            ShareStep::Failed(error) if error.is_denial() => {}
            ShareStep::Failed(_) => _ = group.refused.insert(node),
            ShareStep::Polled(records) => {
                for polled in records
                    .iter()
                    .filter(|delivered| !delivered.is_renewed)
                    .map(|delivered| delivered.record)
                {
                    self.reads.consumed += u64::from(!polled.is_probe);
                    let record = self
                        .share_partition(&event.group, polled.partition)
                        .record_mut(polled.offset);
                    record.polls = record.polls.saturating_add(1);
                }
            }
            ShareStep::ProcessBegun(_) => group.work.entry(node).or_default().since = Some(at.time),
            ShareStep::ProcessEnded(ended) => {
                let work = group.work.entry(node).or_default();
                if let (Some(since), Some(healed)) = (take(&mut work.since), self.external.healed) {
                    work.busy += at.time.since(since.max(healed.time));
                }
                let is_success = ended.outcome == ProcessOutcome::Processed;
                self.groups.totals.processed += u64::from(is_success);
                self.groups.totals.skipped += u64::from(ended.outcome == ProcessOutcome::Skipped);
                let share = self.share_partition(&event.group, ended.processing.partition);
                let record = share.record_mut(ended.processing.offset.max(Offset::ZERO));
                record.attempts = record.attempts.saturating_add(1);
                record.successes = record.successes.saturating_add(is_success.into());
                if is_success && !record.is_summarized {
                    record.add(at, node, Action::Processed);
                }
            }
            ShareStep::Acknowledged(acknowledgements) => {
                let share = self.share_partition(&event.group, acknowledgements.partition);
                for (offset, kind) in &acknowledgements.offsets {
                    share.record_mut(*offset).add(at, node, Action::Decided(*kind));
                }
            }
            _ => {}
        }
    }
}
