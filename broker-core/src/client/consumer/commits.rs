//! Offset commits: explicit, automatic (`enable.auto.commit`), and before partitions are revoked.
//!
//! Each commit is sent at once, with the consumer's current member id and epoch, without waiting for earlier commits.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use crate::client::network::Reply;
use crate::config::{Behaviour, ConsumerConfig, Exchange, Failure, GroupProtocol, Reaction, millis};
use crate::machine::{Instant, earliest};
use crate::protocol::{ErrorCode, OffsetAndMetadata, OffsetCommitRequest, Request, Response};
use crate::types::{GroupEpoch, GroupId, MemberId, Offset, TopicPartition};

use super::assignment::{Assigned, Position};
use super::pending::PendingGroupRequest;
use super::step::{Action, GroupRequestKind, Step};
use super::{CommitId, ConsumerNotice};

/// The offsets of one commit.
pub(super) type Offsets = Vec<(TopicPartition, OffsetAndMetadata)>;

/// The unfinished commits, and the auto-commit timer.
#[derive(Default)]
pub(super) struct Commits {
    /// The commits that wait for the coordinator or for their backoff, oldest first.
    unsent: VecDeque<Commit>,
    in_flight: VecDeque<Commit>,
    /// A lower bound on when the next commit expires.
    next_expiry: Option<Instant>,
    /// The commit that a rebalance or a close waits for.
    blocking_commit: Option<CommitId>,
    auto_due: Option<Instant>,
    /// The offsets of the last background commit, unless a commit has failed since.
    committed_on_timer: Offsets,
    /// The number of commits so far, which is the next commit's id.
    count: u64,
}

struct Commit {
    id: CommitId,
    reason: CommitReason,
    offsets: Offsets,
    expires: Instant,
    retry_at: Instant,
    failures: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum CommitReason {
    /// The application waits for the result, in a commit or close call.
    Sync,
    /// The application does not wait for the result.
    Async,
    /// `auto.commit.interval.ms` has passed.
    Interval,
    /// An auto-commit before a rebalance.
    Rebalance,
}

impl CommitReason {
    /// How long a commit is retried. `None` if it is never retried.
    fn timeout(self, step: &Step<'_>) -> Option<Duration> {
        match self {
            CommitReason::Sync => Some(millis(step.config.default_api_timeout_ms)),
            CommitReason::Rebalance => Some(millis(step.config.rebalance_timeout_ms())),
            CommitReason::Async | CommitReason::Interval => None,
        }
    }
}

// In these methods, `refusal` is the error that currently prevents the consumer from committing, if any.
impl Commits {
    pub fn is_empty(&self) -> bool {
        self.unsent.is_empty() && self.in_flight.is_empty()
    }

    pub fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Whether the commit started by [`Commits::commit_before_revoke`] is unfinished.
    pub fn has_blocking_commit(&self) -> bool {
        self.blocking_commit.is_some()
    }

    /// Starts a commit for the application, of `offsets` or else of all current positions.
    pub fn requested(
        &mut self,
        step: &mut Step<'_>,
        offsets: Option<Offsets>,
        reason: CommitReason,
        refusal: Option<ErrorCode>,
    ) -> CommitId {
        let offsets = offsets.unwrap_or_else(|| consumed(step));
        let commit = self.begin(step, offsets, reason);
        let id = commit.id;
        match refusal {
            Some(error) => self.end(step, &commit, error),
            None if commit.offsets.is_empty() => self.end(step, &commit, ErrorCode::None),
            None => self.enqueue(commit),
        }
        id
    }

