//! The committed offsets of groups, called positions here to tell them from offsets in the coordinator's own log.
//! OffsetCommit stores them and OffsetFetch reads them. They are deleted with their topics, or expire when unused.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;

use super::{GroupRecord, Topics};
use crate::coordinator::each_by_name;
use crate::protocol::{ErrorCode, OffsetAndMetadata, OffsetCommitRequest};
use crate::sorted::{IndexedMap, SortedMap, SortedSet};
use crate::types::{GroupId, Offset, ProducerId, Timestamp, TopicPartition};

type GroupOffsets = IndexedMap<TopicPartition, Stored>;

#[derive(Debug)]
struct Stored {
    /// The position, and when it was committed.
    value: (OffsetAndMetadata, Timestamp),
    /// The offset of the commit record in the offsets topic.
    at: Offset,
}

/// The positions that one partition of the offsets topic holds. They change by replaying its records and markers.
#[derive(Debug)]
pub(super) struct Offsets {
    by_group: SortedMap<GroupId, GroupOffsets>,
    /// The positions of open transactions.
    pending: SortedMap<(GroupId, TopicPartition, ProducerId), Stored>,
    high_watermark: Offset,
    /// An undo log of the changes at or above the high watermark, oldest first.
    replaced: VecDeque<Replaced>,
}

#[derive(Debug)]
struct Replaced {
    /// The offset in the offsets topic of the record that made the change.
    at: Offset,
    group: GroupId,
    partition: TopicPartition,
    before: Option<Stored>,
}

/// The result of validating each position of a commit.
pub(super) struct Checked {
    /// One record for each valid position.
    pub records: Vec<GroupRecord>,
    /// The error code for each partition of the request.
    pub results: Vec<(TopicPartition, ErrorCode)>,
}

impl Offsets {
    /// Creates an empty store for a log that is replicated up to `high_watermark`.
    pub fn new(high_watermark: Offset) -> Offsets {
        Offsets {
            by_group: SortedMap::new(),
            pending: SortedMap::new(),
            high_watermark,
            replaced: VecDeque::new(),
        }
    }

    /// Applies the record at offset `at` of the log. Ignores all but offset commits.
    pub fn replay(&mut self, at: Offset, record: &GroupRecord) {
        let GroupRecord::OffsetCommit {
            group,
            partition,
            value,
        } = record
        else {
            return;
        };
        if value.is_none() {
            self.pending.retain(|key, _| (&key.0, key.1) != (group, *partition));
        }
        self.set(at, group, *partition, value.clone().map(|value| Stored { value, at }));
    }

    /// Applies a record of a transactional batch.
    pub fn replay_pending(&mut self, at: Offset, producer_id: ProducerId, record: &GroupRecord) {
        if let GroupRecord::OffsetCommit {
            group,
            partition,
            value: Some(value),
        } = record.clone()
        {
            self.pending
                .insert((group, partition, producer_id), Stored { value, at });
        }
    }

    /// Applies the transaction marker at offset `at`, and returns the positions that it commits. A pending position is
    /// dropped if a later record has set the same key, because compaction would keep only that later record.
    pub fn replay_marker(
        &mut self,
        at: Offset,
        producer_id: ProducerId,
        is_commit: bool,
    ) -> Vec<(GroupId, TopicPartition, Offset)> {
        let ended: Vec<_> = self.pending.extract_if(|key, _| key.2 == producer_id).collect();
        let mut applied = Vec::new();
        for ((group, partition, _), pending) in ended {
            if is_commit && self.is_latest(&group, partition, &pending) {
                applied.push((group.clone(), partition, pending.value.0.offset));
                self.set(at, &group, partition, Some(pending));
            }
        }
        applied
    }

    fn is_latest(&self, group: &GroupId, partition: TopicPartition, pending: &Stored) -> bool {
        let current = self.by_group.get(group).and_then(|of_group| of_group.get(&partition));
        current.is_none_or(|current| current.at < pending.at)
    }

