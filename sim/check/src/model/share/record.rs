//! The lifecycle of one record in one share group.

use broker_core::protocol::{AcknowledgeType, RecordState};
use broker_core::trace::RecordCause;
use broker_core::types::{LeaderEpoch, NodeId, Offset};
use sim_events::history::{At, SimTime};

use crate::model::Nodes;
use crate::model::witness::Line;

#[derive(Default)]
pub(crate) struct Record {
    /// Oldest first.
    pub steps: Vec<Step>,
    /// Whether `steps` was cleared to save memory. That happens once the record's only delivery was accepted and the
    /// stored start offset has passed it.
    pub is_summarized: bool,
    /// The first response that confirmed an accept or a reject.
    pub confirmed: Option<Confirmation>,
    /// When and how the record was finished. Cleared if it becomes available again.
    pub ending: Option<(At, Ending)>,
    /// The number of polls that returned the record, excluding lock renewals.
    pub polls: u16,
    /// The number of finished processing attempts. `successes` counts those that succeeded.
    pub attempts: u16,
    pub successes: u16,
}

#[derive(Clone, Copy)]
pub(crate) struct Confirmation {
    pub at: At,
    /// When the request was sent.
    pub sent: SimTime,
    pub client: NodeId,
    pub leader: NodeId,
    pub leader_epoch: LeaderEpoch,
}

#[derive(Clone, Copy)]
pub(crate) struct Step {
    pub at: At,
    pub node: NodeId,
    pub action: Action,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// A leader changed the record's state. `holder` is the node of the member concerned.
    Changed {
        cause: RecordCause,
        state: RecordState,
        count: u16,
        holder: Option<NodeId>,
    },
    /// A response reached a member, with this delivery count.
    Received(u16),
    Processed,
    /// A simulated program acknowledged the record to its consumer.
    Decided(AcknowledgeType),
    /// A member sent an acknowledgement.
    Requested(AcknowledgeType),
    /// A dead letter for the record was appended. Holds the partition's index, the leader epoch and the offset.
    DeadLettered(usize, LeaderEpoch, Offset),
}

/// Why a share group will not receive a record again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Accepted,
    Rejected,
    /// The record was archived after this many deliveries.
    Exhausted(u16),
    /// The group started at this later offset, or an administrator moved it there.
    BeforeStart(Offset),
    /// A leader found no stored start offset, and applied `share.auto.offset.reset` once more.
    ResetAgain(Offset),
    Deleted,
}

pub(crate) fn is_finished(state: RecordState) -> bool {
    matches!(state, RecordState::Acknowledged | RecordState::Archived)
}

impl Record {
    /// When a leader last acquired the record for the member on `node`, up to `until`.
    pub fn last_acquired(&self, node: NodeId, until: SimTime) -> Option<At> {
        let is_acquisition = |step: &&Step| match step.action {
            Action::Changed { cause, holder, .. } => {
                matches!(cause, RecordCause::Acquired { .. }) && holder == Some(node)
            }
            _ => false,
        };
        let mut acquisitions = self.steps.iter().filter(is_acquisition).map(|step| step.at);
        acquisitions.rfind(|at| at.time <= until)
    }

    /// When a leader last read the record from the log. `None` unless the record is finished. Also covers aborted
    /// records, which are archived without being acquired.
    pub(super) fn fetched(&self) -> Option<At> {
        let (finished, _) = self.ending?;
        let is_fetch = |step: &&Step| {
            matches!(
                step.action,
                Action::Changed {
                    cause: RecordCause::Acquired { .. } | RecordCause::Aborted,
                    ..
                }
            )
        };
        let mut fetches = self.steps.iter().filter(is_fetch).map(|step| step.at);
        Some(fetches.rfind(|at| *at <= finished).unwrap_or(finished))
    }

    pub(super) fn add(&mut self, at: At, node: NodeId, action: Action) {
        self.steps.push(Step { at, node, action });
    }

    /// When `node` last performed `action`.
    pub fn last(&self, node: NodeId, action: Action) -> Option<At> {
        Some(
            self.steps
                .iter()
                .rfind(|step| step.node == node && step.action == action)?
                .at,
        )
    }

    /// The node of a member that accepted the record.
    pub fn accepted_by(&self) -> Option<NodeId> {
        let request = self
            .steps
            .iter()
            .rfind(|step| step.action == Action::Requested(AcknowledgeType::Accept));
        self.confirmed
            .map(|confirmed| confirmed.client)
            .or(request.map(|step| step.node))
    }

    pub(super) fn summarize(&mut self) {
        let changes = self
            .steps
            .iter()
            .filter(|step| matches!(step.action, Action::Changed { .. }));
        if changes.count() == 2 && self.confirmed.is_some() && matches!(self.ending, Some((_, Ending::Accepted))) {
            self.steps = Vec::new();
            self.is_summarized = true;
        }
    }

    /// Updates `ending` from a state that is final: it is stored, or the leader will not roll it back.
    pub(super) fn settle(&mut self, at: At, state: RecordState, count: u16) {
        let is_rejected = || {
            self.steps
                .iter()
                .any(|step| step.action == Action::Requested(AcknowledgeType::Reject))
        };
        let ending = match state {
            RecordState::Acknowledged => Some(Ending::Accepted),
            RecordState::Archived if is_rejected() => Some(Ending::Rejected),
            RecordState::Archived => Some(Ending::Exhausted(count)),
            RecordState::Available | RecordState::Acquired | RecordState::Archiving => None,
        };
        if ending != self.ending.map(|(_, ending)| ending) {
            self.ending = ending.map(|ending| (at, ending));
        }
    }

    /// The record's last few steps, as witness lines.
    pub fn lines(&self, nodes: &Nodes, offset: Offset, until: At) -> Vec<Line> {
        let steps = self.steps.iter().rev().filter(|step| step.at <= until);
        let lines = steps.filter_map(|step| {
            let did = match step.action {
                Action::Changed {
                    cause,
                    state,
                    count,
                    holder,
                } => {
                    let holder = holder.map_or("a member".to_owned(), |node| nodes.named(node).to_string());
                    let why = match cause {
                        RecordCause::LockExpired => format!(": the lock of {holder} expired"),
                        RecordCause::SessionClosed => format!(": the share session of {holder} ended"),
                        RecordCause::RolledBack => ": a write failed".to_owned(),
                        RecordCause::Acquired { .. } | RecordCause::Renewed { .. } => format!(" for {holder}"),
                        _ => String::new(),
                    };
                    format!("marked offset {offset} as {state:?} with delivery count {count}{why}")
                }
                Action::Received(count) => format!("received offset {offset} (delivery {count})"),
                Action::Processed => format!("processed offset {offset}"),
                Action::Decided(_) => return None,
                Action::Requested(kind) => format!("acknowledged offset {offset} with {kind:?}"),
                Action::DeadLettered(..) => format!("appended a dead letter for offset {offset}"),
            };
            let text = format!("{} {did}", nodes.named(step.node));
            Some(Line { at: step.at, text })
        });
        lines.take(7).collect()
    }
}
