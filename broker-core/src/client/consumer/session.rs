//! The group session: all that goes on between a consumer and its group's coordinator.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use crate::client::metadata::Metadata;
use crate::client::network::Reply;
use crate::config::{Behaviour, Exchange, Failure, GroupProtocol};
use crate::machine::Instant;
use crate::protocol::{ErrorCode, FindCoordinatorRequest, Request, Response};
use crate::types::{GroupEpoch, GroupId, MemberId, NodeId, TopicName, TopicPartition};

use super::asked::GroupAsked;
use super::assignment::{Assignment, Stage};
use super::commits::{self, Commits, Occasion, Offsets};
use super::coordinator::Coordinator;
use super::membership::{Duty, Membership, Next};
use super::recovery::Recovery;
use super::step::{Action, Question, Step};
use super::{CommitId, ConsumerNotice};

/// How long closing takes at most (`ConsumerUtils.DEFAULT_CLOSE_TIMEOUT_MS`).
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Finds the coordinator, keeps the membership alive, and commits. It knows no connection.
///
/// It moves by [`Step`]s: for a call of the application, for what is due, for an answer. Each hands back [`Action`]s, which
/// the consumer does before the next. A [`Question`] among them comes back to [`Session::request`] if the coordinator can be
/// asked, and else to [`Session::not_asked`].
pub(super) struct Session {
    /// `group.id`. Without one, subscriptions and commits are refused.
    group: Option<GroupId>,
    coordinator: Coordinator,
    recovery: Recovery,
    commits: Commits,
    /// Its part in the group, while it subscribes.
    membership: Option<Membership>,
    closing: Closing,
}

