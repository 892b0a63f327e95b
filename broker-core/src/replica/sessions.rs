//! The broker's side of fetch sessions (KIP-227; Kafka `FetchSession`, `FetchSessionCache`): what each reader fetches,
//! and which of its partitions may have changed.
//!
//! The cost of a fetch depends on how many partitions have changed, not on how many the session has. A partition that
//! changes is marked *dirty* in the sessions that read it, and a fetch looks only at dirty partitions. A sessionless
//! fetch gets a temporary session.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use crate::machine::{ConnectionId, Instant};
use crate::protocol::{ErrorCode, FetchPartition, FetchRequest, FetchingReplica, IsolationLevel};
use crate::replica::purgatory::ParkedId;
use crate::sorted::{IndexedMap, SortedSet};
use crate::types::{Offset, RackId, TopicId, TopicPartition};

/// The age or idle time after which any session may be evicted (Kafka's
/// `KafkaBroker.MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS`).
const MIN_EVICTION: Duration = Duration::from_secs(120);

/// Identifies a session, including a temporary one. Never 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) struct SessionId(pub i32);

/// A broker's fetch session cache.
pub(super) struct Sessions {
    /// How many sessions may outlive their first fetch (`max.incremental.fetch.session.cache.slots`).
    slots: usize,
    last_id: i32,
    sessions: IndexedMap<SessionId, Session>,
    /// The sessions that read each partition.
    readers: IndexedMap<TopicPartition, Vec<SessionId>>,
}

/// One reader's fetch session.
#[derive(Clone)]
pub(super) struct Session {
    connection: ConnectionId,
    /// The fetching replica, from the latest fetch. `None` for a consumer.
    pub replica: Option<FetchingReplica>,
    /// The isolation level of the latest fetch.
    pub isolation: IsolationLevel,
    /// The consumer's rack, from the latest fetch.
    pub rack: Option<RackId>,
    /// The topics that the latest fetch's user may not read, sorted. `None` if there are none.
    pub denied: Option<Arc<[TopicId]>>,
    /// False for a temporary session, which ends after its first fetch.
    is_kept: bool,
    /// The session epoch that the next fetch must have.
    epoch: i32,
    created_at: Instant,
    /// When the latest fetch arrived.
    pub fetched_at: Instant,
    partitions: IndexedMap<TopicPartition, CachedPartition>,
    /// The partitions that may have something to report, as (position, partition), so that the longest-waiting come
    /// first.
    dirty: SortedSet<(u64, TopicPartition)>,
    last_position: u64,
    /// The next response is to a full fetch, so it must list all partitions.
    is_full: bool,
    /// The session's parked fetch, if any.
    pub parked: Option<ParkedId>,
}

/// A partition's high watermark and log start offset, which every fetch response reports.
pub(super) type LogBounds = (Offset, Offset);

/// What a response reported for one partition.
pub(super) struct PartitionOutcome {
    /// The bounds that the reader now knows; `None` after an error.
    pub known: Option<LogBounds>,
    /// Records were returned, so the partition moves to the end of the read order.
    pub has_records: bool,
    /// The partition has nothing more to report until it changes.
    pub is_settled: bool,
}

/// A session's state for one partition.
#[derive(Clone)]
struct CachedPartition {
    fetch: FetchPartition,
    /// The partition's position in the read order. A partition that returns records moves to the end.
    position: u64,
    /// The bounds that were last reported to the reader.
    known: Option<LogBounds>,
}

impl Sessions {
    /// An empty cache. Ids start after `seed`, so that session ids from before a broker restart are unknown.
    pub fn new(slots: u32, seed: u64) -> Sessions {
        Sessions {
            slots: slots as usize,
            last_id: (seed as i32) & i32::MAX,
            sessions: IndexedMap::new(),
            readers: IndexedMap::new(),
        }
    }

    /// Finds or creates the request's session, and applies the request to it. Marks every partition in the request as
    /// dirty.
    pub fn take(
        &mut self,
        now: Instant,
        connection: ConnectionId,
        request: FetchRequest,
    ) -> Result<SessionId, ErrorCode> {
        let metadata = request.metadata;
        let id = if metadata.is_full() {
            // The caller has ended the session that this one replaces.
            self.begin(now, connection, &request)
        } else {
            SessionId(metadata.session_id)
        };
        let session = self.sessions.get_mut(&id);
        let session = session
            .filter(|session| session.is_kept || metadata.is_full())
            .ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if !metadata.is_full() {
            if session.epoch != metadata.epoch {
                return Err(ErrorCode::InvalidFetchSessionEpoch);
            }
            session.epoch = metadata.next(id.0).epoch;
            if session.replica != request.replica
                || session.isolation != request.isolation
                || session.rack != request.rack
            {
                // The broker epoch, isolation level or rack has changed, so every partition must be checked again.
                session.mark_all_dirty();
            }
        }
        session.replica = request.replica;
        session.isolation = request.isolation;
        session.rack = request.rack;
        session.connection = connection;
        session.denied = None;
        for fetch in request.partitions {
            let partition = fetch.partition;
            if session.set(fetch) {
                let readers = self.readers.entry(partition).or_default();
                if let Err(at) = readers.binary_search(&id) {
                    readers.insert(at, id);
                }
            }
        }
        for forgotten in &request.forgotten {
            session.forget(*forgotten);
            unlist(&mut self.readers, *forgotten, id);
        }
        Ok(id)
    }

