//! The records of `__share_group_state`, in Kafka's format (`ShareSnapshotValue` and `ShareUpdateValue`).

use alloc::vec::Vec;

use bytes::{Buf, BufMut, Bytes};

use crate::coordinator::Format;
use crate::protocol::{RecordState, ShareState, StateBatch};
use crate::trace::ShareRecordKind;
use crate::types::{GroupId, LeaderEpoch, Offset, StateEpoch, Timestamp, TopicId, TopicPartition};

/// The record types. Each key starts with one.
const SNAPSHOT: i16 = 0;
const UPDATE: i16 = 1;
/// The version that each value starts with.
const VERSION: i16 = 0;
const DELIVERY_COMPLETE_COUNT_TAG: u32 = 0;

/// Identifies a share partition.
pub(super) type Key = (GroupId, TopicPartition);

#[derive(Clone, PartialEq, Debug)]
pub(super) enum StateRecord {
    Snapshot(Stamp, ShareState),
    /// A change relative to the snapshot with this epoch. The state epoch is not stored.
    Update(i32, ShareState),
    Tombstone,
}

/// The epoch and timestamps of a snapshot.
#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub(super) struct Stamp {
    /// Incremented with each snapshot of the share partition.
    pub epoch: i32,
    /// When a request last caused a snapshot.
    pub created: Timestamp,
    /// Later than `created` if the snapshot was only written to allow pruning.
    pub written: Timestamp,
}

impl Stamp {
    pub fn first(now: Timestamp) -> Stamp {
        Stamp {
            epoch: 0,
            created: now,
            written: now,
        }
    }

    pub fn next(self, now: Timestamp) -> Stamp {
        Stamp {
            epoch: self.epoch.wrapping_add(1),
            ..Stamp::first(now)
        }
    }
}

impl StateRecord {
    pub fn kind(&self) -> ShareRecordKind {
        match self {
            StateRecord::Snapshot(..) => ShareRecordKind::Snapshot,
            StateRecord::Update(..) => ShareRecordKind::Update,
            StateRecord::Tombstone => ShareRecordKind::Deleted,
        }
    }

    pub fn state(&self) -> Option<&ShareState> {
        match self {
            StateRecord::Snapshot(_, state) | StateRecord::Update(_, state) => Some(state),
            StateRecord::Tombstone => None,
        }
    }

    /// Encodes the record's key and value; `None` if the group id is too long for a key.
    pub fn encode(&self, (group, partition): &Key) -> Option<(Bytes, Option<Bytes>)> {
        i16::try_from(group.0.len()).ok()?;
        let (key_type, value) = match self {
            StateRecord::Snapshot(stamp, state) => (SNAPSHOT, Some(encode_value(stamp.epoch, Some(stamp), state))),
            StateRecord::Update(epoch, state) => (UPDATE, Some(encode_value(*epoch, None, state))),
            StateRecord::Tombstone => (SNAPSHOT, None),
        };
        let mut key = Vec::with_capacity(24 + group.0.len());
        key.put_i16(key_type);
        Format::Plain.put_text(&mut key, &group.0);
        key.put_u128(partition.topic.0);
        key.put_i32(partition.partition.0);
        Some((key.into(), value))
    }

    pub fn decode(mut key: &[u8], value: Option<&[u8]>) -> Option<(Key, StateRecord)> {
        let record = match (key.try_get_i16().ok()?, value) {
            (SNAPSHOT, None) => StateRecord::Tombstone,
            (key_type @ (SNAPSHOT | UPDATE), Some(value)) => decode_value(value, key_type == SNAPSHOT)?,
            _ => return None,
        };
        let group = GroupId::from(Format::Plain.text(&mut key)?.as_str());
        let partition = TopicPartition::new(TopicId(key.try_get_u128().ok()?), key.try_get_i32().ok()?);
        Some(((group, partition), record))
    }
}

fn encode_value(snapshot_epoch: i32, snapshot: Option<&Stamp>, state: &ShareState) -> Bytes {
    let mut out = Vec::with_capacity(64);
    out.put_i16(VERSION);
    out.put_i32(snapshot_epoch);
    if snapshot.is_some() {
        out.put_i32(state.state_epoch.0);
    }
    out.put_i32(state.leader_epoch.0);
    out.put_i64(state.start_offset.map_or(-1, |offset| offset.0));
    if let Some(stamp) = snapshot {
        out.put_i64(stamp.created.0);
        out.put_i64(stamp.written.0);
    }
    Format::Flexible.put_count(&mut out, Some(state.batches.len()));
    for batch in &state.batches {
        out.put_i64(batch.first_offset.0);
        out.put_i64(batch.last_offset.0);
        out.put_u8(batch.state as u8);
        out.put_u16(batch.delivery_count);
        Format::Flexible.put_tags(&mut out, &[]);
    }
    match state.delivery_complete_count {
        Some(count) => Format::Flexible.put_tags(&mut out, &[(DELIVERY_COMPLETE_COUNT_TAG, &count.to_be_bytes())]),
        None => Format::Flexible.put_tags(&mut out, &[]),
    }
    out.into()
}

