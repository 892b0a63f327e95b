//! Rules about the outcome of each send. They run once all unknown outcomes have been resolved.
//!
//! | file | checks |
//! |---|---|
//! | [`acks`], [`loss`] | lost-write, false-ack-offset, failed-write-visible, inconsistent-offset, R13 |
//! | [`content`] | phantom, corruption |
//! | [`order`] | duplicate, nonmonotonic-send |
//! | [`keys`] | key-moved, wrong-partition |
//!
//! [`blame`] decides whether the contract allows a loss, and [`budget`] whether a trial had more losses than a topic
//! tolerates.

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
use crate::model::{Commit, Context, Model, Partition};
use crate::verdict::{Check, Classification, Count, Description, Worded};

/// A record at an offset of a partition. The uid is included because another record may take the same offset after data
/// loss.
#[derive(Clone, Copy)]
struct RecordLocation<'a> {
    model: &'a Model,
    partition: &'a Partition,
    offset: Offset,
    uid: Option<Uid>,
}

impl<'a> RecordLocation<'a> {
    fn new(model: &'a Model, partition: &'a Partition, offset: Offset, uid: Option<Uid>) -> RecordLocation<'a> {
        RecordLocation {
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

    /// The record's commit, even if the record was lost later.
    fn committed(&self) -> Option<Commit> {
        let (committed_log, offset) = (&self.partition.committed_log, self.offset);
        let lost = committed_log
            .lost_versions
            .iter()
            .map(|lost| (lost.at(offset), lost.commit(offset)));
        let mut all = lost.chain([(
            committed_log.at(offset),
            committed_log.commits.get(committed_log.count_below(offset)),
        )]);
        all.find(|(record, _)| record.is_some_and(|record| record.uid == self.uid))?
            .1
    }

    /// The later of `at` and the time of the record's commit. Only the earliest findings are kept, so one that is dated
    /// too early would have its witness built and then be dropped.
    fn committed_or(&self, at: At) -> At {
        self.committed().map_or(at, |commit| commit.at.max(at))
    }

    /// The record's commit as a witness line.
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

    /// Witness lines for the record's send, append and commit, where they exist.
    fn history(&self, nodes: &Nodes) -> impl Iterator<Item = Line> + use<> {
        let send = self.uid.and_then(|uid| self.model.sends.find(uid));
        let send = send.map(|send| self.model.sends.line(send, nodes));
        [send, self.append(nodes), self.commit(nodes)].into_iter().flatten()
    }

    /// Reports a finding about this record, dated at `at` or at the last event of its witness, whichever is later.
    fn report<E: Into<Evidence>>(
        &self,
        ctx: &mut Context<'_>,
        at: At,
        kind: (Check, Classification, &str),
        evidence: impl FnOnce() -> E,
    ) {
        self.report_counting(ctx, at, kind, Count::record(self.uid), evidence);
    }

    /// Reports a violation about this record that nothing excuses.
    fn violation(&self, ctx: &mut Context<'_>, at: At, check: Check, category: &str, text: impl FnOnce() -> String) {
        self.report(ctx, at, (check, Classification::Violation, category), text);
    }

    #[cold]
    #[inline(never)]
    fn report_counting<E: Into<Evidence>>(
        &self,
        ctx: &mut Context<'_>,
        at: At,
        (check, class, category): (Check, Classification, &str),
        count: Count,
        evidence: impl FnOnce() -> E,
    ) {
        let nodes = ctx.nodes;
        class.report(ctx.findings, ctx.policy, (ctx.reporter, check), at, count, |class| {
            let mut evidence = evidence().into().and(self.history(nodes));
            let at = evidence.latest().map_or(at, |latest| latest.max(at));
            Description {
                witness: self.partition.notes.witness(check, at, &mut evidence, nodes),
                evidence: with_reason(
                    format!("{} offset {}: {}", self.partition.label, self.offset, evidence.text),
                    class,
                ),
                category,
                at,
            }
        });
    }
}

/// The evidence, followed by why it is allowed or undecided.
fn with_reason(evidence: String, class: &Worded) -> String {
    match class {
        Worded::Violation => evidence,
        Worded::Allowed(reason) | Worded::Unknown(reason) => format!("{evidence}; {reason}"),
    }
}
