//! Applies traced events and history entries to the groups.
//!
//! An event is handled in two steps, [`Model::observe_group_event`] and [`Model::apply_group_event`]. Rules run between
//! the two, so they compare the event with the previous state, and their witnesses can already include it.

use broker_core::config::{AutoOffsetReset, ConsumerConfig, IsolationLevel};
use broker_core::trace::{
    Event, OffsetCommitted, OffsetDeleted, OffsetExpired, PartitionsLost, PartitionsRevoked, PositionReset, ResetCause,
};
use broker_core::types::{GroupEpoch, GroupId, NodeId, Offset, TopicPartition};
use sim_events::history::{
    At, CommitEnded, Environment, PolledRecord, ProcessEnded, ProcessOutcome, Processing, SeekInvoked, SimTime,
};

use super::Groups;
use super::coordinators::Term;
use super::offsets::{OffsetCommit, OperatorReset};
use super::work::Flags;
use crate::client_libraries::{poll_limit, reset_policy};
use crate::model::names::error_text;
use crate::model::witness::{GroupEvent, NoteKind};
use crate::model::{Context, Harm, Model};
use crate::verdict::Clause;

/// The group that an event is about.
pub(crate) fn group_of(event: &Event) -> Option<&GroupId> {
    Some(match event {
        Event::GroupChanged(event) => &event.group,
        Event::MemberChanged(event) => &event.group,
        Event::MemberRemoved(event) => &event.group,
        Event::HeartbeatTaken(event) => &event.group,
        Event::HeartbeatRefused(event) => &event.group,
        Event::OffsetCommitted(event) => &event.group,
        Event::TxnOffsetCommitted(event) => &event.commit.group,
        Event::TxnOffsetApplied(event) => &event.group,
        Event::CommitRefused(event) => &event.group,
        Event::OffsetsFetched(event) => &event.group,
        Event::OffsetExpired(event) => &event.group,
        Event::OffsetDeleted(event) => &event.group,
        Event::PartitionsAssigned(event) => &event.group,
        Event::PartitionsRevoked(event) => &event.group,
        Event::PartitionsLost(event) => &event.group,
        _ => return None,
    })
}

impl Model {
    /// Records a group event for witnesses. Returns the coordinator term of `context.node`, if that node coordinates
    /// the group.
    pub(crate) fn observe_group_event(&mut self, ctx: &Context<'_>, index: usize, event: &Event) -> Option<Term> {
        if let Some((what, partitions, text)) = self.describe(ctx, &self.groups.list[index], event) {
            self.note(ctx, index, what, partitions, text);
        }
        self.note_group_damage(ctx, index, event);
        self.enter_term(ctx, index)
    }

    /// Returns the coordinator term of `context.node`, if that node coordinates the group, and makes it the group's
    /// current term if it is the newest.
    pub(super) fn enter_term(&mut self, ctx: &Context<'_>, index: usize) -> Option<Term> {
        let group = &mut self.groups.list[index];
        let term = self.groups.coordinators.term(ctx, group.log)?;
        let is_newest = group.members.enter(term);
        Some(Term { is_newest, ..term })
    }

