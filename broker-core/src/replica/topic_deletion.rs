//! Removes the replicas of a deleted topic: fails delayed requests, stops fetching, and deletes the files (Kafka's
//! `ReplicaManager.stopPartitions`, and `LogManager` for leftovers of deleted topics).
//!
//! All state is keyed by topic id, so a topic that is recreated under the same name never sees the old topic's
//! leftovers (KIP-516).

use alloc::vec::Vec;

use crate::config::millis;
use crate::disk::{DiskOp, FileName};
use crate::log::LogFiles;
use crate::machine::Context;
use crate::protocol::ErrorCode;
use crate::replica::Replicas;
use crate::types::{TopicId, TopicPartition};

impl Replicas {
    /// Handles a topic that was deleted, now or while this broker was down. Delayed requests fail with
    /// UNKNOWN_TOPIC_OR_PARTITION, and later requests with UNKNOWN_TOPIC_ID.
    pub fn delete_topic(&mut self, ctx: &mut Context<'_>, topic: TopicId) {
        for id in of_topic(self.partitions.iter().map(|(id, _)| id), topic) {
            self.delete(ctx, id, ErrorCode::UnknownTopicOrPartition);
        }
        if !self.quirks.topic_recreate_confusion {
            for id in of_topic(self.found.keys().copied(), topic) {
                self.keep_as_stray(ctx, id);
            }
        }
        self.watched.retain(|watched| *watched != topic);
        self.deleted.insert(topic);
        self.settle(ctx);
    }

    /// Stops a replica and removes its files. The appends that wait for it fail with `error`.
    pub(super) fn delete(&mut self, ctx: &mut Context<'_>, id: TopicPartition, error: ErrorCode) {
        self.refuse_appends(ctx, id, error);
        let Some(mut partition) = self.partitions.remove(&id) else {
            return;
        };
        self.alter.forget(id);
        self.stop_following(id, partition.current_leader().leader);
        partition.log_mut().remove_files(ctx);
        let due = ctx.now + millis(self.config.log_segment_delete_delay_ms);
        self.upkeep.delete_files_at(due, partition.log_mut());
        self.checkpoint_is_stale = true;
        self.notify_all_readers(ctx, id);
    }

    /// Sets aside a log that was found at startup but no longer belongs to this broker. Its segments keep their disk
    /// space, since Kafka only renames the directory (`LogManager.loadLog`).
    pub(super) fn keep_as_stray(&mut self, ctx: &mut Context<'_>, id: TopicPartition) {
        self.checkpoint.remove(&id);
        let Some(files) = self.found.remove(&id) else { return };
        self.packed.remove(&id);
        if !files.beginning.is_empty() {
            ctx.out.remove_file(FileName::LogBeginning { partition: id });
        }
        let partition = id;
        for base_offset in files.indexes.keys().copied() {
            ctx.out.remove_file(FileName::SegmentIndex { partition, base_offset });
        }
        for (base_offset, _) in files.segments {
            let file = FileName::Segment { partition, base_offset };
            let number = ctx.rng.next_u64();
            let link = FileName::Stray { partition, number };
            ctx.out.disk(DiskOp::Link { file, link });
            ctx.out.remove_file(file);
            ctx.out.disk(DiskOp::Sync { file: link });
        }
    }

    /// Refines the error for a partition that this broker does not have or lead. UNKNOWN_TOPIC_OR_PARTITION may just
    /// mean that the broker's metadata is behind, so it is replaced if the broker knows that the topic was deleted or
    /// the replicas are elsewhere.
    pub(super) fn refine_error(&self, id: TopicPartition, error: ErrorCode) -> ErrorCode {
        match error {
            ErrorCode::UnknownTopicOrPartition if self.deleted.contains(&id.topic) => ErrorCode::UnknownTopicId,
            ErrorCode::UnknownTopicOrPartition if self.elsewhere.get(&id).is_some() => ErrorCode::NotLeaderOrFollower,
            error => error,
        }
    }

    /// Takes the files found at startup for a new replica. With the quirk `topic-recreate-confusion`, a replica without
    /// files takes those of a deleted topic, as if logs were keyed by topic name.
    pub(super) fn take_found(&mut self, ctx: &mut Context<'_>, id: TopicPartition) -> Option<LogFiles> {
        let found = self.found.remove(&id);
        if found.is_some() || !self.quirks.topic_recreate_confusion {
            return found;
        }
        let is_mistaken =
            |other: &&TopicPartition| other.partition == id.partition && self.deleted.contains(&other.topic);
        // Skip logs with index files: their segments were not read at startup, so there is no content to hand over.
        let is_read = |files: &LogFiles| files.indexes.is_empty();
        let mut found = self.found.iter().filter(|(_, files)| is_read(files));
        let mistaken = *found.find(|(id, _)| is_mistaken(id))?.0;
        let files = self.found.remove(&mistaken)?;
        let files = self.packed.remove(&mistaken).unwrap_or_default().unpack(files);
        for (base_offset, bytes) in &files.segments {
            ctx.out.disk(DiskOp::Write {
                file: FileName::Segment {
                    partition: id,
                    base_offset: *base_offset,
                },
                at: 0,
                bytes: bytes.clone(),
            });
        }
        Some(files)
    }
}

fn of_topic(ids: impl Iterator<Item = TopicPartition>, topic: TopicId) -> Vec<TopicPartition> {
    ids.filter(|id| id.topic == topic).collect()
}