    /// Changes a position because of the record or marker at offset `at`.
    fn set(&mut self, at: Offset, group: &GroupId, partition: TopicPartition, stored: Option<Stored>) {
        let before = self.store(group, partition, stored);
        if at >= self.high_watermark {
            self.replaced.push_back(Replaced {
                at,
                group: group.clone(),
                partition,
                before,
            });
        }
    }

    /// Changes a position, and returns the previous one.
    fn store(&mut self, group: &GroupId, partition: TopicPartition, stored: Option<Stored>) -> Option<Stored> {
        let of_group = match self.by_group.get_mut(group) {
            Some(of_group) => of_group,
            None => self.by_group.entry(group.clone()).or_default(),
        };
        let before = match stored {
            Some(stored) => of_group.insert(partition, stored),
            None => of_group.remove(&partition),
        };
        if of_group.is_empty() {
            self.by_group.remove(group);
        }
        before
    }

    /// Undoes the unreplicated records at these offsets. Later changes of the same positions stay.
    pub fn revert(&mut self, records: Range<Offset>) {
        let first = self.replaced.partition_point(|replaced| replaced.at < records.start);
        let end = self.replaced.partition_point(|replaced| replaced.at < records.end);
        let reverted: Vec<Replaced> = self.replaced.drain(first..end).collect();
        for change in reverted.into_iter().rev() {
            let mut later = self.replaced.range_mut(first..);
            match later.find(|next| next.partition == change.partition && next.group == change.group) {
                Some(next) => next.before = change.before,
                None => _ = self.store(&change.group, change.partition, change.before),
            }
        }
    }

    /// Advances the high watermark, and drops the undo entries below it.
    pub fn replicated(&mut self, high_watermark: Offset) {
        self.high_watermark = high_watermark;
        self.replaced
            .drain(..self.replaced.partition_point(|replaced| replaced.at < high_watermark));
    }

    /// The records that would recreate these positions.
    pub fn to_records(&self) -> impl Iterator<Item = GroupRecord> {
        self.by_group.iter().flat_map(|(group, positions)| {
            positions
                .iter()
                .map(|(partition, stored)| GroupRecord::offset_commit(group, *partition, Some(stored.value.clone())))
        })
    }

    /// The records of open transactions that a commit would apply, each with its producer and its offset in the log.
    pub fn pending_records(&self) -> impl Iterator<Item = (ProducerId, Offset, GroupRecord)> {
        let pending = self.pending.iter();
        let latest = pending.filter(|((group, partition, _), stored)| self.is_latest(group, *partition, stored));
        latest.map(|((group, partition, producer_id), stored)| {
            let record = GroupRecord::offset_commit(group, *partition, Some(stored.value.clone()));
            (*producer_id, stored.at, record)
        })
    }

    /// Validates each position of a commit. The caller has already validated the committing member.
    pub fn check(request: &OffsetCommitRequest, topics: &dyn Topics, now: Timestamp, max_metadata: usize) -> Checked {
        let mut checked = Checked {
            records: Vec::with_capacity(request.partitions.len()),
            results: Vec::with_capacity(request.partitions.len()),
        };
        let mut by_name = each_by_name(topics);
        for (partition, position) in &request.partitions {
            let error = if position.metadata.len() > max_metadata {
                ErrorCode::OffsetMetadataTooLarge
            } else if let Some(partition) = by_name(*partition) {
                let record = GroupRecord::offset_commit(&request.group, partition, Some((position.clone(), now)));
                checked.records.push(record);
                ErrorCode::None
            } else {
                ErrorCode::UnknownTopicOrPartition
            };
            checked.results.push((*partition, error));
        }
        checked
    }

    /// The positions of a group in the `listed` partitions, or in all partitions if `None`.
    pub fn fetch(
        &self,
        group: &GroupId,
        listed: Option<&[TopicPartition]>,
    ) -> Vec<(TopicPartition, Option<OffsetAndMetadata>)> {
        let of_group = self.by_group.get(group);
        match listed {
            Some(listed) => {
                let position = |partition| Some(of_group?.get(partition)?.value.0.clone());
                listed
                    .iter()
                    .map(|partition| (*partition, position(partition)))
                    .collect()
            }
            None => {
                let all = of_group.into_iter().flatten();
                all.map(|(partition, stored)| (*partition, Some(stored.value.0.clone())))
                    .collect()
            }
        }
    }

