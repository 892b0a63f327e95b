//! Carries markers to the leaders of a transaction's partitions (Kafka's `TransactionMarkerChannelManager`).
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

/// The pause before a marker, or the record that completes its transaction, is tried again. Kafka pauses this long before it
/// reconnects, and not at all after an error response.
pub(super) const RETRY: Duration = Duration::from_millis(50);

/// A shard in one coordinator epoch.
pub(super) type Owner = (TopicPartition, LeaderEpoch);

/// One transaction's marker on its way to some of its partitions.
#[derive(Clone)]
pub(super) struct Delivery {
    pub id: TransactionalId,
    pub owner: Owner,
    pub transaction_version: TransactionVersion,
    /// Its `partitions` are those below, resolved when the leader is chosen.
    pub marker: WritableTxnMarker,
    pub partitions: Vec<NamedPartition>,
}

pub(super) struct MarkerChannel {
    version: KafkaVersion,
    quirks: Quirks,
    /// The transactions that are to be completed when their markers are written.
    pending: SortedMap<TransactionalId, Owner>,
    /// Deliveries whose leaders are yet to be looked up, and when.
    unrouted: Vec<(Instant, Delivery)>,
    queued: SortedMap<NodeId, Vec<Delivery>>,
    sender: Sender<Vec<Delivery>>,
    /// Deliveries that have ended, with the partitions that need no marker any more.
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

    /// Takes the markers of a transaction that has just been decided, or loaded as decided.
    pub fn begin(&mut self, now: Instant, delivery: Delivery) {
        let earlier = self.pending.insert(delivery.id.clone(), delivery.owner);
        // In Kafka the quirk is a race between two threads. Here the earlier epoch's clean-up always comes too late.
        if self.quirks.pending_marker_wrong_owner && earlier.is_some() {
            self.pending.remove(&delivery.id);
        }
        self.unrouted.push((now, delivery));
    }

    /// Removes a pending transaction, and returns whether `owner` had it.
    pub fn end(&mut self, id: &TransactionalId, owner: Owner) -> bool {
        self.pending.get(id) == Some(&owner) && self.pending.remove(id).is_some()
    }

    /// Forgets a shard's markers, although those in flight may still arrive. Its successor sends them again.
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
        // An empty transaction is done too.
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
        // What waits for that broker may have another leader by now.
        let waiting = self.queued.remove(&peer).into_iter().flatten();
        self.unrouted
            .extend(lost.chain(waiting).map(|delivery| (now + RETRY, delivery)));
    }

    /// The next delivery that has ended.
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
