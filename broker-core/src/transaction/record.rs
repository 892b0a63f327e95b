//! The records of `__transaction_state`, in Kafka's format (`TransactionLogKey` and `TransactionLogValue`).

use alloc::vec::Vec;
use core::time::Duration;

use bytes::{Buf, BufMut, Bytes};

use crate::config::{Difference, KafkaVersion};
pub(super) use crate::coordinator::Format;
use crate::sorted::SortedSet;
use crate::types::{
    PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicName, TransactionState, TransactionVersion,
    TransactionalId,
};

/// The record type that every key starts with.
const KEY_TYPE: i16 = 0;
/// The tagged fields of a value.
const PREVIOUS_PRODUCER_ID_TAG: u32 = 0;
const NEXT_PRODUCER_ID_TAG: u32 = 1;
const CLIENT_VERSION_TAG: u32 = 2;

/// A partition identified by topic name, so a recreated topic replaces the old one in a transaction.
pub(super) type NamedPartition = (TopicName, PartitionIndex);

/// The durable state of a transactional id.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Stored {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub timeout: Duration,
    pub state: TransactionState,
    pub partitions: SortedSet<NamedPartition>,
    pub updated: Timestamp,
    pub started: Timestamp,
    pub client_version: TransactionVersion,
    /// The producer id before the last transition. Kafka stores this field and `next_producer_id` only since 4.4.
    pub previous_producer_id: Option<ProducerId>,
    /// The producer id to switch to, set while a transaction that has exhausted the epochs completes.
    pub next_producer_id: Option<ProducerId>,
}

/// The maximum length of a transactional id that fits into a key, in bytes.
pub(super) const MAX_ID_BYTES: usize = i16::MAX as usize;

pub(super) fn encode_key(id: &TransactionalId) -> Bytes {
    let mut out = KEY_TYPE.to_be_bytes().to_vec();
    Format::Plain.put_text(&mut out, &id.0);
    out.into()
}

pub(super) fn decode_key(mut bytes: &[u8]) -> Option<TransactionalId> {
    bytes.try_get_i16().ok().filter(|kind| *kind == KEY_TYPE)?;
    Some(Format::Plain.text(&mut bytes)?.as_str().into())
}

impl Stored {
    pub fn encode(&self, format: Format, version: KafkaVersion) -> Bytes {
        let mut out = Vec::with_capacity(64);
        out.put_i16(format as i16);
        out.put_i64(self.producer_id.0);
        out.put_i16(self.producer_epoch.0);
        out.put_i32(i32::try_from(self.timeout.as_millis()).unwrap_or(i32::MAX));
        out.put_u8(self.state as u8);
        let topics = self.partitions.iter().as_slice().chunk_by(|a, b| a.0 == b.0);
        let count = (self.state != TransactionState::Empty).then(|| topics.clone().count());
        format.put_count(&mut out, count);
        for partitions in topics {
            format.put_text(&mut out, &partitions[0].0.0);
            format.put_count(&mut out, Some(partitions.len()));
            for (_, index) in partitions {
                out.put_i32(index.0);
            }
            format.put_tags(&mut out, &[]);
        }
        out.put_i64(self.updated.0);
        out.put_i64(self.started.0);
        let ids = [
            (PREVIOUS_PRODUCER_ID_TAG, self.previous_producer_id),
            (NEXT_PRODUCER_ID_TAG, self.next_producer_id),
        ];
        let ids = ids.map(|(tag, id)| Some((tag, id?.0.to_be_bytes())));
        let mut tags: Vec<(u32, &[u8])> = Vec::new();
        if version.has(Difference::StoredProducerIds) {
            tags.extend(ids.iter().flatten().map(|(tag, id)| (*tag, &id[..])));
        }
        // Kafka records the older protocol as version 0, the field's default.
        if self.client_version == TransactionVersion::V2 {
            tags.push((CLIENT_VERSION_TAG, &[0, 2]));
        }
        format.put_tags(&mut out, &tags);
        out.into()
    }

    pub fn decode(mut bytes: &[u8]) -> Option<Stored> {
        let bytes = &mut bytes;
        let format = match bytes.try_get_i16().ok()? {
            0 => Format::Plain,
            1 => Format::Flexible,
            _ => return None,
        };
        let producer_id = ProducerId(bytes.try_get_i64().ok()?);
        let producer_epoch = ProducerEpoch(bytes.try_get_i16().ok()?);
        let timeout = Duration::from_millis(bytes.try_get_i32().ok()?.try_into().ok()?);
        let state = *TransactionState::ALL.get(usize::from(bytes.try_get_u8().ok()?))?;
        let mut partitions = SortedSet::new();
        for _ in 0..format.count(bytes)? {
            let topic = TopicName::from(format.text(bytes)?.as_str());
            for _ in 0..format.count(bytes)? {
                partitions.insert((topic.clone(), PartitionIndex(bytes.try_get_i32().ok()?)));
            }
            format.tags(bytes)?;
        }
        let updated = Timestamp(bytes.try_get_i64().ok()?);
        let started = Timestamp(bytes.try_get_i64().ok()?);
        let tags = format.tags(bytes)?;
        let tagged_id = |target: u32| {
            let (_, mut value) = *tags.iter().find(|(tag, _)| *tag == target)?;
            value.try_get_i64().ok().map(ProducerId)
        };
        let client_version = match tags.contains(&(CLIENT_VERSION_TAG, &[0, 2])) {
            true => TransactionVersion::V2,
            false => TransactionVersion::V1,
        };
        Some(Stored {
            producer_id,
            producer_epoch,
            timeout,
            state,
            partitions,
            updated,
            started,
            client_version,
            previous_producer_id: tagged_id(PREVIOUS_PRODUCER_ID_TAG),
            next_producer_id: tagged_id(NEXT_PRODUCER_ID_TAG),
        })
    }
}
