//! Replication: every partition of one broker, as leader and as follower.
//!
//! [`Replicas`] takes produce and fetch requests, fetches from other leaders, keeps ISRs through the controller, and
//! answers what waited once it may be answered. What a partition may do by itself is in `partition` and `leader`;
//! the files of this module that add to [`Replicas`] are one conversation each:
//!
//! | file | with whom | about what |
//! |---|---|---|
//! | `produce` | producers | append, wait for replicas, answer |
//! | `verification` | transaction coordinators | whether a partition is part of a transaction |
//! | `markers` | transaction coordinators | the end of a transaction |
//! | `fetch` | consumers and followers | read, wait for records or the disk, answer |
//! | `selector` | consumers with a rack | which replica they read from |
//! | `offsets` | consumers | where logs and epochs begin and end |
//! | `fetcher` | leaders | follow, truncate, append |
//! | `isr` | the controller | AlterPartition |
//! | `coordinated` | coordinators on this broker | their partitions' logs |
//! | `share` | share partitions on this broker | their partitions' logs |
//! | `record_deletion` | administrators | records that are to go before their time |
//! | `log_dirs` | administrators | the sizes of logs |
//! | `quotas` | producers and consumers | how long they have to pause |
//! | `throttles` | leaders and followers | how fast replicas may catch up |
//! | `deletion` | everybody who waits | topics that are no more |
//! | `removal` | everybody who waits | replicas that have moved to another broker |
//! | `upkeep` | nobody | what need not be kept |
//! | `cleaner` | nobody | logs that are compacted |

mod checkpoint;
mod cleaner;
mod coordinated;
mod deletion;
mod fact;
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
use fetch::{ParkedFetch, ReadingFetch};
use fetcher::Fetcher;
use isr::AlterPartitions;
use markers::Markers;
use offsets::ReadingOffsets;
use partition::{Moved, Partition, Transition};
use partition_map::PartitionMap;
use produce::ParkedProduce;
use purgatory::{Parked, ParkedId, Waiting, came_over};
use quotas::Quotas;
use reads::{AnswerId, Reads};
use record_deletion::ParkedDeletion;
use sessions::Sessions;
use state::View;
use throttles::Throttles;
use upkeep::Upkeep;
use verification::Verifications;

pub use crate::log::VerificationGuard;
pub use fact::ReplicaFact;
pub(crate) use fact::{ReadId, ShareNotice};
pub use state::PartitionState;
pub use verification::{Verification, VerificationId, Verified};
pub use waiter::MarkerId;

/// All partitions of one broker.
///
/// Drive it with requests, answers, disk results and controller states; after each call everything that could be
/// answered has been.
pub struct Replicas {
    own: Own,
    quirks: Quirks,
    config: BrokerConfig,
    partitions: PartitionMap<Partition>,
    /// Logs' files found at the start, of partitions that no controller state has named yet.
    found: SortedMap<TopicPartition, LogFiles>,
    /// The content of the large segments among them.
    packed: SortedMap<TopicPartition, PackedSegments>,
    /// Topics of which this run of the broker knows that they were deleted.
    deleted: SortedSet<TopicId>,
    /// The partitions that are known to have their replicas on other brokers.
    elsewhere: PartitionMap<()>,
    /// High watermarks of the checkpoint file found at the start.
    checkpoint: SortedMap<TopicPartition, Checkpoint>,
    produces: Parked<ParkedProduce>,
    /// `acks=all` requests, by the high watermark that they wait for.
    for_isr: Waiting,
    /// `acks=1` requests, by the ackable end that they wait for.
    for_disk: Waiting,
    verifications: Verifications,
    markers: Markers,
    /// Requests to delete records, until all replicas have done so.
    deletions: Parked<ParkedDeletion>,
    sessions: Sessions,
    fetches: Parked<ParkedFetch>,
    /// Those of them that a change may complete, with the bytes that each still lacks. Empty between calls.
    woken: Vec<(ParkedId, u64)>,
    /// Answers to fetches that wait for the disk, and how many there ever were.
    readings: SortedMap<AnswerId, ReadingFetch>,
    /// Answers about offsets that do.
    listings: SortedMap<AnswerId, ReadingOffsets>,
    answers: u64,
    reads: Reads,
    /// By leader and number: with `num.replica.fetchers` several fetch from one leader.
    fetchers: SortedMap<(NodeId, u32), Fetcher>,
    alter: AlterPartitions,
    /// Topics that coordinators keep their state in; one or two at the most.
    watched: Vec<TopicId>,
    facts: VecDeque<ReplicaFact>,
    /// Absent until this broker has had a request of a share consumer.
    share_notices: Option<VecDeque<ShareNotice>>,
    /// The disk has given back damaged batches of this log.
    damaged: Option<TopicPartition>,
    /// What the current call moved and [`Replicas::settle`] has not yet followed up.
    moved: Vec<(TopicPartition, Moved)>,
    upkeep: Upkeep,
    cleaner: Cleaner,
    quotas: Quotas,
    throttles: Throttles,
    next_isr_check: Instant,
    next_checkpoint: Instant,
    checkpoint_is_stale: bool,
    /// The last write of the checkpoint file, until the disk has answered.
    checkpoint_op: Option<OpId>,
}

