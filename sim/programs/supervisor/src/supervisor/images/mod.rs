//! Starts programs from images, which skips the work that they do before they first touch anything outside themselves.
//!
//! An image comes from a rehearsal: the program runs alone under a supervisor of its own, up to that first contact. So
//! an image depends only on its [`Recipe`] and on the host's files, and never on the trial that first needed it.

mod contacts;
mod image;
mod rehearsal;
mod restore;
mod save;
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
use image::Recipe;
pub(super) use restore::Start;
pub use store::Images;

/// Each life of an instance has its own image, so that no two share an id that is drawn at the start.
const MAX_LIVES: usize = 8;
/// The wall clock jumps from the image's time to the trial's. An image serves the starts within one such period, so
/// that the jump is shorter than the minute for which Kafka's clients block.
const WALL_PERIOD: Nanos = 50 * SECOND;

impl Supervisor {
    /// Like [`Supervisor::start`], for a supervisor that can use images. It also lets rapid timers fire late.
    ///
    /// # Errors
    /// As for [`Supervisor::start`].
    pub fn start_warm(options: &Options, images: Arc<Images>) -> io::Result<Supervisor> {
        let mut supervisor = Supervisor::start_trapping(options, Traps::Ids)?;
        supervisor.images = Some(images);
        Ok(supervisor)
    }

    /// Like [`Supervisor::spawn`], but from an image if the supervisor is warm and the program can have one.
    ///
    /// # Errors
    /// When the program cannot be executed.
    pub fn spawn_warm(&mut self, launch: &Launch, seed: u64, clocks: Clocks) -> io::Result<(ProgramId, [OwnedFd; 2])> {
        if let Some(images) = self.images.clone()
            && let Some(recipe) = self.recipe(&images, launch, clocks)
        {
            match &images.get(&recipe, || rehearsal::rehearse(&recipe)).image {
                Ok(image) => match self.restore(image, launch, seed, clocks) {
                    Ok(spawned) => return Ok(spawned),
                    Err(error) => images.note_cold(&launch.name, &format!("its snapshot cannot be restored: {error}")),
                },
                Err(reason) => images.note_cold(&launch.name, &reason.to_string()),
            }
        }
        self.spawn(launch, seed, clocks)
    }

    fn recipe(&self, images: &Images, launch: &Launch, clocks: Clocks) -> Option<Recipe> {
        let life = self
            .programs
            .iter()
            .filter(|program| program.host == launch.host)
            .count();
        if life >= MAX_LIVES {
            images.note_cold(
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
        if let Some(seed) = launch.environment.get_mut(OsStr::new(images.seed_variable)) {
            *seed = "0".into();
        }
        // A rehearsal ends before it connects, so its image also serves a trial with more brokers.
        let mut topology = self.network.hosts.topology().clone();
        topology.redirected.clear();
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
            max_size: images.max_image_size(),
            seed_variable: images.seed_variable,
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
