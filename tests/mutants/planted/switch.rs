//! The module that the core gets in the build with mutants. `TRIAL_MUTANT` is the number of the one that is switched
//! on.

extern crate std;

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static ON: LazyLock<Option<usize>> = LazyLock::new(|| std::env::var("TRIAL_MUTANT").ok()?.parse().ok());
static REACHED: [AtomicBool; 1 << 16] = [const { AtomicBool::new(false) }; 1 << 16];

/// Whether the calling code is to be wrong. The first call for each mutant is reported on standard error.
#[inline]
pub fn is_on(mutant: usize) -> bool {
    if !REACHED[mutant].load(Relaxed) {
        REACHED[mutant].store(true, Relaxed);
        std::eprintln!("\nreached mutant {mutant}");
    }
    *ON == Some(mutant)
}

/// The right value of a condition, or the wrong one. Where they are equal, the mutant does not count as reached.
#[inline]
pub fn choose(mutant: usize, right: bool, wrong: bool) -> bool {
    if right != wrong && is_on(mutant) { wrong } else { right }
}
