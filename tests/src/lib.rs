//! What several suites of Trial share: logs on disks of one kind or another, damage, comparisons of JSON, and reports.

pub mod damage;
#[cfg(unix)]
pub mod data_folder;
pub mod json;
pub mod replica;
pub mod report;
