//! Selects the trials whose curves are kept for the plots over seeds, and writes those plots.

use std::path::Path;

use reports::run::RunSummary;
use sim_runner::sweep::engine::SweepResult;

use super::{Collected, Run};
use crate::bands::{Bands, BandsError, SEEDS};
use crate::baseline::BaselineArgs;
use crate::plan::Mode;

/// A scenario that declares fewer seeds than this gets no plot over seeds, only that of its first trial.
const MIN_DECLARED_SEEDS: u64 = 5;

impl Run<'_> {
    pub(super) fn keeps_curves(&self, scenario: usize, seed: u64, baseline: &BaselineArgs) -> bool {
        let plan = &self.plan;
        let (loaded, seeds) = &plan.scenarios[scenario];
        let declared_seeds = &loaded.scenario.seeds;
        let is_compared = loaded.scenario.compare.is_some() && plan.scenarios.len() > 1 || !plan.cells.is_empty();
        // A trial with measures collects its time series anyway, so keeping them is cheap.
        let has_measures = !loaded.scenario.measures.is_empty();
        let is_needed = match plan.mode {
            Mode::One => false,
            Mode::PerScenario => declared_seeds.end - declared_seeds.start >= MIN_DECLARED_SEEDS && !plan.no_keep,
            // Other sweeps leave no files if they pass, so they keep no curves.
            Mode::Sweep | Mode::For(_) => {
                plan.out.is_some()
                    || plan.keep
                    || self.executor.runs_programs()
                    || (is_compared || has_measures) && !plan.no_keep
            }
        };
        plan.plots && (is_needed || baseline.is_given()) && seed - seeds.start < SEEDS as u64
    }

    pub(super) fn write_bands(
        &self,
        summary: &RunSummary,
        swept: &SweepResult,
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
        // For shards, `trial merge` draws the plots.
        if self.plan.shard.is_none() {
            bands.draw(summary, folder)?;
        }
        baseline.write(summary, &bands, folder)
    }
}
