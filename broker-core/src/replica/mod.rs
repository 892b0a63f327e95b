//! Replication: every partition of one broker, as leader and as follower.
//!
//! [`Replicas`] handles produce and fetch requests, fetches from other leaders, changes ISRs through the controller,
//! and completes delayed requests. The logic of a single partition is in `partition` and `leader`. Each of the
//! following files extends [`Replicas`] with one concern:
//!
//! | file | talks to | purpose |
//! |---|---|---|
//! | `produce` | producers | append, wait for replicas, respond |
//! | `verification` | transaction coordinators | check that a partition is part of a transaction |
//! | `markers` | transaction coordinators | write commit and abort markers |
//! | `fetch` | consumers and followers | read, wait for records or the disk, respond |
//! | `selector` | consumers with a rack | choose the replica to read from |
//! | `offsets` | consumers | look up offsets and the ends of epochs |
//! | `fetcher` | leaders | fetch, truncate, append |
//! | `isr` | the controller | AlterPartition |
//! | `coordinators` | coordinators on this broker | access to their partitions' logs |
//! | `share` | share partitions on this broker | access to their partitions' logs |
//! | `record_deletion` | administrators | DeleteRecords |
//! | `log_dirs` | administrators | DescribeLogDirs |
//! | `quotas` | producers and consumers | client quotas |
//! | `throttles` | leaders and followers | replication throttles |
//! | `topic_deletion` | senders of delayed requests | deleted topics |
//! | `removal` | senders of delayed requests | replicas reassigned to another broker |
//! | `upkeep` | | periodic cleanup, such as retention |
//! | `cleaner` | | log compaction |

mod checkpoint;
mod cleaner;
mod coordinators;
mod event;
mod fetch;
mod fetcher;
mod isr;
mod leader;
mod log_dirs;
mod markers;
mod offsets;
mod partition;
mod partition_map;
mod produce;
mod purgatory;
mod quotas;
mod reads;
mod record_deletion;
mod removal;
mod selector;
mod sessions;
mod share;
mod state;
#[cfg(test)]
mod tests;
mod throttles;
mod topic_deletion;
mod upkeep;
mod verification;
mod waiter;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::config::{BrokerConfig, Quirks, ReplicaSelector, TopicConfig, millis};
use crate::disk::{DiskError, DiskReply, FileName, OpId};
use crate::log::{Log, LogConfig, LogFiles, PackedSegments};
use crate::machine::{ConnectionId, Context, Instant, RequestId, earliest};
use crate::protocol::{Codecs, ErrorCode, Response};
use crate::random::Random;
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset, RackId, TopicId, TopicPartition};

use checkpoint::Checkpoint;
use cleaner::Cleaner;
use fetch::{ParkedFetch, PendingFetch};
use fetcher::Fetcher;
use isr::AlterPartitions;
use markers::Markers;
use offsets::PendingLookup;
use partition::{Moved, Partition, Transition};
use partition_map::PartitionMap;
use produce::ParkedProduce;
use purgatory::{Parked, ParkedId, Waiting, arrived_on};
use quotas::Quotas;
use reads::{Reads, ReplyId};
use record_deletion::ParkedDeletion;
use sessions::Sessions;
use state::View;
use throttles::Throttles;
use upkeep::Upkeep;
use verification::Verifications;

pub use crate::log::VerificationGuard;
pub use event::ReplicaEvent;
pub(crate) use event::{ReadId, ShareNotice};
pub use state::PartitionState;
pub use verification::{Verification, VerificationId, Verified};
pub use waiter::MarkerId;