/// This broker, and what it knows of the others.
struct Own {
    id: NodeId,
    broker_epoch: Option<BrokerEpoch>,
    lag_time_max: Duration,
    unfenced: SortedMap<NodeId, BrokerEpoch>,
    codecs: Codecs,
    selector: Option<ReplicaSelector>,
    /// The racks of the brokers that have one.
    racks: SortedMap<NodeId, RackId>,
}

impl Own {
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
    /// A broker without partitions, with the segment files and the checkpoint file that its disk holds. It looks at its
    /// followers from a random moment of the first interval on: brokers do not start in the same instant, so their
    /// checks are out of phase.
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
            own: Own {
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
            readings: SortedMap::new(),
            listings: SortedMap::new(),
            answers: 0,
            reads: Reads::default(),
            fetchers: SortedMap::new(),
            alter: AlterPartitions::default(),
            watched: Vec::new(),
            facts: VecDeque::new(),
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

    /// The same with the content of the found segments that are packed.
    pub(crate) fn with_packed(mut self, packed: SortedMap<TopicPartition, PackedSegments>) -> Replicas {
        self.packed = packed;
        self
    }

    /// The same with the host's codecs: without them compressed records are refused.
    pub fn with_codecs(mut self, codecs: Codecs) -> Replicas {
        self.own.codecs = codecs;
        self
    }

    pub(crate) fn config(&self) -> &BrokerConfig {
        &self.config
    }

    pub(crate) fn quirks(&self) -> &Quirks {
        &self.quirks
    }

    /// This broker was registered.
    pub fn set_registration(&mut self, broker_epoch: BrokerEpoch) {
        self.own.broker_epoch = Some(broker_epoch);
    }

    /// The brokers that are registered and not fenced. A high watermark may have waited for one that no longer is.
    pub fn set_unfenced(&mut self, ctx: &mut Context<'_>, unfenced: SortedMap<NodeId, BrokerEpoch>) {
        if self.own.unfenced == unfenced {
            return;
        }
        self.own.unfenced = unfenced;
        for (id, partition) in self.partitions.iter_mut() {
            let moved = partition.advance_high_watermark(ctx, self.own.view());
            self.moved.push((id, moved));
        }
        self.answer_deletions(ctx);
        self.settle(ctx);
    }

    /// Takes over the controller's state of a partition that this broker replicates; creates the replica, from its
    /// files if there are any.
    pub fn apply(&mut self, ctx: &mut Context<'_>, id: TopicPartition, config: &TopicConfig, state: PartitionState) {
        if self.partitions.get(&id).is_none() {
            self.elsewhere.remove(&id);
            self.create(ctx, id, config);
        }
        let partition = self.partitions.get_mut(&id).expect("it was just created");
        let leader_before = partition.current_leader().leader;
        let (transition, moved) = partition.apply(ctx, self.own.view(), state);
        self.moved.push((id, moved));
        match transition {
            Transition::None => {}
            Transition::IsrChanged => {
                self.alter.forget(id);
                self.notify_readers(id, |_| true);
            }
            // The appends that wait are still in the leader's log.
            Transition::EpochBumped => {
                self.alter.forget(id);
                self.answer_deletions(ctx);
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

    /// The configs of a topic have changed.
    pub fn configure(&mut self, ctx: &mut Context<'_>, topic: TopicId, config: &TopicConfig) {
        let log_config = LogConfig::of_topic(config, self.config.log_tail_cache_bytes, self.quirks);
        for (id, partition) in self.partitions.iter_mut().filter(|(id, _)| id.topic == topic) {
            partition.configure(ctx, config.clone(), log_config);
            // A lower `min.insync.replicas` may commit records.
            self.moved
                .push((id, partition.advance_high_watermark(ctx, self.own.view())));
        }
        self.settle(ctx);
    }

    /// Whether every replica of a topic on this broker has these configs.
    pub(crate) fn is_configured(&self, topic: TopicId, config: &TopicConfig) -> bool {
        let mut of_topic = self.partitions.iter().filter(|(id, _)| id.topic == topic);
        of_topic.all(|(_, partition)| partition.config() == config)
    }

    fn create(&mut self, ctx: &mut Context<'_>, id: TopicPartition, config: &TopicConfig) {
        let log_config = LogConfig::of_topic(config, self.config.log_tail_cache_bytes, self.quirks);
        let log = match self.take_found(ctx, id) {
            None => Log::new(id, log_config, Offset::ZERO),
            Some(mut files) => {
                files.remove_behind_gap(ctx, id);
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

    /// Takes an answer; returns false if the request was not one of this module's.
    pub fn on_response(&mut self, ctx: &mut Context<'_>, from: NodeId, id: RequestId, response: Response) -> bool {
        let mine = match response {
            Response::Fetch(body) => self.on_fetched(ctx, from, id, body),
            Response::AlterPartition(body) => self.on_altered(ctx, id, body),
            _ => false,
        };
        self.settle(ctx);
        mine
    }

    /// Nobody waits any more for answers over `connection`.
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
            .discard(|request| came_over(&request.reply_to, connection));
        self.sessions.end_all_of(connection);
        self.fetches.discard(|request| came_over(&request.reply_to, connection));
        self.readings
            .retain(|_, reading| !came_over(&reading.reply_to, connection));
        self.listings
            .retain(|_, listing| !came_over(&listing.reply_to, connection));
    }

    /// Takes a disk answer about a segment, or the checkpoint file.
    pub fn on_disk(&mut self, ctx: &mut Context<'_>, op: OpId, file: FileName, result: &Result<DiskReply, DiskError>) {
        let (FileName::Segment { partition: id, .. }
        | FileName::SegmentIndex { partition: id, .. }
        | FileName::LogBeginning { partition: id }) = file
        else {
            // Nothing waits for the checkpoint's content; on an error the broker halts.
            self.checkpoint_op.take_if(|writing| *writing == op);
            return;
        };
        if self.on_read(ctx, op, result) {
            return;
        }
        if let Some(partition) = self.partitions.get_mut(&id) {
            let moved = partition.on_disk(ctx, self.own.view(), op, result);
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

    /// A log of which the disk has given back damaged batches, if reads are verified (`trial.verify.reads`).
    pub fn damaged(&self) -> Option<TopicPartition> {
        self.damaged
    }

    /// Acts on what is due.
    pub fn on_wake(&mut self, ctx: &mut Context<'_>) {
        while let Some(parked) = self.produces.next_expired(ctx.now) {
            self.answer_late(ctx, parked);
        }
        self.retry_verifications(ctx);
        while let Some(parked) = self.deletions.next_expired(ctx.now) {
            self.answer_deletion(ctx, parked);
        }
        while let Some(parked) = self.fetches.next_expired(ctx.now) {
            self.answer_expired(ctx, &parked);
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

    /// When something is due next.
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

    /// Follows up everything that moved: answers who waited, sends what is ready to be sent.
    fn settle(&mut self, ctx: &mut Context<'_>) {
        self.answer_waiting(ctx);
        self.send_fetches(ctx);
        self.send_alter_partition(ctx);
    }

    /// [`Replicas::settle`] after what changes nothing about what is followed.
    fn settle_led(&mut self, ctx: &mut Context<'_>) {
        self.answer_waiting(ctx);
        self.send_alter_partition(ctx);
    }

    /// Answers who waited for what has moved.
    fn answer_waiting(&mut self, ctx: &mut Context<'_>) {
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
                // A new log end is nothing to a consumer.
                self.notify_readers(id, |session| moved.high_watermark || session.replica.is_some());
                self.complete_fetches(ctx, id);
            }
            if moved.isr_proposed {
                self.alter.want(id);
            }
            if moved.start {
                self.answer_deletions(ctx);
            }
        }
    }

    /// A log ends below the high watermark that the checkpoint may have. That says nothing of the records that come next.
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

    /// Follows nobody any more, proposes nothing, and makes durable whatever it has (Kafka `ReplicaManager.shutdown`,
    /// `LogManager.shutdown`). From now on only disk results are of interest, until [`Replicas::is_flushed`].
    pub fn shut_down(&mut self, ctx: &mut Context<'_>) {
        self.fetchers.clear();
        self.alter = AlterPartitions::default();
        self.write_checkpoint(ctx);
        for partition in self.partitions.values_mut() {
            partition.log_mut().close(ctx);
        }
    }

    /// Whether the disk has everything that it can still take.
    pub fn is_flushed(&self) -> bool {
        let mut logs = self.partitions.iter().map(|(_, partition)| partition.log());
        self.checkpoint_op.is_none() && logs.all(Log::is_closed)
    }
}

/// How often followers are looked at that may have fallen behind: twice in the time that they have.
fn isr_check_interval(config: &BrokerConfig) -> Duration {
    millis(config.replica_lag_time_max_ms.div_ceil(2))
}

/// The error of a partition that is not here, or not led here.
fn not_led(partition: Option<&Partition>) -> ErrorCode {
    match partition {
        None => ErrorCode::UnknownTopicOrPartition,
        Some(partition) if partition.log().is_offline() => ErrorCode::KafkaStorageError,
        Some(_) => ErrorCode::NotLeaderOrFollower,
    }
}

/// The partition, if it is led here in the epoch that the reader believes in.
#[inline]
fn led(partition: Option<&Partition>, believed: Option<LeaderEpoch>) -> Result<&Partition, ErrorCode> {
    let here = partition.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    here.check_epoch(believed)?;
    if here.leads() {
        Ok(here)
    } else {
        Err(not_led(partition))
    }
}
