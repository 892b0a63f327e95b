//! One leader's in-memory state for a share partition.

use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::protocol::RecordState;
use broker_core::trace::{RecordCause, RecordsChanged};
use broker_core::types::{LeaderEpoch, MemberId, Offset};
use sim_events::history::{At, SimTime};

use super::messages::offsets;

pub(crate) struct Leader {
    /// The incarnation of the leader's process.
    pub incarnation: usize,
    pub loaded: At,
    /// The leader epoch in which the state was loaded.
    pub epoch: LeaderEpoch,
    pub start: Offset,
    /// The records from `start` on. Absent records are available and have never been delivered.
    pub records: BTreeMap<Offset, InFlight>,
}

#[derive(Clone)]
pub(crate) struct InFlight {
    pub state: RecordState,
    pub count: u16,
    /// The member that holds the record's lock, or held it last.
    pub holder: Option<MemberId>,
    /// The start and duration of the holder's lock.
    pub lock: (SimTime, Duration),
    pub changed: At,
    /// The cause of the last change. `None` if the record is unchanged since it was loaded.
    pub cause: Option<RecordCause>,
}

impl InFlight {
    pub const UNDELIVERED: InFlight = InFlight {
        state: RecordState::Available,
        count: 0,
        holder: None,
        lock: (SimTime(0), Duration::ZERO),
        changed: At {
            step: 0,
            time: SimTime(0),
        },
        cause: None,
    };

    pub fn is_held_by(&self, member: &MemberId) -> bool {
        self.state == RecordState::Acquired && self.holder.as_ref() == Some(member)
    }
}

impl Leader {
    pub fn record(&self, offset: Offset) -> &InFlight {
        self.records.get(&offset).unwrap_or(&InFlight::UNDELIVERED)
    }

    /// The offset after the last record in flight.
    pub fn end(&self) -> Offset {
        self.records
            .last_key_value()
            .map_or(self.start, |(last, _)| last.next())
    }

    /// The first record that is available or acquired.
    pub(super) fn first_open(&self) -> Offset {
        let is_open = |offset: &Offset| {
            matches!(
                self.record(*offset).state,
                RecordState::Available | RecordState::Acquired
            )
        };
        offsets(self.start, self.end()).find(is_open).unwrap_or(self.end())
    }

    pub(super) fn change(&mut self, at: At, change: &RecordsChanged) {
        for offset in offsets(change.first_offset.max(self.start), change.last_offset) {
            let record = self.records.entry(offset).or_insert(InFlight::UNDELIVERED);
            record.state = change.state;
            record.count = change.delivery_count;
            record.changed = at;
            record.cause = Some(change.cause);
            if let RecordCause::Acquired { lock } | RecordCause::Renewed { lock } = change.cause {
                record.holder.clone_from(&change.member);
                record.lock = (at.time, lock);
            }
        }
    }

    pub(super) fn move_start(&mut self, to: Offset) {
        self.start = to;
        self.records.extract_if(..to, |_, _| true).for_each(drop);
    }
}
