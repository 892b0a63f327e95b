//! The messages between brokers and the share coordinator. The five APIs share most of their structs.

use kafka_protocol::protocol::StrBytes;

use super::encoding::{request, responses, structs};
use super::topic::Topic;

request!(InitializeShareGroupState 0..=0: InitializeRequest => ChangeResponse);
request!(WriteShareGroupState 0..=1: WriteRequest => ChangeResponse);
request!(DeleteShareGroupState 0..=0: DeleteRequest => ChangeResponse);
request!(ReadShareGroupState 0..=0: ReadRequest => ReadResponse);
request!(ReadShareGroupStateSummary 0..=1: SummaryRequest => SummaryResponse);
responses!(0..=1: ChangeResponse, ReadResponse, SummaryResponse);

structs! {
    InitializeRequest {
        group_id: StrBytes,
        topics: Vec<Topic<InitialState>>,
    }
    InitialState {
        partition: i32,
        state_epoch: i32,
        start_offset: i64,
    }
    WriteRequest {
        group_id: StrBytes,
        topics: Vec<Topic<ChangedState>>,
    }
    ChangedState {
        partition: i32,
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        delivery_complete_count[1..]: i32,
        state_batches: Vec<StateBatch>,
    }
    StateBatch {
        first_offset: i64,
        last_offset: i64,
        delivery_state: i8,
        delivery_count: i16,
    }
    DeleteRequest {
        group_id: StrBytes,
        topics: Vec<Topic<DeletedState>>,
    }
    DeletedState {
        partition: i32,
    }
    ChangeResponse {
        results: Vec<Topic<ChangeResult>>,
    }
    ChangeResult {
        partition: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
    }

    ReadRequest {
        group_id: StrBytes,
        topics: Vec<Topic<RequestedState>>,
    }
    SummaryRequest {
        group_id: StrBytes,
        topics: Vec<Topic<RequestedState>>,
    }
    RequestedState {
        partition: i32,
        leader_epoch: i32,
    }
    ReadResponse {
        results: Vec<Topic<ReadResult>>,
    }
    ReadResult {
        partition: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        state_epoch: i32,
        start_offset: i64,
        state_batches: Vec<StateBatch>,
    }
    SummaryResponse {
        results: Vec<Topic<SummaryResult>>,
    }
    SummaryResult {
        partition: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        delivery_complete_count[1..]: i32,
    }
}
