//! The `include` key, which lets a scenario file state only how it differs from another.

use core::ops::Range;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use sim_scenario::scenario::{keys, plan_file, rate_file};
use sim_scenario::secrets;
use sim_scenario::toml_file::MAX_FILE_BYTES;
use sim_scenario::toml_file::assignment::Assignment;
use sim_scenario::toml_file::error::{Problem, ScenarioError};
use sim_scenario::toml_file::sources::{Attachment, Sources};
use toml::de::DeTable;

use super::shipped;
use super::source_file::{canonical, read, read_bytes, show};

/// The longest chain of includes.
const MAX_INCLUDES: usize = 32;
/// The maximum total size of the files in a chain of includes.
const MAX_CHAIN_BYTES: usize = 2 * MAX_FILE_BYTES as usize;

/// Reads a file and its chain of included files.
pub(super) fn with_included(file: &Path) -> Result<Sources, ScenarioError> {
    let read = |file: &Path| read(file).inspect(|text| secrets::hide_in_file(text));
    let mut sources = Sources::one(&show(file), &read(file)?);
    attach_rate_files(&mut sources, file);
    let folder = file.parent().unwrap_or(Path::new(""));
    let (mut file, mut seen) = (file.to_owned(), vec![canonical(file)]);
    while let Some((name, span)) = included(sources.last()) {
        let next = beside(&file, &name);
        let problem = if seen.contains(&canonical(&next)) {
            Problem::new(span, "a file cannot include itself").hint("put what both share into a third file")
        } else if seen.len() > MAX_INCLUDES {
            let message = format!("{} has a chain of more than {MAX_INCLUDES} includes", sources.path());
            Problem::new(span, message)
                .hint("merge files of the chain, or let each variant include the base file directly")
        } else {
            match read(&next) {
                Ok(text) if sources.last().len() + text.len() > MAX_CHAIN_BYTES => {
                    let limit = MAX_CHAIN_BYTES >> 20;
                    let message = format!("{} and its includes are larger than {limit} MiB", sources.path());
                    Problem::new(span, message).hint("replace long lists of faults with `every`, or with a `[nemesis]`")
                }
                Ok(text) => {
                    sources.include(&show(&next), &text);
                    attach_rate_files(&mut sources, &next);
                    seen.push(canonical(&next));
                    file = next;
                    continue;
                }
                Err(error) => error.at(span, "the path in `include` is relative to the file that contains it"),
            }
        };
        let problems = vec![problem];
        return Err(ScenarioError::Invalid { sources, problems });
    }
    attach_plans(&mut sources, folder);
    Ok(sources)
}

/// Adds assignments to the sources of `file`, and attaches the data files that they name.
pub(super) fn with_assignments(mut sources: Sources, file: &Path, assignments: &[Assignment]) -> Sources {
    for assignment in assignments {
        sources.assign(assignment);
        attach_rate_files(&mut sources, file);
    }
    attach_plans(&mut sources, file.parent().unwrap_or(Path::new("")));
    sources
}

/// Reads the reassignment plans, which are relative to the scenario's `folder` even in an included file.
fn attach_plans(sources: &mut Sources, folder: &Path) {
    for (name, span) in plan_file::named_in(sources) {
        let path = folder.join(name);
        let attachment = Attachment {
            path: show(&path),
            content: read_bytes(&path, MAX_FILE_BYTES)
                .map(Into::into)
                .map_err(|error| error.to_string()),
        };
        sources.attach(span.start, attachment);
    }
}

/// Attaches the rate files named in `file`, which must be the last of the sources.
fn attach_rate_files(sources: &mut Sources, file: &Path) {
    let mut known = BTreeMap::new();
    for (name, location) in rate_file::named_in(sources.last()) {
        let attachment = known.entry(name).or_insert_with_key(|name| {
            let path = file.parent().unwrap_or(Path::new("")).join(name);
            let content = read_bytes(&path, rate_file::MAX_BYTES);
            Attachment {
                path: show(&path),
                content: content.map(Into::into).map_err(|error| match error {
                    ScenarioError::TooLarge { path, bytes, .. } => format!("{path} is too large: it has {bytes} bytes"),
                    error => error.to_string(),
                }),
            }
        });
        sources.attach(location, attachment.clone());
    }
}

/// The value of a file's `include` key, with its span.
fn included(text: &str) -> Option<(String, Range<usize>)> {
    let (document, _) = DeTable::parse_recoverable(text);
    let value = document.get_ref().get(keys::INCLUDE)?;
    Some((value.get_ref().as_str()?.to_owned(), value.span()))
}

/// Resolves `name` relative to the including `file`.
fn beside(file: &Path, name: &str) -> PathBuf {
    match shipped::filter(file) {
        Some(scenario) => shipped::beside(scenario, name),
        None => file.parent().unwrap_or(Path::new("")).join(name),
    }
}
