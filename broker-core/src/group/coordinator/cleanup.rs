//! Deleting offsets that have expired, or whose topic was deleted.
//!
//! Kafka keys offsets by topic name. Coordinators that are loaded when a topic is deleted remove its offsets
//! (`OffsetMetadataManager.onPartitionsDeleted`). A coordinator that loads later never learns of the deletion: it keeps
//! the offsets, and a new topic with the same name inherits them.

use alloc::vec::Vec;
use core::time::Duration;

use super::shard::{Host, Shard};
use crate::coordinator::by_name;
use crate::group::{GroupRecord, Topics};
use crate::machine::Context;
use crate::trace::{self, Event};
use crate::types::{GroupEpoch, GroupId, TopicPartition};

impl Shard {
    pub(super) fn expire_offsets(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        let retention = Duration::from_secs(host.config.offsets_retention_minutes.saturating_mul(60));
        let expired = self
            .offsets
            .expired(ctx.wall, retention, |group, partition, committed| {
                self.groups.unused_since(host.topics, group, partition, committed)
            });
        let event = |group, partition| Event::OffsetExpired(trace::OffsetExpired { group, partition });
        self.drop_offsets(ctx, host, expired, event);
    }

    /// Records the topics that were deleted before this shard was loaded. Call once loading is complete.
    pub(super) fn note_missed_deletions(&mut self, topics: &dyn Topics) {
        let orphaned = self
            .offsets
            .orphaned(topics)
            .into_iter()
            .flat_map(|(_, partitions)| partitions);
        self.missed_deletions = orphaned.map(|partition| partition.topic).collect();
    }

    pub(super) fn drop_offsets_of_deleted_topics(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        let mut orphaned = self.offsets.orphaned(host.topics);
        for (_, partitions) in &mut orphaned {
            partitions.retain(|partition| !self.missed_deletions.contains(&partition.topic));
        }
        self.drop_offsets(ctx, host, orphaned, deleted);
    }

    /// Moves the offsets of a deleted topic to the topic that was recreated under its name.
    pub(super) fn inherit_offsets(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        for (group, partitions) in self.offsets.orphaned(host.topics) {
            for old in partitions {
                let Some(new) = by_name(host.topics, old) else {
                    continue;
                };
                let Some(committed) = self.offsets.get(&group, old).cloned() else {
                    continue;
                };
                let offset = committed.0.offset;
                let record = GroupRecord::offset_commit(&group, new, Some(committed));
                let Ok(at) = self.append(ctx, host, &[record, tombstone(&group, old)]) else {
                    continue;
                };
                ctx.out.trace(Event::OffsetCommitted(trace::OffsetCommitted {
                    group: group.clone(),
                    member: None,
                    epoch: GroupEpoch::NONE,
                    partition: new,
                    offset,
                    at: (self.log.partition, at),
                }));
                ctx.out.trace(deleted(group.clone(), old));
            }
        }
    }

    /// Writes tombstones for these offsets, and traces each.
    fn drop_offsets(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        offsets: Vec<(GroupId, Vec<TopicPartition>)>,
        event: fn(GroupId, TopicPartition) -> Event,
    ) {
        for (group, partitions) in offsets {
            let tombstones: Vec<_> = partitions
                .iter()
                .map(|partition| tombstone(&group, *partition))
                .collect();
            if self.append(ctx, host, &tombstones).is_ok() {
                for partition in partitions {
                    ctx.out.trace(event(group.clone(), partition));
                }
            }
        }
    }
}

fn tombstone(group: &GroupId, partition: TopicPartition) -> GroupRecord {
    GroupRecord::offset_commit(group, partition, None)
}

fn deleted(group: GroupId, partition: TopicPartition) -> Event {
    Event::OffsetDeleted(trace::OffsetDeleted {
        group,
        partition,
        is_requested: false,
    })
}