/// How far [`Session::close`] has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Closing {
    Open,
    /// Commits, and gives up its partitions; it closes then at the latest.
    Releasing(Instant),
    /// Leaves its group; it closes then at the latest.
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

    /// The coordinator is not asked before.
    #[inline]
    pub fn paused_until(&self) -> Instant {
        self.recovery.paused_until()
    }

    /// Whether a commit has not ended, or a failed request is yet to be tried again.
    pub fn awaits_coordinator(&self) -> bool {
        !self.commits.is_empty() || self.recovery.has_polled_since_failure()
    }

    // ---- the application

    #[inline]
    pub fn records_taken(&mut self) {
        self.recovery.records_taken();
    }

    /// Begins or changes the subscription; false if it cannot have one.
    pub fn subscribe(&mut self, step: &mut Step<'_>, topics: Vec<TopicName>, pattern: Option<String>) -> bool {
        if !self.is_open() {
            return false;
        }
        let Some(group) = &self.group else {
            step.want(Action::Notify(ConsumerNotice::GroupFailed(ErrorCode::InvalidGroupId)));
            return false;
        };
        match &mut self.membership {
            Some(membership) if !membership.has_failed() => membership.resubscribe(topics, pattern),
            former => {
                step.assigned.take_all();
                *former = Some(Membership::new(step, group.clone(), topics, pattern, former.take()));
            }
        }
        step.want(Action::WatchTopics);
        true
    }

    /// Ends a subscription because partitions are assigned by hand.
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

    /// Auto-commits in the background, if it is time to.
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

    pub fn commit(&mut self, step: &mut Step<'_>, offsets: Option<Offsets>, occasion: Occasion) -> CommitId {
        self.commits.asked(step, offsets, occasion, self.committer().err())
    }

    pub fn close(&mut self, step: &mut Step<'_>) {
        self.closing = Closing::Releasing(step.now + CLOSE_TIMEOUT);
        if self.membership.is_none() && self.group.is_some() && step.config.enable_auto_commit {
            self.commits.before_parting(step, Occasion::Sync);
        }
    }

    // ---- what is due

    /// A consumer that closes commits, gives up its partitions gracefully, and leaves its group.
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
                // It does not look for a coordinator just to leave.
                if self.coordinator.node().is_none() || !membership.leave(step) {
                    self.closed(step);
                }
            }
            _ => {}
        }
    }

    /// Leaves the group if the application has stopped polling, and goes on with a handover whose commit has ended.
    pub fn follow_application(&mut self, step: &mut Step<'_>) {
        if let Some(membership) = &mut self.membership {
            if self.closing == Closing::Open && self.coordinator.node().is_some() {
                membership.mind_poll_interval(step);
            }
            membership.follow_commits(step, &self.commits);
        }
    }

    /// What a member must attend to, each in a step of its own.
    pub fn duties(&self) -> &'static [Duty] {
        match (&self.membership, self.closing) {
            (Some(membership), Closing::Open | Closing::Releasing(_)) => membership.duties(self.is_open()),
            _ => &[],
        }
    }

    #[inline]
    pub fn attend(&mut self, step: &mut Step<'_>, duty: Duty) {
        // An earlier duty may have ended the membership.
        let Some(membership) = self.membership.as_mut().filter(|membership| membership.is_active()) else {
            return;
        };
        match duty {
            Duty::Heartbeat if self.recovery.is_rejoining() => self.recovery.rejoin_when_due(step, membership),
            Duty::Heartbeat => {
                if membership.pump_heartbeat(step) {
                    self.failed(step, Exchange::Heartbeat, Failure::Silence);
                }
            }
            Duty::ReadJoinResponse => {
                if let Some((from, next)) = membership.read_join_response(step) {
                    self.go_on(step, from, Some(next));
                }
            }
            Duty::Assign => membership.assign_group(step),
            Duty::Rebalance if self.recovery.is_rejoining() => {}
            Duty::Rebalance => membership.pump_rebalance(step, &mut self.commits, self.coordinator.node().is_some()),
            Duty::Reconcile => _ = membership.reconcile(step, &mut self.commits),
            Duty::ConsumerHeartbeat => membership.pump_consumer_heartbeat(step),
        }
    }

    /// Wants the next commit sent; false if none is due.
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

    // ---- questions and answers

    /// The coordinator can be asked: what goes out.
    pub fn request(&mut self, step: &mut Step<'_>, question: Question) -> Option<(Request, GroupAsked)> {
        match question {
            Question::Join => self.membership.as_mut()?.join(step),
            Question::Sync(assignments) => self.membership.as_mut()?.sync(step, assignments),
            Question::Heartbeat { request, turn } => {
                self.membership.as_mut()?.heartbeat_sent(step);
                Some((request.into(), GroupAsked::Heartbeat { turn }))
            }
            Question::ConsumerHeartbeat => self.membership.as_mut()?.consumer_heartbeat(step),
            Question::Commit => self.commits.request(step, self.group.clone()?, self.committer().ok()?),
            Question::Leave(request) => {
                if let Closing::Releasing(until) = self.closing {
                    self.closing = Closing::Leaving(until);
                }
                if request.is_none() {
                    self.left(step);
                }
                Some((*request?, GroupAsked::Leave))
            }
        }
    }

    /// The coordinator cannot be asked now. Most questions just stay due.
    pub fn not_asked(&mut self, step: &mut Step<'_>, question: &Question) {
        match (question, &mut self.membership) {
            // It was lost since the answer to the join.
            (Question::Sync(_), Some(membership)) => membership.retry_later(step),
            (Question::Leave(_), _) => self.left(step),
            _ => {}
        }
    }

    /// A request was answered, or its connection was lost.
    pub fn replied(&mut self, step: &mut Step<'_>, from: NodeId, what: GroupAsked, reply: Reply) {
        if matches!(reply, Reply::Answer(_)) {
            self.recovery.coordinator_responded();
        }
        let member = self.membership.as_mut();
        let next = match what {
            GroupAsked::Join { turn } => return member.map_or((), |member| member.join_answered(turn, from, reply)),
            GroupAsked::Sync { turn } => member.and_then(|member| member.synced(turn, reply)),
            GroupAsked::Heartbeat { turn } => {
                let soon = step.retry_at(0);
                member.and_then(|member| {
                    let next = member.heartbeat_answered(step, turn, soon, &reply)?;
                    if let Reply::Answer(Response::Heartbeat(answer)) = &reply
                        && answer.error == ErrorCode::RebalanceInProgress
                        && !step.config.enable_auto_commit
                        && step.assigned.owned().next().is_some()
                    {
                        self.recovery
                            .react(step, member, Exchange::Heartbeat, Failure::Error(answer.error));
                    }
                    Some(next)
                })
            }
            GroupAsked::ConsumerHeartbeat { turn } => {
                member.and_then(|member| member.consumer_heartbeat_answered(step.now, turn, reply))
            }
            GroupAsked::Commit(id, epoch) => self.commit_answered(step, from, (id, epoch), commits::error_of(&reply)),
            GroupAsked::Leave => return self.left(step),
        };
        self.go_on(step, from, next);
    }

    /// Does what a response of `from` leads to.
    fn go_on(&mut self, step: &mut Step<'_>, from: NodeId, next: Option<Next>) {
        if let Some(Next::JoinLater(Some(error)) | Next::HeartbeatLater(error) | Next::GoOn(error)) = next {
            self.follow_coordinator_error(step, from, Exchange::Heartbeat, error);
        }
        if let (Some(membership), Some(next)) = (&mut self.membership, next) {
            if let Next::Lost { keeps_id: false } = next {
                let failure = Failure::Error(ErrorCode::UnknownMemberId);
                self.recovery.react(step, membership, Exchange::Heartbeat, failure);
            }
            membership.go_on(step, next);
        }
    }

    /// An owned partition has another id from now on.
    pub fn partition_recreated(&mut self, step: &mut Step<'_>, old: TopicPartition, new: TopicPartition) {
        if let Some(membership) = &self.membership {
            membership.trace_revoked(step, Vec::from([old]));
            membership.trace_assigned(step, Vec::from([new]));
        }
    }

    /// A classic member ends its generation gracefully, and joins again.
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

    fn commit_answered(
        &mut self,
        step: &mut Step<'_>,
        from: NodeId,
        (id, epoch): (CommitId, GroupEpoch),
        error: ErrorCode,
    ) -> Option<Next> {
        self.follow_coordinator_error(step, from, Exchange::OffsetCommit, error);
        self.commits.answered(step, id, error);
        self.membership.as_mut()?.commit_answered(epoch, error)
    }

    /// In whose name it commits now: in nobody's without a subscription.
    fn committer(&self) -> Result<Option<(MemberId, GroupEpoch)>, ErrorCode> {
        self.group().ok_or(ErrorCode::InvalidGroupId)?;
        if self.recovery.is_rejoining() {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        self.membership().map(Membership::committer).transpose()
    }

    /// The answer to a leave request has come, or never will.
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

    // ---- the coordinator

    /// When it wants to ask who the coordinator is: if one is needed and not known.
    pub fn lookup_at(&self, assigned: &Assignment) -> Option<Instant> {
        let due = self.coordinator.lookup_at().filter(|_| !self.recovery.is_rejoining())?;
        let lacks_position = |place| assigned.at(place).stage() == Stage::Committed;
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
            step.want(Action::UpdateMetadata);
        }
    }

    /// Java's client just tries again after this error. Other libraries may not, if they are joining.
    pub fn join_refused(&mut self, step: &mut Step<'_>, error: ErrorCode) {
        if let Some(membership) = self.membership.as_mut().filter(|membership| !membership.has_joined()) {
            self.recovery
                .react(step, membership, Exchange::Join, Failure::Error(error));
        }
    }

    /// The connection to `node` has failed.
    pub fn coordinator_lost(&mut self, step: &mut Step<'_>, node: NodeId, failure: Failure) {
        if self.coordinator() == Some(node) {
            self.failed(step, Exchange::Heartbeat, failure);
        }
    }

    /// Does what the library does about a failure. Java's client looks for the coordinator again.
    pub fn failed(&mut self, step: &mut Step<'_>, exchange: Exchange, failure: Failure) {
        let membership = self.membership.as_mut();
        match membership.and_then(|membership| self.recovery.react(step, membership, exchange, failure)) {
            Some(true) if failure == Failure::Silence => return,
            Some(true) => return self.commits.fail_unsent(step),
            // Java's client notices only that the coordinator itself has failed.
            None if matches!(failure, Failure::NoBroker | Failure::Unlisted) => return,
            Some(false) | None => {}
        }
        let Some(node) = self.coordinator() else {
            return;
        };
        self.coordinator.forget();
        self.commits.fail_unsent(step);
        // What it was asked is to be asked of another, or of the same one once it is found again.
        step.want(Action::GiveUp(node));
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
