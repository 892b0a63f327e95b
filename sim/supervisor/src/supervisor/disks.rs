//! The API through which the supervisor's caller controls the hosts' disks.

use std::path::{Path, PathBuf};

use super::Supervisor;
use crate::disk::{DiskEvent, DiskSettings, Inode, Loss};
use crate::network::HostId;

impl Supervisor {
    /// Gives a host a disk, which outlives its programs. Calling it again discards the log of unsynced changes.
    ///
    /// # Panics
    /// If any of the `folders` is outside [`folder`](Self::folder).
    pub fn add_disk(&mut self, host: HostId, folders: &[PathBuf], is_reported: bool) {
        let is_in_trial = |folder: &PathBuf| folder.starts_with(&self.folder);
        assert!(
            folders.iter().all(is_in_trial),
            "{folders:?} are not all the trial's own"
        );
        self.disks.add(host, folders.to_vec(), is_reported);
    }

    /// Changes a disk's settings. They also apply to syncs in progress.
    pub fn set_disk(&mut self, host: HostId, settings: DiskSettings) {
        self.disks.set(host, settings);
        for (id, thread) in &self.threads {
            let is_syncing = thread.call.as_ref().is_some_and(|call| call.sync.is_some());
            if is_syncing && self.programs[thread.caller.program.0].host == host {
                self.scheduler.wake(*id);
            }
        }
    }

    /// Takes the events of the disks that were added with `is_reported`.
    pub fn take_disk_events(&mut self) -> Vec<(HostId, DiskEvent)> {
        self.disks.take_events()
    }

    /// Undoes a random part of a host's unsynced changes, chosen by `seed`. Kill the host's programs first.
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

    /// The lowest offset in a file that `host` has changed and not synced. `path` is as the supervisor sees it.
    pub fn unsynced_from(&self, host: HostId, path: &Path) -> Option<u64> {
        self.disks.unsynced_from(host, Inode::of(&rustix::fs::stat(path).ok()?))
    }
}
