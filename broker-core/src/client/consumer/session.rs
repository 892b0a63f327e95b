//! The group session: all interaction between a consumer and its group coordinator.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use crate::client::metadata::Metadata;
use crate::client::network::Reply;
use crate::config::{Behaviour, Exchange, Failure, GroupProtocol};
use crate::machine::Instant;
use crate::protocol::{ErrorCode, FindCoordinatorRequest, Request, Response};
use crate::types::{GroupEpoch, GroupId, MemberId, NodeId, TopicName, TopicPartition};

use super::assignment::{Assignment, Stage};
use super::commits::{self, CommitReason, Commits, Offsets};
use super::coordinator::Coordinator;
use super::membership::{Membership, Next, Task};
use super::pending::PendingGroupRequest;
use super::recovery::Recovery;
use super::step::{Action, GroupRequestKind, Step};
use super::{CommitId, ConsumerNotice};

/// The maximum time that closing may take (`ConsumerUtils.DEFAULT_CLOSE_TIMEOUT_MS`).
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Finds the coordinator, keeps the membership alive, and commits offsets. Connections are left to the consumer.
///
/// The session advances in [`Step`]s, each triggered by an application call, a timer or a response. A step returns
/// [`Action`]s, which the consumer performs before the next step. For an [`Action::Send`], the consumer calls
/// [`Session::request`] if the coordinator is ready, and [`Session::not_sent`] otherwise.
pub(super) struct Session {
    /// `group.id`. Without one, subscriptions and commits are refused.
    group: Option<GroupId>,
    coordinator: Coordinator,
    recovery: Recovery,
    commits: Commits,
    /// `Some` while the consumer is subscribed.
    membership: Option<Membership>,
    closing: Closing,
}

/// The progress of [`Session::close`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Closing {
    Open,
    /// Committing and revoking partitions. Holds the close deadline.
    Releasing(Instant),
    /// Leaving the group. Holds the close deadline.
    Leaving(Instant),
    Closed,
}

impl Session {
    pub fn new(group: Option<GroupId>) -> Session {
        Session {
            group,
            coordinator: Coordinator::default(),
            recovery: Recovery::default(),
            commits: Commits::default(),
            membership: None,
            closing: Closing::Open,
        }
    }

    #[inline]
    pub fn group(&self) -> Option<&GroupId> {
        self.group.as_ref()
    }

    pub fn coordinator(&self) -> Option<NodeId> {
        self.coordinator.node()
    }

    #[inline]
    pub fn membership(&self) -> Option<&Membership> {
        self.membership.as_ref()
    }

    #[inline]
    pub fn is_open(&self) -> bool {
        self.closing == Closing::Open
    }

    #[inline]
    pub fn is_closed(&self) -> bool {
        self.closing == Closing::Closed
    }

    /// No request goes to the coordinator before this time.
    #[inline]
    pub fn paused_until(&self) -> Instant {
        self.recovery.paused_until()
    }

    /// Whether a commit is unfinished, or a failed request has yet to be retried.
    pub fn awaits_coordinator(&self) -> bool {
        !self.commits.is_empty() || self.recovery.has_polled_since_failure()
    }

    // ---- application calls

    #[inline]
    pub fn records_taken(&mut self) {
        self.recovery.records_taken();
    }

    /// Starts or changes the subscription. Returns false if the session is closing or has no group.
    pub fn subscribe(&mut self, step: &mut Step<'_>, topics: Vec<TopicName>, pattern: Option<String>) -> bool {
        if !self.is_open() {
            return false;
        }
        let Some(group) = &self.group else {
            step.push(Action::Notify(ConsumerNotice::GroupFailed(ErrorCode::InvalidGroupId)));
            return false;
        };
        match &mut self.membership {
            Some(membership) if !membership.has_failed() => membership.resubscribe(topics, pattern),
            former => {
                step.assigned.take_all();
                *former = Some(Membership::new(step, group.clone(), topics, pattern, former.take()));
            }
        }
        step.push(Action::WatchTopics);
        true
    }

    /// Ends the subscription, because partitions are being assigned manually.
    pub fn unsubscribe(&mut self, step: &mut Step<'_>) {
        if let Some(membership) = self.membership.take() {
            membership.end(step);
        }
    }

    pub fn polled(&mut self, step: &mut Step<'_>) {
        if let Some(membership) = &mut self.membership {
            membership.polled(step);
        }
        if step.config.enable_auto_commit && !commits::commits_in_background(step.config) && self.may_auto_commit() {
            self.commits.on_poll(step);
        }
    }

