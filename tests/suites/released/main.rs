//! What the last release promised, and later versions must keep. `README.md` says how these files were made.

mod api;
mod records;
mod scenario_files;
mod user_crate;

use std::path::{Path, PathBuf};

/// A file that the release wrote.
fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("suites/released/data")
        .join(name)
}
