//! The consumer: positions, fetches, resets, and its part in a group.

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

mod asked;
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
mod pump;
mod read_replicas;
mod recovery;
mod session;
mod step;

#[cfg(test)]
mod tests;

use asked::Asked;
use assignment::{Assigned, Assignment, Stage};
use fetcher::Fetcher;
pub use output::{CommitId, ConsumerGroupMetadata, ConsumerNotice, ConsumerRecord, ConsumerRecords, Rebalance};
use session::Session;

/// How many requests to one broker may be unanswered (a constant of the Java consumer).
const MAX_IN_FLIGHT: usize = 100;

/// A consumer: the Java client's semantics without its threads.
///
/// It reads the partitions that it is given by hand ([`Consumer::assign`]) or as a member of its group
/// ([`Consumer::subscribe`]). These two, [`Consumer::seek`], [`Consumer::commit`], [`Consumer::polled`],
/// [`Consumer::take_records`] and the like come from the application, [`Machine::handle`] from the network and the
/// clock. After each of them drain [`Machine::poll`] and [`Consumer::next_notice`], and ask [`Machine::deadline`].
///
/// The application's poll is three steps: [`Consumer::polled`] says that it has come, and that it is done with what
/// it got before; while [`Consumer::rebalance`] announces something it takes note of that and says [`Consumer::rebalance_done`];
/// then it takes records. Heartbeats go on in between by the consumer's own deadlines, as by Kafka's heartbeat thread, but a
/// rebalance does not: an application that waits for records polls again when [`Consumer::needs_poll`] says so.
///
/// As in Kafka there is at most one fetch per broker, and none while records of a partition that it leads wait to be
/// taken: the last of them goes to the application, and the next fetch leaves, for all of the broker's partitions, while
/// the application works (`AbstractFetch`, KAFKA-17182). A partition without a position asks for the offset that
/// `auto.offset.reset` names; one whose leader epoch changed first asks the new leader whether its log still agrees
/// with what was read (KIP-320). Positions move past transaction markers, and with `isolation.level=read_committed` past
/// aborted transactions, as soon as these are fetched.
///
/// With `trial.client` it follows another library wherever a [`Behaviour`] or the table of errors says so.
pub struct Consumer {
    config: ConsumerConfig,
    quirks: Quirks,
    codecs: Codecs,
    rng: Random,
    out: Outbox,
    network: Network<Asked>,
    metadata: Metadata,
    retry_backoff: Backoff,
    assigned: Assignment,
    /// See [`Consumer::unread_partitions`].
    unread: BTreeSet<(TopicName, PartitionIndex)>,
    fetcher: Fetcher,
    /// No fetch is sent before, in a library that pauses them all when one fails.
    fetches_paused_until: Instant,
    /// How many such pauses there have been since a leader was lost.
    fetch_pauses: u32,
    notices: VecDeque<ConsumerNotice>,
    session: Session,
    /// The application is in the call of a poll.
    is_polling: bool,
    /// Something is due that happens only then.
    needs_poll: bool,
    /// What the wall clock shows at this input or call.
    wall: Timestamp,
    /// When something that waits for nothing but time comes due.
    wake: Option<Instant>,
}