    /// Auto-commits during a poll, if an auto-commit is due.
    pub fn on_poll(&mut self, step: &mut Step<'_>) {
        let next = step.now + millis(step.config.auto_commit_interval_ms);
        let is_after_batch =
            step.config.trial_client.has(Behaviour::CommitsAfterBatch) && step.assigned.take_batch_end();
        if *self.auto_due.get_or_insert(next) > step.now && !is_after_batch {
            return;
        }
        // Only the KIP-848 consumer waits for its previous auto-commit to finish.
        let mut open = self.unsent.iter().chain(&self.in_flight);
        if step.config.group_protocol == GroupProtocol::Consumer
            && open.any(|commit| matches!(commit.reason, CommitReason::Interval | CommitReason::Rebalance))
        {
            return;
        }
        self.auto_due = Some(next);
        if let Some(commit) = self.begin_auto(step, CommitReason::Interval) {
            self.enqueue(commit);
        }
    }

    /// When the next auto-commit is due. The first call starts the timer.
    pub fn start_timer(&mut self, step: &Step<'_>) -> Instant {
        *self
            .auto_due
            .get_or_insert(step.now + millis(step.config.auto_commit_interval_ms))
    }

    /// Auto-commits in the background if that is due and an offset has changed, and schedules the next wake-up.
    pub fn on_timer(&mut self, step: &mut Step<'_>) {
        let due = self.start_timer(step);
        if due > step.now {
            return step.wake_at(due);
        }
        let interval = step.config.auto_commit_interval_ms;
        let mut next = step.now + millis(interval);
        if step.config.trial_client.has(Behaviour::CommitsOnFixedTimer) {
            let late = (step.now.since(due).as_millis() as u64).checked_rem(interval);
            next = step.now + millis(interval - late.unwrap_or(0));
        }
        self.auto_due = Some(next);
        step.wake_at(next);
        if step.config.trial_client.has(Behaviour::OneAutoCommitAtATime) && !self.is_empty() {
            return;
        }
        let offsets = auto_committed(step);
        if !offsets.is_empty() && offsets != self.committed_on_timer {
            self.committed_on_timer.clone_from(&offsets);
            let commit = self.begin(step, offsets, CommitReason::Interval);
            self.enqueue(commit);
        }
    }

    /// Restarts the auto-commit interval after a rebalance.
    pub fn restart_interval(&mut self, step: &Step<'_>) {
        if !step.config.trial_client.has(Behaviour::CommitsOnFixedTimer) {
            self.auto_due = Some(step.now + millis(step.config.auto_commit_interval_ms));
        }
    }

    /// Auto-commits all positions before a rebalance or a close.
    pub fn commit_before_revoke(&mut self, step: &mut Step<'_>, reason: CommitReason) {
        if let Some(commit) = self.begin_auto(step, reason) {
            self.blocking_commit = Some(commit.id);
            self.enqueue(commit);
        }
    }

    /// Fails all unfinished commits, because the consumer is closing.
    pub fn abandon(&mut self, step: &mut Step<'_>) {
        self.end_where(step, ErrorCode::RequestTimedOut, |_| true);
    }

    /// Fails the unsent commits that are never retried, because the coordinator is unreachable.
    pub fn fail_unsent(&mut self, step: &mut Step<'_>) {
        for commit in core::mem::take(&mut self.unsent) {
            match commit.reason.timeout(step) {
                Some(_) => self.unsent.push_back(commit),
                None => self.end(step, &commit, ErrorCode::CoordinatorNotAvailable),
            }
        }
    }

    /// Fails the commits that have expired or may no longer be sent, and asks for the next due one to be sent. Returns
    /// false if none is due.
    pub fn pump(&mut self, step: &mut Step<'_>, refusal: Option<ErrorCode>) -> bool {
        let now = step.now;
        if self.next_expiry.is_some_and(|at| at <= now) {
            self.end_where(step, ErrorCode::RequestTimedOut, |commit| commit.expires <= now);
            let open = self.unsent.iter().chain(&self.in_flight);
            self.next_expiry = earliest([open.map(|commit| commit.expires).min()]);
        }
        if let Some(error) = refusal {
            while let Some(commit) = self.unsent.pop_front() {
                self.end(step, &commit, error);
            }
        }
        if let Some(at) = self.next_expiry.filter(|_| !self.is_empty()) {
            step.wake_at(at);
        }
        self.unsent.iter().any(|commit| {
            step.send_at(commit.retry_at, GroupRequestKind::Commit);
            commit.retry_at <= step.now
        })
    }

