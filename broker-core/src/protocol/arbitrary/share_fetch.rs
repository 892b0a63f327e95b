//! Random requests from share consumers to partition leaders.

use super::*;
use crate::config::AcquireMode;

impl Arbitrary<'_> {
    pub(super) fn share_session_request(&mut self) -> Request {
        let session_epoch = ShareSessionEpoch(self.one_of(&[0, 0, 1, 1, 2, -1, i32::MIN, i32::MAX]));
        let partitions = self.list(|draw| (draw.partition(), draw.acknowledgements()));
        if self.0.chance(0.3) {
            let request = ShareAcknowledgeRequest {
                group: self.group(),
                member: self.member(),
                session_epoch,
                is_renew_ack: self.bool(),
                partitions,
            };
            return request.into();
        }
        let request = ShareFetchRequest {
            group: self.group(),
            member: self.member(),
            session_epoch,
            max_wait_ms: self.one_of(&[0, 1, 500]),
            min_bytes: self.one_of(&[0, 1, u32::MAX]),
            max_bytes: self.one_of(&[0, 1, 1_000, u32::MAX]),
            max_records: self.one_of(&[0, 1, 500, u32::MAX]),
            batch_size: self.one_of(&[0, 1, 500, u32::MAX]),
            acquire_mode: self.one_of(&[AcquireMode::BatchOptimized, AcquireMode::RecordLimit]),
            is_renew_ack: self.0.chance(0.1),
            partitions,
            forgotten: self.list(Self::partition),
        };
        request.into()
    }

    /// Acknowledgements for one partition; often none.
    pub fn acknowledgements(&mut self) -> Vec<AcknowledgementBatch> {
        let batch = |draw: &mut Self| AcknowledgementBatch {
            first_offset: draw.offset(),
            last_offset: draw.offset(),
            types: draw.list(|draw| draw.one_of(&AcknowledgeType::ALL)),
        };
        self.some(|draw| draw.list(batch)).unwrap_or_default()
    }
}
