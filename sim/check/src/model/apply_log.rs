//! How a replica's log changes: recovery, appends, truncation, retention and compaction.

use core::mem::{replace, take};

use broker_core::protocol::RecordBatch;
use broker_core::trace::{
    Appended, Flushed, LogCleaned, LogRecovered, LogStartRaised, LogWentOffline, ReplicaRole, SegmentBegun,
    SegmentCleaned, StartCause, Truncated, TruncationCause,
};
use broker_core::types::{LeaderEpoch, Offset, ProducerId};

use super::change::{Append, Restart, Truncation, Update};
use super::format::segment_bases;
use super::{
    Batch, Deletion, Harm, LeaderAppend, Loss, NO_END, Noted, Partition, Scene, WatermarkHistory, originals, recovery,
    uids_of,
};
use crate::verdict::{Clause, Weakness};

impl<'a> Partition {
    /// A new run of the node opened the log; without a fact it has no files.
    pub(super) fn restart(&mut self, scene: &Scene<'_>, slot: usize, fact: Option<&'a LogRecovered>) -> Update<'a> {
        let (nodes, now) = (scene.nodes, scene.at.time);
        self.keep_uncommitted(slot);
        self.replicas[slot].has_new_folder = self.has_new_folder(slot, nodes);
        let replica = &mut self.replicas[slot];
        // Runs that ended before they opened the log do not count.
        let life = replica.mirror.life;
        let restart = Restart {
            log: recovery::recover(scene, &mut replica.mirror, &mut self.notes, fact),
            ended: nodes.end_of_run(scene.node, life).unwrap_or_default(),
            was_stopped: nodes.was_stopped(scene.node) && life + 1 == nodes.life(scene.node),
            epoch: replace(&mut replica.epoch, LeaderEpoch::NONE),
            high_watermark: take(&mut replica.high_watermark),
            history: replace(&mut replica.history, WatermarkHistory::since(now)),
            lowered: replace(&mut replica.lowered, now),
        };
        (replica.active, replica.leading) = (None, None);
        if restart.log.foreign.is_none() || restart.log.has_stale_segment {
            replica.cut_before_power_loss = restart.log.unsynced_cut.or(replica.cut_before_power_loss);
        }
        let segments = fact.iter().flat_map(|fact| {
            let bases = segment_bases(&fact.files).into_iter();
            bases.filter(|base| *base < fact.log_end_offset)
        });
        replica.mirror.segments_found(segments.collect());
        replica.mirror.forget_records(&self.ledger.batches);
        replica.mirror.detach();
        replica.mirror.regain(&self.ledger.batches);
        if let Some(base) = restart.log.foreign.filter(|_| restart.log.has_stale_segment) {
            let stale = Harm::StaleRecords.since(now).over(base..replica.mirror.end());
            self.record_damage(Weakness::StaleSegment, stale.node(scene.node));
        }
        self.losses.extend(restart.log.lost_from.map(|from| Loss {
            failed_at: restart.ended,
            at: scene.at,
            slot,
            from,
        }));
        self.note_shortened(scene, slot);
        Update::Restarted(Box::new(restart))
    }

    pub(super) fn append(&mut self, scene: &Scene<'_>, slot: usize, fact: &'a Appended) -> Update<'a> {
        let (role, batch) = (fact.role, &fact.batch);
        let leader = self.leaders.get(&self.replicas[slot].epoch).copied();
        let source = leader.map(|leader| &self.replicas[leader].mirror);
        let is_copy = role == ReplicaRole::Follower;
        let start = source
            .map_or(Offset::ZERO, |source| source.start)
            .max(self.replicas[slot].mirror.start);
        if is_copy && batch.base_offset() <= start {
            self.skip_deleted(slot, batch.base_offset());
        }
        let replica = &mut self.replicas[slot];
        let (segment, index) = (replica.active, replica.mirror.batches().len());
        replica.active = segment.map(|(bytes, first)| (bytes + batch.size(), first.or(Some(batch.max_timestamp()))));
        let mut change = Append {
            role,
            batch,
            end: replica.mirror.end(),
            last_epoch: replica.mirror.batches().last().map(|last| last.epoch),
            segment,
            compacted: None,
        };
        if !self.damage.is_empty() && batch.end_txn_marker().is_some() {
            let missed = Harm::MissedMarker
                .ongoing()
                .at(batch.base_offset())
                .node(scene.node)
                .producer(batch.producer_id());
            self.damage_mut(missed)
                .for_each(|extent| extent.offsets.end = batch.next_offset());
        }
        if is_copy && let Some(originals) = self.originals_of(batch) {
            self.replicas[slot].mirror.append_originals(originals.as_slice());
            self.replicas[slot].mirror.is_cleaned = true;
            self.note_missed_markers(scene, slot, batch, &originals);
            change.compacted = Some(self.ledger.compact(scene.at.time, batch, Offset::ZERO));
            return Update::Appended(change);
        }
        // A follower's batch is usually its leader's buffer, whose checksum is known.
        let source = leader.filter(|_| is_copy);
        let outline = source.and_then(|source| self.replicas[source].mirror.outline_of(index, batch));
        let replica = &mut self.replicas[slot];
        replica.mirror.append(batch, outline);
        replica.mirror.regain(&self.ledger.batches);
        if is_copy {
            replica.mirror.forget_records(&self.ledger.batches);
        } else {
            if let Some(leading) = &mut replica.leading {
                leading.appends.push((batch.base_offset(), scene.at.time));
            }
            self.leaders.entry(batch.leader_epoch()).or_insert(slot);
            self.leader_appends.push(LeaderAppend {
                at: scene.at,
                slot: slot as u32,
                epoch: batch.leader_epoch(),
                base: batch.base_offset(),
                next: batch.next_offset(),
            });
        }
        Update::Appended(change)
    }

    /// A follower goes on at `next`, and either it or its leader has deleted all earlier records. Kafka does not compare
    /// those, so they count as the committed ones, or as the leader's if they are not committed yet.
    #[cold]
    fn skip_deleted(&mut self, slot: usize, next: Offset) {
        if next <= self.ledger.end() {
            self.replicas[slot].mirror.go_on_at(next, &self.ledger.batches);
        } else if let Some(&leader) = self.leaders.get(&self.replicas[slot].epoch)
            && let Ok([follower, leader]) = self.replicas.get_disjoint_mut([slot, leader])
        {
            follower.mirror.go_on_at(next, leader.mirror.batches());
        }
    }

    /// A follower copied a cleaned batch. A marker that is gone from it matters if the follower has records of its
    /// transaction.
    fn note_missed_markers(&mut self, scene: &Scene<'_>, slot: usize, batch: &RecordBatch, originals: &[Batch]) {
        if batch.end_txn_marker().is_some() || self.ledger.transactions.is_empty() {
            return;
        }
        if batch.producer_id() == ProducerId::NONE {
            self.replicas[slot].gaps.push(batch.base_offset()..batch.next_offset());
        }
        for marker in originals {
            let has = |index: &usize| {
                let base = self.ledger.batches[*index].base;
                !self.replicas[slot].gaps.iter().rev().any(|gap| gap.contains(&base))
            };
            if let Some(numbered) = marker.numbered.filter(|numbered| numbered.is_marker())
                && let Some(span) = self.ledger.transactions.span_at(numbered.producer, marker.base)
                && span.batches.iter().any(has)
            {
                let extent = Harm::MissedMarker.since(scene.at.time).over(span.first..NO_END);
                self.record_damage(Clause::MissedMarker, extent.producer(span.producer).node(scene.node));
            }
        }
    }

    /// A log that was cut no longer has the marker that made up for a missed one, or not even the transaction.
    pub(super) fn note_shortened(&mut self, scene: &Scene<'_>, slot: usize) {
        let end = self.replicas[slot].mirror.end();
        self.replicas[slot].gaps.retain(|gap| gap.end <= end);
        for extent in self.damage_mut(Harm::MissedMarker.ongoing().node(scene.node).over(end..NO_END)) {
            match extent.offsets.start < end {
                true => extent.offsets.end = NO_END,
                false => extent.until = scene.at.time,
            }
        }
    }

    /// The committed batches that the cleaner made this one of, if it did.
    fn originals_of(&self, batch: &RecordBatch) -> Option<Vec<Batch>> {
        let originals = self.is_cleaned.then(|| originals(&self.ledger.batches, batch))??;
        (originals[0].epoch == batch.leader_epoch()).then(|| originals.to_vec())
    }

    pub(super) fn truncate(&mut self, scene: &Scene<'_>, slot: usize, fact: &'a Truncated) -> Update<'a> {
        let (to, epoch, cause) = (fact.to, fact.leader_epoch, fact.cause);
        self.keep_uncommitted(slot);
        let replica = &mut self.replicas[slot];
        let (from, held) = (replica.mirror.end(), replica.mirror.common(&self.ledger.batches));
        replica.mirror.remember_uncut(to);
        // A follower that shares nothing with its leader starts over at the leader's log start offset or its own.
        if cause == TruncationCause::OutOfRange && (to > from || to <= self.deleted_below) {
            replica.mirror.start_over(to, &self.ledger.batches);
            self.begun_anew.push((scene.at, slot, to));
        }
        let removed_committed = replica.mirror.truncate(to) < held;
        replica.mirror.start = replica.mirror.start.min(to);
        replica.high_watermark = replica.high_watermark.min(to);
        replica.history.truncate(to);
        (replica.active, replica.lowered, replica.cut) = (None, scene.at.time, scene.at.time);
        if replica.mirror.start == to {
            self.skip_deleted(slot, to);
        }
        scene.note(&mut self.notes, Noted::Truncated { from, to, epoch, cause });
        for stale in self.damage_mut(Harm::StaleRecords.over(to..NO_END).node(scene.node)) {
            stale.offsets.end = to;
        }
        self.repair_stale_epochs(scene, slot, to);
        self.note_shortened(scene, slot);
        Update::Truncated(Truncation {
            fact,
            from,
            removed_committed,
        })
    }

    /// A replica may be about to drop its uncommitted batches, which witnesses need to tell the records at an offset apart.
    pub(super) fn keep_uncommitted(&mut self, slot: usize) {
        for batch in self.replicas[slot].mirror.recent() {
            let (epoch, base) = (batch.leader_epoch(), batch.base_offset());
            if self.ledger.at(base).is_none_or(|record| record.epoch != epoch) {
                let entry = self.uncommitted.entry((epoch, base));
                entry.or_insert_with(|| uids_of(batch, self.ledger.uids.as_ref()));
            }
        }
    }

    pub(super) fn flush(&mut self, _: &Scene<'_>, slot: usize, fact: &Flushed) -> Update<'a> {
        let mirror = &mut self.replicas[slot].mirror;
        mirror.flushed = fact.end.min(mirror.end());
        Update::Flushed(fact.end)
    }

    pub(super) fn roll(&mut self, _: &Scene<'_>, slot: usize, fact: &SegmentBegun) -> Update<'a> {
        self.replicas[slot].mirror.segment_begun(fact.base_offset);
        self.replicas[slot].active = Some((0, None));
        Update::None
    }

    pub(super) fn go_offline(&mut self, scene: &Scene<'_>, slot: usize, _: &LogWentOffline) -> Update<'a> {
        self.replicas[slot].mirror.offline = true;
        scene.note(&mut self.notes, Noted::WentOffline);
        Update::None
    }

    pub(super) fn raise_start(&mut self, scene: &Scene<'_>, slot: usize, fact: &'a LogStartRaised) -> Update<'a> {
        let &LogStartRaised { from, to, cause, .. } = fact;
        let start = to.min(self.ledger.end());
        if start > self.ledger.start && !self.replica(slot).has_lost_records() {
            self.ledger.set_start(scene.at.time, start);
            self.deletions.push(Deletion {
                at: scene.at,
                start,
                was_requested: cause == StartCause::Request,
            });
        }
        let replica = &mut self.replicas[slot];
        if replica.leading.is_some() {
            replica.start_as_leader = Some((replica.epoch, to));
        }
        let mirror = &mut replica.mirror;
        mirror.start_raised = scene.at.time;
        self.deleted_below = self.deleted_below.max(to);
        scene.note(&mut self.notes, Noted::StartRaised { from, to });
        Update::StartRaised(fact, replace(&mut mirror.start, to))
    }

    pub(super) fn clean_segment(&mut self, scene: &Scene<'_>, slot: usize, fact: &'a SegmentCleaned) -> Update<'a> {
        let is_stale = self.replica(slot).has_lost_records();
        let replica = &mut self.replicas[slot];
        (self.is_cleaned, replica.mirror.is_cleaned) = (true, true);
        self.cleaned_by = self.cleaned_by.max(replica.high_watermark);
        if let (Some(first), Some(last)) = (fact.batches.first(), fact.batches.last()) {
            replica.mirror.segments_joined(first.base_offset(), last.next_offset());
        }
        let mut removed = Vec::new();
        for batch in &fact.batches {
            if !is_stale {
                removed.extend(self.ledger.compact(scene.at.time, batch, replica.mirror.start));
            }
            // Below its log start offset a replica may have other records than were committed.
            if is_stale || batch.base_offset() < replica.mirror.start {
                self.ledger.cleaned_by_stale(batch);
            }
        }
        Update::SegmentCleaned(fact, removed)
    }

    pub(super) fn end_cleaning(&mut self, _: &Scene<'_>, slot: usize, fact: &LogCleaned) -> Update<'a> {
        Update::LogCleaned(replace(&mut self.replicas[slot].mirror.cleaned_end, fact.end))
    }
}
