//! Combines an image's configuration with a program's settings, following Docker's rules.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, Write as _};
use std::path::{self, Path};
use std::sync::{Mutex, PoisonError};

use reports::escape;
use sim_scenario::scenario::{ProgramGroup, VolumeSource};

use crate::gateway::{Command, Container, Mount, MountSource};
use crate::images::Image;

/// Makes the command of one of the group's instances run from the image. Bind mounts are relative to `directory`.
pub(super) fn configure(
    command: &mut Command,
    group: &ProgramGroup,
    image: &Image,
    directory: &Path,
) -> io::Result<()> {
    let config = &image.config;
    let arguments = group.explicit_command().map(|given| given.argv());
    // In Docker, `[""]` means no entrypoint.
    let words = |entrypoint: &[String]| {
        if entrypoint == [""] {
            Vec::new()
        } else {
            entrypoint.to_vec()
        }
    };
    let (of_image, of_scenario) = match (&group.entrypoint, arguments) {
        (Some(entrypoint), arguments) => (Vec::new(), [words(entrypoint), arguments.unwrap_or_default()].concat()),
        (None, Some(arguments)) => (words(&config.entrypoint), arguments),
        (None, None) => ([words(&config.entrypoint), config.cmd.clone()].concat(), Vec::new()),
    };
    command.argv = of_image.iter().chain(&of_scenario).map(Into::into).collect();
    if command.argv.is_empty() {
        return Err(io::Error::other(
            "it has neither an entrypoint nor a command\n  hint: give it a `command`",
        ));
    }
    let working_dir = group.working_dir.as_ref().or(config.working_dir.as_ref());
    command.directory = working_dir.map(|folder| Path::new("/").join(folder));
    let user = group.user.as_deref().or(config.user.as_deref());
    let user = image.user(user.unwrap_or_default()).map_err(io::Error::other)?;
    let defaults = [
        ("PATH".to_owned(), config.search_path().to_owned()),
        ("HOME".to_owned(), user.home),
    ];
    command.container = Some(Container {
        name: command.name.clone(),
        image: image.root.clone(),
        first_start: None,
        uid: user.uid,
        gid: user.gid,
        groups: user.groups,
        mounts: mounts(&command.name, group, image, directory)?,
        variables: defaults.into_iter().chain(config.env.clone()).collect(),
        image_arg_count: of_image.len(),
        stop_signal: config.stop_signal,
    });
    Ok(())
}

/// Makes a command run in an instance's container, as `docker exec` does.
pub(super) fn join(command: &mut Command, instance: &Command) {
    command.env.clone_from(&instance.env);
    command.directory.clone_from(&instance.directory);
    command.container = instance.container.clone().map(|container| Container {
        image_arg_count: 0,
        ..container
    });
}

fn mounts(instance: &str, group: &ProgramGroup, image: &Image, directory: &Path) -> io::Result<Vec<Mount>> {
    let resolve = |target: &str| image.resolve(Path::new(target)).map(|path| Path::new("/").join(path));
    let flat = |path: &str| escape::file_name(&path.trim_start_matches('/').replace('/', "-"));
    let anonymous = |target: &str| MountSource::Volume(format!("{}/{}", flat(instance), flat(target)));
    let mut mounts = Vec::new();
    for volume in &group.volumes {
        let source = match &volume.source {
            VolumeSource::Named(name) => MountSource::Volume(name.clone()),
            VolumeSource::Bind(given) => {
                let path = path::absolute(directory.join(given))?;
                let target = Path::new(&volume.target);
                let mut others = group.volumes.iter().map(|other| Path::new(&other.target));
                let is_nested = others.any(|other| other != target && target.starts_with(other));
                let covered = image
                    .root
                    .join(image.resolve(target)?)
                    .metadata()
                    .ok()
                    .filter(|_| !is_nested);
                check_bind_mount(&path, covered.as_ref()).map_err(|problem| {
                    io::Error::other(format!("cannot mount {given:?} at {:?}: {problem}", volume.target))
                })?;
                if !path.exists() {
                    note_missing(given);
                }
                MountSource::Host(path.canonicalize().unwrap_or(path))
            }
            _ => anonymous(&volume.target),
        };
        mounts.push(Mount {
            source,
            target: resolve(&volume.target)?,
            is_read_only: volume.is_read_only,
        });
    }
    for declared in &image.config.volumes {
        let target = resolve(declared)?;
        if target.parent().is_some() && mounts.iter().all(|mount| mount.target != target) {
            mounts.push(Mount {
                source: anonymous(&target.to_string_lossy()),
                target,
                is_read_only: false,
            });
        }
    }
    Ok(mounts)
}

/// Checks that `source` can be bind-mounted. `covered` is the image's own file or folder at the mount's target.
fn check_bind_mount(source: &Path, covered: Option<&Metadata>) -> Result<(), String> {
    // A data folder is often unreadable because a database that ran in Docker created it as another user.
    let unreadable = |cause| format!("{cause}\n  hint: make it readable, or give only the target for an empty volume");
    let mismatch = |problem: &str| Err(format!("{problem}\n  hint: correct that item of `volumes`"));
    let covers_file = covered.is_some_and(Metadata::is_file);
    if !source.try_exists().map_err(unreadable)? {
        return if covers_file {
            mismatch("it does not exist")
        } else {
            Ok(())
        };
    }
    match fs::metadata(source).map_err(unreadable)? {
        file if file.is_dir() && covers_file => mismatch("it is a folder, and the image has a file there"),
        file if file.is_file() && covered.is_some_and(Metadata::is_dir) => {
            mismatch("it is a file, and the image has a folder there")
        }
        file if file.is_dir() || file.is_file() => File::open(source).map(drop).map_err(unreadable),
        _ => Err(
            "it is neither a file nor a folder\n  hint: remove it from `volumes`; a trial cannot use the host's \
                  sockets and devices"
                .to_owned(),
        ),
    }
}

/// Prints a one-time note that a bind mount's source is missing. That is normal for a data folder, but the path may
/// also be mistyped.
fn note_missing(source: &str) {
    static NOTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut noted = NOTED.lock().unwrap_or_else(PoisonError::into_inner);
    if noted.insert(source.to_owned()) {
        let _ = writeln!(
            io::stderr(),
            "note: {source:?} does not exist, so an empty folder is mounted instead"
        );
    }
}
