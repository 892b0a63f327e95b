//! A consumer returns committed records in order and without gaps, starting at the position that its application set.

use broker_core::sorted::SortedMap;
use broker_core::trace::{PositionReset, ResetCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::describe;
use sim_events::history::PolledRecord;

use crate::client_libraries::Behaviour;
use crate::model::names::record_name;
use crate::model::reads::Poll;
use crate::model::records::count_records;
use crate::model::{Context, Model, Partition};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Classification, Clause, Count, Unit, Weakness};

/// Checks for uncommitted-read, poll-skip, nonmonotonic-poll and paused-poll.
#[derive(Default)]
pub(crate) struct Polls;

impl Rule for Polls {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn polled(&mut self, ctx: &mut Context<'_>, model: &Model, records: &[PolledRecord], poll: &Poll) {
        let (partition, node) = (&model.partitions[poll.partition], ctx.name());
        let (label, notes) = (&partition.label, &partition.notes);
        if poll.is_paused {
            let category = "poll returned records of a paused partition";
            let count = Count::records(records.iter().filter_map(|record| record.uid));
            ctx.counted_finding(
                Check::PausedPoll,
                Classification::Violation,
                category,
                notes,
                count,
                || {
                    format!(
                        "{node} received offset {} of {label}, which the application had paused",
                        records[0].offset
                    )
                },
            );
        }
        for &(due, offset) in &poll.jumps {
            let text = || format!("{node} received offset {offset} of {label} when offset {due} was next");
            if offset < due {
                ctx.violation(Check::NonmonotonicPoll, "a consumer went backwards", notes, text);
                continue;
            }
            let (total, count) = count_records(partition.due(due, offset, poll.isolation));
            let skipped = Unit::Records.show(total.max(1));
            let count = if total == 0 { Count::ONE } else { count };
            ctx.counted_finding(
                Check::PollSkip,
                Classification::Violation,
                "a consumer skipped records",
                notes,
                count,
                || format!("{}, skipping {skipped}", text()),
            );
        }
        for record in &poll.uncommitted {
            let (category, there) = match partition.committed_log.at(record.offset) {
                Some(there) => (
                    "a consumer received a record that differs from the committed one",
                    format!("{} of leader epoch {}", record_name(there.uid), there.epoch),
                ),
                None => (
                    "a consumer received a record above the high watermark",
                    "nothing".to_owned(),
                ),
            };
            ctx.violation(Check::UncommittedRead, category, notes, || {
                let (name, epoch, offset) = (record_name(record.uid), record.leader_epoch, record.offset);
                format!("{node} received {name} of leader epoch {epoch} at offset {offset} of {label}, where {there} is committed")
            });
        }
    }
}

/// unexplained-reset: after a seek to the beginning, the end or a timestamp, a consumer moves to an offset that a
/// leader returned for it.
#[derive(Default)]
pub(crate) struct Seeks;

impl Rule for Seeks {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn polled(&mut self, ctx: &mut Context<'_>, model: &Model, records: &[PolledRecord], poll: &Poll) {
        let Some((spec, _)) = poll.before.lookup else { return };
        let (partition, node) = (&model.partitions[poll.partition], ctx.name());
        ctx.violation(
            Check::UnexplainedReset,
            "a consumer kept its old position after a seek",
            &partition.notes,
            || {
                format!(
                    "{node} received offset {} of {} after a seek {}",
                    records[0].offset,
                    partition.label,
                    describe::seek_target(spec)
                )
            },
        );
    }

    fn position_reset(&mut self, ctx: &mut Context<'_>, model: &Model, event: &PositionReset) {
        if let Some((partition, cursor)) = model.cursor_before(ctx, event)
            && let (ResetCause::Seek, Some((spec, requested_at))) = (event.cause, cursor.lookup)
            && !(partition.listed.iter())
                .any(|of| (of.spec, of.offset) == (spec, event.to) && of.at.step > requested_at.step)
        {
            let (node, category) = (ctx.name(), "a consumer moved to an offset that it was not asked for");
            ctx.violation(Check::UnexplainedReset, category, &partition.notes, || {
                let (to, label, target) = (event.to, &partition.label, describe::seek_target(spec));
                format!("{node} moved to offset {to} of {label} after a seek {target}, but no leader has returned that offset since")
            });
        }
    }
}

/// A consumer notices when the log was truncated below its position, and resumes where the logs diverge (KIP-320).
#[derive(Default)]
pub(crate) struct TruncationDetection {
    /// For each position without a leader epoch: the partition's epoch when the position was set, and at the consumer's
    /// next poll.
    unvalidated: SortedMap<(NodeId, TopicPartition), (LeaderEpoch, Option<LeaderEpoch>)>,
}

