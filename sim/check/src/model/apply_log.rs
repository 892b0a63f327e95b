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
    Batch, Context, Deletion, Harm, LeaderAppend, Loss, NO_END, NoteKind, Partition, WatermarkHistory, originals,
    recovery, uids_of,
};
use crate::verdict::{Clause, Weakness};

impl<'a> Partition {
    /// Applies the opening of the log after a restart. There is no recovery event if the log has no files.
    pub(super) fn restart(&mut self, ctx: &Context<'_>, slot: usize, event: Option<&'a LogRecovered>) -> Update<'a> {
        let (nodes, now) = (ctx.nodes, ctx.at.time);
        self.keep_uncommitted(slot);
        self.replicas[slot].has_new_log_dir = self.has_new_log_dir(slot, nodes);
        let replica = &mut self.replicas[slot];
        // Use the last process that opened this log. Later ones may have ended before they opened it.
        let incarnation = replica.replica_log.incarnation;
        let restart = Restart {
            log: recovery::recover(ctx, &mut replica.replica_log, &mut self.notes, event),
            ended: nodes.end_of_incarnation(ctx.node, incarnation).unwrap_or_default(),
            was_stopped: nodes.was_stopped(ctx.node) && incarnation + 1 == nodes.incarnation(ctx.node),
            epoch: replace(&mut replica.epoch, LeaderEpoch::NONE),
            high_watermark: take(&mut replica.high_watermark),
            history: replace(&mut replica.history, WatermarkHistory::since(now)),
            end_lowered_at: replace(&mut replica.end_lowered_at, now),
        };
        (replica.active, replica.leading) = (None, None);
        if restart.log.foreign.is_none() || restart.log.has_stale_segment {
            replica.cut_before_power_loss = restart.log.unsynced_cut.or(replica.cut_before_power_loss);
        }
        let segments = event.iter().flat_map(|event| {
            let bases = segment_bases(&event.files).into_iter();
            bases.filter(|base| *base < event.log_end_offset)
        });
        replica.replica_log.segments_found(segments.collect());
        replica.replica_log.forget_records(&self.committed_log.batches);
        replica.replica_log.detach();
        replica.replica_log.regain(&self.committed_log.batches);
        if let Some(base) = restart.log.foreign.filter(|_| restart.log.has_stale_segment) {
            let stale = Harm::StaleRecords.since(now).over(base..replica.replica_log.end());
            self.record_damage(Weakness::StaleSegment, stale.node(ctx.node));
        }
        self.losses.extend(restart.log.lost_from.map(|from| Loss {
            failed_at: restart.ended,
            at: ctx.at,
            slot,
            from,
        }));
        self.note_shortened(ctx, slot);
        Update::Restarted(Box::new(restart))
    }

    pub(super) fn append(&mut self, ctx: &Context<'_>, slot: usize, event: &'a Appended) -> Update<'a> {
        let (role, batch) = (event.role, &event.batch);
        let leader = self.leaders.get(&self.replicas[slot].epoch).copied();
        let source = leader.map(|leader| &self.replicas[leader].replica_log);
        let is_copy = role == ReplicaRole::Follower;
        let start = source
            .map_or(Offset::ZERO, |source| source.start)
            .max(self.replicas[slot].replica_log.start);
        if is_copy && batch.base_offset() <= start {
            self.skip_deleted(slot, batch.base_offset());
        }
        let replica = &mut self.replicas[slot];
        let (segment, index) = (replica.active, replica.replica_log.batches().len());
        replica.active = segment.map(|(bytes, first)| (bytes + batch.size(), first.or(Some(batch.max_timestamp()))));
        let mut change = Append {
            role,
            batch,
            end: replica.replica_log.end(),
            last_epoch: replica.replica_log.batches().last().map(|last| last.epoch),
            segment,
            compacted: None,
        };
        if !self.damage.is_empty() && batch.end_txn_marker().is_some() {
            let missed = Harm::MissedMarker
                .ongoing()
                .at(batch.base_offset())
                .node(ctx.node)
                .producer(batch.producer_id());
            self.damage_mut(missed)
                .for_each(|extent| extent.offsets.end = batch.next_offset());
        }
        if is_copy && let Some(originals) = self.originals_of(batch) {
            self.replicas[slot].replica_log.append_originals(originals.as_slice());
            self.replicas[slot].replica_log.is_cleaned = true;
            self.note_missed_markers(ctx, slot, batch, &originals);
            change.compacted = Some(self.committed_log.compact(ctx.at.time, batch, Offset::ZERO));
            return Update::Appended(change);
        }
        // A follower's batch usually shares its buffer with the leader's, whose checksum is already known.
        let source = leader.filter(|_| is_copy);
        let summary = source.and_then(|source| self.replicas[source].replica_log.summary_of(index, batch));
        let replica = &mut self.replicas[slot];
        replica.replica_log.append(batch, summary);
        replica.replica_log.regain(&self.committed_log.batches);
        if is_copy {
            replica.replica_log.forget_records(&self.committed_log.batches);
        } else {
            if let Some(leading) = &mut replica.leading {
                leading.appends.push((batch.base_offset(), ctx.at.time));
            }
            self.leaders.entry(batch.leader_epoch()).or_insert(slot);
            self.leader_appends.push(LeaderAppend {
                at: ctx.at,
                slot: slot as u32,
                epoch: batch.leader_epoch(),
                base: batch.base_offset(),
                next: batch.next_offset(),
            });
        }
        Update::Appended(change)
    }

    /// A follower continues at `next`, and either it or its leader has deleted all earlier records. Kafka does not
    /// compare deleted records, so they are assumed to match the committed log, or the leader's log if they are not
    /// committed yet.
    #[cold]
    fn skip_deleted(&mut self, slot: usize, next: Offset) {
        if next <= self.committed_log.end() {
            self.replicas[slot]
                .replica_log
                .skip_to(next, &self.committed_log.batches);
        } else if let Some(&leader) = self.leaders.get(&self.replicas[slot].epoch)
            && let Ok([follower, leader]) = self.replicas.get_disjoint_mut([slot, leader])
        {
            follower.replica_log.skip_to(next, leader.replica_log.batches());
        }
    }

    /// Records `MissedMarker` damage if a follower holds records of a transaction, but copied a compacted batch from
    /// which that transaction's marker had been removed.
    fn note_missed_markers(&mut self, ctx: &Context<'_>, slot: usize, batch: &RecordBatch, originals: &[Batch]) {
        if batch.end_txn_marker().is_some() || self.committed_log.transactions.is_empty() {
            return;
        }
        if batch.producer_id() == ProducerId::NONE {
            self.replicas[slot].gaps.push(batch.base_offset()..batch.next_offset());
        }
        for marker in originals {
            let has = |index: &usize| {
                let base = self.committed_log.batches[*index].base;
                !self.replicas[slot].gaps.iter().rev().any(|gap| gap.contains(&base))
            };
            if let Some(producer_info) = marker.producer_info.filter(|producer_info| producer_info.is_marker())
                && let Some(span) = self
                    .committed_log
                    .transactions
                    .span_at(producer_info.producer, marker.base)
                && span.batches.iter().any(has)
            {
                let extent = Harm::MissedMarker.since(ctx.at.time).over(span.first..NO_END);
                self.record_damage(Clause::MissedMarker, extent.producer(span.producer).node(ctx.node));
            }
        }
    }

    /// Updates missed-marker damage after a truncation. The log may have lost the later marker that made up for the
    /// missed one, or the whole transaction.
    pub(super) fn note_shortened(&mut self, ctx: &Context<'_>, slot: usize) {
        let end = self.replicas[slot].replica_log.end();
        self.replicas[slot].gaps.retain(|gap| gap.end <= end);
        for extent in self.damage_mut(Harm::MissedMarker.ongoing().node(ctx.node).over(end..NO_END)) {
            match extent.offsets.start < end {
                true => extent.offsets.end = NO_END,
                false => extent.until = ctx.at.time,
            }
        }
    }

    /// The committed batches that this batch was compacted from, if it is the result of compaction.
    fn originals_of(&self, batch: &RecordBatch) -> Option<Vec<Batch>> {
        let originals = self
            .is_cleaned
            .then(|| originals(&self.committed_log.batches, batch))??;
        (originals[0].epoch == batch.leader_epoch()).then(|| originals.to_vec())
    }

    pub(super) fn truncate(&mut self, ctx: &Context<'_>, slot: usize, event: &'a Truncated) -> Update<'a> {
        let (to, epoch, cause) = (event.to, event.leader_epoch, event.cause);
        self.keep_uncommitted(slot);
        let replica = &mut self.replicas[slot];
        let (from, held) = (
            replica.replica_log.end(),
            replica.replica_log.common(&self.committed_log.batches),
        );
        replica.replica_log.save_prior_log(to);
        // A follower that shares nothing with its leader starts over at the leader's log start offset or its own.
        if cause == TruncationCause::OutOfRange && (to > from || to <= self.deleted_below) {
            replica.replica_log.reset_to(to, &self.committed_log.batches);
            self.log_resets.push((ctx.at, slot, to));
        }
        let removed_committed = replica.replica_log.truncate(to) < held;
        replica.replica_log.start = replica.replica_log.start.min(to);
        replica.high_watermark = replica.high_watermark.min(to);
        replica.history.truncate(to);
        (replica.active, replica.end_lowered_at, replica.cut) = (None, ctx.at.time, ctx.at.time);
        if replica.replica_log.start == to {
            self.skip_deleted(slot, to);
        }
        ctx.note(&mut self.notes, NoteKind::Truncated { from, to, epoch, cause });
        for stale in self.damage_mut(Harm::StaleRecords.over(to..NO_END).node(ctx.node)) {
            stale.offsets.end = to;
        }
        self.repair_stale_epochs(ctx, slot, to);
        self.note_shortened(ctx, slot);
        Update::Truncated(Truncation {
            event,
            from,
            removed_committed,
        })
    }

    /// Saves a replica's uncommitted batches before it may drop them. Witnesses need them to distinguish records at the
    /// same offset.
    pub(super) fn keep_uncommitted(&mut self, slot: usize) {
        for batch in self.replicas[slot].replica_log.recent() {
            let (epoch, base) = (batch.leader_epoch(), batch.base_offset());
            if self.committed_log.at(base).is_none_or(|record| record.epoch != epoch) {
                let entry = self.uncommitted.entry((epoch, base));
                entry.or_insert_with(|| uids_of(batch, self.committed_log.uids.as_ref()));
            }
        }
    }

    pub(super) fn flush(&mut self, _: &Context<'_>, slot: usize, event: &Flushed) -> Update<'a> {
        let replica_log = &mut self.replicas[slot].replica_log;
        replica_log.flushed = event.end.min(replica_log.end());
        Update::Flushed(event.end)
    }

    pub(super) fn roll(&mut self, _: &Context<'_>, slot: usize, event: &SegmentBegun) -> Update<'a> {
        self.replicas[slot].replica_log.segment_begun(event.base_offset);
        self.replicas[slot].active = Some((0, None));
        Update::None
    }

    pub(super) fn go_offline(&mut self, ctx: &Context<'_>, slot: usize, _: &LogWentOffline) -> Update<'a> {
        self.replicas[slot].replica_log.offline = true;
        ctx.note(&mut self.notes, NoteKind::WentOffline);
        Update::None
    }

    pub(super) fn raise_start(&mut self, ctx: &Context<'_>, slot: usize, event: &'a LogStartRaised) -> Update<'a> {
        let &LogStartRaised { from, to, cause, .. } = event;
        let start = to.min(self.committed_log.end());
        if start > self.committed_log.start && !self.replica(slot).holds_lost_records() {
            self.committed_log.set_start(ctx.at.time, start);
            self.deletions.push(Deletion {
                at: ctx.at,
                start,
                was_requested: cause == StartCause::Request,
            });
        }
        let replica = &mut self.replicas[slot];
        if replica.leading.is_some() {
            replica.start_as_leader = Some((replica.epoch, to));
        }
        let replica_log = &mut replica.replica_log;
        replica_log.start_raised = ctx.at.time;
        self.deleted_below = self.deleted_below.max(to);
        ctx.note(&mut self.notes, NoteKind::StartRaised { from, to });
        Update::StartRaised(event, replace(&mut replica_log.start, to))
    }

    pub(super) fn clean_segment(&mut self, ctx: &Context<'_>, slot: usize, event: &'a SegmentCleaned) -> Update<'a> {
        let is_stale = self.replica(slot).holds_lost_records();
        let replica = &mut self.replicas[slot];
        (self.is_cleaned, replica.replica_log.is_cleaned) = (true, true);
        self.cleaned_by = self.cleaned_by.max(replica.high_watermark);
        if let (Some(first), Some(last)) = (event.batches.first(), event.batches.last()) {
            replica
                .replica_log
                .segments_joined(first.base_offset(), last.next_offset());
        }
        let mut removed = Vec::new();
        for batch in &event.batches {
            if !is_stale {
                removed.extend(
                    self.committed_log
                        .compact(ctx.at.time, batch, replica.replica_log.start),
                );
            }
            // Below its log start offset, a replica's records may differ from the committed ones.
            if is_stale || batch.base_offset() < replica.replica_log.start {
                self.committed_log.cleaned_by_stale(batch);
            }
        }
        Update::SegmentCleaned(event, removed)
    }

    pub(super) fn end_cleaning(&mut self, _: &Context<'_>, slot: usize, event: &LogCleaned) -> Update<'a> {
        Update::LogCleaned(replace(&mut self.replicas[slot].replica_log.cleaned_end, event.end))
    }
}
