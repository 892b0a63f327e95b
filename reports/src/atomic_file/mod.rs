//! The only writer of output files. Files are written atomically, with secrets redacted, and replace only files that
//! Trial wrote and nobody has edited.
//!
//! A hidden file in each folder lists the checksums of the files written there. An unlisted file is recognised as
//! Trial's by its first bytes, because older releases kept no list and CI artifacts often omit hidden files.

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

/// Writes `bytes` to `path` atomically, creating its folder if needed. A reader sees either the old or the new file,
/// even if this process dies midway.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    Output::at(path).write(bytes)
}
