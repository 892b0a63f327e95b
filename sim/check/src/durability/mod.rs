//! The rules about what became of each send. They run when every unknown outcome has shown itself.
//!
//! | file | checks |
//! |---|---|
//! | [`acks`], [`loss`] | lost-write, false-ack-offset, failed-write-visible, inconsistent-offset, R13 |
//! | [`content`] | phantom, corruption |
//! | [`order`] | duplicate, nonmonotonic-send |
//! | [`keys`] | key-moved, wrong-partition |
//!
//! [`blame`] knows when the contract allows a loss, and [`budget`] when a trial has had more losses than a topic tolerates.

pub(crate) mod acks;
pub(crate) mod budget;
pub(crate) mod content;
pub(crate) mod keys;
pub(crate) mod loss;
pub(crate) mod order;
mod partitioners;

use broker_core::types::Offset;
use sim_events::history::{At, Uid};

use crate::model::names::record_name;
use crate::model::nodes::Nodes;
use crate::model::witness::{Evidence, Line};
use crate::model::{Commit, Model, Partition, Scene};
use crate::verdict::{Check, Count, Description, Ruling, Worded};

/// A record at an offset of a partition. After a loss another record may take that offset, so the uid is part of it.
#[derive(Clone, Copy)]
struct Site<'a> {
    model: &'a Model,
    partition: &'a Partition,
    offset: Offset,
    uid: Option<Uid>,
}

impl<'a> Site<'a> {
    fn new(model: &'a Model, partition: &'a Partition, offset: Offset, uid: Option<Uid>) -> Site<'a> {
        Site {
            model,
            partition,
            offset,
            uid,
        }
    }

    /// The append of this record as a witness line.
    fn append(&self, nodes: &Nodes) -> Option<Line> {
        let append = self.partition.append_of_record(self.uid?, self.offset, None)?;
        let leader = nodes.named(self.partition.replicas[append.slot as usize].node);
        let (name, offset, label, epoch) = (record_name(self.uid), self.offset, &self.partition.label, append.epoch);
        let text = format!("{leader} appended {name} at offset {offset} of {label} in leader epoch {epoch}");
        Some(Line { at: append.at, text })
    }

    /// How it was committed, also if it was lost later.
    fn committed(&self) -> Option<Commit> {
        let (ledger, offset) = (&self.partition.ledger, self.offset);
        let lost = ledger
            .versions
            .iter()
            .map(|lost| (lost.at(offset), lost.commit(offset)));
        let mut all = lost.chain([(ledger.at(offset), ledger.commits.get(ledger.count_below(offset)))]);
        all.find(|(record, _)| record.is_some_and(|record| record.uid == self.uid))?
            .1
    }

    /// `at`, or its commit if that is later. Findings that are dated too early get a witness only to be dropped.
    fn committed_or(&self, at: At) -> At {
        self.committed().map_or(at, |commit| commit.at.max(at))
    }

    /// Its commit as a witness line.
    fn commit(&self, nodes: &Nodes) -> Option<Line> {
        let (commit, offset) = (self.committed()?, self.offset);
        let isr = commit
            .isr
            .iter()
            .map(|slot| nodes.named(self.partition.replicas[slot].node).to_string());
        let isr = isr.collect::<Vec<_>>().join(", ");
        let text = format!(
            "{} was committed at offset {offset} (ISR: {isr})",
            record_name(self.uid)
        );
        Some(Line { at: commit.at, text })
    }

    /// Its send, append and commit, as far as there were any.
    fn history(&self, nodes: &Nodes) -> impl Iterator<Item = Line> + use<> {
        let send = self.uid.and_then(|uid| self.model.sends.find(uid));
        let send = send.map(|send| self.model.sends.line(send, nodes));
        [send, self.append(nodes), self.commit(nodes)].into_iter().flatten()
    }

    /// Reports a finding that counts for this record, and that became true at `at` or with the last event of its witness.
    fn report<E: Into<Evidence>>(
        &self,
        scene: &mut Scene<'_>,
        at: At,
        kind: (Check, Ruling, &str),
        evidence: impl FnOnce() -> E,
    ) {
        self.report_counting(scene, at, kind, Count::record(self.uid), evidence);
    }

    /// The same for a violation that nothing excuses.
    fn violation(&self, scene: &mut Scene<'_>, at: At, check: Check, shape: &str, text: impl FnOnce() -> String) {
        self.report(scene, at, (check, Ruling::Violation, shape), text);
    }

    #[cold]
    #[inline(never)]
    fn report_counting<E: Into<Evidence>>(
        &self,
        scene: &mut Scene<'_>,
        at: At,
        (check, ruling, shape): (Check, Ruling, &str),
        count: Count,
        evidence: impl FnOnce() -> E,
    ) {
        let nodes = scene.nodes;
        ruling.report(
            scene.findings,
            scene.policy,
            (scene.reporter, check),
            at,
            count,
            |ruling| {
                let mut evidence = evidence().into().and(self.history(nodes));
                let at = evidence.latest().map_or(at, |latest| latest.max(at));
                Description {
                    witness: self.partition.notes.witness(check, at, &mut evidence, nodes),
                    evidence: with_reason(
                        format!("{} offset {}: {}", self.partition.label, self.offset, evidence.text),
                        ruling,
                    ),
                    shape,
                    at,
                }
            },
        );
    }
}

/// The evidence, followed by why it is allowed or undecided.
fn with_reason(evidence: String, ruling: &Worded) -> String {
    match ruling {
        Worded::Violation => evidence,
        Worded::Allowed(reason) | Worded::Unknown(reason) => format!("{evidence}; {reason}"),
    }
}
