//! The disks of hosts. Files stay real, and a log says how to undo each change that no sync has covered.
//!
//! A change has two steps: `prepare_…` before the kernel makes it, which may refuse it, and `finish_…` if it was made.
//! All paths here are the supervisor's. `supervisor::calls::places` finds them from what programs name.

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
use contents::{Before, Contents, extent};
pub use events::{ChangeKind, DiskEvent, DiskSettings, FileChange, Loss, Undone};
pub use log::Sequence;
use log::{Durable, Entry, Log};
use names::{Inverse, Removed};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Inode {
    device: u64,
    number: u64,
}

/// A name on a host's disk, or a staged file: one of the trial's that has no name there, but may be given one.
pub struct Place {
    pub host: HostId,
    pub path: PathBuf,
    /// The path below the disk's folder. It is empty for a staged file.
    pub name: PathBuf,
}

pub struct Disks {
    disks: BTreeMap<HostId, Disk>,
    /// Hosts may share folders, and so files.
    files: BTreeMap<Inode, Contents>,
    latest: Sequence,
    events: Vec<(HostId, DiskEvent)>,
    /// The folder for removed files that a power loss may bring back.
    spares: PathBuf,
}

#[derive(Default)]
struct Disk {
    folders: Vec<PathBuf>,
    is_reported: bool,
    settings: DiskSettings,
    names: Log<Inverse>,
    /// With `auto_da_alloc`, the entries of `names` that put an unsynced file in the place of another.
    replacements: Vec<Sequence>,
    /// The latest change before a sync of any file, which commits the journal.
    journaled: Sequence,
    has_had_fault: bool,
}

/// A write or a resize that is about to be made.
pub struct Edit {
    pub place: Place,
    pub inode: Inode,
    pub kind: ChangeKind,
    before: Option<Before>,
}

/// A change of names.
pub enum Naming {
    Create(Place),
    Remove(Place),
    Rename(Place, Place),
}

/// One that is about to be made.
pub struct Relink {
    host: HostId,
    paths: Vec<PathBuf>,
    change: FileChange,
    inverse: Inverse,
    /// The file that ceases to exist.
    freed: Option<Inode>,
    /// With `auto_da_alloc`, the name that another file takes over.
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

impl Place {
    /// The changes of a staged file are logged, but neither refused nor reported.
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
    /// `spares` is on the same file system as the disks.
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

