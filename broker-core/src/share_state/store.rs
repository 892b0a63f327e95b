//! The share partitions in one partition of `__share_group_state` (Kafka's `ShareCoordinatorShard`).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Ordering;

use super::batches::Batches;
use super::operation::Operation;
use super::record::{Key, Stamp, StateRecord};
use crate::config::{BrokerConfig, Quirks};
use crate::protocol::{ErrorCode, ShareState};
use crate::types::{LeaderEpoch, Offset, Timestamp};

/// The state built by replaying the log. Only [`Store::replay`] changes it.
pub(super) struct Store {
    quirks: Quirks,
    updates_per_snapshot: u32,
    entries: BTreeMap<Key, Entry>,
    /// The offset of each share partition's latest snapshot.
    snapshots: BTreeMap<Key, Offset>,
    /// The offset of the latest tombstone.
    last_tombstone: Option<Offset>,
}

#[derive(Default)]
struct Entry {
    /// The state without its batches.
    summary: ShareState,
    batches: Batches,
    stamp: Stamp,
    /// The highest leader epoch in which a leader has read the state. Unlike the epoch in `summary`, it survives an
    /// initialization.
    fencing_epoch: LeaderEpoch,
    /// The number of updates that count towards the next snapshot.
    updates: u32,
}

impl Entry {
    fn state(&self) -> ShareState {
        ShareState {
            batches: self.batches.to_vec(),
            ..self.summary
        }
    }
}

