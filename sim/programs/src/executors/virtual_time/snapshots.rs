//! The snapshots that all warm trials of this process share.

use std::io::{self, Write as _};
use std::sync::{Arc, LazyLock};

use reports::escape::terminal;

use crate::gateway::SEED_VARIABLE;
use crate::gateway::virtual_time::Snapshots;

/// The snapshot budget in bytes, enough for about ten snapshots of a Spring service.
const CAPACITY: usize = 1_536 << 20;

static SNAPSHOTS: LazyLock<Arc<Snapshots>> = LazyLock::new(|| Arc::new(Snapshots::new(CAPACITY, SEED_VARIABLE)));

pub(super) fn shared() -> Arc<Snapshots> {
    Arc::clone(&SNAPSHOTS)
}

/// Prints which programs started cold and why, unless `is_quiet` is set. Each program is named at most once.
pub(super) fn print_notes(is_quiet: bool) {
    let notes = SNAPSHOTS.take_notes();
    if is_quiet {
        return;
    }
    for note in notes {
        // A failure to print must not fail the trial.
        let _ = io::stderr().write_all(format!("note: {}\n", terminal(&note)).as_bytes());
    }
}
