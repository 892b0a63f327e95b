//! What retention deletes: C1 and log-start-regression, L10 for what it should delete, and deleted-unread for who had
//! not read it yet.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::sorted::SortedSet;
use broker_core::trace::{LogStartRaised, PositionReset, RecordsDeleted, ResetCause, StartCause};
use broker_core::types::{NodeId, Offset, ProducerId, Timestamp, TopicPartition};

use crate::clocks;
use crate::deadline::{Excuses, Who};
use crate::history::{At, SimTime};
use crate::model::ledger::Committed;
use crate::model::mirror::{Batch, count_below};
use crate::model::witness::{Evidence, Noted};
use crate::model::{Model, Partition, Scene};
use crate::units::show_duration;
use crate::verdict::{Check, Clause};

/// How far a node's clock may be from the right time, in milliseconds, by a wide margin.
pub(crate) const CLOCKS: i64 = 1_000;

/// By so many bytes the cleaner may enlarge a record, whose timestamp then counts from the delete horizon (KIP-534).
const GROWTH: u64 = 9;

/// A replica that has just started may not know yet where its log began before.
const SETTLED: Duration = Duration::from_secs(2);

/// What every clock would show at this time if it were right.
pub(crate) fn wall(time: SimTime) -> Timestamp {
    Timestamp(((clocks::EPOCH + time.0) / 1_000_000) as i64)
}

fn bytes(batches: &[Batch]) -> u64 {
    batches.iter().map(|batch| u64::from(batch.size)).sum()
}

impl Partition {
    /// A log starts later than before. C1.
    pub fn start_raised(&mut self, scene: &mut Scene<'_>, fact: &LogStartRaised) {
        let &LogStartRaised { from, to, cause, .. } = fact;
        let slot = self.speaker(scene);
        let is_theirs = self.replicas.iter().any(|replica| replica.mirror.start >= to);
        let replica = &mut self.replicas[slot];
        let high_watermark = replica.high_watermark;
        let mirror = &mut replica.mirror;
        let before = core::mem::replace(&mut mirror.start, to);
        mirror.start_raised = scene.at.time;
        let [first, next] = [before, to].map(|offset| count_below(mirror.batches(), offset));
        let deleted = mirror.batches().get(first..next).unwrap_or(&[]);
        let (keeps_ms, keeps_bytes) = (self.promise.keeps_ms.get(), self.promise.keeps_bytes.get());
        let oldest = wall(scene.at.time)
            .0
            .saturating_sub_unsigned(keeps_ms.unwrap_or(u64::MAX))
            + CLOCKS
            + scene.clock_error(scene.node).ahead;
        // What compaction has left of a batch may be older than the whole.
        let is_committed = mirror.shares(&self.ledger.batches, next);
        let is_whole = |batch: &Batch| !mirror.is_cleaned || is_committed && self.ledger.is_whole(batch);
        let cleaned = (self.cleaned_by.0 - to.0).max(0).cast_unsigned();
        let is_young = |batch: &Batch| batch.timestamp.0 > oldest && is_whole(batch);
        let fault = if from != before || to <= before {
            Some((
                Check::LogStartRegression,
                "a log's start moved from an offset that it was not at",
            ))
        } else if to > high_watermark {
            Some((Check::C1, "retention deleted what was not committed"))
        } else {
            let shape = match cause {
                StartCause::Leader => (!is_theirs).then_some("a follower's log starts later than its leader's"),
                StartCause::Request => None,
                _ if !mirror.begins_segment(to) => Some("retention deleted a part of a segment"),
                StartCause::Age if deleted.iter().any(is_young) => Some("retention deleted records too early"),
                StartCause::Size if keeps_bytes.is_none_or(|keeps| bytes(mirror.kept()) + cleaned * GROWTH < keeps) => {
                    Some("retention deleted records for which there was room")
                }
                StartCause::Age | StartCause::Size => None,
            };
            shape.map(|shape| (Check::C1, shape))
        };
        self.deleted_below = self.deleted_below.max(to);
        self.notes.add(scene.at, scene.node, Noted::StartRaised { from, to });
        let Some((check, shape)) = fault else { return };
        let node = scene.name();
        scene.violation(check, shape, &self.notes, || {
            format!(
                "{node} let its log of {} start at {to} instead of {from} ({cause:?}), committed up to {high_watermark}",
                self.label
            )
        });
    }

