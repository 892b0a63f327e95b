//! The state of one partition's records for one share group (Kafka's `SharePartition`).
//!
//! ```text
//! available ─ fetch ─▶ acquired ─┬─ accept ─▶ acknowledged
//!     ▲                          ├─ reject, or the delivery limit ─▶ archiving ─ dead letter ─▶ archived
//!     └──────────────────────────┴─ release, lock expiry, end of the session
//! ```
//!
//! Without a dead-letter topic, the archiving state is skipped. Acquisitions and renewals are never persisted, so a new
//! leader knows nothing of the locks and deliveries that were in progress.

mod acknowledge;
mod acquire;
#[cfg(test)]
mod tests;
mod window;

use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;

use crate::config::Quirks;
use crate::machine::Instant;
use crate::protocol::{ErrorCode, RecordState, StateBatch};
use crate::sorted::SortedMap;
use crate::trace::{RecordCause, RecordsChanged, SharePartitionChange};
use crate::types::{MemberId, Offset};

pub(super) use acknowledge::is_well_formed;
pub(super) use acquire::{Demand, Fetched};
use window::{Run, Window};

/// A share partition's state machine. It has no access to the log or the share coordinator.
///
/// The caller reads the offsets that [`SharePartition::next_read`] returns, and passes the batches to
/// [`SharePartition::acquire`]. It must persist each [`Write`] that a method returns, and report the result to
/// [`SharePartition::complete`]. After each call, it drains `take_changes` and `take_undeliverable`.
pub(super) struct SharePartition {
    window: Window,
    /// The members that held locks on records when those were deleted from the log, each with the expiry of its last
    /// lock. Kafka ignores their acknowledgements, and does not advance the start offset until these locks have ended.
    stranded: SortedMap<MemberId, Instant>,
    quirks: Quirks,
    changes: Vec<SharePartitionChange>,
    undeliverable: Vec<Undeliverable>,
}

/// The group's configs that are in effect. They may change between calls.
#[derive(Clone, Copy)]
pub(super) struct Policy {
    pub lock_duration: Duration,
    pub delivery_limit: u16,
    pub max_locks: i64,
    pub allows_renewal: bool,
    pub has_dead_letters: bool,
}

/// Changes that the share coordinator must store.
#[derive(Debug)]
pub(super) struct Write {
    changes: Vec<RecordsChanged>,
    /// Whether the changes take effect only once the write succeeds. They are rolled back if it fails.
    is_awaited: bool,
}

/// Records in the archiving state, which need dead letters.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Undeliverable {
    pub offsets: Range<Offset>,
    pub delivery_count: u16,
    /// True if a member rejected the records, false if they reached the delivery limit.
    pub is_rejected: bool,
}

impl SharePartition {
    /// Restores the stored state. `start` must not be negative.
    pub fn load(start: Offset, stored: &[StateBatch], policy: Policy, quirks: Quirks) -> SharePartition {
        let mut partition = SharePartition {
            window: Window::new(start),
            stranded: SortedMap::new(),
            quirks,
            changes: Vec::new(),
            undeliverable: Vec::new(),
        };
        for batch in stored {
            partition.restore(batch, policy);
        }
        partition.advance();
        partition
    }

    fn restore(&mut self, batch: &StateBatch, policy: Policy) {
        let previous_end = self.window.end();
        let offsets = batch.first_offset.max(previous_end)..batch.last_offset.next();
        if offsets.is_empty() {
            return;
        }
        self.window.extend_to(offsets.end);
        if self.quirks.share_gaps_skipped {
            let gap = previous_end..offsets.start;
            self.window.update(gap, |run| run.state = RecordState::Archived);
        }
        self.window.update(offsets.clone(), |run| {
            run.batch = Some(offsets.clone());
            run.delivery_count = batch.delivery_count;
            // No leader persists the acquired state. Ignore it, because without a lock it would never expire.
            if batch.state != RecordState::Acquired {
                run.state = batch.state;
            }
        });
        if batch.state == RecordState::Archiving {
            self.undeliverable.push(Undeliverable {
                offsets,
                delivery_count: batch.delivery_count,
                // Whether the records were rejected is not stored, so Kafka infers it from the delivery count.
                is_rejected: batch.delivery_count < policy.delivery_limit,
            });
        }
    }

