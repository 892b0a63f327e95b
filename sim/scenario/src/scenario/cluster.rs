//! `[cluster]`: the nodes and what they run on.

use broker_core::config::BrokerConfig;

use super::hardware::{HARDWARE, Hardware, NETWORK, Network, PROFILES};
use super::profiles::Profile;
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::Settings;
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::section::{Fields as _, section, settings, together};

/// The settings of nodes.
const BROKER_SETTINGS: Settings = Settings {
    kind: Kind::Broker,
    derived: &[],
};

section! {
    /// The nodes and what they run on.
    pub struct Cluster is CLUSTER { name: "cluster", meaning: "the nodes and what they run on", rules: &[] }

    brokers: u32,
        key("brokers", Whole(1, 100), Value("3"), "how many brokers");
    spare_brokers: u32 => together(
        |table| table.read("spare_brokers", |value| value.count()),
        |count, written| written.put_some("spare_brokers", (*count > 0).then_some(count)),
    ),
        key("spare_brokers", Whole(0, 99), Value("0"), "how many more brokers start only when `add_brokers` adds them");
    dedicated_controllers: u32,
        key("dedicated_controllers", Whole(0, 100), Value("0"), "how many dedicated controllers; 0 lets brokers do it");
    /// None if there are dedicated ones.
    combined_controllers: u32 => together(
        |table| voters(table, brokers, dedicated_controllers),
        |count, written| written.put_some("controllers", (*count > 0).then_some(count)),
    ),
        key("controllers", Whole(1, 100), Words("3, or the largest odd number of brokers below"),
            "how many brokers, from the first, are voters of the metadata quorum too");
    config: BrokerConfig => settings(BrokerConfig::default()),
        key("config", Settings(&BROKER_SETTINGS), Value("{}"), "settings of every node");
    hardware: Hardware => together(read_hardware, |hardware, written| written.table(hardware.write())),
        key("hardware", Either(&[Word(PROFILES), Table(&HARDWARE)]), Value("{}"),
            "hardware costs: the name of a known machine, or a table");
    network: Network => together(read_network, |network, written| written.table(network.write())),
        key("network", Table(&NETWORK), Value("{}"), "baseline latency");
}

impl Cluster {
    /// How many brokers there can be. The spare ones have the highest numbers.
    #[must_use]
    pub fn all_brokers(&self) -> u32 {
        self.brokers + self.spare_brokers
    }
}

/// How many brokers are voters of the metadata quorum.
fn voters(table: &Table<'_>, brokers: u32, dedicated: u32) -> Option<u32> {
    let given = table.get("controllers").and_then(|value| value.count());
    if given.is_some() && dedicated > 0 {
        table.problem(
            "`controllers` and `dedicated_controllers` exclude each other",
            "`controllers` makes brokers voters of the quorum too, `dedicated_controllers` adds nodes for it",
        );
    }
    // Even numbers of voters tolerate no more failures than one less.
    let default = if brokers >= 3 { 3 } else { 1 };
    (dedicated == 0).then(|| given.unwrap_or(default))
}

/// The profile that `hardware` is or names.
fn profile(hardware: &Value<'_>) -> Option<Profile> {
    let name = match hardware.is_table() {
        true => hardware.table()?.get("profile")?.word(),
        false => hardware.word(),
    };
    Profile::named(name?)
}

/// A profile by its name, or a table of costs with what a profile says of the others.
fn read_hardware(cluster: &Table<'_>) -> Option<Hardware> {
    let value = cluster.get("hardware")?;
    let base = profile(&value).unwrap_or_default().hardware;
    if !value.is_table() {
        return Some(base);
    }
    let table = value.table()?;
    Some(Hardware::read(&table).over(base, &table))
}

fn read_network(cluster: &Table<'_>) -> Option<Network> {
    let profile = cluster.get("hardware").and_then(|value| profile(&value));
    let base = profile.map_or_else(Network::default, |profile| profile.network);
    let Some(table) = cluster.get("network").and_then(|value| value.table()) else {
        return Some(base);
    };
    let mut network = Network::read(&table).over(base, &table);
    if table.get("latency_mean").is_none() {
        // A scenario that raises the minimum alone asks for a slower network, not for an impossible one.
        network.latency_mean = network.latency_mean.max(network.latency_min);
    }
    Some(network)
}
