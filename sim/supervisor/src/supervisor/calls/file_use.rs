//! Which programs keep data in files. A store that does can be killed without losing what it has acknowledged.

use std::collections::BTreeSet;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{FileType, Stat};

use super::file_times::FileId;
use crate::clock::SECOND;
use crate::supervisor::Supervisor;
use crate::supervisor::call::Call;

const VOLATILE_FOLDERS: [&str; 4] = ["/proc", "/sys", "/run", "/var/run"];
/// Every JVM keeps its counters there, whatever `TMPDIR` is.
const JVM_COUNTERS: &str = "/tmp/hsperfdata_";
const MOST_NAMED_FOLDERS: usize = 3;

/// What the runs of a program did with lasting files, before each was asked to stop. Files in its `TMPDIR`, in `/run`
/// and in shared memory do not last.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct FileUse {
    /// The whole seconds of virtual time in which it wrote to such a file or synced it.
    pub seconds: BTreeSet<u64>,
}

#[derive(Default)]
pub(super) struct Writer {
    pub summary: FileUse,
    /// The lasting files that it has opened for writing.
    files: BTreeSet<FileId>,
    /// In a container, those of them that disk faults do not reach.
    outside_volumes: BTreeSet<PathBuf>,
}

impl Writer {
    /// It names folders, because the names of files often differ between trials, and each warning is printed once.
    fn warning(&self, program: &str) -> Option<String> {
        let folders = self.outside_volumes.iter().filter_map(|path| path.parent());
        let folders: BTreeSet<_> = folders
            .map(|path| format!("`{}`", path.to_string_lossy().escape_debug()))
            .collect();
        let rest = if folders.len() > MOST_NAMED_FOLDERS {
            " and elsewhere"
        } else {
            ""
        };
        let named: Vec<_> = folders.into_iter().take(MOST_NAMED_FOLDERS).collect();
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
    /// The caller's summary, if what it does to this file counts.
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
            // The inode may have been that of a lasting file.
            writer.files.remove(&FileId::of(file));
        } else {
            writer.files.insert(FileId::of(file));
            writer.outside_volumes.extend(outside_volumes);
        }
    }

    /// A pass under disk faults says nothing about these files.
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
