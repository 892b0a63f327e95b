//! The event queue, ordered by time and then by the order of scheduling.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// The capacity of the `soon` list.
const SOON: usize = 128;
/// How far ahead an event in `soon` may be, in nanoseconds. Distant timers would otherwise fill the list permanently.
const HORIZON: u64 = 10_000_000;

/// The pending events. Most are messages that arrive before any timer fires, and each of those would have to sift all
/// the way up and down a heap. So events that are due soon go into a short sorted list instead.
pub(super) struct Queue<E> {
    /// Sorted with the latest event first.
    soon: Vec<Scheduled<E>>,
    later: BinaryHeap<Scheduled<E>>,
    sequence: u64,
    /// The time of the event that was popped last.
    now: u64,
}

/// A queued event. The ordering is reversed, so that the earliest event is at the top of the max-heap.
struct Scheduled<E> {
    time: u64,
    /// The number of events scheduled before this one, which breaks ties.
    sequence: u64,
    event: E,
}

impl<E> Scheduled<E> {
    fn key(&self) -> u128 {
        u128::from(self.time) << 64 | u128::from(self.sequence)
    }
}

impl<E> Ord for Scheduled<E> {
    fn cmp(&self, other: &Self) -> Ordering {
        other.key().cmp(&self.key())
    }
}

impl<E> PartialOrd for Scheduled<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> PartialEq for Scheduled<E> {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl<E> Eq for Scheduled<E> {}

impl<E> Queue<E> {
    pub(super) fn new() -> Queue<E> {
        Queue {
            soon: Vec::with_capacity(SOON),
            later: BinaryHeap::new(),
            sequence: 0,
            now: 0,
        }
    }

    /// Schedules `event`. Events with the same time are popped in the order in which they were pushed.
    pub(super) fn push(&mut self, time: u64, event: E) {
        let sequence = self.sequence;
        self.sequence += 1;
        let scheduled = Scheduled { time, sequence, event };
        if self.soon.len() == SOON || time.saturating_sub(self.now) > HORIZON {
            return self.later.push(scheduled);
        }
        let later = self.soon.iter().rposition(|other| other.time > time);
        self.soon.insert(later.map_or(0, |index| index + 1), scheduled);
    }

    /// Gives each event the time that `new_time` returns for it.
    pub(super) fn reschedule(&mut self, new_time: impl Fn(u64, &E) -> u64) {
        let mut all = std::mem::take(&mut self.later).into_vec();
        all.append(&mut self.soon);
        for scheduled in &mut all {
            scheduled.time = new_time(scheduled.time, &scheduled.event);
        }
        self.later = all.into();
    }

    /// The time of the next event.
    pub(super) fn next_time(&self) -> Option<u64> {
        self.soon.last().max(self.later.peek()).map(|first| first.time)
    }

    /// Takes the next event.
    #[inline]
    pub(super) fn pop(&mut self) -> Option<(u64, E)> {
        let first = match self.soon.last() > self.later.peek() {
            true => self.soon.pop(),
            false => self.later.pop(),
        }?;
        self.now = first.time;
        Some((first.time, first.event))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn events_come_by_time_and_then_in_the_order_of_scheduling() {
        let mut queue = Queue::new();
        for (time, name) in [(5, "c"), (1, "a"), (5, "d"), (3, "b"), (5, "e")] {
            queue.push(time, name);
        }
        let order: Vec<_> = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, [(1, "a"), (3, "b"), (5, "c"), (5, "d"), (5, "e")]);
    }

    proptest! {
            /// Most steps are pushes, so that the `soon` list overflows.
            #[test]
            fn it_behaves_like_a_sorted_set(steps in prop::collection::vec(prop::option::weighted(0.7, 0..40_u64), 0..200)) {
                let (mut queue, mut model) = (Queue::new(), BTreeSet::new());
                for (number, step) in steps.into_iter().enumerate() {
                    match step {
                        Some(time) => {
    let time = time * HORIZON / 36;
                            queue.push(time, number);
                            model.insert((time, number));
                        }
                        None => prop_assert_eq!(queue.pop(), model.pop_first()),
                    }
                    prop_assert_eq!(queue.next_time(), model.first().map(|(time, _)| *time));
                }
            }
        }
}
