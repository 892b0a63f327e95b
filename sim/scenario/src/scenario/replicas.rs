//! `replicas`: the brokers of each partition of a topic.

use broker_core::protocol::NewTopic;
use broker_core::types::NodeId;

use super::cluster::{Cluster, read_broker_ids, write_broker_ids};
use crate::faults::{Member, Planner};
use crate::toml_file::reader::Value;
use crate::toml_file::section::{Binding, value};
use crate::toml_file::writer::list;

pub(super) const MAX_PARTITIONS: usize = 10_000;

pub(super) fn binding(cluster: &Cluster) -> Binding<'_, Vec<Vec<u32>>> {
    value(
        |value| read(value, cluster),
        |replicas| (!replicas.is_empty()).then(|| list(replicas.iter().map(|ids| write_broker_ids(ids)))),
    )
}

fn read(value: &Value<'_>, cluster: &Cluster) -> Option<Vec<Vec<u32>>> {
    if !value.is_list() {
        return value.reject(
            "`replicas` lists the brokers of each partition, such as `[[1, 2], [2, 3]]`",
            "the number of replicas is `replication_factor`",
        );
    }
    let brokers = cluster.initial_ids();
    let mut partitions: Vec<Vec<u32>> = Vec::new();
    for item in value.list()? {
        if partitions.len() == MAX_PARTITIONS {
            return value.reject(
                "`replicas` lists more than 10,000 partitions, the most that a topic can have",
                "list fewer",
            );
        }
        let replicas = read_broker_ids(&item)?;
        if let Some(id) = replicas.iter().find(|id| !brokers.contains(id)) {
            let hint = format!("the cluster starts with {brokers:?}; `node_ids` in `[cluster]` sets other ids");
            return item.reject(format!("there is no broker {id}"), hint);
        }
        if replicas.is_empty() || partitions.first().is_some_and(|first| first.len() != replicas.len()) {
            let hint = "Kafka creates all partitions of a topic with the same number of replicas, at least one";
            return item.reject("this partition has the wrong number of replicas", hint);
        }
        partitions.push(replicas);
    }
    Some(partitions)
}

/// Assigns `replicas`, if any, to a topic. They are adapted to its partition count and replication factor, so that
/// those can be varied independently.
pub(super) fn assign(mut topic: NewTopic, replicas: &[Vec<u32>], cluster: &Cluster) -> NewTopic {
    if replicas.is_empty() {
        return topic;
    }
    let members = Vec::from_iter(cluster.initial_ids().into_iter().map(|id| Member {
        id,
        rack: cluster.rack_of(id).map(str::to_owned),
        is_registered: true,
    }));
    let mut planner = Planner::new(&members, &[]);
    for brokers in replicas.iter().cycle().take(topic.partitions as usize) {
        let mut brokers = brokers.clone();
        brokers.truncate(topic.replication_factor.into());
        planner.fit(&mut brokers, topic.replication_factor.into());
        topic.assignments.push(brokers.into_iter().map(NodeId).collect());
    }
    topic
}
