//! Resolves an image name to an unpacked root file system.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use indicatif::ProgressBar;

use crate::images::blobs::Blobs;
use crate::images::cache::{Cache, Entry};
use crate::images::config::Config;
use crate::images::error::Error;
use crate::images::layers::Tree;
use crate::images::users::{self, User};
use crate::images::{compression, digest, engine, manifest, paths};

/// The names of the files in an image's cache entry.
const ROOT: &str = "root";
const DESCRIPTION: &str = "image.json";
/// The only file of an alias entry, a cache entry that maps a cheap key to an image. It holds the image's digest.
const DIGEST: &str = "digest";

/// Creates the progress bar for a slow step, such as `unpacking`. Not called for a cached image.
type Progress<'a> = &'a dyn Fn(&str) -> ProgressBar;

/// An unpacked image, which stays in the cache while this value lives.
#[derive(Debug)]
pub struct Image {
    /// `sha256:` followed by the digest of the image's configuration.
    pub digest: String,
    /// The folder with the image's files. They all belong to the user who runs Trial, and must not be changed.
    pub root: PathBuf,
    pub config: Config,
    _entry: Entry,
}

impl Image {
    /// Opens an image from an OCI layout or an archive.
    pub fn from_file(path: &Path, tag: Option<&str>, cache: &Cache, progress: Progress<'_>) -> Result<Image, Error> {
        if !path.try_exists()? {
            return Err(Error::NoFile(path.to_owned()));
        }
        let file = path.metadata()?;
        if file.is_dir() {
            return Image::unpack(&Blobs::Folder(path.to_owned()), tag, cache, progress);
        }
        if !file.is_file() {
            return Err(Error::NotAnImage);
        }
        if !compression::is_compressed(path)? {
            return Image::from_archive(File::open(path)?, tag, cache, progress);
        }
        let version = (path, file.ino(), file.len(), file.ctime(), file.ctime_nsec(), tag);
        Image::via_alias(&format!("{version:?}"), cache, |mut archive| {
            let bar = progress("decompressing");
            bar.set_length(file.len());
            let limit = cache.limits.image_bytes;
            let mut stream = compression::decompress(bar.wrap_read(File::open(path)?))?.take(limit + 1);
            if io::copy(&mut stream, &mut archive).map_err(Error::of_reading)? > limit {
                return Err(Error::beyond_bytes(limit));
            }
            bar.finish_and_clear();
            Image::from_archive(archive, tag, cache, progress)
        })
    }

    /// Opens an image from the user's docker or podman.
    pub fn from_engine(name: &str, cache: &Cache, progress: Progress<'_>) -> Result<Image, Error> {
        let (engine, id) = engine::find(name)?;
        // Images are cached by their configuration's digest. With containerd's store the id differs from that, so map
        // it through an alias.
        Image::via_alias(&format!("{engine} {id}"), cache, |archive| {
            let bar = progress("exporting");
            engine::save(engine, &id, &archive)?;
            bar.finish_and_clear();
            Image::from_archive(archive, None, cache, progress)
        })
    }

    /// Looks up `USER` or `USER:GROUP`.
    pub fn user(&self, spec: &str) -> Result<User, Error> {
        users::find(&self.root, spec)
    }

    /// Resolves the symlinks in a path inside the image. The result is relative to [`Image::root`], and need not exist.
    pub fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        paths::resolve(&self.root, path)
    }

    /// Whether a folder on the image's `PATH` has a file of this name.
    pub fn has_executable(&self, name: &str) -> bool {
        let mut candidates = self
            .config
            .search_path()
            .split(':')
            .map(|folder| Path::new(folder).join(name));
        candidates.any(|path| self.resolve(&path).is_ok_and(|path| self.root.join(path).is_file()))
    }

    /// Opens the cached image whose digest is stored under `key`, which avoids computing that digest. If there is none,
    /// calls `fetch` with a temporary file.
    fn via_alias(key: &str, cache: &Cache, fetch: impl FnOnce(File) -> Result<Image, Error>) -> Result<Image, Error> {
        if let Some(alias) = cache.get(key)
            && let Ok(digest) = fs::read_to_string(alias.folder.join(DIGEST))
            && let Some(entry) = cache.get(&digest)
        {
            return Image::of_entry(digest, entry);
        }
        let image = fetch(tempfile::tempfile_in(&cache.folder)?)?;
        cache.get_or_build(key, |folder| Ok(fs::write(folder.join(DIGEST), &image.digest)?))?;
        Ok(image)
    }

    fn from_archive(file: File, tag: Option<&str>, cache: &Cache, progress: Progress<'_>) -> Result<Image, Error> {
        Image::unpack(
            &Blobs::of_archive(file).map_err(Error::of_reading)?,
            tag,
            cache,
            progress,
        )
    }

    fn unpack(blobs: &Blobs, tag: Option<&str>, cache: &Cache, progress: Progress<'_>) -> Result<Image, Error> {
        let manifest = manifest::select(blobs, tag)?;
        let digest = format!("{}{}", digest::PREFIX, manifest.id);
        let entry = cache.get_or_build(&digest, |folder| {
            let sizes = manifest.layers.iter().map(|(blob, _)| Ok(blobs.open(blob)?.limit()));
            let total = sizes.sum::<Result<u64, Error>>()?;
            let bar = progress("unpacking");
            bar.set_length(total);
            let root = folder.join(ROOT);
            let mut tree = Tree::create(&root, cache.limits)?;
            for (blob, digest) in &manifest.layers {
                tree.apply(bar.wrap_read(blobs.open(blob)?), digest)?;
            }
            tree.finish()?;
            let description = serde_json::to_vec(&manifest.config).map_err(io::Error::from)?;
            Ok(fs::write(folder.join(DESCRIPTION), description)?)
        })?;
        Image::of_entry(digest, entry)
    }

    fn of_entry(digest: String, entry: Entry) -> Result<Image, Error> {
        let description = fs::read(entry.folder.join(DESCRIPTION)).unwrap_or_default();
        let config = serde_json::from_slice(&description).map_err(|_| {
            io::Error::other(format!(
                "its copy in the cache is damaged\n  hint: delete {}",
                entry.folder.display()
            ))
        })?;
        Ok(Image {
            digest,
            root: entry.folder.join(ROOT),
            config,
            _entry: entry,
        })
    }
}
