//! Reads what real programs write: the ids in their records, their log lines and their race reports.
//!
//! The readers are pure functions of bytes and text. They know nothing of a trial's model, and give no verdict.

mod field;
pub mod id_set;
pub mod ids;
pub mod json_line;
pub mod log_line;
pub mod matcher;
mod protobuf;
pub mod race_reports;
