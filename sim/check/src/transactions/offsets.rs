//! The offsets of a transaction are pending until its marker, and then take effect together: unstable-offset and X8.

use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, OffsetCommitted};
use broker_core::types::{GroupId, LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::history::{At, Decision};
use sim_events::words;

use super::report_producer;
use crate::Finish;
use crate::model::groups::Group;
use crate::model::groups::commit::Commit;
use crate::model::mirror::Kind;
use crate::model::transactions::OffsetWrite;
use crate::model::{Batch, Evidence, Harm, Model, Partition, Scene, count_below};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Ruling};

/// unstable-offset: a fetch of stable offsets gets none for a partition that has a pending one (KIP-447).
#[derive(Default)]
pub(crate) struct StableOffsets;

impl Rule for StableOffsets {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        let Event::OffsetsFetched(fact) = event else { return };
        let Some(group) = model.groups.named(&fact.group.0) else {
            return;
        };
        let is_current = |log: &&Partition| {
            log.slot_of(scene.node)
                .is_some_and(|slot| log.replicas[slot].epoch >= log.ledger.floor)
        };
        let Some(log) = group.log(model).filter(is_current) else {
            return;
        };
        let spans = log.ledger.transactions.unstable(fact.read_at);
        let mut pending = spans.flat_map(|span| model.offset_writes_of(log, span));
        let Some(write) = pending.find(|write| {
            (write.group, write.stored_at < fact.read_at) == (group.index, true)
                && fact
                    .partitions
                    .iter()
                    .any(|(partition, _)| *partition == write.partition)
                && !was_deleted(model, write)
        }) else {
            return;
        };
        let (node, client) = (scene.name(), scene.nodes.named(fact.client));
        // Compaction may have removed the offset on account of a marker that is lost.
        let is_removed = log.ledger.at(write.stored_at).is_some_and(|record| record.is_removed);
        let reopened = Harm::LostMarker.at(write.stored_at).producer(write.producer.0);
        let kind = (
            Check::UnstableOffset,
            Ruling::any(is_removed.then(|| log.excuse(reopened))),
            "a coordinator returned an offset while another was pending",
        );
        report_producer(scene, model, write.producer.0, kind, || {
            let (id, offset, label) = (&group.id, write.offset, model.label(write.partition));
            let producer = words::producer(write.producer.0, write.producer.1);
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

/// Whether a pending offset may have been removed, with the committed one or with its topic.
fn was_deleted(model: &Model, write: &OffsetWrite) -> bool {
    let removed = model.groups.list()[write.group].offsets.removals.get(&write.partition);
    removed.is_some_and(|removed| *removed >= write.at) || model.may_be_confused(write.partition, write.at.time)
}

/// X8: a COMMIT marker commits the last pending offset of each partition, unless a later commit has replaced it.
#[derive(Default)]
pub(crate) struct AtomicOffsets {
    /// What coordinators applied, by the partition, offset and leader epoch of the marker.
    applied: SortedMap<(TopicPartition, Offset, LeaderEpoch), Vec<Applied>>,
    /// The markers that were committed since the last tick. A marker may be committed before its offsets are traced.
    markers: Vec<(At, usize, Batch)>,
    commits: Commits,
}

/// When an offset was committed, by the index of its group and its partition.
type Commits = SortedMap<(usize, TopicPartition), Vec<At>>;

/// The index of a group, a partition and its offset.
type Applied = (usize, TopicPartition, Offset);

impl AtomicOffsets {
    #[inline]
    fn note_commit(&mut self, scene: &Scene<'_>, model: &Model, group: &GroupId, partition: TopicPartition) {
        if !model.transactions.ids.is_empty()
            && let Some(group) = model.groups.find(group)
        {
            self.commits.entry((group.index, partition)).or_default().push(scene.at);
        }
    }
}

impl Rule for AtomicOffsets {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn offset_committed(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        _: &Group,
        _: &Commit,
        fact: &OffsetCommitted,
    ) {
        self.note_commit(scene, model, &fact.group, fact.partition);
    }

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        // Only in a trial that is judged from the wire.
        if let Event::OffsetCommitted(fact) = event {
            self.note_commit(scene, model, &fact.group, fact.partition);
        }
        let Event::TxnOffsetApplied(fact) = event else { return };
        self.note_commit(scene, model, &fact.group, fact.partition);
        let group = model.groups.named(&fact.group.0);
        let (log, offset) = fact.at;
        let batch = model.find(log).and_then(|log| {
            let batches = log.replicas[log.slot_of(scene.node)?].mirror.batches();
            batches.get(count_below(batches, offset))
        });
        let marker = (fact.producer_id, Kind::Marker(Decision::Commit));
        if let Some(group) = group
            && let Some(batch) = batch.filter(|batch| batch.numbered.map(|of| (of.producer, of.kind)) == Some(marker))
        {
            let applied = self.applied.entry((log, offset, batch.epoch)).or_default();
            return applied.push((group.index, fact.partition, fact.offset));
        }
        let (node, shape) = (scene.name(), "a pending offset took effect without a COMMIT marker");
        report_producer(
            scene,
            model,
            fact.producer_id,
            (Check::X8, Ruling::Violation, shape),
            || {
                let (id, label) = (&fact.group, model.label(fact.partition));
                format!(
                    "{node} committed offset {} of {label} for group {id} without a COMMIT marker of its producer",
                    fact.offset
                )
            },
        );
    }

    fn transaction_batch(&mut self, scene: &mut Scene<'_>, _: &Model, partition: &Partition, batch: &Batch) {
        if partition.is_offsets_log()
            && batch
                .numbered
                .is_some_and(|of| of.kind == Kind::Marker(Decision::Commit))
        {
            self.markers.push((scene.at, partition.index, batch.clone()));
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        for (at, log, marker) in self.markers.drain(..) {
            let log = &model.partitions[log];
            let applied = self.applied.remove(&(log.id, marker.base, marker.epoch));
            // A marker that was lost has taken effect in another log than the ledger's.
            let index = log.ledger.count_below(marker.base);
            if log.ledger.batches.get(index) == Some(&marker) && !log.ledger.was_committed(index, &marker) {
                check_marker(
                    &mut scene.earlier(at),
                    model,
                    log,
                    &marker,
                    (&applied.unwrap_or_default(), &self.commits),
                );
            }
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        self.tick(scene, model, &[], &[]);
    }
}

fn check_marker(
    scene: &mut Scene<'_>,
    model: &Model,
    log: &Partition,
    marker: &Batch,
    (applied, commits): (&[Applied], &Commits),
) {
    let Some(producer) = marker.producer() else { return };
    let span = log.ledger.transactions.span_at(producer, marker.base);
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
    for ((group, partition, offset), shape, did) in missing.chain(extra) {
        let ruling = log
            .ruling_of_disagreement(marker.base, None)
            .or_else(|| log.excuse_mixed_log(marker.base));
        report_producer(scene, model, producer, (Check::X8, ruling, shape), || {
            let (id, label) = (&model.groups.list()[group].id, model.label(partition));
            format!(
                "the marker at offset {} of {} {did} offset {offset} of {label} for group {id}",
                marker.base, log.label
            )
        });
    }
}
