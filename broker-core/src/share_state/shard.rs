//! The coordinator of one partition of `__share_group_state`.
//!
//! The intervals for pruning the log and for writing snapshots of idle share partitions count from the coordinator's
//! election. Kafka counts them from the start of the broker.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::operation::{Operation, Results};
use super::record::{Key, StateRecord};
use super::store::Store;
use crate::config::millis;
use crate::coordinator::{self, Election, PartialResponses, ResponseId, StateLog, by_name, client_error};
use crate::machine::{Context, Instant};
use crate::protocol::{ErrorCode, ShareState};
use crate::sorted::SortedSet;
use crate::trace::{Event, ShareRecordKind, ShareStateWritten};
use crate::types::{Offset, ProducerId, TopicId};

type Host<'a> = coordinator::Host<'a, PartialResponses<Results>>;

/// A pending response, and the index of a partition in it.
type Slot = (ResponseId, usize);

pub(super) struct Shard {
    log: StateLog<Waiter>,
    store: Store,
    /// Topics with state in this shard that were deleted before the shard was loaded. Kafka keeps their state.
    missed_deletions: SortedSet<TopicId>,
    next_pruning: Instant,
    next_cold_snapshots: Instant,
}

/// An action that waits for the log to be committed.
pub(super) enum Waiter {
    Result(Slot, Result<ShareState, ErrorCode>),
    /// Delete the records before this offset, which are redundant once the later snapshots are committed.
    Pruning(Offset),
}

impl Shard {
    pub fn execute(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, slot: Slot, key: Key, operation: Operation) {
        if self.log.is_loading() {
            return fill(ctx, host, slot, Err(ErrorCode::CoordinatorLoadInProgress));
        }
        let exists = by_name(host.topics, key.1) == Some(key.1);
        let kind = matches!(operation, Operation::Initialize(..)).then_some(ShareRecordKind::Initialized);
        let decision = self.store.decide(&key, operation, exists, ctx.wall);
        if let Ok((_, Some(record))) = &decision
            && let Err(error) = self.append(ctx, host, key, record, kind.unwrap_or(record.kind()))
        {
            return fill(ctx, host, slot, Err(client_error(error)));
        }
        self.wait(ctx, host, Waiter::Result(slot, decision.map(|(state, _)| state)));
    }

    pub fn drop_deleted_topics(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        if self.log.is_loading() {
            return;
        }
        let orphans = self
            .orphans(host)
            .filter(|key| !self.missed_deletions.contains(&key.1.topic));
        let tombstones = orphans.map(|key| (key.clone(), StateRecord::Tombstone)).collect();
        self.append_all(ctx, host, tombstones);
    }

    /// The share partitions whose topics are deleted.
    fn orphans(&self, host: &Host<'_>) -> impl Iterator<Item = &Key> {
        self.store
            .keys()
            .filter(|key| host.topics.deleted_name(key.1.topic).is_some())
    }

    /// Appends records that no request waits for, stopping at the first failure.
    fn append_all(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, records: Vec<(Key, StateRecord)>) {
        for (key, record) in records {
            if self.append(ctx, host, key, &record, record.kind()).is_err() {
                break;
            }
        }
    }

    fn append(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        key: Key,
        record: &StateRecord,
        kind: ShareRecordKind,
    ) -> Result<(), ErrorCode> {
        let encoded = record.encode(&key).ok_or(ErrorCode::UnknownServerError)?;
        let offset = self
            .log
            .writer
            .write(ctx, host.replicas, &[(&encoded.0, encoded.1.as_deref())])?;
        self.store.replay(offset, &key, record);
        ctx.out.trace(Event::ShareStateWritten(Box::new(ShareStateWritten {
            group: key.0,
            partition: key.1,
            at: (self.log.partition, offset),
            coordinator_epoch: self.log.leader_epoch,
            kind,
            state: record.state().cloned().unwrap_or_default(),
        })));
        Ok(())
    }

    fn wait(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, waiter: Waiter) {
        let give_up_at = ctx.now + millis(host.config.share_coordinator_write_timeout_ms);
        if let Some(waiter) = self.log.wait(give_up_at, waiter) {
            coordinator::Shard::complete(self, ctx, host, waiter, Ok(()));
        }
    }
}

impl coordinator::Shard for Shard {
    type Waiter = Waiter;
    type Shared = PartialResponses<Results>;

    fn elected(ctx: &mut Context<'_>, host: &Host<'_>, election: Election) -> Shard {
        let config = host.config;
        Shard {
            log: StateLog::new(election, millis(config.share_coordinator_append_linger_ms)),
            store: Store::new(config, host.quirks),
            missed_deletions: SortedSet::new(),
            next_pruning: ctx.now + millis(config.share_coordinator_state_topic_prune_interval_ms),
            next_cold_snapshots: ctx.now + millis(config.share_coordinator_cold_partition_snapshot_interval_ms),
        }
    }

    fn log(&self) -> &StateLog<Waiter> {
        &self.log
    }

    fn log_mut(&mut self) -> &mut StateLog<Waiter> {
        &mut self.log
    }

    fn load_record(
        &mut self,
        offset: Offset,
        _: Option<ProducerId>,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), String> {
        let (key, record) = StateRecord::decode(key, value).ok_or("malformed share state record")?;
        self.store.replay(offset, &key, &record);
        Ok(())
    }

    fn loaded(&mut self, _: &mut Context<'_>, host: &mut Host<'_>, _: Offset) {
        self.missed_deletions = self.orphans(host).map(|key| key.1.topic).collect();
    }

    fn complete(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>, waiter: Waiter, outcome: Result<(), ErrorCode>) {
        match waiter {
            Waiter::Result(slot, result) => fill(ctx, host, slot, outcome.map_err(client_error).and(result)),
            Waiter::Pruning(offset) if outcome.is_ok() => host.replicas.prune(ctx, self.log.partition, offset),
            Waiter::Pruning(_) => {}
        }
    }

    fn on_wake(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_>) {
        if self.log.is_loading() {
            return;
        }
        if self.next_pruning <= ctx.now {
            self.next_pruning = ctx.now + millis(host.config.share_coordinator_state_topic_prune_interval_ms);
            if let Some(offset) = self.store.redundant_before() {
                self.wait(ctx, host, Waiter::Pruning(offset));
            }
        }
        if self.next_cold_snapshots <= ctx.now {
            let interval_ms = host.config.share_coordinator_cold_partition_snapshot_interval_ms;
            self.next_cold_snapshots = ctx.now + millis(interval_ms);
            let snapshots = self.store.cold_snapshots(ctx.wall, interval_ms);
            self.append_all(ctx, host, snapshots);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        (!self.log.is_loading()).then(|| self.next_pruning.min(self.next_cold_snapshots))
    }

    fn unload(self, _: &mut Context<'_>, _: &mut Host<'_>) {}
}

fn fill(ctx: &mut Context<'_>, host: &mut Host<'_>, (response, index): Slot, result: Result<ShareState, ErrorCode>) {
    host.shared
        .fill(ctx, response, |results| results.partitions[index].1 = result);
}
