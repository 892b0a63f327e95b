//! Reads the files of an OCI layout or of an archive. An archive is read in place, without unpacking it.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Take};
use std::path::{Path, PathBuf};

use crate::images::error::Error;
use crate::images::{digest, paths};

pub(crate) const BUFFER: usize = 128 << 10;
/// Size limits in bytes for data that is read into memory: a JSON document, an archive's listing, and a tar header.
const MAX_DOCUMENT: u64 = 8 << 20;
const MAX_LISTING: u64 = 16 << 20;
pub(crate) const MAX_HEADER: u64 = 1 << 20;

pub(crate) enum Blobs {
    Folder(PathBuf),
    Archive {
        file: File,
        /// The (offset, length) of each file in the archive.
        members: BTreeMap<PathBuf, (u64, u64)>,
        /// The target of each link. `docker save` writes a repeated layer as a link.
        links: BTreeMap<PathBuf, PathBuf>,
    },
}

impl Blobs {
    /// Lists an uncompressed archive.
    pub fn of_archive(mut file: File) -> io::Result<Blobs> {
        file.rewind()?;
        let end = file.metadata()?.len();
        let mut members = BTreeMap::new();
        let mut links = BTreeMap::new();
        let allowance = Cell::new(MAX_LISTING);
        for entry in tar::Archive::new(Metered(&file, &allowance)).entries_with_seek()? {
            let entry = entry?;
            let name = paths::resolve_with(&entry.path()?, |_| None)?;
            if entry.raw_file_position().saturating_add(entry.size()) > end {
                return Err(io::Error::other("the archive is cut short"));
            }
            if let Some(target) = entry.link_name()? {
                let base = if entry.header().entry_type().is_hard_link() {
                    "/"
                } else {
                    ""
                };
                links.insert(name, Path::new(base).join(target));
            } else {
                members.insert(name, (entry.raw_file_position(), entry.size()));
            }
        }
        Ok(Blobs::Archive { file, members, links })
    }

    pub fn has(&self, name: &str) -> bool {
        !matches!(self.open(name), Err(Error::Damaged(_)))
    }

    /// Opens a file. The members of an archive share one file position, so only the most recently opened one can be
    /// read.
    pub fn open(&self, name: &str) -> Result<Take<File>, Error> {
        let missing = || Error::Damaged(format!("{name:?} is missing"));
        match self {
            Blobs::Folder(folder) => {
                let path = folder.join(paths::resolve_with(Path::new(name), |_| None)?);
                if !path.try_exists()? || !path.is_file() {
                    return Err(missing());
                }
                Ok(File::open(&path)?.take(path.metadata()?.len()))
            }
            Blobs::Archive { file, members, links } => {
                let name = paths::resolve_with(Path::new(name), |link| links.get(link).cloned())?;
                let &(offset, length) = members.get(&name).ok_or_else(missing)?;
                let mut file = file.try_clone()?;
                file.seek(SeekFrom::Start(offset))?;
                Ok(file.take(length))
            }
        }
    }

    /// Parses a JSON document, and returns it with its digest. The digest is verified if the file is named after it.
    pub fn document<T: serde::de::DeserializeOwned>(&self, name: &str) -> Result<(T, String), Error> {
        let mut blob = self.open(name)?;
        if blob.limit() > MAX_DOCUMENT {
            return Err(Error::Damaged(format!(
                "{name:?} has more than {} MiB",
                MAX_DOCUMENT >> 20
            )));
        }
        let mut bytes = Vec::new();
        blob.read_to_end(&mut bytes)?;
        let digest = digest::of(&bytes);
        let stem = Path::new(name).file_stem().and_then(|stem| stem.to_str());
        if stem.and_then(digest::digits).is_some_and(|named| named != digest) {
            return Err(Error::Damaged(format!("{name:?} does not match its digest")));
        }
        let document = serde_json::from_slice(&bytes).map_err(|cause| Error::Damaged(format!("{name:?}: {cause}")))?;
        Ok((document, digest))
    }
}

/// A reader that fails once it has exceeded an allowance of bytes. Without it, the `tar` crate would buffer a header of
/// any size.
pub(crate) struct Metered<'a, R>(pub R, pub &'a Cell<u64>);

impl<R: Read> Read for Metered<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Metered(reader, allowance) = self;
        let count = reader.read(buffer)?;
        let rest = allowance.get().checked_sub(count as u64);
        allowance.set(rest.ok_or_else(|| io::Error::other("its headers are too long"))?);
        Ok(count)
    }
}

impl<R: Seek> Seek for Metered<'_, R> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.0.seek(position)
    }
}
