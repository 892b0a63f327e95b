//! The input of the checks: what the cluster and its clients are configured to guarantee.

use core::time::Duration;

use broker_core::config::{BrokerConfig, TopicConfig};
use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;

use crate::scenario::{ConsumerGroup, ProducerGroup, Scenario, WorkerGroup};

/// All that the checks know before a trial starts. Planned faults are not part of it: only their effects count.
#[derive(Clone, Default, Debug)]
#[non_exhaustive]
pub struct Contract {
    /// The brokers' settings.
    pub config: BrokerConfig,
    /// How many voters the metadata quorum has.
    pub voters: usize,
    /// An upper bound for a few consecutive round trips and disk syncs.
    pub round_trips: Duration,
    /// How long load and faults last.
    pub duration: Duration,
    /// The declared topics. Others get the brokers' defaults.
    pub topics: Vec<TopicContract>,
    /// Trial's own producers.
    pub producers: Vec<ProducerGroup>,
    /// Trial's own consumers that are not in a group.
    pub consumers: Vec<ConsumerGroup>,
    /// Trial's own group members.
    pub workers: Vec<WorkerGroup>,
    /// The display name of each node.
    pub names: SortedMap<NodeId, String>,
    /// Whether user-defined programs take part, which may use their clients in any way.
    pub has_user_programs: bool,
}

/// A declared topic.
#[derive(Clone, Debug)]
pub struct TopicContract {
    /// Its name.
    pub name: String,
    /// How many partitions it is created with.
    pub partitions: u32,
    /// Its settings.
    pub config: TopicConfig,
}

impl Contract {
    /// The contract of a scenario whose nodes have these names.
    #[must_use]
    pub fn of(scenario: &Scenario, names: &SortedMap<NodeId, String>) -> Contract {
        let cluster = &scenario.cluster;
        let topics = scenario.topics.iter().map(|topic| TopicContract {
            name: topic.name.clone(),
            partitions: topic.partitions,
            config: topic.config.clone(),
        });
        Contract {
            config: cluster.config.clone(),
            voters: match cluster.dedicated_controllers {
                0 => cluster.combined_controllers.min(cluster.brokers),
                dedicated => dedicated,
            } as usize,
            // A commit takes several round trips and syncs, and the slowest of many messages takes a multiple of the mean.
            round_trips: cluster.network.latency_mean * 40 + cluster.hardware.fsync * 10,
            duration: scenario.duration,
            topics: topics.collect(),
            producers: scenario.producers.clone(),
            consumers: scenario.consumers.clone(),
            workers: scenario.workers.clone(),
            names: names.clone(),
            has_user_programs: false,
        }
    }
}
