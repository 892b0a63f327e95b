//! The consumer: positions, fetching, offset resets and group membership.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use crate::backoff::Backoff;
use crate::client::metadata::Metadata;
use crate::client::network::{Network, Reply};
use crate::config::{Behaviour, ConsumerConfig, Exchange, Failure, Quirks, Reaction, millis};
use crate::machine::{Input, Instant, Machine, Now, Outbox, Output, earliest};
use crate::protocol::{Codecs, IsolationLevel, OffsetSpec};
use crate::random::Random;
use crate::sorted::{SortedMap, SortedSet};
use crate::trace::ResetCause;
use crate::types::{ClientId, Endpoint, GroupId, NodeId, Offset, PartitionIndex, Timestamp, TopicName, TopicPartition};

mod assignment;
pub mod assignor;
mod commits;
mod coordinator;
mod dispatch;
mod fetcher;
mod group;
mod membership;
mod offset_fetcher;
mod offsets;
mod output;
mod pending;
mod pump;
mod read_replicas;
mod recovery;
mod session;
mod step;

#[cfg(test)]
mod tests;

use assignment::{Assigned, Assignment, Stage};
use fetcher::Fetcher;
pub use output::{CommitId, ConsumerGroupMetadata, ConsumerNotice, ConsumerRecord, ConsumerRecords, Rebalance};
use pending::PendingRequest;
use session::Session;

/// The maximum number of requests in flight to one broker (a constant in the Java consumer).
const MAX_IN_FLIGHT: usize = 100;

/// A consumer: the Java client's semantics without its threads.
///
/// The consumer reads partitions that are assigned manually ([`Consumer::assign`]) or by its group
/// ([`Consumer::subscribe`]). The application calls these two, [`Consumer::seek`], [`Consumer::commit`],
/// [`Consumer::polled`], [`Consumer::take_records`] and so on. The host calls [`Machine::handle`] for the network and
/// timers. After each call, drain [`Machine::poll`] and [`Consumer::next_notice`], and check [`Machine::deadline`].
///
/// An application's poll has three steps. First, [`Consumer::polled`] signals that the previous records have been
/// processed. Next, while [`Consumer::rebalance`] returns a notification, the application handles it and calls
/// [`Consumer::rebalance_done`]. Last, it takes records. Heartbeats continue between polls on the consumer's own
/// timers, like Kafka's heartbeat thread. Rebalances do not, so an application that waits for records must poll again
/// when [`Consumer::needs_poll`] is true.
///
/// As in Kafka, at most one fetch per broker is in flight, and none is sent while records from that broker are
/// buffered. When the application takes the last of them, the next fetch is sent for all of the broker's partitions,
/// and overlaps with the processing (`AbstractFetch`, KAFKA-17182). A partition without a position looks up the offset
/// that `auto.offset.reset` selects. After a leader epoch change, the position is first validated against the new
/// leader's log (KIP-320). Positions skip transaction markers, and with `isolation.level=read_committed` aborted
/// transactions, as soon as these are fetched.
///
/// With `trial.client`, the consumer imitates another library wherever that library has a [`Behaviour`], or its own
/// reaction to an error.
pub struct Consumer {
    config: ConsumerConfig,
    quirks: Quirks,
    codecs: Codecs,
    rng: Random,
    out: Outbox,
    network: Network<PendingRequest>,
    metadata: Metadata,
    retry_backoff: Backoff,
    assigned: Assignment,
    /// See [`Consumer::unread_partitions`].
    unread: BTreeSet<(TopicName, PartitionIndex)>,
    fetcher: Fetcher,
    /// The end of the current pause, in libraries that pause all fetches when one fails.
    fetches_paused_until: Instant,
    /// The number of fetch pauses since a leader was lost.
    fetch_pauses: u32,
    notices: VecDeque<ConsumerNotice>,
    session: Session,
    /// Whether the application is inside a poll call.
    is_polling: bool,
    /// Whether work is due that can only happen inside a poll.
    needs_poll: bool,
    /// The wall clock time of the current input or call.
    wall: Timestamp,
    /// The next deadline of the consumer's own timers.
    wake: Option<Instant>,
}

