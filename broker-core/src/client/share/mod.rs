//! The share consumer: a member of a share group, which acquires records and acknowledges them one by one (KIP-932).

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use crate::backoff::Backoff;
use crate::client::metadata::Metadata;
use crate::client::network::{Network, Reply};
use crate::config::{AcknowledgementMode, ConsumerConfig, millis};
use crate::machine::{Input, Instant, Machine, Now, Outbox, Output, earliest};
use crate::protocol::{AcknowledgeType, Codecs, ErrorCode};
use crate::random::Random;
use crate::sorted::SortedMap;
use crate::types::{ClientId, Endpoint, GroupId, NodeId, Offset, Timestamp, TopicId, TopicName, TopicPartition};

mod acknowledgements;
mod held;
mod membership;
mod output;
mod requests;
mod responses;
mod session;

use acknowledgements::Acknowledgements;
use held::{Held, Source};
use membership::Membership;
pub use output::{ShareError, ShareNotice, ShareRecord};
use session::{PendingAcks, SendMode, Session};

/// The maximum number of requests in flight to one broker (a constant in the Java consumer).
const MAX_IN_FLIGHT: usize = 100;
/// How long Java's `close()` waits for the brokers.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// A share consumer: the semantics of Java's `KafkaShareConsumer` without its threads.
///
/// An application's poll calls [`ShareConsumer::begin_poll`], and then [`ShareConsumer::continue_poll`] whenever
/// [`ShareConsumer::can_continue_poll`] is true, until it gets records or times out. After each call, and after
/// [`Machine::handle`], drain [`Machine::poll`] and [`ShareConsumer::next_notice`], and check [`Machine::deadline`].
///
/// The consumer starts fetching when a poll finds no records, and stops when the first broker returns some. Records
/// that other brokers return afterwards wait for the next poll, while their acquisition locks run down. Each broker has
/// one request in flight at a time, so a commit waits behind a parked fetch, and no fetch is sent during a commit.
pub struct ShareConsumer {
    config: ConsumerConfig,
    codecs: Codecs,
    rng: Random,
    out: Outbox,
    network: Network<PendingRequest>,
    metadata: Metadata,
    retry_backoff: Backoff,
    membership: Membership,
    sessions: SortedMap<NodeId, Session>,
    held: Held,
    /// The names of all topics ever fetched from, including deleted ones.
    names: SortedMap<TopicId, TopicName>,
    wants_records: bool,
    /// In `record_limit` mode, the one broker whose fetch may acquire records.
    fetching_from: Option<NodeId>,
    /// The first error of the last synchronous commit.
    commit_error: Option<ErrorCode>,
    /// The error that the next poll returns.
    poll_error: Option<ErrorCode>,
    notices: VecDeque<ShareNotice>,
    lifecycle: Lifecycle,
    /// The wall clock time of the current input or call.
    wall: Timestamp,
    /// The next deadline of the consumer's own timers.
    wake: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Lifecycle {
    Open,
    Closing { until: Instant },
    Closed,
}

/// The purpose of a request in flight.
#[derive(Clone, Copy)]
enum PendingRequest {
    Metadata,
    Membership,
    Session(NodeId),
}

impl ShareConsumer {
    /// Creates a consumer in `group` with the given bootstrap brokers.
    pub fn new(group: GroupId, config: ConsumerConfig, bootstrap: Vec<(NodeId, Endpoint)>, mut rng: Random) -> Self {
        let retry_backoff = Backoff::from_millis(config.retry_backoff_ms, config.retry_backoff_max_ms);
        let reconnect = Backoff::from_millis(config.reconnect_backoff_ms, config.reconnect_backoff_max_ms);
        let mut out = Outbox::with_set_up_timeout(
            millis(config.socket_connection_setup_timeout_ms),
            millis(config.socket_connection_setup_timeout_max_ms),
        )
        .with_client_id(ClientId::from(config.client_id.as_deref().unwrap_or("consumer")));
        let max_age = millis(config.metadata_max_age_ms);
        let max_idle = millis(config.connections_max_idle_ms);
        ShareConsumer {
            network: Network::new(millis(config.request_timeout_ms), max_idle, reconnect, MAX_IN_FLIGHT),
            metadata: Metadata::new(
                &mut out,
                bootstrap,
                max_age,
                retry_backoff,
                config.allow_auto_create_topics,
            ),
            membership: Membership::new(group, &mut rng),
            config,
            codecs: Codecs::NONE,
            rng,
            out,
            retry_backoff,
            sessions: SortedMap::new(),
            held: Held::default(),
            names: SortedMap::new(),
            wants_records: false,
            fetching_from: None,
            commit_error: None,
            poll_error: None,
            notices: VecDeque::new(),
            lifecycle: Lifecycle::Open,
            wall: Timestamp::NONE,
            wake: None,
        }
    }

