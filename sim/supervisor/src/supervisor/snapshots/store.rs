//! A cache of snapshots, shared by all the trials of a process.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use super::snapshot::{Recipe, RehearsalResult};

/// Bounds the number of entries, because failed rehearsals do not count towards the size limit.
const MAX_ENTRIES: usize = 512;

/// A cache of program snapshots. They contain the programs' secrets, so they are only ever kept in this process's
/// memory.
///
/// An evicted snapshot is identical when it is rebuilt, so no trial depends on what is cached.
pub struct Snapshots {
    capacity: usize,
    pub(super) seed_variable: &'static str,
    state: Mutex<State>,
}

/// A cache entry. It is empty while its rehearsal runs, and other trials that need it wait.
type Slot = Arc<OnceLock<Arc<RehearsalResult>>>;

#[derive(Default)]
struct State {
    /// Ordered from least to most recently used.
    entries: Vec<(Recipe, Slot)>,
    rehearsals: usize,
    /// The programs for which [`Snapshots::note_cold`] has already added a note.
    noted: BTreeSet<String>,
    notes: Vec<String>,
}

impl Snapshots {
    /// Creates a cache of at most `capacity` bytes. A single snapshot may take at most half of that.
    ///
    /// `seed_variable` names the environment variable that differs in each trial, and is 0 in a snapshot. A program
    /// whose files mention it gets no snapshot.
    pub fn new(capacity: usize, seed_variable: &'static str) -> Snapshots {
        Snapshots {
            capacity,
            seed_variable,
            state: Mutex::default(),
        }
    }

    /// The total size of the cached snapshots, in bytes.
    pub fn size(&self) -> usize {
        self.state().size()
    }

    /// How often a program has been run to make a snapshot.
    pub fn rehearsals(&self) -> usize {
        self.state().rehearsals
    }

    /// Notes why a program starts without a snapshot, unless it has a note already.
    pub fn note_cold(&self, program: &str, reason: &str) {
        let mut state = self.state();
        if state.noted.insert(program.to_owned()) {
            state.notes.push(format!("{program} starts cold: {reason}"));
        }
    }

    /// The notes since the last call, a sentence each.
    pub fn take_notes(&self) -> Vec<String> {
        std::mem::take(&mut self.state().notes)
    }

    pub(super) fn max_snapshot_size(&self) -> usize {
        self.capacity / 2
    }

    pub(super) fn get(&self, recipe: &Recipe, rehearse: impl Fn() -> RehearsalResult) -> Arc<RehearsalResult> {
        loop {
            let slot = self.state().slot(recipe);
            let mut is_new = false;
            let rehearsed = Arc::clone(slot.get_or_init(|| {
                is_new = true;
                Arc::new(rehearse())
            }));
            if is_new {
                let mut state = self.state();
                state.rehearsals += 1;
                while state.size() > self.capacity || state.entries.len() > MAX_ENTRIES {
                    state.entries.remove(0);
                }
            }
            if is_new || rehearsed.sources.are_current() {
                return rehearsed;
            }
            self.state().entries.retain(|(_, other)| !Arc::ptr_eq(other, &slot));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn slot(&mut self, recipe: &Recipe) -> Slot {
        let position = self.entries.iter().position(|(known, _)| known == recipe);
        let entry = position.map_or_else(|| (recipe.clone(), Slot::default()), |index| self.entries.remove(index));
        let slot = Arc::clone(&entry.1);
        self.entries.push(entry);
        slot
    }

    fn size(&self) -> usize {
        let snapshots = self
            .entries
            .iter()
            .filter_map(|(_, slot)| slot.get()?.snapshot.as_ref().ok());
        snapshots.map(|snapshot| snapshot.size).sum()
    }
}