impl Rule for TruncationDetection {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    fn polled(&mut self, ctx: &mut Context<'_>, model: &Model, records: &[PolledRecord], poll: &Poll) {
        let partition = &model.partitions[poll.partition];
        if poll.before.epoch.is_none()
            && let Some((_, at_poll)) = self.unvalidated.get_mut(&(ctx.node, partition.id))
        {
            at_poll.get_or_insert(newest_epoch(partition));
        }
        if let Some((offset, epoch)) = poll.before.resumed.filter(|(offset, _)| *offset == records[0].offset) {
            self.check_epoch(
                (ctx, model),
                partition,
                offset,
                epoch,
                "a consumer resumed beyond a truncation",
            );
        }
        if partition.committed_log.lost_versions.is_empty() {
            return;
        }
        let mut previous = poll
            .before
            .position
            .zip(poll.before.epoch)
            .filter(|_| !poll.pending_reset.0);
        for record in records {
            let committed = partition.committed_log.at(record.offset);
            if let Some((offset, epoch)) = previous.filter(|(position, _)| *position == record.offset)
                && committed.is_some_and(|of| (of.uid, of.epoch) == (record.uid, record.leader_epoch))
            {
                self.check_epoch(
                    (ctx, model),
                    partition,
                    offset,
                    epoch,
                    "a consumer continued after records that were truncated",
                );
            }
            previous = (!poll.pending_reset.1).then_some((record.offset.next(), record.leader_epoch));
        }
    }

    fn position_reset(&mut self, ctx: &mut Context<'_>, model: &Model, event: &PositionReset) {
        let key = (ctx.node, event.partition);
        match model.find(event.partition) {
            Some(partition) if event.leader_epoch.is_none() => {
                self.unvalidated.insert(key, (newest_epoch(partition), None))
            }
            _ => self.unvalidated.remove(&key),
        };
        let (ResetCause::Truncated, Some(_)) = (event.cause, event.from) else {
            return;
        };
        let Some((partition, Some(epoch))) = model.cursor_before(ctx, event).map(|(of, cursor)| (of, cursor.epoch))
        else {
            return;
        };
        let leaders = partition.replicas.iter().filter(|replica| replica.leading.is_some());
        // A leader that was deposed before the consumer's epoch knows no end offset for it, so `auto.offset.reset`
        // applies.
        if leaders.clone().any(|leader| leader.epoch < epoch) {
            return;
        }
        let epoch_ends = leaders.map(|leader| {
            let log = leader.replica_log.kept();
            log[..log.partition_point(|batch| batch.epoch <= epoch)]
                .last()
                .map_or(Offset::ZERO, |last| last.next)
        });
        if let Some(end) = epoch_ends.min().filter(|end| event.to < *end) {
            let (node, category) = (ctx.name(), "a consumer did not resume where the log was truncated");
            ctx.violation(Check::UnexplainedReset, category, &partition.notes, || {
                let (to, label) = (event.to, &partition.label);
                format!("{node} went back to offset {to} of {label}, although leader epoch {epoch}, which it had read, ends at {end}")
            });
        }
    }
}

impl TruncationDetection {
    /// Checks that the record before `position`, which the consumer read in `epoch`, has not been replaced by one from
    /// a later epoch.
    fn check_epoch(
        &self,
        (ctx, model): (&mut Context<'_>, &Model),
        partition: &Partition,
        position: Offset,
        epoch: LeaderEpoch,
        category: &str,
    ) {
        // A leader has no epoch information for deleted offsets.
        let below = partition
            .committed_log
            .at(position.plus(-1))
            .filter(|_| position > partition.deleted_below);
        if let Some(below) = below.filter(|below| below.epoch > epoch) {
            let (node, label) = (ctx.name(), &partition.label);
            let client = model.wire.clients.get(ctx.node);
            let class = match self.unvalidated.get(&(ctx.node, partition.id)) {
                _ if client.is_some_and(|client| Behaviour::SkipsValidation.applies_to(client.library())) => {
                    Clause::UnvalidatedPosition.into()
                }
                Some((at_reset, Some(at_poll))) if *at_reset < below.epoch && below.epoch <= *at_poll => {
                    Weakness::StaleFetchBuffer.into()
                }
                _ => Classification::Violation,
            };
            ctx.finding(Check::UndetectedTruncation, class, category, &partition.notes, || {
            format!(
                "{node} continued at offset {position} of {label} after a record of leader epoch {epoch}, but the log has leader epoch {} there",
                below.epoch
            )
        });
        }
    }
}

fn newest_epoch(partition: &Partition) -> LeaderEpoch {
    partition
        .leaders
        .last_key_value()
        .map_or(LeaderEpoch::NONE, |(epoch, _)| *epoch)
}
