//! Counts what each group did with the records of its topics. A retry counts as its original record.
//!
//! The wire does not show what a program has processed, so only simulated readers are counted.

use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::trace::PositionReset;
use broker_core::types::{GroupId, NodeId, Offset, TopicId};
use reports::record_counts::{self, Cause, Count, RecordCounts};
use sim_events::history::{At, PolledRecord, ProcessEnded, ProcessOutcome, ServiceCalled, SimTime, Uid};
use sim_scenario::scenario::CommitMode;

use super::Markers;
use super::delays::RecordOutcome;
use super::records::{Records, due};
use super::rollbacks::is_due_again;
use super::send_order::{Processed, Senders, senders};
use super::skips::{Omissions, Reader, Skips};
use super::work::{EndState, Inputs, Work};
use crate::client_libraries::reset_policy;
use crate::contract::Contract;
use crate::model::groups::Group;
use crate::model::groups::work::Flags;
use crate::model::locate::LocatedBatch;
use crate::model::sends::Send;
use crate::model::uid_set::UidSet;
use crate::model::{Model, Nodes, Partition, get_or_grow};
use crate::rules::Rules;

#[derive(Default)]
pub(crate) struct Readers {
    /// The work of each consumer group, indexed by [`Group::index`].
    groups: Vec<Work>,
    share_groups: SortedMap<GroupId, Work>,
    /// The records that each group did not process. Keyed by id and not by index, because a group may start (and get
    /// its index) only after the model has dropped its first records to save memory.
    omissions: SortedMap<GroupId, Omissions>,
    /// The work of consumers without a group, indexed like `Contract::consumers`.
    consumers: Vec<Work>,
    consumer_omissions: Vec<Omissions>,
    /// For each node that has polled, its index in `Contract::consumers`, if it has one.
    entries: IndexedMap<NodeId, Option<usize>>,
    markers: Markers,
    senders: Senders,
    /// The indexes of each topic's sends. Built at the end, so that no reader has to scan all sends.
    sends: Vec<Vec<usize>>,
}

impl Readers {
    pub fn new(contract: &Contract) -> Readers {
        Readers {
            senders: senders(contract),
            ..Readers::default()
        }
    }

    #[inline]
    pub fn process_ended(&mut self, model: &Model, (at, node): (At, NodeId), group: usize, ended: &ProcessEnded) {
        let Some(uid) = ended.processing.uid else { return };
        let read_at = (ended.processing.partition, ended.processing.offset);
        let (original, location) = model.groups.copies.input(group, uid, read_at);
        let work = get_or_grow(&mut self.groups, group);
        let is_processed = ended.outcome == ProcessOutcome::Processed;
        let is_done = is_processed
            && work
                .attempts
                .processed(model, node, (original, at.time, location.0.topic));
        work.time(model, original, at.time, is_processed, is_done);
        match ended.outcome {
            ProcessOutcome::Processed => {
                let is_first = work.add(model, at, original, &mut self.markers);
                if is_first && !self.senders.is_empty() {
                    let record = Processed {
                        uid: original,
                        location,
                        is_retry: original != uid,
                        cause_within_partition: cause_of_overtaking(model, &model.groups.list()[group], node),
                    };
                    work.send_order.processed(model, &self.senders, &record);
                }
            }
            ProcessOutcome::Skipped => self.gave_up(model, &model.groups.list()[group].id, original),
            _ => {}
        }
    }

    pub fn share_process_ended(&mut self, model: &Model, at: At, group: &GroupId, ended: &ProcessEnded) {
        let work = self.share_groups.entry(group.clone()).or_default();
        let Some(uid) = ended.processing.uid else { return };
        let is_processed = ended.outcome == ProcessOutcome::Processed;
        work.time(
            model,
            uid,
            at.time,
            is_processed,
            is_processed && !work.processed.contains(uid),
        );
        match ended.outcome {
            ProcessOutcome::Processed => {
                let is_new = work.add(model, at, uid, &mut self.markers);
                if is_new && !self.senders.is_empty() {
                    let record = Processed {
                        uid,
                        location: (ended.processing.partition, ended.processing.offset),
                        is_retry: false,
                        cause_within_partition: Cause::ShareGroup,
                    };
                    work.send_order.processed(model, &self.senders, &record);
                }
            }
            ProcessOutcome::Skipped => self.gave_up(model, group, uid),
            _ => {}
        }
    }

