//! How facts and history entries change the groups.
//!
//! A fact takes two steps, [`Model::observe_group_fact`] and [`Model::apply_group_fact`]. Rules run between them, so they
//! compare the fact with the state before it, and their witnesses can show it.

use broker_core::config::{AutoOffsetReset, ConsumerConfig, IsolationLevel};
use broker_core::trace::{
    Event, OffsetCommitted, OffsetDeleted, OffsetExpired, PartitionsLost, PartitionsRevoked, PositionReset, ResetCause,
};
use broker_core::types::{GroupEpoch, GroupId, NodeId, Offset, TopicPartition};
use sim_events::history::{
    At, CommitEnded, Environment, PolledRecord, ProcessEnded, ProcessOutcome, Processing, SimTime, Sought,
};

use super::Groups;
use super::coordinators::Term;
use super::offsets::{OffsetCommit, OperatorReset};
use super::work::Flags;
use crate::client_libraries::{poll_limit, reset_policy};
use crate::model::names::error_text;
use crate::model::witness::{Noted, OfGroup};
use crate::model::{Harm, Model, Scene};
use crate::verdict::Clause;

/// The group that a fact names.
pub(crate) fn group_of(event: &Event) -> Option<&GroupId> {
    Some(match event {
        Event::GroupChanged(fact) => &fact.group,
        Event::MemberChanged(fact) => &fact.group,
        Event::MemberRemoved(fact) => &fact.group,
        Event::HeartbeatTaken(fact) => &fact.group,
        Event::HeartbeatRefused(fact) => &fact.group,
        Event::OffsetCommitted(fact) => &fact.group,
        Event::TxnOffsetCommitted(fact) => &fact.commit.group,
        Event::TxnOffsetApplied(fact) => &fact.group,
        Event::CommitRefused(fact) => &fact.group,
        Event::OffsetsFetched(fact) => &fact.group,
        Event::OffsetExpired(fact) => &fact.group,
        Event::OffsetDeleted(fact) => &fact.group,
        Event::PartitionsAssigned(fact) => &fact.group,
        Event::PartitionsRevoked(fact) => &fact.group,
        Event::PartitionsLost(fact) => &fact.group,
        _ => return None,
    })
}

impl Model {
    /// Notes a fact about a group. Returns the term of the scene's node, if that is a coordinator of the group.
    pub(crate) fn observe_group_fact(&mut self, scene: &Scene<'_>, index: usize, event: &Event) -> Option<Term> {
        if let Some((what, partitions, words)) = self.describe(scene, &self.groups.list[index], event) {
            self.note(scene, index, what, partitions, words);
        }
        self.note_group_damage(scene, index, event);
        self.enter_term(scene, index)
    }

    /// The term of the scene's node, if that is a coordinator of the group.
    pub(super) fn enter_term(&mut self, scene: &Scene<'_>, index: usize) -> Option<Term> {
        let group = &mut self.groups.list[index];
        let term = self.groups.coordinators.term(scene, group.log)?;
        let is_newest = group.members.enter(term);
        Some(Term { is_newest, ..term })
    }

