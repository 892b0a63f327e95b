//! The one writer of output files. A file is there whole or not at all, and replaces only one that Trial wrote and
//! nobody has edited. Secrets are redacted on the way.
//!
//! Each folder lists the checksums of the files that were written to it, in a hidden file. A file that is not listed is
//! recognised by its beginning, because older releases kept no list, and CI artifacts often leave out hidden files.

mod checksums;
mod folder;
mod format;
mod output;
#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;

pub use self::{
    folder::{remove_folder, replace_folder},
    format::Format,
    output::{Author, Output, create, probe},
};

/// Writes `bytes` to `path`, and creates its folder. A reader finds the old file or the new one, never a part of it,
/// even if this process dies on the way.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    Output::at(path).write(bytes)
}
