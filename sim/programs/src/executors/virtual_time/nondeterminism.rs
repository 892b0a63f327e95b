//! Diagnoses why two runs of the same seed differed.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use reports::escape::terminal;

use crate::gateway::virtual_time::RunReport;

const SHOWN_FILES: usize = 4;

/// Seconds and nanoseconds on the file system's clock.
pub(super) type Timestamp = (i64, i64);

pub(super) fn changed_at(path: &Path) -> Option<Timestamp> {
    fs::metadata(path)
        .ok()
        .map(|metadata| (metadata.ctime(), metadata.ctime_nsec()))
}

fn is_kernel_path(path: &Path) -> bool {
    ["/proc", "/sys", "/dev"].iter().any(|folder| path.starts_with(folder))
}

/// The files that the second run read and that changed after the first run began. If there are none, returns the files
/// that the first run left behind, since their mere existence may matter.
pub(super) fn changed_files(first: &RunReport, second: &RunReport, since: Timestamp) -> Vec<PathBuf> {
    let has_changed = |path: &&PathBuf| {
        // File times tick only every few milliseconds, so a time equal to `since` counts only if the first run wrote
        // the file.
        let order = changed_at(path).cmp(&Some(since));
        !is_kernel_path(path) && (order.is_gt() || order.is_eq() && first.written.contains(*path))
    };
    let mut files: Vec<PathBuf> = second.read.iter().filter(has_changed).cloned().collect();
    if files.is_empty() {
        let is_relevant = |path: &&PathBuf| has_changed(path) || first.read.contains(*path) && !is_kernel_path(path);
        files.extend(first.written.iter().filter(is_relevant).cloned());
    }
    files
}

pub(super) fn list(files: &[PathBuf]) -> String {
    let current = std::env::current_dir().unwrap_or_default();
    let name = |path: &PathBuf| terminal(&path.strip_prefix(&current).unwrap_or(path).to_string_lossy());
    let names = Vec::from_iter(files.iter().take(SHOWN_FILES).map(name)).join(", ");
    match files.len().saturating_sub(SHOWN_FILES) {
        0 => names,
        more => format!("{names} and {more} more"),
    }
}

/// The likely causes of the difference, each with its remedy.
pub(super) fn hints(changed: &[PathBuf], trace: &RunReport) -> Vec<String> {
    let mut hints = Vec::new();
    if !changed.is_empty() {
        hints.push(format!(
            "hint: files outside the trial changed between the runs: {}; keep such files in $TRIAL_STATE",
            list(changed)
        ));
    }
    // Runtimes read their own mappings and the kernel's settings at every start, and those do not change.
    let constant = [
        "/proc/self",
        "/proc/sys/vm",
        "/proc/sys/net",
        "/proc/filesystems",
        "/sys/kernel/mm",
        "/sys/devices/system",
    ];
    let is_volatile = |path: &&PathBuf| is_kernel_path(path) && !constant.iter().any(|folder| path.starts_with(folder));
    let volatile: Vec<PathBuf> = trace.read.iter().filter(is_volatile).cloned().collect();
    if !volatile.is_empty() {
        hints.push(format!(
            "hint: the programs read the state of the host from {}",
            list(&volatile)
        ));
    }
    if hints.is_empty() {
        hints.push(
            "hint: no file that the programs opened has changed; hardware randomness (`rdrand`), inode numbers, \
             free disk space and the listings of folders are the host's"
                .to_owned(),
        );
    }
    if !trace.has_namespaces {
        hints.push(
            "hint: this host refuses user namespaces, so the paths in $TRIAL_STATE and $TMPDIR and the \
             processes in /proc differ between runs; `trial doctor` prints the remedy"
                .to_owned(),
        );
    }
    hints
}
