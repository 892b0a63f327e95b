//! Random share group requests to group coordinators and share coordinators.

use super::*;
use crate::types::StateEpoch;

impl Arbitrary<'_> {
    pub(crate) fn share_group_request(&mut self) -> Request {
        let group = GroupId::from(self.one_of(&["queue", "queue", "queue", "workers", ""]));
        match self.0.below(14) {
            0 => ShareGroupDescribeRequest { group }.into(),
            1 => {
                let partitions = self.some(|draw| draw.list(Self::partition));
                DescribeShareGroupOffsetsRequest { group, partitions }.into()
            }
            2 => {
                let partitions = self.list(|draw| (draw.partition(), draw.offset()));
                AlterShareGroupOffsetsRequest { group, partitions }.into()
            }
            3 => {
                let topics = self.list(Self::topic);
                DeleteShareGroupOffsetsRequest { group, topics }.into()
            }
            4 => {
                let partitions =
                    self.list(|draw| (draw.partition(), StateEpoch(draw.small()), draw.some(Self::offset)));
                InitializeShareGroupStateRequest { group, partitions }.into()
            }
            5 => {
                let partitions = self.list(|draw| (draw.partition(), draw.epoch()));
                ReadShareGroupStateRequest { group, partitions }.into()
            }
            6 => {
                let partitions = self.list(|draw| (draw.partition(), draw.share_state()));
                WriteShareGroupStateRequest { group, partitions }.into()
            }
            7 => {
                let partitions = self.list(Self::partition);
                DeleteShareGroupStateRequest { group, partitions }.into()
            }
            8 => {
                let partitions = self.list(Self::partition);
                ReadShareGroupStateSummaryRequest { group, partitions }.into()
            }
            9 => FindCoordinatorRequest::of_share_partition(&group, self.partition()).into(),
            10 => DeleteGroupsRequest { group }.into(),
            _ => ShareGroupHeartbeatRequest {
                group,
                member: self.member(),
                member_epoch: self.group_epoch(),
                rack: self.some(|draw| draw.one_of(&["a", "b", ""]).into()),
                subscribed_topics: self.some(|draw| draw.list(Self::topic)),
            }
            .into(),
        }
    }

    fn share_state(&mut self) -> ShareState {
        ShareState {
            state_epoch: StateEpoch(self.small()),
            leader_epoch: self.epoch(),
            start_offset: self.some(Self::offset),
            delivery_complete_count: self.one_of(&[None, Some(0), Some(u32::MAX)]),
            batches: self.list(|draw| StateBatch {
                first_offset: draw.offset(),
                last_offset: draw.offset(),
                state: draw.one_of(&RecordState::ALL),
                delivery_count: draw.one_of(&[0, 1, 5, u16::MAX]),
            }),
        }
    }
}
