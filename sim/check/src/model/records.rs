//! The committed records of one partition, by offset.

use std::collections::BTreeMap;

use broker_core::config::IsolationLevel;
use broker_core::protocol::RecordBatch;
use broker_core::row;
use broker_core::types::{LeaderEpoch, Offset};
use codecs::CODECS;
use sim_events::history::{Uid, fingerprint};
use sim_events::record_tags;
use sim_events::sparse::SparseVec;

use crate::model::replica_log::Batch;
use crate::model::transaction_index::Status;
use crate::verdict::Count;

/// The records in a range of offsets. A [forgotten](super::forgetting) record reads as [`FORGOTTEN`].
#[derive(Default)]
pub(crate) struct Records {
    start: Offset,
    kept: SparseVec<Committed>,
}

/// The stand-in for a record that was dropped to save memory. Only visible, non-transactional records are dropped, so
/// it differs from them only in identity.
const FORGOTTEN: Committed = Committed {
    visible: true,
    stage: Stage::Forgotten,
    ..Committed::gap(LeaderEpoch::NONE)
};

/// The uid of each batch's first record, keyed by leader epoch and base offset.
pub(crate) type Uids = BTreeMap<(LeaderEpoch, Offset), Uid>;

/// How the records of a partition are told apart.
#[derive(Clone, Copy, Default)]
pub(crate) enum Identity {
    /// By their uids and fingerprints.
    #[default]
    Full,
    /// By one byte of their fingerprints. This saves memory in internal topics, whose records have no uids. The offsets
    /// topic has a record for each partition of each commit.
    Short,
}

impl Identity {
    /// What is kept of a record's uid and fingerprint.
    #[inline]
    pub fn of(self, uid: Option<Uid>, fingerprint: u32) -> (Option<Uid>, u32) {
        match self {
            Identity::Full => (uid, fingerprint),
            Identity::Short => (None, fingerprint & 0xff),
        }
    }
}

/// A committed record.
#[derive(Clone, Copy)]
pub(crate) struct Committed {
    /// The record's uid, if it carries one.
    pub uid: Option<Uid>,
    /// CRC-32C of key, value and headers.
    pub fingerprint: u32,
    /// The leader epoch of the record's batch.
    pub epoch: LeaderEpoch,
    /// Whether consumers may see the record: it is neither a control record nor a gap.
    pub visible: bool,
    /// Whether the record is a probe, which consumers receive but hide from their programs.
    pub is_probe: bool,
    /// Whether compaction has removed the record from some replica, so that consumers need not receive it.
    pub is_removed: bool,
    /// Whether the record was reported at this offset, to a consumer or in a producer's ack.
    pub observed: bool,
    pub status: Status,
    pub stage: Stage,
}

row!(struct Committed { uid, fingerprint, epoch, visible, is_probe, is_removed, observed, status, stage }, plain_rows = 4_096);
row!(
    enum Stage {
        Committed,
        Located,
        Forgotten,
    }
);

/// How far the checks have got with a record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Committed,
    /// The record was matched to its send, and the rules have seen the result.
    Located,
    Forgotten,
}

impl Records {
    pub fn starting_at(start: Offset) -> Records {
        Records {
            start,
            kept: SparseVec::starting_at(start.0 as usize),
        }
    }

    /// The offset after the last record.
    #[inline]
    pub fn end(&self) -> Offset {
        Offset(self.kept.end() as i64)
    }

    pub fn bytes(&self) -> usize {
        self.kept.bytes()
    }

    #[inline]
    pub fn at(&self, offset: Offset) -> Option<Committed> {
        let is_within = self.start <= offset && offset < self.end();
        is_within.then(|| self.kept.get(offset.0 as usize).unwrap_or(FORGOTTEN))
    }

    /// The record at `offset`, unless it was forgotten.
    #[inline]
    pub fn at_mut(&mut self, offset: Offset) -> Option<&mut Committed> {
        self.kept.get_mut(usize::try_from(offset.0).ok()?)
    }

    /// The records from the offset `from` up to `to`.
    pub fn between(&self, from: Offset, to: Offset) -> impl Iterator<Item = Committed> + Clone {
        (from.0..to.0).map_while(|offset| self.at(Offset(offset)))
    }

    /// The records that were not forgotten, with their offsets.
    pub fn kept(&self) -> impl Iterator<Item = (Offset, Committed)> {
        self.kept.iter().map(|(offset, record)| (Offset(offset as i64), record))
    }

