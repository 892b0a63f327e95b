//! Appends transaction markers, and serves DescribeProducers, with which administrators investigate missing markers.

use alloc::collections::VecDeque;

use crate::config::millis;
use crate::log::{AppendOrigin, Writer};
use crate::machine::Context;
use crate::protocol::{Acks, DescribeProducersRequest, DescribeProducersResponse, ErrorCode, RecordBatch};
use crate::replica::waiter::{MarkerId, Waiter};
use crate::replica::{Replicas, not_led};
use crate::types::TopicPartition;

#[derive(Default)]
pub(super) struct Markers {
    count: u64,
    pub results: VecDeque<(MarkerId, ErrorCode)>,
}

impl Replicas {
    /// Appends a marker with `acks=all`. The result always comes from [`Replicas::next_marker_result`], even if it is
    /// known immediately.
    pub fn append_marker(
        &mut self,
        ctx: &mut Context<'_>,
        partition: TopicPartition,
        marker: &RecordBatch,
    ) -> MarkerId {
        self.markers.count += 1;
        let id = MarkerId(self.markers.count);
        let origin = AppendOrigin::unverified(Writer::Coordinator);
        match self.try_append(ctx, Acks::All, partition, marker, origin) {
            Ok(append) => {
                let timeout = millis(self.config.request_timeout_ms);
                self.await_appends(ctx, Waiter::Marker(id), Acks::All, timeout, [append].into());
            }
            // Unlike Produce, WriteTxnMarkers does not distinguish a deleted partition from one on other brokers.
            Err(_) if self.partitions.get(&partition).is_none() => {
                self.markers.results.push_back((id, ErrorCode::UnknownTopicOrPartition));
            }
            Err(error) => self.markers.results.push_back((id, error)),
        }
        self.settle_led(ctx);
        id
    }

    /// Whether this broker leads the partition, and the producer has an open transaction there in the same epoch as the
    /// marker. False at the maximum epoch, which cannot be bumped to end the transaction.
    pub(crate) fn has_transaction_in_epoch(&self, partition: TopicPartition, marker: &RecordBatch) -> bool {
        let epoch = marker.producer_epoch();
        let led = self.partitions.get(&partition).filter(|partition| partition.leads());
        let producer = led.and_then(|partition| partition.log().producers().get(marker.producer_id()));
        epoch.0 < i16::MAX
            && producer
                .is_some_and(|entry| entry.producer_epoch() == epoch && entry.current_txn_first_offset().is_some())
    }

    /// Fails a marker with `error`, without appending it.
    pub(crate) fn refuse_marker(&mut self, error: ErrorCode) -> MarkerId {
        self.markers.count += 1;
        let id = MarkerId(self.markers.count);
        self.markers.results.push_back((id, error));
        id
    }

    /// The result of the next marker that was replicated or has failed.
    pub fn next_marker_result(&mut self) -> Option<(MarkerId, ErrorCode)> {
        self.markers.results.pop_front()
    }

    /// Describes the producers known to the local replicas, whether leaders or followers (KIP-664). A partition without
    /// a local replica gets NOT_LEADER_OR_FOLLOWER if it `exists`, and UNKNOWN_TOPIC_OR_PARTITION otherwise.
    pub fn describe_producers(
        &self,
        request: &DescribeProducersRequest,
        exists: impl Fn(TopicPartition) -> bool,
    ) -> DescribeProducersResponse {
        let describe = |id: TopicPartition| match self.partitions.get(&id) {
            Some(partition) if !partition.log().is_offline() => Ok(partition.log().producers().describe().collect()),
            None if exists(id) => Err(ErrorCode::NotLeaderOrFollower),
            partition => Err(not_led(partition)),
        };
        DescribeProducersResponse {
            partitions: request.partitions.iter().map(|id| (*id, describe(*id))).collect(),
        }
    }
}
