//! Requests that wait (Kafka's purgatory): until when, and at which partition for what.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::machine::{ConnectionId, Instant, ReplyTo};
use crate::replica::partition_map::PartitionMap;
use crate::sorted::SortedMap;
use crate::types::{Offset, TopicPartition};

/// How many of the newest requests are tried before the others are searched.
const NEWEST: usize = 8;

/// Names one parked request. Ids are ordered by the time at which their requests are given up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct ParkedId {
    deadline: Instant,
    /// Counts the requests as they come.
    number: u64,
}

/// Requests in the order of their ids. Most leave near an end: they are answered at once, or expire.
pub(super) struct Parked<T> {
    requests: VecDeque<(ParkedId, T)>,
    count: u64,
}

impl<T> Default for Parked<T> {
    fn default() -> Self {
        Parked {
            requests: VecDeque::new(),
            count: 0,
        }
    }
}

impl<T> Parked<T> {
    /// Parks a request until `deadline`.
    pub fn insert(&mut self, deadline: Instant, request: T) -> ParkedId {
        self.count += 1;
        let number = self.count;
        let id = ParkedId { deadline, number };
        if self.requests.back().is_none_or(|(last, _)| *last < id) {
            self.requests.push_back((id, request));
        } else {
            let index = self.requests.partition_point(|(other, _)| *other < id);
            self.requests.insert(index, (id, request));
        }
        id
    }

    #[inline]
    fn index_of(&self, id: ParkedId) -> Option<usize> {
        let len = self.requests.len();
        for index in (len.saturating_sub(NEWEST)..len).rev() {
            if self.requests[index].0.number == id.number {
                return Some(index);
            }
        }
        self.requests.binary_search_by_key(&id, |(other, _)| *other).ok()
    }

    #[inline]
    pub fn get(&self, id: ParkedId) -> Option<&T> {
        Some(&self.requests[self.index_of(id)?].1)
    }

    pub fn get_mut(&mut self, id: ParkedId) -> Option<&mut T> {
        let index = self.index_of(id)?;
        Some(&mut self.requests[index].1)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.requests.iter_mut().map(|(_, request)| request)
    }

    /// Takes a request out.
    pub fn remove(&mut self, id: ParkedId) -> Option<T> {
        self.requests.remove(self.index_of(id)?).map(|(_, request)| request)
    }

    /// Takes out those for which `gone` holds.
    pub fn discard(&mut self, mut gone: impl FnMut(&T) -> bool) {
        self.requests.retain(|(_, request)| !gone(request));
    }

    /// Takes out those for which `is_done` holds, in the order in which they came.
    pub fn take_done(&mut self, mut is_done: impl FnMut(&T) -> bool) -> Vec<T> {
        let done = self.requests.iter().filter(|(_, request)| is_done(request));
        let by_number: SortedMap<u64, ParkedId> = done.map(|(id, _)| (id.number, *id)).collect();
        by_number.into_values().filter_map(|id| self.remove(id)).collect()
    }

    /// Takes out the next request whose time has come.
    pub fn next_expired(&mut self, now: Instant) -> Option<T> {
        if self.deadline()? > now {
            return None;
        }
        self.requests.pop_front().map(|(_, request)| request)
    }

    /// When the next request is given up.
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        self.requests.front().map(|(first, _)| first.deadline)
    }
}

/// Who waits at one partition for which offset, ascending.
#[derive(Default)]
struct AppendQueue(VecDeque<(Offset, ParkedId)>);

impl AppendQueue {
    /// `request` waits until everything below `required` is there.
    fn push(&mut self, required: Offset, request: ParkedId) {
        let behind = self.0.iter().rposition(|(other, _)| *other <= required);
        self.0.insert(behind.map_or(0, |at| at + 1), (required, request));
    }

    /// The next request that waits for nothing above `reached`.
    #[inline]
    fn pop_reached(&mut self, reached: Offset) -> Option<ParkedId> {
        let (required, _) = self.0.front()?;
        if *required > reached {
            return None;
        }
        self.0.pop_front().map(|(_, request)| request)
    }
}

/// Who waits for what at which partition.
#[derive(Default)]
pub(super) struct Waiting(PartitionMap<AppendQueue>);

impl Waiting {
    /// `request` waits until everything below `required` is there.
    pub fn push(&mut self, partition: TopicPartition, required: Offset, request: ParkedId) {
        let queue = self.0.get_or_insert_with(partition, AppendQueue::default);
        queue.push(required, request);
    }

    /// The next request that waits for nothing above `reached`.
    #[inline]
    pub fn pop_reached(&mut self, partition: TopicPartition, reached: Offset) -> Option<ParkedId> {
        self.0.get_mut(&partition)?.pop_reached(reached)
    }

    /// Every request that waits there, ascending by what it waits for.
    pub fn drain(&mut self, partition: TopicPartition) -> Vec<ParkedId> {
        let queue = self.0.remove(&partition).unwrap_or_default();
        queue.0.into_iter().map(|(_, request)| request).collect()
    }
}

/// True if the request came over this connection.
pub(super) fn came_over(reply_to: &ReplyTo, connection: ConnectionId) -> bool {
    reply_to.connection == connection
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn the_first_deadline_is_that_of_a_request_that_still_waits() {
        let mut parked = Parked::default();
        parked.insert(Instant(10), 'a');
        let second = parked.insert(Instant(5), 'b');
        assert_eq!(parked.deadline(), Some(Instant(5)));
        assert_eq!(parked.remove(second), Some('b'));
        assert_eq!(parked.deadline(), Some(Instant(10)));
        assert_eq!(parked.next_expired(Instant(9)), None);
        assert_eq!(parked.next_expired(Instant(10)), Some('a'));
        assert_eq!(parked.deadline(), None);
    }

    #[test]
    fn requests_leave_the_queue_in_the_order_of_their_offsets() {
        let mut parked = Parked::default();
        let ids: Vec<ParkedId> = (0..4).map(|_| parked.insert(Instant(0), ())).collect();
        let at = TopicPartition::CLUSTER_METADATA;
        let mut waiting = Waiting::default();
        for (offset, id) in [(10, ids[0]), (20, ids[1]), (5, ids[2]), (20, ids[3])] {
            waiting.push(at, Offset(offset), id);
        }
        assert_eq!(waiting.pop_reached(at, Offset(4)), None);
        assert_eq!(waiting.pop_reached(at, Offset(10)), Some(ids[2]));
        assert_eq!(waiting.pop_reached(at, Offset(10)), Some(ids[0]));
        assert_eq!(waiting.pop_reached(at, Offset(19)), None);
        assert_eq!(waiting.drain(at), [ids[1], ids[3]]);
        assert_eq!(waiting.drain(at), []);
    }
}
