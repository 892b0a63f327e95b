//! Finds and reads scenario files, including the built-in ones ([`shipped`]).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self};
use std::path::{Component, Path, PathBuf};

use sim_scenario::scenario::parse::{Parsed, parse_sources};
use sim_scenario::scenario::{Scenario, Time};
use sim_scenario::toml_file::assignment::Assignment;
use sim_scenario::toml_file::error::ScenarioError;
use sim_scenario::toml_file::reader::Spans;
use sim_scenario::toml_file::sources::Sources;
use walkdir::{DirEntry, WalkDir};

use super::include::{with_assignments, with_included};
use super::samples::with_samples;
use super::schemas::with_schemas;
use super::shipped;
use super::source_file::{canonical, show, unreadable};

/// A marker file. A folder that contains it is searched only if a path names that folder directly.
const ON_REQUEST: &str = ".on-request";

/// A scenario file that has been found but not yet read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Found {
    pub name: String,
    /// The file as the user named it.
    pub path: PathBuf,
}

/// A parsed scenario with its source file.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The file as the user named it.
    pub path: PathBuf,
    /// The text of the file, and of the files that it includes.
    pub sources: Sources,
    pub scenario: Scenario,
    /// The source location of each key.
    pub spans: Spans,
}

impl Loaded {
    /// Parses the scenario again with `assignments` applied. Earlier changes to `scenario` are lost, except for its
    /// name.
    pub fn assigned(self, assignments: &[Assignment]) -> Result<Loaded, ScenarioError> {
        self.reread(assignments, simulated)
    }

    /// Like [`Loaded::assigned`], for a scenario that was loaded for real clients with this `time`.
    pub fn assigned_for_real_clients(
        self,
        assignments: &[Assignment],
        time: Option<Time>,
    ) -> Result<Loaded, ScenarioError> {
        self.reread(assignments, |found, sources| for_real_clients(found, sources, time))
    }

    fn reread(
        self,
        assignments: &[Assignment],
        read: impl FnOnce(&Found, Sources) -> Result<Loaded, ScenarioError>,
    ) -> Result<Loaded, ScenarioError> {
        if assignments.is_empty() {
            return Ok(self);
        }
        let found = Found {
            name: self.scenario.name,
            path: self.path,
        };
        read(&found, with_assignments(self.sources, &found.path, assignments))
    }

    /// Whether neither the file nor those that it includes set anything.
    pub fn is_empty(&self) -> bool {
        self.sources.texts().all(|text| {
            let (document, _) = toml::de::DeTable::parse_recoverable(text);
            document
                .get_ref()
                .keys()
                .all(|key| key.get_ref() == sim_scenario::scenario::keys::INCLUDE)
        })
    }
}

/// Finds the scenario files that `paths` name, searching folders recursively. Files are sorted by name within each
/// path, and duplicates are dropped.
pub fn find(paths: &[PathBuf]) -> Result<Vec<Found>, ScenarioError> {
    let Scan { found, errors } = scan(paths);
    match errors.into_iter().next() {
        Some(error) => Err(error),
        None => Ok(found),
    }
}

/// The files that a scan found, and every error that it hit.
#[derive(Debug, Default)]
pub struct Scan {
    pub found: Vec<Found>,
    pub errors: Vec<ScenarioError>,
}

/// Like [`find`], but continues after errors and returns them all.
pub fn scan(paths: &[PathBuf]) -> Scan {
    let mut scan = Scan::default();
    let mut seen = Seen::default();
    for path in paths {
        if let Some(filter) = shipped::filter(path) {
            match shipped::matching(filter) {
                Ok(scenarios) => scan.take(&mut seen, scenarios.into_iter().map(embedded)),
                Err(error) => scan.errors.push(error),
            }
            continue;
        }
        let is_folder = match fs::metadata(path) {
            Ok(kind) => kind.is_dir(),
            Err(error) => {
                scan.errors.push(unreadable(path, &error));
                continue;
            }
        };
        let files = if is_folder {
            scan.folder(path)
        } else {
            vec![path.clone()]
        };
        let candidates = files.into_iter().map(|file| {
            let canonical = canonical(&file);
            Candidate {
                name: name_of(&canonical, is_folder.then_some(path)),
                canonical,
                file,
            }
        });
        scan.take(&mut seen, candidates);
    }
    scan
}

/// A possible scenario file, before duplicates are removed.
struct Candidate {
    name: String,
    canonical: PathBuf,
    file: PathBuf,
}

/// The files and scenario names that a scan has already seen.
#[derive(Default)]
struct Seen {
    files: BTreeSet<PathBuf>,
    names: BTreeMap<String, PathBuf>,
}

/// The candidate for a built-in scenario, whose path is already canonical.
fn embedded(name: &str) -> Candidate {
    let file = shipped::path(name);
    Candidate {
        name: name.to_owned(),
        canonical: file.clone(),
        file,
    }
}

