//! Which trials of a run keep their curves, and what is written of them.

use std::path::Path;

use reports::run::RunSummary;
use sim_runner::sweep::engine::Swept;

use super::{Collected, Run};
use crate::bands::{Bands, BandsError, SEEDS};
use crate::baseline::BaselineArgs;
use crate::plan::Mode;

/// A scenario with fewer seeds of its own is shown by its first trial alone.
const MIN_OWN_SEEDS: u64 = 5;

impl Run<'_> {
    pub(super) fn keeps_curves(&self, scenario: usize, seed: u64, baseline: &BaselineArgs) -> bool {
        let plan = &self.plan;
        let (loaded, seeds) = &plan.scenarios[scenario];
        let own_seeds = &loaded.scenario.seeds;
        let is_compared = loaded.scenario.compare.is_some() && plan.scenarios.len() > 1 || !plan.cells.is_empty();
        // Such a trial gathers its series anyway.
        let has_measures = !loaded.scenario.measures.is_empty();
        let is_wanted = match plan.mode {
            Mode::One => false,
            Mode::Own => own_seeds.end - own_seeds.start >= MIN_OWN_SEEDS && !plan.no_keep,
            // Any other sweep leaves no files if it passes.
            Mode::Sweep | Mode::For(_) => {
                plan.out.is_some()
                    || plan.keep
                    || self.executor.runs_programs()
                    || (is_compared || has_measures) && !plan.no_keep
            }
        };
        plan.plots && (is_wanted || baseline.is_given()) && seed - seeds.start < SEEDS as u64
    }

    pub(super) fn write_bands(
        &self,
        summary: &RunSummary,
        swept: &Swept,
        collected: &Collected,
        baseline: &BaselineArgs,
        folder: &Path,
    ) -> Result<(), BandsError> {
        let mut bands = Bands::default();
        for (index, digest, curves) in &collected.curves {
            let mut curves = curves.clone();
            curves.replay = self.replay(swept, *index, curves.seed, Some(*digest));
            let compare = self.plan.scenarios[*index].0.scenario.compare.as_deref();
            bands.add(&self.keys[*index], compare, curves);
        }
        bands.save(summary, folder)?;
        // `merge` draws those of shards.
        if self.plan.shard.is_none() {
            bands.draw(summary, folder)?;
        }
        baseline.write(summary, &bands, folder)
    }
}
