//! What the caller does to the disks of hosts.

use std::path::{Path, PathBuf};

use super::Supervisor;
use crate::disk::{DiskEvent, DiskSettings, Inode, Loss};
use crate::network::HostId;

impl Supervisor {
    /// Gives a host a disk, which outlives its programs. A second call forgets the unsynced changes.
    ///
    /// # Panics
    /// Unless the `folders` are below [`folder`](Self::folder).
    pub fn add_disk(&mut self, host: HostId, folders: &[PathBuf], is_reported: bool) {
        let is_own = |folder: &PathBuf| folder.starts_with(&self.folder);
        assert!(folders.iter().all(is_own), "{folders:?} are not all the trial's own");
        self.disks.add(host, folders.to_vec(), is_reported);
    }

    /// Syncs that are under way follow the new settings.
    pub fn set_disk(&mut self, host: HostId, settings: DiskSettings) {
        self.disks.set(host, settings);
        for (id, thread) in &self.threads {
            let is_syncing = thread.call.as_ref().is_some_and(|call| call.sync.is_some());
            if is_syncing && self.programs[thread.caller.program.0].host == host {
                self.scheduler.wake(*id);
            }
        }
    }

    /// What has happened on the disks that are reported.
    pub fn take_disk_events(&mut self) -> Vec<(HostId, DiskEvent)> {
        self.disks.take_events()
    }

    /// Undoes a part of what a host has not synced, drawn from `seed`. Kill its programs first.
    pub fn lose_power(&mut self, host: HostId, seed: u64) -> Loss {
        if !self.disks.settings(host).may_lose_power {
            self.warn(
                "an injected power loss undid no write, because the trial did not expect one; add a `power_loss` to \
                 the scenario's faults"
                    .to_owned(),
            );
        }
        let hosts = self
            .processes
            .values()
            .map(|process| self.programs[process.program.0].host);
        let living: Vec<HostId> = hosts.filter(|other| *other != host).collect();
        let (loss, created) = self.disks.lose_power(host, seed, self.now, &living);
        if let Some(name) = &loss.shared {
            self.warn(format!(
                "a power loss spared the unsynced writes to `{}`, because several instances write that file; to \
                 find a missing `fsync`, give each instance its own file",
                name.to_string_lossy().escape_debug()
            ));
        }
        for folder in &created {
            self.files.forget_times(folder);
        }
        loss
    }

    /// The lowest offset of a file that a host has changed and not synced. The path is the supervisor's.
    pub fn unsynced_from(&self, host: HostId, path: &Path) -> Option<u64> {
        self.disks.unsynced_from(host, Inode::of(&rustix::fs::stat(path).ok()?))
    }
}
