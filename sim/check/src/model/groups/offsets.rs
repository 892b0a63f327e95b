//! A group's offset commits. The last commit wins, even if its offset is lower.

use core::ops::RangeBounds;
use std::collections::{BTreeSet, VecDeque};

use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::history::At;

use super::coordinators::Term;
use crate::model::Model;
use crate::model::replica_log::{Batch, has_offset_in_epoch};
use crate::model::witness::Line;

/// At least this many commits and requests are kept for each partition.
const KEPT: usize = 512;
/// The number of old commits dropped at a time.
const DROPPED: usize = 64;

#[derive(Default)]
pub(crate) struct Offsets {
    commits: IndexedMap<TopicPartition, Commits>,
    requests: IndexedMap<TopicPartition, Requests>,
    /// When the offset of each partition last expired or was deleted.
    pub removals: SortedMap<TopicPartition, At>,
    /// The operator's commits, oldest first.
    pub resets: Vec<OperatorReset>,
    /// The step in which a commit last failed.
    pub(super) failed_in: Option<u64>,
}

/// A commit that a coordinator accepted, or the removal of the offset.
#[derive(Clone, Copy)]
pub(crate) struct OffsetCommit {
    pub at: At,
    /// `None` if the offset expired or its topic was deleted.
    pub offset: Option<Offset>,
    /// The commit's location in the offsets topic: the partition's index in the model, and the offset. `None` for a
    /// removal.
    pub stored_at: Option<(u32, Offset)>,
    /// The coordinator's term number. 0, with `epoch` set to `NONE`, if the coordinator had not loaded the group.
    pub term: u32,
    pub epoch: LeaderEpoch,
    /// When the offset was first committed, if it was inherited from a deleted topic of the same name.
    pub inherited: Option<At>,
}

/// An operator's change to the committed offset of a partition.
pub struct OperatorReset {
    pub at: At,
    pub partition: TopicPartition,
    /// The previous offset, or 0 if the group had none.
    pub from: Offset,
    pub to: Offset,
}

/// The commits of one partition.
///
/// A consumer also commits its idle partitions, so each request touches many of these. The fields that it touches are
/// stored inline, here and in [`Requests`], so that the partitions of one request are adjacent in memory.
#[derive(Default)]
struct Commits {
    older: Vec<OffsetCommit>,
    /// The last two commits, oldest first.
    newest: [Option<OffsetCommit>; 2],
    /// The number of trailing commits that repeat their predecessor.
    repeats: u8,
}

static NO_COMMITS: Commits = Commits {
    older: Vec::new(),
    newest: [None; 2],
    repeats: 0,
};

impl Commits {
    fn iter(&self) -> impl DoubleEndedIterator<Item = &OffsetCommit> + Clone {
        self.older.iter().chain(self.newest.iter().flatten())
    }

    /// Appends a commit. Unless `keeps_repeats`, a run of equal commits is reduced to three: the first shows when the
    /// offset was set, and the last two show when it was last committed, even while the newest is not replicated.
    #[inline]
    fn push(&mut self, commit: OffsetCommit, keeps_repeats: bool) {
        let [second_last, last] = &mut self.newest;
        let is_repeat = last.as_ref().is_some_and(|last| commit.repeats(last));
        self.repeats = if is_repeat { self.repeats.saturating_add(1) } else { 0 };
        if self.repeats <= 2 || keeps_repeats {
            if self.older.len() == KEPT + DROPPED {
                self.older.drain(..DROPPED);
            } else if self.older.len() == KEPT {
                self.older.reserve_exact(DROPPED);
            }
            self.older.extend(*second_last);
        }
        *second_last = *last;
        *last = Some(commit);
    }
}

/// A commit request: the offset, the client, and when that client last requested that offset.
type Request = ((Offset, NodeId), At);

/// The commit requests for one partition, sorted by offset and client.
#[derive(Default)]
struct Requests {
    lower: VecDeque<Request>,
    highest: Option<Request>,
    /// Requests up to this offset may have been dropped.
    dropped: Option<Offset>,
    /// The offsets requested in the same simulation step as a failed commit.
    retried: BTreeSet<Offset>,
}

impl Requests {
    /// The requests at or above `key`.
    fn starting_at(&self, key: (Offset, NodeId)) -> impl Iterator<Item = &Request> {
        let first = self.lower.partition_point(|(other, _)| *other < key);
        let highest = self.highest.iter().filter(move |(other, _)| *other >= key);
        self.lower.range(first..).chain(highest)
    }