    fn note_group_damage(&mut self, ctx: &Context<'_>, index: usize, event: &Event) {
        let (node, now) = (ctx.node, ctx.at.time);
        if let Event::PositionReset(payload) = event {
            self.move_forward(ctx, index, payload);
        }
        match event {
            Event::PositionReset(payload)
                if matches!(
                    payload.cause,
                    ResetCause::OutOfRange | ResetCause::Truncated | ResetCause::Recreated
                ) =>
            {
                self.move_back(
                    ctx,
                    index,
                    (payload.partition, payload.to),
                    (Clause::PositionReset, Harm::Displaced),
                );
            }
            Event::PartitionsAssigned(payload) if !self.deleted.is_empty() => {
                for &id in &payload.partitions {
                    let group = &self.groups.list[index];
                    let is_kept = self.namesakes(id).skip(1).any(|other| {
                        group.owners.has_owned(ctx.nodes, node, other, ctx.at)
                            || group.members.was_assigned(&payload.member, payload.epoch, other)
                    });
                    let extent = Harm::KeptByName.since(now).node(node);
                    match is_kept {
                        true => self.partition(id).record_damage(Clause::RecreatedTopic, extent),
                        false => self.partition(id).end_damage(extent, now),
                    }
                }
            }
            Event::PartitionsRevoked(PartitionsRevoked { partitions, .. })
            | Event::PartitionsLost(PartitionsLost { partitions, .. })
                if !self.deleted.is_empty() =>
            {
                for &id in partitions {
                    self.partition(id)
                        .end_damage(Harm::KeptByName.ongoing().node(node), now);
                }
            }
            Event::GroupChanged(_)
            | Event::MemberChanged(_)
            | Event::MemberRemoved(_)
            | Event::TxnOffsetCommitted(_)
            | Event::TxnOffsetApplied(_) => self.groups.list[index].changed = now,
            _ => {}
        }
    }

    /// Handles a committed offset that expired or was deleted, after which the group may read the partition again from
    /// 0.
    pub(crate) fn offset_removed(&mut self, ctx: &Context<'_>, group: &GroupId, partition: TopicPartition) {
        let index = self.groups.index(group);
        self.groups.list[index].offsets.removals.insert(partition, ctx.at);
        self.move_back(
            ctx,
            index,
            (partition, Offset::ZERO),
            (Clause::OffsetExpired, Harm::Displaced),
        );
    }

    /// Before an operator's reset, sets the starting point of workers that have not read the partition yet. They must
    /// process all of its records, unless they would start at its end.
    #[cold]
    pub(super) fn start_before_reset(&mut self, index: usize, partition: TopicPartition) {
        let Some(log) = self.index_of(partition).map(|log| &self.partitions[log]) else {
            return;
        };
        let topic = log.topic.map(|topic| self.topics[topic].name.as_str());
        let group = &mut self.groups.list[index];
        if group.work.of(partition).is_some() {
            return;
        }
        let reader = self.groups.workers.of_group(&group.id).find(|workers| {
            (workers.consumer.auto_offset_reset != AutoOffsetReset::Latest
                || self.contract.established.contains(&workers.name))
                && workers.subscription().any(|name| Some(name) == topic)
        });
        if let Some(workers) = reader {
            if workers.consumer.isolation_level == IsolationLevel::ReadCommitted {
                group.work.isolation = IsolationLevel::ReadCommitted;
            }
            group.work.moved(partition, log.deleted_below, true);
        }
    }

    /// Handles an offset reset by the operator that a coordinator has accepted.
    #[cold]
    pub(crate) fn offset_reset(&mut self, ctx: &Context<'_>, event: &OffsetCommitted, previous: Option<Offset>) {
        let OffsetCommitted {
            partition, offset: to, ..
        } = *event;
        let index = self.groups.index(&event.group);
        let log = self.index_of(partition).map(|log| &self.partitions[log]);
        let group = &mut self.groups.list[index];
        let from = previous.unwrap_or(Offset::ZERO);
        group.offsets.resets.push(OperatorReset {
            at: ctx.at,
            partition,
            from,
            to,
        });
        group.work.reset(log, partition, from, to);
        let extent = Harm::Displaced
            .during(ctx.at.time, ctx.at.time)
            .group(index)
            .over(to..from);
        self.partition(partition).record_damage(Clause::PositionReset, extent);
    }

