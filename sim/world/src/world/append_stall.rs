//! What waits at a broker whose file system blocks its writers.
//!
//! Kafka's threads block in `write`. The core has no threads, so the world holds back the inputs that lead to an append,
//! and all that follows them on their connections. Timers and heartbeats go on, as their threads do in Kafka.

use broker_core::machine::{ConnectionId, Input};
use broker_core::protocol::{ApiKey, Request, Response};
use broker_core::sorted::SortedSet;
use broker_core::types::TopicPartition;

#[derive(Default)]
pub(super) struct AppendStall {
    /// How many faults cause it.
    pub(super) faults: u32,
    /// Whether an input has had to wait, also in an earlier run of the process.
    pub(super) has_held: bool,
    /// The inputs that wait, oldest first, with their CPU times.
    pub(super) held: Vec<(Input, u64)>,
    connections: SortedSet<ConnectionId>,
    blocked_io_threads: u32,
}

impl AppendStall {
    /// Whether an input has to wait. `io_threads` is the size of the thread pool that it needs, if that is the broker's.
    pub(super) fn blocks(&self, input: &Input, io_threads: Option<u32>) -> bool {
        appends(input)
            || connection_of(input).is_some_and(|connection| self.connections.contains(&connection))
            || io_threads.is_some_and(|threads| self.blocked_io_threads >= threads)
    }

    #[cold]
    pub(super) fn hold(&mut self, input: Input, cost: u64) {
        // A broker handles one request of a connection at a time.
        let is_first = connection_of(&input).is_some_and(|connection| self.connections.insert(connection));
        if is_first && matches!(&input, Input::Request { body, .. } if appends_on_io_thread(body)) {
            self.blocked_io_threads += 1;
        }
        self.has_held = true;
        self.held.push((input, cost));
    }

    pub(super) fn process_ended(&mut self) {
        *self = AppendStall {
            faults: self.faults,
            has_held: self.has_held,
            ..AppendStall::default()
        };
    }
}

fn connection_of(input: &Input) -> Option<ConnectionId> {
    match input {
        Input::Request { reply_to, .. } => Some(reply_to.connection),
        Input::Response { connection, .. } | Input::Closed { connection, .. } => Some(*connection),
        _ => None,
    }
}

fn appends(input: &Input) -> bool {
    match input {
        // The coordinators of groups have threads of their own.
        Input::Request {
            body: Request::OffsetCommit(_) | Request::TxnOffsetCommit(_) | Request::WriteShareGroupState(_),
            ..
        } => true,
        Input::Request { body, .. } => appends_on_io_thread(body),
        // The metadata log waits in its syncs instead.
        Input::Response {
            body: Response::Fetch(body),
            ..
        } => body
            .partitions
            .iter()
            .any(|fetched| !fetched.records.is_empty() && fetched.partition != TopicPartition::CLUSTER_METADATA),
        _ => false,
    }
}

fn appends_on_io_thread(request: &Request) -> bool {
    matches!(
        request.api_key(),
        ApiKey::Produce | ApiKey::AddOffsetsToTxn | ApiKey::EndTxn | ApiKey::WriteTxnMarkers
    )
}
