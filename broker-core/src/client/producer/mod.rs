//! The producer: partitioning, batching, retries, idempotence and transactions.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::backoff::Backoff;
use crate::client::metadata::Metadata;
use crate::client::network::{Network, Reply};
use crate::config::{AcksSetting, Behaviour, KafkaVersion, ProducerConfig, Quirks, millis};
use crate::machine::{Channel, Input, Instant, Machine, Now, Outbox, Output};
use crate::protocol::record_batch::HEADER_SIZE;
use crate::protocol::{Codecs, ErrorCode, Header};
use crate::random::Random;
use crate::types::{ClientId, Endpoint, NodeId, Offset, PartitionIndex, Timestamp, TopicName, TopicPartition};

mod accumulator;
mod batch;
mod completion;
mod compressor;
mod identity;
mod outcome;
mod partition;
mod partitioner;
mod quirks;
mod refused;
mod rules;
mod sender;
mod sequence;
mod topics;
mod transactions;
mod unreachable;

#[cfg(test)]
mod tests;

use accumulator::Accumulator;
use compressor::Compressor;
use identity::Identity;
use rules::Rules;
use sender::PendingRequest;
use topics::{Parked, Topics};
use transactions::Transactions;
pub use transactions::{TransactionCall, TransactionError};

/// The maximum size of a record apart from its key, value and headers (`DefaultRecord.MAX_RECORD_OVERHEAD`).
const MAX_RECORD_OVERHEAD: usize = 21;

/// A record to be sent.
#[derive(Clone, Debug)]
pub struct ProducerRecord {
    pub topic: TopicName,
    /// If `None`, the partition is chosen by key, or else by the sticky partitioner (KIP-794).
    pub partition: Option<PartitionIndex>,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
    /// If `None`, the wall clock time of the send is used.
    pub timestamp: Option<Timestamp>,
}

/// Identifies a send within one producer, counting from 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct SendId(pub u64);

/// The reason that the producer rejected a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, thiserror::Error)]
pub enum SendRefused {
    /// `buffer.memory` or `trial.queue.records` is used up. Retry after a send has completed.
    #[error("the buffer is full")]
    BufferFull,
    /// The record exceeds `max.request.size`, or its batch would exceed `buffer.memory`.
    #[error("the record is too large")]
    RecordTooLarge,
    /// The producer met a fatal error or was closed.
    #[error("the producer is closed")]
    Closed,
    /// The producer is transactional, and its transaction is not open or has failed. Like the Java producer, it keeps a
    /// record that it rejects with `IllegalState` or `MustRetry`, and sends it with the next transaction that writes to
    /// that partition.
    #[error(transparent)]
    Transaction(TransactionError),
}

/// The result of the sends in one batch.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct SendCompletion {
    /// The sends, in record order.
    pub ids: Vec<SendId>,
    /// `None` if the sends failed before a partition was chosen.
    pub partition: Option<TopicPartition>,
    pub result: Result<SendOk, SendFailed>,
}

/// The result of a successful batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct SendOk {
    /// The offset of the batch's first record. `None` with `acks=0`, or if the broker no longer knew the offset.
    pub base_offset: Option<Offset>,
}

impl SendOk {
    /// The offset of the `nth` record of the batch, from 0.
    pub fn offset(&self, nth: usize) -> Option<Offset> {
        Some(self.base_offset?.plus(nth as i64))
    }
}

/// A send that failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct SendFailed {
    /// The error that the application sees.
    pub error: ErrorCode,
    /// Whether some attempt may have been appended, or may still be: it got no response, or its response does not rule
    /// that out. If false, the record is in no log and never will be.
    pub maybe_appended: bool,
}

