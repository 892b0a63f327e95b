//! The delays of one topic's records, as seen by one reader or by the producers.
//!
//! Records are bucketed by the second in which they were due, so memory grows with a trial's duration and not with its
//! rate. Only records that failed or were left unfinished are stored individually.

use core::time::Duration;

use broker_core::packed_vec::PackedVec;
use broker_core::row;
use broker_core::types::NodeId;
use sim_events::history::SimTime;
use sim_events::steps::{MILLISECOND, SECOND};

pub use crate::contract::Objective;

/// A record that waits no longer than this is on time, whatever the usual delay is.
pub const GRACE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RecordOutcome {
    /// Acknowledged, and no group has to process it.
    Written,
    Processed,
    DeadLettered,
    Skipped,
    /// In the log, but still waiting for its reader when the trial ended.
    Remaining,
    NotSent,
    Failed,
    Lost,
    Aborted,
    /// The send, replication or transaction was still in progress when the trial ended.
    Pending,
    /// Removed by compaction before it was read.
    Compacted,
    /// Aborted on purpose by the application, or produced again from its input. Does not count as offered load.
    Withdrawn,
    /// The first attempt failed. This is never final: the record also has one of the other outcomes.
    Retried,
}

/// The records that were due in one second. Times are in milliseconds, rounded up.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Second {
    /// The number of records that were attempted. For a topic, the attempt is the write.
    pub attempted: u64,
    /// The longest wait for the end of a first attempt.
    pub longest_wait: u64,
    /// When the last wait longer than [`GRACE`] ended, relative to the start of this second.
    pub caught_up: u64,
    /// The longest delay among the records that were done.
    pub longest_delay: Option<u64>,
}

/// Records that were never done, or whose first attempt failed, with the same due time and outcome.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Interruption {
    pub due: SimTime,
    pub records: u64,
    pub outcome: RecordOutcome,
    /// When the last attempt ended, if there was one.
    pub attempted: Option<SimTime>,
    /// The producer, if the records were sent.
    pub sender: Option<NodeId>,
}

row!(struct Second { attempted, longest_wait, caught_up, longest_delay });
row!(struct Interruption { due, records, outcome, attempted, sender });
row!(
    enum RecordOutcome {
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

/// How many of the records due in an [`Objective`]'s period were done, and how many within its time limit.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Attainment {
    pub done: u64,
    pub on_time: u64,
}

/// The records of one topic, by the time at which they were due.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Delays {
    /// One entry per second, from the start of the trial to the last second with an attempt.
    pub seconds: PackedVec<Second>,
    /// The failed and unfinished records, in no particular order.
    pub interruptions: PackedVec<Interruption>,
    pub objectives: Vec<(Objective, Attainment)>,
}

impl RecordOutcome {
    /// The name used in the CSV export and in messages.
    pub fn name(self) -> &'static str {
        match self {
            RecordOutcome::Written => "written",
            RecordOutcome::Processed => "processed",
            RecordOutcome::DeadLettered => "dead-lettered",
            RecordOutcome::Skipped => "skipped",
            RecordOutcome::Remaining => "remaining",
            RecordOutcome::NotSent => "not-sent",
            RecordOutcome::Failed => "failed",
            RecordOutcome::Lost => "lost",
            RecordOutcome::Aborted => "aborted",
            RecordOutcome::Pending => "pending",
            RecordOutcome::Compacted => "compacted",
            RecordOutcome::Withdrawn => "withdrawn",
            RecordOutcome::Retried => "retried",
        }
    }

    /// Whether the record might still have been done in a longer trial.
    pub fn is_open(self) -> bool {
        matches!(self, RecordOutcome::Remaining | RecordOutcome::Pending)
    }
}

impl Interruption {
    /// Creates an entry for records that were never attempted.
    pub fn new(due: SimTime, records: u64, outcome: RecordOutcome) -> Interruption {
        Interruption {
            due,
            records,
            outcome,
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

    /// Records the end of the first attempt at a record.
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

    /// Records that a record was done for the first time.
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

    /// Records that a record was done at its first attempt.
    #[inline]
    pub fn done_at_first_attempt(&mut self, due: SimTime, now: SimTime) {
        self.attempted(due, now);
        self.done(due, now);
    }

    /// The records that were never done.
    pub fn unfinished(&self) -> impl Iterator<Item = Interruption> {
        self.interruptions
            .iter()
            .filter(|interruption| interruption.outcome != RecordOutcome::Retried)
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
