//! A read-only view of the model, limited to what programs did.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::IsolationLevel;
use broker_core::protocol::RecordBatch;
use broker_core::sorted::{SortedMap, SortedSet, sort_by_key};
use broker_core::types::{GroupId, NodeId, Offset, TopicId, TopicPartition};
use sim_events::history::{At, SimTime, Uid};
use sim_schemas::Registry;

use crate::contract::Contract;
use crate::external::backlog::{has_time, is_any_working};
use crate::external::stalls::last_progress;
use crate::model::disturbances::Disturbance;
use crate::model::external::wording::Wording;
use crate::model::external::{AppendedRecord, Claims, DiskDamage, Handling, PipelineState, Reads, Reset};
use crate::model::groups::offsets::OperatorReset;
use crate::model::share::{Ending, SharePartition};
use crate::model::transactions::Status;
use crate::model::transactions::calls::Transaction;
use crate::model::{Harm, Model, Nodes, Partition};
use crate::outputs::OutputOutcome;
use crate::verdict::Classification;

/// A trial so far, as seen in network traffic and the partition logs.
pub struct Observed<'a> {
    pub contract: &'a Contract,
    /// The time of the last event.
    pub now: At,
    /// When the faults were healed.
    pub healed: Option<At>,
    pub handling: &'a Handling,
    pub reads: &'a Reads,
    pub claims: &'a Claims,
    /// When each node voluntarily left a group.
    pub departures: &'a BTreeSet<(NodeId, At)>,
    pub disk_damage: &'a [DiskDamage],
    pub pipelines: &'a [PipelineState],
    /// The dump of each built-in database that was searched for missing outputs, or the error from reading it.
    pub stores: &'a SortedMap<NodeId, Result<String, String>>,
    pub registry: &'a Registry,
    /// Maps each record that a producer resent to its original.
    pub repeats: &'a BTreeMap<Uid, Uid>,
    model: &'a Model,
    nodes: &'a Nodes,
}

#[derive(Clone, Copy)]
pub struct Log<'a> {
    pub id: TopicPartition,
    /// The partition's index in the model, as in [`AppendedRecord::partition`].
    pub index: usize,
    /// The display name, such as `orders/0`.
    pub label: &'a str,
    /// Empty for an internal topic.
    pub topic: &'a str,
    pub created: Option<SimTime>,
    pub is_deleted: bool,
}

/// A record in a committed log.
#[derive(Clone, Copy)]
pub struct Stored {
    /// Whether the record is visible to a `read_committed` consumer, unless it is deleted first.
    pub is_effective: bool,
    pub is_aborted: bool,
    /// Whether a `read_committed` consumer must receive the record.
    pub is_due: bool,
    /// A hash of the key, value and headers.
    pub fingerprint: u32,
}

#[derive(Clone, Copy)]
pub struct Sent {
    pub uid: Uid,
    pub node: NodeId,
    pub invoked: At,
    pub is_acknowledged: bool,
    /// Whether the record is in any committed log.
    pub is_stored: bool,
}

/// A share group's state in one partition.
#[derive(Clone, Copy)]
pub struct Share<'a> {
    pub group: &'a GroupId,
    state: &'a SharePartition,
    model: &'a Model,
}

