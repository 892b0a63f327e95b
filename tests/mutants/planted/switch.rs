//! The module that the mutant build adds to `broker-core`. `TRIAL_MUTANT` holds the number of the active mutant.

extern crate std;

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static ON: LazyLock<Option<usize>> = LazyLock::new(|| std::env::var("TRIAL_MUTANT").ok()?.parse().ok());
static REACHED: [AtomicBool; 1 << 16] = [const { AtomicBool::new(false) }; 1 << 16];

/// Whether `mutant` is the active one. The first call for each mutant is logged to stderr.
#[inline]
pub fn is_on(mutant: usize) -> bool {
    if !REACHED[mutant].load(Relaxed) {
        REACHED[mutant].store(true, Relaxed);
        std::eprintln!("\nreached mutant {mutant}");
    }
    *ON == Some(mutant)
}

/// Returns the correct value of a condition, or the mutated value if `mutant` is active. If the two are equal, the
/// mutant does not count as reached.
#[inline]
pub fn choose(mutant: usize, right: bool, wrong: bool) -> bool {
    if right != wrong && is_on(mutant) { wrong } else { right }
}
