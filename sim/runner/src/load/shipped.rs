//! The built-in scenarios: files that are read from the binary rather than from the disk.
//!
//! Wherever a path is accepted, `shipped:durability/nemesis` names one scenario, `shipped:durability` a whole folder,
//! and `shipped:` all except the ones that take minutes.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use sim_scenario::nearest::nearest;
use sim_scenario::toml_file::error::ScenarioError;

const PREFIX: &str = "shipped:";
/// The folders that are marked `.on-request` in the repository.
const ON_REQUEST: [&str; 2] = ["benchmarks/", "long/"];

/// The name and text of each scenario, sorted by name.
pub type Table = &'static [(&'static str, &'static str)];

static TABLE: OnceLock<Table> = OnceLock::new();

/// Registers the scenarios embedded in the executable. The `trial` command calls this before it reads any file.
pub fn install(table: Table) {
    TABLE.get_or_init(|| table);
}

/// The installed scenarios. Empty in a user's tests.
pub fn all() -> Table {
    #[cfg(test)]
    install(sim::SHIPPED);
    TABLE.get().copied().unwrap_or_default()
}

/// Suggests the built-in scenario or folder that a nonexistent path may have meant.
pub(super) fn meant_by(path: &str) -> Option<&'static str> {
    let requested = path.trim_matches('/').trim_end_matches(".toml");
    all().iter().find_map(|&(name, _)| {
        let (folder, file) = name.split_once('/')?;
        let scenario = (name == requested || file == requested).then_some(name);
        scenario.or((folder == path.trim_end_matches('/')).then_some(folder))
    })
}

/// The `shipped:` path for `filter`: a scenario name, a folder, or an empty string.
pub fn path(filter: &str) -> PathBuf {
    PathBuf::from(format!("{PREFIX}{filter}"))
}

/// Paths that cover every built-in scenario, including the ones that take minutes.
pub fn everything() -> Vec<PathBuf> {
    [""].into_iter().chain(ON_REQUEST).map(path).collect()
}

/// The rest of the path after `shipped:`, or `None` without that prefix.
pub fn filter(path: &Path) -> Option<&str> {
    path.to_str()?.strip_prefix(PREFIX)
}

/// The names of the scenarios that `filter` selects.
pub(super) fn matching(filter: &str) -> Result<Vec<&'static str>, ScenarioError> {
    let requested = filter.trim_matches('/').trim_end_matches(".toml");
    let means = |name: &str| {
        let rest = name.strip_prefix(requested);
        match requested {
            "" => !ON_REQUEST.iter().any(|folder| name.starts_with(folder)),
            _ => rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')),
        }
    };
    let names: Vec<&str> = all().iter().map(|(name, _)| *name).filter(|name| means(name)).collect();
    if names.is_empty() {
        let folders = all().iter().filter_map(|(name, _)| name.split('/').next());
        let known = all().iter().map(|(name, _)| *name).chain(folders);
        return Err(ScenarioError::NotShipped {
            name: requested.to_owned(),
            nearest: nearest(requested, known),
        });
    }
    Ok(names)
}

/// Resolves `name`, a relative path with its extension, against the built-in `scenario` that mentions it.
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

pub fn text(name: &str) -> Option<&'static str> {
    let at = all().binary_search_by(|(known, _)| (*known).cmp(name)).ok()?;
    Some(all()[at].1)
}
