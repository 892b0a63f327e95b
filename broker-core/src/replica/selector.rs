//! Chooses the replica that a consumer reads from (KIP-392; Kafka's `ReplicaManager.findPreferredReadReplica`).
//!
//! A consumer that sends its rack may read from any replica, up to that replica's high watermark. Only the leader
//! redirects consumers. A follower learns the high watermark from its next fetch response. The leader does not respond
//! early just for that, so without new records the follower learns it only after `replica.fetch.wait.max.ms`.

use alloc::sync::Arc;

use crate::config::ReplicaSelector;
use crate::machine::Context;
use crate::protocol::{ErrorCode, FetchPartition, FetchPartitionResponse};
use crate::replica::partition::Partition;
use crate::replica::sessions::Session;
use crate::replica::{LocalBroker, Replicas, led};
use crate::sorted::SortedMap;
use crate::trace::{Event, FetchRedirected};
use crate::types::{NodeId, RackId, TopicId};

impl Replicas {
    /// Updates the racks of the registered brokers.
    pub fn set_racks(&mut self, racks: SortedMap<NodeId, RackId>) {
        self.local.racks = racks;
    }
}

/// Decides which replica serves the reader of one fetch session.
pub(super) struct Selector<'a> {
    local: &'a LocalBroker,
    /// `None` for a reader that only the leader serves.
    rack: Option<RackId>,
    /// `None` for a consumer.
    follower: Option<NodeId>,
    denied: Option<Arc<[TopicId]>>,
}

impl<'a> Selector<'a> {
    #[inline]
    pub fn of(local: &'a LocalBroker, session: &Session) -> Selector<'a> {
        let rack = session.rack.clone().filter(|_| session.replica.is_none());
        let follower = session.replica.map(|replica| replica.id);
        Selector {
            local,
            rack,
            follower,
            denied: session.denied.clone(),
        }
    }

    /// Whether the reader has a rack. If so, it may be redirected even though the partition's log has not changed.
    #[inline]
    pub fn has_rack(&self) -> bool {
        self.rack.is_some()
    }

    /// The partition, if this broker may serve it to the reader.
    #[inline]
    pub fn readable<'p>(
        &self,
        partition: Option<&'p Partition>,
        fetch: &FetchPartition,
    ) -> Result<&'p Partition, ErrorCode> {
        if let Some(denied) = &self.denied
            && denied.binary_search(&fetch.partition.topic).is_ok()
        {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        match (led(partition, fetch.current_leader_epoch), partition) {
            (Err(ErrorCode::NotLeaderOrFollower), Some(follower)) if self.has_rack() => Ok(follower),
            // Adding a replica does not change the leader epoch, so a new follower may learn of its assignment before
            // the leader does (Kafka's `Partition.followerReplicaOrThrow`).
            (Ok(partition), _) if self.is_unknown_follower(partition) => Err(ErrorCode::UnknownLeaderEpoch),
            (led, _) => led,
        }
    }

    #[inline]
    fn is_unknown_follower(&self, partition: &Partition) -> bool {
        self.follower
            .zip(partition.as_leader())
            .is_some_and(|(follower, leader)| !leader.has_follower(follower))
    }

    /// The follower to redirect the reader to: the most caught-up ISR member in the reader's rack that has the fetch
    /// offset. `None` if the leader is in that rack too.
    #[inline]
    pub fn preferred_replica(&self, partition: &Partition, fetch: &FetchPartition) -> Option<NodeId> {
        self.replica_in(self.rack.as_ref()?, partition, fetch)
    }

    #[cold]
    fn replica_in(&self, rack: &RackId, partition: &Partition, fetch: &FetchPartition) -> Option<NodeId> {
        let ReplicaSelector::RackAware = self.local.selector.filter(|_| !rack.as_str().is_empty())?;
        let is_near = |broker: &NodeId| self.local.racks.get(broker) == Some(rack);
        let Some(leader) = partition.as_leader() else {
            let last = partition.isr().iter().copied().filter(is_near).max();
            return last.filter(|last| partition.quirks().follower_redirects && *last > self.local.id);
        };
        if is_near(&self.local.id) {
            return None;
        }
        let is_in_sync = |broker: &NodeId| partition.isr().contains(broker) || partition.quirks().redirect_outside_isr;
        let candidates = leader
            .followers_with(fetch.fetch_offset)
            .filter(|(broker, _)| is_near(broker) && is_in_sync(broker) && self.local.unfenced.contains_key(broker));
        candidates
            .max_by(|one, other| one.1.cmp(&other.1))
            .map(|(broker, _)| broker)
    }
}

/// Traces the redirects among the responses to a session's fetch.
#[cold]
pub(super) fn trace_redirects(
    ctx: &mut Context<'_>,
    reader: NodeId,
    session: &Session,
    responses: &[FetchPartitionResponse],
) {
    let Some(rack) = &session.rack else { return };
    for response in responses {
        if let (Some(to), Some(fetch)) = (response.preferred_read_replica, session.cached(response.partition)) {
            ctx.out.trace(Event::FetchRedirected(FetchRedirected {
                partition: fetch.partition,
                reader,
                rack: rack.clone(),
                fetch_offset: fetch.fetch_offset,
                to,
            }));
        }
    }
}
