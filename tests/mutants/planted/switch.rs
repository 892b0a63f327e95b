//! Switches for mutants, a module of the core in the build that has them. At most one is on.

extern crate alloc;

use alloc::vec::Vec;
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

const COUNT: usize = 8192;
static ON: AtomicUsize = AtomicUsize::new(usize::MAX);
static REACHED: [AtomicBool; COUNT] = [const { AtomicBool::new(false) }; COUNT];

/// Whether the code that asks is to be wrong.
#[inline]
pub fn is_on(mutant: usize) -> bool {
    REACHED[mutant].store(true, Relaxed);
    ON.load(Relaxed) == mutant
}

/// The right value of a condition, or the wrong one. Where they are equal the mutant does not count as reached.
#[inline]
pub fn choose(mutant: usize, right: bool, wrong: bool) -> bool {
    if right != wrong && is_on(mutant) { wrong } else { right }
}

/// Switches one on, for good.
pub fn turn_on(mutant: usize) {
    ON.store(mutant, Relaxed);
}

/// Those that were reached since this was last asked.
pub fn take_reached() -> Vec<usize> {
    (0..COUNT)
        .filter(|mutant| REACHED[*mutant].swap(false, Relaxed))
        .collect()
}