/// All partitions of one broker.
///
/// Drive it with requests, responses, disk results and partition states from the controller. Each call completes all
/// delayed requests that have become ready.
pub struct Replicas {
    local: LocalBroker,
    quirks: Quirks,
    config: BrokerConfig,
    partitions: PartitionMap<Partition>,
    /// Log files found at startup, for partitions whose state has not arrived from the controller yet.
    found: SortedMap<TopicPartition, LogFiles>,
    /// The content of the large segments in `found`.
    packed: SortedMap<TopicPartition, PackedSegments>,
    /// The topics that this run of the broker knows to be deleted.
    deleted: SortedSet<TopicId>,
    /// The partitions whose replicas are known to be only on other brokers.
    elsewhere: PartitionMap<()>,
    /// The high watermarks read from the checkpoint file at startup.
    checkpoint: SortedMap<TopicPartition, Checkpoint>,
    produces: Parked<ParkedProduce>,
    /// `acks=all` requests, by the high watermark that they wait for.
    for_isr: Waiting,
    /// `acks=1` requests, by the [`Log::ackable_end`] that they wait for.
    for_disk: Waiting,
    verifications: Verifications,
    markers: Markers,
    /// DeleteRecords requests that wait for all replicas to delete the records.
    deletions: Parked<ParkedDeletion>,
    sessions: Sessions,
    fetches: Parked<ParkedFetch>,
    /// Parked fetches that a change may complete, with the bytes that each still needs. Empty between calls.
    woken: Vec<(ParkedId, u64)>,
    /// Fetch responses that wait for disk reads.
    pending_fetches: SortedMap<ReplyId, PendingFetch>,
    /// ListOffsets responses that wait for disk reads.
    pending_lookups: SortedMap<ReplyId, PendingLookup>,
    reply_count: u64,
    reads: Reads,
    /// Keyed by leader and fetcher index, since `num.replica.fetchers` allows several fetchers per leader.
    fetchers: SortedMap<(NodeId, u32), Fetcher>,
    alter: AlterPartitions,
    /// The internal topics in which coordinators keep their state; at most a few.
    watched: Vec<TopicId>,
    events: VecDeque<ReplicaEvent>,
    /// `None` until this broker gets its first request from a share consumer.
    share_notices: Option<VecDeque<ShareNotice>>,
    /// A log from which the disk returned corrupt batches.
    damaged: Option<TopicPartition>,
    /// The partition changes of the current call that [`Replicas::settle`] has not handled yet.
    moved: Vec<(TopicPartition, Moved)>,
    upkeep: Upkeep,
    cleaner: Cleaner,
    quotas: Quotas,
    throttles: Throttles,
    next_isr_check: Instant,
    next_checkpoint: Instant,
    checkpoint_is_stale: bool,
    /// The latest write of the checkpoint file, while it is in progress.
    checkpoint_op: Option<OpId>,
}

/// This broker's identity, and what it knows about the other brokers.
struct LocalBroker {
    id: NodeId,
    broker_epoch: Option<BrokerEpoch>,
    lag_time_max: Duration,
    unfenced: SortedMap<NodeId, BrokerEpoch>,
    codecs: Codecs,
    selector: Option<ReplicaSelector>,
    /// The racks of the brokers that have one.
    racks: SortedMap<NodeId, RackId>,
}

impl LocalBroker {
    fn view(&self) -> View<'_> {
        View {
            id: self.id,
            lag_time_max: self.lag_time_max,
            unfenced: &self.unfenced,
            codecs: self.codecs,
        }
    }
}

impl Replicas {
    /// Starts without partitions, given the segment files and the checkpoint file found on disk. The first ISR check is
    /// at a random time within the first interval, because real brokers do not start at the same instant and so check
    /// out of phase.
    pub fn new(
        now: Instant,
        rng: &mut Random,
        id: NodeId,
        config: &BrokerConfig,
        quirks: Quirks,
        found: SortedMap<TopicPartition, LogFiles>,
        checkpoint: &Bytes,
    ) -> Replicas {
        Replicas {
            local: LocalBroker {
                id,
                broker_epoch: None,
                lag_time_max: millis(config.replica_lag_time_max_ms),
                unfenced: SortedMap::new(),
                codecs: Codecs::NONE,
                selector: config.replica_selector_class,
                racks: SortedMap::new(),
            },
            quirks,
            config: config.clone(),
            partitions: PartitionMap::default(),
            found,
            packed: SortedMap::new(),
            deleted: SortedSet::new(),
            elsewhere: PartitionMap::default(),
            checkpoint: checkpoint::decode(checkpoint),
            produces: Parked::default(),
            for_isr: Waiting::default(),
            for_disk: Waiting::default(),
            verifications: Verifications::default(),
            markers: Markers::default(),
            deletions: Parked::default(),
            sessions: Sessions::new(config.max_incremental_fetch_session_cache_slots, rng.next_u64()),
            fetches: Parked::default(),
            woken: Vec::new(),
            pending_fetches: SortedMap::new(),
            pending_lookups: SortedMap::new(),
            reply_count: 0,
            reads: Reads::default(),
            fetchers: SortedMap::new(),
            alter: AlterPartitions::default(),
            watched: Vec::new(),
            events: VecDeque::new(),
            share_notices: None,
            damaged: None,
            moved: Vec::new(),
            upkeep: Upkeep::new(now, config),
            cleaner: Cleaner::new(now, config),
            quotas: Quotas::new(config, quirks),
            throttles: Throttles::new(id, config),
            next_isr_check: now + rng.duration(Duration::ZERO, isr_check_interval(config)),
            next_checkpoint: now + millis(config.replica_high_watermark_checkpoint_interval_ms),
            checkpoint_is_stale: false,
            checkpoint_op: None,
        }
    }

