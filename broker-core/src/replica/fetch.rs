//! Readers' fetches: consumers and followers. Answers at once, or waits for records, or for the disk.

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
use crate::replica::reads::{AnswerId, ReadFor};
use crate::replica::selector::{Selector, trace_redirects};
use crate::replica::sessions::{High, Said, Session, SessionId};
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

/// An answer to a fetch that waits for the disk.
pub(super) struct ReadingFetch {
    pub reply_to: ReplyTo,
    pub response: FetchResponse,
    reader: Reader,
    /// How many reads are still to come.
    pub reads: usize,
    /// How many bytes the answer may have, and each of its partitions that is read from the disk, by its place.
    limits: (u64, Vec<(usize, u64)>),
    /// The size that was counted against its reader's quota.
    charged: Option<u64>,
}

impl ReadingFetch {
    /// Leaves out what does not fit, but for the first batch. Where an index had to be read first, sizes were not known before.
    fn trim(&mut self) {
        let ((most, of_each), mut bytes) = (&self.limits, 0);
        for (place, answer) in self.response.partitions.iter_mut().enumerate() {
            let end = of_each
                .iter()
                .find(|(index, _)| *index == place)
                .map_or(*most, |(_, room)| (bytes + room).min(*most));
            let mut fitting = 0;
            for batch in &answer.records {
                if bytes > 0 && bytes + batch.size() > end {
                    answer.partial_batch = batch.bytes().clone();
                    break;
                }
                (bytes, fitting) = (bytes + batch.size(), fitting + 1);
            }
            answer.records.truncate(fitting);
            // Kafka sends nothing of a partition whose first batch is incomplete.
            let room = if fitting == 0 { 0 } else { end.saturating_sub(bytes) };
            answer.partial_batch.truncate(room as usize);
            bytes += answer.partial_batch.len() as u64;
            let end = answer.records.last().map(RecordBatch::next_offset);
            let aborted = answer.aborted_transactions.iter().copied();
            answer.aborted_transactions = aborted.filter(|txn| Some(txn.first_offset) < end).collect();
        }
    }
}

/// An answer to a fetch as far as memory gives it.
struct Found {
    partitions: Vec<FetchPartitionResponse>,
    reads: Vec<WantedRead>,
    /// The partitions whose records a throttle has left out.
    withheld: Vec<TopicPartition>,
}

struct WantedRead {
    read: FileRead,
    room: u64,
    index: usize,
    partition: TopicPartition,
}

/// How far a reader may read.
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

/// What there is for a reader at one partition.
enum News {
    /// An error, a divergence or a redirect, which does not wait.
    Urgent,
    /// So many bytes, counted until they are enough.
    Bytes(u64),
    /// No records, but perhaps a new high watermark.
    NoBytes(High),
}

impl Replicas {
    /// Reads (Kafka `ReplicaManager.fetchMessages`). A follower's fetch also says how far it is.
    pub fn on_fetch(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: FetchRequest) {
        self.on_fetch_except(ctx, reply_to, request, &[]);
    }

    /// The topics that a fetch goes on reading because they are in its session.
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

