//! Constructors for the TOML keys that each kind of fault defines: the key that selects it, and its nemesis weights.

use super::{Draw, Fault, RandomFault, Victims};
use crate::toml_file::keys::{Default, Key, Type, key};

/// A key of `[nemesis.weights]`. Each of its methods completes it to a random fault on one kind of [`Victims`].
pub(super) struct Weight(Key);

pub(super) const fn weight(name: &'static str, default: &'static str, meaning: &'static str) -> Weight {
    Weight(key(name, Type::Whole(0, 1_000_000), Default::Value(default), meaning))
}

impl Weight {
    pub(super) const fn on_nodes(self, draw: fn(&Draw<'_>) -> Option<Fault>) -> RandomFault {
        self.on(Victims::Nodes, draw)
    }

    pub(super) const fn on_workers(self, draw: fn(&Draw<'_>) -> Option<Fault>) -> RandomFault {
        self.on(Victims::Workers, draw)
    }

    pub(super) const fn on_others(self, draw: fn(&Draw<'_>) -> Option<Fault>) -> RandomFault {
        self.on(Victims::Others, draw)
    }

    const fn on(self, of: Victims, draw: fn(&Draw<'_>) -> Option<Fault>) -> RandomFault {
        let Weight(weight) = self;
        RandomFault { weight, of, draw }
    }
}

/// The key that selects a kind of fault. A fault has exactly one such key, so there is no default.
pub(super) const fn kind(name: &'static str, takes: Type, meaning: &'static str) -> Key {
    key(name, takes, Default::Words("none"), meaning)
}
