//! Tracks which programs keep data in files. A data store that keeps its data in files can be killed without losing
//! what it has acknowledged.

use std::collections::BTreeSet;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{FileType, Stat};

use super::file_times::FileId;
use crate::clock::SECOND;
use crate::supervisor::Supervisor;
use crate::supervisor::call::Call;

const VOLATILE_FOLDERS: [&str; 4] = ["/proc", "/sys", "/run", "/var/run"];
/// Every JVM keeps its performance counters under this prefix, regardless of `TMPDIR`.
const JVM_COUNTERS: &str = "/tmp/hsperfdata_";
const MAX_NAMED_FOLDERS: usize = 3;

/// A program's use of persistent files, across its runs and up to the point when each was asked to stop. Files in its
/// `TMPDIR`, in `/run` and in shared memory are not persistent.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct FileUse {
    /// The seconds of virtual time in which the program wrote or synced a persistent file.
    pub seconds: BTreeSet<u64>,
}

#[derive(Default)]
pub(super) struct Writer {
    pub summary: FileUse,
    /// The persistent files that the program has opened for writing.
    files: BTreeSet<FileId>,
    /// In a container, the persistent files outside volumes, which disk faults do not affect.
    outside_volumes: BTreeSet<PathBuf>,
}

impl Writer {
    /// The warning about files outside volumes. It names folders, because file names often differ between trials and
    /// each distinct warning is printed once.
    fn warning(&self, program: &str) -> Option<String> {
        let folders = self.outside_volumes.iter().filter_map(|path| path.parent());
        let folders: BTreeSet<_> = folders
            .map(|path| format!("`{}`", path.to_string_lossy().escape_debug()))
            .collect();
        let rest = if folders.len() > MAX_NAMED_FOLDERS {
            " and elsewhere"
        } else {
            ""
        };
        let named: Vec<_> = folders.into_iter().take(MAX_NAMED_FOLDERS).collect();
        (!named.is_empty()).then(|| {
            format!(
                "disk faults did not reach what {program} wrote in {}{rest}, so that was not checked; if it is data, \
                 put it in a volume, as with `volumes = [\"/data\"]`",
                named.join(", ")
            )
        })
    }
}

impl Supervisor {
    /// The calling program's summary, if `file` is persistent and the program is not stopping.
    fn file_use(&mut self, call: &Call, file: &Stat) -> Option<&mut FileUse> {
        let program = &self.programs[call.caller.program.0];
        let writer = self.files.writers.get_mut(&program.name)?;
        (!program.is_stopping && writer.files.contains(&FileId::of(file))).then_some(&mut writer.summary)
    }

    pub(super) fn note_open_for_writing(&mut self, call: &Call, path: &Path, copy: &OwnedFd, file: &Stat) {
        let outside_volumes = self
            .path_outside_volumes(call, copy)
            .filter(|path| !path.to_string_lossy().starts_with(JVM_COUNTERS));
        let program = &self.programs[call.caller.program.0];
        let is_volatile = FileType::from_raw_mode(file.st_mode) != FileType::RegularFile
            || file.st_nlink == 0
            || path.parent() == Some(Path::new("/dev/shm"))
            || self
                .container(call.caller.program)
                .is_some_and(|container| container.is_temporary(path))
            || VOLATILE_FOLDERS.iter().any(|folder| path.starts_with(folder))
            || program
                .temporary
                .as_ref()
                .is_some_and(|folder| path.starts_with(folder));
        let writer = self.files.writers.entry(program.name.clone()).or_default();
        if is_volatile || program.is_stopping {
            // The inode may have been reused from a persistent file.
            writer.files.remove(&FileId::of(file));
        } else {
            writer.files.insert(FileId::of(file));
            writer.outside_volumes.extend(outside_volumes);
        }
    }

    /// Warns about written files that disk faults did not affect, since a passing trial says nothing about them.
    pub(in crate::supervisor) fn warn_of_files_outside_volumes(&mut self) {
        let faulted = self
            .programs
            .iter()
            .filter(|program| self.disks.has_had_fault(program.host));
        let warnings: Vec<String> = faulted
            .filter_map(|program| self.files.writers.get(&program.name)?.warning(&program.name))
            .collect();
        for warning in warnings {
            self.warn(warning);
        }
    }

    pub(super) fn note_write(&mut self, call: &Call, file: &Stat) {
        let second = self.now / SECOND;
        if let Some(summary) = self.file_use(call, file) {
            summary.seconds.insert(second);
        }
    }
}
