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

use super::asked::{Asked, GroupAsked};
use super::commits::{Occasion, Offsets, commits_in_background};
use super::membership::Membership;
use super::session::Session;
use super::step::{Action, Step};
use super::{CommitId, Consumer, ConsumerGroupMetadata, ConsumerNotice, Rebalance};

/// How much longer than the rebalance timeout a JoinGroup waits for its answer (`JOIN_GROUP_TIMEOUT_LAPSE`).
const JOIN_TIMEOUT_LAPSE: Duration = Duration::from_secs(5);
/// `ConsumerGroupConfig.Timeout`, which a `Reader` does not let its users set.
const KAFKA_GO_GROUP_TIMEOUT: Duration = Duration::from_secs(5);

impl Consumer {
    /// Shares the partitions of these topics with the other members of `group.id`. What was assigned by hand is given
    /// up; what was owned by an earlier subscription is handed over gracefully. Topics that do not exist yet are
    /// waited for.
    pub fn subscribe(&mut self, now: Now, topics: Vec<TopicName>) {
        self.metadata.want_matching(None, false);
        let topics: SortedSet<TopicName> = topics.into_iter().collect();
        self.begin_subscription(now, topics.into_iter().collect(), None);
    }

    /// Shares the partitions of the topics whose whole names match a regular expression. A classic member looks for them
    /// itself in each metadata answer, and leaves the cluster's own out; in the consumer protocol the coordinator does
    /// (KIP-848), and refuses what is no pattern (INVALID_REGULAR_EXPRESSION, as
    /// [`GroupFailed`](super::ConsumerNotice::GroupFailed)).
    pub fn subscribe_pattern(&mut self, now: Now, pattern: &str) -> Result<(), InvalidPattern> {
        let is_looked_for_by_coordinator = self.config.group_protocol == GroupProtocol::Consumer;
        let compiled = match TopicPattern::new(pattern) {
            Ok(compiled) => Some(compiled),
            Err(_) if is_looked_for_by_coordinator => None,
            Err(error) => return Err(error),
        };
        self.metadata.want_matching(compiled, is_looked_for_by_coordinator);
        self.begin_subscription(now, Vec::new(), Some(pattern.into()));
        Ok(())
    }

    fn begin_subscription(&mut self, now: Now, topics: Vec<TopicName>, pattern: Option<String>) {
        let now = self.note(now);
        if self.step(now, |session, step| session.subscribe(step, topics, pattern)) {
            self.pump(now);
        }
    }

    /// An application that does not poll for longer than this is taken for dead (`max.poll.interval.ms`).
    pub fn max_poll_interval(&self) -> Duration {
        millis(self.config.max_poll_interval_ms)
    }

