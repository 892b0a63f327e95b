//! Group membership: the logic that the classic and consumer protocols share.
//!
//! The protocol determines the member's target assignment. [`Membership::reconcile`] moves the current assignment to
//! the target in a [`Handover`]: it revokes the surplus partitions, then announces the new ones. The protocol continues
//! only when the application has handled these notifications.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use crate::client::metadata::Metadata;
use crate::config::{Behaviour, GroupProtocol, millis};
use crate::machine::Instant;
use crate::protocol::{ErrorCode, LeaveGroupRequest};
use crate::types::{GroupEpoch, GroupId, MemberId, PartitionIndex, TopicName, TopicPartition};

use super::assignment::Assigned;
use super::step::{Action, GroupRequestKind, Step};
use super::{ConsumerNotice, Rebalance};

mod classic;
mod consumer;
mod next;
mod reconcile;

use classic::Classic;
use consumer::Heartbeating;
pub(super) use next::Next;
use reconcile::Handover;

/// A consumer's membership in its group.
pub(super) struct Membership {
    group: GroupId,
    /// The subscribed topics, sorted and without duplicates. For a classic member with a pattern, the matching topics.
    topics: Vec<TopicName>,
    pattern: Option<String>,
    protocol: Protocol,
    status: Status,
    /// The pending rebalance notifications, oldest first. The application may be handling the first.
    notices: VecDeque<Rebalance>,
    handover: Handover,
    /// Whether there is a new assignment that the application has not been notified of.
    has_new_target: bool,
    /// Whether the target or the owned partitions have changed since the two were last compared.
    is_dirty: bool,
    /// A group leader runs the assignor only once `Metadata::responses` reaches this count, so its metadata is fresh.
    assigns_after: u64,
    /// When to check next for added partitions, in libraries that do so on a timer.
    watches_at: Instant,
    /// The pending check for added partitions runs once `Metadata::responses` reaches this count.
    watches_after: Option<u64>,
    /// The time by which the application must poll again.
    poll_deadline: Instant,
    /// For a classic member, the generation whose assignment it last adopted. In the consumer protocol, the membership
    /// that it last lost.
    former_member: Option<(MemberId, GroupEpoch)>,
}

enum Protocol {
    Classic(Classic),
    Consumer(Heartbeating),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Status {
    /// A member, or joining.
    Active,
    /// The application did not poll within `max.poll.interval.ms`. The consumer stays out of the group until the next
    /// poll.
    PollTimedOut,
    /// Stopped by a fatal error.
    Failed,
}

/// A member's target assignment, by topic name (classic protocol) or by topic id (consumer protocol).
enum Target<'a> {
    Named(&'a [(TopicName, PartitionIndex)]),
    Ids(&'a [TopicPartition]),
}

impl Target<'_> {
    fn has(&self, partition: &Assigned) -> bool {
        match self {
            Target::Named(target) => {
                let mut named = target.iter();
                named.any(|(topic, index)| *topic == partition.topic && *index == partition.partition)
            }
            Target::Ids(target) => partition.id().is_some_and(|id| target.contains(&id)),
        }
    }
}

/// A member's recurring tasks.
#[derive(Clone, Copy)]
pub(super) enum Task {
    /// Classic: send heartbeats.
    Heartbeat,
    /// Classic: process the JoinGroup response.
    ReadJoinResponse,
    /// Classic: run the assignor, if this member is the leader.
    Assign,
    /// Classic: reconcile with the target, or rejoin.
    Rebalance,
    /// Consumer protocol: reconcile with the target.
    Reconcile,
    /// Consumer protocol: join, or report the owned partitions.
    ConsumerHeartbeat,
}

impl Membership {
    /// Creates a membership that has yet to join. It inherits the pending notifications of a `former` one, so that the
    /// application still learns what was lost.
    pub fn new(
        step: &mut Step<'_>,
        group: GroupId,
        topics: Vec<TopicName>,
        pattern: Option<String>,
        former: Option<Membership>,
    ) -> Membership {
        Membership {
            group,
            topics,
            pattern,
            protocol: match step.config.group_protocol {
                GroupProtocol::Classic => Protocol::Classic(Classic::new(step.config)),
                GroupProtocol::Consumer => Protocol::Consumer(Heartbeating::new(step.rng)),
            },
            status: Status::Active,
            former_member: former.as_ref().and_then(Membership::last_member),
            notices: former.map(|former| former.notices).unwrap_or_default(),
            handover: Handover::None,
            has_new_target: false,
            is_dirty: true,
            assigns_after: 0,
            watches_at: step.now + millis(step.config.metadata_max_age_ms),
            watches_after: None,
            poll_deadline: step.now + millis(step.config.max_poll_interval_ms),
        }
    }

