//! The search for cures of one failure's harms.

use sim_scenario::scenario::Scenario;

use crate::causes::Inquiry;
use crate::cure::{Cure, applied};
use crate::failure::Failure;
use crate::kind::Kind;
use crate::results::{Cause, Cell, Cured, Harm, Row, Subject};

/// Alternates between [`Treatment::next_scenario`] and [`Treatment::take_rerun`], and ends with [`Treatment::finish`].
pub(crate) struct Treatment {
    failure: Failure,
    row: Row,
    /// The cures of each cell of `row`, in the order in which they were proposed.
    cures: Vec<Vec<Cure>>,
    /// How many of each cell's cures `rerun` had.
    tried: Vec<usize>,
    rerun: Option<Row>,
    has_untried: bool,
}

impl Treatment {
    pub fn new(base: &Scenario, failure: &Failure, row: Row) -> Treatment {
        let mut treatment = Treatment {
            failure: failure.clone(),
            cures: vec![Vec::new(); row.cells.len()],
            tried: vec![0; row.cells.len()],
            rerun: None,
            has_untried: false,
            row: row.clone(),
        };
        treatment.propose(base, &row);
        for (cell, cures) in treatment.row.cells.iter_mut().zip(&treatment.cures) {
            cell.causes = causes(cures);
        }
        treatment
    }

    pub fn kind(&self) -> Kind {
        self.failure.kind
    }

    /// The scenario with all proposed cures, unless it has been tried.
    pub fn next_scenario(&mut self, base: &Scenario) -> Option<Scenario> {
        std::mem::take(&mut self.has_untried).then(|| applied(base, self.cures.iter().flatten()))
    }

    pub fn take_rerun(&mut self, cured: &Scenario, rerun: Row) {
        self.tried = self.cures.iter().map(Vec::len).collect();
        self.propose(cured, &rerun);
        self.rerun = Some(rerun);
    }

    /// Adds cures for the harmed subjects that `latest` still shows harmed.
    fn propose(&mut self, scenario: &Scenario, latest: &Row) {
        let failure = &self.failure;
        for (original, cures) in self.row.cells.iter().zip(&mut self.cures) {
            if original.harm().is_some()
                && let Some(cell) = cell_of(latest, &original.subject)
                && !is_cured(failure.kind, original, cell)
            {
                let proposed = Inquiry {
                    scenario,
                    failure,
                    row: latest,
                    cell,
                }
                .causes();
                // Most outages under a severe failure have no cure, and single failures show those that have one.
                let is_worth_a_trial =
                    !failure.kind.is_severe() || cell.has(Harm::Loss) || failure.kind == Kind::ControllerAndBroker;
                self.has_untried |= is_worth_a_trial && proposed.iter().any(Cure::has_edit);
                cures.extend(proposed);
            }
        }
    }

    /// A cell as the rerun showed it, if its cures worked.
    fn cured(&self, index: usize) -> Option<Cell> {
        let original = &self.row.cells[index];
        let rerun = self.rerun.as_ref()?;
        if rerun.inconclusive.is_some() || !self.cures[index][..self.tried[index]].iter().any(Cure::has_edit) {
            return None;
        }
        let cell = match cell_of(rerun, &original.subject) {
            Some(cell) => cell.clone(),
            None if original.subject == Subject::Cluster => Cell::new(Subject::Cluster),
            None => return None,
        };
        is_cured(self.kind(), original, &cell).then_some(cell)
    }

    pub fn verified(&self) -> impl Iterator<Item = &Cure> {
        let cured = (0..self.cures.len()).filter(|index| self.cured(*index).is_some());
        cured.flat_map(|index| &self.cures[index][..self.tried[index]])
    }

    /// The row with its causes, and with only those cures that worked.
    pub fn finish(mut self, p50_ms: impl Fn(&Subject) -> Option<(f64, f64)>) -> Row {
        for index in 0..self.cures.len() {
            let cured = self.cured(index);
            let cell = &mut self.row.cells[index];
            if let Some(cured) = cured {
                cell.causes = causes(&self.cures[index][..self.tried[index]]);
                cell.causes.retain(|cause| cause.cure.is_some());
                cell.cured = Some(Cured {
                    figures: cured.figures,
                    p50_ms: p50_ms(&cell.subject),
                });
            } else {
                for cause in &mut cell.causes {
                    cause.cure = None;
                    cause.price = None;
                }
            }
        }
        self.row.cured_folder = self.rerun.map(|rerun| rerun.folder);
        self.row
    }
}

fn cell_of<'a>(row: &'a Row, subject: &Subject) -> Option<&'a Cell> {
    row.cells.iter().find(|cell| cell.subject == *subject)
}

/// Under a severe failure, a cure may trade a loss for an outage.
fn is_cured(kind: Kind, original: &Cell, rerun: &Cell) -> bool {
    if kind.is_severe() {
        rerun.harm() < original.harm()
    } else {
        rerun.harm().is_none()
    }
}

/// One cause for each setting. A later cure of a setting replaces the earlier one, which was not enough.
fn causes(cures: &[Cure]) -> Vec<Cause> {
    let mut causes: Vec<Cause> = Vec::new();
    for Cure { cause, .. } in cures {
        match causes.iter_mut().find(|known| known.setting == cause.setting) {
            Some(known) => known.cure.clone_from(&cause.cure),
            None => causes.push(cause.clone()),
        }
    }
    causes
}