fn decode_value(mut bytes: &[u8], is_snapshot: bool) -> Option<StateRecord> {
    bytes.try_get_i16().ok().filter(|version| *version == VERSION)?;
    let mut state = ShareState::default();
    let epoch = bytes.try_get_i32().ok()?;
    if is_snapshot {
        state.state_epoch = StateEpoch(bytes.try_get_i32().ok()?);
    }
    state.leader_epoch = LeaderEpoch(bytes.try_get_i32().ok()?);
    state.start_offset = Some(Offset(bytes.try_get_i64().ok()?)).filter(|offset| offset.0 != -1);
    let mut stamp = None;
    if is_snapshot {
        stamp = Some(Stamp {
            epoch,
            created: Timestamp(bytes.try_get_i64().ok()?),
            written: Timestamp(bytes.try_get_i64().ok()?),
        });
    }
    for _ in 0..Format::Flexible.count(&mut bytes)? {
        state.batches.push(StateBatch {
            first_offset: Offset(bytes.try_get_i64().ok()?),
            last_offset: Offset(bytes.try_get_i64().ok()?),
            state: *RecordState::ALL.get(usize::from(bytes.try_get_u8().ok()?))?,
            delivery_count: bytes.try_get_u16().ok()?,
        });
        Format::Flexible.tags(&mut bytes)?;
    }
    for (tag, mut field) in Format::Flexible.tags(&mut bytes)? {
        if tag == DELIVERY_COMPLETE_COUNT_TAG {
            state.delivery_complete_count = Some(field.try_get_u32().ok()?);
        }
    }
    Some(match stamp {
        Some(stamp) => StateRecord::Snapshot(stamp, state),
        None => StateRecord::Update(epoch, state),
    })
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    fn from_base64(text: &str) -> Bytes {
        let mut buffer = [0; 128];
        let length = STANDARD.decode_slice(text, &mut buffer).unwrap();
        Bytes::copy_from_slice(&buffer[..length])
    }

    /// The bytes are from `ShareCoordinatorRecordSerde` of Kafka 4.4.0.
    #[test]
    fn records_have_kafkas_bytes() {
        let key = (GroupId::from("g"), TopicPartition::new(TopicId(100), 1));
        let batch = StateBatch {
            first_offset: Offset(8),
            last_offset: Offset(12),
            state: RecordState::Archived,
            delivery_count: 9,
        };
        let state = |state_epoch| ShareState {
            state_epoch: StateEpoch(state_epoch),
            leader_epoch: LeaderEpoch(3),
            start_offset: Some(Offset(4)),
            delivery_complete_count: Some(5),
            batches: [batch].into(),
        };
        let stamp = Stamp {
            epoch: 1,
            created: Timestamp(6),
            written: Timestamp(7),
        };
        for (record, key_text, value_text) in [
            (
                StateRecord::Snapshot(stamp, state(2)),
                "AAAAAWcAAAAAAAAAAAAAAAAAAABkAAAAAQ==",
                "AAAAAAABAAAAAgAAAAMAAAAAAAAABAAAAAAAAAAGAAAAAAAAAAcCAAAAAAAAAAgAAAAAAAAADAQACQABAAQAAAAF",
            ),
            (
                StateRecord::Update(1, state(0)),
                "AAEAAWcAAAAAAAAAAAAAAAAAAABkAAAAAQ==",
                "AAAAAAABAAAAAwAAAAAAAAAEAgAAAAAAAAAIAAAAAAAAAAwEAAkAAQAEAAAABQ==",
            ),
        ] {
            let key_bytes = from_base64(key_text);
            let value = from_base64(value_text);
            assert_eq!(record.encode(&key), Some((key_bytes.clone(), Some(value.clone()))));
            assert_eq!(
                StateRecord::decode(&key_bytes, Some(&value)),
                Some((key.clone(), record))
            );
            for length in 0..value.len() {
                assert_eq!(StateRecord::decode(&key_bytes, Some(&value[..length])), None);
            }
        }
    }
}
