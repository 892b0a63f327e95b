//! Turns the text of a scenario file into a [`scenario::Scenario`] and its fault plan. This crate reads no files.
#![forbid(unsafe_code)]

pub mod faults;
pub mod nearest;
pub mod nemesis;
pub mod scaled;
pub mod scenario;
pub mod secrets;
pub mod toml_file;
