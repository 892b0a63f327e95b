//! The fetcher's side of fetch sessions (KIP-227; Kafka `FetchSessionHandler`): the broker remembers what is being
//! fetched, so requests and responses list only the partitions that changed.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::protocol::{ErrorCode, FetchMetadata, FetchPartition, FetchResponse};
use crate::sorted::{IndexedMap, SortedMap, SortedSet, sort_by_key};
use crate::types::TopicPartition;

/// The partitions that one fetcher reads from one broker, and the changes that the broker has not been told yet.
#[derive(Debug)]
pub(crate) struct FetchSession {
    next: FetchMetadata,
    partitions: IndexedMap<TopicPartition, SessionPartition>,
    last_order: u64,
    /// The saved `fetch_order` of each temporarily suspended partition.
    suspended: SortedMap<TopicPartition, u64>,
    changed: SortedSet<TopicPartition>,
    forgotten: SortedSet<TopicPartition>,
}

#[derive(Debug)]
struct SessionPartition {
    fetch: FetchPartition,
    /// Increases each time the partition returns records. A full fetch lists the lowest first, so that no partition
    /// starves.
    fetch_order: u64,
}

/// The fields of a fetch request that the session determines.
#[derive(Debug)]
pub(crate) struct FetchContents {
    pub metadata: FetchMetadata,
    pub partitions: Vec<FetchPartition>,
    pub forgotten: Box<[TopicPartition]>,
}

impl Default for FetchSession {
    fn default() -> Self {
        FetchSession {
            next: FetchMetadata::INITIAL,
            partitions: IndexedMap::new(),
            last_order: 0,
            suspended: SortedMap::new(),
            changed: SortedSet::new(),
            forgotten: SortedSet::new(),
        }
    }
}

impl FetchSession {
    /// Adds a partition to the session or updates its fetch parameters, starting with the next fetch.
    pub fn set(&mut self, fetch: FetchPartition) {
        let id = fetch.partition;
        match self.partitions.get_mut(&id) {
            Some(requested) if requested.fetch == fetch => return,
            Some(requested) => requested.fetch = fetch,
            None => {
                let fetch_order = self.suspended.remove(&id).unwrap_or(self.last_order);
                self.partitions.insert(id, SessionPartition { fetch, fetch_order });
                self.forgotten.remove(&id);
            }
        }
        self.changed.insert(id);
    }

    /// Removes a partition from the session, starting with the next fetch.
    pub fn forget(&mut self, id: TopicPartition) {
        if self.partitions.remove(&id).is_some() {
            self.changed.remove(&id);
            self.forgotten.insert(id);
        }
    }

    /// Removes a partition but keeps its position in the fetch order, as Kafka's `PartitionStates` does for a throttled
    /// partition.
    pub fn suspend(&mut self, id: TopicPartition) {
        if let Some(requested) = self.partitions.get(&id) {
            self.suspended.insert(id, requested.fetch_order);
        }
        self.forget(id);
    }

    /// Removes every partition for which the predicate returns false, starting with the next fetch.
    pub fn retain(&mut self, mut requested: impl FnMut(TopicPartition) -> bool) {
        let gone = self.partitions.keys().copied().filter(|id| !requested(*id));
        for id in gone.collect::<Vec<_>>() {
            self.forget(id);
        }
    }

    #[inline]
    pub fn get(&self, id: TopicPartition) -> Option<&FetchPartition> {
        self.partitions.get(&id).map(|requested| &requested.fetch)
    }

    #[cfg(test)]
    pub fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        self.partitions.keys().copied()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Builds the contents of the next fetch. Only one fetch may be in flight at a time.
    pub fn next_fetch(&mut self) -> FetchContents {
        let forgotten = core::mem::take(&mut self.forgotten);
        let (partitions, forgotten) = if self.next.is_full() {
            let mut all: Vec<&SessionPartition> = self.partitions.values().collect();
            sort_by_key(&mut all, |requested| requested.fetch_order);
            let all = all.into_iter().map(|requested| requested.fetch.clone());
            (all.collect(), Box::default())
        } else {
            let changed = self.changed.iter().map(|id| self.partitions[id].fetch.clone());
            (changed.collect(), forgotten.into_iter().collect())
        };
        self.changed.clear();
        FetchContents {
            metadata: self.next,
            partitions,
            forgotten,
        }
    }

    /// Updates the session from a fetch response. Returns false if the response's partition data must be ignored, in
    /// which case the next fetch is a full one.
    pub fn on_response(&mut self, response: &FetchResponse) -> bool {
        let sent = self.next;
        let (next, is_usable) = match response.error {
            // The broker keeps no session for a full fetch that it throttles.
            ErrorCode::None if sent.is_full() && response.throttle_time_ms > 0 => (FetchMetadata::INITIAL, false),
            ErrorCode::None if self.matches_response(response) => {
                let next = match response.session_id {
                    0 => FetchMetadata::INITIAL,
                    session_id => sent.next(session_id),
                };
                (next, true)
            }
            ErrorCode::FetchSessionIdNotFound => (FetchMetadata::INITIAL, false),
            _ => (sent.replace(), false),
        };
        self.next = next;
        for reply in response.partitions.iter().filter(|reply| !reply.records.is_empty()) {
            if let Some(requested) = self.partitions.get_mut(&reply.partition) {
                self.last_order += 1;
                requested.fetch_order = self.last_order;
            }
        }
        is_usable
    }

    /// Handles a lost request or response. The broker's session state is now unknown, so the next fetch is a full one.
    pub fn on_lost(&mut self) {
        self.next = self.next.replace();
    }

