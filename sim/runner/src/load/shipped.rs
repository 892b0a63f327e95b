//! The built-in scenarios: files that are read from the binary rather than from the disk.
//!
//! Everywhere a path is taken, `shipped:durability/nemesis` names one of them, `shipped:durability` all of a folder, and
//! `shipped:` all but those that take minutes.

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

/// Gives the loader the scenarios that the executable embeds. The command calls this before it reads any file.
pub fn install(table: Table) {
    TABLE.get_or_init(|| table);
}

/// The installed scenarios. A user's tests have none.
pub fn all() -> Table {
    #[cfg(test)]
    install(sim::SHIPPED);
    TABLE.get().copied().unwrap_or_default()
}

/// The shipped scenario or folder that a path which does not exist may have meant.
pub(super) fn meant_by(path: &str) -> Option<&'static str> {
    let wanted = path.trim_matches('/').trim_end_matches(".toml");
    all().iter().find_map(|&(name, _)| {
        let (folder, file) = name.split_once('/')?;
        let scenario = (name == wanted || file == wanted).then_some(name);
        scenario.or((folder == path.trim_end_matches('/')).then_some(folder))
    })
}

/// The path of the shipped scenarios below `filter`: a name, a folder of names, or nothing.
pub fn path(filter: &str) -> PathBuf {
    PathBuf::from(format!("{PREFIX}{filter}"))
}

/// Paths that name every shipped scenario, also those that take minutes.
pub fn everything() -> Vec<PathBuf> {
    [""].into_iter().chain(ON_REQUEST).map(path).collect()
}

/// What follows `shipped:`, if the path begins with it.
pub fn filter(path: &Path) -> Option<&str> {
    path.to_str()?.strip_prefix(PREFIX)
}

/// The names of the scenarios that `filter` means.
pub(super) fn matching(filter: &str) -> Result<Vec<&'static str>, ScenarioError> {
    let wanted = filter.trim_matches('/').trim_end_matches(".toml");
    let means = |name: &str| {
        let rest = name.strip_prefix(wanted);
        match wanted {
            "" => !ON_REQUEST.iter().any(|folder| name.starts_with(folder)),
            _ => rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')),
        }
    };
    let names: Vec<&str> = all().iter().map(|(name, _)| *name).filter(|name| means(name)).collect();
    if names.is_empty() {
        let folders = all().iter().filter_map(|(name, _)| name.split('/').next());
        let known = all().iter().map(|(name, _)| *name).chain(folders);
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
pub fn text(name: &str) -> Option<&'static str> {
    let at = all().binary_search_by(|(known, _)| (*known).cmp(name)).ok()?;
    Some(all()[at].1)
}
