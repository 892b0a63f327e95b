//! The lifecycle of a share partition on its leader. The first fetch loads it from the share coordinator, and changes
//! are written back there. It is unloaded when it is fenced, or when its group has no session left on the broker.
//!
//! Unlike in Kafka, the locks of a share partition that its leader has unloaded cause no state writes when they expire.

use alloc::boxed::Box;

use super::dead_letters::Outcome;
use super::partition::{Policy, SharePartition, Write};
use super::state::{CachedPartition, LoadId, PendingId};
use super::{Env, ShareLeader};
use crate::config::AutoOffsetReset;
use crate::machine::Context;
use crate::protocol::{ErrorCode, IsolationLevel, OffsetSpec, ShareState};
use crate::replica::ReadId;
use crate::share_state::CallId;
use crate::sorted::SortedSet;
use crate::trace::{Event, SharePartitionChange, SharePartitionChanged};
use crate::types::{GroupId, Offset, StateEpoch, Timestamp, TopicPartition};

/// A call to the share coordinator.
pub(super) enum Call {
    Read(Loading),
    Write {
        load: LoadId,
        write: Write,
        /// The request whose acknowledgements this write stores, if any.
        request: Option<PendingId>,
    },
}

/// A share partition that is loading, and the fetch that gets the error if loading fails.
#[derive(Clone, Copy)]
pub(super) struct Loading {
    load: LoadId,
    request: PendingId,
}

/// A share partition without a stored start offset, waiting for an offset lookup.
pub(super) struct Reset {
    loading: Loading,
    stored: ShareState,
}

impl ShareLeader {
    pub(super) fn find(&self, group: &GroupId, partition: TopicPartition) -> Option<LoadId> {
        self.current.get(&partition)?.get(group).copied()
    }

    pub(super) fn find_or_load(
        &mut self,
        env: &mut Env<'_, '_>,
        group: &GroupId,
        partition: TopicPartition,
        request: PendingId,
    ) -> Result<LoadId, ErrorCode> {
        if let Some(load) = self.find(group, partition) {
            return Ok(load);
        }
        let leader_epoch = env.replicas.led_log(partition, IsolationLevel::default())?.leader_epoch;
        let load = LoadId(self.next_id());
        let cached = CachedPartition {
            group: group.clone(),
            partition,
            config: self.group_config(env.image, group),
            leader_epoch,
            state_epoch: StateEpoch::default(),
            records: None,
            waiting: SortedSet::new(),
            is_being_read: false,
            timer: None,
            tasks: 0,
            is_unloaded: false,
        };
        self.cache.insert(load, cached);
        self.current.entry(partition).or_default().insert(group.clone(), load);
        let call = env.persister.read(group, partition, leader_epoch);
        self.calls.insert(call, Call::Read(Loading { load, request }));
        Ok(load)
    }

    pub(super) fn on_call_ended(&mut self, env: &mut Env<'_, '_>, call: CallId, result: Result<ShareState, ErrorCode>) {
        let call = self.calls.remove(&call).expect("each call ends once");
        match (call, result.map_err(client_error)) {
            (Call::Read(loading), Ok(stored)) => match stored.start_offset {
                Some(start) if start >= Offset::ZERO => self.activate(env, loading.load, start, stored),
                _ => self.reset(env, loading, stored),
            },
            (Call::Read(loading), Err(error)) => self.fail_loading(env, loading, error),
            (Call::Write { load, write, request }, result) => {
                let error = result.err().unwrap_or(ErrorCode::None);
                let partition = self.cache[&load].partition;
                self.on_written(env, load, &write, error);
                if let Some(request) = request {
                    self.on_acknowledged(env, request, partition, error);
                }
            }
        }
    }

