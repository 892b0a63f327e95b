//! The consumer in its group: turns application calls into steps of the [`Session`], and performs their actions.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use crate::client::network::Reply;
use crate::config::{Behaviour, GroupProtocol, Library, millis};
use crate::machine::{Channel, Instant, Now};
use crate::protocol::{ErrorCode, OffsetAndMetadata, Request, Response};
use crate::sorted::SortedSet;
use crate::topic_pattern::{InvalidPattern, TopicPattern};
use crate::types::{GroupEpoch, Listener, MemberId, NodeId, TopicName, TopicPartition};

use super::commits::{CommitReason, Offsets, commits_in_background};
use super::membership::Membership;
use super::pending::{PendingGroupRequest, PendingRequest};
use super::session::Session;
use super::step::{Action, Step};
use super::{CommitId, Consumer, ConsumerGroupMetadata, ConsumerNotice, Rebalance};

/// How much longer than the rebalance timeout a JoinGroup waits for its response (`JOIN_GROUP_TIMEOUT_LAPSE`).
const JOIN_TIMEOUT_LAPSE: Duration = Duration::from_secs(5);
/// kafka-go's `ConsumerGroupConfig.Timeout`, which users of a `Reader` cannot set.
const KAFKA_GO_GROUP_TIMEOUT: Duration = Duration::from_secs(5);

impl Consumer {
    /// Subscribes to these topics as a member of `group.id`. A manual assignment is dropped, and partitions from an
    /// earlier subscription are revoked gracefully. The consumer waits for topics that do not exist yet.
    pub fn subscribe(&mut self, now: Now, topics: Vec<TopicName>) {
        self.metadata.set_pattern(None, false);
        let topics: SortedSet<TopicName> = topics.into_iter().collect();
        self.begin_subscription(now, topics.into_iter().collect(), None);
    }

    /// Subscribes to the topics whose whole names match a regular expression. A classic member matches it against each
    /// Metadata response itself, excluding internal topics. In the consumer protocol the coordinator does the matching
    /// (KIP-848), and rejects an invalid pattern with INVALID_REGULAR_EXPRESSION, reported as
    /// [`GroupFailed`](super::ConsumerNotice::GroupFailed).
    pub fn subscribe_pattern(&mut self, now: Now, pattern: &str) -> Result<(), InvalidPattern> {
        let is_server_side = self.config.group_protocol == GroupProtocol::Consumer;
        let compiled = match TopicPattern::new(pattern) {
            Ok(compiled) => Some(compiled),
            Err(_) if is_server_side => None,
            Err(error) => return Err(error),
        };
        self.metadata.set_pattern(compiled, is_server_side);
        self.begin_subscription(now, Vec::new(), Some(pattern.into()));
        Ok(())
    }

    fn begin_subscription(&mut self, now: Now, topics: Vec<TopicName>, pattern: Option<String>) {
        let now = self.record_time(now);
        if self.step(now, |session, step| session.subscribe(step, topics, pattern)) {
            self.pump(now);
        }
    }

    /// The longest time between polls before the application is considered dead (`max.poll.interval.ms`).
    pub fn max_poll_interval(&self) -> Duration {
        millis(self.config.max_poll_interval_ms)
    }

    /// Signals the start of a poll. This proves that the application is alive, lets rebalances proceed, and marks the
    /// previous records as processed so that they may be auto-committed. An application that blocks in one poll for
    /// longer than `max.poll.interval.ms` must call this again meanwhile.
    pub fn polled(&mut self, now: Now) {
        let now = self.record_time(now);
        self.assigned.finish_poll();
        if self.session.group().is_some() {
            self.step_in_poll(now, Session::polled);
        }
    }

    /// Whether a rebalance waits for the next [`Consumer::polled`].
    #[inline]
    pub fn needs_poll(&self) -> bool {
        self.needs_poll
    }

    /// Whether a rebalance can proceed between polls, provided that the application has no rebalance listener. True in
    /// the consumer protocol without auto-commit, and in some libraries.
    pub fn rebalances_in_background(&self) -> bool {
        self.config.group_protocol == GroupProtocol::Consumer && !self.config.enable_auto_commit
            || self.config.trial_client.has(Behaviour::BackgroundRebalances)
    }

    /// The rebalance notification that the application must handle before it gets more records.
    #[inline]
    pub fn rebalance(&self) -> Option<&Rebalance> {
        self.session.membership()?.rebalance(self.session.is_open())
    }

    /// Signals that the application has handled the notification from [`Consumer::rebalance`].
    pub fn rebalance_done(&mut self, now: Now) {
        let now = self.record_time(now);
        if self.session.membership().is_some() {
            self.step_in_poll(now, Session::rebalance_done);
        }
    }