    /// Adds the content of the packed segments found at startup.
    pub(crate) fn with_packed(mut self, packed: SortedMap<TopicPartition, PackedSegments>) -> Replicas {
        self.packed = packed;
        self
    }

    /// Sets the host's codecs. Without them, compressed records are rejected.
    pub fn with_codecs(mut self, codecs: Codecs) -> Replicas {
        self.local.codecs = codecs;
        self
    }

    pub(crate) fn config(&self) -> &BrokerConfig {
        &self.config
    }

    pub(crate) fn quirks(&self) -> &Quirks {
        &self.quirks
    }

    /// Stores the broker epoch after this broker has registered.
    pub fn set_registration(&mut self, broker_epoch: BrokerEpoch) {
        self.local.broker_epoch = Some(broker_epoch);
    }

    /// Updates the set of registered, unfenced brokers. This may advance a high watermark that was waiting for a broker
    /// that is now fenced.
    pub fn set_unfenced(&mut self, ctx: &mut Context<'_>, unfenced: SortedMap<NodeId, BrokerEpoch>) {
        if self.local.unfenced == unfenced {
            return;
        }
        self.local.unfenced = unfenced;
        for (id, partition) in self.partitions.iter_mut() {
            let moved = partition.advance_high_watermark(ctx, self.local.view());
            self.moved.push((id, moved));
        }
        self.complete_deletions(ctx);
        self.settle(ctx);
    }

    /// Applies the controller's state of a partition that this broker replicates. Creates the replica if necessary,
    /// from its files if there are any.
    pub fn apply(&mut self, ctx: &mut Context<'_>, id: TopicPartition, config: &TopicConfig, state: PartitionState) {
        if self.partitions.get(&id).is_none() {
            self.elsewhere.remove(&id);
            self.create(ctx, id, config);
        }
        let partition = self.partitions.get_mut(&id).expect("it was just created");
        let leader_before = partition.current_leader().leader;
        let (transition, moved) = partition.apply(ctx, self.local.view(), state);
        self.moved.push((id, moved));
        match transition {
            Transition::None => {}
            Transition::IsrChanged => {
                self.alter.forget(id);
                self.notify_readers(id, |_| true);
            }
            // Delayed appends keep waiting, since their records are still in the leader's log.
            Transition::EpochBumped => {
                self.alter.forget(id);
                self.complete_deletions(ctx);
                self.notify_all_readers(ctx, id);
            }
            Transition::BecameLeader => {
                self.alter.forget(id);
                self.stop_following(id, leader_before);
                self.refuse_waiting(ctx, id);
            }
            Transition::BecameFollower => {
                self.alter.forget(id);
                self.stop_following(id, leader_before);
                self.refuse_waiting(ctx, id);
                self.start_following(id);
            }
        }
        self.settle(ctx);
    }

    /// Applies a topic's changed configs.
    pub fn configure(&mut self, ctx: &mut Context<'_>, topic: TopicId, config: &TopicConfig) {
        let log_config = LogConfig::of_topic(config, self.config.log_tail_cache_bytes, self.quirks);
        for (id, partition) in self.partitions.iter_mut().filter(|(id, _)| id.topic == topic) {
            partition.configure(ctx, config.clone(), log_config);
            // A lower `min.insync.replicas` may commit records.
            self.moved
                .push((id, partition.advance_high_watermark(ctx, self.local.view())));
        }
        self.settle(ctx);
    }

    /// Whether every replica of a topic on this broker has these configs.
    pub(crate) fn is_configured(&self, topic: TopicId, config: &TopicConfig) -> bool {
        let mut replicas = self.partitions.iter().filter(|(id, _)| id.topic == topic);
        replicas.all(|(_, partition)| partition.config() == config)
    }

    fn create(&mut self, ctx: &mut Context<'_>, id: TopicPartition, config: &TopicConfig) {
        let log_config = LogConfig::of_topic(config, self.config.log_tail_cache_bytes, self.quirks);
        let log = match self.take_found(ctx, id) {
            None => Log::new(id, log_config, Offset::ZERO),
            Some(mut files) => {
                files.remove_after_gap(ctx, id);
                match self.packed.remove(&id) {
                    Some(packed) => packed.recover(ctx, id, log_config, files),
                    None => Log::recover(id, log_config, files).repair(ctx),
                }
            }
        };
        let checkpoint = self.checkpoint.remove(&id);
        let committed = checkpoint.map_or(Offset::ZERO, |checkpoint| checkpoint.committed_in(&log));
        if checkpoint.is_some_and(|checkpoint| checkpoint.high_watermark > committed) {
            self.correct_checkpoint(ctx.now);
        }
        let partition = || Partition::new(id, config.clone(), self.quirks, log, committed);
        self.partitions.get_or_insert_with(id, partition);
    }

