//! Tells the findings of a trial with real programs apart by pipeline, program and failed step.
//!
//! The output rule traces each missing and repeated output itself, since there may be thousands. Other findings are
//! traced here, from their subjects. Both ask [`mishaps`] what went wrong for an instance in a period.

pub(crate) mod mishaps;

use core::cell::LazyCell;

use broker_core::types::NodeId;
use sim_events::checks::{Check, Findings};
use sim_events::history::Printed;

use crate::programs::standstill::Standstill;
use crate::programs::{Deviation, Distinct, Draft, FailedStep, Observed, Sightings, Subject, sequence};
use crate::readers::log_line::error_line;
use mishaps::Mishaps;

fn are_alike(one: &Distinct, other: &Distinct) -> bool {
    share_place(one, other)
        && (&one.step, one.follows_fault) == (&other.step, other.follows_fault)
        && (&one.finding.shape, one.finding.clause) == (&other.finding.shape, other.finding.clause)
}

fn share_place(one: &Distinct, other: &Distinct) -> bool {
    (one.finding.check, one.pipeline, &one.program) == (other.finding.check, other.pipeline, &other.program)
}

/// The findings that may fail the trial, one for each cause, earliest first.
pub(crate) fn list(model: &Observed<'_>, sightings: &Sightings, drafts: &[Draft], output: &[Printed]) -> Vec<Distinct> {
    let mishaps = LazyCell::new(|| Mishaps::of(model));
    let mut all = Vec::new();
    for (key, alike) in &sightings.all {
        all.extend(alike.iter().map(|sighting| (key, sighting)));
    }
    all.sort_by_key(|(_, sighting)| (sighting.finding.at, sighting.finding.check, sighting.draft));

    let mut list: Vec<Distinct> = Vec::new();
    for (key, sighting) in all {
        let draft = sighting.draft.map(|index| &drafts[index]);
        let subject = draft.map(|draft| &draft.subject);
        let traced = || trace(model, &mishaps, sighting.finding.check, subject?);
        let deviation = sighting.deviation.clone().or_else(traced);
        let node = match &deviation {
            Some(deviation) => deviation.node,
            None => subject.and_then(|subject| suspects(model, subject).pop()).or(key.node),
        };
        let time = deviation.as_ref().map_or(sighting.finding.at.time, |one| one.time);
        let former = deviation.as_ref().and_then(|one| one.former.clone());
        let mut distinct = Distinct {
            finding: sighting.finding.clone(),
            sequence: None,
            pipeline: key.pipeline,
            program: node.and_then(|node| model.contract.program_of(node)).map(str::to_owned),
            step: deviation.map(|deviation| deviation.step),
            time,
            follows_fault: sightings.follows_fault(time),
            former: former.map(|(step, time)| (step, sightings.follows_fault(time))),
        };
        // A program that fails without any fault goes on doing so after one.
        let explains = |earlier: &Distinct| {
            share_place(earlier, &distinct) && earlier.step == Some(FailedStep::Unseen) && !earlier.follows_fault
        };
        let is_unexplained = distinct.step == Some(FailedStep::Unseen);
        if is_unexplained && list.iter().any(explains) || list.iter().any(|earlier| are_alike(earlier, &distinct)) {
            continue;
        }
        let mut alone = Findings::default();
        alone.add(distinct.finding);
        let own_draft = draft.map(core::slice::from_ref).unwrap_or_default();
        distinct.sequence = sequence::explain(model, own_draft, output, &mut alone).pop();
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

fn trace(model: &Observed<'_>, mishaps: &Mishaps<'_>, check: Check, subject: &Subject) -> Option<Deviation> {
    let nodes = suspects(model, subject);
    let period = subject.period.start.time..=subject.period.end.time;
    let unseen = Deviation::unseen(nodes.first().copied(), *period.end());
    let first_mishap = || {
        let own = nodes.iter().filter_map(|node| mishaps.first(*node, &period));
        // These reach every instance, and so say the least.
        let is_common = |step: &FailedStep| matches!(step, FailedStep::Consume | FailedStep::Rebalance);
        own.min_by_key(|deviation| (is_common(&deviation.step), deviation.time))
    };
    let seen = match check {
        Check::CrashLoop | Check::CommandFailed | Check::LateFailure if !subject.is_stall => Some(Deviation {
            step: FailedStep::Exit(exception(&subject.last_lines)),
            ..unseen.clone()
        }),
        Check::WrongAggregate | Check::OutputOrder => {
            let redelivery = subject.records.first().and_then(|&(partition, offset)| {
                let deliveries = model.handling.deliveries_of(partition, offset);
                let own = deliveries.filter(|delivery| nodes.contains(&delivery.node));
                mishaps.redelivery(&Vec::from_iter(own))
            });
            redelivery.or_else(first_mishap)
        }
        _ if subject.is_stall => {
            let hang = nodes
                .iter()
                .find_map(|node| mishaps.unsent_offsets(*node, *period.end()));
            let mishap = first_mishap();
            let standstill = nodes
                .first()
                .and_then(|node| Standstill::of(model, *node, *period.end()));
            match (hang, mishap, standstill) {
                (Some(hang), ..) => Some(hang),
                // Only a dependency's protocol tells which of a program's calls it is stuck at.
                (_, Some(mishap), _) if matches!(mishap.step, FailedStep::Call { .. }) => Some(mishap),
                (_, mishap, Some(standstill)) => {
                    let former = mishap.unwrap_or_else(|| unseen.clone());
                    let time = former.time;
                    Some(former.narrowed(standstill.step(), time))
                }
                (_, mishap, None) => mishap,
            }
        }
        _ => return None,
    };
    Some(seen.unwrap_or(unseen))
}

/// The type of the exception in a program's last lines. Its message may hold values that differ between trials.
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
