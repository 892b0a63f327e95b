//! Acknowledgements: accept, release, reject, renew and gap.

use alloc::vec::Vec;
use core::ops::Range;

use super::window::{Lock, Run};
use super::{Policy, SharePartition, Write};
use crate::machine::Instant;
use crate::protocol::{AcknowledgeType, AcknowledgementBatch, ErrorCode, RecordState};
use crate::trace::RecordCause;
use crate::types::{MemberId, Offset};

/// Whether the batches ascend and have the right number of types (Kafka's `validateAcknowledgementBatches`).
pub fn is_well_formed(batches: &[AcknowledgementBatch], may_renew: bool) -> bool {
    let mut previous_last = Offset(-1);
    batches.iter().all(|batch| {
        let ascends = (previous_last..=batch.last_offset).contains(&batch.first_offset);
        previous_last = batch.last_offset;
        let has_types = match batch.types.len() {
            0 => false,
            1 => true,
            types => batch.first_offset.0.checked_add(types as i64 - 1) == Some(batch.last_offset.0),
        };
        ascends && has_types && (may_renew || !batch.types.contains(&AcknowledgeType::Renew))
    })
}

impl SharePartition {
    /// Applies a member's well-formed acknowledgements atomically. Offsets below the start offset are ignored, so
    /// acknowledging them succeeds even if another member finished the records.
    pub fn acknowledge(
        &mut self,
        now: Instant,
        member: &MemberId,
        batches: &[AcknowledgementBatch],
        policy: Policy,
    ) -> Result<Option<Write>, ErrorCode> {
        let lock = policy.lock_duration;
        let mut to_write = Vec::new();
        for (offsets, kind) in self.validate(member, batches, policy)? {
            let cause = match kind {
                AcknowledgeType::Gap => RecordCause::Gap,
                AcknowledgeType::Accept => RecordCause::Accepted,
                AcknowledgeType::Release => RecordCause::Released,
                AcknowledgeType::Reject => RecordCause::Rejected,
                AcknowledgeType::Renew => RecordCause::Renewed { lock },
            };
            let apply = |run: &mut Run| match kind {
                AcknowledgeType::Gap => run.state = RecordState::Archived,
                AcknowledgeType::Accept => run.state = RecordState::Acknowledged,
                AcknowledgeType::Release => run.state = policy.state_after_release(run),
                AcknowledgeType::Reject => run.state = policy.state_after_reject(),
                AcknowledgeType::Renew => {
                    run.lock = Some(Lock {
                        member: member.clone(),
                        expires_at: now + lock,
                    });
                }
            };
            let changes = self.transition(offsets, cause, |_| true, apply);
            if kind != AcknowledgeType::Renew {
                to_write.extend(changes);
            }
        }
        Ok(Write::awaited(to_write))
    }

    /// Checks that the member holds all acknowledged offsets in the window, and returns them as ranges with their
    /// acknowledgement type.
    fn validate(
        &self,
        member: &MemberId,
        batches: &[AcknowledgementBatch],
        policy: Policy,
    ) -> Result<Vec<(Range<Offset>, AcknowledgeType)>, ErrorCode> {
        let start = self.window.start();
        let mut valid: Vec<(Range<Offset>, AcknowledgeType)> = Vec::new();
        for batch in batches.iter().filter(|batch| batch.last_offset >= start) {
            self.check_fetched(batch)?;
            for (offsets, kind) in spans(batch).filter(|(offsets, _)| offsets.end > start) {
                // A well-formed batch may begin at the last offset of the batch before it.
                let previous = valid.last().filter(|(_, kind)| *kind != AcknowledgeType::Renew);
                let is_repeated = previous.is_some_and(|(previous, _)| previous.end > offsets.start);
                let is_held = self
                    .window
                    .runs(offsets.clone())
                    .all(|run| run.holder() == Some(member));
                if is_repeated || !is_held || (kind == AcknowledgeType::Renew && !policy.allows_renewal) {
                    return Err(ErrorCode::InvalidRecordState);
                }
                valid.push((offsets, kind));
            }
        }
        Ok(valid)
    }

    /// Rejects offsets that were never fetched. Kafka's error depends on whether earlier offsets are in flight.
    fn check_fetched(&self, batch: &AcknowledgementBatch) -> Result<(), ErrorCode> {
        let is_fetched = |run: &Run| run.batch.is_some();
        if self.window.run_at(batch.last_offset).is_some_and(is_fetched) {
            return Ok(());
        }
        let start = self.window.start();
        let mut earlier = self.window.runs(start..batch.first_offset.max(start).next());
        if earlier.any(is_fetched) {
            Err(ErrorCode::InvalidRequest)
        } else {
            Err(ErrorCode::InvalidRecordState)
        }
    }
}

/// Splits a batch where its type changes.
fn spans(batch: &AcknowledgementBatch) -> impl Iterator<Item = (Range<Offset>, AcknowledgeType)> {
    let mut next = batch.first_offset;
    batch.types.chunk_by(PartialEq::eq).map(move |same| {
        let first = next;
        next = if batch.types.len() == 1 {
            batch.last_offset.next()
        } else {
            first.plus(same.len() as i64)
        };
        (first..next, same[0])
    })
}
