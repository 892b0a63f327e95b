//! The share coordinator, which stores how far each share group is in each partition (KIP-932), and its client.
//!
//! A broker coordinates the share partitions whose keys hash to the partitions of `__share_group_state` that it leads.
//! Group coordinators initialize and delete their state. Leaders read it once, and then write every change.
//!
//! | file | contents |
//! |---|---|
//! | `operation` | the five APIs as operations on one share partition |
//! | `batches` | how the states of overlapping ranges are combined |
//! | `record` | what the log holds |
//! | `store` | the state that records replay to: epochs, snapshots, and what is redundant |
//! | `shard` | one partition of the topic, on the shared runtime |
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
use crate::replica::{ReplicaFact, Replicas};
use crate::types::{GroupId, TopicId, TopicPartition};

pub(crate) use operation::Operation;
use operation::Results;
pub(crate) use persister::{CallId, Found, Persister};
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

    /// Whether the cluster has share groups, and the request's key is a share partition.
    pub fn can_look_up(&self, request: &FindCoordinatorRequest) -> bool {
        self.runtime.config.version.has(Difference::ShareGroups) && request.share_partition().is_some()
    }

    /// The partition of `__share_group_state` that holds a share partition, if that topic is known.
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
            // Kafka responds without any result.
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

    /// Takes a fact about a partition of `__share_group_state`.
    pub fn on_replica(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        fact: ReplicaFact,
    ) -> Result<(), HaltReason> {
        self.runtime.on_replica(ctx, replicas, topics, fact)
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
