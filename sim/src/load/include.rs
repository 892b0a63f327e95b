//! `include`: a scenario file says only how it differs from another.

use core::ops::Range;
use std::path::{Path, PathBuf};

use toml::de::DeTable;

use super::shipped;
use super::source_file::{canonical, read, show};
use crate::scenario::keys;
use crate::toml_file::error::{Problem, ScenarioError};
use crate::toml_file::sources::Sources;

/// Reads a file and those that it includes, one after the other.
///
/// # Errors
/// When the file itself cannot be read, or one of the others, or when they include each other in a cycle.
pub(super) fn with_included(file: &Path) -> Result<Sources, ScenarioError> {
    let mut sources = Sources::one(&show(file), &read(file)?);
    let (mut file, mut seen) = (file.to_owned(), vec![canonical(file)]);
    while let Some((name, span)) = included(sources.last()) {
        let next = beside(&file, &name);
        let problem = if seen.contains(&canonical(&next)) {
            Problem::new(span, "a file cannot include itself").hint("put what both share into a third file")
        } else {
            match read(&next) {
                Ok(text) => {
                    sources.include(&show(&next), &text);
                    seen.push(canonical(&next));
                    file = next;
                    continue;
                }
                Err(error) => Problem::new(span, error.to_string())
                    .hint("a path in `include` begins at the folder of the file that it stands in"),
            }
        };
        let problems = vec![problem];
        return Err(ScenarioError::Invalid { sources, problems });
    }
    Ok(sources)
}

/// What the text of a file includes, and where it says so.
fn included(text: &str) -> Option<(String, Range<usize>)> {
    let (document, _) = DeTable::parse_recoverable(text);
    let value = document.get_ref().get(keys::INCLUDE)?;
    Some((value.get_ref().as_str()?.to_owned(), value.span()))
}

/// The file that `name` means where `file` says it.
fn beside(file: &Path, name: &str) -> PathBuf {
    match shipped::filter(file) {
        Some(scenario) => shipped::beside(scenario, name),
        None => file.parent().unwrap_or(Path::new("")).join(name),
    }
}
