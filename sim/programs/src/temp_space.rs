//! Distinguishes a full `TMPDIR` from a failure of the programs, which keep their files there.

use std::env;
use std::io::{self, ErrorKind, Write};

use reports::escape::terminal;

/// With fewer free bytes than this, `TMPDIR` counts as full.
const MIN_FREE_BYTES: usize = 256 << 10;

/// Whether a write failed for lack of space.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Fails if `TMPDIR` is full. This writes a test file, because quotas and a lack of inodes do not show in the free
/// space.
pub fn check_space() -> io::Result<()> {
    let written = tempfile::tempfile().and_then(|mut file| file.write_all(&vec![0; MIN_FREE_BYTES]));
    match written {
        Err(error) if is_full(&error) => Err(explain(error)),
        _ => Ok(()),
    }
}

/// Adds the directory and a hint to an out-of-space error. Other errors are returned unchanged.
pub fn explain(error: io::Error) -> io::Error {
    if !is_full(&error) {
        return error;
    }
    let folder = terminal(&env::temp_dir().to_string_lossy());
    let hint = "free some, or set TMPDIR to a folder with more room";
    io::Error::new(
        error.kind(),
        format!("no space is left for temporary files in {folder}; {hint}"),
    )
}
