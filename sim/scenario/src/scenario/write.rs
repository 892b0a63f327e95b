//! Writes a scenario as a file that reads back as the same scenario.

use super::{Profile, Scenario, TOP};
use crate::toml_file::writer::Written;

/// Serializes a scenario with every key, including defaults. Kafka settings are written only if they differ from
/// Kafka's defaults. The name is omitted, since it comes from the file's path.
pub fn to_toml(scenario: &Scenario) -> String {
    scenario.write().to_string()
}

/// A hardware profile as the TOML tables that a scenario file would have for it.
pub fn profile(profile: &Profile) -> String {
    let mut file = Written::of(&TOP);
    file.table(profile.hardware.write());
    file.table(profile.network.write());
    file.to_string()
}
