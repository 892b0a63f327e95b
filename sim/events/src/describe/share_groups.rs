//! Describes the coordinators' events about share groups.

use broker_core::protocol::{RecordState, ShareState};
use broker_core::trace::{ShareMemberChanged, ShareMemberRemoved, ShareRecordKind, ShareStateWritten};

use super::{Describer, offsets, removal};

impl Describer<'_> {
    pub(super) fn share_member_changed(&self, event: &ShareMemberChanged) -> String {
        format!(
            "assigned {} to {} in share group {} (epoch {})",
            self.partitions(&event.assigned),
            self.member(&event.member),
            event.group,
            event.epoch
        )
    }

    pub(super) fn share_member_removed(&self, event: &ShareMemberRemoved) -> String {
        format!(
            "removed {} from share group {}: {}",
            self.member(&event.member),
            event.group,
            removal(event.cause)
        )
    }

    pub(super) fn share_state_written(&self, event: &ShareStateWritten) -> String {
        let subject = format!(
            "the state of share group {} in {}",
            event.group,
            self.0.partition(event.partition)
        );
        let verb = match event.kind {
            ShareRecordKind::Initialized => "initialized",
            ShareRecordKind::Snapshot => "wrote a snapshot of",
            ShareRecordKind::Update => "updated",
            ShareRecordKind::Deleted => return format!("deleted {subject}"),
        };
        format!("{verb} {subject}: {}", share_state(&event.state))
    }
}

pub(super) fn share_state(state: &ShareState) -> String {
    let start = state
        .start_offset
        .map_or("no start offset".to_owned(), |offset| format!("start offset {offset}"));
    let batches = state.batches.iter().map(|batch| {
        let name = match batch.state {
            RecordState::Available => "available",
            RecordState::Acquired => "acquired",
            RecordState::Acknowledged => "acknowledged",
            RecordState::Archiving => "archiving",
            RecordState::Archived => "archived",
        };
        format!(
            "{} {name} (delivery count {})",
            offsets(batch.first_offset, batch.last_offset),
            batch.delivery_count
        )
    });
    super::listed([start].into_iter().chain(batches))
}
