//! The findings about real programs that may have different causes.
//!
//! [`Findings`](crate::verdict::Findings) keeps only the earliest of each check, and those usually have one cause.

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use sim_events::history::{At, SimTime};

use crate::verdict::{Check, Clause, Finding, Ruling};

/// How many findings of one rule, node and pipeline are traced to their causes, unless the rule does that itself.
const MOST_UNTRACED: usize = 64;

/// The step at which the path of a record left the usual one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FailedStep {
    /// A request to another program failed.
    Call {
        /// That program.
        server: String,
        /// Such as `INSERT`, if the protocol is known.
        operation: Option<String>,
    },
    /// A send failed, or the brokers were out of reach.
    Produce,
    /// The cluster lost an output that it had acknowledged.
    AckedOutputLost,
    /// The output's transaction was aborted.
    Abort,
    /// No TxnOffsetCommit followed the last AddOffsetsToTxn.
    OffsetsNotSent,
    /// The brokers failed a consumer, or were out of its reach.
    Consume,
    /// The process ended abruptly.
    Crash,
    /// The process shut down in good order.
    Shutdown,
    /// The process failed by itself, with this type of exception if it printed one.
    Exit(Option<String>),
    /// The instance lost the partition.
    Rebalance,
    /// The record was delivered again after its first receiver had exited.
    RedeliveryAfterExit,
    /// The record was delivered again while its first receiver was alive.
    Redelivery,
    /// The service moved past the record without receiving it.
    NotReceived,
    /// A write to a file was refused or undone.
    FileWrite,
    /// A thread was held in its work.
    ThreadStall,
    /// The record came in a backlog.
    Backlog,
    /// The group had no valid offset, and went on at the end of the log.
    Reset,
    /// The record's offset was committed, and the process ended abruptly before the output was written.
    EarlyCommit,
    /// A request was accepted while its record was only in the producer's buffer.
    EarlyReply,
    /// The record's row was stored, and a program removed it.
    Removed,
    /// The service went on committing, and never wrote another result.
    StoppedWriting,
    /// A stalled program keeps sending requests of this API.
    Repeats(String),
    /// A stalled program sends no more fetches.
    StoppedFetching,
    /// A stalled program goes on fetching, and does nothing with the records.
    OnlyFetches,
    /// The traffic shows none.
    Unseen,
}

/// Where and when a step failed.
#[derive(Clone)]
pub struct Deviation {
    pub node: Option<NodeId>,
    pub step: FailedStep,
    pub time: SimTime,
    /// The wider step by which earlier releases knew it, and when that failed.
    pub former: Option<(FailedStep, SimTime)>,
}

/// What the findings of one cause share, as far as that is known when they are reported.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    check: Check,
    clause: Option<Clause>,
    shape: String,
    pub pipeline: Option<usize>,
    pub node: Option<NodeId>,
    /// With whether it follows a fault.
    step: Option<(FailedStep, bool)>,
}

pub struct Sighting {
    pub finding: Finding,
    /// The index of its draft.
    pub draft: Option<usize>,
    pub deviation: Option<Deviation>,
}

#[derive(Default)]
pub struct Sightings {
    /// The checks whose allowed findings count too. `None` without real programs, when nothing is collected.
    pub forbidden: Option<Vec<Check>>,
    pub first_fault: Option<SimTime>,
    /// The index of the pipeline that is being judged.
    pub pipeline: Option<usize>,
    /// That of the next finding, if its rule has traced it.
    pub deviation: Option<Deviation>,
    pub all: SortedMap<Key, Vec<Sighting>>,
}

impl Sightings {
    /// Whether such a finding can fail a trial of real programs.
    pub fn concerns(&self, check: Check, ruling: &Ruling) -> bool {
        self.forbidden.as_ref().is_some_and(|forbidden| match ruling {
            Ruling::Violation | Ruling::Weakness(_) => true,
            Ruling::Allowed(clause, _) => forbidden.contains(&check) || !clause.excuses().contains(&check),
            Ruling::Unknown(_) => false,
        })
    }

    pub fn follows_fault(&self, time: SimTime) -> bool {
        self.first_fault.is_some_and(|first| first <= time)
    }

    /// The key of the next finding, if it is to be kept.
    pub(super) fn admit(&self, check: Check, ruling: &Ruling, shape: &str, node: NodeId, at: At) -> Option<Key> {
        if !self.concerns(check, ruling) {
            return None;
        }
        let deviation = self.deviation.as_ref();
        let key = Key {
            check,
            clause: ruling.clause(check),
            shape: shape.to_owned(),
            pipeline: self.pipeline,
            node: deviation.map_or(Some(node), |deviation| deviation.node),
            step: deviation.map(|one| (one.step.clone(), self.follows_fault(one.time))),
        };
        let is_wanted = match self.all.get(&key) {
            None => true,
            Some(kept) if deviation.is_some() => at < kept[0].finding.at,
            Some(kept) => kept.len() < MOST_UNTRACED,
        };
        is_wanted.then_some(key)
    }

    pub(super) fn add(&mut self, key: Key, sighting: Sighting) {
        let kept = self.all.entry(key).or_default();
        if sighting.deviation.is_some() {
            kept.clear();
        }
        kept.push(sighting);
    }
}

impl Deviation {
    pub fn new(node: NodeId, step: FailedStep, time: SimTime) -> Deviation {
        Deviation {
            node: Some(node),
            step,
            time,
            former: None,
        }
    }

    pub fn unseen(node: Option<NodeId>, time: SimTime) -> Deviation {
        Deviation {
            node,
            step: FailedStep::Unseen,
            time,
            former: None,
        }
    }

    /// The same with the mechanism that the traffic has shown.
    pub fn narrowed(self, step: FailedStep, time: SimTime) -> Deviation {
        if step == self.step {
            return self;
        }
        Deviation {
            node: self.node,
            step,
            time,
            former: Some((self.step, self.time)),
        }
    }
}