    /// Records the offsets that a position reset skips, either because they were deleted or because of
    /// `auto.offset.reset`.
    fn move_forward(&mut self, ctx: &Context<'_>, index: usize, event: &PositionReset) {
        let is_automatic = matches!(event.cause, ResetCause::NoPosition | ResetCause::OutOfRange);
        let Some(log) = self.index_of(event.partition) else {
            return;
        };
        if !is_automatic && event.cause != ResetCause::Seek {
            return;
        }
        let committed = self.groups.list[index].position(event.partition);
        let from = event.from.or(committed).unwrap_or_default();
        let consumer = self.wire.clients.consumer(ctx.node);
        let skips_ahead =
            consumer.is_some_and(|consumer| reset_policy(&consumer.config, event.cause) != AutoOffsetReset::Earliest);
        let extent = Harm::PassedOver.during(ctx.at.time, ctx.at.time).group(index);
        let log = &mut self.partitions[log];
        let start = log.deleted_below;
        log.record_damage(
            Clause::DeletionIgnoresConsumers,
            extent.clone().over(from..event.to.min(start)),
        );
        if is_automatic && skips_ahead {
            log.record_damage(Clause::ResetToLatest, extent.over(from.max(start)..event.to));
        }
    }

    /// Records that a group may receive again the records from `to` on that it has already consumed.
    fn move_back(
        &mut self,
        ctx: &Context<'_>,
        index: usize,
        (id, to): (TopicPartition, Offset),
        (clause, harm): (Clause, Harm),
    ) {
        let work = &self.groups.list[index].work;
        let reach = work
            .of(id)
            .filter(|_| work.is_reported)
            .map(|progress| progress.reach());
        let Some(partition) = self.index_of(id).map(|partition| &mut self.partitions[partition]) else {
            return;
        };
        let (now, end) = (ctx.at.time, reach.unwrap_or(partition.committed_log.ever_end));
        partition.record_damage(clause, harm.during(now, now).group(index).over(to..end));
    }

    pub(crate) fn apply_group_event(&mut self, ctx: &Context<'_>, index: usize, term: Option<Term>, event: &Event) {
        let (at, is_newest) = (ctx.at, term.is_some_and(|term| term.is_newest));
        if let Event::TxnOffsetApplied(payload) = event {
            let commit = OffsetCommit {
                stored_at: self.index_of(payload.at.0).map(|log| (log as u32, payload.at.1)),
                ..OffsetCommit::new(at, term, Some(payload.offset))
            };
            return self.store_offset(index, payload.partition, commit);
        }
        // A member tracks partitions by topic name, so it keeps one of a recreated topic even before any new
        // assignment.
        let is_kept = |id: &TopicPartition| {
            self.find(*id)
                .is_some_and(|partition| partition.is_damaged(Harm::KeptByName.ongoing().node(ctx.node)))
        };
        let is_by_name = matches!(event, Event::PartitionsAssigned(payload) if payload.partitions.iter().all(is_kept));
        let group = &mut self.groups.list[index];
        let mut release = |partitions: &[TopicPartition]| {
            for partition in partitions {
                group.work.owner_changed(*partition);
                group.owners.released(at, ctx.node, *partition);
            }
        };
        match event {
            Event::PartitionsRevoked(payload) => release(&payload.partitions),
            Event::PartitionsLost(payload) => release(&payload.partitions),
            Event::PartitionsAssigned(payload) => {
                release(&payload.partitions);
                group.owners.assigned(ctx, payload);
                if !is_by_name {
                    group.members.received = group.members.received.max((payload.epoch, at));
                }
                self.groups.of_node.insert(ctx.node, index);
            }
            Event::PositionReset(payload) if group.owns(ctx.nodes, ctx.node, payload.partition) => {
                group
                    .work
                    .moved(payload.partition, payload.to, payload.cause != ResetCause::Committed);
            }
            Event::GroupChanged(payload) => {
                group.members.rebalances +=
                    u64::from(group.members.epoch.replace(payload.epoch) != Some(payload.epoch));
                if is_newest {
                    group.members.group_changed(at, payload);
                }
            }
            Event::MemberChanged(payload) => {
                if is_newest {
                    group.members.member_changed(at.time, payload);
                }
                let assigned = group.members.assigned.entry((payload.member.clone(), payload.epoch));
                assigned.or_default().extend(payload.assigned.iter().copied());
            }
            Event::HeartbeatTaken(payload) if is_newest => group.members.member_confirmed(&payload.member),
            Event::MemberRemoved(payload) => {
                if is_newest {
                    group.members.member_removed(payload);
                } else {
                    group
                        .members
                        .member_removed_by_deposed(&payload.member, self.groups.coordinators.terms);
                }
                if let Some(node) = group
                    .owners
                    .node_of(&payload.member)
                    .filter(|node| ctx.nodes.is_up(*node))
                    && let Some(workers) = self.groups.workers.of(node)
                {
                    group.utilization.evicted(node, poll_limit(&workers.consumer).0, at);
                }
            }
            Event::OffsetExpired(OffsetExpired { partition, .. })
            | Event::OffsetDeleted(OffsetDeleted { partition, .. }) => {
                group.offsets.push(*partition, OffsetCommit::new(at, term, None));
                if let Some(progress) = group.work.partitions.get_mut(partition) {
                    progress.acked = Default::default();
                }
            }
            _ => {}
        }
    }

