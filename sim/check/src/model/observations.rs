//! Collects the findings about real programs that may have different causes.
//!
//! [`Findings`](crate::verdict::Findings) is not enough for this: it keeps only the earliest findings of each check,
//! which usually share one cause.

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use sim_events::history::{At, SimTime};

use crate::verdict::{Check, Classification, Clause, Finding};

/// The maximum number of findings per rule, node and pipeline that are kept for tracing to their causes, if the rule
/// does not trace them itself.
const MAX_UNTRACED: usize = 64;

/// The step at which a record's path deviated from the usual one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FailedStep {
    /// A request to another program failed.
    Call {
        /// The program that was called.
        server: String,
        /// The operation, such as `INSERT`, if the protocol is known.
        operation: Option<String>,
    },
    /// A send failed, or the brokers were unreachable.
    Produce,
    /// The cluster lost an output that it had acknowledged.
    AckedOutputLost,
    /// The output's transaction was aborted.
    Abort,
    /// No TxnOffsetCommit followed the last AddOffsetsToTxn.
    OffsetsNotSent,
    /// A consumer got errors from the brokers, or could not reach them.
    Consume,
    /// The process ended abruptly.
    Crash,
    /// The process shut down cleanly.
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
    /// A thread was stalled in the middle of its work.
    ThreadStall,
    /// The record arrived as part of a backlog.
    Backlog,
    /// The group had no valid offset, and continued at the end of the log.
    Reset,
    /// The record's offset was committed, and the process ended abruptly before the output was written.
    EarlyCommit,
    /// A request was accepted while its record was only in the producer's buffer.
    EarlyReply,
    /// The record's row was stored, and a program removed it.
    Removed,
    /// The service kept committing, but never wrote another result.
    StoppedWriting,
    /// A stalled program keeps sending requests of this API.
    Repeats(String),
    /// A stalled program sends no more fetches.
    StoppedFetching,
    /// A stalled program keeps fetching, but does nothing with the records.
    OnlyFetches,
    /// The traffic shows no failed step.
    Unseen,
}

/// Where and when a step failed.
#[derive(Clone)]
pub struct Deviation {
    pub node: Option<NodeId>,
    pub step: FailedStep,
    pub time: SimTime,
    /// The less specific step, with its time, that earlier releases reported. Used to match the findings that they
    /// saved.
    pub former: Option<(FailedStep, SimTime)>,
}

/// What findings with the same cause have in common, as far as that is known when they are reported.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    check: Check,
    clause: Option<Clause>,
    category: String,
    pub pipeline: Option<usize>,
    pub node: Option<NodeId>,
    /// The failed step, and whether it came after a fault.
    step: Option<(FailedStep, bool)>,
}

pub struct Observation {
    pub finding: Finding,
    /// The index of the finding's pending witness.
    pub pending_witness: Option<usize>,
    pub deviation: Option<Deviation>,
}

#[derive(Default)]
pub struct Observations {
    /// The forbidden checks, whose findings are collected even if allowed. `None` if there are no real programs, in
    /// which case nothing is collected.
    pub forbidden: Option<Vec<Check>>,
    pub first_fault: Option<SimTime>,
    /// The index of the pipeline that is being judged.
    pub pipeline: Option<usize>,
    /// Where the record of the next finding left its usual path, if the reporting rule has worked that out.
    pub deviation: Option<Deviation>,
    pub all: SortedMap<Key, Vec<Observation>>,
}

impl Observations {
    /// Whether such a finding can fail a trial of real programs.
    pub fn concerns(&self, check: Check, class: &Classification) -> bool {
        self.forbidden.as_ref().is_some_and(|forbidden| match class {
            Classification::Violation | Classification::Weakness(_) => true,
            Classification::Allowed(clause, _) => forbidden.contains(&check) || !clause.excuses().contains(&check),
            Classification::Unknown(_) => false,
        })
    }

    pub fn follows_fault(&self, time: SimTime) -> bool {
        self.first_fault.is_some_and(|first| first <= time)
    }

    /// The key of the next finding. `None` if it should not be kept.
    pub(super) fn admit(
        &self,
        check: Check,
        class: &Classification,
        category: &str,
        node: NodeId,
        at: At,
    ) -> Option<Key> {
        if !self.concerns(check, class) {
            return None;
        }
        let deviation = self.deviation.as_ref();
        let key = Key {
            check,
            clause: class.clause(check),
            category: category.to_owned(),
            pipeline: self.pipeline,
            node: deviation.map_or(Some(node), |deviation| deviation.node),
            step: deviation.map(|one| (one.step.clone(), self.follows_fault(one.time))),
        };
        let should_keep = match self.all.get(&key) {
            None => true,
            Some(kept) if deviation.is_some() => at < kept[0].finding.at,
            Some(kept) => kept.len() < MAX_UNTRACED,
        };
        should_keep.then_some(key)
    }

    pub(super) fn add(&mut self, key: Key, observation: Observation) {
        let kept = self.all.entry(key).or_default();
        if observation.deviation.is_some() {
            kept.clear();
        }
        kept.push(observation);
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

    /// Replaces the step with a more specific one that the traffic has shown, and keeps the old one in `former`.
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
