//! What each group did with the records of its topics. A retry counts for its original record.
//!
//! The wire does not show what a program has processed, so only simulated readers are counted.

use broker_core::config::IsolationLevel;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::PositionReset;
use broker_core::types::{GroupId, NodeId, Offset, TopicId};
use reports::account::{self, Account, Amount, Cause, Count};

use super::Marks;
use super::send_order::{Processed, SendOrder, Senders, senders};
use super::skips::{Omissions, Reader, Skips};
use super::topics::removed_before_loss;
use super::undone::{Attempts, is_due_again};
use crate::client_libraries::reset_policy;
use crate::contract::Contract;
use crate::history::{At, PolledRecord, ProcessEnded, ProcessOutcome, SimTime, Uid};
use crate::model::groups::Group;
use crate::model::groups::work::Flags;
use crate::model::placement::PlacedBatch;
use crate::model::records::Committed;
use crate::model::sends::Send;
use crate::model::uid_set::{RecordsByCause, UidSet};
use crate::model::{Model, Nodes, Partition, grown};
use crate::rules::Rules;
use crate::scenario::CommitMode;

#[derive(Default)]
pub(crate) struct Readers {
    /// By [`Group::index`].
    groups: Vec<Work>,
    share_groups: SortedMap<GroupId, Work>,
    /// What each group has left out. A group may start after its first records were forgotten, so it needs no index.
    omissions: SortedMap<GroupId, Omissions>,
    /// By the index of their entry in the contract.
    consumers: Vec<Work>,
    consumer_omissions: Vec<Omissions>,
    /// That index for each node that has polled, if it is such a consumer.
    entries: SortedMap<NodeId, Option<usize>>,
    marks: Marks,
    senders: Senders,
    /// The indexes of each topic's sends. They are listed at the end, so that no reader has to visit all sends.
    sends: Vec<Vec<usize>>,
}

/// The model keeps a group's work by offset, where a loss replaces a record and a duplicate counts as another.
#[derive(Default)]
struct Work {
    processed: UidSet,
    repeated: UidSet,
    attempts: Attempts,
    send_order: SendOrder,
}

/// The records that are there for a reader.
struct Inputs<'a> {
    topics: SortedSet<&'a str>,
    isolation: IsolationLevel,
    omissions: &'a Omissions,
    /// See [`Readers::sends`].
    sends: &'a [Vec<usize>],
}

