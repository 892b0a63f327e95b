//! overlapping-holders, wrong-record-state: the state machine of a record on one leader, and what may be acquired.

use broker_core::config::IsolationLevel;
use broker_core::protocol::RecordState::{Acknowledged, Acquired, Archived, Archiving, Available};
use broker_core::protocol::{AcknowledgeType, RecordState};
use broker_core::trace::{RecordCause, RecordsChanged, SharePartitionChange};
use broker_core::types::{NodeId, Offset};

use super::{RETRIES, was_calm};
use crate::deadline::Scope;
use crate::model::share::{Action, InFlight, Leader, Settings, SharePartition, is_finished, offsets};
use crate::model::transactions::Status;
use crate::model::{Context, Harm, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::settings;
use crate::verdict::Check;

type Flaw = (Check, &'static str);

#[derive(Default)]
pub(crate) struct RecordStates;

impl Rule for RecordStates {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn share_changed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        share: &SharePartition,
        change: &SharePartitionChange,
    ) {
        let SharePartitionChange::Records(change) = change else {
            return;
        };
        let name = ctx.name();
        let Some(leader) = share.leader(ctx.nodes, ctx.node) else {
            let flaw = (
                Check::WrongRecordState,
                "a broker used a share partition that it had not loaded",
            );
            return share.violation(ctx, model, change.first_offset, flaw, || {
                format!("{name} has not loaded it")
            });
        };
        let transition = Transition {
            model,
            share,
            leader,
            settings: model.share_settings_since(&share.group, ctx.node, leader.loaded.time),
            change,
        };
        for offset in offsets(change.first_offset, change.last_offset) {
            let before = leader.record(offset);
            if let Some(flaw) = transition.flaw(ctx, offset, before) {
                share.violation(ctx, model, offset, flaw, || {
                    format!(
                        "{name} changed offset {offset} from {:?} with delivery count {} to {:?} with count {}, at start \
                         offset {}",
                        before.state, before.count, change.state, change.delivery_count, leader.start
                    )
                });
            }
        }
        transition.check_window(ctx);
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        let nodes = ctx.nodes;
        for share in model.shares.partitions() {
            let log = share.log(model);
            for (node, leader) in share.leaders(nodes) {
                let mut replicas = log.live(nodes).filter(|_| log.deleted.is_none());
                if replicas
                    .any(|replica| replica.node == node && replica.leading.is_none() && replica.epoch > leader.epoch)
                {
                    let flaw = (Check::WrongRecordState, "a follower keeps a share partition");
                    share.violation(ctx, model, leader.start, flaw, || {
                        format!(
                            "{} still has the state that it loaded in leader epoch {}",
                            nodes.named(node),
                            leader.epoch
                        )
                    });
                }
            }
        }
    }
}

/// The acknowledgement type that corresponds to `cause`, if there is one.
pub(super) fn acknowledgement(cause: RecordCause) -> Option<AcknowledgeType> {
    match cause {
        RecordCause::Renewed { .. } => Some(AcknowledgeType::Renew),
        RecordCause::Accepted => Some(AcknowledgeType::Accept),
        RecordCause::Released => Some(AcknowledgeType::Release),
        RecordCause::Rejected => Some(AcknowledgeType::Reject),
        RecordCause::Gap => Some(AcknowledgeType::Gap),
        _ => None,
    }
}

/// Whether a change with this cause waits for its state write, and is rolled back if the write fails.
pub(super) fn is_awaited(cause: RecordCause) -> bool {
    use RecordCause::{Accepted, Gap, Rejected, Released, SessionClosed};
    matches!(cause, Accepted | Released | Rejected | Gap | SessionClosed)
}

struct Transition<'a> {
    model: &'a Model,
    share: &'a SharePartition,
    leader: &'a Leader,
    /// The group's settings, or `None` if they have changed since the leader loaded the share partition.
    settings: Option<Settings<'a>>,
    change: &'a RecordsChanged,
}