    /// A client was answered that records are deleted. L10: every replica that is alive has let them go by then.
    pub fn records_deleted(&self, scene: &mut Scene<'_>, fact: &RecordsDeleted) {
        let to = fact.low_watermark;
        if scene
            .undisturbed_for(Who::Servers, Excuses::AnyFault)
            .is_none_or(|calm| calm < SETTLED)
        {
            return;
        }
        let has_them = |slot: &usize| {
            self.is_in_sync(*slot) && self.is_live(*slot, scene.nodes) && self.replicas[*slot].mirror.start < to
        };
        let Some(slot) = (0..self.replicas.len()).find(has_them) else {
            return;
        };
        let (node, replica) = (scene.name(), &self.replicas[slot]);
        let shape = "records were reported as deleted but a replica still has them";
        scene.violation(Check::L10, shape, &self.notes, || {
            format!(
                "{node} answered that {} begins at {to}, but the log of {} begins at {}",
                self.label,
                scene.nodes.named(replica.node),
                replica.mirror.start
            )
        });
    }

    /// Whether a replica had by then begun its log behind an offset: it knows nothing of what stood there.
    pub fn began_behind(&self, slot: usize, offset: Offset, by: At) -> bool {
        let mut begun = self.begun_anew.iter();
        begun.any(|(at, replica, start)| *replica == slot && *at <= by && *start > offset)
    }

    /// Whether a replica knows nothing of a producer, since it began its log behind the last that it wrote.
    pub fn is_unknown(&self, slot: usize, id: ProducerId, now: At) -> bool {
        let is_theirs = |batch: &&Batch| batch.numbered.is_some_and(|numbered| numbered.producer == id);
        let last = || self.ledger.batches.iter().rev().find(is_theirs);
        !self.begun_anew.is_empty() && last().is_some_and(|last| self.began_behind(slot, last.base, now))
    }

    /// Whether an idempotent producer has written nothing for so long that a log may have forgotten it.
    pub fn is_producer_idle(&self, log: &[Batch], id: ProducerId, scene: &Scene<'_>) -> bool {
        let is_theirs = |batch: &&Batch| batch.numbered.is_some_and(|numbered| numbered.producer == id);
        let newest = log.iter().rev().find(is_theirs).map_or(0, |batch| batch.timestamp.0);
        let oldest = wall(scene.at.time).0.saturating_sub_unsigned(self.producers_expire_ms) + CLOCKS;
        // A replica whose clock was ahead for a moment has forgotten it for good.
        let replicas = self.replicas.iter().map(|replica| replica.node);
        newest <= oldest + scene.nodes.clocks.error(replicas, SimTime(0), scene.at.time).ahead
    }

