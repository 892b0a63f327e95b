//! The follow-up to a coordinator's response, which the protocol's state machine decides and the membership performs.

use crate::protocol::ErrorCode;

/// The follow-up to a coordinator's response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in super::super) enum Next {
    /// Nothing to do.
    Wait,
    /// Classic: this member is the group leader, and needs metadata for all of the group's topics.
    Lead,
    /// Classic: this member is a follower, and sends SyncGroup.
    Sync,
    /// The target assignment has changed.
    Assigned,
    /// Classic: rejoin after a backoff. The error may mean that the coordinator is lost.
    JoinLater(Option<ErrorCode>),
    /// Consumer protocol: send the next heartbeat after a backoff. The error may mean that the coordinator is lost.
    HeartbeatLater(ErrorCode),
    /// Remain a member. The error may mean that the coordinator is lost.
    Continue(ErrorCode),
    /// The membership is lost. The consumer may rejoin, with its old member id if `keeps_id`.
    Lost { keeps_id: bool },
    /// A fatal error: the consumer cannot stay in its group.
    Failed(ErrorCode),
    /// The next poll fails with this authorization error, and the member tries again after a pause.
    Denied(ErrorCode),
}
