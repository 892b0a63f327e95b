//! Serves Fetch requests from consumers and followers, either immediately or after waiting for records or the disk.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;

use bytes::Bytes;

use crate::config::{QuotaKind, ThrottleSide};
use crate::log::{FileRead, Read};
use crate::machine::{Context, Instant, ReplyTo};
use crate::protocol::{
    AbortedTransaction, ErrorCode, FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse,
    FetchingReplica, IsolationLevel, RecordBatch,
};
use crate::replica::Replicas;
use crate::replica::leader::FollowerFetch;
use crate::replica::partition::Partition;
use crate::replica::partition_map::PartitionMap;
use crate::replica::purgatory::ParkedId;
use crate::replica::reads::{ReadFor, ReplyId};
use crate::replica::selector::{Selector, trace_redirects};
use crate::replica::sessions::{LogBounds, PartitionOutcome, Session, SessionId};
use crate::replica::throttles::{OverRate, trace_throttled};
use crate::sorted::SortedSet;
use crate::trace::{self, Event};
use crate::types::{LeaderEpoch, Offset, TopicId, TopicPartition};

/// A fetch that waits for records.
pub(super) struct ParkedFetch {
    pub reply_to: ReplyTo,
    pub session: SessionId,
    pub min_bytes: u64,
    pub max_bytes: u32,
}

/// A fetch response that waits for disk reads.
pub(super) struct PendingFetch {
    pub reply_to: ReplyTo,
    pub response: FetchResponse,
    reader: Reader,
    /// The number of disk reads still outstanding.
    pub reads: usize,
    /// The byte limit of the whole response, and (index, byte limit) for each partition that is read from disk.
    limits: (u64, Vec<(usize, u64)>),
    /// The response size that was charged to the reader's quota.
    charged: Option<u64>,
}

impl PendingFetch {
    /// Drops the batches that exceed the limits, except for the first batch. Needed because sizes are unknown in
    /// advance when a segment's index has to be read first.
    fn trim(&mut self) {
        let ((max_total, limits), mut bytes) = (&self.limits, 0);
        for (position, reply) in self.response.partitions.iter_mut().enumerate() {
            let end = limits
                .iter()
                .find(|(index, _)| *index == position)
                .map_or(*max_total, |(_, budget)| (bytes + budget).min(*max_total));
            let mut fitting = 0;
            for batch in &reply.records {
                if bytes > 0 && bytes + batch.size() > end {
                    reply.partial_batch = batch.bytes().clone();
                    break;
                }
                (bytes, fitting) = (bytes + batch.size(), fitting + 1);
            }
            reply.records.truncate(fitting);
            // Kafka returns no bytes for a partition whose first batch would be incomplete.
            let budget = if fitting == 0 { 0 } else { end.saturating_sub(bytes) };
            reply.partial_batch.truncate(budget as usize);
            bytes += reply.partial_batch.len() as u64;
            let end = reply.records.last().map(RecordBatch::next_offset);
            let aborted = reply.aborted_transactions.iter().copied();
            reply.aborted_transactions = aborted.filter(|txn| Some(txn.first_offset) < end).collect();
        }
    }
}

/// The part of a fetch response that is available from memory, and the disk reads that complete it.
struct FetchResult {
    partitions: Vec<FetchPartitionResponse>,
    reads: Vec<PlannedRead>,
    /// The partitions whose records were left out by a replication throttle.
    withheld: Vec<TopicPartition>,
}

struct PlannedRead {
    read: FileRead,
    budget: u64,
    index: usize,
    partition: TopicPartition,
}

/// The kind of reader, which determines how far it may read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    Follower,
    Consumer(IsolationLevel),
}

impl Reader {
    #[inline]
    fn of(session: &Session) -> Reader {
        match session.replica {
            Some(_) => Reader::Follower,
            None => Reader::Consumer(session.isolation),
        }
    }

    fn limit(self, partition: &Partition) -> Offset {
        match self {
            Reader::Consumer(isolation) if !partition.quirks().read_above_hw => partition.visible_end(isolation),
            _ => partition.log().log_end_offset(),
        }
    }
}

