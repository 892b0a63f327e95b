//! Selects the part of a trial that is printed: for `--follow`, `--since` and `--until` of `trial replay`, and for the
//! variables that do the same in a user's test.

mod inherited;
mod moment;
mod subject;
mod trace;

use sim_scenario::nemesis;
use sim_scenario::scenario::Scenario;
use sim_world::program::OwnProgram;
use sim_world::traced::Line;

use crate::observers::journey::{JourneyStep, NoSuchRecord, RecordSelector};
pub use moment::{Moment, Window};
pub use subject::{FORMS, Subject};
pub use trace::{with_lines, with_logged, with_trace};

/// The target of `--follow`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Followed {
    /// The events of one subject, or all events.
    Events(Option<Subject>),
    /// The journey of some records.
    Records(RecordSelector),
}

/// An invalid `--follow` target.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FollowError {
    pub message: String,
    /// A suggestion for what to type instead.
    pub hint: Option<String>,
}

impl Followed {
    /// Resolves `name` in `scenario`, which must be the case for `seed`. Without a name, all events are followed.
    pub fn find(
        scenario: &Scenario,
        programs: &[OwnProgram],
        seed: u64,
        name: Option<&str>,
    ) -> Result<Followed, FollowError> {
        let Some(name) = name else {
            return Ok(Followed::Events(None));
        };
        match subject::records(name) {
            Some(_) if scenario.is_judged_from_wire() => Err(FollowError {
                message: "records cannot be followed in a trial that is judged from the wire".to_owned(),
                hint: Some("follow their partition, such as `orders/0`, with --since and --until".to_owned()),
            }),
            Some(selector) => Ok(Followed::Records(selector)),
            None => {
                let subject = Subject::find(scenario, programs, &nemesis::plan(scenario, seed), name)?;
                Ok(Followed::Events(Some(subject)))
            }
        }
    }
}

impl FollowError {
    /// The error when no record matches. `end` is where the trial was stopped, or `None` if it ran in full.
    pub fn no_record(error: NoSuchRecord, end: Option<String>) -> FollowError {
        let scope = end.map(|end| format!("up to {end}, ")).unwrap_or_default();
        FollowError {
            message: format!("{scope}{error}"),
            hint: error.hint,
        }
    }

    /// The message and the hint, safe for a terminal.
    pub fn render(&self) -> String {
        use reports::escape::terminal;
        let hint = self.hint.as_ref().map(|hint| format!("\n  hint: {}", terminal(hint)));
        format!("{}{}", terminal(&self.message), hint.unwrap_or_default())
    }
}

/// The steps of a journey that are in the window, as lines of a trace.
pub fn journey_lines(steps: Vec<JourneyStep>, window: Window) -> impl Iterator<Item = Line> {
    let steps = steps.into_iter().filter(move |step| window.contains(step.at));
    steps.map(|JourneyStep { at, node, text }| Line {
        step: at.step,
        time: at.time.precise().to_string(),
        node,
        text,
    })
}