    /// Like [`Offsets::fetch`], but as of the high watermark.
    pub fn fetch_replicated(
        &self,
        group: &GroupId,
        listed: Option<&[TopicPartition]>,
    ) -> Vec<(TopicPartition, Option<OffsetAndMetadata>)> {
        let mut all: SortedMap<_, _> = self.fetch(group, None).into_iter().collect();
        for replaced in self.replaced.iter().rev().filter(|replaced| replaced.group == *group) {
            let position = replaced.before.as_ref().map(|before| before.value.0.clone());
            all.insert(replaced.partition, position);
        }
        match listed {
            Some(listed) => listed
                .iter()
                .map(|partition| (*partition, all.get(partition).cloned().flatten()))
                .collect(),
            None => all.into_iter().filter(|(_, position)| position.is_some()).collect(),
        }
    }

    /// A position, and when it was committed.
    pub fn get(&self, group: &GroupId, partition: TopicPartition) -> Option<&(OffsetAndMetadata, Timestamp)> {
        Some(&self.by_group.get(group)?.get(&partition)?.value)
    }

    /// Whether an open transaction has a position of `group` in `partition`.
    pub fn is_pending(&self, group: &GroupId, partition: TopicPartition) -> bool {
        let key = |producer_id| (group.clone(), partition, ProducerId(producer_id));
        self.pending.range(key(i64::MIN)..=key(i64::MAX)).next().is_some()
    }

    /// Whether the last change of a position is at or above both `from` and the high watermark.
    pub fn is_unreplicated(&self, group: &GroupId, partition: TopicPartition, from: Offset) -> bool {
        self.replaced
            .iter()
            .any(|replaced| replaced.at >= from && replaced.partition == partition && replaced.group == *group)
    }

    /// The partitions in which a group has a position, committed or pending.
    pub fn partitions(&self, group: &GroupId) -> SortedSet<TopicPartition> {
        let committed = self
            .by_group
            .get(group)
            .into_iter()
            .flat_map(|of_group| of_group.keys());
        let pending = self.pending.keys().filter(|(id, ..)| id == group);
        committed
            .chain(pending.map(|(_, partition, _)| partition))
            .copied()
            .collect()
    }

    /// The groups that have a committed or pending position. May yield duplicates.
    pub fn groups(&self) -> impl Iterator<Item = &GroupId> {
        self.by_group.keys().chain(self.pending.keys().map(|(group, ..)| group))
    }

    /// Whether a group has a committed or pending position.
    pub fn has(&self, group: &GroupId) -> bool {
        self.by_group.contains_key(group) || self.pending.keys().any(|(id, ..)| id == group)
    }

    /// The positions that have been unused for `retention`, by group. `unused_since` returns the time from which
    /// retention counts, or `None` for a position in use (KIP-211).
    pub fn expired(
        &self,
        now: Timestamp,
        retention: Duration,
        unused_since: impl Fn(&GroupId, TopicPartition, Timestamp) -> Option<Timestamp>,
    ) -> Vec<(GroupId, Vec<TopicPartition>)> {
        let retention = i64::try_from(retention.as_millis()).unwrap_or(i64::MAX);
        let is_old = |since: Timestamp| since.0.saturating_add(retention) <= now.0;
        let mut expired = Vec::new();
        for (group, of_group) in &self.by_group {
            let old = of_group
                .iter()
                .filter(|(partition, stored)| unused_since(group, **partition, stored.value.1).is_some_and(is_old))
                .filter(|(partition, _)| !self.is_pending(group, **partition));
            let old: Vec<TopicPartition> = old.map(|(partition, _)| *partition).collect();
            if !old.is_empty() {
                expired.push((group.clone(), old));
            }
        }
        expired
    }

