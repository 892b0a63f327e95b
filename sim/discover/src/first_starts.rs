//! Lets a repeated `init` use the cached first starts of the last, although its `wall_clock` is later.

use std::fs;
use std::path::Path;

use broker_core::digest::digest_of;

use crate::draft::Draft;

/// In milliseconds. Init scripts may write rows that expire.
const OLDEST: u64 = 3 * 60 * 60 * 1_000;

/// Dates the draft's first starts as a recent `init` in `project` did, or else remembers their date for the next.
pub(super) fn reuse(draft: &mut Draft, project: &Path) {
    let programs = draft.hosts.programs.iter_mut();
    let cached = Vec::from_iter(programs.filter(|program| program.caches_first_start()));
    if cached.is_empty() {
        return;
    }
    // Without the file, `init` only takes longer.
    let Ok(folder) = sim_programs::databases::cache_folder("init") else {
        return;
    };
    let file = folder.join(format!("v1-{:016x}", digest_of(project)));
    let now = draft.wall_clock.timestamp_millis() as u64;
    let last = fs::read_to_string(&file).ok().and_then(|text| text.parse().ok());
    if last.is_some_and(|last| (now.saturating_sub(OLDEST)..now).contains(&last)) {
        for program in cached {
            program.first_start_clock = last;
        }
    } else {
        let _ = fs::write(file, now.to_string());
    }
}
