//! Starts programs from snapshots, to skip the startup work that they do before their first contact with the outside
//! world.
//!
//! A snapshot comes from a rehearsal, in which the program runs alone under a separate supervisor until that first
//! contact. A snapshot therefore depends only on its [`Recipe`] and on the host's files, never on the trial that first
//! needed it.

mod contacts;
mod rehearsal;
mod restore;
mod save;
mod snapshot;
mod store;

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use super::{Options, ProgramId, Supervisor};
use crate::clock::{Clocks, MILLISECOND, Nanos, SECOND};
use crate::containers::TEMPORARY;
use crate::kernel::filter::Traps;
use crate::kernel::launcher::Launch;
use crate::snapshot::folder::Renaming;
pub(super) use contacts::Rehearsal;
pub(super) use restore::Startup;
use snapshot::Recipe;
pub use store::Snapshots;

/// How many incarnations (starts) of an instance get a snapshot. Each has its own, so that no two share an id generated
/// at startup.
const MAX_LIVES: usize = 8;
/// A snapshot is only reused for starts within one wall-clock period of this length. On restore, the wall clock jumps
/// from the snapshot's time to the trial's. The jump must be shorter than the one-minute timeout of blocking calls in
/// Kafka's clients, or such a call would time out at once.
const WALL_PERIOD: Nanos = 50 * SECOND;

impl Supervisor {
    /// Like [`Supervisor::start`], but the supervisor is "warm": it can use snapshots, and lets high-frequency timers
    /// fire late.
    pub fn start_warm(options: &Options, snapshots: Arc<Snapshots>) -> io::Result<Supervisor> {
        let mut supervisor = Supervisor::start_trapping(options, Traps::Ids)?;
        supervisor.snapshots = Some(snapshots);
        Ok(supervisor)
    }

    /// Like [`Supervisor::spawn`], but from a snapshot if the supervisor is warm and the program can have one.
    pub fn spawn_warm(&mut self, launch: &Launch, seed: u64, clocks: Clocks) -> io::Result<(ProgramId, [OwnedFd; 2])> {
        if let Some(snapshots) = self.snapshots.clone()
            && let Some(recipe) = self.recipe(&snapshots, launch, clocks)
        {
            match &snapshots.get(&recipe, || rehearsal::rehearse(&recipe)).snapshot {
                Ok(snapshot) => match self.restore(snapshot, launch, seed, clocks) {
                    Ok(spawned) => return Ok(spawned),
                    Err(error) => {
                        snapshots.note_cold(&launch.name, &format!("its snapshot cannot be restored: {error}"))
                    }
                },
                Err(reason) => snapshots.note_cold(&launch.name, &reason.to_string()),
            }
        }
        self.spawn(launch, seed, clocks)
    }

    fn recipe(&self, snapshots: &Snapshots, launch: &Launch, clocks: Clocks) -> Option<Recipe> {
        let incarnation = self
            .programs
            .iter()
            .filter(|program| program.host == launch.host)
            .count();
        if incarnation >= MAX_LIVES {
            snapshots.note_cold(
                &launch.name,
                &format!("only its first {MAX_LIVES} lives have snapshots"),
            );
            return None;
        }
        // Give each instance and incarnation a different start time, because programs also derive ids from it.
        let stagger = incarnation as u64 * SECOND + launch.host.0 as u64 * MILLISECOND;
        let wall = clocks.wall.at(self.now);
        let old = self.folder_name();
        let mut launch = renamed(
            launch,
            &Renaming {
                old,
                new: &placeholder(old),
            },
        );
        if let Some(seed) = launch.environment.get_mut(OsStr::new(snapshots.seed_variable)) {
            *seed = "0".into();
        }
        // A rehearsal ends before the program connects, so leave the brokers' ports out of the recipe. The snapshot can
        // then also serve a trial with more brokers.
        let mut topology = self.network.hosts.topology().clone();
        topology.redirected.clear();
        // A rehearsal also never queries the name server, or sees the unnamed hosts of sources and sinks.
        topology.resolves_any_name = false;
        let last_named = topology.hosts.iter().rposition(|host| host.name != "localhost");
        topology.hosts.truncate(last_named.unwrap_or(0).max(launch.host.0) + 1);
        for host in &mut topology.hosts {
            host.forwards_to.clear();
        }
        // Use no snapshot if its start time is after the trial's, since the wall clock would jump back on restore.
        (stagger <= wall % WALL_PERIOD).then(|| Recipe {
            number: launch.host.0 * MAX_LIVES + incarnation,
            launch,
            wall: wall - wall % WALL_PERIOD + stagger,
            topology,
            has_namespaces: self.launcher.has_namespaces,
            busy_limit: self.busy_limit,
            max_size: snapshots.max_snapshot_size(),
            seed_variable: snapshots.seed_variable,
        })
    }

    /// The part of the folder's path that differs between trials. Empty with namespaces, which hide that part from
    /// programs.
    fn folder_name(&self) -> &[u8] {
        let name = self.folder.parent().and_then(|outer| outer.file_name());
        name.filter(|_| !self.launcher.has_namespaces)
            .unwrap_or_default()
            .as_bytes()
    }
}

/// Replaces the folder's name in a recipe with NUL bytes, which no argument or environment variable can contain.
fn placeholder(folder_name: &[u8]) -> Vec<u8> {
    vec![0; folder_name.len()]
}

fn renamed(launch: &Launch, renaming: &Renaming<'_>) -> Launch {
    let mut launch = launch.clone();
    for text in launch.argv.iter_mut().chain(launch.environment.values_mut()) {
        *text = OsString::from(renaming.path(text.as_ref()));
    }
    launch.directory = launch.directory.map(|directory| renaming.path(&directory));
    launch
}