    fn note_group_damage(&mut self, scene: &Scene<'_>, index: usize, event: &Event) {
        let (node, now) = (scene.node, scene.at.time);
        if let Event::PositionReset(fact) = event {
            self.move_forward(scene, index, fact);
        }
        match event {
            Event::PositionReset(fact)
                if matches!(
                    fact.cause,
                    ResetCause::OutOfRange | ResetCause::Truncated | ResetCause::Recreated
                ) =>
            {
                self.move_back(
                    scene,
                    index,
                    (fact.partition, fact.to),
                    (Clause::PositionReset, Harm::Displaced),
                );
            }
            Event::PartitionsAssigned(fact) if !self.deleted.is_empty() => {
                for &id in &fact.partitions {
                    let group = &self.groups.list[index];
                    let is_kept = self.namesakes(id).skip(1).any(|other| {
                        group.owners.has_owned(scene.nodes, node, other, scene.at)
                            || group.members.was_assigned(&fact.member, fact.epoch, other)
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

    /// A committed offset expired or was deleted, so the group may start over.
    pub(crate) fn offset_removed(&mut self, scene: &Scene<'_>, group: &GroupId, partition: TopicPartition) {
        let index = self.groups.index(group);
        self.groups.list[index].offsets.removals.insert(partition, scene.at);
        self.move_back(
            scene,
            index,
            (partition, Offset::ZERO),
            (Clause::OffsetExpired, Harm::Displaced),
        );
    }

    /// Workers that have yet to read a partition owe all of its records, unless they would start at its end.
    #[cold]
    pub(super) fn start_before_reset(&mut self, index: usize, partition: TopicPartition) {
        let Some(log) = self.place_of(partition).map(|log| &self.partitions[log]) else {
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

    /// A coordinator has accepted the operator's commit.
    #[cold]
    pub(crate) fn offset_reset(&mut self, scene: &Scene<'_>, fact: &OffsetCommitted, previous: Option<Offset>) {
        let OffsetCommitted {
            partition, offset: to, ..
        } = *fact;
        let index = self.groups.index(&fact.group);
        let log = self.place_of(partition).map(|log| &self.partitions[log]);
        let group = &mut self.groups.list[index];
        let from = previous.unwrap_or(Offset::ZERO);
        group.offsets.resets.push(OperatorReset {
            at: scene.at,
            partition,
            from,
            to,
        });
        group.work.reset(log, partition, from, to);
        let extent = Harm::Displaced
            .during(scene.at.time, scene.at.time)
            .group(index)
            .over(to..from);
        self.partition(partition).record_damage(Clause::PositionReset, extent);
    }

    /// Records the offsets that a reset passes over, because they are deleted or by `auto.offset.reset`.
    fn move_forward(&mut self, scene: &Scene<'_>, index: usize, fact: &PositionReset) {
        let is_automatic = matches!(fact.cause, ResetCause::NoPosition | ResetCause::OutOfRange);
        let Some(log) = self.place_of(fact.partition) else {
            return;
        };
        if !is_automatic && fact.cause != ResetCause::Seek {
            return;
        }
        let committed = self.groups.list[index].position(fact.partition);
        let from = fact.from.or(committed).unwrap_or_default();
        let consumer = self.wire.clients.consumer(scene.node);
        let skips_ahead =
            consumer.is_some_and(|consumer| reset_policy(&consumer.config, fact.cause) != AutoOffsetReset::Earliest);
        let extent = Harm::PassedOver.during(scene.at.time, scene.at.time).group(index);
        let log = &mut self.partitions[log];
        let start = log.deleted_below;
        log.record_damage(
            Clause::DeletionIgnoresConsumers,
            extent.clone().over(from..fact.to.min(start)),
        );
        if is_automatic && skips_ahead {
            log.record_damage(Clause::ResetToLatest, extent.over(from.max(start)..fact.to));
        }
    }

    /// Records that a group may again get the records from `to` on that it has had.
    fn move_back(
        &mut self,
        scene: &Scene<'_>,
        index: usize,
        (id, to): (TopicPartition, Offset),
        (clause, harm): (Clause, Harm),
    ) {
        let work = &self.groups.list[index].work;
        let reach = work
            .of(id)
            .filter(|_| work.is_reported)
            .map(|progress| progress.reach());
        let Some(partition) = self.place_of(id).map(|partition| &mut self.partitions[partition]) else {
            return;
        };
        let (now, end) = (scene.at.time, reach.unwrap_or(partition.ledger.ever_end));
        partition.record_damage(clause, harm.during(now, now).group(index).over(to..end));
    }

    pub(crate) fn apply_group_fact(&mut self, scene: &Scene<'_>, index: usize, term: Option<Term>, event: &Event) {
        let (at, is_newest) = (scene.at, term.is_some_and(|term| term.is_newest));
        if let Event::TxnOffsetApplied(fact) = event {
            let commit = OffsetCommit {
                stored_at: self.place_of(fact.at.0).map(|log| (log as u32, fact.at.1)),
                ..OffsetCommit::new(at, term, Some(fact.offset))
            };
            return self.store_offset(index, fact.partition, commit);
        }
        // A member takes over a recreated partition by its name, also in a generation that has no assignment yet.
        let is_kept = |id: &TopicPartition| {
            self.find(*id)
                .is_some_and(|partition| partition.is_damaged(Harm::KeptByName.ongoing().node(scene.node)))
        };
        let is_by_name = matches!(event, Event::PartitionsAssigned(fact) if fact.partitions.iter().all(is_kept));
        let group = &mut self.groups.list[index];
        let mut release = |partitions: &[TopicPartition]| {
            for partition in partitions {
                group.work.owner_changed(*partition);
                group.owners.released(at, scene.node, *partition);
            }
        };
        match event {
            Event::PartitionsRevoked(fact) => release(&fact.partitions),
            Event::PartitionsLost(fact) => release(&fact.partitions),
            Event::PartitionsAssigned(fact) => {
                release(&fact.partitions);
                group.owners.assigned(scene, fact);
                if !is_by_name {
                    group.members.received = group.members.received.max((fact.epoch, at));
                }
                self.groups.of_node.insert(scene.node, index);
            }
            Event::PositionReset(fact) if group.owns(scene.nodes, scene.node, fact.partition) => {
                group
                    .work
                    .moved(fact.partition, fact.to, fact.cause != ResetCause::Committed);
            }
            Event::GroupChanged(fact) => {
                group.members.rebalances += u64::from(group.members.epoch.replace(fact.epoch) != Some(fact.epoch));
                if is_newest {
                    group.members.group_changed(at, fact);
                }
            }
            Event::MemberChanged(fact) => {
                if is_newest {
                    group.members.member_changed(at.time, fact);
                }
                let assigned = group.members.assigned.entry((fact.member.clone(), fact.epoch));
                assigned.or_default().extend(fact.assigned.iter().copied());
            }
            Event::HeartbeatTaken(fact) if is_newest => group.members.member_confirmed(&fact.member),
            Event::MemberRemoved(fact) => {
                if is_newest {
                    group.members.member_removed(fact);
                } else {
                    group
                        .members
                        .member_removed_by_deposed(&fact.member, self.groups.coordinators.terms);
                }
                if let Some(node) = group
                    .owners
                    .node_of(&fact.member)
                    .filter(|node| scene.nodes.is_up(*node))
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
            let log = self.place_of(partition).map(|log| &self.partitions[log]);
            self.groups.list[index].work.committed(log, partition, end);
        }
    }

    pub(crate) fn process_ended(&mut self, scene: &Scene<'_>, index: usize, ended: &ProcessEnded) {
        let ProcessEnded { processing, outcome } = ended;
        let log = self.place_of(processing.partition).map(|log| &self.partitions[log]);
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
        let flags = group.work.ended((scene.at, scene.node), log, processing, *outcome);
        group.utilization.ended(scene.node, scene.at.time, flags.is_some());
        if flags.is_some_and(|flags| !flags.has(Flags::REPROCESSED)) {
            group.utilization.advanced = scene.at.time;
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
                let log = self.place_of(partition).map(|log| &self.partitions[log]);
                if let Some(progress) = self.groups.list[index].work.partitions.get_mut(&partition) {
                    progress.advance(log);
                }
            }
        }
    }

    pub(crate) fn commit_ended(&mut self, scene: &Scene<'_>, index: usize, commit: &CommitEnded) {
        if commit.error.is_ok() {
            for &(partition, offset) in &commit.offsets {
                let group = &mut self.groups.list[index];
                if let Some(progress) = group.work.partitions.get_mut(&partition)
                    && !group.offsets.was_reset_after(scene.node, partition, offset)
                {
                    progress.acked = (progress.acked.0.max(offset), offset);
                }
            }
            return;
        }
        self.groups.list[index].offsets.failed_in = Some(scene.at.step);
        let describe = |(partition, offset): &(_, _)| format!("offset {offset} of {}", self.label(*partition));
        let offsets = commit.offsets.iter().map(describe).collect::<Vec<_>>().join(", ");
        let words = format!(
            "{} failed to commit {offsets}: {}",
            scene.name(),
            error_text(commit.error)
        );
        let partitions: Vec<TopicPartition> = commit.offsets.iter().map(|(partition, _)| *partition).collect();
        self.note(scene, index, OfGroup::Refused, &partitions, words);
    }

    pub(crate) fn member_sought(&mut self, scene: &Scene<'_>, &Sought { partition, to }: &Sought) {
        let Some(&index) = self.groups.of_node.get(&scene.node) else {
            return;
        };
        self.move_back(scene, index, (partition, to), (Clause::Seek, Harm::Sought));
        self.groups.list[index].work.moved(partition, to, true);
        let words = format!(
            "{} called seek to offset {to} of {}",
            scene.name(),
            self.label(partition)
        );
        self.note(scene, index, OfGroup::Sought, &[partition], words);
    }

    pub(crate) fn consumer_opened(&mut self, node: NodeId, config: &ConsumerConfig) {
        self.reads.opened(node, config.isolation_level);
        if let (Some(id), IsolationLevel::ReadCommitted) = (&config.group_id, config.isolation_level) {
            let index = self.groups.index(&id.as_str().into());
            self.groups.list[index].work.isolation = IsolationLevel::ReadCommitted;
        }
    }

    /// The scene's producer gives up a transaction, and with it the work of the consumers in its program.
    pub(crate) fn member_aborted(&mut self, scene: &Scene<'_>) {
        let members = self.groups.of_node.iter().map(|(node, group)| (*node, *group));
        let members = members.filter(|(node, _)| self.groups.workers.is_one_program(*node, scene.node));
        for (node, index) in members.collect::<Vec<_>>() {
            let noted = Noted::OfGroup {
                what: OfGroup::Aborted,
                partitions: Vec::new(),
                words: format!("{} gave up its transaction", scene.name()),
            };
            self.groups.list[index].notes.add(scene.at, node, noted);
        }
    }

    /// The process of the scene's node ended.
    pub(crate) fn member_stopped(&mut self, scene: &Scene<'_>, event: &Environment) {
        let Some(&index) = self.groups.of_node.get(&scene.node) else {
            return;
        };
        self.groups.list[index].utilization.stopped(scene.node);
        self.note(
            scene,
            index,
            OfGroup::Died,
            &[],
            match event {
                Environment::Killed => format!("{} was killed", scene.name()),
                _ => format!("the process of {} ended", scene.name()),
            },
        );
    }
}

impl Groups {
    pub fn process_begun(&mut self, scene: &Scene<'_>, index: usize, processing: &Processing) {
        let group = &mut self.list[index];
        group
            .utilization
            .begun(scene.node, processing.partition, processing.attempt, scene.at.time);
        group.work.begun(scene.node, processing);
    }

    /// A poll returned this run of records of one partition.
    pub fn polled(&mut self, node: NodeId, now: SimTime, records: &[PolledRecord]) {
        let Some(&index) = self.of_node.get(&node) else { return };
        self.list[index].work.polled(node, records);
        self.list[index].utilization.polled(node, now);
    }

    /// When a group became stable and in which epoch, once every fact of that step, which is before `step`, is known.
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
