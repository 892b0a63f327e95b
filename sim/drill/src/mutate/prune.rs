//! Drops new scenarios that others make redundant.

use super::trials::{Mutant, Run, run_each};
use super::{Candidate, Row, Search};

impl Search<'_, '_> {
    /// Drops a new scenario if later ones expose all of its mutants too.
    pub(super) fn prune(&mut self, rows: &mut [Row]) {
        let mut index = 0;
        while index < self.new_scenarios.len() {
            let Some(successors) = self.successors(index) else {
                index += 1;
                continue;
            };
            for (successor, run, name, mutant) in successors {
                let new = &mut self.new_scenarios[successor];
                new.needs_measures |= run.needs_measures();
                let title = &self.candidates[new.candidate].variant.title;
                let detail = format!("it breaks {} when {title}", run.failure.unwrap_or_default());
                for row in rows
                    .iter_mut()
                    .filter(|row| row.name == name && row.owner == mutant.owner)
                {
                    (row.detail, row.scenario) = (detail.clone(), Some(new.path.clone()));
                }
                new.exposed.push((name, mutant));
            }
            self.new_scenarios.remove(index);
        }
    }

    /// For each mutant that the scenario at `index` exposes, the index of a later scenario that exposes it too, and the
    /// failing run. Returns `None` if some mutant has no such scenario.
    fn successors(&mut self, index: usize) -> Option<Vec<(usize, Run, &'static str, Mutant)>> {
        let new = &self.new_scenarios[index];
        let mut successors = Vec::new();
        for exposed in new.exposed.chunk_by(|one, other| one.0 == other.0) {
            let mut left = Vec::from_iter(exposed.iter().map(|(_, mutant)| mutant));
            for (successor, later) in self.new_scenarios.iter().enumerate().skip(index + 1) {
                let Candidate { base, file, .. } = &self.candidates[later.candidate];
                if *base != self.candidates[new.candidate].base {
                    continue;
                }
                // Require a failure in every seed. One that depends on the seed may disappear with the next edit of the
                // file.
                let mut failing = Vec::from_iter(left.iter().map(|mutant| (*mutant, Run::default())));
                for seed in self.search_seeds(file) {
                    let mutants = Vec::from_iter(failing.iter().map(|(mutant, _)| *mutant));
                    let runs = run_each(file, &mutants, &(seed..seed + 1), self.trials).into_iter();
                    failing = Vec::from_iter(
                        runs.filter_map(|(mutant, run)| Some((mutant, run.ok().filter(|run| run.failure.is_some())?))),
                    );
                }
                for (mutant, run) in failing {
                    left.retain(|other| other.owner != mutant.owner);
                    successors.push((successor, run, exposed[0].0, mutant.clone()));
                }
            }
            if !left.is_empty() {
                return None;
            }
        }
        Some(successors)
    }
}
