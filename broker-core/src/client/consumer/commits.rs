//! Offset commits: explicit, automatic (`enable.auto.commit`), and before partitions are revoked.
//!
//! They go out one after the other. A retry can therefore never undo a later commit.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::client::network::Reply;
use crate::config::millis;
use crate::machine::Instant;
use crate::protocol::{ErrorCode, OffsetAndMetadata, OffsetCommitRequest, Request, Response};
use crate::types::{GroupEpoch, GroupId, MemberId, Offset, TopicPartition};

use super::asked::GroupAsked;
use super::assignment::{Assigned, Tenure};
use super::step::{Action, Question, Step};
use super::{CommitId, ConsumerNotice};

/// Positions to be stored.
pub(super) type Offsets = Vec<(TopicPartition, OffsetAndMetadata)>;

/// All commits that have not ended, and when the next auto-commit is due.
#[derive(Default)]
pub(super) struct Commits {
    queue: VecDeque<Commit>,
    auto_due: Option<Instant>,
    /// How many there ever were.
    count: u64,
    /// Counts what ends the right to commit positions of before: a new generation, a partition given up, a loss.
    term: u64,
}

struct Commit {
    id: CommitId,
    occasion: Occasion,
    offsets: Offsets,
    /// The term in which it was asked for: in another it is not sent any more.
    term: u64,
    expires: Instant,
    is_out: bool,
    retry_at: Instant,
    failures: u32,
    /// The last failure of an attempt that may have taken effect all the same.
    in_doubt: Option<ErrorCode>,
}

/// Why something is committed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Occasion {
    /// The application wants it.
    Asked,
    /// `auto.commit.interval.ms` has passed. It is not tried again: the next one comes soon.
    Interval,
    /// Partitions are given up after it.
    Parting,
}

// A `refusal` is why the consumer may not commit at present, if it may not.
impl Commits {
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub fn has_ended(&self, id: CommitId) -> bool {
        self.queue.iter().all(|commit| commit.id != id)
    }

    /// What was asked for until now is not sent any more.
    pub fn end_term(&mut self) {
        self.term += 1;
    }

    /// The application commits these positions, or all current ones.
    pub fn asked(&mut self, step: &mut Step<'_>, offsets: Option<Offsets>, refusal: Option<ErrorCode>) -> CommitId {
        let offsets = offsets.unwrap_or_else(|| consumed(step, |_| true));
        self.begin(step, offsets, Occasion::Asked, refusal)
    }

    /// The application has polled: auto-commits if it is time to.
    pub fn by_the_way(&mut self, step: &mut Step<'_>) {
        let next = step.now + millis(step.config.auto_commit_interval_ms);
        if *self.auto_due.get_or_insert(next) > step.now {
            return;
        }
        self.auto_due = Some(next);
        if self.queue.iter().any(|commit| commit.occasion == Occasion::Interval) {
            return;
        }
        let offsets = auto_committed(step, |partition| partition.tenure() == Tenure::Owned);
        if !offsets.is_empty() {
            self.begin(step, offsets, Occasion::Interval, None);
        }
    }

    /// Commits the positions of partitions that are to be given up, if they have any.
    pub fn parting(&mut self, step: &mut Step<'_>, of: impl Fn(&Assigned) -> bool) -> Option<CommitId> {
        let offsets = auto_committed(step, of);
        (!offsets.is_empty()).then(|| self.begin(step, offsets, Occasion::Parting, None))
    }

    /// The consumer closes: what has not ended never will.
    pub fn abandon(&mut self, step: &mut Step<'_>) {
        while !self.is_empty() {
            self.end(step, ErrorCode::RequestTimedOut);
        }
    }

    /// Ends the commits that may not be sent any more, and wants the first of the others sent.
    pub fn pump(&mut self, step: &mut Step<'_>, refusal: Option<ErrorCode>) {
        while let Some(commit) = self.queue.front() {
            let error = match refusal {
                _ if commit.expires <= step.now => ErrorCode::RequestTimedOut,
                _ if commit.is_out => return step.wake_at(commit.expires),
                Some(error) => error,
                None if commit.term != self.term => ErrorCode::RebalanceInProgress,
                None => {
                    step.wake_at(commit.expires);
                    return step.ask_at(commit.retry_at, Question::Commit);
                }
            };
            self.end(step, error);
        }
    }

    /// The first commit goes out, in the name of a member or of nobody.
    pub fn request(
        &mut self,
        step: &Step<'_>,
        group: GroupId,
        committer: Option<(MemberId, GroupEpoch)>,
    ) -> Option<(Request, GroupAsked)> {
        let commit = self.queue.front_mut()?;
        commit.is_out = true;
        let (member, epoch) = committer.unzip();
        let request = OffsetCommitRequest {
            group,
            generation_id_or_member_epoch: epoch.unwrap_or(GroupEpoch::NONE),
            instance: step.instance().filter(|_| member.is_some()),
            member,
            partitions: commit.offsets.clone(),
        };
        Some((request.into(), GroupAsked::Commit(commit.id)))
    }

