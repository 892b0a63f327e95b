//! Infers the cluster's size and settings from the files of its nodes.

use std::collections::BTreeMap;

use super::file::{File, KeptSetting};
use super::message::Message;
use sim_scenario::scenario::described::Provenance;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::kafka_keys::definitions::matches;

/// The settings that only controllers read.
const CONTROLLER_KEYS: [&str; 5] = [
    "controller.quorum.*",
    "metadata.max.idle.interval.ms",
    "broker.session.timeout.ms",
    "auto.leader.rebalance.enable",
    "leader.imbalance.*",
];
/// The settings that both controllers and brokers read.
const SHARED_KEYS: [&str; 5] = [
    "min.insync.replicas",
    "unclean.leader.election.*",
    "num.partitions",
    "default.replication.factor",
    "trial.*",
];

/// The number of nodes, and of replicas per topic, that is assumed if no file says otherwise.
const ASSUMED_SIZE: u32 = 3;

pub(crate) const RACK: &str = "broker.rack";

pub(crate) struct Cluster {
    pub brokers: u32,
    /// The `[cluster]` key that sets the number of voters, and that number.
    pub voters: (&'static str, u32),
    pub are_voters_known: bool,
    /// Whether a file gives a node both roles.
    pub is_combined: bool,
    pub config: Vec<KeptSetting>,
    /// Whether a file describes a broker.
    is_described: bool,
    /// Whether a deployment states the number of brokers.
    pub is_counted: bool,
    /// Whether the files give any evidence of the number of nodes.
    pub has_evidence: bool,
}

impl Cluster {
    /// Infers the cluster. Settings that it cannot use are removed from their files' `kept` lists.
    pub fn of(files: &mut [File], has_zookeeper: bool) -> Cluster {
        let topics = files.iter().filter(|file| file.kind == Kind::Topic);
        let of_topics = topics
            .filter_map(|file| number(&file.kept, "min.insync.replicas").max(file.size.replicas))
            .max();
        let mut nodes: Vec<&mut File> = files.iter_mut().filter(|file| file.kind == Kind::Broker).collect();
        let has_controller = nodes.iter().any(|node| is_controller(node));
        let mut config = Vec::new();
        for node in &mut nodes {
            merge(node, has_controller, &mut config);
        }
        if config.iter().all(|kept| kept.key != KRAFT_VERSION) {
            config.extend(nodes.iter().find_map(|node| dynamic_quorum(node)));
        }

        let is_described = nodes.iter().any(|node| is_broker(node));
        // If a deployment states the nodes, a properties file only adds settings to them, and does not count as another
        // node.
        let is_counted = nodes
            .iter()
            .any(|node| is_broker(node) && node.size.instances > Some(0));
        nodes.retain(|node| node.size.instances.map_or(!is_counted, |instances| instances > 0));
        let count = |has_role: fn(&File) -> bool| {
            let ids = nodes
                .iter()
                .filter(|node| has_role(node))
                .map(|node| (id(node), node.size.instances.unwrap_or(1)));
            ids.collect::<BTreeMap<_, _>>().values().sum::<u32>()
        };
        let (broker_files, controller_files) = (count(is_broker), count(is_controller));
        let listed = nodes.iter().filter_map(|node| voters(node)).max();
        let is_combined = nodes.iter().any(|node| is_broker(node) && is_controller(node));
        let known = match listed {
            _ if is_counted && listed <= Some(controller_files) => broker_files,
            Some(voters) if is_combined => broker_files.max(voters),
            _ if is_counted || broker_files > 1 => broker_files,
            _ => ASSUMED_SIZE,
        };
        // A replication factor in the files implies at least that many brokers, even if no file describes them.
        let needed = [
            "default.replication.factor",
            "offsets.topic.replication.factor",
            "transaction.state.log.replication.factor",
            "min.insync.replicas",
        ];
        let needed = needed.into_iter().filter_map(|key| number(&config, key));
        let brokers = if is_counted {
            known
        } else {
            needed.chain(of_topics).fold(known, u32::max)
        };
        let has_all_controllers = controller_files > 1 || is_counted && controller_files == 1;
        let deployed = has_all_controllers.then_some(controller_files);
        // A dynamic quorum's bootstrap servers need not include all voters, and a controller may be only an observer.
        let is_dynamic = nodes.iter().any(|node| dynamic_quorum(node).is_some());
        let known_voters = if is_dynamic {
            listed.max(deployed)
        } else {
            listed.or(deployed)
        };
        let voters = known_voters.unwrap_or(ASSUMED_SIZE);
        // ZooKeeper keeps its quorum when brokers fail, so model it with dedicated controllers.
        let is_dedicated = has_zookeeper || !is_combined && nodes.iter().any(|node| node.text(ROLES).is_some());
        Cluster {
            brokers,
            voters: match is_dedicated {
                true => ("dedicated_controllers", voters),
                false => ("controllers", voters.min(brokers)),
            },
            are_voters_known: known_voters.is_some() && !is_dynamic,
            is_combined,
            config,
            is_described,
            is_counted,
            has_evidence: listed.is_some() || nodes.len() > 1,
        }
    }

    /// Whether any file sets `key` for the nodes.
    pub fn has(&self, key: &str) -> bool {
        self.config.iter().any(|kept| kept.key == key)
    }