    /// Adds a batch. `read` appends the batch's records to its argument, and offsets without a record become gaps.
    pub(super) fn append(&mut self, batch: &Batch, read: impl FnOnce(&mut Vec<Committed>)) {
        self.resize(batch.base, batch.epoch);
        read(self.kept.tail_mut());
        self.resize(batch.next, batch.epoch);
    }

    pub(super) fn split_off(&mut self, start: Offset) -> Records {
        Records {
            start,
            kept: self.kept.split_off(start.0 as usize),
        }
    }

    /// Forgets the plain records below `end` that `is_settled` selects.
    pub(super) fn forget(&mut self, end: Offset, mut is_settled: impl FnMut(Offset, Uid) -> bool) {
        self.kept.retain_below(end.0 as usize, |offset, record| {
            let is_plain = record.status == Status::Plain && record.is_for_programs(IsolationLevel::ReadUncommitted);
            !(is_plain && record.uid.is_some_and(|uid| is_settled(Offset(offset as i64), uid)))
        });
    }

    #[inline]
    fn resize(&mut self, end: Offset, epoch: LeaderEpoch) {
        if end < self.end() {
            _ = self.kept.split_off(end.0 as usize);
        } else if end > self.end() {
            self.kept.get_or_fill(end.0 as usize - 1, Committed::gap(epoch));
        }
    }
}

impl Committed {
    /// Whether a consumer with this isolation level must receive this record before any later one.
    pub fn is_due(&self, isolation: IsolationLevel) -> bool {
        let is_hidden = self.status == Status::ABORTED && isolation == IsolationLevel::ReadCommitted;
        self.visible && !self.is_removed && !is_hidden
    }

    /// Whether programs must receive this record: it is due and not a probe.
    pub fn is_for_programs(&self, isolation: IsolationLevel) -> bool {
        self.is_due(isolation) && !self.is_probe
    }

    /// A placeholder for an offset without a record.
    const fn gap(epoch: LeaderEpoch) -> Committed {
        Committed {
            uid: None,
            fingerprint: 0,
            epoch,
            visible: false,
            is_probe: false,
            is_removed: false,
            observed: false,
            status: Status::Plain,
            stage: Stage::Committed,
        }
    }
}

/// The number of these records, excluding probes, and the `Count` for a finding about them. Forgotten records cannot be
/// told apart, so they count again in each finding.
pub(crate) fn count_records(records: impl Iterator<Item = Committed>) -> (u64, Count) {
    let mut uids = Vec::new();
    let mut forgotten = 0;
    for record in records.filter(|record| !record.is_probe) {
        uids.extend(record.uid);
        forgotten += u64::from(record.stage == Stage::Forgotten);
    }
    let total = uids.len() as u64 + forgotten;
    (
        total,
        if forgotten > 0 {
            Count::Plus(total)
        } else {
            Count::records(uids)
        },
    )
}

/// The uid at each offset of a batch.
pub(crate) fn uids_of(batch: &RecordBatch, uids: Option<&Uids>) -> Vec<Option<Uid>> {
    let mut records = Vec::new();
    decode(batch, uids, Identity::Full, &mut records);
    records.iter().map(|record| record.uid).collect()
}

/// Appends the records of `batch` as far as they can be read.
pub(super) fn decode(batch: &RecordBatch, uids: Option<&Uids>, identity: Identity, records: &mut Vec<Committed>) {
    let (epoch, visible) = (batch.leader_epoch(), !batch.is_control());
    let Ok(batch) = batch.decompressed(CODECS) else { return };
    let before = records.len() as i64 - batch.base_offset().0;
    let base = batch.base_offset();
    let first = uids.map(|uids| uids.get(&(epoch, base)));
    for record in batch.views() {
        let Ok(record) = record else { return };
        records.resize((record.offset.0 + before) as usize, Committed::gap(epoch));
        let uid = match first {
            None => record_tags::uid_of(record.value, &record.headers),
            Some(first) => first.map(|first| Uid(first.0 + (record.offset.0 - base.0) as u64)),
        };
        let (uid, fingerprint) = identity.of(uid, fingerprint(record.key, record.value, &record.headers));
        records.push(Committed {
            uid,
            fingerprint,
            epoch,
            visible,
            is_probe: first.is_none() && record_tags::is_probe(&record.headers),
            is_removed: false,
            observed: false,
            status: Status::Plain,
            stage: Stage::Committed,
        });
    }
}
