//! The processor: the core that a trial runs on, and what `cpuid` tells its programs.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};

use super::sys;

/// The core of each supervisor in this process.
static TAKEN: Mutex<Vec<usize>> = Mutex::new(Vec::new());

/// Keeps the calling thread, and the processes that it starts, on one core. They never run at the same time, and
/// waking an idle core costs more than the rest of a stop.
pub struct Pinned(usize);

impl Pinned {
    /// Takes the core that the fewest supervisors have. `None` if the host does not allow it, which only costs time.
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

/// The results of `cpuid`, which is slow in a virtual machine.
#[derive(Default)]
pub struct Cpuid(BTreeMap<(u32, u32), [u32; 4]>);

impl Cpuid {
    /// `eax`, `ebx`, `ecx` and `edx`, without the number of the core and without the features that are not repeatable.
    pub fn query(&mut self, leaf: u32, subleaf: u32) -> [u32; 4] {
        const RDRAND: u32 = 1 << 30;
        const RDSEED_AND_TSX: u32 = 1 << 18 | 1 << 11 | 1 << 4;
        const RDPID: u32 = 1 << 22;
        *self.0.entry((leaf, subleaf)).or_insert_with(|| {
            let result = sys::cpuid(leaf, subleaf);
            let [eax, ebx, ecx, edx] = [result.eax, result.ebx, result.ecx, result.edx];
            match (leaf, subleaf) {
                (1, _) => [eax, ebx & 0x00ff_ffff, ecx & !RDRAND, edx],
                (7, 0) => [eax, ebx & !RDSEED_AND_TSX, ecx & !RDPID, edx],
                (0xb | 0x1f, _) => [eax, ebx, ecx, 0],
                (0x8000_001e, _) => [0, ebx & !0xff, ecx & !0xff, edx],
                _ => [eax, ebx, ecx, edx],
            }
        })
    }
}