    /// Handles a response. Returns false if the request was not sent by this module.
    pub fn on_response(&mut self, ctx: &mut Context<'_>, from: NodeId, id: RequestId, response: Response) -> bool {
        let mine = match response {
            Response::Fetch(body) => self.on_fetched(ctx, from, id, body),
            Response::AlterPartition(body) => self.on_altered(ctx, id, body),
            _ => false,
        };
        self.settle(ctx);
        mine
    }

    /// Drops the pending responses for a closed connection.
    pub fn on_closed(&mut self, connection: ConnectionId) {
        let parked = self.produces.values_mut().map(|request| &mut request.waiter);
        let mut is_producing = false;
        for waiter in parked.chain(self.verifications.waiters()) {
            is_producing |= waiter.disconnect(connection);
        }
        if !is_producing {
            self.quotas.on_closed(connection);
        }
        self.deletions
            .discard(|request| arrived_on(&request.reply_to, connection));
        self.sessions.end_all_of(connection);
        self.fetches
            .discard(|request| arrived_on(&request.reply_to, connection));
        self.pending_fetches
            .retain(|_, reading| !arrived_on(&reading.reply_to, connection));
        self.pending_lookups
            .retain(|_, listing| !arrived_on(&listing.reply_to, connection));
    }

    /// Handles the result of a disk operation on a log's files or the checkpoint file.
    pub fn on_disk(&mut self, ctx: &mut Context<'_>, op: OpId, file: FileName, result: &Result<DiskReply, DiskError>) {
        let (FileName::Segment { partition: id, .. }
        | FileName::SegmentIndex { partition: id, .. }
        | FileName::LogBeginning { partition: id }) = file
        else {
            // No request waits for the checkpoint. On an error, the broker halts.
            self.checkpoint_op.take_if(|writing| *writing == op);
            return;
        };
        if self.on_read(ctx, op, result) {
            return;
        }
        if let Some(partition) = self.partitions.get_mut(&id) {
            let moved = partition.on_disk(ctx, self.local.view(), op, result);
            self.moved.push((id, moved));
            if partition.log().is_offline() {
                self.refuse_waiting(ctx, id);
                self.stop_following_offline(id);
            } else if moved.ackable && partition.delete_deferred(ctx) {
                self.notify_readers(id, |_| true);
            }
        }
        self.schedule_file_deletions(ctx.now, id);
        self.cleaner_on_disk(ctx, id, op);
        self.settle(ctx);
    }

    /// A log from which the disk returned corrupt batches. Only detected if reads are verified (`trial.verify.reads`).
    pub fn damaged(&self) -> Option<TopicPartition> {
        self.damaged
    }

    /// Handles the timers that are due.
    pub fn on_wake(&mut self, ctx: &mut Context<'_>) {
        while let Some(parked) = self.produces.next_expired(ctx.now) {
            self.expire_produce(ctx, parked);
        }
        self.retry_verifications(ctx);
        while let Some(parked) = self.deletions.next_expired(ctx.now) {
            self.complete_deletion(ctx, parked);
        }
        while let Some(parked) = self.fetches.next_expired(ctx.now) {
            self.complete_unparked(ctx, &parked);
        }
        if ctx.now >= self.next_isr_check {
            self.next_isr_check = ctx.now + isr_check_interval(&self.config);
            self.shrink_isrs(ctx);
        }
        if ctx.now >= self.next_checkpoint {
            self.next_checkpoint = ctx.now + millis(self.config.replica_high_watermark_checkpoint_interval_ms);
            self.write_checkpoint(ctx);
        }
        self.upkeep_on_wake(ctx);
        self.cleaner_on_wake(ctx);
        self.fetchers_on_wake(ctx);
        self.alter_on_wake(ctx);
        self.settle(ctx);
    }

