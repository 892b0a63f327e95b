//! `[cluster]`: the nodes and what they run on.

use core::time::Duration;

use broker_core::config::{BrokerConfig, KafkaVersion};

use super::hardware::{HARDWARE, Hardware, NETWORK, Network, PROFILES};
use super::hosts::{self, DEFAULT_BROKER_ALIASES, HOST_AND_PORT};
use super::profiles::Profile;
use crate::faults::{BROKER_ID, distinct_zones};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::{Form, Settings};
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::section::{Fields as _, section, settings, together, value};
use crate::toml_file::writer::{Written, duration, list, text, texts};

const BROKER_SETTINGS: Settings = Settings::of(Kind::Broker);

section! {
    /// The nodes and what they run on.
    pub struct Cluster is CLUSTER { name: "cluster", meaning: "the nodes and what they run on", rules: &[] }

    brokers: u32,
        key("brokers", Whole(1, 100), Value("3"), "how many brokers");
    spare_brokers: u32 => together(
        |table| table.read("spare_brokers", |value| value.count()),
        |count, written| written.put_some("spare_brokers", (*count > 0).then_some(count)),
    ),
        key("spare_brokers", Whole(0, 99), Value("0"),
            "how many extra brokers there are, which start only when an `add_brokers` fault adds them");
    node_ids: Vec<u32> => value(read_broker_ids, |ids| (!ids.is_empty()).then(|| write_broker_ids(ids))),
        key("node_ids", List(&BROKER_ID), Value("[]"),
            "each broker's `node.id`, which faults, results and clients use. Brokers beyond the list are numbered \
             upwards from its highest id, or from 1 if there is no list");
    dedicated_controllers: u32,
        key("dedicated_controllers", Whole(0, 100), Value("0"),
            "how many dedicated controllers; with 0, brokers also act as controllers");
    /// The number of brokers that are also controllers. 0 if there are dedicated controllers.
    combined_controllers: u32 => together(
        |table| voters(table, brokers, dedicated_controllers),
        |count, written| written.put_some("controllers", (*count > 0).then_some(count)),
    ),
        key("controllers", Whole(1, 100), Words("3, or 1 with fewer than three brokers"),
            "how many brokers, starting with the first, are also voters of the metadata quorum");
    config: BrokerConfig => together(read_config, write_config),
        key("version", Word(KafkaVersion::NAMES), Value("\"4.1\""),
            "the release of Kafka that brokers and simulated clients follow"),
        key("config", Settings(&BROKER_SETTINGS), Value("{}"), "settings of every node");
    hardware: Hardware => together(read_hardware, |hardware, written| written.table(hardware.write())),
        key("hardware", Either(&[Word(PROFILES), Table(&HARDWARE)]), Value("{}"),
            "hardware costs: the name of a known machine, or a table");
    network: Network => together(read_network, |network, written| written.table(network.write())),
        key("network", Table(&NETWORK), Value("{}"), "baseline latency");
    zones: Vec<String> => value(read_zones, |zones| (!zones.is_empty()).then(|| texts(zones))),
        key("zones", List(&Form(&ZONE_NAME)), Value("[]"),
            "availability zones. Brokers and dedicated controllers are assigned to them round-robin; list a zone twice \
             to give it more brokers");
    is_rack_aware: bool => value(|value| value.boolean(), |is_aware| (!zones.is_empty()).then(|| is_aware.to_string())),
        key("rack_aware", Boolean, Value("true"), "with `zones`: each broker has its zone as its `broker.rack`");
    zone_latency: Duration => value(|value| value.duration(), |latency| (!zones.is_empty()).then(|| duration(*latency))),
        key("zone_latency", Duration, Value("\"500us\""), "with `zones`: added to the one-way latency between two zones");
    aliases: Vec<String>
        => value(hosts::read_addresses, |aliases| (*aliases != DEFAULT_BROKER_ALIASES).then(|| texts(aliases))),
        key("aliases", List(&Form(&HOST_AND_PORT)), Value("[\"localhost:9092\", \"kafka:9092\"]"),
            "addresses at which programs in virtual time reach a broker, besides those in `KAFKA_BOOTSTRAP_SERVERS`");
    registry_aliases: Vec<String> => value(hosts::read_addresses, |aliases| (!aliases.is_empty()).then(|| texts(aliases))),
        key("registry_aliases", List(&Form(&HOST_AND_PORT)), Value("[]"),
            "addresses at which programs in virtual time reach the schema registry, besides `SCHEMA_REGISTRY_URL`");
    zookeeper_aliases: Vec<String> => value(hosts::read_addresses, |aliases| (!aliases.is_empty()).then(|| texts(aliases))),
        key("zookeeper_aliases", List(&Form(&HOST_AND_PORT)), Value("[]"),
            "addresses that accept connections and answer `ruok` in virtual time, for programs that wait for ZooKeeper");
    broker_ids: Vec<u32> => value(read_broker_ids, |ids| (!ids.is_empty()).then(|| write_broker_ids(ids))),
        key("broker_ids", List(&Whole(0, 2_147_483_647)), Value("[]"),
            "the ids that brokers 1, 2, 3 and so on have in your cluster; they are used only to read the `file` of a \
             `reassign` fault");
}

