//! The follower side of replication: fetchers for each broker that leads a partition replicated here, each with one
//! fetch in flight at a time (Kafka's `AbstractFetcherManager` and `AbstractFetcherThread`).

use alloc::vec::Vec;

use crate::config::{BrokerConfig, Quirks, ThrottleSide, millis, wire_millis};
use crate::fetch_session::FetchSession;
use crate::log::FileRead;
use crate::machine::{Channel, Context, Instant, RequestId, earliest};
use crate::protocol::{
    ErrorCode, FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse, FetchingReplica, IsolationLevel,
};
use crate::replica::Replicas;
use crate::replica::partition::{Moved, Partition};
use crate::replica::reads::ReadFor;
use crate::replica::throttles::trace_throttled;
use crate::sorted::{IndexedMap, SortedMap, SortedSet};
use crate::types::{DirectoryId, LeaderEpoch, NodeId, Offset, TopicPartition};

/// Fetches the partitions of one leader, or a share of them if there are several fetchers.
#[derive(Default)]
pub(super) struct Fetcher {
    following: IndexedMap<TopicPartition, ()>,
    /// The fetch session with the leader.
    session: FetchSession,
    /// Partitions whose entry in the session may need updating in the next fetch.
    changed: SortedSet<TopicPartition>,
    /// Partitions that back off after an error or a throttle, with the time at which they resume.
    delayed: SortedMap<TopicPartition, Instant>,
    in_flight: Option<InFlight>,
    /// The end of the backoff after a failed fetch. Nothing is sent before then.
    retry_at: Option<Instant>,
}

struct InFlight {
    id: RequestId,
    give_up_at: Instant,
}

impl Fetcher {
    #[inline]
    fn deadline(&self) -> Option<Instant> {
        match &self.in_flight {
            Some(in_flight) => Some(in_flight.give_up_at),
            None => self.retry_at.into_iter().chain(self.delayed.values().copied()).min(),
        }
    }

    /// Resumes the partitions whose backoff has expired.
    #[inline]
    fn end_delays(&mut self, now: Instant) {
        let Fetcher { delayed, changed, .. } = self;
        delayed.retain(|id, until| {
            let waits = *until > now;
            if !waits {
                changed.insert(*id);
            }
            waits
        });
    }

    /// The id and the partitions of the fetch in flight.
    #[cfg(test)]
    pub(super) fn in_flight(&self) -> Option<(RequestId, Vec<TopicPartition>)> {
        let in_flight = self.in_flight.as_ref()?;
        Some((in_flight.id, self.session.partitions().collect()))
    }

    /// Treats the fetch in flight as lost. Returns whether there was one.
    fn lost(&mut self) -> bool {
        self.session.on_lost();
        self.in_flight.take().is_some()
    }
}

impl Replicas {
    pub(super) fn start_following(&mut self, id: TopicPartition) {
        let leader = self.partitions.get_mut(&id).and_then(|partition| {
            partition.is_caught_up = None;
            partition.current_leader().leader
        });
        if let Some(leader) = leader {
            let fetcher = self.fetchers.entry((leader, self.fetcher_of(id))).or_default();
            fetcher.following.insert(id, ());
            fetcher.changed.insert(id);
        }
    }

    /// The index of the fetcher for a partition. Kafka uses the hash of the topic's name instead of its id
    /// (`AbstractFetcherManager.getFetcherId`).
    fn fetcher_of(&self, id: TopicPartition) -> u32 {
        let first = (id.topic.0 as u32).wrapping_mul(31);
        first.wrapping_add(id.partition.0 as u32) % self.config.num_replica_fetchers.max(1)
    }

    pub(super) fn stop_following(&mut self, id: TopicPartition, leader: Option<NodeId>) {
        let number = self.fetcher_of(id);
        if let Some(fetcher) = leader.and_then(|leader| self.fetchers.get_mut(&(leader, number))) {
            fetcher.following.remove(&id);
            fetcher.delayed.remove(&id);
            fetcher.changed.insert(id);
        }
    }

    /// Stops fetching a partition whose log has gone offline.
    pub(super) fn stop_following_offline(&mut self, id: TopicPartition) {
        let leader = self
            .partitions
            .get(&id)
            .and_then(|partition| partition.current_leader().leader);
        self.stop_following(id, leader);
    }