    fn insert(&mut self, key: (Offset, NodeId), at: At) {
        let highest = self.highest.get_or_insert((key, at));
        if highest.0 == key {
            highest.1 = at;
            return;
        }
        // Reserve exactly, since the next push would otherwise double the capacity.
        if self.lower.len() == KEPT {
            self.lower.reserve_exact(1);
        }
        if highest.0 < key {
            self.lower.push_back(core::mem::replace(highest, (key, at)));
        } else {
            match self.lower.binary_search_by_key(&key, |(other, _)| *other) {
                Ok(index) => self.lower[index].1 = at,
                Err(index) => self.lower.insert(index, (key, at)),
            }
        }
        if self.lower.len() > KEPT {
            self.dropped = self.dropped.max(self.lower.pop_front().map(|((offset, _), _)| offset));
        }
    }
}

impl OffsetCommit {
    /// A commit or removal by the coordinator of `term`, with an unknown location in the offsets topic.
    pub(super) fn new(at: At, term: Option<Term>, offset: Option<Offset>) -> OffsetCommit {
        OffsetCommit {
            at,
            offset,
            stored_at: None,
            term: term.map_or(0, |term| term.number),
            epoch: term.map_or(LeaderEpoch::NONE, |term| term.leader_epoch),
            inherited: None,
        }
    }

    /// Whether this commit stores the same offset as `earlier`, in the same coordinator term.
    fn repeats(&self, earlier: &OffsetCommit) -> bool {
        let identity = |commit: &OffsetCommit| (commit.offset, commit.term, commit.epoch, commit.inherited);
        self.offset.is_some() && identity(self) == identity(earlier)
    }

    /// Whether the offsets topic's replica on `node` contains this commit.
    pub fn is_on(&self, model: &Model, node: NodeId) -> bool {
        let log = self.stored_at.map(|(log, _)| &model.partitions[log as usize]);
        let replica = log.and_then(|log| log.replicas.iter().find(|replica| replica.node == node));
        replica.is_some_and(|replica| self.is_among(replica.replica_log.batches()))
    }

    /// Whether this commit is below the high watermark of the offsets topic, or was below it until that topic lost
    /// data.
    pub fn is_replicated(&self, model: &Model) -> bool {
        let log = self.stored_at.map(|(log, _)| &model.partitions[log as usize]);
        log.is_some_and(|log| {
            self.is_among(&log.committed_log.batches)
                || log
                    .committed_log
                    .lost_versions
                    .iter()
                    .any(|lost| self.is_among(&lost.batches))
        })
    }

    /// When the high watermark of the offsets topic passed this commit. `None` if it has not, or if the commit was
    /// lost.
    pub fn replicated_at(&self, model: &Model) -> Option<At> {
        let (log, offset) = self.stored_at?;
        let committed_log = &model.partitions[log as usize].committed_log;
        let commit = committed_log.commits.get(committed_log.count_below(offset))?;
        self.is_among(&committed_log.batches).then_some(commit.at)
    }

    pub fn is_among(&self, batches: &[Batch]) -> bool {
        self.stored_at
            .is_some_and(|(_, offset)| has_offset_in_epoch(batches, offset, self.epoch))
    }
}

impl Offsets {
    /// The commits of a partition, oldest first, without the middle of a run of equal ones.
    pub fn of(&self, partition: TopicPartition) -> impl DoubleEndedIterator<Item = &OffsetCommit> + Clone {
        self.commits.get(&partition).unwrap_or(&NO_COMMITS).iter()
    }