/// What a partition currently has for a reader.
enum Available {
    /// An error, a divergence or a redirect, which completes the fetch immediately.
    Urgent,
    /// The number of readable bytes. Counting stops once there are enough.
    Bytes(u64),
    /// No records, but the high watermark or log start offset may have changed.
    NoBytes(LogBounds),
}

impl Replicas {
    /// Handles a Fetch request (Kafka's `ReplicaManager.fetchMessages`). A follower's fetch also reports its progress.
    pub fn on_fetch(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: FetchRequest) {
        self.on_fetch_except(ctx, reply_to, request, &[]);
    }

    /// The topics that an incremental fetch keeps reading because they are in its session.
    pub(crate) fn session_topics(&self, request: &FetchRequest) -> Vec<TopicId> {
        let session = self.sessions.get(SessionId(request.metadata.session_id));
        let partitions = session
            .filter(|_| !request.metadata.is_full())
            .into_iter()
            .flat_map(Session::partitions);
        let forgotten: SortedSet<TopicPartition> = request.forgotten.iter().copied().collect();
        partitions
            .filter(|partition| !forgotten.contains(partition))
            .map(|partition| partition.topic)
            .collect()
    }

    /// Like `on_fetch`, for a user who may not read the `denied` topics. `denied` must be sorted.
    pub(crate) fn on_fetch_except(
        &mut self,
        ctx: &mut Context<'_>,
        reply_to: ReplyTo,
        request: FetchRequest,
        denied: &[TopicId],
    ) {
        let metadata = request.metadata;
        if metadata.is_full()
            && let Some(parked) = self.sessions.end(SessionId(metadata.session_id))
        {
            self.refuse_parked(ctx, parked);
        }
        let quota_limit = self.quotas.max_fetch_bytes(reply_to.connection);
        let max_bytes = request.max_bytes.min(self.config.fetch_max_bytes).min(quota_limit);
        let min_bytes = u64::from(request.min_bytes.min(max_bytes));
        let max_wait = Duration::from_millis(u64::from(request.max_wait_ms));
        let session = match self.sessions.take(ctx.now, reply_to.connection, request) {
            Ok(session) => session,
            Err(error) => return refuse(ctx, reply_to, error),
        };
        if let Some(parked) = self.sessions.get_mut(session).and_then(|session| session.parked.take()) {
            // The new fetch supersedes the reader's earlier one.
            self.refuse_parked(ctx, parked);
        }
        self.note_follower(ctx, session);
        let is_all_denied = !denied.is_empty()
            && self
                .sessions
                .get_mut(session)
                .is_some_and(|session| session.deny(denied));
        let must_respond = min_bytes == 0 || max_wait.is_zero() || is_all_denied;
        if must_respond || self.has_enough(ctx.now, session, min_bytes) {
            self.complete_fetch(ctx, reply_to, session, max_bytes);
        } else {
            let fetch = ParkedFetch {
                reply_to,
                session,
                min_bytes,
                max_bytes,
            };
            let parked = self.fetches.insert(ctx.now + max_wait, fetch);
            if let Some(session) = self.sessions.get_mut(session) {
                session.parked = Some(parked);
            }
        }
        self.settle_led(ctx);
    }

    /// Records a follower's progress for the dirty partitions of its session.
    fn note_follower(&mut self, ctx: &mut Context<'_>, session: SessionId) {
        let Some(session) = self.sessions.get_mut(session) else {
            return;
        };
        session.fetched_at = ctx.now;
        let Some(replica) = session.replica else {
            return;
        };
        for fetch in session.dirty() {
            if let Some(partition) = self.partitions.get_mut(&fetch.partition)
                && partition.accepts_follower(fetch)
            {
                let noted = FollowerFetch::new(replica, fetch);
                if let Ok(moved) = partition.follower_fetched(ctx, self.local.view(), noted) {
                    self.moved.push((fetch.partition, moved));
                }
            }
        }
    }

    /// Marks a changed partition as dirty in the sessions that `concerns` selects. A follower's fetches skipped the
    /// partition while it was unchanged, so the follower is first credited with being caught up at its latest fetch.
    #[inline]
    pub(super) fn notify_readers(&mut self, id: TopicPartition, concerns: impl Fn(&Session) -> bool) {
        let Replicas {
            sessions, partitions, ..
        } = self;
        sessions.notify(id, concerns, |session, fetch| {
            let partition = partitions.get_mut(&id);
            if let (Some(replica), Some(partition)) = (session.replica, partition) {
                partition.follower_had_all(session.fetched_at, replica, fetch);
            }
        });
    }