    /// When `on_wake` must next be called.
    pub fn deadline(&self) -> Option<Instant> {
        let checks = self.next_isr_check.min(self.next_checkpoint);
        let periodic = (!self.partitions.is_empty()).then(|| checks.min(self.upkeep.deadline()));
        earliest([
            periodic,
            self.upkeep.next_file_deletion(),
            self.cleaner.deadline(),
            self.produces.deadline(),
            self.verifications.deadline(),
            self.deletions.deadline(),
            self.fetches.deadline(),
            self.fetchers_deadline(),
            self.alter.deadline(),
        ])
    }

    /// Handles the changes in `moved`: completes delayed requests, and sends the Fetch and AlterPartition requests that
    /// are ready.
    fn settle(&mut self, ctx: &mut Context<'_>) {
        self.complete_delayed(ctx);
        self.send_fetches(ctx);
        self.send_alter_partition(ctx);
    }

    /// Like [`Replicas::settle`], but sends no fetches. For calls that cannot affect followed partitions.
    fn settle_led(&mut self, ctx: &mut Context<'_>) {
        self.complete_delayed(ctx);
        self.send_alter_partition(ctx);
    }

    /// Completes the delayed requests that the changes in `moved` have unblocked.
    fn complete_delayed(&mut self, ctx: &mut Context<'_>) {
        while let Some((id, moved)) = self.moved.pop() {
            if moved.high_watermark {
                self.checkpoint_is_stale = true;
            }
            if moved.high_watermark || moved.ackable {
                self.complete_appends(ctx, id);
            }
            if moved.high_watermark {
                self.report_committed(id);
                self.notify_share_leader(id);
            }
            if moved.high_watermark || moved.log_end {
                // A new log end offset matters only to followers, not to consumers.
                self.notify_readers(id, |session| moved.high_watermark || session.replica.is_some());
                self.complete_fetches(ctx, id);
            }
            if moved.isr_proposed {
                self.alter.enqueue(id);
            }
            if moved.start {
                self.complete_deletions(ctx);
            }
        }
    }

    /// Rewrites the checkpoint immediately, because a log now ends below its checkpointed high watermark. After a
    /// restart, the old value would make records that were appended later count as committed.
    fn correct_checkpoint(&mut self, now: Instant) {
        (self.checkpoint_is_stale, self.next_checkpoint) = (true, now);
    }

    fn write_checkpoint(&mut self, ctx: &mut Context<'_>) {
        if !core::mem::take(&mut self.checkpoint_is_stale) {
            return;
        }
        let open = self
            .partitions
            .iter()
            .filter_map(|(id, partition)| Some((id, Checkpoint::of(partition.log(), partition.high_watermark())?)));
        let not_opened = self.checkpoint.iter().map(|(id, checkpoint)| (*id, *checkpoint));
        let bytes = checkpoint::encode(open.chain(not_opened));
        let op = ctx.out.replace_file(FileName::HighWatermarkCheckpoint, bytes);
        self.checkpoint_op = Some(op);
    }

    /// Stops all fetchers and ISR changes, and flushes the logs and the checkpoint (Kafka's `ReplicaManager.shutdown`
    /// and `LogManager.shutdown`). After this, pass in only disk results, until [`Replicas::is_flushed`].
    pub fn shut_down(&mut self, ctx: &mut Context<'_>) {
        self.fetchers.clear();
        self.alter = AlterPartitions::default();
        self.write_checkpoint(ctx);
        for partition in self.partitions.values_mut() {
            partition.log_mut().close(ctx);
        }
    }

    /// Whether the shutdown has flushed everything that the disk can still accept.
    pub fn is_flushed(&self) -> bool {
        let mut logs = self.partitions.iter().map(|(_, partition)| partition.log());
        self.checkpoint_op.is_none() && logs.all(Log::is_closed)
    }
}

/// How often to check for lagging followers: half of `replica.lag.time.max.ms`.
fn isr_check_interval(config: &BrokerConfig) -> Duration {
    millis(config.replica_lag_time_max_ms.div_ceil(2))
}

/// The error for a partition that this broker does not have or does not lead.
fn not_led(partition: Option<&Partition>) -> ErrorCode {
    match partition {
        None => ErrorCode::UnknownTopicOrPartition,
        Some(partition) if partition.log().is_offline() => ErrorCode::KafkaStorageError,
        Some(_) => ErrorCode::NotLeaderOrFollower,
    }
}

/// The partition, if this broker leads it in the epoch that the requester expects.
#[inline]
fn led(partition: Option<&Partition>, expected_epoch: Option<LeaderEpoch>) -> Result<&Partition, ErrorCode> {
    let here = partition.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    here.check_epoch(expected_epoch)?;
    if here.leads() {
        Ok(here)
    } else {
        Err(not_led(partition))
    }
}
