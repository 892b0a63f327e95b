//! The faults, exits and restarts that are nearest to a finding.

use core::cmp::Reverse;
use core::time::Duration;

use sim_events::describe::Names;
use sim_events::history::Environment;

use super::Scope;
use crate::programs::{Incident, Step, StepKind};

const INCIDENTS: usize = 4;

/// The incidents of the subject's period and its aftermath, or else the last one before it.
pub(super) fn steps(scope: &Scope<'_>) -> Vec<Step> {
    let wording = scope.model.wording();
    let period = &scope.subject.period;
    let horizon = scope.horizon();
    let ended_before = |incident: &Incident| {
        let ended = incident.ended.as_ref();
        ended.map_or(Duration::ZERO, |(at, _)| period.start.time.since(at.time))
    };
    // A job that finished normally is irrelevant to findings about other programs.
    let is_done = |incident: &Incident| {
        incident.began.1 == Environment::Ended
            && incident.ended.is_none()
            && !scope.model.is_broker(incident.node)
            && !scope.subject.nodes.contains(&incident.node)
    };
    let incidents = scope.model.handling.incidents.iter();
    let (mut shown, earlier): (Vec<_>, Vec<_>) = incidents
        .filter(|incident| incident.began.0.time <= horizon && !is_done(incident))
        .partition(|incident| ended_before(incident).is_zero());
    if shown.is_empty() {
        shown.extend(earlier.into_iter().min_by_key(|incident| ended_before(incident)));
    }
    shown.sort_by_key(|incident| {
        let began = incident.began.0.time;
        let age = incident.ended.as_ref().map(|(at, _)| scope.period.start.since(at.time));
        (
            began.since(period.end.time) + age.unwrap_or_default(),
            Reverse(scope.includes(incident.node)),
            began,
        )
    });
    let mut steps = Vec::new();
    for incident in shown.into_iter().take(INCIDENTS) {
        let is_of_process = !matches!(incident.began.1, Environment::FaultBegan(..));
        let node = is_of_process.then_some(incident.node);
        let subject = node.map(|node| wording.node(node) + " ").unwrap_or_default();
        let ended = incident.ended.as_ref().filter(|(at, _)| at.time <= horizon);
        for (at, event) in [&incident.began].into_iter().chain(ended) {
            steps.push(Step::new(
                *at,
                StepKind::Fault,
                node,
                format!("{subject}{}", wording.event(event)),
            ));
        }
    }
    // Drop cluster-wide steps that coincide with a process's step: a restart already implies that its fault has ended.
    let process_times = Vec::from_iter(steps.iter().filter(|step| step.node.is_some()).map(|step| step.at));
    steps.retain(|step| step.node.is_some() || !process_times.contains(&step.at));
    steps
}