    /// An attempt has ended; true if that ends a commit of the present member, whom `error` then concerns.
    pub fn answered(
        &mut self,
        step: &mut Step<'_>,
        id: CommitId,
        error: ErrorCode,
        refusal: Option<ErrorCode>,
    ) -> bool {
        // Else it has ended already, for want of time.
        let Some(commit) = self.queue.front_mut().filter(|commit| commit.id == id) else {
            return false;
        };
        commit.is_out = false;
        let is_current = refusal.is_none() && commit.term == self.term;
        if error.is_retriable() {
            commit.in_doubt = Some(error);
        }
        // Its member has reached another epoch in the meantime, and is the same (KIP-848).
        let may_retry = error.is_retriable() || error == ErrorCode::StaleMemberEpoch;
        if may_retry && is_current && commit.occasion != Occasion::Interval {
            commit.retry_at = step.retry_at(commit.failures);
            commit.failures += 1;
            return false;
        }
        self.end(step, error);
        is_current
    }

    /// Queues a commit. One that may not be sent at all has ended when this returns.
    fn begin(
        &mut self,
        step: &mut Step<'_>,
        offsets: Offsets,
        occasion: Occasion,
        refusal: Option<ErrorCode>,
    ) -> CommitId {
        let id = CommitId(self.count);
        self.count += 1;
        step.want(Action::Notify(sent(id, &offsets)));
        match refusal {
            Some(error) => step.want(Action::Notify(completed(id, &offsets, error))),
            None if offsets.is_empty() => step.want(Action::Notify(completed(id, &offsets, ErrorCode::None))),
            None => self.queue.push_back(Commit {
                id,
                occasion,
                offsets,
                term: self.term,
                expires: step.now + millis(step.config.default_api_timeout_ms),
                is_out: false,
                retry_at: Instant(0),
                failures: 0,
                in_doubt: None,
            }),
        }
        id
    }

    fn end(&mut self, step: &mut Step<'_>, error: ErrorCode) {
        let Some(commit) = self.queue.pop_front() else {
            return;
        };
        // What an earlier attempt did is not known: an error that excludes it would be a lie.
        let error = match commit.in_doubt {
            Some(in_doubt) if !error.is_ok() => in_doubt,
            _ => error,
        };
        step.want(Action::Notify(completed(commit.id, &commit.offsets, error)));
        if commit.occasion == Occasion::Interval && error.is_retriable() {
            let retry_at = step.retry_at(0);
            self.auto_due = self.auto_due.map(|due| due.min(retry_at));
        }
    }
}

/// How an attempt to commit has ended.
pub(super) fn error_of(reply: &Reply) -> ErrorCode {
    match reply {
        Reply::Answer(Response::OffsetCommit(answer)) => {
            let failed = answer.partitions.iter().find(|(_, error)| !error.is_ok());
            failed.map_or(ErrorCode::None, |(_, error)| *error)
        }
        Reply::Answer(_) => ErrorCode::UnknownServerError,
        Reply::Lost(error) => *error,
    }
}

/// The positions that `enable.auto.commit` stores.
fn auto_committed(step: &Step<'_>, of: impl Fn(&Assigned) -> bool) -> Offsets {
    let mut offsets = consumed(step, of);
    if step.quirks.prefetch_autocommit {
        for (id, position) in &mut offsets {
            let end = step.assigned.find(*id).and_then(Assigned::fetched_end);
            position.offset = end.unwrap_or(position.offset);
        }
    }
    offsets
}

/// All valid positions; those in deleted topics are none, and no coordinator would take them. The epoch is that of the
/// record before, if that was read.
fn consumed(step: &Step<'_>, of: impl Fn(&Assigned) -> bool) -> Offsets {
    let position = |partition: &Assigned| {
        let id = partition.id()?;
        let position = partition.valid_position()?;
        if step.metadata.is_gone(&partition.topic, id.topic) {
            return None;
        }
        let stored = OffsetAndMetadata {
            leader_epoch: position.offset_epoch,
            ..OffsetAndMetadata::at(position.offset)
        };
        Some((id, stored))
    };
    step.assigned
        .iter()
        .filter(|partition| of(partition))
        .filter_map(position)
        .collect()
}

fn offsets_of(offsets: &[(TopicPartition, OffsetAndMetadata)]) -> Vec<(TopicPartition, Offset)> {
    offsets.iter().map(|(id, position)| (*id, position.offset)).collect()
}

fn sent(id: CommitId, offsets: &[(TopicPartition, OffsetAndMetadata)]) -> ConsumerNotice {
    ConsumerNotice::CommitSent {
        id,
        offsets: offsets_of(offsets),
    }
}

fn completed(id: CommitId, offsets: &[(TopicPartition, OffsetAndMetadata)], error: ErrorCode) -> ConsumerNotice {
    ConsumerNotice::CommitCompleted {
        id,
        offsets: offsets_of(offsets),
        error,
    }
}
