//! Lists what the import had to assume because no file says it, as sentences for the scenario's `assumed` key.

use broker_core::config::{AcksSetting, KafkaVersion, Library, ProducerConfig};
use reports::numbers::counted;
use sim_scenario::scenario::CommitMode;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries;

use crate::cluster::{Cluster, RACK, is_controller};
use crate::file::File;
use crate::library::possessive;
use crate::message::some_of;
use crate::placement::Placement;
use crate::source::ConfiguredBy;
use crate::storage::Medium;
use crate::zookeeper;

const MIN_ISR: &str = "min.insync.replicas";

/// All assumptions. `flag` is the library given with `--client`.
pub(crate) fn of(
    version: KafkaVersion,
    cluster: &Cluster,
    placement: &Placement,
    files: &[File],
    flag: Option<Library>,
    shows_brokers: bool,
) -> Vec<String> {
    [
        of_clients(files, flag.unwrap_or_default()),
        of_topics(cluster, files, shows_brokers),
        of_nodes(version, cluster, placement),
        Vec::from_iter(of_controllers(cluster, files)),
        Vec::from_iter(of_storage(files)),
    ]
    .concat()
}

/// The assumptions about clients. `generated` is the library for the clients that no file describes.
fn of_clients(files: &[File], generated: Library) -> Vec<String> {
    let mut assumed = vec!["rates, record sizes, keys and processing times are examples".to_owned()];
    if has_none(files, Kind::Producer) {
        assumed.push(producer_defaults(generated));
    } else if files.iter().filter(|file| file.is_user_topic()).count() > 1 {
        assumed.push("each producer writes to every topic".to_owned());
    }
    let is_described = |file: &File| file.configured_by == ConfiguredBy::Cluster;
    if let Some(names) = names(files, |file| file.is_library_assumed && !is_described(file)) {
        assumed.push(format!(
            "the library of {names} is Java's, as no setting shows another; `--client` names it"
        ));
    }
    if has_none(files, Kind::Consumer) {
        assumed.push(match generated {
            Library::Java => "one group reads all topics, with auto-commit and auto.offset.reset=latest".to_owned(),
            _ => format!("one group reads all topics, with {}", consumer_defaults(generated)),
        });
    }
    if let Some(names) = consumers(files, |file| is_described(file) && file.is_library_assumed) {
        let defaults = consumer_defaults(Library::Java);
        assumed.push(format!(
            "the consumers of {names} have {defaults}, as no client id names their library"
        ));
    }
    for &library in Library::ALL {
        if let Some(names) = consumers(files, |file| {
            is_described(file) && !file.is_library_assumed && file.client == library
        }) {
            assumed.push(format!("the consumers of {names} have {}", consumer_defaults(library)));
        }
    }
    if let Some(names) = consumers(files, |file| file.topics.is_empty()) {
        assumed.push(format!("the consumers of {names} read all topics"));
    }
    if let Some(names) = consumers(files, |file| {
        file.kept("enable.auto.commit")
            .is_some_and(|kept| kept.value == false.into())
    }) {
        assumed.push(format!("the consumers of {names} commit after processing"));
    }
    assumed
}

fn producer_defaults(library: Library) -> String {
    let config = libraries::with_defaults(&ProducerConfig::default(), library);
    let acks = match config.acks {
        AcksSetting::None => "0",
        AcksSetting::Leader => "1",
        AcksSetting::All => "all",
    };
    let with = if config.enable_idempotence { "with" } else { "without" };
    format!(
        "producers have {} defaults: acks={acks}, {with} idempotence",
        possessive(library)
    )
}

fn consumer_defaults(library: Library) -> String {
    let commit = match (library, CommitMode::default_of(library)) {
        (Library::Spring, _) => "a commit after processing",
        (_, CommitMode::Before) => "a commit before processing",
        _ => "auto-commit",
    };
    format!("{} defaults, such as {commit}", possessive(library))
}

fn of_topics(cluster: &Cluster, files: &[File], shows_brokers: bool) -> Vec<String> {
    let mut assumed = Vec::new();
    if !files.iter().any(File::is_user_topic) {
        let replicas = counted(cluster.topic_size(None).1.into(), "replica");
        assumed.push(format!("the topic is an example, with {replicas}"));
    }
    let is_known = |file: &File| file.size.replicas.is_some() || file.is_declared && shows_brokers;
    if let Some(names) = names(files, |file| file.is_user_topic() && !is_known(file)) {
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
        "brokers behave as Kafka {version}, with its defaults where no file shows a setting"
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

/// The assumption about unclean elections. Dedicated controllers read that setting from their own file, which none of
/// Kafka's tools shows.
fn of_controllers(cluster: &Cluster, files: &[File]) -> Option<String> {
    const UNCLEAN: &str = "unclean.leader.election.enable";
    let is_shown = files.iter().any(|file| {
        file.kind == Kind::Broker
            && (is_controller(file) || file.text(zookeeper::CONNECT).is_some_and(|hosts| !hosts.is_empty()))
    });
    (cluster.voters.0 == "dedicated_controllers" && !is_shown)
        .then(|| format!("the controllers, whose own files decide on unclean elections, have the brokers' {UNCLEAN}"))
}

/// The assumption about the logs of nodes whose storage is unknown.
fn of_storage(files: &[File]) -> Option<String> {
    let is_in_doubt = |file: &File| file.kind == Kind::Broker && file.storage.medium == Medium::UnknownContainer;
    let sentence = "the logs outlive their containers, although the files show no volume for them";
    files.iter().any(is_in_doubt).then(|| sentence.to_owned())
}

fn has_none(files: &[File], kind: Kind) -> bool {
    files.iter().all(|file| file.kind != kind)
}

fn consumers(files: &[File], is_match: impl Fn(&File) -> bool) -> Option<String> {
    names(files, |file| file.kind == Kind::Consumer && is_match(file))
}

fn names(files: &[File], is_match: impl Fn(&File) -> bool) -> Option<String> {
    some_of(&Vec::from_iter(
        files
            .iter()
            .filter(|file| is_match(file))
            .map(|file| file.stem.as_str()),
    ))
}
