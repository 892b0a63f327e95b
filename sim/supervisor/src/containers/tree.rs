//! Folders whose symbolic links are meant for another root. Nothing here lets the kernel follow one.

use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps, mknodat, utimensat};
use rustix::io::Errno;

/// As in the kernel.
const MAX_LINKS: usize = 40;

/// Where `path` leads for a program whose root is `root`, relative to that. It need not exist.
pub fn resolve(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    follow(root, path, &mut resolved, &mut 0)?;
    Ok(resolved)
}

fn follow(root: &Path, path: &Path, resolved: &mut PathBuf, links: &mut usize) -> io::Result<()> {
    for component in path.components() {
        match component {
            Component::RootDir => resolved.clear(),
            Component::ParentDir => _ = resolved.pop(),
            Component::Normal(name) => match fs::read_link(root.join(&resolved).join(name)) {
                Ok(_) if *links == MAX_LINKS => return Err(Errno::LOOP.into()),
                Ok(target) => {
                    *links += 1;
                    follow(root, &target, resolved, links)?;
                }
                Err(_) => resolved.push(name),
            },
            Component::CurDir | Component::Prefix(_) => {}
        }
    }
    Ok(())
}

/// Creates what is missing of a folder, whatever the umask is. The path has been resolved.
pub fn ensure_folder(path: &Path, mode: u32) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        ensure_folder(parent, 0o755)?;
    }
    fs::create_dir(path)?;
    fs::set_permissions(path, Permissions::from_mode(mode))
}

pub fn ensure_file(path: &Path) -> io::Result<()> {
    if path.exists() {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        ensure_folder(parent, 0o755)?;
    }
    File::create_new(path)?.set_permissions(Permissions::from_mode(0o644))
}

/// Whether it is an empty folder, or missing.
pub fn is_vacant(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

pub fn modified(file: &Metadata) -> Timespec {
    Timespec {
        tv_sec: file.mtime(),
        tv_nsec: file.mtime_nsec(),
    }
}

/// Copies a file or folder, without sockets and devices. `time` says when each copy was modified.
pub fn copy(from: &Path, to: &Path, time: &dyn Fn(&Metadata) -> Timespec) -> io::Result<()> {
    let metadata = fs::symlink_metadata(from)?;
    let kind = metadata.file_type();
    if kind.is_dir() {
        ensure_folder(to, 0o700)?;
        let names = fs::read_dir(from)?.map(|entry| Ok(entry?.file_name()));
        let mut names = names.collect::<io::Result<Vec<_>>>()?;
        // Some file systems list entries in the order of their creation.
        names.sort();
        for name in names {
            copy(&from.join(&name), &to.join(&name), time)?;
        }
        // The copy must be removable.
        fs::set_permissions(to, Permissions::from_mode(metadata.mode() | 0o700))?;
    } else if kind.is_file() {
        fs::copy(from, to)?;
    } else if kind.is_symlink() {
        symlink(fs::read_link(from)?, to)?;
    } else if kind.is_fifo() {
        mknodat(CWD, to, FileType::Fifo, Mode::from_raw_mode(metadata.mode()), 0)?;
    } else {
        return Ok(());
    }
    let times = Timestamps {
        last_access: time(&metadata),
        last_modification: time(&metadata),
    };
    Ok(utimensat(CWD, to, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Visits a folder before its entries are listed.
pub fn walk(path: &Path, visit: &mut dyn FnMut(&Path, &Metadata)) {
    let Ok(metadata) = fs::symlink_metadata(path) else {
        return;
    };
    visit(path, &metadata);
    if metadata.is_dir() {
        for entry in fs::read_dir(path).into_iter().flatten().flatten() {
            walk(&entry.path(), visit);
        }
    }
}

/// Lets the supervisor read and remove what programs have written, who ignore permissions.
pub fn unlock(folder: &Path) {
    walk(folder, &mut |path, metadata| {
        let needed = if metadata.is_dir() { 0o700 } else { 0o400 };
        if (metadata.is_dir() || metadata.is_file()) && metadata.mode() & needed != needed {
            // What needs the permission reports its lack.
            let _ = fs::set_permissions(path, Permissions::from_mode(metadata.mode() | needed));
        }
    });
}
