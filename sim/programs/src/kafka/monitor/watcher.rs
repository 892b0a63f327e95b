//! Uses inotify to report which partition folders have changed. Listing hundreds of them before each response would be
//! too slow.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::{fs, io};

use broker_core::types::NodeId;
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

/// A folder in the log directory of a node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Folder {
    pub node: NodeId,
    pub name: String,
}

/// The changed folders. They are sorted, so that results do not depend on the order of inotify events.
#[derive(Default)]
pub(super) struct Changes {
    pub removed: BTreeSet<Folder>,
    pub written: BTreeMap<Folder, PathBuf>,
}

pub(super) struct Watcher {
    inotify: OwnedFd,
    /// The nodes' log directories, by watch descriptor.
    directories: BTreeMap<i32, (NodeId, PathBuf)>,
    folders: BTreeMap<i32, (Folder, PathBuf)>,
}

impl Watcher {
    pub fn new() -> io::Result<Watcher> {
        Ok(Watcher {
            inotify: inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).map_err(explain)?,
            directories: BTreeMap::new(),
            folders: BTreeMap::new(),
        })
    }

    /// Watches a node's log directory, replacing any earlier watches for that node.
    pub fn watch_node(&mut self, node: NodeId, directory: &Path) -> io::Result<()> {
        self.directories.retain(|_, (owner, _)| *owner != node);
        self.folders.retain(|_, (folder, _)| folder.node != node);
        // Watch renames to detect deletions, since Kafka renames a partition's folder before it deletes it.
        let flags = WatchFlags::CREATE | WatchFlags::MOVED_FROM;
        let descriptor = inotify::add_watch(&self.inotify, directory, flags).map_err(explain)?;
        self.directories.insert(descriptor, (node, directory.to_owned()));
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            self.watch_folder(&Folder { node, name }, &entry.path())?;
        }
        Ok(())
    }

    fn watch_folder(&mut self, folder: &Folder, path: &Path) -> io::Result<()> {
        if path.is_dir() {
            let flags = WatchFlags::CREATE | WatchFlags::MODIFY | WatchFlags::MOVED_TO;
            let descriptor = inotify::add_watch(&self.inotify, path, flags).map_err(explain)?;
            self.folders.insert(descriptor, (folder.clone(), path.to_owned()));
        }
        Ok(())
    }

    pub fn folders_of(&self, node: NodeId) -> BTreeMap<Folder, PathBuf> {
        let watched = self.folders.values();
        watched
            .filter(|(folder, path)| folder.node == node && path.is_dir())
            .cloned()
            .collect()
    }

    pub fn changes(&mut self) -> io::Result<Changes> {
        let mut changes = Changes::default();
        for (descriptor, flags, name) in self.events()? {
            if flags.contains(ReadFlags::QUEUE_OVERFLOW) {
                return Err(io::Error::other(
                    "too many files changed at once; raise fs.inotify.max_queued_events",
                ));
            }
            changes.written.extend(self.folders.get(&descriptor).cloned());
            let parent = self
                .directories
                .get(&descriptor)
                .filter(|_| flags.contains(ReadFlags::ISDIR));
            let Some((node, directory)) = parent else { continue };
            let path = directory.join(&name);
            let folder = Folder { node: *node, name };
            if flags.contains(ReadFlags::MOVED_FROM) {
                self.folders.retain(|_, (watched, _)| *watched != folder);
                changes.written.remove(&folder);
                changes.removed.insert(folder);
            } else {
                self.watch_folder(&folder, &path)?;
                changes.written.insert(folder, path);
            }
        }
        Ok(changes)
    }

    fn events(&self) -> io::Result<Vec<(i32, ReadFlags, String)>> {
        let mut buffer = [MaybeUninit::uninit(); 1024];
        let mut reader = inotify::Reader::new(&self.inotify, &mut buffer);
        let mut events = Vec::new();
        loop {
            match reader.next() {
                Ok(event) => {
                    let name = event.file_name().unwrap_or_default().to_string_lossy();
                    events.push((event.wd(), event.events(), name.into_owned()));
                }
                Err(Errno::AGAIN) => return Ok(events),
                Err(error) => return Err(error.into()),
            }
        }
    }
}

fn explain(error: Errno) -> io::Error {
    io::Error::other(format!(
        "failed to watch Kafka's logs: {error}; check fs.inotify.max_user_instances and max_user_watches"
    ))
}
