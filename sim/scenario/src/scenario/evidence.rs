//! `evidence`: what the checks may know about clients.

use crate::toml_file::reader::Value;
use crate::toml_file::writer::text;

/// What clients are judged by.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Evidence {
    /// What Trial's own clients report about themselves, and their traffic.
    #[default]
    Clients,
    /// Their requests and responses alone, as for real clients.
    Wire,
}

impl Evidence {
    pub(super) fn read(value: &Value<'_>) -> Option<Evidence> {
        Some(match value.word()? {
            "wire" => Evidence::Wire,
            _ => Evidence::Clients,
        })
    }

    /// The default is left out, so that the fingerprints of older scenarios stay the same.
    pub(super) fn write(self) -> Option<String> {
        (self == Evidence::Wire).then(|| text("wire"))
    }
}
