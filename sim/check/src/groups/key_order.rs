//! retry-key-order: a group processes the records of each key in order.

use broker_core::sorted::SortedMap;
use broker_core::types::{GroupId, NodeId, Offset, TopicPartition};
use reports::record_counts::Cause;
use sim_events::history::{At, ProcessEnded, ProcessOutcome, Uid};
use sim_scenario::scenario::{CommitMode, WorkerProgram};

use super::after_record_loss;
use crate::client_libraries::Behaviour;
use crate::model::groups::Group;
use crate::model::groups::work::Flags;
use crate::model::indexes::Indexer;
use crate::model::uid_set::RecordsByCause;
use crate::model::witness::Evidence;
use crate::model::{Context, Model, Partition};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count};

#[derive(Default)]
pub(crate) struct KeyOrder {
    /// Maps each (group, topic, key) to an index into `latest`.
    indexes: Indexer,
    latest: Vec<Latest>,
    /// The records that each group processed out of order.
    pub late: SortedMap<GroupId, RecordsByCause>,
}

/// The latest record of a key that a group has processed.
struct Latest {
    partition: TopicPartition,
    offset: Offset,
    send: usize,
    uid: Uid,
    program: u32,
    by: NodeId,
    position_epoch: u32,
    at: At,
}

impl Rule for KeyOrder {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn process_ended(&mut self, ctx: &mut Context<'_>, model: &Model, group: &Group, ended: &ProcessEnded) {
        let (processing, sends, copies) = (&ended.processing, &model.sends, &model.groups.copies);
        let (Some(uid), ProcessOutcome::Processed) = (processing.uid, ended.outcome) else {
            return;
        };
        let (original, (partition, offset)) = copies.input(group.index, uid, (processing.partition, processing.offset));
        let Some(index) = sends.index_of(original).filter(|index| sends.sends.at(*index).has_key) else {
            return;
        };
        let mut flags = group.work.flags(processing.partition, processing.offset, uid);
        if !copies.is_empty() {
            flags.add(copies.flags(group.index, original));
            flags.add(group.work.flags(partition, offset, original));
        }
        if flags.has(Flags::PROCESSED) {
            return;
        }
        let send = sends.sends.at(index);
        let position_epoch = group.work.of(partition).map_or(0, |progress| progress.position_epoch);
        let this = Latest {
            partition,
            offset,
            send: index,
            uid: send.uid,
            program: send.program,
            by: ctx.node,
            position_epoch,
            at: ctx.at,
        };
        let key = self.indexes.index(&(group.index, send.topic, sends.keys.get(index)));
        let Some(latest) = self.latest.get_mut(key) else {
            return self.latest.push(this);
        };
        let was_lost = |log: &Partition| {
            let mut records = log.committed_log.ever_at(latest.offset);
            records
                .find(|(record, _)| record.uid == Some(latest.uid))
                .is_some_and(|(_, version)| version.is_some())
        };
        let is_late = match latest.partition == partition {
            true if offset >= latest.offset => false,
            true if !model.find(partition).is_some_and(was_lost) => true,
            // Across partitions or after data loss, offsets are not comparable, so only a single producer's send order
            // applies.
            _ => index < latest.send && latest.program == send.program,
        };
        if !is_late {
            *latest = this;
            return;
        }
        // Whether a background rejoin moved the position back while the program was still working through its poll,
        // before the later record was processed.
        let has_rejoined_meanwhile = || {
            let (workers, progress) = (model.groups.workers.of(ctx.node), group.work.of(partition));
            workers.is_some_and(|workers| Behaviour::RejoinsInBackground.applies_to(workers.consumer.trial_client))
                && progress.is_some_and(|progress| progress.was_polled_twice(this.by, offset))
        };
        let is_resized = |log| model.partition_counts(log, ctx.at.time).len() > 1;
        let class = match model
            .groups
            .workers
            .of(ctx.node)
            .map(|workers| (&workers.program, workers.commit))
        {
            _ if latest.partition != partition
                && (latest.partition.topic != partition.topic || !model.find(partition).is_some_and(is_resized)) =>
            {
                return;
            }
            _ if latest.partition != partition => Clause::PartitionsAdded.into(),
            Some((WorkerProgram::RetryTopic { .. }, _)) => Clause::RetryTopic.into(),
            Some((_, CommitMode::AsyncPool { .. })) => Clause::WorkerPool.into(),
            _ if latest.by != ctx.node || has_rejoined_meanwhile() => Clause::Rebalance.into(),
            _ if group
                .work
                .of(partition)
                .is_some_and(|progress| progress.went_back(latest.position_epoch, offset)) =>
            {
                Clause::PositionReset.into()
            }
            _ => after_record_loss(model, partition, latest.offset, Some(latest.uid)),
        };
        let late = self.late.entry(group.id.clone()).or_default();
        late.insert(original, cause_of(&class));
        let (nodes, category) = (ctx.nodes, "records of one key were processed out of order");
        ctx.counted_finding(
            Check::RetryKeyOrder,
            class,
            category,
            &group.notes,
            Count::record(original),
            || {
                let [this_record, later] = [&this, &*latest].map(|record| {
                    format!(
                        "uid {} at offset {} of {}",
                        record.uid.0,
                        record.offset,
                        model.label(record.partition)
                    )
                });
                let (node, other) = (nodes.named(this.by), nodes.named(latest.by));
                Evidence::from(format!(
                    "{node} processed {this_record} after a later record with the same key, {later}"
                ))
                .on(partition)
                .because(latest.at, format!("{other} processed {later}"))
                .because(this.at, format!("{node} processed {this_record}"))
            },
        );
    }
}

fn cause_of(class: &Classification) -> Cause {
    match class {
        Classification::Allowed(Clause::PartitionsAdded, _) => Cause::PartitionsAdded,
        Classification::Allowed(Clause::RetryTopic, _) => Cause::RetryTopic,
        Classification::Allowed(Clause::WorkerPool, _) => Cause::WorkerPool,
        Classification::Allowed(Clause::Rebalance, _) => Cause::Rebalance,
        Classification::Allowed(Clause::PositionReset, _) => Cause::Rewind,
        Classification::Allowed(Clause::AfterLoss, _) => Cause::ReusedOffset,
        Classification::Weakness(_) => Cause::KafkaWeakness,
        _ => Cause::Unexplained,
    }
}
