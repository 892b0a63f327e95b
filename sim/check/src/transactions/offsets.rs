//! The offsets of a transaction are pending until its marker, and then take effect together: unstable-offset and X8.

use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, OffsetCommitted};
use broker_core::types::{GroupId, LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::describe;
use sim_events::history::{At, Decision};

use super::report_producer;
use crate::Finish;
use crate::model::groups::Group;
use crate::model::groups::commit::Commit;
use crate::model::replica_log::Kind;
use crate::model::transactions::OffsetWrite;
use crate::model::{Batch, Context, Evidence, Harm, Model, Partition, count_below};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification};

/// unstable-offset: an OffsetFetch that requires stable offsets returns none for a partition with a pending offset
/// (KIP-447).
#[derive(Default)]
pub(crate) struct StableOffsets;

impl Rule for StableOffsets {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        let Event::OffsetsFetched(payload) = event else { return };
        let Some(group) = model.groups.named(&payload.group.0) else {
            return;
        };
        let is_current = |log: &&Partition| {
            log.slot_of(ctx.node)
                .is_some_and(|slot| log.replicas[slot].epoch >= log.committed_log.floor)
        };
        let Some(log) = group.log(model).filter(is_current) else {
            return;
        };
        let spans = log.committed_log.transactions.unstable(payload.read_at);
        let mut pending = spans.flat_map(|span| model.offset_writes_of(log, span));
        let Some(write) = pending.find(|write| {
            (write.group, write.stored_at < payload.read_at) == (group.index, true)
                && payload
                    .partitions
                    .iter()
                    .any(|(partition, _)| *partition == write.partition)
                && !was_deleted(model, write)
        }) else {
            return;
        };
        let (node, client) = (ctx.name(), ctx.nodes.named(payload.client));
        // Compaction may have removed the offset because of a marker that was later lost.
        let is_removed = log
            .committed_log
            .at(write.stored_at)
            .is_some_and(|record| record.is_removed);
        let reopened = Harm::LostMarker.at(write.stored_at).producer(write.producer.0);
        let kind = (
            Check::UnstableOffset,
            Classification::any(is_removed.then(|| log.excuse(reopened))),
            "a coordinator returned an offset while another was pending",
        );
        report_producer(ctx, model, write.producer.0, kind, || {
            let (id, offset, label) = (&group.id, write.offset, model.label(write.partition));
            let producer = describe::producer(write.producer.0, write.producer.1);
            Evidence::from(format!(
                "{node} returned the offset of group {id} for {label} to {client}, although offset {offset} was pending"
            ))
            .because(
                write.at,
                format!("{producer} added offset {offset} of {label} to its transaction"),
            )
        });
    }
}

/// Whether a pending offset may have been deleted along with the committed offset or with its topic.
fn was_deleted(model: &Model, write: &OffsetWrite) -> bool {
    let removed = model.groups.list()[write.group].offsets.removals.get(&write.partition);
    removed.is_some_and(|removed| *removed >= write.at) || model.may_be_confused(write.partition, write.at.time)
}

/// X8: a COMMIT marker commits the last pending offset of each partition, unless a later commit has replaced it.
#[derive(Default)]
pub(crate) struct AtomicOffsets {
    /// The offsets that coordinators applied, keyed by the marker's partition, offset and leader epoch.
    applied: SortedMap<(TopicPartition, Offset, LeaderEpoch), Vec<Applied>>,
    /// The markers committed since the last tick. They are checked later, because a marker may be committed before the
    /// events for its offsets arrive.
    markers: Vec<(At, usize, Batch)>,
    commits: Commits,
}

/// The times of offset commits, by group index and partition.
type Commits = SortedMap<(usize, TopicPartition), Vec<At>>;

/// An applied offset: the group index, the partition and the offset.
type Applied = (usize, TopicPartition, Offset);

impl AtomicOffsets {
    #[inline]
    fn note_commit(&mut self, ctx: &Context<'_>, model: &Model, group: &GroupId, partition: TopicPartition) {
        if !model.transactions.ids.is_empty()
            && let Some(group) = model.groups.find(group)
        {
            self.commits.entry((group.index, partition)).or_default().push(ctx.at);
        }
    }
}

