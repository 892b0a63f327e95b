//! Resolves paths as a program inside a container's root would.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The maximum number of symlinks followed in one path, as in Linux.
const MAX_LINKS: u32 = 40;

/// Resolves `path` as if `root` were `/`. The result is relative, has neither symlinks nor `..`, and need not exist.
pub(crate) fn resolve(root: &Path, path: &Path) -> io::Result<PathBuf> {
    resolve_with(path, |link| fs::read_link(root.join(link)).ok())
}

/// Like [`resolve`], for any file tree whose links `read_link` can read.
pub(crate) fn resolve_with(path: &Path, read_link: impl Fn(&Path) -> Option<PathBuf>) -> io::Result<PathBuf> {
    let mut pending = Vec::from_iter(path.iter().rev().map(OsString::from));
    let mut resolved = PathBuf::new();
    let mut links = 0;
    while let Some(part) = pending.pop() {
        if part == "/" {
            resolved.clear();
        } else if part == ".." {
            resolved.pop();
        } else if part != "." {
            resolved.push(part);
            if let Some(target) = read_link(&resolved) {
                links += 1;
                if links > MAX_LINKS {
                    return Err(rustix::io::Errno::LOOP.into());
                }
                resolved.pop();
                pending.extend(target.iter().rev().map(OsString::from));
            }
        }
    }
    Ok(resolved)
}
