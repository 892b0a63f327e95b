//! What the tables of producers, consumers and workers have in common.

use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::{Form, Settings};

/// The name of a group of programs.
pub(super) const CLIENTS_NAME: Form = Form {
    words: "string without spaces and `/`",
    pattern: r"^[^\s/]+$",
};

/// The settings of producers.
pub(super) const PRODUCER_SETTINGS: Settings = Settings::of(Kind::Producer);
