//! The coordinators of one broker: one for each partition of the offsets topic that it leads.
//!
//! The broker drives [`GroupCoordinator`] with requests, replica events for the offsets topic, metadata changes and
//! time. `shard` is one partition's coordinator. `commits` and `transactions` store offsets, and `cleanup` deletes
//! them. `responses` builds error responses. `share_members`, `share_offsets` and `share_jobs` add share groups, whose
//! progress is stored by the share coordinators.

mod admin;
mod cleanup;
mod commits;
mod responses;
mod shard;
mod share_jobs;
mod share_members;
mod share_offsets;
#[cfg(test)]
mod tests;
mod transactions;

use alloc::vec::Vec;

use super::{Topics, consumer, share};
use crate::config::{BrokerConfig, Difference, Quirks, millis};
use crate::coordinator::{self, Runtime, by_name, client_error};
use crate::machine::{ConnectionId, Context, HaltReason, Instant, ReplyTo};
use crate::protocol::{
    ErrorCode, ListGroupsResponse, RecordBatch, Request, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use crate::replica::{ReplicaEvent, Replicas, VerificationGuard};
use crate::share_state::Persister;
use crate::types::{ClientId, GroupId, PartitionIndex, TopicId, TopicPartition};

pub(crate) use shard::CompletionId;
use shard::{Shard, Shared, Waiter, is_old};
use share_jobs::Job;

/// All group coordinator shards of one broker.
pub struct GroupCoordinator {
    runtime: Runtime<Shard>,
    /// The number of transaction markers requested so far, used to allocate [`CompletionId`]s.
    markers: u64,
}

impl GroupCoordinator {
    /// Creates a coordinator that leads no partition of the offsets topic yet.
    pub fn new(config: &BrokerConfig, quirks: Quirks) -> GroupCoordinator {
        GroupCoordinator {
            runtime: Runtime::new(config, quirks, Shared::default()),
            markers: 0,
        }
    }

    /// Sets the id and the partition count of the offsets topic, once it exists.
    pub fn set_topic(&mut self, topic: TopicId, partitions: u32) {
        self.runtime.set_topic(topic, partitions);
    }

    /// The partition of the offsets topic that a group belongs to, if the topic is known.
    pub fn partition_of(&self, group: &GroupId) -> Option<TopicPartition> {
        self.runtime.partition_of(&group.0)
    }

    /// The groups that are coordinated here.
    pub fn list(&self) -> ListGroupsResponse {
        match self.runtime.shards().values().all(Shard::is_serving) {
            true => ListGroupsResponse {
                error: ErrorCode::None,
                groups: self.runtime.shards().values().flat_map(Shard::list).collect(),
            },
            false => ListGroupsResponse {
                error: ErrorCode::CoordinatorLoadInProgress,
                groups: Vec::new(),
            },
        }
    }

    /// Handles a request about one group. The response is sent once the state that it reflects is committed, or with an
    /// error if that fails.
    pub fn on_request(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        reply_to: ReplyTo,
        client: Option<&ClientId>,
        request: Request,
    ) {
        let Some(group) = responses::group_of(&request) else {
            return ctx.out.refuse(reply_to, &request, ErrorCode::InvalidRequest);
        };
        if let Err(error) = self.check(group, &request) {
            return ctx.out.refuse(reply_to, &request, error);
        }
        if let Request::DescribeShareGroupOffsets(body) = &request
            && let Some(partitions) = &body.partitions
        {
            // With explicit partitions the request needs no group state, so any broker can serve it.
            let job = Job::describe(reply_to, group, partitions.iter().copied());
            return self.runtime.shared.share_jobs.push(job);
        }
        let partition = self.partition_of(group);
        self.runtime
            .with_shard(replicas, topics, partition, |shard, host| match shard {
                Some(shard) => shard.on_request(ctx, host, reply_to, client, request),
                None => ctx.out.refuse(reply_to, &request, ErrorCode::NotCoordinator),
            });
    }

    /// Validation that every broker performs, whether or not it coordinates the group.
    fn check(&self, group: &GroupId, request: &Request) -> Result<(), ErrorCode> {
        let config = &self.runtime.config;
        let session_timeouts =
            millis(config.group_min_session_timeout_ms)..=millis(config.group_max_session_timeout_ms);
        match request {
            Request::ConsumerGroupHeartbeat(_) if !config.version.has(Difference::ConsumerProtocol) => {
                Err(ErrorCode::UnsupportedVersion)
            }
            Request::ConsumerGroupHeartbeat(body) => consumer::check_heartbeat(body),
            Request::ShareGroupHeartbeat(body) => share::check_heartbeat(body),
            Request::DescribeShareGroupOffsets(_) => Ok(()),
            // Old clients commit under an empty group id, so Kafka also lets that group be read, described and deleted.
            Request::OffsetCommit(_)
            | Request::OffsetFetch(_)
            | Request::DescribeGroups(_)
            | Request::DeleteGroups(_) => Ok(()),
            _ if group.0.is_empty() => Err(ErrorCode::InvalidGroupId),
            Request::JoinGroup(body) if !session_timeouts.contains(&body.session_timeout) => {
                Err(self.early_refusal(group).unwrap_or(ErrorCode::InvalidSessionTimeout))
            }
            _ => Ok(()),
        }
    }

    /// The error that the old (pre-4.0) coordinator returns before validating a request, if it is not the group's
    /// coordinator or is still loading. The new coordinator validates first.
    fn early_refusal(&self, group: &GroupId) -> Option<ErrorCode> {
        if !is_old(&self.runtime.config) {
            return None;
        }
        let partition = self.partition_of(group);
        match self
            .runtime
            .shards()
            .values()
            .find(|shard| Some(shard.log.partition) == partition)
        {
            Some(shard) if shard.is_serving() => None,
            Some(_) => Some(ErrorCode::CoordinatorLoadInProgress),
            None => Some(ErrorCode::NotCoordinator),
        }
    }

    /// The partition of the offsets topic that must be part of the transaction of a TxnOffsetCommit. If there is none,
    /// responds with an error and returns `None`.
    pub(crate) fn route_transactional(
        &self,
        ctx: &mut Context<'_>,
        topics: &dyn Topics,
        reply_to: ReplyTo,
        request: &TxnOffsetCommitRequest,
    ) -> Option<TopicPartition> {
        let mut partitions = request.partitions.iter();
        let is_useless = partitions.all(|(partition, _)| by_name(topics, *partition).is_none());
        let error = match (self.early_refusal(&request.group), self.partition_of(&request.group)) {
            _ if is_useless => ErrorCode::UnknownTopicOrPartition,
            _ if request.group.0.is_empty() => ErrorCode::InvalidGroupId,
            (Some(error), _) => error,
            (None, None) => ErrorCode::CoordinatorNotAvailable,
            (None, partition) => return partition,
        };
        refuse_transactional(ctx, topics, reply_to, request, error);
        None
    }

    /// Handles a TxnOffsetCommit, given the outcome of its verification.
    pub(crate) fn commit_transactional(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        reply_to: ReplyTo,
        request: &TxnOffsetCommitRequest,
        verified: Result<Option<VerificationGuard>, ErrorCode>,
    ) {
        let partition = self.partition_of(&request.group);
        let outcome = self.runtime.with_shard(replicas, topics, partition, |mut shard, host| {
            if is_old(host.config)
                && let Some(shard) = &mut shard
            {
                shard.named.insert(request.group.clone());
            }
            match (verified, shard) {
                // Report a network error as loading, which clients retry without looking for another coordinator.
                (Err(ErrorCode::NetworkException), _) => Err(ErrorCode::CoordinatorLoadInProgress),
                (Err(error), _) => Err(client_error(error)),
                (Ok(_), None) => Err(ErrorCode::NotCoordinator),
                (Ok(_), Some(shard)) if !shard.is_serving() => Err(ErrorCode::CoordinatorLoadInProgress),
                (Ok(guard), Some(shard)) => shard.commit_transactional(ctx, host, reply_to, request, guard),
            }
        });
        if let Err(error) = outcome {
            refuse_transactional(ctx, topics, reply_to, request, error);
        }
    }

    /// Writes a transaction marker to a partition of the offsets topic. [`GroupCoordinator::next_completion`] later
    /// returns the outcome.
    pub(crate) fn complete_transaction(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        partition: TopicPartition,
        marker: &RecordBatch,
    ) -> CompletionId {
        self.markers += 1;
        let id = CompletionId(self.markers);
        self.runtime
            .with_shard(replicas, topics, Some(partition), |shard, host| {
                let shard = shard
                    .filter(|shard| shard.is_serving())
                    .ok_or(ErrorCode::NotLeaderOrFollower);
                if let Err(error) = shard.and_then(|shard| shard.complete_transaction(ctx, host, id, marker)) {
                    host.shared.completions.push_back((id, error));
                }
            });
        id
    }

    /// The outcome of the next marker write that has been committed or has failed.
    pub(crate) fn next_completion(&mut self) -> Option<(CompletionId, ErrorCode)> {
        self.runtime.shared.completions.pop_front()
    }

    /// Calls the share coordinators for this broker's share groups, and handles the outcomes.
    pub(crate) fn drive_share_jobs(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        persister: &mut Persister,
    ) {
        while let Some((job, outcomes)) = self.runtime.shared.share_jobs.next_done(persister, topics) {
            let partition = self.partition_of(&job.group);
            self.runtime.with_shard(replicas, topics, partition, |shard, host| {
                let shard = match shard {
                    Some(shard) if shard.is_serving() => Ok(shard),
                    Some(_) => Err(ErrorCode::CoordinatorLoadInProgress),
                    None => Err(ErrorCode::NotCoordinator),
                };
                if let Err(error) = share_offsets::finish(ctx, host, shard, &job, &outcomes) {
                    job.fail(ctx, error);
                }
            });
        }
    }

    /// Whether [`GroupCoordinator::drive_share_jobs`] has a job to start.
    pub(crate) fn has_share_jobs(&self) -> bool {
        self.runtime.shared.share_jobs.has_ready()
    }

    /// Handles a replica event for a partition of the offsets topic.
    pub fn on_replica(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        event: ReplicaEvent,
    ) -> Result<(), HaltReason> {
        self.runtime.on_replica(ctx, replicas, topics, event)
    }

    /// Called when topics are created, expanded or deleted.
    pub fn topics_changed(&mut self, ctx: &mut Context<'_>, replicas: &mut Replicas, topics: &dyn Topics) {
        self.runtime
            .for_each(replicas, topics, |shard, host| shard.topics_changed(ctx, host));
    }

    /// Drops the pending responses for a closed connection.
    pub fn on_closed(&mut self, connection: ConnectionId) {
        self.runtime
            .discard(|waiter| matches!(waiter, Waiter::Reply(reply) if reply.reply_to.connection == connection));
    }

    /// Runs the timers that are due.
    pub fn on_wake(&mut self, ctx: &mut Context<'_>, replicas: &mut Replicas, topics: &dyn Topics) {
        self.runtime.on_wake(ctx, replicas, topics);
    }

    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        self.runtime.deadline()
    }
}

fn refuse_transactional(
    ctx: &mut Context<'_>,
    topics: &dyn Topics,
    reply_to: ReplyTo,
    request: &TxnOffsetCommitRequest,
    error: ErrorCode,
) {
    let result = |partition| by_name(topics, partition).map_or(ErrorCode::UnknownTopicOrPartition, |_| error);
    let partitions = request.partitions.iter();
    let partitions = partitions
        .map(|(partition, _)| (*partition, result(*partition)))
        .collect();
    ctx.out.respond(reply_to, TxnOffsetCommitResponse { partitions }.into());
}

/// The partition of the offsets topic that holds a group: `abs(hash) mod partitions`, with Java's hash of strings.
pub fn partition_for(group: &GroupId, partitions: u32) -> PartitionIndex {
    coordinator::partition_for(&group.0, partitions)
}
