//! Definitions shared by the tables of producers, consumers and workers.

use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::{Form, Settings};

/// The syntax of the name of a group of clients.
pub(super) const CLIENTS_NAME: Form = Form {
    words: "string without spaces and `/`",
    pattern: r"^[^\s/]+$",
};

pub(super) const PRODUCER_SETTINGS: Settings = Settings::of(Kind::Producer);
