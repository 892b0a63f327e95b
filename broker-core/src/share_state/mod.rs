//! The share coordinator, which stores each share group's progress in each partition (KIP-932), and its client.
//!
//! A broker coordinates the share partitions whose keys hash to the `__share_group_state` partitions that it leads.
//! Group coordinators initialize and delete the state. Partition leaders read it once, and then write every change.
//!
//! | file | contents |
//! |---|---|
//! | `operation` | the five APIs as operations on one share partition |
//! | `batches` | merging the states of overlapping offset ranges |
//! | `record` | the format of the log's records |
//! | `store` | the state built by replaying records: epochs, snapshots, and what can be pruned |
//! | `shard` | the coordinator of one state partition, on the shared coordinator runtime |
//! | `persister` | the client inside each broker |

mod batches;
mod operation;
mod persister;
mod record;
mod shard;
mod store;

use crate::config::{BrokerConfig, Difference, Quirks};
use crate::coordinator::{PartialResponses, Runtime, Topics};
use crate::machine::{Context, HaltReason, Instant, ReplyTo};
use crate::protocol::{ErrorCode, FindCoordinatorRequest, Request};
use crate::replica::{ReplicaEvent, Replicas};
use crate::types::{GroupId, TopicId, TopicPartition};

pub(crate) use operation::Operation;
use operation::Results;
pub(crate) use persister::{CallId, CallResult, Persister};
use shard::Shard;

/// All share coordinators of one broker.
pub(crate) struct ShareCoordinator {
    runtime: Runtime<Shard>,
}

impl ShareCoordinator {
    pub fn new(config: &BrokerConfig, quirks: Quirks) -> ShareCoordinator {
        ShareCoordinator {
            runtime: Runtime::new(config, quirks, PartialResponses::new()),
        }
    }

    pub fn set_topic(&mut self, topic: TopicId, partitions: u32) {
        self.runtime.set_topic(topic, partitions);
    }

    /// Whether a partition belongs to `__share_group_state`.
    pub fn owns(&self, partition: TopicPartition) -> bool {
        self.runtime.owns(partition)
    }

    /// Whether this Kafka version has share groups, and the request's key is a share partition.
    pub fn can_look_up(&self, request: &FindCoordinatorRequest) -> bool {
        self.runtime.config.version.has(Difference::ShareGroups) && request.share_partition().is_some()
    }

    /// The `__share_group_state` partition that stores a share partition; `None` while that topic is unknown.
    pub fn partition_of(&self, group: &GroupId, partition: TopicPartition) -> Option<TopicPartition> {
        let key = FindCoordinatorRequest::of_share_partition(group, partition).group;
        self.runtime.partition_of(&key.0)
    }

    /// Hands each partition of a request to its shard, and responds once all their results are committed.
    pub fn on_request(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        reply_to: ReplyTo,
        request: Request,
    ) {
        let api = request.api_key();
        let (group, mut operations) = operation::split(request);
        if group.0.is_empty() {
            // Kafka responds to an empty group id without any results.
            operations.clear();
        }
        let partitions = operations
            .iter()
            .map(|(partition, _)| (*partition, Err(ErrorCode::NotCoordinator)))
            .collect();
        let response = self
            .runtime
            .shared
            .begin(ctx, reply_to, Results { api, partitions }, operations.len());
        for (index, (partition, operation)) in operations.into_iter().enumerate() {
            let log = self.partition_of(&group, partition);
            self.runtime
                .with_shard(replicas, topics, log, |shard, host| match shard {
                    Some(shard) => shard.execute(ctx, host, (response, index), (group.clone(), partition), operation),
                    None => host.shared.fill(ctx, response, |_| {}),
                });
        }
    }

    /// Handles a replica event on a partition of `__share_group_state`.
    pub fn on_replica(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        event: ReplicaEvent,
    ) -> Result<(), HaltReason> {
        self.runtime.on_replica(ctx, replicas, topics, event)
    }

    pub fn topics_changed(&mut self, ctx: &mut Context<'_>, replicas: &mut Replicas, topics: &dyn Topics) {
        self.runtime
            .for_each(replicas, topics, |shard, host| shard.drop_deleted_topics(ctx, host));
    }

    pub fn on_wake(&mut self, ctx: &mut Context<'_>, replicas: &mut Replicas, topics: &dyn Topics) {
        self.runtime.on_wake(ctx, replicas, topics);
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.runtime.deadline()
    }
}
