//! Runs Trial's own executable inside an image, where it can call the database's command-line client.
//!
//! The image may have another C library, so the host's libraries and their loader are mounted too.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use crate::gateway::{Command, Container, Mount, MountSource};

const FOLDER: &str = "/.trial";

/// Makes a built-in program run in a new container of the server's image.
pub(super) fn enter(command: &mut Command, server: &Container) -> io::Result<()> {
    let mut mounts = Vec::new();
    let mut mount = |path: &Path| {
        let target = Path::new(FOLDER).join(mounts.len().to_string());
        mounts.push(Mount {
            source: MountSource::Host(path.to_owned()),
            target: target.clone(),
            is_read_only: true,
        });
        target
    };
    let libraries = libraries()?;
    let mut start: Vec<OsString> = Vec::new();
    if let Some(loader) = libraries.iter().find(|path| file_name(path).starts_with("ld-")) {
        // The loader finds a library through a symlink next to it, so mount whole folders.
        let folders = BTreeSet::from_iter(libraries.iter().filter_map(|path| path.parent()));
        let search_path = env::join_paths(folders.into_iter().map(&mut mount)).map_err(io::Error::other)?;
        start = vec![mount(loader).into(), "--library-path".into(), search_path];
    }
    start.push(mount(&env::current_exe()?).into());
    command.argv.splice(..1, start);
    command.directory = None;
    let mut container = Container {
        name: format!("client of {}", server.name),
        first_start: None,
        mounts,
        image_arg_count: 0,
        ..server.clone()
    };
    container.variables.retain(|(name, _)| name != "LD_PRELOAD");
    command.container = Some(container);
    Ok(())
}

/// The shared libraries that this process has loaded. A static executable has none.
fn libraries() -> io::Result<BTreeSet<PathBuf>> {
    let maps = fs::read_to_string("/proc/self/maps")?;
    let files = maps
        .lines()
        .filter_map(|line| Some(PathBuf::from(&line[line.find('/')?..])));
    Ok(files.filter(|path| file_name(path).contains(".so")).collect())
}

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}
