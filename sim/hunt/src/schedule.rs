//! How the trials of a search are divided among shards and among hunts that continue each other.

use reports::faults::FaultTable;
use serde::{Deserialize, Serialize};

use crate::derived::Search;

/// What a corpus stores of a scenario's search.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Searched {
    /// How often each derived fault was tried.
    pub table: FaultTable,
    /// The fingerprint of the programs in the latest hunt.
    programs: Option<String>,
    /// Each trial has a random stream of its own. None from this one on has been used.
    next_stream: u64,
    /// Absent once the corpus has been merged or passed on.
    pub(super) schedule: Option<Schedule>,
}

/// The sequence of trials that all shards of a hunt compute alike, and how far this shard has come.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Schedule {
    seed: u64,
    /// m of n, with m from 0.
    shard: (u64, u64),
    repeats_opening: bool,
    first_stream: u64,
    done: u64,
}

impl Searched {
    /// Orders `search`. The same hunt of the same programs goes on where it stopped; any other gets a new schedule.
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

    /// The number in the search and the random stream of this shard's trial that comes `ahead` trials after its next.
    pub(super) fn upcoming(&self, ahead: u64) -> (u64, u64) {
        let schedule = self.schedule.expect("the search was resumed");
        let (shard, shards) = schedule.shard;
        let turn = schedule.done + ahead;
        // Listed and drawn trials alternate, so the shards rotate to get their share of both.
        let number = turn * shards + (shard + turn) % shards;
        (number, schedule.first_stream + number)
    }

    /// Notes that this shard's next trial has run.
    pub(super) fn advance(&mut self) {
        self.next_stream = self.upcoming(0).1 + 1;
        self.schedule.as_mut().expect("the search was resumed").done += 1;
    }

    pub(super) fn merge(&mut self, other: Searched) {
        self.table.merge(other.table);
        self.programs = self.programs.take().or(other.programs);
        self.next_stream = self.next_stream.max(other.next_stream);
        self.schedule = None;
    }
}
