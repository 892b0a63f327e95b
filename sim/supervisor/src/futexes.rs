//! The table of threads that wait on futexes.

use crate::scheduler::ThreadId;

/// The identity of a futex.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Key {
    /// An address in a process, which is identified by its main thread.
    Private { process: ThreadId, address: u64 },
    /// A location in shared memory.
    Shared { file: (u64, u64), offset: u64 },
}

/// Matches every waiter.
pub(crate) const ANY_BITS: u32 = u32::MAX;

#[derive(Default)]
pub(crate) struct Futexes {
    /// In FIFO order.
    waiters: Vec<Waiter>,
}

struct Waiter {
    thread: ThreadId,
    key: Key,
    bits: u32,
}

impl Futexes {
    pub fn wait(&mut self, thread: ThreadId, key: Key, bits: u32) {
        self.waiters.push(Waiter { thread, key, bits });
    }

    pub fn is_waiting(&self, thread: ThreadId) -> bool {
        self.waiters.iter().any(|waiter| waiter.thread == thread)
    }

    /// The thread, address and bit mask of each waiter on a private futex, in FIFO order.
    pub fn private_waiters(&self) -> impl Iterator<Item = (ThreadId, u64, u32)> {
        self.waiters.iter().filter_map(|waiter| match waiter.key {
            Key::Private { address, .. } => Some((waiter.thread, address, waiter.bits)),
            Key::Shared { .. } => None,
        })
    }

    pub fn cancel(&mut self, thread: ThreadId) {
        self.waiters.retain(|waiter| waiter.thread != thread);
    }

    /// Removes up to `count` waiters that share a bit with `bits`.
    pub fn wake(&mut self, key: Key, bits: u32, count: usize) -> Vec<ThreadId> {
        self.take(count, |waiter| waiter.key == key && waiter.bits & bits != 0)
    }

    /// Removes all waiters on shared memory.
    pub fn wake_shared(&mut self) -> Vec<ThreadId> {
        self.take(usize::MAX, |waiter| matches!(waiter.key, Key::Shared { .. }))
    }

    /// Moves up to `count` waiters to the end of another queue, and returns their number.
    pub fn requeue(&mut self, from: Key, to: Key, count: usize) -> usize {
        let moved = self.waiters.extract_if(.., |waiter| waiter.key == from).take(count);
        let moved: Vec<Waiter> = moved.map(|waiter| Waiter { key: to, ..waiter }).collect();
        let count = moved.len();
        self.waiters.extend(moved);
        count
    }

    fn take(&mut self, count: usize, matches: impl Fn(&Waiter) -> bool) -> Vec<ThreadId> {
        let taken = self.waiters.extract_if(.., |waiter| matches(waiter)).take(count);
        taken.map(|waiter| waiter.thread).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(process: u32, address: u64) -> Key {
        let process = ThreadId(process);
        Key::Private { process, address }
    }

    #[test]
    fn the_longest_waiting_threads_of_one_futex_are_woken() {
        let mut futexes = Futexes::default();
        for (thread, key) in [(4, key(0, 8)), (9, key(7, 8)), (2, key(0, 8)), (3, key(0, 8))] {
            futexes.wait(ThreadId(thread), key, ANY_BITS);
        }
        assert_eq!(futexes.wake(key(0, 8), ANY_BITS, 2), [ThreadId(4), ThreadId(2)]);
        assert!(futexes.is_waiting(ThreadId(3)) && futexes.is_waiting(ThreadId(9)));
        futexes.cancel(ThreadId(3));
        assert_eq!(futexes.wake(key(0, 8), ANY_BITS, 2), []);
    }

    #[test]
    fn bits_select_waiters() {
        let mut futexes = Futexes::default();
        futexes.wait(ThreadId(1), key(0, 8), 0b01);
        futexes.wait(ThreadId(2), key(0, 8), 0b10);
        assert_eq!(futexes.wake(key(0, 8), 0b10, 9), [ThreadId(2)]);
    }

    #[test]
    fn requeued_threads_wait_after_the_others() {
        let mut futexes = Futexes::default();
        for (thread, address) in [(1, 8), (2, 8), (3, 16)] {
            futexes.wait(ThreadId(thread), key(0, address), ANY_BITS);
        }
        assert_eq!(futexes.requeue(key(0, 8), key(0, 16), 1), 1);
        assert_eq!(futexes.wake(key(0, 16), ANY_BITS, 9), [ThreadId(3), ThreadId(1)]);
        assert!(futexes.is_waiting(ThreadId(2)));
    }
}
