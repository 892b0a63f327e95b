//! The simulated disks of hosts. Files stay real, and a log records how to undo each change that has not been synced.
//!
//! A change has two steps: `prepare_…` runs before the kernel makes it and may reject it, and `finish_…` runs if it
//! succeeded. All paths here are as the supervisor sees them. `supervisor::calls::disk_paths` derives them from the
//! paths and descriptors that programs use.
//!
//! A sync covers the changes made before it starts, and makes them durable only when it ends. A sync of a file takes no
//! time if it has nothing to cover.

mod contents;
mod events;
mod log;
mod names;
mod power_loss;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rustix::fs::{Stat, lstat};
use rustix::io::{Errno, Result};

use crate::clock::Nanos;
use crate::network::HostId;
use contents::{Contents, UndoData, extent};
pub use events::{ChangeKind, DiskEvent, DiskSettings, FileChange, Loss, Undone};
pub use log::Sequence;
use log::{Durable, Entry, Log};
use names::{NameUndo, Removed};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Inode {
    device: u64,
    number: u64,
}

/// A path on a host's disk, or a staged file: a file of the trial that is not on the disk yet but may be linked or
/// moved there.
pub struct DiskPath {
    pub host: HostId,
    pub path: PathBuf,
    /// The path relative to the disk's folder. Empty for a staged file.
    pub name: PathBuf,
}

pub struct Disks {
    disks: BTreeMap<HostId, Disk>,
    /// The unsynced contents of each file. Not per disk, because hosts may share folders and thus files.
    files: BTreeMap<Inode, Contents>,
    latest: Sequence,
    events: Vec<(HostId, DiskEvent)>,
    /// The folder that holds removed files, so that a power loss can restore them.
    spares: PathBuf,
}

#[derive(Default)]
struct Disk {
    folders: Vec<PathBuf>,
    is_reported: bool,
    settings: DiskSettings,
    names: Log<NameUndo>,
    /// With `auto_da_alloc`, the entries of `names` that replace a file with an unsynced one.
    replacements: Vec<Sequence>,
    /// The last change covered by a sync of any file. Every sync commits the file system's journal.
    journaled: Sequence,
    has_had_fault: bool,
}

/// A write or a resize that is about to be made.
pub struct PendingEdit {
    pub location: DiskPath,
    pub inode: Inode,
    pub kind: ChangeKind,
    before: Option<UndoData>,
}

/// An operation that creates, removes or renames a directory entry.
pub enum NameOp {
    Create(DiskPath),
    Remove(DiskPath),
    Rename(DiskPath, DiskPath),
}

/// A [`NameOp`] that is about to be performed, with the means to undo it.
pub struct NameChange {
    host: HostId,
    paths: Vec<PathBuf>,
    change: FileChange,
    inverse: NameUndo,
    /// The file that the change deletes, if any.
    freed: Option<Inode>,
    /// With `auto_da_alloc`, the path whose file is being replaced.
    replaced: Option<PathBuf>,
}

impl Inode {
    pub fn of(file: &Stat) -> Inode {
        Inode {
            device: file.st_dev,
            number: file.st_ino,
        }
    }
}

impl DiskPath {
    /// Changes to a staged file are logged, but never rejected or reported.
    pub fn is_staged(&self) -> bool {
        self.name.as_os_str().is_empty()
    }

    fn change(&self, kind: ChangeKind) -> FileChange {
        FileChange {
            path: self.name.clone(),
            kind,
        }
    }
}

impl Disk {
    fn name_of(&self, path: &Path) -> Option<PathBuf> {
        let name = self.folders.iter().find_map(|folder| path.strip_prefix(folder).ok())?;
        Some(if name.as_os_str().is_empty() {
            ".".into()
        } else {
            name.into()
        })
    }
}

impl Disks {
    /// `spares` must be on the same file system as the disks.
    pub fn new(spares: PathBuf) -> Disks {
        Disks {
            disks: BTreeMap::new(),
            files: BTreeMap::new(),
            latest: Sequence::default(),
            events: Vec::new(),
            spares,
        }
    }

    pub fn add(&mut self, host: HostId, folders: Vec<PathBuf>, is_reported: bool) {
        self.files.retain(|_, contents| !contents.writers.contains(&host));
        let disk = self.disks.entry(host).or_default();
        disk.names.clear();
        disk.folders = folders;
        disk.is_reported = is_reported;
    }

    pub fn set(&mut self, host: HostId, settings: DiskSettings) {
        let disk = self.disks.entry(host).or_default();
        let is_slowed = (1..settings.sync_time).contains(&disk.settings.sync_time);
        disk.has_had_fault |= is_slowed || settings.is_stuck || settings.is_full || settings.is_failing;
        disk.settings = settings;
    }

    pub fn has_had_fault(&self, host: HostId) -> bool {
        self.disks.get(&host).is_some_and(|disk| disk.has_had_fault)
    }

