//! Periodic log maintenance: retention, delayed deletion of files, time-based flushes, and expiry of idle producers (Kafka
//! `LogManager.cleanupLogs` and `flushDirtyLogs`, `ProducerStateManager.removeExpiredProducers`).

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use crate::config::{BrokerConfig, millis};
use crate::disk::FileName;
use crate::log::Log;
use crate::machine::{Context, Instant};
use crate::replica::Replicas;
use crate::types::TopicPartition;

/// How long Linux leaves a change to a file in the page cache before writing it back (`vm.dirty_expire_centisecs`).
const WRITE_BACK: Duration = Duration::from_secs(30);

/// The schedule of the maintenance tasks.
pub(super) struct Upkeep {
    retention: Instant,
    /// The time between the next retention check and the one after it.
    retention_gap: Duration,
    retention_interval: Duration,
    flush: Instant,
    flush_interval: Duration,
    producers: Instant,
    producers_interval: Duration,
    /// The value of `producer.id.expiration.ms`.
    expiration: u64,
    /// The files of deleted segments, ordered by when they are to be removed.
    deleted_files: BTreeSet<(Instant, FileName)>,
    /// Truncated logs, ordered by when the operating system would make the truncation durable.
    truncated: VecDeque<(Instant, TopicPartition)>,
}

impl Upkeep {
    pub fn new(now: Instant, config: &BrokerConfig) -> Upkeep {
        let producers_interval = millis(config.producer_id_expiration_check_interval_ms);
        let flush_interval = millis(config.log_flush_scheduler_interval_ms);
        let retention_interval = millis(config.log_retention_check_interval_ms);
        Upkeep {
            retention: now + millis(config.log_initial_task_delay_ms),
            retention_gap: config.rest_of(retention_interval),
            retention_interval,
            flush: now + flush_interval,
            flush_interval,
            producers: now + config.rest_of(producers_interval),
            producers_interval,
            expiration: config.producer_id_expiration_ms,
            deleted_files: BTreeSet::new(),
            truncated: VecDeque::new(),
        }
    }

    /// Schedules the removal of the files that a log has deleted.
    #[inline]
    pub fn delete_files_at(&mut self, due: Instant, log: &mut Log) {
        self.deleted_files
            .extend(log.take_deleted_files().map(|file| (due, file)));
    }

    /// Limits the time for which a power loss can undo a truncation. Kafka leaves that to the operating system.
    pub fn schedule_write_back(&mut self, now: Instant, id: TopicPartition) {
        if self.truncated.iter().all(|(_, scheduled)| *scheduled != id) {
            self.truncated.push_back((now + WRITE_BACK, id));
        }
    }

    #[inline]
    pub fn next_file_deletion(&self) -> Option<Instant> {
        self.deleted_files.first().map(|(due, _)| *due)
    }

    #[inline]
    pub fn deadline(&self) -> Instant {
        let periodic = self.retention.min(self.producers).min(self.flush);
        self.truncated.front().map_or(periodic, |(due, _)| periodic.min(*due))
    }
}

impl Replicas {
    /// Call this after anything that may have deleted segments of the partition.
    #[inline]
    pub(super) fn schedule_file_deletions(&mut self, now: Instant, id: TopicPartition) {
        if let Some(partition) = self.partitions.get_mut(&id) {
            self.upkeep
                .delete_files_at(now + partition.file_delete_delay(), partition.log_mut());
        }
    }

    pub(super) fn upkeep_on_wake(&mut self, ctx: &mut Context<'_>) {
        while self.upkeep.next_file_deletion().is_some_and(|due| due <= ctx.now)
            && let Some((_, file)) = self.upkeep.deleted_files.pop_first()
        {
            ctx.out.remove_file(file);
        }
        while self.upkeep.truncated.front().is_some_and(|(due, _)| *due <= ctx.now)
            && let Some((_, id)) = self.upkeep.truncated.pop_front()
        {
            if let Some(partition) = self.partitions.get_mut(&id) {
                partition.log_mut().sync_truncations(ctx);
            }
        }
        if ctx.now >= self.upkeep.retention {
            self.upkeep.retention = ctx.now + self.upkeep.retention_gap;
            self.upkeep.retention_gap = self.upkeep.retention_interval;
            let mut moved = Vec::new();
            for (id, partition) in self.partitions.iter_mut() {
                if partition.delete_old_segments(ctx) {
                    moved.push(id);
                }
            }
            for id in moved {
                self.notify_readers(id, |_| true);
            }
        }
        if ctx.now >= self.upkeep.flush {
            self.upkeep.flush = ctx.now + self.upkeep.flush_interval;
            for partition in self.partitions.values_mut() {
                partition.log_mut().flush_if_due(ctx);
            }
        }
        if ctx.now >= self.upkeep.producers {
            self.upkeep.producers = ctx.now + self.upkeep.producers_interval;
            for partition in self.partitions.values_mut() {
                partition.log_mut().expire_producers(ctx.wall, self.upkeep.expiration);
            }
        }
    }
}
