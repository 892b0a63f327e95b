//! Tracks the fsyncs of logs whose batches count only once they are durable. The end of an fsync changes no file, so
//! the inotify watcher does not see it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use broker_core::types::NodeId;

use super::segments::active_segment;
use super::watcher::Folder;

/// Returns the first unsynced position in a node's file, or `None` if the whole file is durable.
pub type UnsyncedFrom<'a> = &'a dyn Fn(NodeId, &Path) -> Option<u64>;

#[derive(Default)]
pub(super) struct Syncs {
    /// The active segment of each log that waits for a sync, and its first unsynced position.
    awaited: BTreeMap<Folder, (PathBuf, u64)>,
}

impl Syncs {
    /// How many bytes at the end of a log are not durable yet.
    pub fn unsynced_bytes(&mut self, folder: &Folder, path: &Path, unsynced_from: UnsyncedFrom<'_>) -> io::Result<u64> {
        let Some(segment) = active_segment(path)? else {
            return Ok(0);
        };
        let Some(position) = unsynced_from(folder.node, &segment) else {
            return Ok(0);
        };
        let length = fs::metadata(&segment)?.len();
        self.awaited.insert(folder.clone(), (segment, position));
        Ok(length.saturating_sub(position))
    }

    /// The logs whose synced position has changed, each with its path.
    pub fn ended(&mut self, unsynced_from: UnsyncedFrom<'_>) -> Vec<(Folder, PathBuf)> {
        self.awaited
            .extract_if(.., |folder, (segment, position)| {
                unsynced_from(folder.node, segment) != Some(*position)
            })
            .filter_map(|(folder, (segment, _))| Some((folder, segment.parent()?.to_owned())))
            .filter(|(_, path)| path.is_dir())
            .collect()
    }
}
