//! `values_file`: a producer's values come from a JSON file.

use std::path::Path;

use sim_scenario::scenario::parse::Parsed;
use sim_scenario::scenario::samples;
use sim_scenario::toml_file::error::{Problem, ScenarioError};
use sim_scenario::toml_file::sources::Sources;

use super::source_file::{read, show};

/// Replaces each `values_file` with its content, so that kept scenarios do not depend on it. `file` is the scenario's
/// path.
pub(super) fn with_samples(file: &Path, sources: &Sources, mut parsed: Parsed) -> Result<Parsed, ScenarioError> {
    for (index, group) in parsed.scenario.producers.iter_mut().enumerate() {
        let Some(name) = &group.values_file else { continue };
        let path = file.parent().unwrap_or(Path::new("")).join(name);
        let span = parsed.marks.get(&format!("producers.{index}.values_file"));
        let span = span.cloned().unwrap_or_default();
        let hint = "give a file with JSON Lines or a JSON array, relative to the scenario file";
        let invalid = |problem| ScenarioError::Invalid {
            sources: sources.clone(),
            problems: vec![problem],
        };
        let text = read(&path).map_err(|error| invalid(error.at(span.clone(), hint)))?;
        samples::load(group, &text)
            .map_err(|why| invalid(Problem::new(span, format!("cannot use {}: {why}", show(&path))).hint(hint)))?;
    }
    Ok(parsed)
}
