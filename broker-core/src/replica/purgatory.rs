//! Delayed requests (Kafka's purgatory): their deadlines, and the offsets that they wait for.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::machine::{ConnectionId, Instant, ReplyTo};
use crate::replica::partition_map::PartitionMap;
use crate::sorted::SortedMap;
use crate::types::{Offset, TopicPartition};

/// Identifies a parked request. Ids are ordered by deadline.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct ParkedId {
    deadline: Instant,
    /// The request's sequence number, in arrival order.
    number: u64,
    /// The request's index in [`Parked::slots`].
    slot: usize,
}

/// Requests that wait until a deadline. Requests are large, so they stay in fixed slots and only their ids are sorted.
pub(super) struct Parked<T> {
    ids: VecDeque<ParkedId>,
    /// Each request is stored with its sequence number, because slots are reused.
    slots: Vec<Option<(u64, T)>>,
    free_slots: Vec<usize>,
    count: u64,
}

impl<T> Default for Parked<T> {
    fn default() -> Self {
        Parked {
            ids: VecDeque::new(),
            slots: Vec::new(),
            free_slots: Vec::new(),
            count: 0,
        }
    }
}

impl<T> Parked<T> {
    /// Parks a request until `deadline`.
    pub fn insert(&mut self, deadline: Instant, request: T) -> ParkedId {
        self.count += 1;
        let number = self.count;
        let slot = self.free_slots.pop().unwrap_or(self.slots.len());
        if slot == self.slots.len() {
            self.slots.push(None);
        }
        self.slots[slot] = Some((number, request));
        let id = ParkedId { deadline, number, slot };
        if self.ids.back().is_none_or(|last| *last < id) {
            self.ids.push_back(id);
        } else {
            self.ids.insert(self.ids.partition_point(|other| *other < id), id);
        }
        id
    }

    #[inline]
    pub fn get(&self, id: ParkedId) -> Option<&T> {
        let (number, request) = self.slots[id.slot].as_ref()?;
        (*number == id.number).then_some(request)
    }

    pub fn get_mut(&mut self, id: ParkedId) -> Option<&mut T> {
        let (number, request) = self.slots[id.slot].as_mut()?;
        (*number == id.number).then_some(request)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.slots.iter_mut().flatten().map(|(_, request)| request)
    }

    pub fn remove(&mut self, id: ParkedId) -> Option<T> {
        let (_, request) = self.slots[id.slot].take_if(|(number, _)| *number == id.number)?;
        self.free_slots.push(id.slot);
        if self.ids.back().is_some_and(|last| last.number == id.number) {
            self.ids.pop_back();
        } else {
            self.ids.remove(self.ids.partition_point(|other| *other < id));
        }
        Some(request)
    }

    /// Drops the requests for which `gone` returns true.
    pub fn discard(&mut self, gone: impl FnMut(&T) -> bool) {
        self.take_done(gone);
    }

    /// Removes and returns the requests for which `is_done` returns true, in arrival order.
    pub fn take_done(&mut self, mut is_done: impl FnMut(&T) -> bool) -> Vec<T> {
        let done = self.ids.iter().filter(|id| self.get(**id).is_some_and(&mut is_done));
        let by_number: SortedMap<u64, ParkedId> = done.map(|id| (id.number, *id)).collect();
        by_number.into_values().filter_map(|id| self.remove(id)).collect()
    }

    /// Removes and returns the next request whose deadline has passed.
    pub fn next_expired(&mut self, now: Instant) -> Option<T> {
        let first = self.ids.front().filter(|first| first.deadline <= now)?;
        self.remove(*first)
    }

    /// The earliest deadline.
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        self.ids.front().map(|first| first.deadline)
    }
}

/// The requests that wait on one partition, sorted by the offset that each requires.
#[derive(Default)]
struct AppendQueue(VecDeque<(Offset, ParkedId)>);

impl AppendQueue {
    /// Queues `request` until the partition reaches the offset `required`.
    fn push(&mut self, required: Offset, request: ParkedId) {
        let behind = self.0.iter().rposition(|(other, _)| *other <= required);
        self.0.insert(behind.map_or(0, |at| at + 1), (required, request));
    }

    /// Pops the next request whose required offset is at most `reached`.
    #[inline]
    fn pop_reached(&mut self, reached: Offset) -> Option<ParkedId> {
        let (required, _) = self.0.front()?;
        if *required > reached {
            return None;
        }
        self.0.pop_front().map(|(_, request)| request)
    }
}

/// The [`AppendQueue`] of each partition.
#[derive(Default)]
pub(super) struct Waiting {
    queues: PartitionMap<AppendQueue>,
    /// The total length of all queues. It is usually 0, which saves the lookup of a queue.
    len: usize,
}

impl Waiting {
    /// Queues `request` until `partition` reaches the offset `required`.
    pub fn push(&mut self, partition: TopicPartition, required: Offset, request: ParkedId) {
        let queue = self.queues.get_or_insert_with(partition, AppendQueue::default);
        queue.push(required, request);
        self.len += 1;
    }

    /// Pops the partition's next request whose required offset is at most `reached`.
    #[inline]
    pub fn pop_reached(&mut self, partition: TopicPartition, reached: Offset) -> Option<ParkedId> {
        if self.len == 0 {
            return None;
        }
        let request = self.queues.get_mut(&partition)?.pop_reached(reached)?;
        self.len -= 1;
        Some(request)
    }

    /// Removes all requests that wait on `partition`, in order of their required offsets.
    pub fn drain(&mut self, partition: TopicPartition) -> Vec<ParkedId> {
        let queue = self.queues.remove(&partition).unwrap_or_default();
        self.len -= queue.0.len();
        queue.0.into_iter().map(|(_, request)| request).collect()
    }
}

/// Whether the request arrived on `connection`.
pub(super) fn arrived_on(reply_to: &ReplyTo, connection: ConnectionId) -> bool {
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
    fn an_old_id_does_not_name_the_request_that_has_taken_its_slot() {
        let mut parked = Parked::default();
        let old = parked.insert(Instant(10), 'a');
        parked.remove(old);
        let new = parked.insert(Instant(10), 'b');
        assert_eq!(old.slot, new.slot);
        assert_eq!(parked.get(old), None);
        assert_eq!(parked.get_mut(old), None);
        assert_eq!(parked.remove(old), None);
        assert_eq!(parked.get(new), Some(&'b'));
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
