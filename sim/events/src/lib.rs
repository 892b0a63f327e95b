//! The events of a trial, their descriptions as text, and the catalogue of checks.
#![forbid(unsafe_code)]

pub mod checks;
pub mod clocks;
pub mod curve;
pub mod describe;
pub mod disks;
pub mod history;
pub mod record_tags;
pub mod requests;
pub mod sparse;
pub mod steps;
