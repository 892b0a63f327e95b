//! The producer as an application sees it.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use broker_core::client::producer::{ProducerRecord as Prepared, SendId, SendRefused};
use broker_core::config::{ProducerConfig, millis};
use broker_core::protocol::Header;
use broker_core::types::{PartitionIndex, Timestamp, TopicName};
use bytes::Bytes;
use sim_events::history::{Transformed, Uid, What};
use sim_events::record_tags;

use super::clock::{Clock, Sleep};
use super::outcome::{RecordMetadata, SendError};
use super::received::ConsumerRecord;
use super::shared_state::{Shared, SharedState};
use super::work::Work;

/// A Kafka producer, like Java's `KafkaProducer`. Clones share the same producer.
#[derive(Clone)]
pub struct ProducerClient {
    pub(super) shared: Shared,
    pub(super) client: usize,
    incarnation: u32,
    max_block: Duration,
}

/// A record to send.
///
/// Trial tracks a record by an eight-byte id, which precedes the payload on the wire. A tombstone carries the id in a
/// header instead. Consumers do not see the id: [`super::ConsumerRecord::payload`] and
/// [`super::ConsumerRecord::headers`] return what you set here.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProducerRecord {
    topic: TopicName,
    partition: Option<PartitionIndex>,
    key: Option<Bytes>,
    /// `None` for a tombstone.
    payload: Option<Bytes>,
    headers: Vec<Header>,
    timestamp: Option<Timestamp>,
    /// The input record, if this record is its output. `send` fills in the output's uid.
    transformed: Option<Box<Transformed>>,
}

impl ProducerRecord {
    /// Creates a record for `topic`, without a key or a payload.
    #[must_use]
    pub fn to(topic: impl AsRef<str>) -> ProducerRecord {
        ProducerRecord {
            topic: topic.as_ref().into(),
            partition: None,
            key: None,
            payload: Some(Bytes::new()),
            headers: Vec::new(),
            timestamp: None,
            transformed: None,
        }
    }

    /// Creates a record for `topic` with the key and the payload of `record`.
    pub(super) fn copy_of(record: &ConsumerRecord, topic: &str) -> ProducerRecord {
        ProducerRecord {
            key: record.key().map(Bytes::copy_from_slice),
            payload: (!record.is_tombstone()).then(|| Bytes::copy_from_slice(record.payload())),
            ..ProducerRecord::to(topic)
        }
    }

    /// Sets the key. By default, records with the same key go to the same partition.
    #[must_use]
    pub fn key(self, key: impl AsRef<[u8]>) -> ProducerRecord {
        ProducerRecord {
            key: Some(Bytes::copy_from_slice(key.as_ref())),
            ..self
        }
    }

    /// Sets the payload, which consumers get as the record's value.
    #[must_use]
    pub fn payload(self, payload: impl AsRef<[u8]>) -> ProducerRecord {
        ProducerRecord {
            payload: Some(Bytes::copy_from_slice(payload.as_ref())),
            ..self
        }
    }

    /// Makes the record a tombstone: it has no value, and deletes its key from a compacted topic.
    #[must_use]
    pub fn tombstone(self) -> ProducerRecord {
        ProducerRecord { payload: None, ..self }
    }

    /// Adds a header.
    ///
    /// # Panics
    /// If `key` is reserved by Trial: `trial.uid` or `trial.probe`.
    #[must_use]
    pub fn header(mut self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> ProducerRecord {
        let key = key.as_ref();
        assert!(
            !record_tags::is_reserved(key),
            "the header `{}` is the trial's own: take another name",
            String::from_utf8_lossy(key)
        );
        self.headers.push(Header {
            key: Bytes::copy_from_slice(key),
            value: Some(Bytes::copy_from_slice(value.as_ref())),
        });
        self
    }

    /// Sets the timestamp, in milliseconds since the Unix epoch. The default is the time of the send on the node's wall
    /// clock ([`super::Env::timestamp`]).
    #[must_use]
    pub fn timestamp(self, timestamp: Timestamp) -> ProducerRecord {
        ProducerRecord {
            timestamp: Some(timestamp),
            ..self
        }
    }

    /// Sends the record to `partition`, regardless of its key.
    #[must_use]
    pub fn partition(self, partition: PartitionIndex) -> ProducerRecord {
        ProducerRecord {
            partition: Some(partition),
            ..self
        }
    }

    /// Marks the record as the output for the input of `work`. The checks then require an output for each input of the
    /// group: exactly one if it commits its offsets in transactions, and otherwise at least one.
    ///
    /// # Panics
    /// When that record was read by a consumer without `group.id`.
    #[must_use]
    pub fn output_of(self, work: &Work) -> ProducerRecord {
        let input = &work.processing;
        let group = input.group.clone();
        let transformed = Transformed {
            group: group
                .expect("only the input of a consumer group has outputs: set group_id in the consumer's config"),
            partition: input.partition,
            offset: input.offset,
            input: input.uid,
            output: Uid(0),
        };
        ProducerRecord {
            transformed: Some(Box::new(transformed)),
            ..self
        }
    }

    pub(super) fn headers(self, headers: Vec<Header>) -> ProducerRecord {
        ProducerRecord { headers, ..self }
    }
}

impl ProducerClient {
    pub(super) fn new(shared: Shared, client: usize, config: &ProducerConfig) -> ProducerClient {
        let incarnation = shared.lock().clients[client].incarnation;
        ProducerClient {
            shared,
            client,
            incarnation,
            max_block: millis(config.max_block_ms),
        }
    }

