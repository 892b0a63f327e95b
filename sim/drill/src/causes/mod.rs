//! Finds the settings that may explain a cell's harms, starting from the causes identified while counting records.
//! These are only hypotheses: a rerun shows whether a cure works.

mod capacity;
mod cluster;
mod disks;
mod groups;
mod members;
mod producers;
mod topics;

use sim_scenario::scenario::Scenario;

use crate::clients::{self, ClientConfig};
use crate::cure::Cure;
use crate::failure::Failure;
use crate::results::{Cell, Harm, Row, Subject};

/// The search for the causes of one harmed cell, with the scenario and trial that produced the cell.
#[derive(Clone, Copy)]
pub(crate) struct CauseSearch<'a> {
    pub scenario: &'a Scenario,
    pub failure: &'a Failure,
    pub row: &'a Row,
    pub cell: &'a Cell,
}

impl CauseSearch<'_> {
    pub fn find(self) -> Vec<Cure> {
        if let Some(cures) = self.disk_causes().or_else(|| self.speed_causes()) {
            return cures;
        }
        match &self.cell.subject {
            Subject::Topic(name) => self.topic_causes(name),
            Subject::Group(name) => self.group_causes(name),
            _ if self.failure.kind.hits_controller() && !self.cell.has(Harm::MissedBound) => {
                Vec::from_iter(self.quorum_cause())
            }
            // A finding of a forbidden check is filed under the cluster, so take its causes from the harmed topics and
            // groups.
            _ => self.causes_of(|cell| cell.subject != Subject::Cluster),
        }
    }

    /// The causes of the harmed cells in this row that `is_selected` accepts.
    fn causes_of(self, is_selected: impl Fn(&Cell) -> bool) -> Vec<Cure> {
        let cells = self
            .row
            .cells
            .iter()
            .filter(|cell| cell.harm().is_some() && is_selected(cell));
        cells.flat_map(|cell| CauseSearch { cell, ..self }.find()).collect()
    }

    fn has_waited(self) -> bool {
        self.cell.has(Harm::Outage) || self.cell.has(Harm::SlowFailover) || self.cell.has_missed_time()
    }

    /// Proposes a shorter timeout: `short` if the cell missed a time bound, otherwise `default`. Returns `None` if
    /// `value` is no longer than that, or if the cell's harm was not a delay.
    fn shorter(self, value: u64, default: u64, short: u64) -> Option<u64> {
        let shorter = if self.cell.has_missed_time() { short } else { default };
        (value > shorter && self.has_waited()).then_some(shorter)
    }

    /// Like `shorter`, for a client's timeout, and also returns the cause. Falls back to the Java client's default if
    /// the library's default is too slow.
    fn shorter_of_client<T: ClientConfig>(
        self,
        config: &T,
        java_key: &str,
        get: fn(&T) -> u64,
        short: u64,
    ) -> Option<(Cure, u64)> {
        let value = get(config);
        let mut default = get(&clients::defaults(config));
        // For a topic's outage, other causes are likelier than a client's timeout. For a group's, they have already
        // been ruled out, so suspect even the library's default timeout.
        let is_stalled_group = self.cell.has(Harm::Outage) && matches!(self.cell.subject, Subject::Group(_));
        if value <= default && (self.cell.has(Harm::SlowFailover) || is_stalled_group) {
            default = get(&T::default());
        }
        let timeout = self.shorter(value, default, short)?;
        let (setting, text) = clients::stated(config, java_key)?;
        Some((timeout_cause(setting, &text).graded(value), timeout))
    }
}

fn timeout_cause(setting: &str, stated: &str) -> Cure {
    Cure::cause(setting, format!("the failover waits for {stated}")).price("a shorter pause counts as a failure")
}
