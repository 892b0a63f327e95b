//! The built-in scenarios: files that are read from the binary rather than from the disk.
//!
//! Everywhere a path is taken, `shipped:durability/nemesis` names one of them, `shipped:durability` all of a folder, and
//! `shipped:` all but the benchmarks.

use std::path::{Path, PathBuf};

use crate::nearest::nearest;
use crate::toml_file::error::ScenarioError;

/// Name and text of each, in the order of names. The library without the command has none.
#[cfg(feature = "command")]
pub const SHIPPED: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/shipped.rs"));
/// Name and text of each, in the order of names. The library without the command has none.
#[cfg(not(feature = "command"))]
pub const SHIPPED: &[(&str, &str)] = &[];

const PREFIX: &str = "shipped:";
/// The folder that is marked `.on-request` in the repository.
const ON_REQUEST: &str = "benchmarks/";

/// The path of the shipped scenarios below `filter`: a name, a folder of names, or nothing.
#[must_use]
pub fn path(filter: &str) -> PathBuf {
    PathBuf::from(format!("{PREFIX}{filter}"))
}

/// Paths that name every shipped scenario, the benchmarks too.
#[cfg(feature = "command")]
pub(crate) fn everything() -> [PathBuf; 2] {
    [path(""), path(ON_REQUEST)]
}

/// What follows `shipped:`, if the path begins with it.
pub(super) fn filter(path: &Path) -> Option<&str> {
    path.to_str()?.strip_prefix(PREFIX)
}

/// The names of the scenarios that `filter` means.
///
/// # Errors
/// When there is none.
pub(super) fn matching(filter: &str) -> Result<Vec<&'static str>, ScenarioError> {
    let wanted = filter.trim_matches('/').trim_end_matches(".toml");
    let means = |name: &str| {
        let rest = name.strip_prefix(wanted);
        match wanted {
            "" => !name.starts_with(ON_REQUEST),
            _ => rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')),
        }
    };
    let names: Vec<&str> = SHIPPED
        .iter()
        .map(|(name, _)| *name)
        .filter(|name| means(name))
        .collect();
    if names.is_empty() {
        let folders = SHIPPED.iter().filter_map(|(name, _)| name.split('/').next());
        let known = SHIPPED.iter().map(|(name, _)| *name).chain(folders);
        return Err(ScenarioError::NotShipped {
            name: wanted.to_owned(),
            nearest: nearest(wanted, known),
        });
    }
    Ok(names)
}

/// The path of the scenario that `name` means in the file of `scenario`: a path from there, with its ending.
pub(super) fn beside(scenario: &str, name: &str) -> PathBuf {
    let mut parts: Vec<&str> = scenario.split('/').collect();
    parts.pop();
    for part in name.trim_end_matches(".toml").split('/') {
        match part {
            "." => {}
            ".." => _ = parts.pop(),
            _ => parts.push(part),
        }
    }
    path(&parts.join("/"))
}

/// The text of the scenario with this name.
pub(crate) fn text(name: &str) -> Option<&'static str> {
    let at = SHIPPED.binary_search_by(|(known, _)| (*known).cmp(name)).ok()?;
    Some(SHIPPED[at].1)
}
