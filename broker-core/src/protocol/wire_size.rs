//! Approximate sizes of messages on the wire, in bytes.

use alloc::vec::Vec;
use core::time::Duration;

use super::api::{Request, Response};
use crate::protocol::{Acks, FetchResponse, RecordBatch, ShareFetchResponse};

/// The size of the frame's length and of a header with client id and correlation id.
const ENVELOPE: u64 = 32;
/// The size of a partition entry in a list: topic id, index and a few fixed fields.
const ENTRY: u64 = 48;
/// The size of an aborted transaction: a producer id and an offset.
const ABORTED_TRANSACTION: u64 = 16;
/// The size of a range of acquired records: two offsets and a delivery count.
const ACQUIRED_RECORDS: u64 = 19;
/// The size of an ApiVersions response body. It does not depend on how many APIs Trial implements: real Kafka lists all
/// of its APIs, and adding one here must not change the timing of other messages.
const API_VERSIONS: u64 = 102;

impl Request {
    /// Whether the sender expects a response, which a producer with `acks=0` does not.
    #[inline]
    pub fn expects_response(&self) -> bool {
        !matches!(self, Request::Produce(body) if body.acks == Acks::None)
    }

    /// The approximate size of the request on the wire, in bytes. Exact for the records in it.
    pub fn wire_size(&self) -> u64 {
        let entries = match self {
            Request::Produce(body) => {
                return ENVELOPE
                    + body
                        .partitions
                        .iter()
                        .map(|(_, batch)| ENTRY + batch.size())
                        .sum::<u64>();
            }
            Request::Fetch(body) => body.partitions.len() + body.forgotten.len(),
            Request::ShareFetch(body) => 1 + body.partitions.len() + body.forgotten.len(),
            Request::ShareAcknowledge(body) => 1 + body.partitions.len(),
            Request::ListOffsets(body) => body.partitions.len(),
            Request::OffsetForLeaderEpoch(body) => body.partitions.len(),
            Request::AlterPartition(body) => body.partitions.len(),
            Request::CreateTopics(body) => body.topics.len(),
            Request::DeleteTopics(body) => body.topics.len(),
            Request::DeleteRecords(body) => body.partitions.len(),
            Request::OffsetCommit(body) => body.partitions.len(),
            Request::OffsetFetch(body) => body.partitions.as_ref().map_or(1, Vec::len),
            Request::JoinGroup(body) => {
                let metadata = body.protocols.iter().map(|(_, metadata)| metadata.len() as u64);
                return ENVELOPE + ENTRY + metadata.sum::<u64>();
            }
            Request::SyncGroup(body) => {
                let assignments = body.assignments.iter().map(|(_, bytes)| ENTRY + bytes.len() as u64);
                return ENVELOPE + ENTRY + assignments.sum::<u64>();
            }
            Request::ConsumerGroupHeartbeat(body) => 1 + body.owned.as_ref().map_or(0, Vec::len),
            Request::WriteShareGroupState(body) => {
                body.partitions.iter().map(|(_, state)| 1 + state.batches.len()).sum()
            }
            Request::AddPartitionsToTxn(body) => body.transactions.iter().map(|of| 1 + of.partitions.len()).sum(),
            Request::WriteTxnMarkers(body) | Request::VersionedTxnMarkers(body, _) => {
                body.markers.iter().map(|marker| 1 + marker.partitions.len()).sum()
            }
            Request::TxnOffsetCommit(body) => 1 + body.partitions.len(),
            _ => 1,
        };
        ENVELOPE + ENTRY * entries as u64
    }
}

impl Response {
    /// How long the client is asked to pause.
    #[inline]
    pub fn throttle_time(&self) -> Duration {
        Duration::from_millis(u64::from(match self {
            Response::Produce(body) => body.throttle_time_ms,
            Response::Fetch(body) => body.throttle_time_ms,
            Response::ShareFetch(body) => body.throttle_time_ms,
            _ => 0,
        }))
    }

    /// The approximate size of the response on the wire, in bytes. Exact for the records in it.
    pub fn wire_size(&self) -> u64 {
        let entries = match self {
            Response::Fetch(body) => return body.wire_size(),
            Response::ShareFetch(body) => return body.wire_size(),
            Response::ShareAcknowledge(body) => body.partitions.len(),
            Response::Produce(body) => body.partitions.len(),
            Response::ListOffsets(body) => body.partitions.len(),
            Response::OffsetForLeaderEpoch(body) => body.partitions.len(),
            Response::AlterPartition(body) => body.partitions.len(),
            Response::CreateTopics(body) => body.topics.len(),
            Response::DeleteTopics(body) => body.topics.len(),
            Response::DeleteRecords(body) => body.partitions.len(),
            Response::OffsetCommit(body) => body.partitions.len(),
            Response::OffsetFetch(body) => body.partitions.len() + body.unstable.len(),
            Response::AddPartitionsToTxn(body) => body.transactions.iter().map(|of| of.1.len()).sum(),
            Response::WriteTxnMarkers(body) => body.markers.iter().map(|of| of.1.len()).sum(),
            Response::TxnOffsetCommit(body) => body.partitions.len(),
            Response::ApiVersions(_) => return ENVELOPE + API_VERSIONS,
            Response::JoinGroup(body) => {
                let members = body.members.iter().map(|member| ENTRY + member.metadata.len() as u64);
                return ENVELOPE + ENTRY + members.sum::<u64>();
            }
            Response::SyncGroup(body) => return ENVELOPE + ENTRY + body.assignment.len() as u64,
            Response::ConsumerGroupHeartbeat(body) => 1 + body.assignment.as_ref().map_or(0, Vec::len),
            Response::ShareGroupHeartbeat(body) => 1 + body.assignment.as_ref().map_or(0, Vec::len),
            Response::Metadata(body) => {
                body.brokers.len() + body.topics.iter().map(|t| 1 + t.partitions.len()).sum::<usize>()
            }
            _ => 1,
        };
        ENVELOPE + ENTRY * entries as u64
    }
}

impl FetchResponse {
    pub(crate) fn wire_size(&self) -> u64 {
        let sizes = self.partitions.iter().map(|result| {
            ENTRY + result.records_size() + ABORTED_TRANSACTION * result.aborted_transactions.len() as u64
        });
        ENVELOPE + sizes.sum::<u64>()
    }
}

impl ShareFetchResponse {
    pub(crate) fn wire_size(&self) -> u64 {
        let sizes = self.partitions.iter().map(|result| {
            let records: u64 = result.records.iter().map(RecordBatch::size).sum();
            ENTRY + records + ACQUIRED_RECORDS * result.acquired.len() as u64
        });
        ENVELOPE + sizes.sum::<u64>()
    }
}
