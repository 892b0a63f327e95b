//! Ends a thread that never gives control back. Virtual time cannot pass while it runs.

use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicI32, AtomicU64};
use core::time::Duration;
use std::io;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, OnceLock};
use std::thread;

use super::procfs::{self, Status};
use super::sys;
use super::tracee::Tracee;

const INTERVAL: Duration = Duration::from_millis(250);
/// A thread may sleep in the kernel, such as on a slow disk, this many times as long as it may compute.
const BLOCKED_FACTOR: u32 = 6;

/// A thread that was killed.
#[derive(Clone)]
pub struct Stuck {
    /// The name that it gave itself.
    pub name: String,
    /// Whether it was computing, rather than blocked.
    pub was_busy: bool,
}

/// Watches until it is dropped.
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
}

impl Watchdog {
    /// `limit` is the CPU time that a thread may use without progress.
    pub fn start(limit: Duration) -> io::Result<Watchdog> {
        let (shared, (alive, dropped)) = (Arc::<Shared>::default(), mpsc::channel());
        let watched = Arc::clone(&shared);
        let waits = move || dropped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout);
        let thread = thread::Builder::new().name("watchdog".to_owned());
        thread.spawn(move || watched.patrol(limit, waits))?;
        Ok(Watchdog { shared, _alive: alive })
    }

    /// Notes progress, and which thread runs from now on.
    pub fn watch(&self, running: Option<Tracee>) {
        self.shared.running.store(running.map_or(0, |tracee| tracee.0), Relaxed);
        self.shared
            .progress
            .store(self.shared.progress.load(Relaxed) + 1, Relaxed);
    }

    pub fn stuck(&self) -> Option<&Stuck> {
        self.shared.stuck.get()
    }
}

impl Shared {
    fn patrol(&self, limit: Duration, waits: impl Fn() -> bool) {
        let (mut progress, mut first_ticks, mut blocked) = (0, None, Duration::ZERO);
        while waits() {
            let tracee = Tracee(self.running.load(Relaxed));
            if tracee.0 == 0 || progress != self.progress.load(Relaxed) {
                (progress, first_ticks, blocked) = (self.progress.load(Relaxed), None, Duration::ZERO);
                continue;
            }
            let Some(ticks) = procfs::cpu_ticks(tracee) else {
                continue;
            };
            let status = Status::of(tracee);
            // Time on a loaded machine's run queue counts as neither.
            let was_busy = Duration::from_millis(10 * ticks.saturating_sub(*first_ticks.get_or_insert(ticks))) >= limit;
            if status.field("State").starts_with(['S', 'D']) {
                blocked += INTERVAL;
            }
            if (was_busy || blocked >= limit * BLOCKED_FACTOR) && progress == self.progress.load(Relaxed) {
                let name = status.field("Name").to_owned();
                self.stuck.get_or_init(|| Stuck { name, was_busy });
                let _ = sys::kill(tracee.0, libc::SIGKILL);
                return;
            }
        }
    }
}