impl Cluster {
    pub fn alias_addresses(&self) -> impl Iterator<Item = (&str, u16)> {
        self.aliases.iter().filter_map(|alias| hosts::split_address(alias))
    }

    pub fn registry_addresses(&self) -> impl Iterator<Item = (&str, u16)> {
        self.registry_aliases
            .iter()
            .filter_map(|alias| hosts::split_address(alias))
    }

    pub fn zookeeper_addresses(&self) -> impl Iterator<Item = (&str, u16)> {
        self.zookeeper_aliases
            .iter()
            .filter_map(|alias| hosts::split_address(alias))
    }

    /// Whether the scenario sets any non-default aliases.
    pub fn has_custom_aliases(&self) -> bool {
        self.aliases != DEFAULT_BROKER_ALIASES
            || !self.registry_aliases.is_empty()
            || !self.zookeeper_aliases.is_empty()
    }

    pub fn zone_of(&self, broker: u32) -> Option<&str> {
        let index = self.index_of(broker)?;
        Some(&self.zones[index.checked_rem(self.zones.len())?])
    }

    /// The `zones` without duplicates. Dedicated controllers are assigned to them round-robin.
    pub fn distinct_zones(&self) -> Vec<&String> {
        distinct_zones(&self.zones)
    }

    /// The `broker.rack` of the broker with this id.
    pub fn rack_of(&self, broker: u32) -> Option<&str> {
        let zone = self.zone_of(broker).filter(|_| self.is_rack_aware);
        zone.or(self.config.broker_rack.as_deref())
    }

    /// The mean one-way latency of the slowest links.
    pub fn farthest_latency(&self) -> Duration {
        match self.zones.len() {
            0 | 1 => self.network.latency_mean,
            _ => self.network.latency_mean + self.zone_latency,
        }
    }
}

/// Reads the broker config, starting from the defaults of the Kafka version.
fn read_config(cluster: &Table<'_>) -> Option<BrokerConfig> {
    let version = cluster.or_default("version", |value| value.word()?.parse().ok());
    let config = settings(BrokerConfig::of(version)).read(cluster, &["config"]);
    Some(BrokerConfig { version, ..config })
}

fn write_config(config: &BrokerConfig, written: &mut Written) {
    if config.version != KafkaVersion::default() {
        written.put("version", text(&config.version.to_string()));
    }
    settings(BrokerConfig::of(config.version)).write(config, written, &["config"]);
}

/// The syntax of a zone name, which must be a single word in a fault's target.
const ZONE_NAME: Form = Form {
    words: "name of letters, digits, `.`, `_` and `-`",
    pattern: "^(?!and$)[A-Za-z0-9._-]+$",
};

fn read_zones(value: &Value<'_>) -> Option<Vec<String>> {
    let mut zones: Vec<String> = Vec::new();
    for item in value.list()? {
        let name = item.text()?;
        let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        if name.is_empty() || name == "and" || !name.chars().all(is_legal) {
            let hint = "use letters, digits, `.`, `_` and `-`, as in `eu-west-1a`; `and` joins targets";
            item.problem(format!("`{name}` is not a valid zone name"), hint);
        } else {
            zones.push(name.to_owned());
        }
    }
    if zones.len() > 1 && distinct_zones(&zones).len() == 1 {
        value.problem(
            format!("two zones are called `{}`, and there is no other", zones[0]),
            "rename one",
        );
    }
    Some(zones)
}

pub(super) fn write_broker_ids(ids: &[u32]) -> String {
    list(ids.iter().map(u32::to_string))
}

pub(super) fn read_broker_ids(value: &Value<'_>) -> Option<Vec<u32>> {
    let mut ids = Vec::new();
    for item in value.list()? {
        let id = item.count()?;
        if ids.contains(&id) {
            return item.reject(format!("two brokers have the id {id}"), "list each id once");
        }
        ids.push(id);
    }
    Some(ids)
}

impl Cluster {
    /// The number of brokers including the spare ones, which come last.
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
    // An even number of voters tolerates no more failures than the odd number below it.
    let default = if brokers >= 3 { 3 } else { 1 };
    (dedicated == 0).then(|| given.unwrap_or(default))
}

/// The profile that `hardware` names, either directly or in its `profile` key.
fn profile(hardware: &Value<'_>) -> Option<Profile> {
    let name = match hardware.is_table() {
        true => hardware.table()?.get("profile")?.word(),
        false => hardware.word(),
    };
    Profile::named(name?)
}

/// Reads `hardware`: a profile name, or a table of costs whose omitted keys come from the profile.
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
        // If only the minimum latency is set, raise the mean to match instead of rejecting the scenario.
        network.latency_mean = network.latency_mean.max(network.latency_min);
    }
    Some(network)
}
