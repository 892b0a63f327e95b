//! Files that earlier releases stored still open. `README.md` says how they were made.

mod records;
mod scenario_files;

use std::path::{Path, PathBuf};

/// A file that a release wrote.
fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("suites/stored/data")
        .join(name)
}
