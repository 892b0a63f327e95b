//! Pins a trial to one CPU core.

use std::sync::{Mutex, PoisonError};

use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};

/// The core of each supervisor in this process.
static TAKEN: Mutex<Vec<usize>> = Mutex::new(Vec::new());

/// Pins the calling thread, and the processes that it starts, to one core. They never run concurrently, and switching
/// between them at a ptrace stop would take more than twice as long if it had to wake an idle core.
pub struct Pinned(usize);

impl Pinned {
    /// Picks the core that the fewest supervisors use. Returns `None` if the host does not allow pinning, which only
    /// makes the trial slower.
    pub fn new() -> Option<Pinned> {
        let (allowed, current) = (sched_getaffinity(None).ok()?, sched_getcpu());
        let mut taken = TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
        let cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
        let users = |core: usize| taken.iter().filter(|taken| **taken == core).count();
        let core = cores.min_by_key(|core| (users(*core), *core != current))?;
        let mut only = CpuSet::new();
        only.set(core);
        sched_setaffinity(None, &only).ok()?;
        taken.push(core);
        Some(Pinned(core))
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        let mut taken = TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(index) = taken.iter().position(|core| *core == self.0) {
            taken.swap_remove(index);
        }
    }
}
