//! Hashes the programs' files, to tell whether two trials ran the same programs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use sim_runner::sweep::identity;
use sim_runner::trial::outcome::ProgramFiles;

/// A file's device, inode and ctime.
type Version = (u64, u64, (i64, i64));

/// A cache of file hashes. A JDK has hundreds of megabytes, and shrinking needs its hash hundreds of times.
static HASH_CACHE: Mutex<BTreeMap<Version, u64>> = Mutex::new(BTreeMap::new());

const SYSTEM_FOLDERS: [&str; 13] = [
    "/bin",
    "/etc",
    "/lib",
    "/lib64",
    "/nix",
    "/opt",
    "/run",
    "/sbin",
    "/snap",
    "/usr",
    "/usr/local",
    "/var",
    "/var/lib",
];
const PACKAGE_FOLDERS: [&str; 3] = ["node_modules", "site-packages", "dist-packages"];
/// A folder that contains one of these paths is an installation of Python, conda, Java or Node.
const INSTALLATION_MARKERS: [&str; 5] = ["pyvenv.cfg", "bin/python3", "conda-meta", "bin/java", "bin/node"];

/// Fingerprints the programs that ran in `directory`. Only file contents count, not paths, so that another checkout
/// gives the same digests.
pub(super) fn of(inputs: &BTreeSet<PathBuf>, images: Vec<(String, String)>, directory: &Path) -> ProgramFiles {
    let sources = inputs.iter().filter_map(|path| source_of(path).canonicalize().ok());
    let project: BTreeSet<PathBuf> = sources.filter(|path| is_in_project(path, directory)).collect();
    ProgramFiles {
        digest: digest(inputs, &images),
        project: digest(&project, &images),
        newest: project
            .into_iter()
            .max_by_key(|path| hash(path).map(|(_, modified)| modified)),
        images,
    }
}

fn digest(files: &BTreeSet<PathBuf>, images: &[(String, String)]) -> String {
    let hashes: BTreeSet<String> = files
        .iter()
        .filter_map(|path| Some(hash(path)?.0.to_string()))
        .chain(images.iter().map(|(_, digest)| digest.clone()))
        .collect();
    identity::hash(hashes.iter().map(String::as_str))
}

/// Maps a cached `.pyc` file to its source, since Python reads the bytecode instead of the source where it is cached.
fn source_of(path: &Path) -> PathBuf {
    match path.parent().zip(path.file_prefix()) {
        Some((cache, module)) if cache.ends_with("__pycache__") => cache.with_file_name(module).with_extension("py"),
        _ => path.to_owned(),
    }
}

/// Whether a file belongs to the user's project, as opposed to the system or tools, which differ between machines.
/// Hidden folders count as caches and tools.
fn is_in_project(file: &Path, directory: &Path) -> bool {
    let shared = directory
        .ancestors()
        .find(|folder| file.starts_with(folder))
        .unwrap_or(Path::new("/"));
    let is_system = |folder: &Path| file.starts_with(folder) && folder.starts_with(shared);
    let is_foreign = |path: &Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with('.')
            || PACKAGE_FOLDERS.contains(&&*name)
            || INSTALLATION_MARKERS.iter().any(|marker| path.join(marker).exists())
    };
    !SYSTEM_FOLDERS.iter().map(Path::new).any(is_system)
        && !file.ancestors().take_while(|path| *path != shared).any(is_foreign)
}

/// The hash of a file's contents, and its modification time.
fn hash(path: &Path) -> Option<(u64, (i64, i64))> {
    let metadata = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    let version = (
        metadata.dev(),
        metadata.ino(),
        (metadata.ctime(), metadata.ctime_nsec()),
    );
    let mut known = HASH_CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    let hash = match known.get(&version) {
        Some(hash) => *hash,
        None => File::open(path).and_then(identity::fingerprint).ok()?,
    };
    known.insert(version, hash);
    Some((hash, (metadata.mtime(), metadata.mtime_nsec())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_packages_and_caches_are_not_the_project() {
        for (directory, file, expected) in [
            ("/home/me/shop/tests", "/home/me/shop/src/app.py", true),
            ("/home/me/.ci/shop", "/home/me/.ci/shop/app.py", true),
            ("/usr/src/app/tests", "/usr/src/app/app.js", true),
            ("/usr/src/app", "/usr/lib/libc.so.6", false),
            ("/home/me/shop", "/etc/ld.so.cache", false),
            ("/home/me/shop", "/home/me/.m2/kafka.jar", false),
            ("/home/me/shop", "/home/me/shop/node_modules/kafkajs/index.js", false),
        ] {
            assert_eq!(is_in_project(Path::new(file), Path::new(directory)), expected, "{file}");
        }
        assert_eq!(
            source_of(Path::new("/a/__pycache__/b.cpython-311.pyc")),
            Path::new("/a/b.py")
        );
    }
}
