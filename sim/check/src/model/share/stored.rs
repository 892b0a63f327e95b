//! The committed contents of `__share_group_state`.

use std::collections::BTreeMap;

use broker_core::protocol::{RecordState, StateBatch};
use broker_core::trace::{ShareRecordKind, ShareStateWritten};
use broker_core::types::{LeaderEpoch, Offset, StateEpoch};
use sim_events::history::SimTime;

use super::messages::offsets;
use crate::model::CommittedLog;

/// The writes to one partition of `__share_group_state`.
#[derive(Default)]
pub(crate) struct StateLog {
    pending: BTreeMap<(Offset, LeaderEpoch), ShareStateWritten>,
    pub(super) committed: Vec<ShareStateWritten>,
    /// The number of the committed log's data losses that have been applied to `committed`.
    pub(super) losses: usize,
}

/// The state of one share partition.
#[derive(Default)]
pub(crate) struct Stored {
    pub state_epoch: StateEpoch,
    pub leader_epoch: LeaderEpoch,
    /// When either epoch last changed.
    pub fenced: SimTime,
    pub start: Option<Offset>,
    /// The delivery count and state of each record. If an offset is written twice, Kafka keeps the greater pair.
    pub records: BTreeMap<Offset, (u16, RecordState)>,
    /// When the start offset or a record may last have changed.
    pub changed: SimTime,
    pub initialized: SimTime,
    /// The offset of the latest snapshot. The next two fields are its commit time and the number of updates after it.
    pub snapshot: Offset,
    pub snapshot_time: SimTime,
    pub updates: u32,
}

/// Each offset of these batches, with its delivery count and state.
pub(crate) fn states(batches: &[StateBatch]) -> impl Iterator<Item = (Offset, (u16, RecordState))> {
    batches.iter().flat_map(|batch| {
        offsets(batch.first_offset, batch.last_offset).map(|offset| (offset, (batch.delivery_count, batch.state)))
    })
}

pub(super) fn is_committed(write: &ShareStateWritten, committed_log: &CommittedLog) -> bool {
    committed_log
        .at(write.at.1)
        .is_some_and(|record| record.epoch == write.coordinator_epoch)
}

impl StateLog {
    pub fn written(&mut self, write: &ShareStateWritten) {
        let key = (write.at.1, write.coordinator_epoch);
        // After a failed append, a coordinator uses the same offsets again.
        self.pending
            .extract_if(key.., |(_, epoch), _| *epoch == key.1)
            .for_each(drop);
        self.pending.insert(key, write.clone());
    }

    pub(super) fn next_committed(&mut self, committed_log: &CommittedLog) -> Option<ShareStateWritten> {
        loop {
            let write = self
                .pending
                .first_entry()
                .filter(|first| first.key().0 < committed_log.end())?
                .remove();
            if is_committed(&write, committed_log) {
                return Some(write);
            }
        }
    }
}

impl Stored {
    /// The state after applying `write` to `before`. `None` if the write deletes the state.
    pub(super) fn after(before: Option<Stored>, now: SimTime, write: &ShareStateWritten) -> Option<Stored> {
        let state = &write.state;
        let mut stored = before.unwrap_or_default();
        let epochs = (stored.state_epoch, stored.leader_epoch);
        match write.kind {
            ShareRecordKind::Deleted => return None,
            ShareRecordKind::Update => stored.updates += 1,
            ShareRecordKind::Initialized | ShareRecordKind::Snapshot => {
                stored.records.clear();
                stored.state_epoch = state.state_epoch;
                stored.snapshot = write.at.1;
                stored.snapshot_time = now;
                stored.updates = 0;
            }
        }
        if write.kind == ShareRecordKind::Initialized {
            stored.initialized = now;
        }
        if stored.updates == 0 || stored.start != state.start_offset || !state.batches.is_empty() {
            stored.changed = now;
        }
        stored.leader_epoch = stored.leader_epoch.max(state.leader_epoch);
        if epochs != (stored.state_epoch, stored.leader_epoch) {
            stored.fenced = now;
        }
        stored.start = state.start_offset;
        for (offset, new) in states(&state.batches) {
            let old = stored.records.entry(offset).or_insert(new);
            *old = new.max(*old);
        }
        stored
            .records
            .extract_if(..stored.start.unwrap_or_default(), |_, _| true)
            .for_each(drop);
        Some(stored)
    }
}
