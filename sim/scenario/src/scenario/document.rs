//! Parses the texts of a scenario into one TOML document.

use toml::Spanned;
use toml::de::DeTable;

use super::{TOP, keys};
use crate::toml_file::dotted::join_keys;
use crate::toml_file::edit::Edit;
use crate::toml_file::error::Problem;
use crate::toml_file::hints::syntax_error;
use crate::toml_file::overlay::overlay;
use crate::toml_file::sources::Sources;

/// Merges a file over the files that it includes, and then applies the `--set KEY=VALUE` assignments.
pub(super) fn document(sources: &Sources) -> Result<DeTable<'_>, Vec<Problem>> {
    let (mut merged, mut problems) = (DeTable::new(), Vec::new());
    for (depth, text) in sources.texts().take(sources.file_count()).enumerate().rev() {
        // The parser reports invalid dates and numbers as well as syntax errors such as mismatched brackets.
        let (document, errors) = DeTable::parse_recoverable(text);
        problems.extend(errors.iter().map(|error| syntax_error(error, text)));
        let mut document = document.into_inner();
        resolve_aliases(&mut document, &mut problems);
        join_keys(&mut document, &TOP, &mut problems);
        let include = document.remove(keys::INCLUDE);
        if let Some(include) = include.filter(|_| depth + 1 == sources.file_count()) {
            let problem = Problem::new(include.span(), "no file can be included here");
            problems.push(
                problem.hint("in a scenario file, write `include = \"other.toml\"`; elsewhere, say all in one text"),
            );
        }
        merged = overlay(merged, document, Some(&TOP));
    }
    if problems.is_empty() {
        for line in sources.texts().skip(sources.file_count()) {
            problems.extend(assign(&mut merged, Edit::of(line)).err());
            join_keys(&mut merged, &TOP, &mut problems);
        }
    }
    problems.dedup();
    if problems.is_empty() { Ok(merged) } else { Err(problems) }
}

fn assign<'i>(document: &mut DeTable<'i>, mut edit: Edit<'i>) -> Result<(), Problem> {
    let first = &mut edit.path[0];
    if first.get_ref() == keys::INCLUDE {
        let problem = Problem::new(first.span(), "`include` cannot be set from the command line");
        return Err(problem.hint("write a file that includes the other one"));
    }
    if let Some(&(_, name)) = keys::ALIASES.iter().find(|(alias, _)| first.get_ref() == alias) {
        *first.get_mut() = name.into();
    }
    edit.apply(document, &TOP)
}

fn resolve_aliases(document: &mut DeTable<'_>, problems: &mut Vec<Problem>) {
    for &(alias, name) in keys::ALIASES {
        let Some((key, value)) = document.remove_entry(alias) else {
            continue;
        };
        if document.insert(Spanned::new(key.span(), name.into()), value).is_some() {
            let problem = Problem::new(key.span(), format!("`{alias}` and `{name}` are the same key"));
            problems.push(problem.hint("use one of the two names throughout the file"));
        }
    }
}