impl Scan {
    /// Adds the files not seen before. A file whose scenario name is already taken is an error.
    fn take(&mut self, seen: &mut Seen, candidates: impl Iterator<Item = Candidate>) {
        for Candidate { name, canonical, file } in candidates {
            if !seen.files.insert(canonical) {
                continue;
            }
            if let Some(first) = seen.names.get(&name) {
                self.errors.push(ScenarioError::SameName {
                    name,
                    first: show(first),
                    second: show(&file),
                });
                continue;
            }
            seen.names.insert(name.clone(), file.clone());
            self.found.push(Found { name, path: file });
        }
    }

    /// Lists the scenario files under a folder, and records any error.
    fn folder(&mut self, path: &Path) -> Vec<PathBuf> {
        let mut files = Vec::new();
        match walk(path, &mut files) {
            Err(error) => self.errors.push(error),
            Ok(()) if files.is_empty() => self.errors.push(ScenarioError::NothingThere { path: show(path) }),
            Ok(()) => {}
        }
        files
    }
}

/// Reads one scenario file.
pub fn load(found: &Found) -> Result<Loaded, ScenarioError> {
    simulated(found, with_included(&found.path)?)
}

fn simulated(found: &Found, sources: Sources) -> Result<Loaded, ScenarioError> {
    let parsed = parse_sources(&found.name, sources.clone(), &[])?;
    loaded(found, sources, parsed)
}

/// Completes a scenario with the samples and schemas that it names.
fn loaded(found: &Found, sources: Sources, parsed: Parsed) -> Result<Loaded, ScenarioError> {
    let parsed = with_samples(&found.path, &sources, parsed)?;
    let parsed = with_schemas(&found.path, &sources, parsed)?;
    Ok(Loaded {
        path: found.path.clone(),
        sources,
        scenario: parsed.scenario,
        spans: parsed.marks,
    })
}

/// Reads the one scenario that `path` names.
pub fn load_one(path: &Path) -> Result<Loaded, ScenarioError> {
    load(&find_one(path)?)
}

fn find_one(path: &Path) -> Result<Found, ScenarioError> {
    let is_a_folder = || ScenarioError::IsAFolder { path: show(path) };
    if path.is_dir() {
        return Err(is_a_folder());
    }
    let [one] = find(&[path.to_owned()])?.try_into().map_err(|_| is_a_folder())?;
    Ok(one)
}

/// Reads one file for `serve` or `--exec`. Its faults may name topics and groups that real clients create. `time`
/// overrides the file's `time` key.
pub fn load_for_real_clients(path: &Path, time: Option<Time>) -> Result<Loaded, ScenarioError> {
    let found = find_one(path)?;
    for_real_clients(&found, with_included(&found.path)?, time)
}

/// Like [`load_for_real_clients`], for a built-in scenario text.
pub fn text_for_real_clients(name: &str, text: &str) -> Result<Loaded, ScenarioError> {
    let (sources, name, path) = (Sources::one(name, text), name.to_owned(), PathBuf::from(name));
    for_real_clients(&Found { name, path }, sources, None)
}

fn for_real_clients(found: &Found, sources: Sources, time: Option<Time>) -> Result<Loaded, ScenarioError> {
    let parsed = sim_scenario::scenario::parse::parse_with_time(&found.name, sources.clone(), time)?;
    loaded(found, sources, parsed)
}

/// Collects the `.toml` files below a folder. Hidden ones are left out, and so are subfolders with a [`ON_REQUEST`] file.
/// Links to folders are not followed: they may form cycles.
fn walk(folder: &Path, files: &mut Vec<PathBuf>) -> Result<(), ScenarioError> {
    let is_wanted = |entry: &DirEntry| {
        let name = entry.file_name();
        let is_on_request = entry.file_type().is_dir() && entry.path().join(ON_REQUEST).exists();
        !name.to_string_lossy().starts_with('.') && name != super::known::FILE && !is_on_request
    };
    let entries = WalkDir::new(folder).min_depth(1).sort_by_file_name();
    for entry in entries.into_iter().filter_entry(is_wanted) {
        let failed = |error: walkdir::Error| {
            let cause = error.io_error().expect("only following links causes other errors");
            unreadable(error.path().unwrap_or(folder), cause)
        };
        let path = entry.map_err(failed)?.into_path();
        if path.extension().is_some_and(|extension| extension == "toml") && !path.is_dir() {
            files.push(path);
        }
    }
    Ok(())
}

/// A scenario's name: its path, without the extension, relative to the last folder called `scenarios`, or else to the
/// `given` folder. Falls back to the file name.
fn name_of(file: &Path, given: Option<&PathBuf>) -> String {
    let parts: Vec<Component<'_>> = file.components().collect();
    let root = parts.iter().rposition(|part| part.as_os_str() == "scenarios");
    let below: PathBuf = match (root, given.and_then(|given| fs::canonicalize(given).ok())) {
        (Some(root), _) if root + 1 < parts.len() => parts[root + 1..].iter().collect(),
        (_, Some(given)) => file.strip_prefix(&given).unwrap_or(file).to_owned(),
        (_, None) => file.file_name().map(PathBuf::from).unwrap_or_default(),
    };
    let named = below.with_extension("");
    let parts: Vec<String> = named
        .components()
        .map(|part| part.as_os_str().to_string_lossy().into_owned())
        .collect();
    parts.join("/")
}