impl Consumer {
    /// Creates a consumer with the given bootstrap brokers.
    pub fn new(config: ConsumerConfig, bootstrap: Vec<(NodeId, Endpoint)>, rng: Random) -> Consumer {
        let retry_backoff = Backoff::from_millis(config.retry_backoff_ms, config.retry_backoff_max_ms);
        let reconnect = Backoff::from_millis(config.reconnect_backoff_ms, config.reconnect_backoff_max_ms);
        let session = Session::new(config.group_id.as_deref().map(GroupId::from));
        let mut out = Outbox::with_set_up_timeout(
            millis(config.socket_connection_setup_timeout_ms),
            millis(config.socket_connection_setup_timeout_max_ms),
        )
        .with_client_id(ClientId::from(config.client_id.as_deref().unwrap_or("consumer")));
        let max_age = millis(config.metadata_max_age_ms);
        let creates_topics = config.allow_auto_create_topics;
        let mut metadata = Metadata::new(&mut out, bootstrap, max_age, retry_backoff, creates_topics);
        if config.trial_client.on(Exchange::Fetch, Failure::TimedOut) == Some(Reaction::AskFirstBroker) {
            metadata.use_bootstrap_in_order();
        }
        metadata.forgets_deleted = config.trial_client.has(Behaviour::ForgetsDeletedTopics);
        let mut assigned = Assignment::default();
        assigned.skips_validation = config.trial_client.has(Behaviour::MissesTruncation);
        Consumer {
            network: Network::new(
                millis(config.request_timeout_ms),
                millis(config.connections_max_idle_ms),
                reconnect,
                MAX_IN_FLIGHT,
            ),
            metadata,
            config,
            codecs: Codecs::NONE,
            quirks: Quirks::default(),
            rng,
            out,
            retry_backoff,
            assigned,
            unread: BTreeSet::new(),
            fetcher: Fetcher::default(),
            fetches_paused_until: Instant(0),
            fetch_pauses: 0,
            notices: VecDeque::new(),
            session,
            is_polling: false,
            needs_poll: false,
            wall: Timestamp::NONE,
            wake: None,
        }
    }

    /// The partitions that start at the beginning of their log if they have no position, even with
    /// `auto.offset.reset=latest`. A host uses this to make a new consumer stand in for one that has already been
    /// running.
    pub fn unread_partitions(&mut self) -> &mut BTreeSet<(TopicName, PartitionIndex)> {
        &mut self.unread
    }

    /// Gives the periodic metadata refresh the phase of a consumer that has been running for `uptime`.
    pub fn set_uptime(&mut self, now: Instant, uptime: Duration) {
        self.metadata.set_uptime(now, uptime);
    }

    /// Injects the given bugs.
    pub fn with_quirks(mut self, quirks: Quirks) -> Consumer {
        self.quirks = quirks;
        self
    }

    /// Sets the host's codecs, without which the consumer cannot read compressed records.
    pub fn with_codecs(mut self, codecs: Codecs) -> Consumer {
        self.codecs = codecs;
        self
    }

    /// Replaces the assignment with these partitions. A partition that stays keeps its position, and the consumer waits
    /// for topics that do not exist yet. With `group.id`, new partitions start at the group's committed offsets. Any
    /// subscription ends: its partitions are given up, and the consumer leaves the group.
    pub fn assign(&mut self, now: Now, partitions: Vec<(TopicName, PartitionIndex)>) {
        let now = self.record_time(now);
        if !self.session.is_open() {
            return;
        }
        if self.session.membership().is_some() {
            self.step(now, Session::unsubscribe);
            self.metadata.set_pattern(None, false);
        }
        let first_stage = self.first_stage();
        let kept = self.assigned.take_all().into_iter();
        let mut kept: SortedMap<_, _> = kept.map(|old| ((old.topic.clone(), old.partition), old)).collect();
        let mut seen = SortedSet::new();
        let mut assigned = Vec::new();
        for key in partitions {
            if !seen.insert(key.clone()) {
                continue;
            }
            self.metadata.add_topic(&key.0);
            let partition = kept.remove(&key);
            assigned.push(partition.unwrap_or_else(|| self.assigned.new_partition(key.0, key.1, first_stage)));
        }
        self.assigned.set(assigned);
        self.watch_topics();
        self.follow_metadata(now);
        self.pump(now);
    }

    /// The id of an assigned partition, once its topic is known.
    pub fn partition_id(&self, topic: &TopicName, partition: PartitionIndex) -> Option<TopicPartition> {
        let is_match = |assigned: &&Assigned| assigned.topic == *topic && assigned.partition == partition;
        self.assigned.iter().find(is_match)?.id()
    }

    /// The name of a partition's topic, if the partition is assigned or its topic is in the metadata.
    pub fn topic_name(&self, partition: TopicPartition) -> Option<TopicName> {
        let assigned = self.assigned.find(partition).map(|assigned| &assigned.topic);
        assigned.or_else(|| self.metadata.name(partition.topic)).cloned()
    }

