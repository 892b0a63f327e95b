//! No rule takes its expected result from the code that it checks.

use std::fs;
use std::path::Path;

use broker_core::config::TOPIC_SYNONYMS;
use sim_check::inspect::topic_key;

/// The modules of the core that only hold data or define what the checks observe. All other modules implement
/// behaviour.
const DATA_MODULES: [&str; 9] = [
    "config",
    "digest",
    "machine",
    "packed_vec",
    "protocol",
    "row",
    "sorted",
    "trace",
    "types",
];

/// The items in `DATA_MODULES` that nevertheless make decisions for a broker or a client.
const DECISIONS: [&str; 15] = [
    "BrokerConfigs",
    "ShareGroupConfig",
    "ThrottledReplicas",
    "TOPIC_SYNONYMS",
    "wire_millis",
    ".applying_to(",
    ".codec(",
    ".compacts(",
    ".deletes(",
    ".heartbeat_interval(",
    ".is_full(",
    ".is_lost_session(",
    ".is_retriable(",
    ".is_stale_metadata(",
    ".session_timeout(",
];

fn uses_of_the_core(path: &Path) -> Vec<String> {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return Vec::new();
    }
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .flat_map(|entry| uses_of_the_core(&entry.unwrap().path()))
            .collect();
    }
    let text = fs::read_to_string(path).unwrap();
    // This enum is allowed, because history entries contain it.
    let text = text.replace("broker_core::client::consumer::Rebalance;", "");
    let modules = text
        .split("broker_core::")
        .skip(1)
        .filter_map(|rest| rest.split([':', ';']).next());
    let behaviour = modules.filter(|module| !DATA_MODULES.contains(module));
    let decisions = DECISIONS.into_iter().filter(|name| text.contains(name));
    behaviour
        .chain(decisions)
        .map(|name| format!("{}: {name}", path.display()))
        .collect()
}

#[test]
fn the_checks_use_only_the_data_types_of_the_core() {
    let uses = uses_of_the_core(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    assert!(uses.is_empty(), "{uses:#?}");
}

#[test]
fn the_checks_and_the_core_agree_on_synonyms() {
    for (key, broker_keys) in TOPIC_SYNONYMS {
        assert_eq!(topic_key(broker_keys[0]), *key);
    }
}