    /// Sends a record. If the buffer has room, this call enqueues it; otherwise the returned future does, once there is
    /// room. The future resolves when the send has succeeded or failed.
    pub fn send(&self, record: ProducerRecord) -> Delivery {
        let mut shared = self.shared.lock();
        let uid = shared.next_uid();
        let mut headers = record.headers;
        let value = record.payload.map(|payload| shared.value_of(uid, &payload));
        if value.is_none() {
            headers.insert(0, record_tags::tombstone_header(uid));
        }
        let prepared = Prepared {
            topic: record.topic,
            partition: record.partition,
            key: record.key,
            value,
            headers,
            timestamp: record.timestamp,
        };
        let mut delivery = Delivery {
            producer: self.clone(),
            uid,
            state: DeliveryState::Waiting(prepared),
            blocked: None,
            transformed: record.transformed,
        };
        delivery.try_enqueue(&mut shared);
        delivery
    }

    /// Sends all buffered records without lingering, and waits until every send has succeeded or failed.
    pub async fn flush(&self) {
        let mut began = false;
        std::future::poll_fn(|context| {
            let mut shared = self.shared.lock();
            if !began {
                began = true;
                shared.flush(self.client);
            }
            if shared.clients[self.client].open_sends() == 0 {
                return Poll::Ready(());
            }
            shared.await_completion(self.client, context.waker());
            Poll::Pending
        })
        .await;
    }

    /// The number of sends that have neither succeeded nor failed yet.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.shared.lock().clients[self.client].open_sends()
    }
}

/// The future of one send.
#[must_use = "a send that found no room is enqueued only when this is awaited"]
pub struct Delivery {
    producer: ProducerClient,
    uid: Uid,
    state: DeliveryState,
    /// The timer that ends the wait for buffer space (`max.block.ms`).
    blocked: Option<Sleep>,
    /// The input that this record is the output of. It is written to the history once the record is enqueued or
    /// refused.
    transformed: Option<Box<Transformed>>,
}

enum DeliveryState {
    Waiting(Prepared),
    Sent(SendId),
    Refused(SendRefused),
    Taken,
}

impl Delivery {
    /// The record's id in the trial's history.
    #[must_use]
    pub fn uid(&self) -> Uid {
        self.uid
    }

    /// Waits until the record is in the producer's buffer.
    ///
    /// # Errors
    /// If the producer rejects the record.
    pub async fn enqueued(&mut self) -> Result<(), SendError> {
        std::future::poll_fn(|context| self.poll_enqueued(context)).await
    }

    fn poll_enqueued(&mut self, context: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        if matches!(self.state, DeliveryState::Waiting(_)) {
            let shared = self.producer.shared.clone();
            self.try_enqueue(&mut shared.lock());
        }
        match self.state {
            DeliveryState::Waiting(_) => {}
            DeliveryState::Refused(refused) => return Poll::Ready(Err(refused.into())),
            DeliveryState::Sent(_) | DeliveryState::Taken => return Poll::Ready(Ok(())),
        }
        let producer = &self.producer;
        let clock = Clock::new(producer.shared.clone());
        let blocked = self.blocked.get_or_insert_with(|| clock.sleep(producer.max_block));
        if Pin::new(blocked).poll(context).is_ready() {
            let shared = self.producer.shared.clone();
            self.refuse(&mut shared.lock(), SendRefused::BufferFull);
            return Poll::Ready(Err(SendRefused::BufferFull.into()));
        }
        let mut shared = producer.shared.lock();
        shared.await_completion(producer.client, context.waker());
        Poll::Pending
    }

    fn try_enqueue(&mut self, shared: &mut SharedState) {
        let client = self.producer.client;
        self.state = match std::mem::replace(&mut self.state, DeliveryState::Taken) {
            DeliveryState::Waiting(record) => match shared.offer(client, &record) {
                Ok(taken) => DeliveryState::Sent(shared.sent(client, taken, record, true)),
                Err(SendRefused::BufferFull) => DeliveryState::Waiting(record),
                Err(refused) => DeliveryState::Refused(refused),
            },
            other => other,
        };
        if !matches!(self.state, DeliveryState::Waiting(_)) {
            self.record_input(shared);
        }
    }

    /// Records which input this record is the output of. This also applies to a refused record, whose input still needs
    /// an output.
    fn record_input(&mut self, shared: &mut SharedState) {
        if let Some(transformed) = self.transformed.take() {
            let output = self.uid;
            shared.write(
                self.producer.client,
                What::Transformed(Transformed { output, ..*transformed }),
            );
        }
    }

    fn refuse(&mut self, shared: &mut SharedState, refused: SendRefused) {
        let before = std::mem::replace(&mut self.state, DeliveryState::Refused(refused));
        if let DeliveryState::Waiting(record) = before {
            shared.refuse(self.producer.client, record, refused);
            self.record_input(shared);
        }
    }

    fn poll_end(&mut self, waker: &Waker) -> Poll<Result<RecordMetadata, SendError>> {
        let DeliveryState::Sent(id) = self.state else {
            panic!("a delivery is not polled after its end");
        };
        let end = self.producer.shared.lock().poll_result(self.producer.client, id, waker);
        let Some(end) = end else { return Poll::Pending };
        self.state = DeliveryState::Taken;
        Poll::Ready(end)
    }
}

impl Future for Delivery {
    type Output = Result<RecordMetadata, SendError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        ready!(self.poll_enqueued(context))?;
        self.poll_end(context.waker())
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        if let DeliveryState::Sent(id) = self.state {
            let producer = &self.producer;
            let mut shared = producer.shared.lock();
            shared.stop_watching(producer.client, producer.incarnation, id);
        }
    }
}
