//! The transaction coordinator (KIP-98, KIP-360, KIP-890).
//!
//! A broker coordinates the transactional ids in the `__transaction_state` partitions that it leads. A transaction ends
//! in two phases: the decision is committed to that log, and then a marker is written to each of the transaction's
//! partitions. A coordinator that finds such a decision while loading sends the markers again, with its own leader
//! epoch to fence its predecessors' markers.
//!
//! | file | contents |
//! |---|---|
//! | `requests` | validation and routing of requests; listing and describing |
//! | `metadata` | the state machine of one id |
//! | `shard`, `record` | one partition: writing transitions, timeouts and expiry; the format of its records |
//! | `markers` | WriteTxnMarkers requests and their retries |
//! | `verifier` | the AddPartitionsToTxn requests that a partition leader sends to coordinators |

mod markers;
mod metadata;
mod record;
mod requests;
mod shard;
#[cfg(test)]
mod tests;
mod verifier;

use markers::MarkerChannel;
use metadata::NewId;
use requests::Call;
use shard::{Shard, Shared};

use crate::config::{BrokerConfig, Quirks, millis};
use crate::controller::image::ClusterImage;
use crate::coordinator::{PartialResponses, Runtime, Topics};
use crate::machine::{Context, HaltReason, Instant, ReplyTo, RequestId, earliest};
use crate::protocol::{Request, Response};
use crate::replica::{ReplicaEvent, Replicas};
use crate::types::{NodeId, PartitionIndex, TopicId, TopicPartition, TransactionalId};

pub(crate) use verifier::Verifier;

/// The transaction coordinators of one broker. Call [`TransactionCoordinator::drive`] after every input.
pub(crate) struct TransactionCoordinator {
    runtime: Runtime<Shard>,
    /// The schedule of the scans for timed-out transactions and expired ids; `None` while this broker leads no state
    /// partition.
    scans: Option<Scans>,
}

struct Scans {
    timeouts: Instant,
    expiry: Instant,
}

impl TransactionCoordinator {
    pub fn new(config: &BrokerConfig, quirks: Quirks) -> TransactionCoordinator {
        let shared = Shared {
            markers: MarkerChannel::new(config, quirks),
            responses: PartialResponses::new(),
        };
        TransactionCoordinator {
            runtime: Runtime::new(config, quirks, shared),
            scans: None,
        }
    }

    pub fn set_topic(&mut self, topic: TopicId, partitions: u32) {
        self.runtime.set_topic(topic, partitions);
    }

    /// The partition of `__transaction_state` that an id belongs to, if the topic is known.
    pub fn partition_of(&self, id: &TransactionalId) -> Option<TopicPartition> {
        self.runtime.partition_of(&id.0)
    }

    /// Whether the partition belongs to `__transaction_state`.
    pub fn owns(&self, partition: TopicPartition) -> bool {
        self.runtime.owns(partition)
    }

    /// Handles InitProducerId with a transactional id, AddPartitionsToTxn, AddOffsetsToTxn, EndTxn,
    /// DescribeTransactions and ListTransactions.
    pub fn on_request(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        new_id: NewId<'_>,
        reply_to: ReplyTo,
        request: Request,
    ) {
        let call = Call {
            coordinator: self,
            ctx,
            replicas,
            topics,
            reply_to,
        };
        call.serve(request, new_id);
    }

    /// Handles a replica event on a partition of `__transaction_state`.
    pub fn on_replica(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        event: ReplicaEvent,
    ) -> Result<(), HaltReason> {
        self.runtime.on_replica(ctx, replicas, topics, event)?;
        if self.runtime.shards().is_empty() {
            self.scans = None;
        } else if self.scans.is_none() {
            self.scans = Some(Scans::after(ctx.now, &self.runtime.config));
        }
        Ok(())
    }

    /// Handles the response to a WriteTxnMarkers request.
    pub fn on_response(&mut self, now: Instant, from: NodeId, id: RequestId, response: &Response) {
        self.runtime.shared.markers.on_response(now, from, id, response);
    }

    /// Handles the loss of the connection that carries markers to `peer`.
    pub fn on_disconnected(&mut self, now: Instant, peer: NodeId) {
        self.runtime.shared.markers.on_disconnected(now, peer);
    }

    /// Sends the markers that are due, and completes the transactions whose markers are all written.
    pub fn drive(&mut self, ctx: &mut Context<'_>, replicas: &mut Replicas, image: &ClusterImage) {
        self.runtime.shared.markers.drive(ctx, image);
        while let Some(delivery) = self.runtime.shared.markers.next_done() {
            let partition = Some(delivery.owner.0);
            self.runtime.with_shard(replicas, image, partition, |shard, host| {
                if let Some(shard) = shard {
                    shard.markers_written(ctx, host, &delivery);
                }
            });
        }
    }

    /// Handles the timers that are due.
    pub fn on_wake(&mut self, ctx: &mut Context<'_>, replicas: &mut Replicas, topics: &dyn Topics, new_id: NewId<'_>) {
        self.runtime.shared.markers.on_wake(ctx);
        self.runtime.on_wake(ctx, replicas, topics);
        let Some(scans) = &mut self.scans else { return };
        let next = Scans::after(ctx.now, &self.runtime.config);
        let restart = |at: &mut Instant, next| *at <= ctx.now && core::mem::replace(at, next) < next;
        let timeouts = restart(&mut scans.timeouts, next.timeouts);
        let expiry = restart(&mut scans.expiry, next.expiry);
        self.runtime.for_each(replicas, topics, |shard, host| {
            if timeouts && !shard.log.is_loading() {
                shard.abort_timed_out(ctx, host, new_id);
            }
            if expiry && !shard.log.is_loading() {
                shard.remove_expired(ctx, host);
            }
        });
    }

    /// When `on_wake` must next be called.
    pub fn deadline(&self) -> Option<Instant> {
        let scan = self.scans.as_ref().map(|scans| scans.timeouts.min(scans.expiry));
        earliest([scan, self.runtime.deadline(), self.runtime.shared.markers.deadline()])
    }
}

impl Scans {
    fn after(now: Instant, config: &BrokerConfig) -> Scans {
        Scans {
            timeouts: now
                + millis(
                    config
                        .transaction_abort_timed_out_transaction_cleanup_interval_ms
                        .max(1),
                ),
            expiry: now + millis(config.transaction_remove_expired_transaction_cleanup_interval_ms.max(1)),
        }
    }
}

/// The partition of `__transaction_state` that holds a transactional id.
pub fn partition_for(id: &TransactionalId, partitions: u32) -> PartitionIndex {
    crate::coordinator::partition_for(&id.0, partitions)
}