    /// Builds the request for the next due commit. `committer` is `None` for a consumer that is not a group member.
    pub fn request(
        &mut self,
        step: &Step<'_>,
        group: GroupId,
        committer: Option<(MemberId, GroupEpoch)>,
    ) -> Option<(Request, PendingGroupRequest)> {
        let index = self.unsent.iter().position(|commit| commit.retry_at <= step.now)?;
        let commit = self.unsent.remove(index)?;
        let (member, epoch) = committer.unzip();
        let request = OffsetCommitRequest {
            group,
            generation_id_or_member_epoch: epoch.unwrap_or(GroupEpoch::NONE),
            instance: step.instance().filter(|_| member.is_some()),
            member,
            partitions: commit.offsets.clone(),
            is_classic_only: false,
        };
        let requested = PendingGroupRequest::Commit(commit.id, request.generation_id_or_member_epoch);
        self.in_flight.push_back(commit);
        Some((request.into(), requested))
    }

    /// Handles the result of one attempt, and retries or completes the commit.
    pub fn on_result(&mut self, step: &mut Step<'_>, id: CommitId, error: ErrorCode) {
        // A commit that is no longer in flight has expired.
        let index = self.in_flight.iter().position(|commit| commit.id == id);
        let Some(mut commit) = index.and_then(|index| self.in_flight.remove(index)) else {
            return;
        };
        let is_reconciling =
            commit.reason == CommitReason::Rebalance && step.config.group_protocol == GroupProtocol::Consumer;
        let reaction = step
            .config
            .trial_client
            .on(Exchange::OffsetCommit, Failure::Error(error));
        let is_retried = match error {
            ErrorCode::StaleMemberEpoch => is_reconciling,
            _ if reaction == Some(Reaction::GiveUp) => false,
            ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId if is_reconciling => false,
            error => is_transient(error) && commit.reason.timeout(step).is_some(),
        };
        if !is_retried {
            return self.end(step, &commit, error);
        }
        // Kafka's background thread retries with the current positions, although the application may still be
        // processing the records before them (`CommitRequestManager.autoCommitSyncBeforeRebalanceWithRetries`).
        if is_reconciling {
            self.end(step, &commit, error);
            let Some(next) = self.begin_auto(step, commit.reason) else {
                return;
            };
            (commit.id, commit.offsets) = (next.id, next.offsets);
            self.blocking_commit = Some(commit.id);
        }
        commit.retry_at = step.retry_at(commit.failures);
        commit.failures += 1;
        self.enqueue(commit);
    }

    fn begin_auto(&mut self, step: &mut Step<'_>, reason: CommitReason) -> Option<Commit> {
        let offsets = auto_committed(step);
        (!offsets.is_empty()).then(|| self.begin(step, offsets, reason))
    }

    fn begin(&mut self, step: &mut Step<'_>, offsets: Offsets, reason: CommitReason) -> Commit {
        let id = CommitId(self.count);
        self.count += 1;
        step.push(Action::Notify(sent(id, &offsets)));
        Commit {
            id,
            reason,
            offsets,
            expires: reason
                .timeout(step)
                .map_or(Instant::NEVER, |timeout| step.now + timeout),
            retry_at: Instant(0),
            failures: 0,
        }
    }

    fn enqueue(&mut self, commit: Commit) {
        self.next_expiry = earliest([self.next_expiry, Some(commit.expires)]);
        self.unsent.push_back(commit);
    }

    fn end_where(&mut self, step: &mut Step<'_>, error: ErrorCode, is_over: impl Fn(&Commit) -> bool) {
        let mut over = VecDeque::new();
        for queue in [&mut self.in_flight, &mut self.unsent] {
            let (ended, open): (VecDeque<Commit>, _) = queue.drain(..).partition(&is_over);
            *queue = open;
            over.extend(ended);
        }
        over.iter().for_each(|commit| self.end(step, commit, error));
    }