/// A producer: the Java client's semantics without its threads.
///
/// The application calls [`Producer::send`] and [`Producer::flush`]. The host calls [`Machine::handle`] for the network
/// and timers. After each call, drain [`Machine::poll`] and [`Producer::next_completion`], and check
/// [`Machine::deadline`]. Every accepted send completes exactly once.
///
/// This producer never blocks. Where the Java client would block for a topic's metadata, the record is parked for up to
/// `max.block.ms`, and then fails with REQUEST_TIMED_OUT. When the buffer is full, the send is rejected.
///
/// As in Kafka, idempotence needs `acks=all`, retries, and at most 5 requests in flight; with other settings it is off.
/// An idempotent producer with a `transactional.id` sends only within transactions: see [`Producer::init_transactions`].
///
/// With `trial.client`, the producer imitates another library wherever that library has a [`Behaviour`], or its own
/// reaction to an error.
pub struct Producer {
    config: ProducerConfig,
    quirks: Quirks,
    version: KafkaVersion,
    rng: Random,
    out: Outbox,
    network: Network<PendingRequest>,
    metadata: Metadata,
    /// The producer id state of an idempotent producer that is not transactional.
    identity: Option<Identity>,
    transactions: Option<Box<Transactions>>,
    topics: Topics,
    accumulator: Accumulator,
    retry_backoff: Backoff,
    completions: VecDeque<SendCompletion>,
    next_send: u64,
    /// The number of incomplete sends, including the `refused` ones.
    pending: usize,
    /// The number of records that are kept although their sends were refused.
    refused: usize,
    /// Bytes of `buffer.memory` in use.
    buffered: u64,
    /// When a send was refused for lack of memory. While this is set, batches are sent without lingering.
    exhausted_at: Option<Instant>,
    /// The wall clock time of the current input or call.
    wall: Timestamp,
    /// The number of consecutive Metadata responses that lacked a topic or partition that records wait for.
    unknown_topic_responses: u32,
    /// When a connection first failed after the last Metadata response.
    lacks_metadata_since: Option<Instant>,
    /// The number of Metadata responses at the time when a failed connection last used up a retry.
    responses_at_attempt: u64,
    /// The leader that last let a request time out, and when. Set only if the library keeps using that connection.
    silent_leader: Option<(NodeId, Instant)>,
    /// The fatal error that stopped the producer.
    fatal: Option<ErrorCode>,
    /// Sends with an id below this have been flushed.
    flushed: u64,
    /// For the quirk `buffer-reused-in-flight`: the partition and leader of each in-flight request whose buffer has
    /// been freed.
    freed_early: Vec<(TopicPartition, NodeId)>,
}

impl Producer {
    /// Creates a producer with the given bootstrap brokers.
    pub fn new(config: ProducerConfig, bootstrap: Vec<(NodeId, Endpoint)>, rng: Random) -> Producer {
        let max_in_flight = config.max_in_flight_requests_per_connection.max(1) as usize;
        let idempotent = config.enable_idempotence
            && config.acks == AcksSetting::All
            && config.retries > 0
            && max_in_flight <= sequence::DUPLICATE_WINDOW;
        let retry_backoff = Backoff::from_millis(config.retry_backoff_ms, config.retry_backoff_max_ms);
        let reconnect = Backoff::from_millis(config.reconnect_backoff_ms, config.reconnect_backoff_max_ms);
        let metadata_backoff = config
            .trial_metadata_backoff_ms
            .map_or(retry_backoff, |pause| Backoff::from_millis(pause, pause));
        let rules = Rules::of(&config, idempotent);
        let mut out = Outbox::with_set_up_timeout(
            millis(config.socket_connection_setup_timeout_ms),
            millis(config.socket_connection_setup_timeout_max_ms),
        )
        .with_client_id(ClientId::from(config.client_id.as_deref().unwrap_or("producer")));
        let transactional_id = config.transactional_id.as_deref().filter(|_| idempotent);
        let transactions = transactional_id.map(|id| Box::new(Transactions::new(id.into(), &config)));
        let mut network = Network::new(
            millis(config.request_timeout_ms),
            millis(config.connections_max_idle_ms),
            reconnect,
            max_in_flight,
        );
        let max_age = millis(config.metadata_max_age_ms);
        let creates_topics = !config.trial_client.has(Behaviour::CreatesNoTopics);
        let mut metadata = Metadata::new(&mut out, bootstrap, max_age, metadata_backoff, creates_topics);
        metadata.hides_replaced = config.trial_client.has(Behaviour::KeepsTopicIds);
        if config.trial_client.has(Behaviour::PollsMetadata) && transactions.is_none() {
            network.lookup_channel = Channel::Coordinator;
            metadata.is_polled = true;
        }
        Producer {
            network,
            metadata,
            identity: (idempotent && transactions.is_none()).then(|| Identity::new(retry_backoff)),
            transactions,
            topics: Topics::default(),
            accumulator: Accumulator::new(rules),
            retry_backoff,
            config,
            quirks: Quirks::default(),
            version: KafkaVersion::default(),
            rng,
            out,
            completions: VecDeque::new(),
            next_send: 0,
            pending: 0,
            refused: 0,
            buffered: 0,
            exhausted_at: None,
            wall: Timestamp::NONE,
            unknown_topic_responses: 0,
            lacks_metadata_since: None,
            responses_at_attempt: 0,
            silent_leader: None,
            fatal: None,
            flushed: 0,
            freed_early: Vec::new(),
        }
    }

