//! The fault plan, and what has become of each fault.

use core::time::Duration;

use broker_core::types::NodeId;
use sim_events::history::SimTime;
use sim_scenario::faults::{FaultPlan, Lasting, PlannedFault, Target};

use super::FiredFault;
use super::event::WorldEvent;
use super::filters::Filters;
use super::queue::Queue;
use crate::program::client::commands::Outcome;

/// The plan and what has become of it.
#[derive(Default)]
pub(super) struct Faults {
    pub(super) plan: FaultPlan,
    pub(super) courses: Vec<Course>,
    pub(super) filters: Filters,
    /// The only node whose disk recoverable faults may damage.
    pub(super) damaged: Option<usize>,
    pub(super) healed: bool,
    /// The latest instant at which a reply triggered a fault without a delay.
    pub(super) due_at: Option<u64>,
}

/// What has become of one fault.
#[derive(Default)]
pub(super) struct Course {
    pub(super) name: String,
    pub(super) began: Option<SimTime>,
    pub(super) ended: Option<SimTime>,
    /// What it waited for has happened.
    pub(super) is_due: bool,
    /// When it ends, if it began later than planned.
    pub(super) ends_at: Option<u64>,
    pub(super) fired: bool,
    /// Whether its command did only a part of what was asked.
    pub(super) is_partial: bool,
    /// The nodes that its targets stood for when it began.
    pub(super) targets: Vec<NodeId>,
    /// What went wrong with its command.
    pub(super) failure: Option<String>,
    /// It was healed before it began, and will not begin.
    pub(super) is_cancelled: bool,
    /// The nodes whose links, disks or clocks it is about.
    pub(super) hindered: Vec<usize>,
    /// What its end has to undo.
    pub(super) lasting: Option<Box<dyn Lasting>>,
}

impl Course {
    /// Whether it lasts now.
    pub(super) fn is_on(&self) -> bool {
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
        self.courses.push(Course {
            name: planned.fault.text(&Target::to_string),
            ..Course::default()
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

    /// A fault had an effect.
    pub(super) fn had_effect(&mut self, number: usize) {
        self.courses[number].fired = true;
    }

    /// The command of a fault has ended.
    #[cold]
    pub(super) fn command_ended(&mut self, number: usize, outcome: Outcome) {
        let course = &mut self.courses[number];
        let name = &course.name;
        course.fired = !matches!(outcome, Outcome::NoEffect(_));
        course.is_partial = matches!(outcome, Outcome::Partial(_));
        course.failure = match outcome {
            Outcome::Done => None,
            Outcome::Partial(reason) => Some(format!("{name} succeeded only in part: {reason}")),
            Outcome::NoEffect(reason) => Some(format!("{name} changed nothing: {reason}")),
            Outcome::Unknown(reason) => Some(format!("{name} was retried, and may have changed nothing: {reason}")),
        };
    }

    pub(super) fn failed_commands(&self) -> Vec<String> {
        self.courses
            .iter()
            .filter_map(|course| course.failure.clone())
            .collect()
    }

    /// The plan as it came out by `now`.
    pub(super) fn outcome(&self, now: SimTime) -> Vec<FiredFault> {
        let came_out = |(course, planned): (&Course, &PlannedFault)| {
            let from = course.began.unwrap_or(SimTime::after(planned.at));
            FiredFault {
                name: course.name.clone(),
                from,
                to: course.ended.unwrap_or(now.max(from)),
                fired: course.fired,
                is_partial: course.is_partial,
                targets: course.targets.clone(),
            }
        };
        self.courses.iter().zip(&self.plan).map(came_out).collect()
    }
}