    #[cold]
    fn begin(&mut self, now: Instant, connection: ConnectionId, request: &FetchRequest) -> SessionId {
        let wants_one = request.metadata.epoch == 0 && !request.partitions.is_empty();
        let is_kept = wants_one && self.has_slot(now, request);
        let id = self.next_id();
        self.sessions.insert(
            id,
            Session {
                connection,
                replica: request.replica,
                isolation: request.isolation,
                rack: None,
                denied: None,
                is_kept,
                epoch: 1,
                created_at: now,
                fetched_at: now,
                partitions: IndexedMap::new(),
                dirty: SortedSet::new(),
                last_position: 0,
                is_full: true,
                parked: None,
            },
        );
        id
    }

    fn next_id(&mut self) -> SessionId {
        loop {
            self.last_id = self.last_id.checked_add(1).unwrap_or(1);
            let id = SessionId(self.last_id);
            if !self.sessions.contains_key(&id) {
                return id;
            }
        }
    }

    /// Whether the request's session can get a slot, evicting another session if necessary. A session can be evicted if
    /// it has been idle for two minutes, if it is a consumer's and the new one is a replica's, or if it is over two
    /// minutes old and the new one has more partitions. A session with a parked fetch is never evicted.
    fn has_slot(&mut self, now: Instant, request: &FetchRequest) -> bool {
        let kept = || self.sessions.iter().filter(|(_, session)| session.is_kept);
        if kept().count() < self.slots {
            return true;
        }
        let idle = kept().filter(|(_, session)| session.parked.is_none());
        let newcomer = (request.replica.is_some(), request.partitions.len());
        let rank = |session: &Session| (session.replica.is_some(), session.partitions.len());
        let gives_way = |session: &Session| {
            let is_old = now.since(session.created_at) > MIN_EVICTION;
            let is_lower = request.replica.is_some() && session.replica.is_none();
            now.since(session.fetched_at) > MIN_EVICTION || ((is_old || is_lower) && rank(session) < newcomer)
        };
        let evicted = idle
            .filter(|(_, session)| gives_way(session))
            .min_by_key(|(id, session)| (session.fetched_at, **id))
            .map(|(id, _)| *id);
        if let Some(id) = evicted {
            self.end(id);
        }
        evicted.is_some()
    }

    #[inline]
    pub fn get(&self, id: SessionId) -> Option<&Session> {
        self.sessions.get(&id)
    }

    #[inline]
    pub fn get_mut(&mut self, id: SessionId) -> Option<&mut Session> {
        self.sessions.get_mut(&id)
    }

    /// Ends a session, and returns its parked fetch, if any.
    #[cold]
    pub fn end(&mut self, id: SessionId) -> Option<ParkedId> {
        let session = self.sessions.remove(&id)?;
        for partition in session.partitions.keys() {
            unlist(&mut self.readers, *partition, id);
        }
        session.parked
    }

    /// Ends the sessions whose latest fetch arrived on a connection that has closed, since no client continues a
    /// session on another connection. The caller must drop their parked fetches.
    pub fn end_all_of(&mut self, connection: ConnectionId) {
        let gone = self
            .sessions
            .iter()
            .filter(|(_, session)| session.connection == connection);
        for id in gone.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.end(id);
        }
    }

    /// Marks a changed partition as dirty in the sessions that `concerns` selects. Calls `first` for each session in
    /// which it was not dirty yet.
    #[inline]
    pub fn notify(
        &mut self,
        id: TopicPartition,
        concerns: impl Fn(&Session) -> bool,
        mut first: impl FnMut(&Session, &FetchPartition),
    ) {
        for reader in self.readers.get(&id).into_iter().flatten() {
            if let Some(session) = self.sessions.get_mut(reader)
                && concerns(session)
                && session.mark_dirty(id)
            {
                first(session, &session.partitions[&id].fetch);
            }
        }
    }

    /// The sessions that read a partition, in the order in which they began.
    #[inline]
    pub fn readers(&self, id: TopicPartition) -> &[SessionId] {
        self.readers.get(&id).map_or(&[], |readers| readers)
    }

    /// Returns the session id to put in the response. If the session was temporary or has no partitions left, ends it
    /// and returns 0.
    #[inline]
    pub fn finish_fetch(&mut self, id: SessionId) -> i32 {
        match self.sessions.get(&id) {
            Some(session) if session.is_kept && !session.is_empty() => id.0,
            _ => {
                self.end(id);
                0
            }
        }
    }
}

