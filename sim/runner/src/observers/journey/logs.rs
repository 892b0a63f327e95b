//! Tracks which replica's log holds each followed record, and at which offset.

use core::fmt;
use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::{Header, RecordBatch};
use broker_core::sorted::SortedMap;
use broker_core::types::{GroupId, LeaderEpoch, NodeId, Offset};
use bytes::Bytes;
use codecs::CODECS;
use sim_events::history::Uid;
use sim_events::record_tags;

/// Every offset.
pub(super) const ALL: Range<Offset> = Offset(i64::MIN)..Offset(i64::MAX);

/// The identity of a followed record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Record {
    /// A record that a program sent.
    Sent(Uid),
    /// The record that the leader of this epoch wrote to an internal topic, at the selected offset.
    Internal(LeaderEpoch),
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Record::Sent(uid) => write!(f, "uid {}", uid.0),
            Record::Internal(epoch) => write!(f, "the record of leader epoch {epoch}"),
        }
    }
}

/// Followed records with their offsets, in log order.
pub(super) type Records = Vec<(Offset, Record)>;

/// The followed records of one partition.
#[derive(Default)]
pub(super) struct Partition {
    pub logs: SortedMap<NodeId, Log>,
    /// The leader of the highest epoch so far.
    pub leader: Option<(LeaderEpoch, NodeId)>,
    /// The followed record that a leader last wrote at each offset, and in which epoch.
    pub written: BTreeMap<Offset, (LeaderEpoch, Record)>,
    /// The records that a new leader should have: written, and not yet removed by retention or compaction anywhere.
    pub expected: BTreeSet<Record>,
    /// The last offset that each group committed.
    pub committed: SortedMap<GroupId, Offset>,
}

impl Partition {
    pub fn log(&mut self, node: NodeId) -> &mut Log {
        self.logs.entry(node).or_default()
    }

    /// The followed records in a range of the leader's log, which is the one that consumers' offsets refer to.
    pub fn at_leader(&self, range: Range<Offset>) -> Records {
        let log = self.leader.and_then(|(_, leader)| self.logs.get(&leader));
        log.map(|log| log.get(range)).unwrap_or_default()
    }

    /// Stops expecting records that were removed on purpose.
    pub fn retire(&mut self, records: &Records) {
        for (_, record) in records {
            self.expected.remove(record);
        }
    }
}

/// The followed records in one replica's log.
#[derive(Clone, Default)]
pub(super) struct Log {
    records: BTreeMap<Offset, Record>,
    /// The last fetch offset of each follower, while this replica leads.
    pub fetched: SortedMap<NodeId, Offset>,
}

impl Log {
    /// The records in a range, which may be empty or reversed.
    pub fn get(&self, range: Range<Offset>) -> Records {
        let records = self.records.range(range.start..range.end.max(range.start));
        records.map(|(offset, record)| (*offset, *record)).collect()
    }

    pub fn holds(&self, &(offset, record): &(Offset, Record)) -> bool {
        self.records.get(&offset) == Some(&record)
    }

    /// Removes and returns the records in a range.
    pub fn remove(&mut self, range: Range<Offset>) -> Records {
        let removed = self.get(range);
        for (offset, _) in &removed {
            self.records.remove(offset);
        }
        removed
    }

    pub fn insert(&mut self, records: &Records) {
        self.records.extend(records.iter().copied());
    }
}

/// The offsets that a batch spans.
pub(super) fn span(batch: &RecordBatch) -> Range<Offset> {
    batch.base_offset()..batch.next_offset()
}

/// The offset and uid of each record in a batch, skipping records without a uid.
pub(in crate::observers) fn uids(batch: &RecordBatch) -> Vec<(Offset, Uid)> {
    read(batch, record_tags::uid_of)
}

/// Whether a batch has a record at this offset; compaction leaves gaps.
pub(super) fn has_record(batch: &RecordBatch, offset: Offset) -> bool {
    span(batch).contains(&offset) && read(batch, |_, _| Some(())).contains(&(offset, ()))
}

fn read<T>(batch: &RecordBatch, pick: impl Fn(Option<&[u8]>, &[Header]) -> Option<T>) -> Vec<(Offset, T)> {
    let Ok(plain) = batch.decompressed(CODECS) else {
        return Vec::new();
    };
    let records = plain.views().map_while(Result::ok);
    let picked = records.filter_map(|record| Some((record.offset, pick(record.value, &record.headers)?)));
    picked.collect()
}

/// The intact batches of a log's segment files. A segment that the cleaner has merged into an earlier one is skipped.
pub(super) fn batches_on_disk(segments: Vec<Bytes>) -> Vec<RecordBatch> {
    let mut batches: Vec<RecordBatch> = Vec::new();
    for mut rest in segments {
        while let Ok(batch) = RecordBatch::parse(&rest) {
            rest = rest.slice(batch.bytes().len()..);
            if batches
                .last()
                .is_none_or(|last| last.next_offset() <= batch.base_offset())
            {
                batches.push(batch);
            }
        }
    }
    batches
}
