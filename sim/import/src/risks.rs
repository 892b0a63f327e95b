//! Weaknesses of the nodes that no trial can show, as sentences for `described.risks`.
//!
//! The Compose, Strimzi and ZooKeeper readers add the risks specific to their formats.

use sim_scenario::toml_file::kafka_keys::Kind;

use crate::cluster::Cluster;
use crate::file::File;
use crate::storage::{Medium, log_dirs};

pub(crate) fn of_nodes(cluster: &Cluster, files: &[File]) -> Vec<String> {
    let nodes = || files.iter().filter(|file| file.kind == Kind::Broker);
    let is_in_tmp = |node: &File| {
        let mut directories = log_dirs(|name| node.text(name));
        directories.extend(node.text("metadata.log.dir"));
        node.storage.medium == Medium::Unstated && directories.iter().any(|path| path.starts_with("/tmp/"))
    };
    let mut risks = Vec::new();
    if cluster.is_combined && cluster.brokers > 1 {
        risks.push(
            "brokers are also controllers, so a broker that is overloaded or down weakens the metadata quorum too; \
             use dedicated controllers",
        );
    }
    if nodes().any(|node| node.storage.medium == Medium::AnonymousVolume) {
        risks.push("the logs are in anonymous volumes, which `docker compose down` abandons; name the volumes");
    }
    if nodes().any(is_in_tmp) {
        risks.push("the logs are in /tmp, which a reboot or a periodic clean-up may empty; set log.dirs");
    }
    risks.into_iter().map(str::to_owned).collect()
}