    /// Auto-commits in the background, if that is due.
    pub fn commit_on_timer(&mut self, step: &mut Step<'_>) {
        if step.config.trial_client.has(Behaviour::CommitsOnFixedTimer) {
            self.commits.start_timer(step);
        }
        if self.is_open() && self.may_auto_commit() {
            self.commits.on_timer(step);
        }
    }

    fn may_auto_commit(&self) -> bool {
        !self.membership().is_some_and(Membership::is_rejoining) && self.committer().is_ok()
    }

    pub fn rebalance_done(&mut self, step: &mut Step<'_>) {
        if let Some(membership) = &mut self.membership {
            membership.rebalance_done(step, &mut self.commits);
        }
    }

    pub fn commit(&mut self, step: &mut Step<'_>, offsets: Option<Offsets>, reason: CommitReason) -> CommitId {
        self.commits.requested(step, offsets, reason, self.committer().err())
    }

    pub fn close(&mut self, step: &mut Step<'_>) {
        self.closing = Closing::Releasing(step.now + CLOSE_TIMEOUT);
        if self.membership.is_none() && self.group.is_some() && step.config.enable_auto_commit {
            self.commits.commit_before_revoke(step, CommitReason::Sync);
        }
    }

    // ---- pending work

    /// Advances a close: commits, revokes the partitions gracefully, and leaves the group.
    pub fn pump_closing(&mut self, step: &mut Step<'_>) {
        let (Closing::Releasing(until) | Closing::Leaving(until)) = self.closing else {
            return;
        };
        let gives_up = step.config.trial_client.has(Behaviour::ClosesWithoutCoordinator);
        let deadline = if gives_up && self.coordinator.node().is_none() {
            step.now
        } else {
            until
        };
        if deadline <= step.now {
            return self.closed(step);
        }
        step.wake_at(until);
        match (&mut self.membership, self.closing) {
            (None, Closing::Releasing(_)) if self.commits.is_empty() => self.closed(step),
            (Some(membership), Closing::Releasing(_)) if membership.is_idle() => {
                if membership.release_all(step, &mut self.commits) || !self.commits.is_empty() {
                    return;
                }
                // Do not look up a coordinator just to leave.
                if self.coordinator.node().is_none() || !membership.leave(step) {
                    self.closed(step);
                }
            }
            _ => {}
        }
    }

    /// Leaves the group if the application has stopped polling, and resumes a revocation whose commit has finished.
    pub fn follow_application(&mut self, step: &mut Step<'_>) {
        if let Some(membership) = &mut self.membership {
            if self.closing == Closing::Open && self.coordinator.node().is_some() {
                membership.check_poll_interval(step);
            }
            membership.follow_commits(step, &self.commits);
        }
    }

