//! The fault plan, and the state of each fault.

use core::time::Duration;

use broker_core::types::NodeId;
use sim_events::history::SimTime;
use sim_scenario::faults::{ActiveFault, FaultPlan, PlannedFault, Target};

use super::FiredFault;
use super::event::WorldEvent;
use super::filters::Filters;
use super::queue::Queue;
use crate::program::client::commands::Outcome;

#[derive(Default)]
pub(super) struct Faults {
    pub(super) plan: FaultPlan,
    pub(super) states: Vec<FaultState>,
    pub(super) filters: Filters,
    /// The only node whose disk recoverable faults may damage.
    pub(super) damaged: Option<usize>,
    pub(super) healed: bool,
    /// The latest instant at which a reply triggered a fault without a delay. Real programs must not run at that
    /// instant until the fault has begun.
    pub(super) due_at: Option<u64>,
}

/// The runtime state of one fault.
#[derive(Default)]
pub(super) struct FaultState {
    pub(super) name: String,
    pub(super) began: Option<SimTime>,
    pub(super) ended: Option<SimTime>,
    /// Whether the fault's trigger condition has occurred.
    pub(super) is_due: bool,
    /// When the fault ends, if it began later than planned.
    pub(super) ends_at: Option<u64>,
    pub(super) fired: bool,
    /// Whether the fault's command succeeded only in part.
    pub(super) is_partial: bool,
    /// The nodes that the fault's targets resolved to when it began.
    pub(super) targets: Vec<NodeId>,
    /// The failure of the fault's command, if any.
    pub(super) failure: Option<String>,
    /// Whether the fault was healed before it began, so that it never will.
    pub(super) is_cancelled: bool,
    /// The nodes whose links, disks or clocks the fault affects.
    pub(super) affected_nodes: Vec<usize>,
    /// The ongoing effect, which is undone when the fault ends.
    pub(super) active_fault: Option<Box<dyn ActiveFault>>,
}

impl FaultState {
    /// Whether the fault has begun and not ended.
    pub(super) fn is_active(&self) -> bool {
        self.began.is_some() && self.ended.is_none()
    }
}

impl Faults {
    pub(super) fn new(plan: &FaultPlan) -> Faults {
        let mut faults = Faults::default();
        plan.iter().for_each(|planned| faults.add(planned.clone()));
        faults
    }

    pub(super) fn add(&mut self, planned: PlannedFault) {
        self.states.push(FaultState {
            name: planned.fault.text(&Target::to_string),
            ..FaultState::default()
        });
        self.plan.push(planned);
    }

    /// Schedules the first `count` faults, with their times counted from `origin`.
    pub(super) fn schedule(&mut self, count: usize, origin: Duration, queue: &mut Queue<WorldEvent>) {
        for (number, planned) in self.plan.iter_mut().enumerate().take(count) {
            planned.at += origin;
            planned.until = planned.until.map(|until| until.saturating_add(origin));
            queue.push(SimTime::after(planned.at).0, WorldEvent::Begin(number));
            if let Some(until) = planned.until {
                queue.push(SimTime::after(until).0, WorldEvent::End(number));
            }
        }
    }

    /// Records that a fault took effect.
    pub(super) fn had_effect(&mut self, number: usize) {
        self.states[number].fired = true;
    }

    /// Records the outcome of a fault's command.
    #[cold]
    pub(super) fn command_ended(&mut self, number: usize, outcome: Outcome) {
        let state = &mut self.states[number];
        let name = &state.name;
        state.fired = !matches!(outcome, Outcome::NoEffect(_));
        state.is_partial = matches!(outcome, Outcome::Partial(_));
        state.failure = match outcome {
            Outcome::Done => None,
            Outcome::Partial(reason) => Some(format!("{name} succeeded only in part: {reason}")),
            Outcome::NoEffect(reason) => Some(format!("{name} changed nothing: {reason}")),
            Outcome::Unknown(reason) => Some(format!("{name} was retried, and may have changed nothing: {reason}")),
        };
    }

    pub(super) fn failed_commands(&self) -> Vec<String> {
        self.states.iter().filter_map(|state| state.failure.clone()).collect()
    }

    /// The outcome of every fault as of `now`.
    pub(super) fn outcome(&self, now: SimTime) -> Vec<FiredFault> {
        let to_fired = |(state, planned): (&FaultState, &PlannedFault)| {
            let from = state.began.unwrap_or(SimTime::after(planned.at));
            FiredFault {
                name: state.name.clone(),
                from,
                to: state.ended.unwrap_or(now.max(from)),
                fired: state.fired,
                is_partial: state.is_partial,
                targets: state.targets.clone(),
            }
        };
        self.states.iter().zip(&self.plan).map(to_fired).collect()
    }
}