impl Consumer {
    /// A consumer that knows the cluster by `bootstrap`.
    pub fn new(config: ConsumerConfig, bootstrap: Vec<(NodeId, Endpoint)>, rng: Random) -> Consumer {
        let retry_backoff = Backoff::of_millis(config.retry_backoff_ms, config.retry_backoff_max_ms);
        let reconnect = Backoff::of_millis(config.reconnect_backoff_ms, config.reconnect_backoff_max_ms);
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
            metadata.ask_in_order();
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

    /// The partitions that begin at the start of their log if they have no position, even with `auto.offset.reset=latest`.
    /// With them, a host makes a new consumer stand in for one that has been running.
    pub fn unread_partitions(&mut self) -> &mut BTreeSet<(TopicName, PartitionIndex)> {
        &mut self.unread
    }

    /// Gives the periodic metadata refresh the phase of a consumer that has been running for `uptime`.
    pub fn set_uptime(&mut self, now: Instant, uptime: Duration) {
        self.metadata.set_uptime(now, uptime);
    }

    /// Plants defects.
    pub fn with_quirks(mut self, quirks: Quirks) -> Consumer {
        self.quirks = quirks;
        self
    }

    /// The same with the host's codecs: without them it cannot read compressed records.
    pub fn with_codecs(mut self, codecs: Codecs) -> Consumer {
        self.codecs = codecs;
        self
    }

    /// Reads these partitions from now on, and no others; a partition that stays keeps its position. Topics that do
    /// not exist yet are waited for. With `group.id` it begins at the group's stored positions. A subscription ends:
    /// what was owned through it is given up, and the group is left.
    pub fn assign(&mut self, now: Now, partitions: Vec<(TopicName, PartitionIndex)>) {
        let now = self.note(now);
        if !self.session.is_open() {
            return;
        }
        if self.session.membership().is_some() {
            self.step(now, Session::unsubscribe);
            self.metadata.want_matching(None, false);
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
            self.metadata.want(&key.0);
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
        let is_it = |assigned: &&Assigned| assigned.topic == *topic && assigned.partition == partition;
        self.assigned.iter().find(is_it)?.id()
    }

    /// The name of a partition's topic, if the partition is assigned or its topic is in the metadata.
    pub fn topic_name(&self, partition: TopicPartition) -> Option<TopicName> {
        let assigned = self.assigned.find(partition).map(|assigned| &assigned.topic);
        assigned.or_else(|| self.metadata.name(partition.topic)).cloned()
    }

    /// The partitions that it reads: assigned by hand, or owned as a member.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.assigned.owned().collect()
    }

    /// Stops fetching these, and keeps back what was fetched; their positions stay.
    pub fn pause(&mut self, now: Now, partitions: &[TopicPartition]) {
        let now = self.note(now);
        self.set_paused(now, partitions, true);
    }

    /// Fetches these again.
    pub fn resume(&mut self, now: Now, partitions: &[TopicPartition]) {
        let now = self.note(now);
        self.set_paused(now, partitions, false);
    }

    /// Moves the position; fetched records of the partition are dropped. Does nothing for a partition that is not
    /// assigned.
    pub fn seek(&mut self, now: Now, partition: TopicPartition, offset: Offset) {
        let now = self.note(now);
        let Some(place) = self.assigned.place(partition) else {
            return;
        };
        let change = self.assigned.seek(place, offset);
        self.announce(change);
        self.pump(now);
    }

    /// Moves the position to an offset that the leader is asked for (Kafka's `seekToBeginning` and `seekToEnd`); fetched
    /// records of the partition are dropped. Does nothing for a partition that is not assigned.
    pub fn seek_to(&mut self, now: Now, partition: TopicPartition, sought: OffsetSpec) {
        let now = self.note(now);
        let Some(place) = self.assigned.place(partition) else {
            return;
        };
        self.assigned.seek_to(place, sought);
        self.pump(now);
    }

    /// The offset of the next record that the application gets.
    pub fn position(&self, partition: TopicPartition) -> Option<Offset> {
        let assigned = self.assigned.find(partition)?;
        assigned.valid_position().map(|position| position.offset)
    }

    /// The leader's high watermark less the position, as of the last fetch. For a `read_committed` consumer it is the last
    /// stable offset that counts.
    pub fn lag(&self, partition: TopicPartition) -> Option<u64> {
        let position = self.position(partition)?;
        let assigned = self.assigned.find(partition)?;
        let end = match self.config.isolation_level {
            IsolationLevel::ReadUncommitted => assigned.high_watermark?,
            IsolationLevel::ReadCommitted => assigned.last_stable_offset?,
        };
        Some(u64::try_from(end.0.saturating_sub(position.0)).unwrap_or(0))
    }

    /// The next fetched records, at most `max.poll.records`; moves the positions past them. Fetches ahead. None while
    /// the application has a rebalance to take note of. Drain [`Machine::poll`] afterwards.
    pub fn take_records(&mut self, now: Now) -> Vec<ConsumerRecords> {
        let now = self.note(now);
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

    /// Whether [`Consumer::take_records`] would give any.
    #[inline]
    pub fn has_records(&self) -> bool {
        self.assigned.has_ready()
            && self.config.max_poll_records > 0
            && self.rebalance().is_none()
            && !(self.config.trial_client.has(Behaviour::AwaitsAutoCommits)
                && self.config.enable_auto_commit
                && self.session.awaits_coordinator())
    }

    /// Whether a fetch has brought nothing but markers and aborted records since [`Consumer::take_skipped`]. Kafka's `poll`
    /// returns at once then, without records, so that the application sees the new position (KAFKA-12980).
    pub fn has_skipped(&self) -> bool {
        self.assigned.has_skipped
    }

    /// The same, for a poll that returns.
    pub fn take_skipped(&mut self) -> bool {
        core::mem::take(&mut self.assigned.has_skipped)
    }

    /// The next notice.
    pub fn next_notice(&mut self) -> Option<ConsumerNotice> {
        self.notices.pop_front()
    }

    /// What a new partition needs first: the position that its group has stored, or one by `auto.offset.reset`.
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

    /// Takes the wall clock's time down, for all that this input or call leads to; returns the monotonic clock's.
    fn note(&mut self, now: Now) -> Instant {
        self.wall = now.wall;
        now.monotonic
    }

    /// Something comes due then.
    fn wake_at(&mut self, at: Instant) {
        self.wake = earliest([self.wake, Some(at)]);
    }
}

impl Machine for Consumer {
    fn handle(&mut self, now: Now, input: Input) {
        if self.is_closed() {
            return;
        }
        let now = self.note(now);
        match input {
            Input::Response { connection, id, body } => {
                if let Some(peer) = self.out.peer(connection)
                    && let Some((asked, body)) = self.network.answered(now, peer, id, body)
                {
                    self.replied(now, asked, Reply::Answer(body));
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
            // A client serves nobody and has no disk, and all that a consumer asks is answered.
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
        let own = earliest([self.wake, self.network.deadline(), self.out.deadline()]);
        let asks = self.metadata.asks_at(&self.network, self.metadata.refresh_at(), own);
        earliest([own, asks])
    }
}
