//! Creating, resetting and deleting the state of share groups.
//!
//! Each operation has three steps: the group coordinator commits its intent, the share coordinators change the state,
//! and the group coordinator records the result. The group coordinator therefore always knows which partitions may have
//! state.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::shard::{Host, Shard, Waiter};
use super::share_jobs::{self, Job, Outcomes, Purpose};
use crate::config::millis;
use crate::coordinator::{Topics, by_name};
use crate::group::share::ShareGroup;
use crate::group::{ShareGroupRecord, StoredSharePartitions};
use crate::machine::{Context, ReplyTo};
use crate::protocol::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteGroupsResponse,
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, ErrorCode,
};
use crate::share_state::Operation;
use crate::sorted::SortedMap;
use crate::types::{GroupId, StateEpoch, TopicId, TopicPartition};

impl Shard {
    pub(super) fn alter_share_offsets(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        reply_to: ReplyTo,
        request: &AlterShareGroupOffsetsRequest,
    ) -> Result<(), ErrorCode> {
        let id = &request.group;
        let epoch = StateEpoch(empty(self.share_group_or(id, &ShareGroup::default())?)?.epoch().0);
        let mut stored = self.share_partitions(id);
        let mut operations = SortedMap::new();
        let mut results = Vec::new();
        for (partition, offset) in request.partitions.iter().copied() {
            if by_name(host.topics, partition) == Some(partition) {
                stored.begin_initializing(partition);
                operations.insert(
                    partition,
                    Operation::Initialize(epoch, (offset.0 != -1).then_some(offset)),
                );
                results.push((partition, ErrorCode::None));
            } else {
                results.push((partition, ErrorCode::UnknownTopicOrPartition));
            }
        }
        if results
            .iter()
            .any(|(partition, _)| host.topics.name(partition.topic).is_some())
        {
            self.store_share_partitions(ctx, host, id, stored)?;
        }
        let purpose = Purpose::AlterOffsets(reply_to, results);
        self.start_when_committed(ctx, host, Job::new(id, operations.into_iter().collect(), purpose));
        Ok(())
    }

    pub(super) fn delete_share_offsets(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        reply_to: ReplyTo,
        request: &DeleteShareGroupOffsetsRequest,
    ) -> Result<(), ErrorCode> {
        let id = &request.group;
        let mut partitions = BTreeSet::new();
        let mut results = Vec::new();
        // Kafka names no topic in its response if the group has never had state.
        if let Some(mut stored) = empty(self.share_group(id)?)?.partitions().cloned() {
            let initialized = stored.initialized.iter().map(|partition| partition.topic);
            let deletable: BTreeSet<TopicId> = initialized.chain(stored.deleting.iter().copied()).collect();
            let mut topics = BTreeSet::new();
            for name in &request.topics {
                let topic = host.topics.topic(name).map(|(topic, _)| topic);
                let topic = topic.filter(|topic| deletable.contains(topic));
                topics.extend(topic);
                results.push((
                    name.clone(),
                    topic.map_or(ErrorCode::UnknownTopicOrPartition, |_| ErrorCode::None),
                ));
            }
            stored
                .initialized
                .retain(|partition| !topics.contains(&partition.topic));
            stored.deleting.extend(&topics);
            partitions = partitions_of(host.topics, &topics);
            self.store_share_partitions(ctx, host, id, stored)?;
        }
        self.start_when_committed(
            ctx,
            host,
            deletion(id, partitions, Purpose::DeleteOffsets(reply_to, results)),
        );
        Ok(())
    }

    /// The first step of deleting a share group.
    pub(super) fn delete_share_state(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        reply_to: ReplyTo,
        id: &GroupId,
    ) -> Result<(), ErrorCode> {
        empty(self.share_group(id)?)?;
        let stored = self.share_partitions(id);
        let mut partitions = partitions_of(host.topics, &stored.deleting);
        partitions.extend(stored.known());
        let deleting = partitions.iter().map(|partition| partition.topic).collect();
        self.store_share_partitions(
            ctx,
            host,
            id,
            StoredSharePartitions {
                deleting,
                ..Default::default()
            },
        )?;
        self.start_when_committed(ctx, host, deletion(id, partitions, Purpose::DeleteGroup(reply_to)));
        Ok(())
    }

    /// Removes deleted topics from the groups' partition records. Share coordinators delete the state of those topics
    /// on their own.
    pub(super) fn forget_deleted_share_topics(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        let topics = host.topics;
        let is_kept = |topic: TopicId| topics.deleted_name(topic).is_none();
        for id in Vec::from_iter(self.share_groups.keys().cloned()) {
            let updated = self.update_share_partitions(ctx, host, &id, |stored| {
                stored.initializing.retain(|partition| is_kept(partition.topic));
                stored.initialized.retain(|partition| is_kept(partition.topic));
                stored.deleting.retain(|topic| is_kept(*topic));
            });
            if updated.is_err() {
                break;
            }
        }
    }

    pub(super) fn start_when_committed(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, job: Job) {
        let timeout = millis(host.config.offsets_commit_timeout_ms);
        self.wait(ctx, host, timeout, Waiter::ShareJob(Box::new(job)));
    }