    /// Makes a commit the newest of its partition.
    #[inline]
    pub(super) fn store_offset(&mut self, index: usize, partition: TopicPartition, commit: OffsetCommit) {
        let group = &mut self.groups.list[index];
        group.offsets.push(partition, commit);
        if let Some(end) = commit.offset.filter(|end| group.work.is_ahead(partition, *end)) {
            let log = self.index_of(partition).map(|log| &self.partitions[log]);
            self.groups.list[index].work.committed(log, partition, end);
        }
    }

    pub(crate) fn process_ended(&mut self, ctx: &Context<'_>, index: usize, ended: &ProcessEnded) {
        let ProcessEnded { processing, outcome } = ended;
        let log = self.index_of(processing.partition).map(|log| &self.partitions[log]);
        if let Some(log) = log.filter(|_| processing.uid.is_some_and(|uid| self.sends.has_forgotten(uid))) {
            self.forgetting.miss(log, processing.offset);
        }
        let (group, totals) = (&mut self.groups.list[index], &mut self.groups.totals);
        match outcome {
            ProcessOutcome::WillRetry => {}
            ProcessOutcome::Processed => totals.processed += 1,
            ProcessOutcome::Retried(_) => totals.retried += 1,
            ProcessOutcome::DeadLettered(_) => totals.dead_lettered += 1,
            ProcessOutcome::Skipped => totals.skipped += 1,
        }
        let flags = group.work.ended((ctx.at, ctx.node), log, processing, *outcome);
        group.utilization.ended(ctx.node, ctx.at.time, flags.is_some());
        if flags.is_some_and(|flags| !flags.has(Flags::REPROCESSED)) {
            group.utilization.advanced = ctx.at.time;
        }
        if let Some((uid, flags)) = processing.uid.zip(flags) {
            self.groups.copies.finished(index, uid, flags);
        }
    }

    pub(crate) fn commit_invoked(
        &mut self,
        at: At,
        node: NodeId,
        group: &GroupId,
        offsets: &[(TopicPartition, Offset)],
    ) {
        let index = self.groups.index(group);
        for &(partition, offset) in offsets {
            let group = &mut self.groups.list[index];
            group.offsets.requested(at, node, partition, offset);
            if group.work.is_ahead(partition, offset) {
                let log = self.index_of(partition).map(|log| &self.partitions[log]);
                if let Some(progress) = self.groups.list[index].work.partitions.get_mut(&partition) {
                    progress.advance(log);
                }
            }
        }
    }

