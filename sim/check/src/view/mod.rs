//! A read-only view of the model, from which a trial's metrics are computed.
//!
//! The record counts come from the same model, so lag, latency and throughput always agree with them about what was
//! sent, committed, deleted or processed.

mod log;

use core::ops::Range;

use broker_core::config::IsolationLevel;
use broker_core::sorted::{SortedMap, SortedSet, sort_by_key};
use broker_core::types::{GroupId, NodeId, Offset, TopicId, TopicName, TopicPartition};
use sim_events::history::{Decision, SimTime, Uid};
use sim_events::steps::Steps;

use crate::model::groups::owners::Owners;
pub use crate::model::groups::owners::OwnershipPeriod;
use crate::model::sends::{Outcome, Send};
use crate::model::transactions::Status;
use crate::{Checks, Contract};
pub use log::{Log, Reader};

/// A read-only view of the model's current state.
#[derive(Clone, Copy)]
pub struct View<'a>(&'a Checks);

/// A send that has no result yet.
pub struct OpenSend<'a> {
    pub topic: &'a TopicName,
    /// When the send was invoked.
    pub sent: SimTime,
}

/// The start times from which a record's latencies are measured.
#[derive(Clone, Copy)]
pub struct RecordTiming {
    /// When the record was handed to its producer.
    pub sent: SimTime,
    /// When the record was due to be sent. A retry or an output inherits this time from its original.
    pub offered: SimTime,
    /// The topic of the original record, if this one is a retry.
    pub first_topic: Option<TopicId>,
}

/// A consumer group's positions and partition ownership over the whole trial.
#[derive(Default)]
pub struct GroupHistory {
    /// The first unprocessed offset over time, in each partition that the group read or should have read.
    pub positions: SortedMap<TopicPartition, Steps>,
    /// The periods in which each member owned each partition.
    pub tenures: Vec<OwnershipPeriod>,
    /// Every node that received an assignment.
    pub members: SortedSet<NodeId>,
    /// The processing that aborted transactions undid permanently: when each record was first processed, and its topic.
    pub undone: Vec<(SimTime, TopicId)>,
    /// Whether any member is `read_committed`.
    pub reads_committed: bool,
}

impl Checks {
    /// A model without rules, for computing metrics outside a trial.
    pub fn without_rules() -> Checks {
        Checks::of(&Contract::default()).with_rules(|_| false)
    }

    #[inline]
    pub fn view(&self) -> View<'_> {
        View(self)
    }
}

impl RecordTiming {
    /// The timing of a record that was sent as soon as it was offered.
    pub fn sent_at(time: SimTime) -> RecordTiming {
        RecordTiming {
            sent: time,
            offered: time,
            first_topic: None,
        }
    }
}

impl<'a> View<'a> {
    /// Whether a program has sent a record with this uid. A user's value may contain something that merely looks like a
    /// uid.
    pub fn is_sent(self, uid: Uid) -> bool {
        uid < self.0.model.sends.next_uid()
    }

    /// Whether a record is a probe, sent only to show that its producer can reach a partition.
    pub fn is_probe(self, uid: Uid) -> bool {
        self.0.model.sends.find(uid).is_some_and(|send| send.is_probe)
    }

