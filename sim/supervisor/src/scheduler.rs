//! Decides which thread runs next. The scheduler knows when each thread is due, but not what it is waiting for.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::clock::{MICROSECOND, MILLISECOND, NEVER, Nanos};

/// Deadlines are rounded up to a multiple of this, like Linux's default timer slack. Threads that become due together
/// then race.
const SLACK: Nanos = 50 * MICROSECOND;
/// The virtual time that a thread may use without waiting for at least [`MIN_REST`].
const QUANTUM: Nanos = MILLISECOND;
/// The shortest wait that counts as a rest, which resets a thread's used time and backoff.
const MIN_REST: Nanos = 200 * MICROSECOND;
/// A thread that has used its [`QUANTUM`] is delayed, twice as long each time, up to this limit. Without the delays, a
/// polling loop would keep virtual time from advancing faster than real time.
const MAX_BACKOFF: Nanos = 10 * MILLISECOND;
/// The approximate CPU time needed to detect a spinning thread. It is added to the thread's time spun, so that an
/// endless loop soon reaches the busy limit even if signals keep interrupting it and it must be detected again.
const SPIN_COST: Nanos = 50 * MILLISECOND;
/// The longest delay before a spinning thread runs again.
const MAX_SPIN_DELAY: Nanos = 100 * MILLISECOND;
/// At each system call, the running thread yields to another due thread with a probability of one in this many.
const PREEMPT_ONE_IN: u32 = 8;

/// Threads are numbered in the order of their creation, which is the same in every run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct ThreadId(pub u32);

pub(crate) struct Scheduler {
    /// Sorted by id.
    threads: Vec<Entry>,
    random: ChaCha8Rng,
    /// The thread that runs next, overriding the random choice.
    urgent: Option<ThreadId>,
    runs_urgently: bool,
}

#[derive(Default)]
struct Entry {
    id: ThreadId,
    due: Nanos,
    is_paused: bool,
    /// When the thread's current wait began.
    waiting_since: Option<Nanos>,
    /// How much of its [`QUANTUM`] the thread has used.
    used: Nanos,
    backoff: Nanos,
    /// When the thread's latest spin began.
    spinning_since: Nanos,
    /// How long the thread has spun since its last rest.
    spun: Nanos,
}

impl Scheduler {
    pub fn new(seed: u64) -> Scheduler {
        Scheduler {
            threads: Vec::new(),
            random: ChaCha8Rng::seed_from_u64(seed),
            urgent: None,
            runs_urgently: false,
        }
    }

    pub fn reseed(&mut self, seed: u64) {
        self.random = ChaCha8Rng::seed_from_u64(seed);
    }

    /// Adds a thread that is due immediately. `id` must be higher than all earlier ids.
    pub fn add(&mut self, id: ThreadId) {
        self.threads.push(Entry { id, ..Entry::default() });
    }

    pub fn remove(&mut self, id: ThreadId) {
        self.threads.retain(|entry| entry.id != id);
        self.urgent.take_if(|urgent| *urgent == id);
    }

    /// Blocks the thread until it is woken, or until `deadline`.
    pub fn wait(&mut self, id: ThreadId, now: Nanos, deadline: Nanos) {
        let entry = self.entry(id);
        entry.due = deadline.checked_next_multiple_of(SLACK).unwrap_or(NEVER);
        entry.waiting_since.get_or_insert(now);
    }

    pub fn begin_spin(&mut self, id: ThreadId, now: Nanos) {
        let entry = self.entry(id);
        entry.spinning_since = now;
        entry.spun += SPIN_COST;
        self.spin(id, now);
    }

    /// Delays a spinning thread by an eighth of the time that its spin has lasted so far.
    pub fn spin(&mut self, id: ThreadId, now: Nanos) {
        let entry = self.entry(id);
        let delay = ((now - entry.spinning_since) / 8).clamp(SLACK, MAX_SPIN_DELAY);
        entry.due = now + delay;
        entry.spun += delay;
    }

    pub fn spinning_since(&mut self, id: ThreadId) -> Nanos {
        self.entry(id).spinning_since
    }

    pub fn time_spun(&mut self, id: ThreadId) -> Nanos {
        self.entry(id).spun
    }

    pub fn wake(&mut self, id: ThreadId) {
        self.entry(id).due = 0;
    }

    /// Wakes a thread, and has it run before any other.
    pub fn wake_first(&mut self, id: ThreadId) {
        self.wake(id);
        self.urgent.get_or_insert(id);
    }

    pub fn set_paused(&mut self, id: ThreadId, is_paused: bool) {
        self.entry(id).is_paused = is_paused;
    }

    /// The earliest time at which a thread is due.
    pub fn next_due(&self) -> Nanos {
        let running = self.threads.iter().filter(|entry| !entry.is_paused);
        running.map(|entry| entry.due).min().unwrap_or(NEVER)
    }