    pub fn start_offset(&self) -> Offset {
        self.window.start()
    }

    /// The number of finished offsets after the start offset, from which the group's lag is computed.
    pub fn delivery_complete_count(&self) -> u32 {
        u32::try_from(self.window.finished()).unwrap_or(u32::MAX)
    }

    /// When the next lock expires.
    pub fn deadline(&self) -> Option<Instant> {
        let next = self.window.next_expiry().map(|(at, _)| at);
        self.stranded.values().copied().chain(next).min()
    }

    pub fn take_changes(&mut self) -> Vec<SharePartitionChange> {
        core::mem::take(&mut self.changes)
    }

    pub fn take_undeliverable(&mut self) -> Vec<Undeliverable> {
        core::mem::take(&mut self.undeliverable)
    }

    /// Releases the expired locks. Their records can be acquired again immediately, before the write completes.
    pub fn expire_locks(&mut self, now: Instant, policy: Policy) -> Option<Write> {
        if self.stranded.extract_if(|_, until| *until <= now).count() > 0 {
            self.advance();
        }
        let mut changes = Vec::new();
        while let Some((_, run)) = self.window.next_expiry().filter(|(at, _)| *at <= now) {
            let offsets = run.offsets.clone();
            changes.extend(self.transition(
                offsets,
                RecordCause::LockExpired,
                |_| true,
                |run| {
                    run.state = policy.state_after_release(run);
                    run.lock = None;
                },
            ));
        }
        Write::background(changes)
    }

    /// Releases a member's records when its session ends. Their delivery counts are kept.
    pub fn release_all(&mut self, member: &MemberId, policy: Policy) -> Option<Write> {
        if self.stranded.remove(member).is_some() {
            self.advance();
        }
        let mut held = Vec::new();
        let mut abandoned_batch = None;
        for run in self.window.runs(self.window.start()..self.window.end()) {
            if run.holder() == Some(member) && run.batch != abandoned_batch {
                held.push(run.offsets.clone());
            } else if run.holder().is_some() && self.quirks.share_release_stops_early {
                abandoned_batch.clone_from(&run.batch);
            }
        }
        let release = |run: &mut Run| run.state = policy.state_after_release(run);
        let mut changes = Vec::new();
        for offsets in held {
            changes.extend(self.transition(offsets, RecordCause::SessionClosed, |_| true, release));
        }
        Write::awaited(changes)
    }

    /// Handles the result of a write. Returns whether the start offset moved.
    pub fn complete(&mut self, now: Instant, write: &Write, is_stored: bool, policy: Policy) -> bool {
        for change in &write.changes {
            let offsets = change.first_offset..change.last_offset.next();
            if write.is_awaited && !is_stored {
                self.roll_back(now, offsets, policy);
                continue;
            }
            if write.is_awaited {
                self.window.update(offsets.clone(), |run| {
                    if run.awaits_write() {
                        run.lock = None;
                    }
                });
            }
            if change.state == RecordState::Archiving {
                self.undeliverable.push(Undeliverable {
                    offsets,
                    delivery_count: change.delivery_count,
                    is_rejected: change.cause == RecordCause::Rejected,
                });
            }
        }
        self.advance()
    }

    fn roll_back(&mut self, now: Instant, offsets: Range<Offset>, policy: Policy) {
        // Kafka writes no dead letter for a record at the delivery limit whose lock expired during a failed write.
        let policy = Policy {
            has_dead_letters: false,
            ..policy
        };
        self.transition(offsets, RecordCause::RolledBack, Run::awaits_write, |run| {
            run.state = match run.lock.take_if(|lock| lock.expires_at <= now) {
                Some(_) => policy.state_after_release(run),
                None => RecordState::Acquired,
            };
        });
    }