    /// Follows the Java client of this version.
    pub fn with_version(mut self, version: KafkaVersion) -> Producer {
        self.version = version;
        self
    }

    /// Gives the periodic metadata refresh the phase of a producer that has been running for `uptime`.
    pub fn set_uptime(&mut self, now: Instant, uptime: Duration) {
        self.metadata.set_uptime(now, uptime);
    }

    /// Injects the given bugs.
    pub fn with_quirks(mut self, quirks: Quirks) -> Producer {
        self.quirks = quirks;
        self
    }

    /// Sets the host's codecs, without which `compression.type` has no effect.
    pub fn with_codecs(mut self, codecs: Codecs) -> Producer {
        let compressor = Compressor::new(self.config.compression_type, codecs);
        self.accumulator.set_compressor(compressor);
        self
    }

    /// Sends a record. The result comes from [`Producer::next_completion`]. Drain [`Machine::poll`] afterwards.
    pub fn send(&mut self, now: Now, record: &ProducerRecord) -> Result<SendId, SendRefused> {
        let now = self.record_time(now);
        let out_of_order = match self
            .transactions
            .as_ref()
            .map(|transactions| transactions.manager.check_send())
        {
            None | Some(Ok(())) => None,
            Some(Err(error @ (TransactionError::IllegalState | TransactionError::MustRetry(_)))) => {
                Some(SendRefused::Transaction(error))
            }
            Some(Err(error)) => return Err(SendRefused::Transaction(error)),
        };
        if self.fatal.is_some() {
            return Err(SendRefused::Closed);
        }
        let bound = size_upper_bound(record);
        let batch = bound.max(u64::from(self.config.batch_size));
        if bound > u64::from(self.config.max_request_size) || batch > self.config.buffer_memory {
            self.fail_open_transaction(now, ErrorCode::MessageTooLarge);
            return Err(out_of_order.unwrap_or(SendRefused::RecordTooLarge));
        }
        let topic = self.topics.index(&record.topic);
        let partition = self.choose_partition(now, topic, record);
        let needed = match partition {
            Some(partition) => self.accumulator.memory_for(partition, record),
            None => bound,
        };
        if self.buffered + needed > self.config.buffer_memory || self.is_queue_full(partition, record) {
            if self.accumulator.has_open() {
                self.exhausted_at.get_or_insert(now);
            }
            return Err(SendRefused::BufferFull);
        }

        let id = if out_of_order.is_some() {
            self.refused += 1;
            SendId::REFUSED
        } else {
            self.next_send += 1;
            SendId(self.next_send - 1)
        };
        self.pending += 1;
        let is_due = match partition {
            Some(partition) => self.append(now, topic, partition, record, id, needed),
            None => {
                self.metadata.add_topic(&record.topic);
                self.metadata.request_update();
                self.buffered += bound;
                let topic_timeout = self.missing_topic_timeout(topic);
                let expires = now + topic_timeout.unwrap_or_else(|| self.metadata_timeout());
                self.topics.park(
                    topic,
                    Parked {
                        id,
                        record: record.clone(),
                        expires,
                        error: topic_timeout.map_or(ErrorCode::RequestTimedOut, |_| ErrorCode::UnknownTopicOrPartition),
                        charged: bound,
                    },
                );
                self.fail_if_replaced(now, topic);
                true
            }
        };
        if is_due {
            self.pump(now);
        }
        out_of_order.map_or(Ok(id), Err)
    }

    /// Whether a limit other than `buffer.memory` leaves no room for the record.
    #[inline]
    fn is_queue_full(&self, partition: Option<usize>, record: &ProducerRecord) -> bool {
        let limit = self.config.trial_queue_records.get();
        limit.is_some_and(|limit| self.pending as u64 >= limit)
            || self.config.trial_client.has(Behaviour::OneWaitingBatch)
                && partition.is_some_and(|partition| self.accumulator.has_full_batch(partition, record))
    }

    /// How long a record waits for its topic's metadata.
    fn metadata_timeout(&self) -> Duration {
        if self.config.trial_client.has(Behaviour::BlocksOnlyForRoom) {
            millis(self.config.delivery_timeout_ms)
        } else {
            millis(self.config.max_block_ms)
        }
    }