    /// Whether the session's fetch can complete, because `min_bytes` are available or a partition needs an immediate
    /// response. Clears the dirty mark of partitions that turn out to have nothing new.
    #[inline]
    fn has_enough(&mut self, now: Instant, id: SessionId, min_bytes: u64) -> bool {
        let Some(session) = self.sessions.get_mut(id) else {
            return true;
        };
        let (replica, mut bytes, mut is_enough) = (session.replica, 0, session.is_empty());
        let (reader, selector) = (Reader::of(session), Selector::of(&self.local, session));
        let is_exceeded = replica.is_some() && self.throttles.is_exceeded(ThrottleSide::Leader, now);
        let over_rate = self.throttles.over_rate(is_exceeded, replica);
        session.settle(|fetch, known| {
            if is_enough {
                return false;
            }
            let partition = self.partitions.get(&fetch.partition);
            match available(partition, fetch, reader, &selector, min_bytes - bytes) {
                Available::NoBytes(bounds) => {
                    return known == Some(bounds) && has_settled(partition, replica, &selector);
                }
                Available::Urgent => is_enough = true,
                Available::Bytes(_) if is_withheld(over_rate, fetch.partition, partition) => {}
                Available::Bytes(more) => {
                    bytes += more;
                    is_enough = bytes >= min_bytes;
                }
            }
            false
        });
        is_enough
    }

    /// Responds to a fetch with whatever is available now.
    pub(super) fn complete_fetch(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, id: SessionId, max_bytes: u32) {
        let Some(session) = self.sessions.get_mut(id) else {
            return refuse(ctx, reply_to, ErrorCode::FetchSessionIdNotFound);
        };
        let reader = Reader::of(session);
        let max_bytes = u64::from(max_bytes);
        let (replica, has_rack) = (session.replica, session.rack.is_some());
        let is_exceeded = replica.is_some() && self.throttles.is_exceeded(ThrottleSide::Leader, ctx.now);
        let over_rate = self.throttles.over_rate(is_exceeded, replica);
        // A response that a quota throttles has no partitions, so keep a copy of the session to restore in that case.
        let before = self.quotas.is_metered(reply_to.connection).then(|| session.snapshot());
        let selector = Selector::of(&self.local, session);
        let mut found = read_session(&self.partitions, session, &selector, max_bytes, over_rate);
        if let Some(follower) = replica {
            for id in &found.withheld {
                trace_throttled(ctx, *id, follower.id, ThrottleSide::Leader);
            }
        }
        for reply in &mut found.partitions {
            reply.error = self.refine_error(reply.partition, reply.error);
        }
        let mut response = FetchResponse::sessionless(found.partitions);
        let mut charged = None;
        if let Some(before) = before {
            let on_disk: u64 = found
                .reads
                .iter()
                .map(|planned| planned.read.len.min(planned.budget))
                .sum();
            let size = response.wire_size() + on_disk.min(max_bytes);
            match self.quotas.charge(ctx, reply_to, QuotaKind::Fetch, size) {
                0 => charged = Some(size),
                throttle_time_ms => return self.respond_throttled(ctx, reply_to, (id, before), throttle_time_ms),
            }
        }
        if has_rack && let Some(session) = self.sessions.get(id) {
            trace_redirects(ctx, reply_to.node, session, &response.partitions);
        }
        response.session_id = self.sessions.finish_fetch(id);
        if found.reads.is_empty() {
            return self.respond_fetch(ctx, reply_to, reader, response);
        }
        self.reply_count += 1;
        let reply = ReplyId(self.reply_count);
        let waiting = PendingFetch {
            reply_to,
            response,
            reader,
            reads: found.reads.len(),
            charged,
            limits: (
                max_bytes,
                found
                    .reads
                    .iter()
                    .map(|planned| (planned.index, planned.budget))
                    .collect(),
            ),
        };
        self.pending_fetches.insert(reply, waiting);
        for PlannedRead {
            read, index, partition, ..
        } in found.reads
        {
            self.reads.begin(ctx, partition, read, ReadFor::Fetch { reply, index });
        }
    }