    /// The partitions that have commits.
    pub fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        self.commits.keys().copied()
    }

    /// The time since which all commits of a partition have been past `offset`.
    pub fn passed_since(&self, partition: TopicPartition, offset: Offset) -> Option<At> {
        let newest_first = self.of(partition).rev();
        Some(
            newest_first
                .take_while(|commit| commit.offset > Some(offset))
                .last()?
                .at,
        )
    }

    pub fn resets_of(&self, partition: TopicPartition) -> impl Iterator<Item = &OperatorReset> {
        self.resets.iter().filter(move |reset| reset.partition == partition)
    }

    /// Whether the operator has overwritten a commit of `node`, which may still be waiting for its response.
    pub fn was_reset_after(&self, node: NodeId, partition: TopicPartition, offset: Offset) -> bool {
        self.resets_of(partition)
            .any(|reset| self.requested_by(node, partition, offset) < Some(reset.at))
    }

    /// Whether the commit at `at` is an operator's reset, and the operator has moved the group past the record at
    /// `offset`.
    pub fn is_skipped_by_operator(&self, partition: TopicPartition, offset: Offset, at: At) -> bool {
        self.resets_of(partition).any(|reset| reset.at == at)
            && self
                .resets_of(partition)
                .any(|reset| (reset.from..reset.to).contains(&offset))
    }

    /// Whether old commits of a partition may have been dropped.
    pub fn is_incomplete(&self, partition: TopicPartition) -> bool {
        self.commits
            .get(&partition)
            .is_some_and(|commits| commits.older.len() >= KEPT)
    }

    /// When a consumer last asked to commit this offset.
    pub fn requested_at(&self, partition: TopicPartition, offset: Offset) -> Option<At> {
        self.requesters(partition, offset).map(|(_, at)| at).max()
    }

    /// The clients that have asked to commit this offset, and when each did so last.
    pub fn requesters(&self, partition: TopicPartition, offset: Offset) -> impl Iterator<Item = (NodeId, At)> {
        let requests = self.requests.get(&partition).into_iter();
        let from_offset = requests.flat_map(move |requests| requests.starting_at((offset, NodeId(0))));
        from_offset.map_while(move |((requested, node), at)| (*requested == offset).then_some((*node, *at)))
    }

    /// When the client on `node` last asked to commit this offset.
    pub fn requested_by(&self, node: NodeId, partition: TopicPartition, offset: Offset) -> Option<At> {
        let requests = self.requests.get(&partition)?;
        let (key, at) = requests.starting_at((offset, node)).next()?;
        (*key == (offset, node)).then_some(*at)
    }

    /// Whether a commit of one of `offsets` was requested immediately after a failed commit.
    pub fn was_retried(&self, partition: TopicPartition, offsets: impl RangeBounds<Offset>) -> bool {
        let requests = self.requests.get(&partition);
        requests.is_some_and(|requests| requests.retried.range(offsets).next().is_some())
    }

    /// Whether a consumer may have asked to commit this offset.
    pub fn may_be_requested(&self, partition: TopicPartition, offset: Offset) -> bool {
        let requests = self.requests.get(&partition);
        requests.is_some_and(|requests| {
            let highest = requests.highest.map(|((offset, _), _)| offset);
            Some(offset) == highest
                || Some(offset) <= requests.dropped
                || self.requested_at(partition, offset).is_some()
        })
    }

    /// The commits of a partition up to `until` as witness lines, newest first.
    pub fn lines(&self, model: &Model, partition: TopicPartition, until: At) -> impl Iterator<Item = Line> {
        let label = model.label(partition);
        let commits = self.of(partition).rev().filter(move |commit| commit.at <= until);
        commits.filter_map(move |commit| {
            let offset = commit.offset?;
            let text = if self.resets_of(partition).any(|reset| reset.at == commit.at) {
                format!("an operator reset the group to offset {offset} of {label}")
            } else {
                format!("offset {offset} of {label} was committed for the group")
            };
            Some(Line { at: commit.at, text })
        })
    }

    /// The witness line for the newest commit up to `until`.
    pub fn line(&self, model: &Model, partition: TopicPartition, until: At) -> Option<Line> {
        self.lines(model, partition, until).next()
    }

    #[inline]
    pub(super) fn push(&mut self, partition: TopicPartition, commit: OffsetCommit) {
        let is_reset = self.resets_of(partition).next().is_some();
        self.commits.entry(partition).or_default().push(commit, is_reset);
    }

    pub(super) fn requested(&mut self, at: At, node: NodeId, partition: TopicPartition, offset: Offset) {
        let requests = self.requests.entry(partition).or_default();
        requests.insert((offset, node), at);
        if self.failed_in == Some(at.step) {
            requests.retried.insert(offset);
        }
    }
}

#[cfg(test)]
mod tests {
    use broker_core::types::TopicId;

    use super::*;

    /// Commits each of `offsets` to one partition, using its index as the step.
    fn committed(offsets: &[i64]) -> (Offsets, TopicPartition) {
        let (mut all, partition) = (Offsets::default(), TopicPartition::new(TopicId(100), 0));
        for (step, offset) in (0..).zip(offsets) {
            let at = At { step, ..At::default() };
            let commit = OffsetCommit {
                at,
                offset: Some(Offset(*offset)),
                stored_at: None,
                term: 1,
                epoch: LeaderEpoch::NONE,
                inherited: None,
            };
            all.push(partition, commit);
        }
        (all, partition)
    }

    #[test]
    fn a_run_of_equal_commits_keeps_its_first_and_its_last_two() {
        let (offsets, partition) = committed(&[4, 5, 5, 5, 5, 5, 5, 6]);
        let steps = Vec::from_iter(offsets.of(partition).map(|commit| commit.at.step));
        assert_eq!(steps, [0, 1, 5, 6, 7]);
    }

    #[test]
    fn an_old_commit_stops_covering_an_offset_once_the_group_has_gone_back() {
        let passed_in = |commits: &[i64]| {
            let (offsets, partition) = committed(commits);
            offsets.passed_since(partition, Offset(97)).map(|at| at.step)
        };
        assert_eq!(passed_in(&[90, 168, 236]), Some(1));
        assert_eq!(passed_in(&[90, 168, 95, 236]), Some(3));
        assert_eq!(passed_in(&[168, 97]), None);
    }
}
