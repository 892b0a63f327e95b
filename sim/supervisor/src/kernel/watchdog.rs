//! Interrupts a thread that computes for a long time, and kills one that never gives control back. Virtual time cannot
//! advance while a thread runs.

use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicI32, AtomicU64};
use core::time::Duration;
use std::io;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;

use super::procfs::{self, Status};
use super::sys;
use super::tracee::Tracee;

const INTERVAL: Duration = Duration::from_millis(20);
/// A thread is only interrupted after this much CPU time without a stop. By then it has left the system call that it
/// was resumed in, which a signal could disturb.
const UNDISTURBED: Duration = Duration::from_millis(20);
/// Extra CPU time past the limit, during which a thread is interrupted one last time before it is killed.
const GRACE: Duration = Duration::from_millis(250);
/// A thread may block in the kernel, for example on a slow disk, for this multiple of its CPU time limit.
const BLOCKED_FACTOR: u32 = 6;

/// A thread that the watchdog killed.
#[derive(Clone)]
pub struct Stuck {
    /// The name that the thread gave itself.
    pub name: String,
    /// Whether the thread was computing, rather than blocked.
    pub was_busy: bool,
}

/// An interruption of a thread with SIGSTOP. It happens each time the thread's CPU time without progress has doubled.
#[derive(Clone, Copy)]
pub struct Sample {
    pub computed: Duration,
    /// The thread has reached the limit, and is about to be killed.
    pub is_overdue: bool,
}

/// A handle to the watchdog thread, which runs until the handle is dropped.
pub struct Watchdog {
    shared: Arc<Shared>,
    _alive: Sender<()>,
}

#[derive(Default)]
struct Shared {
    /// The id of the running thread, or 0.
    running: AtomicI32,
    progress: AtomicU64,
    stuck: OnceLock<Stuck>,
    period: Mutex<RunPeriod>,
}

/// The period from resuming a thread to its next stop.
#[derive(Default)]
struct RunPeriod {
    is_running: bool,
    /// The thread's CPU time when the watchdog first saw this period.
    first_seen: Option<Duration>,
    sample: Option<Sample>,
}

/// Tracks the period since the supervisor last made progress.
#[derive(Default)]
struct Stall {
    progress: u64,
    first_seen: Option<Duration>,
    next_sample: Duration,
    blocked: Duration,
}

impl Watchdog {
    /// `limit` is the CPU time that a thread may use without progress.
    pub fn start(limit: Duration) -> io::Result<Watchdog> {
        let (shared, (alive, dropped)) = (Arc::<Shared>::default(), mpsc::channel());
        let watched = Arc::clone(&shared);
        let waits = move || dropped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout);
        let thread = thread::Builder::new().name("watchdog".to_owned());
        thread.spawn(move || watched.monitor(limit, waits))?;
        Ok(Watchdog { shared, _alive: alive })
    }

    /// Records progress, and the thread that runs from now on.
    pub fn watch(&self, running: Option<Tracee>) {
        self.shared.running.store(running.map_or(0, |tracee| tracee.0), Relaxed);
        self.shared
            .progress
            .store(self.shared.progress.load(Relaxed) + 1, Relaxed);
    }

    /// Allows the watched thread to be interrupted during `resume`. If a sample is returned, its signal may still be
    /// pending.
    pub fn interruptible<T>(&self, resume: impl FnOnce() -> T) -> (T, Option<Sample>) {
        self.shared.period().is_running = true;
        let stop = resume();
        (stop, std::mem::take(&mut *self.shared.period()).sample)
    }

    pub fn stuck(&self) -> Option<&Stuck> {
        self.shared.stuck.get()
    }
}

impl Shared {
    fn period(&self) -> MutexGuard<'_, RunPeriod> {
        self.period.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn monitor(&self, limit: Duration, waits: impl Fn() -> bool) {
        let mut stall = Stall::default();
        while waits() {
            // While this lock is held, the supervisor cannot resume a different traced thread.
            let mut period = self.period();
            let tracee = Tracee(self.running.load(Relaxed));
            let progress = self.progress.load(Relaxed);
            if tracee.0 == 0 || progress != stall.progress {
                stall = Stall {
                    progress,
                    ..Stall::default()
                };
                continue;
            }
            let Some(cpu_time) = procfs::cpu_ticks(tracee).map(|ticks| Duration::from_millis(10 * ticks)) else {
                continue;
            };
            let computed = cpu_time.saturating_sub(*stall.first_seen.get_or_insert(cpu_time));
            if period.is_running
                && cpu_time >= *period.first_seen.get_or_insert(cpu_time) + UNDISTURBED
                && computed >= stall.next_sample
            {
                period.sample = Some(Sample {
                    computed,
                    is_overdue: computed >= limit,
                });
                stall.next_sample = limit.min(2 * computed);
                let _ = sys::interrupt(tracee.0);
            }
            drop(period);
            // Time on a loaded machine's run queue counts as neither busy nor blocked.
            let status = Status::of(tracee);
            if status.field("State").starts_with(['S', 'D']) {
                stall.blocked += INTERVAL;
            }
            let was_busy = computed >= limit + GRACE;
            if (was_busy || stall.blocked >= limit * BLOCKED_FACTOR) && progress == self.progress.load(Relaxed) {
                let name = status.field("Name").to_owned();
                self.stuck.get_or_init(|| Stuck { name, was_busy });
                let _ = sys::kill(tracee.0, libc::SIGKILL);
                return;
            }
        }
    }
}