    pub fn settings(&self, host: HostId) -> DiskSettings {
        self.disks.get(&host).map(|disk| disk.settings).unwrap_or_default()
    }

    pub fn location(&self, host: HostId, path: PathBuf) -> Option<DiskPath> {
        let name = self.disks.get(&host)?.name_of(&path)?;
        Some(DiskPath { host, path, name })
    }

    pub fn report(&mut self, host: HostId, event: DiskEvent) {
        if self.disks.get(&host).is_some_and(|disk| disk.is_reported) {
            self.events.push((host, event));
        }
    }

    pub fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    pub fn take_events(&mut self) -> Vec<(HostId, DiskEvent)> {
        std::mem::take(&mut self.events)
    }

    // ---- changes

    /// Fails with EIO or ENOSPC if an active disk fault rejects the change.
    pub fn admit(&mut self, location: &DiskPath, kind: &ChangeKind, size: u64) -> Result<()> {
        let settings = self.settings(location.host);
        if settings.is_failing {
            self.report(location.host, DiskEvent::Failed(location.change(kind.clone())));
            return Err(Errno::IO);
        }
        if settings.is_full && extent(kind).end > size {
            self.report(location.host, DiskEvent::Full(location.change(kind.clone())));
            return Err(Errno::NOSPC);
        }
        Ok(())
    }

    /// Returns `None` if the edit would change nothing.
    pub fn prepare_edit(&mut self, location: DiskPath, file: &Stat, kind: ChangeKind) -> Result<Option<PendingEdit>> {
        if extent(&kind).is_empty() {
            return Ok(None);
        }
        let size = file.st_size as u64;
        if !location.is_staged() {
            self.admit(&location, &kind, size)?;
        }
        let before = if self.settings(location.host).may_lose_power {
            UndoData::read(&location.path, size, &kind)
        } else {
            Some(UndoData {
                size,
                bytes: Vec::new(),
            })
        };
        let inode = Inode::of(file);
        Ok(Some(PendingEdit {
            location,
            inode,
            kind,
            before,
        }))
    }

    pub fn finish_edit(&mut self, edit: PendingEdit, now: Nanos) {
        let host = edit.location.host;
        let change = edit.location.change(edit.kind);
        if !edit.location.is_staged() {
            self.report(host, DiskEvent::Changed(change.clone()));
            self.commit_other_hosts_names(host, &edit.location.path);
        }
        if self.settings(host).auto_da_alloc && matches!(change.kind, ChangeKind::Resize { to: 0, .. }) {
            // This truncation replaces the previous contents, which ext4 wrote back when the file was last closed.
            self.write_back(edit.inode);
        }
        let entry = edit.before.map(|before| self.entry(change, before, now));
        let contents = self.files.entry(edit.inode).or_default();
        contents.writers.insert(host);
        match entry {
            Some(entry) => contents.push(host, entry),
            None => contents.commit(Durable::All),
        }
    }

    /// If `is_final` is set, a power loss never undoes the change.
    pub fn prepare_name_change(&mut self, operation: &NameOp, is_final: bool) -> Result<NameChange> {
        let (location, target, kind) = match operation {
            NameOp::Create(location) => (location, location, ChangeKind::Create),
            NameOp::Remove(location) => (location, location, ChangeKind::Remove),
            NameOp::Rename(from, to) => (from, to, ChangeKind::Rename { to: to.name.clone() }),
        };
        self.admit(location, &kind, 0)?;
        let settings = self.settings(location.host);
        // A move from outside the disk is passed in as a `Create` with `is_final` set.
        let is_move = matches!(operation, NameOp::Rename(..)) || is_final && kind == ChangeKind::Create;
        let replaces = settings.auto_da_alloc && is_move && lstat(&target.path).is_ok();
        let follows_replacement = self
            .disks
            .get(&location.host)
            .is_some_and(|disk| !disk.replacements.is_empty());
        let may_be_undone = settings.loses_names || replaces || follows_replacement;
        let is_kept = is_final || !settings.may_lose_power || !may_be_undone;
        let removed = lstat(&target.path).ok().filter(|_| kind != ChangeKind::Create);
        let keep = || Removed::keep(&target.path, self.spares.join(format!("removed-{}", self.latest.0)));
        let path = location.path.clone();
        let inverse = match operation {
            _ if is_kept => Ok(NameUndo::None),
            NameOp::Create(_) => Ok(NameUndo::Remove(path)),
            NameOp::Remove(_) => keep().map(|removed| NameUndo::Restore(path, removed)),
            NameOp::Rename(..) => removed.map(|_| keep()).transpose().map(|replaced| NameUndo::MoveBack {
                from: path,
                to: target.path.clone(),
                replaced,
            }),
        };
        let freed = removed.filter(|file| is_kept && !is_final && file.st_nlink == 1);
        Ok(NameChange {
            host: location.host,
            paths: vec![location.path.clone(), target.path.clone()],
            change: location.change(kind),
            inverse: inverse.unwrap_or(NameUndo::None),
            freed: freed.as_ref().map(Inode::of),
            replaced: replaces.then(|| target.path.clone()),
        })
    }

