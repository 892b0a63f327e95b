//! Divides the trials of a search among shards, and among hunts that continue one another.

use reports::faults::FaultTable;
use serde::{Deserialize, Serialize};

use crate::derived::Search;

/// The state of a scenario's search, as stored in the corpus.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SearchState {
    /// How often each derived fault was tried.
    pub table: FaultTable,
    /// The fingerprint of the programs in the latest hunt.
    programs: Option<String>,
    /// The first unused random stream. Each trial has its own.
    next_stream: u64,
    /// `None` once the corpus has been merged, or handed on to another hunt.
    pub(super) schedule: Option<Schedule>,
}

/// The sequence of trials, which all shards of a hunt compute identically, and this shard's progress through it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Schedule {
    seed: u64,
    /// The shard's index from 0, and the number of shards.
    shard: (u64, u64),
    repeats_opening: bool,
    first_stream: u64,
    done: u64,
}

impl SearchState {
    /// Sets the order of the trials in `search`. The same hunt of the same programs resumes where it stopped, and any
    /// other gets a new schedule.
    pub(super) fn resume(&mut self, search: &mut Search, programs: Option<String>, seed: u64, shard: (u64, u64)) {
        let has_same_faults = search.list_in(&mut self.table);
        let has_same_programs = self.programs == programs;
        self.programs = programs;
        self.schedule
            .take_if(|old| (old.seed, old.shard) != (seed, shard) || !has_same_faults || !has_same_programs);
        let schedule = self.schedule.get_or_insert_with(|| {
            self.table.begin_next_hunt();
            Schedule {
                seed,
                shard,
                repeats_opening: !has_same_programs,
                first_stream: self.next_stream,
                done: 0,
            }
        });
        search.continue_from(&self.table, seed, schedule.repeats_opening);
    }

    /// The trial number and random stream of this shard's next trial, after skipping `ahead` trials.
    pub(super) fn upcoming(&self, ahead: u64) -> (u64, u64) {
        let schedule = self.schedule.expect("the search was resumed");
        let (shard, shards) = schedule.shard;
        let round = schedule.done + ahead;
        // Trials from the list of attempts alternate with random ones, so rotate the shards to give each both kinds.
        let number = round * shards + (shard + round) % shards;
        (number, schedule.first_stream + number)
    }

    /// Notes that this shard's next trial has run.
    pub(super) fn advance(&mut self) {
        self.next_stream = self.upcoming(0).1 + 1;
        self.schedule.as_mut().expect("the search was resumed").done += 1;
    }

    pub(super) fn merge(&mut self, other: SearchState) {
        self.table.merge(other.table);
        self.programs = self.programs.take().or(other.programs);
        self.next_stream = self.next_stream.max(other.next_stream);
        self.schedule = None;
    }
}
