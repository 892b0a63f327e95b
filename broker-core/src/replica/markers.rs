//! Transaction coordinators' markers, and the producer state that administrators inspect when a marker is missing.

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
    /// Appends a marker as with `acks=all`. [`Replicas::next_marker_result`] gives the result, even an immediate one.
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
            // Unlike Produce, WriteTxnMarkers does not tell whether the partition was deleted or is on other brokers.
            Err(_) if self.partitions.get(&partition).is_none() => {
                self.markers.results.push_back((id, ErrorCode::UnknownTopicOrPartition));
            }
            Err(error) => self.markers.results.push_back((id, error)),
        }
        self.settle_led(ctx);
        id
    }

    /// Whether a leader has an open transaction in the marker's own epoch, although a higher epoch exists to end it with.
    pub(crate) fn has_transaction_in_epoch(&self, partition: TopicPartition, marker: &RecordBatch) -> bool {
        let epoch = marker.producer_epoch();
        let led = self.partitions.get(&partition).filter(|partition| partition.leads());
        let producer = led.and_then(|partition| partition.log().producers().get(marker.producer_id()));
        epoch.0 < i16::MAX
            && producer
                .is_some_and(|entry| entry.producer_epoch() == epoch && entry.current_txn_first_offset().is_some())
    }

    /// Gives a marker `error` as its result.
    pub(crate) fn refuse_marker(&mut self, error: ErrorCode) -> MarkerId {
        self.markers.count += 1;
        let id = MarkerId(self.markers.count);
        self.markers.results.push_back((id, error));
        id
    }

    /// The next marker that is replicated, or has failed.
    pub fn next_marker_result(&mut self) -> Option<(MarkerId, ErrorCode)> {
        self.markers.results.pop_front()
    }

    /// The producers that the local replicas know, leaders or not (KIP-664). A partition without one is
    /// UNKNOWN_TOPIC_OR_PARTITION, unless it `exists` elsewhere.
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
