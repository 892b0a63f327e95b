//! Reads and writes TOML files from declarations of their keys. [`keys`] declares the keys and their types, and
//! [`section`] binds them to the fields of a struct. [`reader`] reads values with their source spans, [`sources`] and
//! [`overlay`] merge a file with the files that it includes, [`error`] renders problems, and [`writer`] writes files.

pub mod assignment;
pub(crate) mod dotted;
pub mod draws;
pub(crate) mod edit;
pub mod error;
mod excerpt;
pub(crate) mod hints;
pub mod interpret;
pub mod kafka_keys;
pub mod keys;
pub mod libraries;
pub mod overlay;
pub mod reader;
pub mod section;
pub mod setting_note;
mod setting_value;
pub mod settings;
pub mod sources;
mod translation;
pub mod writer;

/// The size limit of a scenario file. It is generous because an import of a large cluster has a line for each topic and
/// group.
pub const MAX_FILE_BYTES: u64 = 8 << 20;
