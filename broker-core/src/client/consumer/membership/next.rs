//! What to do after a coordinator's response: the protocol's state decides, the membership acts.

use crate::protocol::ErrorCode;

/// What an answer leads to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in super::super) enum Next {
    /// To nothing by itself.
    Wait,
    /// Classic: it leads its group, all of whose topics matter.
    Lead,
    /// Classic: it follows, and asks for its assignment.
    Sync,
    /// What it is to own has changed.
    Assigned,
    /// Classic: it joins again after a pause; the error may say something of the coordinator.
    JoinLater(Option<ErrorCode>),
    /// Consumer protocol: the next heartbeat goes out after a pause; the error may say something of the coordinator.
    HeartbeatLater(ErrorCode),
    /// It goes on; the error may say something of the coordinator.
    GoOn(ErrorCode),
    /// It is no member any more, and may join again, with its id if it keeps that.
    Lost { keeps_id: bool },
    /// It cannot stay in its group.
    Failed(ErrorCode),
    /// The next poll fails with this authorization error, and the member tries again after a pause.
    Denied(ErrorCode),
}
