//! Simulates a power loss by undoing a random, seed-determined part of a host's unsynced changes.
//!
//! The logs hold no file descriptors. Files are found by walking the disk's folders without following links, so a file
//! that has been moved out of them is not affected. No program runs in the meantime.
//!
//! Half of all power losses undo every unsynced write. In the others, each file keeps none of its unsynced changes, a
//! prefix of them, or a separate prefix for each 512-byte sector.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use rustix::fs::{FileType, Stat, lstat};

use super::contents::Kept;
use super::log::{Durable, draw};
use super::names::without_symlinks;
use super::{Disks, Inode, Loss};
use crate::clock::{Nanos, SECOND};
use crate::network::HostId;

/// ext4 commits its journal at this interval.
const JOURNAL_INTERVAL: Nanos = 5 * SECOND;

/// A regular file in a disk's folders.
struct Found {
    /// The alphabetically first of the file's paths in those folders.
    path: PathBuf,
    links_elsewhere: usize,
}

impl Disks {
    /// `living` lists the other hosts that have a running process. Returns the loss, and the folders that were
    /// recreated.
    pub fn lose_power(&mut self, host: HostId, seed: u64, now: Nanos, living: &[HostId]) -> (Loss, Vec<Stat>) {
        let mut loss = Loss::default();
        let mut created = Vec::new();
        self.commit_all(host, Durable::WrittenBackBy(now));
        let Some(disk) = self.disks.get_mut(&host).filter(|disk| disk.settings.may_lose_power) else {
            return (loss, created);
        };
        disk.has_had_fault = true;
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let is_in_open_commit = |sequence, time| sequence > disk.journaled && now < time + JOURNAL_INTERVAL;
        let replacement = disk.names.iter().position(|entry| {
            is_in_open_commit(entry.sequence, entry.time) && disk.replacements.contains(&entry.sequence)
        });
        // If `loses_all` is false, ordinary writes can still be torn, but an atomic replacement of a file survives. So
        // draw again if there is a replacement, to give it a second chance to be lost.
        let loses_all = draw(random, 1) == 0 || replacement.is_some() && draw(random, 1) == 0;

        let kept_names = match (disk.settings.auto_da_alloc && !disk.settings.loses_names, loses_all) {
            (true, true) => replacement.unwrap_or(disk.names.len()),
            (true, false) => disk.names.len(),
            (false, true) => 0,
            (false, false) => draw(random, disk.names.len()),
        };
        let lost_names = disk.names.drain(..).skip(kept_names).rev();
        let mut undone: BTreeMap<_, _> = lost_names
            .take_while(|entry| entry.undo.apply(&mut created).is_ok())
            .map(|entry| entry.undone(1, 0))
            .collect();

        let mut found = BTreeMap::new();
        for folder in disk.folders.iter().filter_map(|folder| without_symlinks(folder).ok()) {
            walk(folder, &mut found);
        }
        let mut files: Vec<_> = self.files.iter_mut().collect();
        files.retain(|(_, contents)| contents.is_dirty() && contents.writers.contains(&host));
        files.sort_by_key(|(_, contents)| contents.oldest());
        for (inode, contents) in files {
            let Some(file) = found.get(inode) else { continue };
            let is_shared = living.iter().any(|other| contents.writers.contains(other));
            if contents.is_mapped || is_shared || contents.owner != Some(host) || file.links_elsewhere > 0 {
                if loss.shared.is_none() && !contents.is_mapped && contents.writers.len() > 1 {
                    loss.shared = disk.name_of(&file.path);
                }
                contents.is_mapped &= is_shared;
                loss.unchecked.extend(disk.name_of(&file.path));
                continue;
            }
            if disk.settings.auto_da_alloc
                && let Some(last) = contents.end_of_rewrite()
                && !(loses_all && is_in_open_commit(last.sequence, last.time))
            {
                contents.commit(Durable::UpTo(last.sequence));
            }
            let kept = if loses_all {
                Kept::Nothing
            } else {
                [Kept::Nothing, Kept::Prefix, Kept::PrefixPerSector][draw(random, 2)]
            };
            let opened = File::options().write(true).open(&file.path);
            match opened.and_then(|opened| contents.undo(&opened, kept, random)) {
                Ok(Some((sequence, mut lost))) => {
                    // A staged file had no name when it was changed, so report its current one.
                    if lost.first.path.as_os_str().is_empty() {
                        lost.first.path = disk.name_of(&file.path).unwrap_or_default();
                    }
                    undone.insert(sequence, lost);
                }
                Ok(None) => {}
                Err(_) => loss.unchecked.extend(disk.name_of(&file.path)),
            }
        }
        self.commit_all(host, Durable::All);
        loss.undone = undone.into_values().collect();
        loss.unchecked.sort();
        (loss, created)
    }
}

fn walk(path: &Path, found: &mut BTreeMap<Inode, Found>) {
    let Ok(stat) = lstat(path) else { return };
    match FileType::from_raw_mode(stat.st_mode) {
        FileType::Directory => {
            for entry in fs::read_dir(path).into_iter().flatten().flatten() {
                walk(&entry.path(), found);
            }
        }
        FileType::RegularFile => {
            let file = found.entry(Inode::of(&stat)).or_insert_with(|| Found {
                path: path.to_owned(),
                links_elsewhere: stat.st_nlink as usize,
            });
            file.links_elsewhere = file.links_elsewhere.saturating_sub(1);
            if path < file.path.as_path() {
                file.path = path.to_owned();
            }
        }
        _ => {}
    }
}
