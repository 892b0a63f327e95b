//! The snapshots that all warm trials of this process share.

use std::io::{self, Write as _};
use std::sync::{Arc, LazyLock};

use reports::escape::terminal;

use crate::gateway::SEED_VARIABLE;
use crate::gateway::virtual_time::Snapshots;

/// Enough for about ten snapshots of a Spring service.
const CAPACITY: usize = 1_536 << 20;

static SNAPSHOTS: LazyLock<Arc<Snapshots>> = LazyLock::new(|| Arc::new(Snapshots::new(CAPACITY, SEED_VARIABLE)));

pub(super) fn shared() -> Arc<Snapshots> {
    Arc::clone(&SNAPSHOTS)
}

/// Says which programs have started cold, and why, unless it `is_quiet`. Each is named at most once.
pub(super) fn print_notes(is_quiet: bool) {
    let notes = SNAPSHOTS.take_notes();
    if is_quiet {
        return;
    }
    for note in notes {
        // The trial counts even if nobody reads this.
        let _ = io::stderr().write_all(format!("note: {}\n", terminal(&note)).as_bytes());
    }
}