    /// Responds without partitions, and restores the session. A full fetch gets no session.
    #[cold]
    fn respond_throttled(
        &mut self,
        ctx: &mut Context<'_>,
        reply_to: ReplyTo,
        (id, before): (SessionId, Box<Session>),
        throttle_time_ms: u32,
    ) {
        if before.is_full() {
            self.sessions.end(id);
        } else if let Some(session) = self.sessions.get_mut(id) {
            *session = *before;
        }
        let response = FetchResponse {
            throttle_time_ms,
            session_id: self.sessions.finish_fetch(id),
            ..FetchResponse::sessionless(Vec::new())
        };
        ctx.out.respond(reply_to, response.into());
    }

    /// Stores the result of a disk read in partition `index` of a pending response, and sends the response once all
    /// reads are done.
    pub(super) fn fill_reply(
        &mut self,
        ctx: &mut Context<'_>,
        reply: ReplyId,
        index: usize,
        read: Result<Vec<RecordBatch>, ErrorCode>,
        partial_batch: Bytes,
    ) {
        let Some(pending) = self.pending_fetches.get_mut(&reply) else {
            // The connection has closed.
            return;
        };
        match read {
            Ok(records) => pending.response.partitions[index].records = records,
            Err(error) => pending.response.partitions[index].error = error,
        }
        pending.response.partitions[index].partial_batch = partial_batch;
        pending.reads -= 1;
        if pending.reads == 0
            && let Some(mut pending) = self.pending_fetches.remove(&reply)
        {
            pending.trim();
            if let Some(charged) = pending.charged {
                let difference = pending.response.wire_size().cast_signed() - charged.cast_signed();
                self.quotas
                    .correct_fetch(ctx.now, pending.reply_to.connection, difference);
            }
            self.respond_fetch(ctx, pending.reply_to, pending.reader, pending.response);
        }
    }

    /// Recomputes the aborted transactions for a read that had to wait for its segment's index. The cleaner may have
    /// removed markers in the meantime, and a consumer that is told of an aborted transaction but never sees its marker
    /// would skip the producer's later records.
    pub(super) fn list_aborted_again(&mut self, reply: ReplyId, index: usize, read: &FileRead) {
        if let Some(pending) = self.pending_fetches.get_mut(&reply) {
            let reply = &mut pending.response.partitions[index];
            reply.aborted_transactions = aborted(&self.partitions[&reply.partition], pending.reader, read.offsets());
        }
    }

    fn respond_fetch(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, reader: Reader, response: FetchResponse) {
        if let Reader::Consumer(isolation) = reader {
            for reply in &response.partitions {
                let (Some(first), Some(last)) = (reply.records.first(), reply.records.last()) else {
                    continue;
                };
                let leader_epoch = self.partitions.get(&reply.partition);
                ctx.out.trace(Event::FetchServed(trace::FetchServed {
                    partition: reply.partition,
                    reader: reply_to.node,
                    from: first.base_offset(),
                    to: last.next_offset(),
                    high_watermark: reply.high_watermark,
                    leader_epoch: leader_epoch.map_or(LeaderEpoch::NONE, |h| h.leader_epoch()),
                    stable: (isolation == IsolationLevel::ReadCommitted).then(|| stable_read(reply)),
                }));
            }
        } else {
            self.throttles.count_sent(ctx.now, &response);
        }
        ctx.out.respond(reply_to, response.into());
    }