    pub fn default_factor(&self) -> u32 {
        number(&self.config, "default.replication.factor").unwrap_or(1)
    }

    /// The partition count and replication factor of a topic that states neither: the brokers' defaults, if a file
    /// describes the brokers.
    pub fn topic_size(&self, file: Option<&File>) -> (u32, u32) {
        let topic = file.map_or(&[][..], |file| &file.kept);
        // A topic with its own `min.insync.replicas` was probably created with enough replicas, rather than the
        // default.
        let has_default = file.is_some_and(|file| file.is_declared)
            || self.has("default.replication.factor") && number(topic, "min.insync.replicas").is_none();
        let default = |key| number(&self.config, key).unwrap_or(if self.is_described { 1 } else { ASSUMED_SIZE });
        let min_isr = number(topic, "min.insync.replicas").or(number(&self.config, "min.insync.replicas"));
        let replicas = match (default("default.replication.factor"), min_isr.unwrap_or(1)) {
            (replicas, min_isr) if replicas >= min_isr || has_default && self.is_described => replicas,
            // The default is below `min.insync.replicas`, so the topic was presumably created with more replicas.
            (_, min_isr) => min_isr + 1,
        };
        (default("num.partitions"), replicas.min(self.brokers))
    }
}

/// Whether a node with these `process.roles` uses the setting `key`.
pub(crate) fn is_read_by(roles: Option<&str>, key: &str) -> bool {
    let is_among = |patterns: &[&str]| patterns.iter().any(|pattern| matches(pattern, key));
    match roles.map(|roles| (roles.contains("broker"), roles.contains("controller"))) {
        Some((false, true)) => is_among(&CONTROLLER_KEYS) || is_among(&SHARED_KEYS),
        _ => true,
    }
}

/// Merges a node's settings into the cluster's, since all nodes of a trial have the same settings.
fn merge(node: &mut File, has_controller: bool, config: &mut Vec<KeptSetting>) {
    for kept in core::mem::take(&mut node.kept) {
        let is_among = |patterns: &[&str]| patterns.iter().any(|pattern| matches(pattern, kept.key));
        if !is_read_by(node.text(ROLES), kept.key) {
            node.ignore(
                &kept.name,
                "a trial applies it to brokers only, and this node is a controller",
            );
        } else if has_controller && !is_controller(node) && is_among(&CONTROLLER_KEYS) {
            node.ignore(
                &kept.name,
                "a trial takes it from the controllers, and this node is a broker",
            );
        } else if kept.key == RACK {
            // Racks may differ between brokers. `placement` turns them into zones.
            node.kept.push(kept);
        } else if let Some(first) = config.iter().find(|it| it.key == kept.key && it.value != kept.value) {
            let hint = format!(
                "all nodes of a trial have the same settings, and {} has another value",
                first.location
            );
            let text = format!("left out `{}`", kept.name);
            node.left_out.push(Message::new(kept.location, text, hint));
        } else {
            if config.iter().all(|it| it.key != kept.key) {
                config.push(kept.clone());
            }
            node.kept.push(kept);
        }
    }
}

const KRAFT_VERSION: &str = "kraft.version";

/// Infers `kraft.version=1` for a node that has bootstrap servers but no static voters, and so uses a dynamic quorum
/// (KIP-853).
fn dynamic_quorum(node: &File) -> Option<KeptSetting> {
    let is_set = |name| node.text(name).is_some_and(|text| !text.is_empty());
    (is_set("controller.quorum.bootstrap.servers") && !is_set(VOTERS)).then(|| KeptSetting {
        name: KRAFT_VERSION.to_owned(),
        text: "1".to_owned(),
        key: KRAFT_VERSION,
        value: 1.into(),
        location: format!("{}, which has no static voters", node.path),
        written: "controller.quorum.bootstrap.servers".to_owned(),
        how: Provenance::Translated,
    })
}

pub(crate) const VOTERS: &str = "controller.quorum.voters";
pub(crate) const ROLES: &str = "process.roles";

/// A node without `process.roles` is a broker in a ZooKeeper cluster.
pub(crate) fn is_broker(node: &File) -> bool {
    node.text(ROLES).is_none_or(|roles| roles.contains("broker")) || !is_controller(node)
}

pub(crate) fn is_controller(node: &File) -> bool {
    node.text(ROLES).is_some_and(|roles| roles.contains("controller"))
}

fn id(node: &File) -> &str {
    let stated = node.text("node.id").or(node.text("broker.id"));
    stated
        .filter(|id| node.size.instances.is_none() && id.parse::<u32>().is_ok())
        .unwrap_or(&node.path)
}

fn voters(node: &File) -> Option<u32> {
    let lists = [VOTERS, "controller.quorum.bootstrap.servers"].into_iter();
    let list = lists
        .filter_map(|name| node.text(name))
        .find(|list| list.contains(':') && !list.contains("${"))?;
    Some(list.split(',').filter(|voter| !voter.trim().is_empty()).count() as u32)
}

fn number(settings: &[KeptSetting], key: &str) -> Option<u32> {
    let kept = settings.iter().find(|kept| kept.key == key)?;
    kept.value.as_integer()?.try_into().ok()
}
