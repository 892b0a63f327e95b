//! The settings that explain a cell's harms. They are hypotheses: only a rerun shows whether a cure works.

mod cluster;
mod groups;
mod topics;

use sim_scenario::scenario::Scenario;

use crate::cure::Cure;
use crate::failure::Failure;
use crate::results::{Cell, Harm, Row, Subject};

/// A harmed cell, in the scenario and the trial that gave it.
#[derive(Clone, Copy)]
pub(crate) struct Inquiry<'a> {
    pub scenario: &'a Scenario,
    pub failure: &'a Failure,
    pub row: &'a Row,
    pub cell: &'a Cell,
}

impl Inquiry<'_> {
    pub fn causes(self) -> Vec<Cure> {
        match &self.cell.subject {
            Subject::Topic(name) => self.topic_causes(name),
            Subject::Group(name) => self.group_causes(name),
            // A forbidden anomaly has the causes of the cells that show it.
            Subject::Cluster => self.causes_of(|subject| *subject != Subject::Cluster),
        }
    }

    /// The causes of the harmed cells of some other subjects.
    fn causes_of(self, is_meant: impl Fn(&Subject) -> bool) -> Vec<Cure> {
        let cells = self
            .row
            .cells
            .iter()
            .filter(|cell| cell.harm().is_some() && is_meant(&cell.subject));
        cells.flat_map(|cell| Inquiry { cell, ..self }.causes()).collect()
    }

    fn has_waited(self) -> bool {
        [Harm::Outage, Harm::SlowFailover, Harm::MissedBound]
            .into_iter()
            .any(|harm| self.cell.has(harm))
    }

    /// A shorter value for a timeout: its default if it is longer, or else `short` if a bound of the file asks for it.
    fn shorter(self, setting: &str, value: u64, default: u64, short: u64) -> Option<(Cure, String, u64)> {
        let shorter = if self.cell.has(Harm::MissedBound) {
            short
        } else {
            default
        };
        if value <= shorter || !self.has_waited() {
            return None;
        }
        let cause = Cure::cause(setting, format!("the failover waits for {setting}={value}"));
        Some((
            cause.price("a shorter pause counts as a failure"),
            format!("{setting}={shorter}"),
            shorter,
        ))
    }
}
