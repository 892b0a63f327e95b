//! How late the records of one topic were, for one reader or for their producers.
//!
//! Records are filed under the second in which they were due, so memory grows with the length of a trial and not with
//! its rate. Only a record that suffered a setback has a row of its own.

use core::time::Duration;

use broker_core::packed_vec::PackedVec;
use broker_core::row;
use broker_core::types::NodeId;
use sim_events::history::SimTime;
use sim_events::steps::{MILLISECOND, SECOND};

pub use crate::contract::Objective;

/// A record that waits no longer than this is on time, whatever is usual.
pub const GRACE: Duration = Duration::from_secs(1);

/// What became of a record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Fate {
    /// It was acknowledged. No group has to process it.
    Written,
    Processed,
    DeadLettered,
    Skipped,
    /// It was in the log, and still waited for its reader when the trial ended.
    Remaining,
    NotSent,
    Failed,
    Lost,
    Aborted,
    /// Its send, its replication or its transaction had not ended when the trial did.
    Pending,
    /// Compaction removed it before it was read.
    Compacted,
    /// Its application chose to abort it, or makes it again from its input. It does not count as offered.
    Withdrawn,
    /// Its first attempt failed. This is a setback only: the record has one of the other fates too.
    Retried,
}

/// The records that were due in one second. Times are in milliseconds, rounded up.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Second {
    /// How many of them had an attempt. For a topic, that is the write.
    pub attempted: u64,
    /// The longest wait for the end of a first attempt.
    pub longest_wait: u64,
    /// When the last wait beyond [`GRACE`] ended, counted from the start of this second.
    pub caught_up: u64,
    /// The longest delay of those that were done.
    pub longest_delay: Option<u64>,
}

/// Records that were never done, or not at their first attempt.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Setback {
    pub due: SimTime,
    pub records: u64,
    pub fate: Fate,
    /// When the last attempt ended, if there was one.
    pub attempted: Option<SimTime>,
    /// The producer, if the records were sent.
    pub sender: Option<NodeId>,
}

row!(struct Second { attempted, longest_wait, caught_up, longest_delay });
row!(struct Setback { due, records, fate, attempted, sender });
row!(
    enum Fate {
        Written,
        Processed,
        DeadLettered,
        Skipped,
        Remaining,
        NotSent,
        Failed,
        Lost,
        Aborted,
        Pending,
        Compacted,
        Withdrawn,
        Retried,
    }
);

/// How many records of an objective's period were done, and how many of them in time.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Attainment {
    pub done: u64,
    pub on_time: u64,
}

/// The records of one topic, by the time at which they were due.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Delays {
    /// From the start of the trial to the last second with an attempt.
    pub seconds: PackedVec<Second>,
    /// In no particular order.
    pub setbacks: PackedVec<Setback>,
    pub objectives: Vec<(Objective, Attainment)>,
}

impl Fate {
    /// Its name in the export and in sentences.
    pub fn name(self) -> &'static str {
        match self {
            Fate::Written => "written",
            Fate::Processed => "processed",
            Fate::DeadLettered => "dead-lettered",
            Fate::Skipped => "skipped",
            Fate::Remaining => "remaining",
            Fate::NotSent => "not-sent",
            Fate::Failed => "failed",
            Fate::Lost => "lost",
            Fate::Aborted => "aborted",
            Fate::Pending => "pending",
            Fate::Compacted => "compacted",
            Fate::Withdrawn => "withdrawn",
            Fate::Retried => "retried",
        }
    }

    /// Whether the record might still have been done in a longer trial.
    pub fn is_open(self) -> bool {
        matches!(self, Fate::Remaining | Fate::Pending)
    }
}

impl Setback {
    /// Records that never had an attempt.
    pub fn new(due: SimTime, records: u64, fate: Fate) -> Setback {
        Setback {
            due,
            records,
            fate,
            attempted: None,
            sender: None,
        }
    }
}

impl Delays {
    pub fn new(objectives: &[Objective]) -> Delays {
        let unmet = |objective: &Objective| (objective.clone(), Attainment::default());
        Delays {
            objectives: objectives.iter().map(unmet).collect(),
            ..Delays::default()
        }
    }

    /// The first attempt at a record has ended.
    #[inline]
    pub fn attempted(&mut self, due: SimTime, now: SimTime) {
        let wait = now.0.saturating_sub(due.0);
        let second = self.second(due);
        second.attempted += 1;
        second.longest_wait = second.longest_wait.max(wait.div_ceil(MILLISECOND));
        if wait > GRACE.as_nanos() as u64 {
            second.caught_up = second.caught_up.max((due.0 % SECOND + wait).div_ceil(MILLISECOND));
        }
    }

    /// A record is done, for the first time.
    #[inline]
    pub fn done(&mut self, due: SimTime, now: SimTime) {
        let delay = now.0.saturating_sub(due.0);
        let second = self.second(due);
        second.longest_delay = second.longest_delay.max(Some(delay.div_ceil(MILLISECOND)));
        for (objective, attainment) in &mut self.objectives {
            if objective.period.contains(&due) {
                attainment.done += 1;
                attainment.on_time += u64::from(now.since(due) <= objective.within);
            }
        }
    }

    /// A record was done at its first attempt.
    #[inline]
    pub fn done_at_once(&mut self, due: SimTime, now: SimTime) {
        self.attempted(due, now);
        self.done(due, now);
    }

    /// The records that were never done.
    pub fn unfinished(&self) -> impl Iterator<Item = Setback> {
        self.setbacks.iter().filter(|setback| setback.fate != Fate::Retried)
    }

    #[inline]
    fn second(&mut self, due: SimTime) -> &mut Second {
        let index = (due.0 / SECOND) as usize;
        while self.seconds.len() <= index {
            self.seconds.push(Second::default());
        }
        self.seconds.get_mut(index).expect("the list was just extended")
    }
}