    /// Completes the parked fetches that have enough data after a change to partition `id`.
    pub(super) fn complete_fetches(&mut self, ctx: &mut Context<'_>, id: TopicPartition) {
        let readers = self.sessions.readers(id);
        if readers.is_empty() {
            return;
        }
        let mut woken = core::mem::take(&mut self.woken);
        let partition = self.partitions.get(&id);
        for session in readers {
            let session = self.sessions.get(*session);
            let parked = session.and_then(|session| Some((session.parked?, session.cached(id)?, session)));
            let Some((parked, fetch, session)) = parked else {
                continue;
            };
            let Some(waiting) = self.fetches.get(parked) else {
                continue;
            };
            // The change may not concern this reader: a follower does not wait for the high watermark, nor a consumer
            // for the log end.
            let (reader, selector) = (Reader::of(session), Selector::of(&self.local, session));
            match available(partition, fetch, reader, &selector, waiting.min_bytes) {
                Available::NoBytes(_) => {}
                // Whether a throttle withholds these bytes can only be decided by checking the whole session.
                Available::Bytes(_) if self.throttles.lists(ThrottleSide::Leader, id) => {
                    woken.push((parked, waiting.min_bytes))
                }
                Available::Bytes(bytes) => woken.push((parked, waiting.min_bytes.saturating_sub(bytes))),
                Available::Urgent => woken.push((parked, 0)),
            }
        }
        for (parked, missing) in woken.drain(..) {
            let waiting = self
                .fetches
                .get(parked)
                .map(|waiting| (waiting.session, waiting.min_bytes));
            if let Some((session, min_bytes)) = waiting
                && (missing == 0 || self.has_enough(ctx.now, session, min_bytes))
            {
                self.complete_parked(ctx, parked);
            }
        }
        self.woken = woken;
    }

    /// Unparks a fetch and responds with whatever is available now.
    fn complete_parked(&mut self, ctx: &mut Context<'_>, parked: ParkedId) {
        if let Some(fetch) = self.fetches.remove(parked) {
            self.complete_unparked(ctx, &fetch);
        }
    }

    /// Responds to a fetch that is no longer parked, with whatever is available now.
    pub(super) fn complete_unparked(&mut self, ctx: &mut Context<'_>, fetch: &ParkedFetch) {
        if let Some(session) = self.sessions.get_mut(fetch.session) {
            session.parked = None;
        }
        self.complete_fetch(ctx, fetch.reply_to, fetch.session, fetch.max_bytes);
    }

    /// Fails a parked fetch that a newer request has superseded.
    #[cold]
    fn refuse_parked(&mut self, ctx: &mut Context<'_>, parked: ParkedId) {
        if let Some(fetch) = self.fetches.remove(parked) {
            refuse(ctx, fetch.reply_to, ErrorCode::InvalidFetchSessionEpoch);
        }
    }
}

/// Checks what a partition has for a reader, counting bytes until there are `enough`.
fn available(
    partition: Option<&Partition>,
    fetch: &FetchPartition,
    reader: Reader,
    selector: &Selector<'_>,
    enough: u64,
) -> Available {
    let partition = match selector.readable(partition, fetch) {
        Ok(partition) => partition,
        // Kafka does not respond early for an authorization failure, but reports it along with the other partitions.
        Err(ErrorCode::TopicAuthorizationFailed) => return Available::Bytes(0),
        Err(_) => return Available::Urgent,
    };
    let no_bytes = || Available::NoBytes((partition.high_watermark(), partition.log().log_start_offset()));
    if selector.preferred_replica(partition, fetch).is_some() {
        return if partition.quirks().redirect_waits_for_records {
            no_bytes()
        } else {
            Available::Urgent
        };
    }
    if partition.divergence(fetch).is_some() {
        return Available::Urgent;
    }
    let limit = reader.limit(partition);
    match partition.log().readable_bytes(fetch.fetch_offset, limit, enough) {
        Err(_) => Available::Urgent,
        Ok(0) => no_bytes(),
        Ok(bytes) => Available::Bytes(bytes.min(u64::from(fetch.max_bytes))),
    }
}

/// Whether this reader's fetches can skip the partition until it changes. They cannot if the reader is a consumer with
/// a rack, or a follower outside the ISR, which may join the ISR on any fetch.
#[inline]
fn has_settled(partition: Option<&Partition>, replica: Option<FetchingReplica>, selector: &Selector<'_>) -> bool {
    !selector.has_rack()
        && replica.is_none_or(|replica| partition.is_some_and(|partition| partition.isr().contains(&replica.id)))
}

#[inline]
fn is_withheld(over_rate: Option<OverRate<'_>>, id: TopicPartition, partition: Option<&Partition>) -> bool {
    over_rate
        .zip(partition)
        .is_some_and(|(over_rate, partition)| over_rate.withholds(id, partition))
}