    /// The application polls: it is alive, takes part in rebalances, and is done with what it got before, so that
    /// positions may be committed automatically (`enable.auto.commit`). One that waits in its poll for longer than
    /// `max.poll.interval.ms` says so again in between.
    pub fn polled(&mut self, now: Now) {
        let now = self.note(now);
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

    /// Whether only a listener makes rebalances wait for the application: in the consumer protocol without auto-commit,
    /// and in some libraries.
    pub fn rebalances_in_background(&self) -> bool {
        self.config.group_protocol == GroupProtocol::Consumer && !self.config.enable_auto_commit
            || self.config.trial_client.has(Behaviour::BackgroundRebalances)
    }

    /// What the application must be notified of next, before it gets more records.
    #[inline]
    pub fn rebalance(&self) -> Option<&Rebalance> {
        self.session.membership()?.rebalance(self.session.is_open())
    }

    /// The application is done with the rebalance that [`Consumer::rebalance`] announces.
    pub fn rebalance_done(&mut self, now: Now) {
        let now = self.note(now);
        if self.session.membership().is_some() {
            self.step_in_poll(now, Session::rebalance_done);
        }
    }

    /// Its member id and epoch, while it is a member.
    pub fn group_metadata(&self) -> Option<(MemberId, GroupEpoch)> {
        self.session.membership()?.member()
    }

    /// What a transactional producer needs to commit this consumer's offsets; `None` without `group.id`. As Kafka's
    /// `groupMetadata`, it names the last membership also when that has ended.
    pub fn transactional_group_metadata(&self) -> Option<ConsumerGroupMetadata> {
        let (member, generation) = self.session.membership().and_then(Membership::last_member).unzip();
        Some(ConsumerGroupMetadata {
            group: self.session.group()?.clone(),
            member,
            generation: generation.unwrap_or(GroupEpoch::NONE),
            instance: self.config.group_instance_id.as_deref().map(Into::into),
        })
    }

    /// Commits these positions, or all current ones, as Kafka's `commitSync` does: it retries within `default.api.timeout.ms`
    /// while the coordinator is unavailable. Its end comes as a notice.
    pub fn commit(&mut self, now: Now, offsets: Option<Vec<(TopicPartition, OffsetAndMetadata)>>) -> CommitId {
        self.begin_commit(now, offsets, Occasion::Sync)
    }

    /// The same as Kafka's `commitAsync`: it does not wait for earlier commits, and is never retried.
    pub fn commit_async(&mut self, now: Now, offsets: Option<Vec<(TopicPartition, OffsetAndMetadata)>>) -> CommitId {
        self.begin_commit(now, offsets, Occasion::Async)
    }

    fn begin_commit(&mut self, now: Now, offsets: Option<Offsets>, occasion: Occasion) -> CommitId {
        let now = self.note(now);
        let id = self.step(now, |session, step| session.commit(step, offsets, occasion));
        self.pump(now);
        id
    }

    /// Commits if auto-commit is on, gives up all partitions gracefully, and leaves its group. A static member of
    /// the classic protocol does not leave: it may come back within its session timeout. Go on with what
    /// [`Consumer::rebalance`] announces until [`Consumer::is_closed`]; after that nothing comes from it any more.
    pub fn close(&mut self, now: Now) {
        let now = self.note(now);
        if self.session.is_open() {
            self.assigned.finish_poll();
            self.step(now, Session::close);
            self.pump(now);
        }
    }

    /// Whether [`Consumer::close`] has finished: answered, or timed out.
    pub fn is_closed(&self) -> bool {
        self.session.is_closed()
    }

    // ---- what drives the session

    /// Does what is due about the group.
    pub(super) fn pump_group(&mut self, now: Instant) {
        self.step(now, Session::follow_application);
        if !self.session.is_open() {
            self.step(now, Session::pump_closing);
        }
        if self.session.group().is_none() || self.is_closed() {
            return;
        }
        for duty in self.session.duties() {
            self.step(now, |session, step| session.attend(step, *duty));
        }
        if commits_in_background(&self.config) {
            self.step(now, Session::commit_on_timer);
        }
        while self.step(now, Session::pump_commits) && self.ready_coordinator(now).is_some() {}
        self.fetch_committed(now);
        self.find_coordinator(now);
    }

    /// Lets the session take a step on the application's thread, and does all that waited for that.
    fn step_in_poll(&mut self, now: Instant, take: impl FnOnce(&mut Session, &mut Step<'_>)) {
        self.is_polling = true;
        self.step(now, take);
        self.pump(now);
        self.is_polling = false;
    }

    /// Lets the session take a step, and does what it wants.
    pub(super) fn step<T>(&mut self, now: Instant, take: impl FnOnce(&mut Session, &mut Step<'_>) -> T) -> T {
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
        let result = take(&mut self.session, &mut step);
        (self.wake, self.needs_poll) = (step.wake, step.needs_poll);
        let actions = step.actions;
        if !actions.is_empty() {
            self.perform_all(now, actions);
        }
        result
    }

    /// Out of line, because `step` has many copies and most steps have no action.
    #[inline(never)]
    fn perform_all(&mut self, now: Instant, actions: Vec<Action>) {
        for action in actions {
            self.perform(now, action);
        }
    }

    fn perform(&mut self, now: Instant, action: Action) {
        match action {
            Action::Ask(question) => {
                let Some(to) = self.ready_coordinator(now) else {
                    return self.step(now, |session, step| session.not_asked(step, &question));
                };
                if let Some((request, what)) = self.step(now, |session, step| session.request(step, question)) {
                    self.ask_coordinator(now, to, request, Asked::Group { to, what });
                }
            }
            Action::GiveUp(node) => self.network.give_up((node, Channel::Coordinator)),
            Action::UpdateMetadata => self.metadata.request_update(),
            Action::RefreshMetadata => self.metadata.refresh_now(),
            Action::WatchTopics => self.watch_topics(),
            Action::Notify(notice) => self.notices.push_back(notice),
            Action::Trace(event) => self.out.trace(event),
        }
    }

    /// Asks any broker who the coordinator is, if the session wants to know.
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
            self.network.request(&mut cx, to, request.into(), Asked::Coordinator);
        } else if let Some(at) = self.metadata.asks_at(&self.network, Some(now), None) {
            self.wake_at(at);
        }
    }

    pub(super) fn coordinator_found(&mut self, now: Instant, reply: Reply) {
        let found = match reply {
            Reply::Answer(Response::FindCoordinator(answer)) => {
                self.throw_unless_retriable(answer.error);
                self.step(now, |session, step| session.join_refused(step, answer.error));
                answer.coordinator.filter(|_| answer.error.is_ok())
            }
            Reply::Answer(_) | Reply::Lost(_) => None,
        };
        if let Some((node, endpoint)) = found {
            self.out.learn(node, Listener::Broker, endpoint);
        }
        let node = found.map(|(node, _)| node);
        self.step(now, |session, step| session.end_lookup(step, node));
    }

    /// Has the next poll fail with an error that Kafka does not retry by itself.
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

    /// Sends the coordinator a request, over a connection of its own.
    pub(super) fn ask_coordinator(&mut self, now: Instant, to: NodeId, request: Request, asked: Asked) {
        let mut timeout = match self.config.trial_client {
            // Each heartbeat extends the deadline of the connection, and so of a commit that waits on it.
            Library::KafkaGo if matches!(request, Request::OffsetCommit(_)) => {
                KAFKA_GO_GROUP_TIMEOUT + millis(self.config.heartbeat_interval_ms)
            }
            // The heartbeat may wait behind a commit that the coordinator itself gives up after as long.
            Library::KafkaGo => KAFKA_GO_GROUP_TIMEOUT + Duration::from_millis(500),
            _ => millis(self.config.request_timeout_ms),
        };
        if let Asked::Group { what, .. } = &asked
            && matches!(what, GroupAsked::Join { .. })
        {
            timeout = timeout.max(millis(self.config.rebalance_timeout_ms()) + JOIN_TIMEOUT_LAPSE);
        }
        let to = (to, Channel::Coordinator);
        self.network
            .request_within(&mut context!(self, now), timeout, to, request, asked);
    }

    /// Asks for the metadata of all topics that matter, and of no others.
    pub(super) fn watch_topics(&mut self) {
        let mut wanted: SortedSet<TopicName> = self.assigned.iter().map(|assigned| assigned.topic.clone()).collect();
        if let Some(membership) = self.session.membership() {
            wanted.extend(membership.watched_topics().cloned());
        }
        for topic in &wanted {
            self.metadata.want(topic);
        }
        self.metadata.retain(|topic| wanted.contains(topic));
    }
}
