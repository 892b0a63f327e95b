//! A node's data folder on a real file system, implementing the contract of [`broker_core::disk`].

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use broker_core::disk::{DiskError, DiskOp, DiskReply, FileName};

use crate::replica::Storage;

/// The extension of a temporary file that is about to replace another file.
const TEMP_EXTENSION: &str = "new";

/// The files of a node. Call [`DataFolder::open`] once per run of the process, and pass every [`DiskOp`] to
/// [`DataFolder::execute`], in order.
///
/// After one operation fails, all later operations fail too, because a write that follows a lost write would leave a
/// hole.
pub struct DataFolder {
    path: PathBuf,
    /// The files with unsynced writes. They stay open until they are synced, because a write-back error is only certain
    /// to be reported to descriptors that were open at the time (fsync(2)).
    written: BTreeMap<FileName, File>,
    /// The folders whose directory entries are durable.
    synced: BTreeSet<PathBuf>,
    failure: Option<DiskError>,
}

impl DataFolder {
    /// Opens an existing folder, and removes the temporary files of any interrupted [`DiskOp::Replace`].
    pub fn open(path: impl Into<PathBuf>) -> io::Result<DataFolder> {
        let path = path.into();
        for file in files_in(&path)? {
            if file.extension() == Some(OsStr::new(TEMP_EXTENSION)) {
                fs::remove_file(file)?;
            }
        }
        Ok(DataFolder {
            path,
            written: BTreeMap::new(),
            synced: BTreeSet::new(),
            failure: None,
        })
    }

    /// Executes an operation. Returns `None` for a successful operation that has no reply.
    pub fn execute(&mut self, op: DiskOp) -> Result<Option<DiskReply>, DiskError> {
        if let Some(error) = self.failure {
            return Err(error);
        }
        let result = self.attempt(op).map_err(|error| match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => DiskError::NoSpace,
            _ => DiskError::Io,
        });
        self.failure = result.as_ref().err().copied();
        result
    }

    fn attempt(&mut self, op: DiskOp) -> io::Result<Option<DiskReply>> {
        match op {
            DiskOp::List => return Ok(Some(DiskReply::Files(self.files()?))),
            DiskOp::Read { file, at, len } => return Ok(Some(DiskReply::Data(self.read(file, at, len)?.into()))),
            DiskOp::Sync { file } => {
                self.sync(file)?;
                return Ok(Some(DiskReply::Done));
            }
            DiskOp::Replace { file, bytes } => {
                self.replace(file, &bytes)?;
                return Ok(Some(DiskReply::Done));
            }
            DiskOp::Write { file, at, bytes } => self.writable(file)?.write_all_at(&bytes, at)?,
            DiskOp::Truncate { file, len } if self.path_of(file).exists() => self.writable(file)?.set_len(len)?,
            DiskOp::Link { file, link } if self.path_of(file).exists() => {
                fs::hard_link(self.path_of(file), self.path_of(link))?
            }
            DiskOp::Truncate { .. } | DiskOp::Link { .. } => {}
            DiskOp::Remove { file } => self.remove(file)?,
        }
        Ok(None)
    }

    fn files(&self) -> io::Result<Vec<(FileName, u64)>> {
        let mut files = Vec::new();
        for path in files_in(&self.path)? {
            let name = path.strip_prefix(&self.path).ok().and_then(Path::to_str);
            if let Some(Ok(name)) = name.map(str::parse) {
                files.push((name, path.metadata()?.len()));
            }
        }
        files.sort();
        Ok(files)
    }

    fn read(&self, name: FileName, at: u64, len: u64) -> io::Result<Vec<u8>> {
        let Some(file) = if_found(File::open(self.path_of(name)))? else {
            return Ok(Vec::new());
        };
        let available = file.metadata()?.len().saturating_sub(at);
        let mut bytes = vec![0; usize::try_from(available.min(len)).map_err(io::Error::other)?];
        file.read_exact_at(&mut bytes, at)?;
        Ok(bytes)
    }

    /// Opens the file for writing, and creates it if necessary.
    fn writable(&mut self, name: FileName) -> io::Result<&File> {
        if !self.written.contains_key(&name) {
            let path = self.path_of(name);
            if !path.exists() {
                self.mark_dirs_dirty(&path)?;
            }
            let file = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
            self.written.insert(name, file);
        }
        Ok(&self.written[&name])
    }

    fn sync(&mut self, name: FileName) -> io::Result<()> {
        let path = self.path_of(name);
        let file = match self.written.remove(&name) {
            Some(file) => Some(file),
            // Sync the file even if this process has not written it: the previous one may have left unsynced writes.
            None => if_found(File::open(&path))?,
        };
        if let Some(file) = file {
            file.sync_data()?;
        }
        self.sync_dirs(&path)
    }

    fn replace(&mut self, name: FileName, bytes: &[u8]) -> io::Result<()> {
        let path = self.path_of(name);
        self.mark_dirs_dirty(&path)?;
        let new = path.with_extension(TEMP_EXTENSION);
        let mut file = File::create(&new)?;
        file.write_all(bytes)?;
        file.sync_data()?;
        fs::rename(new, &path)?;
        self.written.remove(&name);
        self.sync_dirs(&path)
    }

    fn remove(&mut self, name: FileName) -> io::Result<()> {
        let path = self.path_of(name);
        self.written.remove(&name);
        if if_found(fs::remove_file(&path))?.is_some() {
            self.mark_dirs_dirty(&path)?;
            let folder = folder_of(&path);
            if folder != self.path {
                // Remove the folder along with its last file. This fails harmlessly while the folder is not empty.
                let _ = fs::remove_dir(folder);
            }
        }
        Ok(())
    }

    fn path_of(&self, name: FileName) -> PathBuf {
        self.path.join(name.to_string())
    }

    /// Marks the folders above `file` as unsynced, because the file is about to be created or renamed, or was removed.
    /// Creates its folder if necessary.
    fn mark_dirs_dirty(&mut self, file: &Path) -> io::Result<()> {
        self.synced.retain(|folder| !file.starts_with(folder));
        fs::create_dir_all(folder_of(file))
    }

    /// Syncs the folders above `file`, up to the data folder, so that their entries are durable.
    fn sync_dirs(&mut self, file: &Path) -> io::Result<()> {
        let folders = file.ancestors().skip(1);
        for folder in folders.take_while(|folder| folder.starts_with(&self.path)) {
            if !self.synced.contains(folder)
                && let Some(open) = if_found(File::open(folder))?
            {
                open.sync_all()?;
                self.synced.insert(folder.to_owned());
            }
        }
        Ok(())
    }
}

impl Storage for DataFolder {
    fn execute(&mut self, op: DiskOp) -> Result<Option<DiskReply>, DiskError> {
        DataFolder::execute(self, op)
    }
}

fn folder_of(file: &Path) -> &Path {
    file.parent().expect("files lie in the data folder")
}

/// The files in `folder`, recursively.
fn files_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => files.extend(files_in(&entry.path())?),
            false => files.push(entry.path()),
        }
    }
    Ok(files)
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
