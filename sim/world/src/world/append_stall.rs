//! Models a broker whose file system blocks writes.
//!
//! In Kafka, threads block in `write`. The core has no threads, so the world holds back the inputs that lead to an
//! append, and all later inputs on the same connections. Timers and heartbeats continue, as their threads do in Kafka.

use broker_core::config::{Difference, KafkaVersion};
use broker_core::machine::{ConnectionId, Input};
use broker_core::protocol::{ApiKey, Request, Response};
use broker_core::sorted::SortedSet;
use broker_core::types::{GroupEpoch, GroupId, TopicPartition};

#[derive(Default)]
pub(super) struct AppendStall {
    /// The number of active faults that cause the stall.
    pub(super) faults: u32,
    /// Whether any input has been held back, including in an earlier incarnation of the process.
    pub(super) has_held: bool,
    /// The held inputs with their CPU costs, oldest first.
    pub(super) held: Vec<(Input, u64)>,
    connections: SortedSet<ConnectionId>,
    blocked_io_threads: u32,
    /// The groups whose locks the blocked I/O threads hold.
    locked_groups: SortedSet<GroupId>,
}

impl AppendStall {
    /// Whether `input` must be held back. `io_threads` is the size of the broker's I/O thread pool, if the input needs
    /// that pool.
    pub(super) fn blocks(&self, input: &Input, io_threads: Option<u32>) -> bool {
        let group = request_of(input).and_then(group_of);
        appends(input)
            || group.is_some_and(|group| self.locked_groups.contains(group))
            || connection_of(input).is_some_and(|connection| self.connections.contains(&connection))
            || io_threads.is_some_and(|threads| self.blocked_io_threads >= threads)
    }

    #[cold]
    pub(super) fn hold(&mut self, input: Input, cost: u64, version: KafkaVersion) {
        // A broker handles one request of a connection at a time.
        let is_first = connection_of(&input).is_some_and(|connection| self.connections.insert(connection));
        if is_first && let Some(request) = request_of(&input) {
            if appends_on_io_thread(request) {
                self.blocked_io_threads += 1;
            } else if !version.has(Difference::NewGroupCoordinator)
                && let Some(group) = group_of(request)
                && (appends_for_group(request) || self.locked_groups.contains(group))
            {
                // The old coordinator has no threads of its own, and appends while it holds the group's lock.
                self.blocked_io_threads += 1;
                self.locked_groups.insert(group.clone());
            }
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

fn request_of(input: &Input) -> Option<&Request> {
    match input {
        Input::Request { body, .. } => Some(body),
        _ => None,
    }
}

fn appends(input: &Input) -> bool {
    match input {
        Input::Request { body, .. } => appends_on_io_thread(body) || appends_for_group(body),
        // Responses to fetches of the metadata log are not held back, because that log stalls when it syncs instead.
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
    match request {
        Request::InitProducerId(body) => body.transactional_id.is_some(),
        Request::AddPartitionsToTxn(body) => body.transactions.iter().any(|transaction| !transaction.verify_only),
        _ => matches!(
            request.api_key(),
            ApiKey::Produce | ApiKey::AddOffsetsToTxn | ApiKey::EndTxn | ApiKey::WriteTxnMarkers
        ),
    }
}

/// Whether a group or share coordinator must append to its log before it responds to `request`.
fn appends_for_group(request: &Request) -> bool {
    match request {
        // Only the group leader's request causes an append. The other members wait for its assignment.
        Request::SyncGroup(body) => !body.assignments.is_empty(),
        Request::ConsumerGroupHeartbeat(body) => body.member_epoch <= GroupEpoch::ZERO,
        Request::ShareGroupHeartbeat(body) => body.member_epoch <= GroupEpoch::ZERO,
        Request::OffsetCommit(_) | Request::TxnOffsetCommit(_) | Request::WriteShareGroupState(_) => true,
        _ => false,
    }
}

/// The group whose lock the old group coordinator takes for a request.
fn group_of(request: &Request) -> Option<&GroupId> {
    match request {
        Request::JoinGroup(body) => Some(&body.group),
        Request::SyncGroup(body) => Some(&body.group),
        Request::Heartbeat(body) => Some(&body.group),
        Request::LeaveGroup(body) => Some(&body.group),
        Request::OffsetCommit(body) => Some(&body.group),
        Request::TxnOffsetCommit(body) => Some(&body.group),
        _ => None,
    }
}