    /// Archives records whose dead letters were written or have failed.
    pub fn archive(&mut self, offsets: Range<Offset>, result: Result<(), ErrorCode>) -> Option<Write> {
        let cause = result.map_or_else(RecordCause::DeadLetterFailed, |()| RecordCause::DeadLettered);
        let is_archiving = |run: &Run| run.state == RecordState::Archiving;
        Write::background(self.transition(offsets, cause, is_archiving, archive))
    }

    /// Archives the records below the log start offset. The next write stores the new start offset.
    pub fn skip_to(&mut self, log_start: Offset) {
        self.window.extend_to(log_start);
        let deleted = self.window.start()..log_start;
        for lock in self.window.runs(deleted.clone()).filter_map(Run::active_lock) {
            let until = self.stranded.entry(lock.member.clone()).or_insert(lock.expires_at);
            *until = lock.expires_at.max(*until);
        }
        self.transition(
            deleted.clone(),
            RecordCause::LogStart,
            |run| !run.is_finished(),
            archive,
        );
        self.window.update(deleted, |run| run.lock = None);
        self.move_start();
    }

    fn advance(&mut self) -> bool {
        self.stranded.is_empty() && self.move_start()
    }

    fn move_start(&mut self) -> bool {
        let has_moved = self.window.advance();
        if has_moved {
            let to = self.window.start();
            self.changes.push(SharePartitionChange::StartMoved { to });
        }
        has_moved
    }

    /// Applies `change` to the runs in `offsets` that `applies` selects. Records the resulting changes, and returns
    /// them.
    fn transition(
        &mut self,
        offsets: Range<Offset>,
        cause: RecordCause,
        applies: impl Fn(&Run) -> bool,
        change: impl Fn(&mut Run),
    ) -> Vec<RecordsChanged> {
        let mut changes: Vec<RecordsChanged> = Vec::new();
        self.window.update(offsets, |run| {
            if !applies(run) {
                return;
            }
            let previous_holder = run.lock.as_ref().map(|lock| lock.member.clone());
            change(run);
            let changed = RecordsChanged {
                first_offset: run.offsets.start,
                last_offset: run.offsets.end.plus(-1),
                state: run.state,
                delivery_count: run.delivery_count,
                member: previous_holder.or_else(|| run.holder().cloned()),
                cause,
            };
            match changes.last_mut() {
                Some(last) if continues(last, &changed) => last.last_offset = changed.last_offset,
                _ => changes.push(changed),
            }
        });
        let events = changes.iter().cloned().map(SharePartitionChange::Records);
        self.changes.extend(events);
        changes
    }
}

fn continues(earlier: &RecordsChanged, later: &RecordsChanged) -> bool {
    earlier.last_offset.next() == later.first_offset
        && earlier.state == later.state
        && earlier.delivery_count == later.delivery_count
        && earlier.member == later.member
}

fn archive(run: &mut Run) {
    run.state = RecordState::Archived;
    run.lock = None;
}

impl Policy {
    fn state_after_release(self, run: &Run) -> RecordState {
        if run.delivery_count < self.delivery_limit {
            RecordState::Available
        } else {
            self.state_after_reject()
        }
    }

    fn state_after_reject(self) -> RecordState {
        if self.has_dead_letters {
            RecordState::Archiving
        } else {
            RecordState::Archived
        }
    }
}

impl Write {
    fn awaited(changes: Vec<RecordsChanged>) -> Option<Write> {
        (!changes.is_empty()).then_some(Write {
            changes,
            is_awaited: true,
        })
    }

    fn background(changes: Vec<RecordsChanged>) -> Option<Write> {
        (!changes.is_empty()).then_some(Write {
            changes,
            is_awaited: false,
        })
    }

    pub fn is_awaited(&self) -> bool {
        self.is_awaited
    }

    pub fn batches(&self) -> Vec<StateBatch> {
        let batch = |change: &RecordsChanged| StateBatch {
            first_offset: change.first_offset,
            last_offset: change.last_offset,
            state: change.state,
            delivery_count: change.delivery_count,
        };
        self.changes.iter().map(batch).collect()
    }
}