    /// Whether the consumer is a member or is joining.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.status == Status::Active
    }

    pub fn has_failed(&self) -> bool {
        self.status == Status::Failed
    }

    /// Whether no notification is pending and no handover is in progress.
    pub fn is_idle(&self) -> bool {
        self.notices.is_empty() && matches!(self.handover, Handover::None)
    }

    /// Whether this is a classic member that is about to rejoin.
    pub fn is_rejoining(&self) -> bool {
        matches!(&self.protocol, Protocol::Classic(classic) if classic.must_rejoin() || self.has_new_target)
    }

    /// Whether this is a classic member that is in a generation, and not joining the next.
    pub fn has_joined(&self) -> bool {
        matches!(&self.protocol, Protocol::Classic(classic) if classic.has_joined())
    }

    /// When a classic member's next heartbeat is due.
    pub fn heartbeat_at(&self) -> Option<Instant> {
        match &self.protocol {
            Protocol::Classic(classic) => classic.heartbeat_at(),
            Protocol::Consumer(_) => None,
        }
    }

    /// Whether a classic member has a heartbeat in flight.
    pub fn awaits_heartbeat(&self) -> bool {
        matches!(&self.protocol, Protocol::Classic(classic) if classic.awaits_heartbeat())
    }

    fn target(&self) -> Target<'_> {
        match &self.protocol {
            Protocol::Classic(classic) => Target::Named(classic.target()),
            Protocol::Consumer(heartbeating) => Target::Ids(heartbeating.target()),
        }
    }

    /// The member id and epoch, while the consumer is a member.
    pub fn member(&self) -> Option<(MemberId, GroupEpoch)> {
        match &self.protocol {
            Protocol::Classic(classic) => classic.member(),
            Protocol::Consumer(heartbeating) => heartbeating.member(),
        }
    }

    /// The membership under which the application received its records. A newer one must not be used to commit them
    /// until the application has been told which partitions it lost.
    pub fn last_member(&self) -> Option<(MemberId, GroupEpoch)> {
        let is_lost = |notice: &Rebalance| matches!(notice, Rebalance::Lost(_));
        let is_current = matches!(self.protocol, Protocol::Consumer(_)) && !self.notices.iter().any(is_lost);
        let current = self.member().filter(|_| is_current);
        current.or_else(|| self.former_member.clone())
    }

    /// The member id and epoch to commit with, or the error that prevents commits.
    pub fn committer(&self) -> Result<(MemberId, GroupEpoch), ErrorCode> {
        match &self.protocol {
            Protocol::Classic(classic) => classic.committer(),
            Protocol::Consumer(heartbeating) => heartbeating.member().ok_or(ErrorCode::UnknownMemberId),
        }
    }

    /// The member id and epoch for OffsetFetch, which only the consumer protocol sends.
    pub fn offset_reader(&self) -> Option<(MemberId, GroupEpoch)> {
        self.member().filter(|_| matches!(self.protocol, Protocol::Consumer(_)))
    }

    /// The topics whose metadata the member needs.
    pub fn watched_topics(&self) -> impl Iterator<Item = &TopicName> {
        let of_group = match &self.protocol {
            Protocol::Classic(classic) => Some(classic.group_topics()),
            Protocol::Consumer(_) => None,
        };
        self.topics.iter().chain(of_group.into_iter().flatten())
    }

    /// The tasks to run, in order. A closing member only sends heartbeats.
    pub fn tasks(&self, is_open: bool) -> &'static [Task] {
        match &self.protocol {
            _ if !self.is_active() => &[],
            Protocol::Classic(_) if is_open => {
                &[Task::Heartbeat, Task::ReadJoinResponse, Task::Assign, Task::Rebalance]
            }
            Protocol::Classic(_) => &[Task::Heartbeat],
            Protocol::Consumer(member) => match (member.has_joined(), is_open) {
                (true, true) => &[Task::Reconcile, Task::ConsumerHeartbeat],
                (true, false) | (false, true) => &[Task::ConsumerHeartbeat],
                (false, false) => &[],
            },
        }
    }

    // ---- application calls

    /// Changes the subscription. A classic member rejoins; in the consumer protocol, the next heartbeat carries the
    /// change.
    pub fn resubscribe(&mut self, topics: Vec<TopicName>, pattern: Option<String>) {
        if pattern == self.pattern && (pattern.is_some() || topics == self.topics) {
            return;
        }
        (self.topics, self.pattern) = (topics, pattern);
        self.rejoin();
    }

    /// Makes a classic member rejoin as soon as possible.
    pub fn rejoin(&mut self) {
        if let Protocol::Classic(classic) = &mut self.protocol {
            classic.rejoin();
        }
    }

    pub fn polled(&mut self, step: &Step<'_>) {
        self.poll_deadline = step.now + millis(step.config.max_poll_interval_ms);
        if self.status == Status::PollTimedOut {
            self.status = Status::Active;
        }
    }

    pub fn check_poll_interval(&mut self, step: &mut Step<'_>) {
        // In Kafka the heartbeat thread checks this timer, and that thread is paused while the member joins.
        if !self.is_active() || matches!(&self.protocol, Protocol::Classic(classic) if !classic.has_joined()) {
            return;
        }
        if step.config.trial_client.has(Behaviour::HeartbeatsFromIdleFetchers)
            && !step
                .metadata
                .brokers()
                .iter()
                .all(|broker| step.assigned.has_unfinished_from(*broker))
        {
            self.poll_deadline = step.now + millis(step.config.max_poll_interval_ms);
        }
        if self.poll_deadline > step.now {
            return step.wake_at(self.poll_deadline);
        }
        self.status = Status::PollTimedOut;
        self.leave(step);
        self.lose(step, false);
    }

    /// The next notification for the application. A failed classic member's poll returns the error first, so its
    /// partitions are reported lost only when it closes.
    pub fn rebalance(&self, is_open: bool) -> Option<&Rebalance> {
        let is_deferred = is_open && self.has_failed() && matches!(self.protocol, Protocol::Classic(_));
        self.notices.front().filter(|_| !is_deferred)
    }

    /// Leaves the group and drops all partitions, without waiting for the application or the coordinator.
    pub fn end(self, step: &mut Step<'_>) {
        self.leave(step);
        self.trace_revoked(step, step.assigned.owned().collect());
        step.assigned.take_all();
    }

    // ---- coordinator interaction

    /// Sends a leave request, if the protocol calls for one. Returns false if the coordinator cannot know this member.
    pub fn leave(&self, step: &mut Step<'_>) -> bool {
        let (group, instance) = (self.group.clone(), step.instance());
        let request = match &self.protocol {
            Protocol::Classic(classic) => match classic.id().cloned() {
                None => return false,
                Some(_) if instance.is_some() => None,
                member => {
                    let request = LeaveGroupRequest {
                        group,
                        member,
                        instance,
                    };
                    Some(request.into())
                }
            },
            Protocol::Consumer(heartbeating) => match heartbeating.leave_request(group, instance) {
                None => return false,
                Some(request) => Some(request.into()),
            },
        };
        step.send(GroupRequestKind::Leave(request.map(Box::new)));
        true
    }

    /// Performs the follow-up to a coordinator's response.
    pub fn apply_next(&mut self, step: &mut Step<'_>, next: Next) {
        match next {
            Next::Wait | Next::Continue(_) => {}
            Next::Lead => {
                step.push(Action::WatchTopics);
                if step.config.trial_client.has(Behaviour::RefreshesBeforeAssigning) {
                    self.assigns_after = step.metadata.responses() + 1;
                    step.push(Action::RefreshMetadata);
                }
            }
            Next::Sync => step.send(GroupRequestKind::Sync(Vec::new())),
            Next::Assigned => (self.is_dirty, self.has_new_target) = (true, true),
            Next::JoinLater(_) | Next::HeartbeatLater(_) => self.retry_later(step),
            Next::Lost { keeps_id } => self.lose(step, keeps_id),
            Next::Denied(error) => {
                step.push(Action::Notify(ConsumerNotice::Error(error)));
                self.retry_later(step);
            }
            Next::Failed(error) => self.fail(step, error),
        }
    }

    /// Schedules the next join or heartbeat after a backoff.
    pub fn retry_later(&mut self, step: &mut Step<'_>) {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.join_after_failure(step.retry_at(classic.failures())),
            Protocol::Consumer(heartbeating) => heartbeating.failed(step.retry_at(heartbeating.failures())),
        }
    }

    /// Handles new metadata, which may resolve or change the target. A classic member rejoins if its pattern now
    /// matches different topics.
    pub fn follow_metadata(&mut self, metadata: &Metadata) {
        self.is_dirty = true;
        if let (Protocol::Classic(classic), Some(_)) = (&mut self.protocol, &self.pattern)
            && let Some(topics) = metadata.matching()
            && topics != self.topics
        {
            self.topics = topics;
            classic.rejoin();
        }
    }

    /// Handles the result of a commit sent in `epoch`. Only a classic member reacts to it.
    pub fn on_commit_result(&mut self, epoch: GroupEpoch, error: ErrorCode) -> Option<Next> {
        let Protocol::Classic(classic) = &mut self.protocol else {
            return None;
        };
        let is_current = classic.committer().is_ok_and(|(_, current)| current == epoch);
        is_current.then(|| classic.commit_refused(error))
    }
}
