//! Caches what a container writes at its first start, so that trials do not pay for `initdb`.
//!
//! The cache does not restore a program's writes to a mount that an earlier program has already filled.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use reports::escape::terminal;
use sim_runner::sweep::identity;
use sim_scenario::scenario::{ProgramGroup, Ready, VolumeSource};
use walkdir::{DirEntry, WalkDir};

use super::{launch, store};
use crate::gateway::virtual_time::FirstStart;
use crate::gateway::{Command, Watch, expand};
use crate::images::Entry;

/// The subfolder of a cache entry that holds the container's files.
const FILES: &str = "files";
const SHOWN_LINES: usize = 10;

/// The cache entries in use, keyed by recipe: the command, container, variables and clock of the first start.
static ENTRIES: Mutex<BTreeMap<String, Entry>> = Mutex::new(BTreeMap::new());

/// The folder with the initial files for the group's instance `number`. Runs the first start unless it is cached.
pub(super) fn files(
    instance: &Command,
    group: &ProgramGroup,
    number: u32,
    directory: &Path,
    wall_clock: u64,
) -> io::Result<PathBuf> {
    // No file may get a timestamp later than the start of the trial.
    let wall_clock = group
        .first_start_clock
        .map_or(wall_clock, |millis| wall_clock.min(millis * 1_000_000));
    let variables = expand::variables(&[], &instance.env)?;
    let process = (&instance.container, &instance.argv, &instance.directory, variables);
    let recipe = format!("{:?}", (env!("CARGO_PKG_VERSION"), process, &group.ready, wall_clock));
    let mut entries = ENTRIES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(entry) = entries.get(&recipe) {
        return Ok(entry.folder.join(FILES));
    }
    // Include the file mode in the key: entrypoints run an executable script, but source or skip any other.
    let mode = |path: &Path| path.metadata().map(|file| file.mode()).ok();
    let hash = |path: PathBuf| {
        (
            File::open(&path).and_then(identity::fingerprint).ok(),
            mode(&path),
            path,
        )
    };
    let hashes = Vec::from_iter(mounted_files(group, directory).into_iter().map(hash));
    let key = format!("{recipe} {:?}", hashes);
    let entry = store::cache()?.get_or_build(&key, |folder| {
        let _bar = store::progress(format!("running the first start of {}", terminal(&instance.name)));
        let log = folder.join("output.log");
        let server = Command {
            log: log.clone(),
            ..instance.clone()
        };
        Ok(plan(server, group, number, wall_clock)
            .run(&folder.join(FILES))
            .map_err(|cause| explain(&cause, &log))?)
    });
    let entry = entries.entry(recipe).or_insert(entry.map_err(io::Error::other)?);
    Ok(entry.folder.join(FILES))
}

fn plan(mut server: Command, group: &ProgramGroup, number: u32, wall_clock: u64) -> FirstStart {
    let mut probe = None;
    if let Some(database) = &group.database {
        // Wait for the port, because the usual health checks also succeed against the temporary server that runs the
        // init scripts.
        server.watch = Watch::Port(database.port);
    } else if let Some(Ready::Command(ready)) = &group.ready {
        let probe = probe.insert(server.clone());
        probe.argv = ready.argv().into_iter().map(Into::into).collect();
        launch::join(probe, &server);
    }
    FirstStart {
        server,
        probe,
        host_name: group.instance_host_name(number),
        aliases: [group.host_name()].into_iter().chain(group.aliases.clone()).collect(),
        wall_clock,
    }
}

fn explain(cause: &io::Error, log: &Path) -> io::Error {
    let mut text = cause.to_string();
    // Quote the end of the log, since the log is deleted with the unfinished cache entry. Only a timeout needs this:
    // the error for an exit already includes the last lines.
    if cause.kind() == io::ErrorKind::TimedOut {
        let output = fs::read(log).unwrap_or_default();
        let output = String::from_utf8_lossy(&output);
        let mut lines: Vec<&str> = output.lines().collect();
        lines.dedup();
        for line in &lines[lines.len().saturating_sub(SHOWN_LINES)..] {
            text.extend(["\n", line]);
        }
    }
    let lines = Vec::from_iter(text.lines().map(terminal)).join("\n    ");
    io::Error::other(format!(
        "at its first start, {lines}\n  hint: if it needs other programs or the brokers, set `cache_first_start = false`"
    ))
}

/// The files in a group's bind mounts, which is where init scripts come from.
pub(super) fn mounted_files(group: &ProgramGroup, directory: &Path) -> BTreeSet<PathBuf> {
    let mounts = group.volumes.iter().filter_map(|volume| match &volume.source {
        VolumeSource::Bind(path) => directory.join(path).canonicalize().ok(),
        _ => None,
    });
    let entries = mounts.flat_map(WalkDir::new).flatten();
    entries.map(DirEntry::into_path).filter(|path| path.is_file()).collect()
}