    /// Reads for a user who may not read the `denied` topics, which are sorted.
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
            // The reader does not wait for its earlier fetch any more.
            self.refuse_parked(ctx, parked);
        }
        self.note_follower(ctx, session);
        let is_all_denied = !denied.is_empty()
            && self
                .sessions
                .get_mut(session)
                .is_some_and(|session| session.deny(denied));
        let must_answer = min_bytes == 0 || max_wait.is_zero() || is_all_denied;
        if must_answer || self.has_enough(ctx.now, session, min_bytes) {
            self.answer_fetch(ctx, reply_to, session, max_bytes);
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

    /// Notes how far a follower is, at all partitions where this is not known yet.
    fn note_follower(&mut self, ctx: &mut Context<'_>, session: SessionId) {
        let Some(session) = self.sessions.get_mut(session) else {
            return;
        };
        session.fetched_at = ctx.now;
        let Some(replica) = session.replica else {
            return;
        };
        for fetch in session.news() {
            if let Some(partition) = self.partitions.get_mut(&fetch.partition)
                && partition.accepts_follower(fetch)
            {
                let noted = FollowerFetch::new(replica, fetch);
                if let Ok(moved) = partition.follower_fetched(ctx, self.own.view(), noted) {
                    self.moved.push((fetch.partition, moved));
                }
            }
        }
    }

    /// Something changed at a partition: those who read it look at it with their next answer. Until now each follower's
    /// fetches found it as it was.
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

    /// Whether a session has the bytes that its reader waits for, or something that does not wait. What turns out to be
    /// no news is looked at no more.
    #[inline]
    fn has_enough(&mut self, now: Instant, id: SessionId, min_bytes: u64) -> bool {
        let Some(session) = self.sessions.get_mut(id) else {
            return true;
        };
        let (replica, mut bytes, mut is_enough) = (session.replica, 0, session.is_empty());
        let (reader, selector) = (Reader::of(session), Selector::of(&self.own, session));
        let is_exceeded = replica.is_some() && self.throttles.is_exceeded(ThrottleSide::Leader, now);
        let over_rate = self.throttles.over_rate(is_exceeded, replica);
        session.settle(|fetch, known| {
            if is_enough {
                return false;
            }
            let partition = self.partitions.get(&fetch.partition);
            match news(partition, fetch, reader, &selector, min_bytes - bytes) {
                News::NoBytes(high) => return known == Some(high) && has_settled(partition, replica, &selector),
                News::Urgent => is_enough = true,
                News::Bytes(_) if is_withheld(over_rate, fetch.partition, partition) => {}
                News::Bytes(more) => {
                    bytes += more;
                    is_enough = bytes >= min_bytes;
                }
            }
            false
        });
        is_enough
    }

    /// Answers a fetch with whatever there is now.
    pub(super) fn answer_fetch(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, id: SessionId, max_bytes: u32) {
        let Some(session) = self.sessions.get_mut(id) else {
            return refuse(ctx, reply_to, ErrorCode::FetchSessionIdNotFound);
        };
        let reader = Reader::of(session);
        let max_bytes = u64::from(max_bytes);
        let (replica, has_rack) = (session.replica, session.rack.is_some());
        let is_exceeded = replica.is_some() && self.throttles.is_exceeded(ThrottleSide::Leader, ctx.now);
        let over_rate = self.throttles.over_rate(is_exceeded, replica);
        // A throttled response tells the reader nothing, so it must leave the session as it was.
        let before = self.quotas.is_metered(reply_to.connection).then(|| session.snapshot());
        let selector = Selector::of(&self.own, session);
        let mut found = find(&self.partitions, session, &selector, max_bytes, over_rate);
        if let Some(follower) = replica {
            for id in &found.withheld {
                trace_throttled(ctx, *id, follower.id, ThrottleSide::Leader);
            }
        }
        for answer in &mut found.partitions {
            answer.error = self.refusal(answer.partition, answer.error);
        }
        let mut response = FetchResponse::of_all(found.partitions);
        let mut charged = None;
        if let Some(before) = before {
            let on_disk: u64 = found.reads.iter().map(|wanted| wanted.read.len.min(wanted.room)).sum();
            let size = response.wire_size() + on_disk.min(max_bytes);
            match self.quotas.charge(ctx, reply_to, QuotaKind::Fetch, size) {
                0 => charged = Some(size),
                throttle_time_ms => return self.respond_throttled(ctx, reply_to, (id, before), throttle_time_ms),
            }
        }
        if has_rack && let Some(session) = self.sessions.get(id) {
            trace_redirects(ctx, reply_to.node, session, &response.partitions);
        }
        response.session_id = self.sessions.answered(id);
        if found.reads.is_empty() {
            return self.respond_fetch(ctx, reply_to, reader, response);
        }
        self.answers += 1;
        let answer = AnswerId(self.answers);
        let waiting = ReadingFetch {
            reply_to,
            response,
            reader,
            reads: found.reads.len(),
            charged,
            limits: (
                max_bytes,
                found.reads.iter().map(|wanted| (wanted.index, wanted.room)).collect(),
            ),
        };
        self.readings.insert(answer, waiting);
        for WantedRead {
            read, index, partition, ..
        } in found.reads
        {
            self.reads
                .begin(ctx, partition, read, ReadFor::Answer { answer, index });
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
        if before.answers_all() {
            self.sessions.end(id);
        } else if let Some(session) = self.sessions.get_mut(id) {
            *session = *before;
        }
        let response = FetchResponse {
            throttle_time_ms,
            session_id: self.sessions.answered(id),
            ..FetchResponse::of_all(Vec::new())
        };
        ctx.out.respond(reply_to, response.into());
    }

    /// What the disk had for one partition of an answer.
    pub(super) fn fill_answer(
        &mut self,
        ctx: &mut Context<'_>,
        answer: AnswerId,
        index: usize,
        read: Result<Vec<RecordBatch>, ErrorCode>,
        partial_batch: Bytes,
    ) {
        let Some(reading) = self.readings.get_mut(&answer) else {
            // Its connection closed.
            return;
        };
        match read {
            Ok(records) => reading.response.partitions[index].records = records,
            Err(error) => reading.response.partitions[index].error = error,
        }
        reading.response.partitions[index].partial_batch = partial_batch;
        reading.reads -= 1;
        if reading.reads == 0
            && let Some(mut reading) = self.readings.remove(&answer)
        {
            reading.trim();
            if let Some(charged) = reading.charged {
                let difference = reading.response.wire_size().cast_signed() - charged.cast_signed();
                self.quotas
                    .correct_fetch(ctx.now, reading.reply_to.connection, difference);
            }
            self.respond_fetch(ctx, reading.reply_to, reading.reader, reading.response);
        }
    }

    /// A read follows that of its segment's index. The cleaner may have removed markers in between, and a consumer that is told
    /// of a transaction without its marker skips what the producer wrote later.
    pub(super) fn list_aborted_again(&mut self, answer: AnswerId, index: usize, read: &FileRead) {
        if let Some(reading) = self.readings.get_mut(&answer) {
            let answer = &mut reading.response.partitions[index];
            answer.aborted_transactions = aborted(&self.partitions[&answer.partition], reading.reader, read.offsets());
        }
    }

    fn respond_fetch(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, reader: Reader, response: FetchResponse) {
        if let Reader::Consumer(isolation) = reader {
            for answer in &response.partitions {
                let (Some(first), Some(last)) = (answer.records.first(), answer.records.last()) else {
                    continue;
                };
                let leader_epoch = self.partitions.get(&answer.partition);
                ctx.out.trace(Event::FetchServed(trace::FetchServed {
                    partition: answer.partition,
                    reader: reply_to.node,
                    from: first.base_offset(),
                    to: last.next_offset(),
                    high_watermark: answer.high_watermark,
                    leader_epoch: leader_epoch.map_or(LeaderEpoch::NONE, |h| h.leader_epoch()),
                    stable: (isolation == IsolationLevel::ReadCommitted).then(|| stable_read(answer)),
                }));
            }
        } else {
            self.throttles.count_sent(ctx.now, &response);
        }
        ctx.out.respond(reply_to, response.into());
    }

    /// Answers the fetches that waited for what changed at a partition and now find enough.
    pub(super) fn complete_fetches(&mut self, ctx: &mut Context<'_>, id: TopicPartition) {
        let readers = self.sessions.readers(id);
        if readers.is_empty() {
            return;
        }
        let mut woken = core::mem::take(&mut self.woken);
        let partition = self.partitions.get(&id);
        for session in readers {
            let session = self.sessions.get(*session);
            let parked = session.and_then(|session| Some((session.parked?, session.wanted(id)?, session)));
            let Some((parked, fetch, session)) = parked else {
                continue;
            };
            let Some(waiting) = self.fetches.get(parked) else {
                continue;
            };
            // What changed may be nothing to a reader: a high watermark to a follower, a log end to a consumer.
            let (reader, selector) = (Reader::of(session), Selector::of(&self.own, session));
            match news(partition, fetch, reader, &selector, waiting.min_bytes) {
                News::NoBytes(_) => {}
                // Only a look at the whole session tells whether a throttle withholds them.
                News::Bytes(_) if self.throttles.lists(ThrottleSide::Leader, id) => {
                    woken.push((parked, waiting.min_bytes))
                }
                News::Bytes(bytes) => woken.push((parked, waiting.min_bytes.saturating_sub(bytes))),
                News::Urgent => woken.push((parked, 0)),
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
                self.answer_parked(ctx, parked);
            }
        }
        self.woken = woken;
    }

    /// Answers a parked fetch with whatever there is now.
    fn answer_parked(&mut self, ctx: &mut Context<'_>, parked: ParkedId) {
        if let Some(fetch) = self.fetches.remove(parked) {
            self.answer_expired(ctx, &fetch);
        }
    }

    /// Answers a fetch that is parked no more with whatever there is now.
    pub(super) fn answer_expired(&mut self, ctx: &mut Context<'_>, fetch: &ParkedFetch) {
        if let Some(session) = self.sessions.get_mut(fetch.session) {
            session.parked = None;
        }
        self.answer_fetch(ctx, fetch.reply_to, fetch.session, fetch.max_bytes);
    }

    /// The session of a parked fetch went on without it.
    #[cold]
    fn refuse_parked(&mut self, ctx: &mut Context<'_>, parked: ParkedId) {
        if let Some(fetch) = self.fetches.remove(parked) {
            refuse(ctx, fetch.reply_to, ErrorCode::InvalidFetchSessionEpoch);
        }
    }
}

/// What there is for a reader at one partition.
fn news(
    partition: Option<&Partition>,
    fetch: &FetchPartition,
    reader: Reader,
    selector: &Selector<'_>,
    enough: u64,
) -> News {
    let partition = match selector.readable(partition, fetch) {
        Ok(partition) => partition,
        // Kafka reports a denial when the other partitions are answered.
        Err(ErrorCode::TopicAuthorizationFailed) => return News::Bytes(0),
        Err(_) => return News::Urgent,
    };
    let no_bytes = || News::NoBytes((partition.high_watermark(), partition.log().log_start_offset()));
    if selector.preferred_replica(partition, fetch).is_some() {
        return if partition.quirks().redirect_waits_for_records {
            no_bytes()
        } else {
            News::Urgent
        };
    }
    if partition.divergence(fetch).is_some() {
        return News::Urgent;
    }
    let limit = reader.limit(partition);
    match partition.log().readable_bytes(fetch.fetch_offset, limit, enough) {
        Err(_) => News::Urgent,
        Ok(0) => no_bytes(),
        Ok(bytes) => News::Bytes(bytes.min(u64::from(fetch.max_bytes))),
    }
}

/// Whether nothing but a change brings something new to this reader. A follower outside the ISR may join it at any fetch.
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

/// Reads what a session has to answer, and notes in it what the answer says.
#[inline]
fn find(
    partitions: &PartitionMap<Partition>,
    session: &mut Session,
    selector: &Selector<'_>,
    max_bytes: u64,
    over_rate: Option<OverRate<'_>>,
) -> Found {
    let answers_all = session.take_answers_all();
    let (replica, reader) = (session.replica, Reader::of(session));
    let mut found = Found {
        partitions: Vec::with_capacity(session.news_count()),
        reads: Vec::new(),
        withheld: Vec::new(),
    };
    let mut bytes = 0;
    session.answer(|fetch, known| {
        let partition = partitions.get(&fetch.partition);
        let room = Room {
            bytes: (max_bytes.saturating_sub(bytes)).min(u64::from(fetch.max_bytes)),
            // The first batch is given whatever its size, or its reader would never get past it (KIP-74).
            is_first: bytes == 0,
        };
        let (mut answer, mut read) = read_partition(partition, fetch, reader, selector, room)
            .unwrap_or_else(|error| (refused(partition, fetch.partition, error), None));
        if is_withheld(over_rate, fetch.partition, partition) && (read.take().is_some() || !answer.records.is_empty()) {
            answer.records.clear();
            answer.partial_batch.clear();
            found.withheld.push(fetch.partition);
        }
        let size = answer.records_size() + read.as_ref().map_or(0, |read| read.len);
        bytes += size;
        let is_wrong = !answer.error.is_ok() || answer.diverging_epoch.is_some();
        let high = (answer.high_watermark, answer.log_start_offset);
        let has_nothing = size == 0 && !is_wrong && answer.preferred_read_replica.is_none();
        let now_known = answer.error.is_ok().then_some(high);
        found.reads.extend(read.map(|read| WantedRead {
            read,
            index: found.partitions.len(),
            room: fetch.max_bytes.into(),
            partition: fetch.partition,
        }));
        if !has_nothing || known != Some(high) || answers_all {
            found.partitions.push(answer);
        }
        Said {
            known: now_known,
            has_records: size > 0,
            // Bytes may be left for which there was no room.
            is_settled: has_nothing
                && has_settled(partition, replica, selector)
                && matches!(news(partition, fetch, reader, selector, 1), News::NoBytes(_)),
        }
    });
    found
}

/// How much may be read from a partition.
#[derive(Clone, Copy)]
struct Room {
    bytes: u64,
    is_first: bool,
}

/// Records from memory, or what to read from the disk.
fn read_partition(
    partition: Option<&Partition>,
    fetch: &FetchPartition,
    reader: Reader,
    selector: &Selector<'_>,
    room: Room,
) -> Result<(FetchPartitionResponse, Option<FileRead>), ErrorCode> {
    let partition = selector.readable(partition, fetch)?;
    let mut answer = FetchPartitionResponse {
        high_watermark: partition.high_watermark(),
        last_stable_offset: partition.last_stable_offset(),
        log_start_offset: partition.log().log_start_offset(),
        diverging_epoch: partition.divergence(fetch),
        ..FetchPartitionResponse::error(fetch.partition, ErrorCode::None)
    };
    if let Some(replica) = selector.preferred_replica(partition, fetch) {
        (answer.preferred_read_replica, answer.diverging_epoch) = (Some(replica), None);
        return Ok((answer, None));
    }
    let is_first = room.is_first && !partition.quirks().oversize_batch_wedges_replication;
    let has_room = room.bytes > 0 || is_first;
    if let Some(end) = answer.diverging_epoch {
        // A follower truncates in either case.
        let is_out_of_range = end.leader_epoch == LeaderEpoch::NONE || fetch.fetch_offset < answer.log_start_offset;
        return match is_out_of_range && reader != Reader::Follower {
            true => Err(ErrorCode::OffsetOutOfRange),
            false => Ok((answer, None)),
        };
    }
    let limit = reader.limit(partition);
    if !has_room {
        let in_range = partition.log().readable_bytes(fetch.fetch_offset, limit, 1);
        return in_range
            .map(|_| (answer, None))
            .map_err(|_| ErrorCode::OffsetOutOfRange);
    }
    let read = partition.log().read(fetch.fetch_offset, limit, room.bytes);
    match read.map_err(|_| ErrorCode::OffsetOutOfRange)? {
        // Only a first batch can be larger than the room.
        read if read.bytes() > room.bytes && !is_first => Ok((answer, None)),
        Read::Batches(records) => {
            if let Some(last) = records.last() {
                answer.aborted_transactions = aborted(partition, reader, fetch.fetch_offset..last.next_offset());
            }
            answer.partial_batch = partition
                .log()
                .partial_batch(&records, limit, room.bytes)
                .unwrap_or_default();
            answer.records = records;
            Ok((answer, None))
        }
        // The index is consulted now: retention or a truncation may change it before the disk has answered.
        Read::OnDisk(read) => {
            answer.aborted_transactions = aborted(partition, reader, read.offsets());
            Ok((answer, Some(partition.log().with_partial_batch(read))))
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

fn stable_read(answer: &FetchPartitionResponse) -> Box<trace::StableRead> {
    let aborted = answer.aborted_transactions.iter();
    Box::new(trace::StableRead {
        last_stable_offset: answer.last_stable_offset,
        aborted: aborted.map(|txn| (txn.producer_id, txn.first_offset)).collect(),
    })
}

#[cold]
fn refused(partition: Option<&Partition>, id: TopicPartition, error: ErrorCode) -> FetchPartitionResponse {
    let answer = FetchPartitionResponse::error(id, error);
    let Some(partition) = partition.filter(|_| !error.is_denial()) else {
        return answer;
    };
    FetchPartitionResponse {
        current_leader: Some(partition.current_leader()),
        log_start_offset: partition.log().log_start_offset(),
        high_watermark: partition.high_watermark(),
        ..answer
    }
}

/// There is no such session, or this fetch is not its next.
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
    use crate::machine::{ConnectionId, RequestId};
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
        for (most, of_each, left) in [(4, 2, [2, 2]), (3, 2, [2, 1]), (4, 0, [1, 0])] {
            let mut reading = ReadingFetch {
                reply_to: ReplyTo {
                    node: NodeId(9),
                    connection: ConnectionId::Inbound(1),
                    id: RequestId(1),
                },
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
                    most * batch.size(),
                    [0, 1].map(|place| (place, of_each * batch.size())).into(),
                ),
            };
            reading.trim();
            assert_eq!(
                [0, 1].map(|place| reading.response.partitions[place].records.len()),
                left
            );
        }
    }
}