    /// Counts a record as repeated if more than one service call for it took effect. Even a failed call can take
    /// effect.
    pub fn service_called(&mut self, model: &Model, at: At, node: NodeId, call: &ServiceCalled) {
        let uid = call.uid.filter(|uid| call.effect && *uid < model.sends.next_uid());
        let Some((mut uid, workers)) = uid.zip(model.groups.workers.of(node)) else {
            return;
        };
        let work = if workers.is_share() {
            self.share_groups.entry(workers.group.as_str().into()).or_default()
        } else if let Some(group) = model.groups.named(&workers.group) {
            let retry = model
                .groups
                .copies
                .get(uid)
                .filter(|copy| copy.is_retry_of(group.index));
            uid = retry.map_or(uid, |retry| retry.input);
            get_or_grow(&mut self.groups, group.index)
        } else {
            return;
        };
        if !work.effects.insert(uid) && work.repeated.insert(uid) {
            self.markers.add(Count::Repeated, at);
        }
    }

    /// Whether a consumer group or a share group has processed a record, or the original of which it is a retry.
    pub fn has_processed(&self, model: &Model, id: &GroupId, uid: Uid) -> bool {
        if let Some(work) = self.share_groups.get(id) {
            return work.processed.contains(uid);
        }
        let Some(group) = model.groups.find(id) else {
            return false;
        };
        let copy = model.groups.copies.get(uid);
        let retry = copy.filter(|copy| copy.is_retry_of(group.index));
        let original = retry.map_or(uid, |retry| retry.input);
        let work = self.groups.get(group.index);
        work.is_some_and(|work| work.processed.contains(original))
    }

    /// When, and from which topic, a group first processed each input whose transactions were all aborted.
    pub fn rolled_back(&self, model: &Model, group: &Group) -> Vec<(SimTime, TopicId)> {
        let attempts = self
            .groups
            .get(group.index)
            .map(|work| work.attempts.rolled_back(model));
        attempts
            .into_iter()
            .flatten()
            .map(|(_, time, topic)| (time, topic))
            .collect()
    }

    fn gave_up(&mut self, model: &Model, group: &GroupId, uid: Uid) {
        if uid < model.sends.next_uid() {
            self.omissions.entry(group.clone()).or_default().given_up.insert(uid);
        }
    }

    /// Must be called before the model applies the event.
    pub fn position_reset(&mut self, model: &Model, at: At, node: NodeId, event: &PositionReset) {
        let Some(consumer) = model.wire.clients.consumer(node) else {
            return;
        };
        let policy = reset_policy(&consumer.config, event.cause);
        if let Some(entry) = self.entry(model, node) {
            get_or_grow(&mut self.consumer_omissions, entry).position_reset(at, event, policy, None);
        } else if let Some(id) = &consumer.config.group_id {
            let progress = model.groups.named(id).and_then(|group| group.work.of(event.partition));
            let next_unhandled = progress.map(|progress| progress.frontier());
            let omissions = self.omissions.entry(id.as_str().into()).or_default();
            omissions.position_reset(at, event, policy, next_unhandled);
        }
    }