    /// The consumer's member id and epoch, while it is a group member.
    pub fn group_metadata(&self) -> Option<(MemberId, GroupEpoch)> {
        self.session.membership()?.member()
    }

    /// The metadata that a transactional producer needs to commit this consumer's offsets, or `None` without
    /// `group.id`. Like Kafka's `groupMetadata`, it describes the last membership even after that has ended.
    pub fn transactional_group_metadata(&self) -> Option<ConsumerGroupMetadata> {
        let (member, generation) = self.session.membership().and_then(Membership::last_member).unzip();
        Some(ConsumerGroupMetadata {
            group: self.session.group()?.clone(),
            member,
            generation: generation.unwrap_or(GroupEpoch::NONE),
            instance: self.config.group_instance_id.as_deref().map(Into::into),
        })
    }

    /// Commits `offsets`, or all current positions, like Kafka's `commitSync`: it retries for up to
    /// `default.api.timeout.ms` while the coordinator is unavailable. The result arrives as a notice.
    pub fn commit(&mut self, now: Now, offsets: Option<Vec<(TopicPartition, OffsetAndMetadata)>>) -> CommitId {
        self.begin_commit(now, offsets, CommitReason::Sync)
    }

    /// Commits like Kafka's `commitAsync`: without waiting for earlier commits, and without retries.
    pub fn commit_async(&mut self, now: Now, offsets: Option<Vec<(TopicPartition, OffsetAndMetadata)>>) -> CommitId {
        self.begin_commit(now, offsets, CommitReason::Async)
    }

    fn begin_commit(&mut self, now: Now, offsets: Option<Offsets>, reason: CommitReason) -> CommitId {
        let now = self.record_time(now);
        let id = self.step(now, |session, step| session.commit(step, offsets, reason));
        self.pump(now);
        id
    }

    /// Starts closing: commits if auto-commit is on, revokes all partitions, and leaves the group. A static member of
    /// the classic protocol does not leave, so that it can return within its session timeout. Keep handling
    /// [`Consumer::rebalance`] until [`Consumer::is_closed`], after which the consumer produces no more output.
    pub fn close(&mut self, now: Now) {
        let now = self.record_time(now);
        if self.session.is_open() {
            self.assigned.finish_poll();
            self.step(now, Session::close);
            self.pump(now);
        }
    }

    /// Whether [`Consumer::close`] has completed or timed out.
    pub fn is_closed(&self) -> bool {
        self.session.is_closed()
    }

    /// Performs all group work that is due.
    pub(super) fn pump_group(&mut self, now: Instant) {
        self.step(now, Session::follow_application);
        if !self.session.is_open() {
            self.step(now, Session::pump_closing);
        }
        if self.session.group().is_none() || self.is_closed() {
            return;
        }
        for task in self.session.tasks() {
            self.step(now, |session, step| session.run_task(step, *task));
        }
        if commits_in_background(&self.config) {
            self.step(now, Session::commit_on_timer);
        }
        while self.step(now, Session::pump_commits) && self.ready_coordinator(now).is_some() {}
        self.fetch_committed(now);
        self.find_coordinator(now);
    }