    /// Picks one of the due threads at random, unless one is urgent.
    pub fn pick(&mut self, now: Nanos) -> Option<ThreadId> {
        let urgent = self.urgent.take();
        let due = self.threads.iter().filter(|entry| entry.is_due(now));
        let mut due = due.map(|entry| entry.id);
        let id = match (urgent, due.clone().count()) {
            (Some(urgent), _) if due.clone().any(|id| id == urgent) => urgent,
            (_, 0 | 1) => due.next()?,
            (_, count) => due.nth(self.random.next_u32() as usize % count)?,
        };
        self.runs_urgently = urgent == Some(id);
        let entry = self.entry(id);
        if entry.waiting_since.take().is_some_and(|since| now - since >= MIN_REST) {
            entry.used = 0;
            entry.backoff = 0;
            entry.spun = 0;
        }
        Some(id)
    }

    /// Whether the most recently picked thread was chosen because of [`Scheduler::wake_first`].
    pub fn runs_urgently(&self) -> bool {
        self.runs_urgently
    }

    /// Charges `time` to a thread, and returns what is left of its [`QUANTUM`].
    pub fn charge(&mut self, id: ThreadId, time: Nanos) -> Nanos {
        let entry = self.entry(id);
        entry.used += time;
        QUANTUM.saturating_sub(entry.used)
    }

    /// Whether the running thread must yield. If it has used its [`QUANTUM`], it is also delayed.
    pub fn preempts(&mut self, id: ThreadId, now: Nanos) -> bool {
        let entry = self.entry(id);
        if entry.used >= QUANTUM {
            entry.used = 0;
            entry.backoff = (entry.backoff * 2).clamp(SLACK, MAX_BACKOFF);
            entry.due = now + entry.backoff;
            return true;
        }
        if entry.is_paused || self.urgent.is_some() {
            return true;
        }
        let has_rival = self.threads.iter().any(|other| other.id != id && other.is_due(now));
        has_rival && self.random.next_u32().is_multiple_of(PREEMPT_ONE_IN)
    }

    fn entry(&mut self, id: ThreadId) -> &mut Entry {
        let index = self.threads.binary_search_by_key(&id, |entry| entry.id);
        &mut self.threads[index.expect("only living threads are scheduled")]
    }
}

impl Entry {
    fn is_due(&self, now: Nanos) -> bool {
        !self.is_paused && self.due <= now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: ThreadId = ThreadId(0);
    const SECOND: ThreadId = ThreadId(1);

    fn with_threads(seed: u64, count: u32) -> Scheduler {
        let mut scheduler = Scheduler::new(seed);
        (0..count).for_each(|number| scheduler.add(ThreadId(number)));
        scheduler
    }

    #[test]
    fn the_seed_decides_the_order() {
        let order = |seed| {
            let mut scheduler = with_threads(seed, 4);
            (0..32).map(|_| scheduler.pick(0)).collect::<Vec<_>>()
        };
        assert_eq!(order(1), order(1));
        assert_ne!(order(1), order(2));
        assert!((0..4).all(|number| order(1).contains(&Some(ThreadId(number)))));
    }

    #[test]
    fn a_thread_is_never_due_before_its_deadline() {
        let mut scheduler = with_threads(0, 2);
        scheduler.wait(FIRST, 0, SLACK + 1);
        scheduler.wait(SECOND, 0, NEVER);
        assert_eq!((scheduler.pick(SLACK), scheduler.next_due()), (None, 2 * SLACK));
        assert_eq!(scheduler.pick(2 * SLACK), Some(FIRST));
    }

    #[test]
    fn a_paused_thread_does_not_hold_the_clock() {
        let mut scheduler = with_threads(0, 1);
        scheduler.set_paused(FIRST, true);
        scheduler.wake_first(FIRST);
        assert_eq!((scheduler.pick(0), scheduler.next_due()), (None, NEVER));
        scheduler.set_paused(FIRST, false);
        assert_eq!(scheduler.pick(0), Some(FIRST));
    }

    #[test]
    fn an_urgent_thread_runs_first_with_every_seed() {
        for seed in 0..20 {
            let mut scheduler = with_threads(seed, 4);
            scheduler.wake_first(SECOND);
            assert!(scheduler.preempts(FIRST, 0));
            assert_eq!(scheduler.pick(0), Some(SECOND));
        }
    }

    #[test]
    fn a_busy_thread_is_held_back_until_it_rests() {
        let mut scheduler = with_threads(0, 1);
        let backoff = |scheduler: &mut Scheduler| {
            scheduler.charge(FIRST, QUANTUM);
            assert!(scheduler.preempts(FIRST, 0));
            scheduler.next_due()
        };
        let backoffs: Vec<Nanos> = (0..12).map(|_| backoff(&mut scheduler)).collect();
        assert_eq!(
            (backoffs[0], backoffs[1], backoffs[11]),
            (SLACK, 2 * SLACK, MAX_BACKOFF)
        );

        scheduler.wait(FIRST, 0, SLACK);
        scheduler.pick(SLACK);
        assert_eq!(backoff(&mut scheduler), MAX_BACKOFF, "too short for a rest");
        scheduler.wait(FIRST, 0, MIN_REST);
        scheduler.pick(MIN_REST);
        assert_eq!(backoff(&mut scheduler), SLACK);
    }
}
