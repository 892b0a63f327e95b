//! Law 15: explicitly setting a Kafka config to its default value changes no result.

use serde_json::{Value, json};

use super::counters::Checks;
use super::folder::statuses;
use super::going_on::with_new_partitions;
use super::scenario::Scenario;
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("15 stating a default changes nothing", 0.15, check);

fn check(case: &Case<'_>, checks: &mut Checks) {
    let limited = case.limited().with("forbid", json!(["lost", "skipped", "repeated"]));
    let variants = [
        Some(("new partitions", with_new_partitions(&limited))),
        Some(("its own faults", limited)),
    ];
    let Some((part, first)) = case.choose(LAW.name, variants) else {
        return;
    };
    let second = with_defaults(&first);
    let results = [&first, &second].map(|scenario| {
        let json = case.trial.run(scenario).json;
        (statuses(&json["requirements"]), json["record_counts"].clone())
    });
    checks.held(part, 1);
    if results[0] != results[1] {
        checks.broke(part, format!("the results differ: {results:?}"), &[first, second]);
    }
}

fn with_defaults(scenario: &Scenario) -> Scenario {
    let mut stated = scenario.clone();
    let brokers = json!({
        "num.partitions": 1,
        "default.replication.factor": 1,
        "log.retention.check.interval.ms": 300_000,
        "auto.leader.rebalance.enable": true,
    });
    add_defaults(&mut stated.file["cluster"]["config"], &brokers);
    let topics = json!({ "retention.ms": 604_800_000, "cleanup.policy": "delete" });
    let producers = json!({ "acks": "all", "delivery.timeout.ms": 120_000, "metadata.max.age.ms": 300_000 });
    for (list, key, defaults) in [("topics", "config", topics), ("producers", "config", producers)] {
        let edited = stated.editing(list, |table| add_defaults(&mut table[key], &defaults));
        stated = edited.unwrap_or(stated);
    }
    for (list, key) in [("workers", "consumer"), ("consumers", "config")] {
        let edited = stated.editing(list, |table| {
            let mut defaults = json!({ "isolation.level": "read_uncommitted", "max.poll.records": 500 });
            // Exception to the law: for a group that starts late, an explicit `auto.offset.reset` tells Trial whether
            // the group must process the earlier records.
            if table.get("start").is_none() {
                defaults["auto.offset.reset"] = json!("latest");
            }
            if table.get("share").is_none() {
                add_defaults(&mut table[key], &defaults);
            }
        });
        stated = edited.unwrap_or(stated);
    }
    stated
}

/// Adds each of `defaults` that `settings` lacks, unless the settings are for another client library.
fn add_defaults(settings: &mut Value, defaults: &Value) {
    if settings.get("trial.client").is_some() {
        return;
    }
    for (key, default) in defaults.as_object().expect("defaults are a table") {
        if settings.get(key).is_none() {
            settings[key] = default.clone();
        }
    }
}
