//! Sends markers to the leaders of a transaction's partitions (Kafka's `TransactionMarkerChannelManager`).
//!
//! A marker is retried until it is written, its partition is deleted, or a leader knows a newer producer or coordinator epoch.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use super::record::NamedPartition;
use crate::config::{BrokerConfig, Difference, KafkaVersion, Quirks, millis};
use crate::controller::image::ClusterImage;
use crate::coordinator::Sender;
use crate::machine::{Channel, Context, Instant, RequestId, earliest};
use crate::protocol::{ErrorCode, Request, Response, WritableTxnMarker, WriteTxnMarkersRequest};
use crate::sorted::SortedMap;
use crate::types::{LeaderEpoch, NodeId, TopicPartition, TransactionVersion, TransactionalId};

/// The backoff before retrying a marker, or the record that completes its transaction. Kafka waits this long before
/// reconnecting, and not at all after an error response.
pub(super) const RETRY: Duration = Duration::from_millis(50);

/// Identifies a shard by its state partition and coordinator epoch.
pub(super) type Owner = (TopicPartition, LeaderEpoch);

/// A transaction's marker that is being sent to some of the transaction's partitions.
#[derive(Clone)]
pub(super) struct Delivery {
    pub id: TransactionalId,
    pub owner: Owner,
    pub transaction_version: TransactionVersion,
    /// `marker.partitions` is filled in from the `partitions` field below when their leader is looked up.
    pub marker: WritableTxnMarker,
    pub partitions: Vec<NamedPartition>,
}

pub(super) struct MarkerChannel {
    version: KafkaVersion,
    quirks: Quirks,
    /// The transactions to complete once their markers are written.
    pending: SortedMap<TransactionalId, Owner>,
    /// Deliveries that need a leader lookup, each with the time at which it is due.
    unrouted: Vec<(Instant, Delivery)>,
    queued: SortedMap<NodeId, Vec<Delivery>>,
    sender: Sender<Vec<Delivery>>,
    /// Finished deliveries, each listing the partitions that no longer need a marker.
    done: VecDeque<Delivery>,
}

impl MarkerChannel {
    pub fn new(config: &BrokerConfig, quirks: Quirks) -> MarkerChannel {
        MarkerChannel {
            version: config.version,
            quirks,
            pending: SortedMap::new(),
            unrouted: Vec::new(),
            queued: SortedMap::new(),
            sender: Sender::new(Channel::TxnMarkers, millis(config.request_timeout_ms)),
            done: VecDeque::new(),
        }
    }

    /// Queues the markers of a transaction that has just been decided, or was loaded in a prepare state.
    pub fn begin(&mut self, now: Instant, delivery: Delivery) {
        let earlier = self.pending.insert(delivery.id.clone(), delivery.owner);
        // The quirk: the earlier coordinator epoch's cleanup removes the new entry. In Kafka this is a race between two
        // threads, but here it always happens.
        if self.quirks.pending_marker_wrong_owner && earlier.is_some() {
            self.pending.remove(&delivery.id);
        }
        self.unrouted.push((now, delivery));
    }

    /// Removes a pending transaction if it belongs to `owner`. Returns whether it did.
    pub fn end(&mut self, id: &TransactionalId, owner: Owner) -> bool {
        self.pending.get(id) == Some(&owner) && self.pending.remove(id).is_some()
    }

    /// Drops a shard's markers, although those in flight may still arrive. The next coordinator sends them again.
    pub fn resign(&mut self, owner: Owner) {
        if !self.quirks.pending_marker_wrong_owner {
            self.pending.retain(|_, its| *its != owner);
        }
        self.unrouted.retain(|(_, delivery)| delivery.owner != owner);
        self.done.retain(|delivery| delivery.owner != owner);
        for deliveries in self.sender.contents() {
            deliveries.retain(|delivery| delivery.owner != owner);
        }
        self.queued.retain(|_, queue| {
            queue.retain(|delivery| delivery.owner != owner);
            !queue.is_empty()
        });
    }

