//! Writes a scenario as a file that reads back as the same scenario.

use super::{Profile, Scenario, TOP};
use crate::toml_file::writer::Written;

/// The text of a scenario file with every key of the scenario, also where it has its default; of Kafka's settings only
/// those that differ from Kafka's defaults. The name is the file's own matter.
pub fn to_toml(scenario: &Scenario) -> String {
    scenario.write().to_string()
}

/// The figures of a machine, as the tables that a file would have for them.
pub fn profile(profile: &Profile) -> String {
    let mut file = Written::of(&TOP);
    file.table(profile.hardware.write());
    file.table(profile.network.write());
    file.to_string()
}
