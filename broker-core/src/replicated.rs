//! Holds back the replies of a replicated state machine until the state that they reflect is committed.
//!
//! The controller and the coordinators make decisions from the state at the end of their log. They append each decision
//! and replay it at once, so that the next decision sees it. [`Replies`] holds every reply until the log is committed
//! that far. This includes decisions that wrote nothing, since they may have read uncommitted state.

use alloc::collections::VecDeque;

use crate::machine::Instant;
use crate::types::Offset;

/// Replies that wait for a commit, in the order in which they were decided.
///
/// Invariant: the `end` offsets of the waiting replies never decrease, and all are above `committed_end`.
#[derive(Debug)]
pub struct Replies<T> {
    waiting: VecDeque<Waiting<T>>,
    committed_end: Offset,
}

#[derive(Debug)]
struct Waiting<T> {
    end: Offset,
    give_up_at: Option<Instant>,
    reply: T,
}

impl<T> Replies<T> {
    /// An empty queue for a log that is committed up to `committed_end` (exclusive).
    pub fn new(committed_end: Offset) -> Replies<T> {
        Replies {
            waiting: VecDeque::new(),
            committed_end,
        }
    }

    /// Holds a reply until everything below `end` is committed, or until `give_up_at`. Returns the reply at once if
    /// `end` is already committed.
    ///
    /// # Panics
    /// If `end` is below that of an earlier waiting reply. A leader's log end never decreases.
    #[must_use = "what is given back is to be sent"]
    pub fn hold(&mut self, end: Offset, give_up_at: Option<Instant>, reply: T) -> Option<T> {
        if end <= self.committed_end {
            return Some(reply);
        }
        let last = self.waiting.back().map_or(end, |last| last.end);
        assert!(last <= end, "a reply at {end} behind one at {last}");
        self.waiting.push_back(Waiting { end, give_up_at, reply });
        None
    }

    /// Records that everything below `end` is committed. Collect the released replies with [`Replies::next_committed`].
    pub fn commit(&mut self, end: Offset) {
        self.committed_end = self.committed_end.max(end);
    }

    /// Removes the next reply whose offset is committed.
    pub fn next_committed(&mut self) -> Option<T> {
        let first = self.waiting.front()?;
        let is_committed = first.end <= self.committed_end;
        is_committed.then(|| self.waiting.pop_front().expect("it was just there").reply)
    }

    /// Removes the next reply that has timed out.
    pub fn next_expired(&mut self, now: Instant) -> Option<T> {
        let is_late = |waiting: &Waiting<T>| waiting.give_up_at.is_some_and(|at| at <= now);
        let index = self.waiting.iter().position(is_late)?;
        self.waiting.remove(index).map(|waiting| waiting.reply)
    }

    /// Removes all replies, for use when leadership is lost.
    pub fn drain(&mut self) -> impl Iterator<Item = T> + '_ {
        self.waiting.drain(..).map(|waiting| waiting.reply)
    }

    /// Drops the replies whose recipients are gone.
    pub fn discard(&mut self, mut is_gone: impl FnMut(&T) -> bool) {
        self.waiting.retain(|waiting| !is_gone(&waiting.reply));
    }

    /// When the next reply times out.
    pub fn deadline(&self) -> Option<Instant> {
        self.waiting.iter().filter_map(|waiting| waiting.give_up_at).min()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    fn committed(replies: &mut Replies<char>) -> Vec<char> {
        core::iter::from_fn(|| replies.next_committed()).collect()
    }

    #[test]
    fn replies_leave_in_order_once_committed() {
        let mut replies = Replies::new(Offset(5));
        assert_eq!(replies.hold(Offset(5), None, 'a'), Some('a'), "committed already");
        for (end, reply) in [(6, 'b'), (8, 'c'), (8, 'd'), (9, 'e')] {
            assert_eq!(replies.hold(Offset(end), None, reply), None);
        }
        for (end, left) in [(5, ""), (7, "b"), (6, ""), (8, "cd")] {
            replies.commit(Offset(end));
            assert_eq!(committed(&mut replies), left.chars().collect::<Vec<_>>(), "at {end}");
        }
        assert_eq!(replies.drain().collect::<Vec<_>>(), ['e']);
    }

    #[test]
    fn replies_are_given_up_or_forgotten() {
        let mut replies = Replies::new(Offset(0));
        for (at, reply) in [(20, 'b'), (10, 'a'), (30, 'c')] {
            assert_eq!(replies.hold(Offset(1), Some(Instant(at)), reply), None);
        }
        assert_eq!(replies.deadline(), Some(Instant(10)));
        assert_eq!(replies.next_expired(Instant(9)), None);
        assert_eq!(replies.next_expired(Instant(10)), Some('a'));
        assert_eq!(replies.next_expired(Instant(10)), None);
        replies.discard(|reply| *reply == 'b');
        assert_eq!(replies.deadline(), Some(Instant(30)));
        replies.commit(Offset(1));
        assert_eq!(committed(&mut replies), ['c']);
        assert_eq!(replies.deadline(), None);
    }

    #[test]
    #[should_panic(expected = "a reply at 3 behind one at 4")]
    fn ends_do_not_fall() {
        let mut replies = Replies::new(Offset(0));
        assert_eq!(replies.hold(Offset(4), None, 'a'), None);
        let _ = replies.hold(Offset(3), None, 'b');
    }
}