    /// L10: the logs of a deleted topic go, also from brokers that were away.
    pub fn check_left_over(
        &self,
        scene: &mut Scene<'_>,
        logs: &SortedSet<(NodeId, TopicPartition)>,
        knows: impl Fn(&Scene<'_>, NodeId) -> bool,
    ) {
        if self.deleted.is_none() {
            return;
        }
        let brokers = self.replicas.iter().map(|replica| replica.node);
        let mut left = brokers
            .filter(|node| scene.nodes.is_awake(*node) && knows(scene, *node) && logs.contains(&(*node, self.id)));
        let Some(node) = left.next() else { return };
        let shape = "the log of a deleted topic stays on a disk";
        scene.violation(Check::L10, shape, &self.notes, || {
            format!(
                "{} still has files of {}, whose topic is deleted",
                scene.nodes.named(node),
                self.label
            )
        });
    }

    /// L10: what need not be kept goes within two periods of the check, if nothing disturbs that.
    fn check_overdue(&self, scene: &mut Scene<'_>, periods: Duration) {
        let since = scene.at.time.0 - periods.as_nanos() as u64;
        let oldest = wall(SimTime(since)).0 - CLOCKS;
        // What has come since may be too much, or too old, for a while.
        let settled = self.ledger.commits.partition_point(|commit| commit.at.time.0 < since);
        let known = settled
            .checked_sub(1)
            .map_or(Offset::ZERO, |last| self.ledger.batches[last].next);
        for slot in 0..self.replicas.len() {
            let replica = &self.replicas[slot];
            let (mirror, end) = (&replica.mirror, replica.mirror.oldest_end());
            let was_committed = replica.high_watermark_at(SimTime(since)) >= end;
            if !was_committed || !self.is_live(slot, scene.nodes) || self.deleted.is_some() || end > known {
                continue;
            }
            let kept = &mirror.kept()[..count_below(mirror.kept(), known)];
            let (oldest_segment, others) = kept.split_at(count_below(kept, end));
            // A cut may just have taken the younger records of the active segment.
            if oldest_segment.is_empty() || replica.active.is_none() && end == mirror.end() {
                continue;
            }
            // The newest segment may have had its turn only now, and is flushed first.
            if mirror.start_raised.0 > since && mirror.closed_end(known) <= mirror.start {
                continue;
            }
            // A segment waits for those before it, whose records may be younger.
            let deciding = match mirror.start_raised.0 > since {
                true => &mirror.batches()[..count_below(mirror.batches(), end)],
                false => mirror.oldest_segment(),
            };
            let oldest = oldest - scene.clock_error(replica.node).behind;
            let is_old = |keeps: u64| {
                deciding
                    .iter()
                    .rev()
                    .all(|batch| batch.timestamp.0 < oldest.saturating_sub_unsigned(keeps))
            };
            let shape = if self.promise.keeps_ms.get().is_some_and(is_old) {
                "a log keeps what is older than retention.ms"
            } else if self
                .promise
                .keeps_bytes
                .get()
                .is_some_and(|keeps| !self.is_cleaned && bytes(others) >= keeps)
            {
                "a log keeps more than retention.bytes"
            } else {
                continue;
            };
            scene.violation(Check::L10, shape, &self.notes, || {
                let (node, start) = (scene.nodes.named(replica.node), mirror.start);
                format!(
                    "{node} still has offsets {start}..{end} of {}, though nothing has disturbed it for {}",
                    self.label,
                    show_duration(periods)
                )
            });
        }
    }
}

impl Model {
    /// L10: retention and the cleaner have done what is due.
    pub fn check_upkeep(&self, scene: &mut Scene<'_>) {
        let Some(calm) = scene.undisturbed_for(Who::Servers, Excuses::AnyFault) else {
            return;
        };
        let periods =
            millis(self.config.log_initial_task_delay_ms) + millis(self.config.log_retention_check_interval_ms) * 2;
        let may_be_overdue = calm >= periods;
        if !may_be_overdue && !self.topics.iter().any(|topic| topic.promise.cleans_at_once) {
            return;
        }
        for partition in self.partitions.iter() {
            if may_be_overdue {
                partition.check_overdue(scene, periods);
            }
            if partition.promise.cleans_at_once {
                partition.check_uncleaned(scene, millis(self.config.log_cleaner_backoff_ms));
            }
        }
    }
}

/// deleted-unread: a consumer's position is gone, since retention deleted what it had still to read.
pub(crate) fn position_gone(scene: &mut Scene<'_>, model: &Model, fact: &PositionReset) {
    let (Some(partition), Some(from)) = (model.find(fact.partition), fact.from) else {
        return;
    };
    let to = partition.deleted_below;
    if fact.cause != ResetCause::OutOfRange || from >= to {
        return;
    }
    let records = &partition.ledger.records;
    let gone = records.get(from.0 as usize..(to.0 as usize).min(records.len()));
    let count = gone.map_or(0, |gone| {
        gone.iter().filter(|record| Committed::is_for_programs(record)).count()
    });
    if count == 0 {
        return;
    }
    let ruling = Clause::DeletionIgnoresConsumers.into();
    let (node, label) = (scene.name(), &partition.label);
    let shape = "records were deleted before a consumer had read them";
    scene.rule(Check::DeletedUnread, ruling, shape, &partition.notes, || {
        Evidence::from(format!(
            "{node} stood at {from} of {label}, which begins at {to} now: {count} records that it had not read are gone, and it goes on at {}",
            fact.to
        ))
    });
}