    /// Applies `share.auto.offset.reset`. The result is not stored until the first write, so a reload before then
    /// resets again.
    fn reset(&mut self, env: &mut Env<'_, '_>, loading: Loading, stored: ShareState) {
        let Some(cached) = self.cache.get(&loading.load) else {
            return;
        };
        let spec = match cached.config.auto_offset_reset {
            AutoOffsetReset::Earliest => OffsetSpec::Earliest,
            AutoOffsetReset::Latest | AutoOffsetReset::None => OffsetSpec::Latest,
            AutoOffsetReset::ByDuration(age) => {
                let age = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
                OffsetSpec::AtTimestamp(Timestamp(env.ctx.wall.0.saturating_sub(age).max(0)))
            }
        };
        let lookup = env.replicas.find_for_share(env.ctx, cached.partition, spec);
        self.resets.insert(lookup, Reset { loading, stored });
    }

    pub(super) fn on_reset(&mut self, env: &mut Env<'_, '_>, lookup: ReadId, start: Result<Offset, ErrorCode>) {
        let Reset { loading, stored } = self.resets.remove(&lookup).expect("each lookup ends once");
        match start {
            Ok(start) => self.activate(env, loading.load, start, stored),
            Err(error) => self.fail_loading(env, loading, error),
        }
    }

    fn activate(&mut self, env: &mut Env<'_, '_>, load: LoadId, start_offset: Offset, stored: ShareState) {
        let Some(cached) = self.cache.get_mut(&load) else {
            return;
        };
        let quirks = *env.replicas.quirks();
        cached.state_epoch = stored.state_epoch;
        cached.records = Some(SharePartition::load(
            start_offset,
            &stored.batches,
            cached.policy(),
            quirks,
        ));
        let loaded = SharePartitionChange::Loaded {
            leader_epoch: cached.leader_epoch,
            state_epoch: stored.state_epoch,
            start_offset,
            was_reset: stored.start_offset != Some(start_offset),
            batches: stored.batches,
        };
        trace(env.ctx, cached, loaded);
        self.follow_up(env, load);
        self.wake(load);
    }

    /// Unloads a share partition that failed to load. The fetch gets the error but keeps waiting, so that its member
    /// does not retry in a tight loop.
    fn fail_loading(&mut self, env: &mut Env<'_, '_>, loading: Loading, error: ErrorCode) {
        let Some(partition) = self.cache.get(&loading.load).map(|cached| cached.partition) else {
            return;
        };
        if let Some(fetch) = self.fetch_mut(loading.request) {
            fetch.report(partition, error);
        }
        self.unload(env, loading.load);
    }

    /// Applies `change` to a share partition's records. Returns `None` if the share partition is still loading or is
    /// gone.
    pub(super) fn change<T>(
        &mut self,
        env: &mut Env<'_, '_>,
        load: LoadId,
        change: impl FnOnce(&mut SharePartition, Policy) -> T,
    ) -> Option<T> {
        let cached = self.cache.get_mut(&load)?;
        let policy = cached.policy();
        let result = change(cached.records.as_mut()?, policy);
        self.follow_up(env, load);
        Some(result)
    }

    /// Traces a share partition's changes, starts its dead-letter jobs, and updates its lock timer.
    fn follow_up(&mut self, env: &mut Env<'_, '_>, load: LoadId) {
        let cached = self.cache.get_mut(&load).expect("it has just changed");
        let Some(records) = &mut cached.records else { return };
        let changes = records.take_changes();
        let timer = records.deadline().filter(|_| !cached.is_unloaded);
        for undeliverable in records.take_undeliverable() {
            cached.tasks += 1;
            self.dead_letters.add(env, load, cached, undeliverable);
        }
        for change in changes {
            trace(env.ctx, cached, change);
        }
        if let Some(previous) = core::mem::replace(&mut cached.timer, timer) {
            self.lock_timers.remove(&(previous, load));
        }
        if let Some(at) = timer {
            self.lock_timers.insert((at, load));
        }
    }