    fn end(&mut self, step: &mut Step<'_>, commit: &Commit, error: ErrorCode) {
        self.blocking_commit.take_if(|id| *id == commit.id);
        step.push(Action::Notify(completed(commit.id, &commit.offsets, error)));
        if !error.is_ok() {
            self.committed_on_timer.clear();
        }
        // Kafka's KIP-848 consumer waits for the next interval: it would back off only after a
        // RetriableCommitFailedException, which its auto-commits never fail with.
        let is_classic = step.config.group_protocol == GroupProtocol::Classic;
        let is_in_poll = commit.reason == CommitReason::Interval && !commits_in_background(step.config);
        if is_classic && is_in_poll && is_transient(error) {
            self.auto_due = Some(step.now + millis(step.config.retry_backoff_ms));
        }
    }
}

/// Whether auto-commits run on a timer instead of in polls.
#[inline]
pub(super) fn commits_in_background(config: &ConsumerConfig) -> bool {
    config.enable_auto_commit
        && (config.trial_client.has(Behaviour::BackgroundCommits) || config.trial_auto_offset_store)
}

/// Whether Kafka's consumer treats this commit error as retriable.
fn is_transient(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::RequestTimedOut
            | ErrorCode::NetworkException
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
    )
}

/// The first error in the reply to a commit, or `ErrorCode::None`.
pub(super) fn error_of(reply: &Reply) -> ErrorCode {
    match reply {
        Reply::Response(Response::OffsetCommit(response)) => {
            let failed = response.partitions.iter().find(|(_, error)| !error.is_ok());
            failed.map_or(ErrorCode::None, |(_, error)| *error)
        }
        Reply::Response(_) => ErrorCode::UnknownServerError,
        Reply::Lost(error) => *error,
    }
}

/// The offsets that an auto-commit sends.
fn auto_committed(step: &Step<'_>) -> Offsets {
    let mut offsets = if commits_in_background(step.config) && !step.config.trial_auto_offset_store {
        positions(step, |partition| step.assigned.finished_position(partition))
    } else {
        consumed(step)
    };
    if step.quirks.prefetch_autocommit {
        for (id, position) in &mut offsets {
            let end = step.assigned.find(*id).and_then(Assigned::fetched_end);
            position.offset = end.unwrap_or(position.offset);
        }
    }
    offsets
}

/// All valid positions, each with the leader epoch of the preceding record if that was read.
fn consumed(step: &Step<'_>) -> Offsets {
    positions(step, Assigned::valid_position)
}

fn positions(step: &Step<'_>, position_of: impl Fn(&Assigned) -> Option<Position>) -> Offsets {
    let needs_record = step.config.trial_client.has(Behaviour::CommitsOnlyAfterReading);
    let stops_at_record = step.config.trial_client.has(Behaviour::CommitsOnlyRecords);
    let position = |partition: &Assigned| {
        // A seek clears `offset_epoch`, so also check whether any record was delivered before the seek.
        let has_read = |position: &Position| position.offset_epoch.is_some() || partition.was_read();
        let mut position = position_of(partition).filter(|position| !needs_record || has_read(position))?;
        if stops_at_record {
            // Such a library commits a partition only after reading new records from it. So skip a partition that a
            // recreated topic no longer has: it gets no new records, and including it would make every commit fail.
            let topic = step.metadata.topic(&partition.topic);
            if topic.is_some_and(|topic| i64::from(partition.partition.0) >= i64::from(topic.partitions)) {
                return None;
            }
            position = partition.back_to_last_record(position);
        }
        let stored = OffsetAndMetadata {
            leader_epoch: position.offset_epoch,
            ..OffsetAndMetadata::at(position.offset)
        };
        Some((partition.id()?, stored))
    };
    let mut offsets = Offsets::with_capacity(step.assigned.iter().size_hint().0);
    offsets.extend(step.assigned.iter().filter_map(position));
    offsets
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
