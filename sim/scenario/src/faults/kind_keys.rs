//! Constructors for the TOML keys that each kind of fault defines: the key that selects it, and its nemesis weights.

use crate::toml_file::keys::{Default, Key, Type, key};

/// A key of `[nemesis.weights]`.
pub(super) const fn weight(name: &'static str, default: &'static str, meaning: &'static str) -> Key {
    key(name, Type::Whole(0, 1_000_000), Default::Value(default), meaning)
}

/// The key that selects a kind of fault. A fault has exactly one such key, so there is no default.
pub(super) const fn kind(name: &'static str, takes: Type, meaning: &'static str) -> Key {
    key(name, takes, Default::Words("none"), meaning)
}
