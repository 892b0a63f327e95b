//! A consumed record, as an application sees it.

use std::fmt;

use broker_core::client::consumer::{ConsumerRecord as Fetched, ConsumerRecords};
use broker_core::protocol::{Header, Record};
use broker_core::types::{self, LeaderEpoch, Offset, Timestamp, TimestampType};
use bytes::Bytes;
use sim_events::history::{PolledRecord, Uid, fingerprint};
use sim_events::record_tags;

use super::partition::TopicPartition;

/// A record that a poll returned.
#[derive(Clone, PartialEq, Eq)]
pub struct ConsumerRecord {
    /// The partition that the record was read from.
    pub partition: TopicPartition,
    /// The epoch of the leader that appended the record.
    pub leader_epoch: LeaderEpoch,
    timestamp_type: TimestampType,
    id: types::TopicPartition,
    record: Record,
    /// For a share group's record: the client index of the consumer that acquired it, and its delivery count.
    acquired: Option<(u32, u16)>,
}

impl ConsumerRecord {
    pub(super) fn new(partition: TopicPartition, fetched: Fetched) -> ConsumerRecord {
        ConsumerRecord {
            partition,
            leader_epoch: fetched.leader_epoch,
            timestamp_type: fetched.timestamp_type,
            id: fetched.partition,
            record: fetched.record,
            acquired: None,
        }
    }

    pub(super) fn acquired_by(mut self, client: usize, delivery_count: u16) -> ConsumerRecord {
        self.acquired = Some((client as u32, delivery_count));
        self
    }

    /// The client index of the share consumer that acquired the record.
    pub(super) fn share_consumer(&self) -> Option<usize> {
        self.acquired.map(|(client, _)| client as usize)
    }

    /// How many times the share group has delivered the record, from 1. `None` outside share groups.
    #[must_use]
    pub fn delivery_count(&self) -> Option<u16> {
        self.acquired.map(|(_, count)| count)
    }

    /// The name of the record's topic.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.partition.topic.0
    }

    /// The record's offset in its partition.
    #[must_use]
    pub fn offset(&self) -> Offset {
        self.record.offset
    }

    /// The record's timestamp, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn timestamp(&self) -> Timestamp {
        self.record.timestamp
    }

    /// Whether the producer or the broker set the timestamp.
    #[must_use]
    pub fn timestamp_type(&self) -> TimestampType {
        self.timestamp_type
    }

    /// The record's key, if it has one.
    #[must_use]
    pub fn key(&self) -> Option<&[u8]> {
        self.record.key.as_deref()
    }

    /// The payload that the sender set with [`super::ProducerRecord::payload`]. It is empty for a tombstone
    /// ([`ConsumerRecord::is_tombstone`]).
    #[must_use]
    pub fn payload(&self) -> &[u8] {
        let value = self.record.value.as_deref();
        value.and_then(|value| value.get(8..)).unwrap_or(&[])
    }

    /// Whether the record has no value ([`super::ProducerRecord::tombstone`]).
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        self.record.value.is_none()
    }

    /// The headers that the sender set.
    #[must_use]
    pub fn headers(&self) -> &[Header] {
        record_tags::without_tags(&self.record.headers)
    }

    /// The value of the last header of this name (Kafka `Headers.lastHeader`), if there is one and it is not null.
    #[must_use]
    pub fn header(&self, key: impl AsRef<[u8]>) -> Option<&[u8]> {
        let mut headers = self.headers().iter().rev();
        headers.find(|header| header.key == key.as_ref())?.value.as_deref()
    }

    /// The record's id in the trial's history, if it has one.
    #[must_use]
    pub fn uid(&self) -> Option<Uid> {
        record_tags::uid_of(self.record.value.as_deref(), &self.record.headers)
    }

    /// The record's partition by topic id, as the history identifies it.
    #[inline]
    pub(super) fn partition_id(&self) -> types::TopicPartition {
        self.id
    }
}

impl fmt::Debug for ConsumerRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let payload = (!self.is_tombstone()).then(|| Bytes::copy_from_slice(self.payload()));
        f.debug_struct("ConsumerRecord")
            .field("partition", &self.partition)
            .field("offset", &self.offset())
            .field("timestamp", &self.timestamp())
            .field("key", &self.record.key)
            .field("payload", &payload)
            .field("headers", &self.headers())
            .finish_non_exhaustive()
    }
}

/// Converts polled records to their form in the history.
pub(super) fn polled_records(polled: &ConsumerRecords) -> impl Iterator<Item = PolledRecord> {
    polled.records.views().map(|record| PolledRecord {
        partition: polled.partition,
        offset: record.offset,
        leader_epoch: polled.leader_epoch,
        uid: record_tags::uid_of(record.value, &record.headers),
        fingerprint: fingerprint(record.key, record.value, &record.headers),
        is_probe: record_tags::is_probe(&record.headers),
    })
}
