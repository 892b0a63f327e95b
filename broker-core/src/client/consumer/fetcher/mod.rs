//! Decides which partitions to fetch from which broker (Kafka's `Fetcher`).

use alloc::vec::Vec;

use crate::client::network::Reply;
use crate::config::ConsumerConfig;
use crate::machine::Instant;
use crate::protocol::{FetchPartition, FetchPartitionResponse, Response};
use crate::sorted::SortedMap;
use crate::types::{NodeId, Offset};

use super::assignment::{Assigned, Assignment, Stage};

mod source;

use source::{Idle, Source};

/// A fetch session (KIP-227) for each broker.
#[derive(Default)]
pub(super) struct Fetcher {
    sources: SortedMap<NodeId, Source>,
}

/// The result of a completed fetch.
pub(super) enum Fetched {
    /// The partition responses, to be applied if they are still [awaited](Assignment::awaiting).
    Partitions(Vec<FetchPartitionResponse>),
    /// The indexes of the partitions to retry after a backoff.
    Failed(Vec<usize>),
}

impl Fetcher {
    /// Brings a partition's entry in its fetch session up to date. A session cannot change while its fetch is in
    /// flight. Returns when to check the partition again, if it is backing off. `is_unknown` means that the metadata
    /// does not have the partition, or its latest leader epoch, yet.
    pub fn update(
        &mut self,
        assigned: &mut Assignment,
        index: usize,
        is_unknown: bool,
        config: &ConsumerConfig,
        now: Instant,
    ) -> Option<Instant> {
        let partition = assigned.at(index);
        if partition.is_readable() {
            // Nothing is fetched from this broker until the buffered records are taken, which marks the partition for
            // another update.
            let source = partition.source().map(|(node, _)| node);
            let is_from_source = partition.fetched_from().is_none_or(|from| Some(from) == source);
            if is_from_source || self.stop(assigned, index) {
                assigned.settle(index);
            }
            return None;
        }
        let is_fetched = partition.stage() == Stage::Fetch && partition.wants_request();
        let Some((node, epoch)) = partition.source().filter(|_| is_fetched) else {
            let is_settled = self.stop(assigned, index);
            // Keep the partition on the list of those that need work, so that its committed offset or metadata is
            // requested.
            let waits = assigned.at(index).stage() == Stage::Committed || is_unknown;
            if is_settled && !waits {
                assigned.settle(index);
            }
            return None;
        };
        if partition.retry_at > now {
            let at = partition.retry_at;
            self.stop(assigned, index);
            return Some(at);
        }
        if partition.fetched_from().is_some_and(|from| from != node) && !self.stop(assigned, index) {
            return None;
        }
        let mut source = self.sources.entry(node).or_default().idle()?;
        let partition = assigned.at(index);
        if let (Some(id), Some(position)) = (partition.id(), partition.position()) {
            source.set(FetchPartition {
                partition: id,
                current_leader_epoch: Some(epoch),
                fetch_offset: position.offset,
                // Only followers have their log compared on each fetch. A consumer validates when the leader changes.
                last_fetched_epoch: None,
                log_start_offset: Offset(-1),
                max_bytes: config.max_partition_fetch_bytes,
            });
            assigned.set_fetched(index, Some(node));
        }
        assigned.settle(index);
        None
    }

    /// Removes a partition from its fetch session. Returns false, without removing it, while that session has a fetch
    /// in flight.
    pub fn stop(&mut self, assigned: &mut Assignment, index: usize) -> bool {
        let partition = assigned.at(index);
        let (Some(from), Some(id)) = (partition.fetched_from(), partition.id()) else {
            return true;
        };
        if let Some(source) = self.sources.get_mut(&from) {
            let Some(mut source) = source.idle() else {
                return false;
            };
            source.forget(id);
        }
        assigned.set_fetched(index, None);
        true
    }

    /// The brokers that have partitions to fetch and no fetch in flight.
    pub fn due<'a>(&'a mut self, assigned: &'a mut Assignment) -> impl Iterator<Item = (NodeId, Idle<'a>)> {
        if assigned.take_removed() {
            self.sources.values_mut().for_each(Source::flag_unassigned);
        }
        // Skip these brokers until the application has taken their buffered records (KAFKA-17182). Otherwise a fetch
        // for only the idle partitions would be parked for `fetch.max.wait.ms`, and the busy ones would wait behind it.
        // Undeliverable records, such as those of paused partitions, do not count.
        let buffered = assigned.ready_sources();
        let assigned = &*assigned;
        self.sources.iter_mut().filter_map(move |(node, source)| {
            let mut source = source.idle().filter(|_| !buffered.contains(node))?;
            source.drop_unassigned(|id| assigned.find(id).and_then(Assigned::fetched_from) == Some(*node));
            (!source.is_empty()).then_some((*node, source))
        })
    }

    /// Handles a fetch response from this broker, or the loss of its connection.
    pub fn on_reply(&mut self, assigned: &Assignment, from: NodeId, reply: Reply) -> Fetched {
        let session = self.sources.entry(from).or_default().ended();
        let Reply::Response(Response::Fetch(response)) = reply else {
            session.on_lost();
            // The partitions need no backoff of their own, since the reconnect backoff already delays the next fetch.
            return Fetched::Failed(Vec::new());
        };
        if session.on_response(&response) {
            return Fetched::Partitions(response.partitions);
        }
        if response.error.is_lost_session() || response.throttle_time_ms > 0 {
            return Fetched::Failed(Vec::new());
        }
        let was_fetched = |index: &usize| assigned.at(*index).fetched_from() == Some(from);
        Fetched::Failed((0..assigned.len()).filter(was_fetched).collect())
    }
}
