//! The uids and values of the records that programs send, and their form in the history.

use broker_core::client::producer::ProducerRecord;
use bytes::{BufMut, Bytes, BytesMut};
use sim_events::history::{Digests, SentRecord, Uid};
use sim_events::record_tags;

use super::{JsonText, SharedState};
use crate::program::hop;

/// The size, in bytes, of the buffers from which values are split.
const CHUNK: usize = 65_536;

impl SharedState {
    /// Allocates a record id that is unique within the trial.
    pub(crate) fn next_uid(&mut self) -> Uid {
        self.records += 1;
        Uid(self.records)
    }

    /// A value of `size` bytes (at least 8): the big-endian uid, followed by a filler byte derived from it.
    pub(crate) fn value(&mut self, uid: Uid, size: usize) -> Bytes {
        assert!(size >= 8, "a value of {size} bytes has no room for its uid");
        let buffer = self.buffer(size);
        buffer.put_u64(uid.0);
        buffer.put_bytes((uid.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8, size - 8);
        buffer.split().freeze()
    }

    /// A value of `size` bytes: the uid, followed by generated text.
    pub(crate) fn text_value(&mut self, uid: Uid, size: usize, text: &mut JsonText) -> Bytes {
        let buffer = self.buffer(size);
        buffer.put_u64(uid.0);
        text.write(size - 8, buffer);
        buffer.split().freeze()
    }

    /// A value that consists of the uid and `payload`.
    pub(crate) fn value_of(&mut self, uid: Uid, payload: &[u8]) -> Bytes {
        let buffer = self.buffer(8 + payload.len());
        buffer.put_u64(uid.0);
        buffer.put_slice(payload);
        buffer.split().freeze()
    }

    fn buffer(&mut self, size: usize) -> &mut BytesMut {
        if self.values.capacity() < size {
            self.values = BytesMut::with_capacity(size.max(CHUNK));
        }
        &mut self.values
    }
}

/// Converts a record that is being sent to its form in the history.
#[inline(always)]
pub(super) fn sent_record(record: ProducerRecord) -> SentRecord {
    let value = record.value.as_deref();
    let Digests { fingerprint, payload } = Digests::of(record.key.as_deref(), value, &record.headers);
    SentRecord {
        // A templated value has no uid. Such a trial is judged from wire traffic, and drops this entry.
        uid: record_tags::uid_of(value, &record.headers).unwrap_or(Uid(0)),
        fingerprint,
        payload,
        hop: hop::read(&record.headers).map(Box::new),
        is_probe: record_tags::is_probe(&record.headers),
        topic: record.topic,
        key: record.key,
        value: record.value,
        transaction: None,
    }
}