/// Partitions and records.
impl<'a> Observed<'a> {
    pub(crate) fn new(model: &'a Model, nodes: &'a Nodes, now: At) -> Observed<'a> {
        let external = &model.external;
        Observed {
            contract: &model.contract,
            now,
            healed: external.healed,
            handling: &external.handling,
            reads: &external.reads,
            claims: &external.claims,
            departures: &external.members.departures,
            disk_damage: &external.disks.damage,
            pipelines: &external.pipelines,
            stores: &external.stores,
            registry: &external.matcher.registry,
            repeats: &external.sends.repeats,
            model,
            nodes,
        }
    }

    pub fn wording(&self) -> Wording<'a> {
        Wording(self.model)
    }

    pub fn log(&self, index: usize) -> Log<'a> {
        self.log_of(&self.model.partitions[index])
    }

    fn log_of(&self, partition: &'a Partition) -> Log<'a> {
        Log {
            id: partition.id,
            index: partition.index,
            label: &partition.label,
            topic: partition.topic.map_or("", |topic| &self.model.topics[topic].name),
            created: partition.created,
            is_deleted: partition.deleted.is_some(),
        }
    }

    /// The partitions of the topic with this name, and of deleted topics with the same name.
    pub fn logs_of(&self, topic: &'a str) -> impl Iterator<Item = Log<'a>> {
        self.model.partitions_of(topic).map(|partition| self.log_of(partition))
    }

    pub fn topic_name(&self, topic: TopicId) -> Option<&'a str> {
        self.model.topic_name(topic)
    }

    pub fn has_topic(&self, name: &str) -> bool {
        self.model
            .partitions_of(name)
            .any(|partition| self.model.exists(partition))
    }

    /// `None` if the committed log does not have the record.
    pub fn stored(&self, record: AppendedRecord) -> Option<Stored> {
        let stored = self.model.partitions[record.partition]
            .committed_log
            .at(record.offset)?;
        let is_effective = stored.status.is_effective();
        (stored.uid == Some(record.uid)).then(|| Stored {
            is_effective,
            is_aborted: stored.status == Status::ABORTED,
            is_due: is_effective && stored.is_due(IsolationLevel::ReadCommitted),
            fingerprint: stored.fingerprint,
        })
    }

    /// Whether a record is visible to a `read_committed` consumer.
    pub fn is_committed(&self, record: &AppendedRecord) -> bool {
        record.is_committed(self.model)
    }

    /// The batches visible to a `read_committed` consumer, in append order, each with the send of its first record.
    pub fn committed_batches(&self) -> impl Iterator<Item = (Log<'a>, &'a RecordBatch, Sent)> {
        self.model.committed_batches().filter_map(|(partition, batch)| {
            let uid = partition.committed_log.at(batch.base_offset())?.uid?;
            Some((self.log_of(partition), batch, self.sent(uid)?))
        })
    }

    pub fn sent(&self, uid: Uid) -> Option<Sent> {
        let sends = &self.model.sends;
        let send = sends.find(uid)?;
        Some(Sent {
            uid,
            node: sends.nodes[send.program as usize],
            invoked: send.invoked,
            is_acknowledged: sends.ack(send).is_some(),
            is_stored: send.location().is_some(),
        })
    }

    pub fn is_tombstone(&self, uid: Uid) -> bool {
        self.model.external.sends.tombstones.contains(&uid)
    }

    /// The outcome of a sent record, given its copy in a log if a leader appended one.
    pub fn outcome(&self, uid: Uid, appended: Option<AppendedRecord>) -> OutputOutcome {
        OutputOutcome::of_record(self.model, uid, appended.and_then(|record| record.status(self.model)))
    }
}

/// Consumer groups and share groups.
impl<'a> Observed<'a> {
    /// The groups that read a pipeline's input.
    pub fn groups_of(&self, pipeline: &PipelineState) -> SortedSet<&'a GroupId> {
        pipeline.groups(self.model)
    }

    /// The new input partitions that have records, and that the service has not found yet.
    pub fn undiscovered(&self, pipeline: &'a PipelineState) -> impl Iterator<Item = Log<'a>> {
        pipeline
            .undiscovered(self.model)
            .map(|partition| self.log_of(partition))
    }

    /// Describes a group's lag in a topic through which a pipeline's inputs may pass, such as a retry topic.
    pub fn busy_relay(&self, pipeline: &PipelineState) -> Option<String> {
        pipeline.busy_relay(self.model)
    }

    /// Whether a correct service may have missed a record, because it arrived during the shutdown or in a newly added
    /// partition.
    pub fn may_be_unseen(&self, record: AppendedRecord) -> bool {
        let partition = &self.model.partitions[record.partition];
        self.model.is_after_stop(partition, record.offset) || self.model.is_undiscovered(partition)
    }

    pub fn resets_of<'b>(
        &'b self,
        groups: &'b SortedSet<&'b GroupId>,
        partition: TopicPartition,
    ) -> impl Iterator<Item = &'b Reset> {
        self.model.resets_of(groups, partition)
    }

    pub fn subscribed_since(&self, groups: &SortedSet<&GroupId>, log: usize) -> Option<SimTime> {
        self.model.subscribed_since(groups, &self.model.partitions[log])
    }

    pub fn operator_resets(&self, group: &GroupId) -> &'a [OperatorReset] {
        self.model
            .groups
            .named(&group.0)
            .map_or(&[], |known| &known.offsets.resets)
    }

    /// Whether the commit at `at`, which moved the group past `record`, was an operator's reset.
    pub fn is_skipped_by_operator(&self, group: &GroupId, record: AppendedRecord, at: At) -> bool {
        let partition = self.model.partitions[record.partition].id;
        let known = self.model.groups.named(&group.0);
        known.is_some_and(|known| known.offsets.is_skipped_by_operator(partition, record.offset, at))
    }

    /// Classifies a wrong number of outputs for an input, to decide whether Kafka is to blame. `outputs` are those that
    /// were sent for it.
    pub fn classify_input(
        &self,
        groups: &SortedSet<&GroupId>,
        input: AppendedRecord,
        outputs: &[Uid],
    ) -> Classification {
        let model = self.model;
        let Some(group) = groups.iter().find_map(|group| model.groups.named(&group.0)) else {
            return Classification::Violation;
        };
        let mut transactions: Vec<&Transaction> = outputs.iter().filter_map(|uid| model.transaction_of(*uid)).collect();
        sort_by_key(&mut transactions, |transaction| transaction.number);
        transactions.dedup_by_key(|transaction| transaction.number);
        let partition = model.partitions[input.partition].id;
        model.classify_input(group.index, partition, input.offset, &transactions)
    }

    pub fn is_share_group(&self, group: &GroupId) -> bool {
        self.model.shares.groups.contains_key(group)
    }

    pub fn share(&self, group: &GroupId, partition: TopicPartition) -> Option<Share<'a>> {
        let state = self.model.shares.find(group, partition)?;
        Some(Share {
            group: &state.group,
            state,
            model: self.model,
        })
    }
}

