//! Helpers that several test suites share: logs on disk, log corruption, JSON comparison, generated scenarios, laws,
//! reports and assertions about text.

pub mod damage;
#[cfg(unix)]
pub mod data_folder;
pub mod files;
pub mod json;
pub mod laws;
pub mod ordinary;
pub mod replica;
pub mod report;
pub mod text;