impl Transition<'_> {
    fn flaw(&self, ctx: &Context<'_>, offset: Offset, before: &InFlight) -> Option<Flaw> {
        let change = self.change;
        let is_acquisition = matches!(change.cause, RecordCause::Acquired { .. });
        if is_acquisition && before.state == Acquired {
            return Some((Check::OverlappingHolders, "a record was acquired while it was locked"));
        }
        let category = if offset < self.leader.start {
            "a record below the start offset changed its state"
        } else if !self.may_follow(before) {
            "a record's state does not permit its change"
        } else if change.delivery_count != before.count.saturating_add(is_acquisition.into()) {
            "a delivery count does not count the acquisitions"
        } else if self
            .settings
            .is_some_and(|settings| change.state != self.expected_state(settings))
        {
            "a record got a state that its group's configs do not call for"
        } else if !self.is_requested(offset) {
            "a record was acknowledged in a way that its holder had not asked for"
        } else if change.cause == RecordCause::RolledBack && self.could_write(ctx, before) {
            "an acknowledgement was undone without a fault"
        } else {
            return self.conflict_with_log(ctx, offset);
        };
        Some((Check::WrongRecordState, category))
    }

    fn may_follow(&self, before: &InFlight) -> bool {
        match self.change.cause {
            RecordCause::Acquired { .. } | RecordCause::Aborted | RecordCause::Compacted => before.state == Available,
            RecordCause::RolledBack => before.cause.is_some_and(is_awaited),
            RecordCause::LogStart => !is_finished(before.state),
            RecordCause::DeadLettered | RecordCause::DeadLetterFailed(_) => before.state == Archiving,
            RecordCause::Renewed { .. } if self.settings.is_some_and(|settings| !settings.may_renew) => false,
            _ => before.state == Acquired && before.holder == self.change.member,
        }
    }

    fn expected_state(&self, settings: Settings<'_>) -> RecordState {
        use RecordCause::{LockExpired, Rejected, Released, RolledBack, SessionClosed};
        let has_deliveries_left = self.change.delivery_count < settings.delivery_limit;
        match self.change.cause {
            RecordCause::Acquired { .. } | RecordCause::Renewed { .. } => Acquired,
            RecordCause::Accepted => Acknowledged,
            // The `Locks` rule checks whether the lock was still valid.
            RolledBack if self.change.state == Acquired => Acquired,
            Released | LockExpired | SessionClosed | RolledBack if has_deliveries_left => Available,
            Released | LockExpired | SessionClosed | Rejected if settings.dead_letter_topic.is_some() => Archiving,
            _ => Archived,
        }
    }

    fn is_requested(&self, offset: Offset) -> bool {
        let request = |kind| {
            let holder = self
                .model
                .shares
                .node_of(&self.share.group, self.change.member.as_ref()?)?;
            self.share.record(offset)?.last(holder, Action::Requested(kind))
        };
        acknowledgement(self.change.cause).is_none_or(|kind| request(kind).is_some())
    }

    fn could_write(&self, ctx: &Context<'_>, before: &InFlight) -> bool {
        was_calm(ctx, Scope::Servers, before.changed.time, RETRIES)
            && self.share.accepts_writes(self.model, self.leader)
    }

    /// Compares the change with the record that the log has at this offset.
    fn conflict_with_log(&self, ctx: &Context<'_>, offset: Offset) -> Option<Flaw> {
        let log = self.share.log(self.model);
        let marker_harms = [Harm::LostMarker, Harm::MissedMarker];
        if self.share.is_reused(self.model, offset) || marker_harms.iter().any(|harm| log.is_damaged(harm.at(offset))) {
            return None;
        }
        let replica = log.replica_on(ctx.node)?;
        let record = log.committed_log.at(offset);
        let isolation = self.settings?.isolation;
        let is_unread = match self.change.cause {
            RecordCause::Acquired { .. } if offset >= replica.high_watermark => {
                return Some((
                    Check::UncommittedRead,
                    "a share group acquired a record that is not committed",
                ));
            }
            RecordCause::Acquired { .. } if isolation == IsolationLevel::ReadCommitted => {
                let record = record.filter(|record| !record.is_removed)?;
                if record.status == Status::ABORTED {
                    return Some((Check::AbortedRead, "a share group acquired an aborted record"));
                }
                let is_early = offset >= log.committed_log.stable_end(replica.replica_log.start);
                return is_early.then_some((Check::EarlyRead, "a share group acquired a record that is not stable"));
            }
            RecordCause::Aborted | RecordCause::Compacted => record.is_none_or(|record| record.is_due(isolation)),
            RecordCause::LogStart => offset >= replica.replica_log.start,
            _ => false,
        };
        is_unread.then_some((
            Check::WrongRecordState,
            "a record that should be delivered was archived",
        ))
    }

    /// Checks the limit on record locks, which may be exceeded only to reach the end of a batch.
    fn check_window(&self, ctx: &mut Context<'_>) {
        let last = self.change.last_offset;
        let committed_log = &self.share.log(self.model).committed_log;
        if let RecordCause::Acquired { .. } = self.change.cause
            && let Some(limit) = self.settings.map(|settings| settings.max_locks)
            && last >= self.leader.end()
            && !self.share.is_reused(self.model, last)
            && let Some(batch) = committed_log.batches.get(committed_log.count_below(last))
        {
            let window = batch.base.0 - self.leader.start.0 + 1;
            ctx.observe(settings::RECORD_LOCKS, window, limit.into(), ctx.node);
        }
    }
}