    /// Adds the host's codecs, without which the consumer cannot read compressed records.
    pub fn with_codecs(mut self, codecs: Codecs) -> ShareConsumer {
        self.codecs = codecs;
        self
    }

    /// Replaces the subscription. The next poll joins the group; an empty subscription leaves it.
    pub fn subscribe(&mut self, now: Now, topics: Vec<TopicName>) {
        let now = self.record_time(now);
        self.metadata.retain(|name| topics.contains(name));
        topics.iter().for_each(|name| self.metadata.add_topic(name));
        self.membership.subscribe(topics);
        self.pump(now);
    }

    /// Sends the acknowledgements of the last poll. Returns the buffered records, or starts fetching if there are none.
    pub fn begin_poll(&mut self, now: Now) -> Result<Vec<ShareRecord>, ShareError> {
        let now = self.record_time(now);
        self.accept_implicitly();
        if !self.held.is_acknowledged() {
            return Err(ShareError::Unacknowledged);
        }
        if self.membership.topics.is_empty() {
            return Err(ShareError::NotSubscribed);
        }
        let acknowledged = self.held.take_acknowledged();
        let result = self.deliver(now);
        if result
            .as_ref()
            .is_ok_and(|records| records.is_empty() || self.held.is_renewing())
        {
            self.wants_records = true;
            self.enqueue(now, acknowledged, SendMode::Piggyback);
        } else {
            self.enqueue(now, acknowledged, SendMode::Async);
        }
        self.pump(now);
        result
    }

    /// Whether a poll that is waiting should call [`ShareConsumer::continue_poll`].
    pub fn can_continue_poll(&self) -> bool {
        self.held.can_deliver() || self.poll_error.is_some() || self.membership.failure().is_some()
    }

    /// The records that have arrived for a poll that is waiting.
    pub fn continue_poll(&mut self, now: Now) -> Result<Vec<ShareRecord>, ShareError> {
        let now = self.record_time(now);
        let result = self.deliver(now);
        self.pump(now);
        result
    }

    /// Acknowledges a record of the last poll. The acknowledgement can be changed until the next poll or commit sends
    /// it.
    pub fn acknowledge(
        &mut self,
        partition: TopicPartition,
        offset: Offset,
        kind: AcknowledgeType,
    ) -> Result<(), ShareError> {
        if self.config.share_acknowledgement_mode == AcknowledgementMode::Implicit {
            return Err(ShareError::Implicit);
        }
        self.held.acknowledge(partition, offset, kind)
    }

    /// Sends the pending acknowledgements. [`ShareConsumer::commit_result`] gives the result.
    pub fn commit_sync(&mut self, now: Now) {
        self.commit_error = None;
        self.commit(now, SendMode::Sync);
    }

    /// Sends the pending acknowledgements. The result arrives only as a notice.
    pub fn commit_async(&mut self, now: Now) {
        self.commit(now, SendMode::Async);
    }

    /// The result of the last [`ShareConsumer::commit_sync`]: its first error, or `ErrorCode::None`. `None` while it is
    /// in progress.
    pub fn commit_result(&self) -> Option<ErrorCode> {
        let is_under_way = self.sessions.values().any(|session| session.has(SendMode::Sync));
        (!is_under_way).then(|| self.commit_error.unwrap_or(ErrorCode::None))
    }

    /// Sends the pending explicit acknowledgements, closes the sessions (which releases all other records), and leaves
    /// the group. Unlike a poll, this accepts nothing implicitly.
    pub fn close(&mut self, now: Now) {
        let now = self.record_time(now);
        if self.lifecycle == Lifecycle::Open {
            self.lifecycle = Lifecycle::Closing {
                until: now + CLOSE_TIMEOUT,
            };
            let acknowledged = self.held.take_acknowledged();
            self.enqueue(now, acknowledged, SendMode::Piggyback);
            self.pump(now);
        }
    }

