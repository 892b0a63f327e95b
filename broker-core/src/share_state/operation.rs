//! The share coordinator's five APIs, as operations on one share partition each.

use alloc::vec::Vec;

use crate::protocol::{
    ApiKey, DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, ErrorCode, InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse, ReadShareGroupStateRequest, ReadShareGroupStateResponse,
    ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse, Request, Response, ShareState,
    WriteShareGroupStateRequest, WriteShareGroupStateResponse,
};
use crate::types::{GroupId, LeaderEpoch, Offset, StateEpoch, TopicPartition};

#[derive(Clone, Debug)]
pub(crate) enum Operation {
    /// Replaces the state with an empty one at this start offset.
    Initialize(StateEpoch, Option<Offset>),
    Read(LeaderEpoch),
    Write(ShareState),
    Delete,
    Summarize,
}

impl Operation {
    pub(super) fn into_request(self, group: GroupId, partition: TopicPartition) -> Request {
        match self {
            Operation::Initialize(epoch, start_offset) => {
                let partitions = [(partition, epoch, start_offset)].into();
                InitializeShareGroupStateRequest { group, partitions }.into()
            }
            Operation::Read(epoch) => {
                let partitions = [(partition, epoch)].into();
                ReadShareGroupStateRequest { group, partitions }.into()
            }
            Operation::Write(change) => {
                let partitions = [(partition, change)].into();
                WriteShareGroupStateRequest { group, partitions }.into()
            }
            Operation::Delete => {
                let partitions = [partition].into();
                DeleteShareGroupStateRequest { group, partitions }.into()
            }
            Operation::Summarize => {
                let partitions = [partition].into();
                ReadShareGroupStateSummaryRequest { group, partitions }.into()
            }
        }
    }
}

/// Splits a share coordinator request into its group and one operation per partition.
pub(super) fn split(request: Request) -> (GroupId, Vec<(TopicPartition, Operation)>) {
    match request {
        Request::InitializeShareGroupState(body) => {
            let operation = |(partition, epoch, start)| (partition, Operation::Initialize(epoch, start));
            (body.group, body.partitions.into_iter().map(operation).collect())
        }
        Request::ReadShareGroupState(body) => {
            let operation = |(partition, epoch)| (partition, Operation::Read(epoch));
            (body.group, body.partitions.into_iter().map(operation).collect())
        }
        Request::WriteShareGroupState(body) => {
            let operation = |(partition, change)| (partition, Operation::Write(change));
            (body.group, body.partitions.into_iter().map(operation).collect())
        }
        Request::DeleteShareGroupState(body) => {
            let operation = |partition| (partition, Operation::Delete);
            (body.group, body.partitions.into_iter().map(operation).collect())
        }
        Request::ReadShareGroupStateSummary(body) => {
            let operation = |partition| (partition, Operation::Summarize);
            (body.group, body.partitions.into_iter().map(operation).collect())
        }
        other => unreachable!("{:?} is not routed to the share coordinator", other.api_key()),
    }
}

/// The response to any of the five APIs. An operation that reads nothing has the default state as its result.
pub(super) struct Results {
    pub api: ApiKey,
    pub partitions: Vec<(TopicPartition, Result<ShareState, ErrorCode>)>,
}

impl From<Results> for Response {
    fn from(Results { api, partitions }: Results) -> Response {
        let code = |result: &Result<_, ErrorCode>| result.as_ref().err().copied().unwrap_or(ErrorCode::None);
        let codes = || {
            partitions
                .iter()
                .map(|(partition, result)| (*partition, code(result)))
                .collect()
        };
        match api {
            ApiKey::InitializeShareGroupState => InitializeShareGroupStateResponse { partitions: codes() }.into(),
            ApiKey::ReadShareGroupState => ReadShareGroupStateResponse { partitions }.into(),
            ApiKey::WriteShareGroupState => WriteShareGroupStateResponse { partitions: codes() }.into(),
            ApiKey::DeleteShareGroupState => DeleteShareGroupStateResponse { partitions: codes() }.into(),
            ApiKey::ReadShareGroupStateSummary => ReadShareGroupStateSummaryResponse { partitions }.into(),
            other => unreachable!("{other:?} is not routed to the share coordinator"),
        }
    }
}
