//! Starts programs in their containers, and maps container paths to paths outside.

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{Timespec, lstat};
use rustix::io::Errno;

use super::{ProgramId, Supervisor};
use crate::clock::SECOND;
use crate::containers::{Container, TEMPORARY, tree};
use crate::disk::Inode;
use crate::kernel::launcher::Launch;
use crate::kernel::procfs::{self, Status};
use crate::kernel::tracee::Tracee;

impl Supervisor {
    /// Copies a container's changes to its root and volumes into a new folder, for use as
    /// [`Root::kept`](crate::Root::kept). Its programs must have ended, and it must have started without `kept`.
    pub fn keep_root(&self, name: &str, to: &Path) -> io::Result<()> {
        let mut runs = self
            .programs
            .iter()
            .filter_map(|program| Some((program, &self.containers[program.container?])));
        let (program, container) = runs
            .find(|(_, container)| container.name == name)
            .ok_or_else(|| io::Error::other(format!("no program has run in the container `{name}`")))?;
        let started = Timespec {
            tv_sec: (program.started / SECOND) as i64,
            tv_nsec: 0,
        };
        let folder = procfs::from_outside(self.launcher.parent(), &self.launcher.folder);
        // Replace the modification times from this run, so that real time cannot leak into later trials.
        container.keep(&folder, to, &|file| {
            let modified = tree::modified(file);
            if self.files.is_during_trial(modified) {
                started
            } else {
                modified
            }
        })
    }

    /// The index of the container that `launch` names. Creates the container on first use.
    pub(super) fn container_for(&mut self, launch: &Launch) -> io::Result<Option<usize>> {
        let Some(root) = &launch.root else { return Ok(None) };
        if let Some(index) = self.containers.iter().position(|container| container.name == root.name) {
            return Ok(Some(index));
        }
        let container = self.launcher.mount(&mut self.tracer, |parent| {
            Container::create(root, &mut self.storage, parent).map_err(|cause| in_one_line(&cause))
        })?;
        self.containers.push(container);
        Ok(Some(self.containers.len() - 1))
    }

    /// Starts a process, which is left stopped after `execve`.
    pub(super) fn launch(&mut self, launch: &Launch, container: Option<usize>) -> io::Result<(Tracee, [OwnedFd; 2])> {
        let Some(index) = container else {
            return self.launcher.launch(&mut self.tracer, launch, |_| Ok(()));
        };
        let container = &mut self.containers[index];
        // Tell a start of the container from a health check or query, which may also be launched while the container is
        // down.
        let first_program = self.programs.iter().find(|program| program.container == Some(index));
        let is_start = first_program.is_none_or(|program| program.name == launch.name)
            && !self
                .processes
                .values()
                .any(|process| Some(process.inner_id) == container.first_process);
        if is_start && first_program.is_some() {
            container.empty_temporary_mounts(&mut self.storage)?;
        }
        let launched = self.launcher.launch(&mut self.tracer, launch, |child| {
            container.enter(child, launch.directory.as_deref())
        });
        let (tracee, pipes) = launched.map_err(|cause| explain(&cause, launch)).inspect_err(|cause| {
            // Warn, since a health check that cannot start would otherwise look like a failed check.
            if !is_start {
                self.warn(format!("{} could not start: {cause}", launch.name));
            }
        })?;
        if is_start {
            self.containers[index].first_process = Some(Status::of(tracee).inner_id("NSpid"));
        }
        for created in std::mem::take(&mut self.storage.created) {
            tree::walk(&created, &mut |path, _| self.forget_inode(path));
        }
        Ok((tracee, pipes))
    }

    /// Drops the state kept for the inode of a file that the supervisor has created, since the inode may have been
    /// reused.
    pub(super) fn forget_inode(&mut self, path: &Path) {
        if let Ok(file) = lstat(path) {
            self.files.forget_times(&file);
            self.disks.forget(Inode::of(&file));
        }
    }

    pub(super) fn container(&self, program: ProgramId) -> Option<&Container> {
        Some(&self.containers[self.programs[program.0].container?])
    }

    /// The supervisor's path of the folder that programs see as [`TEMPORARY`].
    pub(super) fn temporary_folder(&self, container: Option<usize>) -> PathBuf {
        match container {
            Some(index) => self.folder.join(&self.containers[index].temporary),
            None => self.folder.join(TEMPORARY),
        }
    }

    /// The host path of a file that a program reads. `None` for a file of a container image.
    pub(super) fn host_path(&self, program: ProgramId, path: PathBuf) -> Option<PathBuf> {
        match self.container(program) {
            Some(container) if !procfs::is_kernel_path(&path) => container.host_path(&procfs::without_dots(&path)),
            _ => Some(path),
        }
    }

    pub(super) fn note_input(&mut self, program: ProgramId, path: PathBuf) {
        if let Some(path) = self.host_path(program, path) {
            self.files.note_input(path);
        }
    }

    /// Records a written file, except in a container, which never writes host files.
    pub(super) fn note_output(&mut self, program: ProgramId, path: PathBuf) {
        if self.container(program).is_none() {
            self.files.note_output(path);
        }
    }
}

/// Explains an `execve` error in terms of the container image.
fn explain(cause: &io::Error, launch: &Launch) -> io::Error {
    let name = launch
        .argv
        .first()
        .map(|name| name.to_string_lossy())
        .unwrap_or_default();
    let shown = name.escape_debug();
    let message = match Errno::from_io_error(cause) {
        Some(Errno::NOENT) if matches!(&*name, "sh" | "/bin/sh") => {
            "the image has no shell; write the command as a list of its executable and its arguments".to_owned()
        }
        Some(Errno::NOENT) if name.contains('/') => format!("the image has no `{shown}`"),
        Some(Errno::NOENT) => format!("the image has no `{shown}` on its PATH"),
        Some(Errno::ACCESS) => format!("`{shown}` is not an executable file; check its mode"),
        Some(Errno::NOEXEC) => format!("`{shown}` lacks a `#!` line, or is built for another processor"),
        _ => return in_one_line(cause),
    };
    io::Error::new(cause.kind(), message)
}

/// Joins an error's lines, because further lines of a program's failure message are treated as its output.
fn in_one_line(cause: &io::Error) -> io::Error {
    io::Error::new(cause.kind(), cause.to_string().replace("\n  hint: ", "; "))
}
