//! Lets a repeated `init` reuse the data that the previous one cached after each server's first start, although the new
//! draft's `wall_clock` is later.

use std::fs;
use std::path::Path;

use broker_core::digest::digest_of;

use crate::draft::Draft;

/// The maximum age of a cached first start, in milliseconds. Init scripts may write rows that expire.
const MAX_AGE_MS: u64 = 3 * 60 * 60 * 1_000;

/// Gives the draft's first starts the timestamp that a recent `init` in `project` used. If there was none, stores the
/// current one for the next `init`.
pub(super) fn reuse(draft: &mut Draft, project: &Path) {
    let programs = draft.hosts.programs.iter_mut();
    let cached = Vec::from_iter(programs.filter(|program| program.caches_first_start()));
    if cached.is_empty() {
        return;
    }
    // Ignore errors: without the cache, `init` is merely slower.
    let Ok(folder) = sim_programs::databases::cache_folder("init") else {
        return;
    };
    let file = folder.join(format!("v1-{:016x}", digest_of(project)));
    let now = draft.wall_clock.timestamp_millis() as u64;
    let last = fs::read_to_string(&file).ok().and_then(|text| text.parse().ok());
    if last.is_some_and(|last| (now.saturating_sub(MAX_AGE_MS)..now).contains(&last)) {
        for program in cached {
            program.first_start_clock = last;
        }
    } else {
        let _ = fs::write(file, now.to_string());
    }
}
