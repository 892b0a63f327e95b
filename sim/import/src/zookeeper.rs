//! Models a ZooKeeper cluster with KRaft controllers.

use reports::numbers::counted;
use sim_scenario::scenario::described::Provenance;
use sim_scenario::toml_file::kafka_keys::Kind;

use crate::cluster::ROLES;
use crate::properties::{Property, overlay};
use crate::release::Release;
use crate::source::{Found, Settings};

pub(crate) const CONNECT: &str = "zookeeper.connect";
const SESSION: &str = "zookeeper.session.timeout.ms";
/// The default of `zookeeper.session.timeout.ms` since Kafka 2.5.
const DEFAULT_SESSION_MS: &str = "18000";
/// KRaft's default heartbeat interval, which must be shorter than the session timeout.
const HEARTBEAT_MS: u64 = 2_000;

/// Copies ZooKeeper's session timeout to `broker.session.timeout.ms`, since it determines when a crashed broker is
/// replaced.
pub(crate) fn translate(found: &mut Found) {
    let is_used = is_used(found);
    let mut sessions = Vec::new();
    for node in found.settings.iter_mut().filter(|node| is_node(node)) {
        let stated = node.properties.extract_if(.., |property| property.name == SESSION);
        sessions.push(stated.last());
    }
    if !is_used {
        return;
    }
    // A node's file may lack the timeout only because another file has it, so prefer any stated value to the default.
    let origin = "the default of ZooKeeper's session timeout".to_owned();
    let common = sessions.iter().flatten().next().cloned();
    let common = common.unwrap_or_else(|| Property::implied(origin, SESSION, DEFAULT_SESSION_MS));
    for (node, session) in found.settings.iter_mut().filter(|node| is_node(node)).zip(sessions) {
        let mut session = session.unwrap_or_else(|| common.clone());
        "broker.session.timeout.ms".clone_into(&mut session.name);
        session.how = Provenance::Translated;
        if let Ok(millis @ ..=HEARTBEAT_MS) = session.value.parse::<u64>() {
            let heartbeat = (millis / 3).to_string();
            let heartbeat = Property::implied(session.location(), "broker.heartbeat.interval.ms", &heartbeat);
            overlay(&mut node.properties, [&heartbeat]);
        }
        overlay(&mut node.properties, [&session]);
    }
    found.notes.push(format!(
        "KRaft's controllers stand in for ZooKeeper, with its `{SESSION}` as `broker.session.timeout.ms`"
    ));
    found.has_zookeeper = true;
    found.described.zookeeper = true;
    let omission = "failures of ZooKeeper, for which KRaft's controllers stand in";
    found.described.not_checked.push(omission.to_owned());
    let lists = found.settings.iter().filter_map(|node| node.text(CONNECT));
    let servers = lists.map(|hosts| hosts.split(',').count()).max();
    if let Some(servers @ (1 | 2)) = servers {
        found.described.risks.push(format!(
            "`{CONNECT}` lists only {}, so one failure of ZooKeeper may stop elections; run three, and list them all",
            counted(servers as u64, "server")
        ));
    }
}

/// Whether the cluster really uses ZooKeeper. A migration or an upgrade may have left its settings behind.
fn is_used(found: &Found) -> bool {
    let nodes = || found.settings.iter().filter(|node| is_node(node));
    let has = |node: &Settings, name: &str| node.text(name).is_some_and(|value| !value.is_empty());
    let has_quorum = nodes().any(|node| {
        let is_controller = node.text(ROLES).is_some_and(|roles| roles.contains("controller"));
        is_controller && node.size.instances != Some(0)
            || has(node, "controller.quorum.voters")
            || has(node, "controller.quorum.bootstrap.servers")
    });
    let is_current = found.releases.iter().any(|(_, release)| *release == Release::Current);
    !has_quorum && !is_current && nodes().any(|node| has(node, CONNECT) || has(node, SESSION))
}

fn is_node(settings: &Settings) -> bool {
    settings.kinds == [Kind::Broker]
}
