//! What several suites of Trial share: logs on disks of one kind or another, damage, and comparisons of JSON.

pub mod damage;
#[cfg(unix)]
pub mod data_folder;
pub mod json;
pub mod replica;
