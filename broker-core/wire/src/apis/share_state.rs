//! The share coordinator's APIs. Only brokers need them, but Kafka serves them on every listener.

use broker_core::protocol::{self as core, ErrorCode, RecordState, Request, ShareState};
use broker_core::types::{LeaderEpoch, Offset, StateEpoch, TopicPartition};

use crate::messages::{Topic, share_state as kafka};
use crate::plan::{Call, Context, MAX_KEYS, Plan, Refusal, ReplyBody};

pub(super) fn initialize(_: Context<'_>, _: Call, incoming: kafka::InitializeRequest) -> Plan<kafka::ChangeResponse> {
    let entries = Topic::entries(incoming.topics, |entry| entry.partition);
    let partitions =
        entries.map(|(partition, entry)| (partition, StateEpoch(entry.state_epoch), offset(entry.start_offset)));
    let request = core::InitializeShareGroupStateRequest {
        group: incoming.group_id.as_str().into(),
        partitions: partitions.collect(),
    };
    send(
        request.partitions.len(),
        request,
        |reply: core::InitializeShareGroupStateResponse| changed(reply.partitions),
    )
}

pub(super) fn write(_: Context<'_>, call: Call, incoming: kafka::WriteRequest) -> Plan<kafka::ChangeResponse> {
    let partitions = Topic::entries(incoming.topics, |entry| entry.partition).map(|(partition, entry)| {
        let state = ShareState {
            state_epoch: StateEpoch(entry.state_epoch),
            leader_epoch: LeaderEpoch(entry.leader_epoch),
            start_offset: offset(entry.start_offset),
            delivery_complete_count: entry
                .delivery_complete_count
                .try_into()
                .ok()
                .filter(|_| call.version >= 1),
            batches: entry.state_batches.iter().map(batch).collect::<Option<_>>()?,
        };
        Some((partition, state))
    });
    let Some(partitions) = partitions.collect() else {
        return Plan::Refuse(Refusal::Malformed);
    };
    let request = core::WriteShareGroupStateRequest {
        group: incoming.group_id.as_str().into(),
        partitions,
    };
    send(
        request.partitions.len(),
        request,
        |reply: core::WriteShareGroupStateResponse| changed(reply.partitions),
    )
}

pub(super) fn delete(_: Context<'_>, _: Call, incoming: kafka::DeleteRequest) -> Plan<kafka::ChangeResponse> {
    let entries = Topic::entries(incoming.topics, |entry| entry.partition);
    let request = core::DeleteShareGroupStateRequest {
        group: incoming.group_id.as_str().into(),
        partitions: entries.map(|(partition, _)| partition).collect(),
    };
    send(
        request.partitions.len(),
        request,
        |reply: core::DeleteShareGroupStateResponse| changed(reply.partitions),
    )
}

pub(super) fn read(_: Context<'_>, _: Call, incoming: kafka::ReadRequest) -> Plan<kafka::ReadResponse> {
    let entries = Topic::entries(incoming.topics, |entry| entry.partition);
    let request = core::ReadShareGroupStateRequest {
        group: incoming.group_id.as_str().into(),
        partitions: entries
            .map(|(partition, entry)| (partition, LeaderEpoch(entry.leader_epoch)))
            .collect(),
    };
    send(
        request.partitions.len(),
        request,
        |reply: core::ReadShareGroupStateResponse| {
            let results = reply.partitions.into_iter().map(|(partition, result)| {
                let (error, state) = state_or_zeros(result);
                let batches = state.batches.iter().map(|batch| kafka::StateBatch {
                    first_offset: batch.first_offset.0,
                    last_offset: batch.last_offset.0,
                    delivery_state: batch.state as i8,
                    delivery_count: batch.delivery_count.cast_signed(),
                });
                let result = kafka::ReadResult {
                    partition: partition.partition.0,
                    error_code: error as i16,
                    error_message: None,
                    state_epoch: state.state_epoch.0,
                    start_offset: state.start_offset.map_or(-1, |offset| offset.0),
                    state_batches: batches.collect(),
                };
                (partition, result)
            });
            kafka::ReadResponse {
                results: Topic::group(results),
            }
        },
    )
}

pub(super) fn read_summary(_: Context<'_>, _: Call, incoming: kafka::SummaryRequest) -> Plan<kafka::SummaryResponse> {
    let entries = Topic::entries(incoming.topics, |entry| entry.partition);
    let request = core::ReadShareGroupStateSummaryRequest {
        group: incoming.group_id.as_str().into(),
        partitions: entries.map(|(partition, _)| partition).collect(),
    };
    send(
        request.partitions.len(),
        request,
        |reply: core::ReadShareGroupStateSummaryResponse| {
            let results = reply.partitions.into_iter().map(|(partition, result)| {
                let (error, state) = state_or_zeros(result);
                let result = kafka::SummaryResult {
                    partition: partition.partition.0,
                    error_code: error as i16,
                    error_message: None,
                    state_epoch: state.state_epoch.0,
                    leader_epoch: state.leader_epoch.0,
                    start_offset: state.start_offset.map_or(-1, |offset| offset.0),
                    delivery_complete_count: state.delivery_complete_count.map_or(-1, u32::cast_signed),
                };
                (partition, result)
            });
            kafka::SummaryResponse {
                results: Topic::group(results),
            }
        },
    )
}

/// Sends a request unless it exceeds `MAX_KEYS`. Each partition counts as one coordinator key.
fn send<A: ReplyBody + 'static, R: 'static>(
    partitions: usize,
    request: impl Into<Request>,
    then: fn(A) -> R,
) -> Plan<R> {
    if partitions > MAX_KEYS {
        return Plan::Refuse(Refusal::TooManyKeys);
    }
    Plan::send(request, move |_, reply| then(reply))
}

fn changed(partitions: Vec<(TopicPartition, ErrorCode)>) -> kafka::ChangeResponse {
    let results = partitions.into_iter().map(|(partition, error)| {
        let result = kafka::ChangeResult {
            partition: partition.partition.0,
            error_code: error as i16,
            error_message: None,
        };
        (partition, result)
    });
    kafka::ChangeResponse {
        results: Topic::group(results),
    }
}

fn state_or_zeros(result: Result<ShareState, ErrorCode>) -> (ErrorCode, ShareState) {
    match result {
        Ok(state) => (ErrorCode::None, state),
        Err(error) => (
            error,
            ShareState {
                start_offset: Some(Offset::ZERO),
                ..ShareState::default()
            },
        ),
    }
}

fn offset(number: i64) -> Option<Offset> {
    (number >= 0).then_some(Offset(number))
}

/// `None` for an invalid batch, which no leader would write. Kafka would store it, and fail when a leader loads it.
fn batch(batch: &kafka::StateBatch) -> Option<core::StateBatch> {
    let first_offset = offset(batch.first_offset)?;
    (batch.first_offset..i64::MAX)
        .contains(&batch.last_offset)
        .then_some(core::StateBatch {
            first_offset,
            last_offset: Offset(batch.last_offset),
            state: *RecordState::ALL.get(usize::try_from(batch.delivery_state).ok()?)?,
            delivery_count: batch.delivery_count.try_into().ok()?,
        })
}