/// Reads the session's dirty partitions, and records in the session what the response tells the reader.
#[inline]
fn read_session(
    partitions: &PartitionMap<Partition>,
    session: &mut Session,
    selector: &Selector<'_>,
    max_bytes: u64,
    over_rate: Option<OverRate<'_>>,
) -> FetchResult {
    let is_full = session.take_is_full();
    let (replica, reader) = (session.replica, Reader::of(session));
    let mut found = FetchResult {
        partitions: Vec::with_capacity(session.dirty_count()),
        reads: Vec::new(),
        withheld: Vec::new(),
    };
    let mut bytes = 0;
    session.respond(|fetch, known| {
        let partition = partitions.get(&fetch.partition);
        let budget = Budget {
            bytes: (max_bytes.saturating_sub(bytes)).min(u64::from(fetch.max_bytes)),
            // The first batch is returned whatever its size, or the reader could never get past it (KIP-74).
            is_first: bytes == 0,
        };
        let (mut reply, mut read) = read_partition(partition, fetch, reader, selector, budget)
            .unwrap_or_else(|error| (refused(partition, fetch.partition, error), None));
        if is_withheld(over_rate, fetch.partition, partition) && (read.take().is_some() || !reply.records.is_empty()) {
            reply.records.clear();
            reply.partial_batch.clear();
            found.withheld.push(fetch.partition);
        }
        let size = reply.records_size() + read.as_ref().map_or(0, |read| read.len);
        bytes += size;
        let has_failed = !reply.error.is_ok() || reply.diverging_epoch.is_some();
        let bounds = (reply.high_watermark, reply.log_start_offset);
        let has_nothing = size == 0 && !has_failed && reply.preferred_read_replica.is_none();
        let now_known = reply.error.is_ok().then_some(bounds);
        found.reads.extend(read.map(|read| PlannedRead {
            read,
            index: found.partitions.len(),
            budget: fetch.max_bytes.into(),
            partition: fetch.partition,
        }));
        if !has_nothing || known != Some(bounds) || is_full {
            found.partitions.push(reply);
        }
        PartitionOutcome {
            known: now_known,
            has_records: size > 0,
            // The partition may still have bytes that did not fit into the response.
            is_settled: has_nothing
                && has_settled(partition, replica, selector)
                && matches!(available(partition, fetch, reader, selector, 1), Available::NoBytes(_)),
        }
    });
    found
}

/// How many bytes may be read from a partition.
#[derive(Clone, Copy)]
struct Budget {
    bytes: u64,
    is_first: bool,
}

/// Reads one partition. Returns the records if they are in memory, or else the disk read that gets them.
fn read_partition(
    partition: Option<&Partition>,
    fetch: &FetchPartition,
    reader: Reader,
    selector: &Selector<'_>,
    budget: Budget,
) -> Result<(FetchPartitionResponse, Option<FileRead>), ErrorCode> {
    let partition = selector.readable(partition, fetch)?;
    let mut reply = FetchPartitionResponse {
        high_watermark: partition.high_watermark(),
        last_stable_offset: partition.last_stable_offset(),
        log_start_offset: partition.log().log_start_offset(),
        diverging_epoch: partition.divergence(fetch),
        ..FetchPartitionResponse::error(fetch.partition, ErrorCode::None)
    };
    if let Some(replica) = selector.preferred_replica(partition, fetch) {
        (reply.preferred_read_replica, reply.diverging_epoch) = (Some(replica), None);
        return Ok((reply, None));
    }
    let is_first = budget.is_first && !partition.quirks().oversize_batch_wedges_replication;
    let has_budget = budget.bytes > 0 || is_first;
    if let Some(end) = reply.diverging_epoch {
        // A follower gets the divergence even if its offset is out of range, since it truncates either way.
        let is_out_of_range = end.leader_epoch == LeaderEpoch::NONE || fetch.fetch_offset < reply.log_start_offset;
        return match is_out_of_range && reader != Reader::Follower {
            true => Err(ErrorCode::OffsetOutOfRange),
            false => Ok((reply, None)),
        };
    }
    let limit = reader.limit(partition);
    if !has_budget {
        let in_range = partition.log().readable_bytes(fetch.fetch_offset, limit, 1);
        return in_range.map(|_| (reply, None)).map_err(|_| ErrorCode::OffsetOutOfRange);
    }
    let read = partition.log().read(fetch.fetch_offset, limit, budget.bytes);
    match read.map_err(|_| ErrorCode::OffsetOutOfRange)? {
        // Only the first batch of a response may exceed the budget.
        read if read.bytes() > budget.bytes && !is_first => Ok((reply, None)),
        Read::Batches(records) => {
            if let Some(last) = records.last() {
                reply.aborted_transactions = aborted(partition, reader, fetch.fetch_offset..last.next_offset());
            }
            reply.partial_batch = partition
                .log()
                .partial_batch(&records, limit, budget.bytes)
                .unwrap_or_default();
            reply.records = records;
            Ok((reply, None))
        }
        // Look up the aborted transactions now, because retention or truncation may change them before the read
        // completes.
        Read::OnDisk(read) => {
            reply.aborted_transactions = aborted(partition, reader, read.offsets());
            Ok((reply, Some(partition.log().with_partial_batch(read))))
        }
    }
}