    /// Sends a fetch for every fetcher that has partitions to fetch and no request in flight.
    pub(super) fn send_fetches(&mut self, ctx: &mut Context<'_>) {
        let Some(broker_epoch) = self.local.broker_epoch else {
            return;
        };
        let replica = FetchingReplica {
            id: self.local.id,
            broker_epoch: Some(broker_epoch),
            directory: DirectoryId::FIRST,
        };
        for ((leader, number), fetcher) in self.fetchers.iter_mut() {
            if fetcher.in_flight.is_some() {
                continue;
            }
            fetcher.end_delays(ctx.now);
            if fetcher.retry_at.is_some_and(|at| ctx.now < at) {
                continue;
            }
            let mut throttled: Vec<TopicPartition> = Vec::new();
            if !fetcher.following.is_empty() && self.throttles.is_exceeded(ThrottleSide::Follower, ctx.now) {
                // Kafka's `RemoteLeaderEndPoint.shouldFollowerThrottle`.
                throttled.extend(fetcher.following.keys().filter(|id| {
                    self.throttles.lists(ThrottleSide::Follower, **id)
                        && !fetcher.delayed.contains_key(id)
                        && self
                            .partitions
                            .get(id)
                            .is_some_and(|partition| partition.is_caught_up != Some(true))
                }));
                fetcher.changed.extend(throttled.iter().copied());
            }
            let mut is_flushed = true;
            for id in &fetcher.changed {
                let should_fetch = fetcher.following.contains_key(id)
                    && !fetcher.delayed.contains_key(id)
                    && throttled.binary_search(id).is_err();
                match self
                    .partitions
                    .get(id)
                    .filter(|partition| should_fetch && !partition.log().is_offline())
                {
                    Some(partition) => {
                        is_flushed &= partition.log().is_ackable();
                        fetcher
                            .session
                            .set(fetch_partition(*id, partition, &self.config, self.quirks));
                    }
                    None if throttled.binary_search(id).is_ok() => fetcher.session.suspend(*id),
                    None => fetcher.session.forget(*id),
                }
            }
            // A fetch acknowledges everything below its offset, so with `flush.messages=1` it must wait for the flush.
            if !is_flushed {
                continue;
            }
            fetcher.changed.clear();
            for id in throttled {
                trace_throttled(ctx, id, self.local.id, ThrottleSide::Follower);
                // If the fetcher has no other partitions, back off. Otherwise the next fetch checks the throttle again.
                if fetcher.session.is_empty() {
                    let back_off = millis(self.config.replica_fetch_backoff_ms.max(1));
                    fetcher.delayed.insert(id, ctx.now + back_off);
                } else {
                    fetcher.changed.insert(id);
                }
            }
            if fetcher.session.is_empty() {
                continue;
            }
            let contents = fetcher.session.next_fetch();
            let request = FetchRequest {
                replica: Some(replica),
                metadata: contents.metadata,
                max_wait_ms: wire_millis(self.config.replica_fetch_wait_max_ms),
                min_bytes: self.config.replica_fetch_min_bytes,
                max_bytes: self.config.replica_fetch_response_max_bytes,
                isolation: IsolationLevel::ReadUncommitted,
                partitions: contents.partitions,
                forgotten: contents.forgotten,
                rack: None,
            };
            fetcher.retry_at = None;
            fetcher.in_flight = Some(InFlight {
                id: ctx.request(Channel::Fetcher(*number), *leader, request.into()),
                give_up_at: ctx.now + millis(self.config.request_timeout_ms),
            });
        }
    }

    /// Handles a leader's Fetch response. Returns false if it matches no fetch in flight.
    pub(super) fn on_fetched(
        &mut self,
        ctx: &mut Context<'_>,
        from: NodeId,
        id: RequestId,
        response: FetchResponse,
    ) -> bool {
        let sent = self.fetchers.iter_mut().find_map(|(name, fetcher)| {
            let in_flight = fetcher.in_flight.as_ref()?;
            (name.0 == from && in_flight.id == id).then_some((*name, fetcher))
        });
        let Some((name, fetcher)) = sent else {
            return false;
        };
        fetcher.in_flight = None;
        let back_off = millis(self.config.replica_fetch_backoff_ms);
        if !fetcher.session.on_response(&response) {
            // If the leader has lost the session, start a new one without a backoff.
            fetcher.retry_at = (!response.error.is_lost_session()).then_some(ctx.now + back_off);
            return true;
        }
        for fetched in response.partitions {
            let id = fetched.partition;
            let Some(fetcher) = self.fetchers.get_mut(&name) else {
                break;
            };
            fetcher.changed.insert(id);
            let Some(sent) = fetcher.session.get(id) else {
                continue;
            };
            let (epoch, offset) = (sent.current_leader_epoch, sent.fetch_offset);
            let ok = self.apply_fetched(ctx, from, epoch, offset, &fetched);
            self.schedule_file_deletions(ctx.now, id);
            if !ok && let Some(fetcher) = self.fetchers.get_mut(&name) {
                fetcher.delayed.insert(id, ctx.now + back_off);
            }
        }
        true
    }

