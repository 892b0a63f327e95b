//! What several suites share: logs on disks, damage, comparisons of JSON, generated scenarios, and reports.

pub mod damage;
#[cfg(unix)]
pub mod data_folder;
pub mod json;
pub mod ordinary;
pub mod replica;
pub mod report;
