//! Builds the witness of a finding about real programs: the events observed around it, in order.
//!
//! A rule names the [`Subject`] of its finding. When the trial is over, each module here selects a few steps of its
//! kind, so that a sequence stays short however busy the programs were. A step states an observation, never a cause.
//! [`cause`] writes the finding's first sentence.

mod calls;
mod cause;
mod disks;
mod faults;
mod headline;
mod output;
mod records;
mod stalls;

use core::ops::Range;
use core::time::Duration;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, TopicPartition};
use sim_events::checks::{Findings, Ruling};
use sim_events::history::{At, Printed, SimTime};

use crate::programs::{GRACE_PERIOD, Observed, PendingWitness, Sequence, Step, StepKind, Subject};
use headline::Headline;

/// The instances, records and period that decide which steps a finding shows.
struct Scope<'a> {
    model: &'a Observed<'a>,
    subject: &'a Subject,
    /// The subject's period. It starts at the first delivery of the subject's records, if there was one.
    period: Range<SimTime>,
    /// The periods in which each instance may have been processing the subject's records.
    work: Vec<(NodeId, Range<At>)>,
}

impl Scope<'_> {
    fn includes(&self, node: NodeId) -> bool {
        match &self.subject.nodes[..] {
            [] => self.model.contract.is_under_test(node),
            nodes => nodes.contains(&node),
        }
    }

    fn covers(&self, partition: TopicPartition) -> bool {
        match &self.subject.records[..] {
            [] => self.subject.partitions.is_empty() || self.subject.partitions.contains(&partition),
            records => records.iter().any(|record| record.0 == partition),
        }
    }

    /// When the instances first received a record. By then they have recovered from any startup errors.
    fn first_delivery(&self) -> Option<SimTime> {
        let deliveries = self.model.handling.deliveries.values().flatten();
        let times = deliveries
            .filter(|delivery| self.includes(delivery.node))
            .map(|delivery| delivery.at.time);
        times.min().filter(|time| *time <= self.period.end)
    }

    fn is_at_work(&self, node: NodeId, time: SimTime) -> bool {
        let mut work = self.work.iter();
        work.any(|(worker, span)| *worker == node && (span.start.time..=span.end.time).contains(&time))
    }

    /// The time from which log output and failed calls are relevant. It is earlier for a stall, because a client may go
    /// on committing after its application has stalled.
    fn onset(&self) -> SimTime {
        let lead = if self.subject.is_stall {
            GRACE_PERIOD
        } else {
            Duration::ZERO
        };
        SimTime::after(self.period.start.since(SimTime::after(lead))).max(self.first_delivery().unwrap_or_default())
    }

    /// The latest time that is relevant: the end of the period, plus `GRACE_PERIOD` for a loss.
    fn horizon(&self) -> SimTime {
        let aftermath = if self.subject.is_loss {
            GRACE_PERIOD
        } else {
            Duration::ZERO
        };
        let stopping = self.model.handling.stopping;
        let stopping = stopping.map_or(SimTime(u64::MAX), |at| at.time.max(self.period.end));
        stopping.min(self.period.end + aftermath)
    }
}

/// Replaces the witness of each failing check's first finding with a sequence of steps, and adds a headline. Skips
/// findings without a subject.
pub(crate) fn explain(
    model: &Observed<'_>,
    pending_witnesses: &[PendingWitness],
    output: &[Printed],
    findings: &mut Findings,
) -> Vec<Sequence> {
    let mut sequences = Vec::new();
    let mut leads = SortedMap::new();
    let mut explained = SortedSet::new();
    findings.rewrite_witnesses(|finding| {
        let is_violation = finding.ruling == Ruling::Violation;
        let is_forbidden = model.contract.forbidden.contains(&finding.check);
        if !(is_violation || is_forbidden) || !explained.insert((finding.check, is_violation)) {
            return None;
        }
        let pending = pending_witnesses.iter().find(|pending| pending.is_of(finding))?;
        let subject = &pending.subject;
        let mut scope = Scope {
            model,
            subject,
            period: subject.period.start.time..subject.period.end.time,
            work: Vec::new(),
        };
        let steps = steps(&mut scope, pending, output);
        let (headline, cause) = cause::sentences(&scope, finding, output);
        let lead = match cause {
            Some(cause) => format!("{headline}. In full: {cause}. Result:"),
            None => format!("{headline}. Result:"),
        };
        leads.insert((finding.check, finding.evidence.clone()), lead.clone());
        let witness = steps
            .iter()
            .map(|step| format!("{} {}", step.at.time, step.text))
            .collect();
        sequences.push(Sequence {
            check: finding.check,
            at: finding.at,
            steps,
            headline: headline.to_string(),
            lead: Some(lead),
        });
        Some(witness)
    });
    findings.lead_with(|finding| {
        let fails = finding.ruling == Ruling::Violation || model.contract.forbidden.contains(&finding.check);
        match leads.remove(&(finding.check, finding.evidence.clone())) {
            None if fails && Headline::is_needed_for(&finding.evidence) => {
                Some(format!("{}. In full:", Headline::new(&finding.shape)))
            }
            lead => lead,
        }
    });
    sequences
}

fn steps(scope: &mut Scope<'_>, pending: &PendingWitness, output: &[Printed]) -> Vec<Step> {
    let mut steps = records::deliveries(scope);
    steps.extend(records::assignments(scope));
    steps.extend(calls::steps(scope));
    steps.extend(faults::steps(scope));
    steps.extend(stalls::steps(scope));
    if let Some(damage) = disks::step(scope) {
        // The damage replaces the step for the accompanying kill, because it is more informative.
        steps.retain(|step| (step.kind, step.node, step.at.time) != (damage.kind, damage.node, damage.at.time));
        steps.push(damage);
    }
    steps.extend(output::steps(scope, output));
    for line in &pending.causes {
        if !steps.iter().any(|step| step.at == line.at && step.text == line.text) {
            steps.push(Step::new(line.at, StepKind::Note, None, line.text.clone()));
        }
    }
    steps.sort_by_key(|step| (step.at.time.0 / 1_000, step.kind, step.at.step));
    steps
}

/// Keeps the first and the last `count` items, and returns how many it removed.
fn keep_ends<T>(items: &mut Vec<T>, count: usize) -> usize {
    if items.len() <= 2 * count {
        return 0;
    }
    items.drain(count..items.len() - count).count()
}