    pub(super) fn share_partitions(&self, id: &GroupId) -> StoredSharePartitions {
        let stored = self.share_groups.get(id).and_then(ShareGroup::partitions);
        stored.cloned().unwrap_or_default()
    }

    fn store_share_partitions(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        id: &GroupId,
        stored: StoredSharePartitions,
    ) -> Result<(), ErrorCode> {
        self.append_share(ctx, host, id, [ShareGroupRecord::Partitions(Some(stored))].into())
    }

    /// Applies `change` to a group's partition record and writes it, unless nothing changed or the group is gone.
    fn update_share_partitions(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        id: &GroupId,
        change: impl FnOnce(&mut StoredSharePartitions),
    ) -> Result<(), ErrorCode> {
        let before = self.share_partitions(id);
        let mut after = before.clone();
        change(&mut after);
        if after == before || !self.share_groups.contains_key(id) {
            return Ok(());
        }
        self.store_share_partitions(ctx, host, id, after)
    }
}

/// The last step of a job. `shard` is the group's coordinator, or the error if this broker no longer serves the group.
pub(super) fn finish(
    ctx: &mut Context<'_>,
    host: &mut Host<'_>,
    shard: Result<&mut Shard, ErrorCode>,
    job: &Job,
    outcomes: &Outcomes,
) -> Result<(), ErrorCode> {
    let id = &job.group;
    let failures = outcomes
        .iter()
        .filter_map(|(partition, outcome)| Some((*partition, *outcome.as_ref().err()?)));
    let failures: SortedMap<TopicPartition, ErrorCode> = failures.collect();
    // If any partition failed, none counts as initialized, so the next heartbeat initializes them all again.
    let end_initializing = |stored: &mut StoredSharePartitions| {
        stored
            .initializing
            .retain(|partition| !outcomes.contains_key(partition));
        if failures.is_empty() {
            stored.initialized.extend(outcomes.keys());
        }
    };
    match &job.purpose {
        Purpose::Subscribe => shard?.update_share_partitions(ctx, host, id, end_initializing)?,
        Purpose::AlterOffsets(reply_to, results) => {
            if failures.is_empty() {
                // Kafka reports success even if this write fails.
                let _ = shard.and_then(|shard| shard.update_share_partitions(ctx, host, id, end_initializing));
            }
            let partitions = results
                .iter()
                .map(|(partition, error)| (*partition, *failures.get(partition).unwrap_or(error)));
            let response = AlterShareGroupOffsetsResponse {
                error: ErrorCode::None,
                partitions: partitions.collect(),
            };
            ctx.out.respond(*reply_to, response.into());
        }
        Purpose::DeleteOffsets(reply_to, results) => {
            let shard = shard?;
            let failed: SortedMap<_, _> = failures
                .iter()
                .map(|(partition, error)| (partition.topic, *error))
                .collect();
            shard.update_share_partitions(ctx, host, id, |stored| {
                for partition in outcomes
                    .keys()
                    .filter(|partition| !failed.contains_key(&partition.topic))
                {
                    stored.deleting.remove(&partition.topic);
                }
            })?;
            let topics = results.iter().map(|(name, error)| {
                let failure = host.topics.topic(name).and_then(|(topic, _)| failed.get(&topic));
                (name.clone(), *failure.unwrap_or(error))
            });
            let response = DeleteShareGroupOffsetsResponse {
                error: ErrorCode::None,
                topics: topics.collect(),
            };
            shard.reply(ctx, host, *reply_to, response.into(), None);
        }
        Purpose::DeleteGroup(reply_to) => {
            if let Some(error) = failures.values().next() {
                return Err(*error);
            }
            let shard = shard?;
            let mut records = empty(shard.share_group(id)?)?.to_records();
            records.iter_mut().for_each(ShareGroupRecord::clear_value);
            shard.append_share(ctx, host, id, records)?;
            shard.reply(
                ctx,
                host,
                *reply_to,
                DeleteGroupsResponse { error: ErrorCode::None }.into(),
                None,
            );
        }
        Purpose::Summarize(reply_to, partitions) => {
            let purpose = Purpose::MeasureLag(*reply_to, share_jobs::summaries(partitions, outcomes));
            host.shared.share_jobs.push(Job::new(id, Vec::new(), purpose));
        }
        Purpose::MeasureLag(reply_to, states) => ctx
            .out
            .respond(*reply_to, share_jobs::with_lag(states, outcomes).into()),
    }
    Ok(())
}

fn empty(group: &ShareGroup) -> Result<&ShareGroup, ErrorCode> {
    group.is_empty().then_some(group).ok_or(ErrorCode::NonEmptyGroup)
}

fn deletion(group: &GroupId, partitions: BTreeSet<TopicPartition>, purpose: Purpose) -> Job {
    let operations = partitions.into_iter().map(|partition| (partition, Operation::Delete));
    Job::new(group, operations.collect(), purpose)
}

/// All partitions of the topics in `ids` that still exist.
fn partitions_of(topics: &dyn Topics, ids: &BTreeSet<TopicId>) -> BTreeSet<TopicPartition> {
    let existing = ids.iter().filter_map(|id| topics.topic(&topics.name(*id)?));
    existing
        .flat_map(|(topic, count)| (0..count as i32).map(move |index| TopicPartition::new(topic, index)))
        .collect()
}