    /// Records why a batch's unprocessed records were skipped, before the model forgets them.
    pub fn before_forgetting(&mut self, model: &Model, nodes: &Nodes, batch: &LocatedBatch) {
        let log = &model.partitions[batch.partition];
        let Some(topic) = log.topic.map(|topic| model.topics[topic].name.as_str()) else {
            return;
        };
        let note_skips = |reader: Reader<'_>, work: Option<&Work>, omissions: &mut Omissions| {
            let mut skips = Skips::new(model, nodes, reader);
            for located in &batch.records {
                if let (Some(uid), Some(send)) = (located.record.uid, located.send)
                    && !work.is_some_and(|work| work.processed.contains(uid))
                    && !omissions.forgotten.contains(uid)
                {
                    let send = model.sends.sends.at(send);
                    let cause = skips.cause(omissions, send);
                    omissions.forgotten.insert(uid, cause);
                    omissions.forgotten_sends.push((send, model.sends.offered(send)));
                }
            }
        };
        for (entry, consumers) in model.contract.consumers.iter().enumerate() {
            if consumers.topic == topic {
                let omissions = get_or_grow(&mut self.consumer_omissions, entry);
                note_skips(Reader::Consumers(&[]), self.consumers.get(entry), omissions);
            }
        }
        for workers in &model.contract.workers {
            if workers.subscription().any(|name| name == topic) {
                let omissions = self.omissions.entry(workers.group.as_str().into()).or_default();
                match model.groups.named(&workers.group) {
                    Some(group) => note_skips(Reader::Group(group), self.groups.get(group.index), omissions),
                    None => note_skips(Reader::Consumers(&[]), None, omissions),
                }
            }
        }
    }

    /// The node's index in `Contract::consumers`, if it is one of those consumers.
    fn entry(&mut self, model: &Model, node: NodeId) -> Option<usize> {
        *self.entries.entry(node).or_insert_with(|| {
            let (name, _) = model.contract.names.get(&node)?.split_once('/')?;
            let mut all = model.contract.consumers.iter();
            all.position(|consumers| consumers.name == name)
        })
    }

    /// For consumers without a group, a polled record counts as processed.
    pub fn polled(&mut self, model: &Model, at: At, node: NodeId, records: &[PolledRecord]) {
        let Some(entry) = self.entry(model, node) else {
            return;
        };
        let work = get_or_grow(&mut self.consumers, entry);
        for polled in records.iter().filter(|record| !record.is_probe) {
            let Some(uid) = polled.uid else { continue };
            work.time(model, uid, at.time, true, !work.processed.contains(uid));
            if work.add(model, at, uid, &mut self.markers) && !self.senders.is_empty() {
                let record = Processed {
                    uid,
                    location: (polled.partition, polled.offset),
                    is_retry: false,
                    cause_within_partition: Cause::Rewind,
                };
                work.send_order.processed(model, &self.senders, &record);
            }
        }
    }

    pub(super) fn finish(
        mut self,
        trial: &EndState<'_>,
        rules: &Rules,
        account: &mut RecordCounts,
        records: &mut Records,
    ) {
        let model = trial.model;
        let mut add = |name: String, work: &mut Work, counts: record_counts::Group| {
            let reader = core::mem::take(&mut work.timing).finish(model);
            records.readers.insert(name.clone(), reader);
            account.groups.insert(name, counts);
        };
        self.sends.resize(model.sends.topic_count(), Vec::new());
        for (index, send) in model.sends.sends.iter() {
            self.sends[send.topic as usize].push(index);
        }
        for group in model.groups.list().iter().filter(|group| group.work.is_reported) {
            let mut counts = self.count_group(trial, group);
            let late = rules.key_order.as_ref().and_then(|rule| rule.late.get(&group.id));
            self.groups[group.index].count_out_of_order(late, &mut counts);
            counts.out_of_order.is_exact = rules.key_order.is_some();
            add(group.id.0.to_string(), &mut self.groups[group.index], counts);
        }
        for id in model.shares.groups.keys() {
            if self.share_groups.contains_key(id) || model.groups.workers.of_group(id).next().is_some() {
                let mut counts = self.count_share_group(trial, id);
                let late = rules.share_processing.as_ref().and_then(|rule| rule.late.get(id));
                let work = self.share_groups.entry(id.clone()).or_default();
                work.count_out_of_order(late, &mut counts);
                counts.out_of_order.is_exact = rules.share_processing.is_some();
                add(id.0.to_string(), work, counts);
            }
        }
        for (entry, consumers) in model.contract.consumers.iter().enumerate() {
            let mut name = consumers.name.clone();
            if model.groups.named(&name).is_some_and(|group| group.work.is_reported)
                || self.share_groups.contains_key(&GroupId::from(name.as_str()))
            {
                name += " (no group)";
            }
            let mut counts = self.count_consumers(trial, entry);
            self.consumers[entry].count_out_of_order(None, &mut counts);
            add(name, &mut self.consumers[entry], counts);
        }
        account.marks.extend(self.markers.0.into_values());
    }

    fn count_group(&mut self, trial: &EndState<'_>, group: &Group) -> record_counts::Group {
        let EndState {
            model,
            nodes,
            is_drained,
            ..
        } = *trial;
        let work = get_or_grow(&mut self.groups, group.index);
        for (uid, committed) in work.attempts.committed(model) {
            if let Some(due) = due(model, uid) {
                work.timing.done(model, due, committed);
            }
        }
        for (uid, ..) in work.attempts.rolled_back(model) {
            work.processed.remove(uid);
            work.repeated.remove(uid);
        }
        let has_passed = |uid: Uid, log: &Partition, offset: Offset| {
            // An offset kept from a deleted topic can put a group at the end of the new log, past records that it never
            // read.
            let owner = group.owners.owner(nodes, log.id);
            let next = owner.and_then(|owner| model.reads.find(owner, log.index)?.next());
            let is_at_end = next == Some(log.committed_log.end()) && group.position(log.id) > Some(offset);
            if is_drained && is_at_end && model.has_reused_offsets(log) && !is_due_again(model, group, log, offset, uid)
            {
                return true;
            }
            let Some(progress) = group.work.of(log.id) else {
                return is_deleted(log, offset);
            };
            if is_due_again(model, group, log, offset, uid) {
                return is_deleted(log, offset);
            }
            let flags = group.work.flags(log.id, offset, uid);
            // A group whose position stems from a truncated or deleted log has yet to read the records that reused
            // those offsets.
            let was_seeked_past = progress.was_jumped(offset) && !model.has_reused_offsets(log);
            let awaits_reset = model.positions.of(&group.id, log.id) <= offset && !was_seeked_past;
            let is_behind = offset < progress.frontier() && !awaits_reset;
            // A worker that commits before processing may still be busy with the record.
            let may_be_in_progress = !is_drained && flags.has(Flags::COMMITTED_EARLY);
            flags.is_finished() || !may_be_in_progress && (is_behind || is_deleted(log, offset))
        };
        let mut copies = UidSet::default();
        let mut dead_letters = UidSet::default();
        let mut waiting = UidSet::default();
        for copy in model.groups.copies.all().filter(|copy| copy.group == Some(group.index)) {
            if !copy.hop.dead_letter {
                copies.insert(copy.uid);
            }
            if model.has_taken_effect(copy.uid)
                && let Some((index, offset)) = model.sends.find(copy.uid).and_then(|send| send.location())
            {
                if copy.hop.dead_letter {
                    dead_letters.insert(copy.input);
                } else if !has_passed(copy.uid, &model.partitions[index], offset) {
                    waiting.insert(copy.input);
                }
            }
        }
        let subscribed = model
            .groups
            .workers
            .of_group(&group.id)
            .flat_map(|workers| workers.subscription());
        let read = model.partitions.iter().filter(|log| group.work.of(log.id).is_some());
        let read = read.filter_map(|log| Some(model.topics[log.topic?].name.as_str()));
        let inputs = Inputs {
            sends: &self.sends,
            topics: subscribed.chain(read).collect(),
            isolation: group.work.isolation,
            omissions: self.omissions.entry(group.id.clone()).or_default(),
        };
        let forwarded = |send: Send| {
            if copies.contains(send.uid) {
                Some(RecordOutcome::Retried)
            } else if dead_letters.contains(send.uid) {
                Some(RecordOutcome::DeadLettered)
            } else {
                waiting.contains(send.uid).then_some(RecordOutcome::Remaining)
            }
        };
        let skips = Skips::new(model, nodes, Reader::Group(group));
        get_or_grow(&mut self.groups, group.index).count(
            trial,
            &inputs,
            skips,
            &mut self.markers,
            &forwarded,
            &has_passed,
        )
    }

    fn count_share_group(&mut self, trial: &EndState<'_>, id: &GroupId) -> record_counts::Group {
        let EndState { model, nodes, .. } = *trial;
        let inputs = Inputs {
            sends: &self.sends,
            topics: model.shares.groups[id].topics(),
            isolation: model.share_settings(id).isolation,
            omissions: self.omissions.entry(id.clone()).or_default(),
        };
        let work = self.share_groups.entry(id.clone()).or_default();
        let forwarded = |send: Send| {
            let (index, offset) = send.location()?;
            let share = model.shares.find(id, model.partitions[index].id)?;
            share
                .has_dead_letter(model, offset)
                .then_some(RecordOutcome::DeadLettered)
        };
        let skips = Skips::new(model, nodes, Reader::ShareGroup(id));
        work.count(
            trial,
            &inputs,
            skips,
            &mut self.markers,
            &forwarded,
            &|_, log, offset| {
                let share = model.shares.find(id, log.id);
                is_deleted(log, offset)
                    || share.is_some_and(|share| offset < share.start() || share.ending(model, offset).is_some())
            },
        )
    }

    fn count_consumers(&mut self, trial: &EndState<'_>, entry: usize) -> record_counts::Group {
        let EndState { model, nodes, .. } = *trial;
        let consumers = &model.contract.consumers[entry];
        let mut positions = vec![None; model.partitions.len()];
        for stream in model.reads.streams() {
            if self.entry(model, stream.node) == Some(entry) {
                positions[stream.partition] = stream.next().max(positions[stream.partition]);
            }
        }
        let inputs = Inputs {
            sends: &self.sends,
            topics: SortedSet::from_iter([consumers.topic.as_str()]),
            isolation: consumers.config.isolation_level,
            omissions: get_or_grow(&mut self.consumer_omissions, entry),
        };
        let skips = Skips::new(model, nodes, Reader::Consumers(&positions));
        get_or_grow(&mut self.consumers, entry).count(
            trial,
            &inputs,
            skips,
            &mut self.markers,
            &|_| None,
            &|_, log, offset| Some(offset) < positions[log.index] || is_deleted(log, offset),
        )
    }
}

/// Why a member of a group may process a record after a later one of the same partition.
fn cause_of_overtaking(model: &Model, group: &Group, member: NodeId) -> Cause {
    match model.groups.workers.of(member).map(|workers| workers.commit) {
        Some(CommitMode::AsyncPool { .. }) => Cause::WorkerPool,
        _ if group.offsets.resets.is_empty() => Cause::Rebalance,
        _ => Cause::Rewind,
    }
}

fn is_deleted(log: &Partition, offset: Offset) -> bool {
    offset < log.committed_log.start || log.deleted.is_some()
}
