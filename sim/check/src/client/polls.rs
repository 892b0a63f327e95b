//! A consumer returns committed records in order, without gaps, from where its application put it.

use broker_core::sorted::SortedMap;
use broker_core::trace::{PositionReset, ResetCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::history::PolledRecord;
use sim_events::words;

use crate::client_libraries::Habit;
use crate::model::names::record_name;
use crate::model::reads::Poll;
use crate::model::records::tally;
use crate::model::{Model, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause, Count, Ruling, Unit, Weakness};

/// uncommitted-read, poll-skip, nonmonotonic-poll and paused-poll.
#[derive(Default)]
pub(crate) struct Polls;

impl Rule for Polls {
    const EVIDENCE: Tier = Tier::Clients;

    fn polled(&mut self, scene: &mut Scene<'_>, model: &Model, records: &[PolledRecord], poll: &Poll) {
        let (partition, node) = (&model.partitions[poll.partition], scene.name());
        let (label, notes) = (&partition.label, &partition.notes);
        if poll.is_paused {
            let shape = "poll returned records of a paused partition";
            let count = Count::records(records.iter().filter_map(|record| record.uid));
            scene.rule_counting(Check::PausedPoll, Ruling::Violation, shape, notes, count, || {
                format!(
                    "{node} received offset {} of {label}, which the application had paused",
                    records[0].offset
                )
            });
        }
        for &(due, offset) in &poll.jumps {
            let text = || format!("{node} received offset {offset} of {label} when offset {due} was next");
            if offset < due {
                scene.violation(Check::NonmonotonicPoll, "a consumer went backwards", notes, text);
                continue;
            }
            let (total, count) = tally(partition.due(due, offset, poll.isolation));
            let skipped = Unit::Records.show(total.max(1));
            let count = if total == 0 { Count::ONE } else { count };
            scene.rule_counting(
                Check::PollSkip,
                Ruling::Violation,
                "a consumer skipped records",
                notes,
                count,
                || format!("{}, skipping {skipped}", text()),
            );
        }
        for record in &poll.uncommitted {
            let (shape, there) = match partition.ledger.at(record.offset) {
                Some(there) => (
                    "a consumer received a record that differs from the committed one",
                    format!("{} of leader epoch {}", record_name(there.uid), there.epoch),
                ),
                None => (
                    "a consumer received a record above the high watermark",
                    "nothing".to_owned(),
                ),
            };
            scene.violation(Check::UncommittedRead, shape, notes, || {
                let (name, epoch, offset) = (record_name(record.uid), record.leader_epoch, record.offset);
                format!("{node} received {name} of leader epoch {epoch} at offset {offset} of {label}, where {there} is committed")
            });
        }
    }
}

/// unexplained-reset: after a seek to the beginning, the end or a timestamp, a consumer goes where a leader says that is.
#[derive(Default)]
pub(crate) struct Seeks;

impl Rule for Seeks {
    const EVIDENCE: Tier = Tier::Clients;

    fn polled(&mut self, scene: &mut Scene<'_>, model: &Model, records: &[PolledRecord], poll: &Poll) {
        let Some((spec, _)) = poll.before.lookup else { return };
        let (partition, node) = (&model.partitions[poll.partition], scene.name());
        scene.violation(
            Check::UnexplainedReset,
            "a consumer kept its old position after a seek",
            &partition.notes,
            || {
                format!(
                    "{node} received offset {} of {} after a seek {}",
                    records[0].offset,
                    partition.label,
                    words::edge(spec)
                )
            },
        );
    }

    fn position_reset(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &PositionReset) {
        if let Some((partition, cursor)) = model.cursor_before(scene, fact)
            && let (ResetCause::Seek, Some((spec, asked))) = (fact.cause, cursor.lookup)
            && !(partition.listed.iter()).any(|of| (of.spec, of.offset) == (spec, fact.to) && of.at.step > asked.step)
        {
            let (node, shape) = (scene.name(), "a consumer moved to an offset that it was not asked for");
            scene.violation(Check::UnexplainedReset, shape, &partition.notes, || {
                let (to, label, target) = (fact.to, &partition.label, words::edge(spec));
                format!("{node} moved to offset {to} of {label} after a seek {target}, but no leader has returned that offset since")
            });
        }
    }
}

/// A consumer notices when the log was truncated below its position, and resumes where the logs diverge (KIP-320).
#[derive(Default)]
pub(crate) struct TruncationDetection {
    /// For each position without a leader epoch: the partition's epoch when the consumer took it, and at its next poll.
    unvalidated: SortedMap<(NodeId, TopicPartition), (LeaderEpoch, Option<LeaderEpoch>)>,
}

impl Rule for TruncationDetection {
    const EVIDENCE: Tier = Tier::Clients;

    fn polled(&mut self, scene: &mut Scene<'_>, model: &Model, records: &[PolledRecord], poll: &Poll) {
        let partition = &model.partitions[poll.partition];
        if poll.before.epoch.is_none()
            && let Some((_, at_poll)) = self.unvalidated.get_mut(&(scene.node, partition.id))
        {
            at_poll.get_or_insert(newest_epoch(partition));
        }
        if let Some((offset, epoch)) = poll.before.resumed.filter(|(offset, _)| *offset == records[0].offset) {
            self.check_epoch(
                (scene, model),
                partition,
                offset,
                epoch,
                "a consumer resumed beyond a truncation",
            );
        }
        if partition.ledger.versions.is_empty() {
            return;
        }
        let mut previous = poll
            .before
            .position
            .zip(poll.before.epoch)
            .filter(|_| !poll.pending_reset.0);
        for record in records {
            let committed = partition.ledger.at(record.offset);
            if let Some((offset, epoch)) = previous.filter(|(position, _)| *position == record.offset)
                && committed.is_some_and(|of| (of.uid, of.epoch) == (record.uid, record.leader_epoch))
            {
                self.check_epoch(
                    (scene, model),
                    partition,
                    offset,
                    epoch,
                    "a consumer continued after records that were truncated",
                );
            }
            previous = (!poll.pending_reset.1).then_some((record.offset.next(), record.leader_epoch));
        }
    }

    fn position_reset(&mut self, scene: &mut Scene<'_>, model: &Model, fact: &PositionReset) {
        let key = (scene.node, fact.partition);
        match model.find(fact.partition) {
            Some(partition) if fact.leader_epoch.is_none() => {
                self.unvalidated.insert(key, (newest_epoch(partition), None))
            }
            _ => self.unvalidated.remove(&key),
        };
        let (ResetCause::Truncated, Some(_)) = (fact.cause, fact.from) else {
            return;
        };
        let Some((partition, Some(epoch))) = model.cursor_before(scene, fact).map(|(of, cursor)| (of, cursor.epoch))
        else {
            return;
        };
        let leaders = partition.replicas.iter().filter(|replica| replica.leading.is_some());
        // A leader that was deposed before that epoch knows no end of it, and `auto.offset.reset` applies.
        if leaders.clone().any(|leader| leader.epoch < epoch) {
            return;
        }
        let epoch_ends = leaders.map(|leader| {
            let log = leader.mirror.kept();
            log[..log.partition_point(|batch| batch.epoch <= epoch)]
                .last()
                .map_or(Offset::ZERO, |last| last.next)
        });
        if let Some(end) = epoch_ends.min().filter(|end| fact.to < *end) {
            let (node, shape) = (scene.name(), "a consumer did not resume where the log was truncated");
            scene.violation(Check::UnexplainedReset, shape, &partition.notes, || {
                let (to, label) = (fact.to, &partition.label);
                format!("{node} went back to offset {to} of {label}, although leader epoch {epoch}, which it had read, ends at {end}")
            });
        }
    }
}

impl TruncationDetection {
    /// The record before `position`, which the consumer knows to be of `epoch`, has not been replaced by one of a later epoch.
    fn check_epoch(
        &self,
        (scene, model): (&mut Scene<'_>, &Model),
        partition: &Partition,
        position: Offset,
        epoch: LeaderEpoch,
        shape: &str,
    ) {
        // A leader knows no epochs of what it has deleted.
        let below = partition
            .ledger
            .at(position.plus(-1))
            .filter(|_| position > partition.deleted_below);
        if let Some(below) = below.filter(|below| below.epoch > epoch) {
            let (node, label) = (scene.name(), &partition.label);
            let client = model.wire.clients.get(scene.node);
            let ruling = match self.unvalidated.get(&(scene.node, partition.id)) {
                _ if client.is_some_and(|client| Habit::SkipsValidation.is_of(client.library())) => {
                    Clause::UnvalidatedPosition.into()
                }
                Some((at_reset, Some(at_poll))) if *at_reset < below.epoch && below.epoch <= *at_poll => {
                    Weakness::StaleFetchBuffer.into()
                }
                _ => Ruling::Violation,
            };
            scene.rule(Check::UndetectedTruncation, ruling, shape, &partition.notes, || {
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
