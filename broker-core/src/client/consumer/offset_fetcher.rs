//! Offset lookups at partition leaders, to reset a position or to validate it against the leader's log (Kafka's
//! `OffsetFetcher`).

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::client::network::Reply;
use crate::config::{AutoOffsetReset, ConsumerConfig, Exchange, Failure, Reaction};
use crate::protocol::{ErrorCode, ListOffsetsRequest, OffsetForLeaderEpochRequest, OffsetSpec, Request, Response};
use crate::sorted::SortedMap;
use crate::trace::ResetCause;
use crate::types::{Offset, PartitionIndex, Timestamp, TopicName, TopicPartition};

use super::assignment::{Assigned, Assignment, Outcome, Stage};
use super::pending::LookupKind;

/// The lookup that a partition in this stage needs, if any.
pub(super) fn kind(stage: Stage) -> Option<LookupKind> {
    match stage {
        Stage::Reset(_) => Some(LookupKind::Offsets),
        Stage::Validate => Some(LookupKind::EpochEnds),
        Stage::Committed | Stage::Fetch | Stage::Halted => None,
    }
}

/// Builds the lookup request for the partitions at these indexes. `wall` is the current wall clock time.
pub(super) fn request(
    assigned: &Assignment,
    kind: LookupKind,
    indexes: &[usize],
    config: &ConsumerConfig,
    unread: &BTreeSet<(TopicName, PartitionIndex)>,
    wall: Timestamp,
) -> Request {
    let partitions = indexes.iter().map(|index| assigned.at(*index));
    match kind {
        LookupKind::Offsets => offsets_request(partitions, config, unread, wall).into(),
        LookupKind::EpochEnds => epoch_ends_request(partitions).into(),
    }
}

fn offsets_request<'a>(
    partitions: impl Iterator<Item = &'a Assigned>,
    config: &ConsumerConfig,
    unread: &BTreeSet<(TopicName, PartitionIndex)>,
    wall: Timestamp,
) -> ListOffsetsRequest {
    let of = |partition: &Assigned| {
        let target = partition
            .seek_target
            .filter(|_| partition.stage() == Stage::Reset(ResetCause::Seek));
        let is_out_of_range = partition.stage() == Stage::Reset(ResetCause::OutOfRange);
        let is_unread = partition.stage() == Stage::Reset(ResetCause::NoPosition)
            && unread.contains(&(partition.topic.clone(), partition.partition));
        let by_policy = match config.auto_offset_reset {
            _ if is_out_of_range && resumes_at_log_start(partition, config) => OffsetSpec::Earliest,
            AutoOffsetReset::Earliest => OffsetSpec::Earliest,
            AutoOffsetReset::Latest if is_unread => OffsetSpec::Earliest,
            AutoOffsetReset::ByDuration(ago) => {
                let ago = i64::try_from(ago.as_millis()).unwrap_or(i64::MAX);
                OffsetSpec::AtTimestamp(Timestamp(wall.0.saturating_sub(ago).max(0)))
            }
            AutoOffsetReset::Latest | AutoOffsetReset::None => OffsetSpec::Latest,
        };
        Some((
            partition.id()?,
            partition.leader().map(|(_, epoch)| epoch),
            target.unwrap_or(by_policy),
        ))
    };
    ListOffsetsRequest {
        isolation: config.isolation_level,
        partitions: partitions.filter_map(of).collect(),
    }
}

/// Whether the library ignores its reset policy when this partition's position is out of range.
fn resumes_at_log_start(partition: &Assigned, config: &ConsumerConfig) -> bool {
    match when_out_of_range(config) {
        Some(Reaction::ResumeAtLogStart) => true,
        Some(Reaction::ResumeAtLogStartIfRead) => partition.was_read(),
        _ => false,
    }
}

/// Whether the position is past the end of the log that begins at `start`, and the library waits instead of resetting.
fn waits_beyond_end(partition: &Assigned, start: Option<Offset>, config: &ConsumerConfig) -> bool {
    when_out_of_range(config) == Some(Reaction::ResumeAtLogStart)
        && partition.stage() == Stage::Reset(ResetCause::OutOfRange)
        && partition
            .position()
            .zip(start)
            .is_some_and(|(position, start)| position.offset >= start)
}

fn when_out_of_range(config: &ConsumerConfig) -> Option<Reaction> {
    let failure = Failure::Error(ErrorCode::OffsetOutOfRange);
    config.trial_client.on(Exchange::Fetch, failure)
}

fn epoch_ends_request<'a>(partitions: impl Iterator<Item = &'a Assigned>) -> OffsetForLeaderEpochRequest {
    let of = |partition: &Assigned| {
        let epoch = partition.position()?.offset_epoch?;
        Some((partition.id()?, partition.leader().map(|(_, epoch)| epoch), epoch))
    };
    OffsetForLeaderEpochRequest {
        partitions: partitions.filter_map(of).collect(),
    }
}

/// Applies a lookup's reply to the partitions in `requested`, which maps those still waiting for it to their indexes.
/// Returns each one's outcome, or nothing if the connection was lost, since the reconnect backoff is enough then.
pub(super) fn on_reply(
    assigned: &mut Assignment,
    kind: LookupKind,
    mut requested: SortedMap<TopicPartition, usize>,
    reply: Reply,
    config: &ConsumerConfig,
) -> Vec<(usize, Outcome)> {
    let mut outcomes = Vec::with_capacity(requested.len());
    match (kind, reply) {
        (LookupKind::Offsets, Reply::Response(Response::ListOffsets(response))) => {
            for partition in response.partitions {
                let Some(index) = requested.remove(&partition.partition) else {
                    continue;
                };
                if partition.error.is_ok() && waits_beyond_end(assigned.at(index), partition.offset, config) {
                    assigned.enter(index, Stage::Fetch);
                    outcomes.push((index, Outcome::Retry));
                } else {
                    outcomes.push((index, assigned.offset_found(index, &partition)));
                }
            }
        }
        (LookupKind::EpochEnds, Reply::Response(Response::OffsetForLeaderEpoch(response))) => {
            for (partition, error, end) in response.partitions {
                if let Some(index) = requested.remove(&partition) {
                    outcomes.push((
                        index,
                        assigned.epoch_end_found(index, error, end, config.auto_offset_reset),
                    ));
                }
            }
        }
        (_, Reply::Lost(_)) => return outcomes,
        (_, Reply::Response(_)) => {}
    }
    outcomes.extend(requested.into_values().map(|index| (index, Outcome::Retry)));
    outcomes
}
