//! Which programs keep data in files. A store that does can be killed without losing what it has acknowledged.

use std::collections::BTreeSet;
use std::path::Path;

use rustix::fs::{FileType, Stat};

use super::file_times::FileId;
use crate::clock::SECOND;
use crate::supervisor::Supervisor;
use crate::supervisor::call::Call;

const VOLATILE_FOLDERS: [&str; 4] = ["/proc", "/sys", "/run", "/var/run"];

/// What the runs of a program did with lasting files, before each was asked to stop. Files in its `TMPDIR`, in `/run`
/// and in shared memory do not last.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct FileUse {
    /// It opened a file for writing, if only a log.
    pub wrote: bool,
    /// It synced such a file, or opened it with `O_SYNC` or `O_DSYNC`.
    pub synced: bool,
    /// It opened such a file again, for reading.
    pub read_back: bool,
    /// The whole seconds of virtual time in which it wrote to such a file or synced it.
    pub seconds: BTreeSet<u64>,
}

#[derive(Default)]
pub(super) struct Writer {
    pub summary: FileUse,
    /// The lasting files that it has opened for writing.
    files: BTreeSet<FileId>,
}

impl Supervisor {
    /// The caller's summary, if what it does to this file counts.
    fn file_use(&mut self, call: &Call, file: &Stat) -> Option<&mut FileUse> {
        let program = &self.programs[call.caller.program.0];
        let writer = self.files.writers.get_mut(&program.name)?;
        (!program.is_stopping && writer.files.contains(&FileId::of(file))).then_some(&mut writer.summary)
    }

    pub(super) fn note_open_for_writing(&mut self, call: &Call, path: &Path, file: &Stat, flags: i32) {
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
            writer.summary.wrote = true;
            writer.summary.synced |= flags & libc::O_DSYNC != 0;
        }
    }

    pub(super) fn note_open_for_reading(&mut self, call: &Call, file: &Stat) {
        if let Some(summary) = self.file_use(call, file) {
            summary.read_back = true;
        }
    }

    pub(super) fn note_write(&mut self, call: &Call, file: &Stat) {
        let second = self.now / SECOND;
        if let Some(summary) = self.file_use(call, file) {
            summary.seconds.insert(second);
        }
    }

    pub(super) fn note_sync(&mut self, call: &Call, file: &Stat) {
        self.note_write(call, file);
        if let Some(summary) = self.file_use(call, file) {
            summary.synced = true;
        }
    }
}