    pub fn place(&self, host: HostId, path: PathBuf) -> Option<Place> {
        let name = self.disks.get(&host)?.name_of(&path)?;
        Some(Place { host, path, name })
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

    /// Fails as a fault has it.
    pub fn admit(&mut self, place: &Place, kind: &ChangeKind, size: u64) -> Result<()> {
        let settings = self.settings(place.host);
        if settings.is_failing {
            self.report(place.host, DiskEvent::Failed(place.change(kind.clone())));
            return Err(Errno::IO);
        }
        if settings.is_full && extent(kind).end > size {
            self.report(place.host, DiskEvent::Full(place.change(kind.clone())));
            return Err(Errno::NOSPC);
        }
        Ok(())
    }

    /// Returns `None` if it would change nothing.
    pub fn prepare_edit(&mut self, place: Place, file: &Stat, kind: ChangeKind) -> Result<Option<Edit>> {
        if extent(&kind).is_empty() {
            return Ok(None);
        }
        let size = file.st_size as u64;
        if !place.is_staged() {
            self.admit(&place, &kind, size)?;
        }
        let before = if self.settings(place.host).may_lose_power {
            Before::read(&place.path, size, &kind)
        } else {
            Some(Before {
                size,
                bytes: Vec::new(),
            })
        };
        let inode = Inode::of(file);
        Ok(Some(Edit {
            place,
            inode,
            kind,
            before,
        }))
    }

    pub fn finish_edit(&mut self, edit: Edit, now: Nanos) {
        let host = edit.place.host;
        let change = edit.place.change(edit.kind);
        if !edit.place.is_staged() {
            self.report(host, DiskEvent::Changed(change.clone()));
            self.keep_names_of_others(host, &edit.place.path);
        }
        if self.settings(host).auto_da_alloc && matches!(change.kind, ChangeKind::Resize { to: 0, .. }) {
            // ext4 wrote the previous version back when the file was closed.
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

    /// A change that `is_final` is never undone.
    pub fn prepare_relink(&mut self, naming: &Naming, is_final: bool) -> Result<Relink> {
        let (place, target, kind) = match naming {
            Naming::Create(place) => (place, place, ChangeKind::Create),
            Naming::Remove(place) => (place, place, ChangeKind::Remove),
            Naming::Rename(from, to) => (from, to, ChangeKind::Rename { to: to.name.clone() }),
        };
        self.admit(place, &kind, 0)?;
        let settings = self.settings(place.host);
        // A move from outside the disk is a final creation.
        let is_move = matches!(naming, Naming::Rename(..)) || is_final && kind == ChangeKind::Create;
        let replaces = settings.auto_da_alloc && is_move && lstat(&target.path).is_ok();
        let follows_replacement = self
            .disks
            .get(&place.host)
            .is_some_and(|disk| !disk.replacements.is_empty());
        let may_be_undone = settings.loses_names || replaces || follows_replacement;
        let is_kept = is_final || !settings.may_lose_power || !may_be_undone;
        let removed = lstat(&target.path).ok().filter(|_| kind != ChangeKind::Create);
        let keep = || Removed::keep(&target.path, self.spares.join(format!("removed-{}", self.latest.0)));
        let path = place.path.clone();
        let inverse = match naming {
            _ if is_kept => Ok(Inverse::None),
            Naming::Create(_) => Ok(Inverse::Remove(path)),
            Naming::Remove(_) => keep().map(|removed| Inverse::Restore(path, removed)),
            Naming::Rename(..) => removed.map(|_| keep()).transpose().map(|replaced| Inverse::MoveBack {
                from: path,
                to: target.path.clone(),
                replaced,
            }),
        };
        let freed = removed.filter(|file| is_kept && !is_final && file.st_nlink == 1);
        Ok(Relink {
            host: place.host,
            paths: vec![place.path.clone(), target.path.clone()],
            change: place.change(kind),
            inverse: inverse.unwrap_or(Inverse::None),
            freed: freed.as_ref().map(Inode::of),
            replaced: replaces.then(|| target.path.clone()),
        })
    }

    pub fn finish_relink(&mut self, relink: Relink, now: Nanos) {
        self.report(relink.host, DiskEvent::Changed(relink.change.clone()));
        for path in &relink.paths {
            self.keep_names_of_others(relink.host, path);
        }
        if let Some(inode) = relink.freed {
            self.forget(inode);
        }
        self.commit_names(relink.host, Durable::WrittenBackBy(now));
        let entry = self.entry(relink.change, relink.inverse, now);
        let disk = self.disks.entry(relink.host).or_default();
        // The data reaches the disk before the rename does, so only the rename can be lost.
        if let Some(file) = relink.replaced.and_then(|path| lstat(path).ok())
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

    /// One host's power loss must not take away a name that another has built on.
    fn keep_names_of_others(&mut self, host: HostId, path: &Path) {
        for (other, disk) in &mut self.disks {
            if *other != host
                && (disk.settings.loses_names || !disk.replacements.is_empty())
                && let Some(last) = disk.names.iter().rposition(|entry| entry.undo.concerns(path))
            {
                disk.names.drain(..=last);
            }
        }
    }

    /// The file is gone, or a new one has its inode.
    pub fn forget(&mut self, inode: Inode) {
        self.files.remove(&inode);
    }

    pub fn note_mapping(&mut self, host: HostId, inode: Inode) {
        let contents = self.files.entry(inode).or_default();
        contents.writers.insert(host);
        contents.is_mapped = true;
    }

    // ---- syncs

    /// A sync that starts now covers the changes up to this.
    pub fn latest(&self) -> Sequence {
        self.latest
    }

    /// Whether a sync of a file, or else of the whole disk, has anything to do.
    pub fn is_dirty(&mut self, host: HostId, file: Option<Inode>, now: Nanos) -> bool {
        let Some(inode) = file else { return true };
        self.commit_names(host, Durable::WrittenBackBy(now));
        self.commit_file(inode, Durable::WrittenBackBy(now));
        self.disks.get(&host).is_some_and(|disk| !disk.names.is_empty())
            || self.files.get(&inode).is_some_and(Contents::is_dirty)
    }

    /// Any sync commits the host's names, as a file system's journal does.
    pub fn sync(&mut self, host: HostId, file: Option<Inode>, covered: Sequence) {
        let durable = Durable::UpTo(covered);
        let Some(inode) = file else {
            return self.commit_all(host, durable);
        };
        self.commit_names(host, durable);
        self.commit_file(inode, durable);
    }

    /// A file is changed or synced in a way that the log does not follow, so its earlier changes have to stay.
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
