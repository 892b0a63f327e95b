//! When a group changes between the classic and the consumer protocol, as far as responses show it.

use broker_core::protocol::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use broker_core::sorted::SortedMap;
use broker_core::types::{GroupEpoch, MemberId};
use sim_events::history::{At, SimTime};

#[derive(Default)]
pub(super) struct Migration {
    /// The members of the consumer protocol, each with when its next heartbeat is due. No response tells when the
    /// coordinator removes a member that is late.
    due: SortedMap<MemberId, SimTime>,
    /// The group has had such a member since its last classic rebalance.
    was_upgraded: bool,
    /// When one last joined as the only one, before the classic rebalance that follows a downgrade had ended.
    pub upgraded_early_at: Option<At>,
}

impl Migration {
    pub fn heartbeat_answered(
        &mut self,
        at: At,
        request: &ConsumerGroupHeartbeatRequest,
        response: &ConsumerGroupHeartbeatResponse,
    ) {
        if !response.error.is_ok() || request.member_epoch < GroupEpoch::ZERO {
            self.due.remove(&request.member);
            return;
        }
        if request.member_epoch == GroupEpoch::ZERO {
            self.due.retain(|_, due| *due >= at.time);
            if self.due.is_empty() && self.was_upgraded {
                self.upgraded_early_at = Some(at);
            }
        }
        self.was_upgraded = true;
        self.due
            .insert(request.member.clone(), at.time + response.heartbeat_interval);
    }

    /// The coordinator accepted the assignments of a group leader, which only a classic group has.
    pub fn rebalanced(&mut self) {
        self.due.clear();
        self.was_upgraded = false;
    }
}