    pub(crate) fn commit_ended(&mut self, ctx: &Context<'_>, index: usize, commit: &CommitEnded) {
        if commit.error.is_ok() {
            for &(partition, offset) in &commit.offsets {
                let group = &mut self.groups.list[index];
                if let Some(progress) = group.work.partitions.get_mut(&partition)
                    && !group.offsets.was_reset_after(ctx.node, partition, offset)
                {
                    progress.acked = (progress.acked.0.max(offset), offset);
                }
            }
            return;
        }
        self.groups.list[index].offsets.failed_in = Some(ctx.at.step);
        let describe = |(partition, offset): &(_, _)| format!("offset {offset} of {}", self.label(*partition));
        let offsets = commit.offsets.iter().map(describe).collect::<Vec<_>>().join(", ");
        let text = format!(
            "{} failed to commit {offsets}: {}",
            ctx.name(),
            error_text(commit.error)
        );
        let partitions: Vec<TopicPartition> = commit.offsets.iter().map(|(partition, _)| *partition).collect();
        self.note(ctx, index, GroupEvent::CommitFailed, &partitions, text);
    }

    pub(crate) fn member_seeked(&mut self, ctx: &Context<'_>, &SeekInvoked { partition, to }: &SeekInvoked) {
        let Some(&index) = self.groups.of_node.get(&ctx.node) else {
            return;
        };
        self.move_back(ctx, index, (partition, to), (Clause::Seek, Harm::Rewound));
        self.groups.list[index].work.moved(partition, to, true);
        let text = format!("{} called seek to offset {to} of {}", ctx.name(), self.label(partition));
        self.note(ctx, index, GroupEvent::Seeked, &[partition], text);
    }

    pub(crate) fn consumer_opened(&mut self, node: NodeId, config: &ConsumerConfig) {
        self.reads.opened(node, config.isolation_level);
        if let (Some(id), IsolationLevel::ReadCommitted) = (&config.group_id, config.isolation_level) {
            let index = self.groups.index(&id.as_str().into());
            self.groups.list[index].work.isolation = IsolationLevel::ReadCommitted;
        }
    }

    /// Notes that the producer on `context.node` aborted a transaction, which discards the work of the consumers in its
    /// program.
    pub(crate) fn member_aborted(&mut self, ctx: &Context<'_>) {
        let members = self.groups.of_node.iter().map(|(node, group)| (*node, *group));
        let members = members.filter(|(node, _)| self.groups.workers.is_one_program(*node, ctx.node));
        for (node, index) in members.collect::<Vec<_>>() {
            let noted = NoteKind::GroupEvent {
                what: GroupEvent::Aborted,
                partitions: Vec::new(),
                text: format!("{} gave up its transaction", ctx.name()),
            };
            self.groups.list[index].notes.add(ctx.at, node, noted);
        }
    }

    /// Handles the end of the process on `context.node`.
    pub(crate) fn member_stopped(&mut self, ctx: &Context<'_>, event: &Environment) {
        let Some(&index) = self.groups.of_node.get(&ctx.node) else {
            return;
        };
        self.groups.list[index].utilization.stopped(ctx.node);
        self.note(
            ctx,
            index,
            GroupEvent::Died,
            &[],
            match event {
                Environment::Killed => format!("{} was killed", ctx.name()),
                _ => format!("the process of {} ended", ctx.name()),
            },
        );
    }
}

impl Groups {
    pub fn process_begun(&mut self, ctx: &Context<'_>, index: usize, processing: &Processing) {
        let group = &mut self.list[index];
        group
            .utilization
            .begun(ctx.node, processing.partition, processing.attempt, ctx.at.time);
        group.work.begun(ctx.node, processing);
    }

    /// Records that a poll returned `records`, all from one partition.
    pub fn polled(&mut self, node: NodeId, now: SimTime, records: &[PolledRecord]) {
        let Some(&index) = self.of_node.get(&node) else { return };
        self.list[index].work.polled(node, records);
        self.list[index].utilization.polled(node, now);
    }

    /// When and in which epoch a group became stable, if that happened before `step`, so that all events of that step
    /// are known.
    pub fn take_settled(&mut self, index: usize, step: u64) -> Option<(At, GroupEpoch)> {
        self.list[index].members.take_settled(step)
    }

    pub fn healed(&mut self, now: SimTime) {
        self.is_healed = true;
        for group in &mut self.list {
            group.utilization.healed(now);
        }
    }
}
