//! Periodic log maintenance: retention, time-based flushes, and expiry of idle producers (Kafka
//! `LogManager.cleanupLogs` and `flushDirtyLogs`, `ProducerStateManager.removeExpiredProducers`).

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::{BrokerConfig, millis};
use crate::machine::{Context, Instant};
use crate::replica::Replicas;

/// When each is due next.
pub(super) struct Upkeep {
    retention: Instant,
    retention_interval: Duration,
    flush: Instant,
    flush_interval: Duration,
    producers: Instant,
    producers_interval: Duration,
    /// Of producers, in milliseconds.
    expiration: u64,
}

impl Upkeep {
    /// That of a broker that starts now.
    pub fn new(now: Instant, config: &BrokerConfig) -> Upkeep {
        let producers_interval = millis(config.producer_id_expiration_check_interval_ms);
        let flush_interval = millis(config.log_flush_scheduler_interval_ms);
        Upkeep {
            retention: now + millis(config.log_initial_task_delay_ms),
            retention_interval: millis(config.log_retention_check_interval_ms),
            flush: now + flush_interval,
            flush_interval,
            producers: now + producers_interval,
            producers_interval,
            expiration: config.producer_id_expiration_ms,
        }
    }

    pub fn deadline(&self) -> Instant {
        self.retention.min(self.producers).min(self.flush)
    }
}

impl Replicas {
    pub(super) fn upkeep_on_wake(&mut self, ctx: &mut Context<'_>) {
        if ctx.now >= self.upkeep.retention {
            self.upkeep.retention = ctx.now + self.upkeep.retention_interval;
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
                partition.flush_if_due(ctx);
            }
        }
        if ctx.now >= self.upkeep.producers {
            self.upkeep.producers = ctx.now + self.upkeep.producers_interval;
            for partition in self.partitions.values_mut() {
                partition.expire_producers(ctx.wall, self.upkeep.expiration);
            }
        }
    }
}