    /// The member's recurring tasks. Each runs in its own step.
    pub fn tasks(&self) -> &'static [Task] {
        match (&self.membership, self.closing) {
            (Some(membership), Closing::Open | Closing::Releasing(_)) => membership.tasks(self.is_open()),
            _ => &[],
        }
    }

    #[inline]
    pub fn run_task(&mut self, step: &mut Step<'_>, task: Task) {
        // An earlier task may have ended the membership.
        let Some(membership) = self.membership.as_mut().filter(|membership| membership.is_active()) else {
            return;
        };
        match task {
            Task::Heartbeat if self.recovery.is_rejoining() => self.recovery.rejoin_when_due(step, membership),
            Task::Heartbeat => {
                if membership.pump_heartbeat(step) {
                    self.failed(step, Exchange::Heartbeat, Failure::Silence);
                }
            }
            Task::ReadJoinResponse => {
                if let Some((from, next)) = membership.read_join_response(step) {
                    self.apply_next(step, from, Some(next));
                }
            }
            Task::Assign => membership.assign_group(step),
            Task::Rebalance if self.recovery.is_rejoining() => {}
            Task::Rebalance => membership.pump_rebalance(step, &mut self.commits, self.coordinator.node().is_some()),
            Task::Reconcile => _ = membership.reconcile(step, &mut self.commits),
            Task::ConsumerHeartbeat => membership.pump_consumer_heartbeat(step),
        }
    }

    /// Asks for the next commit to be sent. Returns false if none is due.
    pub fn pump_commits(&mut self, step: &mut Step<'_>) -> bool {
        if self.commits.is_empty() {
            return false;
        }
        let is_due = self.commits.pump(step, self.committer().err());
        if let Some(membership) = &mut self.membership {
            membership.follow_commits(step, &self.commits);
        }
        is_due
    }

    // ---- requests and responses

    /// Builds the request for an [`Action::Send`], now that the coordinator is ready.
    pub fn request(&mut self, step: &mut Step<'_>, kind: GroupRequestKind) -> Option<(Request, PendingGroupRequest)> {
        match kind {
            GroupRequestKind::Join => self.membership.as_mut()?.join(step),
            GroupRequestKind::Sync(assignments) => self.membership.as_mut()?.sync(step, assignments),
            GroupRequestKind::Heartbeat { request, token } => {
                self.membership.as_mut()?.heartbeat_sent(step);
                Some((request.into(), PendingGroupRequest::Heartbeat { token }))
            }
            GroupRequestKind::ConsumerHeartbeat => self.membership.as_mut()?.consumer_heartbeat(step),
            GroupRequestKind::Commit => self.commits.request(step, self.group.clone()?, self.committer().ok()?),
            GroupRequestKind::Leave(request) => {
                if let Closing::Releasing(until) = self.closing {
                    self.closing = Closing::Leaving(until);
                }
                if request.is_none() {
                    self.left(step);
                }
                Some((*request?, PendingGroupRequest::Leave))
            }
        }
    }

    /// Handles an [`Action::Send`] while the coordinator is not ready. Most requests simply remain due.
    pub fn not_sent(&mut self, step: &mut Step<'_>, kind: &GroupRequestKind) {
        match (kind, &mut self.membership) {
            // The coordinator was lost after the JoinGroup response.
            (GroupRequestKind::Sync(_), Some(membership)) => membership.retry_later(step),
            (GroupRequestKind::Leave(_), _) => self.left(step),
            _ => {}
        }
    }

    /// Handles a request's response, or the loss of its connection.
    pub fn on_reply(&mut self, step: &mut Step<'_>, from: NodeId, pending: PendingGroupRequest, reply: Reply) {
        if matches!(reply, Reply::Response(_)) {
            self.recovery.coordinator_responded();
        }
        let member = self.membership.as_mut();
        let next = match pending {
            PendingGroupRequest::Join { token } => {
                return member.map_or((), |member| member.on_join_reply(token, from, reply));
            }
            PendingGroupRequest::Sync { token } => member.and_then(|member| member.on_sync_reply(token, reply)),
            PendingGroupRequest::Heartbeat { token } => {
                let soon = step.retry_at(0);
                member.and_then(|member| {
                    let next = member.on_heartbeat_reply(step, token, soon, &reply)?;
                    if let Reply::Response(Response::Heartbeat(response)) = &reply
                        && response.error == ErrorCode::RebalanceInProgress
                        && !step.config.enable_auto_commit
                        && step.assigned.owned().next().is_some()
                    {
                        self.recovery
                            .react(step, member, Exchange::Heartbeat, Failure::Error(response.error));
                    }
                    Some(next)
                })
            }
            PendingGroupRequest::ConsumerHeartbeat { token } => {
                member.and_then(|member| member.on_consumer_heartbeat_reply(step.now, token, reply))
            }
            PendingGroupRequest::Commit(id, epoch) => {
                self.on_commit_result(step, from, (id, epoch), commits::error_of(&reply))
            }
            PendingGroupRequest::Leave => return self.left(step),
        };
        self.apply_next(step, from, next);
    }

    /// Performs the follow-up to a response from the coordinator `from`.
    fn apply_next(&mut self, step: &mut Step<'_>, from: NodeId, next: Option<Next>) {
        if let Some(Next::JoinLater(Some(error)) | Next::HeartbeatLater(error) | Next::Continue(error)) = next {
            self.follow_coordinator_error(step, from, Exchange::Heartbeat, error);
        }
        if let (Some(membership), Some(next)) = (&mut self.membership, next) {
            if let Next::Lost { keeps_id: false } = next {
                let failure = Failure::Error(ErrorCode::UnknownMemberId);
                self.recovery.react(step, membership, Exchange::Heartbeat, failure);
            }
            membership.apply_next(step, next);
        }
    }

    /// Traces an owned partition's change of topic id as a revocation and an assignment.
    pub fn partition_recreated(&mut self, step: &mut Step<'_>, old: TopicPartition, new: TopicPartition) {
        if let Some(membership) = &self.membership {
            membership.trace_revoked(step, Vec::from([old]));
            membership.trace_assigned(step, Vec::from([new]));
        }
    }

    /// Makes a classic member end its generation gracefully and rejoin.
    pub fn rejoin(&mut self) {
        if let Some(membership) = &mut self.membership {
            membership.rejoin();
        }
    }

    pub fn follow_metadata(&mut self, metadata: &Metadata) {
        if let Some(membership) = &mut self.membership {
            membership.follow_metadata(metadata);
        }
    }

    fn on_commit_result(
        &mut self,
        step: &mut Step<'_>,
        from: NodeId,
        (id, epoch): (CommitId, GroupEpoch),
        error: ErrorCode,
    ) -> Option<Next> {
        self.follow_coordinator_error(step, from, Exchange::OffsetCommit, error);
        self.commits.on_result(step, id, error);
        self.membership.as_mut()?.on_commit_result(epoch, error)
    }

    /// The member id and epoch to commit with, `None` without a subscription, or the error that prevents commits.
    fn committer(&self) -> Result<Option<(MemberId, GroupEpoch)>, ErrorCode> {
        self.group().ok_or(ErrorCode::InvalidGroupId)?;
        if self.recovery.is_rejoining() {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        self.membership().map(Membership::committer).transpose()
    }

    /// Finishes closing, once the leave request has a response or will never get one.
    fn left(&mut self, step: &mut Step<'_>) {
        if matches!(self.closing, Closing::Leaving(_)) {
            self.closed(step);
        }
    }

    fn closed(&mut self, step: &mut Step<'_>) {
        self.commits.abandon(step);
        self.closing = Closing::Closed;
        self.membership = None;
        step.assigned.take_all();
    }

    // ---- coordinator discovery and failures

    /// When to look up the coordinator. `None` unless one is needed and unknown.
    pub fn lookup_at(&self, assigned: &Assignment) -> Option<Instant> {
        let due = self.coordinator.lookup_at().filter(|_| !self.recovery.is_rejoining())?;
        let lacks_position = |index| assigned.at(index).stage() == Stage::Committed;
        let is_needed = !self.commits.is_empty()
            || self.membership().is_some_and(Membership::is_active)
            || assigned.unsettled().any(lacks_position);
        is_needed.then_some(due.max(self.paused_until()))
    }

    pub fn begin_lookup(&mut self) -> Option<FindCoordinatorRequest> {
        let group = self.group.clone()?;
        self.coordinator.begin_lookup();
        Some(FindCoordinatorRequest::of_group(group))
    }

    pub fn end_lookup(&mut self, step: &mut Step<'_>, found: Option<NodeId>) {
        self.coordinator.end_lookup(step, found);
        if found.is_none() && step.config.group_protocol == GroupProtocol::Classic {
            self.commits.fail_unsent(step);
            step.push(Action::UpdateMetadata);
        }
    }

    /// Handles an error that the Java client simply retries. Other libraries may react differently while they are
    /// joining.
    pub fn join_refused(&mut self, step: &mut Step<'_>, error: ErrorCode) {
        if let Some(membership) = self.membership.as_mut().filter(|membership| !membership.has_joined()) {
            self.recovery
                .react(step, membership, Exchange::Join, Failure::Error(error));
        }
    }

    /// Handles a failed connection to `node`, if that is the coordinator.
    pub fn coordinator_lost(&mut self, step: &mut Step<'_>, node: NodeId, failure: Failure) {
        if self.coordinator() == Some(node) {
            self.failed(step, Exchange::Heartbeat, failure);
        }
    }

    /// Applies the library's reaction to a failure. The Java client looks up the coordinator again.
    pub fn failed(&mut self, step: &mut Step<'_>, exchange: Exchange, failure: Failure) {
        let membership = self.membership.as_mut();
        match membership.and_then(|membership| self.recovery.react(step, membership, exchange, failure)) {
            Some(true) if failure == Failure::Silence => return,
            Some(true) => return self.commits.fail_unsent(step),
            // The Java client reacts only to failures of the coordinator itself.
            None if matches!(failure, Failure::NoBroker | Failure::Unlisted) => return,
            Some(false) | None => {}
        }
        let Some(node) = self.coordinator() else {
            return;
        };
        self.coordinator.forget();
        self.commits.fail_unsent(step);
        // Abandon the requests in flight. They are resent once a coordinator has been found, even if it is the same
        // one.
        step.push(Action::Abandon(node));
        if let Some(membership) = &mut self.membership {
            membership.coordinator_lost();
        }
    }

    pub fn follow_coordinator_error(
        &mut self,
        step: &mut Step<'_>,
        from: NodeId,
        exchange: Exchange,
        error: ErrorCode,
    ) {
        match error {
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable | ErrorCode::RequestTimedOut
                if self.coordinator() == Some(from) =>
            {
                self.failed(step, exchange, Failure::Error(error));
            }
            ErrorCode::CoordinatorLoadInProgress => self.join_refused(step, error),
            _ => {}
        }
    }
}
