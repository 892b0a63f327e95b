//! What several suites of Trial share: logs on disks of one kind or another, damage, comparisons of JSON, and reports.

pub mod damage;
#[cfg(unix)]
pub mod data_folder;
pub mod json;
pub mod replica;
pub mod report;

/// Whether the long suites run too, as they do in CI.
#[must_use]
pub fn is_full() -> bool {
    std::env::var_os("TRIAL_FULL_TESTS").is_some()
}