    /// Runs a session step as part of a poll, followed by all work that was waiting for a poll.
    fn step_in_poll(&mut self, now: Instant, run: impl FnOnce(&mut Session, &mut Step<'_>)) {
        self.is_polling = true;
        self.step(now, run);
        self.pump(now);
        self.is_polling = false;
    }

    /// Runs a session step, and performs the actions that it requests.
    pub(super) fn step<T>(&mut self, now: Instant, run: impl FnOnce(&mut Session, &mut Step<'_>) -> T) -> T {
        let mut step = Step {
            now,
            config: &self.config,
            quirks: &self.quirks,
            metadata: &self.metadata,
            assigned: &mut self.assigned,
            backoff: &self.retry_backoff,
            rng: &mut self.rng,
            is_polling: self.is_polling,
            needs_poll: self.needs_poll,
            actions: Vec::new(),
            wake: self.wake,
        };
        let result = run(&mut self.session, &mut step);
        (self.wake, self.needs_poll) = (step.wake, step.needs_poll);
        let actions = step.actions;
        if !actions.is_empty() {
            self.perform_all(now, actions);
        }
        result
    }

    /// Not inlined, because `step` is instantiated many times and most steps have no actions.
    #[inline(never)]
    fn perform_all(&mut self, now: Instant, actions: Vec<Action>) {
        for action in actions {
            self.perform(now, action);
        }
    }

    fn perform(&mut self, now: Instant, action: Action) {
        match action {
            Action::Send(kind) => {
                let Some(to) = self.ready_coordinator(now) else {
                    return self.step(now, |session, step| session.not_sent(step, &kind));
                };
                if let Some((request, pending_group)) = self.step(now, |session, step| session.request(step, kind)) {
                    self.send_to_coordinator(
                        now,
                        to,
                        request,
                        PendingRequest::Group {
                            to,
                            pending: pending_group,
                        },
                    );
                }
            }
            Action::Abandon(node) => self.network.abandon((node, Channel::Coordinator)),
            Action::UpdateMetadata => self.metadata.request_update(),
            Action::RefreshMetadata => self.metadata.refresh_now(),
            Action::WatchTopics => self.watch_topics(),
            Action::Notify(notice) => self.notices.push_back(notice),
            Action::Trace(event) => self.out.trace(event),
        }
    }

    /// Sends FindCoordinator to any broker, if the session needs a lookup.
    fn find_coordinator(&mut self, now: Instant) {
        let Some(due) = self.session.lookup_at(&self.assigned) else {
            return;
        };
        if due > now {
            return self.wake_at(due);
        }
        let mut cx = context!(self, now);
        if let Some(node) = self.metadata.any_broker(&mut cx, &mut self.network)
            && let Some(request) = self.session.begin_lookup()
        {
            let to = (node, Channel::Client);
            self.network
                .request(&mut cx, to, request.into(), PendingRequest::Coordinator);
        } else if let Some(at) = self.metadata.next_request_at(&self.network, Some(now), None) {
            self.wake_at(at);
        }
    }

    pub(super) fn coordinator_found(&mut self, now: Instant, reply: Reply) {
        let found = match reply {
            Reply::Response(Response::FindCoordinator(response)) => {
                self.throw_unless_retriable(response.error);
                self.step(now, |session, step| session.join_refused(step, response.error));
                response.coordinator.filter(|_| response.error.is_ok())
            }
            Reply::Response(_) | Reply::Lost(_) => None,
        };
        if let Some((node, endpoint)) = found {
            self.out.learn(node, Listener::Broker, endpoint);
        }
        let node = found.map(|(node, _)| node);
        self.step(now, |session, step| session.end_lookup(step, node));
    }

    /// Makes the next poll fail with this error, unless Kafka would retry it.
    pub(super) fn throw_unless_retriable(&mut self, error: ErrorCode) {
        if !error.is_ok() && !error.is_retriable() {
            self.notices.push_back(ConsumerNotice::Error(error));
        }
    }

    /// The coordinator, if it is known and may be sent a request now.
    pub(super) fn ready_coordinator(&mut self, now: Instant) -> Option<NodeId> {
        let node = self.session.coordinator()?;
        let peer = (node, Channel::Coordinator);
        let ready_at = self.network.ready_at(peer)?.max(self.session.paused_until());
        if ready_at > now {
            self.wake_at(ready_at);
            return None;
        }
        self.network.ready(&mut context!(self, now), peer).then_some(node)
    }

    /// Sends a request to the coordinator, over a dedicated connection.
    pub(super) fn send_to_coordinator(&mut self, now: Instant, to: NodeId, request: Request, pending: PendingRequest) {
        let mut timeout = match self.config.trial_client {
            // Each heartbeat extends the deadline of the connection, and so of a commit that waits on it.
            Library::KafkaGo if matches!(request, Request::OffsetCommit(_)) => {
                KAFKA_GO_GROUP_TIMEOUT + millis(self.config.heartbeat_interval_ms)
            }
            // A heartbeat may wait behind a commit, which the coordinator times out after the same five seconds, so add
            // a margin.
            Library::KafkaGo => KAFKA_GO_GROUP_TIMEOUT + Duration::from_millis(500),
            _ => millis(self.config.request_timeout_ms),
        };
        if let PendingRequest::Group {
            pending: pending_group, ..
        } = &pending
            && matches!(pending_group, PendingGroupRequest::Join { .. })
        {
            timeout = timeout.max(millis(self.config.rebalance_timeout_ms()) + JOIN_TIMEOUT_LAPSE);
        }
        let to = (to, Channel::Coordinator);
        self.network
            .request_within(&mut context!(self, now), timeout, to, request, pending);
    }

    /// Tracks the metadata of exactly the topics that are assigned or that the membership watches.
    pub(super) fn watch_topics(&mut self) {
        let mut needed: SortedSet<TopicName> = self.assigned.iter().map(|assigned| assigned.topic.clone()).collect();
        if let Some(membership) = self.session.membership() {
            needed.extend(membership.watched_topics().cloned());
        }
        for topic in &needed {
            self.metadata.add_topic(topic);
        }
        self.metadata.retain(|topic| needed.contains(topic));
    }
}
