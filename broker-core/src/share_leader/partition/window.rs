//! A share partition's in-flight records, stored as runs of consecutive offsets with the same state.
//!
//! Indexes find the available runs and the next lock to expire, so that no fetch or acknowledgement scans the window.

use alloc::collections::{BTreeMap, BTreeSet};
use core::ops::Range;

use crate::machine::Instant;
use crate::protocol::RecordState;
use crate::types::{MemberId, Offset};

/// The offsets from the start offset to the highest one that was fetched.
pub(super) struct Window {
    offsets: Range<Offset>,
    /// Keyed by first offset. Invariant: the runs cover `offsets` without gaps or overlaps.
    runs: BTreeMap<Offset, Run>,
    index: Index,
}

/// Lookup structures derived from the runs. Remove a run before changing it, and insert it again afterwards.
#[derive(Default)]
struct Index {
    /// The first offsets of the runs that can be acquired.
    available: BTreeSet<Offset>,
    /// The lock expiry and first offset of each acquired run.
    expiries: BTreeSet<(Instant, Offset)>,
    /// The number of offsets that are acknowledged or archived.
    finished: i64,
}

/// Consecutive offsets in the same state.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub offsets: Range<Offset>,
    /// The offset range with which this run was first acquired or loaded (Kafka's `InFlightBatch`). That range is
    /// redelivered together.
    pub batch: Option<Range<Offset>>,
    pub state: RecordState,
    pub delivery_count: u16,
    /// Kept after the run leaves the acquired state, until the new state is persisted, because a failed write restores
    /// the lock.
    pub lock: Option<Lock>,
}

#[derive(Clone, Debug)]
pub(super) struct Lock {
    pub member: MemberId,
    pub expires_at: Instant,
}

impl Run {
    /// Offsets that have never been delivered.
    pub fn new(offsets: Range<Offset>) -> Run {
        Run {
            offsets,
            batch: None,
            state: RecordState::Available,
            delivery_count: 0,
            lock: None,
        }
    }

    pub fn is_available(&self) -> bool {
        self.state == RecordState::Available && !self.awaits_write()
    }

    pub fn is_finished(&self) -> bool {
        matches!(self.state, RecordState::Acknowledged | RecordState::Archived)
    }

    pub fn awaits_write(&self) -> bool {
        self.state != RecordState::Acquired && self.lock.is_some()
    }

    pub fn holder(&self) -> Option<&MemberId> {
        Some(&self.active_lock()?.member)
    }

    pub fn active_lock(&self) -> Option<&Lock> {
        self.lock.as_ref().filter(|_| self.state == RecordState::Acquired)
    }
}

/// The number of offsets in a range.
pub(super) fn count(offsets: &Range<Offset>) -> i64 {
    offsets.end.0 - offsets.start.0
}

impl Window {
    pub fn new(start: Offset) -> Window {
        Window {
            offsets: start..start,
            runs: BTreeMap::new(),
            index: Index::default(),
        }
    }

    pub fn start(&self) -> Offset {
        self.offsets.start
    }

    pub fn end(&self) -> Offset {
        self.offsets.end
    }

    /// The number of offsets that count against the lock limit, including the finished ones.
    pub fn size(&self) -> i64 {
        count(&self.offsets)
    }

    pub fn finished(&self) -> i64 {
        self.index.finished
    }

    pub fn run_at(&self, offset: Offset) -> Option<&Run> {
        let (_, run) = self.runs.range(..=offset).next_back()?;
        run.offsets.contains(&offset).then_some(run)
    }

    /// The runs that overlap `offsets`.
    pub fn runs(&self, offsets: Range<Offset>) -> impl Iterator<Item = &Run> {
        let from = self
            .run_at(offsets.start)
            .map_or(offsets.start, |run| run.offsets.start);
        let runs = self.runs.range(from..).map(|(_, run)| run);
        runs.take_while(move |run| run.offsets.start < offsets.end)
    }

    /// The available runs that end after `from`.
    pub fn available(&self, from: Offset) -> impl Iterator<Item = &Run> {
        let from = self.run_at(from).map_or(from, |run| run.offsets.start);
        self.index.available.range(from..).map(|first| &self.runs[first])
    }

    /// The acquired run whose lock expires first, and when.
    pub fn next_expiry(&self) -> Option<(Instant, &Run)> {
        self.index.expiries.first().map(|(at, first)| (*at, &self.runs[first]))
    }

    /// Adds undelivered offsets until the window reaches `end`.
    pub fn extend_to(&mut self, end: Offset) {
        if end > self.end() {
            self.insert(Run::new(self.end()..end));
            self.offsets.end = end;
        }
    }

    /// Applies `change` to the runs in `offsets`, after splitting the runs that cross its bounds. `change` must not
    /// alter a run's offsets.
    pub fn update(&mut self, offsets: Range<Offset>, mut change: impl FnMut(&mut Run)) {
        if offsets.is_empty() {
            return;
        }
        self.split_at(offsets.start);
        self.split_at(offsets.end);
        for (_, run) in self.runs.range_mut(offsets) {
            self.index.remove(run);
            change(run);
            self.index.insert(run);
        }
    }

    /// Drops the leading finished runs, except those that a failed write could still roll back. Returns whether any
    /// were dropped.
    pub fn advance(&mut self) -> bool {
        let before = self.start();
        let is_final = |run: &Run| run.is_finished() && !run.awaits_write();
        while let Some(first) = self.runs.first_entry().filter(|first| is_final(first.get())) {
            let run = first.remove();
            self.index.remove(&run);
            self.offsets.start = run.offsets.end;
        }
        self.start() > before
    }

    fn split_at(&mut self, offset: Offset) {
        let previous = self.runs.range_mut(..offset).next_back();
        if let Some((_, head)) = previous.filter(|(_, run)| run.offsets.end > offset) {
            let mut tail = head.clone();
            tail.offsets.start = offset;
            self.index.remove(head);
            head.offsets.end = offset;
            self.index.insert(head);
            self.insert(tail);
        }
    }

    fn insert(&mut self, run: Run) {
        self.index.insert(&run);
        self.runs.insert(run.offsets.start, run);
    }
}

impl Index {
    fn insert(&mut self, run: &Run) {
        if run.is_available() {
            self.available.insert(run.offsets.start);
        } else if let Some(lock) = run.active_lock() {
            self.expiries.insert((lock.expires_at, run.offsets.start));
        } else if run.is_finished() {
            self.finished += count(&run.offsets);
        }
    }

    fn remove(&mut self, run: &Run) {
        if run.is_available() {
            self.available.remove(&run.offsets.start);
        } else if let Some(lock) = run.active_lock() {
            self.expiries.remove(&(lock.expires_at, run.offsets.start));
        } else if run.is_finished() {
            self.finished -= count(&run.offsets);
        }
    }
}
