//! Starts programs from snapshots, which skips the work that they do before they first touch anything outside themselves.
//!
//! A snapshot comes from a rehearsal: the program runs alone under a supervisor of its own, up to that first contact. So
//! a snapshot depends only on its [`Recipe`] and on the host's files, and never on the trial that first needed it.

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
pub(super) use restore::Start;
use snapshot::Recipe;
pub use store::Snapshots;

/// Each life of an instance has its own snapshot, so that no two share an id that is drawn at the start.
const MAX_LIVES: usize = 8;
/// The wall clock jumps from the snapshot's time to the trial's. A snapshot serves the starts within one such period, so
/// that the jump is shorter than the minute for which Kafka's clients block.
const WALL_PERIOD: Nanos = 50 * SECOND;

impl Supervisor {
    /// Like [`Supervisor::start`], for a supervisor that can use snapshots. It also lets rapid timers fire late.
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
        let life = self
            .programs
            .iter()
            .filter(|program| program.host == launch.host)
            .count();
        if life >= MAX_LIVES {
            snapshots.note_cold(
                &launch.name,
                &format!("only its first {MAX_LIVES} lives have snapshots"),
            );
            return None;
        }
        // Programs also make ids from the time of their start.
        let stagger = life as u64 * SECOND + launch.host.0 as u64 * MILLISECOND;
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
        // A rehearsal ends before it connects, so its snapshot also serves a trial with more brokers.
        let mut topology = self.network.hosts.topology().clone();
        topology.redirected.clear();
        // Nor does it ask the name server, or see the unnamed hosts of sources and sinks.
        topology.resolves_any_name = false;
        let last_named = topology.hosts.iter().rposition(|host| host.name != "localhost");
        topology.hosts.truncate(last_named.unwrap_or(0).max(launch.host.0) + 1);
        for host in &mut topology.hosts {
            host.forwards_to.clear();
        }
        // The wall clock must not jump back.
        (stagger <= wall % WALL_PERIOD).then(|| Recipe {
            number: launch.host.0 * MAX_LIVES + life,
            launch,
            wall: wall - wall % WALL_PERIOD + stagger,
            topology,
            has_namespaces: self.launcher.has_namespaces,
            busy_limit: self.busy_limit,
            max_size: snapshots.max_snapshot_size(),
            seed_variable: snapshots.seed_variable,
        })
    }

    /// The part of the folder's path that differs between trials. In namespaces, programs see none.
    fn folder_name(&self) -> &[u8] {
        let name = self.folder.parent().and_then(|outer| outer.file_name());
        name.filter(|_| !self.launcher.has_namespaces)
            .unwrap_or_default()
            .as_bytes()
    }
}

/// Stands for the folder's name in a recipe. No argument or variable can contain it.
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