impl Session {
    /// Adds or updates a partition, and marks it dirty. Returns true if it is new to the session.
    fn set(&mut self, fetch: FetchPartition) -> bool {
        let id = fetch.partition;
        if let Some(cached) = self.partitions.get_mut(&id) {
            cached.fetch = fetch;
            self.dirty.insert((cached.position, id));
            return false;
        }
        self.last_position += 1;
        let cached = CachedPartition {
            fetch,
            position: self.last_position,
            known: None,
        };
        self.partitions.insert(id, cached);
        self.dirty.insert((self.last_position, id));
        true
    }

    fn forget(&mut self, id: TopicPartition) {
        if let Some(cached) = self.partitions.remove(&id) {
            self.dirty.remove(&(cached.position, id));
        }
    }

    #[inline]
    fn mark_dirty(&mut self, id: TopicPartition) -> bool {
        let Some(cached) = self.partitions.get(&id) else {
            return false;
        };
        self.dirty.insert((cached.position, id))
    }

    #[cold]
    fn mark_all_dirty(&mut self) {
        let all = self.partitions.iter().map(|(id, cached)| (cached.position, *id));
        self.dirty.extend(all);
    }

    /// Denies access to the partitions of `topics` until the next fetch. Returns whether all of the session's
    /// partitions are denied.
    #[cold]
    pub fn deny(&mut self, topics: &[TopicId]) -> bool {
        self.denied = Some(topics.into());
        self.mark_all_dirty();
        self.partitions()
            .all(|partition| topics.binary_search(&partition.topic).is_ok())
    }

    pub fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        self.partitions.keys().copied()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// The fetch parameters that the session has cached for a partition.
    #[inline]
    pub fn cached(&self, id: TopicPartition) -> Option<&FetchPartition> {
        self.partitions.get(&id).map(|cached| &cached.fetch)
    }

    /// The fetch parameters of the dirty partitions, in read order.
    #[inline]
    pub fn dirty(&self) -> impl Iterator<Item = &FetchPartition> {
        self.dirty.iter().map(|(_, id)| &self.partitions[id].fetch)
    }

    /// Whether the next response is to a full fetch.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Returns and clears the full-fetch flag, so that later responses are incremental. For a full fetch, marks all
    /// partitions dirty.
    #[inline]
    pub fn take_is_full(&mut self) -> bool {
        let is_full = core::mem::take(&mut self.is_full);
        if is_full {
            self.mark_all_dirty();
        }
        is_full
    }

    /// Calls `read` for each dirty partition, in read order, with its fetch parameters and the bounds that the reader
    /// knows. Updates the session with the outcome that `read` returns.
    #[inline]
    pub fn respond(&mut self, mut read: impl FnMut(&FetchPartition, Option<LogBounds>) -> PartitionOutcome) {
        self.dirty.retain_mut(|(position, id)| {
            let Some(cached) = self.partitions.get_mut(id) else {
                return true;
            };
            let outcome = read(&cached.fetch, cached.known);
            cached.known = outcome.known;
            if outcome.has_records {
                self.last_position += 1;
                (cached.position, *position) = (self.last_position, self.last_position);
            }
            outcome.has_records || !outcome.is_settled
        });
    }

    /// An upper bound on the number of partitions in the next response.
    #[inline]
    pub fn dirty_count(&self) -> usize {
        self.dirty.len()
    }

    /// A copy to restore if the next response is throttled.
    #[cold]
    pub fn snapshot(&self) -> Box<Session> {
        Box::new(self.clone())
    }

    /// Clears the dirty mark of the partitions for which `is_settled` returns true. It gets the same arguments as
    /// `read` in [`Session::respond`].
    #[inline]
    pub fn settle(&mut self, mut is_settled: impl FnMut(&FetchPartition, Option<LogBounds>) -> bool) {
        self.dirty.retain(|(_, id)| {
            let cached = &self.partitions[id];
            !is_settled(&cached.fetch, cached.known)
        });
    }
}

fn unlist(readers: &mut IndexedMap<TopicPartition, Vec<SessionId>>, partition: TopicPartition, id: SessionId) {
    let Some(list) = readers.get_mut(&partition) else {
        return;
    };
    if let Ok(at) = list.binary_search(&id) {
        list.remove(at);
    }
    if list.is_empty() {
        readers.remove(&partition);
    }
}