    pub fn finish_name_change(&mut self, name_change: NameChange, now: Nanos) {
        self.report(name_change.host, DiskEvent::Changed(name_change.change.clone()));
        for path in &name_change.paths {
            self.commit_other_hosts_names(name_change.host, path);
        }
        if let Some(inode) = name_change.freed {
            self.forget(inode);
        }
        self.commit_names(name_change.host, Durable::WrittenBackBy(now));
        let entry = self.entry(name_change.change, name_change.inverse, now);
        let disk = self.disks.entry(name_change.host).or_default();
        // With `auto_da_alloc`, the new file's data is written before the rename, so only the rename can be lost.
        if let Some(file) = name_change.replaced.and_then(|path| lstat(path).ok())
            && let Some(contents) = self.files.get_mut(&Inode::of(&file))
            && contents.oldest().is_some()
        {
            contents.commit(Durable::All);
            disk.replacements.push(entry.sequence);
        }
        disk.names.push_back(entry);
    }

    fn entry<U>(&mut self, change: FileChange, undo: U, time: Nanos) -> Entry<U> {
        self.latest.0 += 1;
        Entry {
            sequence: self.latest,
            time,
            change,
            undo,
        }
    }

    /// Makes other hosts' name changes that involve `path` durable, so that their power loss cannot remove a name that
    /// `host` relies on.
    fn commit_other_hosts_names(&mut self, host: HostId, path: &Path) {
        for (other, disk) in &mut self.disks {
            if *other != host
                && (disk.settings.loses_names || !disk.replacements.is_empty())
                && let Some(last) = disk.names.iter().rposition(|entry| entry.undo.concerns(path))
            {
                disk.names.drain(..=last);
            }
        }
    }

    /// Drops the log of a file that was deleted, or whose inode has been reused.
    pub fn forget(&mut self, inode: Inode) {
        self.files.remove(&inode);
    }

    pub fn note_mapping(&mut self, host: HostId, inode: Inode) {
        let contents = self.files.entry(inode).or_default();
        contents.writers.insert(host);
        contents.is_mapped = true;
    }

    // ---- syncs

    /// The sequence number of the last change. A sync that starts now covers all changes up to it.
    pub fn latest(&self) -> Sequence {
        self.latest
    }

    /// Whether a sync has anything to write. A `file` of `None` means the whole disk.
    pub fn is_dirty(&mut self, host: HostId, file: Option<Inode>, now: Nanos) -> bool {
        let Some(inode) = file else { return true };
        self.commit_names(host, Durable::WrittenBackBy(now));
        self.commit_file(inode, Durable::WrittenBackBy(now));
        self.disks.get(&host).is_some_and(|disk| !disk.names.is_empty())
            || self.files.get(&inode).is_some_and(Contents::is_dirty)
    }

    /// Makes changes up to `covered` durable. Any sync also commits the host's name changes, as a file system's journal
    /// does.
    pub fn sync(&mut self, host: HostId, file: Option<Inode>, covered: Sequence) {
        let durable = Durable::UpTo(covered);
        let Some(inode) = file else {
            return self.commit_all(host, durable);
        };
        self.commit_names(host, durable);
        self.commit_file(inode, durable);
    }

    /// Makes all of a file's changes durable. Used when it is changed or synced in a way that the log cannot track.
    pub fn write_back(&mut self, inode: Inode) {
        self.commit_file(inode, Durable::All);
    }

    pub fn unsynced_from(&self, host: HostId, inode: Inode) -> Option<u64> {
        let contents = self.files.get(&inode).filter(|contents| contents.owner == Some(host));
        contents?.lowest_offset()
    }

    fn commit_file(&mut self, inode: Inode, durable: Durable) {
        if let Some(contents) = self.files.get_mut(&inode) {
            contents.commit(durable);
        }
    }

    fn commit_names(&mut self, host: HostId, durable: Durable) {
        if let Some(disk) = self.disks.get_mut(&host) {
            if let Some(last) = durable.drain(&mut disk.names).last() {
                disk.replacements.retain(|sequence| *sequence > last.sequence);
            }
            if let Durable::UpTo(covered) = durable {
                disk.journaled = covered.max(disk.journaled);
            }
        }
    }

    fn commit_all(&mut self, host: HostId, durable: Durable) {
        self.commit_names(host, durable);
        for contents in self.files.values_mut().filter(|contents| contents.owner == Some(host)) {
            contents.commit(durable);
        }
    }
}