impl Rule for AtomicOffsets {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn offset_committed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        _: &Group,
        _: &Commit,
        event: &OffsetCommitted,
    ) {
        self.note_commit(ctx, model, &event.group, event.partition);
    }

    #[inline]
    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        // This event only arrives here in a trial that is judged from the wire.
        if let Event::OffsetCommitted(payload) = event {
            self.note_commit(ctx, model, &payload.group, payload.partition);
        }
        let Event::TxnOffsetApplied(payload) = event else {
            return;
        };
        self.note_commit(ctx, model, &payload.group, payload.partition);
        let group = model.groups.named(&payload.group.0);
        let (log, offset) = payload.at;
        let batch = model.find(log).and_then(|log| {
            let batches = log.replicas[log.slot_of(ctx.node)?].replica_log.batches();
            batches.get(count_below(batches, offset))
        });
        let marker = (payload.producer_id, Kind::Marker(Decision::Commit));
        if let Some(group) = group
            && let Some(batch) =
                batch.filter(|batch| batch.producer_info.map(|of| (of.producer, of.kind)) == Some(marker))
        {
            let applied = self.applied.entry((log, offset, batch.epoch)).or_default();
            return applied.push((group.index, payload.partition, payload.offset));
        }
        let (node, category) = (ctx.name(), "a pending offset took effect without a COMMIT marker");
        report_producer(
            ctx,
            model,
            payload.producer_id,
            (Check::X8, Classification::Violation, category),
            || {
                let (id, label) = (&payload.group, model.label(payload.partition));
                format!(
                    "{node} committed offset {} of {label} for group {id} without a COMMIT marker of its producer",
                    payload.offset
                )
            },
        );
    }

    fn transaction_batch(&mut self, ctx: &mut Context<'_>, _: &Model, partition: &Partition, batch: &Batch) {
        if partition.is_offsets_log()
            && batch
                .producer_info
                .is_some_and(|of| of.kind == Kind::Marker(Decision::Commit))
        {
            self.markers.push((ctx.at, partition.index, batch.clone()));
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        for (at, log, marker) in self.markers.drain(..) {
            let log = &model.partitions[log];
            let applied = self.applied.remove(&(log.id, marker.base, marker.epoch));
            // Skip markers that were lost: they took effect in a log other than the current committed log.
            let index = log.committed_log.count_below(marker.base);
            if log.committed_log.batches.get(index) == Some(&marker) && !log.committed_log.was_committed(index, &marker)
            {
                check_marker(
                    &mut ctx.earlier(at),
                    model,
                    log,
                    &marker,
                    (&applied.unwrap_or_default(), &self.commits),
                );
            }
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        self.tick(ctx, model, &[], &[]);
    }
}

fn check_marker(
    ctx: &mut Context<'_>,
    model: &Model,
    log: &Partition,
    marker: &Batch,
    (applied, commits): (&[Applied], &Commits),
) {
    let Some(producer) = marker.producer() else { return };
    let span = log.committed_log.transactions.span_at(producer, marker.base);
    let mut pending = SortedMap::new();
    for write in span.into_iter().flat_map(|span| model.offset_writes_of(log, span)) {
        pending.insert((write.group, write.partition), write);
    }
    let appended = log.appended_at(marker.base);
    let is_owed = |write: &OffsetWrite| {
        let commits = commits.get(&(write.group, write.partition)).into_iter().flatten().rev();
        let mut later = commits.take_while(|at| **at > write.at);
        !later.any(|at| *at < appended) && !was_deleted(model, write)
    };
    let is_pending = |&(group, partition, offset): &Applied| {
        model
            .namesakes(partition)
            .any(|named| pending.get(&(group, named)).is_some_and(|write| write.offset == offset))
    };
    let missing = pending.values().filter(|write| is_owed(write));
    let missing = missing.map(|write| (write.group, write.partition, write.offset));
    let missing = missing.filter(|offset| !applied.contains(offset));
    let extra = applied.iter().copied().filter(|offset| !is_pending(offset));
    let missing = missing.map(|offset| {
        (
            offset,
            "a COMMIT marker left out an offset of its transaction",
            "did not commit",
        )
    });
    let extra = extra.map(|offset| {
        (
            offset,
            "a COMMIT marker committed an offset that was not pending",
            "committed",
        )
    });
    for ((group, partition, offset), category, did) in missing.chain(extra) {
        let class = log
            .classify_disagreement(marker.base, None)
            .or_else(|| log.excuse_mixed_log(marker.base));
        report_producer(ctx, model, producer, (Check::X8, class, category), || {
            let (id, label) = (&model.groups.list()[group].id, model.label(partition));
            format!(
                "the marker at offset {} of {} {did} offset {offset} of {label} for group {id}",
                marker.base, log.label
            )
        });
    }
}