    /// Whether [`ShareConsumer::close`] has finished.
    pub fn is_closed(&self) -> bool {
        self.lifecycle == Lifecycle::Closed
    }

    /// Whether the consumer has partitions, and some leader has responded to a fetch.
    pub fn is_fetching(&self) -> bool {
        !self.membership.assignment.is_empty() && self.sessions.values().any(Session::is_open)
    }

    /// The name of a topic that the consumer has fetched from.
    pub fn topic_name(&self, topic: TopicId) -> Option<&TopicName> {
        self.names.get(&topic)
    }

    pub fn next_notice(&mut self) -> Option<ShareNotice> {
        self.notices.pop_front()
    }

    fn deliver(&mut self, now: Instant) -> Result<Vec<ShareRecord>, ShareError> {
        if let Some(error) = self.membership.failure() {
            return Err(ShareError::Group(error));
        }
        self.membership.polled(now + millis(self.config.max_poll_interval_ms));
        if let Some(error) = self.poll_error.take() {
            return Err(ShareError::Broker(error));
        }
        let records = self.held.deliver(self.config.max_poll_records.max(1) as usize);
        if records.is_empty() {
            let gaps = self.held.take_acknowledged();
            self.enqueue(now, gaps, SendMode::Async);
        }
        Ok(records)
    }

    fn commit(&mut self, now: Now, mode: SendMode) {
        let now = self.record_time(now);
        self.accept_implicitly();
        let acknowledged = self.held.take_acknowledged();
        self.enqueue(now, acknowledged, mode);
        self.pump(now);
    }

    fn accept_implicitly(&mut self) {
        if self.config.share_acknowledgement_mode == AcknowledgementMode::Implicit {
            self.held.accept_all();
        }
    }

    fn enqueue(&mut self, now: Instant, acknowledged: SortedMap<Source, Acknowledgements>, mode: SendMode) {
        let deadline = now + millis(self.config.default_api_timeout_ms);
        for ((leader, partition), acknowledgements) in acknowledged {
            if !acknowledgements.records.is_empty() {
                self.notices
                    .push_back(ShareNotice::Acknowledged(partition, acknowledgements.offsets()));
            }
            let pending = PendingAcks {
                partition,
                acknowledgements,
                mode,
                deadline,
                failures: 0,
            };
            self.sessions.entry(leader).or_default().enqueue(pending);
        }
    }

    fn complete(&mut self, pending: &PendingAcks, error: ErrorCode) {
        self.held
            .completed(pending.partition, &pending.acknowledgements, error.is_ok());
        if pending.mode == SendMode::Sync && !error.is_ok() {
            self.commit_error.get_or_insert(error);
        }
        let offsets = pending.acknowledgements.offsets();
        if !offsets.is_empty() {
            self.notices
                .push_back(ShareNotice::Completed(pending.partition, offsets, error));
        }
    }

    /// Records the wall clock time for the current input or call, and returns the monotonic time.
    fn record_time(&mut self, now: Now) -> Instant {
        self.wall = now.wall;
        now.monotonic
    }
}

impl Machine for ShareConsumer {
    fn handle(&mut self, now: Now, input: Input) {
        if self.is_closed() {
            return;
        }
        let now = self.record_time(now);
        match input {
            Input::Response { connection, id, body } => {
                if let Some(peer) = self.out.peer(connection)
                    && let Some((purpose, body)) = self.network.on_response(now, peer, id, body)
                {
                    self.on_reply(now, purpose, Reply::Response(body));
                }
            }
            Input::Connected { connection } => {
                if let Some(peer) = self.out.connected(connection) {
                    self.network.connected(&mut context!(self, now), peer);
                }
            }
            Input::Closed { connection, .. } => {
                if let Some(peer) = self.out.closed(connection) {
                    let lost = self.network.lost(&mut context!(self, now), peer);
                    self.connection_lost(now, lost);
                }
            }
            _ => {}
        }
        while let Some(lost) = self.network.expire(&mut context!(self, now)) {
            self.connection_lost(now, lost);
        }
        self.pump(now);
    }

    fn poll(&mut self) -> Option<Output> {
        self.out.poll()
    }

    fn deadline(&self) -> Option<Instant> {
        if self.is_closed() {
            return None;
        }
        let timers = earliest([self.wake, self.network.deadline(), self.out.deadline()]);
        earliest([
            timers,
            self.metadata
                .next_request_at(&self.network, self.metadata.refresh_at(), timers),
        ])
    }
}
