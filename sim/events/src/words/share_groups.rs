//! Describes what coordinators state about share groups.

use broker_core::protocol::{RecordState, ShareState};
use broker_core::trace::{ShareMemberChanged, ShareMemberRemoved, ShareRecordKind, ShareStateWritten};

use super::{Words, offsets, removal};

impl Words<'_> {
    pub(super) fn share_member_changed(&self, fact: &ShareMemberChanged) -> String {
        format!(
            "assigned {} to {} in share group {} (epoch {})",
            self.partitions(&fact.assigned),
            self.member(&fact.member),
            fact.group,
            fact.epoch
        )
    }

    pub(super) fn share_member_removed(&self, fact: &ShareMemberRemoved) -> String {
        format!(
            "removed {} from share group {}: {}",
            self.member(&fact.member),
            fact.group,
            removal(fact.cause)
        )
    }

    pub(super) fn share_state_written(&self, fact: &ShareStateWritten) -> String {
        let subject = format!(
            "the state of share group {} in {}",
            fact.group,
            self.0.partition(fact.partition)
        );
        let verb = match fact.kind {
            ShareRecordKind::Initialized => "initialized",
            ShareRecordKind::Snapshot => "wrote a snapshot of",
            ShareRecordKind::Update => "updated",
            ShareRecordKind::Deleted => return format!("deleted {subject}"),
        };
        format!("{verb} {subject}: {}", share_state(&fact.state))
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
