//! A share fetch waits until enough bytes are available, then reads and acquires records from one partition at a time
//! (Kafka's `DelayedShareFetch`).

use alloc::vec::Vec;
use core::ops::Range;

use super::partition::Fetched;
use super::state::{CachedPartition, Fetch, LoadId, PendingId, Stage};
use super::{Env, ShareLeader};
use crate::log::{Log, Read};
use crate::machine::Instant;
use crate::protocol::{ErrorCode, IsolationLevel, RecordBatch, ShareFetchPartitionResponse};
use crate::replica::Replicas;
use crate::sorted::SortedMap;
use crate::types::{Offset, ProducerId, TopicPartition};

/// A read of one partition's log for a fetch.
pub(super) struct Reading {
    request: PendingId,
    load: LoadId,
    partition: TopicPartition,
    /// The aborted transactions, looked up when the read starts: the cleaner may drop them before it completes.
    aborted: AbortedTransactions,
}

/// The first offset of each aborted transaction, keyed by producer id and marker offset.
#[derive(Default)]
struct AbortedTransactions(SortedMap<(ProducerId, Offset), Offset>);

/// A fetch's next action on one partition.
enum Step {
    Read(Read, AbortedTransactions),
    /// The next records were deleted, so skip to this log start offset.
    SkipTo(Offset),
    Report(ErrorCode),
}

impl ShareLeader {
    pub(super) fn fetch_mut(&mut self, id: PendingId) -> Option<&mut Fetch> {
        self.pending.get_mut(&id)?.fetch.as_mut()
    }

    pub(super) fn begin_waiting(&mut self, id: PendingId, fetch: &mut Fetch, until: Instant) {
        fetch.stage = Stage::Waiting { until };
        self.fetch_timers.insert((until, id));
        self.woken.insert(id);
        for load in &fetch.unread {
            self.cache.get_mut(load).expect("it was just found").waiting.insert(id);
        }
    }

    /// Wakes the fetches that wait for this share partition, so that they check it again.
    pub(super) fn wake(&mut self, load: LoadId) {
        if let Some(cached) = self.cache.get(&load) {
            self.woken.extend(cached.waiting.iter().copied());
        }
    }

    pub(super) fn retry_fetch(&mut self, env: &mut Env<'_, '_>, id: PendingId) {
        let fetch = self.pending[&id].fetch.as_ref().expect("only fetches wait");
        let mut bytes = 0u64;
        let has_enough = self.acquirable(fetch).any(|(cached, from)| {
            // An error ends the wait immediately.
            let readable = readable_bytes(env.replicas, cached, from, fetch.min_bytes).unwrap_or(u64::MAX);
            bytes = bytes.saturating_add(readable);
            bytes >= fetch.min_bytes
        });
        if has_enough {
            self.stop_waiting(env, id);
        }
    }

    /// The share partitions from which a fetch may acquire now, with their fetch offsets.
    fn acquirable<'a>(&'a self, fetch: &'a Fetch) -> impl Iterator<Item = (&'a CachedPartition, Offset)> {
        fetch.unread.iter().filter_map(|load| {
            let cached = self.cache.get(load)?;
            Some((cached, cached.readable()?.fetch_offset(cached.policy())?))
        })
    }

    pub(super) fn stop_waiting(&mut self, env: &mut Env<'_, '_>, id: PendingId) {
        let fetch = self.pending[&id].fetch.as_ref().expect("only fetches wait");
        let bytes_per_partition = fetch.max_bytes / self.acquirable(fetch).count().max(1) as u64;
        if let Stage::Waiting { until } = fetch.stage {
            self.fetch_timers.remove(&(until, id));
        }
        for load in &fetch.unread {
            if let Some(cached) = self.cache.get_mut(load) {
                cached.waiting.remove(&id);
            }
        }
        self.active_fetch(id).stage = Stage::Reading { bytes_per_partition };
        self.read_next(env, id);
    }

    /// Starts the fetch's next read, or finishes the fetch if no partition is left.
    fn read_next(&mut self, env: &mut Env<'_, '_>, request: PendingId) {
        while let Some(load) = self.active_fetch(request).unread.pop_front() {
            let fetch = self.pending[&request].fetch.as_ref().expect("only fetches read");
            let Some(cached) = self.cache.get_mut(&load) else {
                continue;
            };
            let partition = cached.partition;
            match next_step(env.replicas, cached, fetch) {
                Some(Step::Read(read, aborted)) => {
                    cached.is_being_read = true;
                    let read = env.replicas.read_for_share(env.ctx, partition, read);
                    self.readings.insert(
                        read,
                        Reading {
                            request,
                            load,
                            partition,
                            aborted,
                        },
                    );
                    return;
                }
                Some(Step::SkipTo(log_start)) => {
                    self.change(env, load, |records, _| records.skip_to(log_start));
                    self.active_fetch(request).report(partition, ErrorCode::None);
                }
                Some(Step::Report(error)) => self.active_fetch(request).report(partition, error),
                None => {}
            }
        }
        self.active_fetch(request).stage = Stage::Done;
        self.respond_if_complete(env, request);
    }

    pub(super) fn on_read(
        &mut self,
        env: &mut Env<'_, '_>,
        reading: &Reading,
        batches: Result<Vec<RecordBatch>, ErrorCode>,
    ) {
        if let Some(cached) = self.cache.get_mut(&reading.load).filter(|cached| !cached.is_unloaded) {
            cached.is_being_read = false;
            match batches {
                Ok(batches) => self.acquire(env, reading, batches),
                Err(error) => self.active_fetch(reading.request).report(reading.partition, error),
            }
            self.wake(reading.load);
        }
        self.read_next(env, reading.request);
    }

    fn acquire(&mut self, env: &mut Env<'_, '_>, reading: &Reading, mut batches: Vec<RecordBatch>) {
        let now = env.ctx.now;
        let member = self.pending[&reading.request].session.member.clone();
        let demand = self.active_fetch(reading.request).demand;
        let fetched = Fetched {
            batches: &batches,
            aborted: &reading.aborted.among(&batches),
        };
        let acquired = self.change(env, reading.load, |records, policy| {
            records.acquire(now, &member, demand, fetched, policy)
        });
        let acquired = acquired.expect("only a loaded share partition is read");
        let span = acquired.first().zip(acquired.last());
        batches.retain(|batch| {
            span.is_some_and(|(first, last)| {
                first.first_offset <= batch.last_offset() && batch.base_offset() <= last.last_offset
            })
        });
        let fetch = self.active_fetch(reading.request);
        for records in &acquired {
            fetch.demand.max_records -= records.last_offset.0 - records.first_offset.0 + 1;
        }
        fetch.results.push(ShareFetchPartitionResponse {
            records: batches,
            acquired,
            ..ShareFetchPartitionResponse::error(reading.partition, ErrorCode::None)
        });
    }

    fn active_fetch(&mut self, id: PendingId) -> &mut Fetch {
        self.fetch_mut(id).expect("a request stays until its fetch is done")
    }
}