/// Programs, and what happened to them.
impl<'a> Observed<'a> {
    /// The instances of the scenario's programs.
    pub fn instances(&self) -> impl Iterator<Item = NodeId> {
        self.contract.instances.keys().copied()
    }

    pub fn is_one_program(&self, one: NodeId, other: NodeId) -> bool {
        self.model.groups.workers.is_one_program(one, other)
    }

    /// The instances of a node's program, and those that share a group with it.
    pub fn peers_of(&self, node: NodeId) -> SortedSet<NodeId> {
        self.model.peers_of(node)
    }

    /// The servers that these instances have called.
    pub fn dependencies_of(&self, programs: &SortedSet<NodeId>) -> SortedSet<NodeId> {
        self.model.dependencies_of(programs)
    }

    pub fn is_broker(&self, node: NodeId) -> bool {
        self.model.brokers.contains_key(&node)
    }

    pub fn is_client(&self, node: NodeId) -> bool {
        self.nodes.disturbances.clients.contains(&node)
    }

    /// The faults and process exits within a period, each with its end time.
    pub fn disturbances(
        &self,
        from: SimTime,
        until: SimTime,
    ) -> impl Iterator<Item = (&'a Disturbance, Option<SimTime>)> {
        self.nodes.disturbances.during(from, until)
    }

    /// When the processes of a node ended, in order.
    pub fn exits_of(&self, node: NodeId) -> impl Iterator<Item = SimTime> {
        (0..).map_while(move |run| self.nodes.end_of_incarnation(node, run))
    }

    /// Describes the first damage to a program's disk from `since` on.
    pub fn describe_disk_damage(&self, since: At) -> Option<String> {
        self.model.disk_damage(since)
    }

    /// When the programs last received, committed or produced something new.
    pub fn last_progress(&self) -> Option<At> {
        last_progress(self.model)
    }

    /// Whether the scenario's `settle` period has time left.
    pub fn has_time(&self, now: At) -> bool {
        has_time(self.model, now)
    }

    pub fn is_any_working(&self) -> bool {
        is_any_working(self.model, self.nodes)
    }
}

impl Share<'_> {
    /// When and how the group finished a record.
    pub fn ending(self, offset: Offset) -> Option<(At, Ending)> {
        self.state.ending(self.model, offset)
    }

    /// Describes `ending` as the rest of a sentence that starts with "it".
    pub fn describe(self, offset: Offset, ending: Ending) -> String {
        self.state.describe(offset, ending)
    }

    pub fn has_dead_letter(self, offset: Offset) -> bool {
        self.state.has_dead_letter(self.model, offset)
    }

    pub fn dead_letter_topic(self) -> Option<String> {
        let topic = self.model.share_settings(self.group).dead_letter_topic;
        topic.map(|topic| topic.to_string())
    }

    /// The excuse that applies if the record which the group finished at `offset` may since have been lost.
    pub fn excuse(self, offset: Offset, finished: At) -> Classification {
        let harm = Harm::LostRecords.since(finished.time).at(offset);
        self.state.log(self.model).excuse(harm)
    }
}