    /// Sends all buffered records without lingering.
    pub fn flush(&mut self, now: Now) {
        let now = self.record_time(now);
        self.flushed = self.next_send;
        self.topics.flush_parked();
        self.accumulator.close_all(now);
        self.pump(now);
    }

    /// Records the wall clock time for the current input or call, and returns the monotonic time.
    fn record_time(&mut self, now: Now) -> Instant {
        self.wall = now.wall;
        now.monotonic
    }

    pub fn fatal_error(&self) -> Option<ErrorCode> {
        self.fatal
    }

    /// The number of incomplete sends, including refused ones whose records are kept.
    pub fn pending(&self) -> usize {
        self.pending
    }

    /// The bytes of `buffer.memory` in use. Each incomplete batch takes `batch.size`, or more if its first record is
    /// larger (Kafka `BufferPool`). Records that wait for metadata count too.
    pub fn buffered_bytes(&self) -> u64 {
        self.buffered
    }

    /// The number of incomplete sends to this partition; 0 for an unknown partition.
    pub fn queued(&self, partition: TopicPartition) -> u64 {
        self.accumulator.queued(partition)
    }

    /// Takes the result of the next completed batch.
    #[inline]
    pub fn next_completion(&mut self) -> Option<SendCompletion> {
        self.completions.pop_front()
    }

    /// Adds a record to a batch, and charges `memory` bytes to the buffer. Returns true if a batch may have become
    /// ready to send.
    fn append(
        &mut self,
        now: Instant,
        topic: usize,
        partition: usize,
        record: &ProducerRecord,
        id: SendId,
        memory: u64,
    ) -> bool {
        let timestamp = record.timestamp.unwrap_or(self.wall);
        let (bytes, is_due) = self.accumulator.append(now, partition, record, timestamp, id, memory);
        self.buffered += memory;
        if record.partition.is_none() && (record.key.is_none() || self.config.partitioner_ignore_keys) {
            let is_full = self.accumulator.all_batches_full(partition);
            let batch_size = u64::from(self.config.batch_size);
            self.topics.sticky(topic).0.produced(bytes, batch_size, is_full);
        }
        let transactions = self.transactions.as_mut().filter(|_| id != SendId::REFUSED);
        let is_added = transactions.is_some_and(|transactions| transactions.manager.add_partition(partition));
        if is_added {
            self.accumulator.set_withheld(now, partition, false);
        }
        is_added || is_due
    }
}

impl Machine for Producer {
    fn handle(&mut self, now: Now, input: Input) {
        let now = self.record_time(now);
        match input {
            Input::Response { connection, id, body } => {
                if let Some(peer) = self.out.peer(connection)
                    && let Some((request, body)) = self.network.on_response(now, peer, id, body)
                {
                    self.on_reply(now, request, Reply::Response(body));
                }
            }
            Input::Sent { connection, id } => {
                if let Some(peer) = self.out.peer(connection)
                    && let Some(request) = self.network.sent(peer, id)
                {
                    self.sent(now, request);
                }
            }
            Input::Connected { connection } => {
                if let Some(peer) = self.out.connected(connection) {
                    self.silent_leader.take_if(|(node, _)| *node == peer.0);
                    self.network.connected(&mut context!(self, now), peer);
                }
            }
            Input::Closed { connection, .. } => {
                if let Some(peer) = self.out.closed(connection) {
                    let lost = self.network.lost(&mut context!(self, now), peer);
                    self.connection_lost(now, lost);
                }
            }
            // A client accepts no connections and has no disk.
            Input::Opened { .. }
            | Input::LoggedIn { .. }
            | Input::Request { .. }
            | Input::Disk { .. }
            | Input::Wake
            | Input::Stop => {}
        }
        self.run_once(now);
    }

    fn poll(&mut self) -> Option<Output> {
        self.out.poll()
    }

    fn deadline(&self) -> Option<Instant> {
        self.next_wake()
    }
}

/// An upper bound on the size of a batch that holds only this record.
#[inline]
pub(super) fn size_upper_bound(record: &ProducerRecord) -> u64 {
    let len = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    // The key and value lengths are varints of at most 5 bytes each.
    let header = |header: &Header| 10 + header.key.len() + len(&header.value);
    let headers: usize = record.headers.iter().map(header).sum();
    (HEADER_SIZE + MAX_RECORD_OVERHEAD + len(&record.key) + len(&record.value) + headers) as u64
}