/// The number of readable bytes at `from`, counted until there are `enough`. `None` if the log cannot be read there.
fn readable_bytes(replicas: &Replicas, cached: &CachedPartition, from: Offset, enough: u64) -> Option<u64> {
    let led = replicas.led_log(cached.partition, cached.config.isolation_level).ok()?;
    // After an unclean election, the offset may be beyond the log end. Nothing is delivered until the log reaches it.
    let from = from.min(led.log.log_end_offset());
    led.log.readable_bytes(from, led.visible_end, enough).ok()
}

/// `None` if the fetch cannot acquire from this share partition now, which leaves it out of the response.
fn next_step(replicas: &Replicas, cached: &CachedPartition, fetch: &Fetch) -> Option<Step> {
    let Stage::Reading { bytes_per_partition } = fetch.stage else {
        return None;
    };
    let (from, last) = cached
        .readable()?
        .next_read(fetch.demand, cached.policy())?
        .into_inner();
    let led = match replicas.led_log(cached.partition, cached.config.isolation_level) {
        Ok(led) => led,
        Err(error) => return Some(Step::Report(error)),
    };
    if from < led.log.log_start_offset() {
        return Some(Step::SkipTo(led.log.log_start_offset()));
    }
    if from >= led.visible_end || fetch.demand.max_records <= 0 {
        return Some(Step::Report(ErrorCode::None));
    }
    let end = led.end_of_read(last);
    let read = led.log.read(from, end, bytes_per_partition).ok()?;
    // Only the first batch of a response may exceed the limit (KIP-74).
    if read.bytes() > bytes_per_partition && fetch.results.iter().any(|result| !result.records.is_empty()) {
        return Some(Step::Report(ErrorCode::None));
    }
    let aborted = match cached.config.isolation_level {
        IsolationLevel::ReadCommitted => AbortedTransactions::of(led.log, from..end),
        IsolationLevel::ReadUncommitted => AbortedTransactions::default(),
    };
    Some(Step::Read(read, aborted))
}

impl AbortedTransactions {
    fn of(log: &Log, offsets: Range<Offset>) -> AbortedTransactions {
        let listed = log.aborted_transactions(offsets);
        AbortedTransactions(
            listed
                .map(|txn| ((txn.producer_id, txn.last_offset), txn.first_offset))
                .collect(),
        )
    }

    /// The offset ranges of the batches that belong to these transactions, excluding the markers.
    fn among(&self, batches: &[RecordBatch]) -> Vec<Range<Offset>> {
        let is_aborted = |batch: &&RecordBatch| {
            let next = self.0.range((batch.producer_id(), batch.next_offset())..).next();
            batch.is_transactional()
                && next.is_some_and(|((producer, _), first)| {
                    *producer == batch.producer_id() && *first <= batch.last_offset()
                })
        };
        let aborted = batches.iter().filter(is_aborted);
        aborted.map(|batch| batch.base_offset()..batch.next_offset()).collect()
    }
}
