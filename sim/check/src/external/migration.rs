//! Tracks a group's migration between the classic and consumer protocols, as far as responses show it.

use broker_core::protocol::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use broker_core::sorted::SortedMap;
use broker_core::types::{GroupEpoch, MemberId};
use sim_events::history::{At, SimTime};

#[derive(Default)]
pub(super) struct Migration {
    /// The consumer-protocol members, each with the time at which its next heartbeat is due. No response reveals when
    /// the coordinator removes a late member.
    due: SortedMap<MemberId, SimTime>,
    /// Whether the group has had a consumer-protocol member since its last classic rebalance.
    was_upgraded: bool,
    /// The last time that a consumer-protocol member joined after a downgrade, before the resulting classic rebalance
    /// had completed.
    pub upgraded_early_at: Option<At>,
}

impl Migration {
    pub fn on_heartbeat_response(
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

    /// Records that the coordinator accepted a group leader's assignments, which happens only in a classic group.
    pub fn rebalanced(&mut self) {
        self.due.clear();
        self.was_upgraded = false;
    }
}