/// What became of a record that was not processed.
enum Fate {
    DeadLettered,
    Skipped,
    Remaining,
    /// It is one of the group's retries.
    Copy,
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
        match ended.outcome {
            ProcessOutcome::Processed => {
                let work = grown(&mut self.groups, group);
                work.attempts
                    .processed(model, node, (original, at.time, read_at.0.topic));
                if work.add(model, at, original, &mut self.marks) && !self.senders.is_empty() {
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
        match ended.outcome {
            ProcessOutcome::Processed => {
                let is_new = work.add(model, at, uid, &mut self.marks);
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
    pub fn undone(&self, model: &Model, group: &Group) -> Vec<(SimTime, TopicId)> {
        let attempts = self.groups.get(group.index).map(|work| work.attempts.undone(model));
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

    /// Call it before the model applies the fact.
    pub fn position_reset(&mut self, model: &Model, at: At, node: NodeId, fact: &PositionReset) {
        let Some(consumer) = model.wire.clients.consumer(node) else {
            return;
        };
        let policy = reset_policy(&consumer.config, fact.cause);
        if let Some(entry) = self.entry(model, node) {
            grown(&mut self.consumer_omissions, entry).position_reset(at, fact, policy, None);
        } else if let Some(id) = &consumer.config.group_id {
            let progress = model.groups.named(id).and_then(|group| group.work.of(fact.partition));
            let owed = progress.map(|progress| progress.frontier());
            let omissions = self.omissions.entry(id.as_str().into()).or_default();
            omissions.position_reset(at, fact, policy, owed);
        }
    }

    /// Notes why the unprocessed records of a batch were skipped, while the model still knows them.
    pub fn before_forgetting(&mut self, model: &Model, nodes: &Nodes, batch: &PlacedBatch) {
        let log = &model.partitions[batch.partition];
        let Some(topic) = log.topic.map(|topic| model.topics[topic].name.as_str()) else {
            return;
        };
        let note = |reader: Reader<'_>, work: Option<&Work>, omissions: &mut Omissions| {
            let mut skips = Skips::new(model, nodes, reader);
            for placed in &batch.records {
                if let (Some(uid), Some(send)) = (placed.record.uid, placed.send)
                    && !work.is_some_and(|work| work.processed.contains(uid))
                {
                    let cause = skips.cause(omissions, model.sends.sends.at(send));
                    omissions.forgotten.insert(uid, cause);
                }
            }
        };
        for (entry, consumers) in model.contract.consumers.iter().enumerate() {
            if consumers.topic == topic {
                let omissions = grown(&mut self.consumer_omissions, entry);
                note(Reader::Consumers(&[]), self.consumers.get(entry), omissions);
            }
        }
        for workers in &model.contract.workers {
            if workers.subscription().any(|name| name == topic) {
                let omissions = self.omissions.entry(workers.group.as_str().into()).or_default();
                match model.groups.named(&workers.group) {
                    Some(group) => note(Reader::Group(group), self.groups.get(group.index), omissions),
                    None => note(Reader::Consumers(&[]), None, omissions),
                }
            }
        }
    }

    /// The index of the contract's consumers that a node is one of.
    fn entry(&mut self, model: &Model, node: NodeId) -> Option<usize> {
        *self.entries.entry(node).or_insert_with(|| {
            let (name, _) = model.contract.names.get(&node)?.split_once('/')?;
            let mut all = model.contract.consumers.iter();
            all.position(|consumers| consumers.name == name)
        })
    }

    /// A scenario's consumers without a group process what they poll.
    pub fn polled(&mut self, model: &Model, at: At, node: NodeId, records: &[PolledRecord]) {
        let Some(entry) = self.entry(model, node) else {
            return;
        };
        let work = grown(&mut self.consumers, entry);
        for polled in records.iter().filter(|record| !record.is_probe) {
            let Some(uid) = polled.uid else { continue };
            if work.add(model, at, uid, &mut self.marks) && !self.senders.is_empty() {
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
        model: &Model,
        nodes: &Nodes,
        rules: &Rules,
        is_drained: bool,
        account: &mut Account,
    ) {
        self.sends.resize(model.sends.topic_count(), Vec::new());
        for (index, send) in model.sends.sends.iter() {
            self.sends[send.topic as usize].push(index);
        }
        for group in model.groups.list().iter().filter(|group| group.work.is_reported) {
            let mut counts = self.count_group(model, nodes, group, is_drained);
            let late = rules.key_order.as_ref().and_then(|rule| rule.late.get(&group.id));
            self.groups[group.index].count_out_of_order(late, &mut counts);
            counts.out_of_order.is_exact = rules.key_order.is_some();
            account.groups.insert(group.id.0.to_string(), counts);
        }
        for id in model.shares.groups.keys() {
            if self.share_groups.contains_key(id) || model.groups.workers.of_group(id).next().is_some() {
                let mut counts = self.count_share_group(model, nodes, id);
                let late = rules.share_processing.as_ref().and_then(|rule| rule.late.get(id));
                self.share_groups[id].count_out_of_order(late, &mut counts);
                counts.out_of_order.is_exact = rules.share_processing.is_some();
                account.groups.insert(id.0.to_string(), counts);
            }
        }
        for (entry, consumers) in model.contract.consumers.iter().enumerate() {
            let mut name = consumers.name.clone();
            if account.groups.contains_key(&name) {
                name += " (no group)";
            }
            let mut counts = self.count_consumers(model, nodes, entry);
            self.consumers[entry].count_out_of_order(None, &mut counts);
            account.groups.insert(name, counts);
        }
        account.marks.extend(self.marks.0.into_values());
    }

    fn count_group(&mut self, model: &Model, nodes: &Nodes, group: &Group, is_drained: bool) -> account::Group {
        let work = grown(&mut self.groups, group.index);
        for (uid, ..) in work.attempts.undone(model) {
            work.processed.remove(uid);
            work.repeated.remove(uid);
        }
        let has_passed = |uid: Uid, log: &Partition, offset: Offset| {
            let Some(progress) = group.work.of(log.id) else {
                return is_deleted(log, offset);
            };
            if is_due_again(model, group, log, offset, uid) {
                return is_deleted(log, offset);
            }
            let flags = group.work.flags(log.id, offset, uid);
            // A group whose position is from a truncated or deleted log has yet to read the records that took those offsets.
            let was_sought_past = progress.was_jumped(offset) && !model.has_reused_offsets(log);
            let awaits_reset = model.positions.of(&group.id, log.id) <= offset && !was_sought_past;
            let is_behind = offset < progress.frontier() && !awaits_reset;
            // A worker that commits first may still be busy with the record.
            let may_be_in_hand = !is_drained && flags.has(Flags::COMMITTED_EARLY);
            flags.is_finished() || !may_be_in_hand && (is_behind || is_deleted(log, offset))
        };
        let mut copies = UidSet::default();
        let mut dead_letters = UidSet::default();
        let mut waiting = UidSet::default();
        for copy in model.groups.copies.all().filter(|copy| copy.group == Some(group.index)) {
            if !copy.hop.dead_letter {
                copies.insert(copy.uid);
            }
            if model.is_standing(copy.uid)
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
                Some(Fate::Copy)
            } else if dead_letters.contains(send.uid) {
                Some(Fate::DeadLettered)
            } else {
                waiting.contains(send.uid).then_some(Fate::Remaining)
            }
        };
        let skips = Skips::new(model, nodes, Reader::Group(group));
        grown(&mut self.groups, group.index).count(model, &inputs, skips, &mut self.marks, &forwarded, &has_passed)
    }

    fn count_share_group(&mut self, model: &Model, nodes: &Nodes, id: &GroupId) -> account::Group {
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
            share.has_dead_letter(model, offset).then_some(Fate::DeadLettered)
        };
        let skips = Skips::new(model, nodes, Reader::ShareGroup(id));
        work.count(model, &inputs, skips, &mut self.marks, &forwarded, &|_, log, offset| {
            let share = model.shares.find(id, log.id);
            is_deleted(log, offset)
                || share.is_some_and(|share| offset < share.start() || share.ending(model, offset).is_some())
        })
    }

    fn count_consumers(&mut self, model: &Model, nodes: &Nodes, entry: usize) -> account::Group {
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
            omissions: grown(&mut self.consumer_omissions, entry),
        };
        let skips = Skips::new(model, nodes, Reader::Consumers(&positions));
        grown(&mut self.consumers, entry).count(model, &inputs, skips, &mut self.marks, &|_| None, &|_, log, offset| {
            Some(offset) < positions[log.index] || is_deleted(log, offset)
        })
    }
}

impl Work {
    /// Returns whether the record was processed for the first time.
    #[inline]
    fn add(&mut self, model: &Model, at: At, uid: Uid, marks: &mut Marks) -> bool {
        // A corrupt value reads as an arbitrary uid.
        if uid >= model.sends.next_uid() {
            return false;
        }
        let is_new = self.processed.insert(uid);
        if !is_new && self.repeated.insert(uid) {
            marks.add(Count::Repeated, at);
        }
        is_new
    }

    /// Counts the records that were late by the order of the log, and those that were only by the order of their sends.
    fn count_out_of_order(&self, by_key: Option<&RecordsByCause>, counts: &mut account::Group) {
        let is_counted = |uid| by_key.is_some_and(|late| late.contains(uid));
        let by_send = self.send_order.late.iter().filter(|(uid, _)| !is_counted(*uid));
        for (uid, cause) in by_key.into_iter().flat_map(RecordsByCause::iter).chain(by_send) {
            // An aborted transaction may have undone the work.
            if self.processed.contains(uid) {
                counts.out_of_order.records += 1;
                counts.causes.add(Count::OutOfOrder, cause, 1);
            }
        }
    }

    /// `forwarded` knows the fate of retries and dead letters. `is_over` says that the reader will not get a record.
    fn count<'a>(
        &self,
        model: &'a Model,
        inputs: &Inputs<'_>,
        mut skips: Skips<'a>,
        marks: &mut Marks,
        forwarded: &dyn Fn(Send) -> Option<Fate>,
        is_over: &dyn Fn(Uid, &Partition, Offset) -> bool,
    ) -> account::Group {
        let topics = Vec::from_iter(inputs.topics.iter().copied());
        let mut counts = account::Group::default();
        counts.processed = Amount::exact(self.processed.len());
        counts.repeated = Amount::exact(self.repeated.len());
        counts.skipped = Amount::exact(0);
        counts.dead_lettered = Amount::exact(0);
        counts.remaining = Amount::exact(0);
        counts.out_of_order = Amount::exact(0);
        // Every forgotten record has been deleted, so those that were not processed never will be.
        for (uid, cause) in inputs.omissions.forgotten.iter() {
            if model.sends.has_forgotten(uid) && !self.processed.contains(uid) {
                counts.skipped.records += 1;
                counts.causes.add(Count::Skipped, cause, 1);
            }
        }
        let is_input = |record: Committed| record.is_for_programs(inputs.isolation);
        let mut unprocessed = Vec::new();
        for topic in topics.iter().filter_map(|topic| model.sends.topic_index(topic)) {
            let indexes = inputs.sends[topic as usize].iter().copied();
            unprocessed.extend(indexes.filter(|index| !self.processed.contains(model.sends.sends.at(*index).uid)));
        }
        unprocessed.sort_unstable();
        for send in unprocessed.into_iter().map(|index| model.sends.sends.at(index)) {
            let stored = send
                .location()
                .map(|(index, offset)| (&model.partitions[index], offset));
            let record = match stored {
                Some((log, offset)) => log.ledger.at(offset),
                None => removed_before_loss(model, send.uid),
            };
            if !record.is_some_and(is_input) {
                continue;
            }
            let usual = || match stored {
                Some((log, offset)) if !is_over(send.uid, log, offset) => Fate::Remaining,
                _ => Fate::Skipped,
            };
            match forwarded(send).unwrap_or_else(usual) {
                Fate::DeadLettered => counts.dead_lettered.records += 1,
                Fate::Remaining => counts.remaining.records += 1,
                Fate::Skipped => {
                    counts.skipped.records += 1;
                    counts
                        .causes
                        .add(Count::Skipped, skips.cause(inputs.omissions, send), 1);
                    marks.add(Count::Skipped, send.invoked);
                }
                Fate::Copy => {}
            }
        }
        counts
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
    offset < log.ledger.start || log.deleted.is_some()
}