    /// The positions in deleted topics, by group.
    pub fn orphaned(&self, topics: &dyn Topics) -> Vec<(GroupId, Vec<TopicPartition>)> {
        let of_group = |group: &GroupId| {
            let gone = self.partitions(group).into_iter();
            let gone = gone.filter(|partition| topics.name(partition.topic).is_none());
            (group.clone(), gone.collect::<Vec<_>>())
        };
        let groups: SortedSet<_> = self.groups().collect();
        let orphaned = groups.into_iter().map(of_group);
        orphaned.filter(|(_, partitions)| !partitions.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::types::TopicId;

    const GROUP: &str = "workers";

    fn partition(index: i32) -> TopicPartition {
        TopicPartition::new(TopicId(101), index)
    }

    fn commit(index: i32, value: Option<(i64, i64)>) -> GroupRecord {
        GroupRecord::OffsetCommit {
            group: GroupId::from(GROUP),
            partition: partition(index),
            value: value.map(|(offset, at)| (OffsetAndMetadata::at(Offset(offset)), Timestamp(at))),
        }
    }

    #[test]
    fn reverting_a_commit_keeps_later_ones() {
        let group = GroupId::from(GROUP);
        let position = |offsets: &Offsets| offsets.get(&group, partition(0)).map(|(position, _)| position.offset.0);
        let mut offsets = Offsets::new(Offset(1));
        for at in 0..3 {
            offsets.replay(Offset(at), &commit(0, Some((10 + at, 0))));
        }
        offsets.revert(Offset(1)..Offset(2));
        assert_eq!(position(&offsets), Some(12));
        offsets.revert(Offset(2)..Offset(3));
        assert_eq!(position(&offsets), Some(10));
    }

    #[test]
    fn tombstones_leave_nothing_behind() {
        let mut offsets = Offsets::new(Offset(1));
        offsets.replay(Offset::ZERO, &commit(0, Some((1, 0))));
        offsets.replay(Offset::ZERO, &commit(1, Some((2, 0))));
        offsets.replay(Offset::ZERO, &commit(0, None));
        offsets.replay(Offset::ZERO, &commit(7, None));
        assert!(offsets.has(&GROUP.into()));
        offsets.replay(Offset::ZERO, &commit(1, None));
        assert!(offsets.by_group.is_empty());
    }

    /// The positions are committed at 1000 and 2000, with a retention of 500. Each row supplies the `unused_since` that
    /// the groups would.
    #[test]
    fn positions_expire_when_nobody_has_used_them_for_long() {
        type UnusedSince = fn(i32, i64) -> Option<i64>;
        let rows: [(&str, i64, UnusedSince, Vec<i32>); 7] = [
            ("too early", 1499, |_, committed| Some(committed), vec![]),
            ("the first", 1500, |_, committed| Some(committed), vec![0]),
            ("the first still", 2499, |_, committed| Some(committed), vec![0]),
            ("both", 2500, |_, committed| Some(committed), vec![0, 1]),
            ("in use", i64::MAX, |_, _| None, vec![]),
            (
                "empty since later",
                3000,
                |_, committed| Some(committed.max(2501)),
                vec![],
            ),
            (
                "one is subscribed to",
                9000,
                |index, at| (index == 1).then_some(at),
                vec![1],
            ),
        ];
        for (row, now, unused_since, expected) in rows {
            let mut offsets = Offsets::new(Offset(1));
            offsets.replay(Offset::ZERO, &commit(0, Some((1, 1000))));
            offsets.replay(Offset::ZERO, &commit(1, Some((2, 2000))));
            let retention = Duration::from_millis(500);
            let expired = offsets.expired(Timestamp(now), retention, |group, partition, committed| {
                assert_eq!(&*group.0, GROUP);
                unused_since(partition.partition.0, committed.0).map(Timestamp)
            });
            let expired: Vec<TopicPartition> = expired.into_iter().flat_map(|(_, partitions)| partitions).collect();
            let expected: Vec<TopicPartition> = expected.into_iter().map(partition).collect();
            assert_eq!(expired, expected, "{row}");
        }
    }

    #[test]
    fn nothing_expires_that_is_kept_for_ever() {
        let mut offsets = Offsets::new(Offset(1));
        offsets.replay(Offset::ZERO, &commit(0, Some((1, 1000))));
        let expired = offsets.expired(Timestamp(i64::MAX - 1), Duration::MAX, |_, _, committed| {
            Some(committed)
        });
        assert!(expired.is_empty());
    }
}
