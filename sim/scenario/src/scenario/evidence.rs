//! `evidence`: what the checks may know about clients.

use crate::toml_file::reader::Value;
use crate::toml_file::writer::text;

/// The evidence by which clients are judged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Evidence {
    /// The events that Trial's simulated clients report about themselves, and their traffic.
    #[default]
    Clients,
    /// Only the clients' requests and responses, as for real clients.
    Wire,
}

impl Evidence {
    pub(super) fn read(value: &Value<'_>) -> Option<Evidence> {
        Some(match value.word()? {
            "wire" => Evidence::Wire,
            _ => Evidence::Clients,
        })
    }

    /// Omits the default. A scenario is identified by a hash of its TOML, which must not change for existing files.
    pub(super) fn write(self) -> Option<String> {
        (self == Evidence::Wire).then(|| text("wire"))
    }
}