    /// Looks up the leaders of the deliveries that are due, and sends to the brokers that have no request in flight.
    pub fn drive(&mut self, ctx: &mut Context<'_>, image: &ClusterImage) {
        if self.unrouted.is_empty() && self.queued.is_empty() {
            return;
        }
        let due: Vec<_> = self.unrouted.extract_if(.., |(at, _)| *at <= ctx.now).collect();
        for (_, delivery) in due {
            self.route(ctx.now, image, delivery);
        }
        let ready: Vec<_> = self
            .queued
            .extract_if(|broker, _| self.sender.is_free(*broker))
            .collect();
        for (broker, deliveries) in ready {
            let markers = deliveries.iter().map(|delivery| delivery.marker.clone()).collect();
            let request = WriteTxnMarkersRequest { markers };
            let request = if self.version.has(Difference::StrictMarkerEpoch) {
                let versions = deliveries.iter().map(|delivery| delivery.transaction_version);
                Request::VersionedTxnMarkers(request, versions.collect())
            } else {
                request.into()
            };
            self.sender.send(ctx, broker, request, deliveries);
        }
    }

    fn route(&mut self, now: Instant, image: &ClusterImage, mut delivery: Delivery) {
        let partitions = core::mem::take(&mut delivery.partitions);
        delivery.marker.partitions.clear();
        let mut by_leader = SortedMap::new();
        let mut deleted = delivery.clone();
        for (topic, index) in partitions {
            let partition = image.topic_ids.get(&topic).map(|id| TopicPartition::new(*id, index.0));
            match partition.and_then(|partition| Some((partition, image.partition(partition)?.leader))) {
                Some((partition, leader)) => {
                    let part = by_leader.entry(leader).or_insert_with(|| delivery.clone());
                    part.marker.partitions.push(partition);
                    part.partitions.push((topic, index));
                }
                None => deleted.partitions.push((topic, index)),
            }
        }
        // A transaction without partitions is done immediately.
        if by_leader.is_empty() || !deleted.partitions.is_empty() {
            self.done.push_back(deleted);
        }
        for (leader, part) in by_leader {
            match leader {
                Some(leader) => self.queued.entry(leader).or_default().push(part),
                None => self.unrouted.push((now + RETRY, part)),
            }
        }
    }

    pub fn on_response(&mut self, now: Instant, from: NodeId, id: RequestId, response: &Response) {
        let results = match response {
            Response::WriteTxnMarkers(body) => &body.markers[..],
            _ => &[],
        };
        for mut delivery in self.sender.on_response(from, id).into_iter().flatten() {
            let producer_id = delivery.marker.producer_id;
            let results = results.iter().filter(|(id, _)| *id == producer_id);
            let results: SortedMap<_, _> = results.flat_map(|(_, errors)| errors.iter().copied()).collect();
            let partitions = core::mem::take(&mut delivery.partitions);
            let (mut retry, mut is_abandoned) = (Vec::new(), false);
            for (name, partition) in partitions.into_iter().zip(&delivery.marker.partitions) {
                match results.get(partition) {
                    Some(ErrorCode::None) => delivery.partitions.push(name),
                    Some(
                        ErrorCode::UnknownTopicOrPartition
                        | ErrorCode::UnknownTopicId
                        | ErrorCode::NotLeaderOrFollower
                        | ErrorCode::NotEnoughReplicas
                        | ErrorCode::NotEnoughReplicasAfterAppend
                        | ErrorCode::RequestTimedOut
                        | ErrorCode::KafkaStorageError,
                    ) => retry.push(name),
                    _ => is_abandoned = true,
                }
            }
            if is_abandoned {
                self.end(&delivery.id, delivery.owner);
            } else if !retry.is_empty() {
                let again = Delivery {
                    partitions: retry,
                    ..delivery.clone()
                };
                self.unrouted.push((now + RETRY, again));
            }
            self.done.push_back(delivery);
        }
    }

    pub fn on_disconnected(&mut self, now: Instant, peer: NodeId) {
        let lost = self.sender.on_disconnected(peer).into_iter().flatten();
        // The partitions queued for that broker may have a new leader by now, so route them again.
        let waiting = self.queued.remove(&peer).into_iter().flatten();
        self.unrouted
            .extend(lost.chain(waiting).map(|delivery| (now + RETRY, delivery)));
    }

    /// The next finished delivery.
    pub fn next_done(&mut self) -> Option<Delivery> {
        self.done.pop_front()
    }

    pub fn on_wake(&self, ctx: &mut Context<'_>) {
        self.sender.on_wake(ctx);
    }

    pub fn deadline(&self) -> Option<Instant> {
        earliest([self.sender.deadline(), self.unrouted.iter().map(|(at, _)| *at).min()])
    }
}
