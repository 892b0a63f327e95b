//! The features of a scenario that cannot run on real Kafka.

use std::collections::BTreeSet;

use broker_core::config::{ANONYMOUS, Difference, KafkaVersion, ShareGroupConfig};
use sim_scenario::faults::target::EXTERNAL;
use sim_scenario::faults::trigger::TriggerCounter;
use sim_scenario::scenario::notes::{Level, notes};
use sim_scenario::scenario::{Authorization, Scenario};
use sim_scenario::toml_file::reader::Spans;
use sim_world::world;

use crate::kafka::{Installation, raise_segment_sizes};

const NEEDS_DISK: &str = "needs the model's disk, and real nodes have real files";
const NEEDS_LOGINS: &str = "needs Trial's own TLS and SASL, which real nodes do not use";

/// One sentence for each unsupported feature of `case`, with its name and the reason. All random choices in `case` must
/// have been made.
pub fn obstacles(case: &Scenario, markers: &Spans) -> BTreeSet<String> {
    let quirks = case.quirks.iter();
    let mut found: BTreeSet<String> = quirks
        .map(|name| format!("the quirk `{name}` is a bug planted in the model"))
        .collect();
    for planned in &case.faults {
        let name = planned.fault.entry().key.name;
        found.extend(fault_obstacle(name).map(|why| format!("the fault `{name}` {why}")));
        let trigger = planned
            .timing
            .when
            .as_ref()
            .and_then(|trigger| unseen_trigger(&trigger.counter));
        found.extend(trigger.map(|name| format!("the trigger `{name}` counts what only the model reports")));
    }
    let config = &case.cluster.config;
    let settings = [
        (case.security.is_some(), "[security]", NEEDS_LOGINS),
        (
            case.authorizer.is_some() && has_anonymous_client(case),
            "[authorizer]",
            "cannot tell a client named ANONYMOUS from the nodes, which are super users",
        ),
        (case.cluster.hardware.disk_size.is_some(), "disk_size", NEEDS_DISK),
        (
            config.kraft_version > 0,
            "kraft.version",
            "must be 0, because the nodes get a static quorum",
        ),
        (
            config.trial_verify_reads,
            "trial.verify.reads",
            "exists only in the model",
        ),
        (
            config.trial_transaction_initial_epoch > 0,
            "trial.transaction.initial.epoch",
            "exists only in the model",
        ),
    ];
    let unsupported = settings.iter().filter(|(is_set, ..)| *is_set);
    found.extend(unsupported.map(|(_, key, why)| format!("`{key}` {why}")));
    let mut deployed = case.clone();
    deployed.deployable = true;
    raise_segment_sizes(&mut deployed);
    let refused = notes(&deployed, markers)
        .into_iter()
        .filter(|note| note.level == Level::Refused);
    found.extend(refused.map(|note| note.problem.message));
    found
}

fn has_anonymous_client(case: &Scenario) -> bool {
    world::external::names(case)
        .values()
        .any(|name| name != EXTERNAL && Authorization::user_of(name) == ANONYMOUS)
}

/// Why the Kafka release `kafka` cannot run the scenario. `None` if it can.
pub fn wrong_release(scenario: &Scenario, kafka: &Installation) -> Option<String> {
    // Refuse to mix 3.9 and 4.x, since the checks would expect the behaviour of the scenario's version.
    let version = scenario.cluster.config.version;
    if (version == KafkaVersion::V3_9) == kafka.is_at_least(KafkaVersion::V4_1) {
        return Some(format!(
            "the scenario follows Kafka {version}, but the jars are of another major version\n  \
             hint: use `--kafka {}`, or change `version` in `[cluster]`",
            version.release()
        ));
    }
    let needed = Difference::ShareGroups.since();
    (!share_groups(scenario).is_empty() && !kafka.is_at_least(needed)).then(|| {
        format!(
            "the scenario's share groups need Kafka {needed} or later\n  hint: use `--kafka {}`",
            needed.release()
        )
    })
}

pub fn share_groups(scenario: &Scenario) -> Vec<String> {
    let is_share_config = |(key, _): &(String, String)| ShareGroupConfig::KEYS.contains(&key.as_str());
    let groups = scenario.group_configs().into_iter();
    groups
        .filter(|group| group.config.iter().any(is_share_config))
        .map(|group| group.name)
        .collect()
}

fn fault_obstacle(name: &str) -> Option<&'static str> {
    match name {
        "bit_rot" => Some(NEEDS_DISK),
        "stall_appends" => Some("blocks writes, and only the syncs of a real node can wait"),
        "omit_topic" => Some("changes a broker's responses"),
        "revoke" => Some(NEEDS_LOGINS),
        _ => None,
    }
}

fn unseen_trigger(counted: &TriggerCounter) -> Option<&'static str> {
    match counted {
        TriggerCounter::Segments(..) => Some("segments"),
        TriggerCounter::Cleanings(..) => Some("cleanings"),
        TriggerCounter::Votes => Some("votes"),
        TriggerCounter::Transactions(_) => Some("transactions"),
        _ => None,
    }
}