/// The transactions that a reader must skip in these offsets.
#[inline]
fn aborted(partition: &Partition, reader: Reader, offsets: Range<Offset>) -> Box<[AbortedTransaction]> {
    if reader != Reader::Consumer(IsolationLevel::ReadCommitted) {
        return Box::default();
    }
    let aborted = partition.log().aborted_transactions(offsets);
    let listed = aborted.map(|txn| AbortedTransaction {
        producer_id: txn.producer_id,
        first_offset: txn.first_offset,
    });
    listed.collect()
}

fn stable_read(reply: &FetchPartitionResponse) -> Box<trace::StableRead> {
    let aborted = reply.aborted_transactions.iter();
    Box::new(trace::StableRead {
        last_stable_offset: reply.last_stable_offset,
        aborted: aborted.map(|txn| (txn.producer_id, txn.first_offset)).collect(),
    })
}

#[cold]
fn refused(partition: Option<&Partition>, id: TopicPartition, error: ErrorCode) -> FetchPartitionResponse {
    let reply = FetchPartitionResponse::error(id, error);
    let Some(partition) = partition.filter(|_| !error.is_denial()) else {
        return reply;
    };
    FetchPartitionResponse {
        current_leader: Some(partition.current_leader()),
        log_start_offset: partition.log().log_start_offset(),
        high_watermark: partition.high_watermark(),
        ..reply
    }
}

/// Responds with a session error: the session is unknown, or this fetch is out of sequence.
#[cold]
fn refuse(ctx: &mut Context<'_>, reply_to: ReplyTo, error: ErrorCode) {
    let response = FetchResponse {
        throttle_time_ms: 0,
        error,
        session_id: 0,
        partitions: Vec::new(),
    };
    ctx.out.respond(reply_to, response.into());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use crate::machine::RequestId;
    use crate::protocol::BatchBuilder;
    use crate::types::{NodeId, Timestamp, TopicId};

    #[test]
    fn what_the_disk_gave_keeps_to_the_limits_but_for_the_first_batch() {
        let mut batch = BatchBuilder::new();
        batch.push(Timestamp(1), None, None, &[]);
        let batch = batch.build();
        let two = |index| FetchPartitionResponse {
            records: [batch.clone(), batch.clone()].into(),
            ..FetchPartitionResponse::error(TopicPartition::new(TopicId(100), index), ErrorCode::None)
        };
        for (max_total, limits, left) in [(4, 2, [2, 2]), (3, 2, [2, 1]), (4, 0, [1, 0])] {
            let mut pending = PendingFetch {
                reply_to: fixtures::reply_to(NodeId(9), 1, RequestId(1)),
                response: FetchResponse {
                    throttle_time_ms: 0,
                    error: ErrorCode::None,
                    session_id: 0,
                    partitions: [0, 1].map(two).into(),
                },
                reader: Reader::Follower,
                reads: 0,
                charged: None,
                limits: (
                    max_total * batch.size(),
                    [0, 1].map(|position| (position, limits * batch.size())).into(),
                ),
            };
            pending.trim();
            assert_eq!(
                [0, 1].map(|position| pending.response.partitions[position].records.len()),
                left
            );
        }
    }
}
