//! Files that earlier releases wrote must still load. `README.md` says how they were made.

mod records;
mod scenario_files;

use std::path::{Path, PathBuf};

/// The path of a fixture that an earlier release wrote.
fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("suites/stored/data")
        .join(name)
}
