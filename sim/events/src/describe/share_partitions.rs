//! Describes share fetches, acknowledgements, and what they change on a partition's leader.

use broker_core::protocol::{
    AcknowledgeType, AcknowledgementBatch, RecordState, ShareFetchResponse, ShareSessionEpoch,
};
use broker_core::trace::{RecordCause, RecordsChanged, SharePartitionChange, SharePartitionChanged};
use broker_core::types::{GroupId, TopicPartition};

use super::{Describer, error_name, listed, offsets};

impl Describer<'_> {
    pub(super) fn share_partition_changed(&self, event: &SharePartitionChanged) -> String {
        let subject = format!("{} for share group {}", self.0.partition(event.partition), event.group);
        match &event.change {
            SharePartitionChange::Loaded {
                start_offset,
                was_reset,
                ..
            } => {
                let origin = if *was_reset { " (share.auto.offset.reset)" } else { "" };
                format!("loaded {subject} with start offset {start_offset}{origin}")
            }
            SharePartitionChange::Unloaded => format!("unloaded {subject}"),
            SharePartitionChange::StartMoved { to } => format!("moved the start offset of {subject} to {to}"),
            SharePartitionChange::Records(change) => format!(
                "marked {} of {subject} as {} (delivery count {}): {}",
                offsets(change.first_offset, change.last_offset),
                record_state(change.state),
                change.delivery_count,
                self.record_cause(change)
            ),
        }
    }

    fn record_cause(&self, change: &RecordsChanged) -> String {
        let member = change.member.as_ref().map(|member| self.member(member));
        let member = member.unwrap_or_default();
        match change.cause {
            RecordCause::Acquired { .. } => format!("fetched by {member}"),
            RecordCause::Renewed { .. } => format!("renewed by {member}"),
            RecordCause::Accepted => format!("accepted by {member}"),
            RecordCause::Released => format!("released by {member}"),
            RecordCause::Rejected => format!("rejected by {member}"),
            RecordCause::Gap => format!("{member} found no record there"),
            RecordCause::LockExpired => format!("the lock of {member} expired"),
            RecordCause::SessionClosed => format!("the share session of {member} ended"),
            RecordCause::RolledBack => "the write to the share coordinator failed".to_owned(),
            RecordCause::Aborted => "the transaction was aborted".to_owned(),
            RecordCause::Compacted => "removed by compaction".to_owned(),
            RecordCause::LogStart => "below the log start offset".to_owned(),
            RecordCause::DeadLettered => "written to the dead-letter topic".to_owned(),
            RecordCause::DeadLetterFailed(error) => format!("the dead letter failed with {}", error_name(error)),
        }
    }

    /// Describes a ShareFetch or ShareAcknowledge request.
    pub(super) fn share_session_request(
        &self,
        group: &GroupId,
        epoch: ShareSessionEpoch,
        partitions: &[(TopicPartition, Vec<AcknowledgementBatch>)],
    ) -> String {
        let session = match epoch {
            ShareSessionEpoch::INITIAL => format!("group {group}, opening a session"),
            ShareSessionEpoch::FINAL => format!("group {group}, closing the session"),
            _ => format!("group {group}"),
        };
        let acknowledgements = partitions.iter().flat_map(|(partition, batches)| {
            batches.iter().map(|batch| {
                let offsets = offsets(batch.first_offset, batch.last_offset);
                format!("{} {offsets} of {}", verb(batch), self.0.partition(*partition))
            })
        });
        listed(std::iter::once(session).chain(acknowledgements))
    }

    pub(super) fn share_fetch_response(&self, response: &ShareFetchResponse) -> String {
        let mut parts = Vec::new();
        for result in &response.partitions {
            let partition = self.0.partition(result.partition);
            if !result.acknowledge_error.is_ok() {
                let error = error_name(result.acknowledge_error);
                parts.push(format!("acknowledgements for {partition}: {error}"));
            }
            if !result.error.is_ok() {
                parts.push(format!("{partition}: {}", error_name(result.error)));
            }
            for acquired in &result.acquired {
                let offsets = offsets(acquired.first_offset, acquired.last_offset);
                parts.push(format!(
                    "{offsets} of {partition} (delivery {})",
                    acquired.delivery_count
                ));
            }
        }
        if parts.is_empty() {
            return "no records".to_owned();
        }
        listed(parts.into_iter())
    }
}

fn verb(batch: &AcknowledgementBatch) -> &'static str {
    let is_uniform = batch.types.windows(2).all(|pair| pair[0] == pair[1]);
    match batch.types.first().filter(|_| is_uniform) {
        Some(AcknowledgeType::Gap) => "skip",
        Some(AcknowledgeType::Accept) => "accept",
        Some(AcknowledgeType::Release) => "release",
        Some(AcknowledgeType::Reject) => "reject",
        Some(AcknowledgeType::Renew) => "renew",
        None => "acknowledge",
    }
}

fn record_state(state: RecordState) -> &'static str {
    match state {
        RecordState::Available => "available",
        RecordState::Acquired => "acquired",
        RecordState::Acknowledged => "acknowledged",
        RecordState::Archiving => "archiving",
        RecordState::Archived => "archived",
    }
}