    /// Applies the response for one partition, unless the leader, epoch or log end has changed since the request.
    /// Returns false if the partition should back off.
    fn apply_fetched(
        &mut self,
        ctx: &mut Context<'_>,
        leader: NodeId,
        epoch: Option<LeaderEpoch>,
        offset: Offset,
        fetched: &FetchPartitionResponse,
    ) -> bool {
        let Some(partition) = self.partitions.get_mut(&fetched.partition) else {
            return true;
        };
        let known = partition.current_leader();
        let is_current = known.leader == Some(leader)
            && Some(known.leader_epoch) == epoch
            && partition.log().log_end_offset() == offset
            && !partition.log().is_offline();
        if !(is_current || self.quirks.stale_diverging_reply && fetched.diverging_epoch.is_some()) {
            return true;
        }
        let before = partition.high_watermark();
        match (fetched.error, fetched.diverging_epoch) {
            (ErrorCode::None, Some(diverging)) => {
                let first = partition.truncate_at_divergence(ctx, diverging, fetched.log_start_offset);
                self.after_truncation(ctx, fetched.partition, before, first)
            }
            (ErrorCode::None, None) => {
                let ok = partition.append_fetched(ctx, fetched);
                if !fetched.records.is_empty() || partition.is_caught_up.is_none() {
                    partition.is_caught_up = Some(partition.log().log_end_offset() >= fetched.high_watermark);
                }
                self.throttles.count_fetched(ctx.now, fetched);
                let moved = Moved {
                    high_watermark: partition.high_watermark() > before,
                    ..Moved::default()
                };
                self.moved.push((fetched.partition, moved));
                ok
            }
            (ErrorCode::OffsetOutOfRange, _) if fetched.log_start_offset > offset => {
                partition.restart_at(ctx, fetched.log_start_offset);
                true
            }
            (ErrorCode::OffsetOutOfRange, _) if fetched.high_watermark < offset => {
                let first = partition.truncate_to_leader(ctx, fetched);
                self.after_truncation(ctx, fetched.partition, before, first)
            }
            _ => false,
        }
    }

    /// Follows up on a truncation; `before` is the previous high watermark. `first` is a disk read that the log needs
    /// before it can truncate. If there is one, this starts it and returns false. The partition then backs off, fetches
    /// again, and retries the truncation on getting the same response.
    fn after_truncation(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartition,
        before: Offset,
        first: Option<FileRead>,
    ) -> bool {
        self.upkeep.schedule_write_back(ctx.now, id);
        if self.partitions[&id].high_watermark() < before {
            self.correct_checkpoint(ctx.now);
        }
        let Some(read) = first else { return true };
        self.reads.begin(ctx, id, read, ReadFor::Truncation);
        false
    }

    /// Handles the loss of a fetcher's connection. `fetcher` is (leader, fetcher index).
    pub fn on_fetcher_disconnected(&mut self, ctx: &mut Context<'_>, fetcher: (NodeId, u32)) {
        if let Some(fetcher) = self.fetchers.get_mut(&fetcher)
            && fetcher.lost()
        {
            fetcher.retry_at = Some(ctx.now + millis(self.config.replica_fetch_backoff_ms));
        }
        self.settle(ctx);
    }

    pub(super) fn fetchers_on_wake(&mut self, ctx: &mut Context<'_>) {
        for ((leader, number), fetcher) in self.fetchers.iter_mut() {
            let is_late = |in_flight: &InFlight| in_flight.give_up_at <= ctx.now;
            if fetcher.in_flight.as_ref().is_some_and(is_late) {
                fetcher.lost();
                fetcher.retry_at = Some(ctx.now + millis(self.config.replica_fetch_backoff_ms));
                ctx.out.disconnect(Channel::Fetcher(*number), *leader);
            }
            fetcher.retry_at.take_if(|at| *at <= ctx.now);
        }
    }

    pub(super) fn fetchers_deadline(&self) -> Option<Instant> {
        let mut first = None;
        for fetcher in self.fetchers.values() {
            first = earliest([first, fetcher.deadline()]);
        }
        first
    }
}

/// A partition's entry in the next fetch request.
#[inline]
fn fetch_partition(id: TopicPartition, partition: &Partition, config: &BrokerConfig, quirks: Quirks) -> FetchPartition {
    let log = partition.log();
    FetchPartition {
        partition: id,
        current_leader_epoch: Some(partition.leader_epoch()),
        fetch_offset: log.log_end_offset(),
        last_fetched_epoch: log.latest_epoch().filter(|_| !quirks.truncate_to_high_watermark),
        log_start_offset: log.log_start_offset(),
        max_bytes: config.replica_fetch_max_bytes,
    }
}