    /// The send of a record, unless it has ended or is a probe.
    pub fn open_send(self, uid: Uid) -> Option<OpenSend<'a>> {
        self.if_open(self.0.model.sends.find(uid)?)
    }

    /// Every send without a result, other than probes.
    pub fn open_sends(self) -> Vec<OpenSend<'a>> {
        let sends = &self.0.model.sends;
        let mut open = Vec::from_iter(sends.pending_sends(None).filter_map(|send| self.if_open(send)));
        sort_by_key(&mut open, |send| send.sent);
        open
    }

    fn if_open(self, send: Send) -> Option<OpenSend<'a>> {
        if send.outcome != Outcome::Pending || send.is_probe {
            return None;
        }
        Some(OpenSend {
            topic: self.0.model.sends.topic(send),
            sent: send.invoked.time,
        })
    }

    /// Whether the load has ended, and this producer has nothing pending but probes.
    pub fn sends_only_probes(self, node: NodeId) -> bool {
        let model = &self.0.model;
        !model.contract.is_from_wire
            && model.sends.are_healed()
            && model.sends.pending_sends(Some(node)).all(|send| send.is_probe)
    }

    /// The start times for a record's latencies. `None` for a probe, and for a uid that was never sent.
    pub fn timing(self, uid: Uid) -> Option<RecordTiming> {
        let model = &self.0.model;
        let send = model.sends.find(uid).filter(|send| !send.is_probe)?;
        let mut timing = RecordTiming::sent_at(send.invoked.time);
        timing.offered = model.due(send);
        let retry = model.groups.copies.get(uid).filter(|copy| !copy.hop.dead_letter);
        timing.first_topic = retry.map(|retry| retry.input_location.0.topic);
        Some(timing)
    }

    /// Whether a group has already processed this record or, if it is a retry, its original.
    pub fn has_processed(self, group: &GroupId, uid: Uid) -> bool {
        self.0.counter.readers.has_processed(&self.0.model, group, uid)
    }

    /// If `uid` is a retry that this group wrote, the original record and the location where the group read it.
    #[inline]
    pub fn original(self, group: &GroupId, uid: Uid) -> Option<(Uid, (TopicPartition, Offset))> {
        let groups = &self.0.model.groups;
        let copy = groups.copies.get(uid)?;
        copy.is_retry_of(groups.find(group)?.index)
            .then_some((copy.input, copy.input_location))
    }

    /// Whether the record at this offset was sent in a transaction.
    #[inline]
    pub fn is_transactional(self, partition: TopicPartition, offset: Offset) -> bool {
        !self.0.model.transactions.ids.is_empty()
            && self
                .status(partition, offset)
                .is_some_and(|status| status != Status::Plain)
    }

    /// Whether the record that was read at this offset was aborted.
    pub fn is_aborted(self, partition: TopicPartition, offset: Offset, uid: Option<Uid>) -> bool {
        let model = &self.0.model;
        let stored = model.find(partition).and_then(|log| log.committed_log.at(offset));
        // After a loss, the offset may hold another record.
        if let Some(record) = stored.filter(|record| record.uid == uid) {
            return record.status == Status::ABORTED;
        }
        uid.and_then(|uid| model.transaction_of(uid))
            .is_some_and(|transaction| {
                !matches!(transaction.ended, Some((_, Decision::Commit)))
                    && transaction
                        .parts(model)
                        .all(|part| part.status() != Some(Status::COMMITTED))
            })
    }

    fn status(self, partition: TopicPartition, offset: Offset) -> Option<Status> {
        Some(self.0.model.find(partition)?.committed_log.at(offset)?.status)
    }

    /// How many of these offsets do not hold a probe.
    pub fn without_probes(self, partition: TopicPartition, offsets: Range<Offset>) -> u64 {
        let log = self.0.model.find(partition).into_iter();
        let records = log.flat_map(|log| log.committed_log.records.between(offsets.start, offsets.end));
        let probes = records.filter(|record| record.is_probe).count() as i64;
        (offsets.end.0 - offsets.start.0 - probes).max(0) as u64
    }

    /// The offset after the last committed record of a partition.
    pub fn committed_end(self, partition: TopicPartition) -> Offset {
        self.0
            .model
            .find(partition)
            .map_or(Offset::ZERO, |log| log.committed_log.end())
    }

    /// The history of each partition that programs have written to.
    pub fn logs(self) -> SortedMap<TopicPartition, Log> {
        let mut logs = SortedMap::new();
        for partition in self.0.model.partitions.iter() {
            if !partition.is_internal && partition.committed_log.ever_end > Offset::ZERO {
                logs.insert(partition.id, Log::of(partition));
            }
        }
        logs
    }

    /// The history of each consumer group, for a trial that ended at `end`.
    pub fn groups(self, end: SimTime) -> SortedMap<GroupId, GroupHistory> {
        let model = &self.0.model;
        let mut groups: SortedMap<GroupId, GroupHistory> = SortedMap::new();
        for (id, positions) in model.positions.all() {
            groups.entry(id.clone()).or_default().positions = positions.clone();
        }
        for (id, owners) in &model.external.claims.owners {
            let group = groups.entry(id.clone()).or_default();
            self.add_owners(group, owners, end);
            group.reads_committed = group.tenures.iter().any(|tenure| {
                model.external.reads.cursor(tenure.node, tenure.partition).isolation == IsolationLevel::ReadCommitted
            });
        }
        for known in model.groups.list() {
            let subscribed = self.subscribed_partitions(&known.id, false);
            if known.owners.began.is_none() && subscribed.is_empty() {
                continue;
            }
            let group = groups.entry(known.id.clone()).or_default();
            self.add_owners(group, &known.owners, end);
            group.undone = self.0.counter.readers.rolled_back(model, known);
            group.reads_committed = known.work.isolation == IsolationLevel::ReadCommitted;
            for partition in subscribed {
                group.positions.entry(partition).or_default();
            }
        }
        groups
    }

    fn add_owners(self, group: &mut GroupHistory, owners: &Owners, end: SimTime) {
        group.tenures = owners.periods(&self.0.nodes, end);
        group.members.extend(owners.members());
        // A partition that is owned but never read also has lag.
        for tenure in &group.tenures {
            group.positions.entry(tenure.partition).or_default();
        }
    }

    /// The scenario's workers, unless the trial is judged from the wire.
    pub fn workers(self) -> &'a [sim_scenario::scenario::WorkerGroup] {
        &self.0.model.contract.workers
    }

    /// The partitions that the scenario's workers have to read for a consumer group, or for a share group.
    pub fn subscribed_partitions(self, group: &GroupId, is_share: bool) -> Vec<TopicPartition> {
        let mut partitions = Vec::new();
        for workers in self.0.model.groups.workers.of_group(group) {
            if workers.is_share() == is_share {
                partitions.extend(workers.subscription().flat_map(|topic| self.partitions_of(topic)));
            }
        }
        partitions
    }

    /// The partitions that the scenario's consumers of this name have to read.
    pub fn consumed_partitions(self, name: &str) -> Vec<TopicPartition> {
        let mut consumers = self.0.model.contract.consumers.iter();
        match consumers.find(|consumers| consumers.name == name) {
            Some(consumers) => self.partitions_of(&consumers.topic).collect(),
            None => Vec::new(),
        }
    }

    /// The partitions of a topic that really exist. The model also has partitions that a client merely named, which
    /// have no controller state.
    fn partitions_of(self, topic: &'a str) -> impl Iterator<Item = TopicPartition> + 'a {
        let partitions = self.0.model.partitions_of(topic);
        partitions.filter(|log| log.state.is_some()).map(|log| log.id)
    }
}
