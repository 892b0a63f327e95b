//! `--baseline`: compares the figures of a run with those of a stored one.

mod common;
mod comparison;
mod difference;
mod parts;
mod quantity;
mod records;
mod samples;
mod text;

use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser as _};
use reports::escape::{relative_path, terminal};
use reports::requirements::{Kind, Requirement};
use reports::run::{self, RunSummary, ScenarioSummary};
use reports::{atomic_file, plot};

use crate::bands::{Bands, BandsError};
use crate::folder::stored_baseline;
pub use comparison::Comparison;
use parts::Side;
use quantity::Quantity;

/// The flags of a comparison. Parsing loads the baseline, so a damaged one is refused before anything runs.
#[derive(Args, Debug, Default)]
pub struct BaselineArgs {
    /// Compare losses, duplicates, ordering, throughput, lag, latencies and measures with the run in this folder, and exit
    /// with 1 if one is worse, or with 2 if none could be judged
    #[arg(long, value_name = "DIR", value_parser = PathBufValueParser::new().map(stored_baseline).try_map(Baseline::load))]
    baseline: Option<Box<Baseline>>,
    /// How much worse than the baseline a figure may be, beyond the seeds' noise. Counts of records get no tolerance
    #[arg(long, value_name = "PERCENT", requires = "baseline", default_value = "10%", value_parser = percentage)]
    tolerance: f64,
}

#[derive(Clone, Debug)]
struct Baseline {
    summary: RunSummary,
    bands: Bands,
}

impl BaselineArgs {
    pub fn is_given(&self) -> bool {
        self.baseline.is_some()
    }

    /// Compares a run with the baseline, if there is one, and adds each scenario's verdict to its summary.
    pub fn judge(&self, summary: &mut RunSummary) -> Option<Comparison> {
        let comparison = self.compare(summary)?;
        for ScenarioSummary { row, .. } in &mut summary.scenarios {
            row.baseline = Some(comparison.verdict(|name| name == row.scenario));
        }
        summary.not_run.retain(|one| one.kind != Kind::Baseline);
        for name in &comparison.removed {
            let reason = "only the baseline has this scenario; if that is intended, store the baseline again";
            summary
                .not_run
                .set(Requirement::open(Kind::Baseline, name).unknown(reason));
        }
        Some(comparison)
    }

    fn compare(&self, summary: &RunSummary) -> Option<Comparison> {
        Some(Comparison::of(
            &self.baseline.as_ref()?.summary,
            summary,
            self.tolerance,
        ))
    }

    /// Writes `baseline.md` to the folder of a run, and draws the run's curves over those of the baseline.
    pub fn write(&self, summary: &RunSummary, bands: &Bands, folder: &Path) -> Result<(), BandsError> {
        let (Some(baseline), Some(comparison)) = (&self.baseline, self.compare(summary)) else {
            return Ok(());
        };
        let path = folder.join("baseline.md");
        atomic_file::write(&path, comparison.markdown().as_bytes())
            .map_err(|cause| BandsError::Write(path.display().to_string(), cause))?;
        for scenario in &summary.scenarios {
            let name = &scenario.row.scenario;
            let Some(stored) = comparison::find(&baseline.summary, name) else {
                continue;
            };
            let sets = [
                ("this run", bands.of(scenario)),
                ("baseline", baseline.bands.of(stored)),
            ];
            if sets.iter().all(|(_, trials)| !trials.is_empty()) {
                let title = format!("{name} — against the baseline");
                plot::bands("baseline", &title, &sets, &folder.join(relative_path(name)))?;
            }
        }
        Ok(())
    }
}

impl Baseline {
    fn load(folder: PathBuf) -> Result<Box<Baseline>, String> {
        let refusal = |why: String| {
            let hint = "store a baseline with `trial run SCENARIOS --seeds 0..20 --out DIR`";
            format!("{}\n  hint: {hint}", terminal(&why))
        };
        let summary = RunSummary::load(&folder).map_err(|error| refusal(error.to_string()))?;
        let path = folder.join(run::FILE);
        if summary.scenarios.is_empty() {
            return Err(refusal(format!("{} has no scenarios", path.display())));
        }
        if let Some(damaged) = summary.scenarios.iter().find(|scenario| !has_valid_figures(scenario)) {
            let name = &damaged.row.scenario;
            return Err(refusal(format!("{} has damaged figures for {name}", path.display())));
        }
        let bands = Bands::load(&[folder]).map_err(|error| refusal(format!("failed to {error}")))?;
        Ok(Box::new(Baseline { summary, bands }))
    }
}

fn has_valid_figures(scenario: &ScenarioSummary) -> bool {
    let row = &scenario.row;
    let quantities = Quantity::all(row, row);
    let mut values = quantities
        .iter()
        .flat_map(|quantity| quantity.values(row, Side::Baseline).into_values());
    let trials = row.details.figures.trials();
    trials.is_sorted_by(|one, next| one.seed < next.seed) && values.all(|value| (0.0..1e20).contains(&value))
}

/// Parses `10%` as 0.1. The percent sign is required, because a bare `0.1` could mean 10% or 0.1%.
fn percentage(text: &str) -> Result<f64, &'static str> {
    match text.strip_suffix('%').map(|number| number.trim_end().parse::<f64>()) {
        Some(Ok(percent)) if percent.is_finite() && percent >= 0.0 => Ok(percent / 100.0),
        _ => Err("give a percentage of zero or more, such as `10%`"),
    }
}

#[cfg(test)]
mod tests;
