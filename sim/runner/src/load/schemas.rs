//! Reads the schema files that `[[schemas]]` names.

use std::path::Path;

use sim_scenario::scenario::parse::Parsed;
use sim_scenario::toml_file::error::ScenarioError;
use sim_scenario::toml_file::sources::Sources;

use super::source_file::read;

/// Replaces each schema's `file` key with that file's text, so that kept scenarios do not depend on it. The `file`
/// argument is the scenario's path.
pub(super) fn with_schemas(file: &Path, sources: &Sources, mut parsed: Parsed) -> Result<Parsed, ScenarioError> {
    let invalid = |problem| ScenarioError::Invalid {
        sources: sources.clone(),
        problems: vec![problem],
    };
    for (index, schema) in parsed.scenario.schemas.iter_mut().enumerate() {
        let Some(name) = schema.file.take() else { continue };
        let text = read(&file.parent().unwrap_or(Path::new("")).join(name)).map_err(|error| {
            let span = parsed
                .marks
                .get(&format!("schemas.{index}.file"))
                .cloned()
                .unwrap_or_default();
            invalid(error.at(span, "give a text file, relative to the scenario file"))
        })?;
        schema.text = Some(text);
    }
    parsed.scenario.register_schemas(&parsed.marks).map_err(invalid)?;
    Ok(parsed)
}