    /// The partitions that are assigned, manually or by the group.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.assigned.owned().collect()
    }

    /// Stops fetching these partitions and withholds their buffered records. Their positions are kept.
    pub fn pause(&mut self, now: Now, partitions: &[TopicPartition]) {
        let now = self.record_time(now);
        self.set_paused(now, partitions, true);
    }

    pub fn resume(&mut self, now: Now, partitions: &[TopicPartition]) {
        let now = self.record_time(now);
        self.set_paused(now, partitions, false);
    }

    /// Moves the position; fetched records of the partition are dropped. Does nothing for a partition that is not
    /// assigned.
    pub fn seek(&mut self, now: Now, partition: TopicPartition, offset: Offset) {
        let now = self.record_time(now);
        let Some(index) = self.assigned.index(partition) else {
            return;
        };
        let change = self.assigned.seek(index, offset);
        self.report_change(change);
        self.pump(now);
    }

    /// Moves the position to an offset that is looked up at the leader (Kafka's `seekToBeginning` and `seekToEnd`), and
    /// drops the partition's fetched records. Does nothing if the partition is not assigned.
    pub fn seek_to(&mut self, now: Now, partition: TopicPartition, target: OffsetSpec) {
        let now = self.record_time(now);
        let Some(index) = self.assigned.index(partition) else {
            return;
        };
        self.assigned.seek_to(index, target);
        self.pump(now);
    }

    /// The offset of the next record that the application gets.
    pub fn position(&self, partition: TopicPartition) -> Option<Offset> {
        let assigned = self.assigned.find(partition)?;
        assigned.valid_position().map(|position| position.offset)
    }

    /// The leader's high watermark minus the position, as of the last fetch. A `read_committed` consumer uses the last
    /// stable offset instead.
    pub fn lag(&self, partition: TopicPartition) -> Option<u64> {
        let position = self.position(partition)?;
        let assigned = self.assigned.find(partition)?;
        let end = match self.config.isolation_level {
            IsolationLevel::ReadUncommitted => assigned.high_watermark?,
            IsolationLevel::ReadCommitted => assigned.last_stable_offset?,
        };
        Some(u64::try_from(end.0.saturating_sub(position.0)).unwrap_or(0))
    }

    /// Returns up to `max.poll.records` fetched records, advances the positions past them, and prefetches. Returns
    /// nothing while a rebalance notification is pending. Drain [`Machine::poll`] afterwards.
    pub fn take_records(&mut self, now: Now) -> Vec<ConsumerRecords> {
        let now = self.record_time(now);
        if !self.has_records() {
            return Vec::new();
        }
        self.session.records_taken();
        let (records, is_some_empty) = self.assigned.take(self.config.max_poll_records as usize);
        if is_some_empty {
            self.pump(now);
        }
        records
    }

    /// Whether [`Consumer::take_records`] would return any records.
    #[inline]
    pub fn has_records(&self) -> bool {
        self.assigned.has_ready()
            && self.config.max_poll_records > 0
            && self.rebalance().is_none()
            && !(self.config.trial_client.has(Behaviour::AwaitsAutoCommits)
                && self.config.enable_auto_commit
                && self.session.awaits_coordinator())
    }

    /// Whether a fetch has returned only markers and aborted records since [`Consumer::take_skipped`]. Kafka's `poll`
    /// then returns at once without records, so that the application sees the new position (KAFKA-12980).
    pub fn has_skipped(&self) -> bool {
        self.assigned.has_skipped
    }

    /// Returns and clears [`Consumer::has_skipped`]. Call this when a poll returns.
    pub fn take_skipped(&mut self) -> bool {
        core::mem::take(&mut self.assigned.has_skipped)
    }

    pub fn next_notice(&mut self) -> Option<ConsumerNotice> {
        self.notices.pop_front()
    }

    /// The initial stage of a new partition: fetching the committed offset if there is a group, otherwise applying
    /// `auto.offset.reset`.
    fn first_stage(&self) -> Stage {
        match self.session.group() {
            Some(_) => Stage::Committed,
            None => Stage::Reset(ResetCause::NoPosition),
        }
    }

    fn set_paused(&mut self, now: Instant, partitions: &[TopicPartition], is_paused: bool) {
        for id in partitions {
            self.assigned.set_paused(*id, is_paused);
        }
        self.pump(now);
    }

    /// Records the wall clock time for the current input or call, and returns the monotonic time.
    fn record_time(&mut self, now: Now) -> Instant {
        self.wall = now.wall;
        now.monotonic
    }

    /// Schedules a wake-up for `at`, unless an earlier one is scheduled.
    fn wake_at(&mut self, at: Instant) {
        self.wake = earliest([self.wake, Some(at)]);
    }
}

impl Machine for Consumer {
    fn handle(&mut self, now: Now, input: Input) {
        if self.is_closed() {
            return;
        }
        let now = self.record_time(now);
        match input {
            Input::Response { connection, id, body } => {
                if let Some(peer) = self.out.peer(connection)
                    && let Some((pending, body)) = self.network.on_response(now, peer, id, body)
                {
                    self.on_reply(now, pending, Reply::Response(body));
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
            // A client accepts no connections and has no disk, and all of a consumer's requests get a response.
            Input::Opened { .. }
            | Input::LoggedIn { .. }
            | Input::Request { .. }
            | Input::Sent { .. }
            | Input::Disk { .. }
            | Input::Wake
            | Input::Stop => {}
        }
        self.close_connections(now);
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
        let refresh = self
            .metadata
            .next_request_at(&self.network, self.metadata.refresh_at(), timers);
        earliest([timers, refresh])
    }
}