    /// Whether the response lists only partitions of the session and, for a full fetch, all of them.
    fn matches_response(&self, response: &FetchResponse) -> bool {
        let known = |id: TopicPartition| self.partitions.contains_key(&id);
        let returned = &response.partitions;
        let is_complete = !self.next.is_full() || returned.len() == self.partitions.len();
        is_complete && returned.iter().all(|reply| known(reply.partition))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::fixtures;
    use crate::protocol::FetchPartitionResponse;
    use crate::types::{Offset, TopicId};

    fn id(partition: i32) -> TopicPartition {
        TopicPartition::new(TopicId(7), partition)
    }

    fn fetch(partition: i32, offset: i64) -> FetchPartition {
        FetchPartition {
            log_start_offset: Offset(-1),
            ..fixtures::fetch_partition(id(partition), Offset(offset), 1)
        }
    }

    fn reply(error: ErrorCode, session_id: i32, partitions: &[i32]) -> FetchResponse {
        let nothing = |partition: &i32| FetchPartitionResponse::error(id(*partition), ErrorCode::None);
        FetchResponse {
            throttle_time_ms: 0,
            error,
            session_id,
            partitions: partitions.iter().map(nothing).collect(),
        }
    }

    /// A fetch request as `((session id, epoch), [(partition, offset)], forgotten partitions)`.
    type Sent = ((i32, i32), Vec<(i32, i64)>, Vec<i32>);

    fn sent(session: &mut FetchSession) -> Sent {
        let contents = session.next_fetch();
        let partitions = contents.partitions.iter();
        (
            (contents.metadata.session_id, contents.metadata.epoch),
            partitions
                .map(|fetch| (fetch.partition.partition.0, fetch.fetch_offset.0))
                .collect(),
            contents.forgotten.iter().map(|id| id.partition.0).collect(),
        )
    }

    /// An established session with id 9, for partitions 0 and 1.
    fn established() -> FetchSession {
        let mut session = FetchSession::default();
        session.set(fetch(0, 5));
        session.set(fetch(1, 6));
        assert_eq!(sent(&mut session), ((0, 0), vec![(0, 5), (1, 6)], vec![]));
        assert!(session.on_response(&reply(ErrorCode::None, 9, &[0, 1])));
        session
    }

    /// The cases of Kafka's `FetchSessionHandlerTest`.
    #[test]
    fn within_a_session_only_changes_are_named() {
        let mut session = established();
        session.set(fetch(1, 6));
        assert_eq!(sent(&mut session), ((9, 1), vec![], vec![]), "nothing is new");
        assert!(session.on_response(&reply(ErrorCode::None, 9, &[])));
        session.set(fetch(1, 7));
        session.set(fetch(2, 0));
        session.forget(id(0));
        session.forget(id(8));
        assert_eq!(sent(&mut session), ((9, 2), vec![(1, 7), (2, 0)], vec![0]));
        assert!(session.on_response(&reply(ErrorCode::None, 9, &[2])));
        session.forget(id(1));
        session.set(fetch(1, 7));
        assert_eq!(
            sent(&mut session),
            ((9, 3), vec![(1, 7)], vec![]),
            "it came back in time"
        );
        assert!(session.on_response(&reply(ErrorCode::None, 9, &[])));
        session.retain(|of| of != id(2));
        assert_eq!(sent(&mut session), ((9, 4), vec![], vec![2]));
    }

    #[test]
    fn what_the_broker_may_not_know_is_named_again() {
        let all = || vec![(0, 5), (1, 6)];
        let rows = [
            ("the session ended", Some(reply(ErrorCode::None, 0, &[])), (0, 0), true),
            (
                "the broker forgot it",
                Some(reply(ErrorCode::FetchSessionIdNotFound, 0, &[])),
                (0, 0),
                false,
            ),
            (
                "the broker counts otherwise",
                Some(reply(ErrorCode::InvalidFetchSessionEpoch, 0, &[])),
                (9, 0),
                false,
            ),
            (
                "another error",
                Some(reply(ErrorCode::UnknownServerError, 0, &[])),
                (9, 0),
                false,
            ),
            (
                "a partition that is not of the session",
                Some(reply(ErrorCode::None, 9, &[2])),
                (9, 0),
                false,
            ),
            ("the connection was lost", None, (9, 0), false),
        ];
        for (row, response, next, is_usable) in rows {
            let mut session = established();
            assert_eq!(sent(&mut session).0, (9, 1), "{row}");
            match response {
                Some(response) => assert_eq!(session.on_response(&response), is_usable, "{row}"),
                None => session.on_lost(),
            }
            assert_eq!(sent(&mut session), (next, all(), vec![]), "{row}");
        }
    }

    #[test]
    fn a_full_answer_names_all_and_a_broker_without_sessions_is_asked_in_full() {
        let mut session = FetchSession::default();
        session.set(fetch(0, 5));
        session.set(fetch(1, 6));
        for _ in 0..2 {
            assert_eq!(sent(&mut session), ((0, 0), vec![(0, 5), (1, 6)], vec![]));
            assert!(session.on_response(&reply(ErrorCode::None, 0, &[0, 1])));
        }
        assert_eq!(sent(&mut session).0, (0, 0));
        assert!(!session.on_response(&reply(ErrorCode::None, 9, &[0])));
        assert_eq!(sent(&mut session), ((0, 0), vec![(0, 5), (1, 6)], vec![]));
    }

    #[test]
    fn epochs_go_round() {
        let before = FetchMetadata {
            session_id: 9,
            epoch: i32::MAX,
        };
        assert_eq!(before.next(9).epoch, 1);
        assert_eq!(FetchMetadata::INITIAL.next(9).epoch, 1);
    }
}
