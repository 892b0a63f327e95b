//! Operations on a container's file tree. Its symbolic links are relative to the container's root, so the kernel is
//! never allowed to follow them.

use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps, mknodat, utimensat};
use rustix::io::Errno;

/// The limit on symbolic links in one path, as in Linux.
const MAX_LINKS: usize = 40;

/// Resolves `path` as a program whose root is `root` would. The result is relative to `root`, and need not exist.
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

/// Creates a folder and any missing parents, ignoring the umask. `path` must already be resolved.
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

/// Whether `path` is an empty folder or does not exist.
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

/// Copies a file or folder, skipping sockets and devices. `time` supplies each copy's modification time.
pub fn copy(from: &Path, to: &Path, time: &dyn Fn(&Metadata) -> Timespec) -> io::Result<()> {
    let metadata = fs::symlink_metadata(from)?;
    let kind = metadata.file_type();
    if kind.is_dir() {
        ensure_folder(to, 0o700)?;
        let names = fs::read_dir(from)?.map(|entry| Ok(entry?.file_name()));
        let mut names = names.collect::<io::Result<Vec<_>>>()?;
        // Copy in a fixed order, since some file systems list entries in creation order.
        names.sort();
        for name in names {
            copy(&from.join(&name), &to.join(&name), time)?;
        }
        // Give the owner full access, so that the copy can be removed.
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

/// Walks a tree, visiting each folder before listing its entries.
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

/// Adds the permissions that the supervisor needs to read and remove a tree. Programs in containers bypass permission
/// checks, so they may leave files that the supervisor cannot access.
pub fn unlock(folder: &Path) {
    walk(folder, &mut |path, metadata| {
        let needed = if metadata.is_dir() { 0o700 } else { 0o400 };
        if (metadata.is_dir() || metadata.is_file()) && metadata.mode() & needed != needed {
            // On failure, the later operation that needs the permission reports the error.
            let _ = fs::set_permissions(path, Permissions::from_mode(metadata.mode() | needed));
        }
    });
}
