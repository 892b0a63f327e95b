//! Merges the tools' output with the settings from other files.

use sim_scenario::toml_file::kafka_keys::Kind;

use crate::source::{ConfiguredBy, Found, Settings};

/// Removes and returns the settings that another file has for the same topic or group. Returns empty settings if there
/// are none.
pub(super) fn take(found: &mut Found, kind: Kind, is_same: impl Fn(&Settings) -> bool) -> Settings {
    match found
        .settings
        .iter()
        .position(|settings| settings.kinds.contains(&kind) && is_same(settings))
    {
        Some(index) => found.settings.remove(index),
        None => Settings {
            kinds: vec![kind],
            configured_by: ConfiguredBy::Cluster,
            ..Settings::default()
        },
    }
}