impl Store {
    pub fn new(config: &BrokerConfig, quirks: Quirks) -> Store {
        Store {
            quirks,
            updates_per_snapshot: config.share_coordinator_snapshot_update_records_per_snapshot,
            entries: BTreeMap::new(),
            snapshots: BTreeMap::new(),
            last_tombstone: None,
        }
    }

    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.entries.keys()
    }

    /// Applies the record at `offset`. A pruned log may begin with updates, which a later snapshot replaces.
    pub fn replay(&mut self, offset: Offset, key: &Key, record: &StateRecord) {
        let Some(state) = record.state() else {
            self.entries.remove(key);
            self.snapshots.remove(key);
            if self.quirks.deleted_topic_blocks_pruning {
                self.snapshots.insert(key.clone(), offset);
            }
            self.last_tombstone = Some(offset);
            return;
        };
        let entry = self.entries.entry(key.clone()).or_default();
        if let StateRecord::Snapshot(stamp, _) = record {
            self.snapshots.insert(key.clone(), offset);
            entry.stamp = *stamp;
            entry.summary.state_epoch = state.state_epoch;
            entry.batches = Batches::default();
            if entry.updates >= self.updates_per_snapshot {
                entry.updates = 0;
            }
        } else {
            entry.updates += 1;
        }
        entry.summary.leader_epoch = state.leader_epoch;
        entry.summary.start_offset = state.start_offset;
        entry.summary.delivery_complete_count = state.delivery_complete_count;
        entry.batches.combine(&state.batches, state.start_offset);
        entry.fencing_epoch = entry.fencing_epoch.max(state.leader_epoch);
    }

    /// Returns the result of an operation, and the record to write for it, if any. `exists` is whether the cluster has
    /// the partition.
    pub fn decide(
        &self,
        key: &Key,
        operation: Operation,
        exists: bool,
        now: Timestamp,
    ) -> Result<(ShareState, Option<StateRecord>), ErrorCode> {
        let entry = self.entries.get(key);
        if key.1.partition.0 < 0 {
            return Err(ErrorCode::InvalidRequest);
        }
        check_epochs(entry, &operation)?;
        let outcome = match (operation, entry) {
            (Operation::Read(_) | Operation::Write(_), None) => return Err(ErrorCode::InvalidRequest),
            _ if !exists => return Err(ErrorCode::UnknownTopicOrPartition),
            (Operation::Initialize(state_epoch, start_offset), _) => {
                let stamp = entry.map_or(Stamp::first(now), |entry| entry.stamp.next(now));
                let state = ShareState {
                    state_epoch,
                    start_offset,
                    delivery_complete_count: start_offset.map(|_| 0),
                    ..ShareState::default()
                };
                (ShareState::default(), Some(StateRecord::Snapshot(stamp, state)))
            }
            (Operation::Read(epoch), Some(entry)) => {
                let is_new_leader = epoch != entry.fencing_epoch;
                (
                    entry.state(),
                    is_new_leader.then(|| self.record(entry, &entry.summary, epoch, now)),
                )
            }
            (Operation::Write(change), Some(entry)) => {
                let record = self.record(entry, &change, entry.summary.leader_epoch, now);
                (ShareState::default(), Some(record))
            }
            (Operation::Delete, _) => (ShareState::default(), entry.map(|_| StateRecord::Tombstone)),
            (Operation::Summarize, _) => (entry.map(|entry| entry.summary.clone()).unwrap_or_default(), None),
        };
        Ok(outcome)
    }

    /// The record that stores `change`: an update, or a snapshot if one is due. The change may be older than the stored
    /// state.
    fn record(&self, entry: &Entry, change: &ShareState, leader_epoch: LeaderEpoch, now: Timestamp) -> StateRecord {
        let stored = &entry.summary;
        let newer = match change.start_offset.cmp(&stored.start_offset) {
            Ordering::Greater => change,
            Ordering::Equal if change.delivery_complete_count > stored.delivery_complete_count => change,
            Ordering::Less if self.quirks.late_write_lowers_start && change.start_offset.is_some() => change,
            Ordering::Equal | Ordering::Less => stored,
        };
        let combined_with = |mut batches: Batches| {
            batches.combine(&change.batches, newer.start_offset);
            ShareState {
                state_epoch: stored.state_epoch,
                leader_epoch,
                batches: batches.to_vec(),
                ..*newer
            }
        };
        if entry.updates >= self.updates_per_snapshot {
            StateRecord::Snapshot(entry.stamp.next(now), combined_with(entry.batches.clone()))
        } else {
            StateRecord::Update(entry.stamp.epoch, combined_with(Batches::default()))
        }
    }

    /// New snapshots for the share partitions whose last snapshot is at least `age_ms` old, since old snapshots keep
    /// the log from being pruned. Returns none if every latest snapshot was itself written only for that purpose.
    pub fn cold_snapshots(&self, now: Timestamp, age_ms: u64) -> Vec<(Key, StateRecord)> {
        if self
            .entries
            .values()
            .all(|entry| entry.stamp.created != entry.stamp.written)
        {
            return Vec::new();
        }
        let cutoff = Timestamp(now.0.saturating_sub_unsigned(age_ms));
        let cold = self.entries.iter().filter(|(_, entry)| entry.stamp.written <= cutoff);
        let snapshot = |entry: &Entry| {
            let stamp = Stamp {
                created: entry.stamp.created,
                ..entry.stamp.next(now)
            };
            StateRecord::Snapshot(stamp, entry.state())
        };
        cold.map(|(key, entry)| (key.clone(), snapshot(entry))).collect()
    }

    /// The offset below which records are no longer needed to load the state.
    pub fn redundant_before(&self) -> Option<Offset> {
        self.snapshots.values().min().copied().or(self.last_tombstone)
    }
}

fn check_epochs(entry: Option<&Entry>, operation: &Operation) -> Result<(), ErrorCode> {
    let (leader_epoch, state_epoch) = match operation {
        Operation::Initialize(epoch, _) => (None, Some(*epoch)),
        Operation::Read(epoch) => (Some(*epoch), None),
        Operation::Write(change) => (Some(change.leader_epoch), Some(change.state_epoch)),
        Operation::Delete | Operation::Summarize => (None, None),
    };
    if leader_epoch.is_some_and(|epoch| epoch.0 < 0) || state_epoch.is_some_and(|epoch| epoch.0 < 0) {
        return Err(ErrorCode::InvalidRequest);
    }
    let Some(entry) = entry else { return Ok(()) };
    if leader_epoch.is_some_and(|epoch| epoch < entry.fencing_epoch) {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    if state_epoch.is_some_and(|epoch| epoch < entry.summary.state_epoch) {
        return Err(ErrorCode::FencedStateEpoch);
    }
    Ok(())
}
