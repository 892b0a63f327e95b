//! The leader epochs that a consumer learned from committed offsets. It ignores a partition's metadata that has an
//! older epoch.

use broker_core::protocol::{MetadataResponse, OffsetForLeaderEpochRequest, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{LeaderEpoch, TopicPartition};

/// For each partition that the consumer has yet to validate, the committed epoch that no Metadata response has reached
/// so far.
#[derive(Default)]
pub(crate) struct CommittedEpochs(SortedMap<TopicPartition, Awaited>);

struct Awaited {
    epoch: LeaderEpoch,
    /// Whether the consumer has since refreshed its metadata and got an older epoch.
    is_refreshed: bool,
}

impl CommittedEpochs {
    /// Whether the consumer has no leader for the partition although it has asked for one (`committed-epoch-stall`).
    pub fn is_stalled(&self, partition: TopicPartition) -> bool {
        self.0.get(&partition).is_some_and(|awaited| awaited.is_refreshed)
    }

    /// Forgets the partitions in an OffsetForLeaderEpoch request, which shows that the consumer knows their leaders.
    pub(super) fn validating(&mut self, request: &OffsetForLeaderEpochRequest) {
        for (partition, ..) in &request.partitions {
            self.0.remove(partition);
        }
    }

    pub(super) fn returned(&mut self, response: &Response) {
        match response {
            Response::OffsetFetch(body) => {
                for (partition, committed) in &body.partitions {
                    if let Some(epoch) = committed.as_ref().and_then(|committed| committed.leader_epoch)
                        && self.0.get(partition).is_none_or(|awaited| awaited.epoch < epoch)
                    {
                        let is_refreshed = false;
                        self.0.insert(*partition, Awaited { epoch, is_refreshed });
                    }
                }
            }
            // A consumer discards a response without brokers.
            Response::Metadata(body) if !body.brokers.is_empty() => self.0.retain(|partition, awaited| {
                awaited.is_refreshed = true;
                leader_epoch(body, *partition).is_some_and(|reported| reported < awaited.epoch)
            }),
            _ => {}
        }
    }
}

fn leader_epoch(metadata: &MetadataResponse, partition: TopicPartition) -> Option<LeaderEpoch> {
    let topic = metadata.topics.iter().find(|topic| topic.id == Some(partition.topic))?;
    let listed = topic
        .partitions
        .iter()
        .find(|listed| listed.index == partition.partition)?;
    Some(listed.leader_epoch)
}