    /// Sends a write to the share coordinator. The write carries the start offset from before its own changes, so the
    /// stored start offset lags behind.
    pub(super) fn store(&mut self, env: &mut Env<'_, '_>, load: LoadId, write: Write, request: Option<PendingId>) {
        let cached = self.cache.get_mut(&load).expect("it has just changed");
        let records = cached.records.as_ref();
        let state = ShareState {
            state_epoch: cached.state_epoch,
            leader_epoch: cached.leader_epoch,
            start_offset: records.map(SharePartition::start_offset),
            delivery_complete_count: records.map(SharePartition::delivery_complete_count),
            batches: write.batches(),
        };
        cached.tasks += 1;
        let call = env.persister.write(&cached.group, cached.partition, state);
        self.calls.insert(call, Call::Write { load, write, request });
    }

    fn on_written(&mut self, env: &mut Env<'_, '_>, load: LoadId, write: &Write, error: ErrorCode) {
        let now = env.ctx.now;
        let has_moved = self.change(env, load, |records, policy| {
            records.complete(now, write, error.is_ok(), policy)
        });
        // As in Kafka, a release alone wakes no fetch. A waiting fetch finds the released records when its wait
        // expires.
        if has_moved == Some(true) {
            self.wake(load);
        }
        let is_fenced = matches!(
            error,
            ErrorCode::NotLeaderOrFollower | ErrorCode::GroupIdNotFound | ErrorCode::UnknownTopicOrPartition
        );
        if is_fenced && write.is_awaited() {
            self.unload(env, load);
        }
        self.end_task(load);
    }

    pub(super) fn expire_locks(&mut self, env: &mut Env<'_, '_>, load: LoadId) {
        let now = env.ctx.now;
        if let Some(Some(write)) = self.change(env, load, |records, policy| records.expire_locks(now, policy)) {
            self.store(env, load, write, None);
        }
        self.wake(load);
    }

    pub(super) fn archive(&mut self, env: &mut Env<'_, '_>, outcome: Outcome) {
        let Outcome { load, offsets, result } = outcome;
        if let Some(Some(write)) = self.change(env, load, |records, _| records.archive(offsets, result)) {
            self.store(env, load, write, None);
        }
        self.end_task(load);
    }

    pub(super) fn unload(&mut self, env: &mut Env<'_, '_>, load: LoadId) {
        let Some(cached) = self.cache.get_mut(&load).filter(|cached| !cached.is_unloaded) else {
            return;
        };
        if cached.records.is_some() {
            trace(env.ctx, cached, SharePartitionChange::Unloaded);
        }
        cached.is_unloaded = true;
        let groups = self.current.get_mut(&cached.partition).expect("it was current");
        groups.remove(&cached.group);
        if groups.is_empty() {
            self.current.remove(&cached.partition);
        }
        if let Some(at) = cached.timer.take() {
            self.lock_timers.remove(&(at, load));
        }
        if cached.tasks == 0 {
            self.cache.remove(&load);
        }
    }

    fn end_task(&mut self, load: LoadId) {
        let cached = self.cache.get_mut(&load).expect("its tasks keep it cached");
        cached.tasks -= 1;
        if cached.is_unloaded && cached.tasks == 0 {
            self.cache.remove(&load);
        }
    }
}

fn trace(ctx: &mut Context<'_>, cached: &CachedPartition, change: SharePartitionChange) {
    if !cached.is_unloaded {
        let event = SharePartitionChanged {
            group: cached.group.clone(),
            partition: cached.partition,
            change,
        };
        ctx.out.trace(Event::SharePartitionChanged(Box::new(event)));
    }
}

/// Maps a share coordinator's error to the one that the member gets (Kafka's `fetchPersisterError`).
fn client_error(error: ErrorCode) -> ErrorCode {
    use ErrorCode as E;
    match error {
        E::NotCoordinator | E::CoordinatorNotAvailable | E::CoordinatorLoadInProgress => E::CoordinatorNotAvailable,
        E::FencedLeaderEpoch | E::FencedStateEpoch => E::NotLeaderOrFollower,
        E::GroupIdNotFound | E::UnknownTopicOrPartition => error,
        _ => E::UnknownServerError,
    }
}
