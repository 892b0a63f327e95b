//! What a scenario needs and the files do not say, as the sentences of its key `assumed`.

use broker_core::config::KafkaVersion;
use reports::numbers::counted;
use sim_scenario::toml_file::kafka_keys::Kind;

use crate::cluster::{Cluster, RACK};
use crate::file::File;
use crate::message::some_of;
use crate::placement::Placement;
use crate::source::ConfiguredBy;

const MIN_ISR: &str = "min.insync.replicas";

pub(crate) fn of(version: KafkaVersion, cluster: &Cluster, placement: &Placement, files: &[File]) -> Vec<String> {
    [
        of_clients(files),
        of_topics(cluster, files),
        of_nodes(version, cluster, placement),
    ]
    .concat()
}

fn of_clients(files: &[File]) -> Vec<String> {
    let mut assumed = vec!["rates, record sizes, keys and processing times are examples".to_owned()];
    if has_none(files, Kind::Producer) {
        assumed.push("producers have the Java client's defaults: acks=all, with idempotence".to_owned());
    } else if files.iter().filter(|file| file.is_user_topic()).count() > 1 {
        assumed.push("each producer writes to every topic".to_owned());
    }
    let consumers = |is_meant: fn(&File) -> bool| names(files, |file| file.kind == Kind::Consumer && is_meant(file));
    if has_none(files, Kind::Consumer) {
        assumed.push("one group reads all topics, with auto-commit and auto.offset.reset=latest".to_owned());
    }
    if let Some(names) = consumers(|file| file.configured_by == ConfiguredBy::Cluster) {
        assumed.push(format!(
            "the consumers of {names} have the Java client's defaults, such as auto-commit"
        ));
    }
    if let Some(names) = consumers(|file| file.topics.is_empty()) {
        assumed.push(format!("the consumers of {names} read all topics"));
    }
    if let Some(names) = consumers(|file| {
        file.kept("enable.auto.commit")
            .is_some_and(|kept| kept.value == false.into())
    }) {
        assumed.push(format!("the consumers of {names} commit after processing"));
    }
    assumed
}

fn of_topics(cluster: &Cluster, files: &[File]) -> Vec<String> {
    let mut assumed = Vec::new();
    if !files.iter().any(File::is_user_topic) {
        let replicas = counted(cluster.topic_size(&[]).1.into(), "replica");
        assumed.push(format!("the topic is an example, with {replicas}"));
    }
    if let Some(names) = names(files, |file| file.is_user_topic() && file.size.replicas.is_none()) {
        assumed.push(format!("the replication factor of {names} is a guess"));
    }
    if !cluster.has(MIN_ISR)
        && let Some(names) = names(files, |file| file.kind == Kind::Topic && file.kept(MIN_ISR).is_none())
    {
        assumed.push(format!("{MIN_ISR} is 1 for {names}, as no file shows it"));
    }
    assumed
}

fn of_nodes(version: KafkaVersion, cluster: &Cluster, placement: &Placement) -> Vec<String> {
    let mut assumed = vec![format!(
        "brokers run Kafka {version}, with its defaults where no file shows a setting"
    )];
    if !cluster.is_counted {
        assumed.push(format!("the cluster has {}", counted(cluster.brokers.into(), "broker")));
    }
    let (key, voters) = cluster.voters;
    let is_dedicated = key == "dedicated_controllers";
    if !cluster.are_voters_known {
        let noun = if is_dedicated { "dedicated controller" } else { "broker" };
        assumed.push(format!(
            "the metadata quorum consists of {}",
            counted(voters.into(), noun)
        ));
    }
    if is_dedicated && !placement.zones.is_empty() {
        assumed.push("the controllers are spread evenly over the brokers' racks".to_owned());
    }
    if placement.zones.is_empty() && !cluster.has(RACK) && cluster.brokers > 1 {
        assumed.push("brokers fail independently, as their racks are unknown".to_owned());
    }
    assumed
}

fn has_none(files: &[File], kind: Kind) -> bool {
    files.iter().all(|file| file.kind != kind)
}

fn names(files: &[File], is_meant: impl Fn(&File) -> bool) -> Option<String> {
    some_of(&Vec::from_iter(
        files
            .iter()
            .filter(|file| is_meant(file))
            .map(|file| file.stem.as_str()),
    ))
}
