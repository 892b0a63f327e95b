//! Deduplicates the findings of a trial with real programs by pipeline, program and failed step.
//!
//! The output rule finds the failed step of each missing or duplicate output itself, since there may be thousands.
//! Other findings are traced here, from their subjects. Both use [`failures`] to find what went wrong for an instance
//! in a period.

pub(crate) mod failures;

use core::cell::LazyCell;

use broker_core::types::NodeId;
use sim_events::checks::{Check, Findings};
use sim_events::history::Printed;

use crate::programs::standstill::Standstill;
use crate::programs::{Deviation, Distinct, FailedStep, Observations, Observed, PendingWitness, Subject, sequence};
use crate::readers::log_line::error_line;
use failures::FailureIndex;

fn are_alike(one: &Distinct, other: &Distinct) -> bool {
    have_same_origin(one, other)
        && (&one.step, one.follows_fault) == (&other.step, other.follows_fault)
        && (&one.finding.shape, one.finding.clause) == (&other.finding.shape, other.finding.clause)
}

fn have_same_origin(one: &Distinct, other: &Distinct) -> bool {
    (one.finding.check, one.pipeline, &one.program) == (other.finding.check, other.pipeline, &other.program)
}

/// The findings that may fail the trial, one for each cause, earliest first.
pub(crate) fn list(
    model: &Observed<'_>,
    observations: &Observations,
    pending_witnesses: &[PendingWitness],
    output: &[Printed],
) -> Vec<Distinct> {
    let failures = LazyCell::new(|| FailureIndex::of(model));
    let mut all = Vec::new();
    for (key, alike) in &observations.all {
        all.extend(alike.iter().map(|observation| (key, observation)));
    }
    all.sort_by_key(|(_, observation)| {
        (
            observation.finding.at,
            observation.finding.check,
            observation.pending_witness,
        )
    });

    let mut list: Vec<Distinct> = Vec::new();
    for (key, observation) in all {
        let pending = observation.pending_witness.map(|index| &pending_witnesses[index]);
        let subject = pending.map(|pending| &pending.subject);
        let traced = || trace(model, &failures, observation.finding.check, subject?);
        let deviation = observation.deviation.clone().or_else(traced);
        let node = match &deviation {
            Some(deviation) => deviation.node,
            None => subject.and_then(|subject| suspects(model, subject).pop()).or(key.node),
        };
        let time = deviation.as_ref().map_or(observation.finding.at.time, |one| one.time);
        let former = deviation.as_ref().and_then(|one| one.former.clone());
        let mut distinct = Distinct {
            finding: observation.finding.clone(),
            sequence: None,
            pipeline: key.pipeline,
            program: node.and_then(|node| model.contract.program_of(node)).map(str::to_owned),
            step: deviation.map(|deviation| deviation.step),
            time,
            follows_fault: observations.follows_fault(time),
            former: former.map(|(step, time)| (step, observations.follows_fault(time))),
        };
        // If a program already failed for no visible reason before any fault, its later unexplained failures are the
        // same finding.
        let explains = |earlier: &Distinct| {
            have_same_origin(earlier, &distinct) && earlier.step == Some(FailedStep::Unseen) && !earlier.follows_fault
        };
        let is_unexplained = distinct.step == Some(FailedStep::Unseen);
        if is_unexplained && list.iter().any(explains) || list.iter().any(|earlier| are_alike(earlier, &distinct)) {
            continue;
        }
        let mut alone = Findings::default();
        alone.add(distinct.finding);
        let witness = pending.map(core::slice::from_ref).unwrap_or_default();
        distinct.sequence = sequence::explain(model, witness, output, &mut alone).pop();
        distinct.finding = alone.kept()[0].clone();
        list.push(distinct);
    }
    list
}

/// The instances that a finding is about.
fn suspects(model: &Observed<'_>, subject: &Subject) -> Vec<NodeId> {
    let mut nodes = subject.nodes.clone();
    if let ([], Some(&(partition, offset))) = (&nodes[..], subject.records.first()) {
        let deliveries = model.handling.deliveries_of(partition, offset);
        nodes.extend(deliveries.map(|delivery| delivery.node));
    }
    nodes.retain(|node| model.contract.is_service(*node));
    nodes.sort_by_key(|node| (model.contract.program_of(*node), *node));
    nodes.dedup();
    nodes
}

fn trace(model: &Observed<'_>, failures: &FailureIndex<'_>, check: Check, subject: &Subject) -> Option<Deviation> {
    let nodes = suspects(model, subject);
    let period = subject.period.start.time..=subject.period.end.time;
    let unseen = Deviation::unseen(nodes.first().copied(), *period.end());
    let first_failure = || {
        let of_nodes = nodes.iter().filter_map(|node| failures.first(*node, &period));
        // Rank these steps last: they affect every instance, so they say the least.
        let is_common = |step: &FailedStep| matches!(step, FailedStep::Consume | FailedStep::Rebalance);
        of_nodes.min_by_key(|deviation| (is_common(&deviation.step), deviation.time))
    };
    let seen = match check {
        Check::CrashLoop | Check::CommandFailed | Check::LateFailure if !subject.is_stall => Some(Deviation {
            step: FailedStep::Exit(exception(&subject.last_lines)),
            ..unseen.clone()
        }),
        Check::WrongAggregate | Check::OutputOrder => {
            let redelivery = subject.records.first().and_then(|&(partition, offset)| {
                let deliveries = model.handling.deliveries_of(partition, offset);
                let of_nodes = deliveries.filter(|delivery| nodes.contains(&delivery.node));
                failures.redelivery(&Vec::from_iter(of_nodes))
            });
            redelivery.or_else(first_failure)
        }
        _ if subject.is_stall => {
            let hang = nodes
                .iter()
                .find_map(|node| failures.unsent_offsets(*node, *period.end()));
            let failure = first_failure();
            let standstill = nodes
                .first()
                .and_then(|node| Standstill::of(model, *node, *period.end()));
            match (hang, failure, standstill) {
                (Some(hang), ..) => Some(hang),
                // Prefer a failed call to a dependency, since only that shows which call the program is stuck at.
                (_, Some(failure), _) if matches!(failure.step, FailedStep::Call { .. }) => Some(failure),
                (_, failure, Some(standstill)) => {
                    let former = failure.unwrap_or_else(|| unseen.clone());
                    let time = former.time;
                    Some(former.narrowed(standstill.step(), time))
                }
                (_, failure, None) => failure,
            }
        }
        _ => return None,
    };
    Some(seen.unwrap_or(unseen))
}

/// The exception type in a program's last lines of output. The message is ignored, since it may contain values that
/// differ between trials.
fn exception(lines: &[String]) -> Option<String> {
    let line = error_line(lines.iter().map(String::as_str))?;
    let mut words = line.split(|letter: char| !letter.is_ascii_alphabetic());
    let name = words.find(|word| word.ends_with("Error") || word.ends_with("Exception") || *word == "panic");
    name.map(str::to_owned)
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_exception_is_known_by_its_type_alone() {
        for (line, expected) in [
            ("KeyError: 'order-17'", Some("KeyError")),
            ("java.lang.IllegalStateException: at 5", Some("IllegalStateException")),
            ("panic: index out of range [3]", Some("panic")),
            ("giving up on 17", None),
        ] {
            assert_eq!(super::exception(&[line.to_owned()]).as_deref(), expected);
        }
    }
}
